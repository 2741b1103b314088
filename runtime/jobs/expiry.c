/* expiry.c - what happens in a queue when a deadline expires, or a time of day comes. */
#include "collections/model.h"
#include "jobs/tenant.h"

enum { PIECE = 1024 }; /* jobs that one entry ends or makes ready. All members must use the same number */

static void job_due(struct holt__run *run, struct holt_object *queue, uint64_t number) {
  struct holt__job job;
  bool is_there = holt__job_load(queue, number, &job);
  HOLT_ASSERT(is_there);
  job.armed_ms = 0; /* The machine has removed the deadline. */
  if (job.state == HOLT_JOB_LEASED) {
    job.error = holt_buf_text("its lease ended before it was done");
    job.traceback = holt_buf(NULL, 0);
    holt__job_come_again(run, queue, &job, true, 0);
  } else {
    bool was_leased = job.attempts > 0 || job.fence != 0;
    holt__job_move(run, queue, &job, was_leased ? HOLT__MOVE_WAKE_AGAIN : HOLT__MOVE_WAKE);
  }
  holt__job_close(&job);
}

static void scheduler_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  const struct holt__scheduler *scheduler = holt__queue_scheduler(run->c, queue);
  HOLT_ASSERT(scheduler);
  scheduler->due(run, queue, ref);
}

void holt__queue_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  if (holt__tenant_due(run, queue, ref)) return;
  switch (ref.data[0]) {
  case HOLT__REF_RESULT:
    holt__result_forget(run, queue, holt__position_of(ref.data + ref.len - 8));
    break;
  case HOLT__REF_PAUSE:
    holt__queue_pause(run, queue, false, 0);
    break;
  case HOLT__REF_TOMBSTONE:
    holt__tombstone_end(run, queue, ref);
    break;
  case HOLT__REF_ID:
    holt__id_due(run, queue, holt_buf(ref.data + 1, ref.len - 1));
    break;
  case HOLT__DUE_JOB:
    job_due(run, queue, holt__position_of(ref.data + 1));
    break;
  default:
    scheduler_due(run, queue, ref);
  }
}

/* Wake the first job whose time has come. False: there is none. */
static bool ring(struct holt__run *run, uint8_t order, uint64_t now_ms) {
  uint64_t number;
  struct holt_object *queue = holt__alarm_next(run->c, order, now_ms, &number);
  if (!queue) return false;
  struct holt__job job;
  bool is_there = holt__job_load(queue, number, &job);
  HOLT_ASSERT(is_there);
  bool was_snoozed = job.fence != 0;
  job.at_ms = 0;
  if (was_snoozed) job.due_ms = run->c->now_ms; /* Its time in the queue counts from here: see flow.c. */
  holt__job_move(run, queue, &job, was_snoozed ? HOLT__MOVE_WAKE_AGAIN : HOLT__MOVE_WAKE);
  holt__job_close(&job);
  return true;
}

/* End the first job whose time is over. False: there is none. */
static bool expire(struct holt__run *run, uint64_t wall_ms) {
  uint64_t number;
  struct holt_object *queue = holt__alarm_next(run->c, HOLT__BY_EXPIRY, wall_ms, &number);
  if (!queue) return false;
  struct holt__job job;
  bool is_there = holt__job_load_any(queue, number, &job);
  HOLT_ASSERT(is_there);
  holt__job_expire(run, queue, &job);
  holt__job_close(&job);
  return true;
}

uint32_t holt_collections_ring(struct holt_collections *c, uint64_t revision, uint64_t wall_ms) {
  struct holt__run run = {.c = c, .revision = revision};
  uint32_t count = 0;
  while (count < PIECE && expire(&run, wall_ms)) count++;
  while (count < PIECE && ring(&run, HOLT__BY_TIME, wall_ms)) count++;
  while (count < PIECE && ring(&run, HOLT__BY_LIMIT, c->now_ms)) count++;
  if (c->deferred.count > 0) c->model->check_deferred(&run); /* No snapshot has these checks. */
  return count;
}
