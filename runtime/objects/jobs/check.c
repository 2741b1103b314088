/* check.c - the invariants of a whole queue. state.c checks those of one job after each move. */
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"

/* What the jobs and tombstones that were seen so far must have in the queue. */
struct sums {
  uint64_t records[HOLT_JOB_STATES], keys, deadlines, replies, blocking, expiries, tombstones;
  uint64_t of_tenants[HOLT_JOB_STATES];
};

static bool has_deadline(const struct holt_object *queue, const struct holt__job *job) {
  uint8_t key[17] = {[8] = HOLT__DUE_JOB};
  holt__position_key(key, job->armed_ms);
  holt__position_key(key + 9, job->number);
  return holt_tree_get(&queue->due, holt_buf(key, sizeof key)) != NULL;
}

static const char *check_job(const struct holt_object *queue, const struct holt__job *job) {
  if ((job->state == HOLT_JOB_READY) != (job->ready != NULL))
    return "a record disagrees with the ready items";
  if (job->armed_ms != 0 && !has_deadline(queue, job)) return "a job lacks its deadline";
  if (holt__job_is_ordered(job)) {
    bool is_owner = holt__key_owner(queue, job->key) == job->number;
    if (is_owner && job->state == HOLT_JOB_WAITING) return "a job waits for a key that is free";
    if (!is_owner && job->state != HOLT_JOB_WAITING) return "a job does not wait for a key that is taken";
  }
  return holt__job_fault(queue, job);
}

static const char *check_record(const struct holt_object *queue, const struct holt_item *item,
                                struct sums *sums) {
  struct holt__job job, found;
  if (!holt__job_read(item, &job)) return "a record is damaged";
  sums->records[job.state]++;
  sums->of_tenants[job.state] += job.tenant.len > 0;
  sums->keys += holt__job_is_ordered(&job);
  sums->deadlines += job.armed_ms != 0;
  sums->replies += job.reply.len > 0;
  sums->expiries += holt__job_can_expire(&job);
  sums->blocking += holt__job_blocks_others(&job);
  holt__job_load_any(queue, job.number, &found);
  job.ready = found.ready;
  const char *fault = check_job(queue, &job);
  holt__job_close(&found);
  return fault;
}

static const char *check_ready(const struct holt_object *queue, const struct holt_item *item,
                               struct sums *sums) {
  (void)sums;
  struct holt__job job, found;
  if (!holt__job_read_ready(&queue->sides[HOLT__JOBS], item, &job)) return "a ready item is damaged";
  bool is_found = holt__job_load_any(queue, job.number, &found) && found.ready == item;
  holt__job_close(&found);
  return is_found ? holt__job_fault(queue, &job) : "the number of a ready job does not lead to it";
}

static const char *check_id(const struct holt_object *queue, const struct holt_item *item,
                            struct sums *sums) {
  (void)sums;
  struct holt__id known;
  if (!holt__id_read(item, &known)) return "an id is damaged";
  if (known.until_ms != 0 || holt__id_has_job(queue, holt_item_key(item), known)) return NULL;
  return "an id has neither a job nor an end";
}

static const char *check_tombstone(const struct holt_object *queue, const struct holt_item *item,
                                   struct sums *sums) {
  struct holt__tombstone tombstone;
  if (!holt__tombstone_read(item, &tombstone)) return NULL;
  sums->deadlines++;
  sums->tombstones += tombstone.fence != HOLT__PARKED_FENCE;
  if (tombstone.key.len == 0) return NULL;
  sums->keys++;
  return holt__key_owner(queue, tombstone.key) == HOLT_JOB_NONE ? NULL : "a job has the key of a tombstone";
}

static const char *check_tenant(const struct holt_object *queue, const struct holt_item *item,
                                struct sums *sums) {
  if (item->bytes[0] != HOLT__TENANT) return NULL;
  struct holt_buf name = holt_buf(item->bytes + HOLT__TENANT_KEY_HEAD, item->bytes[1]);
  if (item->key_len != HOLT__TENANT_KEY_HEAD + name.len) return NULL;
  struct holt_tenant_summary tenant;
  holt_queue_tenant(queue, name, 0, &tenant);
  for (int state = 1; state < HOLT_JOB_STATES; state++) sums->of_tenants[state] -= tenant.counts[state];
  return NULL;
}

/* The number of items whose key has this byte at the offset `at`. */
static uint64_t count_marked(const struct holt_tree *tree, size_t at, uint8_t mark) {
  uint64_t count = 0;
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, tree, holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
    count += item->bytes[at] == mark;
  return count;
}

static const char *check_sums(const struct holt_object *queue, const struct sums *sums) {
  for (int state = 1; state < HOLT_JOB_STATES; state++) {
    if (sums->records[state] != queue->tallies[state]) return "the count of a state is wrong";
    if (sums->of_tenants[state] != 0) return "the counts of the tenants are wrong";
  }
  uint64_t deadlines =
      count_marked(&queue->due, 8, HOLT__DUE_JOB) + count_marked(&queue->due, 8, HOLT__REF_TOMBSTONE);
  if (sums->deadlines != deadlines) return "the deadlines do not match the jobs and tombstones";
  if (sums->keys != queue->sides[HOLT__KEYS].count) return "the keys do not match the jobs and tombstones";
  if (sums->replies != queue->to_finalize.count) return "the owed replies do not match the jobs";
  if (sums->blocking != count_marked(&queue->index, 0, HOLT__BLOCKING)) return "the index of leases is wrong";
  if (sums->expiries != count_marked(&queue->index, 0, HOLT__BY_EXPIRY))
    return "the index of expiries is wrong";
  if (sums->tombstones != queue->tallies[HOLT__TOMBSTONES]) return "the count of tombstones is wrong";
  return queue->tallies[HOLT__HELD_BACK] <= queue->tree.count ? NULL
                                                              : "more jobs are held back than are ready";
}

const char *holt_queue_check(const struct holt_object *queue) {
  const struct {
    const struct holt_tree *tree;
    const char *(*check)(const struct holt_object *queue, const struct holt_item *item, struct sums *sums);
  } passes[] = {{&queue->sides[HOLT__JOBS], check_record},
                {&queue->tree, check_ready},
                {&queue->sides[HOLT__IDS], check_id},
                {&queue->sides[HOLT__MORE], check_tombstone},
                {&queue->sides[HOLT__MORE], check_tenant}};
  struct sums sums = {0};
  for (size_t i = 0; i < sizeof passes / sizeof passes[0]; i++) {
    struct holt_cursor cursor;
    holt_cursor_seek(&cursor, passes[i].tree, holt_buf(NULL, 0));
    for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;) {
      const char *fault = passes[i].check(queue, item, &sums);
      if (fault) return fault;
    }
  }
  return check_sums(queue, &sums);
}
