#include "cli/daemon/start_hints.h"

#include <stdlib.h>
#include <string.h>

#include <hermod/hermod.h>

static void put_tls_variable(FILE *out, const char *name, const char *value) {
    fprintf(out, "  export HERMOD_TLS_%s='", name);
    for (; *value; value++)
        if (*value == '\'')
            fputs("'\\''", out);
        else
            fputc(*value, out);
    fputs("'\n", out);
}

/* The other terminal may stand in another folder. */
static void put_file(FILE *out, const char *name, const char *path) {
    char *whole = path ? realpath(path, NULL) : NULL;
    if (path)
        put_tls_variable(out, name, whole ? whole : path);
    free(whole);
}

/* Variables that the other terminal needs; both iex and hermod read them. */
static void put_exports(FILE *out, const struct settings *settings, const struct hint_facts *facts) {
    bool port = settings->node.epmd_port != 4369 && !settings->node.no_epmd, cookie = !facts->cookie_file;
    if (!port && !cookie && !settings_speak_tls(settings))
        return;
    fputs("\nIn another terminal, first:\n\n", out);
    if (port)
        fprintf(out, "  export ERL_EPMD_PORT=%llu\n", (unsigned long long)settings->node.epmd_port);
    if (cookie)
        fputs("  export HERMOD_COOKIE=...   # the cookie of this node\n", out);
    put_file(out, "CERT", settings->node.tls_certificate);
    put_file(out, "KEY", settings->node.tls_key);
    put_file(out, "CA", settings->node.tls_authorities);
    put_file(out, "CLIENT_CERT", settings->node.tls_client_certificate);
    put_file(out, "CLIENT_KEY", settings->node.tls_client_key);
    if (settings->node.tls_peer_name)
        put_tls_variable(out, "PEER_NAME", settings->node.tls_peer_name);
}

/* What erl has no option for in iex goes through --erl. Without epmd, iex must neither look for it nor take
 * our port. */
static void put_iex(FILE *out, const struct settings *settings, const struct hint_facts *facts) {
    const char *at = strchr(facts->node, '@');
    fputs("  iex ", out);
    if (settings->name)
        fprintf(out, "--name me%s", at);
    else
        fputs("--sname me", out);
    if (!facts->cookie_file)
        fputs(" --cookie \"$HERMOD_COOKIE\"", out);
    bool tls = settings_speak_tls(settings), carrier = tls || settings->node.family == HM_FAMILY_INET6;
    if (carrier || settings->node.no_epmd) {
        fputs(" --erl \"", out);
        if (carrier)
            fprintf(out, "-proto_dist inet%s_%s", settings->node.family == HM_FAMILY_INET6 ? "6" : "", tls ? "tls" : "tcp");
        if (tls)
            fputs(" -ssl_dist_optfile $PWD/dist.conf", out);
        if (settings->node.no_epmd)
            fprintf(out, "%s-start_epmd false -erl_epmd_port %u -dist_listen false", carrier ? " " : "", facts->port);
        fputc('"', out);
    }
    fputc('\n', out);
    if (tls)
        fputs("     (dist.conf names the certificates for a BEAM: docs/howto/tls.md)\n", out);
}

void start_hints(FILE *out, const struct settings *settings, const struct hint_facts *facts) {
    char tail[80] = "";
    if (settings->node.no_epmd)
        snprintf(tail, sizeof tail, " --dial-port %u", facts->port);
    put_exports(out, settings, facts);
    fputs("\nFrom Elixir, in another terminal:\n\n", out);
    put_iex(out, settings, facts);
    fprintf(out, "  iex> Node.connect(:\"%s\")\n", facts->node);
    if (facts->chat)
        fprintf(out, "  iex> GenServer.call({:message_server, :\"%s\"}, {:connect, \"guest\"})\n",
                facts->node);
    else
        fprintf(out, "  iex> :rpc.call(:\"%s\", :erlang, :registered, [])\n", facts->node);
    fputs("\nFrom a shell:\n\n", out);
    if (facts->chat) {
        if (settings->node.no_epmd)
            snprintf(tail, sizeof tail, " --dial-port %u --no-epmd --port %u", facts->port, facts->port + 1);
        fprintf(out, "  %s chat --server %s --nick jane%s\n", facts->program, facts->node, tail);
        if (settings->node.no_epmd)
            snprintf(tail, sizeof tail, " --dial-port %u", facts->port);
    }
    fprintf(out, "  %s ping %s%s\n", facts->program, facts->node, tail);
    if (facts->chat)
        fprintf(out, "  %s call %s message_server '{connect, <<\"joe\">>}'%s\n", facts->program, facts->node,
                tail);
    fputs("\nCtrl-C stops this node.\n", out);
}
