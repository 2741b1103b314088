#include "objects/jobs/reach.h"

#include <string.h>

#include "objects/collections/kind.h"
#include "objects/jobs/format/forms.h"

struct walk {
  bool (*each)(void *arg, struct holt_buf name);
  void *arg;
  bool is_over;
};

/* The machine reads a name up to its first zero byte. */
static void tell(void *arg, struct holt_buf name) {
  struct walk *walk = arg;
  const uint8_t *zero = name.len > 0 ? memchr(name.data, 0, name.len) : NULL;
  if (zero) name.len = (size_t)(zero - name.data);
  if (name.len > 0 && !walk->is_over) walk->is_over = !walk->each(walk->arg, name);
}

static void tell_origins(struct holt_collections *c, struct holt_buf name, struct walk *walk) {
  char text[256] = {0};
  uint64_t counts[HOLT_JOB_STATES];
  if (name.len == 0 || name.len >= sizeof text) return;
  memcpy(text, name.data, name.len);
  const struct holt_object *queue = holt_collections_find(c, text);
  if (queue && queue->kind == HOLT_KIND_QUEUE) holt_queue_count(queue, counts, tell, walk);
}

void holt_command_reach(struct holt_collections *c, struct holt_buf command,
                        bool (*each)(void *arg, struct holt_buf name), void *arg) {
  struct walk walk = {.each = each, .arg = arg};
  struct holt__command_view view;
  struct holt__condition condition;
  if (holt__command_view(&view, c->model, command) != 0) return;
  for (uint32_t i = 0; i < view.condition_count; i++) holt__condition_next(&view, &condition);
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count && !walk.is_over; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (op.op == HOLT_OP_FAIL || op.op == HOLT_OP_PARK) tell(&walk, op.texts[2]);
    if (op.op == HOLT_OP_PICK) tell(&walk, op.texts[0]);
    if (holt_op_family(op.op) == HOLT_OP_CONFIGURE || holt_op_family(op.op) == HOLT_OP_DECLARE)
      tell(&walk, holt__options_change_read(&op).options.dead);
    if (op.op == HOLT_OP_OWN) tell(&walk, op.texts[0]);
    if (op.op == HOLT_OP_OWN) tell(&walk, op.texts[1]);
    if (op.op == HOLT_OP_REPLY_TO || op.op == HOLT_OP_RETRY_ONE) tell(&walk, op.texts[0]);
    if (op.op != HOLT_OP_RESERVE && op.op != HOLT_OP_RETRY) continue;
    if (op.texts[0].len > 0)
      tell(&walk, op.texts[0]);
    else if (op.op == HOLT_OP_RETRY)
      tell_origins(c, view.objects[op.object].name, &walk);
  }
}
