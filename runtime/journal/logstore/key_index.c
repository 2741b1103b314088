/* key_index.c - the index of keys: which entries follow a label, and with which key.
 *
 * The log is what counts; the index is made from it, for the arrivals below `keyed`.
 * - Appending keeps `keyed` at the end of the log.
 * - A log store without the index (older, or repaired) gets it at its opening, a slice a transaction. After a
 * crash the next opening goes on at `keyed`; on a full disk the next commits do.
 * - From `keyed` on, and where the index cannot be read, the caller looks at every entry.
 * - An entry that is damaged when its turn comes may have any key. It gets the empty one until it is mended.
 */
#include "journal/logstore/logstore_impl.h"

enum { COMMIT_SLICE = 4096, OPENING_SLICE = 65536 }; /* entries */

static int get(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival,
               struct holt_logstore_entry *out) {
  uint8_t key[8];
  struct holt_buf value;
  int rc = holt__logstore_get(txn, ls->log, holt__logstore_log_key(key, arrival), &value);
  if (rc == HOLT_ENOTFOUND) return HOLT_ECORRUPT;
  return rc == 0 ? holt__logstore_decode(arrival, value, out) : rc;
}

/* In the log store as `state` has it. Uses no pointer of `entry`. */
static int key_of(const struct holt_logstore *ls, const struct holt_logstore_state *state,
                  struct holt_kv_txn *txn, const struct holt_logstore_entry *entry, struct holt_kv_key *out) {
  struct holt_logstore_entry before;
  out->len = 0;
  if (entry->arrival <= state->first) return 0;
  int rc = get(ls, txn, entry->arrival - 1, &before);
  if (rc == HOLT_ECORRUPT)
    return entry->arrival < state->keyed ? holt_kv_keys_get(txn, ls->log, entry->arrival, out) : 0;
  if (rc != 0 || before.chain != entry->chain || before.number + 1 != entry->number) return rc;
  struct holt_buf key = ls->label(before.bytes);
  if (key.len > 0) memcpy(out->bytes, key.data, out->len = key.len);
  return 0;
}

/* --- Asking ------------------------------------------------------------------------------------------- */

uint64_t holt_logstore_labels(const struct holt_logstore *ls) {
  return ls->now.labels;
}

bool holt_logstore_has_keys(const struct holt_logstore *ls) {
  return ls->now.keyed == ls->now.next;
}

int holt_logstore_key(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                      const struct holt_logstore_entry *entry, struct holt_kv_key *out) {
  int rc = key_of(ls, &ls->now, txn, entry, out);
  return rc == HOLT_ECORRUPT ? 0 : rc; /* the entry itself is whole */
}

uint64_t holt_logstore_find_key(const struct holt_logstore *ls, struct holt_kv_txn *txn, struct holt_buf key,
                                uint64_t from) {
  const struct holt_buf keys[] = {key, holt_buf("", 0)};
  uint64_t nearest = ls->now.keyed;
  if (from >= nearest) return from;
  for (size_t i = 0; i < 2; i++) {
    uint64_t found = from;
    int rc = holt_kv_keys_find(txn, ls->log, keys[i], &found);
    if (rc != 0 && rc != HOLT_ENOTFOUND) return from;
    if (rc == 0 && found < nearest) nearest = found;
  }
  return nearest;
}

/* --- Changing ----------------------------------------------------------------------------------------- */

int holt__logstore_keys_add(struct holt_logstore *ls, struct holt_logstore_entry entry) {
  struct holt_logstore_state *d = &ls->draft;
  struct holt_kv_key key;
  bool is_label = ls->label(entry.bytes).len > 0, may_have_key = !is_label && !d->is_unlabelled;
  entry.arrival = d->keyed;
  key.len = 0;
  int rc = holt_kv_keys_add(ls->txn, ls->log, entry.arrival);
  if (rc == 0 && may_have_key) rc = key_of(ls, d, ls->txn, &entry, &key);
  if (rc == 0 && key.len > 0)
    rc = holt_kv_keys_put(ls->txn, ls->log, entry.arrival, holt_buf(key.bytes, key.len));
  d->labels += key.len > 0;
  d->is_unlabelled = !is_label;
  d->keyed++;
  return rc;
}

static int add_damaged(struct holt_logstore *ls) {
  uint64_t arrival = ls->draft.keyed++;
  ls->draft.is_unlabelled = false;
  int rc = holt_kv_keys_add(ls->txn, ls->log, arrival);
  return rc == 0 ? holt_kv_keys_put(ls->txn, ls->log, arrival, holt_buf("", 0)) : rc;
}

/* Never leaves less than a slice: holt_kv_keys_state could take so little for nothing. */
static int catch_up(struct holt_logstore *ls, uint64_t slice) {
  struct holt_logstore_state *d = &ls->draft;
  int rc = 0;
  if (d->keyed < d->first) {
    d->keyed = d->first;
    d->labels = 0;
    rc = holt_kv_keys_reset(ls->txn, ls->log, d->first);
  }
  uint64_t end = d->next - d->keyed < 2 * slice ? d->next : d->keyed + slice;
  while (rc == 0 && d->keyed < end) {
    struct holt_logstore_entry entry;
    rc = get(ls, ls->txn, d->keyed, &entry);
    if (rc == 0)
      rc = holt__logstore_keys_add(ls, entry);
    else if (rc == HOLT_ECORRUPT)
      rc = add_damaged(ls);
  }
  return rc;
}

int holt__logstore_keys_work(struct holt_logstore *ls) {
  struct holt_logstore_state *d = &ls->draft;
  uint64_t dropped = 0;
  if (ls->label == NULL || ls->work == 0) return 0;
  int rc = d->first > ls->now.first && d->keyed >= d->first
               ? holt_kv_keys_drop(ls->txn, ls->log, d->first, &dropped)
               : 0;
  d->labels -= dropped < d->labels ? dropped : d->labels;
  return rc == 0 ? catch_up(ls, COMMIT_SLICE + ls->work) : rc;
}

static int add_again(struct holt_logstore *ls, uint64_t arrival) {
  struct holt_logstore_state *d = &ls->draft;
  struct holt_logstore_entry entry;
  struct holt_kv_key old, key = {0};
  if (arrival >= d->keyed) return 0;
  int rc = get(ls, ls->txn, arrival, &entry);
  if (rc != 0) return rc == HOLT_ECORRUPT ? 0 : rc; /* its own mending follows */
  if (ls->label(entry.bytes).len == 0) rc = key_of(ls, d, ls->txn, &entry, &key);
  if (rc == 0) rc = holt_kv_keys_get(ls->txn, ls->log, arrival, &old);
  if (rc != 0) return rc;
  d->labels += key.len > 0 && old.len == 0;
  return holt_kv_keys_put(ls->txn, ls->log, arrival, holt_buf(key.len > 0 ? key.bytes : NULL, key.len));
}

int holt__logstore_keys_mend(struct holt_logstore *ls, uint64_t arrival) {
  ls->draft.is_unlabelled = false;
  int rc = add_again(ls, arrival);
  return rc == 0 ? add_again(ls, arrival + 1) : rc;
}

/* --- Opening ------------------------------------------------------------------------------------------ */

static int write_slice(void *arg, struct holt_kv_txn *txn) {
  struct holt_logstore *ls = arg;
  holt_logstore_begin(ls, txn);
  int rc = catch_up(ls, OPENING_SLICE);
  return rc == 0 ? holt__logstore_put_state(ls) : rc;
}

int holt_logstore_index_keys(struct holt_logstore *ls, struct holt_err *err) {
  int rc = 0;
  while (rc == 0 && ls->now.keyed < ls->now.next) {
    rc = holt_kv_run(ls->kv, write_slice, ls, err);
    ls->txn = NULL;
    if (rc == 0) ls->now = ls->draft;
  }
  return rc;
}
