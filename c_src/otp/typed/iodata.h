/* otp/typed/iodata: joins the bytes of an iolist, as iolist_to_binary/1 does. */
#ifndef HM_OTP_TYPED_IODATA_H
#define HM_OTP_TYPED_IODATA_H

#include <hermod/term.h>

/* `flat` needs term.size bytes. Returns HM_OK, HM_ENOMEM, or HM_EINVAL if the term is not iodata. */
int iodata_flatten(hm_term term, char *flat, size_t *size);

#endif
