/*
 * otp/functions/rpc: implements <hermod/rpc.h>, and declares what else the higher layers need. One thread.
 */
#ifndef HM_OTP_FUNCTIONS_RPC_H
#define HM_OTP_FUNCTIONS_RPC_H

#include <hermod/rpc.h>

struct rpc;

/* Like hm_rpc_call, but the remote process is killed if `self` exits first. */
int rpc_call_bound(hm_process *self, const struct hm_rpc *call, hm_rpc_done *done, void *arg);
/* Like hm_rpc_call. Sets *handle for rpc_cancel, and clears it when the call is over. The handle is invalid once `self` has exited. */
int rpc_call_cancellable(hm_process *self, const struct hm_rpc *call, hm_rpc_done *done, void *arg, struct rpc **handle);
/* Like calls_cancel. The remote process keeps running. */
bool rpc_cancel(struct rpc *rpc);

#endif
