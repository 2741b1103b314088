/* emitter.c - subscriptions: metadata under the event's name, a zero byte and the subscribed member's id.
 *
 * The index has each key once more, behind its id, so the subscriptions of a node are adjacent there. */
#include <string.h>

#include "objects/collections/kind.h"

enum { KEY_TAIL = 9 }; /* a zero byte and a member's id */

static bool is_fitting(const struct holt__op *op) {
  if (op->op == HOLT_OP_CLEAR || op->op == HOLT_OP_DESTROY) return true;
  if (op->op == HOLT_OP_WITHDRAW) return op->key.len == 8;
  return op->key.len >= KEY_TAIL && op->key.data[op->key.len - KEY_TAIL] == 0;
}

static void index_item(struct holt_object *object, const struct holt_item *item, int sign) {
  if (item->key_len < KEY_TAIL) return; /* It is from a damaged snapshot. */
  struct holt_writer bytes = {0};
  holt_write_bytes(&bytes, item->bytes + item->key_len - 8, 8);
  holt_write_bytes(&bytes, item->bytes, item->key_len);
  struct holt_buf key = holt_buf(bytes.data, bytes.len);
  holt_item_drop(sign > 0 ? holt_tree_put(&object->index, holt_item_new(key, holt_buf(NULL, 0), 0))
                          : holt_tree_remove(&object->index, key));
  holt_writer_free(&bytes);
}

static void member_left(struct holt__run *run, struct holt_object *object, const uint8_t id[8]) {
  struct holt_tree before = holt_tree_share(&object->index);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &before, holt_buf(id, 8));
  for (struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL && memcmp(item->bytes, id, 8) == 0;)
    holt__run_take(run, object, holt_buf(item->bytes + 8, item->key_len - 8), HOLT_CHANGE_REMOVE);
  holt_tree_clear(&before);
}

static void withdraw(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  member_left(run, object, op->key.data);
  holt__run_answer(run, true, NULL);
}

static const struct holt__op_type WITHDRAW = {
    {.name = "withdraw", .op = HOLT_OP_WITHDRAW, .fields = HOLT_HAS_KEY, .version = 1}, withdraw};

const struct holt__kind holt__emitter = {
    .ops = {[HOLT_OP_SET] = &holt__op_set,
            [HOLT_OP_INSERT] = &holt__op_insert,
            [HOLT_OP_UPDATE] = &holt__op_update,
            [HOLT_OP_UPDATE_IF] = &holt__op_update_if,
            [HOLT_OP_REMOVE] = &holt__op_remove,
            [HOLT_OP_REMOVE_IF] = &holt__op_remove_if,
            [HOLT_OP_CLEAR] = &holt__op_clear,
            [HOLT_OP_WITHDRAW] = &WITHDRAW},
    .is_fitting = is_fitting,
    .index_item = index_item,
    .member_left = member_left,
};
