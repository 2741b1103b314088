/* logstore_impl.h - shared by the files of the log store. Only for logstore/ itself.
 *
 * Tables, each under the log store's name, numbers in keys big-endian, in values little-endian:
 *
 *   NAME/log    arrival (8) -> flags (1), chain and number (varints), signature (64, if flagged), bytes, crc
 *   NAME/log/keys  arrival -> key: see kv/kv.h and key_index.c
 *   NAME/runs   chain (4), number (8) -> arrival (8), crc: entries that stand together in the log, one chain
 *               and rising by one, until another chain's stands between them
 *   NAME/hash   run (4), page (4) -> items of 12 bytes in order, crc
 *   NAME/state  'a' 'c' 'n' and a key: records. 'k' chain number: a log value, kept when it was dropped.
 *               't' arrival -> time in ms (8), bytes of all entries before (8), highest time_ms of all
 *               entries before (8), crc: marks.
 *               's' -> the log's state. 'h' -> the runs of the hash index.
 *
 * crc: CRC-32C of key and value. */
#ifndef HOLT_JOURNAL_LOGSTORE_LOGSTORE_IMPL_H
#define HOLT_JOURNAL_LOGSTORE_LOGSTORE_IMPL_H

#include "journal/logstore/logstore.h"

enum {
  HOLT_LOGSTORE_FLUSH = 32768,   /* hashes in memory, until they become a run of level 0 */
  HOLT_LOGSTORE_FAN = 8,         /* runs of one level that are merged to one of the next */
  HOLT_LOGSTORE_LEVELS = 8,      /* 8^7 * 32768 entries, and then more in one run */
  HOLT_LOGSTORE_RUNS_MAX = 128,  /* those that wait to be deleted too */
  HOLT_LOGSTORE_ITEM = 12,       /* beginning of the hash (8, big-endian), arrival less the run's base (4) */
  HOLT_LOGSTORE_PAGE_ITEMS = 336 /* with its checksum one page of SQLite; converted stores have 339 too */
};

enum { HOLT_LOGSTORE_STATE_BYTES = 93 }; /* The length of the record 's'. */

/* A sorted run of the hash index. */
struct holt_logstore_run {
  uint32_t id, level;
  uint64_t base, last; /* arrivals: items are of base … last */
  uint64_t items;
  uint32_t pages;
  bool is_gone;              /* to be deleted */
  bool is_merging;           /* into another; not kept on the disk: a merge begins anew after a start */
  uint32_t at_page, at_item; /* of the next item to be merged */
};

/* What a transaction may change: the draft becomes the truth when it is settled well. */
struct holt_logstore_state {
  uint64_t first, next, bytes; /* bytes: of all entries ever appended */
  uint64_t dropped;            /* bytes of those dropped */
  uint64_t time_ms;            /* of the last mark */
  uint64_t mark, mark_bytes;   /* its arrival and bytes before it */
  uint64_t highest_ms;         /* time_ms of all entries ever appended */
  bool has_last;               /* what the newest entry is */
  uint32_t last_chain;
  uint64_t last_number;
  uint64_t keyed, labels; /* arrivals below `keyed` are in the index of keys (0: there is none); its keys */
  bool is_unlabelled;     /* the entry before `keyed` is known to be no label; not kept on the disk */
  uint64_t indexed;       /* arrivals below it are in runs */
  uint32_t run_count, next_run;
  bool is_index_bad; /* something of it is damaged: made anew at the next opening */
  struct holt_logstore_run runs[HOLT_LOGSTORE_RUNS_MAX];
  struct holt_logstore_run
      into[HOLT_LOGSTORE_LEVELS]; /* what the merge of a level makes; id 0: there is none */
};

struct holt_logstore_item {
  uint64_t prefix, arrival;
};

/* Hashes in memory: open addressing, arrival 0 is free. */
struct holt_logstore_memory {
  struct holt_logstore_item *slots;
  size_t cap, count;
};

struct holt_logstore {
  struct holt_kv *kv;
  uint32_t log, runs, hash, state;
  void (*hash_of)(void *arg, struct holt_buf bytes, uint8_t out[HOLT_LOGSTORE_HASH]);
  void *arg;
  struct holt_buf (*label)(struct holt_buf bytes);
  _Atomic uint64_t mark_ms; /* The loop may change it during a commit. */
  uint32_t flush;
  uint64_t dropping; /* the loop's: below it entries may be gone already */
  /* The loop's; a worker only reads them. */
  struct holt_logstore_state now;
  struct holt_logstore_memory newest, frozen; /* frozen: waits to be flushed */
  /* The worker's, between begin and settle. */
  struct holt_kv_txn *txn;
  struct holt_logstore_state draft;
  struct holt_logstore_item *fresh; /* of the entries appended */
  size_t fresh_count, fresh_cap;
  bool is_flushed, is_manifest_changed;
  uint64_t work; /* entries written and dropped: how large the slice of index work shall be */
  struct holt_writer buffer;
};

/* Keys and values (encoding.c). */
static inline void holt__logstore_put_big(uint8_t *at, uint64_t v, unsigned len) {
  for (unsigned i = 0; i < len; i++) at[i] = (uint8_t)(v >> (8 * (len - 1 - i)));
}
static inline uint64_t holt__logstore_get_big(const uint8_t *at, unsigned len) {
  uint64_t v = 0;
  for (unsigned i = 0; i < len; i++) v = v << 8 | at[i];
  return v;
}
/* Put `ls->buffer` with its checksum. */
int holt__logstore_put(struct holt_logstore *ls, uint32_t table, struct holt_buf key, bool is_last);
/* Check the checksum and take it off. HOLT_ECORRUPT. */
int holt__logstore_check(struct holt_buf key, struct holt_buf *value);
int holt__logstore_get(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf *value);
int holt__logstore_decode(uint64_t arrival, struct holt_buf value, struct holt_logstore_entry *out);
struct holt_buf holt__logstore_run_key(uint8_t key[12], uint32_t chain, uint64_t number);
struct holt_buf holt__logstore_log_key(uint8_t key[8], uint64_t arrival);
struct holt_buf holt__logstore_mark_key(uint8_t key[9], uint64_t arrival);
void holt__logstore_encode(struct holt_writer *w, const struct holt_logstore_entry *entry);
/* The tables of the log store of that name, made where they are missing. */
int holt__logstore_open_tables(struct holt_logstore *ls, const char *name, struct holt_err *err);
/* The draft. */
int holt__logstore_put_state(struct holt_logstore *ls);
int holt__logstore_put_run(struct holt_logstore *ls, uint32_t chain, uint64_t number, uint64_t arrival);

/* The index of keys (key_index.c), in a writing transaction. */
int holt__logstore_keys_add(struct holt_logstore *ls,
                            struct holt_logstore_entry entry); /* the one at draft.keyed */
int holt__logstore_keys_mend(struct holt_logstore *ls, uint64_t arrival);
/* Forget what was dropped; add a slice of what it lacks. */
int holt__logstore_keys_work(struct holt_logstore *ls);

/* The hash index (hash_index.c). */
uint64_t holt__logstore_prefix(const uint8_t hash[HOLT_LOGSTORE_HASH]);
void holt__logstore_memory_put(struct holt_logstore_memory *memory, uint64_t prefix, uint64_t arrival);
void holt__logstore_memory_free(struct holt_logstore_memory *memory);
/* At the opening: the runs, then the newest hashes from the log. */
int holt__logstore_hash_open(struct holt_logstore *ls, struct holt_kv_txn *txn);
/* In a writing transaction: flush, merge, delete a little. */
int holt__logstore_hash_work(struct holt_logstore *ls);
void holt__logstore_hash_settle(struct holt_logstore *ls);

#endif /* HOLT_JOURNAL_LOGSTORE_LOGSTORE_IMPL_H */
