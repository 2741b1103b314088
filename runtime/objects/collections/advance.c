/* advance.c - what the machine does by itself before each entry of the log, in bounded pieces: it expires
 * deadlines and leased entries, finalizes batches, and from version 5 on compacts items near the quota.
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include <string.h>

#include "objects/collections/leases.h"
#include "objects/collections/model.h"

enum {
  PIECE = 256, /* One entry expires so many deadlines, and compacts so many items: a few milliseconds. */
  COMPACT_PERCENT =
      70, /* Of the quota. It is below the level of the alert, so what can shrink rarely raises that. */
  COMPACT_MS = 100, /* If no entry comes for so long, the leader writes one in order to compact. */
};

static bool needs_compaction(const struct holt_collections *c) {
  if (!c->may_compact || c->version < 5) return false;
  return c->quota.max_bytes != 0 && c->bytes > c->quota.max_bytes / 100 * COMPACT_PERCENT;
}

static uint32_t compact(struct holt_collections *c, uint64_t revision) {
  struct holt__run run = {.c = c, .revision = revision};
  for (uint32_t count = 0; count < PIECE; count++) {
    if (!needs_compaction(c)) return count;
    c->may_compact = c->model->compact(&run);
    if (!c->may_compact) return count;
  }
  return PIECE;
}

static uint64_t first_deadline_ms(const struct holt_collections *c) {
  const struct holt_item *first = holt_tree_first(&c->due);
  return first ? holt__position_of(first->bytes) : UINT64_MAX;
}

static uint64_t next_due_ms(const struct holt_collections *c) {
  if (c->leased.count > 0 && holt__leases_are_due(c)) return c->now_ms;
  uint64_t deadline_ms = first_deadline_ms(c);
  if (!c->batches) return deadline_ms;
  uint64_t batch_ms = holt__finalizer_due_ms(c);
  return batch_ms < deadline_ms ? batch_ms : deadline_ms;
}

uint64_t holt_collections_due_ms(const struct holt_collections *c) {
  uint64_t due_ms = next_due_ms(c);
  if (!needs_compaction(c)) return due_ms;
  return due_ms < c->now_ms + COMPACT_MS ? due_ms : c->now_ms + COMPACT_MS;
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
    object->type->due(&run, object, holt_buf(due->bytes + 8, due->key_len - 8));
    holt_item_drop(due);
    holt__object_end_if_idle(c, object);
  }
  for (; met < PIECE && holt__leases_are_due(c); met++) holt__leases_expire_one(&run);
  return met + holt__finalizer_run(&run);
}

uint32_t holt_collections_advance(struct holt_collections *c, uint64_t revision, uint64_t now_ms) {
  if (now_ms > c->now_ms) c->now_ms = now_ms;
  if (c->past_from == UINT64_MAX) c->past_from = revision - 1;
  c->revision = revision;
  uint32_t met = next_due_ms(c) <= c->now_ms ? meet(c, revision) : 0;
  if (needs_compaction(c)) met += compact(c, revision);
  return met;
}
