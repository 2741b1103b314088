/* import.c - jobs that come back into a queue: the operations of an import, and the way in for a retry.
 *
 * Such a job goes behind those that are there. From version 5 on it keeps its number all the same: a fresh
 * number then serves as its position in the queue and among the jobs of its key. */
#include "objects/jobs/format/unique_key.h"
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"
#include "objects/jobs/operations/operations.h"

/* Another job can have the number after a destroy or an import. */
static bool is_free(const struct holt_object *queue, uint64_t number) {
  if (number >= queue->tail) return number != HOLT_JOB_NONE;
  struct holt_job_result result;
  if (!holt_queue_result(queue, holt_buf(NULL, 0), number, 0, &result)) return true;
  return result.state == HOLT_JOB_FAILED;
}

static bool would_overtake(const struct holt_object *queue, const struct holt__job *job) {
  if (holt__job_is_ordered(job) && holt__key_has_job_after(queue, job)) return true;
  return holt__job_has_ready_after(queue, job);
}

static void keep_number(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                        bool is_retry) {
  holt__job_skip_to(run, queue, job->number + 1);
  holt__result_forget(run, queue, job->number);
  if (is_retry && holt__park_has_key(queue, job)) return; /* Its number puts it first in its key. */
  if (is_retry || would_overtake(queue, job)) {
    job->position = holt__job_number(run, queue);
  } else if (queue->head > 0) { /* The number was counted as gone. */
    queue->head--;
    holt__run_changed(run, queue);
  }
}

/* The id names the job as long as it exists, and keeps the time it has. From version 4 on, another job that
 * has the id keeps it. */
static void reclaim_id(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  if (job->id.len == 0 || job->from.len > 0) return;
  struct holt__id known;
  bool is_taken = holt__id_load(queue, job->id, &known) && holt__id_has_job(queue, job->id, known);
  if (is_taken && run->c->version >= 4) {
    job->id.len = 0;
    return;
  }
  known.number = job->number;
  holt__id_store(run, queue, job->id, known);
}

void holt__job_readmit(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                       bool is_retry) {
  if (is_retry || holt__job_was_reserved(job)) holt__job_pin_worker_id(run, job);
  bool is_new = !is_retry && job->number == HOLT_JOB_NONE && job->worker_id.len == 0;
  if (is_free(queue, job->number))
    keep_number(run, queue, job, is_retry);
  else
    job->number = holt__job_number(run, queue);
  if (is_new && job->nonce == 0) holt__job_draw_nonce(run, job);
  reclaim_id(run, queue, job);
  holt__job_admit(run, queue, job);
}

/* --- Operations ----------------------------------------------------------------------------------------- */

enum { NUMBER, COUNT, ORIGIN, DELAY_MS, NONCE, EXPIRES_MS }; /* The numbers of HOLT_OP_DESCRIBE. */

void holt__op_identify(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  run->prefix = *op;
  run->prefix.op = HOLT_OP_IDENTIFY; /* That is a HOLT_OP_DESCRIBE whose last numbers are 0. */
  if (op->numbers[COUNT] == 0)
    holt__finalizer_reschedule(run, queue, 0);
  else
    holt__purge_postpone(run, queue, op->numbers[DELAY_MS]);
  holt__run_answer(run, true, NULL);
}

bool holt__import_identify(struct holt__run *run, const struct holt__op *op, struct holt__job *job) {
  struct holt__op *identity = &run->prefix;
  if (identity->op != HOLT_OP_IDENTIFY) return false;
  if (identity->object != op->object || identity->numbers[COUNT] == 0) return false;
  job->number = identity->numbers[NUMBER]++;
  job->origin = identity->numbers[ORIGIN] + 1;
  job->worker_id = identity->texts[0];
  job->idempotency_key = identity->texts[1];
  job->nonce = identity->numbers[NONCE];
  job->expires_ms = identity->numbers[EXPIRES_MS];
  if (job->number != HOLT_JOB_NONE) job->has_past = run->c->version >= 7 && job->expires_ms != 0;
  if (job->nonce != 0) identity->numbers[NONCE] = (job->nonce + 1) & HOLT_NONCE_MAX;
  identity->numbers[COUNT]--;
  identity->numbers[ORIGIN] = HOLT_JOB_NONE; /* These four belong to the first job. */
  identity->numbers[EXPIRES_MS] = 0;
  identity->texts[0].len = identity->texts[1].len = 0;
  return true;
}

void holt__op_put_back(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_job_put put = holt__job_put_read(op);
  struct holt__job job = {.number = HOLT_JOB_NONE,
                          .rank = holt__rank_of(put.priority),
                          .attempts = (uint32_t)put.attempts,
                          .due_ms = put.delay_ms > 0 ? holt__job_after(run, put.delay_ms) : 0,
                          .at_ms = put.at_ms,
                          .key = put.key,
                          .id = put.id,
                          .error = put.error,
                          .traceback = put.traceback,
                          .from = put.from,
                          .tenant = put.tenant,
                          .context = op->context,
                          .body = op->value};
  if (put.age_ms > 0 && put.age_ms < HOLT__FAR_MS) job.since_ms = run->c->now_ms + HOLT__FAR_MS - put.age_ms;
  if (!holt__import_identify(run, op, &job)) holt__job_skip_to(run, queue, put.number);
  holt__job_readmit(run, queue, &job, false);
  if (job.origin != 0) holt__park_import(run, queue, &job);
  run->added = job.number;
  /* A retried letter has no attempts, and its error may be older than the queue's last. */
  if (job.error.len > 0) holt__index_error(queue, &job, job.attempts > 0 ? run->revision : 0);
  holt__job_answer(run, true, job.number);
}

/* Load the job that the previous operation has added. Close it either way. */
static bool load_added(const struct holt__run *run, const struct holt_object *queue, struct holt__job *job) {
  uint64_t number = run->c->version >= 5 ? run->added : queue->tail - 1;
  return holt__job_load_any(queue, number, job) && run->was_done;
}

void holt__op_recall(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_done = load_added(run, queue, &job) && job.state != HOLT_JOB_LEASED;
  if (is_done) {
    struct holt_job_attempt attempt = {.ago_ms = op->numbers[0],
                                       .duration_ms = op->numbers[1],
                                       .node = op->texts[0],
                                       .worker = op->texts[1],
                                       .error = op->texts[2]};
    holt__history_add(&job, &attempt, run->c->now_ms);
    holt__job_store(run, queue, &job);
  }
  holt__job_close(&job);
  holt__run_answer(run, is_done, NULL);
}

/* It also follows an ordinary put. */
void holt__op_reply_to(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_done = load_added(run, queue, &job);
  if (is_done) {
    struct holt_writer terms = {0};
    if (op->op == HOLT_OP_OWN) {
      holt__terms_write(&terms, op);
      job.idempotency_key = op->texts[2];
    }
    job.reply = op->texts[0];
    job.terms = holt_buf(terms.data, terms.len);
    holt__job_store(run, queue, &job);
    if (run->prefix.op == HOLT_OP_IDENTIFY) holt__purge_revoke(run, queue, &job);
    holt_writer_free(&terms);
  }
  holt__job_close(&job);
  holt__run_answer(run, is_done, NULL);
}

/* An id whose job is in the queue goes on naming that job. */
void holt__op_remember(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_buf id = op->texts[0];
  struct holt__id known;
  bool has_job = holt__id_load(queue, id, &known) && holt__id_has_job(queue, id, known);
  bool is_done = id.len > 0 && op->numbers[1] > 0;
  if (!is_done && !has_job && run->was_done && run->c->version >= 4) holt__id_forget(run, queue, id);
  if (is_done) {
    holt__id_forget(run, queue, id);
    holt__id_remember(run, queue, id, has_job ? known.number : op->numbers[0], op->numbers[1]);
  }
  holt__run_answer(run, is_done, NULL);
}

void holt__op_skip_to(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  holt__job_skip_to(run, queue, op->numbers[0]);
  holt__run_answer(run, true, NULL);
}
