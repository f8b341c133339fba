/* Converts C values to terms, as their codecs describe them. NULL and similar values become nil. */
#include <inttypes.h>
#include <stdio.h>

#include "etf/build.h"
#include "etf/words.h"
#include "otp/typed/call.h"

struct array {
    char *at;
    size_t count;
};

static uint64_t load_unsigned(const void *value, size_t size) {
    uint8_t one;
    uint16_t two;
    uint32_t four;
    uint64_t eight;
    switch (size) {
    case 1: return *(uint8_t *)memcpy(&one, value, size);
    case 2: return *(uint16_t *)memcpy(&two, value, size);
    case 4: return *(uint32_t *)memcpy(&four, value, size);
    default: return *(uint64_t *)memcpy(&eight, value, sizeof eight);
    }
}

static int64_t load_signed(const void *value, size_t size) {
    uint64_t sign = (uint64_t)1 << (8 * size - 1);
    return (int64_t)((load_unsigned(value, size) ^ sign) - sign);
}

static void put_nil(hm_build *build) {
    hm_put_atom(build, "nil");
}

/* A stream may change its memory after it has yielded an item, so only a result can be sent without a copy. */
static void write_binary(hm_build *build, const struct hm_text *text) {
    struct typed_call *call = call_current(__func__);
    if (!text->at && text->size)
        build_fail(build, HM_EINVAL);
    else if (call->has_result)
        scratch_put_binary(&call->scratch, build, text->at ? text->at : "", text->size);
    else
        hm_put_binary(build, text->at ? text->at : "", text->size);
}

static void write_packed(const struct hm_codec *codec, hm_build *build, const void *value) {
    struct array array;
    memcpy(&array, value, sizeof array);
    if (array.count > UINT32_MAX / codec->size)
        build_fail(build, HM_ELIMIT);
    else
        write_binary(build, &(struct hm_text){array.at, array.count * codec->size});
}

/* If the enum has no atom for this value, fails the call in the given way and returns NULL. */
static const char *enum_atom(const struct hm_codec *codec, const void *value, enum failure failure) {
    uint64_t bits = load_unsigned(value, codec->size), mask = UINT64_MAX >> (64 - 8 * codec->size);
    for (size_t i = 0; i < codec->field_count; i++)
        if ((codec->fields[i].offset & mask) == bits)
            return codec->fields[i].name;
    char *text;
    int64_t number = load_signed(value, codec->size);
    if (asprintf(&text, "the enum %s has no atom for %" PRId64, codec->name, number) < 0)
        text = NULL;
    call_fail(call_current(__func__), failure, text);
    return NULL;
}

static void write_enum(const struct hm_codec *codec, hm_build *build, const void *value) {
    const char *atom = enum_atom(codec, value, FAILURE_ITEM);
    hm_put_atom(build, atom ? atom : "nil");
}

void hm_fail_with_atom(const char *signature, const char *atom) {
    struct typed_call *call = call_current("HM_FAIL");
    (void)signature;
    if (call)
        call_fail(call, FAILURE_ATOM, strdup(atom));
}

void hm_fail_with_enum(const char *signature, const struct hm_codec *codec, const void *value) {
    const char *atom = call_current("HM_FAIL_ENUM") ? enum_atom(codec, value, FAILURE_TEXT) : NULL;
    if (atom)
        hm_fail_with_atom(signature, atom);
}

static void write_field(const struct hm_field *field, hm_build *build, char *value) {
    hm_write(field->codec, build, value + field->offset);
}

static void write_array(const struct hm_codec *codec, hm_build *build, const void *value) {
    struct array array;
    memcpy(&array, value, sizeof array);
    if (array.count > UINT32_MAX || (array.count && !array.at)) {
        build_fail(build, array.at ? HM_ELIMIT : HM_EINVAL);
        return;
    }
    (codec->kind == HM_CODEC_LIST ? hm_put_list : hm_put_map)(build, (uint32_t)array.count);
    for (size_t i = 0; i < array.count; i++)
        for (size_t j = 0; j < codec->field_count; j++)
            write_field(&codec->fields[j], build, array.at + i * codec->size);
    if (codec->kind == HM_CODEC_LIST)
        hm_put_nil(build);
}

void hm_put_struct(hm_build *build, const char *module, uint32_t field_count) {
    char whole[HM_ATOM_BYTES];
    hm_put_map(build, field_count + (*module != '\0'));
    if (!*module)
        return;
    size_t size = strnlen(module, sizeof whole - sizeof "Elixir.");
    char *name = stpcpy(whole, words_alias_prefix(bytes_of(module, size)));
    memcpy(name, module, size);
    hm_put_atom_n(build, "__struct__", strlen("__struct__"));
    hm_put_atom_n(build, whole, (size_t)(name - whole) + size);
}

static void write_members(const struct hm_codec *codec, hm_build *build, void *value) {
    uint32_t count = (uint32_t)codec->field_count;
    if (codec->kind == HM_CODEC_STRUCT)
        hm_put_struct(build, codec->text, count);
    else
        (codec->kind == HM_CODEC_TUPLE ? hm_put_tuple : hm_put_list)(build, count);
    for (const struct hm_field *field = codec->fields; field < codec->fields + count; field++) {
        if (codec->kind == HM_CODEC_KEYWORDS)
            hm_put_tuple(build, 2);
        if (codec->kind != HM_CODEC_TUPLE)
            hm_put_atom(build, field->name);
        write_field(field, build, value);
    }
    if (codec->kind == HM_CODEC_KEYWORDS)
        hm_put_nil(build);
}

static bool is_nil(const struct hm_codec *codec, const void *value) {
    switch (codec->kind) {
    case HM_CODEC_STRING:
    case HM_CODEC_ATOM:
    case HM_CODEC_HANDLE: return !*(const void *const *)value;
    case HM_CODEC_PID: return !((const hm_pid *)value)->node;
    case HM_CODEC_OPTIONAL: return !*(const bool *)value;
    default: return false;
    }
}

void hm_write(const struct hm_codec *codec, hm_build *build, void *value) {
    if (is_nil(codec, value)) {
        put_nil(build);
        return;
    }
    switch (codec->kind) {
    case HM_CODEC_BOOLEAN: hm_put_bool(build, *(bool *)value); break;
    case HM_CODEC_SIGNED: hm_put_int64(build, load_signed(value, codec->size)); break;
    case HM_CODEC_UNSIGNED: hm_put_uint64(build, load_unsigned(value, codec->size)); break;
    case HM_CODEC_FLOAT: hm_put_double(build, codec->size == sizeof(float) ? *(float *)value : *(double *)value); break;
    case HM_CODEC_STRING: hm_put_text(build, *(const char **)value); break;
    case HM_CODEC_ATOM: hm_put_atom(build, *(const char **)value); break;
    case HM_CODEC_ENUM: write_enum(codec, build, value); break;
    case HM_CODEC_PACKED: write_packed(codec, build, value); break;
    case HM_CODEC_IODATA:
    case HM_CODEC_BINARY: write_binary(build, value); break;
    case HM_CODEC_PID: hm_put_pid(build, *(hm_pid *)value); break;
    case HM_CODEC_TERM: hm_put_term(build, *(hm_term *)value); break;
    case HM_CODEC_HANDLE: call_put_handle(call_current(__func__), codec, build, *(void **)value); break;
    case HM_CODEC_LIST:
    case HM_CODEC_MAP: write_array(codec, build, value); break;
    case HM_CODEC_OPTIONAL: write_field(codec->fields, build, value); break;
    case HM_CODEC_TUPLE:
    case HM_CODEC_STRUCT:
    case HM_CODEC_KEYWORDS: write_members(codec, build, value); break;
    case HM_CODEC_CUSTOM: codec->write(build, value); break;
    }
}
