/* terms.c - the bytes of a job's terms: attempts u32, has_backoff u8, the back-off's min and max u64, and the
 * name of a dead letter queue, u8 + bytes. */
#include "objects/jobs/format/terms.h"

#include "objects/jobs/format/format.h"

bool holt_job_terms_read(struct holt_buf bytes, struct holt_job_terms *out) {
  if (bytes.len == 0) return false;
  struct holt_reader in = holt_reader(bytes);
  out->attempts = holt_read_u32(&in);
  out->has_backoff = holt_read_u8(&in) != 0;
  out->backoff_min_ms = holt_read_u64(&in);
  out->backoff_max_ms = holt_read_u64(&in);
  out->dead = holt_read_bytes(&in, holt_read_u8(&in));
  return !in.failed;
}

void holt__terms_write(struct holt_writer *out, const struct holt__op *op) {
  HOLT_ASSERT(op->op == HOLT_OP_OWN);
  holt_write_u32(out, (uint32_t)op->numbers[0]);
  holt_write_u8(out, op->numbers[1] != 0);
  holt_write_u64(out, op->numbers[2]);
  holt_write_u64(out, op->numbers[3]);
  holt_write_u8(out, (uint8_t)op->texts[1].len);
  holt_write_bytes(out, op->texts[1].data, op->texts[1].len);
}

void holt__terms_apply(struct holt__job *job) {
  struct holt_job_terms terms;
  if (!holt_job_terms_read(job->terms, &terms)) return;
  if (terms.attempts > 0) job->attempts_max = terms.attempts;
  if (job->dead.len == 0) job->dead = terms.dead;
  if (!terms.has_backoff) return;
  job->backoff_min_ms = terms.backoff_min_ms;
  job->backoff_max_ms = terms.backoff_max_ms;
}

bool holt__terms_await_worker(const struct holt__job *job) {
  bool has_owner = job->terms.len > 0 && job->reply.len > 0;
  return has_owner && job->state == HOLT_JOB_LEASED;
}
