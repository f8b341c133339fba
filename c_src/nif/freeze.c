#include "nif/freeze.h"

#include <stdatomic.h>

#include "nif/call_sockets.h"
#include "nif/cleanup.h"
#include "nif/idle.h"
#include "nif/link.h"
#include "nif/listener.h"
#include "nif/monitors.h"
#include "nif/questions.h"
#include "nif/schedulers.h"
#include "nif/select.h"

static _Atomic pid_t requester;

void freeze_request(pid_t vm) {
    requester = vm;
    if (!nif_listener_interrupt())
        template_refuse(TEMPLATE_NEEDS_LINUX);
}

bool freeze_is_requested(void) {
    return requester != 0;
}

struct fork_identity *freeze_and_fork(void) {
    nif_listener_close();
    call_sockets_end_threads();
    cleanup_await_all(); /* destructors may need the connection */
    if (select_has_thread())
        template_refuse("the library has called enif_select");
    if (monitors_exist())
        template_refuse("the library monitors a process");
    link_shut_down();
    jobs_end_threads();
    idle_end_thread();
    schedulers_join();

    call_sockets_reset();
    link_reset();
    questions_reopen();
    exports_keep_for_good();
    return template_serve(atomic_exchange(&requester, 0));
}
