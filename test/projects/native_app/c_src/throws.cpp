#include "servers.h"

#include <vector>

extern "C" enum hm_outcome out_of_range(struct hm_function_call *call) {
    std::vector<int> none;
    hm_put_int64(call->result, none.at(7));
    return HM_VALUE;
}
