/*
 * nif/abi: the binary interface that a NIF library expects, version 2.18 (OTP 29).
 *
 * It is declared here because the installed erl_nif.h may be older, and a library may look up every function of its version. The names, the layout of
 * the structs and the values of the enums are those of erl_nif.h.
 */
#ifndef HM_NIF_ABI_H
#define HM_NIF_ABI_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/uio.h>

#define NIF_API __attribute__((visibility("default")))

enum { ERL_NIF_MAJOR_VERSION = 2, ERL_NIF_MINOR_VERSION = 18 };

typedef uint64_t ErlNifUInt64;
typedef int64_t ErlNifSInt64;
typedef uintptr_t ERL_NIF_TERM;
typedef struct enif_environment_t ErlNifEnv;

/* ---- libraries ---- */

typedef struct {
    const char *name;
    unsigned arity;
    ERL_NIF_TERM (*fptr)(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]);
    unsigned flags;
} ErlNifFunc;

typedef struct {
    int major, minor;
    const char *name;
    int num_of_funcs;
    ErlNifFunc *funcs;
    int (*load)(ErlNifEnv *env, void **priv_data, ERL_NIF_TERM load_info);
    int (*reload)(ErlNifEnv *env, void **priv_data, ERL_NIF_TERM load_info);
    int (*upgrade)(ErlNifEnv *env, void **priv_data, void **old_priv_data, ERL_NIF_TERM load_info);
    void (*unload)(ErlNifEnv *env, void *priv_data);
    const char *vm_variant;              /* since 2.1 */
    unsigned options;                    /* since 2.7 */
    size_t sizeof_ErlNifResourceTypeInit; /* since 2.12 */
    const char *min_erts;                /* since 2.14 */
} ErlNifEntry;

typedef enum { ERL_NIF_DIRTY_JOB_CPU_BOUND = 1, ERL_NIF_DIRTY_JOB_IO_BOUND = 2 } ErlNifDirtyTaskFlags;
typedef enum { ERL_NIF_OPT_DELAY_HALT = 1, ERL_NIF_OPT_ON_HALT = 2, ERL_NIF_OPT_ON_UNLOAD_THREAD = 3 } ErlNifOption;
typedef void ErlNifOnHaltCallback(void *priv_data);
typedef void ErlNifOnUnloadThreadCallback(void *priv_data);

typedef struct {
    int driver_major_version, driver_minor_version;
    char *erts_version, *otp_release;
    int thread_support, smp_support, async_threads, scheduler_threads;
    int nif_major_version, nif_minor_version, dirty_scheduler_support;
} ErlNifSysInfo;

/* ---- terms ---- */

typedef enum {
    ERL_NIF_TERM_TYPE_ATOM = 1,
    ERL_NIF_TERM_TYPE_BITSTRING = 2,
    ERL_NIF_TERM_TYPE_FLOAT = 3,
    ERL_NIF_TERM_TYPE_FUN = 4,
    ERL_NIF_TERM_TYPE_INTEGER = 5,
    ERL_NIF_TERM_TYPE_LIST = 6,
    ERL_NIF_TERM_TYPE_MAP = 7,
    ERL_NIF_TERM_TYPE_PID = 8,
    ERL_NIF_TERM_TYPE_PORT = 9,
    ERL_NIF_TERM_TYPE_REFERENCE = 10,
    ERL_NIF_TERM_TYPE_TUPLE = 11,
    ERL_NIF_TERM_TYPE_NONE = -1,
} ErlNifTermType;

typedef enum { ERL_NIF_LATIN1 = 1, ERL_NIF_UTF8 = 2 } ErlNifCharEncoding;
typedef enum { ERL_NIF_UNIQUE_POSITIVE = 1, ERL_NIF_UNIQUE_MONOTONIC = 2 } ErlNifUniqueInteger;
typedef enum { ERL_NIF_BIN2TERM_SAFE = 0x20000000 } ErlNifBinaryToTerm;
typedef enum { ERL_NIF_INTERNAL_HASH = 1, ERL_NIF_PHASH2 = 2 } ErlNifHash;

typedef struct {
    ERL_NIF_TERM pid;
} ErlNifPid;

typedef struct {
    ERL_NIF_TERM port_id;
} ErlNifPort;

typedef struct {
    size_t size;
    unsigned char *data;
    void *ref_bin; /* this field and the following ones are private to Hermod */
    void *spare[2];
} ErlNifBinary;

/* The library only provides the storage. */
typedef struct {
    ERL_NIF_TERM map;
    uintptr_t size, idx;
    void *spare[4];
} ErlNifMapIterator;

typedef enum { ERL_NIF_MAP_ITERATOR_FIRST = 1, ERL_NIF_MAP_ITERATOR_LAST = 2 } ErlNifMapIteratorEntry;

/* ---- I/O queues ---- */

enum { ERL_NIF_IOVEC_SIZE = 16 };

typedef struct iovec SysIOVec;

typedef struct {
    int iovcnt;
    size_t size;
    SysIOVec *iov;
    void **ref_bins; /* this field and the following ones are private to Hermod */
    int flags;
    SysIOVec small_iov[ERL_NIF_IOVEC_SIZE];
    void *small_ref_bin[ERL_NIF_IOVEC_SIZE];
} ErlNifIOVec;

typedef struct erts_io_queue ErlNifIOQueue;
typedef enum { ERL_NIF_IOQ_NORMAL = 1 } ErlNifIOQueueOpts;

/* ---- resources, monitors and select ---- */

typedef int ErlNifEvent;

typedef struct {
    unsigned char data[sizeof(void *) * 4];
} ErlNifMonitor;

typedef enum { ERL_NIF_RT_CREATE = 1, ERL_NIF_RT_TAKEOVER = 2 } ErlNifResourceFlags;
typedef struct enif_resource_type_t ErlNifResourceType;
typedef void ErlNifResourceDtor(ErlNifEnv *env, void *object);
typedef void ErlNifResourceStop(ErlNifEnv *env, void *object, ErlNifEvent event, int is_direct_call);
typedef void ErlNifResourceDown(ErlNifEnv *env, void *object, ErlNifPid *pid, ErlNifMonitor *monitor);
typedef void ErlNifResourceDynCall(ErlNifEnv *env, void *object, void *call_data);

typedef struct {
    ErlNifResourceDtor *dtor;
    ErlNifResourceStop *stop;
    ErlNifResourceDown *down;
    int members;
    ErlNifResourceDynCall *dyncall;
} ErlNifResourceTypeInit;

enum ErlNifSelectFlags {
    ERL_NIF_SELECT_READ = 1 << 0,
    ERL_NIF_SELECT_WRITE = 1 << 1,
    ERL_NIF_SELECT_STOP = 1 << 2,
    ERL_NIF_SELECT_CANCEL = 1 << 3,
    ERL_NIF_SELECT_CUSTOM_MSG = 1 << 4,
    ERL_NIF_SELECT_ERROR = 1 << 5,
};

/* The bits of enif_select's result. */
enum {
    ERL_NIF_SELECT_STOP_CALLED = 1 << 0,
    ERL_NIF_SELECT_STOP_SCHEDULED = 1 << 1,
    ERL_NIF_SELECT_INVALID_EVENT = 1 << 2,
    ERL_NIF_SELECT_FAILED = 1 << 3,
    ERL_NIF_SELECT_READ_CANCELLED = 1 << 4,
    ERL_NIF_SELECT_WRITE_CANCELLED = 1 << 5,
    ERL_NIF_SELECT_ERROR_CANCELLED = 1 << 6,
    ERL_NIF_SELECT_NOTSUP = 1 << 7,
};

/* ---- threads and time ---- */

typedef struct ErlDrvTid_ *ErlNifTid;
typedef struct ErlDrvMutex_ ErlNifMutex;
typedef struct ErlDrvCond_ ErlNifCond;
typedef struct ErlDrvRWLock_ ErlNifRWLock;
typedef int ErlNifTSDKey;

typedef struct {
    int suggested_stack_size;
} ErlNifThreadOpts;

enum { ERL_NIF_THR_UNDEFINED, ERL_NIF_THR_NORMAL_SCHEDULER, ERL_NIF_THR_DIRTY_CPU_SCHEDULER, ERL_NIF_THR_DIRTY_IO_SCHEDULER };

typedef int64_t ErlNifTime;
typedef enum { ERL_NIF_SEC, ERL_NIF_MSEC, ERL_NIF_USEC, ERL_NIF_NSEC } ErlNifTimeUnit;
#define ERL_NIF_TIME_ERROR INT64_MIN

/* ---- the functions in nif/terms ---- */

NIF_API int enif_is_atom(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_is_binary(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_is_ref(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_inspect_binary(ErlNifEnv *env, ERL_NIF_TERM bin_term, ErlNifBinary *bin);
NIF_API int enif_alloc_binary(size_t size, ErlNifBinary *bin);
NIF_API int enif_realloc_binary(ErlNifBinary *bin, size_t size);
NIF_API void enif_release_binary(ErlNifBinary *bin);
NIF_API int enif_get_int(ErlNifEnv *env, ERL_NIF_TERM term, int *ip);
NIF_API int enif_get_ulong(ErlNifEnv *env, ERL_NIF_TERM term, unsigned long *ip);
NIF_API int enif_get_double(ErlNifEnv *env, ERL_NIF_TERM term, double *dp);
NIF_API int enif_get_list_cell(ErlNifEnv *env, ERL_NIF_TERM term, ERL_NIF_TERM *head, ERL_NIF_TERM *tail);
NIF_API int enif_get_tuple(ErlNifEnv *env, ERL_NIF_TERM tpl, int *arity, const ERL_NIF_TERM **array);
NIF_API int enif_is_identical(ERL_NIF_TERM lhs, ERL_NIF_TERM rhs);
NIF_API int enif_compare(ERL_NIF_TERM lhs, ERL_NIF_TERM rhs);
NIF_API ERL_NIF_TERM enif_make_binary(ErlNifEnv *env, ErlNifBinary *bin);
NIF_API ERL_NIF_TERM enif_make_badarg(ErlNifEnv *env);
NIF_API ERL_NIF_TERM enif_make_int(ErlNifEnv *env, int i);
NIF_API ERL_NIF_TERM enif_make_ulong(ErlNifEnv *env, unsigned long i);
NIF_API ERL_NIF_TERM enif_make_double(ErlNifEnv *env, double d);
NIF_API ERL_NIF_TERM enif_make_atom(ErlNifEnv *env, const char *name);
NIF_API ERL_NIF_TERM enif_make_tuple(ErlNifEnv *env, unsigned cnt, ...);
NIF_API ERL_NIF_TERM enif_make_list(ErlNifEnv *env, unsigned cnt, ...);
NIF_API ERL_NIF_TERM enif_make_list_cell(ErlNifEnv *env, ERL_NIF_TERM car, ERL_NIF_TERM cdr);
NIF_API ERL_NIF_TERM enif_make_string(ErlNifEnv *env, const char *string, ErlNifCharEncoding);
NIF_API int enif_inspect_iolist_as_binary(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifBinary *bin);
NIF_API ERL_NIF_TERM enif_make_sub_binary(ErlNifEnv *env, ERL_NIF_TERM bin_term, size_t pos, size_t size);
NIF_API int enif_get_string(ErlNifEnv *env, ERL_NIF_TERM list, char *buf, unsigned len, ErlNifCharEncoding);
NIF_API int enif_get_atom(ErlNifEnv *env, ERL_NIF_TERM atom, char *buf, unsigned len, ErlNifCharEncoding);
NIF_API int enif_is_fun(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_is_pid(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_is_port(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_get_uint(ErlNifEnv *env, ERL_NIF_TERM term, unsigned *ip);
NIF_API int enif_get_long(ErlNifEnv *env, ERL_NIF_TERM term, long *ip);
NIF_API ERL_NIF_TERM enif_make_uint(ErlNifEnv *env, unsigned i);
NIF_API ERL_NIF_TERM enif_make_long(ErlNifEnv *env, long i);
NIF_API ERL_NIF_TERM enif_make_tuple_from_array(ErlNifEnv *env, const ERL_NIF_TERM arr[], unsigned cnt);
NIF_API ERL_NIF_TERM enif_make_list_from_array(ErlNifEnv *env, const ERL_NIF_TERM arr[], unsigned cnt);
NIF_API int enif_is_empty_list(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API unsigned char *enif_make_new_binary(ErlNifEnv *env, size_t size, ERL_NIF_TERM *termp);
NIF_API int enif_is_list(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_is_tuple(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_get_atom_length(ErlNifEnv *env, ERL_NIF_TERM atom, unsigned *len, ErlNifCharEncoding);
NIF_API int enif_get_list_length(ErlNifEnv *env, ERL_NIF_TERM term, unsigned *len);
NIF_API ERL_NIF_TERM enif_make_atom_len(ErlNifEnv *env, const char *name, size_t len);
NIF_API ERL_NIF_TERM enif_make_string_len(ErlNifEnv *env, const char *string, size_t len, ErlNifCharEncoding);
NIF_API ErlNifEnv *enif_alloc_env(void);
NIF_API void enif_free_env(ErlNifEnv *env);
NIF_API void enif_clear_env(ErlNifEnv *env);
NIF_API ERL_NIF_TERM enif_make_copy(ErlNifEnv *dst_env, ERL_NIF_TERM src_term);
NIF_API int enif_get_local_pid(ErlNifEnv *env, ERL_NIF_TERM, ErlNifPid *pid);
NIF_API int enif_get_int64(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifSInt64 *ip);
NIF_API int enif_get_uint64(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifUInt64 *ip);
NIF_API ERL_NIF_TERM enif_make_int64(ErlNifEnv *env, ErlNifSInt64);
NIF_API ERL_NIF_TERM enif_make_uint64(ErlNifEnv *env, ErlNifUInt64);
NIF_API int enif_is_exception(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_make_reverse_list(ErlNifEnv *env, ERL_NIF_TERM term, ERL_NIF_TERM *list);
NIF_API int enif_is_number(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_is_map(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_get_map_size(ErlNifEnv *env, ERL_NIF_TERM term, size_t *size);
NIF_API ERL_NIF_TERM enif_make_new_map(ErlNifEnv *env);
NIF_API int enif_make_map_put(ErlNifEnv *env, ERL_NIF_TERM map_in, ERL_NIF_TERM key, ERL_NIF_TERM value, ERL_NIF_TERM *map_out);
NIF_API int enif_get_map_value(ErlNifEnv *env, ERL_NIF_TERM map, ERL_NIF_TERM key, ERL_NIF_TERM *value);
NIF_API int enif_make_map_update(ErlNifEnv *env, ERL_NIF_TERM map_in, ERL_NIF_TERM key, ERL_NIF_TERM value, ERL_NIF_TERM *map_out);
NIF_API int enif_make_map_remove(ErlNifEnv *env, ERL_NIF_TERM map_in, ERL_NIF_TERM key, ERL_NIF_TERM *map_out);
NIF_API int enif_map_iterator_create(ErlNifEnv *env, ERL_NIF_TERM map, ErlNifMapIterator *iter, ErlNifMapIteratorEntry entry);
NIF_API void enif_map_iterator_destroy(ErlNifEnv *env, ErlNifMapIterator *iter);
NIF_API int enif_map_iterator_is_head(ErlNifEnv *env, ErlNifMapIterator *iter);
NIF_API int enif_map_iterator_is_tail(ErlNifEnv *env, ErlNifMapIterator *iter);
NIF_API int enif_map_iterator_next(ErlNifEnv *env, ErlNifMapIterator *iter);
NIF_API int enif_map_iterator_prev(ErlNifEnv *env, ErlNifMapIterator *iter);
NIF_API int enif_map_iterator_get_pair(ErlNifEnv *env, ErlNifMapIterator *iter, ERL_NIF_TERM *key, ERL_NIF_TERM *value);
NIF_API int enif_has_pending_exception(ErlNifEnv *env, ERL_NIF_TERM *reason);
NIF_API ERL_NIF_TERM enif_raise_exception(ErlNifEnv *env, ERL_NIF_TERM reason);
NIF_API int enif_get_local_port(ErlNifEnv *env, ERL_NIF_TERM, ErlNifPort *port_id);
NIF_API ErlNifIOQueue *enif_ioq_create(ErlNifIOQueueOpts opts);
NIF_API void enif_ioq_destroy(ErlNifIOQueue *q);
NIF_API int enif_ioq_enq_binary(ErlNifIOQueue *q, ErlNifBinary *bin, size_t skip);
NIF_API int enif_ioq_enqv(ErlNifIOQueue *q, ErlNifIOVec *iov, size_t skip);
NIF_API size_t enif_ioq_size(ErlNifIOQueue *q);
NIF_API int enif_ioq_deq(ErlNifIOQueue *q, size_t count, size_t *size);
NIF_API SysIOVec *enif_ioq_peek(ErlNifIOQueue *q, int *iovlen);
NIF_API int enif_inspect_iovec(ErlNifEnv *env, size_t max_length, ERL_NIF_TERM iovec_term, ERL_NIF_TERM *tail, ErlNifIOVec **iovec);
NIF_API void enif_free_iovec(ErlNifIOVec *iov);
NIF_API int enif_ioq_peek_head(ErlNifEnv *env, ErlNifIOQueue *q, size_t *size, ERL_NIF_TERM *head);
NIF_API int enif_make_map_from_arrays(ErlNifEnv *env, ERL_NIF_TERM keys[], ERL_NIF_TERM values[], size_t cnt, ERL_NIF_TERM *map_out);
NIF_API void enif_set_pid_undefined(ErlNifPid *pid);
NIF_API int enif_is_pid_undefined(const ErlNifPid *pid);
NIF_API ErlNifTermType enif_term_type(ErlNifEnv *env, ERL_NIF_TERM term);
NIF_API int enif_get_string_length(ErlNifEnv *env, ERL_NIF_TERM list, unsigned *len, ErlNifCharEncoding encoding);
NIF_API int enif_make_new_atom(ErlNifEnv *env, const char *name, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding);
NIF_API int enif_make_new_atom_len(ErlNifEnv *env, const char *name, size_t len, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding);
NIF_API size_t enif_term_size(ERL_NIF_TERM term);
NIF_API int enif_get_atom_cache_index(ErlNifEnv *env, ERL_NIF_TERM atom, unsigned *index);
NIF_API unsigned enif_max_atom_cache_index(void);

/* ---- the functions in the other files of nif ---- */

NIF_API void *enif_priv_data(ErlNifEnv *env);
NIF_API void *enif_alloc(size_t size);
NIF_API void enif_free(void *ptr);
NIF_API int enif_make_existing_atom(ErlNifEnv *env, const char *name, ERL_NIF_TERM *atom, ErlNifCharEncoding);
NIF_API ERL_NIF_TERM enif_make_ref(ErlNifEnv *env);
NIF_API ErlNifMutex *enif_mutex_create(char *name);
NIF_API void enif_mutex_destroy(ErlNifMutex *mtx);
NIF_API int enif_mutex_trylock(ErlNifMutex *mtx);
NIF_API void enif_mutex_lock(ErlNifMutex *mtx);
NIF_API void enif_mutex_unlock(ErlNifMutex *mtx);
NIF_API ErlNifCond *enif_cond_create(char *name);
NIF_API void enif_cond_destroy(ErlNifCond *cnd);
NIF_API void enif_cond_signal(ErlNifCond *cnd);
NIF_API void enif_cond_broadcast(ErlNifCond *cnd);
NIF_API void enif_cond_wait(ErlNifCond *cnd, ErlNifMutex *mtx);
NIF_API ErlNifRWLock *enif_rwlock_create(char *name);
NIF_API void enif_rwlock_destroy(ErlNifRWLock *rwlck);
NIF_API int enif_rwlock_tryrlock(ErlNifRWLock *rwlck);
NIF_API void enif_rwlock_rlock(ErlNifRWLock *rwlck);
NIF_API void enif_rwlock_runlock(ErlNifRWLock *rwlck);
NIF_API int enif_rwlock_tryrwlock(ErlNifRWLock *rwlck);
NIF_API void enif_rwlock_rwlock(ErlNifRWLock *rwlck);
NIF_API void enif_rwlock_rwunlock(ErlNifRWLock *rwlck);
NIF_API int enif_tsd_key_create(char *name, ErlNifTSDKey *key);
NIF_API void enif_tsd_key_destroy(ErlNifTSDKey key);
NIF_API void enif_tsd_set(ErlNifTSDKey key, void *data);
NIF_API void *enif_tsd_get(ErlNifTSDKey key);
NIF_API ErlNifThreadOpts *enif_thread_opts_create(char *name);
NIF_API void enif_thread_opts_destroy(ErlNifThreadOpts *opts);
NIF_API int enif_thread_create(char *name, ErlNifTid *tid, void *(*func)(void *), void *args, ErlNifThreadOpts *opts);
NIF_API ErlNifTid enif_thread_self(void);
NIF_API int enif_equal_tids(ErlNifTid tid1, ErlNifTid tid2);
NIF_API void enif_thread_exit(void *resp);
NIF_API int enif_thread_join(ErlNifTid, void **respp);
NIF_API void *enif_realloc(void *ptr, size_t size);
NIF_API void enif_system_info(ErlNifSysInfo *sip, size_t si_size);
NIF_API int enif_fprintf(FILE *filep, const char *format, ...);
NIF_API ErlNifResourceType *enif_open_resource_type(ErlNifEnv *env, const char *module_str, const char *name_str, void (*dtor)(ErlNifEnv *env,
                                                    void *), ErlNifResourceFlags flags, ErlNifResourceFlags *tried);
NIF_API void *enif_alloc_resource(ErlNifResourceType *type, size_t size);
NIF_API void enif_release_resource(void *obj);
NIF_API ERL_NIF_TERM enif_make_resource(ErlNifEnv *env, void *obj);
NIF_API int enif_get_resource(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifResourceType *type, void **objp);
NIF_API size_t enif_sizeof_resource(void *obj);
NIF_API int enif_make_existing_atom_len(ErlNifEnv *env, const char *name, size_t len, ERL_NIF_TERM *atom, ErlNifCharEncoding);
NIF_API int enif_send(ErlNifEnv *env, const ErlNifPid *to_pid, ErlNifEnv *msg_env, ERL_NIF_TERM msg);
NIF_API ErlNifPid *enif_self(ErlNifEnv *caller_env, ErlNifPid *pid);
NIF_API void enif_keep_resource(void *obj);
NIF_API ERL_NIF_TERM enif_make_resource_binary(ErlNifEnv *env, void *obj, const void *data, size_t size);
NIF_API void *enif_dlopen(const char *lib, void (*err_handler)(void *, const char *), void *err_arg);
NIF_API void *enif_dlsym(void *handle, const char *symbol, void (*err_handler)(void *, const char *), void *err_arg);
NIF_API int enif_consume_timeslice(ErlNifEnv *env, int percent);
NIF_API ERL_NIF_TERM enif_schedule_nif(ErlNifEnv *env, const char *, int, ERL_NIF_TERM (*)(ErlNifEnv *env, int, const ERL_NIF_TERM[]), int,
                                       const ERL_NIF_TERM[]);
NIF_API int enif_getenv(const char *key, char *value, size_t *value_size);
NIF_API ErlNifTime enif_monotonic_time(ErlNifTimeUnit);
NIF_API ErlNifTime enif_time_offset(ErlNifTimeUnit);
NIF_API ErlNifTime enif_convert_time_unit(ErlNifTime, ErlNifTimeUnit, ErlNifTimeUnit);
NIF_API ERL_NIF_TERM enif_now_time(ErlNifEnv *env);
NIF_API ERL_NIF_TERM enif_cpu_time(ErlNifEnv *env);
NIF_API ERL_NIF_TERM enif_make_unique_integer(ErlNifEnv *env, ErlNifUniqueInteger properties);
NIF_API int enif_is_current_process_alive(ErlNifEnv *env);
NIF_API int enif_is_process_alive(ErlNifEnv *env, ErlNifPid *pid);
NIF_API int enif_is_port_alive(ErlNifEnv *env, ErlNifPort *port_id);
NIF_API int enif_term_to_binary(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifBinary *bin);
NIF_API size_t enif_binary_to_term(ErlNifEnv *env, const unsigned char *data, size_t sz, ERL_NIF_TERM *term, unsigned int opts);
NIF_API int enif_port_command(ErlNifEnv *env, const ErlNifPort *to_port, ErlNifEnv *msg_env, ERL_NIF_TERM msg);
NIF_API int enif_thread_type(void);
NIF_API int enif_snprintf(char *buffer, size_t size, const char *format, ...);
NIF_API int enif_select(ErlNifEnv *env, ErlNifEvent e, enum ErlNifSelectFlags flags, void *obj, const ErlNifPid *pid, ERL_NIF_TERM ref);
NIF_API ErlNifResourceType *enif_open_resource_type_x(ErlNifEnv *env, const char *name_str, const ErlNifResourceTypeInit *,
                                                      ErlNifResourceFlags flags, ErlNifResourceFlags *tried);
NIF_API int enif_monitor_process(ErlNifEnv *env, void *obj, const ErlNifPid *, ErlNifMonitor *monitor);
NIF_API int enif_demonitor_process(ErlNifEnv *env, void *obj, const ErlNifMonitor *monitor);
NIF_API int enif_compare_monitors(const ErlNifMonitor *, const ErlNifMonitor *);
NIF_API ErlNifUInt64 enif_hash(ErlNifHash type, ERL_NIF_TERM term, ErlNifUInt64 salt);
NIF_API int enif_whereis_pid(ErlNifEnv *env, ERL_NIF_TERM name, ErlNifPid *pid);
NIF_API int enif_whereis_port(ErlNifEnv *env, ERL_NIF_TERM name, ErlNifPort *port);
NIF_API char *enif_mutex_name(ErlNifMutex *);
NIF_API char *enif_cond_name(ErlNifCond *);
NIF_API char *enif_rwlock_name(ErlNifRWLock *);
NIF_API char *enif_thread_name(ErlNifTid);
NIF_API int enif_vfprintf(FILE *, const char *fmt, va_list);
NIF_API int enif_vsnprintf(char *, size_t, const char *fmt, va_list);
NIF_API int enif_select_x(ErlNifEnv *env, ErlNifEvent e, enum ErlNifSelectFlags flags, void *obj, const ErlNifPid *pid, ERL_NIF_TERM msg, ErlNifEnv *msg_env);
NIF_API ERL_NIF_TERM enif_make_monitor_term(ErlNifEnv *env, const ErlNifMonitor *);
NIF_API ErlNifResourceType *enif_init_resource_type(ErlNifEnv *env, const char *name_str, const ErlNifResourceTypeInit *, ErlNifResourceFlags flags,
                                                    ErlNifResourceFlags *tried);
NIF_API int enif_dynamic_resource_call(ErlNifEnv *env, ERL_NIF_TERM mod, ERL_NIF_TERM name, ERL_NIF_TERM rsrc, void *call_data);
NIF_API int enif_set_option(ErlNifEnv *env, ErlNifOption opt, ...);

#endif
