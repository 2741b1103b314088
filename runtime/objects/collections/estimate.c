/* estimate.c - refusing the commands that grow the state beyond the quota.
 *
 * A command is applied as a whole or not at all, so its growth is estimated before it runs: what its
 * operations add, less what they certainly remove.
 *
 * These commands may use the reserve: those that say so, those that acknowledge a job, and those that add
 * only to locks, subscriptions and remote maps. A kind may let a command overdraw it, up to a ceiling.
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "objects/collections/estimate.h"

#include <string.h>

#include "base/rand.h"
#include "objects/collections/model.h"

enum {
  OP_BYTES_MAX = 18 * HOLT__ITEM_BYTES + 3072, /* what one operation adds beside its keys, values and texts */
  COPIES_MAX = 3,                              /* of one of these in the state */
};

/* --- The growth of a command --------------------------------------------------------------------------- */

bool holt__estimate_is_first(struct holt__estimate *e, const struct holt__op *op, struct holt_buf key) {
  return holt_map_set(&e->seen, holt_hash_bytes(op->object, key.data, key.len) | 1, e) == NULL;
}

static uint64_t expiry_bytes(struct holt_buf key) {
  return 2 * (HOLT__ITEM_BYTES + key.len + 8); /* the time and the deadline, or the two items of a lease */
}

/* Whether an operation on an entry is done, when it finds `there`. */
static bool is_done(const struct holt__op *op, const struct holt_object *object,
                    const struct holt_item *there) {
  switch (op->op) {
  case HOLT_OP_INSERT:
    return !there;
  case HOLT_OP_INITIAL:
    return !there && !(object && holt_tree_get(&object->sides[HOLT_SIDE_INITIAL], op->key));
  case HOLT_OP_UPDATE:
  case HOLT_OP_UPDATE_VALUE:
    return there;
  case HOLT_OP_UPDATE_IF:
  case HOLT_OP_REMOVE_IF:
    return there && holt__item_is(there, op->expected);
  default:
    return true;
  }
}

static uint64_t change_entry(struct holt__estimate *e, struct holt__target *target,
                             const struct holt__op *op) {
  const struct holt_object *object = target->object;
  bool is_known = holt__estimate_is_first(e, op, op->key);
  const struct holt_item *there = object && is_known ? holt_tree_get(&object->tree, op->key) : NULL;
  if (is_known && !is_done(op, object, there)) return 0;
  target->freed += holt__item_bytes(there);
  bool clears_expiry = there && op->op != HOLT_OP_UPDATE_VALUE;
  if (clears_expiry && holt_object_expires(object, op->key)) target->freed += expiry_bytes(op->key);
  if (op->op == HOLT_OP_REMOVE || op->op == HOLT_OP_REMOVE_IF) return 0;
  e->follows_write = true;
  return HOLT__ITEM_BYTES + op->key.len + op->value.len;
}

static uint64_t touch(const struct holt__target *target, const struct holt__op *op, bool follows_write) {
  const struct holt_object *object = target->object;
  if (op->numbers[0] == 0) return 0;
  if (op->numbers[1] & HOLT_TOUCH_WRITTEN) return follows_write ? expiry_bytes(op->key) : 0;
  bool is_lasting = object && holt_tree_get(&object->tree, op->key) && !holt_object_expires(object, op->key);
  return is_lasting || follows_write ? expiry_bytes(op->key) : 0;
}

static uint64_t mark(const struct holt__target *target, const struct holt__op *op) {
  bool is_marked = target->object && holt_tree_get(&target->object->sides[HOLT_SIDE_INITIAL], op->key);
  return is_marked ? 0 : HOLT__ITEM_BYTES + op->key.len;
}

/* Marks of `initial` outlast a clear. */
void holt__estimate_empty(struct holt__estimate *e, const struct holt__op *op) {
  struct holt__target *target = &e->targets[op->object];
  const struct holt_object *object = target->object;
  if (!object) return;
  bool keeps_marks = op->op == HOLT_OP_CLEAR && object->type->has_initial;
  target->freed = object->counted_bytes - HOLT__OBJECT_BYTES - object->options.len -
                  (keeps_marks ? holt__quota_tree_bytes(&object->sides[HOLT_SIDE_INITIAL]) : 0);
  if (e->version >= 5) target->freed -= holt__quota_tree_bytes(&object->to_finalize);
  target->object = NULL;
}

/* Note what the operation frees, and return what it adds. */
static uint64_t look_at(struct holt__estimate *e, const struct holt__kind *kind, const struct holt__op *op) {
  struct holt__target *target = &e->targets[op->object];
  bool follows_write = e->follows_write;
  e->follows_put = e->is_put;
  e->follows_write = e->is_put = false;
  if (kind->estimate) return kind->estimate(e, op);
  switch (op->op) {
  case HOLT_OP_SET:
  case HOLT_OP_INSERT:
  case HOLT_OP_UPDATE:
  case HOLT_OP_UPDATE_VALUE:
  case HOLT_OP_UPDATE_IF:
  case HOLT_OP_REMOVE:
  case HOLT_OP_REMOVE_IF:
    return change_entry(e, target, op);
  case HOLT_OP_INITIAL:
    return mark(target, op) + change_entry(e, target, op);
  case HOLT_OP_MARK_INITIAL:
    return mark(target, op);
  case HOLT_OP_TOUCH:
  case HOLT_OP_LEASE:
    return touch(target, op, follows_write);
  case HOLT_OP_ACQUIRE:
    return 2 * (HOLT__ITEM_BYTES + op->texts[0].len + 32);
  case HOLT_OP_WAIT: /* an acquire, and the lease with its deadline */
    return 2 * (HOLT__ITEM_BYTES + op->texts[0].len + 32) + 2 * (HOLT__ITEM_BYTES + 17);
  case HOLT_OP_REMOTE_ASK:
    return HOLT__ITEM_BYTES + op->value.len + 17;
  case HOLT_OP_COUNT_ADD:
  case HOLT_OP_COUNT_SET:
    return target->is_new; /* they add only the object itself */
  case HOLT_OP_CLEAR:
  case HOLT_OP_DESTROY:
    holt__estimate_empty(e, op);
    return 0;
  default:
    return 0;
  }
}

static uint64_t freed_bytes(const struct holt__target *target) {
  uint64_t bytes = target->freed;
  if (!target->object || target->pops == 0) return bytes;
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &target->object->tree, holt_buf(NULL, 0));
  for (uint32_t i = 0; i < target->pops; i++) bytes += holt__item_bytes(holt_cursor_next(&cursor));
  return bytes;
}

static void add(struct holt__estimate *e, const struct holt__command_view *view, uint32_t at,
                uint64_t bytes) {
  uint8_t kind = view->objects[at].kind;
  e->added += bytes + (e->targets[at].is_new ? HOLT__OBJECT_BYTES + view->objects[at].options.len : 0);
  e->targets[at].is_new = false;
  if (kind != HOLT_KIND_SEMAPHORE && kind != HOLT_KIND_EMITTER && kind != HOLT_KIND_REMOTE_MAP)
    e->adds_data = true;
}

/* `view` stands before its operations, and is read to its end. */
static bool admits(const struct holt__run *run, struct holt__command_view *view) {
  struct holt_collections *c = run->c;
  struct holt_object *const *objects = run->objects; /* NULL where one does not exist */
  struct holt__estimate e = {.c = c, .version = c->version};
  for (uint32_t i = 0; i < view->object_count; i++) {
    e.targets[i] = (struct holt__target){.object = objects[i], .is_new = !objects[i]};
    if (view->op_count == 0 && view->condition_count == 0 && !objects[i]) add(&e, view, i, 0);
  }
  holt__ops_begin(view);
  for (uint32_t i = 0; i < view->op_count; i++) {
    struct holt__op op;
    holt__op_next(view, &op);
    uint64_t bytes = look_at(&e, holt__kind(c->model, view->objects[op.object].kind), &op);
    if (bytes > 0) add(&e, view, op.object, bytes);
  }
  holt_map_free(&e.seen);
  if (e.lacks_room) return false;
  uint64_t freed = 0, limit = c->quota.max_bytes;
  for (uint32_t i = 0; i < view->object_count; i++) freed += freed_bytes(&e.targets[i]);
  if (view->may_use_reserve || e.has_ack || !e.adds_data) limit = holt__quota_reserve_end(c->quota);
  if (run->may_overdraw && limit < holt__quota_ceiling(c)) limit = holt__quota_ceiling(c);
  return e.added <= freed || c->bytes + (e.added - freed) <= limit;
}

/* Most commands are far from the quota, and need no estimate. */
static bool is_far(const struct holt_collections *c, const struct holt__command_view *view) {
  uint64_t most = COPIES_MAX * (uint64_t)(holt_reader_left(&view->rest) + view->contexts.len) +
                  view->op_count * (uint64_t)OP_BYTES_MAX +
                  view->object_count * (uint64_t)(HOLT__OBJECT_BYTES + HOLT_KEY_MAX);
  return c->quota.max_bytes == 0 || c->bytes + most <= c->quota.max_bytes;
}

/* --- Deciding ------------------------------------------------------------------------------------------ */

bool holt__quota_admits(struct holt__run *run, struct holt__command_view *view) {
  struct holt_collections *c = run->c;
  if (c->bytes <= c->quota.max_bytes) c->quota.found_bytes = 0;
  if (is_far(c, view)) return true;
  struct holt_reader ops = view->rest;
  bool is_admitted = admits(run, view);
  view->rest = ops;
  return is_admitted;
}
