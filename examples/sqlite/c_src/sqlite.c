#include <hermod/native.h>
#include <sqlite3.h>

HM_HANDLE(db, sqlite3, sqlite3_close_v2)
HM_HANDLE(statement, sqlite3_stmt, sqlite3_finalize)
HM_CANCEL(db, sqlite3_interrupt)

HM_DEF_OK(db, open, (string, path)) {
    sqlite3 *db;
    if (sqlite3_open(path, &db)) hm_fail("%s", sqlite3_errmsg(db));
    return db; /* closed after hm_fail */
}

HM_DEF_OK(statement, prepare, (db, db), (string, sql)) {
    sqlite3_stmt *s;
    if (sqlite3_prepare_v2(db, sql, -1, &s, NULL)) hm_fail("%s", sqlite3_errmsg(db));
    else if (!s) hm_fail("the text has no statement");
    return s;
}

HM_DEF(void, bind, (statement, s), (int, n), (string, text)) {
    if (sqlite3_bind_text(s, n, text, -1, SQLITE_TRANSIENT)) hm_fail("%s", sqlite3_errmsg(sqlite3_db_handle(s)));
}

HM_DEF(boolean, step, (statement, s)) {
    int status = sqlite3_step(s);
    if (status != SQLITE_ROW && status != SQLITE_DONE) hm_fail("%s", sqlite3_errmsg(sqlite3_db_handle(s)));
    return status == SQLITE_ROW;
}

HM_DEF(string, column, (statement, s), (int, n)) { return (const char *)sqlite3_column_text(s, n); }
