/* expiry.c - what happens in a queue when a deadline expires, or a time of day comes. */
#include "objects/collections/model.h"
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/operations/operations.h"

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

static void end_expired(struct holt__run *run, struct holt_object *queue, uint64_t number) {
  struct holt__job job;
  bool is_there = holt__job_load_any(queue, number, &job);
  HOLT_ASSERT(is_there);
  holt__job_expire(run, queue, &job);
  holt__job_close(&job);
}

/* End the first job whose time is over. False: there is none. */
static bool expire(struct holt__run *run, uint64_t wall_ms) {
  uint64_t number;
  struct holt_object *queue = holt__alarm_next(run->c, HOLT__BY_EXPIRY, wall_ms, &number);
  if (queue) end_expired(run, queue, number);
  return queue != NULL;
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

/* --- Pops and peeks ------------------------------------------------------------------------------------ */

struct sweep {
  struct holt__run run;
  uint64_t wall_ms;
  uint32_t count;
  bool has_more;
};

static void sweep_queue(void *arg, struct holt_buf name) {
  struct sweep *sweep = arg;
  char text[256];
  memcpy(text, name.data, name.len);
  text[name.len] = 0;
  struct holt_object *queue = holt_collections_find(sweep->run.c, text);
  if (!queue || queue->kind != HOLT_KIND_QUEUE) return;
  uint64_t number = 0;
  while (holt_queue_has_expiries(queue) && holt__alarm_first_expiry_ms(queue, &number) <= sweep->wall_ms) {
    if (sweep->count == PIECE) {
      sweep->has_more = true;
      return;
    }
    end_expired(&sweep->run, queue, number);
    sweep->count++;
  }
}

bool holt_queues_expire_before(struct holt_collections *c, uint64_t revision, struct holt_buf command,
                               uint32_t *count) {
  if (!holt_command_has_time(command) || holt__queues(c)->expiries.count == 0) return true;
  struct sweep sweep = {.run = {.c = c, .revision = revision}, .wall_ms = holt_command_time_ms(command)};
  holt_command_pops(c->model, command, sweep_queue, &sweep);
  if (c->deferred.count > 0) c->model->check_deferred(&sweep.run);
  *count += sweep.count;
  return !sweep.has_more;
}

static bool has_expired(const struct holt_object *queue, const struct holt_item *ready, uint64_t wall_ms) {
  struct holt__job job;
  if (!holt__job_read_ready(&queue->sides[HOLT__JOBS], ready, &job)) return false;
  return holt__job_can_expire(&job) && job.expires_ms <= wall_ms;
}

uint64_t holt_queue_skip_expired(const struct holt_object *queue, uint64_t wall_ms, uint64_t most,
                                 const struct holt_item **next) {
  struct holt_cursor cursor;
  uint64_t count = 0;
  holt_cursor_seek(&cursor, &queue->tree, holt_buf(NULL, 0));
  while ((*next = holt_cursor_next(&cursor)) != NULL && count < most && has_expired(queue, *next, wall_ms))
    count++;
  return count;
}
