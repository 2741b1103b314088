/* work.c - the operations of producers and workers: put, reserve, ack, nack, extend, progress. */
#include <string.h>

#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"
#include "objects/jobs/operations/operations.h"

enum { DETAILS_BYTES = 16 };
enum { ANSWER_HEAD_BYTES = 21, LEASED_BYTES_MAX = 768 << 10 }; /* the log keeps an answer of up to 1 MiB */

/* The number u64; then the id, if the queue has given one. */
static void answer_put(struct holt__run *run, const struct holt__job *job) {
  size_t alias_bytes = job->id.data == job->alias ? job->id.len : 0;
  uint8_t *at = holt__run_answer_room(run, true, 8 + alias_bytes);
  holt_put_u64(at, job->number);
  holt_copy_short(at + 8, job->alias, alias_bytes);
}

void holt__op_put(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_job_put put = holt__job_put_read(op);
  struct holt__job job = {.rank = holt__rank_of(put.priority),
                          .key = put.key,
                          .id = put.id,
                          .tenant = put.tenant,
                          .at_ms = put.at_ms,
                          .expires_ms = put.expires_ms,
                          .context = op->context,
                          .body = op->value};
  if (holt__id_is_duplicate(queue, run->c->version, job.id, &job.number)) {
    holt__job_answer(run, false, job.number);
    return;
  }
  holt__id_claim(run, queue, job.id);
  job.number = holt__job_number(run, queue);
  holt__job_draw_nonce(run, &job);
  if (put.delay_ms > 0) job.due_ms = holt__job_after(run, put.delay_ms);
  if (job.id.len > 0)
    holt__id_remember(run, queue, job.id, job.number,
                      put.has_remember ? put.remember_ms : holt__queue_remember_ms(queue));
  holt__flow_put(queue);
  holt__job_admit(run, queue, &job);
  run->added = job.number;
  answer_put(run, &job);
}

static void note_details(struct holt__run *run, const struct holt__job *job) {
  bool has_context = job->context.len > 0;
  size_t len = has_context ? DETAILS_BYTES + 2 + job->context.len : DETAILS_BYTES;
  uint8_t *at = holt_writer_grow(&holt__queues(run->c)->details, len);
  holt_put_u64(at, has_context ? job->nonce | HOLT_DETAILS_HAVE_CONTEXT : job->nonce);
  holt_put_u64(at + 8, holt__job_can_expire(job) ? job->expires_ms : 0);
  if (has_context) holt__job_put_text(at + DETAILS_BYTES, job->context);
  run->leased_bytes += len;
}

void holt_queues_add_details(struct holt_collections *c, struct holt_writer *answer) {
  struct holt_writer *details = &holt__queues(c)->details;
  if (details->len > 0) holt_write_bytes(answer, details->data, details->len);
  details->len = 0;
}

/* The job as bytes for its worker: number, fence u64, attempts u32, rank u8, then texts u16 + bytes: key, id,
 * from, error, traceback; then the body. From version 4 on, HOLT_JOB_FLAGS may stand in place of the rank. A
 * worker of that version gets the tenant as a further text. The idempotency key follows, for a worker that
 * can read it. */
static void answer_job(struct holt__run *run, const struct holt__job *job, const struct holt__op *op,
                       bool is_kept) {
  bool has_tenant = (op->numbers[4] & HOLT_PACE_HAS_STAMP) && job->tenant.len > 0;
  bool has_key = (op->numbers[1] & HOLT_RESERVE_KNOWS_KEYS) && job->idempotency_key.len > 0;
  uint8_t flags = (has_tenant ? HOLT_JOB_HAS_TENANT : 0) | (is_kept ? HOLT_JOB_IS_KEPT : 0);
  struct holt_buf id = job->worker_id.len > 0 ? job->worker_id : job->id;
  struct holt_buf texts[] = {job->key, id, job->from, job->error, job->traceback};
  size_t len = ANSWER_HEAD_BYTES + job->body.len + (has_tenant ? 2 + job->tenant.len : 0);
  for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) len += 2 + texts[i].len;
  if (has_key) {
    flags |= HOLT_JOB_HAS_IDEMPOTENCY_KEY;
    len += 2 + job->idempotency_key.len;
  }
  if ((op->numbers[1] & HOLT_RESERVE_KNOWS_KEYS) && holt__job_has_details(job)) {
    flags |= HOLT_JOB_HAS_DETAILS;
    note_details(run, job);
  }
  uint8_t *at = holt__run_answer_room(run, true, len);
  holt_put_u64(at, job->number);
  holt_put_u64(at + 8, job->fence);
  holt_put_u32(at + 16, job->attempts);
  at[20] = flags ? HOLT_JOB_FLAGS | flags : job->rank;
  at += ANSWER_HEAD_BYTES;
  for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) at = holt__job_put_text(at, texts[i]);
  if (has_tenant) at = holt__job_put_text(at, job->tenant);
  if (has_key) at = holt__job_put_text(at, job->idempotency_key);
  run->leased_bytes += len;
  if (job->body.len > 0) memcpy(at, job->body.data, job->body.len);
}

/* A worker that reserves several jobs in one command cannot know whose turn it is, and so their size. */
static bool fits_answer(const struct holt__run *run, const struct holt_item *ready) {
  return run->leased_bytes == 0 || run->leased_bytes + ready->value_len <= LEASED_BYTES_MAX ||
         run->c->version < 4;
}

/* The ready item that a reserve gets; or NULL, and then the reserve has its answer. */
static struct holt_item *choose(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  if (run->prefix.op == HOLT_OP_PICK) return holt__letter_take_picked(run, queue, op->numbers[4]);
  const struct holt__queue_policy *policy = holt__queue_policy(queue);
  const struct holt__scheduler *scheduler = holt__queue_scheduler(run->c, queue);
  bool has_throttle = policy && !scheduler;
  if (has_throttle && !policy->throttle(run, queue)) {
    holt__job_answer(run, false, 1); /* The worker asks again after a millisecond. */
    return NULL;
  }
  struct holt_item *first = scheduler ? scheduler->next(run->c, queue) : holt__turn_next(queue);
  if (first && !fits_answer(run, first)) first = NULL;
  if (holt__queue_free_places(queue) == 0) first = NULL;
  return holt__queue_admits(run, queue, op->numbers[4], first != NULL) ? first : NULL;
}

static void reserve_one(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_item *first = choose(run, queue, op);
  if (!first) return;
  struct holt__job job;
  holt__job_load_ready(queue, first, &job);
  holt__flow_taken(run->c, queue, &job, HOLT_USE_JOBS);
  holt__policy_observe(run, queue, &job, HOLT__JOB_LEASING);
  job.attempts++;
  job.has_first_lease = run->c->version >= 7 && job.expires_ms != 0 && job.fence == 0;
  job.fence = holt__fence_next(run);
  job.due_ms = holt__job_after(run, op->numbers[0]);
  job.attempts_max = (uint32_t)op->numbers[1];
  job.backoff_min_ms = op->numbers[2];
  job.backoff_max_ms = op->numbers[3];
  job.holder = op->numbers[5];
  job.dead = op->texts[0];
  if (job.terms.len > 0) holt__terms_apply(&job);
  holt__history_begin(run, &job);
  bool is_kept = job.reply.len > 0 || holt__result_is_kept(queue);
  answer_job(run, &job, op, is_kept);
  holt__job_move(run, queue, &job, HOLT__MOVE_RESERVE);
  holt__job_close(&job);
}

void holt__op_reserve(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t more =
      run->c->version >= 5 ? (op->numbers[1] & ~HOLT_RESERVE_KNOWS_KEYS) >> HOLT_RESERVE_MORE_SHIFT : 0;
  reserve_one(run, queue, op);
  bool has_leased = run->was_done;
  for (; more > 0 && run->was_done && run->extra_results + 1 < HOLT_RESERVE_COUNT_MAX; more--) {
    run->extra_results++;
    reserve_one(run, queue, op);
  }
  run->was_done = has_leased;
}

/* Load the job that the operation names, if its lease is still valid, and answer. A worker that has lost its
 * job shows by any operation but an extend that it has stopped. */
static bool take_lease(struct holt__run *run, struct holt_object *queue, const struct holt__op *op,
                       struct holt__job *job) {
  bool is_leased = holt__job_load_leased(queue, op->numbers[0], op->numbers[1], job);
  holt__run_answer(run, is_leased, NULL);
  if (is_leased) return true;
  holt__job_close(job);
  if (op->op != HOLT_OP_EXTEND) holt__tombstone_release(run, queue, op->numbers[0], op->numbers[1]);
  return false;
}

void holt__job_come_again(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                          bool was_tried, uint64_t delay_ms) {
  holt__job_disarm(run->c, queue, job);
  holt__flow_ran(run->c, queue, job);
  holt__history_end(run, job, was_tried);
  if (was_tried) holt__index_failure(run->c, queue, job, run->revision);
  if (was_tried && job->attempts == 1) holt__growth_note_first_failure(run->c);
  bool was_last = was_tried && job->attempts_max > 0 && job->attempts >= job->attempts_max;
  if (was_last && holt__letter_send(run, queue, job)) return;
  /* holt__job_after is never 0, which would be a delay in the first millisecond of a cluster. */
  bool is_due = delay_ms == 0 && job->at_ms == 0 && run->c->version >= 6;
  job->due_ms = is_due ? run->c->now_ms : holt__job_after(run, delay_ms);
  job->holder = 0;
  if (run->c->version < 3) job->fence = 0; /* else it stays the newest fence of this job: fence.c */
  holt__job_move(run, queue, job, was_tried ? HOLT__MOVE_FAIL : HOLT__MOVE_GIVE_BACK);
  holt__queue_note_free_place(run, queue);
}

void holt__op_ack(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  if (!take_lease(run, queue, op, &job)) return;
  job.is_as_stored = true;
  if (job.fence > run->c->version_3_at) /* no lease follows this one, so the fence names the job */
    holt__grants_add(&run->c->fences.jobs, (struct holt__grant){job.fence, job.fence});
  holt__flow_ran(run->c, queue, &job);
  holt__job_end(run, queue, &job,
                (struct holt__end){.how = HOLT__END_ACK, .value = op->value, .error = op->texts[0]});
  holt__job_close(&job);
}

static uint64_t backoff_ms(const struct holt__job *job) {
  uint64_t max_ms = job->backoff_max_ms < HOLT__FAR_MS ? job->backoff_max_ms : HOLT__FAR_MS;
  uint64_t delay_ms = job->backoff_min_ms;
  for (uint32_t i = 1; i < job->attempts && delay_ms > 0 && delay_ms < max_ms; i++) delay_ms *= 2;
  return delay_ms < max_ms ? delay_ms : max_ms;
}

void holt__op_nack(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  if (!take_lease(run, queue, op, &job)) return;
  uint64_t delay_ms = op->numbers[3] & HOLT_NACK_BACKOFF ? backoff_ms(&job) : op->numbers[2];
  bool was_tried = !(op->numbers[3] & HOLT_NACK_UNTRIED);
  if (!was_tried) {
    job.attempts--;
  } else {
    job.error = op->texts[0];
    job.traceback = op->texts[1];
    holt__growth_trim_failure(run->c, &job);
  }
  if ((op->numbers[3] & HOLT_NACK_EXPIRED) && job.expires_ms != 0)
    holt__job_expire(run, queue, &job);
  else
    holt__job_come_again(run, queue, &job, was_tried, delay_ms);
  holt__job_close(&job);
}

void holt__op_snooze_at(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  if (!take_lease(run, queue, op, &job)) return;
  job.attempts--;
  job.at_ms = op->numbers[2];
  job.has_limit = op->op == HOLT_OP_SNOOZE_WITHIN && job.at_ms != 0;
  holt__job_come_again(run, queue, &job, false, job.has_limit ? op->numbers[3] : 0);
  holt__job_close(&job);
}

/* If an object of another kind has the name of the dead letter queue, the job is tried again. */
void holt__op_fail(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  if (!take_lease(run, queue, op, &job)) return;
  job.error = op->texts[0];
  job.traceback = op->texts[1];
  holt__growth_trim_failure(run->c, &job);
  job.attempts_max = job.attempts;
  if (job.dead.len == 0) job.dead = op->texts[2];
  if (op->op == HOLT_OP_PARK) holt__park_begin(run, queue, &job);
  holt__job_come_again(run, queue, &job, true, backoff_ms(&job));
  holt__job_close(&job);
}

void holt__op_extend(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  if (!take_lease(run, queue, op, &job)) return;
  job.due_ms = holt__job_after(run, op->numbers[2]);
  holt__job_move(run, queue, &job, HOLT__MOVE_EXTEND);
  holt__job_close(&job);
}

void holt__op_progress(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_held = holt__job_load_leased(queue, op->numbers[0], op->numbers[1], &job);
  job.attempts = 1;
  job.error.len = job.traceback.len = 0;
  if (is_held) holt__job_store(run, queue, &job);
  holt__job_close(&job);
  holt__run_answer(run, is_held, NULL);
}
