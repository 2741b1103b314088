/* kv_keys.c - the keys of a list: the table "LIST/keys" with a row for each number, and an index by key.
 *
 * The rows of a list hold many values each, so SQL cannot find one by its number there. Here it can: that is
 * why numbers without a key have a row, too. Rows are made a block ahead, so that most commits do not touch
 * this table; a store in memory has no other readers and makes none. */
#include <errno.h>

#include "journal/kv/kv_impl.h"

enum { BLOCK = 256, STATEMENT_ROWS = 51 }; /* the first row of a block, and five statements */

/* A row without a number gets the one behind the last, and SQLite does not search for its place. */
#define ROWS_3  "(NULL), (NULL), (NULL)"
#define ROWS_12 ROWS_3 ", " ROWS_3 ", " ROWS_3 ", " ROWS_3
#define ROWS_51 ROWS_12 ", " ROWS_12 ", " ROWS_12 ", " ROWS_12 ", " ROWS_3

/* ?1 is a number, ?2 a key. */
static const char *const SQL[HOLT__KV_KEY_QUERIES] = {
    [HOLT__KV_KEY_GET] = "SELECT key FROM \"%w/keys\" WHERE position = ?1",
    [HOLT__KV_KEY_FIND] =
        "SELECT position FROM \"%w/keys\" WHERE key = ?2 AND position >= ?1 ORDER BY position LIMIT 1",
    [HOLT__KV_KEY_COUNT] = "SELECT count(*) FROM \"%w/keys\" WHERE position < ?1 AND key != ''",
    [HOLT__KV_KEY_BLOCK] = "INSERT OR IGNORE INTO \"%w/keys\" (position) VALUES (?1)",
    [HOLT__KV_KEY_FILL] = "INSERT INTO \"%w/keys\" (position) VALUES " ROWS_51,
    [HOLT__KV_KEY_PUT] = "REPLACE INTO \"%w/keys\" VALUES (?1, ?2)",
    [HOLT__KV_KEY_DROP] = "DELETE FROM \"%w/keys\" WHERE position < ?1",
};

static int query(struct holt_kv_txn *txn, uint32_t list, enum holt__kv_key_query which, uint64_t number,
                 sqlite3_stmt **out) {
  struct holt__kv_table *t = holt__kv_use(txn, list);
  char name[HOLT_KV_SQL_NAME];
  int result = SQLITE_OK;
  /* An error has ended the transaction: this change would be committed alone. */
  if (which >= HOLT__KV_KEY_BLOCK && sqlite3_get_autocommit(txn->db)) return HOLT_EIO;
  if (t->key_queries[which] == NULL) {
    char *sql = sqlite3_mprintf(SQL[which], holt_kv_sql_name(t->name, name));
    errno = 0;
    result = sql == NULL ? SQLITE_NOMEM : sqlite3_prepare_v2(txn->db, sql, -1, &t->key_queries[which], NULL);
    sqlite3_free(sql);
  }
  *out = t->key_queries[which];
  if (result == SQLITE_OK && which != HOLT__KV_KEY_FILL)
    result = sqlite3_bind_int64(*out, 1, (sqlite3_int64)number);
  return holt__kv_code(txn->kv, result);
}

/* `key` must last until the statement is reset. */
static int bind_key(struct holt_kv_txn *txn, sqlite3_stmt *statement, struct holt_buf key) {
  int result = sqlite3_bind_text(statement, 2, (const char *)key.data, (int)key.len, SQLITE_STATIC);
  return holt__kv_code(txn->kv, result);
}

static int step_to_number(struct holt_kv_txn *txn, sqlite3_stmt *rows, uint64_t *out) {
  int rc = holt__kv_step(txn, rows);
  if (rc == 0) *out = (uint64_t)sqlite3_column_int64(rows, 0);
  sqlite3_reset(rows);
  return rc;
}

/* --- Reading -------------------------------------------------------------------------------------- */

enum holt_kv_keys_state holt_kv_keys_state(struct holt_kv *kv, const char *list) {
  enum holt_kv_keys_state state = HOLT_KV_KEYS_MISSING;
  char name[HOLT_KV_SQL_NAME];
  sqlite3_stmt *row = NULL;
  holt_kv_sql_name(list, name);
  char *sql = sqlite3_mprintf("SELECT ifnull((SELECT max(position) FROM \"%w/keys\"), 0) >= "
                              "ifnull((SELECT max(position) FROM \"%w\"), 0)",
                              name, name);
  /* Not through holt__kv_code: a missing table is no damage here. */
  if (sql != NULL && sqlite3_prepare_v2(kv->reader.db, sql, -1, &row, NULL) == SQLITE_OK &&
      sqlite3_step(row) == SQLITE_ROW)
    state = sqlite3_column_int(row, 0) != 0 ? HOLT_KV_KEYS_WHOLE : HOLT_KV_KEYS_BEGUN;
  sqlite3_finalize(row);
  sqlite3_free(sql);
  return state;
}

int holt_kv_keys_get(struct holt_kv_txn *txn, uint32_t list, uint64_t number, struct holt_kv_key *out) {
  sqlite3_stmt *rows = NULL;
  int rc = query(txn, list, HOLT__KV_KEY_GET, number, &rows);
  if (rc == 0) rc = holt__kv_step(txn, rows);
  struct holt_buf key = rc == 0 ? holt__kv_column(rows, 0) : holt_buf("", 0);
  out->len = key.len <= sizeof out->bytes ? key.len : 0;
  memcpy(out->bytes, key.data, out->len);
  sqlite3_reset(rows);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

int holt_kv_keys_find(struct holt_kv_txn *txn, uint32_t list, struct holt_buf key, uint64_t *number) {
  sqlite3_stmt *rows;
  uint64_t found = 0;
  int rc = query(txn, list, HOLT__KV_KEY_FIND, *number, &rows);
  if (rc == 0) rc = bind_key(txn, rows, key);
  if (rc == 0) rc = step_to_number(txn, rows, &found);
  if (rc == 0 && found < *number) rc = holt__kv_code(txn->kv, SQLITE_CORRUPT);
  if (rc == 0) *number = found;
  return rc;
}

/* --- Writing -------------------------------------------------------------------------------------- */

int holt_kv_keys_reset(struct holt_kv_txn *txn, uint32_t list, uint64_t first) {
  char name[HOLT_KV_SQL_NAME];
  holt_kv_sql_name(txn->kv->tables[list].name, name);
  holt__kv_walk(txn, NULL, NULL); /* SQLite drops no table while a statement runs */
  int rc = holt__kv_exec(txn,
                         "DROP TABLE IF EXISTS \"%w/keys\";"
                         "CREATE TABLE \"%w/keys\" (position INTEGER PRIMARY KEY, key TEXT);"
                         "CREATE INDEX \"%w/by key\" ON \"%w/keys\" (key) WHERE key IS NOT NULL;"
                         "PRAGMA user_version = %u", /* an older program would not keep the table up */
                         name, name, name, name, txn->kv->version);
  return rc == 0 ? holt_kv_keys_add(txn, list, first - first % BLOCK) : rc;
}

int holt_kv_keys_add(struct holt_kv_txn *txn, uint32_t list, uint64_t number) {
  sqlite3_stmt *change;
  if (number % BLOCK != 0 || txn->kv->dir == NULL) return 0;
  int rc = query(txn, list, HOLT__KV_KEY_BLOCK, number, &change);
  if (rc == 0) rc = holt__kv_do(txn, change);
  if (rc != 0 || sqlite3_changes(txn->db) == 0) return rc; /* blocks are made whole, and in order */
  for (int made = 1; made < BLOCK && rc == 0; made += STATEMENT_ROWS) {
    rc = query(txn, list, HOLT__KV_KEY_FILL, 0, &change);
    if (rc == 0) rc = holt__kv_do(txn, change);
  }
  return rc;
}

int holt_kv_keys_put(struct holt_kv_txn *txn, uint32_t list, uint64_t number, struct holt_buf key) {
  sqlite3_stmt *change;
  int rc = query(txn, list, HOLT__KV_KEY_PUT, number, &change);
  if (rc == 0) rc = bind_key(txn, change, key);
  return rc == 0 ? holt__kv_do(txn, change) : rc;
}

int holt_kv_keys_drop(struct holt_kv_txn *txn, uint32_t list, uint64_t below, uint64_t *keys) {
  sqlite3_stmt *statement;
  int rc = query(txn, list, HOLT__KV_KEY_COUNT, below, &statement);
  if (rc == 0) rc = step_to_number(txn, statement, keys);
  if (rc == 0) rc = query(txn, list, HOLT__KV_KEY_DROP, below, &statement);
  return rc == 0 ? holt__kv_do(txn, statement) : rc;
}
