/* produce.c - see produce.h. */
#include "objects/jobs/produce.h"

#include <string.h>

#include "objects/collections/kind.h"
#include "objects/jobs/format/forms.h"

bool holt_op_adds_job(uint8_t op) {
  return op == HOLT_OP_PUSH || holt_op_family(op) == HOLT_OP_PUT;
}

/* HOLT_OP_REPLY_TO and HOLT_OP_OWN complete the put before them. */
static bool completes(const struct holt__op *op, const struct holt__op *previous) {
  if (op->op != HOLT_OP_REPLY_TO && op->op != HOLT_OP_OWN) return false;
  return holt_op_adds_job(previous->op) && op->object == previous->object;
}

void holt_command_produces(const struct holt_data_model *model, struct holt_buf command,
                           bool is_produced[HOLT_COMMAND_OBJECTS_MAX]) {
  struct holt__command_view view;
  bool has_other_use[HOLT_COMMAND_OBJECTS_MAX] = {false};
  memset(is_produced, 0, HOLT_COMMAND_OBJECTS_MAX * sizeof *is_produced);
  if (holt__command_view(&view, model, command) != 0) return;
  for (uint32_t i = 0; i < view.condition_count; i++) {
    struct holt__condition condition;
    holt__condition_next(&view, &condition);
    has_other_use[condition.object] = true;
  }
  holt__ops_begin(&view);
  struct holt__op previous = {0};
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (!holt_op_adds_job(op.op) && !completes(&op, &previous)) has_other_use[op.object] = true;
    is_produced[op.object] = !has_other_use[op.object];
    previous = op;
  }
}
