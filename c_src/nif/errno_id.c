/*
 * nif/errno_id: the name of an errno value, as in Erlang's atoms. The function belongs to erl_driver.h, but NIF libraries use it too.
 */
#include <errno.h>

#include "nif/abi.h"

NIF_API char *erl_errno_id(int error);

/* If two names have the same value, the first one wins. */
static const struct {
    int error;
    const char *name;
} names[] = {
    {E2BIG, "e2big"}, {EACCES, "eacces"}, {EADDRINUSE, "eaddrinuse"}, {EADDRNOTAVAIL, "eaddrnotavail"}, {EAFNOSUPPORT, "eafnosupport"},
    {EAGAIN, "eagain"}, {EALREADY, "ealready"}, {EBADF, "ebadf"}, {EBADMSG, "ebadmsg"}, {EBUSY, "ebusy"}, {ECANCELED, "ecanceled"},
    {ECHILD, "echild"}, {ECONNABORTED, "econnaborted"}, {ECONNREFUSED, "econnrefused"}, {ECONNRESET, "econnreset"}, {EDEADLK, "edeadlk"},
    {EDESTADDRREQ, "edestaddrreq"}, {EDOM, "edom"}, {EDQUOT, "edquot"}, {EEXIST, "eexist"}, {EFAULT, "efault"}, {EFBIG, "efbig"},
    {EHOSTDOWN, "ehostdown"}, {EHOSTUNREACH, "ehostunreach"}, {EIDRM, "eidrm"}, {EILSEQ, "eilseq"}, {EINPROGRESS, "einprogress"}, {EINTR, "eintr"},
    {EINVAL, "einval"}, {EIO, "eio"}, {EISCONN, "eisconn"}, {EISDIR, "eisdir"}, {ELOOP, "eloop"}, {EMFILE, "emfile"}, {EMLINK, "emlink"},
    {EMSGSIZE, "emsgsize"}, {EMULTIHOP, "emultihop"}, {ENAMETOOLONG, "enametoolong"}, {ENETDOWN, "enetdown"}, {ENETRESET, "enetreset"},
    {ENETUNREACH, "enetunreach"}, {ENFILE, "enfile"}, {ENOBUFS, "enobufs"}, {ENODATA, "enodata"}, {ENODEV, "enodev"}, {ENOENT, "enoent"},
    {ENOEXEC, "enoexec"}, {ENOLCK, "enolck"}, {ENOLINK, "enolink"}, {ENOMEM, "enomem"}, {ENOMSG, "enomsg"}, {ENOPROTOOPT, "enoprotoopt"},
    {ENOSPC, "enospc"}, {ENOSR, "enosr"}, {ENOSTR, "enostr"}, {ENOSYS, "enosys"}, {ENOTBLK, "enotblk"}, {ENOTCONN, "enotconn"}, {ENOTDIR, "enotdir"},
    {ENOTEMPTY, "enotempty"}, {ENOTSOCK, "enotsock"}, {ENOTSUP, "enotsup"}, {ENOTTY, "enotty"}, {ENXIO, "enxio"}, {EOPNOTSUPP, "eopnotsupp"},
    {EOVERFLOW, "eoverflow"}, {EPERM, "eperm"}, {EPFNOSUPPORT, "epfnosupport"}, {EPIPE, "epipe"}, {EPROTO, "eproto"},
    {EPROTONOSUPPORT, "eprotonosupport"}, {EPROTOTYPE, "eprototype"}, {ERANGE, "erange"}, {EREMOTE, "eremote"}, {EROFS, "erofs"},
    {ESHUTDOWN, "eshutdown"}, {ESOCKTNOSUPPORT, "esocktnosupport"}, {ESPIPE, "espipe"}, {ESRCH, "esrch"}, {ESTALE, "estale"}, {ETIME, "etime"},
    {ETIMEDOUT, "etimedout"}, {ETOOMANYREFS, "etoomanyrefs"}, {ETXTBSY, "etxtbsy"}, {EUSERS, "eusers"}, {EXDEV, "exdev"},
    {EOWNERDEAD, "eownerdead"}, {ENOTRECOVERABLE, "enotrecoverable"},
#ifdef EHWPOISON /* a system that defines it defines all of the following */
    {EADV, "eadv"}, {EBADE, "ebade"}, {EBADFD, "ebadfd"}, {EBADR, "ebadr"}, {EBADRQC, "ebadrqc"}, {EBADSLT, "ebadslt"}, {EBFONT, "ebfont"},
    {ECHRNG, "echrng"}, {ECOMM, "ecomm"}, {EDOTDOT, "edotdot"}, {EHWPOISON, "ehwpoison"}, {EISNAM, "eisnam"}, {EKEYEXPIRED, "ekeyexpired"},
    {EKEYREJECTED, "ekeyrejected"}, {EKEYREVOKED, "ekeyrevoked"}, {EL2HLT, "el2hlt"}, {EL2NSYNC, "el2nsync"}, {EL3HLT, "el3hlt"}, {EL3RST, "el3rst"},
    {ELIBACC, "elibacc"}, {ELIBBAD, "elibbad"}, {ELIBEXEC, "elibexec"}, {ELIBMAX, "elibmax"}, {ELIBSCN, "elibscn"}, {ELNRNG, "elnrng"},
    {EMEDIUMTYPE, "emediumtype"}, {ENAVAIL, "enavail"}, {ENOANO, "enoano"}, {ENOCSI, "enocsi"}, {ENOKEY, "enokey"}, {ENOMEDIUM, "enomedium"},
    {ENONET, "enonet"}, {ENOPKG, "enopkg"}, {ENOTNAM, "enotnam"}, {ENOTUNIQ, "enotuniq"}, {EREMCHG, "eremchg"}, {EREMOTEIO, "eremoteio"},
    {ERESTART, "erestart"}, {ERFKILL, "erfkill"}, {ESRMNT, "esrmnt"}, {ESTRPIPE, "estrpipe"}, {EUCLEAN, "euclean"}, {EUNATCH, "eunatch"},
    {EXFULL, "exfull"},
#endif
};

char *erl_errno_id(int error) {
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (names[i].error == error)
            return (char *)names[i].name;
    return (char *)"unknown";
}
