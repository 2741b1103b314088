/* due.c - deadlines of objects, which expire by the time stamps of the log.
 *
 * Each object has its deadlines in order: time u64, big-endian, then a reference that the kind defines.
 * Another tree orders the objects by their first deadline: time and the object's number, u64 big-endian each,
 * to the object's address. Both trees
 * are derived from the objects, so they are in no snapshot and no hash. */
#include <string.h>

#include "collections/kind.h"
#include "runs/trimming.h"

enum {
  PIECE = 256
}; /* deadlines that expire with one entry: a few milliseconds. All members must use the same number */

enum { TRIM_MS = 100 }; /* If no entry comes for so long, the leader writes one to trim ended runs. */

static uint64_t read_be(const uint8_t *bytes, int len) {
  uint64_t value = 0;
  for (int i = 0; i < len; i++) value = value << 8 | bytes[i];
  return value;
}

static struct holt_buf object_key(const struct holt_object *object, uint8_t out[16]) {
  holt__position_key(out, object->due_ms);
  holt__position_key(out + 8, object->number);
  return holt_buf(out, 16);
}

void holt__due_refresh(struct holt_collections *c, struct holt_object *object) {
  const struct holt_item *first = holt_tree_first(&object->due);
  uint64_t due_ms = first ? read_be(first->bytes, 8) : 0;
  uint8_t key[16];
  holt__quota_count(c, object);
  if (due_ms == object->due_ms) return;
  if (object->due_ms != 0) holt_item_drop(holt_tree_remove(&c->due, object_key(object, key)));
  object->due_ms = due_ms;
  if (due_ms == 0) return;
  struct holt_buf address = holt_buf(&object, sizeof(struct holt_object *));
  holt_item_drop(holt_tree_put(&c->due, holt_item_new(object_key(object, key), address, 0)));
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

static uint64_t first_deadline_ms(const struct holt_collections *c) {
  const struct holt_item *first = holt_tree_first(&c->due);
  return first ? read_be(first->bytes, 8) : UINT64_MAX;
}

static uint64_t next_due_ms(const struct holt_collections *c) {
  uint64_t deadline_ms = first_deadline_ms(c);
  if (!c->batches) return deadline_ms;
  uint64_t batch_ms = holt__finalizer_due_ms(c);
  return batch_ms < deadline_ms ? batch_ms : deadline_ms;
}

uint64_t holt_collections_due_ms(const struct holt_collections *c) {
  uint64_t due_ms = next_due_ms(c);
  if (!c->may_have_ended_runs || !holt__ended_need_trim(c)) return due_ms;
  return due_ms < c->now_ms + TRIM_MS ? due_ms : c->now_ms + TRIM_MS;
}

uint64_t holt_collections_now_ms(const struct holt_collections *c) {
  return c->now_ms;
}

static uint32_t meet(struct holt_collections *c, uint64_t revision) {
  struct holt__run run = {.c = c, .revision = revision};
  uint32_t met = 0;
  for (; met < PIECE && first_deadline_ms(c) <= c->now_ms; met++) {
    struct holt_object *object;
    memcpy(&object, holt_item_value(holt_tree_first(&c->due)).data, sizeof(struct holt_object *));
    struct holt_item *due = holt_item_hold(holt_tree_first(&object->due));
    holt_item_drop(holt_tree_remove(&object->due, holt_item_key(due)));
    holt__due_refresh(c, object);
    holt__kind(object->kind)->due(&run, object, holt_buf(due->bytes + 8, due->key_len - 8));
    holt_item_drop(due);
    holt__object_end_if_idle(c, object);
  }
  return met + holt__finalizer_run(&run);
}

uint32_t holt_collections_advance(struct holt_collections *c, uint64_t revision, uint64_t now_ms) {
  if (now_ms > c->now_ms) c->now_ms = now_ms;
  if (c->past_from == UINT64_MAX) c->past_from = revision - 1;
  c->revision = revision;
  uint32_t met = next_due_ms(c) <= c->now_ms ? meet(c, revision) : 0;
  if (c->may_have_ended_runs) met += holt__ended_trim(c, revision);
  return met;
}
