/* due.c - deadlines of objects, which expire by the time stamps of the log.
 *
 * Each object has its deadlines in order: time u64, big-endian, then a reference that the kind defines.
 * Another tree orders the objects by their first deadline: time and the object's number, u64 big-endian each,
 * to the object's address. Plain maps have a separate one, so that advance.c can tell a backlog of TTLs
 * from other deadlines. All trees are derived from the objects, so they are in no snapshot and no hash. */
#include "objects/collections/kind.h"

static struct holt_buf object_key(const struct holt_object *object, uint8_t out[16]) {
  holt__position_key(out, object->due_ms);
  holt__position_key(out + 8, object->number);
  return holt_buf(out, 16);
}

void holt__due_refresh(struct holt_collections *c, struct holt_object *object) {
  const struct holt_item *first = holt_tree_first(&object->due);
  uint64_t due_ms = first ? holt__position_of(first->bytes) : 0;
  uint8_t key[16];
  holt__quota_count(c, object);
  if (due_ms == object->due_ms) return;
  struct holt_tree *objects = holt__is_plain_map(object) ? &c->due_maps : &c->due;
  if (object->due_ms != 0) holt_item_drop(holt_tree_remove(objects, object_key(object, key)));
  object->due_ms = due_ms;
  if (due_ms == 0) return;
  struct holt_buf address = holt_buf(&object, sizeof(struct holt_object *));
  holt_item_drop(holt_tree_put(objects, holt_item_new(object_key(object, key), address, 0)));
}

static struct holt_buf deadline_key(struct holt_collections *c, uint64_t at_ms, struct holt_buf ref) {
  uint8_t time[8];
  holt__position_key(time, at_ms);
  c->due_key.len = 0;
  holt_write_bytes(&c->due_key, time, sizeof time);
  if (ref.len > 0) holt_write_bytes(&c->due_key, ref.data, ref.len);
  return holt_buf(c->due_key.data, c->due_key.len);
}

void holt__due_add(struct holt_collections *c, struct holt_object *object, uint64_t at_ms,
                   struct holt_buf ref) {
  if (at_ms == 0) return; /* from a damaged snapshot, which the check of its hash will refuse */
  struct holt_buf key = deadline_key(c, at_ms, ref);
  holt_item_drop(holt_tree_put(&object->due, holt_item_new(key, holt_buf(NULL, 0), 0)));
  holt__due_refresh(c, object);
}

void holt__due_remove(struct holt_collections *c, struct holt_object *object, uint64_t at_ms,
                      struct holt_buf ref) {
  holt_item_drop(holt_tree_remove(&object->due, deadline_key(c, at_ms, ref)));
  holt__due_refresh(c, object);
}

void holt__due_meet_first(struct holt__run *run, struct holt_object *object) {
  struct holt_item *due = holt_tree_remove(&object->due, holt_item_key(holt_tree_first(&object->due)));
  holt__due_refresh(run->c, object);
  object->type->due(run, object, holt_buf(due->bytes + 8, due->key_len - 8));
  holt_item_drop(due);
}
