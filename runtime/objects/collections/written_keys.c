/* written_keys.c - see written_keys.h. */
#include "objects/collections/written_keys.h"

#include <string.h>

#include "objects/collections/kind.h"

void holt_written_keys(const struct holt_data_model *model, struct holt_buf command, const char *name,
                       struct holt_writer *out) {
  struct holt__command_view view;
  struct holt__condition condition;
  if (holt__command_view(&view, model, command) != 0) return;
  for (uint32_t i = 0; i < view.condition_count; i++) holt__condition_next(&view, &condition);
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    const struct holt_op_shape *shape = &holt__op_next(&view, &op)->shape;
    struct holt_buf named = view.objects[op.object].name;
    if (named.len != strlen(name) || memcmp(named.data, name, named.len) != 0) continue;
    bool is_all = strcmp(shape->name, "clear") == 0 || strcmp(shape->name, "destroy") == 0;
    if (!is_all && !(shape->fields & HOLT_HAS_KEY)) continue;
    holt_write_u8(out, is_all);
    holt_write_u16(out, (uint16_t)op.key.len);
    if (op.key.len > 0) holt_write_bytes(out, op.key.data, op.key.len);
  }
}
