/* park.c - see park.h. */
#include "objects/jobs/lifecycle/park.h"

#include <string.h>

#include "base/rand.h"

/* In place of a revision, the tombstone has this mark of the queue with its letter. A copy of the letter in
 * another queue, which anyone may import, has no power over the key. */
static uint64_t mark_of(const struct holt_object *letters) {
  return holt_hash_bytes(0, letters->name, strlen(letters->name));
}

static bool load(const struct holt_object *queue, uint64_t number, struct holt__tombstone *tombstone) {
  uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
  struct holt_buf ref = holt__tombstone_ref(room, number, HOLT__PARKED_FENCE);
  return holt__tombstone_read(holt_tree_get(&queue->sides[HOLT__MORE], ref), tombstone);
}

static void release(struct holt__run *run, struct holt_object *queue, uint64_t number) {
  uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
  holt__tombstone_end(run, queue, holt__tombstone_ref(room, number, HOLT__PARKED_FENCE));
}

static void keep_key(struct holt__run *run, struct holt_object *queue, uint64_t number, struct holt_buf key,
                     const struct holt_object *letters) {
  release(run, queue, number); /* An import may have given the number of a parked job to this one. */
  struct holt__tombstone tombstone = {.number = number,
                                      .fence = HOLT__PARKED_FENCE,
                                      .until_ms = holt__job_after(run, HOLT__FAR_MS),
                                      .revision = mark_of(letters),
                                      .key = key};
  holt__tombstone_store(run, queue, &tombstone);
}

void holt__park_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  HOLT_ASSERT(job->state == HOLT_JOB_LEASED);
  const struct holt_object *letters = holt__other_queue(run, queue->name, job->dead, &queue->options);
  if (letters && holt__job_is_ordered(job)) keep_key(run, queue, job->number, job->key, letters);
}

bool holt__park_is_intended(const struct holt__run *run, const struct holt_object *queue,
                            const struct holt__job *job) {
  const struct holt__scheduler *scheduler = holt__queue_scheduler(run->c, queue);
  if (!scheduler) return false;
  size_t len = strlen(scheduler->parked_error);
  return job->error.len >= len && memcmp(job->error.data, scheduler->parked_error, len) == 0;
}

void holt__park_import(struct holt__run *run, const struct holt_object *letters,
                       const struct holt__job *letter) {
  HOLT_ASSERT(letter->origin != 0);
  struct holt_buf key = letter->key;
  if (key.len == 0 || key.len > HOLT_JOB_TEXT_MAX || memchr(key.data, 0, key.len)) return;
  struct holt_object *origin = holt__other_queue(run, letters->name, letter->from, NULL);
  if (!origin || !holt__park_is_intended(run, origin, letter)) return;
  /* The right to write another queue must not be enough to block the jobs of this one. */
  if (strncmp(letters->name, origin->name, strlen(origin->name)) != 0) return;
  if (run->c->batches) holt__tombstones_adopt(run, origin);
  if (holt_queue_first_of_key(origin, key) != HOLT_JOB_NONE) return;
  holt__job_skip_to(run, origin, letter->origin); /* Later jobs of the key must sort behind its number. */
  keep_key(run, origin, letter->origin - 1, key, letters);
}

bool holt__park_has_key(const struct holt_object *queue, const struct holt__job *job) {
  struct holt__tombstone tombstone;
  return load(queue, job->number, &tombstone) && holt_buf_is_equal(tombstone.key, job->key);
}

void holt__park_end(struct holt__run *run, const struct holt_object *letters,
                    const struct holt__job *letter) {
  HOLT_ASSERT(letter->origin != 0);
  struct holt_object *origin = holt__other_queue(run, letters->name, letter->from, NULL);
  struct holt__tombstone tombstone;
  if (!origin || !load(origin, letter->origin - 1, &tombstone)) return;
  if (tombstone.revision == mark_of(letters) && holt_buf_is_equal(tombstone.key, letter->key))
    release(run, origin, tombstone.number);
}

static void release_all(struct holt__run *run, struct holt_object *queue, uint64_t mark) {
  uint8_t room[HOLT__TOMBSTONE_REF_BYTES];
  struct holt_buf first = holt__tombstone_ref(room, 0, HOLT__PARKED_FENCE);
  struct holt__tombstone tombstone;
  while (holt__tombstone_read(holt__seek(&queue->sides[HOLT__MORE], first, first.len - 8), &tombstone)) {
    if (tombstone.revision == mark) release(run, queue, tombstone.number);
    first = holt__tombstone_ref(room, tombstone.number + 1, HOLT__PARKED_FENCE);
  }
}

void holt__park_end_all(struct holt__run *run, const struct holt_object *letters) {
  struct holt_cursor cursor;
  const struct holt_item *item;
  holt_cursor_seek(&cursor, &letters->index, holt_buf((uint8_t[]){HOLT__BY_ORIGIN}, 1));
  while ((item = holt_cursor_next(&cursor)) != NULL && item->bytes[0] == HOLT__BY_ORIGIN) {
    struct holt_buf from = holt_buf(item->bytes + 1, item->key_len - 1);
    struct holt_object *origin = holt__other_queue(run, letters->name, from, NULL);
    if (origin) release_all(run, origin, mark_of(letters));
  }
}
