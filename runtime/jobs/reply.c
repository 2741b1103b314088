/* reply.c - a job reports its end to another queue. From version 4 on.
 *
 * The entry of the log that ends the job pushes the reply: a map in canonical MessagePack with `id`, `queue`
 * and `state`, and with `error` and `result` if there are any.
 *
 * - The state is full: the reply loses a large result, and is pushed all the same.
 * - The queue was destroyed, or an import has not brought it: it begins anew.
 * - An object of another kind has taken its name: there is no reply. */
#include "base/utf8.h"
#include "jobs/jobs_impl.h"

enum { FIXMAP = 0x80, FIXSTR = 0xa0, FIXSTR_MAX = 31, BIN8 = 0xc4, STR8 = 0xd9 }; /* BIN16, STR16 follow */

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

static void pack_reply(struct holt_writer *out, const char *queue, const struct holt_job_result *result) {
  holt_write_u8(out, (uint8_t)(FIXMAP | (3 + (result->error.len > 0) + (result->value.len > 0))));
  pack_field(out, "id", result->id);
  if (result->error.len > 0) pack_field(out, "error", result->error);
  pack_field(out, "queue", holt_buf_text(queue));
  pack_field(out, "state", holt_buf_text(result->state == HOLT_JOB_DONE ? "done" : "failed"));
  if (result->value.len == 0) return;
  pack_text(out, holt_buf_text("result"));
  holt_write_bytes(out, result->value.data, result->value.len);
}

/* A small result needs only the room that the job's body frees, and that an error may always take. */
static bool is_small(const struct holt__job *job, struct holt_buf value) {
  return value.len > 0 && value.len <= job->body.len + HOLT__SHORT_ERROR_BYTES;
}

void holt__reply_send(struct holt__run *run, const char *queue, const struct holt__job *job,
                      struct holt_job_result result) {
  static const uint8_t CODECS[] = {HOLT_REPLY_KEY_CODEC, HOLT_REPLY_VALUE_CODEC};
  if (job->reply.len == 0) return;
  struct holt_buf options = holt_buf(CODECS, sizeof CODECS);
  struct holt_object *replies = holt__other_queue(run, queue, job->reply, &options);
  if (!replies) return;
  uint8_t digits[HOLT__DIGITS_BYTES];
  result.id = holt__job_worker_id(job, digits);
  if (run->c->version < 5 || !is_small(job, result.value)) result = holt__result_trim(run->c, result);
  struct holt_writer body = {0};
  pack_reply(&body, queue, &result);
  struct holt__job reply = {
      .number = holt__job_number(run, replies), .rank = HOLT__RANK, .body = holt_buf(body.data, body.len)};
  holt__job_admit(run, replies, &reply);
  holt_writer_free(&body);
}
