/* letter.c - dead letters: a job moves to another queue after its last attempt, and back by a retry.
 *
 * A letter is an ordinary job of that queue, with a number there, but is not ordered by its key. It names its
 * original queue in `from`. From version 5 on it also carries the job's number, and has an id even if the job
 * had none: then its `worker_id` equals its `id`. */
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"
#include "objects/jobs/operations/operations.h"

void holt_collections_on_dead(struct holt_collections *c, holt_dead_cb cb, void *arg) {
  holt__queues(c)->on_dead = cb;
  holt__queues(c)->dead_arg = arg;
}

void holt_collections_on_retry(struct holt_collections *c, holt_retry_cb cb, void *arg) {
  holt__queues(c)->on_retry = cb;
  holt__queues(c)->retry_arg = arg;
}

/* The letter of a job with terms waits so long for the decision of its owner. */
static const uint64_t HELD_MS = UINT64_C(10) * 365 * 86400 * 1000;

/* The letter borrows `digits`. */
static void note_origin(struct holt__job *letter, const struct holt__job *job,
                        uint8_t digits[HOLT__DIGITS_BYTES]) {
  letter->origin = job->number + 1;
  if (job->id.len == 0) letter->id = letter->worker_id = holt__job_worker_id(job, digits);
}

/* A dead letter queue that was destroyed begins anew, with the codec of `queue`. */
bool holt__letter_send(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  struct holt_object *letters =
      holt__other_queue(run, queue->name, job->dead, run->c->version >= 3 ? &queue->options : NULL);
  if (!letters) return false;
  uint64_t before_bytes = run->c->bytes;
  uint8_t digits[HOLT__DIGITS_BYTES];
  struct holt__job letter = *job;
  if (job->from.len == 0) {
    letter.from = holt_buf_text(queue->name);
    if (run->c->version >= 5) note_origin(&letter, job, digits);
  }
  letter.record = NULL;
  letter.state = 0;
  letter.dead = letter.reply = letter.terms = holt_buf(NULL, 0);
  letter.due_ms = letter.armed_ms = letter.fence = letter.holder = letter.since_ms = letter.position = 0;
  if (job->terms.len > 0) letter.due_ms = holt__job_after(run, HELD_MS);
  letter.number = holt__job_number(run, letters);
  holt__job_admit(run, letters, &letter);
  holt__index_error(letters, &letter, run->revision);
  struct holt_job_info told = {
      .number = job->number, .attempts = job->attempts, .id = job->id, .error = job->error};
  /* Thousands of jobs can be parked at once, so their workers log that, and only once a minute. */
  const struct holt__queues *queues = holt__queues(run->c);
  if (queues->on_dead && !holt__park_is_intended(run, queue, job))
    queues->on_dead(queues->dead_arg, queue->name, letters->name, &told);
  holt__job_end(run, queue, job, (struct holt__end){.how = HOLT__END_FAIL, .error = job->error});
  if (job->from.len == 0) holt__growth_note_letter(run->c, before_bytes);
  return true;
}

/* Move a ready letter back, if it is from the queue `from`, or `from` is empty. Returns the number of its
 * job there; HOLT_JOB_NONE: it stays. */
static uint64_t send_back(struct holt__run *run, struct holt_object *queue, struct holt__job *letter,
                          struct holt_buf from) {
  if (from.len > 0 && !holt_buf_is_equal(from, letter->from)) return HOLT_JOB_NONE;
  struct holt_object *origin = holt__other_queue(run, queue->name, letter->from, NULL);
  if (!origin) return HOLT_JOB_NONE;
  struct holt__job job = {.number = letter->origin - 1,
                          .rank = letter->rank,
                          .nonce = letter->nonce,
                          .expires_ms = letter->expires_ms,
                          .key = letter->key,
                          .id = letter->id,
                          .worker_id = letter->worker_id,
                          .idempotency_key = letter->idempotency_key,
                          .tenant = letter->tenant,
                          .error = letter->error,
                          .traceback = letter->traceback,
                          .history = letter->history,
                          .context = letter->context,
                          .body = letter->body};
  if (holt_buf_is_equal(job.id, job.worker_id)) job.id.len = 0;
  const struct holt__queues *queues = holt__queues(run->c);
  if (queues->on_retry && job.expires_ms != 0)
    queues->on_retry(queues->retry_arg, origin->name, letter->id, job.expires_ms);
  holt__job_readmit(run, origin, &job, true);
  holt__job_end(run, queue, letter, (struct holt__end){.how = HOLT__END_RETRY});
  return job.number;
}

/* The ready item that a retry looks at after `after`, or with NULL first. */
static struct holt_item *next_ready(const struct holt_object *queue, struct holt_buf from,
                                    const struct holt_item *after) {
  if (from.len > 0) return holt__index_next_letter(queue, from, after);
  struct holt_cursor cursor;
  if (after)
    holt__job_seek_after(&cursor, &queue->tree, after);
  else
    holt_cursor_seek(&cursor, &queue->tree, holt_buf(NULL, 0));
  return holt_cursor_next(&cursor);
}

void holt__op_retry(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t count = 0, most = op->numbers[0] < HOLT_JOB_RETRIES_MAX ? op->numbers[0] : HOLT_JOB_RETRIES_MAX;
  struct holt_item *item = next_ready(queue, op->texts[0], NULL);
  while (item && count < most) {
    struct holt__job letter;
    holt__job_load_ready(queue, item, &letter);
    if (send_back(run, queue, &letter, op->texts[0]) != HOLT_JOB_NONE) count++;
    item = next_ready(queue, op->texts[0], item);
    holt__job_close(&letter);
  }
  holt__job_answer(run, count > 0, count);
}

void holt__op_retry_one(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job letter;
  bool is_ready = holt__job_load_any(queue, op->numbers[0], &letter) && letter.state == HOLT_JOB_READY;
  bool is_done = is_ready && send_back(run, queue, &letter, op->texts[0]) != HOLT_JOB_NONE;
  holt__job_close(&letter);
  holt__run_answer(run, is_done, NULL);
}

/* The queue that has the picked letter, or NULL. Close the letter either way. */
static struct holt_object *load_picked(struct holt__run *run, const struct holt_object *queue,
                                       struct holt__job *letter) {
  HOLT_ASSERT(run->prefix.op == HOLT_OP_PICK);
  *letter = (struct holt__job){0};
  struct holt_object *letters = holt__other_queue(run, queue->name, run->prefix.texts[0], NULL);
  if (!letters || !holt__job_load_any(letters, run->prefix.numbers[0], letter)) return NULL;
  if (letter->state != HOLT_JOB_READY) return NULL;
  return holt_buf_is_equal(letter->from, holt_buf_text(queue->name)) ? letters : NULL;
}

void holt__op_pick(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job letter;
  run->prefix = *op;
  holt__run_answer(run, load_picked(run, queue, &letter) != NULL, NULL);
  holt__job_close(&letter);
}

struct holt_item *holt__letter_take_picked(struct holt__run *run, struct holt_object *queue, uint64_t pace) {
  struct holt__job letter, job;
  struct holt_item *ready = NULL;
  struct holt_object *letters = load_picked(run, queue, &letter);
  bool may_begin = letters && holt__tenant_has_room(queue, letter.tenant, run->c->now_ms);
  if (holt__queue_free_places(queue) == 0) may_begin = false;
  if (holt__queue_admits(run, queue, pace, may_begin) && letters) {
    uint64_t number = send_back(run, letters, &letter, letter.from);
    if (holt__job_load_any(queue, number, &job)) ready = job.ready;
    holt__job_close(&job);
    if (!ready) holt__job_answer(run, false, 0); /* It waits for its key. */
  }
  holt__job_close(&letter);
  return ready;
}
