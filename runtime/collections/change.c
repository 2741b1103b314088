/* change.c - the steps of which operations are made: change an object, keep the hash, tell, and answer. */
#include <string.h>

#include "collections/kind.h"

/* --- Changing ------------------------------------------------------------------------------------------ */

void holt__run_tell(struct holt__run *run, struct holt_object *object, enum holt_change_type type,
                    struct holt_item *old, struct holt_item *now) {
  struct holt_collections *c = run->c;
  if (object->type->has_past) holt__past_note(c, object, type, old, now, run->revision);
  if (!c->on_change || object->watchers == 0) return;
  if (!run->is_silent)
    c->on_change(c->arg, object, type, old, now, run->revision);
  else if (object->kind == HOLT_KIND_MAP) /* Its watches get silent changes, so they must wake up. */
    c->on_change(c->arg, object, HOLT_CHANGE_INSERT, NULL, NULL, run->revision);
  else if (object->type->has_waiters && type == HOLT_CHANGE_INSERT)
    c->on_change(c->arg, object, type, NULL, NULL, run->revision);
}

void holt__run_open(struct holt__run *run, struct holt_object *object) {
  run->c->hash -= object->counted_hash;
}

void holt__run_shut(struct holt__run *run, struct holt_object *object) {
  object->revision = run->revision;
  holt__object_add_hash(run->c, object);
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

bool holt__run_put(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                   struct holt_buf value) {
  struct holt_item *now = holt_item_new(key, value, run->revision);
  struct holt_item *old = put(run, object, -1, now);
  holt__run_tell(run, object, old ? HOLT_CHANGE_UPDATE : HOLT_CHANGE_INSERT, old, now);
  holt_item_drop(old);
  return old == NULL;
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

/* --- Beginning and ending ------------------------------------------------------------------------------ */

struct holt_object *holt__run_create(struct holt__run *run, uint8_t kind, const char *name,
                                     struct holt_buf options) {
  struct holt_object *object = holt__object_new(run->c, kind, name, options);
  holt__run_open(run, object);
  if (object->type->begin) object->type->begin(run, object);
  holt__run_shut(run, object);
  return object;
}

void holt__object_end_if_idle(struct holt_collections *c, struct holt_object *object) {
  if (c->version < 3 || !object->type->is_transient || object->tree.count > 0) return;
  for (int side = 0; side < HOLT_SIDES; side++)
    if (object->sides[side].count > 0) return;
  holt__object_end(c, object);
}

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
  holt_write_sized(run->answer, value);
}

void holt__run_answer(struct holt__run *run, bool is_done, const struct holt_item *item) {
  answer(run, is_done, item, item ? item->revision : 0, item ? holt_item_value(item) : holt_buf(NULL, 0));
}

void holt__run_answer_bytes(struct holt__run *run, bool is_done, struct holt_buf bytes) {
  answer(run, is_done, true, run->revision, bytes);
}
