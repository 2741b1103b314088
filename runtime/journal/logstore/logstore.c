/* logstore.c - the log, its runs and its records: asking and appending.
 *
 * - holt_logstore_begin copies the state; appending and dropping change the copy and put keys and values.
 * - holt_logstore_end puts the copy into the table, and does its slice of the hash index.
 * - holt_logstore_settle, the transaction being durable: the copy becomes the state, hashes go into memory.
 * - The transaction failed: the copy is forgotten, and with it all that was put. */
#include "journal/logstore/logstore.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "journal/logstore/logstore_impl.h"

enum { IS_SIGNED = 1, IS_KEPT = 2 };
enum { MARK_ENTRIES = 4096, MARK_BYTES = 1 << 20, MARK_MS = 10000 };
enum { STATE_BYTES = 93, STATE_BYTES_WITHOUT_KEYS = 77, STATE_BYTES_BEFORE = 69, MARK_VALUE = 24 };

/* --- Keys and values ---------------------------------------------------------------------------------- */

struct holt_buf holt__logstore_log_key(uint8_t key[8], uint64_t arrival) {
  holt__logstore_put_big(key, arrival, 8);
  return holt_buf(key, 8);
}

struct holt_buf holt__logstore_run_key(uint8_t key[12], uint32_t chain, uint64_t number) {
  holt__logstore_put_big(key, chain, 4);
  holt__logstore_put_big(key + 4, number, 8);
  return holt_buf(key, 12);
}

static struct holt_buf kept_key(uint8_t key[13], uint32_t chain, uint64_t number) {
  key[0] = 'k';
  holt__logstore_run_key(key + 1, chain, number);
  return holt_buf(key, 13);
}

static struct holt_buf mark_key(uint8_t key[9], uint64_t arrival) {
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

static void write_varint(struct holt_writer *w, uint64_t v) {
  for (; v >= 128; v >>= 7) holt_write_u8(w, (uint8_t)(v | 128));
  holt_write_u8(w, (uint8_t)v);
}

static uint64_t read_varint(struct holt_reader *r) {
  uint64_t v = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    uint8_t byte = holt_read_u8(r);
    v |= (uint64_t)(byte & 127) << shift;
    if (byte < 128) return v;
  }
  r->failed = true;
  return 0;
}

static void encode(struct holt_writer *w, const struct holt_logstore_entry *entry) {
  w->len = 0;
  holt_write_u8(w, (uint8_t)((entry->signature != NULL ? IS_SIGNED : 0) | (entry->is_kept ? IS_KEPT : 0)));
  write_varint(w, entry->chain);
  write_varint(w, entry->number);
  if (entry->signature != NULL) holt_write_bytes(w, entry->signature, HOLT_LOGSTORE_SIGNATURE);
  holt_write_bytes(w, entry->bytes.data, entry->bytes.len);
}

int holt__logstore_decode(uint64_t arrival, struct holt_buf value, struct holt_logstore_entry *out) {
  struct holt_reader r = holt_reader(value);
  uint8_t flags = holt_read_u8(&r);
  uint64_t chain = read_varint(&r);
  *out =
      (struct holt_logstore_entry){.arrival = arrival, .chain = (uint32_t)chain, .number = read_varint(&r)};
  if ((flags & IS_SIGNED) != 0) out->signature = holt_read_bytes(&r, HOLT_LOGSTORE_SIGNATURE).data;
  out->is_kept = (flags & IS_KEPT) != 0;
  out->bytes = holt_read_bytes(&r, holt_reader_left(&r));
  return r.failed || chain > UINT32_MAX ? HOLT_ECORRUPT : 0;
}

/* --- Asking ------------------------------------------------------------------------------------------- */

uint64_t holt_logstore_first(const struct holt_logstore *ls) {
  return ls->now.first;
}
uint64_t holt_logstore_next(const struct holt_logstore *ls) {
  return ls->now.next;
}
uint64_t holt_logstore_marked_ms(const struct holt_logstore *ls) {
  return ls->now.time_ms;
}
uint64_t holt_logstore_bytes(const struct holt_logstore *ls) {
  return ls->now.bytes - ls->now.dropped;
}

static int get_value(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival,
                     struct holt_buf *value) {
  uint8_t key[8];
  if (arrival < ls->now.first || arrival >= ls->now.next) return HOLT_ENOTFOUND;
  int rc = holt__logstore_get(txn, ls->log, holt__logstore_log_key(key, arrival), value);
  return rc == HOLT_ENOTFOUND && arrival >= ls->dropping ? HOLT_ECORRUPT : rc;
}

int holt_logstore_get(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival,
                      struct holt_logstore_entry *out) {
  struct holt_buf value;
  *out = (struct holt_logstore_entry){.arrival = arrival};
  int rc = get_value(ls, txn, arrival, &value);
  return rc == 0 ? holt__logstore_decode(arrival, value, out) : rc;
}

void holt_logstore_will_drop(struct holt_logstore *ls, uint64_t up_to) {
  ls->dropping = up_to;
}

bool holt_logstore_is_missing(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival) {
  uint8_t key[8];
  struct holt_buf value;
  return holt_kv_get(txn, ls->log, holt__logstore_log_key(key, arrival), &value) == HOLT_ENOTFOUND;
}

static int get_kept(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint32_t chain, uint64_t number,
                    struct holt_logstore_entry *out) {
  uint8_t key[13];
  struct holt_buf value;
  int rc = holt__logstore_get(txn, ls->state, kept_key(key, chain, number), &value);
  return rc == 0 ? holt__logstore_decode(0, value, out) : rc;
}

/* The last record of the runs that is not above (chain, number); 0 and its key and arrival. */
static int run_below(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint32_t chain, uint64_t number,
                     uint64_t *first, uint64_t *arrival) {
  uint8_t key[12];
  struct holt_kv_cursor *cursor;
  struct holt_buf found, value;
  int rc = holt_kv_cursor_open(txn, ls->runs, &cursor);
  if (rc != 0) return rc;
  rc = holt_kv_seek_back(cursor, holt__logstore_run_key(key, chain, number), &found, &value);
  if (rc == 0 && (found.len != 12 || holt__logstore_check(found, &value) != 0 || value.len != 8))
    rc = HOLT_ECORRUPT;
  if (rc == 0 && holt__logstore_get_big(found.data, 4) != chain) rc = HOLT_ENOTFOUND;
  if (rc == 0) {
    *first = holt__logstore_get_big(found.data + 4, 8);
    *arrival = holt_get_u64(value.data);
  }
  holt_kv_cursor_close(cursor);
  return rc;
}

int holt_logstore_get_number(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint32_t chain,
                             uint64_t number, struct holt_logstore_entry *out) {
  uint64_t first = 0, arrival = 0;
  int rc = run_below(ls, txn, chain, number, &first, &arrival);
  if (rc == 0) {
    arrival += number - first;
    rc = holt_logstore_get(ls, txn, arrival, out);
    if (rc == 0 && (out->chain != chain || out->number != number)) rc = HOLT_ENOTFOUND; /* behind the run */
  }
  return rc == HOLT_ENOTFOUND ? get_kept(ls, txn, chain, number, out) : rc;
}

int holt_logstore_identify(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival,
                           uint32_t *chain, uint64_t *number) {
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  uint64_t best = 0;
  int rc = holt_kv_cursor_open(txn, ls->runs, &cursor);
  if (rc != 0) return rc;
  for (rc = holt_kv_seek(cursor, holt_buf(NULL, 0), &key, &value); rc == 0;
       rc = holt_kv_next(cursor, &key, &value)) {
    if (key.len != 12 || holt__logstore_check(key, &value) != 0 || value.len != 8) continue;
    uint64_t at = holt_get_u64(value.data);
    if (at > arrival || at < best) continue;
    best = at;
    *chain = (uint32_t)holt__logstore_get_big(key.data, 4);
    *number = holt__logstore_get_big(key.data + 4, 8) + (arrival - at);
  }
  holt_kv_cursor_close(cursor);
  if (rc != HOLT_ENOTFOUND) return rc;
  return best == 0 ? HOLT_ENOTFOUND : 0;
}

/* --- Reading on --------------------------------------------------------------------------------------- */

void holt_logstore_scan(struct holt_logstore_scan *scan, const struct holt_logstore *ls, uint64_t arrival) {
  *scan = (struct holt_logstore_scan){.ls = ls};
  scan->next = arrival < ls->now.first ? ls->now.first : arrival;
}

void holt_logstore_scan_close(struct holt_logstore_scan *scan) {
  holt_writer_free(&scan->value);
  if (scan->txn != NULL) holt_kv_end(scan->txn);
  scan->txn = NULL;
}

static int scan_next(struct holt_logstore_scan *scan, struct holt_logstore_entry *out) {
  struct holt_buf value;
  *out = (struct holt_logstore_entry){.arrival = scan->next};
  if (scan->next >= scan->ls->now.next) return HOLT_ENOTFOUND;
  int rc = scan->txn == NULL ? holt_kv_begin(scan->ls->kv, &scan->txn) : 0;
  if (rc == 0) rc = get_value(scan->ls, scan->txn, scan->next, &value);
  if (rc != 0 && rc != HOLT_ENOTFOUND && rc != HOLT_ECORRUPT) return rc;
  scan->next++;
  if (rc != 0) return HOLT_ECORRUPT;
  scan->value.len = 0; /* a copy: the caller may ask for other entries meanwhile */
  holt_write_bytes(&scan->value, value.data, value.len);
  return holt__logstore_decode(out->arrival, holt_buf(scan->value.data, value.len), out);
}

int holt_logstore_scan_next(struct holt_logstore_scan *scan, struct holt_logstore_entry *out) {
  int rc = scan_next(scan, out);
  while (rc == HOLT_ECORRUPT && out->arrival < scan->ls->dropping) rc = scan_next(scan, out);
  return rc;
}

/* --- Records ------------------------------------------------------------------------------------------ */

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
  uint8_t first[HOLT_KV_KEY_MAX];
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  int rc = holt_kv_cursor_open(txn, ls->state, &cursor);
  if (rc != 0) return rc;
  rc = holt_kv_seek(cursor, record_key(first, kind, holt_buf(NULL, 0)), &key, &value);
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

/* --- Appending ---------------------------------------------------------------------------------------- */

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

static int put_mark(struct holt_logstore *ls, uint64_t time_ms) {
  struct holt_logstore_state *d = &ls->draft;
  uint8_t key[9];
  uint64_t passed = time_ms > d->time_ms ? time_ms - d->time_ms : d->time_ms - time_ms;
  bool is_due = d->mark == 0 || d->next - d->mark >= MARK_ENTRIES || d->bytes - d->mark_bytes >= MARK_BYTES ||
                passed >= ls->mark_ms;
  if (!is_due) return 0;
  d->time_ms = time_ms;
  d->mark = d->next;
  d->mark_bytes = d->bytes;
  ls->buffer.len = 0;
  holt_write_u64(&ls->buffer, d->time_ms);
  holt_write_u64(&ls->buffer, d->bytes);
  holt_write_u64(&ls->buffer, d->highest_ms);
  return holt__logstore_put(ls, ls->state, mark_key(key, d->next), false);
}

static void add_fresh(struct holt_logstore *ls, const uint8_t *hash, uint64_t arrival) {
  if (ls->fresh_count == ls->fresh_cap) {
    ls->fresh_cap = ls->fresh_cap == 0 ? 64 : ls->fresh_cap * 2;
    ls->fresh = holt_realloc(ls->fresh, ls->fresh_cap * sizeof *ls->fresh);
  }
  ls->fresh[ls->fresh_count++] =
      (struct holt_logstore_item){.prefix = holt__logstore_prefix(hash), .arrival = arrival};
}

static int append_one(struct holt_logstore *ls, const struct holt_logstore_entry *entry) {
  struct holt_logstore_state *d = &ls->draft;
  uint8_t key[8];
  HOLT_ASSERT(entry->hash != NULL);
  bool goes_on = d->has_last && d->last_chain == entry->chain && d->last_number + 1 == entry->number;
  int rc = goes_on ? 0 : holt__logstore_put_run(ls, entry->chain, entry->number, d->next);
  if (rc == 0 && d->keyed == d->next) rc = holt__logstore_keys_add(ls, *entry);
  if (rc != 0) return rc;
  encode(&ls->buffer, entry);
  rc = holt__logstore_put(ls, ls->log, holt__logstore_log_key(key, d->next), true);
  if (rc != 0) return rc;
  add_fresh(ls, entry->hash, d->next);
  d->bytes += ls->buffer.len;
  if (entry->time_ms > d->highest_ms) d->highest_ms = entry->time_ms;
  d->has_last = true;
  d->last_chain = entry->chain;
  d->last_number = entry->number;
  d->next++;
  return 0;
}

int holt_logstore_append(struct holt_logstore *ls, const struct holt_logstore_entry *entries, size_t count,
                         uint64_t time_ms, uint64_t *first) {
  HOLT_ASSERT(ls->txn != NULL);
  if (first != NULL) *first = ls->draft.next;
  int rc = 0;
  for (size_t i = 0; i < count && rc == 0; i++) {
    rc = put_mark(ls, time_ms);
    if (rc == 0) rc = append_one(ls, &entries[i]);
  }
  ls->work += count;
  /* A key above what we know to be the last: the table is not what it was. */
  return rc == HOLT_EEXISTS ? HOLT_ECORRUPT : rc;
}

int holt_logstore_mend(struct holt_logstore *ls, const struct holt_logstore_entry *entry) {
  uint8_t key[8];
  HOLT_ASSERT(ls->txn != NULL);
  HOLT_ASSERT(entry->arrival >= ls->draft.first);
  HOLT_ASSERT(entry->arrival < ls->draft.next);
  encode(&ls->buffer, entry);
  int rc = holt__logstore_put(ls, ls->log, holt__logstore_log_key(key, entry->arrival), false);
  return rc == 0 ? holt__logstore_keys_mend(ls, entry->arrival) : rc;
}

/* The last mark at or before `arrival`: 0 and HOLT_ENOTFOUND when there is none. */
static int mark_before(const struct holt_logstore *ls, struct holt_kv_cursor *cursor, uint64_t arrival,
                       uint64_t *mark, uint64_t *highest_ms) {
  uint8_t into[9];
  struct holt_buf key, value;
  (void)ls;
  int rc = holt_kv_seek_back(cursor, mark_key(into, arrival), &key, &value);
  while (rc == 0 && key.len == 9 && key.data[0] == 't') {
    *mark = holt__logstore_get_big(key.data + 1, 8);
    if (holt__logstore_check(key, &value) == 0 && value.len == MARK_VALUE) {
      *highest_ms = holt_get_u64(value.data + 16);
      return 0;
    }
    rc = holt_kv_prev(cursor, &key, &value); /* damaged: the one before it says less, and nothing wrong */
  }
  return rc == 0 ? HOLT_ENOTFOUND : rc;
}

int holt_logstore_find_time(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t time_ms,
                            uint64_t *from) {
  struct holt_kv_cursor *cursor;
  uint64_t low = ls->now.first, high = ls->now.next;
  *from = low;
  int rc = holt_kv_cursor_open(txn, ls->state, &cursor);
  if (rc != 0) return rc;
  while (rc == 0 && high - low > 1) { /* marks up to *from are too early, those from high on are not */
    uint64_t middle = low + (high - low) / 2, mark, highest_ms;
    rc = mark_before(ls, cursor, middle, &mark, &highest_ms);
    if (rc == HOLT_ENOTFOUND) rc = mark = 0;
    if (rc != 0) break;
    if (mark <= *from) {
      low = middle;
    } else if (highest_ms < time_ms) {
      *from = mark;
      low = middle;
    } else {
      high = mark;
    }
  }
  holt_kv_cursor_close(cursor);
  return rc == HOLT_ECORRUPT ? 0 : rc;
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
  HOLT_ASSERT(w->len == STATE_BYTES);
  return holt__logstore_put(ls, ls->state, holt_buf_text("s"), false);
}

static bool is_state_changed(const struct holt_logstore *ls) {
  const struct holt_logstore_state *d = &ls->draft, *now = &ls->now;
  return d->next != now->next || d->first != now->first || d->labels != now->labels;
}

int holt_logstore_end(struct holt_logstore *ls) {
  HOLT_ASSERT(ls->txn != NULL);
  int rc = holt__logstore_keys_work(ls);
  if (rc == 0 && is_state_changed(ls)) rc = holt__logstore_put_state(ls);
  if (rc == 0) rc = holt__logstore_hash_work(ls);
  ls->txn = NULL;
  return rc;
}

void holt_logstore_settle(struct holt_logstore *ls, int status) {
  ls->txn = NULL;
  ls->dropping = 0;
  if (status != 0) return;
  ls->now = ls->draft;
  holt__logstore_hash_settle(ls);
}

/* --- Opening ------------------------------------------------------------------------------------------ */

/* The state is lost: what the log itself tells. Sizes and age begin anew. */
static int guess_state(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  struct holt_logstore_state *now = &ls->now;
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  int rc = holt_kv_cursor_open(txn, ls->log, &cursor);
  if (rc != 0) return rc;
  rc = holt_kv_seek(cursor, holt_buf(NULL, 0), &key, &value);
  if (rc == 0 && key.len == 8) now->first = holt__logstore_get_big(key.data, 8);
  if (rc == 0) rc = holt_kv_seek_back(cursor, holt_buf(NULL, 0), &key, &value);
  if (rc == 0 && key.len == 8) now->next = holt__logstore_get_big(key.data, 8) + 1;
  holt_kv_cursor_close(cursor);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

static int read_state(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  struct holt_logstore_state *now = &ls->now;
  struct holt_buf value;
  *now = (struct holt_logstore_state){.first = 1, .next = 1, .indexed = 1, .next_run = 1};
  int rc = holt__logstore_get(txn, ls->state, holt_buf_text("s"), &value);
  if (rc == HOLT_ECORRUPT || rc == HOLT_ENOTFOUND ||
      (rc == 0 && value.len != STATE_BYTES && value.len != STATE_BYTES_WITHOUT_KEYS &&
       value.len != STATE_BYTES_BEFORE))
    return guess_state(ls, txn);
  if (rc != 0) return rc;
  struct holt_reader r = holt_reader(value);
  now->first = holt_read_u64(&r);
  now->next = holt_read_u64(&r);
  now->bytes = holt_read_u64(&r);
  now->dropped = holt_read_u64(&r);
  now->time_ms = holt_read_u64(&r);
  now->mark = holt_read_u64(&r);
  now->mark_bytes = holt_read_u64(&r);
  now->has_last = holt_read_u8(&r) != 0;
  now->last_chain = holt_read_u32(&r);
  now->last_number = holt_read_u64(&r);
  now->highest_ms = holt_read_u64(&r);
  now->keyed = holt_read_u64(&r);
  now->labels = holt_read_u64(&r);
  return now->first == 0 || now->first > now->next ? HOLT_ECORRUPT : 0;
}

static void name_tables(struct holt_logstore *ls, const char *name, char full[4][HOLT_LOGSTORE_NAME_MAX + 8],
                        struct holt_kv_table_spec specs[4]) {
  static const char *const suffixes[] = {"log", "runs", "hash", "state"};
  uint32_t *const tables[] = {&ls->log, &ls->runs, &ls->hash, &ls->state};
  HOLT_ASSERT(strlen(name) <= HOLT_LOGSTORE_NAME_MAX);
  for (int i = 0; i < 4; i++) {
    snprintf(full[i], sizeof full[i], "%s/%s", name, suffixes[i]);
    bool is_list = tables[i] == &ls->log || tables[i] == &ls->hash;
    specs[i] = (struct holt_kv_table_spec){.name = full[i], .is_list = is_list, .table = tables[i]};
  }
}

int holt__logstore_open_tables(struct holt_logstore *ls, const char *name, struct holt_err *err) {
  char full[4][HOLT_LOGSTORE_NAME_MAX + 8];
  struct holt_kv_table_spec specs[4];
  name_tables(ls, name, full, specs);
  return holt_kv_tables(ls->kv, specs, 4, err);
}

struct holt_logstore *holt_logstore_plan(struct holt_kv *kv, const char *name) {
  char full[4][HOLT_LOGSTORE_NAME_MAX + 8];
  struct holt_kv_table_spec specs[4];
  struct holt_kv_txn *txn;
  if (holt_kv_begin(kv, &txn) != 0) return NULL;
  struct holt_logstore *ls = holt_alloc(sizeof *ls);
  ls->kv = kv;
  ls->now = (struct holt_logstore_state){.first = 1, .next = 1, .keyed = 1};
  name_tables(ls, name, full, specs);
  bool is_new = true;
  for (int i = 0; i < 4 && is_new; i++)
    is_new = holt_kv_find_table(txn, full[i]) == HOLT_ENOTFOUND && holt_kv_number_table(kv, &specs[i]) == 0;
  holt_kv_end(txn);
  if (is_new) return ls;
  holt_logstore_close(ls);
  return NULL;
}

int holt_logstore_create(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  int rc = holt_kv_create_table(txn, ls->log);
  if (rc == HOLT_EEXISTS) return 0;
  if (rc == 0) rc = holt_kv_create_table(txn, ls->runs);
  if (rc == 0) rc = holt_kv_create_table(txn, ls->hash);
  if (rc == 0) rc = holt_kv_create_table(txn, ls->state);
  if (rc == 0) rc = holt_kv_keys_reset(txn, ls->log, ls->now.first);
  holt_logstore_begin(ls, txn);
  return rc == 0 ? holt__logstore_put_state(ls) : rc;
}

enum holt_kv_keys_state holt_logstore_keys_state(struct holt_kv *kv, const char *name) {
  char log[HOLT_LOGSTORE_NAME_MAX + 8];
  snprintf(log, sizeof log, "%s/log", name);
  return holt_kv_keys_state(kv, log);
}

bool holt_logstore_set_marks(struct holt_logstore *ls, uint64_t mark_ms) {
  uint64_t before_ms = ls->mark_ms;
  ls->mark_ms = mark_ms == 0 || mark_ms > MARK_MS ? MARK_MS : mark_ms;
  return ls->mark_ms < before_ms;
}

int holt_logstore_open(const struct holt_logstore_options *options, struct holt_logstore **out,
                       struct holt_err *err) {
  struct holt_kv_txn *txn;
  struct holt_logstore *ls = holt_alloc(sizeof *ls);
  ls->kv = options->kv;
  ls->hash_of = options->hash;
  ls->arg = options->arg;
  ls->label = options->label;
  holt_logstore_set_marks(ls, options->mark_ms);
  ls->flush = options->flush == 0 ? HOLT_LOGSTORE_FLUSH : options->flush;
  int rc = holt__logstore_open_tables(ls, options->name, err);
  if (rc == 0) {
    rc = holt_kv_begin(ls->kv, &txn);
    if (rc == 0) {
      rc = read_state(ls, txn);
      if (holt_logstore_keys_state(ls->kv, options->name) == HOLT_KV_KEYS_MISSING)
        ls->now.keyed = ls->now.labels = 0;
      if (rc == 0) rc = holt__logstore_hash_open(ls, txn);
      holt_kv_end(txn);
    }
    if (rc != 0)
      holt_err_set(err, rc, "cannot open the journal '%s' in '%s': %s", options->name, holt_kv_path(ls->kv),
                   holt_err_text(rc));
  }
  if (rc == 0)
    *out = ls;
  else
    holt_logstore_close(ls);
  return rc;
}

void holt_logstore_close(struct holt_logstore *ls) {
  holt__logstore_memory_free(&ls->newest);
  holt__logstore_memory_free(&ls->frozen);
  holt_writer_free(&ls->buffer);
  free(ls->fresh);
  free(ls);
}
