/* view.c - reading jobs: one of them, or a snapshot of those that a filter selects.
 *
 * A view merges lanes. A lane is the items of one tree whose keys have one prefix:
 *
 * - All jobs: the records, and the ready items of each rank. A requeued job is out of the order of numbers
 *   among the ready items, so its record stands for it.
 * - Ready jobs: the queue's tree; those of a tenant, the keys of that tree that turn.c keeps for it.
 * - All jobs of a tenant: its list for each state (lists.c).
 * - Any other filter: one list.
 *
 * The position of a job is its number, big-endian, or in a view of ready jobs its key in the queue's tree. */
#include <stdlib.h>

#include "base/mem.h"
#include "objects/jobs/index/lists.h"
#include "objects/jobs/index/tenant.h"

enum lane_kind { RECORDS, READY_OF_RANK, READY, READY_OF_TENANT, LIST };
enum { NUMBER_BYTES = 8 };
#define NUMBER_MAX (UINT64_MAX >> 8)
_Static_assert((int)HOLT_JOB_POSITION_MAX == (int)HOLT__READY_KEY_MAX, "a ready key is a position");

struct lane {
  struct holt_cursor cursor;
  const struct holt_item *next; /* NULL: the lane has ended */
  size_t prefix_len;
  enum lane_kind kind;
};

struct holt_queue_view {
  struct holt_tree ready, records, ids, more, index; /* shared */
  struct holt_tree deferred; /* The numbers of retried jobs that come later, by their place in the queue. */
  bool is_by_arrival;
  struct lane *lanes;
  size_t lane_count;
  struct holt_cursor next_id, next_result;
  struct holt_buf position;
  uint8_t number[NUMBER_BYTES];                /* has `position` if that is a number */
  uint8_t ready_position[HOLT__READY_KEY_MAX]; /* may have it otherwise */
  uint64_t now_ms;
};

static void describe(const struct holt__job *job, uint64_t now_ms, struct holt_job_info *out) {
  *out = (struct holt_job_info){
      .number = job->number,
      .state = job->state,
      .priority = job->rank == 0 ? 0 : HOLT__RANK - job->rank, /* version 1 had no ranks */
      .attempts = job->attempts,
      .left_ms = job->state != HOLT_JOB_READY && job->due_ms > now_ms ? job->due_ms - now_ms : 0,
      .at_ms = job->at_ms,
      .expires_ms = job->expires_ms,
      .nonce = job->nonce,
      .age_ms = job->since_ms != 0 ? holt__job_age_ms(job->since_ms, now_ms) : HOLT_JOB_NONE,
      .holder = job->holder,
      .key = job->key,
      .id = job->id,
      .worker_id = job->worker_id,
      .idempotency_key = job->idempotency_key,
      .origin_number = job->origin - 1,
      .tenant = job->tenant,
      .error = job->error,
      .traceback = job->traceback,
      .body = job->body,
      .reply = job->reply,
      .terms = job->terms,
      .context = job->context,
      .history = job->history,
      .now_ms = now_ms,
      .from = job->from};
}

bool holt_queue_find(const struct holt_object *queue, struct holt_buf id, uint64_t number, uint64_t now_ms,
                     struct holt_job_info *out) {
  struct holt__job job;
  bool is_there = holt__job_find(queue, id, number, &job);
  if (is_there) describe(&job, now_ms, out);
  holt__job_close(&job); /* the queue still holds its items */
  return is_there;
}

bool holt_queue_job(const struct holt_object *queue, const struct holt_item *item,
                    struct holt_job_info *out) {
  struct holt__job job;
  if (!holt__job_read_ready(&queue->sides[HOLT__JOBS], item, &job)) return false;
  job.since_ms = 0;
  job.history.len = 0;
  describe(&job, 0, out);
  return true;
}

uint64_t holt_queue_remembers_ms(const struct holt_object *queue, struct holt_buf id, uint64_t now_ms) {
  struct holt__id known;
  if (!holt__id_load(queue, id, &known) || known.until_ms == 0) return 0;
  return known.until_ms > now_ms ? known.until_ms - now_ms : 1;
}

/* --- Views --------------------------------------------------------------------------------------------- */

/* Step to the next item. `key` begins with the prefix of the lane. */
static void advance(struct lane *lane, const uint8_t *key) {
  const struct holt_item *next = holt_cursor_next(&lane->cursor);
  bool is_long_enough = next && next->key_len >= lane->prefix_len;
  lane->next = is_long_enough && memcmp(next->bytes, key, lane->prefix_len) == 0 ? next : NULL;
}

/* Add the lane of the items from the key `first` on that share its first `prefix_len` bytes. */
static void add_lane(struct holt_queue_view *view, enum lane_kind kind, const struct holt_tree *tree,
                     struct holt_buf first, size_t prefix_len) {
  view->lanes = holt_realloc(view->lanes, (view->lane_count + 1) * sizeof *view->lanes);
  struct lane *lane = &view->lanes[view->lane_count++];
  *lane = (struct lane){.kind = kind, .prefix_len = prefix_len};
  holt_cursor_seek(&lane->cursor, tree, first);
  advance(lane, first.data);
}

static void add_ready_lane(struct holt_queue_view *view, const struct holt_job_filter *filter) {
  uint8_t key[HOLT_JOB_POSITION_MAX + 1] = {0}, room[HOLT__TENANT_KEY_MAX];
  if (filter->after.len > 0) memcpy(key, filter->after.data, filter->after.len);
  struct holt_buf first = holt_buf(key, filter->after.len + 1);
  if (filter->tenant.len == 0) {
    add_lane(view, READY, &view->ready, first, 0);
    return;
  }
  first = holt__tenant_key(room, HOLT__TENANT, filter->tenant, first);
  add_lane(view, READY_OF_TENANT, &view->more, first, HOLT__TENANT_KEY_HEAD + filter->tenant.len);
}

static void add_list_lane(struct holt_queue_view *view, const struct holt_job_filter *list, uint64_t first) {
  uint8_t room[HOLT__LIST_KEY_MAX];
  struct holt_buf key = holt__list_key(room, list, first);
  add_lane(view, LIST, &view->index, key, key.len - HOLT__LIST_NUMBER_BYTES);
}

static void add_lanes_of_all_jobs(struct holt_queue_view *view, uint64_t first) {
  uint8_t key[NUMBER_BYTES];
  holt__position_key(key, first);
  add_lane(view, RECORDS, &view->records, holt_buf(key, sizeof key), 0);
  struct holt_cursor cursor;
  for (int rank = 0; holt__job_seek_rank(&cursor, &view->ready, &rank); rank++) {
    key[0] = (uint8_t)rank;
    add_lane(view, READY_OF_RANK, &view->ready, holt_buf(key, sizeof key), 1);
  }
}

/* The lowest number after a position. */
static uint64_t number_after(struct holt_buf position) {
  if (position.len < NUMBER_BYTES) return 0;
  uint64_t number = holt__position_of(position.data);
  return number < NUMBER_MAX ? number + 1 : NUMBER_MAX;
}

static void add_lanes(struct holt_queue_view *view, const struct holt_job_filter *filter) {
  uint64_t first = number_after(filter->after);
  if (filter->state == HOLT_JOB_READY) {
    add_ready_lane(view, filter);
  } else if (filter->state != 0 || filter->is_failing || filter->from.len > 0) {
    add_list_lane(view, filter, first);
  } else if (filter->tenant.len > 0) {
    for (int state = 1; state < HOLT_JOB_STATES; state++)
      add_list_lane(view, &(struct holt_job_filter){.state = state, .tenant = filter->tenant}, first);
  } else {
    add_lanes_of_all_jobs(view, first);
  }
}

struct holt_queue_view *holt_queue_view_select(const struct holt_object *queue,
                                               const struct holt_job_filter *filter, uint64_t now_ms) {
  HOLT_ASSERT(filter->after.len <= HOLT_JOB_POSITION_MAX);
  HOLT_ASSERT(filter->tenant.len <= HOLT_JOB_TENANT_MAX);
  struct holt_queue_view *view = holt_alloc(sizeof *view);
  view->ready = holt_tree_share(&queue->tree);
  view->records = holt_tree_share(&queue->sides[HOLT__JOBS]);
  view->ids = holt_tree_share(&queue->sides[HOLT__IDS]);
  view->more = holt_tree_share(&queue->sides[HOLT__MORE]);
  view->index = holt_tree_share(&queue->index);
  view->now_ms = now_ms;
  view->is_by_arrival = filter->is_by_arrival;
  holt__result_seek(&view->next_result, &view->more);
  holt_cursor_seek(&view->next_id, &view->ids, holt_buf(NULL, 0));
  add_lanes(view, filter);
  return view;
}

void holt_queue_view_free(struct holt_queue_view *view) {
  if (!view) return;
  holt_tree_clear(&view->ready);
  holt_tree_clear(&view->records);
  holt_tree_clear(&view->ids);
  holt_tree_clear(&view->more);
  holt_tree_clear(&view->index);
  holt_tree_clear(&view->deferred);
  free(view->lanes);
  free(view);
}

static uint64_t next_number(const struct lane *lane) {
  return lane->kind == LIST ? holt__list_number(lane->next) : holt__job_item_place(lane->next);
}

/* The lane whose next job has the lowest number; NULL: all have ended. */
static struct lane *first_lane(struct holt_queue_view *view) {
  struct lane *first = NULL;
  for (struct lane *lane = view->lanes; lane < view->lanes + view->lane_count; lane++)
    if (lane->next && (!first || next_number(lane) < next_number(first))) first = lane;
  return first;
}

/* Read a record, with the body of a ready job. */
static bool read_record(const struct holt_queue_view *view, const struct holt_item *record,
                        struct holt__job *job) {
  if (!holt__job_read(record, job)) return false;
  if (job->state != HOLT_JOB_READY) return true;
  uint8_t key[HOLT__READY_KEY_MAX];
  const struct holt_item *ready = holt_tree_get(&view->ready, holt__job_ready_key(key, job));
  if (ready) job->body = holt_item_value(ready);
  return ready != NULL;
}

/* Read the lane's next job, and note its position. False: the item is no job, or another lane has that job.
 */
static bool read_next(struct holt_queue_view *view, const struct lane *lane, struct holt__job *job) {
  const struct holt_item *item = lane->next;
  if (lane->kind == READY || lane->kind == READY_OF_TENANT) {
    view->position = holt_buf(item->bytes + lane->prefix_len, item->key_len - lane->prefix_len);
    if (lane->kind == READY_OF_TENANT) item = holt_tree_get(&view->ready, view->position);
    view->position = holt__job_ready_position(view->ready_position, view->position);
    return item && holt__job_read_ready(&view->records, item, job);
  }
  holt__position_key(view->number, next_number(lane));
  view->position = holt_buf(view->number, sizeof view->number);
  if (lane->kind == READY_OF_RANK)
    return holt__job_read_ready(&view->records, item, job) && job->requeued_at == 0;
  if (lane->kind == RECORDS)
    return read_record(view, item, job) && (job->state != HOLT_JOB_READY || job->requeued_at != 0);
  item = holt_tree_get(&view->records, view->position);
  HOLT_ASSERT(item);
  return read_record(view, item, job);
}

/* Pass over all jobs that were requeued behind the same job as the lane's next one. */
static void skip_requeued(const struct holt_queue_view *view, struct lane *lane) {
  uint8_t key[NUMBER_BYTES];
  holt__position_key(key, holt__position_of(lane->next->bytes) + 1);
  holt_cursor_seek(&lane->cursor, &view->ready, holt_buf(key, sizeof key));
}

/* The view meets a job at its number, which is lower than a position that the job got later. */
static void defer(struct holt_queue_view *view, const struct holt__job *job) {
  uint8_t key[2 * NUMBER_BYTES];
  holt__position_key(key, job->position);
  holt__position_key(key + NUMBER_BYTES, job->number);
  holt_item_drop(
      holt_tree_put(&view->deferred, holt_item_new(holt_buf(key, sizeof key), holt_buf(NULL, 0), 0)));
}

/* Read the first deferred job if it precedes the next job of `lane`, which may be NULL. */
static bool read_deferred(struct holt_queue_view *view, const struct lane *lane, struct holt__job *job) {
  if (view->deferred.count == 0) return false;
  const struct holt_item *first = holt_tree_first(&view->deferred);
  if (lane && next_number(lane) <= holt__position_of(first->bytes)) return false;
  memcpy(view->number, first->bytes + NUMBER_BYTES, NUMBER_BYTES);
  holt_item_drop(holt_tree_remove(&view->deferred, holt_item_key(first)));
  const struct holt_item *record = holt_tree_get(&view->records, holt_buf(view->number, NUMBER_BYTES));
  bool is_there = record && read_record(view, record, job);
  HOLT_ASSERT(is_there);
  return true;
}

enum holt_view_step holt_queue_view_job(struct holt_queue_view *view, struct holt_job_info *out) {
  struct lane *lane = first_lane(view);
  struct holt__job job;
  if (read_deferred(view, lane, &job)) {
    describe(&job, view->now_ms, out);
    return HOLT_VIEW_FOUND;
  }
  if (!lane) return HOLT_VIEW_END;
  bool is_found = read_next(view, lane, &job);
  if (!is_found && lane->kind == READY_OF_RANK) skip_requeued(view, lane);
  advance(lane, lane->next->bytes);
  if (!is_found) return HOLT_VIEW_SKIPPED;
  if (view->is_by_arrival && job.position != 0) {
    defer(view, &job);
    return HOLT_VIEW_SKIPPED;
  }
  describe(&job, view->now_ms, out);
  return HOLT_VIEW_FOUND;
}

struct holt_buf holt_queue_view_position(const struct holt_queue_view *view) {
  return view->position;
}

enum holt_view_step holt_queue_view_id(struct holt_queue_view *view, struct holt_job_id *out) {
  const struct holt_item *item = holt_cursor_next(&view->next_id);
  struct holt__id known;
  if (!item) return HOLT_VIEW_END;
  if (!holt__id_read(item, &known) || known.until_ms == 0) return HOLT_VIEW_SKIPPED;
  *out = (struct holt_job_id){.id = holt_item_key(item),
                              .number = known.number,
                              .left_ms = known.until_ms > view->now_ms ? known.until_ms - view->now_ms : 1};
  return HOLT_VIEW_FOUND;
}

enum holt_view_step holt_queue_view_result(struct holt_queue_view *view, struct holt_job_result *out) {
  bool is_found = holt__result_read(holt_cursor_next(&view->next_result), view->now_ms, out);
  return is_found ? HOLT_VIEW_FOUND : HOLT_VIEW_END;
}
