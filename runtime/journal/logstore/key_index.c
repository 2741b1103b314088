/* key_index.c - the index of keys: which entries follow a label, and with which key.
 *
 * The log is what counts; the index is made from it, for the arrivals below `keyed`.
 * - Appending keeps `keyed` at the end of the log.
 * - A book without the index (older, or repaired) gets it at its opening, a slice a transaction. After a
 * crash the next opening goes on at `keyed`; on a full disk the next commits do.
 * - From `keyed` on, and where the index cannot be read, the caller looks at every entry.
 * - An entry that is damaged when its turn comes may have any key. It gets the empty one until it is mended.
 */
#include "journal/logstore/logstore_impl.h"

enum { COMMIT_SLICE = 4096, OPENING_SLICE = 65536 }; /* entries */

static int get(const struct holt_book *book, struct holt_kv_txn *txn, uint64_t arrival,
               struct holt_book_entry *out) {
  uint8_t key[8];
  struct holt_buf value;
  int rc = holt__book_get(txn, book->log, holt__book_log_key(key, arrival), &value);
  if (rc == HOLT_ENOTFOUND) return HOLT_ECORRUPT;
  return rc == 0 ? holt__book_decode(arrival, value, out) : rc;
}

/* In the book as `state` has it. Uses no pointer of `entry`. */
static int key_of(const struct holt_book *book, const struct holt_book_state *state, struct holt_kv_txn *txn,
                  const struct holt_book_entry *entry, struct holt_kv_key *out) {
  struct holt_book_entry before;
  out->len = 0;
  if (entry->arrival <= state->first) return 0;
  int rc = get(book, txn, entry->arrival - 1, &before);
  if (rc == HOLT_ECORRUPT)
    return entry->arrival < state->keyed ? holt_kv_keys_get(txn, book->log, entry->arrival, out) : 0;
  if (rc != 0 || before.chain != entry->chain || before.number + 1 != entry->number) return rc;
  struct holt_buf key = book->label(before.bytes);
  if (key.len > 0) memcpy(out->bytes, key.data, out->len = key.len);
  return 0;
}

/* --- Asking ------------------------------------------------------------------------------------------- */

uint64_t holt_book_labels(const struct holt_book *book) {
  return book->now.labels;
}

bool holt_book_has_keys(const struct holt_book *book) {
  return book->now.keyed == book->now.next;
}

int holt_book_key(const struct holt_book *book, struct holt_kv_txn *txn, const struct holt_book_entry *entry,
                  struct holt_kv_key *out) {
  int rc = key_of(book, &book->now, txn, entry, out);
  return rc == HOLT_ECORRUPT ? 0 : rc; /* the entry itself is whole */
}

uint64_t holt_book_find_key(const struct holt_book *book, struct holt_kv_txn *txn, struct holt_buf key,
                            uint64_t from) {
  const struct holt_buf keys[] = {key, holt_buf("", 0)};
  uint64_t nearest = book->now.keyed;
  if (from >= nearest) return from;
  for (size_t i = 0; i < 2; i++) {
    uint64_t found = from;
    int rc = holt_kv_keys_find(txn, book->log, keys[i], &found);
    if (rc != 0 && rc != HOLT_ENOTFOUND) return from;
    if (rc == 0 && found < nearest) nearest = found;
  }
  return nearest;
}

/* --- Changing ----------------------------------------------------------------------------------------- */

int holt__book_keys_add(struct holt_book *book, struct holt_book_entry entry) {
  struct holt_book_state *d = &book->draft;
  struct holt_kv_key key;
  bool is_label = book->label(entry.bytes).len > 0, may_have_key = !is_label && !d->is_unlabelled;
  entry.arrival = d->keyed;
  key.len = 0;
  int rc = holt_kv_keys_add(book->txn, book->log, entry.arrival);
  if (rc == 0 && may_have_key) rc = key_of(book, d, book->txn, &entry, &key);
  if (rc == 0 && key.len > 0)
    rc = holt_kv_keys_put(book->txn, book->log, entry.arrival, holt_buf(key.bytes, key.len));
  d->labels += key.len > 0;
  d->is_unlabelled = !is_label;
  d->keyed++;
  return rc;
}

static int add_damaged(struct holt_book *book) {
  uint64_t arrival = book->draft.keyed++;
  book->draft.is_unlabelled = false;
  int rc = holt_kv_keys_add(book->txn, book->log, arrival);
  return rc == 0 ? holt_kv_keys_put(book->txn, book->log, arrival, holt_buf("", 0)) : rc;
}

/* Never leaves less than a slice: holt_kv_keys_state could take so little for nothing. */
static int catch_up(struct holt_book *book, uint64_t slice) {
  struct holt_book_state *d = &book->draft;
  int rc = 0;
  if (d->keyed < d->first) {
    d->keyed = d->first;
    d->labels = 0;
    rc = holt_kv_keys_reset(book->txn, book->log, d->first);
  }
  uint64_t end = d->next - d->keyed < 2 * slice ? d->next : d->keyed + slice;
  while (rc == 0 && d->keyed < end) {
    struct holt_book_entry entry;
    rc = get(book, book->txn, d->keyed, &entry);
    if (rc == 0)
      rc = holt__book_keys_add(book, entry);
    else if (rc == HOLT_ECORRUPT)
      rc = add_damaged(book);
  }
  return rc;
}

int holt__book_keys_work(struct holt_book *book) {
  struct holt_book_state *d = &book->draft;
  uint64_t dropped = 0;
  if (book->label == NULL || book->work == 0) return 0;
  int rc = d->first > book->now.first && d->keyed >= d->first
               ? holt_kv_keys_drop(book->txn, book->log, d->first, &dropped)
               : 0;
  d->labels -= dropped < d->labels ? dropped : d->labels;
  return rc == 0 ? catch_up(book, COMMIT_SLICE + book->work) : rc;
}

static int add_again(struct holt_book *book, uint64_t arrival) {
  struct holt_book_state *d = &book->draft;
  struct holt_book_entry entry;
  struct holt_kv_key old, key = {0};
  if (arrival >= d->keyed) return 0;
  int rc = get(book, book->txn, arrival, &entry);
  if (rc != 0) return rc == HOLT_ECORRUPT ? 0 : rc; /* its own mending follows */
  if (book->label(entry.bytes).len == 0) rc = key_of(book, d, book->txn, &entry, &key);
  if (rc == 0) rc = holt_kv_keys_get(book->txn, book->log, arrival, &old);
  if (rc != 0) return rc;
  d->labels += key.len > 0 && old.len == 0;
  return holt_kv_keys_put(book->txn, book->log, arrival, holt_buf(key.len > 0 ? key.bytes : NULL, key.len));
}

int holt__book_keys_mend(struct holt_book *book, uint64_t arrival) {
  book->draft.is_unlabelled = false;
  int rc = add_again(book, arrival);
  return rc == 0 ? add_again(book, arrival + 1) : rc;
}

/* --- Opening ------------------------------------------------------------------------------------------ */

static int write_slice(void *arg, struct holt_kv_txn *txn) {
  struct holt_book *book = arg;
  holt_book_begin(book, txn);
  int rc = catch_up(book, OPENING_SLICE);
  return rc == 0 ? holt__book_put_state(book) : rc;
}

int holt_book_index_keys(struct holt_book *book, struct holt_err *err) {
  int rc = 0;
  while (rc == 0 && book->now.keyed < book->now.next) {
    rc = holt_kv_run(book->kv, write_slice, book, err);
    book->txn = NULL;
    if (rc == 0) book->now = book->draft;
  }
  return rc;
}
