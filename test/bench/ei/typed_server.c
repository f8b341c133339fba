/* Four requests of hermod_server.c as typed functions. */
#include <hermod/native.h>
#include <string.h>

#include "user.h"

HM_STRUCT(user, "Shop.User", (boolean, active), (boolean, admin), (int64, age), (double, balance), (string, city), (int64, company_id),
          (string, country), (string, email), (int64, id), (int64, inserted_at), (double, latitude), (string, locale), (int64, logins),
          (double, longitude), (string, name), (string, phone), (double, score), (string, street), (int64, updated_at))
HM_LIST(users, user)

HM_DEF(double, read_structs, (users, users)) {
    double sum = 0;
    for (size_t i = 0; i < users.count; i++) {
#define ADD_boolean(value) sum += value
#define ADD_integer(value) sum += (double)value
#define ADD_real(value) sum += value
#define ADD_text(value) sum += (double)strlen(value)
#define ADD(type, name) ADD_##type(users.at[i].name);
        USER_FIELDS(ADD)
    }
    return sum;
}

HM_DEF(users, put_structs, (size, count)) {
    struct user *users = hm_scratch(count * sizeof *users);
    for (size_t i = 0; users && i < count; i++) {
#define VALUE_boolean true
#define VALUE_integer 1001 + (int64_t)i
#define VALUE_real 0.5
#define VALUE_text USER_TEXT
#define SET(type, name) users[i].name = VALUE_##type;
        USER_FIELDS(SET)
    }
    return (struct users){users, count};
}

HM_DEF(void, ignore, (binary, bytes)) { (void)bytes; }

HM_DEF(binary, megabyte, (term, nothing)) {
    static char zeros[1 << 20];
    (void)nothing;
    return (struct hm_text){zeros, sizeof zeros};
}
