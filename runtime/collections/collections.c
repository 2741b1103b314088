/* collections.c - what applying does to the objects, and the hash over it all. */
#include "collections/collections.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "collections/catalog.h"
#include "collections/kind.h"
#include "collections/range_read.h"
#include "runs/suspects.h"
#include "runs/trimming.h"

/* Only the epoch of a restore leads to such a revision. A state before version 5 has no other trace of it. */
#define RESTORED_REVISION (UINT64_C(1) << 40)

/* --- Life ---------------------------------------------------------------------------------------------- */

struct holt_collections *holt_collections_new(void) {
  struct holt_collections *c = holt_alloc(sizeof *c);
  c->version = 1;
  holt_list_init(&c->busy);
  holt_list_init(&c->idle);
  c->past_from = c->version_3_at = UINT64_MAX;
  return c;
}

void holt_collections_set_version(struct holt_collections *c, uint8_t version) {
  HOLT_ASSERT(version >= c->version);
  bool is_third = c->version < 3 && version >= 3;
  bool is_fifth = c->version < 5 && version >= 5;
  c->version = version;
  if (is_fifth) holt__quota_recount(c);
  if (is_fifth && c->revision >= RESTORED_REVISION) holt__floors_raise_all(&c->floors, c->revision);
  if (is_fifth) {
    holt__suspect_all(c);
    holt__kind(HOLT_KIND_QUEUE)->judge_suspects(&(struct holt__run){.c = c, .revision = c->revision});
  }
  if (!is_third) return;
  c->version_3_at = c->fences.last = c->revision;
  for (size_t i = 0; i < c->count; i++)
    if (c->objects[i]) holt__object_end_if_idle(c, c->objects[i]);
}

uint8_t holt_collections_version(const struct holt_collections *c) {
  return c->version;
}

uint64_t holt_collections_version_3_at(const struct holt_collections *c) {
  return c->version_3_at;
}

bool holt_collections_free_some(struct holt_collections *c) {
  if (holt__past_free_some(c) || holt_grave_dig(&c->grave, DIG_NODES) || holt__objects_free_some(c))
    return true;
  holt__batches_free(c);
  holt_tree_bury(&c->due, &c->grave);
  holt_tree_bury(&c->alarms, &c->grave);
  holt_tree_bury(&c->limits, &c->grave);
  holt_tree_bury(&c->watches, &c->grave);
  holt_tree_bury(&c->catalog, &c->grave);
  holt_tree_bury(&c->origins, &c->grave);
  holt_tree_bury(&c->suspects, &c->grave);
  holt_tree_bury(&c->floors.by_name, &c->grave);
  if (c->grave.count > 0) return true;
  holt__fences_free(&c->fences);
  free(c->objects);
  holt_map_free(&c->by_name);
  holt_grave_free(&c->grave);
  holt_writer_free(&c->due_key);
  free(c);
  return false;
}

void holt_collections_free(struct holt_collections *c) {
  while (c && holt_collections_free_some(c)) continue;
}

bool holt_collections_tidy(struct holt_collections *c) {
  return holt_grave_dig(&c->grave, DIG_NODES);
}

void holt_collections_on_change(struct holt_collections *c, holt_change_cb cb, void *arg) {
  c->on_change = cb;
  c->arg = arg;
}

void holt_collections_on_dead(struct holt_collections *c, holt_dead_cb cb, void *arg) {
  c->on_dead = cb;
  c->dead_arg = arg;
}

/* --- Hash ---------------------------------------------------------------------------------------------- */

uint64_t holt__item_hash(const struct holt_object *object, int side, const struct holt_item *item) {
  uint64_t seed = holt_hash_u64(item->revision ^ holt_hash_u64(object->number + 1));
  seed = holt_hash_u64(seed ^ item->key_len ^ (uint64_t)(side + 1) << 32);
  return holt_hash_bytes(seed, item->bytes, item->key_len + item->value_len);
}

uint64_t holt__object_hash(const struct holt_object *object) {
  uint64_t hash = object->identity + object->items_hash;
  uint64_t numbers[] = {object->revision, object->head, object->tail};
  for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
    hash = holt_hash_u64(hash ^ holt_hash_u64(numbers[i] + i));
  for (uint64_t i = 0; i < HOLT_NUMBERS; i++) /* skip zeros: version 1 had no numbers */
    if (object->numbers[i] != 0) hash = holt_hash_u64(hash ^ holt_hash_u64(object->numbers[i] ^ i << 56));
  return hash;
}

uint64_t holt_collections_hash(const struct holt_collections *c) {
  if (c->version < 3) return c->hash;
  uint64_t counters = holt_hash_u64(c->made ^ holt_hash_u64(c->fences.last ^ holt_hash_u64(c->version_3_at)));
  counters += c->floors.common + c->floors.hash;
  return c->hash + c->fences.locks.hash + holt_hash_u64(c->fences.jobs.hash) + counters;
}

/* --- Changing ------------------------------------------------------------------------------------------ */

void holt__position_key(uint8_t out[8], uint64_t position) {
  holt_put_u64(out, __builtin_bswap64(position));
}

void holt__run_tell(struct holt__run *run, struct holt_object *object, enum holt_change_type type,
                    struct holt_item *old, struct holt_item *now) {
  struct holt_collections *c = run->c;
  if (holt__kind(object->kind)->has_past) holt__past_note(c, object, type, old, now, run->revision);
  if (!c->on_change || object->watchers == 0) return;
  if (!run->is_silent)
    c->on_change(c->arg, object, type, old, now, run->revision);
  else if (object->kind == HOLT_KIND_MAP) /* Its watches get silent changes, so they must wake up. */
    c->on_change(c->arg, object, HOLT_CHANGE_INSERT, NULL, NULL, run->revision);
  else if (holt__kind(object->kind)->has_waiters && type == HOLT_CHANGE_INSERT)
    c->on_change(c->arg, object, type, NULL, NULL, run->revision);
}

void holt__run_open(struct holt__run *run, struct holt_object *object) {
  run->c->hash -= holt__object_hash(object);
}

void holt__run_shut(struct holt__run *run, struct holt_object *object) {
  object->revision = run->revision;
  run->c->hash += holt__object_hash(object);
}

/* Put an item into the tree (side -1) or a side. Returns the previous item, for the caller to release. */
static struct holt_item *put(struct holt__run *run, struct holt_object *object, int side,
                             struct holt_item *now) {
  holt__run_open(run, object);
  object->items_hash += holt__item_hash(object, side, now);
  struct holt_item *old = holt_tree_put(side < 0 ? &object->tree : &object->sides[side], now);
  if (old) object->items_hash -= holt__item_hash(object, side, old);
  holt__run_shut(run, object);
  if (old) holt__object_weigh(run->c, object, side, old, -1);
  holt__object_weigh(run->c, object, side, now, 1);
  return old;
}

static struct holt_item *take(struct holt__run *run, struct holt_object *object, int side,
                              struct holt_buf key) {
  holt__run_open(run, object);
  struct holt_item *old = holt_tree_remove(side < 0 ? &object->tree : &object->sides[side], key);
  if (old) object->items_hash -= holt__item_hash(object, side, old);
  holt__run_shut(run, object);
  if (old) holt__object_weigh(run->c, object, side, old, -1);
  return old;
}

void holt__run_put(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                   struct holt_buf value) {
  struct holt_item *now = holt_item_new(key, value, run->revision);
  struct holt_item *old = put(run, object, -1, now);
  if (!old && object->kind == HOLT_KIND_MAP) holt__suspect_key(run->c, object, key);
  holt__run_tell(run, object, old ? HOLT_CHANGE_UPDATE : HOLT_CHANGE_INSERT, old, now);
  holt_item_drop(old);
}

void holt__run_take(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                    enum holt_change_type as) {
  struct holt_item *old = take(run, object, -1, key);
  HOLT_ASSERT(old);
  holt__run_tell(run, object, as, old, NULL);
  holt_item_drop(old);
}

void holt__run_side_put(struct holt__run *run, struct holt_object *object, int side, struct holt_buf key,
                        struct holt_buf value) {
  holt_item_drop(put(run, object, side, holt_item_new(key, value, run->revision)));
}

bool holt__run_side_take(struct holt__run *run, struct holt_object *object, int side, struct holt_buf key) {
  struct holt_item *old = take(run, object, side, key);
  holt_item_drop(old);
  return old != NULL;
}

void holt_collections_member_left(struct holt_collections *c, uint64_t revision, uint64_t member) {
  struct holt__run run = {.c = c, .revision = revision};
  uint8_t id[8];
  holt__position_key(id, member);
  for (uint8_t number = 0; number < UINT8_MAX; number++) {
    const struct holt__kind *kind = holt__kind(number);
    if (!kind || !kind->member_left) continue;
    struct holt_object *object = NULL;
    while ((object = holt_catalog_next(c, number, "", object)) != NULL) kind->member_left(&run, object, id);
  }
}

/* Everything goes but the record of initial keys. */
static void clear(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  (void)op;
  struct holt_tree *initial = &object->sides[HOLT_SIDE_INITIAL];
  struct holt_tree kept =
      holt__kind(object->kind)->has_initial ? holt_tree_share(initial) : (struct holt_tree){0};
  holt__finalizer_detach(run, object, 0);
  holt__run_open(run, object);
  holt__object_empty(run->c, object);
  *initial = kept;
  holt__quota_count(run->c, object);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, initial, holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
    object->items_hash += holt__item_hash(object, HOLT_SIDE_INITIAL, item);
  object->head = object->tail;
  holt__run_shut(run, object);
  holt__run_tell(run, object, HOLT_CHANGE_CLEAR, NULL, NULL);
  holt__run_answer(run, true, NULL);
}

const struct holt__op_type holt__op_clear = {{.name = "clear", .op = HOLT_OP_CLEAR, .version = 1}, clear};

/* --- Beginning and ending ------------------------------------------------------------------------------ */

/* What a command has to do with one of its objects. */
enum use {
  USE_FOUND = 1,   /* it existed before */
  USE_ASKED = 2,   /* a condition or an operation names it */
  USE_WRITTEN = 4, /* an operation on it was done */
};

struct holt_object *holt__run_create(struct holt__run *run, uint8_t kind, const char *name,
                                     struct holt_buf options) {
  struct holt_object *object = holt__object_new(run->c, kind, name, options);
  holt__run_open(run, object);
  if (holt__kind(kind)->begin) holt__kind(kind)->begin(run, object);
  holt__run_shut(run, object);
  return object;
}

void holt__object_end_if_idle(struct holt_collections *c, struct holt_object *object) {
  if (c->version < 3 || !holt__kind(object->kind)->is_transient || object->tree.count > 0) return;
  for (int side = 0; side < HOLT_SIDES; side++)
    if (object->sides[side].count > 0) return;
  holt__object_end(c, object);
}

static void destroy(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  bool was_there = run->uses[op->object] & USE_FOUND;
  if (was_there || object->tree.count > 0) holt__run_tell(run, object, HOLT_CHANGE_CLEAR, NULL, NULL);
  if (was_there) holt__run_tell(run, object, HOLT_CHANGE_DESTROY, NULL, NULL);
  holt__finalizer_detach(run, object, 0);
  holt__finalizer_reschedule(run, object, 0);
  if (object->kind == HOLT_KIND_QUEUE && run->c->version >= 5)
    holt__floor_raise(&run->c->floors, object->name, object->tail);
  if (holt__kind(object->kind)->destroying) holt__kind(object->kind)->destroying(run, object);
  holt__object_end(run->c, object);
  run->objects[op->object] = NULL;
  run->uses[op->object] = 0;
  holt__run_answer(run, was_there, NULL);
}

const struct holt__op_type holt__op_destroy = {{.name = "destroy", .op = HOLT_OP_DESTROY, .version = 3},
                                               destroy};

/* --- Answers ------------------------------------------------------------------------------------------- */

bool holt__item_is(const struct holt_item *item, struct holt_buf value) {
  return item->value_len == value.len &&
         (value.len == 0 || memcmp(holt_item_value(item).data, value.data, value.len) == 0);
}

static void answer(struct holt__run *run, bool is_done, bool has_value, uint64_t revision,
                   struct holt_buf value) {
  run->was_done = is_done;
  holt_write_u8(run->answer, (uint8_t)((is_done ? 1 : 0) | (has_value ? 2 : 0)));
  if (!has_value) return;
  holt_write_u64(run->answer, revision);
  holt_write_u32(run->answer, (uint32_t)value.len);
  if (value.len > 0) holt_write_bytes(run->answer, value.data, value.len);
}

void holt__run_answer(struct holt__run *run, bool is_done, const struct holt_item *item) {
  answer(run, is_done, item, item ? item->revision : 0, item ? holt_item_value(item) : holt_buf(NULL, 0));
}

void holt__run_answer_bytes(struct holt__run *run, bool is_done, struct holt_buf bytes) {
  answer(run, is_done, true, run->revision, bytes);
}

/* --- Conditions ---------------------------------------------------------------------------------------- */

static bool is_leased(struct holt__run *run, const struct holt_object *object,
                      const struct holt__condition *condition) {
  if (!object) return false;
  if (holt__workflow_owns(object, ".jobs") && condition->key.len == 8) {
    run->is_of_workflow = true;
    run->run_queue = object;
    run->run_number = holt_get_u64(condition->key.data);
  }
  if (run->is_of_workflow || holt__workflow_owns(object, ".replies"))
    run->may_overdraw = run->c->version >= 5;
  const struct holt__kind *kind = holt__kind(object->kind);
  return kind->is_leased && kind->is_leased(object, condition->key, condition->revision);
}

static bool is_dead(struct holt__run *run, const struct holt_object *object,
                    const struct holt__condition *condition) {
  if (!object) return false;
  const struct holt__kind *kind = holt__kind(object->kind);
  return kind->is_dead && kind->is_dead(run->c, object, condition->key, condition->revision);
}

static bool holds(struct holt__run *run, const struct holt__condition *condition) {
  const struct holt_object *object = run->objects[condition->object];
  if (condition->type == HOLT_IF_UNCHANGED) return (object ? object->revision : 0) == condition->revision;
  if (condition->type == HOLT_IF_FENCE)
    return !object || holt__fence_admits(run->c, object, condition->revision);
  if (condition->type == HOLT_IF_LEASED) return is_leased(run, object, condition);
  if (condition->type == HOLT_IF_NOT_DEAD) return !is_dead(run, object, condition);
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
    run->uses[*at] = object ? USE_FOUND : 0;
    if (!object) continue;
    if (object->kind != wanted->kind) return HOLT_EWRONGKIND;
    bool is_same = object->options.len == wanted->options.len &&
                   (wanted->options.len == 0 ||
                    memcmp(object->options.data, wanted->options.data, wanted->options.len) == 0);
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
    if (run->uses[i] == USE_ASKED && holt_object_bytes(object) == 0)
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
      if (a->name.len == b->name.len && memcmp(a->name.data, b->name.data, a->name.len) == 0) return false;
    }
  return true;
}

void holt_collections_apply(struct holt_collections *c, uint64_t revision, struct holt_buf command,
                            struct holt_writer *answer) {
  struct holt__command_view view;
  struct holt__run run; /* not zeroed, for speed: `resolve` sets the objects that the command names */
  run.c = c;
  run.revision = revision;
  run.answer = answer;
  run.answer_at = answer->len;
  run.leased_bytes = 0;
  run.extra_results = 0;
  run.is_silent = run.was_done = run.has_batch = run.is_of_workflow = run.may_overdraw = false;
  run.added = UINT64_MAX;
  run.prefix.op = 0;
  uint32_t at = 0;
  int rc = holt__command_view(&view, command);
  if (rc == 0 && (view.version > c->version || !is_consistent(&view))) rc = HOLT_EINVAL;
  if (rc == 0) rc = resolve(&run, &view, &at);
  if (rc != 0) {
    answer_error(&run, rc, at);
    return;
  }
  for (uint32_t i = 0; i < view.condition_count; i++) {
    struct holt__condition condition;
    holt__condition_next(&view, &condition);
    run.uses[condition.object] |= USE_ASKED;
    if (holds(&run, &condition)) continue;
    holt_write_u8(answer, HOLT_ANSWER_CONFLICT);
    holt_write_u32(answer, i);
    return;
  }
  if (!holt__quota_admits(&run, &view)) {
    answer_error(&run, HOLT_EQUOTA, 0);
    return;
  }
  uint64_t before_bytes = c->bytes;
  for (uint32_t i = 0; i < view.object_count; i++) need(&run, &view, i);
  run.is_silent = view.is_silent;
  holt__ops_begin(&view);
  holt_write_u8(answer, HOLT_ANSWER_DONE);
  size_t count_at = answer->len;
  holt_write_u32(answer, view.op_count);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    const struct holt__op_type *type = holt__op_next(&view, &op);
    type->run(&run, need(&run, &view, op.object), &op);
    if (run.objects[op.object]) run.uses[op.object] |= run.was_done ? USE_WRITTEN : USE_ASKED;
  }
  if (run.extra_results > 0) holt_put_u32(answer->data + count_at, view.op_count + run.extra_results);
  if (run.may_overdraw) holt__quota_note_overdraft(c, before_bytes);
  if (c->version >= 3) end_unused(&run, &view);
  if (run.has_batch) holt__finalizer_run(&run);
  if (c->suspects.count > 0) holt__kind(HOLT_KIND_QUEUE)->judge_suspects(&run);
}
