/* record.c - the bytes of jobs and of ids. No other file knows them.
 *
 * A ready job is an item of the queue's tree, so that pop, peek and pairs see it. Its value is the body. Its
 * key is the rank u8 and the number (seven bytes, big-endian); from version 3 on since_ms u64 follows, and
 * from version 6 on the nonce u64 stands before that, if the job has one. Items
 * written by clusters of version 1 have rank 0, and are taken first. A requeued job (version 4) has `behind`
 * in place of its number, then eight bytes 0xff, which sort after every since_ms, then requeued_at and its
 * number (big-endian), and since_ms.
 *
 * sides[HOLT__JOBS] maps a job's number (big-endian) to its record; a plain ready job has none. A record:
 * state u8, rank u8, attempts, attempts_max u32; due_ms, fence, holder, backoff_min_ms, backoff_max_ms u64;
 * with the flag HAS_TIMES in the state (version 3) since_ms, at_ms u64; with IS_REQUEUED (version 4) behind,
 * requeued_at u64; key, id, dead, error, traceback, from, each u16 + bytes; with HAS_TENANT (version 4) the
 * tenant, u8 + bytes; with HAS_HISTORY (version 4) the history, u16 + bytes; with HAS_REPLY (version 4) the
 * queue for its reply, u16 + bytes; then the body, unless the job is ready.
 *
 * From version 5 on, WITH_IDENTITY may stand in place of the state. Then these precede the key: the state u8,
 * position, origin u64, the worker id and the idempotency key, each u16 + bytes. And the queue for the reply
 * may be empty: then the terms and that queue follow, each u16 + bytes.
 *
 * From version 6 on, WITH_DETAILS may stand in place of the state. Then these come before all of the above:
 * what else would stand there u8; nonce, expires_ms u64. If that first byte has the flag HAS_CONTEXT, the
 * job's trace context precedes the body, u16 + bytes. From version 7 on, it may have HAS_PAST and
 * HAS_FIRST_LEASE.
 *
 * sides[HOLT__IDS] maps an id to number, until_ms u64. */
#include <string.h>

#include "objects/jobs/format/format.h"

enum { HAS_TIMES = 0x80, IS_REQUEUED = 0x40, HAS_TENANT = 0x20, HAS_HISTORY = 0x10, HAS_REPLY = 0x08 };
enum { STATE_BITS = 0x07 };
enum { WITH_IDENTITY = 6, DELAYED_WITH_LIMIT }; /* They stand in place of the state, from version 5 on. */
enum { WITH_DETAILS = 5, HAS_CONTEXT = 0x80, HAS_PAST = 0x40, HAS_FIRST_LEASE = 0x20, DETAIL_FLAGS = 0xe0 };
enum { TEXTS = 6, ID_BYTES = 16 };
enum { PLACE_BYTES = 8, TIMED_PLACE_BYTES = 16, NONCE_PLACE_BYTES = 24 };
enum { REQUEUED_PLACE_BYTES = 40, REQUEUED_NUMBER_AT = 24 };

/* The offsets of a record's fields. Its texts begin at AT_SINCE, AT_BEHIND or AT_END, by its flags. */
enum {
  AT_STATE = 0,
  AT_RANK = 1,
  AT_ATTEMPTS = 2,
  AT_ATTEMPTS_MAX = 6,
  AT_DUE = 10,
  AT_FENCE = 18,
  AT_HOLDER = 26,
  AT_BACKOFF_MIN = 34,
  AT_BACKOFF_MAX = 42,
  AT_SINCE = 50,
  AT_TIME_OF_DAY = 58,
  AT_BEHIND = 66,
  AT_REQUEUED_AT = 74,
  AT_END = 82
};
_Static_assert(REQUEUED_PLACE_BYTES - TIMED_PLACE_BYTES + AT_END - AT_BEHIND == HOLT__REQUEUED_BYTES,
               "the quota knows what a requeued job adds");

static size_t head_bytes_of(uint8_t flags) {
  return flags & IS_REQUEUED ? AT_END : flags & HAS_TIMES ? AT_BEHIND : AT_SINCE;
}

uint8_t holt__rank_of(int64_t priority) {
  if (priority > HOLT__PRIORITY_MAX) priority = HOLT__PRIORITY_MAX;
  if (priority < -HOLT__PRIORITY_MAX) priority = -HOLT__PRIORITY_MAX;
  return (uint8_t)(HOLT__RANK - priority);
}

/* --- Reading ------------------------------------------------------------------------------------------- */

/* Read a text with its length u16 in front, and move `*at` behind it. False: it does not end before `end`. */
static inline bool read_text(const uint8_t **at, const uint8_t *end, struct holt_buf *text) {
  if (end - *at < 2 || end - *at - 2 < holt_get_u16(*at)) return false;
  *text = holt_buf(*at + 2, holt_get_u16(*at));
  *at += 2 + text->len;
  return true;
}

static bool read_details(const uint8_t **at, const uint8_t *end, struct holt__job *job, bool *has_context) {
  if (end - *at < HOLT__DETAILS_BYTES) return false;
  *has_context = **at & HAS_CONTEXT;
  job->has_past = **at & HAS_PAST;
  job->has_first_lease = **at & HAS_FIRST_LEASE;
  job->state = **at & (uint8_t)~DETAIL_FLAGS;
  job->nonce = holt_get_u64(*at + 1);
  job->expires_ms = holt_get_u64(*at + 9);
  *at += HOLT__DETAILS_BYTES;
  return true;
}

static bool read_identity(const uint8_t **at, const uint8_t *end, struct holt__job *job) {
  if (end - *at < HOLT__IDENTITY_BYTES) return false;
  job->state = **at;
  job->position = holt_get_u64(*at + 1);
  job->origin = holt_get_u64(*at + 9);
  *at += 17;
  return read_text(at, end, &job->worker_id) && read_text(at, end, &job->idempotency_key);
}

static bool read_reply(const uint8_t **at, const uint8_t *end, struct holt__job *job) {
  if (!read_text(at, end, &job->reply)) return false;
  if (job->reply.len > 0) return true;
  return read_text(at, end, &job->terms) && read_text(at, end, &job->reply);
}

bool holt__job_read(const struct holt_item *record, struct holt__job *job) {
  const uint8_t *at = holt_item_value(record).data, *end = at + record->value_len;
  if (record->key_len != PLACE_BYTES || record->value_len < AT_SINCE) return false;
  bool has_times = at[AT_STATE] & HAS_TIMES, is_requeued = at[AT_STATE] & IS_REQUEUED;
  bool has_tenant = at[AT_STATE] & HAS_TENANT, has_history = at[AT_STATE] & HAS_HISTORY;
  bool has_reply = at[AT_STATE] & HAS_REPLY, has_context = false;
  if (record->value_len < head_bytes_of(at[AT_STATE])) return false;
  job->record = job->ready = NULL;
  job->number = holt__position_of(record->bytes);
  job->state = at[AT_STATE] & STATE_BITS;
  job->rank = at[AT_RANK];
  job->attempts = holt_get_u32(at + AT_ATTEMPTS);
  job->attempts_max = holt_get_u32(at + AT_ATTEMPTS_MAX);
  job->due_ms = holt_get_u64(at + AT_DUE);
  job->fence = holt_get_u64(at + AT_FENCE);
  job->holder = holt_get_u64(at + AT_HOLDER);
  job->backoff_min_ms = holt_get_u64(at + AT_BACKOFF_MIN);
  job->backoff_max_ms = holt_get_u64(at + AT_BACKOFF_MAX);
  job->since_ms = has_times ? holt_get_u64(at + AT_SINCE) : 0;
  job->at_ms = has_times ? holt_get_u64(at + AT_TIME_OF_DAY) : 0;
  job->behind = is_requeued ? holt_get_u64(at + AT_BEHIND) : 0;
  job->requeued_at = is_requeued ? holt_get_u64(at + AT_REQUEUED_AT) : 0;
  at += head_bytes_of(at[AT_STATE]);
  job->position = job->origin = job->nonce = job->expires_ms = 0;
  job->worker_id = job->idempotency_key = holt_buf(NULL, 0);
  job->has_past = job->has_first_lease = job->is_as_stored = false;
  if (job->state == WITH_DETAILS && !read_details(&at, end, job, &has_context)) return false;
  if (job->state == WITH_IDENTITY && !read_identity(&at, end, job)) return false;
  job->has_limit = job->state == DELAYED_WITH_LIMIT;
  if (job->has_limit) job->state = HOLT_JOB_DELAYED;
  job->armed_ms = holt__job_deadline_ms(job);
  struct holt_buf *texts[TEXTS] = {&job->key, &job->id, &job->dead, &job->error, &job->traceback, &job->from};
  for (int i = 0; i < TEXTS; i++)
    if (!read_text(&at, end, texts[i])) return false;
  job->tenant = holt_buf(NULL, 0);
  if (has_tenant) {
    if (end - at < 1 || end - at - 1 < *at) return false;
    job->tenant = holt_buf(at + 1, *at);
    at += 1 + job->tenant.len;
  }
  job->written = NULL;
  job->history = job->reply = job->terms = job->context = holt_buf(NULL, 0);
  if (has_history && !read_text(&at, end, &job->history)) return false;
  if (has_reply && !read_reply(&at, end, job)) return false;
  if (has_context && !read_text(&at, end, &job->context)) return false;
  job->body = holt_buf(at, (size_t)(end - at));
  return job->state >= HOLT_JOB_READY && job->state < HOLT_JOB_STATES;
}

static struct holt_item *record_of(const struct holt_tree *records, uint64_t number) {
  uint8_t place[PLACE_BYTES];
  holt__position_key(place, number);
  return holt_tree_get(records, holt_buf(place, sizeof place));
}

const struct holt_item *holt__job_record(const struct holt_object *queue, uint64_t number) {
  return record_of(&queue->sides[HOLT__JOBS], number);
}

uint64_t holt__job_item_place(const struct holt_item *item) {
  return holt__position_of(item->bytes) << 8 >> 8;
}

static uint64_t number_of(const struct holt_item *ready) {
  return ready->key_len == REQUEUED_PLACE_BYTES ? holt__position_of(ready->bytes + REQUEUED_NUMBER_AT)
                                                : holt__job_item_place(ready);
}

struct holt_buf holt__job_ready_key(uint8_t out[HOLT__READY_KEY_MAX], const struct holt__job *job) {
  bool is_requeued = job->requeued_at != 0;
  size_t len = is_requeued ? REQUEUED_PLACE_BYTES : job->since_ms != 0 ? TIMED_PLACE_BYTES : PLACE_BYTES;
  holt__position_key(out, is_requeued ? job->behind : job->number);
  out[0] = job->rank;
  if (is_requeued) {
    memset(out + PLACE_BYTES, 0xff, 8);
    holt__position_key(out + TIMED_PLACE_BYTES, job->requeued_at);
    holt__position_key(out + REQUEUED_NUMBER_AT, job->number);
  } else if (job->nonce != 0) { /* Its top bit is 0, so it sorts before the bytes 0xff of a requeued job. */
    holt_put_u64(out + PLACE_BYTES, job->nonce);
    len = NONCE_PLACE_BYTES;
  }
  if (len > PLACE_BYTES) holt_put_u64(out + len - 8, job->since_ms);
  return holt_buf(out, len);
}

/* A position becomes part of a cursor, and leaves out the nonce of a key. The bytes 0xff sort after the
 * nonce, and before the keys of requeued jobs, which are longer. */
struct holt_buf holt__job_ready_position(uint8_t out[HOLT__READY_KEY_MAX], struct holt_buf key) {
  if (key.len != NONCE_PLACE_BYTES) return key;
  memcpy(out, key.data, PLACE_BYTES);
  memset(out + PLACE_BYTES, 0xff, TIMED_PLACE_BYTES - PLACE_BYTES);
  return holt_buf(out, TIMED_PLACE_BYTES);
}

/* Complete a job by what its ready item has. */
static void add_ready(const struct holt_item *ready, struct holt__job *job) {
  job->state = HOLT_JOB_READY;
  job->rank = ready->bytes[0];
  job->body = holt_item_value(ready);
  if (ready->key_len >= TIMED_PLACE_BYTES) job->since_ms = holt_get_u64(ready->bytes + ready->key_len - 8);
  if (ready->key_len == NONCE_PLACE_BYTES) job->nonce = holt_get_u64(ready->bytes + PLACE_BYTES);
}

bool holt__job_read_ready(const struct holt_tree *records, const struct holt_item *ready,
                          struct holt__job *job) {
  if (ready->key_len < PLACE_BYTES) return false;
  *job = (struct holt__job){.number = number_of(ready)};
  const struct holt_item *record = record_of(records, job->number);
  if (record && !holt__job_read(record, job)) return false;
  add_ready(ready, job);
  return true;
}

bool holt__job_load(const struct holt_object *queue, uint64_t number, struct holt__job *job) {
  struct holt_item *record = record_of(&queue->sides[HOLT__JOBS], number);
  if (!record || !holt__job_read(record, job)) {
    *job = (struct holt__job){.number = number};
    return false;
  }
  job->record = holt_item_hold(record);
  return true;
}

void holt__job_load_ready(const struct holt_object *queue, struct holt_item *ready, struct holt__job *job) {
  holt__job_load(queue, number_of(ready), job);
  add_ready(ready, job);
  job->ready = holt_item_hold(ready);
}

void holt__job_close(struct holt__job *job) {
  holt_item_drop(job->record);
  holt_item_drop(job->ready);
  holt_item_drop(job->written);
  job->record = job->ready = job->written = NULL;
}

/* --- Finding ------------------------------------------------------------------------------------------- */

static void seek(struct holt_cursor *cursor, const struct holt_tree *tree, int rank, uint64_t number) {
  uint8_t place[PLACE_BYTES];
  holt__position_key(place, number);
  place[0] = (uint8_t)rank;
  holt_cursor_seek(cursor, tree, holt_buf(place, sizeof place));
}

void holt__job_seek_after(struct holt_cursor *cursor, const struct holt_tree *tree,
                          const struct holt_item *ready) {
  uint8_t next[REQUEUED_PLACE_BYTES + 1] = {0};
  size_t len = ready->key_len < REQUEUED_PLACE_BYTES ? ready->key_len : REQUEUED_PLACE_BYTES;
  memcpy(next, ready->bytes, len);
  holt_cursor_seek(cursor, tree, holt_buf(next, len + 1));
}

struct holt_item *holt__job_requeued_item(const struct holt_tree *tree, const struct holt__job *job) {
  uint8_t key[REQUEUED_PLACE_BYTES];
  return job->requeued_at != 0 ? holt_tree_get(tree, holt__job_ready_key(key, job)) : NULL;
}

bool holt__job_seek_rank(struct holt_cursor *cursor, const struct holt_tree *tree, int *rank) {
  if (*rank > UINT8_MAX) return false;
  seek(cursor, tree, *rank, 0);
  struct holt_cursor ahead = *cursor;
  const struct holt_item *first = holt_cursor_next(&ahead);
  if (first) *rank = first->bytes[0];
  return first != NULL;
}

/* A plain job has no record that names its rank: look in each rank that has jobs. */
static struct holt_item *find_ready(const struct holt_object *queue, uint64_t number) {
  struct holt__job job;
  const struct holt_item *record = record_of(&queue->sides[HOLT__JOBS], number);
  if (record && holt__job_read(record, &job) && job.requeued_at != 0)
    return holt__job_requeued_item(&queue->tree, &job);
  struct holt_cursor cursor;
  for (int rank = 0; holt__job_seek_rank(&cursor, &queue->tree, &rank); rank++) {
    seek(&cursor, &queue->tree, rank, number);
    struct holt_item *ready = holt_cursor_next(&cursor);
    if (ready && number_of(ready) == number) return ready;
  }
  return NULL;
}

bool holt__job_load_any(const struct holt_object *queue, uint64_t number, struct holt__job *job) {
  struct holt_item *ready = find_ready(queue, number);
  if (!ready) return holt__job_load(queue, number, job);
  holt__job_load_ready(queue, ready, job);
  return true;
}

bool holt__job_has_ready_after(const struct holt_object *queue, const struct holt__job *job) {
  struct holt_cursor cursor;
  seek(&cursor, &queue->tree, job->rank, job->number);
  const struct holt_item *ready = holt_cursor_next(&cursor);
  return ready && ready->bytes[0] == job->rank;
}

bool holt__job_load_leased(const struct holt_object *queue, uint64_t number, uint64_t fence,
                           struct holt__job *job) {
  return holt__job_load(queue, number, job) && job->state == HOLT_JOB_LEASED && job->fence == fence;
}

/* Each acknowledgement asks this several times, so it reads only the fence and the state. */
bool holt_queue_has_lease(const struct holt_object *queue, uint64_t number, uint64_t fence) {
  if (!queue || queue->kind != HOLT_KIND_QUEUE) return false;
  const struct holt_item *record = record_of(&queue->sides[HOLT__JOBS], number);
  if (!record || record->value_len < AT_SINCE) return false;
  const uint8_t *bytes = holt_item_value(record).data;
  uint8_t state = bytes[AT_STATE] & STATE_BITS;
  size_t at = head_bytes_of(bytes[AT_STATE]);
  if (state == WITH_DETAILS && at < record->value_len) {
    state = bytes[at] & (uint8_t)~DETAIL_FLAGS;
    at += HOLT__DETAILS_BYTES;
  }
  if (state == WITH_IDENTITY && at < record->value_len) state = bytes[at];
  return state == HOLT_JOB_LEASED && holt_get_u64(bytes + AT_FENCE) == fence;
}

bool holt__job_is_leased(const struct holt_object *queue, struct holt_buf number, uint64_t fence) {
  return number.len == 8 && holt_queue_has_lease(queue, holt_get_u64(number.data), fence);
}

/* --- Writing ------------------------------------------------------------------------------------------- */

uint8_t *holt__job_put_text(uint8_t *at, struct holt_buf text) {
  holt_put_u16(at, (uint16_t)text.len);
  if (text.len > 0) memcpy(at + 2, text.data, text.len);
  return at + 2 + text.len;
}

static uint8_t *put_details(uint8_t *at, uint8_t state, const struct holt__job *job) {
  at[0] = job->context.len > 0 ? state | HAS_CONTEXT : state;
  if (job->has_past) at[0] |= HAS_PAST;
  if (job->has_first_lease) at[0] |= HAS_FIRST_LEASE;
  holt_put_u64(at + 1, job->nonce);
  holt_put_u64(at + 9, job->expires_ms);
  return at + HOLT__DETAILS_BYTES;
}

static uint8_t *put_identity(uint8_t *at, uint8_t state, const struct holt__job *job) {
  at[0] = state;
  holt_put_u64(at + 1, job->position);
  holt_put_u64(at + 9, job->origin);
  at = holt__job_put_text(at + 17, job->worker_id);
  return holt__job_put_text(at, job->idempotency_key);
}

static uint8_t *put_reply(uint8_t *at, const struct holt__job *job) {
  if (job->terms.len > 0) {
    at = holt__job_put_text(at, holt_buf(NULL, 0));
    at = holt__job_put_text(at, job->terms);
  }
  return holt__job_put_text(at, job->reply);
}

struct holt_item *holt__job_write(const struct holt__job *job, uint64_t revision) {
  bool is_requeued = job->requeued_at != 0, has_times = is_requeued || job->since_ms != 0 || job->at_ms != 0;
  uint8_t flags = (has_times ? HAS_TIMES : 0) | (is_requeued ? IS_REQUEUED : 0);
  struct holt_buf texts[TEXTS] = {job->key, job->id, job->dead, job->error, job->traceback, job->from};
  size_t head_bytes = head_bytes_of(flags), text_bytes = 0;
  size_t body_bytes = job->state != HOLT_JOB_READY ? job->body.len : 0;
  for (int i = 0; i < TEXTS; i++) text_bytes += 2 + texts[i].len;
  if (job->tenant.len > 0) {
    flags |= HAS_TENANT;
    text_bytes += 1 + job->tenant.len;
  }
  if (job->history.len > 0) {
    flags |= HAS_HISTORY;
    text_bytes += 2 + job->history.len;
  }
  if (job->reply.len > 0) {
    flags |= HAS_REPLY;
    text_bytes += 2 + job->reply.len;
    if (job->terms.len > 0) text_bytes += 4 + job->terms.len;
  }
  bool has_identity = holt__job_has_identity(job);
  if (has_identity) text_bytes += HOLT__IDENTITY_BYTES + job->worker_id.len + job->idempotency_key.len;
  bool has_details = holt__job_has_details(job);
  if (has_details) text_bytes += HOLT__DETAILS_BYTES;
  if (job->context.len > 0) text_bytes += 2 + job->context.len;
  uint8_t place[PLACE_BYTES];
  holt__position_key(place, job->number);
  struct holt_item *record =
      holt_item_new_room(holt_buf(place, sizeof place), head_bytes + text_bytes + body_bytes, revision);
  uint8_t *at = record->bytes + PLACE_BYTES;
  bool is_timed = job->state == HOLT_JOB_DELAYED && job->at_ms != 0;
  uint8_t state = job->has_limit && is_timed ? DELAYED_WITH_LIMIT : job->state;
  uint8_t state_or_identity = has_identity ? WITH_IDENTITY : state;
  at[AT_STATE] = (has_details ? WITH_DETAILS : state_or_identity) | flags;
  at[AT_RANK] = job->rank;
  holt_put_u32(at + AT_ATTEMPTS, job->attempts);
  holt_put_u32(at + AT_ATTEMPTS_MAX, job->attempts_max);
  holt_put_u64(at + AT_DUE, job->due_ms);
  holt_put_u64(at + AT_FENCE, job->fence);
  holt_put_u64(at + AT_HOLDER, job->holder);
  holt_put_u64(at + AT_BACKOFF_MIN, job->backoff_min_ms);
  holt_put_u64(at + AT_BACKOFF_MAX, job->backoff_max_ms);
  if (has_times) {
    holt_put_u64(at + AT_SINCE, job->since_ms);
    holt_put_u64(at + AT_TIME_OF_DAY, job->at_ms);
  }
  if (is_requeued) {
    holt_put_u64(at + AT_BEHIND, job->behind);
    holt_put_u64(at + AT_REQUEUED_AT, job->requeued_at);
  }
  at += head_bytes;
  if (has_details) at = put_details(at, state_or_identity, job);
  if (has_identity) at = put_identity(at, state, job);
  for (int i = 0; i < TEXTS; i++) at = holt__job_put_text(at, texts[i]);
  if (job->tenant.len > 0) {
    *at++ = (uint8_t)job->tenant.len;
    at = (uint8_t *)memcpy(at, job->tenant.data, job->tenant.len) + job->tenant.len;
  }
  if (job->history.len > 0) at = holt__job_put_text(at, job->history);
  if (job->reply.len > 0) at = put_reply(at, job);
  if (job->context.len > 0) at = holt__job_put_text(at, job->context);
  if (body_bytes > 0) memcpy(at, job->body.data, body_bytes);
  return record;
}

/* Each job counts once: a ready one in the tree, one that has its id remembered with that id. */
struct holt__weight holt__job_weight(const struct holt__job *job) {
  int size = (job->state != HOLT_JOB_READY) - (job->id.len > 0 && job->from.len == 0);
  return (struct holt__weight){.fence = job->fence, .size = size, .needs_finalizing = job->reply.len > 0};
}

/* --- Ids ----------------------------------------------------------------------------------------------- */

bool holt__id_read(const struct holt_item *item, struct holt__id *out) {
  *out = (struct holt__id){.number = HOLT_JOB_NONE};
  if (!item || item->value_len != ID_BYTES) return false;
  out->number = holt_get_u64(holt_item_value(item).data);
  out->until_ms = holt_get_u64(holt_item_value(item).data + 8);
  return true;
}

bool holt__id_load(const struct holt_object *queue, struct holt_buf id, struct holt__id *out) {
  return holt__id_read(id.len > 0 ? holt_tree_get(&queue->sides[HOLT__IDS], id) : NULL, out);
}

void holt__id_store(struct holt__run *run, struct holt_object *queue, struct holt_buf id,
                    struct holt__id known) {
  uint8_t value[ID_BYTES];
  holt_put_u64(value, known.number);
  holt_put_u64(value + 8, known.until_ms);
  holt__run_side_put(run, queue, HOLT__IDS, id, holt_buf(value, sizeof value));
}
