/* tombstone.c - what remains of a job that was canceled or purged while it ran. From version 5 on.
 *
 * Its worker may still be at work. So a tombstone takes the job's key, and its place in the limits of tenant
 * and queue, until the worker reports on the job or the lease is over. No reader sees a tombstone as a job.
 * In sides[HOLT__MORE]:
 *
 *   'h' fence number, big-endian -> the end of the lease, its revision u64; key, tenant, each u16 + bytes
 *
 * For a job with an owner, the queue and id of its delayed reply (reply.c) follow, each u16 + bytes.
 * The key of that item is the reference of its deadline.
 *
 * The tombstones of a destroyed queue are orphans. They wait in a batch (collections/finalizer.c) that is due
 * when the last of their leases is over. A new queue of that name adopts them before it gets its first job.
 */
#include "objects/jobs/index/lists.h"
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"

struct holt_buf holt__tombstone_ref(uint8_t out[HOLT__TOMBSTONE_REF_BYTES], uint64_t number, uint64_t fence) {
  out[0] = HOLT__REF_TOMBSTONE;
  holt__position_key(out + 1, fence);
  holt__position_key(out + 9, number);
  return holt_buf(out, HOLT__TOMBSTONE_REF_BYTES);
}

bool holt__tombstone_read(const struct holt_item *item, struct holt__tombstone *tombstone) {
  if (!item || item->key_len != HOLT__TOMBSTONE_REF_BYTES) return false;
  if (item->bytes[0] != HOLT__REF_TOMBSTONE) return false;
  struct holt_reader in = holt_reader(holt_item_value(item));
  tombstone->fence = holt__position_of(item->bytes + 1);
  tombstone->number = holt__position_of(item->bytes + 9);
  tombstone->until_ms = holt_read_u64(&in);
  tombstone->revision = holt_read_u64(&in);
  tombstone->key = holt_read_bytes(&in, holt_read_u16(&in));
  tombstone->tenant = holt_read_bytes(&in, holt_read_u16(&in));
  tombstone->reply = tombstone->reply_id = holt_buf(NULL, 0);
  if (holt_reader_left(&in) > 0) {
    tombstone->reply = holt_read_bytes(&in, holt_read_u16(&in));
    tombstone->reply_id = holt_read_bytes(&in, holt_read_u16(&in));
  }
  return !in.failed;
}

static struct holt_item *item_new(const struct holt__run *run, const struct holt__tombstone *tombstone) {
  uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
  struct holt_writer out = {0};
  holt_write_u64(&out, tombstone->until_ms);
  holt_write_u64(&out, tombstone->revision);
  holt__job_put_text(holt_writer_grow(&out, 2 + tombstone->key.len), tombstone->key);
  holt__job_put_text(holt_writer_grow(&out, 2 + tombstone->tenant.len), tombstone->tenant);
  if (tombstone->reply.len > 0) {
    holt__job_put_text(holt_writer_grow(&out, 2 + tombstone->reply.len), tombstone->reply);
    holt__job_put_text(holt_writer_grow(&out, 2 + tombstone->reply_id.len), tombstone->reply_id);
  }
  struct holt_buf ref = holt__tombstone_ref(room, tombstone->number, tombstone->fence);
  struct holt_item *item = holt_item_new(ref, holt_buf(out.data, out.len), run->revision);
  holt_writer_free(&out);
  return item;
}

void holt__tombstone_store(struct holt__run *run, struct holt_object *queue,
                           const struct holt__tombstone *tombstone) {
  struct holt_item *item = item_new(run, tombstone);
  holt__run_side_put(run, queue, HOLT__MORE, holt_item_key(item), holt_item_value(item));
  holt__due_add(run->c, queue, tombstone->until_ms, holt_item_key(item));
  holt_item_drop(item);
  if (tombstone->key.len > 0) holt__key_hold(run, queue, tombstone->key, tombstone->number);
  if (tombstone->tenant.len > 0) holt__tenant_count_tombstone(run, queue, tombstone->tenant, 1);
  queue->tallies[HOLT__TOMBSTONES] += tombstone->fence != HOLT__PARKED_FENCE;
}

static struct holt__tombstone tombstone_of(const struct holt__job *job) {
  struct holt__tombstone tombstone = {.number = job->number,
                                      .fence = job->fence,
                                      .until_ms = job->due_ms,
                                      .revision = job->record->revision,
                                      .tenant = job->tenant};
  if (holt__job_is_ordered(job)) tombstone.key = job->key;
  if (holt__terms_await_worker(job)) {
    tombstone.reply = job->reply;
    tombstone.reply_id = job->id;
  }
  return tombstone;
}

/* The running jobs that block others, in the index of a queue. Under the option `concurrency` all do. */
struct blocking {
  struct holt_cursor cursor;
  uint8_t list; /* The first byte of their keys. */
};

static void seek_blocking(struct blocking *jobs, const struct holt_object *queue,
                          const struct holt_tree *index) {
  uint8_t room[HOLT__LIST_KEY_MAX];
  struct holt_buf leased = holt__list_key(room, &(struct holt_job_filter){.state = HOLT_JOB_LEASED}, 0);
  jobs->list = queue->tallies[HOLT__CONCURRENCY] != 0 ? leased.data[0] : HOLT__BLOCKING;
  holt_cursor_seek(&jobs->cursor, index, holt_buf(&jobs->list, 1));
}

/* The tombstone for the next of these jobs. */
static bool next_blocking(struct blocking *jobs, const struct holt_tree *records,
                          struct holt__tombstone *tombstone) {
  const struct holt_item *item = holt_cursor_next(&jobs->cursor);
  if (!item || item->bytes[0] != jobs->list) return false;
  uint8_t place[8];
  holt__position_key(place, holt__list_number(item));
  struct holt_item *record = holt_tree_get(records, holt_buf(place, sizeof place));
  struct holt__job job;
  bool is_there = record && holt__job_read(record, &job);
  HOLT_ASSERT(is_there);
  job.record = record;
  *tombstone = tombstone_of(&job);
  return true;
}

/* Stand behind the tombstones of parked jobs, which a purge drops. */
static void seek_leases(struct holt_cursor *cursor, const struct holt_tree *side) {
  uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
  holt_cursor_seek(cursor, side, holt__tombstone_ref(room, 0, HOLT__PARKED_FENCE + 1));
}

/* --- Orphans -------------------------------------------------------------------------------------------- */

/* The batch with the orphans of the queue's name, or NULL. */
static struct holt__batch *find_orphans(const struct holt__run *run, const struct holt_object *queue) {
  struct holt__tombstone tombstone;
  for (struct holt__batch *batch = run->c->batches; batch; batch = batch->next) {
    if (strcmp(batch->name, queue->name) != 0) continue;
    if (holt__tombstone_read(holt_tree_first(&batch->items), &tombstone)) return batch;
  }
  return NULL;
}

static void add_orphan(struct holt__run *run, const struct holt_object *queue,
                       const struct holt__tombstone *tombstone) {
  struct holt__batch *batch = find_orphans(run, queue);
  if (!batch) batch = holt__batch_new(run->c, queue->kind, queue->name, tombstone->until_ms);
  if (tombstone->until_ms > batch->due_ms) holt__batch_postpone(run->c, batch, tombstone->until_ms);
  holt__batch_put(run->c, batch, item_new(run, tombstone));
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
  struct holt__tombstone tombstone;
  holt_cursor_seek(&cursor, &items, holt_buf(NULL, 0));
  while (holt__tombstone_read(holt_cursor_next(&cursor), &tombstone)) {
    uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
    if (tombstone.revision == revision && tombstone.until_ms == until_ms)
      remove_orphan(run, batch, holt__tombstone_ref(room, tombstone.number, tombstone.fence));
  }
  holt_tree_bury(&items, &run->c->grave);
}

void holt__tombstones_orphan(struct holt__run *run, struct holt_object *queue) {
  if (run->c->version < 5) return;
  struct holt_cursor cursor;
  struct holt__tombstone tombstone;
  seek_leases(&cursor, &queue->sides[HOLT__MORE]);
  while (holt__tombstone_read(holt_cursor_next(&cursor), &tombstone)) add_orphan(run, queue, &tombstone);
  struct blocking jobs;
  seek_blocking(&jobs, queue, &queue->index);
  while (next_blocking(&jobs, &queue->sides[HOLT__JOBS], &tombstone)) add_orphan(run, queue, &tombstone);
}

void holt__tombstones_adopt(struct holt__run *run, struct holt_object *queue) {
  struct holt__batch *batch = find_orphans(run, queue);
  struct holt__tombstone tombstone;
  while (batch && holt__tombstone_read(holt_tree_first(&batch->items), &tombstone)) {
    uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
    if (tombstone.until_ms > run->c->now_ms) holt__tombstone_store(run, queue, &tombstone);
    remove_orphan(run, batch, holt__tombstone_ref(room, tombstone.number, tombstone.fence));
  }
}

/* --- Beginning ------------------------------------------------------------------------------------------ */

void holt__tombstone_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (run->c->version < 5) return;
  bool blocks_others = holt__job_blocks_others(job) || queue->tallies[HOLT__CONCURRENCY] != 0;
  if (!blocks_others && !holt__terms_await_worker(job)) return;
  struct holt__tombstone tombstone = tombstone_of(job);
  holt__tombstone_store(run, queue, &tombstone);
}

void holt__tombstones_begin(struct holt__run *run, struct holt_object *queue, const struct holt_tree *index,
                            const struct holt_tree *records) {
  if (run->c->version < 5) return;
  struct blocking jobs;
  struct holt__tombstone tombstone;
  seek_blocking(&jobs, queue, index);
  while (next_blocking(&jobs, records, &tombstone)) holt__tombstone_store(run, queue, &tombstone);
}

void holt__tombstones_keep(struct holt__run *run, struct holt_object *queue, const struct holt_tree *side) {
  struct holt_cursor cursor;
  struct holt__tombstone tombstone;
  seek_leases(&cursor, side);
  while (holt__tombstone_read(holt_cursor_next(&cursor), &tombstone))
    holt__tombstone_store(run, queue, &tombstone);
}

void holt__tombstone_restored(struct holt_collections *c, struct holt_object *queue,
                              const struct holt_item *item) {
  struct holt__tombstone tombstone;
  if (!holt__tombstone_read(item, &tombstone)) return;
  holt__due_add(c, queue, tombstone.until_ms, holt_item_key(item));
  queue->tallies[HOLT__TOMBSTONES] += tombstone.fence != HOLT__PARKED_FENCE;
}
