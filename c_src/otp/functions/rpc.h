/*
 * otp/functions/rpc: implements <hermod/rpc.h>, and declares what else the higher layers need. One thread.
 */
#ifndef HM_OTP_FUNCTIONS_RPC_H
#define HM_OTP_FUNCTIONS_RPC_H

#include <hermod/rpc.h>

/* Like hm_rpc_call, but the remote process is killed if `self` exits first. */
int rpc_call_bound(hm_process *self, const struct hm_rpc *call, hm_rpc_done *done, void *arg);
/* Like calls_cancel, for hm_rpc_call. The remote process keeps running. */
bool rpc_cancel(hm_process *self, const void *arg);

#endif
