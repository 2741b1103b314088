/* counter.c - counters: one signed number, in numbers[0]. */
#include "objects/collections/kind.h"

static void change(struct holt__run *run, struct holt_object *object, uint64_t value) {
  object->numbers[0] = value;
  holt__run_changed(run, object);
  holt__run_tell(run, object, HOLT_CHANGE_UPDATE, NULL, NULL);
}

static void add(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  int64_t sum;
  bool is_done = !__builtin_add_overflow((int64_t)object->numbers[0], (int64_t)op->numbers[0], &sum);
  holt__run_answer_number(run, is_done, is_done ? (uint64_t)sum : object->numbers[0]);
  if (is_done) change(run, object, (uint64_t)sum);
}

static void set(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  holt__run_answer_number(run, true, object->numbers[0]);
  change(run, object, op->numbers[0]);
}

static const struct holt__op_type ADD = {
    {.name = "add", .op = HOLT_OP_COUNT_ADD, .numbers = 1, .version = 2, .result = HOLT_RESULT_BYTES}, add};
static const struct holt__op_type SET = {
    {.name = "set", .op = HOLT_OP_COUNT_SET, .numbers = 1, .version = 2, .result = HOLT_RESULT_BYTES}, set};

const struct holt__kind holt__counter = {
    .ops = {[HOLT_OP_COUNT_ADD] = &ADD, [HOLT_OP_COUNT_SET] = &SET, [HOLT_OP_FENCE] = &holt__op_fence},
};
