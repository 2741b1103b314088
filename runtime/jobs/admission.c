/* admission.c - in the queue of a workflow, finishing goes before beginning. From version 5 on.
 *
 * A run grows with each step, and frees its memory only at its end. If all runs of a backlog began, none
 * would have room to end. So:
 *
 * - A run that has begun goes to the front of its tenant's line, and is never held back.
 * - After a failed attempt it does so only near the quota. Else failing runs could occupy every worker.
 * - A new run needs a permit. The number of permits shrinks with the room that is left.
 * - A permit is free when its run ends, or after some seconds, so runs that wait for days block nothing.
 * - While runs need permits, a child counts as begun, since its parent needs it in order to end.
 * - The second half of the reserve is for begun runs. There a queue has one permit, and only while it has
 *   hardly any begun runs whose end could make room.
 *
 * In sides[HOLT__MORE]:
 *
 *   'a'                      -> the number of permits that are taken u64
 *   'a' number, big-endian   -> when the permit of this job is free u64
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "jobs/admission.h"

#include "jobs/supply.h"
#include "jobs/tenant.h"

enum {
  LIMITED_PERCENT = 25, /* Below this share of the quota no run needs a permit. */
  NEAR_PERCENT = 80,
  PERMIT_MS = 1000,
  NEAR_PERMIT_MS = 10000,
  RUN_BYTES = 64 << 10, /* The room for one permit: the largest result of a step. */
  FEW = 4,
  COUNTED_MAX = 32, /* The supply counts so many begun runs. */
  PERMIT_KEY_BYTES = 9,
};

#define UNLIMITED UINT64_MAX

static const uint8_t TAKEN_KEY[] = {HOLT__REF_PERMIT};

static bool is_above(const struct holt_collections *c, uint64_t percent) {
  return c->quota.max_bytes != 0 && c->bytes > c->quota.max_bytes / 100 * percent;
}

/* A retry brings no fence, but the history or the error. */
static bool has_begun(const struct holt__job *job) {
  if (job->fence != 0 || job->attempts > 0) return true;
  return job->history.len > 0 || job->error.len > 0;
}

/* --- Permits ------------------------------------------------------------------------------------------- */

static uint64_t load(const struct holt_object *queue, struct holt_buf key) {
  const struct holt_item *item = holt_tree_get(&queue->sides[HOLT__MORE], key);
  return item ? holt_get_u64(holt_item_value(item).data) : 0;
}

static void store(struct holt__run *run, struct holt_object *queue, struct holt_buf key, uint64_t number) {
  uint8_t value[8];
  holt_put_u64(value, number);
  if (number != 0)
    holt__run_side_put(run, queue, HOLT__MORE, key, holt_buf(value, sizeof value));
  else
    holt__run_side_take(run, queue, HOLT__MORE, key);
}

static struct holt_buf permit_key(uint8_t out[PERMIT_KEY_BYTES], uint64_t number) {
  out[0] = HOLT__REF_PERMIT;
  holt__position_key(out + 1, number);
  return holt_buf(out, PERMIT_KEY_BYTES);
}

static void count_taken(struct holt__run *run, struct holt_object *queue, int step) {
  struct holt_buf key = holt_buf(TAKEN_KEY, sizeof TAKEN_KEY);
  store(run, queue, key, load(queue, key) + (uint64_t)step);
}

static uint64_t all_permits(const struct holt_collections *c, const struct holt_object *queue) {
  if (!is_above(c, LIMITED_PERCENT)) return UNLIMITED;
  uint64_t limit = holt__quota_half_reserve(c);
  if (c->bytes > limit) {
    uint64_t under_way = queue->tallies[HOLT_JOB_LEASED] + queue->tallies[HOLT_JOB_DELAYED];
    return under_way < FEW ? 1 : 0;
  }
  uint64_t permits = FEW + (limit - c->bytes) / RUN_BYTES;
  return queue->sides[HOLT__JOBS].count <= permits ? UNLIMITED : permits;
}

static uint64_t free_permits(const struct holt_collections *c, const struct holt_object *queue) {
  uint64_t permits = all_permits(c, queue);
  if (permits == UNLIMITED) return UNLIMITED;
  uint64_t taken = load(queue, holt_buf(TAKEN_KEY, sizeof TAKEN_KEY));
  return permits > taken ? permits - taken : 0;
}

void holt__admission_take(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (has_begun(job) || all_permits(run->c, queue) == UNLIMITED) return;
  uint8_t room[PERMIT_KEY_BYTES];
  struct holt_buf key = permit_key(room, job->number);
  if (load(queue, key) != 0) return;
  uint64_t until_ms = holt__job_after(run, is_above(run->c, NEAR_PERCENT) ? NEAR_PERMIT_MS : PERMIT_MS);
  store(run, queue, key, until_ms);
  holt__due_add(run->c, queue, until_ms, key);
  count_taken(run, queue, 1);
}

void holt__admission_release(struct holt__run *run, struct holt_object *queue, uint64_t number) {
  uint8_t room[PERMIT_KEY_BYTES];
  struct holt_buf key = permit_key(room, number);
  uint64_t until_ms = load(queue, key);
  if (until_ms == 0) return;
  holt__due_remove(run->c, queue, until_ms, key);
  store(run, queue, key, 0);
  count_taken(run, queue, -1);
  if (holt_queue_available(queue) == 0) return;
  holt__flow_stir(run->c, queue);
  holt__run_tell(run, queue, HOLT_CHANGE_INSERT, NULL, NULL); /* This wakes the workers. */
}

void holt__admission_restored(struct holt_collections *c, struct holt_object *queue,
                              const struct holt_item *item) {
  if (item->key_len != PERMIT_KEY_BYTES || item->value_len != 8) return;
  if (item->bytes[0] != HOLT__REF_PERMIT) return;
  holt__due_add(c, queue, holt_get_u64(holt_item_value(item).data), holt_item_key(item));
}

/* --- The next run -------------------------------------------------------------------------------------- */

bool holt__admission_goes_first(const struct holt__run *run, const struct holt__job *job) {
  if (job->attempts > 0) return is_above(run->c, NEAR_PERCENT);
  bool was_ready = job->record && job->since_ms != 0; /* This also tells a waiting run that was imported. */
  if (was_ready || has_begun(job)) return true;
  bool is_child = run->is_of_workflow && !job->record;
  return is_child && is_above(run->c, LIMITED_PERCENT);
}

/* A begun run that became ready before version 5, or after a failure, may not be at the front. */
static bool is_begun_item(const struct holt_object *queue, const struct holt_item *ready) {
  struct holt__job job;
  return holt__job_read_ready(&queue->sides[HOLT__JOBS], ready, &job) && has_begun(&job);
}

struct holt_item *holt__admission_next(const struct holt_collections *c, const struct holt_object *queue) {
  struct holt_item *next = holt__turn_next(queue);
  if (!next || free_permits(c, queue) > 0) return next;
  return is_begun_item(queue, next) ? next : holt__turn_next_front(queue);
}

/* A lower bound of the jobs that workers can take without a permit. */
static uint64_t count_front(const struct holt_object *queue) {
  struct holt_cursor cursor;
  uint64_t count = 0;
  if (queue->tallies[HOLT__HELD_BACK] > 0) return 0;
  holt_cursor_seek(&cursor, &queue->tree, holt_buf(NULL, 0));
  for (; count < COUNTED_MAX; count++) {
    const struct holt_item *ready = holt_cursor_next(&cursor);
    if (!ready || holt__job_item_place(ready) != HOLT__FRONT) break;
  }
  return count;
}

bool holt_queue_holds_new_runs(const struct holt_collections *c, const struct holt_object *queue) {
  return holt__queue_has_runs(c, queue) && free_permits(c, queue) == 0;
}

uint64_t holt_queue_fan_out_max(const struct holt_collections *c, const struct holt_object *queue) {
  if (!holt__queue_has_runs(c, queue) || !is_above(c, LIMITED_PERCENT)) return 0;
  uint64_t limit = holt__quota_half_reserve(c);
  return c->bytes < limit ? 1 + (limit - c->bytes) / RUN_BYTES : 1;
}

uint64_t holt_queue_supply(const struct holt_collections *c, const struct holt_object *queue) {
  uint64_t available = holt_queue_available(queue);
  if (!holt__queue_has_runs(c, queue)) return available;
  uint64_t permits = free_permits(c, queue);
  if (permits >= available) return available;
  if (!holt__admission_next(c, queue)) return 0;
  uint64_t supply = permits + count_front(queue);
  if (supply == 0) return 1;
  return supply < available ? supply : available;
}
