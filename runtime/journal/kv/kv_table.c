/* kv_table.c - getting, putting and deleting keys, and cursors. Keys that come out of order are damage. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/kv/kv_impl.h"

struct holt_kv_cursor {
  struct holt__kv_table *table;
  uint8_t key[HOLT_KV_KEY_MAX];
  size_t key_len;
  struct holt_writer value;
};

/* Below 0: not a key of a list. */
static int64_t number_of(struct holt_buf key) {
  return key.len == 8 ? (int64_t)__builtin_bswap64(holt_get_u64(key.data)) : -1;
}

/* The result is never NULL, which stands for a damaged value with the log store. */
static struct holt_buf copy(struct holt_writer *into, struct holt_buf bytes) {
  into->len = 0;
  holt_write_bytes(into, bytes.data, bytes.len);
  return bytes.len == 0 ? holt_buf("", 0) : holt_buf(into->data, into->len);
}

static int query(struct holt__kv_table *t, enum holt__kv_query which, struct holt_buf key,
                 sqlite3_stmt **out) {
  int rc = holt__kv_query(t, which, out);
  return rc != 0 ? rc
                 : holt__kv_code(t->txn->kv,
                                 sqlite3_bind_blob(*out, 1, key.data, (int)key.len, SQLITE_TRANSIENT));
}

int holt_kv_get(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf *value) {
  struct holt__kv_table *t = holt__kv_use(txn, table);
  sqlite3_stmt *rows = NULL;
  if (key.len == 0 || key.len > HOLT_KV_KEY_MAX) return HOLT_ENOTFOUND;
  if (t->is_list) {
    int64_t number = number_of(key);
    int rc = holt__kv_list_find(t, HOLT__KV_BACKWARD, &number);
    if (rc == 0 && number != number_of(key)) rc = HOLT_ENOTFOUND;
    if (rc == 0) *value = holt__kv_item(&t->pack, number);
    return rc;
  }
  int rc = query(t, HOLT__KV_FORWARD, key, &rows);
  if (rc == 0) rc = holt__kv_step(txn, rows);
  if (rc == 0 && holt_buf_compare(holt__kv_column(rows, 0), key) != 0) rc = HOLT_ENOTFOUND;
  if (rc == 0) *value = copy(&t->pack.items, holt__kv_column(rows, 1));
  return rc;
}

/* --- Cursors -------------------------------------------------------------------------------------- */

int holt_kv_cursor_open(struct holt_kv_txn *txn, uint32_t table, struct holt_kv_cursor **out) {
  *out = holt_alloc(sizeof **out);
  (*out)->table = holt__kv_use(txn, table);
  return 0;
}

void holt_kv_cursor_close(struct holt_kv_cursor *cursor) {
  if (cursor == NULL) return;
  if (cursor->table->txn->walker == cursor) holt__kv_walk(cursor->table->txn, NULL, NULL);
  holt_writer_free(&cursor->value);
  free(cursor);
}

/* To the nearest key in a direction; `step` (1 or -1, else 0) passes `key` itself. */
struct move {
  enum holt__kv_query direction;
  int step;
  struct holt_buf key;
};

static int move_in_list(struct holt_kv_cursor *cursor, struct move move, struct holt_buf *value) {
  int64_t number = move.key.len == 0 ? 0 : number_of(move.key);
  number = number < 0 ? INT64_MAX : number + move.step;
  int rc = holt__kv_list_find(cursor->table, move.direction, &number);
  if (rc != 0) return rc;
  cursor->key_len = holt__kv_list_key(cursor->key, number).len;
  *value = holt__kv_item(&cursor->table->pack, number);
  return 0;
}

static int move_in_table(struct holt_kv_cursor *cursor, struct move move, struct holt_buf *value) {
  struct holt__kv_table *t = cursor->table;
  sqlite3_stmt *rows = t->txn->walk;
  bool goes_on = move.step != 0 && t->txn->walker == cursor && rows == t->queries[move.direction];
  int rc = goes_on ? 0 : query(t, move.direction, move.key, &rows);
  if (rc == 0) rc = holt__kv_step(t->txn, rows);
  if (rc == 0 && move.step != 0 && !goes_on && holt_buf_compare(holt__kv_column(rows, 0), move.key) == 0)
    rc = holt__kv_step(t->txn, rows);
  t->txn->walker = rc == 0 ? cursor : NULL;
  if (rc != 0) return rc;
  struct holt_buf key = holt__kv_column(rows, 0);
  int ahead =
      move.direction == HOLT__KV_FORWARD ? holt_buf_compare(key, move.key) : holt_buf_compare(move.key, key);
  if (key.len == 0 || key.len > HOLT_KV_KEY_MAX || ahead < abs(move.step))
    return holt__kv_code(t->txn->kv, SQLITE_CORRUPT);
  memcpy(cursor->key, key.data, cursor->key_len = key.len);
  *value = holt__kv_column(rows, 1);
  return 0;
}

static int go(struct holt_kv_cursor *cursor, struct move move, struct holt_buf *found,
              struct holt_buf *value) {
  int rc = cursor->table->is_list ? move_in_list(cursor, move, value) : move_in_table(cursor, move, value);
  if (rc != 0) return rc;
  *found = holt_buf(cursor->key, cursor->key_len);
  *value = copy(&cursor->value, *value);
  return 0;
}

int holt_kv_seek(struct holt_kv_cursor *cursor, struct holt_buf key, struct holt_buf *found,
                 struct holt_buf *value) {
  return go(cursor, (struct move){HOLT__KV_FORWARD, 0, key.len == 0 ? holt_buf("", 0) : key}, found, value);
}

int holt_kv_seek_back(struct holt_kv_cursor *cursor, struct holt_buf key, struct holt_buf *found,
                      struct holt_buf *value) {
  if (key.len == 0) key = holt_buf(memset(cursor->key, 0xff, sizeof cursor->key), sizeof cursor->key);
  return go(cursor, (struct move){HOLT__KV_BACKWARD, 0, key}, found, value);
}

int holt_kv_next(struct holt_kv_cursor *cursor, struct holt_buf *found, struct holt_buf *value) {
  return go(cursor, (struct move){HOLT__KV_FORWARD, 1, holt_buf(cursor->key, cursor->key_len)}, found, value);
}

int holt_kv_prev(struct holt_kv_cursor *cursor, struct holt_buf *found, struct holt_buf *value) {
  return go(cursor, (struct move){HOLT__KV_BACKWARD, -1, holt_buf(cursor->key, cursor->key_len)}, found,
            value);
}

/* --- Writing -------------------------------------------------------------------------------------- */

static int put(struct holt__kv_table *t, struct holt_buf key, struct holt_buf value, bool is_last) {
  sqlite3_stmt *change;
  HOLT_ASSERT(t->txn == &t->txn->kv->writer);
  HOLT_ASSERT(t->is_list || !is_last);
  if (key.len == 0) return HOLT_EINVAL;
  if (key.len > HOLT_KV_KEY_MAX || value.len > HOLT_KV_VALUE_MAX) return HOLT_ETOOLARGE;
  if (t->is_list) return holt__kv_list_put(t, number_of(key), value, is_last);
  int rc = query(t, HOLT__KV_PUT, key, &change);
  if (rc != 0) return rc;
  sqlite3_bind_blob(change, 2, value.data, (int)value.len, SQLITE_STATIC);
  return holt__kv_do(t->txn, change);
}

int holt_kv_put(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf value) {
  return put(holt__kv_use(txn, table), key, value, false);
}

int holt_kv_append(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf value) {
  return put(holt__kv_use(txn, table), key, value, true);
}

int holt_kv_delete(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key) {
  struct holt__kv_table *t = holt__kv_use(txn, table);
  sqlite3_stmt *change;
  HOLT_ASSERT(txn == &txn->kv->writer);
  if (t->is_list) return holt__kv_list_delete(t, number_of(key));
  int rc = query(t, HOLT__KV_DELETE, key, &change);
  if (rc == 0) rc = holt__kv_do(txn, change);
  return rc == 0 && sqlite3_changes(txn->db) == 0 ? HOLT_ENOTFOUND : rc;
}
