/* advance.c - what the machine does by itself before each entry of the log, in bounded pieces: it expires
 * deadlines and leased entries, finalizes batches, and from version 5 on compacts items near the quota.
 *
 * From version 8 on, the due TTLs that an entry leaves behind are a backlog. A write expires only a few of
 * them, and the leader's clock entries do the rest. Deadlines keep their order. So a write expires a whole
 * piece if it touches an overdue entry (apply.c), or if the deadline of a lock or job waits behind them.
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include <string.h>

#include "base/bounds.h"
#include "objects/collections/leases.h"
#include "objects/collections/model.h"

enum {
  PIECE = HOLT__DUE_PIECE, /* One entry expires so many deadlines, and compacts so many items. */
  SHARE_MIN = 2,           /* A write expires so many TTLs of a backlog, */
  SHARE_BYTES = 16,        /* and one more for so many of its bytes. */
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

static const struct holt_item *first_map(const struct holt_collections *c) {
  return holt_tree_first(&c->due_maps);
}

static const struct holt_item *first_other(const struct holt_collections *c) {
  return holt_tree_first(&c->due);
}

static const struct holt_item *first_of_all(const struct holt_collections *c) {
  if (c->due_maps.count == 0) return first_other(c);
  const struct holt_item *map = first_map(c);
  const struct holt_item *other = first_other(c);
  if (other == NULL) return map;
  return holt_buf_compare(holt_item_key(map), holt_item_key(other)) < 0 ? map : other;
}

static uint64_t deadline_ms_of(const struct holt_item *item) {
  return item ? holt__position_of(item->bytes) : UINT64_MAX;
}

static uint64_t next_due_ms(const struct holt_collections *c) {
  if (c->leased.count > 0 && holt__leases_are_due(c)) return c->now_ms;
  uint64_t deadline_ms = deadline_ms_of(first_of_all(c));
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

/* How many deadlines an entry may expire. `previous_ms` is the time of the entry before it. */
static uint32_t deadlines_max(const struct holt_collections *c, uint64_t previous_ms, size_t write_bytes) {
  if (write_bytes == 0 || c->version < HOLT__BACKLOG_VERSION) return PIECE;
  bool has_backlog = deadline_ms_of(first_map(c)) <= previous_ms;
  bool delays_others = deadline_ms_of(first_other(c)) <= c->now_ms;
  if (!has_backlog || delays_others) return PIECE;
  return (uint32_t)holt_min(SHARE_MIN + write_bytes / SHARE_BYTES, PIECE);
}

static uint32_t expire(struct holt__run *run, uint32_t count_max) {
  struct holt_collections *c = run->c;
  uint32_t met = 0;
  for (; met < count_max; met++) {
    const struct holt_item *first = first_of_all(c);
    if (first == NULL || deadline_ms_of(first) > c->now_ms) break;
    struct holt_object *object;
    memcpy(&object, holt_item_value(first).data, sizeof(struct holt_object *));
    holt__due_meet_first(run, object);
    holt__object_end_if_idle(c, object);
  }
  return met;
}

void holt__expire_deferred(struct holt_collections *c) {
  struct holt__run run = {.c = c, .revision = c->revision};
  c->expired_by_commands = expire(&run, c->deferred_deadlines);
  c->deferred_deadlines = 0;
}

uint32_t holt_collections_expired_by_commands(const struct holt_collections *c) {
  return c->expired_by_commands;
}

static uint32_t meet(struct holt_collections *c, uint32_t count_max) {
  struct holt__run run = {.c = c, .revision = c->revision};
  uint32_t met = expire(&run, count_max);
  c->deferred_deadlines = PIECE - count_max;
  for (; met < PIECE && holt__leases_are_due(c); met++) holt__leases_expire_one(&run);
  return met + holt__finalizer_run(&run);
}

uint32_t holt_collections_advance_for(struct holt_collections *c, uint64_t revision, uint64_t now_ms,
                                      size_t write_bytes) {
  uint64_t previous_ms = c->now_ms;
  if (now_ms > c->now_ms) c->now_ms = now_ms;
  if (c->past_from == UINT64_MAX) c->past_from = revision - 1;
  c->revision = revision;
  c->expired_by_commands = 0;
  c->deferred_deadlines = 0;
  uint32_t met = next_due_ms(c) <= c->now_ms ? meet(c, deadlines_max(c, previous_ms, write_bytes)) : 0;
  if (needs_compaction(c)) met += compact(c, revision);
  return met;
}

uint32_t holt_collections_advance(struct holt_collections *c, uint64_t revision, uint64_t now_ms) {
  return holt_collections_advance_for(c, revision, now_ms, 0);
}
