/* Typed functions for worker_typed_SUITE: packed numbers, iodata, enums, atom failures and kept bytes. */
#include <hermod/native.h>
#include <stdlib.h>

_Static_assert(HM_CODEC_CUSTOM == 16 && offsetof(struct hm_codec, write) == 9 * sizeof(void *) &&
                   sizeof(struct hm_field) == 3 * sizeof(void *),
               "libraries that were compiled with 0.3 have these numbers");

#define SAME(type) \
    HM_DEF(type, same_##type, (type, value)) { return value; }

#define PACKED(type)                                            \
    HM_PACKED(packed_##type, type)                              \
    SAME(packed_##type)                                         \
    HM_DEF(type, last_##type, (packed_##type, numbers)) {       \
        if ((uintptr_t)numbers.at % 16)                         \
            hm_fail("the numbers are not aligned");             \
        return numbers.at[numbers.count - 1];                   \
    }

PACKED(double) PACKED(float) PACKED(int8) PACKED(uint16) PACKED(int32) PACKED(uint64)

HM_DEF(boolean, is_in_request, (packed_double, numbers)) {
    hm_term term = hm_current_call()->arguments[0];
    return (const void *)(numbers.at + numbers.count) == term.bytes + term.size;
}

HM_DEF(packed_double, miscounted, (size, count)) { return (struct packed_double){NULL, count}; }

enum shade { light, dark = -7 };
HM_ENUM(shade, enum shade, light, dark, ("dim", dark), ("unix", 1 << 20))
HM_ENUM(code, int8_t, ("sheet_is_damaged", -1), ("sheet_is_locked", ','))
HM_LIST(shades, shade)

HM_DEF(hm_iodata, same_iodata, (hm_iodata, value)) { return value; }
HM_LIST(iodata, binary) /* a program may use this name for a type of its own */
SAME(shades) SAME(code)

HM_DEF(code, code_of, (int8, number)) { return number; }
HM_DEF(int, number_of, (shade, shade)) { return shade; }
HM_DEF_OK(void, fail_with_code, (int8, number)) { HM_FAIL_ENUM(code, number); }
HM_DEF(void, raise_atom) { HM_FAIL(sheet_is_encrypted); }

/* A sheet points into arguments of the call that made it. Its destructor still reads them. */
struct sheet { struct hm_text front, back; };

static int last_freed;

static void sheet_free(struct sheet *sheet) {
    last_freed = sheet->front.size ? (unsigned char)sheet->front.at[0] : 0;
    free(sheet);
}

HM_HANDLE(sheet, struct sheet, sheet_free)
HM_TUPLE(sides, (binary, front), (binary, back))

static struct sheet *sheet_new(struct hm_text front, struct hm_text back) {
    struct sheet *sheet = malloc(sizeof *sheet);
    if (!sheet)
        abort();
    *sheet = (struct sheet){front, back};
    return sheet;
}

static struct hm_text kept(struct hm_text text) {
    return (struct hm_text){hm_keep(text.at, text.size), text.size};
}

HM_DEF_OK(sheet, sheet, (binary, front), (hm_iodata, back)) {
    if (back.size == 1)
        HM_FAIL(sheet_is_encrypted);
    hm_detach();
    return sheet_new(kept(front), kept(back));
}

/* The new sheet takes over the front of the old one. */
HM_DEF(sheet, reprint, (sheet, old), (binary, back)) {
    struct sheet *sheet = sheet_new(old->front, kept(back));
    hm_disown(old);
    free(old);
    return sheet;
}

HM_DEF(sides, sides, (sheet, sheet)) { return (struct sides){sheet->front, sheet->back}; }
HM_DEF(int, last_freed) { return last_freed; }
