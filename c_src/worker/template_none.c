#include "worker/template.h"

struct fork_identity *template_serve(pid_t vm) {
    (void)vm;
    template_refuse(TEMPLATE_NEEDS_LINUX);
}
