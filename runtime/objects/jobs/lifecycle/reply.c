/* reply.c - a job reports its end to another queue. From version 4 on.
 *
 * The entry of the log that ends the job pushes the reply: a map in canonical MessagePack with `id`, `queue`
 * and `state`, and with `error` and `result` if there are any. From version 7 on, an owner also gets
 * `attempts`, and `last_error` if an attempt has failed with another text than `error`. From that version on,
 * an expired job that a worker may have started has `may_have_run`.
 *
 * - The state is full: the reply loses a large result, and is pushed all the same. An owner (terms.h) needs
 *   the result in order to end, so it always gets it: the quota has admitted the command (growth.c).
 * - A job with an owner is removed while it runs: the reply has the job's id, and is delayed until the lease
 *   or the tombstone (tombstone.c) ends. So the owner does not undo what the worker is still doing.
 * - The queue was destroyed, or an import has not brought it: it begins anew.
 * - An object of another kind has taken its name: there is no reply, and the leader logs that. */
#include "objects/jobs/reply.h"

#include "base/utf8.h"
#include "objects/jobs/lifecycle/lifecycle.h"

enum { FIXMAP = 0x80, FIXSTR = 0xa0, FIXSTR_MAX = 31, BIN8 = 0xc4, STR8 = 0xd9 }; /* BIN16, STR16 follow */
enum { FIXINT_MAX = 127, UINT8 = 0xcc, LAST_ERROR_BYTES_MAX = 200 };              /* UINT16, UINT32 follow */
enum { PACKED_TRUE = 0xc3 };

/* `text` has at most 65,535 bytes. */
static void pack_text(struct holt_writer *out, struct holt_buf text) {
  bool is_utf8 = holt_utf8_is_valid(text.data, text.len), is_long = text.len > UINT8_MAX;
  if (is_utf8 && text.len <= FIXSTR_MAX) {
    holt_write_u8(out, (uint8_t)(FIXSTR | text.len));
  } else {
    holt_write_u8(out, (uint8_t)((is_utf8 ? STR8 : BIN8) + is_long));
    if (is_long) holt_write_u8(out, (uint8_t)(text.len >> 8));
    holt_write_u8(out, (uint8_t)text.len);
  }
  holt_write_bytes(out, text.data, text.len);
}

static void pack_field(struct holt_writer *out, const char *name, struct holt_buf text) {
  pack_text(out, holt_buf_text(name));
  pack_text(out, text);
}

static void pack_count(struct holt_writer *out, uint32_t count) {
  int size_log = (count > UINT8_MAX) + (count > UINT16_MAX);
  if (count > FIXINT_MAX) holt_write_u8(out, (uint8_t)(UINT8 + size_log));
  for (int i = (1 << size_log) - 1; i >= 0; i--) holt_write_u8(out, (uint8_t)(count >> 8 * i));
}

/* `owned` is the job if its attempts are reported, or else NULL. */
static void pack_reply(struct holt_writer *out, const char *queue, const struct holt_job_result *result,
                       const struct holt__job *owned, bool may_have_run) {
  struct holt_buf last_error = owned ? owned->error : holt_buf(NULL, 0);
  if (holt_buf_is_equal(last_error, result->error)) last_error.len = 0;
  last_error.len = holt_utf8_cut(last_error.data, last_error.len, LAST_ERROR_BYTES_MAX);
  int optional = (result->error.len > 0) + (result->value.len > 0) + (owned != NULL) + (last_error.len > 0);
  holt_write_u8(out, (uint8_t)(FIXMAP | (3 + optional + may_have_run)));
  pack_field(out, "id", result->id);
  if (result->error.len > 0) pack_field(out, "error", result->error);
  pack_field(out, "queue", holt_buf_text(queue));
  pack_field(out, "state", holt_buf_text(result->state == HOLT_JOB_DONE ? "done" : "failed"));
  if (result->value.len > 0) {
    pack_text(out, holt_buf_text("result"));
    holt_write_bytes(out, result->value.data, result->value.len);
  }
  if (owned) {
    pack_text(out, holt_buf_text("attempts"));
    pack_count(out, owned->attempts);
  }
  if (last_error.len > 0) pack_field(out, "last_error", last_error);
  if (may_have_run) {
    pack_text(out, holt_buf_text("may_have_run"));
    holt_write_u8(out, PACKED_TRUE);
  }
}

bool holt__is_reply(struct holt_buf body) {
  static const uint8_t FIRST_KEY[] = {FIXSTR | 2, 'i', 'd'};
  return body.len > sizeof FIRST_KEY && memcmp(body.data + 1, FIRST_KEY, sizeof FIRST_KEY) == 0;
}

struct holt_object *holt__replies_open(struct holt__run *run, const char *queue, struct holt_buf name) {
  static const uint8_t CODECS[] = {HOLT_REPLY_KEY_CODEC, HOLT_REPLY_VALUE_CODEC};
  struct holt_buf options = holt_buf(CODECS, sizeof CODECS);
  return holt__other_queue(run, queue, name, &options);
}

static void delay(struct holt__run *run, struct holt_object *replies, struct holt__job *reply,
                  const struct holt__job *job) {
  uint64_t other;
  reply->due_ms = job->due_ms;
  if (job->id.len == 0 || holt__id_is_duplicate(replies, run->c->version, job->id, &other)) return;
  reply->id = job->id;
  holt__id_claim(run, replies, reply->id);
  holt__id_remember(run, replies, reply->id, reply->number, 0);
}

void holt__reply_release(struct holt__run *run, const char *queue, struct holt_buf reply,
                         struct holt_buf id) {
  struct holt_object *replies = holt__replies_open(run, queue, reply);
  if (!replies) return;
  struct holt__job job;
  if (holt__job_find(replies, id, HOLT_JOB_NONE, &job) && holt__job_can_move(&job, HOLT__MOVE_PROMOTE)) {
    job.due_ms = 0;
    holt__job_move(run, replies, &job, HOLT__MOVE_PROMOTE);
  }
  holt__job_close(&job);
}

void holt_collections_on_lost_reply(struct holt_collections *c, holt_lost_reply_cb cb, void *arg) {
  holt__queues(c)->on_lost_reply = cb;
  holt__queues(c)->lost_reply_arg = arg;
}

void holt__reply_send(struct holt__run *run, const char *queue, const struct holt__job *job,
                      struct holt_job_result result, bool is_revoked, bool may_have_run) {
  if (job->reply.len == 0) return;
  struct holt_object *replies = holt__replies_open(run, queue, job->reply);
  uint8_t digits[HOLT__DIGITS_BYTES];
  result.id = holt__job_worker_id(job, digits);
  if (!replies) {
    const struct holt__queues *queues = holt__queues(run->c);
    if (queues->on_lost_reply) queues->on_lost_reply(queues->lost_reply_arg, queue, result.id, job->reply);
    return;
  }
  bool needs_room = run->c->version < 5 || !holt__result_is_small(job, result.value);
  bool is_overdraft = needs_room && job->terms.len > 0 && result.value.len > 0;
  if (needs_room && !is_overdraft) result = holt__result_trim(run->c, result);
  struct holt_writer body = {0};
  pack_reply(&body, queue, &result, job->terms.len > 0 && run->c->version >= 7 ? job : NULL, may_have_run);
  struct holt__job reply = {
      .number = holt__job_number(run, replies), .rank = HOLT__RANK, .body = holt_buf(body.data, body.len)};
  if (is_revoked && holt__terms_await_worker(job)) delay(run, replies, &reply, job);
  if (job->terms.len == 0) { /* An owner needs no unique key, and has its own context. */
    holt__job_draw_nonce(run, &reply);
    reply.context = job->context;
  }
  holt__job_admit(run, replies, &reply);
  if (is_overdraft && !holt__quota_fits_half_reserve(run->c, 0))
    holt__quota_raise_reserve(run->c, result.value.len);
  holt_writer_free(&body);
}
