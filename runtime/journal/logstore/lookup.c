/* lookup.c - reading the log: by arrival, by chain and number, by time, and in order. */
#include "base/mem.h"
#include "journal/logstore/logstore_impl.h"

enum { MARK_VALUE = 24 };

static struct holt_buf kept_key(uint8_t key[13], uint32_t chain, uint64_t number) {
  key[0] = 'k';
  holt__logstore_run_key(key + 1, chain, number);
  return holt_buf(key, 13);
}

/* --- Asking --------------------------------------------------------------------------------------------- */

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

struct holt_logstore *holt_logstore_snapshot(const struct holt_logstore *ls) {
  struct holt_logstore *copy = holt_alloc(sizeof *copy);
  copy->log = ls->log;
  copy->runs = ls->runs;
  copy->state = ls->state;
  copy->label = ls->label;
  copy->now = ls->now;
  return copy;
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

bool holt_logstore_is_dropping(const struct holt_logstore *ls, uint64_t arrival) {
  return arrival < ls->now.first || arrival < ls->dropping;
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

/* --- Reading on ----------------------------------------------------------------------------------------- */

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

/* --- By time -------------------------------------------------------------------------------------------- */

/* The last mark at or before `arrival`: 0 and HOLT_ENOTFOUND when there is none. */
static int mark_before(const struct holt_logstore *ls, struct holt_kv_cursor *cursor, uint64_t arrival,
                       uint64_t *mark, uint64_t *highest_ms) {
  uint8_t into[9];
  struct holt_buf key, value;
  (void)ls;
  int rc = holt_kv_seek_back(cursor, holt__logstore_mark_key(into, arrival), &key, &value);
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
