/* kv.c - the life of an ordered store, its reads, and the queue of its jobs.
 *
 * - A job goes to a worker: begin, the caller's callback, commit; then it is told on the loop, and the next
 * one goes. Checkpoints and compactions are jobs too. In memory there is nothing to wait for, and the loop
 * does the work.
 * - The callback refuses, or there is no room: the transaction is undone, the store is as it was. See
 * kv_reserve.c for what can still be written then.
 * - The disk fails: that is the end of writing, since what is on it can no longer be known.
 * - All reads of one turn share a transaction, as beginning one takes system calls. It ends with each job
 * too: so readers see what was told, and none stands in the way of a checkpoint. */
#include "journal/kv/kv.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/kv/kv_impl.h"

/* --- Reading -------------------------------------------------------------------------------------- */

static void end_reading(void *arg) {
  struct holt_kv *kv = arg;
  HOLT_ASSERT(kv->reads_open == 0);
  if (!kv->reader.is_open) return;
  holt_post_cancel(&kv->turn_over);
  holt__kv_end(&kv->reader, 0);
  if (kv->dir != NULL) sqlite3_db_release_memory(kv->reader.db); /* the next read sees the file, damage too */
}

int holt_kv_begin(struct holt_kv *kv, struct holt_kv_txn **out) {
  if (!kv->reader.is_open) {
    int rc = holt__kv_begin(&kv->reader);
    if (rc != 0) return rc;
    holt_env_post(kv->env, &kv->turn_over);
  }
  kv->reads_open++;
  *out = &kv->reader;
  return 0;
}

void holt_kv_end(struct holt_kv_txn *txn) {
  HOLT_ASSERT(txn->kv->reads_open > 0);
  txn->kv->reads_open--;
}

static uint64_t bytes_of(struct holt_kv *kv, const char *pragma) {
  int64_t pages;
  holt__kv_ask(&kv->reader, &pages, "PRAGMA %s", pragma);
  return (uint64_t)pages * HOLT__KV_PAGE;
}

uint64_t holt_kv_size_bytes(struct holt_kv *kv) {
  if (holt__kv_has_real_disk(kv)) return kv->pages * HOLT__KV_PAGE;
  return bytes_of(kv, "page_count") - (kv->dir == NULL ? bytes_of(kv, "freelist_count") : 0);
}

uint64_t holt_kv_free_bytes(struct holt_kv *kv) {
  if (holt__kv_has_real_disk(kv)) return kv->free_pages * HOLT__KV_PAGE;
  return kv->dir == NULL ? 0 : bytes_of(kv, "freelist_count");
}

/* --- Jobs ----------------------------------------------------------------------------------------- */

/* After one long wait for another program the jobs behind it fail quickly. */
static int begin_writing(struct holt_kv *kv) {
  enum { CONTENDED_MS = 100 };
  sqlite3_busy_timeout(kv->writer.db, kv->is_contended ? CONTENDED_MS : HOLT__KV_BUSY_MS);
  int rc = holt__kv_begin(&kv->writer);
  kv->is_contended = rc == HOLT_ELOCKED;
  return rc;
}

static int transact(struct holt_kv *kv, const struct holt_kv_job *job) {
  int rc = begin_writing(kv);
  if (rc == 0) {
    rc = job->write(job->arg, &kv->writer);
    if (rc == 0) rc = holt__kv_flush(&kv->writer);
    if (rc == 0) rc = holt__kv_reserve_pages(kv, job->is_growing);
    rc = holt__kv_end(&kv->writer, rc);
  }
  if (rc != 0) kv->counted_pages = 0;
  /* A commit whose sync has failed is still in the log, and would count after a crash. */
  bool is_left = (rc == HOLT_ENOSPC || rc == HOLT_EIO) && holt__kv_commit_nothing(kv) != 0;
  if (is_left && rc == HOLT_EIO) kv->is_in_doubt = true;
  return rc;
}

bool holt_kv_is_in_doubt(const struct holt_kv *kv) {
  return kv->is_in_doubt;
}

/* On a full disk a closing store leaves its log as it is: it might not get the blocks back. */
static int checkpoint(struct holt_kv *kv) {
  if (holt__kv_reserve_can_compact(kv)) return holt__kv_reserve_compact(kv);
  bool empties_log = kv->is_settled && holt_kv_shortage(kv) == 0;
  return holt__kv_checkpoint(kv, empties_log ? SQLITE_CHECKPOINT_TRUNCATE : SQLITE_CHECKPOINT_PASSIVE);
}

static int carry_out(struct holt_kv *kv, const struct holt_kv_job *job) {
  if (job == &kv->checkpoint) return checkpoint(kv);
  int rc = kv->is_wal_inherited ? holt__kv_checkpoint(kv, SQLITE_CHECKPOINT_PASSIVE) : 0;
  if (rc != 0) return rc;
  if (job == &kv->compaction) return kv->dir == NULL ? 0 : holt__kv_vacuum(kv);
  rc = transact(kv, job);
  if (rc == HOLT_ENOSPC) {
    int recycled = holt__kv_reserve_recycle(kv);
    if (recycled == HOLT_EIO) return recycled;
    if (recycled == 0 && job->is_repeatable) rc = transact(kv, job);
  }
  if (rc == HOLT_ENOSPC || holt__kv_reserve_can_compact(kv)) kv->is_checkpoint_due = true;
  return rc;
}

/* On whatever thread. */
static void run(struct holt_kv *kv, struct holt_kv_job *job) {
  pthread_mutex_lock(&kv->lock);
  job->err = kv->failed;
  int rc = job->err.code != 0 ? 0 : holt__kv_wal_enter(kv);
  if (job->err.code == 0 && rc == 0) {
    if (job == &kv->compaction) holt__kv_writeback_count(&kv->steps);
    rc = carry_out(kv, job);
    holt__kv_writeback_count(NULL);
    holt__kv_wal_leave(kv);
  }
  if (rc == HOLT_ENOSPC && job == &kv->compaction)
    holt_err_set(&job->err, rc,
                 "no room to compact the store in '%s': that takes twice the size of what is kept", kv->path);
  else if (rc != 0)
    holt_err_set(&job->err, rc, "cannot %s the store in '%s': %s",
                 job == &kv->compaction ? "compact" : "write to", kv->path,
                 rc == HOLT_ELOCKED ? "another program holds its write lock; end that program's transaction"
                                    : holt_err_text(rc));
  if (rc == HOLT_EIO) kv->failed = job->err;
  pthread_mutex_unlock(&kv->lock);
}

bool holt__kv_lacks_files(const struct holt_kv *kv) {
  if (holt_dir_lacks(kv->dir, HOLT__KV_FILE)) return true;
  return kv->has_wal_here && holt_dir_lacks(kv->dir, HOLT__KV_FILE "-wal");
}

static void work(void *arg) {
  struct holt_kv *kv = arg;
  if (kv->dir == NULL) return;
  run(kv, kv->running);
  if (kv->began_ns < kv->check_due_ns) return;
  kv->check_due_ns = kv->began_ns + HOLT_FILE_CHECK_NS;
  kv->has_lost_files = holt__kv_lacks_files(kv);
}

static void work_done(void *arg);
static void finish(struct holt_kv *kv);

void holt__kv_start_job(struct holt_kv *kv) {
  bool needs_no_reader = kv->is_closing || kv->is_after_checkpoint;
  if (kv->running != NULL) return;
  if (kv->reading != NULL && (needs_no_reader || kv->is_checkpoint_due)) return;
  if (kv->is_closing || kv->is_checkpoint_due) {
    kv->is_settled = kv->is_closing;
    kv->is_checkpoint_due = false;
    kv->running = &kv->checkpoint;
  } else if (!holt_list_is_empty(&kv->jobs)) {
    kv->running = HOLT_CONTAINER(holt_list_shift(&kv->jobs), struct holt_kv_job, node);
  } else {
    return;
  }
  kv->is_after_checkpoint = kv->running == &kv->checkpoint;
  kv->work = (struct holt_work){
      .run = work, .done = work_done, .arg = kv, .path = kv->dir != NULL ? kv->path : NULL};
  kv->began_ns = holt_env_clock_ns(kv->env);
  holt_env_work(kv->env, &kv->work);
}

static void work_done(void *arg) {
  struct holt_kv *kv = arg;
  struct holt_kv_job *job = kv->running;
  end_reading(kv);
  if (kv->is_settled) {
    finish(kv);
    return;
  }
  if (kv->dir == NULL)
    run(kv, job);
  else if (job->write != NULL)
    holt_histogram_add(holt_env_syncs(kv->env), holt_env_clock_ns(kv->env) - kv->began_ns);
  if (kv->has_lost_files) holt_dir_report_deletion(kv->dir);
  if (job == &kv->compaction) kv->is_compacting = false;
  if (job->err.code == HOLT_ENOSPC && holt__kv_reserve_is_used_up(kv)) holt__kv_fail_dumps(kv, HOLT_ENOSPC);
  struct holt_err err = job->err; /* the job's memory may be gone before the callback returns */
  kv->running = NULL;
  kv->jobs_ended++;
  holt__kv_start_job(kv); /* the disk shall not wait for the callback */
  if (job->done != NULL) job->done(job->arg, err.code, &err);
}

void holt_kv_submit(struct holt_kv *kv, struct holt_kv_job *job) {
  HOLT_ASSERT(!kv->is_closing);
  holt_list_init(&job->node);
  holt_list_push(&kv->jobs, &job->node);
  holt__kv_start_job(kv);
}

int holt_kv_run(struct holt_kv *kv, holt_kv_write_cb write, void *arg, struct holt_err *err) {
  struct holt_kv_job job = {.write = write, .arg = arg};
  end_reading(kv);
  run(kv, &job);
  if (kv->running == NULL && kv->is_checkpoint_due) run(kv, &kv->checkpoint);
  if (err != NULL) *err = job.err;
  return job.err.code;
}

int holt_kv_compact(struct holt_kv *kv, holt_kv_done_cb done, void *arg) {
  if (kv->is_compacting) return HOLT_EBUSY;
  kv->is_compacting = true;
  kv->compaction = (struct holt_kv_job){.done = done, .arg = arg};
  atomic_store(&kv->stop, false);
  holt_kv_submit(kv, &kv->compaction);
  return 0;
}

int holt_kv_obstacle(struct holt_kv *kv) {
  if (kv->dir != NULL && kv->is_compacting) return HOLT_EBUSY;
  return holt__kv_has_other_writer(kv) ? HOLT_ELOCKED : 0;
}

bool holt_kv_is_writing(struct holt_kv *kv) {
  if (kv->running == NULL || kv->running == &kv->compaction) return false;
  return !holt__kv_has_other_writer(kv);
}

uint64_t holt_kv_jobs_ended(const struct holt_kv *kv) {
  return kv->jobs_ended;
}

uint64_t holt_kv_compact_steps(const struct holt_kv *kv) {
  return kv->jobs_ended + atomic_load(&kv->steps);
}

void holt_kv_compact_stop(struct holt_kv *kv) {
  atomic_store(&kv->stop, true);
}

/* --- Life ----------------------------------------------------------------------------------------- */

static int open_memory(struct holt_kv *kv, struct holt_err *err) {
  int rc = holt__kv_connect(kv, &kv->writer, NULL);
  if (rc == 0) rc = holt__kv_connect(kv, &kv->reader, NULL);
  return rc == 0 ? 0 : holt_err_code(err, rc);
}

int holt_kv_open(struct holt_env *env, const struct holt_kv_options *options, struct holt_kv **out,
                 struct holt_err *err) {
  struct holt_kv *kv = holt_alloc(sizeof *kv);
  struct holt_err why = {0};
  kv->env = env;
  kv->version = options->version;
  kv->path = holt_strdup(options->path == NULL ? "" : options->path);
  holt_list_init(&kv->jobs);
  holt_list_init(&kv->dumps);
  holt_list_init(&kv->reads);
  holt_post_init(&kv->turn_over, end_reading, kv);
  pthread_mutex_init(&kv->lock, NULL);
  holt__kv_watch_reads();
  int rc = options->path == NULL ? open_memory(kv, &why) : holt__kv_open_folder(kv, options, &why);
  if (rc == 0) {
    kv->has_wal_here = kv->dir != NULL && !holt_dir_lacks(kv->dir, HOLT__KV_FILE "-wal");
    *out = kv;
    return 0;
  }
  if (err != NULL) *err = why;
  holt_kv_drop(kv);
  return rc;
}

const char *holt_kv_path(const struct holt_kv *kv) {
  return kv->path;
}

static void release(struct holt_kv *kv) {
  end_reading(kv);
  holt__kv_disconnect(kv);
  if (kv->dir != NULL) holt_dir_drop(kv->dir);
  holt_kv_forget(kv);
}

static void finish(struct holt_kv *kv) {
  void (*closed)(void *arg) = kv->closed;
  void *arg = kv->closed_arg;
  struct holt_err err;
  for (struct holt_list *node; (node = holt_list_shift(&kv->jobs)) != NULL;) {
    struct holt_kv_job *job = HOLT_CONTAINER(node, struct holt_kv_job, node);
    job->done(job->arg, holt_err_code(&err, HOLT_ECANCELED), &err);
  }
  release(kv);
  if (closed != NULL) closed(arg);
}

void holt_kv_close(struct holt_kv *kv, void (*closed)(void *arg), void *arg) {
  HOLT_ASSERT(!kv->is_closing);
  end_reading(kv);
  holt_kv_compact_stop(kv);
  holt__kv_fail_dumps(kv, HOLT_ECLOSED);
  kv->is_closing = true;
  kv->closed = closed;
  kv->closed_arg = arg;
  holt__kv_start_job(kv);
}

bool holt_kv_drop(struct holt_kv *kv) {
  if (kv->running != NULL || kv->reading != NULL || kv->reads_open > 0) return false;
  release(kv);
  return true;
}

void holt_kv_forget(struct holt_kv *kv) {
  if (kv->vfs != NULL) holt__kv_vfs_cut(kv->vfs);
  holt__kv_fail_dumps(kv, HOLT_ECLOSED);
  holt__kv_cancel_reads(kv);
  holt__kv_disconnect(kv);
  if (kv->vfs != NULL) holt__kv_vfs_free(kv->vfs);
  pthread_mutex_destroy(&kv->lock);
  free(kv->aside);
  free(kv->path);
  free(kv);
}
