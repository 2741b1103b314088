/* view.c - reading jobs: one of them, or all as they were at one moment.
 *
 * A view in the order of numbers merges lanes, each of which is in that order: the records, and the ready
 * items of each rank. A requeued job is out of that order among the ready items, so its record stands for it.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "jobs/jobs_impl.h"

struct lane {
  struct holt_cursor cursor;
  const struct holt_item *next; /* NULL: the lane has ended */
  int rank;                     /* of ready items; or one of: */
};
enum { RECORDS = -1, ALL_RANKS = -2 };

struct holt_queue_view {
  struct holt_tree ready, records, ids; /* shared */
  struct lane *lanes;
  size_t lane_count;
  struct holt_cursor next_id;
  struct holt_tree results; /* shared */
  struct holt_cursor next_result;
  int state;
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
      .age_ms = job->since_ms != 0 ? holt__job_age_ms(job->since_ms, now_ms) : HOLT_JOB_NONE,
      .holder = job->holder,
      .key = job->key,
      .id = job->id,
      .worker_id = job->worker_id,
      .origin_number = job->origin - 1,
      .tenant = job->tenant,
      .error = job->error,
      .traceback = job->traceback,
      .body = job->body,
      .reply = job->reply,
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

static void advance(struct lane *lane) {
  lane->next = holt_cursor_next(&lane->cursor);
  if (lane->next && lane->rank >= 0 && lane->next->bytes[0] != lane->rank) lane->next = NULL;
}

static void add_lane(struct holt_queue_view *view, const struct holt_cursor *cursor, int rank) {
  view->lanes = holt_realloc(view->lanes, (view->lane_count + 1) * sizeof *view->lanes);
  struct lane *lane = &view->lanes[view->lane_count++];
  *lane = (struct lane){.cursor = *cursor, .rank = rank};
  advance(lane);
}

struct holt_queue_view *holt_queue_view_new(const struct holt_object *queue, int state, uint64_t now_ms) {
  struct holt_queue_view *view = holt_alloc(sizeof *view);
  view->ready = holt_tree_share(&queue->tree);
  view->records = holt_tree_share(&queue->sides[HOLT__JOBS]);
  view->ids = holt_tree_share(&queue->sides[HOLT__IDS]);
  view->results = holt_tree_share(&queue->sides[HOLT__MORE]);
  holt__result_seek(&view->next_result, &view->results);
  view->state = state;
  view->now_ms = now_ms;
  holt_cursor_seek(&view->next_id, &view->ids, holt_buf(NULL, 0));
  struct holt_cursor cursor;
  bool is_ready = state == HOLT_JOB_READY;
  holt_cursor_seek(&cursor, is_ready ? &view->ready : &view->records, holt_buf(NULL, 0));
  add_lane(view, &cursor, is_ready ? ALL_RANKS : RECORDS);
  for (int rank = 0; state == 0 && holt__job_seek_rank(&cursor, &view->ready, &rank); rank++)
    add_lane(view, &cursor, rank);
  return view;
}

void holt_queue_view_free(struct holt_queue_view *view) {
  if (!view) return;
  holt_tree_clear(&view->ready);
  holt_tree_clear(&view->records);
  holt_tree_clear(&view->ids);
  holt_tree_clear(&view->results);
  free(view->lanes);
  free(view);
}

/* The lane whose next job has the lowest number; NULL: all have ended. */
static struct lane *first_lane(struct holt_queue_view *view) {
  struct lane *first = NULL;
  for (struct lane *lane = view->lanes; lane < view->lanes + view->lane_count; lane++)
    if (lane->next && (!first || holt__job_item_place(lane->next) < holt__job_item_place(first->next)))
      first = lane;
  return first;
}

/* Read the lane's next job. False: it is damaged, or another lane has it. */
static bool read_next(const struct holt_queue_view *view, const struct lane *lane, struct holt__job *job) {
  if (lane->rank != RECORDS)
    return holt__job_read_ready(&view->records, lane->next, job) &&
           (lane->rank == ALL_RANKS || job->requeued_at == 0);
  if (!holt__job_read(lane->next, job)) return false;
  const struct holt_item *ready = holt__job_requeued_item(&view->ready, job);
  if (ready) job->body = holt_item_value(ready);
  return ready || job->state != HOLT_JOB_READY;
}

enum holt_view_step holt_queue_view_job(struct holt_queue_view *view, struct holt_job_info *out) {
  struct lane *lane = first_lane(view);
  if (!lane) return HOLT_VIEW_END;
  struct holt__job job;
  bool is_wanted = read_next(view, lane, &job);
  advance(lane);
  if (!is_wanted || (view->state != 0 && job.state != view->state)) return HOLT_VIEW_SKIPPED;
  describe(&job, view->now_ms, out);
  return HOLT_VIEW_FOUND;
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
