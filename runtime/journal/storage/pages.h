/* pages.h - copies of a bounded part of a log, which a worker reads.
 *
 * A page borrows nothing from its journal, so either may be freed first. It covers only entries that were
 * durable when it was requested. Retention may drop them before the worker gets there: they are unreadable
 * then, like damaged ones. */
#ifndef HOLT_JOURNAL_STORAGE_PAGES_H
#define HOLT_JOURNAL_STORAGE_PAGES_H

#include "journal/core/core.h"

/* An entry by its place in a chain. */
struct holt__page_start {
  uint32_t chain;
  uint64_t number;
};

/* Each returns a page for holt_journal_page_free. `cb` is that of holt_journal_page_read. */

/* The events that match. The page ends before an entry that cannot be read. */
struct holt_journal_page *holt__page_of_events(struct holt_journal *j, const struct holt_journal_query *query,
                                               void (*cb)(void *arg), void *arg);
/* Consecutive entries of any kind, up to the first signature after `bytes`. They begin at `from`, or at the
 * earliest of `starts` (an array of struct holt__page_start, copied) if that lies before it.
 * With 0 bytes the page only tells where they begin. */
struct holt_journal_page *holt__page_of_runs(struct holt_journal *j, uint64_t from, struct holt_buf starts,
                                             size_t bytes, void (*cb)(void *arg), void *arg);

/* Before the loop scans these positions, a worker reads them: it is the one that waits for the disk, and the
 * loop finds them in the system's cache. True: scan now. False: ask again once `cb` has run. `*page` is NULL
 * at first, and the caller frees it when the journal ends. */
bool holt__read_ahead(struct holt_journal *j, struct holt_journal_page **page, uint64_t from, uint64_t count,
                      void (*cb)(void *j));

/* The rest is for a page that is done. It covers the positions from `from` to before `to`. */
struct holt__page_range {
  uint64_t from, to;
  size_t count; /* The number of its entries. */
  int status;   /* 0, or why the entry at `to` could not be read. */
};
struct holt__page_range holt__page_range(const struct holt_journal_page *page);
/* `out` and `key` are borrowed from the page. Only events have `hash` and `key`. HOLT_ECORRUPT: only
 * `out->arrival` is known. */
int holt__page_get(const struct holt_journal_page *page, size_t index, struct holt_logstore_entry *out,
                   struct holt_buf *key);

#endif /* HOLT_JOURNAL_STORAGE_PAGES_H */
