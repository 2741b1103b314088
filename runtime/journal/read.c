/* read.c - durable entries for handlers and scripts: by position, hash, key, time, or author and number.
 *
 * Handlers get the newest entries from memory, and the others in pages that a worker reads. All other
 * functions read the disk on the loop, and return pointers into the one buffer of the journal. */
#include "journal/read.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/authors/authors.h"
#include "journal/repair/repair.h"
#include "journal/storage/pages.h"
#include "journal/storage/storage.h"

enum { LOOK_FOR_TIME = 16384 /* entries looked at one by one behind a mark; a mark is at most 4,096 away */ };

struct holt__journal_reader {
  struct holt_writer entry; /* The entry that was read last. */
  struct holt_kv_key key;   /* Its key. */
  uint64_t behind_event;    /* The position behind it, where no event with a key can stand. */
};

void holt__journal_reader_init(struct holt_journal *j) {
  j->reader = holt_alloc(sizeof *j->reader);
}

void holt__journal_reader_free(struct holt_journal *j) {
  holt_writer_free(&j->reader->entry);
  free(j->reader);
}

uint64_t holt_journal_first(const struct holt_journal *j) {
  return holt_logstore_first(j->log);
}

uint64_t holt_journal_next(const struct holt_journal *j) {
  return holt_logstore_next(j->log);
}

static void fill(struct holt_journal *j, const struct holt_logstore_entry *found,
                 const struct holt_dag_entry *entry, struct holt_buf key, struct holt_journal_entry *out) {
  struct holt_dag_author author;
  struct holt_dag_chain chain;
  holt_dag_chain(j->dag, found->chain, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  out->position = found->arrival;
  memcpy(out->author, author.key, sizeof out->author);
  memcpy(out->holder, author.directory, sizeof out->holder);
  if (found->hash != NULL)
    memcpy(out->hash, found->hash, sizeof out->hash);
  else
    holt_crypto_hash(j->loop_crypto, found->bytes, out->hash);
  out->number = entry->number;
  out->time_ms = entry->time_ms;
  struct holt__author_info known = holt__author_info(j, chain.author);
  out->node = holt_buf_text(known.name);
  out->is_proven = entry->number <= known.proven_to;
  out->name = entry->name;
  out->payload = entry->payload;
  out->key = key;
}

/* Reading on from event to event never looks back. */
static int read_key(struct holt_journal *j, struct holt_kv_txn *txn,
                    const struct holt_logstore_entry *event) {
  j->reader->key.len = 0;
  int rc =
      event->arrival == j->reader->behind_event ? 0 : holt_logstore_key(j->log, txn, event, &j->reader->key);
  j->reader->behind_event = event->arrival + 1;
  return rc;
}

int holt_journal_read(struct holt_journal *j, uint64_t *position, struct holt_journal_entry *out) {
  struct holt_logstore_scan scan;
  struct holt_logstore_entry found;
  struct holt_dag_entry entry;
  int rc;
  holt_logstore_scan(&scan, j->log, *position);
  while ((rc = holt_logstore_scan_next(&scan, &found)) == 0) {
    *position = found.arrival + 1;
    rc = holt_dag_entry_decode(found.bytes, &j->options.limits, &entry);
    if (rc != 0) rc = HOLT_ECORRUPT;
    if (rc != 0 || entry.kind == HOLT_DAG_EVENT) break;
  }
  if (rc == HOLT_ECORRUPT) *position = found.arrival + 1;
  if (rc == 0 && (rc = read_key(j, scan.txn, &found)) != 0) *position = found.arrival;
  if (rc == 0) { /* it outlives the transaction */
    j->reader->entry.len = 0;
    holt_write_bytes(&j->reader->entry, found.bytes.data, found.bytes.len);
    found.bytes = holt_buf(j->reader->entry.data, j->reader->entry.len);
    rc = holt_dag_entry_decode(found.bytes, &j->options.limits, &entry);
  }
  holt_logstore_scan_close(&scan);
  if (rc == HOLT_ENOTFOUND) return HOLT_EEOF;
  if (rc == HOLT_ECORRUPT) holt__damage_found(j, *position - 1, false);
  if (rc == 0) fill(j, &found, &entry, holt_buf(j->reader->key.bytes, j->reader->key.len), out);
  return rc;
}

/* For an entry that was decoded before, when it was admitted or put into a page. */
static void decode_again(const struct holt_journal *j, struct holt_buf bytes, struct holt_dag_entry *out) {
  int rc = holt_dag_entry_decode(bytes, &j->options.limits, out);
  HOLT_ASSERT(rc == 0);
}

int holt_journal_read_tail(struct holt_journal *j, uint64_t *position, struct holt_journal_entry *out) {
  struct holt_logstore_entry found;
  struct holt_dag_entry entry;
  struct holt_buf key;
  if (*position < holt_journal_first(j)) *position = holt_journal_first(j);
  for (; *position < holt_journal_next(j); ++*position) {
    if (!holt__tail_get(j, *position, &found)) return HOLT_EAGAIN;
    decode_again(j, found.bytes, &entry);
    if (entry.kind != HOLT_DAG_EVENT) continue;
    if (!holt__tail_key(j, &found, &key)) return HOLT_EAGAIN;
    fill(j, &found, &entry, key, out);
    ++*position;
    return 0;
  }
  return HOLT_EEOF;
}

struct holt_journal_page *holt_journal_page_read(struct holt_journal *j,
                                                 const struct holt_journal_query *query,
                                                 void (*cb)(void *arg), void *arg) {
  return holt__page_of_events(j, query, cb, arg);
}

struct holt_journal_page *holt_journal_page_locate(struct holt_journal *j, const uint8_t key[32],
                                                   uint64_t number, void (*cb)(void *arg), void *arg) {
  struct holt_dag_author author;
  struct holt_dag_chain chain;
  struct holt_writer starts = {0};
  uint32_t index;
  if (!holt_kv_reads_can_hang(j->all->kv) || holt_dag_author_find(j->dag, key, &index) != 0) return NULL;
  holt_dag_author(j->dag, index, &author);
  for (uint32_t at = author.chain; at != HOLT_DAG_NO_CHAIN; at = chain.next) {
    struct holt__page_start start = {.chain = at, .number = number};
    holt_write_bytes(&starts, &start, sizeof start);
    holt_dag_chain(j->dag, at, &chain);
  }
  struct holt_journal_page *page =
      holt__page_of_runs(j, holt_journal_next(j), holt_buf(starts.data, starts.len), 0, cb, arg);
  holt_writer_free(&starts);
  return page;
}

bool holt_journal_is_read_slow(const struct holt_journal *j) {
  return holt__stall_is_read_slow(j->all);
}

bool holt_journal_page_entry(struct holt_journal *j, const struct holt_journal_page *page, size_t index,
                             struct holt_journal_entry *out) {
  struct holt_logstore_entry found;
  struct holt_dag_entry entry;
  struct holt_buf key;
  if (index >= holt__page_range(page).count || holt__page_get(page, index, &found, &key) != 0) return false;
  decode_again(j, found.bytes, &entry);
  fill(j, &found, &entry, key, out);
  return true;
}

int holt_journal_page_end(struct holt_journal *j, const struct holt_journal_page *page, uint64_t *position) {
  struct holt__page_range range = holt__page_range(page);
  *position = range.to;
  holt__journal_report_bad_pages(j);
  if (range.status == HOLT_ECORRUPT && holt_logstore_is_dropping(j->log, range.to)) return HOLT_EBUSY;
  return range.status;
}

bool holt_journal_parent(struct holt_journal *j, size_t index, struct holt_journal_parent *out) {
  struct holt_dag_entry entry;
  struct holt_dag_ref ref;
  if (holt_dag_entry_decode(holt_buf(j->reader->entry.data, j->reader->entry.len), &j->options.limits,
                            &entry) != 0)
    return false;
  if (index >= entry.parent_count) return false;
  holt_dag_entry_parent(&entry, (uint32_t)index, &ref);
  memcpy(out->author, ref.author, sizeof out->author);
  memcpy(out->hash, ref.hash, sizeof out->hash);
  out->number = ref.number;
  return true;
}

int holt_journal_find(struct holt_journal *j, const uint8_t hash[32], uint64_t *position) {
  struct holt_kv_txn *txn;
  int rc = holt_kv_begin(j->all->kv, &txn);
  if (rc != 0) return rc;
  rc = holt_logstore_find(j->log, txn, hash, position);
  holt_kv_end(txn);
  return rc;
}

uint64_t holt_journal_find_key(struct holt_journal *j, struct holt_buf key, uint64_t position) {
  struct holt_kv_txn *txn;
  if (holt_kv_begin(j->all->kv, &txn) != 0) return position;
  position = holt_logstore_find_key(j->log, txn, key, position);
  holt_kv_end(txn);
  holt__journal_report_bad_pages(j);
  return position;
}

/* `key` may be the beginning of an author's key. */
static int find_author(const struct holt_journal *j, struct holt_buf key, uint32_t *out) {
  if (key.len == HOLT_DAG_KEY) return holt_dag_author_find(j->dag, key.data, out);
  int rc = HOLT_ENOTFOUND;
  for (uint32_t i = 0; i < holt_dag_author_count(j->dag); i++) {
    struct holt_dag_author author;
    holt_dag_author(j->dag, i, &author);
    if (memcmp(author.key, key.data, key.len) != 0) continue;
    if (rc == 0) return HOLT_ECONTENDED;
    *out = i;
    rc = 0;
  }
  return rc;
}

int holt_journal_find_number(struct holt_journal *j, struct holt_buf key, uint64_t number,
                             uint64_t *position) {
  struct holt_dag_author author;
  struct holt_dag_chain chain;
  uint32_t index = 0;
  if (key.len < 4 || key.len > HOLT_DAG_KEY) return HOLT_EINVAL;
  int rc = find_author(j, key, &index);
  if (rc != 0) return rc;
  holt_dag_author(j->dag, index, &author);
  uint32_t found = author.chain;
  for (rc = HOLT_ENOTFOUND; rc == HOLT_ENOTFOUND && found != HOLT_DAG_NO_CHAIN; found = chain.next) {
    holt_dag_chain(j->dag, found, &chain);
    rc = holt__journal_entry(j, found, number, NULL, position);
    if (rc == 0 && *position == 0) rc = HOLT_ENOTFOUND;
  }
  return rc;
}

static uint64_t time_at(struct holt_journal *j, uint64_t position) {
  struct holt_journal_entry entry;
  uint64_t at = position;
  int rc = holt_journal_read(j, &at, &entry);
  while (rc == HOLT_ECORRUPT) rc = holt_journal_read(j, &at, &entry);
  return rc == 0 ? entry.time_ms : UINT64_MAX;
}

static uint64_t halve(struct holt_journal *j, uint64_t low, uint64_t high, uint64_t time_ms) {
  while (low < high) {
    uint64_t middle = low + (high - low) / 2;
    if (time_at(j, middle) < time_ms)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

uint64_t holt_journal_find_time(struct holt_journal *j, uint64_t time_ms) {
  struct holt_kv_txn *txn;
  struct holt_journal_entry entry;
  uint64_t at = holt_journal_first(j), next = holt_journal_next(j);
  if (holt_kv_begin(j->all->kv, &txn) == 0) {
    holt_logstore_find_time(j->log, txn, time_ms, &at);
    holt_kv_end(txn);
  }
  for (unsigned looked = 0; looked < LOOK_FOR_TIME; looked++) {
    uint64_t here = at;
    int rc = holt_journal_read(j, &at, &entry);
    if (rc == HOLT_EEOF || at >= next) return rc == 0 && entry.time_ms >= time_ms ? entry.position : next;
    if (rc == 0 && entry.time_ms >= time_ms) return entry.position;
    if (rc != 0 && at == here) return here;
  }
  return halve(j, at, next, time_ms);
}
