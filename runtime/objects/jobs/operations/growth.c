/* growth.c - what the operations of a queue add to the state, for the quota.
 *
 * The operations of workers on their jobs (reserve, ack, nack, extend) and retries count as adding nothing.
 * Only a large result that an owner (terms.h) waits for needs room.
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "objects/collections/estimate.h"
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/operations/operations.h"

enum {
  JOB_KEY_BYTES = 16,
  RECORD_BYTES = 96,     /* of a job, with its key and without its texts */
  ERROR_BYTES_MAX = 200, /* of a failed job, while the state is over its quota */
  FAILURE_BYTES = 4 * HOLT__ITEM_BYTES + RECORD_BYTES + ERROR_BYTES_MAX, /* the most that a failure adds */
  LISTED_BYTES = HOLT__ITEM_BYTES + 10, /* of a job in a list, without the names of its tenant and origin */
};

/* What a new job with a record adds to the lists of its queue, at most. */
static uint64_t listed_bytes(const struct holt_job_put *put) {
  uint64_t lists = put->is_back ? 2 : 1; /* An imported job can also be failing or dead. */
  uint64_t bytes = lists * LISTED_BYTES + put->from.len;
  return put->tenant.len > 0 ? 2 * bytes + lists * put->tenant.len : bytes;
}

/* What an imported dead letter adds to the index, at most: its two places, and the counts of its origin. The
 * items for its id take the room of a remembered id, which a letter lacks. */
static uint64_t letter_bytes(struct holt_buf from, struct holt_buf tenant) {
  if (from.len == 0) return 0;
  uint64_t count_bytes = LISTED_BYTES + 8 + from.len;
  uint64_t bytes = 2 * LISTED_BYTES + 8 + HOLT__READY_KEY_MAX + count_bytes;
  return tenant.len > 0 ? bytes + count_bytes + tenant.len : bytes;
}

/* What a nonce, an expiry or a context adds beside its text, at most. An imported job can have a nonce beside
 * its id. */
static uint64_t details_bytes(const struct holt_job_put *put, struct holt_buf context, bool is_plain) {
  bool may_have_nonce = put->is_back || put->id.len == 0;
  bool has_other = put->has_expiry || context.len > 0;
  if (!may_have_nonce) return has_other ? HOLT__DETAILS_BYTES : 0;
  return is_plain ? HOLT__NONCE_BYTES : HOLT__NONCE_BYTES + HOLT__DETAILS_BYTES;
}

static uint64_t put_job(struct holt__estimate *e, struct holt__target *target, const struct holt__op *op) {
  struct holt_job_put put = holt__job_put_read(op);
  uint64_t known;
  if (!put.is_back && target->object && holt__id_is_duplicate(target->object, e->version, put.id, &known))
    return 0;
  target->has_puts = e->is_put = true;
  uint64_t bytes = HOLT__ITEM_BYTES + JOB_KEY_BYTES + op->value.len, text_bytes = 0;
  for (int i = 0; i < HOLT_OP_TEXTS_MAX; i++) text_bytes += op->texts[i].len;
  if (op->context.len > 0) text_bytes += 2 + op->context.len;
  bool is_plain = !put.is_back && (text_bytes | put.delay_ms | put.at_ms | put.expires_ms) == 0;
  if (e->version >= 6) bytes += details_bytes(&put, op->context, is_plain);
  if (!is_plain) bytes += 2 * HOLT__ITEM_BYTES + RECORD_BYTES + text_bytes;
  if (!is_plain && e->version >= 5) bytes += listed_bytes(&put) + letter_bytes(put.from, put.tenant);
  if (put.key.len > 0) bytes += HOLT__ITEM_BYTES + put.key.len + 9;
  if (put.id.len > 0) bytes += 2 * (HOLT__ITEM_BYTES + put.id.len + 16);
  return bytes + holt__tenant_growth(target->object, put.tenant, HOLT__ITEM_BYTES);
}

static uint64_t result_limit(struct holt_collections *c, const struct holt_object *queue,
                             const struct holt__job *job) {
  if (c->quota.max_bytes == 0) return UINT64_MAX;
  const struct holt__queue_policy *policy = holt__queue_policy(queue);
  return policy ? policy->result_limit(c, job) : holt__quota_ceiling(c);
}

static void note_result(struct holt__estimate *e, const struct holt_object *queue,
                        const struct holt__job *job, struct holt_buf value) {
  if (job->terms.len == 0 || job->reply.len == 0) return;
  if (value.len == 0 || holt__result_is_small(job, value)) return;
  e->result_bytes += value.len;
  if (e->c->bytes + e->result_bytes > result_limit(e->c, queue, job)) e->lacks_room = true;
}

static void ack(struct holt__estimate *e, struct holt__target *target, const struct holt__op *op) {
  uint8_t number[8];
  holt_put_u64(number, op->numbers[0]);
  struct holt_buf name = holt_buf(number, sizeof number);
  if (!holt__job_is_leased(target->object, name, op->numbers[1]) || !holt__estimate_is_first(e, op, name))
    return;
  const struct holt_item *record = holt__job_record(target->object, op->numbers[0]);
  struct holt__job job;
  target->freed += holt__item_bytes(record);
  if (op->op == HOLT_OP_FINISH && holt__job_read(record, &job))
    note_result(e, target->object, &job, op->value);
  e->has_ack = true;
}

uint64_t holt__growth_estimate(struct holt__estimate *e, const struct holt__op *op) {
  struct holt__target *target = &e->targets[op->object];
  switch (holt_op_family(op->op)) {
  case HOLT_OP_PUSH:
  case HOLT_OP_PUT:
  case HOLT_OP_PUT_BACK:
    return put_job(e, target, op);
  case HOLT_OP_REPLY_TO: /* the job may have had no record */
    if (!e->follows_put) return 0;
    return 2 * HOLT__ITEM_BYTES + RECORD_BYTES + op->texts[0].len +
           (e->version >= 6 ? HOLT__DETAILS_BYTES : 0);
  case HOLT_OP_OWN:
    if (!e->follows_put) return 0;
    return 2 * HOLT__ITEM_BYTES + RECORD_BYTES + HOLT__TERMS_BYTES + op->texts[0].len + op->texts[1].len +
           HOLT__IDENTITY_BYTES + op->texts[2].len;
  case HOLT_OP_REMEMBER:
    return 2 * (HOLT__ITEM_BYTES + op->texts[0].len + 32);
  case HOLT_OP_CONFIGURE:
  case HOLT_OP_DECLARE:
  case HOLT_OP_DECLARE_BACK:
    return holt__options_added_bytes(target->object, op);
  case HOLT_OP_PAUSE_TENANT:
    return op->numbers[0] != 0 ? 2 * (HOLT__ITEM_BYTES + op->texts[0].len + 10) : 0;
  case HOLT_OP_POP:
    target->pops += !target->has_puts;
    return 0;
  case HOLT_OP_KEEP:
    return holt__result_bytes(op->texts[0].len, op->texts[1].len + op->value.len);
  case HOLT_OP_RECALL:
    return 19 + op->texts[0].len + op->texts[1].len + op->texts[2].len;
  case HOLT_OP_ACK:
  case HOLT_OP_FINISH:
    ack(e, target, op);
    return 0;
  case HOLT_OP_IDENTIFY:
  case HOLT_OP_DESCRIBE:
    if (op->numbers[2] == HOLT_JOB_NONE && op->texts[0].len + op->texts[1].len == 0) return 0;
    return HOLT__IDENTITY_BYTES + op->texts[0].len + op->texts[1].len;
  case HOLT_OP_CLEAR:
  case HOLT_OP_REPLACE:
  case HOLT_OP_DESTROY:
    holt__estimate_empty(e, op);
    return 0;
  default:
    return 0;
  }
}

/* Failures must not fill the memory: a traceback can be a hundred times the size of its job. */
void holt__growth_trim_failure(const struct holt_collections *c, struct holt__job *job) {
  if (!holt__quota_is_exceeded(c)) return;
  struct holt_buf *error = &job->error;
  job->traceback.len = 0;
  if (error->len <= ERROR_BYTES_MAX) return;
  error->len = ERROR_BYTES_MAX;
  while (error->len > 1 && (error->data[error->len] & 0xc0) == 0x80) error->len--; /* a whole character */
}

/* A job that has failed keeps a record. In a backlog of small jobs these would use up the reserve, and no
 * worker could finish one. Later failures do not count: they would raise the reserve without end. */
void holt__growth_note_first_failure(struct holt_collections *c) {
  uint64_t bytes = FAILURE_BYTES;
  if (c->version >= 4) bytes += HOLT__REQUEUED_BYTES;
  if (c->version >= 5) bytes += (uint64_t)2 * LISTED_BYTES;
  if (c->version >= 6) bytes += HOLT__DETAILS_BYTES;
  holt__quota_raise_reserve(c, bytes);
}

void holt__growth_note_letter(struct holt_collections *c, uint64_t before_bytes) {
  if (c->version >= 5 && c->bytes > before_bytes) holt__quota_raise_reserve(c, c->bytes - before_bytes);
}
