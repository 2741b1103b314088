/* admission.c - in the queue of a workflow, finishing goes before beginning. From version 5 on.
 *
 * A run grows with each step, and frees its memory only at its end. If all runs of a backlog began, none
 * would have room to end. So:
 *
 * - A run that has begun goes to the front of its tenant's line.
 * - After a failed attempt it does so only near the quota. Else failing runs could occupy every worker.
 * - A new run needs a permit. The number of permits shrinks with the room that is left.
 * - A permit is free when its run ends, or after some seconds, so runs that wait for days block nothing.
 * - While runs need permits, a child counts as begun, since its parent needs it in order to end.
 * - The second half of the reserve is for begun runs. There a queue has one permit, and only while it has
 *   hardly any begun runs whose end could make room.
 * - Begun runs that sleep can all grow later. So in the reserve a begun run needs a finishing permit, which
 *   it keeps through short sleeps. While none is free, only their holders are leased.
 * - A finishing permit expires, so a run that never ends cannot starve the others.
 * - Near the quota the leases are limited too, or those under way could use up the reserve.
 * - A leased run may overdraw the reserve, up to the ceiling. The more is overdrawn, the longer a holder
 * keeps its finishing permit through waits of any kind: see `patience_ms`.
 * - The youngest holder lets one of its children in the same queue take a further permit.
 *
 * Why a backlog drains: a holder either ends and frees its memory, or loses its permit and leaves its growth
 * behind. Such growth raises the patience, to a year at half of the way to the ceiling. So the patience comes
 * to exceed the time that a run takes. From then on each holder ends, and has the other half to do so.
 *
 * In sides[HOLT__MORE]:
 *
 *   'a'                      -> the number of permits that are taken u64
 *   'a' number, big-endian   -> when the permit of this job is free u64
 *   'F', 'F' number          -> the same for finishing permits
 *   'W' number               -> 1 u64: this holder of a finishing permit is ready
 *   'G' number               -> an hour after this holder got its permit u64
 *   'C' inverted number      -> the number of this holder's first child in this queue u64, or NO_CHILD
 *   'O'                      -> the smallest size of the state that a holder has met in this overdraft u64
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "objects/runs/admission.h"

#include "base/bounds.h"
#include "objects/jobs/index/tenant.h"
#include "objects/runs/supply.h"

enum {
  LIMITED_PERCENT = 25, /* Below this share of the quota no run needs a permit. */
  NEAR_PERCENT = 80,
  PERMIT_MS = 1000,
  NEAR_PERMIT_MS = 10000,
  FINISHING_MS = 3600 * 1000,
  RUN_BYTES = 64 << 10,    /* The room for one permit: the largest result of a step. */
  HALF_RESERVE_SHARE = 16, /* Half of the reserve is this part of the quota. */
  FEW = 4,
  COUNTED_MAX = 32, /* The supply counts so many begun runs. */
  PERMIT_KEY_BYTES = 9,
  DOUBLINGS_MAX = 25, /* So many doublings of a second give a year. */
  /* The first bytes of keys. The key of a permit is also the reference of its deadline. */
  PERMIT = 'a',
  FINISHING = 'F',
  WOKEN = 'W',
  GRANTED = 'G',
  CHILDREN = 'C',
  OVERDRAFT = 'O',
};

#define UNLIMITED UINT64_MAX
#define NO_CHILD  UINT64_MAX

static bool is_above(const struct holt_collections *c, uint64_t percent) {
  return c->quota.max_bytes != 0 && c->bytes > c->quota.max_bytes / 100 * percent;
}

/* An overdraft moves the reserve of other workers. It must not admit more runs, so this mark stays. */
static uint64_t reserve_middle(const struct holt_collections *c) {
  return c->quota.max_bytes + c->quota.max_bytes / HALF_RESERVE_SHARE;
}

static bool is_overdrawn(const struct holt_collections *c) {
  return c->quota.max_bytes != 0 && c->bytes > reserve_middle(c) + c->quota.max_bytes / HALF_RESERVE_SHARE;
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

static struct holt_buf permit_key(uint8_t out[PERMIT_KEY_BYTES], uint8_t kind, uint64_t number) {
  out[0] = kind;
  holt__position_key(out + 1, number);
  return holt_buf(out, PERMIT_KEY_BYTES);
}

bool holt__admission_is_finishing(const struct holt_object *queue, uint64_t number) {
  uint8_t room[PERMIT_KEY_BYTES];
  return load(queue, permit_key(room, FINISHING, number)) != 0;
}

bool holt__admission_has_finishing(const struct holt_object *queue) {
  return load(queue, holt_buf(&(uint8_t){FINISHING}, 1)) != 0;
}

static void count_taken(struct holt__run *run, struct holt_object *queue, uint8_t kind, int step) {
  struct holt_buf key = holt_buf(&kind, 1);
  store(run, queue, key, load(queue, key) + (uint64_t)step);
}

static uint64_t all_permits(const struct holt_collections *c, const struct holt_object *queue) {
  if (!is_above(c, LIMITED_PERCENT)) return UNLIMITED;
  uint64_t limit = reserve_middle(c);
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
  uint64_t taken = load(queue, holt_buf(&(uint8_t){PERMIT}, 1));
  return permits > taken ? permits - taken : 0;
}

/* How many runs that have no finishing permit may be leased now. */
static uint64_t free_leases(const struct holt_collections *c, const struct holt_object *queue) {
  if (!is_above(c, NEAR_PERCENT)) return UNLIMITED;
  uint64_t middle = reserve_middle(c);
  uint64_t fitting = holt_sub_or_zero(middle + c->quota.max_bytes / HALF_RESERVE_SHARE, c->bytes) / RUN_BYTES;
  uint64_t leases = holt_sub_or_zero(FEW + fitting, queue->tallies[HOLT_JOB_LEASED]);
  if (!holt__quota_is_exceeded(c)) return leases;
  uint64_t taken = load(queue, holt_buf(&(uint8_t){FINISHING}, 1));
  uint64_t permits = holt_sub_or_zero(fitting + (c->bytes > middle ? 1 : 2), taken);
  return permits < leases ? permits : leases;
}

static void take(struct holt__run *run, struct holt_object *queue, uint8_t kind, uint64_t number,
                 uint64_t for_ms) {
  uint8_t room[PERMIT_KEY_BYTES];
  struct holt_buf key = permit_key(room, kind, number);
  if (load(queue, key) != 0) return;
  uint64_t until_ms = holt__job_after(run, for_ms);
  store(run, queue, key, until_ms);
  holt__due_add(run->c, queue, until_ms, key);
  count_taken(run, queue, kind, 1);
  if (kind != FINISHING) return;
  store(run, queue, permit_key(room, GRANTED, number), until_ms);
  store(run, queue, permit_key(room, CHILDREN, ~number), NO_CHILD);
}

/* Only growth counts as overdraft. A state may also be large because its quota was lowered. */
static void note_overdraft(struct holt__run *run, struct holt_object *queue) {
  struct holt_buf key = holt_buf(&(uint8_t){OVERDRAFT}, 1);
  uint64_t base = load(queue, key);
  if (!is_overdrawn(run->c) || queue->sides[HOLT__JOBS].count == 0) {
    if (base != 0) store(run, queue, key, 0);
  } else if (base == 0 || run->c->bytes < base) {
    store(run, queue, key, run->c->bytes);
  }
}

/* How long a holder keeps its finishing permit, whatever it waits for. */
static uint64_t patience_ms(const struct holt_collections *c, const struct holt_object *queue) {
  uint64_t base = load(queue, holt_buf(&(uint8_t){OVERDRAFT}, 1));
  uint64_t doubling_bytes = holt_sub_or_zero(holt__quota_ceiling(c), base) / 2 / DOUBLINGS_MAX;
  if (base == 0 || doubling_bytes == 0) return 0;
  uint64_t doublings = holt_sub_or_zero(c->bytes, base) / doubling_bytes;
  if (doublings > DOUBLINGS_MAX) doublings = DOUBLINGS_MAX;
  return ((UINT64_C(1) << doublings) - 1) * 1000;
}

/* A ready job is about to be leased. It takes a permit if it needs one. */
static void leasing(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (has_begun(job) || is_overdrawn(run->c)) {
    if (holt__quota_is_exceeded(run->c)) take(run, queue, FINISHING, job->number, FINISHING_MS);
  } else if (all_permits(run->c, queue) != UNLIMITED) {
    take(run, queue, PERMIT, job->number, is_above(run->c, NEAR_PERCENT) ? NEAR_PERMIT_MS : PERMIT_MS);
  }
}

static void note_woken(struct holt__run *run, struct holt_object *queue, uint64_t number, bool is_woken) {
  uint8_t room[PERMIT_KEY_BYTES];
  struct holt_buf key = permit_key(room, WOKEN, number);
  if (load(queue, key) != is_woken) store(run, queue, key, is_woken);
}

static void wake_workers(struct holt__run *run, struct holt_object *queue) {
  if (holt_queue_available(queue) == 0) return;
  holt__flow_stir(run->c, queue);
  holt__run_tell(run, queue, HOLT_CHANGE_INSERT, NULL, NULL);
}

/* Free the permit of a job, if it has one. */
static void release(struct holt__run *run, struct holt_object *queue, uint8_t kind, uint64_t number) {
  uint8_t room[PERMIT_KEY_BYTES];
  struct holt_buf key = permit_key(room, kind, number);
  uint64_t until_ms = load(queue, key);
  if (until_ms == 0) return;
  holt__due_remove(run->c, queue, until_ms, key);
  store(run, queue, key, 0);
  count_taken(run, queue, kind, -1);
  if (kind == FINISHING) {
    note_woken(run, queue, number, false);
    store(run, queue, permit_key(room, GRANTED, number), 0);
    store(run, queue, permit_key(room, CHILDREN, ~number), 0);
  }
  wake_workers(run, queue);
}

static void left(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  release(run, queue, PERMIT, job->number);
  release(run, queue, FINISHING, job->number);
  note_overdraft(run, queue);
  if (job->state == HOLT_JOB_LEASED && is_above(run->c, NEAR_PERCENT)) wake_workers(run, queue);
}

/* Whether a run will go on by itself before its finishing permit expires. One that has failed may not. */
static bool goes_on(const struct holt__job *job, uint64_t until_ms) {
  if (job->state == HOLT_JOB_LEASED) return true;
  if (job->attempts > 0) return false;
  if (job->state == HOLT_JOB_READY) return true;
  bool has_end = job->at_ms == 0 || job->has_limit;
  return has_end && job->due_ms < until_ms;
}

static void note_child(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (run->leased != queue) return;
  if (has_begun(job) || job->number + 1 != queue->tail) return;
  uint8_t room[PERMIT_KEY_BYTES];
  struct holt_buf key = permit_key(room, CHILDREN, ~run->leased_item);
  if (load(queue, key) == NO_CHILD) store(run, queue, key, job->number);
}

/* When the finishing permit of a job in this state expires. */
static uint64_t permit_end_ms(const struct holt_collections *c, const struct holt_object *queue,
                              const struct holt__job *job) {
  uint8_t room[PERMIT_KEY_BYTES];
  uint64_t usual_ms = load(queue, permit_key(room, GRANTED, job->number));
  uint64_t patient_ms = holt_sub_or_zero(usual_ms, FINISHING_MS) + patience_ms(c, queue);
  return usual_ms > patient_ms && goes_on(job, usual_ms) ? usual_ms : patient_ms;
}

static void moved(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  uint8_t room[PERMIT_KEY_BYTES];
  if (job->state == HOLT_JOB_DELAYED && is_above(run->c, NEAR_PERCENT)) wake_workers(run, queue);
  note_child(run, queue, job);
  struct holt_buf key = permit_key(room, FINISHING, job->number);
  uint64_t until_ms = load(queue, key);
  if (until_ms == 0) return;
  note_overdraft(run, queue);
  uint64_t end_ms = permit_end_ms(run->c, queue, job);
  if (end_ms <= run->c->now_ms) {
    release(run, queue, FINISHING, job->number);
    return;
  }
  note_woken(run, queue, job->number, job->state == HOLT_JOB_READY);
  if (end_ms == until_ms) return;
  holt__due_remove(run->c, queue, until_ms, key);
  store(run, queue, key, end_ms);
  holt__due_add(run->c, queue, end_ms, key);
}

static void observe(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                    enum holt__job_event event) {
  switch (event) {
  case HOLT__JOB_LEASING:
    leasing(run, queue, job);
    break;
  case HOLT__JOB_MOVED:
    moved(run, queue, job);
    break;
  case HOLT__JOB_LEFT:
    left(run, queue, job);
    break;
  }
}

static void due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  HOLT_ASSERT(ref.data[0] == PERMIT || ref.data[0] == FINISHING);
  release(run, queue, ref.data[0], holt__position_of(ref.data + 1));
}

static void restored(struct holt_collections *c, struct holt_object *queue, const struct holt_item *item) {
  if (item->key_len != PERMIT_KEY_BYTES || item->value_len != 8) return;
  if (item->bytes[0] != PERMIT && item->bytes[0] != FINISHING) return;
  holt__due_add(c, queue, holt_get_u64(holt_item_value(item).data), holt_item_key(item));
}

/* --- The next run -------------------------------------------------------------------------------------- */

static bool goes_first(const struct holt__run *run, const struct holt__job *job) {
  if (job->attempts > 0) return is_above(run->c, NEAR_PERCENT);
  bool was_ready = job->record && job->since_ms != 0; /* This also tells a waiting run that was imported. */
  if (was_ready || has_begun(job)) return true;
  bool is_child = run->leased && !job->record;
  return is_child && is_above(run->c, LIMITED_PERCENT);
}

/* A begun run that became ready before version 5, or after a failure, may not be at the front. */
static bool is_begun_item(const struct holt_object *queue, const struct holt_item *ready) {
  struct holt__job job;
  return holt__job_read_ready(&queue->sides[HOLT__JOBS], ready, &job) && has_begun(&job);
}

/* NULL: the job is not ready, or its tenant may not work. */
static struct holt_item *ready_item(const struct holt_collections *c, const struct holt_object *queue,
                                    uint64_t number) {
  struct holt__job job;
  if (!holt__job_load(queue, number, &job)) return NULL;
  uint8_t room[HOLT__READY_KEY_MAX];
  struct holt_item *ready = holt_tree_get(&queue->tree, holt__job_ready_key(room, &job));
  if (!holt__tenant_has_room(queue, job.tenant, c->now_ms)) ready = NULL;
  holt__job_close(&job);
  return ready;
}

/* A ready child of the youngest holder. With its lease it becomes the youngest holder, so its siblings wait.
 */
static struct holt_item *next_child(const struct holt_collections *c, const struct holt_object *queue) {
  const struct holt_item *item = holt__seek(&queue->sides[HOLT__MORE], holt_buf(&(uint8_t){CHILDREN}, 1), 1);
  if (!item || item->value_len != 8) return NULL;
  uint8_t first[8];
  struct holt_cursor cursor;
  holt__position_key(first, holt_get_u64(holt_item_value(item).data));
  holt_cursor_seek(&cursor, &queue->sides[HOLT__JOBS], holt_buf(first, sizeof first));
  for (int i = 0; i < COUNTED_MAX && (item = holt_cursor_next(&cursor)) != NULL; i++) {
    struct holt_item *ready = ready_item(c, queue, holt__position_of(item->bytes));
    if (ready) return ready;
  }
  return NULL;
}

/* The ready item of the oldest holder of a finishing permit, or else of a holder's child; NULL: none. */
static struct holt_item *next_woken(const struct holt_collections *c, const struct holt_object *queue) {
  struct holt_cursor cursor;
  const struct holt_item *item;
  holt_cursor_seek(&cursor, &queue->sides[HOLT__MORE], holt_buf(&(uint8_t){WOKEN}, 1));
  while ((item = holt_cursor_next(&cursor)) != NULL && item->bytes[0] == WOKEN) {
    if (item->key_len != PERMIT_KEY_BYTES) continue;
    struct holt_item *ready = ready_item(c, queue, holt__position_of(item->bytes + 1));
    if (ready) return ready;
  }
  return is_overdrawn(c) ? next_child(c, queue) : NULL;
}

static struct holt_item *next_run(const struct holt_collections *c, const struct holt_object *queue) {
  struct holt_item *woken = is_above(c, NEAR_PERCENT) ? next_woken(c, queue) : NULL;
  if (woken || free_leases(c, queue) == 0) return woken;
  struct holt_item *next = holt__turn_next(queue);
  if (!next || free_permits(c, queue) > 0) return next;
  return is_begun_item(queue, next) ? next : holt__turn_next_front(queue);
}

const struct holt__scheduler holt__admission_scheduler = {
    .goes_first = goes_first,
    .next = next_run,
    .observe = observe,
    .due = due,
    .restored = restored,
    .parked_error = "waits for code that fits: ", /* As in lua/holt/workflow/deploy/fit.lua. */
};

/* --- The supply ----------------------------------------------------------------------------------------- */

static bool has_runs(const struct holt_collections *c, const struct holt_object *object) {
  return object->kind == HOLT_KIND_QUEUE && holt__queue_scheduler(c, object) == &holt__admission_scheduler;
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
  return has_runs(c, queue) && free_permits(c, queue) == 0;
}

bool holt_queue_holds_begun_runs(const struct holt_collections *c, const struct holt_object *queue) {
  return has_runs(c, queue) && free_leases(c, queue) == 0;
}

uint64_t holt_queue_fan_out_max(const struct holt_collections *c, const struct holt_object *queue) {
  if (!has_runs(c, queue) || !is_above(c, LIMITED_PERCENT)) return 0;
  uint64_t limit = reserve_middle(c);
  return c->bytes < limit ? 1 + (limit - c->bytes) / RUN_BYTES : 1;
}

uint64_t holt_queue_supply(const struct holt_collections *c, const struct holt_object *queue) {
  uint64_t available = holt_queue_available(queue);
  if (!has_runs(c, queue)) return available;
  uint64_t leases = free_leases(c, queue);
  if (leases == 0) return next_woken(c, queue) ? 1 : 0;
  if (leases < available) available = leases;
  uint64_t permits = free_permits(c, queue);
  if (permits >= available) return available;
  if (!next_run(c, queue)) return 0;
  uint64_t supply = permits + count_front(queue);
  if (supply == 0) return 1;
  return supply < available ? supply : available;
}
