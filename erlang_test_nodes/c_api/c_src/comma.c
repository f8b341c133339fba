/*
 * Sets the locale `comma' as soon as it is loaded, as GTK and Qt set the user's. locale_SUITE builds that locale.
 * The server `comma' answers {printf, Float} with the C library's text, and blocks the node for {block, Ms}.
 */
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <hermod/native.h>

__attribute__((constructor)) static void set_locale(void) {
    if (!setlocale(LC_NUMERIC, "comma"))
        abort();
}

static enum hm_verdict comma_call(hm_process *self, hm_term request, const hm_from *from) {
    char text[32];
    double number = 0;
    int64_t ms;
    if (hm_match(request, "{block, ~i}", &ms))
        usleep((useconds_t)ms * 1000);
    else if (!hm_match(request, "{printf, ~f}", &number))
        return HM_UNKNOWN;
    return hm_reply(self, from, "~b", text, (size_t)snprintf(text, sizeof text, "%g", number));
}

static const struct hm_server_class comma = {.module = "comma", .call = comma_call};

HM_NATIVE(HM_SERVER("comma", comma))
