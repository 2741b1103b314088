/* apply.c - one command: its objects, its conditions, bounds and the quota, and then its operations. */
#include <string.h>

#include "objects/collections/catalog.h"
#include "objects/collections/estimate.h"
#include "objects/collections/leases.h"
#include "objects/collections/model.h"
#include "objects/collections/range_read.h"

/* --- Conditions ---------------------------------------------------------------------------------------- */

static bool is_leased(struct holt__run *run, const struct holt_object *object,
                      const struct holt__condition *condition) {
  if (!object) return false;
  const struct holt__kind *kind = object->type;
  return kind->is_leased && kind->is_leased(run, object, condition->key, condition->revision);
}

static bool is_dead(struct holt__run *run, const struct holt_object *object,
                    const struct holt__condition *condition) {
  if (!object) return false;
  const struct holt__kind *kind = object->type;
  return kind->is_dead && kind->is_dead(run->c, object, condition->key, condition->revision);
}

static bool knows_job(struct holt__run *run, const struct holt_object *object, struct holt_buf id) {
  if (!object || !object->type->has_job) return false;
  return object->type->has_job(run->c, object, id);
}

static bool holds(struct holt__run *run, const struct holt__condition *condition) {
  const struct holt_object *object = run->objects[condition->object];
  if (condition->type == HOLT_IF_UNCHANGED) return (object ? object->revision : 0) == condition->revision;
  if (condition->type == HOLT_IF_FENCE)
    return !object || holt__fence_admits(run->c, object, condition->revision);
  if (condition->type == HOLT_IF_LEASED) return is_leased(run, object, condition);
  if (condition->type == HOLT_IF_HELD) return holt__lease_is_held(run->c, condition->revision);
  if (condition->type == HOLT_IF_NOT_DEAD) return !is_dead(run, object, condition);
  if (condition->type == HOLT_IF_NO_JOB) return !knows_job(run, object, condition->key);
  if (condition->type == HOLT_IF_RANGE)
    return holt_range_read_holds(object ? &object->tree : &(struct holt_tree){0}, condition->value);
  int64_t sum;
  if (condition->type == HOLT_IF_FITS)
    return !object ||
           !__builtin_add_overflow((int64_t)object->numbers[0], (int64_t)condition->revision, &sum);
  const struct holt_item *item = object ? holt_tree_get(&object->tree, condition->key) : NULL;
  switch (condition->type) {
  case HOLT_IF_ABSENT:
    return item == NULL;
  case HOLT_IF_EQUAL:
    return item && holt__item_is(item, condition->value);
  default:
    return item && item->revision == condition->revision;
  }
}

/* --- A backlog of TTLs --------------------------------------------------------------------------------- */

static bool has_backlog(const struct holt__run *run, const struct holt_object *object) {
  if (!object || !holt__is_plain_map(object)) return false;
  return object->due_ms != 0 && object->due_ms <= run->c->now_ms;
}

/* Without a key, the question is about any entry of the object. */
static bool is_overdue(const struct holt__run *run, const struct holt_object *object,
                       const struct holt_buf *key) {
  if (!has_backlog(run, object)) return false;
  if (key == NULL) return true;
  uint64_t ends_ms = holt_object_ends_ms(object, *key);
  return ends_ms != 0 && ends_ms <= run->c->now_ms;
}

static bool names_backlog(const struct holt__run *run, const struct holt__command_view *view) {
  if (run->c->deferred_deadlines == 0) return false;
  for (uint32_t i = 0; i < view->object_count; i++)
    if (has_backlog(run, run->objects[i])) return true;
  return false;
}

/* Whether an overdue entry can make a difference to the command. */
static bool touches_overdue(const struct holt__run *run, struct holt__command_view *view) {
  struct holt_reader start = view->rest;
  bool touches = false;
  for (uint32_t i = 0; i < view->condition_count; i++) {
    struct holt__condition condition;
    holt__condition_next(view, &condition);
    const struct holt_object *object = run->objects[condition.object];
    if (condition.type == HOLT_IF_RANGE || condition.type == HOLT_IF_UNCHANGED)
      touches |= is_overdue(run, object, NULL);
    else if (condition.key.data != NULL)
      touches |= is_overdue(run, object, &condition.key);
  }
  holt__ops_begin(view);
  for (uint32_t i = 0; i < view->op_count && !touches; i++) {
    struct holt__op op;
    bool has_key = holt__op_next(view, &op)->shape.fields & HOLT_HAS_KEY;
    touches = is_overdue(run, run->objects[op.object], has_key ? &op.key : NULL);
  }
  view->rest = start;
  return touches;
}

/* --- Applying ------------------------------------------------------------------------------------------ */

static void answer_error(struct holt__run *run, int code, uint32_t at) {
  holt_write_u8(run->answer, HOLT_ANSWER_ERROR);
  holt_write_u8(run->answer, (uint8_t)-code);
  holt_write_u32(run->answer, at);
}

static void name_of(const struct holt__command_object *object, char name[256]) {
  memcpy(name, object->name.data, object->name.len);
  name[object->name.len] = 0;
}

/* Find the command's objects; those that do not exist stay NULL. 0, or what is wrong with number *at. */
static int resolve(struct holt__run *run, const struct holt__command_view *view, uint32_t *at) {
  for (*at = 0; *at < view->object_count; ++*at) {
    const struct holt__command_object *wanted = &view->objects[*at];
    char name[256];
    name_of(wanted, name);
    struct holt_object *object = run->objects[*at] = holt_collections_find(run->c, name);
    run->uses[*at] = object ? HOLT__USE_FOUND : 0;
    if (!object) continue;
    if (object->kind != wanted->kind) return HOLT_EWRONGKIND;
    bool is_same = holt_buf_is_equal(object->options, wanted->options);
    if (wanted->options.len > 0 && !is_same) return HOLT_EOPTIONS; /* who names none agrees to all */
  }
  return 0;
}

/* The command's object of that number, which is created if it does not exist. */
static struct holt_object *need(struct holt__run *run, const struct holt__command_view *view, uint32_t at) {
  /* `resolve` has set it, for the same objects. NOLINTNEXTLINE(clang-analyzer-core.uninitialized.Branch) */
  if (run->objects[at]) return run->objects[at];
  const struct holt__command_object *wanted = &view->objects[at];
  char name[256];
  name_of(wanted, name);
  struct holt_object *there = holt_collections_find(run->c, name); /* an operation has made it meanwhile */
  if (there && there->kind != wanted->kind) {
    holt__object_end(run->c, there);
    there = NULL;
  }
  return run->objects[at] = there ? there : holt__run_create(run, wanted->kind, name, wanted->options);
}

/* End the objects that are idle, and those that the command has created only to find nothing in them: a late
 * acknowledgement or a waiting worker must not bring back a queue that was destroyed. */
static void end_unused(struct holt__run *run, const struct holt__command_view *view) {
  for (uint32_t i = 0; i < view->object_count; i++) {
    /* `resolve` has set it. NOLINTNEXTLINE(clang-analyzer-core.uninitialized.Assign) */
    struct holt_object *object = run->objects[i];
    if (!object) continue;
    if (run->uses[i] == HOLT__USE_ASKED && holt_object_bytes(object) == 0)
      holt__object_end(run->c, object);
    else
      holt__object_end_if_idle(run->c, object);
  }
}

/* One name twice in a command must mean one kind. */
static bool is_consistent(const struct holt__command_view *view) {
  for (uint32_t i = 0; i < view->object_count; i++)
    for (uint32_t j = 0; j < i; j++) {
      const struct holt__command_object *a = &view->objects[i], *b = &view->objects[j];
      if (holt_buf_is_equal(a->name, b->name)) return false;
    }
  return true;
}

/* A refusal by `max_jobs` carries the queue's index plus one, its name, and `never_fits` as u8.
 * A refusal by the quota has the index 0. */
static bool check_bounds(struct holt__run *run, struct holt__command_view *view) {
  for (uint32_t i = 0; i < view->object_count; i++) {
    /* `resolve` has set it. NOLINTNEXTLINE(clang-analyzer-core.uninitialized.Assign) */
    const struct holt_object *object = run->objects[i];
    if (!object || object->bound == 0) continue;
    struct holt_reader ops = view->rest;
    enum holt__fit fit = object->type->check_bound(run, view, i);
    view->rest = ops;
    if (fit == HOLT__FITS) continue;
    answer_error(run, HOLT_EQUOTA, i + 1);
    holt_write_sized(run->answer, view->objects[i].name);
    holt_write_u8(run->answer, fit == HOLT__NEVER_FITS);
    return false;
  }
  return true;
}

struct holt_answered_item holt_collections_take_answered(struct holt_collections *c) {
  struct holt_answered_item answered = c->answered;
  c->answered.item = NULL;
  return answered;
}

void holt_collections_apply(struct holt_collections *c, uint64_t revision, struct holt_buf command,
                            struct holt_writer *answer) {
  if (c->answered.item) holt_item_drop(holt_collections_take_answered(c).item);
  struct holt__command_view view;
  struct holt__run run; /* not zeroed, for speed: `resolve` sets the objects that the command names */
  run.c = c;
  run.revision = revision;
  run.answer = answer;
  run.answer_at = answer->len;
  run.leased_bytes = 0;
  run.extra_results = 0;
  run.is_silent = run.was_done = run.has_batch = run.may_overdraw = false;
  run.leased = NULL;
  run.added = UINT64_MAX;
  run.prefix.op = 0;
  uint32_t at = 0;
  int rc = holt__command_view(&view, c->model, command);
  if (rc == 0 && (view.version > c->version || !is_consistent(&view))) rc = HOLT_EINVAL;
  if (rc == 0 && view.contexts.len > 0 && c->version < HOLT_CONTEXT_VERSION) rc = HOLT_EINVAL;
  if (rc == 0 && view.omits_old && c->version < HOLT_OMIT_OLD_VERSION) rc = HOLT_EINVAL;
  if (rc == 0) rc = resolve(&run, &view, &at);
  if (rc == 0 && names_backlog(&run, &view) && touches_overdue(&run, &view)) {
    holt__expire_deferred(c);
    rc = resolve(&run, &view, &at); /* An object may have ended. */
  }
  if (rc != 0) {
    answer_error(&run, rc, at);
    return;
  }
  for (uint32_t i = 0; i < view.condition_count; i++) {
    struct holt__condition condition;
    holt__condition_next(&view, &condition);
    run.uses[condition.object] |= HOLT__USE_ASKED;
    if (holds(&run, &condition)) continue;
    holt_write_u8(answer, HOLT_ANSWER_CONFLICT);
    holt_write_u32(answer, i);
    return;
  }
  if (!check_bounds(&run, &view)) return;
  if (!holt__quota_admits(&run, &view)) {
    answer_error(&run, HOLT_EQUOTA, 0);
    return;
  }
  uint64_t before_bytes = c->bytes;
  for (uint32_t i = 0; i < view.object_count; i++) need(&run, &view, i);
  run.is_silent = view.is_silent;
  run.omits_old = view.omits_old;
  holt__ops_begin(&view);
  holt_write_u8(answer, HOLT_ANSWER_DONE);
  size_t count_at = answer->len;
  holt_write_u32(answer, view.op_count);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    const struct holt__op_type *type = holt__op_next(&view, &op);
    type->run(&run, need(&run, &view, op.object), &op);
    if (run.objects[op.object]) run.uses[op.object] |= run.was_done ? HOLT__USE_WRITTEN : HOLT__USE_ASKED;
  }
  if (run.extra_results > 0) holt_put_u32(answer->data + count_at, view.op_count + run.extra_results);
  if (run.may_overdraw) holt__quota_note_overdraft(c, before_bytes);
  if (c->version >= 3) end_unused(&run, &view);
  if (run.has_batch) holt__finalizer_run(&run);
  if (c->deferred.count > 0) c->model->check_deferred(&run);
}

void holt_collections_member_left(struct holt_collections *c, uint64_t revision, uint64_t member) {
  struct holt__run run = {.c = c, .revision = revision};
  uint8_t id[8];
  holt__position_key(id, member);
  for (uint8_t number = 0; number < UINT8_MAX; number++) {
    const struct holt__kind *kind = holt__kind(c->model, number);
    if (!kind || !kind->member_left) continue;
    struct holt_object *object = NULL;
    while ((object = holt_catalog_next(c, number, "", object)) != NULL) kind->member_left(&run, object, id);
  }
}
