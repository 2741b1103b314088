/* pages.c - a worker reads a part of a log, filters it, and copies what is wanted.
 *
 * - The request takes a snapshot of the log's bounds, and joins the store's queue of reads.
 * - The worker fills the page, and the owner's callback runs on the loop.
 * - The owner frees the page earlier: no callback runs, and a read in flight keeps the memory until it ends.
 * - The store closes first: no callback runs, because the journal has closed too. */
#include "journal/storage/pages.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/storage/storage.h"

enum {
  EVENT_BYTES = 1 << 20, /* A page of events ends once it has this much. */
  SCAN_ENTRIES = 8192,   /* The worker looks at so many entries for one page, and at so many bytes. */
  SCAN_BYTES = 16 << 20,
  AUTHORS_MAX = 64 /* Changes of author in a page of events: the loop verifies each author that is new. */
};

struct item {
  uint64_t position, number;
  uint32_t chain;
  bool is_damaged, is_signed;
  size_t at, len, key_len; /* In `bytes`: the entry, its key, and its signature if it is signed. */
  uint8_t hash[HOLT_DAG_HASH];
};

struct holt_journal_page {
  struct holt_kv_read read;
  void (*cb)(void *arg);
  void *arg;
  bool is_done;
  atomic_bool is_abandoned;
  /* The worker has the rest until the page is done. */
  struct holt_logstore *log;
  struct holt_dag_limits limits;
  struct holt_writer names, key, starts;
  bool has_names;
  uint64_t limit;
  size_t count_max, bytes_max;
  struct holt__page_range range;
  struct holt_writer items, bytes;
};

static struct holt_buf bytes_of(const struct holt_writer *w) {
  return holt_buf(w->data, w->len);
}

static struct item *add_item(struct holt_journal_page *page, const struct holt_logstore_entry *entry,
                             struct holt_buf key) {
  struct item *item = (struct item *)holt_writer_grow(&page->items, sizeof *item);
  *item = (struct item){.position = entry->arrival,
                        .number = entry->number,
                        .chain = entry->chain,
                        .is_signed = entry->signature != NULL,
                        .at = page->bytes.len,
                        .len = entry->bytes.len,
                        .key_len = key.len};
  holt_write_bytes(&page->bytes, entry->bytes.data, entry->bytes.len);
  holt_write_bytes(&page->bytes, key.data, key.len);
  if (entry->signature != NULL) holt_write_bytes(&page->bytes, entry->signature, HOLT_DAG_SIGNATURE);
  page->range.count++;
  return item;
}

/* --- Events, on the worker ------------------------------------------------------------------------------ */

struct search {
  struct holt_journal_page *page;
  struct holt_kv_txn *txn;
  struct holt_crypto *crypto;
  struct holt_writer event; /* A copy, since looking for the key moves the transaction on. */
  uint64_t behind_event;    /* No label precedes this position. */
  uint32_t chain;           /* That of the last event in the page. */
  size_t authors, entries, bytes;
};

static bool has_name(const struct holt_journal_page *page, struct holt_buf name) {
  struct holt_reader in = holt_reader(bytes_of(&page->names));
  while (holt_reader_left(&in) > 0)
    if (holt_buf_is_equal(holt_read_bytes(&in, holt_read_u8(&in)), name)) return true;
  return !page->has_names;
}

static int take_event(struct search *s, struct holt_logstore_entry *found, bool may_have_key) {
  struct holt_journal_page *page = s->page;
  struct holt_kv_key key;
  key.len = 0;
  s->event.len = 0;
  holt_write_bytes(&s->event, found->bytes.data, found->bytes.len);
  found->bytes = bytes_of(&s->event);
  found->signature = NULL;
  int rc = may_have_key ? holt_logstore_key(page->log, s->txn, found, &key) : 0;
  if (rc != 0) return rc;
  if (page->key.len > 0 && !holt_buf_is_equal(holt_buf(key.bytes, key.len), bytes_of(&page->key))) return 0;
  holt_crypto_hash(s->crypto, found->bytes, add_item(page, found, holt_buf(key.bytes, key.len))->hash);
  s->authors += found->chain != s->chain;
  s->chain = found->chain;
  return 0;
}

static int look_at(struct search *s, uint64_t position) {
  struct holt_logstore_entry found;
  struct holt_dag_entry entry;
  int rc = holt_logstore_get(s->page->log, s->txn, position, &found);
  if (rc != 0) return rc;
  if (holt_dag_entry_decode(found.bytes, &s->page->limits, &entry) != 0) return HOLT_ECORRUPT;
  s->entries++;
  s->bytes += found.bytes.len;
  if (entry.kind != HOLT_DAG_EVENT) return 0;
  bool may_have_key = position != s->behind_event;
  s->behind_event = position + 1;
  return has_name(s->page, entry.name) ? take_event(s, &found, may_have_key) : 0;
}

static bool has_room(const struct search *s) {
  if (s->page->range.count >= s->page->count_max || s->page->bytes.len >= EVENT_BYTES) return false;
  return s->entries < SCAN_ENTRIES && s->bytes < SCAN_BYTES && s->authors < AUTHORS_MAX;
}

static int read_events(void *arg, struct holt_kv_txn *txn) {
  struct holt_journal_page *page = arg;
  uint64_t *at = &page->range.to;
  if (page->is_abandoned) return 0;
  /* The index of keys would pass over entries that retention has dropped since the request. */
  if (page->key.len > 0 && holt_logstore_is_missing(page->log, txn, *at)) return HOLT_ECORRUPT;
  struct search s = {.page = page, .txn = txn, .crypto = holt_crypto_new(), .chain = HOLT_DAG_NO_CHAIN};
  int rc = 0;
  while (rc == 0 && *at < page->limit && has_room(&s)) {
    if (page->key.len > 0) *at = holt_logstore_find_key(page->log, txn, bytes_of(&page->key), *at);
    if (*at < page->limit) rc = look_at(&s, *at);
    if (rc == 0) ++*at;
  }
  if (*at > page->limit) *at = page->limit;
  holt_writer_free(&s.event);
  holt_crypto_free(s.crypto);
  return rc;
}

/* --- Runs, on the worker -------------------------------------------------------------------------------- */

static void find_start(struct holt_journal_page *page, struct holt_kv_txn *txn) {
  const struct holt__page_start *starts = (const struct holt__page_start *)page->starts.data;
  for (size_t i = 0; i < page->starts.len / sizeof *starts && !page->is_abandoned; i++) {
    struct holt_logstore_entry entry;
    if (holt_logstore_get_number(page->log, txn, starts[i].chain, starts[i].number, &entry) != 0) continue;
    if (entry.arrival > 0 && entry.arrival < page->range.from) page->range.from = entry.arrival;
  }
  page->range.to = page->range.from;
}

static int read_runs(void *arg, struct holt_kv_txn *txn) {
  struct holt_journal_page *page = arg;
  struct holt_logstore_entry entry;
  find_start(page, txn);
  while (page->bytes_max > 0 && page->range.to < page->limit && !page->is_abandoned) {
    int rc = holt_logstore_get(page->log, txn, page->range.to, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) return rc;
    if (rc != 0) entry = (struct holt_logstore_entry){.arrival = page->range.to};
    add_item(page, &entry, holt_buf(NULL, 0))->is_damaged = rc != 0;
    page->range.to++;
    if (entry.signature != NULL && page->bytes.len >= page->bytes_max) break;
    if (page->range.count >= SCAN_ENTRIES || page->bytes.len >= SCAN_BYTES) break;
  }
  return 0;
}

/* --- On the loop ---------------------------------------------------------------------------------------- */

static void release(struct holt_journal_page *page) {
  holt_writer_free(&page->items);
  holt_writer_free(&page->bytes);
  free(page);
}

static void on_read(void *arg, int status) {
  struct holt_journal_page *page = arg;
  holt_logstore_close(page->log);
  holt_writer_free(&page->names);
  holt_writer_free(&page->key);
  holt_writer_free(&page->starts);
  page->range.status = status;
  page->is_done = true;
  if (page->is_abandoned)
    release(page);
  else if (status != HOLT_ECANCELED)
    page->cb(page->arg);
}

static struct holt_journal_page *page_new(struct holt_journal *j, uint64_t from, void (*cb)(void *arg),
                                          void *arg) {
  struct holt_journal_page *page = holt_alloc(sizeof *page);
  uint64_t first = holt_logstore_first(j->log);
  page->cb = cb;
  page->arg = arg;
  page->log = holt_logstore_snapshot(j->log);
  page->limits = j->options.limits;
  page->limit = holt_logstore_next(j->log);
  page->range.from = page->range.to = from > first ? from : first;
  return page;
}

static void submit(struct holt_journal *j, struct holt_journal_page *page,
                   int (*run)(void *arg, struct holt_kv_txn *txn)) {
  page->read = (struct holt_kv_read){.run = run, .done = on_read, .arg = page};
  holt_kv_read(j->all->kv, &page->read);
  if (holt_kv_is_reading(j->all->kv)) holt__stall_watch(j->all);
}

struct holt_journal_page *holt__page_of_events(struct holt_journal *j, const struct holt_journal_query *query,
                                               void (*cb)(void *arg), void *arg) {
  struct holt_journal_page *page = page_new(j, query->from, cb, arg);
  if (query->to < page->limit) page->limit = query->to;
  page->count_max = query->count_max;
  page->has_names = query->has_names;
  holt_write_bytes(&page->names, query->names.data, query->names.len);
  holt_write_bytes(&page->key, query->key.data, query->key.len);
  submit(j, page, read_events);
  return page;
}

struct holt_journal_page *holt__page_of_runs(struct holt_journal *j, uint64_t from, struct holt_buf starts,
                                             size_t bytes, void (*cb)(void *arg), void *arg) {
  struct holt_journal_page *page = page_new(j, from, cb, arg);
  page->bytes_max = bytes;
  holt_write_bytes(&page->starts, starts.data, starts.len);
  submit(j, page, read_runs);
  return page;
}

bool holt__read_ahead(struct holt_journal *j, struct holt_journal_page **page, uint64_t from, uint64_t count,
                      void (*cb)(void *j)) {
  if (!holt_kv_reads_can_hang(j->all->kv)) return true;
  if (*page == NULL) {
    struct holt_journal_query nothing = {.from = from, .to = from + count, .count_max = 1, .has_names = true};
    *page = holt__page_of_events(j, &nothing, cb, j);
  }
  if (!(*page)->is_done) return false;
  holt_journal_page_free(*page);
  *page = NULL;
  return true;
}

bool holt_journal_page_is_done(const struct holt_journal_page *page) {
  return page->is_done;
}

void holt_journal_page_free(struct holt_journal_page *page) {
  if (page == NULL) return;
  page->is_abandoned = true;
  if (page->is_done)
    release(page);
  else if (holt_kv_read_cancel(&page->read))
    on_read(page, HOLT_ECANCELED);
}

struct holt__page_range holt__page_range(const struct holt_journal_page *page) {
  HOLT_ASSERT(page->is_done);
  return page->range;
}

int holt__page_get(const struct holt_journal_page *page, size_t index, struct holt_logstore_entry *out,
                   struct holt_buf *key) {
  HOLT_ASSERT(page->is_done);
  HOLT_ASSERT(index < page->range.count);
  const struct item *item = (const struct item *)page->items.data + index;
  *out = (struct holt_logstore_entry){.arrival = item->position};
  if (item->is_damaged) return HOLT_ECORRUPT;
  const uint8_t *bytes = page->bytes.data + item->at;
  out->chain = item->chain;
  out->number = item->number;
  out->bytes = holt_buf(bytes, item->len);
  out->hash = item->hash;
  if (item->is_signed) out->signature = bytes + item->len + item->key_len;
  *key = holt_buf(bytes + item->len, item->key_len);
  return 0;
}
