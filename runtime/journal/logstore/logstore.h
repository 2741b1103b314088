/* logstore.h - where a journal keeps its entries: the log of arrivals and the indexes over it.
 *
 * An entry is bytes that the log store does not understand. It gets an arrival number (1, 2, 3…, in the order
 * in which entries came, without a gap) and is found again by it, by (chain, number), where each chain's
 * numbers rise one by one, or by its hash. Beside the entries: a record for each author, named cursors,
 * notes. Every value has a CRC-32C, which also covers its key: what comes back is what was written, or
 * HOLT_ECORRUPT.
 *
 * Two threads meet here, each with its own functions. The loop reads, at any time, within a reading
 * transaction of the store. A worker writes, within a job of the store: holt_logstore_begin, changes,
 * holt_logstore_end; then the loop calls holt_logstore_settle with the outcome, before the next job begins:
 * one writing transaction of a log store at a time. Until it is settled the loop sees nothing of it.
 *
 * The hash index is a log-structured merge: the newest hashes in memory, older ones in sorted runs, eight of
 * one size merged to one of the next (O'Neil et al., "The log-structured merge-tree", 1996); hashes are
 * uniform, so a run is searched by interpolation (Perl, Itai and Avni, 1978). Flushing and merging is done by
 * holt_logstore_end, a slice for each transaction in proportion to what it wrote. */
#ifndef HOLT_JOURNAL_LOGSTORE_LOGSTORE_H
#define HOLT_JOURNAL_LOGSTORE_LOGSTORE_H

#include "base/buf.h"
#include "base/err.h"
#include "journal/kv/kv.h"

enum {
  HOLT_LOGSTORE_HASH = 32,
  HOLT_LOGSTORE_SIGNATURE = 64,
  HOLT_LOGSTORE_NAME_MAX = 100,
  HOLT_LOGSTORE_KEY_MAX = 250
};

/* The version of what is in the tables, for holt_kv_options. */
enum { HOLT_LOGSTORE_VERSION = 2 };

/* Whether a record of a table of a log store is what was once put: for holt_kv_options. */
bool holt_logstore_is_whole(const char *table, struct holt_buf key, struct holt_buf value);

struct holt_logstore;

struct holt_logstore_options {
  struct holt_kv *kv; /* borrowed; outlives the log store */
  const char
      *name; /* of its tables: log stores of one store differ in it; at most HOLT_LOGSTORE_NAME_MAX bytes */
  /* The hash of an entry's bytes; called on the loop's thread. */
  void (*hash)(void *arg, struct holt_buf bytes, uint8_t out[HOLT_LOGSTORE_HASH]);
  void *arg;
  /* The key, of up to HOLT_KV_KEY_MAX bytes, that these bytes give to the next entry of their chain if that
   * arrives right after them: they are its *label*. Empty for other entries. Any thread. NULL: no keys. */
  struct holt_buf (*label)(struct holt_buf bytes);
  uint64_t mark_ms; /* marks for retention are made at least so often; 0, or more: 10 s */
  uint32_t flush;   /* hashes kept in memory until they become a run; 0: 32,768, less is for tests */
};

/* Open or make. Holds the loop up: it reads the newest 65,536 entries at most, whatever the length.
 * Errors, with a sentence: those of holt_kv_table, HOLT_ECORRUPT, HOLT_EIO. */
int holt_logstore_open(const struct holt_logstore_options *options, struct holt_logstore **out,
                       struct holt_err *err);
/* Of the log store of that name, which need not be open or exist. */
enum holt_kv_keys_state holt_logstore_keys_state(struct holt_kv *kv, const char *name);
/* Complete the index of keys. Holds the loop up for as long as it takes to read what the index lacks. After
 * an error of the store the log store works all the same, and its next commits go on with it. */
int holt_logstore_index_keys(struct holt_logstore *ls, struct holt_err *err);

/* A log store for holt_logstore_create and holt_logstore_close only. NULL: the store has it already, or
 * cannot take it. */
struct holt_logstore *holt_logstore_plan(struct holt_kv *kv, const char *name);
/* In a job: write all that the first opening would. It changes nothing if the log store exists by now. */
int holt_logstore_create(struct holt_logstore *ls, struct holt_kv_txn *txn);
/* After the store was made anew (holt_kv_rebuilds), before holt_logstore_open: records of the log may be
 * missing; the indexes over it are made anew from what is there. Holds the loop up for as long as it takes to
 * read all. As holt_logstore_open. */
int holt_logstore_repair(const struct holt_logstore_options *options, struct holt_err *err);
/* Forget all entries from `arrival` on, and all records of authors: 0. Cursors that stand behind it are put
 * on it. For a log store whose authors are not known any more: close it then, and open it anew. Holds the
 * loop up. Errors of the store. */
int holt_logstore_shorten(struct holt_logstore *ls, uint64_t arrival, struct holt_err *err);
/* Free it: no job of it under way. The store stays open. */
void holt_logstore_close(struct holt_logstore *ls);

/* --- Asking (loop) -------------------------------------------------------------------------------------- */

/* Arrivals of the oldest entry kept, and of the one after the newest. */
uint64_t holt_logstore_first(const struct holt_logstore *ls);
uint64_t holt_logstore_next(const struct holt_logstore *ls);
/* Encoded bytes of the entries kept. */
uint64_t holt_logstore_bytes(const struct holt_logstore *ls);
/* The time of the last mark; 0: there is none. */
uint64_t holt_logstore_marked_ms(const struct holt_logstore *ls);
/* How many of the entries kept are labels. */
uint64_t holt_logstore_labels(const struct holt_logstore *ls);
/* Whether the index of keys has all entries. */
bool holt_logstore_has_keys(const struct holt_logstore *ls);

struct holt_logstore_entry {
  uint64_t arrival;
  uint32_t chain;
  uint64_t number;
  uint64_t time_ms; /* for appending: the author's, for holt_logstore_find_time */
  struct holt_buf bytes;
  const uint8_t *signature; /* HOLT_LOGSTORE_SIGNATURE bytes, or NULL */
  const uint8_t *hash;      /* for appending: HOLT_LOGSTORE_HASH bytes; NULL in what was read */
  bool is_kept;             /* dropping takes it out of the log only: it is still found by chain and number */
};

/* These work in any transaction of the store; what they give is borrowed until it ends or the log store is
 * asked again. */

/* HOLT_ENOTFOUND: not there (any more); HOLT_ECORRUPT: damaged or gone though it should be there. */
int holt_logstore_get(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival,
                      struct holt_logstore_entry *out);
/* `arrival` is 0 for one kept when it was dropped from the log. HOLT_ENOTFOUND, HOLT_ECORRUPT. */
int holt_logstore_get_number(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint32_t chain,
                             uint64_t number, struct holt_logstore_entry *out);
/* The loop only. Entries below holt_logstore_first are not found. HOLT_ENOTFOUND, HOLT_ECORRUPT. */
int holt_logstore_find(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                       const uint8_t hash[HOLT_LOGSTORE_HASH], uint64_t *arrival);
/* The key of an entry that was read; `out->len` is 0 if it has none. HOLT_EIO. */
int holt_logstore_key(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                      const struct holt_logstore_entry *entry, struct holt_kv_key *out);
/* The first arrival from `from` on whose entry may have this key; none before it has. */
uint64_t holt_logstore_find_key(const struct holt_logstore *ls, struct holt_kv_txn *txn, struct holt_buf key,
                                uint64_t from);
/* Whether there is no record at all where one should be. */
bool holt_logstore_is_missing(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival);
/* What stood at `arrival`, whose entry is damaged, by its neighbours and the index; slow. HOLT_ENOTFOUND. */
int holt_logstore_identify(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t arrival,
                           uint32_t *chain, uint64_t *number);

/* An arrival, `*from`, before which no entry has a time_ms of at least this. The first one that has is at
 * most some 4,096 entries (or 1 MiB, or 10 seconds) behind it, unless one that was dropped had a later time.
 * HOLT_EIO. */
int holt_logstore_find_time(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t time_ms,
                            uint64_t *from);

/* A copy of the bounds as they are now, with which a worker can ask in a read of the store (but not by hash).
 * Entries that are dropped meanwhile count as damaged. Free it with holt_logstore_close. */
struct holt_logstore *holt_logstore_snapshot(const struct holt_logstore *ls);

/* Reading on in order of arrival; on the loop, in a transaction of its own: close it before the loop turns.
 */
struct holt_logstore_scan {
  const struct holt_logstore *ls;
  struct holt_kv_txn *txn; /* NULL: none is open */
  uint64_t next;           /* arrival that comes next */
  struct holt_writer value;
};
/* From `arrival`, or the first one kept if that is later. */
void holt_logstore_scan(struct holt_logstore_scan *scan, const struct holt_logstore *ls, uint64_t arrival);
/* What it gives is borrowed until the next call. HOLT_ENOTFOUND: the end. HOLT_ECORRUPT: the entry
 * out->arrival is damaged; the next call goes on behind it (where damage hides many, each of them answers
 * so). HOLT_EIO. */
int holt_logstore_scan_next(struct holt_logstore_scan *scan, struct holt_logstore_entry *out);
void holt_logstore_scan_close(struct holt_logstore_scan *scan);

/* Records beside the entries. */
enum holt_logstore_kind {
  HOLT_LOGSTORE_AUTHOR = 'a', /* the index's records, by number (holt_logstore_author_key) */
  HOLT_LOGSTORE_CURSOR = 'c', /* named cursors */
  HOLT_LOGSTORE_NOTE = 'n'    /* anything else: keys, schema, peers */
};
/* 4 bytes that order as the number does. */
struct holt_buf holt_logstore_author_key(uint32_t author, uint8_t into[4]);
/* HOLT_ENOTFOUND, HOLT_ECORRUPT. */
int holt_logstore_record(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                         enum holt_logstore_kind kind, struct holt_buf key, struct holt_buf *value);
/* All of a kind, in the order of their keys; the first code of `each` that is not 0 ends it and is returned.
 * A damaged record is given with `value.data` NULL. */
int holt_logstore_records(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                          enum holt_logstore_kind kind,
                          int (*each)(void *arg, struct holt_buf key, struct holt_buf value), void *arg);

/* The same, from this key on. */
int holt_logstore_records_from(const struct holt_logstore *ls, struct holt_kv_txn *txn,
                               enum holt_logstore_kind kind, struct holt_buf from,
                               int (*each)(void *arg, struct holt_buf key, struct holt_buf value), void *arg);

/* --- Changing (worker, in a writing transaction) -------------------------------------------------------- */

/* An error of any of these must end the transaction; holt_logstore_settle is called all the same. */

void holt_logstore_begin(struct holt_logstore *ls, struct holt_kv_txn *txn);
/* The entries get the arrivals from holt_logstore_next on, or behind what this transaction appended before;
 * `first` (may be NULL) receives the first. Needs chain, number, bytes, hash; signature and is_kept where
 * they apply. `time_ms` is the clock for retention by age. Copied. */
int holt_logstore_append(struct holt_logstore *ls, const struct holt_logstore_entry *entries, size_t count,
                         uint64_t time_ms, uint64_t *first);
/* Put a record; an empty value takes it away. Key of 1 to HOLT_LOGSTORE_KEY_MAX bytes. */
int holt_logstore_put(struct holt_logstore *ls, enum holt_logstore_kind kind, struct holt_buf key,
                      struct holt_buf value);
/* Write an entry again whose record was damaged, at its arrival. */
int holt_logstore_mend(struct holt_logstore *ls, const struct holt_logstore_entry *entry);
/* Drop entries from the oldest on, below `up_to`, at most `max`. HOLT_EAGAIN: some are left. Damaged ones go
 * too. */
int holt_logstore_drop(struct holt_logstore *ls, uint64_t up_to, size_t max);
/* The last call of the transaction: the state and the slice of work on the hash index. */
int holt_logstore_end(struct holt_logstore *ls);
/* The same without that slice, which needs room. A later transaction does it. */
int holt_logstore_end_lean(struct holt_logstore *ls);

/* On the loop, before the job begins: entries below `up_to` will be dropped by it. They may be gone from here
 * on, before that is settled; that is no damage. */
void holt_logstore_will_drop(struct holt_logstore *ls, uint64_t up_to);
/* Whether the entry is dropped, or will be by the job in flight. */
bool holt_logstore_is_dropping(const struct holt_logstore *ls, uint64_t arrival);
/* On the loop: how the job ended, 0 or a code. */
void holt_logstore_settle(struct holt_logstore *ls, int status);

/* --- Retention ------------------------------------------------------------------------------------------ */

/* Change the option `mark_ms`. Returns whether the marks come closer together. */
bool holt_logstore_set_marks(struct holt_logstore *ls, uint64_t mark_ms);
/* Below which arrival all entries are older than `keep_ms`, as exactly as the marks tell it. Times of
 * appending that lie behind `now_ms` are passed by, and one that lies before an earlier one counts as that.
 */
int holt_logstore_cut(const struct holt_logstore *ls, struct holt_kv_txn *txn, uint64_t keep_ms,
                      uint64_t now_ms, uint64_t *up_to);

#endif /* HOLT_JOURNAL_LOGSTORE_LOGSTORE_H */
