/* metadata.c - the records beside the entries: authors, cursors and notes. */
#include "base/assert.h"
#include "journal/logstore/logstore_impl.h"

static struct holt_buf record_key(uint8_t into[HOLT_KV_KEY_MAX], enum holt_logstore_kind kind,
                                  struct holt_buf key) {
  HOLT_ASSERT(key.len <= HOLT_LOGSTORE_KEY_MAX);
  into[0] = (uint8_t)kind;
  if (key.len > 0) memcpy(into + 1, key.data, key.len);
  return holt_buf(into, key.len + 1);
}

int holt_logstore_record(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                         enum holt_logstore_kind kind, struct holt_buf key, struct holt_buf *value) {
  uint8_t full[HOLT_KV_KEY_MAX];
  return holt__logstore_get(txn, ls->state, record_key(full, kind, key), value);
}

int holt_logstore_records(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                          enum holt_logstore_kind kind,
                          int (*each)(void *arg, struct holt_buf key, struct holt_buf value), void *arg) {
  return holt_logstore_records_from(ls, txn, kind, holt_buf(NULL, 0), each, arg);
}

int holt_logstore_records_from(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                               enum holt_logstore_kind kind, struct holt_buf from,
                               int (*each)(void *arg, struct holt_buf key, struct holt_buf value),
                               void *arg) {
  uint8_t first[HOLT_KV_KEY_MAX];
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  int rc = holt_kv_cursor_open(txn, ls->state, &cursor);
  if (rc != 0) return rc;
  rc = holt_kv_seek(cursor, record_key(first, kind, from), &key, &value);
  while (rc == 0 && key.data[0] == (uint8_t)kind) {
    if (holt__logstore_check(key, &value) != 0) value = holt_buf(NULL, 0);
    rc = each(arg, holt_buf(key.data + 1, key.len - 1), value);
    if (rc == 0) rc = holt_kv_next(cursor, &key, &value);
  }
  holt_kv_cursor_close(cursor);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

int holt_logstore_put(struct holt_logstore *ls, enum holt_logstore_kind kind, struct holt_buf key,
                      struct holt_buf value) {
  uint8_t into[HOLT_KV_KEY_MAX];
  struct holt_buf full = record_key(into, kind, key);
  HOLT_ASSERT(ls->txn != NULL);
  if (value.len == 0) {
    int rc = holt_kv_delete(ls->txn, ls->state, full);
    return rc == HOLT_ENOTFOUND ? 0 : rc;
  }
  ls->buffer.len = 0;
  holt_write_bytes(&ls->buffer, value.data, value.len);
  return holt__logstore_put(ls, ls->state, full, false);
}
