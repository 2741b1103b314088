/* tenant.c - the tenants of a queue: their counts, their limits and their pauses.
 *
 * A tenant with ready jobs is in the rotation (turn.c) while it may begin one. At its limit of workers,
 * at its rate or in a pause it leaves; the end of a lease, its deadline or a resume brings it back. A tenant
 * ends with its last job, or under a rate when that job's slot has passed.
 *
 * All is stored, so a snapshot has the rotation as it is. In sides[HOLT__MORE], where `tenant` is u8 + name:
 *
 *   't' tenant    -> struct tenant, u64 each
 *   'p' tenant    -> when its pause ends u64. It outlasts the tenant's jobs, and a clear
 *   'u'           -> a time u64, and the key from which a review of all tenants goes on then
 *
 * Each of these values begins with a deadline, or 0; its key is the reference of that deadline. */
#include "objects/jobs/index/tenant.h"

enum {
  FAILING = 0,    /* the place in `counts` that no state has */
  AT_ONCE = 64,   /* the most jobs of a tenant that count as available under a rate */
  REVIEWED = 256, /* tenants in the entry that changes the limits; all members must use the same numbers */
  REVIEWED_LATER = 16 /* with each deadline after it */
};

/* Places in a tenant. */
enum {
  DUE_MS,
  HELD_BACK, /* of its ready jobs, those that may not begin */
  TURN,
  RANK,                                  /* its place in the rotation; TURN 0: it is out */
  SLOT_US,                               /* rate.c */
  COUNTS,                                /* of its jobs, by state */
  TOMBSTONES = COUNTS + HOLT_JOB_STATES, /* See tombstone.c. It is stored only if it is not 0. */
  FIELDS
};

struct tenant {
  struct holt_buf name;
  uint64_t fields[FIELDS], stored[FIELDS]; /* all 0: it does not exist */
};

static const struct holt_buf NOTHING;
static const uint8_t REVIEW_KEY[] = {HOLT__ROTATION};

/* --- Items with a deadline ----------------------------------------------------------------------------- */

static struct holt_item *item_of(const struct holt_object *queue, uint8_t first, struct holt_buf name) {
  uint8_t room[HOLT__TENANT_KEY_MAX];
  return holt_tree_get(&queue->sides[HOLT__MORE], holt__tenant_key(room, first, name, NOTHING));
}

static struct holt_buf name_in(struct holt_buf key) {
  return holt_buf(key.data + HOLT__TENANT_KEY_HEAD, key.data[1]);
}

static uint64_t deadline_of(const struct holt_item *item) {
  return item && item->value_len >= 8 ? holt_get_u64(holt_item_value(item).data) : 0;
}

/* Write an item, or remove it if `value` is empty. `before_ms`: the deadline that it had. */
static void store(struct holt__run *run, struct holt_object *queue, struct holt_buf key,
                  struct holt_buf value, uint64_t before_ms) {
  uint64_t due_ms = value.len > 0 ? holt_get_u64(value.data) : 0;
  if (due_ms != before_ms && before_ms != 0) holt__due_remove(run->c, queue, before_ms, key);
  if (due_ms != before_ms && due_ms != 0) holt__due_add(run->c, queue, due_ms, key);
  if (value.len > 0)
    holt__run_side_put(run, queue, HOLT__MORE, key, value);
  else
    holt__run_side_take(run, queue, HOLT__MORE, key);
}

/* --- One tenant ---------------------------------------------------------------------------------------- */

static void load(const struct holt_object *queue, struct holt_buf name, struct tenant *tenant) {
  const struct holt_item *item = item_of(queue, HOLT__TENANT, name);
  *tenant = (struct tenant){.name = name};
  for (size_t i = 0; item && i < FIELDS && 8 * (i + 1) <= item->value_len; i++)
    tenant->fields[i] = tenant->stored[i] = holt_get_u64(holt_item_value(item).data + 8 * i);
}

static void save(struct holt__run *run, struct holt_object *queue, const struct tenant *tenant) {
  uint8_t room[HOLT__TENANT_KEY_MAX], value[8 * FIELDS];
  size_t len = tenant->fields[TOMBSTONES] != 0 ? sizeof value : sizeof value - 8;
  bool exists = false;
  if (memcmp(tenant->fields, tenant->stored, sizeof tenant->fields) == 0) return;
  for (size_t i = 0; i < FIELDS; i++) {
    holt_put_u64(value + 8 * i, tenant->fields[i]);
    exists = exists || tenant->fields[i] != 0;
  }
  store(run, queue, holt__tenant_key(room, HOLT__TENANT, tenant->name, NOTHING),
        holt_buf(value, exists ? len : 0), tenant->stored[DUE_MS]);
  queue->tallies[HOLT__HELD_BACK] += tenant->fields[HELD_BACK] - tenant->stored[HELD_BACK];
}

static bool is_paused(const struct holt_object *queue, struct holt_buf name) {
  return queue->tallies[HOLT__PAUSED_TENANTS] > 0 && item_of(queue, HOLT__TENANT_PAUSE, name);
}

static uint64_t available_of(const uint64_t fields[FIELDS]) {
  return fields[COUNTS + HOLT_JOB_READY] - fields[HELD_BACK];
}

/* Set HELD_BACK, and the deadline: when the rate allows the next job, or when an idle tenant can end. */
static void apply_limits(const struct holt_object *queue, struct tenant *tenant, uint64_t now_ms) {
  uint64_t *fields = tenant->fields, rate = holt__queue_option(queue, HOLT_OPTION_TENANT_RATE);
  uint64_t workers = holt__queue_option(queue, HOLT_OPTION_TENANT_WORKERS);
  uint64_t ready = fields[COUNTS + HOLT_JOB_READY];
  uint64_t leased = fields[COUNTS + HOLT_JOB_LEASED] + fields[TOMBSTONES];
  uint64_t most = is_paused(queue, tenant->name) || (workers != 0 && leased >= workers) ? 0 : ready;
  if (workers != 0 && most > 0 && most > workers - leased) most = workers - leased;
  uint64_t idle_ms = holt__rate_idle_ms(fields[SLOT_US], rate), available = rate == 0 ? most : 0, jobs = 0;
  if (idle_ms <= now_ms) fields[SLOT_US] = idle_ms = 0;
  for (uint64_t slot_us = fields[SLOT_US];
       available < most && available < AT_ONCE && holt__rate_wait_ms(slot_us, rate, now_ms) == 0; available++)
    slot_us = holt__rate_count(slot_us, rate, now_ms);
  for (int state = 1; state < HOLT_JOB_STATES; state++) jobs += fields[COUNTS + state];
  fields[HELD_BACK] = ready - available;
  if (available == 0 && most > 0)
    fields[DUE_MS] = now_ms + holt__rate_wait_ms(fields[SLOT_US], rate, now_ms);
  else
    fields[DUE_MS] = jobs == 0 ? idle_ms : 0;
}

bool holt__tenant_has_room(const struct holt_object *queue, struct holt_buf name, uint64_t now_ms) {
  if (name.len == 0) return true;
  struct tenant tenant;
  load(queue, name, &tenant);
  tenant.fields[COUNTS + HOLT_JOB_READY] = 1;
  apply_limits(queue, &tenant, now_ms);
  return available_of(tenant.fields) > 0;
}

static struct holt__turn turn_in(const uint64_t fields[FIELDS]) {
  return (struct holt__turn){fields[TURN], (uint8_t)fields[RANK]};
}

/* Store a tenant, in or out of the rotation as its limits say. Jobs that they release wake the workers. */
static void settle(struct holt__run *run, struct holt_object *queue, struct tenant *tenant) {
  uint64_t *fields = tenant->fields, *stored = tenant->stored;
  apply_limits(queue, tenant, run->c->now_ms);
  struct holt__turn turn =
      available_of(fields) > 0 ? holt__turn_of(queue, tenant->name) : (struct holt__turn){0};
  fields[TURN] = turn.number;
  fields[RANK] = turn.rank;
  if (fields[TURN] != stored[TURN] || fields[RANK] != stored[RANK]) {
    holt__turn_rotate(run, queue, tenant->name, turn_in(stored), false);
    holt__turn_rotate(run, queue, tenant->name, turn, true);
  }
  if (holt__queue_scheduler(run->c, queue))
    holt__turn_note_front(run, queue, tenant->name, turn_in(stored), turn);
  save(run, queue, tenant);
  if (fields[HELD_BACK] < stored[HELD_BACK] && available_of(fields) > available_of(stored)) {
    holt__flow_stir(run->c, queue);
    holt__run_tell(run, queue, HOLT_CHANGE_INSERT, NULL, NULL);
  }
}

static void review(struct holt__run *run, struct holt_object *queue, struct holt_buf name) {
  struct tenant tenant;
  load(queue, name, &tenant);
  settle(run, queue, &tenant);
}

/* --- Jobs ---------------------------------------------------------------------------------------------- */

static void count(struct tenant *tenant, const struct holt__job *job, int step) {
  tenant->fields[COUNTS + job->state] += (uint64_t)step;
  if (holt__job_is_failing(job)) tenant->fields[COUNTS + FAILING] += (uint64_t)step;
}

void holt__tenant_note(struct holt__run *run, struct holt_object *queue, const struct holt_item *before,
                       const struct holt__job *after) {
  struct holt__job old;
  struct tenant tenant;
  uint8_t key[HOLT__READY_KEY_MAX];
  bool has_old = before && holt__job_read(before, &old);
  HOLT_ASSERT(has_old || after);
  load(queue, has_old ? old.tenant : after->tenant, &tenant);
  if (has_old) count(&tenant, &old, -1);
  if (after) count(&tenant, after, 1);
  bool was_ready = has_old && old.state == HOLT_JOB_READY, is_ready = after && after->state == HOLT_JOB_READY;
  bool is_served = was_ready && after && after->state == HOLT_JOB_LEASED;
  if (was_ready && !is_ready)
    holt__turn_leave(run, queue, tenant.name, holt__job_ready_key(key, &old), is_served);
  if (is_ready && !was_ready) holt__turn_join(run, queue, tenant.name, holt__job_ready_key(key, after));
  uint64_t rate = is_served ? holt__queue_option(queue, HOLT_OPTION_TENANT_RATE) : 0;
  if (rate != 0) tenant.fields[SLOT_US] = holt__rate_count(tenant.fields[SLOT_US], rate, run->c->now_ms);
  settle(run, queue, &tenant);
}

void holt__tenant_count_tombstone(struct holt__run *run, struct holt_object *queue, struct holt_buf name,
                                  int step) {
  struct tenant tenant;
  load(queue, name, &tenant);
  HOLT_ASSERT(step > 0 || tenant.fields[TOMBSTONES] > 0);
  tenant.fields[TOMBSTONES] += (uint64_t)step;
  settle(run, queue, &tenant);
}

void holt__queue_note_free_place(struct holt__run *run, struct holt_object *queue) {
  uint64_t places = holt__queue_free_places(queue);
  if (places == 0 || places > queue->tree.count - queue->tallies[HOLT__HELD_BACK]) return;
  holt__flow_stir(run->c, queue);
  holt__run_tell(run, queue, HOLT_CHANGE_INSERT, NULL, NULL);
}

uint64_t holt__tenant_growth(const struct holt_object *queue, struct holt_buf tenant, uint64_t item_bytes) {
  uint64_t each = item_bytes + HOLT__TENANT_KEY_HEAD + tenant.len + HOLT__READY_KEY_MAX;
  if (tenant.len == 0) return queue && holt__turn_has_rounds(queue) ? each : 0;
  return 6 * each + 8 * TOMBSTONES; /* the tenant, its line and turn, the round, the job and a plain one */
}

/* --- New limits ---------------------------------------------------------------------------------------- */

/* Review `most` tenants from the key `from` on, and leave the rest to a deadline. */
static void review_some(struct holt__run *run, struct holt_object *queue, struct holt_buf from, int most) {
  uint8_t value[8 + HOLT__TENANT_KEY_MAX];
  size_t len = 0;
  for (;; most--) {
    struct holt_cursor cursor;
    holt_cursor_seek(&cursor, &queue->sides[HOLT__MORE], from);
    const struct holt_item *next = holt_cursor_next(&cursor);
    if (!next || next->bytes[0] != HOLT__TENANT) break;
    if (most == 0) {
      holt_put_u64(value, holt__job_after(run, 1));
      len = 8 + from.len;
      break;
    }
    from = holt__tenant_key(value + 8, HOLT__TENANT, name_in(holt_item_key(next)),
                            holt_buf((uint8_t[]){UINT8_MAX}, 1)); /* behind its lines */
    review(run, queue, name_in(from));
  }
  struct holt_buf key = holt_buf(REVIEW_KEY, sizeof REVIEW_KEY);
  const struct holt_item *before = holt_tree_get(&queue->sides[HOLT__MORE], key);
  if (before || len > 0) store(run, queue, key, holt_buf(value, len), deadline_of(before));
}

void holt__tenants_review(struct holt__run *run, struct holt_object *queue) {
  review_some(run, queue, holt_buf((uint8_t[]){HOLT__TENANT, 1}, 2), REVIEWED);
}

/* --- Pauses -------------------------------------------------------------------------------------------- */

/* `until_ms` 0: the pause has no end. */
static void set_pause(struct holt__run *run, struct holt_object *queue, struct holt_buf name, bool is_wanted,
                      uint64_t until_ms) {
  uint8_t room[HOLT__TENANT_KEY_MAX], value[8];
  const struct holt_item *before = item_of(queue, HOLT__TENANT_PAUSE, name);
  queue->tallies[HOLT__PAUSED_TENANTS] += (uint64_t)(is_wanted - (before != NULL));
  holt_put_u64(value, until_ms);
  store(run, queue, holt__tenant_key(room, HOLT__TENANT_PAUSE, name, NOTHING),
        holt_buf(value, is_wanted ? sizeof value : 0), deadline_of(before));
  review(run, queue, name);
}

void holt__op_pause_tenant(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  const struct holt_item *before = item_of(queue, HOLT__TENANT_PAUSE, op->texts[0]);
  uint64_t until_ms = op->numbers[1] > 0 ? holt__job_after(run, op->numbers[1]) : 0;
  bool is_wanted = op->numbers[0] != 0;
  bool is_longer = !before || (deadline_of(before) != 0 && (until_ms == 0 || until_ms > deadline_of(before)));
  bool is_done = is_wanted ? is_longer : before != NULL;
  if (is_done) set_pause(run, queue, op->texts[0], is_wanted, until_ms);
  holt__run_answer(run, is_done, NULL);
}

static void seek_pauses(struct holt_cursor *cursor, const struct holt_tree *side) {
  holt_cursor_seek(cursor, side, holt_buf((uint8_t[]){HOLT__TENANT_PAUSE}, 1));
}

static const struct holt_item *next_pause(struct holt_cursor *cursor) {
  const struct holt_item *item = holt_cursor_next(cursor);
  return item && item->bytes[0] == HOLT__TENANT_PAUSE ? item : NULL;
}

void holt__tenants_keep_pauses(struct holt__run *run, struct holt_object *queue,
                               const struct holt_tree *side) {
  struct holt_cursor cursor;
  seek_pauses(&cursor, side);
  for (const struct holt_item *item; (item = next_pause(&cursor)) != NULL;)
    set_pause(run, queue, name_in(holt_item_key(item)), true, deadline_of(item));
}

/* --- Kind ---------------------------------------------------------------------------------------------- */

bool holt__tenant_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  if (ref.data[0] == HOLT__TENANT) {
    review(run, queue, name_in(ref));
  } else if (ref.data[0] == HOLT__TENANT_PAUSE) {
    set_pause(run, queue, name_in(ref), false, 0);
  } else if (ref.data[0] == HOLT__ROTATION) {
    const struct holt_item *item = holt_tree_get(&queue->sides[HOLT__MORE], ref);
    HOLT_ASSERT(item);
    uint8_t from[HOLT__TENANT_KEY_MAX];
    memcpy(from, holt_item_value(item).data + 8, item->value_len - 8);
    review_some(run, queue, holt_buf(from, item->value_len - 8), REVIEWED_LATER);
  } else {
    return false;
  }
  return true;
}

void holt__tenant_restored(struct holt_collections *c, struct holt_object *queue,
                           const struct holt_item *item) {
  struct holt_buf key = holt_item_key(item);
  bool is_named = key.len > HOLT__TENANT_KEY_HEAD && key.len == (size_t)HOLT__TENANT_KEY_HEAD + key.data[1];
  if (is_named && key.data[0] == HOLT__TENANT) {
    struct tenant tenant;
    load(queue, name_in(key), &tenant);
    queue->tallies[HOLT__HELD_BACK] += tenant.stored[HELD_BACK];
  } else if (is_named && key.data[0] == HOLT__TENANT_PAUSE) {
    queue->tallies[HOLT__PAUSED_TENANTS]++;
  } else if (key.len != sizeof REVIEW_KEY || key.data[0] != HOLT__ROTATION) {
    return;
  }
  holt__due_add(c, queue, deadline_of(item), key);
}

/* --- Reading ------------------------------------------------------------------------------------------- */

uint64_t holt_queue_items_for(const struct holt_collections *c, const struct holt_object *queue,
                              struct holt_buf command) {
  struct holt__command_view view;
  struct holt__op op;
  if (holt_queue_available(queue) == queue->tree.count) return queue->tree.count;
  if (holt__command_view(&view, c->model, command) != 0 || view.condition_count > 0 || view.op_count != 1)
    return queue->tree.count;
  holt__ops_begin(&view);
  holt__op_next(&view, &op);
  return op.op == HOLT_OP_POP ? queue->tree.count : holt_queue_available(queue);
}

static uint64_t left_of(const struct holt_item *pause, uint64_t now_ms) {
  uint64_t until_ms = deadline_of(pause);
  return until_ms == 0 ? 0 : until_ms > now_ms ? until_ms - now_ms : 1;
}

void holt_queue_tenant(const struct holt_object *queue, struct holt_buf name, uint64_t now_ms,
                       struct holt_tenant_summary *out) {
  struct tenant tenant;
  load(queue, name, &tenant);
  *out = (struct holt_tenant_summary){.failing = tenant.stored[COUNTS + FAILING],
                                      .pause_ms = left_of(item_of(queue, HOLT__TENANT_PAUSE, name), now_ms),
                                      .is_paused = is_paused(queue, name)};
  for (int state = 1; state < HOLT_JOB_STATES; state++) out->counts[state] = tenant.stored[COUNTS + state];
}

void holt_queue_paused_tenants(const struct holt_object *queue, uint64_t now_ms, size_t most,
                               void (*each)(void *arg, struct holt_buf tenant, uint64_t left_ms), void *arg) {
  struct holt_cursor cursor;
  seek_pauses(&cursor, &queue->sides[HOLT__MORE]);
  for (const struct holt_item *item; most > 0 && (item = next_pause(&cursor)) != NULL; most--)
    each(arg, name_in(holt_item_key(item)), left_of(item, now_ms));
}
