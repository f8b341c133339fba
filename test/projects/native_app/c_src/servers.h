/* The servers of this application, and its function in C++. */
#ifndef SERVERS_H
#define SERVERS_H

#include <hermod/function.h>

#ifdef __cplusplus
extern "C" {
#endif

extern const struct hm_server_class counter, ticks;
enum hm_outcome out_of_range(struct hm_function_call *call);

#ifdef __cplusplus
}
#endif
#endif
