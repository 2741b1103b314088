/* alarm.c - jobs that wait for a time of day, or expire at one.
 *
 * The machine reads no wall clock: the leader compares the cluster's time of day with
 * holt_collections_alarm_ms, and says by an entry of the log that a time has come. A queue's index has such
 * jobs under BY_TIME, time, number (u64, big-endian). `alarms` of the machine orders the queues by their
 * first time: time, name.
 *
 * From version 5 on such a wait can have a limit in the time stamps of the log. BY_LIMIT and `limits` order
 * those in the same way. Unlike a deadline of due.c, a limit causes no entry before it is reached.
 *
 * From version 6 on, BY_EXPIRY and `expiries` order the jobs that can expire, by that time of day. */
#include <string.h>

#include "objects/jobs/index/index.h"

static struct holt_tree *tree_of(struct holt_collections *c, uint8_t order) {
  if (order == HOLT__BY_EXPIRY) return &holt__queues(c)->expiries;
  return order == HOLT__BY_TIME ? &holt__queues(c)->alarms : &holt__queues(c)->limits;
}

static const struct holt_item *first_job(const struct holt_object *queue, uint8_t order) {
  return holt__index_seek(queue, holt_buf(&order, 1), 1);
}

/* Add the alarm for the queue's first time to the machine, or remove it. */
static void set_alarm(struct holt_collections *c, const struct holt_object *queue, uint8_t order,
                      bool is_set) {
  const struct holt_item *first = first_job(queue, order);
  if (!first) return;
  uint8_t room[8 + sizeof queue->name];
  struct holt_buf key = holt_buf(room, 8 + strlen(queue->name) + 1);
  memcpy(room, first->bytes + 1, 8);
  memcpy(room + 8, queue->name, key.len - 8);
  holt_item_drop(is_set ? holt_tree_put(tree_of(c, order), holt_item_new(key, holt_buf(NULL, 0), 0))
                        : holt_tree_remove(tree_of(c, order), key));
}

static void count_job(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                      uint8_t order, uint64_t time_ms, int step) {
  uint8_t room[17] = {order};
  struct holt_buf key = holt_buf(room, sizeof room);
  holt__position_key(room + 1, time_ms);
  holt__position_key(room + 9, job->number);
  set_alarm(c, queue, order, false);
  holt_item_drop(step > 0 ? holt_tree_put(&queue->index, holt_item_new(key, holt_buf(NULL, 0), 0))
                          : holt_tree_remove(&queue->index, key));
  set_alarm(c, queue, order, true);
}

void holt__alarm_count(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                       int step) {
  count_job(c, queue, job, HOLT__BY_TIME, job->at_ms, step);
  if (job->has_limit) count_job(c, queue, job, HOLT__BY_LIMIT, job->due_ms, step);
}

void holt__alarm_count_expiry(struct holt_collections *c, struct holt_object *queue,
                              const struct holt__job *job, int step) {
  count_job(c, queue, job, HOLT__BY_EXPIRY, job->expires_ms, step);
}

void holt__alarm_clear(struct holt_collections *c, const struct holt_object *queue) {
  set_alarm(c, queue, HOLT__BY_TIME, false);
  set_alarm(c, queue, HOLT__BY_LIMIT, false);
  set_alarm(c, queue, HOLT__BY_EXPIRY, false);
}

static uint64_t first_ms(const struct holt_tree *alarms) {
  const struct holt_item *alarm = holt_tree_first(alarms);
  return alarm ? holt__position_of(alarm->bytes) : UINT64_MAX;
}

uint64_t holt_collections_alarm_ms(const struct holt_collections *c) {
  uint64_t wakes_ms = first_ms(&holt__queues(c)->alarms), expires_ms = first_ms(&holt__queues(c)->expiries);
  return wakes_ms < expires_ms ? wakes_ms : expires_ms;
}

uint64_t holt__alarm_first_expiry_ms(const struct holt_object *queue, uint64_t *number) {
  const struct holt_item *first = first_job(queue, HOLT__BY_EXPIRY);
  if (!first) return UINT64_MAX;
  *number = holt__position_of(first->bytes + 9);
  return holt__position_of(first->bytes + 1);
}

bool holt_queue_has_expiries(const struct holt_object *queue) {
  return first_job(queue, HOLT__BY_EXPIRY) != NULL;
}

uint64_t holt_collections_limit_ms(const struct holt_collections *c) {
  return first_ms(&holt__queues(c)->limits);
}

struct holt_object *holt__alarm_next(struct holt_collections *c, uint8_t order, uint64_t now_ms,
                                     uint64_t *number) {
  const struct holt_tree *alarms = tree_of(c, order);
  if (alarms->count == 0 || first_ms(alarms) > now_ms) return NULL;
  struct holt_object *queue = holt_collections_find(c, (const char *)holt_tree_first(alarms)->bytes + 8);
  const struct holt_item *first = queue ? first_job(queue, order) : NULL;
  HOLT_ASSERT(first);
  *number = holt__position_of(first->bytes + 9);
  return queue;
}
