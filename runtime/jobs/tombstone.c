/* tombstone.c - what remains of a job that was canceled or purged while it ran. From version 5 on.
 *
 * Its worker may still be at work. So a hold takes the job's key, and its place in the tenant's limit, until
 * the worker reports on the job or the lease is over. No reader sees a hold as a job. In sides[HOLT__MORE]:
 *
 *   'h' fence number, big-endian -> the end of the lease, its revision u64; key, tenant, each u16 + bytes
 *
 * For a job with an owner, the queue and id of its delayed reply (reply.c) follow, each u16 + bytes.
 * The key of that item is the reference of its deadline.
 *
 * The holds of a destroyed queue are orphans. They wait in a batch (collections/finalizer.c) that is due when
 * the last of their leases is over. A new queue of that name adopts them before it gets its first job. */
#include "jobs/park.h"
#include "jobs/tenant.h"

struct holt_buf holt__hold_ref(uint8_t out[HOLT__HOLD_REF_BYTES], uint64_t number, uint64_t fence) {
  out[0] = HOLT__REF_HOLD;
  holt__position_key(out + 1, fence);
  holt__position_key(out + 9, number);
  return holt_buf(out, HOLT__HOLD_REF_BYTES);
}

bool holt__hold_read(const struct holt_item *item, struct holt__hold *hold) {
  if (!item || item->key_len != HOLT__HOLD_REF_BYTES) return false;
  if (item->bytes[0] != HOLT__REF_HOLD) return false;
  struct holt_reader in = holt_reader(holt_item_value(item));
  hold->fence = holt__position_of(item->bytes + 1);
  hold->number = holt__position_of(item->bytes + 9);
  hold->until_ms = holt_read_u64(&in);
  hold->revision = holt_read_u64(&in);
  hold->key = holt_read_bytes(&in, holt_read_u16(&in));
  hold->tenant = holt_read_bytes(&in, holt_read_u16(&in));
  hold->reply = hold->reply_id = holt_buf(NULL, 0);
  if (holt_reader_left(&in) > 0) {
    hold->reply = holt_read_bytes(&in, holt_read_u16(&in));
    hold->reply_id = holt_read_bytes(&in, holt_read_u16(&in));
  }
  return !in.failed;
}

static struct holt_item *item_new(const struct holt__run *run, const struct holt__hold *hold) {
  uint8_t room[HOLT__HOLD_REF_BYTES];
  struct holt_writer out = {0};
  holt_write_u64(&out, hold->until_ms);
  holt_write_u64(&out, hold->revision);
  holt__job_put_text(holt_writer_grow(&out, 2 + hold->key.len), hold->key);
  holt__job_put_text(holt_writer_grow(&out, 2 + hold->tenant.len), hold->tenant);
  if (hold->reply.len > 0) {
    holt__job_put_text(holt_writer_grow(&out, 2 + hold->reply.len), hold->reply);
    holt__job_put_text(holt_writer_grow(&out, 2 + hold->reply_id.len), hold->reply_id);
  }
  struct holt_buf ref = holt__hold_ref(room, hold->number, hold->fence);
  struct holt_item *item = holt_item_new(ref, holt_buf(out.data, out.len), run->revision);
  holt_writer_free(&out);
  return item;
}

void holt__hold_store(struct holt__run *run, struct holt_object *queue, const struct holt__hold *hold) {
  struct holt_item *item = item_new(run, hold);
  holt__run_side_put(run, queue, HOLT__MORE, holt_item_key(item), holt_item_value(item));
  holt__due_add(run->c, queue, hold->until_ms, holt_item_key(item));
  holt_item_drop(item);
  if (hold->key.len > 0) holt__key_hold(run, queue, hold->key, hold->number);
  if (hold->tenant.len > 0) holt__tenant_count_hold(run, queue, hold->tenant, 1);
}

static struct holt__hold hold_of(const struct holt__job *job) {
  struct holt__hold hold = {.number = job->number,
                            .fence = job->fence,
                            .until_ms = job->due_ms,
                            .revision = job->record->revision,
                            .tenant = job->tenant};
  if (holt__job_is_ordered(job)) hold.key = job->key;
  if (holt__terms_await_worker(job)) {
    hold.reply = job->reply;
    hold.reply_id = job->id;
  }
  return hold;
}

/* The hold for the next job that blocks others. The cursor is in the queue's index. */
static bool next_blocking(struct holt_cursor *cursor, const struct holt_tree *records,
                          struct holt__hold *hold) {
  const struct holt_item *item = holt_cursor_next(cursor);
  if (!item || item->bytes[0] != HOLT__BLOCKING) return false;
  struct holt_item *record = holt_tree_get(records, holt_buf(item->bytes + 1, 8));
  struct holt__job job;
  bool is_there = record && holt__job_read(record, &job);
  HOLT_ASSERT(is_there);
  job.record = record;
  *hold = hold_of(&job);
  return true;
}

/* Stand behind the holds of parked jobs, which a purge drops. */
static void seek_leases(struct holt_cursor *cursor, const struct holt_tree *side) {
  uint8_t room[HOLT__HOLD_REF_BYTES];
  holt_cursor_seek(cursor, side, holt__hold_ref(room, 0, HOLT__PARKED_FENCE + 1));
}

/* --- Orphans -------------------------------------------------------------------------------------------- */

/* The batch with the orphans of the queue's name, or NULL. */
static struct holt__batch *find_orphans(const struct holt__run *run, const struct holt_object *queue) {
  struct holt__hold hold;
  for (struct holt__batch *batch = run->c->batches; batch; batch = batch->next) {
    if (strcmp(batch->name, queue->name) != 0) continue;
    if (holt__hold_read(holt_tree_first(&batch->items), &hold)) return batch;
  }
  return NULL;
}

static void add_orphan(struct holt__run *run, const struct holt_object *queue,
                       const struct holt__hold *hold) {
  struct holt__batch *batch = find_orphans(run, queue);
  if (!batch) batch = holt__batch_new(run->c, queue->kind, queue->name, hold->until_ms);
  if (hold->until_ms > batch->due_ms) holt__batch_postpone(run->c, batch, hold->until_ms);
  holt__batch_put(run->c, batch, item_new(run, hold));
}

static void remove_orphan(struct holt__run *run, struct holt__batch *batch, struct holt_buf ref) {
  holt__batch_remove(run->c, batch, ref);
  if (batch->items.count > 0) return;
  holt__batch_postpone(run->c, batch, run->c->now_ms); /* The finalizer frees an empty batch that is due. */
  run->has_batch = true;
}

void holt__orphan_release(struct holt__run *run, const struct holt_object *queue, struct holt_buf ref) {
  struct holt__batch *batch = find_orphans(run, queue);
  if (batch && holt_tree_get(&batch->items, ref)) remove_orphan(run, batch, ref);
}

void holt__orphans_unreserve(struct holt__run *run, const struct holt_object *queue, uint64_t revision,
                             uint64_t until_ms) {
  struct holt__batch *batch = find_orphans(run, queue);
  if (!batch) return;
  struct holt_tree items = holt_tree_share(&batch->items);
  struct holt_cursor cursor;
  struct holt__hold hold;
  holt_cursor_seek(&cursor, &items, holt_buf(NULL, 0));
  while (holt__hold_read(holt_cursor_next(&cursor), &hold)) {
    uint8_t room[HOLT__HOLD_REF_BYTES];
    if (hold.revision == revision && hold.until_ms == until_ms)
      remove_orphan(run, batch, holt__hold_ref(room, hold.number, hold.fence));
  }
  holt_tree_bury(&items, &run->c->grave);
}

void holt__holds_orphan(struct holt__run *run, struct holt_object *queue) {
  if (run->c->version < 5) return;
  struct holt_cursor cursor;
  struct holt__hold hold;
  seek_leases(&cursor, &queue->sides[HOLT__MORE]);
  while (holt__hold_read(holt_cursor_next(&cursor), &hold)) add_orphan(run, queue, &hold);
  holt_cursor_seek(&cursor, &queue->index, holt_buf((uint8_t[]){HOLT__BLOCKING}, 1));
  while (next_blocking(&cursor, &queue->sides[HOLT__JOBS], &hold)) add_orphan(run, queue, &hold);
}

void holt__holds_adopt(struct holt__run *run, struct holt_object *queue) {
  struct holt__batch *batch = find_orphans(run, queue);
  struct holt__hold hold;
  while (batch && holt__hold_read(holt_tree_first(&batch->items), &hold)) {
    uint8_t room[HOLT__HOLD_REF_BYTES];
    if (hold.until_ms > run->c->now_ms) holt__hold_store(run, queue, &hold);
    remove_orphan(run, batch, holt__hold_ref(room, hold.number, hold.fence));
  }
}

/* --- Beginning ------------------------------------------------------------------------------------------ */

void holt__hold_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (run->c->version < 5) return;
  if (!holt__job_blocks_others(job) && !holt__terms_await_worker(job)) return;
  struct holt__hold hold = hold_of(job);
  holt__hold_store(run, queue, &hold);
}

void holt__holds_begin(struct holt__run *run, struct holt_object *queue, const struct holt_tree *index,
                       const struct holt_tree *records) {
  if (run->c->version < 5) return;
  struct holt_cursor cursor;
  struct holt__hold hold;
  holt_cursor_seek(&cursor, index, holt_buf((uint8_t[]){HOLT__BLOCKING}, 1));
  while (next_blocking(&cursor, records, &hold)) holt__hold_store(run, queue, &hold);
}

void holt__holds_keep(struct holt__run *run, struct holt_object *queue, const struct holt_tree *side) {
  struct holt_cursor cursor;
  struct holt__hold hold;
  seek_leases(&cursor, side);
  while (holt__hold_read(holt_cursor_next(&cursor), &hold)) holt__hold_store(run, queue, &hold);
}

void holt__hold_restored(struct holt_collections *c, struct holt_object *queue,
                         const struct holt_item *item) {
  struct holt__hold hold;
  if (holt__hold_read(item, &hold)) holt__due_add(c, queue, hold.until_ms, holt_item_key(item));
}
