/* flow.c - what has passed through a queue at this member: finished jobs, waiting and running times.
 *
 * The figures are in no snapshot and no hash, and decide nothing. They only rise, also through a clear. They
 * begin at 0 with each machine, so after a start or a snapshot from the leader. Entries that a start replays
 * are not counted, or a monitor would count their jobs twice. */
#include "base/mem.h"
#include "objects/jobs/index/index.h"

const uint32_t holt_job_time_bounds_ms[HOLT_JOB_TIME_BOUNDS] = {5,     25,    100,   250,    1000,   2500,
                                                                10000, 30000, 60000, 300000, 900000, 3600000};

void holt_collections_set_replaying(struct holt_collections *c, bool is_replaying) {
  holt__queues(c)->is_replaying = is_replaying;
}

static struct holt_queue_flow *flow_of(struct holt_object *queue) {
  if (!queue->statistics) queue->statistics = holt_alloc(sizeof(struct holt_queue_flow));
  return queue->statistics;
}

static void add_time(const struct holt_collections *c, struct holt_job_times *times, uint64_t took_ms) {
  if (holt__queues(c)->is_replaying) return;
  int at = 0;
  while (at < HOLT_JOB_TIME_BOUNDS && took_ms > holt_job_time_bounds_ms[at]) at++;
  times->buckets[at]++;
  times->count++;
  times->sum_ms += took_ms;
}

static uint64_t since(uint64_t then_ms, uint64_t now_ms) {
  return now_ms > then_ms ? now_ms - then_ms : 0;
}

void holt__flow_stir(const struct holt_collections *c, struct holt_object *queue) {
  flow_of(queue)->stirred_ms = c->now_ms;
}

void holt__flow_put(struct holt_object *queue) {
  if (flow_of(queue)->use == HOLT_USE_UNKNOWN) flow_of(queue)->use = HOLT_USE_JOBS;
}

void holt__flow_refused(const struct holt_collections *c, struct holt_object *queue) {
  flow_of(queue)->refusals += !holt__queues(c)->is_replaying;
}

bool holt__flow_clash(struct holt_object *queue) {
  bool is_first = !flow_of(queue)->has_id_clash;
  flow_of(queue)->has_id_clash = true;
  return is_first;
}

void holt__flow_taken(const struct holt_collections *c, struct holt_object *queue,
                      const struct holt__job *job, enum holt_queue_use use) {
  holt__flow_stir(c, queue);
  flow_of(queue)->use = use;
  bool has_come_again = job->fence != 0 || job->attempts > 0;
  if (has_come_again && job->due_ms != 0) /* before version 5 a promote erases that time */
    add_time(c, &flow_of(queue)->waits, since(job->due_ms, c->now_ms));
  else if (!has_come_again && job->since_ms != 0)
    add_time(c, &flow_of(queue)->waits, holt__job_age_ms(job->since_ms, c->now_ms));
}

void holt__flow_ran(const struct holt_collections *c, struct holt_object *queue,
                    const struct holt__job *job) {
  holt__flow_stir(c, queue);
  uint64_t ran_ms = holt__history_running_ms(job, c->now_ms);
  if (ran_ms != HOLT_JOB_NONE) add_time(c, &flow_of(queue)->runs, ran_ms);
}

void holt__flow_finished(const struct holt_collections *c, struct holt_object *queue) {
  flow_of(queue)->finished += !holt__queues(c)->is_replaying;
}

/* --- Reading ------------------------------------------------------------------------------------------- */

const struct holt_queue_flow *holt_queue_flow(const struct holt_object *queue) {
  static const struct holt_queue_flow none;
  return queue->statistics ? queue->statistics : &none;
}

/* After a snapshot the use is unknown. Pushed items leave nothing in the sides. */
static bool is_for_workers(const struct holt_object *queue) {
  enum holt_queue_use use = holt_queue_flow(queue)->use;
  for (int side = 0; use == HOLT_USE_UNKNOWN && side < HOLT_SIDES; side++)
    if (queue->sides[side].count > 0) use = HOLT_USE_JOBS;
  return use == HOLT_USE_JOBS;
}

/* A worker anywhere in the cluster would have a lease, or would have taken a job: so no member has to know
 * the workers of the others. */
uint64_t holt_queue_unattended_ms(const struct holt_collections *c, const struct holt_object *queue,
                                  uint64_t now_ms) {
  bool has_letters = holt__index_seek(queue, holt_buf((uint8_t[]){HOLT__BY_ORIGIN}, 1), 1) != NULL;
  bool has_free_jobs = holt_queue_available(queue) > 0 && queue->numbers[HOLT__PAUSED] == 0;
  if (!has_free_jobs || queue->tallies[HOLT_JOB_LEASED] > 0 || has_letters || !is_for_workers(queue))
    return 0;
  uint64_t rate = holt__queue_option(queue, HOLT_OPTION_RATE);
  uint64_t from_ms = holt_queue_flow(queue)->stirred_ms, slot_us = queue->numbers[HOLT__SLOT_US];
  uint64_t allowed_ms = c->version < 4 ? slot_us / 1000 : holt__rate_idle_ms(slot_us, rate);
  if (from_ms < c->loaded_ms) from_ms = c->loaded_ms;
  return since(from_ms > allowed_ms ? from_ms : allowed_ms, now_ms);
}
