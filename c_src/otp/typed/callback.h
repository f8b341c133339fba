/* otp/typed/callback: the callbacks and sources of a call (<hermod/callback.h>). This header is for call.c. */
#ifndef HM_OTP_TYPED_CALLBACK_H
#define HM_OTP_TYPED_CALLBACK_H

#include "otp/typed/call.h"

/* Call it when the body has returned. Fails the call if another thread has used one of its callbacks. */
void callbacks_check_threads(struct typed_call *call);

#endif
