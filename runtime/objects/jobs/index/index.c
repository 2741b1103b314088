/* index.c - what is derived from the jobs of a queue, so that no figure needs a pass over them.
 *
 * It is in the queue's `tallies` and `index`, which are in no snapshot and no hash. Views read only
 * the lists in it (lists.c), so its counts change in place. Its items, by the first byte of their key:
 *
 *   BY_AGE      a second, big-endian    -> how many jobs were first ready in it u64, the first such time u64
 *   BY_READY_AGE the same for ready jobs, by when they last became ready, if the policy asks for it
 *   BY_ORIGIN   the name of a queue     -> how many dead letters came from it u64, 0 u64
 *   BY_TENANT   u8 + tenant, that name  -> the same for one tenant
 *   BY_ID       u16 + id, number        -> nothing: a dead letter, whose id its queue does not remember
 *   BY_JOB      a hash, number          -> nothing: a dead letter, by its origin with its id or number there
 *   BLOCKING    a number, big-endian    -> nothing: a leased job with a key or a tenant
 *   READY_LETTER a hash, a ready key    -> nothing: a ready dead letter, by its origin, in the queue's order
 *   LAST_ERROR                          -> number u64, u16 + id, the error
 *   BY_TIME, BY_LIMIT, BY_EXPIRY: see alarm.c
 *
 * The items of dead letters and leased jobs follow from the records alone. So they are the same at all
 * members, and `listed_bytes` counts them for the quota. */
#include <string.h>

#include "base/rand.h"
#include "objects/collections/estimate.h"
#include "objects/jobs/index/lists.h"
#include "objects/jobs/index/origins.h"
#include "objects/jobs/index/tenant.h"

enum { FAILING = HOLT_JOB_STATES, FAILURES }; /* places in tallies, after those of the states */
_Static_assert((int)FAILURES < (int)HOLT__HELD_BACK, "every tally has a place");

enum { NAME_BYTES_MAX = 255, HASH_HEAD_BYTES = 9 };

static const uint8_t ERROR_KEY[] = {HOLT__LAST_ERROR};

/* Change the count under `key`, and note the least `mark`. A count of 0 has no item. */
static void count(struct holt_object *queue, struct holt_buf key, int step, uint64_t mark) {
  struct holt_item *item = holt_tree_get(&queue->index, key);
  if (!item) {
    HOLT_ASSERT(step > 0);
    uint8_t first[16] = {0};
    holt_put_u64(first + 8, mark);
    item = holt_item_new(key, holt_buf(first, sizeof first), 0);
    holt_tree_put(&queue->index, item);
  }
  uint8_t *value = item->bytes + item->key_len;
  holt_put_u64(value, holt_get_u64(value) + (uint64_t)step);
  if (mark < holt_get_u64(value + 8)) holt_put_u64(value + 8, mark);
  if (holt_get_u64(value) == 0) holt_item_drop(holt_tree_remove(&queue->index, key));
}

void holt__index_age(struct holt_object *queue, uint64_t since_ms, int step) {
  if (since_ms == 0) return;
  uint8_t key[9] = {HOLT__BY_AGE};
  holt__position_key(key + 1, since_ms / 1000);
  count(queue, holt_buf(key, sizeof key), step, since_ms);
}

/* --- Dead letters -------------------------------------------------------------------------------------- */

static struct holt_buf origin_key(uint8_t out[NAME_BYTES_MAX + 1], struct holt_buf from) {
  size_t len = from.len < NAME_BYTES_MAX ? from.len : NAME_BYTES_MAX;
  out[0] = HOLT__BY_ORIGIN;
  if (len > 0) memcpy(out + 1, from.data, len);
  return holt_buf(out, len + 1);
}

static struct holt_buf letter_key(struct holt_writer *out, struct holt_buf id, uint64_t number) {
  holt_write_u8(out, HOLT__BY_ID);
  holt_write_u16(out, (uint16_t)id.len);
  holt_write_bytes(out, id.data, id.len);
  holt__position_key(holt_writer_grow(out, 8), number);
  return holt_buf(out->data, out->len);
}

static struct holt_buf tenant_key(uint8_t out[HOLT__TENANT_KEY_MAX], struct holt_buf tenant,
                                  struct holt_buf from) {
  return holt__tenant_key(out, HOLT__BY_TENANT, tenant,
                          holt_buf(from.data, from.len < NAME_BYTES_MAX ? from.len : NAME_BYTES_MAX));
}

/* `origin` is as in struct holt__job, and counts only if `id` is empty. One bit of the hash keeps the two
 * keys of a letter apart. */
static struct holt_buf job_key(uint8_t out[17], struct holt_buf from, struct holt_buf id, uint64_t origin,
                               uint64_t number) {
  uint64_t seed = id.len > 0 ? holt_hash_bytes(0, id.data, id.len) : holt_hash_u64(origin);
  out[0] = HOLT__BY_JOB;
  holt_put_u64(out + 1, holt_hash_bytes(seed, from.data, from.len) << 1 | (id.len > 0));
  holt__position_key(out + 9, number);
  return holt_buf(out, 17);
}

static void list_by_job(struct holt_object *queue, const struct holt__job *letter, struct holt_buf id,
                        int step) {
  uint8_t room[17];
  struct holt_buf key = job_key(room, letter->from, id, letter->origin, letter->number);
  holt__list_mark(queue, key, step);
}

uint64_t holt_queue_letter_of(const struct holt_object *queue, struct holt_buf from, struct holt_buf id,
                              uint64_t number) {
  uint8_t room[17];
  for (uint64_t next = 0;; next++) { /* Another letter may have the same hash. */
    const struct holt_item *item = holt__index_seek(queue, job_key(room, from, id, number + 1, next), 9);
    if (!item) return HOLT_JOB_NONE;
    next = holt__position_of(item->bytes + 9);
    struct holt__job letter;
    holt__job_load(queue, next, &letter);
    bool is_named = id.len > 0 ? holt_buf_is_equal(letter.id, id) : letter.origin == number + 1;
    bool is_found = is_named && holt_buf_is_equal(letter.from, from);
    holt__job_close(&letter);
    if (is_found) return next;
  }
}

static struct holt_buf ready_letter_key(uint8_t out[HASH_HEAD_BYTES + HOLT__READY_KEY_MAX],
                                        struct holt_buf from, struct holt_buf ready) {
  HOLT_ASSERT(ready.len <= HOLT__READY_KEY_MAX);
  out[0] = HOLT__READY_LETTER;
  holt_put_u64(out + 1, holt_hash_bytes(0, from.data, from.len));
  if (ready.len > 0) memcpy(out + HASH_HEAD_BYTES, ready.data, ready.len);
  return holt_buf(out, HASH_HEAD_BYTES + ready.len);
}

static void list_ready_letter(struct holt_object *queue, const struct holt__job *letter, int step) {
  uint8_t ready[HOLT__READY_KEY_MAX], room[HASH_HEAD_BYTES + HOLT__READY_KEY_MAX];
  holt__list_mark(queue, ready_letter_key(room, letter->from, holt__job_ready_key(ready, letter)), step);
}

struct holt_item *holt__index_next_letter(const struct holt_object *queue, struct holt_buf from,
                                          const struct holt_item *after) {
  uint8_t room[HASH_HEAD_BYTES + HOLT__READY_KEY_MAX + 1] = {0};
  struct holt_buf key = ready_letter_key(room, from, after ? holt_item_key(after) : holt_buf(NULL, 0));
  key.len++; /* With a zero byte at its end it is the least key that follows. */
  const struct holt_item *item = holt__index_seek(queue, key, HASH_HEAD_BYTES);
  if (!item) return NULL;
  struct holt_item *ready =
      holt_tree_get(&queue->tree, holt_buf(item->bytes + HASH_HEAD_BYTES, item->key_len - HASH_HEAD_BYTES));
  HOLT_ASSERT(ready);
  return ready;
}

/* Change a count whose item counts for the quota. */
static void count_listed(struct holt_object *queue, struct holt_buf key, int step) {
  queue->listed_bytes -= holt__item_bytes(holt_tree_get(&queue->index, key));
  count(queue, key, step, 0);
  queue->listed_bytes += holt__item_bytes(holt_tree_get(&queue->index, key));
}

static void count_letter(struct holt_object *queue, const struct holt__job *letter, int step) {
  uint8_t origin[HOLT__TENANT_KEY_MAX];
  count_listed(queue, origin_key(origin, letter->from), step);
  if (letter->tenant.len > 0) count_listed(queue, tenant_key(origin, letter->tenant, letter->from), step);
  if (letter->state == HOLT_JOB_READY) list_ready_letter(queue, letter, step);
  if (letter->origin != 0) list_by_job(queue, letter, holt_buf(NULL, 0), step);
  if (letter->id.len == 0) return;
  list_by_job(queue, letter, letter->id, step);
  struct holt_writer room = {0};
  struct holt_buf key = letter_key(&room, letter->id, letter->number);
  holt__list_mark(queue, key, step);
  holt_writer_free(&room);
}

uint64_t holt__index_letter(const struct holt_object *queue, struct holt_buf id) {
  if (id.len == 0 || id.len > HOLT_JOB_TEXT_MAX) return HOLT_JOB_NONE;
  uint8_t room[3 + HOLT_JOB_TEXT_MAX + 8]; /* The key fits, so the writer allocates nothing. */
  struct holt_buf key = letter_key(&(struct holt_writer){.data = room, .cap = sizeof room}, id, 0);
  const struct holt_item *item = holt__index_seek(queue, key, key.len - 8);
  return item ? holt__position_of(item->bytes + item->key_len - 8) : HOLT_JOB_NONE;
}

uint64_t holt_queue_letters(const struct holt_object *queue, struct holt_buf from) {
  uint8_t room[NAME_BYTES_MAX + 1];
  const struct holt_item *item = holt_tree_get(&queue->index, origin_key(room, from));
  return item ? holt_get_u64(holt_item_value(item).data) : 0;
}

uint64_t holt_queue_tenant_letters(const struct holt_object *queue, struct holt_buf from,
                                   struct holt_buf tenant) {
  uint8_t room[HOLT__TENANT_KEY_MAX];
  const struct holt_item *item = holt_tree_get(&queue->index, tenant_key(room, tenant, from));
  return item ? holt_get_u64(holt_item_value(item).data) : 0;
}

void holt_queue_count(const struct holt_object *queue, uint64_t counts[HOLT_JOB_STATES],
                      void (*origin)(void *arg, struct holt_buf from), void *arg) {
  memcpy(counts, queue->tallies, HOLT_JOB_STATES * sizeof counts[0]);
  counts[HOLT_JOB_READY] = queue->tree.count; /* plain jobs have no record */
  struct holt_cursor cursor;
  const struct holt_item *item;
  holt_cursor_seek(&cursor, &queue->index, holt_buf((uint8_t[]){HOLT__BY_ORIGIN}, 1));
  while (origin && (item = holt_cursor_next(&cursor)) != NULL && item->bytes[0] == HOLT__BY_ORIGIN)
    origin(arg, holt_buf(item->bytes + 1, item->key_len - 1));
}

bool holt_queue_has_one_origin(const struct holt_object *queue) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &queue->index, holt_buf((uint8_t[]){HOLT__BY_ORIGIN}, 1));
  const struct holt_item *first = holt_cursor_next(&cursor);
  if (!first || first->bytes[0] != HOLT__BY_ORIGIN) return false;
  const struct holt_item *second = holt_cursor_next(&cursor);
  return !second || second->bytes[0] != HOLT__BY_ORIGIN;
}

void holt__index_emptying(struct holt_collections *c, const struct holt_object *queue) {
  holt__alarm_clear(c, queue);
  struct holt_cursor cursor;
  const struct holt_item *item;
  holt_cursor_seek(&cursor, &queue->index, holt_buf((uint8_t[]){HOLT__BY_ORIGIN}, 1));
  while ((item = holt_cursor_next(&cursor)) != NULL && item->bytes[0] == HOLT__BY_ORIGIN) {
    struct holt_buf from = holt_buf(item->bytes + 1, item->key_len - 1);
    holt__origins_note(c, queue, from, false);
    holt__policy_purged(c, queue, from);
  }
}

/* --- Records ------------------------------------------------------------------------------------------- */

bool holt__job_is_failing(const struct holt__job *job) {
  return job->from.len == 0 &&
         (job->error.len > 0 || job->attempts > (job->state == HOLT_JOB_LEASED ? 1U : 0U));
}

static void list_blocking(struct holt_object *queue, uint64_t number, int step) {
  uint8_t key[9] = {HOLT__BLOCKING};
  holt__position_key(key + 1, number);
  holt__list_mark(queue, holt_buf(key, sizeof key), step);
}

/* If a job may sleep for days, its age does not tell whether it is late. */
static void count_ready_age(struct holt_object *queue, const struct holt__job *job, int step) {
  const struct holt__queue_policy *policy = holt__queue_policy(queue);
  if (!policy || !policy->has_ready_age) return;
  if (job->since_ms == 0) return;
  uint64_t woken_ms = job->due_ms + HOLT__FAR_MS;
  uint64_t since_ms = woken_ms > job->since_ms ? woken_ms : job->since_ms;
  uint8_t key[9] = {HOLT__BY_READY_AGE};
  holt__position_key(key + 1, since_ms / 1000);
  count(queue, holt_buf(key, sizeof key), step, since_ms);
}

void holt__index_record(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                        int step) {
  queue->tallies[job->state] += (uint64_t)step;
  bool is_failing = holt__job_is_failing(job);
  holt__lists_note(queue, job, is_failing, step);
  if (is_failing) queue->tallies[FAILING] += (uint64_t)step;
  if (job->from.len > 0) {
    count_letter(queue, job, step);
    uint64_t letters = holt_queue_letters(queue, job->from);
    if (letters <= 1) holt__origins_note(c, queue, job->from, letters == 1);
  }
  if (job->state == HOLT_JOB_READY) count_ready_age(queue, job, step);
  if (job->state == HOLT_JOB_DELAYED && job->at_ms != 0) holt__alarm_count(c, queue, job, step);
  if (holt__job_can_expire(job)) holt__alarm_count_expiry(c, queue, job, step);
  if (holt__job_blocks_others(job)) list_blocking(queue, job->number, step);
}

void holt__index_error(struct holt_object *queue, const struct holt__job *job, uint64_t revision) {
  struct holt_buf key = holt_buf(ERROR_KEY, sizeof ERROR_KEY);
  const struct holt_item *last = holt_tree_get(&queue->index, key);
  if (last && last->revision > revision) return;
  struct holt_writer out = {0};
  holt_write_u64(&out, job->number);
  holt_write_u16(&out, (uint16_t)job->id.len);
  if (job->id.len > 0) holt_write_bytes(&out, job->id.data, job->id.len);
  if (job->error.len > 0) holt_write_bytes(&out, job->error.data, job->error.len);
  holt_item_drop(holt_tree_put(&queue->index, holt_item_new(key, holt_buf(out.data, out.len), revision)));
  holt_writer_free(&out);
}

void holt__index_failure(const struct holt_collections *c, struct holt_object *queue,
                         const struct holt__job *job, uint64_t revision) {
  queue->tallies[FAILURES] += !holt__queues(c)->is_replaying;
  holt__index_error(queue, job, revision);
}

void holt__index_restored(struct holt_collections *c, struct holt_object *queue, int side,
                          const struct holt_item *item) {
  struct holt__job job;
  if (side < 0 && holt__job_read_ready(&queue->sides[HOLT__JOBS], item, &job))
    holt__index_age(queue, job.since_ms, 1);
  if (side != HOLT__JOBS || !holt__job_read(item, &job)) return;
  holt__index_record(c, queue, &job, 1);
  holt__quota_count(c, queue);
  if (job.state != HOLT_JOB_READY) holt__index_age(queue, job.since_ms, 1);
  if (job.error.len > 0) holt__index_error(queue, &job, item->revision);
}

static uint64_t highest_age_ms(const struct holt_object *queue, uint8_t order, uint64_t now_ms) {
  const struct holt_item *oldest = holt__index_seek(queue, holt_buf(&order, 1), 1);
  return oldest ? holt__job_age_ms(holt_get_u64(holt_item_value(oldest).data + 8), now_ms) : 0;
}

void holt_queue_summarize(const struct holt_object *queue, uint64_t now_ms, struct holt_queue_summary *out) {
  *out = (struct holt_queue_summary){.failing = queue->tallies[FAILING],
                                     .failures = queue->tallies[FAILURES],
                                     .paused_tenants = queue->tallies[HOLT__PAUSED_TENANTS],
                                     .is_paused = queue->numbers[HOLT__PAUSED] != 0};
  uint64_t resumes_ms = holt__queue_resumes_ms(queue);
  out->pause_ms = resumes_ms > now_ms ? resumes_ms - now_ms : resumes_ms != 0;
  out->lasting = holt__queue_lasting(queue);
  out->age_ms = highest_age_ms(queue, HOLT__BY_AGE, now_ms);
  out->ready_age_ms = highest_age_ms(queue, HOLT__BY_READY_AGE, now_ms);
  const struct holt_item *last = holt_tree_get(&queue->index, holt_buf(ERROR_KEY, sizeof ERROR_KEY));
  if (!last) return;
  struct holt_reader in = holt_reader(holt_item_value(last));
  out->has_failed = true;
  out->failed_number = holt_read_u64(&in);
  out->failed_id = holt_read_bytes(&in, holt_read_u16(&in));
  out->error = holt_buf(in.at, holt_reader_left(&in));
}
