/* result.c - how jobs have ended, in a queue with the option `keep`. From version 4 on.
 *
 * Results are in the side that a queue shares with its options, under keys that begin with 'k':
 *
 *   'k' 'n' number, big-endian  -> state u8, until_ms u64; id, error, each u16 + bytes; then the value
 *   'k' 'i' id                  -> the number u64 of the last job with this id
 *
 * No job waits for this room, or a backlog could not drain. When the state is full, a large result loses its
 * value; when even the rest does not fit, the job ends without a result. */
#include <string.h>

#include "base/utf8.h"
#include "objects/collections/estimate.h"
#include "objects/jobs/index/index.h"

enum { SIDE = HOLT__MORE, RESULTS = HOLT__REF_RESULT, BY_NUMBER = 'n', BY_ID = 'i' };
enum { PLACE_BYTES = 10, ID_KEY_BYTES_MAX = 2 + HOLT_JOB_TEXT_MAX };

static struct holt_buf number_key(uint8_t out[PLACE_BYTES], uint64_t number) {
  out[0] = RESULTS;
  out[1] = BY_NUMBER;
  holt__position_key(out + 2, number);
  return holt_buf(out, PLACE_BYTES);
}

static bool can_be_id(struct holt_buf id) {
  return id.len > 0 && id.len <= HOLT_JOB_TEXT_MAX;
}

static struct holt_buf id_key(uint8_t out[ID_KEY_BYTES_MAX], struct holt_buf id) {
  out[0] = RESULTS;
  out[1] = BY_ID;
  if (id.len > 0) memcpy(out + 2, id.data, id.len);
  return holt_buf(out, 2 + id.len);
}

/* --- Reading ------------------------------------------------------------------------------------------- */

/* False: the item is NULL, damaged, or something else. */
static bool read_result(const struct holt_item *item, struct holt_job_result *out, uint64_t *until_ms) {
  if (!item || item->key_len != PLACE_BYTES || item->bytes[0] != RESULTS || item->bytes[1] != BY_NUMBER)
    return false;
  struct holt_reader in = holt_reader(holt_item_value(item));
  *out = (struct holt_job_result){.number = holt__position_of(item->bytes + 2)};
  out->state = holt_read_u8(&in);
  *until_ms = holt_read_u64(&in);
  out->id = holt_read_bytes(&in, holt_read_u16(&in));
  out->error = holt_read_bytes(&in, holt_read_u16(&in));
  out->value = holt_read_bytes(&in, holt_reader_left(&in));
  return !in.failed && (out->state == HOLT_JOB_DONE || out->state == HOLT_JOB_FAILED);
}

bool holt__result_read(const struct holt_item *item, uint64_t now_ms, struct holt_job_result *out) {
  uint64_t until_ms;
  if (!read_result(item, out, &until_ms)) return false;
  out->left_ms = until_ms > now_ms ? until_ms - now_ms : 1;
  return true;
}

void holt__result_seek(struct holt_cursor *cursor, const struct holt_tree *side) {
  uint8_t room[PLACE_BYTES];
  holt_cursor_seek(cursor, side, number_key(room, 0));
}

bool holt_queue_has_results(const struct holt_object *queue) {
  struct holt_cursor cursor;
  struct holt_job_result first;
  holt__result_seek(&cursor, &queue->sides[SIDE]);
  return holt__result_read(holt_cursor_next(&cursor), 0, &first);
}

static struct holt_item *item_of(const struct holt_object *queue, uint64_t number) {
  uint8_t room[PLACE_BYTES];
  return holt_tree_get(&queue->sides[SIDE], number_key(room, number));
}

uint64_t holt__result_number(const struct holt_object *queue, struct holt_buf id) {
  uint8_t room[ID_KEY_BYTES_MAX];
  const struct holt_item *item = can_be_id(id) ? holt_tree_get(&queue->sides[SIDE], id_key(room, id)) : NULL;
  return item && item->value_len == 8 ? holt_get_u64(holt_item_value(item).data) : HOLT_JOB_NONE;
}

bool holt_queue_result(const struct holt_object *queue, struct holt_buf id, uint64_t number, uint64_t now_ms,
                       struct holt_job_result *out) {
  if (holt__result_read(item_of(queue, holt__result_number(queue, id)), now_ms, out)) return true;
  struct holt__job job;
  bool is_pending = holt__job_find(queue, id, number, &job);
  holt__job_close(&job); /* The queue still holds its items. */
  if (is_pending) {
    *out = (struct holt_job_result){.state = HOLT_JOB_PENDING, .number = job.number, .id = job.id};
    return true;
  }
  struct holt__id known;
  return !holt__id_load(queue, id, &known) && holt__result_read(item_of(queue, number), now_ms, out) &&
         (id.len == 0 || out->id.len == 0);
}

/* --- Keeping ------------------------------------------------------------------------------------------- */

void holt__result_disown(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  uint8_t room[ID_KEY_BYTES_MAX];
  if (holt__result_number(queue, id) != HOLT_JOB_NONE)
    holt__run_side_take(run, queue, SIDE, id_key(room, id));
}

void holt__result_forget(struct holt__run *run, struct holt_object *queue, uint64_t number) {
  const struct holt_item *item = item_of(queue, number);
  struct holt_job_result result;
  uint64_t until_ms;
  uint8_t room[PLACE_BYTES];
  if (!read_result(item, &result, &until_ms)) return;
  if (holt__result_number(queue, result.id) == number) holt__result_disown(run, queue, result.id);
  holt__due_remove(run->c, queue, until_ms, number_key(room, number));
  holt__run_side_take(run, queue, SIDE, number_key(room, number));
}

/* The key of a result is the reference of its deadline. */
static void store(struct holt__run *run, struct holt_object *queue, const struct holt_job_result *result) {
  uint8_t place[PLACE_BYTES], room[ID_KEY_BYTES_MAX], number[8];
  uint64_t until_ms = holt__job_after(run, result->left_ms);
  struct holt_writer out = {0};
  holt_write_u8(&out, (uint8_t)result->state);
  holt_write_u64(&out, until_ms);
  uint8_t *at = holt_writer_grow(&out, 4 + result->id.len + result->error.len + result->value.len);
  at = holt__job_put_text(holt__job_put_text(at, result->id), result->error);
  if (result->value.len > 0) memcpy(at, result->value.data, result->value.len);
  holt__result_forget(run, queue, result->number);
  holt__run_side_put(run, queue, SIDE, number_key(place, result->number), holt_buf(out.data, out.len));
  holt__due_add(run->c, queue, until_ms, holt_buf(place, sizeof place));
  holt_writer_free(&out);
  struct holt__id known;
  bool is_named = holt__id_load(queue, result->id, &known) && known.number != result->number &&
                  holt__id_has_job(queue, result->id, known); /* a newer job has the id */
  holt_put_u64(number, result->number);
  if (can_be_id(result->id) && !is_named)
    holt__run_side_put(run, queue, SIDE, id_key(room, result->id), holt_buf(number, sizeof number));
}

/* The result, its deadline, and its id. */
uint64_t holt__result_bytes(uint64_t id_bytes, uint64_t other_bytes) {
  return 2 * HOLT__ITEM_BYTES + 48 + other_bytes + (id_bytes > 0 ? HOLT__ITEM_BYTES + 16 + 2 * id_bytes : 0);
}

static bool fits(const struct holt_collections *c, const struct holt_job_result *result) {
  return holt__quota_fits_half_reserve(
      c, holt__result_bytes(result->id.len, result->error.len + result->value.len));
}

static uint64_t keep_ms(const struct holt_object *queue) {
  return holt__queue_option(queue, HOLT_OPTION_KEEP);
}

bool holt__result_is_kept(const struct holt_object *queue) {
  return keep_ms(queue) > 0;
}

bool holt__result_is_small(const struct holt__job *job, struct holt_buf value) {
  return value.len > 0 && value.len <= job->body.len + HOLT__SHORT_ERROR_BYTES;
}

struct holt_job_result holt__result_trim(const struct holt_collections *c, struct holt_job_result result) {
  if (fits(c, &result)) return result;
  bool loses_value = result.state == HOLT_JOB_DONE && result.value.len > 0;
  if (loses_value) result.error = holt_buf_text("the result was not kept: the state was full");
  result.error.len = holt_utf8_cut(result.error.data, result.error.len, HOLT__SHORT_ERROR_BYTES);
  result.value.len = 0;
  return result;
}

/* Without its outcome a job that is done looks as if it had never been put. So the outcome, with a small
 * result, may use half of the overdraft. It takes no room from the reserve of the workers. */
static bool keep_in_overdraft(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                              struct holt_job_result result) {
  if (!holt__result_is_small(job, result.value)) result = holt__result_trim(run->c, result);
  uint64_t bytes = holt__result_bytes(result.id.len, result.error.len + result.value.len);
  if (!holt__quota_fits_half_overdraft(run->c, bytes)) return false;
  store(run, queue, &result);
  if (bytes > job->body.len) holt__quota_raise_reserve(run->c, bytes - job->body.len);
  return true;
}

void holt__result_keep(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                       struct holt_job_result result) {
  result.left_ms = keep_ms(queue);
  if (result.left_ms == 0) return;
  result.number = job->number;
  result.id = job->id;
  bool needs_overdraft = run->c->version >= 5 && !fits(run->c, &result);
  if (needs_overdraft && keep_in_overdraft(run, queue, job, result)) return;
  result = holt__result_trim(run->c, result);
  if (fits(run->c, &result)) store(run, queue, &result);
}

void holt__result_tell(struct holt__run *run, struct holt_object *queue, uint64_t number) {
  struct holt_collections *c = run->c;
  if (!c->on_change || queue->watchers == 0) return;
  uint8_t place[8];
  holt__position_key(place, number);
  struct holt_item *item = holt_item_new(holt_buf(NULL, 0), holt_buf(place, sizeof place), run->revision);
  c->on_change(c->arg, queue, HOLT_CHANGE_FINISH, item, NULL, run->revision);
  holt_item_drop(item);
}

void holt__result_restored(struct holt_collections *c, struct holt_object *queue,
                           const struct holt_item *item) {
  struct holt_job_result result;
  uint64_t until_ms;
  if (read_result(item, &result, &until_ms)) holt__due_add(c, queue, until_ms, holt_item_key(item));
}

void holt__op_keep(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  store(run, queue,
        &(struct holt_job_result){.number = op->numbers[0],
                                  .state = op->numbers[1] ? HOLT_JOB_FAILED : HOLT_JOB_DONE,
                                  .left_ms = op->numbers[2],
                                  .id = op->texts[0],
                                  .error = op->texts[1],
                                  .value = op->value});
  holt__run_answer(run, true, NULL);
}
