/* draft.h - the draft of a transaction: its objects, what it has read, and what it will write.
 *
 * The body of a transaction mixes reads and writes, while a command has objects, conditions and operations in
 * this order. A draft collects the three, and writes the command at the end. It calls no Lua. txn.c ends a
 * body whose draft is far too large; the cluster judges the exact size of the command. */
#ifndef HOLT_BINDING_OBJECTS_DRAFT_H
#define HOLT_BINDING_OBJECTS_DRAFT_H

#include "scripting/binding/objects/object_impl.h"

/* Bytes in the draft's buffer. A span stays valid when the buffer grows. */
struct draft_span {
  size_t at, len;
};

struct draft_object {
  struct lua_object *handle; /* counted */
  struct holt_tree read;     /* The keys that have a condition. */
  struct holt_tree
      written; /* The revision of each key is the id of its last write; see holt__draft_writes. */
  bool is_written, is_cleared, is_popped;
};

struct draft_condition {
  uint8_t object, type;
  struct draft_span bytes; /* Its key or its value, whichever the type has. */
  uint64_t revision;
};

struct draft_op {
  const struct holt_op_shape *shape;
  uint8_t object;
  bool is_context_set; /* Its context, which may be empty, is decided. */
  size_t id;           /* From 1, in the order of the body. */
  struct draft_span key, value, context, texts[HOLT_OP_TEXTS_MAX];
  uint64_t numbers[HOLT_OP_NUMBERS_MAX];
};

/* Zero-initialised is empty. */
struct draft {
  struct draft_object *objects;
  struct draft_condition *conditions;
  struct draft_op *ops;
  size_t object_count, condition_count, op_count;
  size_t object_cap, condition_cap, op_cap;
  size_t indexed_count; /* Number of operations that the trees `written` reflect. */
  size_t context_bytes; /* These are left out of a command that would be too large with them. */
  struct holt_writer bytes;
};

/* Empty it. It keeps its memory for the next transaction if that is little, and returns whether it did. */
bool holt__draft_reset(struct draft *draft);
/* Empty it, and free its memory. */
void holt__draft_close(struct draft *draft);

/* `bytes` are copied. */
struct draft_span holt__draft_keep(struct draft *draft, struct holt_buf bytes);
/* Returned: valid until the draft changes. */
struct holt_buf holt__draft_bytes(const struct draft *draft, struct draft_span span);

/* The number of the object with this handle's node, kind and name; -1: the draft does not have it. */
int holt__draft_find(const struct draft *draft, const struct lua_object *handle);
/* Add an object, and return its number. The draft has fewer than HOLT_COMMAND_OBJECTS_MAX. */
int holt__draft_add(struct draft *draft, struct lua_object *handle);

/* Add a condition; `bytes` are copied. */
void holt__draft_require(struct draft *draft, uint8_t object, uint8_t type, struct holt_buf bytes,
                         uint64_t revision);
/* Require that an entry keeps its revision, or with 0 stays absent, unless its key was read before. */
void holt__draft_read(struct draft *draft, uint8_t object, struct holt_buf key, uint64_t revision);

/* Add an operation, whose arguments the caller fills in. Returned: valid until the next one is added. NULL:
 * the kind of the object does not have it. */
struct draft_op *holt__draft_operate(struct draft *draft, uint8_t object, uint8_t op);
/* The keys that were set or removed since the object was last cleared. Returned: valid until the draft
 * changes. */
const struct holt_tree *holt__draft_writes(struct draft *draft, uint8_t object);

/* Append the command to `out`. Afterwards `ops` has the order of the command's results.
 * Errors: HOLT_ETOOLARGE with a sentence, for a text of an operation. */
int holt__draft_write(struct draft *draft, struct holt_writer *out, struct holt_err *err);

#endif /* HOLT_BINDING_OBJECTS_DRAFT_H */
