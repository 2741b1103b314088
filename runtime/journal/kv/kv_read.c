/* kv_read.c - reads that run off the loop, one at a time, on a connection of their own.
 *
 * - A read runs beside the job that writes, and sees one snapshot of the store.
 * - SQLite starts its log over only if no reader is inside it ("Avoiding Excessively Large WAL Files"). So a
 *   checkpoint, and the job after it, begin between two reads. Reads never wait for a job.
 * - Memory and a simulated disk have nothing to wait for: the loop does one read in each turn.
 * - The store closes: the read in flight ends first, and the others are canceled. */
#include "base/assert.h"
#include "journal/kv/kv_impl.h"

static void start_read(struct holt_kv *kv);

static void run_in_worker(void *arg) {
  struct holt_kv *kv = arg;
  struct holt_kv_read *read = kv->reading;
  read->status = holt__kv_begin(&kv->scanner);
  if (read->status == 0) {
    read->status = read->run(read->arg, &kv->scanner);
    holt__kv_end(&kv->scanner, 0);
  }
  sqlite3_db_release_memory(kv->scanner.db); /* The next read sees the file, and damage to it. */
  kv->has_read_run = true;
}

static void end_read(void *arg) {
  struct holt_kv *kv = arg;
  struct holt_kv_read *read = kv->reading;
  kv->reading = NULL;
  holt__kv_start_job(kv);
  start_read(kv);
  read->done(read->arg, read->status);
}

static void run_on_loop(void *arg) {
  struct holt_kv *kv = arg;
  struct holt_kv_read *read = kv->reading;
  struct holt_kv_txn *txn;
  read->status = holt_kv_begin(kv, &txn);
  if (read->status == 0) {
    read->status = read->run(read->arg, txn);
    holt_kv_end(txn);
  }
  end_read(kv);
}

static void start_read(struct holt_kv *kv) {
  if (kv->reading != NULL || kv->is_closing || holt_list_is_empty(&kv->reads)) return;
  kv->reading = HOLT_CONTAINER(holt_list_shift(&kv->reads), struct holt_kv_read, node);
  kv->read_began_ms = holt_env_now_ms(kv->env);
  if (holt__kv_has_real_disk(kv)) {
    kv->has_read_run = false;
    kv->read_work = (struct holt_work){.run = run_in_worker, .done = end_read, .arg = kv, .path = kv->path};
    holt_env_work(kv->env, &kv->read_work);
  } else {
    holt_post_init(&kv->read_turn, run_on_loop, kv);
    holt_env_post(kv->env, &kv->read_turn);
  }
}

void holt_kv_read(struct holt_kv *kv, struct holt_kv_read *read) {
  HOLT_ASSERT(!kv->is_closing);
  holt_list_init(&read->node);
  holt_list_push(&kv->reads, &read->node);
  start_read(kv);
}

bool holt_kv_read_cancel(struct holt_kv_read *read) {
  if (holt_list_is_empty(&read->node)) return false;
  holt_list_remove(&read->node);
  return true;
}

bool holt_kv_reads_can_hang(const struct holt_kv *kv) {
  return holt__kv_has_real_disk(kv);
}

bool holt_kv_is_reading(const struct holt_kv *kv) {
  return kv->reading != NULL && holt__kv_has_real_disk(kv);
}

uint64_t holt_kv_read_wait_ms(const struct holt_kv *kv) {
  if (!holt_kv_is_reading(kv) || kv->has_read_run) return 0;
  return holt_env_now_ms(kv->env) - kv->read_began_ms;
}

void holt__kv_cancel_reads(struct holt_kv *kv) {
  if (kv->reading != NULL) holt_list_push(&kv->reads, &kv->reading->node);
  kv->reading = NULL;
  for (struct holt_list *node; (node = holt_list_shift(&kv->reads)) != NULL;) {
    struct holt_kv_read *read = HOLT_CONTAINER(node, struct holt_kv_read, node);
    read->done(read->arg, HOLT_ECANCELED);
  }
}
