/* swap.c - see swap.h. */
#include "objects/collections/swap.h"

#include "objects/collections/model.h"

bool holt_swap_read(struct holt_swap *swap, const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  struct holt__condition condition;
  struct holt__op op;
  if (!holt__command_has_guarded_object(command)) return false; /* Most commands are read no further. */
  if (holt__command_view(&view, model, command) != 0) return false;
  if (view.objects[0].kind != HOLT_KIND_MAP || view.op_count != 1 || view.condition_count > 2) return false;

  holt__condition_next(&view, &condition);
  if (condition.type != HOLT_IF_EQUAL) return false;
  *swap = (struct holt_swap){.key = condition.key};
  if (view.condition_count == 2) {
    holt__condition_next(&view, &condition);
    if (condition.type != HOLT_IF_REVISION || !holt_buf_is_equal(condition.key, swap->key)) return false;
    swap->guard_at = (size_t)(condition.key.data - command.data) + condition.key.len;
  }
  holt__ops_begin(&view);
  holt__op_next(&view, &op);
  return op.op == HOLT_OP_UPDATE_VALUE && holt_buf_is_equal(op.key, swap->key);
}

static const struct holt_item *entry_of(const struct holt_object *map, struct holt_buf key) {
  if (map == NULL || map->kind != HOLT_KIND_MAP) return NULL;
  return holt_tree_get(&map->tree, key);
}

uint64_t holt_swap_guard(const struct holt_object *map, struct holt_buf key) {
  const struct holt_item *entry = entry_of(map, key);
  if (entry == NULL || holt_object_expires(map, key)) return 0;
  return entry->revision;
}

void holt_swap_write_refusal(struct holt_writer *out, const struct holt_object *map, struct holt_buf key) {
  struct holt__run run = {.answer = out};
  holt_write_u8(out, HOLT_ANSWER_DONE);
  holt_write_u32(out, 1); /* the number of results */
  holt__run_answer(&run, false, entry_of(map, key));
}
