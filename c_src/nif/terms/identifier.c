/* Pids, ports, references and resources. Local pids and ports are immediate, because ErlNifPid and ErlNifPort belong to no env. */
#include "nif/terms/private.h"

/* The VM's pids have a number of at most 28 bits and a serial of at most 32. With words of 32 bits they have 15 and 13. */
enum { PID_NUMBER_BITS = sizeof(ERL_NIF_TERM) == 8 ? 29 : 15 };

static ERL_NIF_TERM local_node;
static uint32_t local_creation;

bool terms_set_local_node(ERL_NIF_TERM pid) {
    if (!enif_is_pid(NULL, pid))
        return false;
    struct identifier identifier = identifier_of(pid);
    local_node = identifier.node;
    local_creation = identifier.creation;
    return true;
}

bool identifier_is_local(const struct identifier *identifier) {
    return identifier->node == local_node && identifier->creation == local_creation;
}

void identifier_make_local(struct identifier *identifier) {
    identifier->node = local_node;
    identifier->creation = local_creation;
}

ERL_NIF_TERM identifier_to_term(ErlNifEnv *env, const struct identifier *identifier) {
    if (identifier->kind != BOX_REFERENCE && identifier_is_local(identifier)) {
        unsigned low_bits = identifier->kind == BOX_PID ? PID_NUMBER_BITS : 32;
        uint64_t low = identifier->words[0], value = (uint64_t)identifier->words[1] << low_bits | low;
        if (low >> low_bits == 0 && value >> VALUE_BITS == 0)
            return (ERL_NIF_TERM)value << TAG_BITS | (identifier->kind == BOX_PID ? TAG_LOCAL_PID : TAG_LOCAL_PORT);
    }
    struct identifier *box = env_allocate(env, sizeof *box);
    *box = *identifier;
    return (ERL_NIF_TERM)box;
}

struct identifier identifier_of(ERL_NIF_TERM term) {
    if (kind_of(term) != BOX_NONE)
        return *(const struct identifier *)term;
    bool is_pid = tag_of(term) == TAG_LOCAL_PID;
    unsigned low_bits = is_pid ? PID_NUMBER_BITS : 32;
    uint64_t value = term >> TAG_BITS, low = value & (((uint64_t)1 << low_bits) - 1);
    return (struct identifier){is_pid ? BOX_PID : BOX_PORT, 2, local_creation, local_node, {(uint32_t)low, (uint32_t)(value >> low_bits)}};
}

/* As erts_cmp_compound in utils.c: pids are compared by number first. Ports and references are compared by node first. */
int identifier_compare(ERL_NIF_TERM a, ERL_NIF_TERM b) {
    bool a_is_resource = kind_of(a) == BOX_RESOURCE, b_is_resource = kind_of(b) == BOX_RESOURCE;
    if (a_is_resource && b_is_resource)
        return ORDER_OF(((const struct resource_term *)a)->serial, ((const struct resource_term *)b)->serial);
    if (a_is_resource || b_is_resource)
        return a_is_resource ? 1 : -1;

    struct identifier x = identifier_of(a), y = identifier_of(b);
    int by_number = 0;
    for (size_t i = ETF_REFERENCE_WORDS; by_number == 0 && i > 0; i--)
        by_number = ORDER_OF(x.words[i - 1], y.words[i - 1]);
    int by_node = x.node == y.node ? ORDER_OF(x.creation, y.creation) : term_compare_atoms(x.node, y.node);
    if (x.kind == BOX_PID)
        return by_number ? by_number : by_node;
    return by_node ? by_node : by_number;
}

int enif_get_local_pid(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifPid *pid) {
    if (tag_of(term) != TAG_LOCAL_PID)
        return false;
    pid->pid = term;
    return true;
}

int enif_get_local_port(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifPort *port_id) {
    if (tag_of(term) != TAG_LOCAL_PORT)
        return false;
    port_id->port_id = term;
    return true;
}

/* enif_make_pid is a macro that reads the field, and has to give this atom. */
void enif_set_pid_undefined(ErlNifPid *pid) {
    pid->pid = atom_intern("undefined", strlen("undefined"));
}

int enif_is_pid_undefined(const ErlNifPid *pid) {
    return tag_of(pid->pid) == TAG_ATOM;
}

ERL_NIF_TERM term_make_resource(ErlNifEnv *env, struct counted *resource, uint64_t serial) {
    struct resource_term *term = env_allocate(env, sizeof *term);
    *term = (struct resource_term){BOX_RESOURCE, serial, resource};
    env_take(env, counted_hold(resource));
    return (ERL_NIF_TERM)term;
}

struct counted *term_resource(ERL_NIF_TERM term) {
    if (kind_of(term) == BOX_RESOURCE)
        return ((const struct resource_term *)term)->resource;
    return kind_of(term) == BOX_BITSTRING && bitstring_of(term)->owner_is_resource ? bitstring_of(term)->owner : NULL;
}
