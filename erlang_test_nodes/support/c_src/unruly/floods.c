/* Functions that produce too much output, too many atoms or messages, or bytes that are not a valid term. */
#include "unruly.h"

#include <errno.h>
#include <hermod/rpc.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

/* print(Text, Times) */
enum hm_outcome print(struct hm_function_call *call) {
    struct hm_text text;
    if (!hm_match(call->arguments[0], "~b", &text))
        return hm_raise(call, "badarg");
    for (uint64_t left = number(call, 1); left > 0; left--)
        fwrite(text.at, 1, text.size, stderr);
    return HM_VALUE;
}

/* new_atoms(Count) */
enum hm_outcome new_atoms(struct hm_function_call *call) {
    struct timespec now;
    char name[80];
    clock_gettime(CLOCK_REALTIME, &now);
    hm_put_list(call->result, (uint32_t)number(call, 0));
    for (uint64_t left = number(call, 0); left > 0; left--) {
        snprintf(name, sizeof name, "atom_%ld_%ld_%lu", (long)now.tv_sec, now.tv_nsec, (unsigned long)left);
        hm_put_atom(call->result, name);
    }
    hm_put_nil(call->result);
    return HM_VALUE;
}

/* integers(Count): two bytes each on the wire, and sixteen in the VM. */
enum hm_outcome integers(struct hm_function_call *call) {
    hm_put_list(call->result, (uint32_t)number(call, 0));
    for (uint64_t left = number(call, 0); left > 0; left--)
        hm_put_int64(call->result, 7);
    hm_put_nil(call->result);
    return HM_VALUE;
}

/* bytes(Size) */
enum hm_outcome bytes(struct hm_function_call *call) {
    void *room = hm_put_binary_room(call->result, number(call, 0));
    if (room)
        memset(room, 7, number(call, 0));
    return HM_VALUE;
}

/* bad_result(nan | unfinished | key_twice | atom) */
enum hm_outcome bad_result(struct hm_function_call *call) {
    if (hm_is_atom(call->arguments[0], "nan"))
        hm_put_double(call->result, NAN);
    else if (hm_is_atom(call->arguments[0], "unfinished"))
        hm_put_list(call->result, 2);
    else if (hm_is_atom(call->arguments[0], "key_twice"))
        hm_put_format(call->result, "#{~i => 1, ~i => 2}", (int64_t)1, (int64_t)1);
    else
        hm_put_atom(call->result, "\xff");
    return HM_VALUE;
}

/* Like bad_result, but the function first says that it will answer later. */
enum hm_outcome bad_result_later(struct hm_function_call *call) {
    return hm_function_later(call, NULL, NULL) ? bad_result(call) : HM_ERROR;
}

/* raw_result(Bytes): returns Bytes as the encoded result, valid or not. */
enum hm_outcome raw_result(struct hm_function_call *call) {
    struct hm_text raw;
    if (!hm_match(call->arguments[0], "~b", &raw))
        return hm_raise(call, "badarg");
    hm_put_term(call->result, (hm_term){(const unsigned char *)raw.at, raw.size});
    return HM_VALUE;
}

struct vm_sockets {
    int connection, calls;
};

/* Only the two sockets to the VM have both a name and a peer. The call socket has the larger send buffer. */
static struct vm_sockets find_sockets(void) {
    int found[2] = {-1, -1}, buffers[2] = {0, 0};
    for (int fd = 3, count = 0; fd < 64 && count < 2; fd++) {
        struct sockaddr_un address;
        socklen_t size = sizeof address, option_size = sizeof *buffers;
        if (getsockname(fd, (struct sockaddr *)&address, &size) == 0 && size > sizeof address.sun_family &&
            getpeername(fd, (struct sockaddr *)&address, &size) == 0 &&
            getsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffers[count], &option_size) == 0)
            found[count++] = fd;
    }
    bool is_swapped = found[1] >= 0 && buffers[0] > buffers[1];
    return (struct vm_sockets){found[is_swapped], found[!is_swapped]};
}

static bool write_all(int fd, struct hm_text raw) {
    for (size_t done = 0; done < raw.size;) {
        ssize_t written = write(fd, raw.at + done, raw.size - done);
        if (written < 0 && errno != EAGAIN)
            return false;
        if (written < 0)
            poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        done += written > 0 ? (size_t)written : 0;
    }
    return true;
}

/* Behaves like code that uses a descriptor after closing it. */
static enum hm_outcome write_times(struct hm_function_call *call, int fd) {
    struct hm_text raw;
    if (!hm_match(call->arguments[0], "~b", &raw) || fd < 0)
        return hm_raise(call, "badarg");
    for (uint64_t left = number(call, 1); left > 0 && write_all(fd, raw); left--)
        continue;
    return HM_VALUE;
}

/* write_raw(Bytes, Times[, Any]): writes to the connection. With a third argument it then sends `written` to
 * the caller, so that the result waits for the connection. */
enum hm_outcome write_raw(struct hm_function_call *call) {
    enum hm_outcome outcome = write_times(call, find_sockets().connection);
    if (call->argument)
        hm_sendf(call->self, hm_to_pid(call->caller), "~a", (const char *)call->argument);
    return outcome;
}

/* write_call_socket(Bytes, Times) */
enum hm_outcome write_call_socket(struct hm_function_call *call) {
    return write_times(call, find_sockets().calls);
}

/* send_many(PidOrAlias, Count, Size): {progress, N} and {piece, N, Bytes} for each N from 1. */
enum hm_outcome send_many(struct hm_function_call *call) {
    hm_pid pid;
    hm_ref alias;
    size_t size = number(call, 2);
    const void *piece = zeros(size);
    bool is_pid = hm_get_pid(hm_node_of(call->self), call->arguments[0], &pid);
    hm_build *message = hm_build_new();
    if (!piece || !message || !(is_pid || hm_get_ref(hm_node_of(call->self), call->arguments[0], &alias))) {
        hm_build_free(message);
        return hm_raise(call, "badarg");
    }
    for (uint64_t n = 1; n <= number(call, 1); n++) {
        hm_build_reset(message);
        hm_put_format(message, "{piece, ~u, ~b}", n, piece, size);
        if (is_pid) {
            hm_sendf(call->self, hm_to_pid(pid), "{progress, ~u}", n);
            hm_send(call->self, hm_to_pid(pid), hm_build_term(message));
        } else {
            hm_send_alias(call->self, &alias, hm_build_term(message));
        }
    }
    hm_build_free(message);
    return HM_VALUE;
}

/* cast_many(<<"Module", 0>>, <<"Function", 0>>, Arguments, Count) */
enum hm_outcome cast_many(struct hm_function_call *call) {
    struct hm_text module, function;
    if (!hm_match(call->arguments[0], "~b", &module) || !hm_match(call->arguments[1], "~b", &function))
        return hm_raise(call, "badarg");
    struct hm_rpc rpc = HM_RPC(call->caller.node, module.at, function.at, call->arguments[2], -1);
    for (uint64_t left = number(call, 3); left > 0; left--)
        hm_rpc_cast(call->self, &rpc);
    return HM_VALUE;
}

/* monitor_many(Pid, Count): never returns, so the monitors stay. */
enum hm_outcome monitor_many(struct hm_function_call *call) {
    hm_pid pid;
    if (!hm_get_pid(hm_node_of(call->self), call->arguments[0], &pid))
        return hm_raise(call, "badarg");
    for (uint64_t left = number(call, 1); left > 0; left--)
        hm_monitor(call->self, hm_to_pid(pid), NULL);
    hm_sendf(call->self, hm_to_pid(pid), "monitored");
    for (;;)
        pause();
}
