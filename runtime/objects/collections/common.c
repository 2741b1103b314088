/* common.c - the operations that several kinds have: clear, destroy, and storing a fence. */
#include "objects/collections/kind.h"

/* Everything goes but the record of initial keys. */
static void clear(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  (void)op;
  struct holt_tree *initial = &object->sides[HOLT_SIDE_INITIAL];
  struct holt_tree kept = object->type->has_initial ? holt_tree_share(initial) : (struct holt_tree){0};
  holt__finalizer_detach(run, object, 0);
  holt__object_empty(run->c, object);
  *initial = kept;
  holt__quota_count(run->c, object);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, initial, holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
    object->items_hash += holt__item_hash(object, HOLT_SIDE_INITIAL, item);
  object->head = object->tail;
  holt__run_changed(run, object);
  holt__run_tell(run, object, HOLT_CHANGE_CLEAR, NULL, NULL);
  holt__run_answer(run, true, NULL);
}

const struct holt__op_type holt__op_clear = {{.name = "clear", .op = HOLT_OP_CLEAR, .version = 1}, clear};

static void destroy(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  bool was_there = run->uses[op->object] & HOLT__USE_FOUND;
  if (was_there || object->tree.count > 0) holt__run_tell(run, object, HOLT_CHANGE_CLEAR, NULL, NULL);
  if (was_there) holt__run_tell(run, object, HOLT_CHANGE_DESTROY, NULL, NULL);
  if (was_there) holt__past_note_destroy(run->c, object, run->revision);
  holt__finalizer_detach(run, object, 0);
  holt__finalizer_reschedule(run, object, 0);
  if (object->type->destroying) object->type->destroying(run, object);
  holt__object_end(run->c, object);
  run->objects[op->object] = NULL;
  run->uses[op->object] = 0;
  holt__run_answer(run, was_there, NULL);
}

const struct holt__op_type holt__op_destroy = {{.name = "destroy", .op = HOLT_OP_DESTROY, .version = 3},
                                               destroy};

static void store_fence(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  if (op->numbers[0] > object->numbers[HOLT_FENCE]) object->numbers[HOLT_FENCE] = op->numbers[0];
  holt__run_changed(run, object);
  holt__run_answer(run, true, NULL);
}

const struct holt__op_type holt__op_fence = {
    {.name = "fence", .op = HOLT_OP_FENCE, .numbers = 1, .version = 2}, store_fence};
