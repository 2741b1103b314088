/* tombstone_reap.c - the ways in which a hold (tombstone.c) ends, so that the next job of its key or tenant may run. */
#include "jobs/tenant.h"

void holt__hold_end(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  struct holt_item *item = holt_tree_get(&queue->sides[HOLT__MORE], ref);
  struct holt__hold hold;
  if (!holt__hold_read(item, &hold)) return;
  holt_item_hold(item);
  holt__due_remove(run->c, queue, hold.until_ms, holt_item_key(item));
  holt__run_side_take(run, queue, HOLT__MORE, holt_item_key(item));
  if (hold.tenant.len > 0) holt__tenant_count_hold(run, queue, hold.tenant, -1);
  if (hold.key.len > 0) {
    holt__key_release(run, queue, hold.key);
    holt__job_unblock_next(run, queue, hold.key);
  }
  if (hold.reply.len > 0) holt__reply_release(run, queue->name, hold.reply, hold.reply_id);
  holt_item_drop(item);
}

void holt__hold_release(struct holt__run *run, struct holt_object *queue, uint64_t number, uint64_t fence) {
  uint8_t room[HOLT__HOLD_REF_BYTES];
  struct holt_buf ref = holt__hold_ref(room, number, fence);
  holt__orphan_release(run, queue, ref);
  holt__hold_end(run, queue, ref);
}

void holt__hold_unreserve(struct holt__run *run, struct holt_object *queue, uint64_t revision,
                          uint64_t until_ms) {
  holt__orphans_unreserve(run, queue, revision, until_ms);
  uint8_t from[9] = {[8] = HOLT__REF_HOLD};
  struct holt_cursor cursor;
  holt__position_key(from, until_ms);
  holt_cursor_seek(&cursor, &queue->due, holt_buf(from, sizeof from));
  for (const struct holt_item *due; (due = holt_cursor_next(&cursor)) != NULL;) {
    if (memcmp(due->bytes, from, sizeof from) != 0) return;
    struct holt_buf ref = holt_buf(due->bytes + 8, due->key_len - 8);
    struct holt__hold hold;
    if (holt__hold_read(holt_tree_get(&queue->sides[HOLT__MORE], ref), &hold) && hold.revision == revision) {
      holt__hold_end(run, queue, ref);
      holt_cursor_seek(&cursor, &queue->due, holt_buf(from, sizeof from)); /* A batch may have more. */
    }
  }
}
