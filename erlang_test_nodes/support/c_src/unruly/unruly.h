/*
 * Native code that misbehaves on request, for the worker suites. unruly.erl starts a child with it.
 */
#ifndef UNRULY_H
#define UNRULY_H

#include <hermod/native.h>

/* Returns argument n of a call, or 0 if it is not a number. */
uint64_t number(const struct hm_function_call *call, unsigned n);
/* Returns `size` zero bytes, valid until the next call, or NULL if memory runs out. */
const void *zeros(size_t size);

hm_function_handler fail, start_process, signals_of_child, print_backtrace; /* ends.c */
hm_function_handler print, new_atoms, integers, bytes, bad_result, bad_result_later, raw_result, write_raw, send_many, cast_many, monitor_many; /* floods.c */
hm_function_handler write_call_socket; /* floods.c */
hm_function_handler start_servers, is_own; /* server.c */
hm_function_handler post_many, send_on_thread; /* threads.c */
hm_function_handler start_device, release_device; /* device.c */
extern const struct hm_server_class unruly_server;

#endif
