/* tombstone_reap.c - the ways in which a tombstone (tombstone.c) ends, so that the next job of its key or
 * tenant may run. */
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"

void holt__tombstone_end(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  struct holt_item *item = holt_tree_get(&queue->sides[HOLT__MORE], ref);
  struct holt__tombstone tombstone;
  if (!holt__tombstone_read(item, &tombstone)) return;
  holt_item_hold(item);
  holt__due_remove(run->c, queue, tombstone.until_ms, holt_item_key(item));
  holt__run_side_take(run, queue, HOLT__MORE, holt_item_key(item));
  queue->tallies[HOLT__TOMBSTONES] -= tombstone.fence != HOLT__PARKED_FENCE;
  if (tombstone.tenant.len > 0) holt__tenant_count_tombstone(run, queue, tombstone.tenant, -1);
  if (tombstone.key.len > 0) {
    holt__key_release(run, queue, tombstone.key);
    holt__job_unblock_next(run, queue, tombstone.key);
  }
  if (tombstone.reply.len > 0) holt__reply_release(run, queue->name, tombstone.reply, tombstone.reply_id);
  holt__queue_note_free_place(run, queue);
  holt_item_drop(item);
}

void holt__tombstone_release(struct holt__run *run, struct holt_object *queue, uint64_t number,
                             uint64_t fence) {
  uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
  struct holt_buf ref = holt__tombstone_ref(room, number, fence);
  holt__orphan_release(run, queue, ref);
  holt__tombstone_end(run, queue, ref);
}

void holt__tombstone_unreserve(struct holt__run *run, struct holt_object *queue, uint64_t revision,
                               uint64_t until_ms) {
  holt__orphans_unreserve(run, queue, revision, until_ms);
  uint8_t from[9] = {[8] = HOLT__REF_TOMBSTONE};
  struct holt_cursor cursor;
  holt__position_key(from, until_ms);
  holt_cursor_seek(&cursor, &queue->due, holt_buf(from, sizeof from));
  for (const struct holt_item *due; (due = holt_cursor_next(&cursor)) != NULL;) {
    if (memcmp(due->bytes, from, sizeof from) != 0) return;
    struct holt_buf ref = holt_buf(due->bytes + 8, due->key_len - 8);
    struct holt__tombstone tombstone;
    if (holt__tombstone_read(holt_tree_get(&queue->sides[HOLT__MORE], ref), &tombstone) &&
        tombstone.revision == revision) {
      holt__tombstone_end(run, queue, ref);
      holt_cursor_seek(&cursor, &queue->due, holt_buf(from, sizeof from)); /* A batch may have more. */
    }
  }
}
