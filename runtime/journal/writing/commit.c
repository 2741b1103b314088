/* commit.c - one transaction with all that waits: entries, authors, cursors, notes, repairs, and a cut.
 *
 * - Each module collects its part on the loop, writes it on the worker, and hears the outcome on the loop.
 * - A full disk, or another program's lock: nothing of the commit happened. Its emits are told so, the index
 *   is loaded again from what is durable, and the journal pauses. A commit without entries is tried each
 *   second; when one succeeds, everything begins with a full exchange. On a full disk that commit also drops
 *   entries, with the store's reserve.
 * - Any other failure: the journal is broken until the next start. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/authors/authors.h"
#include "journal/cursors.h"
#include "journal/exchange/exchange.h"
#include "journal/repair/repair.h"
#include "journal/retention/retention.h"
#include "journal/storage/storage.h"
#include "journal/writing/writing_impl.h"

enum { ROOM_BYTES = 256 << 10 }; /* A commit may need this much besides its entries. */

struct holt__commit {
  bool is_busy;
  size_t room_wanted; /* By a commit that met a full disk; 0 once there was room. */
  /* The worker reads the rest while it runs. */
  struct holt_kv_job job;
  struct holt_writer authors; /* See holt__journal_index_collect. */
  uint64_t now_ms;            /* See holt__age_stamp. */
  uint64_t cut_to;            /* Positions below it are dropped. 0: none. */
  bool is_lean;               /* The disk is short of room, and the commit has no entries. */
};

void holt__commit_init(struct holt_journal *j) {
  j->commit = holt_alloc(sizeof *j->commit);
}

void holt__commit_free(struct holt_journal *j) {
  holt_writer_free(&j->commit->authors);
  free(j->commit);
}

bool holt__commit_is_busy(const struct holt_journal *j) {
  return j->commit->is_busy;
}

bool holt__commit_is_settled(const struct holt_journal *j) {
  return !j->commit->is_busy && !holt__chunks_are_queued(j);
}

/* --- Writing -------------------------------------------------------------------------------------------- */

static int write_all(void *arg, struct holt_kv_txn *txn) {
  const struct holt_journal *j = arg;
  const struct holt__commit *c = j->commit;
  holt_logstore_begin(j->log, txn);
  int rc = holt__chunks_write(j, txn, c->now_ms);
  if (rc == 0) rc = holt__damages_write(j);
  /* The rest can use the pages that this frees. */
  if (rc == 0 && c->cut_to > 0) rc = holt_logstore_drop(j->log, c->cut_to, SIZE_MAX);
  if (rc == 0) rc = holt__journal_index_write(j, &c->authors);
  if (rc == 0) rc = holt__cursors_write(j);
  if (rc == 0) rc = holt__notes_write(j);
  if (rc == 0) rc = holt__authors_write(j, txn);
  if (rc != 0) return rc;
  return c->is_lean ? holt_logstore_end_lean(j->log) : holt_logstore_end(j->log);
}

/* Whether a journal of this store has met a full disk, and has written no entry since. */
static bool is_room_wanted(const struct holt_journals *all) {
  HOLT_LIST_EACH(&all->journals, at, next)
    if (HOLT_CONTAINER(at, struct holt_journal, node)->commit->room_wanted > 0) return true;
  return false;
}

/* A paused journal tries once a second, and only against a full disk. */
static bool may_cut(const struct holt_journal *j) {
  if (j->state == HOLT__WRITABLE) return true;
  return j->failure.code == HOLT_ENOSPC && holt__writeback_is_due(j);
}

/* Returns the position below which this commit drops entries, or 0. Retention does not run while entries
 * are on their way into the log. */
static uint64_t apply_retention(struct holt_journal *j) {
  if (!may_cut(j)) return 0;
  if (holt__sealing_is_busy(j) || holt__chunks_are_queued(j)) return 0;
  struct holt__cut cut = holt__retention_cut(j, holt_kv_shortage(j->all->kv) > 0 && is_room_wanted(j->all));
  struct holt_reader in = holt_reader(holt_buf(cut.horizons.data, cut.horizons.len));
  while (holt_reader_left(&in) > 0)
    holt__emit_queue_add_own(j, HOLT_DAG_HORIZON, "horizon", holt_read_sized(&in));
  holt_writer_free(&cut.horizons);
  return cut.up_to;
}

void holt__commit_start(struct holt_journal *j, holt_kv_done_cb done) {
  struct holt__commit *c = j->commit;
  if (c->is_busy || j->state == HOLT__BROKEN) return;
  bool has_entries = holt__chunks_are_queued(j) && j->state == HOLT__WRITABLE;
  c->cut_to = apply_retention(j);
  if (!has_entries && !holt__writeback_is_due(j) && c->cut_to == 0) return;
  if (has_entries) c->now_ms = holt__age_stamp(j);
  HOLT_ASSERT(holt_list_is_empty(holt__chunks_collected(j)));
  holt__writeback_begin(j);
  holt__chunks_collect(j); /* They are bounded by holt__checking_start, and by one sealing. */
  holt__journal_index_collect(j, &c->authors);
  holt__cursors_collect(j);
  holt__notes_collect(j);
  holt__damages_collect(j);
  holt_logstore_will_drop(j->log, c->cut_to);
  c->is_lean = !has_entries && holt_kv_shortage(j->all->kv) > 0;
  c->is_busy = true;
  c->job = (struct holt_kv_job){
      .write = write_all, .done = done, .arg = j, .is_repeatable = true, .is_growing = has_entries};
  holt_kv_submit(j->all->kv, &c->job);
  holt__stall_begin(j->all, HOLT__STALL_COMMIT);
}

/* --- The outcome ---------------------------------------------------------------------------------------- */

/* Acknowledge the messages that brought the chunks of the commit, and free the chunks. */
static void release_chunks(struct holt_journal *j) {
  HOLT_LIST_EACH(holt__chunks_collected(j), at, next) {
    const struct holt__chunk *chunk = HOLT_CONTAINER(at, struct holt__chunk, node);
    if (chunk->inbound != NULL) holt__inbound_done(chunk->inbound);
  }
  holt__chunks_release(j);
}

static void answer_emits(struct holt_journal *j, const struct holt_list *chunks) {
  uint64_t durable = 0;
  HOLT_LIST_EACH(chunks, at, next) {
    const struct holt__chunk *chunk = HOLT_CONTAINER(at, struct holt__chunk, node);
    if (chunk->author == j->self) durable = chunk->first + chunk->count - 1;
  }
  holt__emit_queue_durable(j, durable);
}

/* The last entry of each chunk, for the neighbours; one of the same chain counts for those before it. */
static void tell_news(struct holt_journal *j, const struct holt_list *chunks) {
  struct holt_dag_ref refs[64];
  size_t count = 0;
  HOLT_LIST_EACH(chunks, at, next) {
    const struct holt__chunk *chunk = HOLT_CONTAINER(at, struct holt__chunk, node);
    const struct holt__chunk *later = HOLT_CONTAINER(next, struct holt__chunk, node);
    if (next != chunks && later->chain == chunk->chain) continue;
    struct holt_dag_ref *ref = &refs[count++];
    memcpy(ref->author, chunk->run.author, sizeof ref->author);
    ref->number = chunk->first + chunk->count - 1;
    memcpy(ref->hash, holt_dag_run_tip(&chunk->run), sizeof ref->hash);
    if (count == sizeof refs / sizeof refs[0]) {
      holt__exchanges_announce(j, refs, count);
      count = 0;
    }
  }
  holt__exchanges_announce(j, refs, count);
}

static void succeeded(struct holt_journal *j) {
  const struct holt_list *chunks = holt__chunks_collected(j);
  bool is_news = !holt_list_is_empty(chunks);
  if (j->state == HOLT__PAUSED) holt__replicas_restart(j);
  holt__journal_move(j, HOLT__WRITABLE);
  if (is_news) j->commit->room_wanted = 0;
  j->counts.commits++;
  answer_emits(j, chunks);
  tell_news(j, chunks);
  release_chunks(j);
  if (!is_news) return;
  holt__retention_look_soon(j);
  holt__journal_tell(j, HOLT_JOURNAL_ENTRIES, "", holt_logstore_next(j->log) - 1, NULL);
}

/* Load the index again from what is durable. Some numbers of authors and chains mean others afterwards. */
static int roll_back(struct holt_journal *j, struct holt_err *err) {
  holt__replicas_unlink(j);
  int rc = holt__journal_index_load(j, err);
  holt__authors_forget(j);
  holt__replicas_relink(j);
  holt__exchanges_reset(j);
  holt__sealing_rewind(j, rc == 0);
  return rc;
}

static bool is_transient(int status) {
  return status == HOLT_ENOSPC || status == HOLT_ELOCKED || status == HOLT_ENOFILES;
}

/* Nothing of the commit is on the disk: what was admitted since then never was. */
static void failed(struct holt_journal *j, int status, const struct holt_err *why) {
  struct holt_err err = *why;
  bool is_told = j->state == HOLT__PAUSED && j->failure.code == status;
  /* A retry that has not changed the index leaves it alone, and with it what the replicas have confirmed. */
  bool is_index_durable = is_told && j->commit->authors.len == 0 && j->commit->cut_to == 0;
  j->failure = err;
  holt__journal_move(j, is_transient(status) ? HOLT__PAUSED : HOLT__BROKEN);
  if (status != HOLT_ENOSPC)
    j->commit->room_wanted = 0;
  else if (!is_told)
    j->commit->room_wanted = holt__chunks_bytes(j) + ROOM_BYTES;
  holt__chunks_collect(j);
  release_chunks(j);
  holt__emit_queue_fail_all(j, status);
  if (status == HOLT_ECORRUPT) { /* The next start rebuilds the store. */
    holt_kv_suspect(j->all->kv);
    holt__journal_report_bad_pages(j);
  } else if (!is_told) {
    holt__journal_tell(j, HOLT_JOURNAL_DISK_ERROR, "", 0, &err);
  }
  if (j->state == HOLT__BROKEN) return;
  if (!is_index_durable && roll_back(j, &j->failure) != 0) holt__journal_move(j, HOLT__BROKEN);
  if (status == HOLT_ENOSPC) holt__retention_disk_full(j->all);
  holt__writeback_retry(j);
}

void holt__commit_finish(struct holt_journal *j, int status, const struct holt_err *err) {
  HOLT_ASSERT(j->commit->is_busy);
  j->commit->is_busy = false;
  holt__stall_end(j->all, HOLT__STALL_COMMIT);
  if (holt__journal_has_ended(j)) return;
  holt_logstore_settle(j->log, status);
  holt__damages_settle(j, status);
  holt__unconfirmed_committed(j, status);
  holt__cursors_settle(j, status);
  holt__notes_settle(j, status);
  if (j->commit->cut_to > 0) holt__retention_settle(j, status);
  if (status == 0)
    succeeded(j);
  else
    failed(j, status, err);
}

/* An empty commit needs no room, so it does not tell that a full disk has some again. */
const struct holt_err *holt_journal_problem(struct holt_journal *j) {
  struct holt__commit *c = j->commit;
  const struct holt_err *stall = holt__stall_error(j->all);
  if (j->state != HOLT__WRITABLE) return &j->failure;
  if (stall != NULL) return stall;
  if (c->room_wanted > 0 && holt_kv_has_room(j->all->kv, c->room_wanted)) c->room_wanted = 0;
  return c->room_wanted > 0 ? &j->failure : NULL;
}
