/*
 * A port program with one client. It reads {Id, Command} with {packet, 4}, and runs each command on a new thread.
 * It answers {Id, Error, Answer, Why}, where a missing answer is `none`.
 */
#include <arpa/inet.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <hermod/client.h>

enum { VERSION_BYTE = 131, MAX_COMMANDS = 1000 };

static hm_client *client;

static const char *text_of(hm_term term, char text[HM_ATOM_BYTES]) {
    size_t size;
    return hm_get_text(term, text, HM_ATOM_BYTES, &size) ? text : NULL;
}

static uint32_t number_option(hm_term map, const char *key) {
    hm_term value;
    uint64_t number;
    return hm_map_get_atom(map, key, &value) && hm_get_uint64(value, &number) ? (uint32_t)number : 0;
}

static int run_open(hm_term peer, hm_term map) {
    char peer_text[HM_ATOM_BYTES], name[HM_ATOM_BYTES], cookie[HM_ATOM_BYTES];
    struct hm_options options = HM_OPTIONS_INIT;
    hm_term value;
    options.name = hm_map_get_atom(map, "name", &value) ? text_of(value, name) : NULL;
    options.cookie = hm_map_get_atom(map, "cookie", &value) ? text_of(value, cookie) : NULL;
    options.max_mailbox = number_option(map, "max_mailbox");
    options.max_message = number_option(map, "max_message");
    options.output_high = number_option(map, "output_high");
    options.output_low = number_option(map, "output_low");
    if (hm_map_get_atom(map, "lazy", &value))
        return hm_client_open_lazy(text_of(peer, peer_text), &options, &client);
    return hm_client_open(text_of(peer, peer_text), hm_map_size(map) ? &options : NULL, &client);
}

static int run_rpc_term(const char *module, const char *function, hm_term arguments, hm_build *out) {
    static const char *const kinds[] = {"return", "throw", "exit", "error", "signal", "refused"};
    struct hm_client_exception exception;
    hm_term answer;
    int error = hm_client_rpc_term(client, -1, &answer, module, function, arguments, &exception);
    if (exception.stack.size)
        hm_put_format(out, "{~a, ~t, ~t}", kinds[exception.kind], answer, exception.stack);
    else if (answer.size)
        hm_put_format(out, "{~a, ~t}", kinds[exception.kind], answer);
    hm_term_free(answer);
    hm_term_free(exception.stack);
    return error;
}

/* The answer is the number of messages that were sent. */
static int run_flood(const char *name, int64_t count, hm_term payload, hm_build *out) {
    int64_t sent = 0;
    int error = HM_OK;
    while (sent < count && (error = hm_client_send(client, name, "{~i, ~t}", sent + 1, payload)) == HM_OK)
        sent++;
    hm_put_int64(out, sent);
    return error;
}

/* Passes unchecked bytes where a term belongs. */
static int run_raw(hm_term place, hm_term bytes) {
    unsigned char room[HM_ATOM_ROOM];
    hm_term echo = hm_atom_in(room, "echo");
    if (hm_is_atom(place, "pattern"))
        return hm_client_send(client, "echo", "#{a => ~t, b => 1}", bytes);
    if (hm_is_atom(place, "arguments"))
        return hm_client_rpc_term(client, -1, NULL, "erlang", "abs", bytes, NULL);
    return hm_is_atom(place, "address") ? hm_client_send_term(client, bytes, echo) : hm_client_send_term(client, echo, bytes);
}

/* The result goes either into *answer or into out. */
static int run_command(hm_term command, hm_term *answer, hm_build *out) {
    char name[HM_ATOM_BYTES], function_name[HM_ATOM_BYTES];
    hm_term to, function, body;
    struct hm_text bytes;
    int64_t number;
    if (hm_match(command, "{open, ~t, ~t}", &to, &body))
        return run_open(to, body);
    if (hm_match(command, "{rpc, ~i, ~t, ~t, ~t}", &number, &to, &function, &body))
        return hm_client_rpc(client, number, answer, text_of(to, name), text_of(function, function_name), "~t", body);
    if (hm_match(command, "{rpc_term, ~t, ~t, ~t}", &to, &function, &body))
        return run_rpc_term(text_of(to, name), text_of(function, function_name), body, out);
    if (hm_match(command, "{call, ~i, ~t, ~t}", &number, &to, &body))
        return hm_client_call(client, number, answer, text_of(to, name), "~t", body);
    if (hm_match(command, "{call_term, ~t, ~t}", &to, &body))
        return hm_client_call_term(client, -1, answer, to, body);
    if (hm_match(command, "{cast, ~t, ~t}", &to, &body))
        return hm_client_cast(client, text_of(to, name), "~t", body);
    if (hm_match(command, "{cast_term, ~t, ~t}", &to, &body))
        return hm_client_cast_term(client, to, body);
    if (hm_match(command, "{send_term, ~t, ~t}", &to, &body))
        return hm_client_send_term(client, to, body);
    if (hm_match(command, "{flood, ~t, ~i, ~t}", &to, &number, &body))
        return run_flood(text_of(to, name), number, body, out);
    if (hm_match(command, "{call_start, ~i, ~t, ~t}", &number, &to, &body))
        return hm_client_call_start(client, number, answer, to, body);
    if (hm_match(command, "{rpc_start, ~i, ~t, ~t, ~t}", &number, &to, &function, &body))
        return hm_client_rpc_start(client, number, answer, text_of(to, name), text_of(function, function_name), body);
    if (hm_match(command, "{cancel, ~t}", &body))
        return hm_client_cancel(client, body);
    if (hm_match(command, "{send_timeout, ~i}", &number))
        return hm_client_set_send_timeout(client, number);
    if (hm_match(command, "{poll, ~i}", &number))
        return poll(&(struct pollfd){.fd = hm_client_fd(client), .events = POLLIN}, 1, (int)number) == 1 ? HM_OK : HM_ETIMEOUT;
    if (hm_match(command, "{take, ~i}", &number))
        return hm_client_receive(client, number, answer);
    if (hm_match(command, "{monitor, ~t}", &to))
        return hm_term_type(to) == HM_TYPE_ATOM ? hm_client_monitor(client, text_of(to, name), answer) : hm_client_monitor_term(client, to, answer);
    if (hm_match(command, "{demonitor, ~t}", &body))
        return hm_client_demonitor(client, body);
    if (hm_match(command, "{raw, ~t, ~b}", &function, &bytes))
        return run_raw(function, (hm_term){(const unsigned char *)bytes.at, bytes.size});
    if (hm_match(command, "{register, ~t}", &to))
        return hm_client_register(client, text_of(to, name));
    if (hm_is_atom(command, "close"))
        return hm_client_close(client);
    if (!hm_is_atom(command, "self"))
        abort();
    hm_put_pid(out, hm_client_self(client));
    return HM_OK;
}

static void write_packet(hm_term term) {
    uint32_t size = htonl((uint32_t)term.size + 1);
    flockfile(stdout);
    fwrite(&size, sizeof size, 1, stdout);
    putchar(VERSION_BYTE);
    fwrite(term.bytes, term.size, 1, stdout);
    fflush(stdout);
    funlockfile(stdout);
}

static void *serve_packet(void *arg) {
    const hm_term *packet = arg;
    unsigned char room[HM_ATOM_ROOM];
    hm_term request, id, command, answer = {0};
    hm_build *out = hm_build_new(), *reply = hm_build_new();
    if (!out || !reply || hm_term_check(packet->bytes, packet->size, true, NULL, &request) != HM_OK || !hm_match(request, "{~t, ~t}", &id, &command))
        abort();
    int error = run_command(command, &answer, out);
    hm_term result = answer.size ? answer : hm_build_term(out);
    hm_put_format(reply, "{~t, ~i, ~t, ~c}", id, error, result.size ? result : hm_atom_in(room, "none"), hm_client_why());
    write_packet(hm_build_term(reply));
    hm_build_free(reply);
    hm_build_free(out);
    hm_term_free(answer);
    hm_term_free(*packet);
    return NULL;
}

/* An empty packet ends the program gracefully, so that the suite sees a sanitizer's exit status. */
int main(void) {
    static hm_term packets[MAX_COMMANDS];
    static pthread_t threads[MAX_COMMANDS];
    size_t count = 0;
    for (uint32_t size; count < MAX_COMMANDS; count++) {
        if (fread(&size, sizeof size, 1, stdin) != 1)
            _Exit(1);
        if (!size)
            break;
        unsigned char *bytes = malloc(ntohl(size));
        packets[count] = (hm_term){bytes, ntohl(size)};
        if (!bytes || fread(bytes, ntohl(size), 1, stdin) != 1 || pthread_create(&threads[count], NULL, serve_packet, &packets[count]) != 0)
            abort();
    }
    while (count)
        pthread_join(threads[--count], NULL);
    return 0;
}
