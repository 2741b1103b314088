/* kv.h - ordered keys in named tables, changed by transactions that last: SQLite, in a folder or in memory.
 *
 * One process has a folder open at a time. Reading happens on the loop or on a worker, in short transactions
 * that see one snapshot; writing happens in jobs off the loop, one at a time, each one transaction that is
 * durable once its job has ended well. What a job wrote becomes readable when it is committed, which may be a
 * little before `done` is told.
 *
 * A key has 1 to HOLT_KV_KEY_MAX bytes and keys are ordered as memcmp does it, a shorter one before its
 * continuations. SQLite has no checksums: whoever needs to notice damage keeps one in the value. See
 * docs/internals/storage.md for what damage to the folder does.
 *
 * On a simulated host the same files lie on its simulated disk. */
#ifndef HOLT_STORE_KV_H
#define HOLT_STORE_KV_H

#include "base/buf.h"
#include "base/list.h"
#include "env/env.h"

struct holt_kv;
struct holt_kv_txn;

enum {
  HOLT_KV_KEY_MAX = 255,
  HOLT_KV_VALUE_MAX = 4 * 1024 * 1024, /* beyond it a value counts as damaged, or is refused */
  HOLT_KV_TABLES_MAX = 1024
};

/* --- Opening -------------------------------------------------------------------------------------- */

struct holt_kv_options {
  const char
      *path; /* the folder, made with mode 0700 when it is missing; NULL: memory, gone with it. Copied */
  const char
      *kind; /* what is kept here ("journal"), at most 63 bytes; another kind is HOLT_EFOREIGN. Copied */
  uint32_t version; /* of the layout of the tables; a folder with a newer one is HOLT_EVERSION */
  /* Whether a record of a table is what was once put; NULL: damage ends the opening (HOLT_ECORRUPT). Else a
   * folder whose pages are damaged, or whose file was cut short or is gone, is made anew from what is whole;
   * the old file goes to PATH.damaged-N (holt_kv_aside). */
  bool (*is_whole)(const char *table, struct holt_buf key, struct holt_buf value);
};

/* Open or make the store in a folder, locked meanwhile. Holds the loop up.
 * Errors, with a sentence: HOLT_ELOCKED, HOLT_EVERSION, HOLT_EFOREIGN, HOLT_ECORRUPT, HOLT_ENOSPC,
 * HOLT_EPERMISSION, HOLT_EINVAL (not a folder), HOLT_EIO. */
int holt_kv_open(struct holt_env *env, const struct holt_kv_options *options, struct holt_kv **out,
                 struct holt_err *err);
/* Let go. The job under way ends and is told its outcome, those that wait get HOLT_ECANCELED; then `closed`
 * (may be NULL) runs, on a later turn. `kv` must not be used any more. No read may be open. */
void holt_kv_close(struct holt_kv *kv, void (*closed)(void *arg), void *arg);
/* Let go at once, so that it can be opened again, where nothing is under way (else nothing is done, and false
 * is the answer). Holds the loop up: for start. */
bool holt_kv_drop(struct holt_kv *kv);
/* Free a store whose env was freed under it: after holt_env_free, in place of holt_kv_close, or when its
 * `closed` has not run. Nobody is told. */
void holt_kv_forget(struct holt_kv *kv);
/* The folder, "" for memory. Borrowed. */
const char *holt_kv_path(const struct holt_kv *kv);
/* Another number each time damage had this folder made anew, 0 before: whoever keeps an index over its tables
 * looks whether something is missing when that has changed. 0 in memory. */
uint32_t holt_kv_rebuilds(const struct holt_kv *kv);
/* The folder where the damaged file went, if this opening made the store anew, else NULL. Borrowed. */
const char *holt_kv_aside(const struct holt_kv *kv);
/* Whether a damaged page was met since the opening. From then on the folder is marked: the next opening makes
 * it anew (see is_whole). Until then reading goes on as it can, and nothing should be written that need not
 * be. */
bool holt_kv_is_damaged(struct holt_kv *kv);
/* The owner knows it: something is missing that it had put. Nothing in memory. */
void holt_kv_suspect(struct holt_kv *kv);
/* A few bytes that outlive damage to the tables, in a file beside them: a key. Once they are there, an empty
 * or missing file of tables is damage, not a new store. Hold the loop up. HOLT_EUNSUPPORTED in memory;
 * HOLT_ENOTFOUND; HOLT_ENOSPC, HOLT_EIO. */
int holt_kv_keep(struct holt_kv *kv, struct holt_buf bytes, struct holt_err *err);
int holt_kv_kept(struct holt_kv *kv, struct holt_writer *out);
/* Bytes of the pages in use, free ones included; in memory without those. This function and the next one
 * read no disk: they give the figures of the last job. */
uint64_t holt_kv_size_bytes(struct holt_kv *kv);
/* Of these, bytes of pages that hold nothing: later writing uses them again, holt_kv_compact gives them back
 * (and more, where pages are filled in part). 0 for memory. */
uint64_t holt_kv_free_bytes(struct holt_kv *kv);

/* Why a call that holds the loop up would do so for long if it wrote now: HOLT_EBUSY, a compaction is under
 * way; HOLT_ELOCKED, another program holds the write lock; else 0. */
int holt_kv_obstacle(struct holt_kv *kv);
/* Whether a job is under way that a sound disk ends soon: no compaction, and no wait for another program. */
bool holt_kv_is_writing(struct holt_kv *kv);
uint64_t holt_kv_jobs_ended(const struct holt_kv *kv);
/* A number that changes whenever a compaction makes progress, or a job before it ends. */
uint64_t holt_kv_compact_steps(const struct holt_kv *kv);
/* Whether the files could grow by so many bytes now. Tries it with a file of its own, without a sync. */
bool holt_kv_has_room(struct holt_kv *kv, size_t bytes);
/* 0, unless the disk was found full and has not shown room since. Then it is the size of the reserve: a job
 * that adds nothing, and changes or deletes well below so many bytes, can still be written. */
size_t holt_kv_shortage(const struct holt_kv *kv);
/* Ask after a job has ended in HOLT_EIO. True: it could not be overwritten, so the next start may find it. */
bool holt_kv_is_in_doubt(const struct holt_kv *kv);

/* The table of this name (1 to 127 bytes, not "store"), made when it is missing; `*table` stays valid
 * until the close. Holds the loop up, behind a job under way too: for start. Errors: HOLT_EFULL
 * (HOLT_KV_TABLES_MAX are open), HOLT_ENOSPC, HOLT_EIO, HOLT_ECORRUPT. */
int holt_kv_table(struct holt_kv *kv, const char *name, uint32_t *table, struct holt_err *err);
/* The same for a list: a table whose keys are numbers below 2^62 in 8 bytes, big-endian. Neighbours are
 * stored together. */
int holt_kv_list(struct holt_kv *kv, const char *name, uint32_t *table, struct holt_err *err);
/* Several of either kind, made in one transaction. */
struct holt_kv_table_spec {
  const char *name; /* copied */
  bool is_list;
  uint32_t *table;
};
int holt_kv_tables(struct holt_kv *kv, const struct holt_kv_table_spec *specs, size_t count,
                   struct holt_err *err);

/* What SQL calls a table. SQL ignores case and reserves "sqlite_", so those and '^' get a '^' in front. */
enum { HOLT_KV_SQL_NAME = 256 };
const char *holt_kv_sql_name(const char *name, char out[HOLT_KV_SQL_NAME]);
/* Make or replace a view, for other programs. As holt_kv_run. */
int holt_kv_view(struct holt_kv *kv, const char *name, const char *query, struct holt_err *err);

/* The same in steps, so that a job does the writing. These two are for the loop, and write nothing. */
int holt_kv_number_table(struct holt_kv *kv, const struct holt_kv_table_spec *spec); /* HOLT_EFULL */
bool holt_kv_has_view(struct holt_kv *kv, const char *name, const char *query);
/* In any transaction. 0: the table is there; HOLT_ENOTFOUND: it is not. */
int holt_kv_find_table(struct holt_kv_txn *txn, const char *name);
/* In a job. HOLT_EEXISTS: the table is there already. */
int holt_kv_create_table(struct holt_kv_txn *txn, uint32_t table);
int holt_kv_put_view(struct holt_kv_txn *txn, const char *name, const char *query);

/* The name of every table there is but the store's own ones, sorted; `name` is borrowed until `each`
 * returns, which changes nothing. Holds the loop up: for start. Errors: HOLT_ECORRUPT, HOLT_EIO. */
int holt_kv_each_table(struct holt_kv *kv, void (*each)(void *arg, const char *name), void *arg);

/* --- Reading -------------------------------------------------------------------------------------- */

/* Begin to read on the loop; end it before the loop turns. Reads may nest, and are then one transaction. */
int holt_kv_begin(struct holt_kv *kv, struct holt_kv_txn **out);
void holt_kv_end(struct holt_kv_txn *txn);

/* A read off the loop. The caller owns the memory until `done` has begun. */
struct holt_kv_read {
  /* On a worker's thread, in a transaction that sees at least what the jobs that are done have written. */
  int (*run)(void *arg, struct holt_kv_txn *txn);
  /* Exactly once, on the loop, never inside holt_kv_read(), with the result of `run` or an error of the
   * store. HOLT_ECANCELED: the store is being freed, perhaps after its env. */
  void (*done)(void *arg, int status);
  void *arg;
  struct holt_list node; /* The rest is the store's. */
  int status;
};
/* Queue a read behind the earlier ones. It does not wait for jobs. The queue has no bound of its own. */
void holt_kv_read(struct holt_kv *kv, struct holt_kv_read *read);
/* Take it out of the queue, so that `done` never runs. False: it is in flight already. */
bool holt_kv_read_cancel(struct holt_kv_read *read);
/* False in memory and on a simulated disk, where the loop does these reads. */
bool holt_kv_reads_can_hang(const struct holt_kv *kv);
/* Whether a worker has a read, and how long that has taken so far; 0 if none is running. */
bool holt_kv_is_reading(const struct holt_kv *kv);
uint64_t holt_kv_read_wait_ms(const struct holt_kv *kv);

/* `*value` is borrowed until the transaction ends or uses this table again. HOLT_ENOTFOUND; HOLT_ECORRUPT;
 * HOLT_EIO. */
int holt_kv_get(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf *value);

/* A place in a table. Key and value are borrowed until it moves or is closed. After a change of its table
 * seek anew. */
struct holt_kv_cursor;
int holt_kv_cursor_open(struct holt_kv_txn *txn, uint32_t table, struct holt_kv_cursor **out);
/* Before the end of its transaction. */
void holt_kv_cursor_close(struct holt_kv_cursor *cursor);
/* Go to the first key that is not below `key`; to the first of all for an empty one. HOLT_ENOTFOUND: none. */
int holt_kv_seek(struct holt_kv_cursor *cursor, struct holt_buf key, struct holt_buf *found,
                 struct holt_buf *value);
/* Go to the last key that is not above `key`; to the last of all for an empty one. HOLT_ENOTFOUND: none. */
int holt_kv_seek_back(struct holt_kv_cursor *cursor, struct holt_buf key, struct holt_buf *found,
                      struct holt_buf *value);
/* From a place found, to the next and the one before. HOLT_ENOTFOUND: none; then seek anew. */
int holt_kv_next(struct holt_kv_cursor *cursor, struct holt_buf *found, struct holt_buf *value);
int holt_kv_prev(struct holt_kv_cursor *cursor, struct holt_buf *found, struct holt_buf *value);

/* --- Writing -------------------------------------------------------------------------------------- */

/* In a writing transaction, which also reads, its own changes included. `key` and `value` are copied. An
 * error must end the transaction. HOLT_ETOOLARGE, HOLT_EINVAL (an empty key), HOLT_ENOSPC,
 * HOLT_ECORRUPT, HOLT_EIO. */
int holt_kv_put(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf value);
/* The same for a key above all in a list. HOLT_EEXISTS when it is not. */
int holt_kv_append(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key, struct holt_buf value);
/* HOLT_ENOTFOUND when it is not there: no harm done. */
int holt_kv_delete(struct holt_kv_txn *txn, uint32_t table, struct holt_buf key);

/* Fill the transaction: on a worker's thread, so touching nothing that the loop touches meanwhile. Not 0:
 * undo it all, and tell this code. */
typedef int (*holt_kv_write_cb)(void *arg, struct holt_kv_txn *txn);
/* How it ended: 0, it is durable; the callback's own code; or, with a sentence in `err`,
 * HOLT_ENOSPC: nothing was changed, reading goes on, and it may be tried again once there is room;
 * HOLT_ECANCELED: it never began;
 * HOLT_ELOCKED: the same, once another program has given up the write lock;
 * HOLT_ECORRUPT: nothing was changed;
 * HOLT_EIO: nothing can be written any more (all later jobs fail with the same), the node should end. */
typedef void (*holt_kv_done_cb)(void *arg, int status, const struct holt_err *err);

/* The caller owns the memory until `done` has begun. */
struct holt_kv_job {
  holt_kv_write_cb write;
  holt_kv_done_cb done; /* exactly once, on the loop, never inside holt_kv_submit() */
  void *arg;
  bool is_repeatable;    /* On a full disk `write` may run again, after the store has made room. */
  bool is_growing;       /* It adds data, so it must leave the spare pages that a deletion needs. */
  struct holt_list node; /* the rest is the store's */
  struct holt_err err;
};

/* Queue a job behind those submitted before. Each is a transaction and a sync of its own: whoever has many
 * changes joins them. The queue has no bound of its own. */
void holt_kv_submit(struct holt_kv *kv, struct holt_kv_job *job);
/* Fill and commit a transaction now, behind the job under way: for start. No read may be open. */
int holt_kv_run(struct holt_kv *kv, holt_kv_write_cb write, void *arg, struct holt_err *err);

/* Give the room of what was deleted back, off the loop. Reading goes on; jobs wait behind it. It is one
 * transaction. One at a time (HOLT_EBUSY). `done` as above: 0, also in memory, where nothing is to be gained;
 * HOLT_ENOSPC: there is no room for two copies of what is kept; HOLT_ECORRUPT; HOLT_ECANCELED; HOLT_EIO. */
int holt_kv_compact(struct holt_kv *kv, holt_kv_done_cb done, void *arg);
/* Let a compaction under way end soon, with HOLT_ECANCELED if it is not too late. */
void holt_kv_compact_stop(struct holt_kv *kv);

/* --- Keys of a list -------------------------------------------------------------------------------- */

/* Each number of a list may have a key of up to HOLT_KV_KEY_MAX bytes, and numbers are found by it. SQL has
 * them as the table "LIST/keys" (position, key). They have no checksums, and a store that is made anew has
 * none: their owner makes them again. Errors as those of reading and writing. */
struct holt_kv_key {
  size_t len;
  uint8_t bytes[HOLT_KV_KEY_MAX];
};

enum holt_kv_keys_state {
  HOLT_KV_KEYS_MISSING,
  HOLT_KV_KEYS_BEGUN,
  HOLT_KV_KEYS_WHOLE /* they reach the last row of the list */
};
/* By the name of the list, which need not exist. On the loop. */
enum holt_kv_keys_state holt_kv_keys_state(struct holt_kv *kv, const char *list);
/* `out->len` is 0 if it has none. */
int holt_kv_keys_get(struct holt_kv_txn *txn, uint32_t list, uint64_t number, struct holt_kv_key *out);
/* Move `*number` up to the first one with this key. HOLT_ENOTFOUND. */
int holt_kv_keys_find(struct holt_kv_txn *txn, uint32_t list, struct holt_buf key, uint64_t *number);

/* Begin without any; then each number from `first` on is added, in order, with or without a key. */
int holt_kv_keys_reset(struct holt_kv_txn *txn, uint32_t list, uint64_t first);
int holt_kv_keys_add(struct holt_kv_txn *txn, uint32_t list, uint64_t number);
/* Of a number that was added. `key` is copied; `key.data` NULL: it has none. */
int holt_kv_keys_put(struct holt_kv_txn *txn, uint32_t list, uint64_t number, struct holt_buf key);
/* Forget the numbers below this one. `*keys`: how many of them had a key that is not empty. */
int holt_kv_keys_drop(struct holt_kv_txn *txn, uint32_t list, uint64_t below, uint64_t *keys);

#endif /* HOLT_STORE_KV_H */
