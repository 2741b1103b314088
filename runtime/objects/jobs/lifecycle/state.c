/* state.c - the states of a job, and the table of moves between them.
 *
 *   admit ──> WAITING ──unblock──> DELAYED ──wake, promote──> READY ──reserve──> LEASED ──extend─┐
 *             for its key             ^                         ^                 │  ^───────────┘
 *                                     └─────────────────────────┴─give back, fail─┘
 *
 * A job skips the states that do not apply to it. end.c has the ways out of a queue. A policy can
 * delay a ready job.
 *
 * Ready jobs of one priority are in the order of their numbers. From version 4 on, a job that comes again
 * after a failed attempt or a delay is requeued: it goes behind all jobs that are there. Otherwise a few jobs
 * that keep failing would occupy every worker. A scheduler (policy.h) can give another order. */
#include "objects/jobs/lifecycle/lifecycle.h"

static const struct move {
  uint8_t from, to; /* Sets of states. The job's key and times choose among several. */
  bool requeues;
} MOVES[] = {
    [HOLT__MOVE_ADMIT] = {.from = HOLT__NEW, .to = HOLT__WAITING | HOLT__DELAYED | HOLT__READY},
    [HOLT__MOVE_UNBLOCK] = {.from = HOLT__WAITING, .to = HOLT__DELAYED | HOLT__READY},
    [HOLT__MOVE_WAKE] = {.from = HOLT__DELAYED, .to = HOLT__DELAYED | HOLT__READY},
    [HOLT__MOVE_WAKE_AGAIN] = {.from = HOLT__DELAYED, .to = HOLT__READY, .requeues = true},
    [HOLT__MOVE_PROMOTE] = {.from = HOLT__WAITING | HOLT__DELAYED, .to = HOLT__WAITING | HOLT__READY},
    [HOLT__MOVE_DEFER] = {.from = HOLT__READY, .to = HOLT__DELAYED},
    [HOLT__MOVE_RESERVE] = {.from = HOLT__READY, .to = HOLT__LEASED},
    [HOLT__MOVE_EXTEND] = {.from = HOLT__LEASED, .to = HOLT__LEASED},
    [HOLT__MOVE_GIVE_BACK] = {.from = HOLT__LEASED, .to = HOLT__DELAYED | HOLT__READY},
    [HOLT__MOVE_FAIL] = {.from = HOLT__LEASED, .to = HOLT__DELAYED | HOLT__READY, .requeues = true},
};

const char *holt__job_fault(const struct holt_object *queue, const struct holt__job *job) {
  if (job->number >= queue->tail) return "a job has a number that was never given";
  if (job->position >= queue->tail) return "a job has a position that was never given";
  if (job->state != HOLT_JOB_READY && job->requeued_at != 0) return "a requeued job is not ready";
  if (job->state != HOLT_JOB_LEASED && job->holder != 0) return "a job has a holder without a lease";
  if (job->armed_ms != holt__job_deadline_ms(job)) return "a job has the deadline of another state";
  switch (job->state) {
  case HOLT_JOB_WAITING:
    return holt__job_is_ordered(job) ? NULL : "a waiting job has no key";
  case HOLT_JOB_DELAYED:
    return job->due_ms != 0 || job->at_ms != 0 ? NULL : "a delay has no end";
  case HOLT_JOB_READY:
    return job->at_ms == 0 ? NULL : "a ready job waits for a time of day";
  case HOLT_JOB_LEASED:
    return job->due_ms != 0 ? NULL : "a lease has no end";
  default:
    return "a job has no state";
  }
}

/* --- Deadlines ------------------------------------------------------------------------------------------ */

static struct holt_buf job_ref(uint64_t number, uint8_t out[9]) {
  out[0] = HOLT__DUE_JOB;
  holt__position_key(out + 1, number);
  return holt_buf(out, 9);
}

void holt__job_arm(struct holt_collections *c, struct holt_object *queue, struct holt__job *job) {
  uint8_t ref[9];
  job->armed_ms = holt__job_deadline_ms(job);
  if (job->armed_ms != 0) holt__due_add(c, queue, job->armed_ms, job_ref(job->number, ref));
}

void holt__job_disarm(struct holt_collections *c, struct holt_object *queue, struct holt__job *job) {
  uint8_t ref[9];
  if (job->armed_ms != 0) holt__due_remove(c, queue, job->armed_ms, job_ref(job->number, ref));
  job->armed_ms = 0;
}

/* --- Moves ---------------------------------------------------------------------------------------------- */

static uint8_t next_state(const struct holt__run *run, const struct holt_object *queue,
                          const struct holt__job *job, const struct move *move) {
  if (move->to == HOLT__LEASED) return HOLT_JOB_LEASED;
  if (holt__job_is_ordered(job) && holt__key_owner(queue, job->key) != job->number) return HOLT_JOB_WAITING;
  return holt__job_has_delay(job, run->c->now_ms) ? HOLT_JOB_DELAYED : HOLT_JOB_READY;
}

/* A plain job is only an item of the queue's tree while it is ready. */
static bool needs_record(const struct holt__job *job) {
  if (job->attempts > 0 || job->requeued_at != 0 || job->expires_ms != 0) return true;
  size_t text_bytes = job->key.len + job->id.len + job->error.len + job->from.len + job->tenant.len +
                      job->history.len + job->reply.len + job->context.len;
  return text_bytes > 0 || holt__job_has_identity(job);
}

static void make_ready(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                       bool requeues) {
  const struct holt__scheduler *scheduler = holt__queue_scheduler(run->c, queue);
  if (scheduler && scheduler->goes_first(run, job)) {
    job->behind = HOLT__FRONT;
    job->requeued_at = run->revision;
  } else if (requeues && run->c->version >= 4) {
    job->behind = queue->tail - 1;
    job->requeued_at = run->revision;
  } else if (job->position != 0) {
    job->behind = job->position;
    job->requeued_at = 1; /* It precedes the jobs that were requeued behind this position. */
  }
  if (job->since_ms == 0 && run->c->version >= 3) {
    job->since_ms = run->c->now_ms + HOLT__FAR_MS;
    holt__index_age(queue, job->since_ms, 1);
  }
  if (needs_record(job))
    holt__job_store(run, queue, job);
  else
    holt__job_erase(run, queue, job);
  holt__job_offer(run, queue, job);
}

bool holt__job_can_move(const struct holt__job *job, enum holt__move name) {
  return holt__job_is_in(job, MOVES[name].from);
}

void holt__job_move(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                    enum holt__move name) {
  const struct move *move = &MOVES[name];
  HOLT_ASSERT(holt__job_is_in(job, move->from));
  bool was_ready = job->state == HOLT_JOB_READY;
  holt__job_disarm(run->c, queue, job);
  job->state = next_state(run, queue, job, move);
  job->requeued_at = 0;
  HOLT_ASSERT(holt__job_is_in(job, move->to));
  if (job->state != HOLT_JOB_LEASED && holt_queue_available(queue) == 0) holt__flow_stir(run->c, queue);
  if (was_ready) holt__job_withdraw(run, queue, job);
  if (job->state == HOLT_JOB_READY) {
    make_ready(run, queue, job, move->requeues);
  } else {
    holt__job_store(run, queue, job);
    holt__job_arm(run->c, queue, job);
  }
  holt__policy_observe(run, queue, job, HOLT__JOB_MOVED);
  HOLT_ASSERT(holt__job_fault(queue, job) == NULL);
}

void holt__job_admit(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  if (run->c->batches) holt__tombstones_adopt(run, queue);
  holt__job_name(run, queue, job);
  if (holt__job_is_ordered(job)) holt__key_join(run, queue, job);
  holt__index_age(queue, job->since_ms, 1);
  holt__job_move(run, queue, job, HOLT__MOVE_ADMIT);
}

void holt__job_unblock_next(struct holt__run *run, struct holt_object *queue, struct holt_buf key) {
  struct holt__job next;
  if (holt__job_load(queue, holt__key_owner(queue, key), &next) &&
      holt__job_can_move(&next, HOLT__MOVE_UNBLOCK))
    holt__job_move(run, queue, &next, HOLT__MOVE_UNBLOCK);
  holt__job_close(&next);
}
