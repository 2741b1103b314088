/* encoding.c - the keys and values of the tables, with their checksums, and the draft of a transaction. */
#include "base/assert.h"
#include "base/crc32c.h"
#include "base/varint.h"
#include "journal/logstore/logstore_impl.h"

enum { IS_SIGNED = 1, IS_KEPT = 2 };

/* --- Keys and values ------------------------------------------------------------------------------------ */

struct holt_buf holt__logstore_log_key(uint8_t key[8], uint64_t arrival) {
  holt__logstore_put_big(key, arrival, 8);
  return holt_buf(key, 8);
}

struct holt_buf holt__logstore_run_key(uint8_t key[12], uint32_t chain, uint64_t number) {
  holt__logstore_put_big(key, chain, 4);
  holt__logstore_put_big(key + 4, number, 8);
  return holt_buf(key, 12);
}

struct holt_buf holt__logstore_mark_key(uint8_t key[9], uint64_t arrival) {
  key[0] = 't';
  holt__logstore_put_big(key + 1, arrival, 8);
  return holt_buf(key, 9);
}

struct holt_buf holt_logstore_author_key(uint32_t author, uint8_t into[4]) {
  holt__logstore_put_big(into, author, 4);
  return holt_buf(into, 4);
}

static uint32_t sum(struct holt_buf key, struct holt_buf value) {
  return holt_crc32c(holt_crc32c(0, key.data, key.len), value.data, value.len);
}

int holt__logstore_put(struct holt_logstore *ls, uint32_t table, struct holt_buf key, bool is_last) {
  struct holt_writer *w = &ls->buffer;
  holt_write_u32(w, sum(key, holt_buf(w->data, w->len)));
  struct holt_buf value = holt_buf(w->data, w->len);
  return is_last ? holt_kv_append(ls->txn, table, key, value) : holt_kv_put(ls->txn, table, key, value);
}

int holt__logstore_check(struct holt_buf key, struct holt_buf *value) {
  if (value->len < 4) return HOLT_ECORRUPT;
  value->len -= 4;
  return holt_get_u32(value->data + value->len) == sum(key, *value) ? 0 : HOLT_ECORRUPT;
}

bool holt_logstore_is_whole(const char *table, struct holt_buf key, struct holt_buf value) {
  (void)table;
  return holt__logstore_check(key, &value) == 0;
}

int holt__logstore_get(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf *value) {
  int rc = holt_kv_get(txn, table, key, value);
  return rc == 0 ? holt__logstore_check(key, value) : rc;
}

void holt__logstore_encode(struct holt_writer *w, const struct holt_logstore_entry *entry) {
  w->len = 0;
  holt_write_u8(w, (uint8_t)((entry->signature != NULL ? IS_SIGNED : 0) | (entry->is_kept ? IS_KEPT : 0)));
  holt_write_varint(w, entry->chain);
  holt_write_varint(w, entry->number);
  if (entry->signature != NULL) holt_write_bytes(w, entry->signature, HOLT_LOGSTORE_SIGNATURE);
  holt_write_bytes(w, entry->bytes.data, entry->bytes.len);
}

int holt__logstore_decode(uint64_t arrival, struct holt_buf value, struct holt_logstore_entry *out) {
  struct holt_reader r = holt_reader(value);
  uint8_t flags = holt_read_u8(&r);
  uint64_t chain = holt_read_varint(&r);
  *out = (struct holt_logstore_entry){
      .arrival = arrival, .chain = (uint32_t)chain, .number = holt_read_varint(&r)};
  if ((flags & IS_SIGNED) != 0) out->signature = holt_read_bytes(&r, HOLT_LOGSTORE_SIGNATURE).data;
  out->is_kept = (flags & IS_KEPT) != 0;
  out->bytes = holt_read_bytes(&r, holt_reader_left(&r));
  return r.failed || chain > UINT32_MAX ? HOLT_ECORRUPT : 0;
}

/* --- The draft ------------------------------------------------------------------------------------------ */

void holt_logstore_begin(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  ls->txn = txn;
  ls->draft = ls->now;
  ls->fresh_count = 0;
  ls->work = 0;
  ls->is_flushed = ls->is_manifest_changed = false;
}

int holt__logstore_put_run(struct holt_logstore *ls, uint32_t chain, uint64_t number, uint64_t arrival) {
  uint8_t key[12];
  ls->buffer.len = 0;
  holt_write_u64(&ls->buffer, arrival);
  return holt__logstore_put(ls, ls->runs, holt__logstore_run_key(key, chain, number), false);
}

int holt__logstore_put_state(struct holt_logstore *ls) {
  const struct holt_logstore_state *d = &ls->draft;
  struct holt_writer *w = &ls->buffer;
  w->len = 0;
  holt_write_u64(w, d->first);
  holt_write_u64(w, d->next);
  holt_write_u64(w, d->bytes);
  holt_write_u64(w, d->dropped);
  holt_write_u64(w, d->time_ms);
  holt_write_u64(w, d->mark);
  holt_write_u64(w, d->mark_bytes);
  holt_write_u8(w, d->has_last);
  holt_write_u32(w, d->last_chain);
  holt_write_u64(w, d->last_number);
  holt_write_u64(w, d->highest_ms);
  holt_write_u64(w, d->keyed);
  holt_write_u64(w, d->labels);
  HOLT_ASSERT(w->len == HOLT_LOGSTORE_STATE_BYTES);
  return holt__logstore_put(ls, ls->state, holt_buf_text("s"), false);
}
