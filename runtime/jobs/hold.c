/* hold.c - what remains of a job that was canceled or purged while it ran. From version 5 on.
 *
 * Its worker may still be at work. So a hold takes the job's key, and its place in the tenant's limit, until
 * the worker reports on the job or the lease is over. No reader sees a hold as a job. In sides[HOLT__MORE]:
 *
 *   'h' fence number, big-endian -> the end of the lease, its revision u64; key, tenant, each u16 + bytes
 *
 * The key of that item is the reference of its deadline. */
#include "jobs/tenant.h"

enum { REF_BYTES = 17 };

static struct holt_buf ref_of(uint8_t out[REF_BYTES], uint64_t number, uint64_t fence) {
  out[0] = HOLT__REF_HOLD;
  holt__position_key(out + 1, fence);
  holt__position_key(out + 9, number);
  return holt_buf(out, REF_BYTES);
}

bool holt__hold_read(const struct holt_item *item, struct holt__hold *hold) {
  if (!item || item->key_len != REF_BYTES) return false;
  if (item->bytes[0] != HOLT__REF_HOLD) return false;
  struct holt_reader in = holt_reader(holt_item_value(item));
  hold->fence = holt__position_of(item->bytes + 1);
  hold->number = holt__position_of(item->bytes + 9);
  hold->until_ms = holt_read_u64(&in);
  hold->revision = holt_read_u64(&in);
  hold->key = holt_read_bytes(&in, holt_read_u16(&in));
  hold->tenant = holt_read_bytes(&in, holt_read_u16(&in));
  return !in.failed;
}

static void store(struct holt__run *run, struct holt_object *queue, const struct holt__hold *hold) {
  uint8_t room[REF_BYTES];
  struct holt_buf ref = ref_of(room, hold->number, hold->fence);
  struct holt_writer out = {0};
  holt_write_u64(&out, hold->until_ms);
  holt_write_u64(&out, hold->revision);
  holt__job_put_text(holt_writer_grow(&out, 2 + hold->key.len), hold->key);
  holt__job_put_text(holt_writer_grow(&out, 2 + hold->tenant.len), hold->tenant);
  holt__run_side_put(run, queue, HOLT__MORE, ref, holt_buf(out.data, out.len));
  holt_writer_free(&out);
  holt__due_add(run->c, queue, hold->until_ms, ref);
  if (hold->key.len > 0) holt__key_hold(run, queue, hold->key, hold->number);
  if (hold->tenant.len > 0) holt__tenant_count_hold(run, queue, hold->tenant, 1);
}

void holt__hold_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (run->c->version < 5 || !holt__job_blocks_others(job)) return;
  struct holt__hold hold = {.number = job->number,
                            .fence = job->fence,
                            .until_ms = job->due_ms,
                            .revision = job->record->revision,
                            .tenant = job->tenant};
  if (holt__job_is_ordered(job)) hold.key = job->key;
  store(run, queue, &hold);
}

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
  holt_item_drop(item);
}

void holt__hold_release(struct holt__run *run, struct holt_object *queue, uint64_t number, uint64_t fence) {
  uint8_t room[REF_BYTES];
  holt__hold_end(run, queue, ref_of(room, number, fence));
}

void holt__hold_unreserve(struct holt__run *run, struct holt_object *queue, uint64_t revision,
                          uint64_t until_ms) {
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

void holt__holds_keep(struct holt__run *run, struct holt_object *queue, const struct holt_tree *side) {
  struct holt_cursor cursor;
  struct holt__hold hold;
  holt_cursor_seek(&cursor, side, holt_buf((uint8_t[]){HOLT__REF_HOLD}, 1));
  while (holt__hold_read(holt_cursor_next(&cursor), &hold)) store(run, queue, &hold);
}

void holt__hold_restored(struct holt_collections *c, struct holt_object *queue,
                         const struct holt_item *item) {
  struct holt__hold hold;
  if (holt__hold_read(item, &hold)) holt__due_add(c, queue, hold.until_ms, holt_item_key(item));
}
