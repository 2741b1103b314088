/* draft.c - collects the reads and writes of a transaction, and writes them as one command. */
#include "scripting/binding/objects/draft.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

enum { KEPT_BYTES_MAX = 32 * 1024 };

static void empty(struct draft *draft) {
  for (size_t i = 0; i < draft->object_count; i++) {
    holt_tree_clear(&draft->objects[i].read);
    holt_tree_clear(&draft->objects[i].written);
    holt__object_release(draft->objects[i].handle);
  }
  draft->object_count = draft->condition_count = draft->op_count = draft->indexed_count = 0;
  draft->bytes.len = 0;
  draft->context_bytes = 0;
}

void holt__draft_close(struct draft *draft) {
  empty(draft);
  free(draft->objects);
  free(draft->conditions);
  free(draft->ops);
  holt_writer_free(&draft->bytes);
  *draft = (struct draft){0};
}

bool holt__draft_reset(struct draft *draft) {
  size_t list_bytes = draft->op_cap * sizeof *draft->ops + draft->condition_cap * sizeof *draft->conditions;
  bool is_small = list_bytes + draft->bytes.cap <= KEPT_BYTES_MAX;
  if (is_small)
    empty(draft);
  else
    holt__draft_close(draft);
  return is_small;
}

struct draft_span holt__draft_keep(struct draft *draft, struct holt_buf bytes) {
  struct draft_span span = {draft->bytes.len, bytes.len};
  holt_write_bytes(&draft->bytes, bytes.data, bytes.len);
  return span;
}

struct holt_buf holt__draft_bytes(const struct draft *draft, struct draft_span span) {
  if (span.len == 0) return holt_buf("", 0);
  HOLT_ASSERT(span.at + span.len <= draft->bytes.len);
  return holt_buf(draft->bytes.data + span.at, span.len);
}

/* --- Objects ------------------------------------------------------------------------------------------- */

int holt__draft_find(const struct draft *draft, const struct lua_object *handle) {
  for (size_t i = 0; i < draft->object_count; i++) {
    const struct lua_object *known = draft->objects[i].handle;
    if (known == handle) return (int)i;
    if (known->node != handle->node || known->kind != handle->kind) continue;
    if (strcmp(known->name, handle->name) == 0) return (int)i;
  }
  return -1;
}

int holt__draft_add(struct draft *draft, struct lua_object *handle) {
  HOLT_ASSERT(draft->object_count < HOLT_COMMAND_OBJECTS_MAX);
  draft->objects = holt_grow(draft->objects, draft->object_count, &draft->object_cap, sizeof *draft->objects);
  draft->objects[draft->object_count] = (struct draft_object){.handle = handle};
  handle->refs++;
  return (int)draft->object_count++;
}

/* --- Reads --------------------------------------------------------------------------------------------- */

void holt__draft_require(struct draft *draft, uint8_t object, uint8_t type, struct holt_buf bytes,
                         uint64_t revision) {
  HOLT_ASSERT(object < draft->object_count);
  draft->conditions =
      holt_grow(draft->conditions, draft->condition_count, &draft->condition_cap, sizeof *draft->conditions);
  draft->conditions[draft->condition_count++] =
      (struct draft_condition){object, type, holt__draft_keep(draft, bytes), revision};
}

/* Returns whether the key is new. */
static bool put_key(struct holt_tree *tree, struct holt_buf key, uint64_t number) {
  struct holt_item *old = holt_tree_put(tree, holt_item_new(key, holt_buf(NULL, 0), number));
  bool is_new = old == NULL;
  holt_item_drop(old);
  return is_new;
}

void holt__draft_read(struct draft *draft, uint8_t object, struct holt_buf key, uint64_t revision) {
  HOLT_ASSERT(object < draft->object_count);
  if (!put_key(&draft->objects[object].read, key, 0)) return;
  holt__draft_require(draft, object, revision != 0 ? HOLT_IF_REVISION : HOLT_IF_ABSENT, key, revision);
}

/* --- Writes -------------------------------------------------------------------------------------------- */

struct draft_op *holt__draft_operate(struct draft *draft, uint8_t object, uint8_t op) {
  HOLT_ASSERT(object < draft->object_count);
  struct draft_object *target = &draft->objects[object];
  const struct holt_op_shape *shape = holt_op_shape(HOLT_CLUSTER_MODEL, target->handle->kind, op);
  if (shape == NULL) return NULL;
  target->is_written = true;
  if (op == HOLT_OP_CLEAR) target->is_cleared = true;
  if (op == HOLT_OP_POP) target->is_popped = true;
  draft->ops = holt_grow(draft->ops, draft->op_count, &draft->op_cap, sizeof *draft->ops);
  struct draft_op *added = &draft->ops[draft->op_count++];
  *added = (struct draft_op){.shape = shape, .object = object, .id = draft->op_count};
  return added;
}

/* The index is built on demand, so that a body which reads before it writes has none. */
const struct holt_tree *holt__draft_writes(struct draft *draft, uint8_t object) {
  HOLT_ASSERT(object < draft->object_count);
  while (draft->objects[object].is_written && draft->indexed_count < draft->op_count) {
    const struct draft_op *op = &draft->ops[draft->indexed_count++];
    struct holt_tree *written = &draft->objects[op->object].written;
    if (op->shape->op == HOLT_OP_CLEAR) holt_tree_clear(written);
    if (op->shape->op == HOLT_OP_SET || op->shape->op == HOLT_OP_UPDATE_VALUE ||
        op->shape->op == HOLT_OP_REMOVE)
      put_key(written, holt__draft_bytes(draft, op->key), op->id);
  }
  return &draft->objects[object].written;
}

/* --- The command --------------------------------------------------------------------------------------- */

/* Whether it may change which item of a queue is first, without the body seeing that. */
static bool is_unseen(const struct draft_op *op) {
  static const uint8_t OTHERS[] = {HOLT_OP_PUSH, HOLT_OP_POP, HOLT_OP_FENCE, HOLT_OP_REMEMBER};
  return memchr(OTHERS, op->shape->op, sizeof OTHERS) == NULL;
}

/* Move the unseen operations of a queue behind its last pop, which would else take another item than the body
 * got. */
static void pop_first(struct draft *draft, size_t queue) {
  struct draft_op *ops = draft->ops;
  size_t begin = 0, end = 0;
  for (size_t i = 0; i < draft->op_count; i++) {
    if (ops[i].object != queue) continue;
    if (ops[i].shape->op == HOLT_OP_CLEAR) begin = i + 1;
    if (ops[i].shape->op == HOLT_OP_POP) end = i + 1;
  }
  if (end <= begin + 1) return;
  struct draft_op *moved = holt_realloc(NULL, (end - begin) * sizeof *moved);
  size_t moved_count = 0, kept_end = begin;
  for (size_t i = begin; i < end; i++) {
    if (ops[i].object == queue && is_unseen(&ops[i]))
      moved[moved_count++] = ops[i];
    else
      ops[kept_end++] = ops[i];
  }
  memcpy(ops + kept_end, moved, moved_count * sizeof *moved);
  free(moved);
}

static int write_op(const struct draft *draft, const struct draft_op *op, struct holt_command *command,
                    struct holt_err *err) {
  const struct lua_object *handle = draft->objects[op->object].handle;
  struct holt_op_args args = {.key = holt__draft_bytes(draft, op->key),
                              .value = holt__draft_bytes(draft, op->value)};
  memcpy(args.numbers, op->numbers, sizeof args.numbers);
  for (int i = 0; i < op->shape->texts; i++) {
    args.texts[i] = holt__draft_bytes(draft, op->texts[i]);
    if (args.texts[i].len > HOLT_KEY_MAX)
      return holt_err_set(err, HOLT_ETOOLARGE, "%s '%s': a text of %zu bytes, at most %d are allowed",
                          holt_kind_name(handle->kind), handle->name, args.texts[i].len, HOLT_KEY_MAX);
  }
  holt_command_op_args(command, op->object, op->shape->op, &args);
  return 0;
}

int holt__draft_write(struct draft *draft, struct holt_writer *out, struct holt_err *err) {
  struct holt_command command;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, out, false);
  for (size_t i = 0; i < draft->object_count; i++) {
    const struct lua_object *handle = draft->objects[i].handle;
    holt_command_object(&command, handle->kind, handle->name, handle->options);
    if (draft->objects[i].is_popped) pop_first(draft, i);
  }
  for (size_t i = 0; i < draft->condition_count; i++) {
    const struct draft_condition *condition = &draft->conditions[i];
    struct holt_buf bytes = holt__draft_bytes(draft, condition->bytes);
    holt_command_condition(&command, condition->object, condition->type, bytes, bytes, condition->revision);
  }
  for (size_t i = 0; i < draft->op_count; i++) {
    int rc = write_op(draft, &draft->ops[i], &command, err);
    if (rc != 0) return rc;
  }
  holt_command_end(&command);
  holt_command_set_omit_old(out->data, out->len, true); /* A transaction returns no old values. */
  for (size_t i = 0; draft->context_bytes > 0 && i < draft->op_count; i++)
    holt_command_add_context(out, (uint32_t)i, holt__draft_bytes(draft, draft->ops[i].context));
  return 0;
}
