/* key.c - the order of the jobs of one key. Only the first of them may run.
 *
 * In sides[HOLT__KEYS], with big-endian numbers:
 *
 *   key 0            -> the number of a job that has ended, but still holds the key (tombstone.c)
 *   key 0 number     -> nothing: a job
 *   key 0 position   -> the number of a job that has a position of its own */
#include "objects/jobs/index/index.h"

enum { ENTRY_BYTES_MAX = HOLT_JOB_TEXT_MAX + 9 };

static struct holt_buf prefix_of(uint8_t out[ENTRY_BYTES_MAX], struct holt_buf key) {
  HOLT_ASSERT(key.len > 0);
  HOLT_ASSERT(key.len <= HOLT_JOB_TEXT_MAX);
  memcpy(out, key.data, key.len);
  out[key.len] = 0;
  return holt_buf(out, key.len + 1);
}

static struct holt_buf entry_of(uint8_t out[ENTRY_BYTES_MAX], const struct holt__job *job) {
  size_t len = prefix_of(out, job->key).len;
  holt__position_key(out + len, job->position != 0 ? job->position : job->number);
  return holt_buf(out, len + 8);
}

static const struct holt_item *first_entry(const struct holt_object *queue, struct holt_buf key) {
  uint8_t room[ENTRY_BYTES_MAX];
  return holt__seek(&queue->sides[HOLT__KEYS], prefix_of(room, key), key.len + 1);
}

/* Each form of an entry ends with the number. */
static uint64_t number_in(const struct holt_item *entry) {
  return holt__position_of(entry->bytes + entry->key_len + entry->value_len - 8);
}

uint64_t holt_queue_first_of_key(const struct holt_object *queue, struct holt_buf key) {
  if (key.len == 0 || key.len > HOLT_JOB_TEXT_MAX) return HOLT_JOB_NONE;
  if (memchr(key.data, 0, key.len)) return HOLT_JOB_NONE;
  const struct holt_item *first = first_entry(queue, key);
  return first ? number_in(first) : HOLT_JOB_NONE;
}

uint64_t holt__key_owner(const struct holt_object *queue, struct holt_buf key) {
  const struct holt_item *first = first_entry(queue, key);
  return first && first->key_len == key.len + 9 ? number_in(first) : HOLT_JOB_NONE;
}

bool holt__key_has_job_after(const struct holt_object *queue, const struct holt__job *job) {
  uint8_t room[ENTRY_BYTES_MAX];
  return holt__seek(&queue->sides[HOLT__KEYS], entry_of(room, job), job->key.len + 1) != NULL;
}

uint64_t holt__key_follower(const struct holt_object *queue, const struct holt__job *job) {
  if (!holt__job_is_ordered(job)) return HOLT_JOB_NONE;
  uint8_t room[ENTRY_BYTES_MAX + 1];
  size_t len = entry_of(room, job).len;
  room[len] = 0; /* This is the first place behind the job's own entry. */
  const struct holt_item *next =
      holt__seek(&queue->sides[HOLT__KEYS], holt_buf(room, len + 1), job->key.len + 1);
  return next ? number_in(next) : HOLT_JOB_NONE;
}

void holt__key_join(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  uint8_t room[ENTRY_BYTES_MAX], number[8];
  holt__position_key(number, job->number);
  holt__run_side_put(run, queue, HOLT__KEYS, entry_of(room, job),
                     holt_buf(number, job->position != 0 ? sizeof number : 0));
}

void holt__key_leave(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  uint8_t room[ENTRY_BYTES_MAX];
  bool was_there = holt__run_side_take(run, queue, HOLT__KEYS, entry_of(room, job));
  HOLT_ASSERT(was_there);
}

void holt__key_hold(struct holt__run *run, struct holt_object *queue, struct holt_buf key, uint64_t number) {
  uint8_t room[ENTRY_BYTES_MAX], value[8];
  holt__position_key(value, number);
  holt__run_side_put(run, queue, HOLT__KEYS, prefix_of(room, key), holt_buf(value, sizeof value));
}

void holt__key_release(struct holt__run *run, struct holt_object *queue, struct holt_buf key) {
  uint8_t room[ENTRY_BYTES_MAX];
  bool was_held = holt__run_side_take(run, queue, HOLT__KEYS, prefix_of(room, key));
  HOLT_ASSERT(was_held);
}
