/* change.c - the steps of which operations are made: change an object, keep the hash, tell, and answer. */
#include <string.h>

#include "objects/collections/kind.h"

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

void holt__run_changed(struct holt__run *run, struct holt_object *object) {
  object->revision = run->revision;
  holt__object_changed(run->c, object);
}

struct holt_item *holt__run_replace(struct holt__run *run, struct holt_object *object, int side,
                                    struct holt_buf key, struct holt_item *now) {
  struct holt_tree *tree = side < 0 ? &object->tree : &object->sides[side];
  struct holt_item *old = now ? holt_tree_put(tree, now) : holt_tree_remove(tree, key);
  holt__items_rehash(run->c, object, side, old, now);
  holt__run_changed(run, object);
  return old;
}

static struct holt_item *replace_and_weigh(struct holt__run *run, struct holt_object *object, int side,
                                           struct holt_buf key, struct holt_item *now) {
  struct holt_item *old = holt__run_replace(run, object, side, key, now);
  holt__quota_count(run->c, object);
  if (old) holt__object_weigh(run->c, object, side, old, -1);
  if (now) holt__object_weigh(run->c, object, side, now, 1);
  return old;
}

struct holt_item *holt__run_exchange(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                                     struct holt_buf value) {
  struct holt_item *now = holt_item_new(key, value, run->revision);
  struct holt_item *old = replace_and_weigh(run, object, -1, key, now);
  holt__run_tell(run, object, old ? HOLT_CHANGE_UPDATE : HOLT_CHANGE_INSERT, old, now);
  return old;
}

bool holt__run_put(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                   struct holt_buf value) {
  struct holt_item *old = holt__run_exchange(run, object, key, value);
  bool is_new = old == NULL;
  holt_item_drop(old);
  return is_new;
}

void holt__run_take(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                    enum holt_change_type as) {
  struct holt_item *old = replace_and_weigh(run, object, -1, key, NULL);
  HOLT_ASSERT(old);
  holt__run_tell(run, object, as, old, NULL);
  holt_item_drop(old);
}

void holt__run_side_put(struct holt__run *run, struct holt_object *object, int side, struct holt_buf key,
                        struct holt_buf value) {
  holt_item_drop(replace_and_weigh(run, object, side, key, holt_item_new(key, value, run->revision)));
}

bool holt__run_side_take(struct holt__run *run, struct holt_object *object, int side, struct holt_buf key) {
  struct holt_item *old = replace_and_weigh(run, object, side, key, NULL);
  holt_item_drop(old);
  return old != NULL;
}

/* --- Beginning and ending ------------------------------------------------------------------------------ */

struct holt_object *holt__run_create(struct holt__run *run, uint8_t kind, const char *name,
                                     struct holt_buf options) {
  struct holt_object *object = holt__object_new(run->c, kind, name, options);
  if (object->type->begin) object->type->begin(run, object);
  holt__run_changed(run, object);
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
  return holt_buf_is_equal(holt_item_value(item), value);
}

static uint8_t *answer_value(struct holt__run *run, bool is_done, uint64_t revision, size_t len) {
  run->was_done = is_done;
  holt_write_u8(run->answer, is_done ? HOLT__RESULT_DONE | HOLT__RESULT_VALUE : HOLT__RESULT_VALUE);
  holt_write_u64(run->answer, revision);
  holt_write_u32(run->answer, (uint32_t)len);
  return holt_writer_grow(run->answer, len);
}

void holt__run_answer(struct holt__run *run, bool is_done, const struct holt_item *item) {
  if (item) {
    struct holt_buf value = holt_item_value(item);
    holt_copy(answer_value(run, is_done, item->revision, value.len), value.data, value.len);
  } else {
    run->was_done = is_done;
    holt_write_u8(run->answer, is_done ? HOLT__RESULT_DONE : 0);
  }
}

uint8_t *holt__run_answer_room(struct holt__run *run, bool is_done, size_t len) {
  return answer_value(run, is_done, run->revision, len);
}

void holt__run_answer_bytes(struct holt__run *run, bool is_done, struct holt_buf bytes) {
  holt_copy_short(holt__run_answer_room(run, is_done, bytes.len), bytes.data, bytes.len);
}

void holt__run_answer_number(struct holt__run *run, bool is_done, uint64_t number) {
  holt__position_key(holt__run_answer_room(run, is_done, 8), number);
}
