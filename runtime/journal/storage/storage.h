/* storage.h - the store that all journals of a node share, and what one journal has in it.
 *
 * Reads here run on the loop; pages.h has those that do not. Functions that a commit calls on its worker say
 * so. */
#ifndef HOLT_JOURNAL_STORAGE_STORAGE_H
#define HOLT_JOURNAL_STORAGE_STORAGE_H

#include "journal/core/core.h"

/* --- store.c: the store, and the directory's key -------------------------------------------------------- */

#define HOLT__KEY_TABLE "node"
void holt__journals_store_init(struct holt_journals *all);
/* The store itself is closed by then. */
void holt__journals_store_free(struct holt_journals *all);
/* Sets `kv` and `directory_key`, unless they are set. */
int holt__journals_open_store(struct holt_journals *all, struct holt_err *err);
/* Close a store with damaged pages, so that its next opening rebuilds it. False: it is in use, or whole. */
bool holt__journals_close_damaged(struct holt_journals *all);
/* Tell, once, if pages of the store are damaged. Reading goes on, but the store must be rebuilt. */
void holt__journal_report_bad_pages(struct holt_journal *j);
/* The table with the names of the authors' nodes. */
uint32_t holt__journals_names_table(const struct holt_journals *all);
struct holt_signer *holt__journals_new_chain(struct holt_journals *all);

/* --- stall.c: whether the disk answers ------------------------------------------------------------------ */

enum holt__stall_work {
  HOLT__STALL_COMPUTE,
  HOLT__STALL_COMMIT,
  HOLT__STALL_COMPACT,
  HOLT__STALL_CREATE,
  HOLT__STALL_WORKS
};

void holt__stall_init(struct holt_journals *all);
void holt__stall_stop(struct holt_journals *all);
void holt__stall_free(struct holt_journals *all);
/* Work has gone to a worker thread, and has returned. */
void holt__stall_begin(struct holt_journals *all, enum holt__stall_work work);
void holt__stall_end(struct holt_journals *all, enum holt__stall_work work);
/* A read has gone to the store's worker. */
void holt__stall_watch(struct holt_journals *all);
/* The loop has computed something itself. */
void holt__stall_progress(struct holt_journals *all);
/* Whether a worker has waited for a read so long that the loop must not try one. */
bool holt__stall_is_read_slow(const struct holt_journals *all);
/* NULL unless the disk is stalled. */
const struct holt_err *holt__stall_error(const struct holt_journals *all);

/* --- compact.c ------------------------------------------------------------------------------------------ */

void holt__compactions_init(struct holt_journals *all);
/* The compaction in progress ends soon. */
void holt__compactions_stop(struct holt_journals *all);
void holt__compactions_free(struct holt_journals *all);

/* --- create.c: the writes of an opening ----------------------------------------------------------------- */

void holt__creation_init(struct holt_journals *all);
void holt__creation_free(struct holt_journals *all);
/* Both return 0 if the opening can go on, and HOLT_EBUSY if it must ask again later. When a probe has ended,
 * `done` runs with `all`, and must call holt__creation_probed. */
int holt__creation_probe(struct holt_journals *all, void (*done)(void *all), struct holt_err *err);
int holt__creation_write(struct holt_journals *all, const char *name, struct holt_err *err);
void holt__creation_probed(struct holt_journals *all);
/* Makes the journal on the loop, if it is new. After a failure the opening tries itself, and reports. */
void holt__creation_write_now(struct holt_journals *all, const char *name);
bool holt__creation_is_probing(const struct holt_journals *all);
bool holt__creation_is_writing(const struct holt_journals *all);

/* --- view.c: the SQL view ------------------------------------------------------------------------------- */

#define HOLT__VIEW "events"
/* `added` is NULL, or names a journal that is made in the same commit as the view. */
int holt__view_query(struct holt_journals *all, const char *added, struct holt_writer *sql,
                     struct holt_err *err);
int holt__view_define(struct holt_journals *all, struct holt_err *err);
/* These two run on the worker. */
int holt__view_proven(const struct holt_journals *all, struct holt_kv_txn *txn, const char *author_hex,
                      uint64_t proven_to, bool is_disputed);
int holt__view_name(const struct holt_journals *all, struct holt_kv_txn *txn, const uint8_t *author,
                    const char *node);

/* --- writeback.c: when cursors and notes are written ---------------------------------------------------- */

enum { HOLT__WRITEBACK_MS = 1000 };

/* A cursor or note in memory.
 *
 *   CLEAN ---> DIRTY <---> WRITING ---> CLEAN
 */
enum holt__writeback_state { HOLT__CLEAN, HOLT__DIRTY, HOLT__WRITING };

/* Asserts that the move is allowed, and makes it. */
void holt__writeback_move(enum holt__writeback_state *state, enum holt__writeback_state to);
void holt__writeback_init(struct holt_journal *j);
void holt__writeback_stop(struct holt_journal *j);
void holt__writeback_free(struct holt_journal *j);
/* Have a commit begin within HOLT__WRITEBACK_MS, even without entries. */
void holt__writeback_soon(struct holt_journal *j);
/* The same, after exactly that time. */
void holt__writeback_retry(struct holt_journal *j);
/* The same, at the next turn of the journal. */
void holt__writeback_now(struct holt_journal *j);
bool holt__writeback_is_due(const struct holt_journal *j);
/* Whether one is due, or will be. */
bool holt__writeback_is_wanted(const struct holt_journal *j);
/* A commit begins. */
void holt__writeback_begin(struct holt_journal *j);

/* --- notes.c -------------------------------------------------------------------------------------------- */

void holt__notes_init(struct holt_journal *j);
/* After a failure each note is read whenever it is needed. */
void holt__notes_load(struct holt_journal *j);
void holt__notes_free(struct holt_journal *j);
/* A note of `count` numbers. False: there is none, and `numbers` is unchanged. */
bool holt__numbers_load(struct holt_journal *j, const char *key, uint64_t *numbers, size_t count);
void holt__numbers_save(struct holt_journal *j, const char *key, const uint64_t *numbers, size_t count);
/* Undo the unwritten changes of the notes whose keys begin like this. Call it between commits. */
void holt__notes_discard(struct holt_journal *j, const char *prefix);
/* The steps of a commit. The second runs on the worker. */
void holt__notes_collect(struct holt_journal *j);
int holt__notes_write(const struct holt_journal *j);
void holt__notes_settle(struct holt_journal *j, int status);
/* On the worker: the notes of the commit, one with each holt__notes_next. That gives false at the end. */
struct holt_reader holt__notes_collected(const struct holt_journal *j);
bool holt__notes_next(struct holt_reader *notes, char key[256], struct holt_buf *value);

/* --- chunks.c: entries that are admitted and not durable yet -------------------------------------------- */

struct holt__inbound; /* peers/peers.h */

/* Consecutive entries of one run. Other modules only read it. */
struct holt__chunk {
  struct holt_list node;
  struct holt_dag_run run; /* Owned. */
  uint32_t skip, count, author, chain;
  uint64_t first;                /* The number of the first entry that counts. */
  struct holt__inbound *inbound; /* The message that brought it, or NULL. */
  uint64_t position;             /* Of the first entry that counts. The worker of its commit sets it. */
};

/* chunk.c has these two. The entry `index` of those that count, without `arrival` and `time_ms`. It borrows
 * from the chunk. */
struct holt_logstore_entry holt__chunk_entry(const struct holt__chunk *chunk, uint32_t index);
void holt__chunk_free(struct holt__chunk *chunk);

void holt__chunks_init(struct holt_journal *j);
void holt__chunks_free(struct holt_journal *j);
/* Queue a copy for the next commit. */
const struct holt__chunk *holt__chunks_add(struct holt_journal *j, const struct holt_dag_admitted *admitted,
                                           struct holt__inbound *inbound);
bool holt__chunks_are_queued(const struct holt_journal *j);
/* Of those that are queued, and those of the commit. */
size_t holt__chunks_bytes(const struct holt_journal *j);
/* The chunk that has this entry, or NULL. */
const struct holt__chunk *holt__chunks_find(const struct holt_journal *j, uint32_t chain, uint64_t number);
/* The steps of a commit. The first adds all queued chunks to it, and the second runs on the worker. */
void holt__chunks_collect(struct holt_journal *j);
int holt__chunks_write(const struct holt_journal *j, struct holt_kv_txn *txn, uint64_t now_ms);
/* After holt_logstore_settle. Chunks that have become durable go to tail.c. */
void holt__chunks_release(struct holt_journal *j);
/* The chunks of the commit, until they are released. */
const struct holt_list *holt__chunks_collected(const struct holt_journal *j);

/* --- tail.c: the newest durable entries, in memory ------------------------------------------------------ */

void holt__tail_init(struct holt_journal *j);
void holt__tail_stop(struct holt_journal *j);
void holt__tail_free(struct holt_journal *j);
/* Make room before the chunks of a commit are added. Those all stay, whatever their size. */
void holt__tail_trim(struct holt_journal *j);
/* `chunk` is taken. */
void holt__tail_add(struct holt_journal *j, struct holt__chunk *chunk);
/* The chunk that has this entry, or NULL. */
const struct holt__chunk *holt__tail_find(const struct holt_journal *j, uint32_t chain, uint64_t number);
/* An entry with its hash, and its key. Both are borrowed until the loop turns. False: only the disk has it.
 */
bool holt__tail_get(struct holt_journal *j, uint64_t position, struct holt_logstore_entry *out);
bool holt__tail_key(struct holt_journal *j, const struct holt_logstore_entry *entry, struct holt_buf *key);

/* --- entries.c: single entries and records -------------------------------------------------------------- */

/* A record beside the entries, appended to `out`. */
int holt__journal_record(struct holt_journal *j, enum holt_logstore_kind kind, const char *key,
                         struct holt_writer *out);
/* An entry's bytes, appended to `out`; its position (0: it is only kept by number). Both may be NULL. */
int holt__journal_entry(struct holt_journal *j, uint32_t chain, uint64_t number, struct holt_writer *out,
                        uint64_t *position);
/* The hash of an admitted entry, even if it is damaged or not durable yet. `arg` is the journal. */
int holt__journal_hash_at(void *arg, uint32_t chain, uint64_t number, uint8_t out[HOLT_DAG_HASH]);
/* The hash that a damaged entry must have. HOLT_ECORRUPT: not known. */
int holt__journal_hash_of_damaged(struct holt_journal *j, uint32_t chain, uint64_t number,
                                  uint8_t out[HOLT_DAG_HASH]);

/* --- index.c: the index of authors and chains ----------------------------------------------------------- */

/* Replace `dag` with what is durable. It is not NULL afterwards, even after an error. */
int holt__journal_index_load(struct holt_journal *j, struct holt_err *err);
/* The steps of a commit: `records` is replaced with those of the changed authors, and written on the worker.
 */
void holt__journal_index_collect(struct holt_journal *j, struct holt_writer *records);
int holt__journal_index_write(const struct holt_journal *j, const struct holt_writer *records);
/* Of a branch: the hashes of its first entry and of the other one of that number, in order of their bytes.
 * False: they cannot be had (any more). */
bool holt__journal_fork_proof(struct holt_journal *j, uint32_t chain, uint8_t proof[2][32]);
/* Sign these horizons, at most HOLT_DAG_HORIZON_REFS, and append them to `out`. Sorts `refs`. False: nothing
 * was written. */
bool holt__journal_sign_horizons(struct holt_journal *j, uint8_t *refs, uint32_t count,
                                 struct holt_writer *out);

#endif /* HOLT_JOURNAL_STORAGE_STORAGE_H */
