/* give_back.c - see give_back.h. */
#include "objects/jobs/give_back.h"

#include <string.h>

#include "objects/collections/kind.h"
#include "objects/jobs/jobs.h"

enum { LEASE_BYTES = 16, RESULT_BYTES = 1 + LEASE_BYTES };

uint64_t holt_reserve_lease_ms(const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  uint64_t lease_ms = 0;
  if (!holt_command_is_for(model, command, HOLT_KIND_QUEUE)) return 0;
  if (holt__command_view(&view, model, command) != 0 || view.condition_count > 0) return 0;
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (op.object != 0) return 0;
    if (op.op == HOLT_OP_RESERVE)
      lease_ms = op.numbers[0];
    else if (op.op != HOLT_OP_ACK && op.op != HOLT_OP_FINISH && op.op != HOLT_OP_PICK)
      return 0;
  }
  return lease_ms;
}

void holt_reserve_digest(struct holt_buf bytes, struct holt_writer *digest) {
  static const uint8_t no_lease[LEASE_BYTES] = {0};
  struct holt_answer answer;
  if (holt_answer_read(&answer, bytes) != 0 || answer.type != HOLT_ANSWER_DONE) return;
  for (struct holt_result result; holt_answer_next(&answer, &result) == 0;) {
    holt_write_u8(digest, result.is_done);
    holt_write_bytes(digest, result.value.len >= LEASE_BYTES ? result.value.data : no_lease, LEASE_BYTES);
  }
}

static void begin_nacks(struct holt_command *nacks, struct holt_writer *out,
                        const struct holt__command_view *reserve) {
  const struct holt__command_object *queue = &reserve->objects[0];
  char name[UINT8_MAX + 1] = "";
  memcpy(name, queue->name.data, queue->name.len); /* Its length has come from one byte. */
  holt_command_begin(nacks, reserve->model, out, false);
  holt_command_object(nacks, queue->kind, name, queue->options);
}

/* How many results the answer may have. Only the last operation may be a batch. */
static size_t results_max(struct holt__command_view view) {
  struct holt__op op = {0};
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) holt__op_next(&view, &op);
  if (op.op != HOLT_OP_RESERVE) return view.op_count;
  return view.op_count + (size_t)((op.numbers[1] & ~HOLT_RESERVE_KNOWS_KEYS) >> HOLT_RESERVE_MORE_SHIFT);
}

int holt_reserve_give_back(const struct holt_data_model *model, struct holt_buf reserve,
                           struct holt_buf digest, struct holt_give_back *out) {
  struct holt__command_view view;
  struct holt_command nacks;
  bool has_ack = false;
  *out = (struct holt_give_back){0};
  if (holt_reserve_lease_ms(model, reserve) == 0 || holt__command_view(&view, model, reserve) != 0)
    return HOLT_EPROTOCOL;
  if (digest.len == 0) return 0;
  size_t count = digest.len / RESULT_BYTES;
  if (digest.len % RESULT_BYTES != 0 || count < view.op_count || count > results_max(view))
    return HOLT_EPROTOCOL;
  begin_nacks(&nacks, &out->command, &view);
  holt_write_u8(&out->answer, HOLT_ANSWER_DONE);
  holt_write_u32(&out->answer, (uint32_t)count);
  holt__ops_begin(&view);
  struct holt__op op = {0};
  for (size_t i = 0; i < count; i++) {
    const uint8_t *result = digest.data + i * RESULT_BYTES;
    if (i < view.op_count) holt__op_next(&view, &op); /* Further results are the jobs of a batch. */
    bool is_done = result[0] != 0;
    bool is_ack = op.op != HOLT_OP_RESERVE;
    has_ack |= is_ack;
    holt_write_u8(&out->answer, is_ack && is_done);
    if (is_ack || !is_done) continue;
    struct holt_op_args nack = {
        .numbers = {holt_get_u64(result + 1), holt_get_u64(result + 9), 0, HOLT_NACK_UNTRIED}};
    holt_command_op_args(&nacks, 0, HOLT_OP_NACK, &nack);
  }
  holt_command_end(&nacks);
  if (nacks.ops == 0) out->command.len = 0;
  if (!has_ack) out->answer.len = 0;
  return 0;
}
