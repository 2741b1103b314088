/* queue.c - the descriptor of the kind queue, with push and pop. jobs_impl.h lists the folders of jobs. */
#include <string.h>

#include "objects/collections/model.h"
#include "objects/jobs/format/unique_key.h"
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/jobs_impl.h"
#include "objects/jobs/lifecycle/park.h"

static void push(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job = {.rank = HOLT__RANK, .context = op->context, .body = op->value};
  if (holt__import_identify(run, op, &job)) {
    holt__job_readmit(run, queue, &job, false);
  } else {
    job.number = holt__job_number(run, queue);
    holt__job_draw_nonce(run, &job);
    holt__job_admit(run, queue, &job);
  }
  run->added = job.number;
  holt__run_answer(run, true, NULL);
}

static void pop(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  (void)op;
  struct holt_item *first = holt_tree_first(&queue->tree);
  holt__run_answer(run, first, first);
  if (!first) return;
  struct holt__job job;
  holt__job_load_ready(queue, first, &job);
  holt__flow_taken(run->c, queue, &job, HOLT_USE_ITEMS);
  holt__job_end(run, queue, &job, (struct holt__end){.how = HOLT__END_POP});
  holt__job_close(&job);
}

static bool is_fitting_identity(const struct holt__op *op) {
  bool lacks_number = op->op == HOLT_OP_DESCRIBE && op->numbers[0] == HOLT_JOB_NONE && op->numbers[1] == 1;
  if (op->numbers[0] >= HOLT__NUMBER_END && !lacks_number) return false;
  if (op->numbers[2] >= HOLT__NUMBER_END && op->numbers[2] != HOLT_JOB_NONE) return false;
  if (op->numbers[3] > HOLT__FAR_MS || op->texts[1].len > UINT8_MAX) return false;
  return op->numbers[4] <= HOLT_NONCE_MAX && op->texts[0].len <= HOLT_JOB_TEXT_MAX;
}

static bool is_fitting(const struct holt__op *op) {
  switch (op->op) {
  case HOLT_OP_PAUSE_TENANT:
    return op->texts[0].len > 0 && op->texts[0].len <= HOLT_JOB_TENANT_MAX;
  case HOLT_OP_FINISH:
    return op->value.len <= HOLT_JOB_RESULT_MAX;
  case HOLT_OP_FAIL:
  case HOLT_OP_PARK:
    return op->texts[2].len <= UINT8_MAX;
  case HOLT_OP_REPLACE:
    return op->numbers[0] <= HOLT__FAR_MS && op->numbers[1] < HOLT__NUMBER_END;
  case HOLT_OP_IDENTIFY:
  case HOLT_OP_DESCRIBE:
    return is_fitting_identity(op);
  case HOLT_OP_OWN:
    if (op->texts[2].len > UINT8_MAX) return false;
    if (op->numbers[0] > UINT32_MAX || op->texts[1].len > UINT8_MAX) return false;
    return op->texts[0].len > 0 && op->texts[0].len <= UINT8_MAX;
  case HOLT_OP_PICK:
  case HOLT_OP_RETRY_ONE:
  case HOLT_OP_REPLY_TO:
    return op->texts[0].len > 0 && op->texts[0].len <= UINT8_MAX;
  case HOLT_OP_KEEP:
  case HOLT_OP_REMEMBER:
  case HOLT_OP_SKIP_TO:
    return op->numbers[0] < HOLT__NUMBER_END && op->texts[0].len <= HOLT_JOB_TEXT_MAX;
  default:
    return holt__form_is_fitting(op);
  }
}

static void restored(struct holt_collections *c, struct holt_object *queue, int side,
                     const struct holt_item *item) {
  struct holt__job job;
  if (side == HOLT__JOBS && holt__job_read(item, &job)) holt__job_arm(c, queue, &job);
  if (side == HOLT__IDS) holt__id_restored(c, queue, item);
  if (side == HOLT__MORE) {
    holt__result_restored(c, queue, item);
    holt__options_restored(c, queue, item);
    holt__tenant_restored(c, queue, item);
    const struct holt__scheduler *scheduler = holt__queue_scheduler(c, queue);
    if (scheduler) scheduler->restored(c, queue, item);
    holt__tombstone_restored(c, queue, item);
  }
  holt__index_restored(c, queue, side, item);
}

static struct holt__weight weigh(int side, const struct holt_item *item) {
  struct holt__job job;
  if (side == HOLT__JOBS && holt__job_read(item, &job)) return holt__job_weight(&job);
  return (struct holt__weight){.size = side == HOLT__IDS};
}

static bool is_tombstone(const struct holt_item *item) {
  struct holt__tombstone tombstone;
  return holt__tombstone_read(item, &tombstone);
}

static void destroying(struct holt__run *run, struct holt_object *queue) {
  if (run->c->version >= 5) holt__floor_raise(&run->c->floors, queue->name, queue->tail);
  holt__policy_purged(run->c, queue, holt_buf_text(queue->name));
  holt__park_end_all(run, queue);
  holt__tombstones_orphan(run, queue);
}

static bool has_work(const struct holt_object *queue) {
  return queue->tree.count > 0 || queue->sides[HOLT__JOBS].count > 0;
}

static bool is_leased(struct holt__run *run, const struct holt_object *queue, struct holt_buf number,
                      uint64_t fence) {
  if (!holt__job_is_leased(queue, number, fence)) return false;
  const struct holt__queue_policy *policy = holt__queue_policy(queue);
  if (policy && policy->lease_may_overdraw) run->may_overdraw = run->c->version >= 5;
  if (holt__queue_scheduler(run->c, queue)) {
    run->leased = queue;
    run->leased_item = holt_get_u64(number.data);
  }
  return true;
}

static void bury_shared(struct holt_collections *c) {
  struct holt__queues *queues = holt__queues(c);
  holt_tree_bury(&queues->origins, &c->grave);
  holt_tree_bury(&queues->alarms, &c->grave);
  holt_tree_bury(&queues->limits, &c->grave);
  holt_tree_bury(&queues->expiries, &c->grave);
  holt_writer_free(&queues->details);
}

/* An operation with its name and handler, whether it has a value, how many numbers and texts it has, its
 * first version, and whether it answers with bytes of its own. */
#define OP(op, name, run, has_value, numbers, texts, version, has_bytes)                                     \
  [op] = &(const struct holt__op_type){{name, op, (has_value) ? HOLT_HAS_VALUE : 0, numbers, texts, version, \
                                        (has_bytes) ? HOLT_RESULT_BYTES : HOLT_RESULT_VALUE},                \
                                       run},

const struct holt__kind holt__queue = {
    /* clang-format off */
    .ops = {
      [HOLT_OP_FENCE] = &holt__op_fence,
      HOLT_JOB_FORMS(OP, holt__op_put, holt__op_put_back, holt__op_configure, holt__op_declare,
                     holt__op_declare_back, holt__op_set_options)
      OP(HOLT_OP_PUSH, "push", push, true, 0, 0, 1, false)
      OP(HOLT_OP_POP, "pop", pop, false, 0, 0, 1, false)
      OP(HOLT_OP_CLEAR, "clear", holt__op_purge, false, 0, 0, 1, false)
      OP(HOLT_OP_PAUSE_FOR, "pause_for", holt__op_pause_for, false, 1, 0, 4, false)
      OP(HOLT_OP_PAUSE_TENANT, "pause_tenant", holt__op_pause_tenant, false, 2, 1, 4, false)
      OP(HOLT_OP_RESERVE, "reserve", holt__op_reserve, false, 6, 1, 2, true)
      OP(HOLT_OP_ACK, "ack", holt__op_ack, false, 2, 0, 2, false)
      OP(HOLT_OP_NACK, "nack", holt__op_nack, false, 4, 2, 2, false)
      OP(HOLT_OP_FINISH, "finish", holt__op_ack, true, 2, 1, 4, false)
      OP(HOLT_OP_FAIL, "fail", holt__op_fail, false, 2, 3, 4, false)
      OP(HOLT_OP_PARK, "park", holt__op_fail, false, 2, 3, 5, false)
      OP(HOLT_OP_PICK, "pick", holt__op_pick, false, 1, 1, 5, false)
      OP(HOLT_OP_KEEP, "keep", holt__op_keep, true, 3, 2, 4, false)
      OP(HOLT_OP_RECALL, "recall", holt__op_recall, false, 2, 3, 4, false)
      OP(HOLT_OP_UNRESERVE, "unreserve", holt__op_unreserve, false, 2, 0, 4, false)
      OP(HOLT_OP_OWN, "own", holt__op_reply_to, false, 4, 3, 5, false)
      OP(HOLT_OP_REPLY_TO, "reply_to", holt__op_reply_to, false, 0, 1, 4, false)
      OP(HOLT_OP_PROGRESS, "progress", holt__op_progress, false, 2, 0, 4, false)
      OP(HOLT_OP_SNOOZE_AT, "snooze_at", holt__op_snooze_at, false, 3, 0, 4, false)
      OP(HOLT_OP_SNOOZE_WITHIN, "snooze_within", holt__op_snooze_at, false, 4, 0, 5, false)
      OP(HOLT_OP_EXTEND, "extend", holt__op_extend, false, 3, 0, 2, false)
      OP(HOLT_OP_PAUSE, "pause", holt__op_pause, false, 1, 0, 2, false)
      OP(HOLT_OP_RETRY, "retry", holt__op_retry, false, 1, 1, 2, true)
      OP(HOLT_OP_RETRY_ONE, "retry_one", holt__op_retry_one, false, 1, 1, 5, false)
      OP(HOLT_OP_REPLACE, "replace", holt__op_replace, false, 2, 0, 5, false)
      OP(HOLT_OP_IDENTIFY, "identify", holt__op_identify, false, 4, 2, 5, false)
      OP(HOLT_OP_DESCRIBE, "describe", holt__op_identify, false, 6, 2, 6, false)
      OP(HOLT_OP_CANCEL, "cancel", holt__op_cancel, false, 1, 1, 3, false)
      OP(HOLT_OP_PROMOTE, "promote", holt__op_promote, false, 1, 1, 3, false)
      OP(HOLT_OP_REMEMBER, "remember", holt__op_remember, false, 2, 1, 3, false)
      OP(HOLT_OP_SKIP_TO, "skip_to", holt__op_skip_to, false, 1, 0, 3, false)
    },
    /* clang-format on */
    .records_work = {[HOLT_OP_ACK] = true,
                     [HOLT_OP_NACK] = true,
                     [HOLT_OP_EXTEND] = true,
                     [HOLT_OP_FINISH] = true,
                     [HOLT_OP_FAIL] = true,
                     [HOLT_OP_PARK] = true,
                     [HOLT_OP_PROGRESS] = true,
                     [HOLT_OP_SNOOZE_AT] = true,
                     [HOLT_OP_SNOOZE_WITHIN] = true},
    .has_indexed_side = true,
    .has_waiters = true,
    .shared_bytes = sizeof(struct holt__queues),
    .estimate = holt__growth_estimate,
    .check_bound = holt__queue_check_bound,
    .is_leased = is_leased,
    .is_dead = holt__job_is_dead,
    .has_job = holt__job_exists,
    .finalize = holt__purge_finalize,
    .destroying = destroying,
    .is_orphan = is_tombstone,
    .is_fitting = is_fitting,
    .due = holt__queue_due,
    .restored = restored,
    .emptying = holt__index_emptying,
    .bury_shared = bury_shared,
    .has_work = has_work,
    .weigh = weigh,
};

const struct holt_data_model holt_jobs_model = {
    .kinds = {HOLT__PLAIN_KINDS, [HOLT_KIND_QUEUE] = &holt__queue}};
