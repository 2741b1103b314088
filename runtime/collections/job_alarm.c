/* job_alarm.c - jobs that wait for a time of day.
 *
 * The machine reads no wall clock: the leader compares its own with holt_collections_alarm_ms, and says by an
 * entry of the log that a time has come. A queue's index has such jobs under BY_TIME, time, number (u64,
 * big-endian). `alarms` of the machine orders the queues by their first time: time, name. */
#include <string.h>

#include "collections/job_impl.h"

enum { PIECE = 1024 }; /* jobs that one entry makes ready. All members must use the same number */

static const struct holt_item *first_job(const struct holt_object *queue) {
  return holt__index_seek(queue, holt_buf((uint8_t[]){HOLT__BY_TIME}, 1), 1);
}

/* Add the alarm for the queue's first time to the machine, or remove it. */
static void set_alarm(struct holt_collections *c, const struct holt_object *queue, bool is_set) {
  const struct holt_item *first = first_job(queue);
  if (!first) return;
  uint8_t room[8 + sizeof queue->name];
  struct holt_buf key = holt_buf(room, 8 + strlen(queue->name) + 1);
  memcpy(room, first->bytes + 1, 8);
  memcpy(room + 8, queue->name, key.len - 8);
  holt_item_drop(is_set ? holt_tree_put(&c->alarms, holt_item_new(key, holt_buf(NULL, 0), 0))
                        : holt_tree_remove(&c->alarms, key));
}

void holt__alarm_count(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                       int step) {
  uint8_t room[17] = {HOLT__BY_TIME};
  struct holt_buf key = holt_buf(room, sizeof room);
  holt__position_key(room + 1, job->at_ms);
  holt__position_key(room + 9, job->number);
  set_alarm(c, queue, false);
  holt_item_drop(step > 0 ? holt_tree_put(&queue->index, holt_item_new(key, holt_buf(NULL, 0), 0))
                          : holt_tree_remove(&queue->index, key));
  set_alarm(c, queue, true);
}

void holt__alarm_clear(struct holt_collections *c, const struct holt_object *queue) {
  set_alarm(c, queue, false);
}

uint64_t holt_collections_alarm_ms(const struct holt_collections *c) {
  const struct holt_item *alarm = holt_tree_first(&c->alarms);
  return alarm ? holt__position_of(alarm->bytes) : UINT64_MAX;
}

uint32_t holt_collections_ring(struct holt_collections *c, uint64_t revision, uint64_t wall_ms) {
  struct holt__run run = {.c = c, .revision = revision};
  uint32_t count = 0;
  while (count < PIECE && c->alarms.count > 0 && holt_collections_alarm_ms(c) <= wall_ms) {
    const struct holt_item *alarm = holt_tree_first(&c->alarms);
    struct holt_object *queue = holt_collections_find(c, (const char *)alarm->bytes + 8);
    const struct holt_item *first = queue ? first_job(queue) : NULL;
    HOLT_ASSERT(first);
    struct holt__job job;
    bool is_there = holt__job_load(queue, holt__position_of(first->bytes + 9), &job);
    HOLT_ASSERT(is_there);
    holt__job_ring(&run, queue, &job);
    holt__job_close(&job);
    count++;
  }
  return count;
}
