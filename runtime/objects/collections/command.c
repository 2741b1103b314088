/* command.c - bytes of commands and of answers.
 *
 * A command: version u8, flags u8, objects u8, each {kind u8, name text8, options u16 + bytes};
 * conditions u32, each {object u8, type u8, key u16 + bytes, value u32 + bytes, revision u64};
 * operations u32, each {object u8, op u8, key u16 + bytes, value u32 + bytes, expected u32 + bytes, numbers
 * u64 each, texts u16 + bytes each}. Fields that a type does not use are left out. Numbers are little-endian.
 *
 * With the flag CONTEXTS (version 6), these follow: each context {number of its operation u32, u16 + bytes},
 * and the length of them all u32. With the flag TIMED (version 6), a time of day u64 comes last. */
#include <string.h>

#include "base/assert.h"
#include "objects/collections/model.h"

enum { VERSION = 1, SILENT = 1, RESERVE = 2, CONTEXTS = 4, TIMED = 8, OMIT_OLD = 16 };
enum { AT_FLAGS = 1, AT_FIRST_KIND = 3 };
enum { HEAD_BYTES = 2, CONTEXT_HEAD_BYTES = 6, CONTEXTS_END_BYTES = 4 };

enum { HAS_KEY = 1, HAS_VALUE = 2, HAS_REVISION = 4 };

static const uint8_t CONDITION_FIELDS[HOLT_CONDITIONS] = {
    [HOLT_IF_ABSENT] = HAS_KEY,
    [HOLT_IF_EQUAL] = HAS_KEY | HAS_VALUE,
    [HOLT_IF_REVISION] = HAS_KEY | HAS_REVISION,
    [HOLT_IF_UNCHANGED] = HAS_REVISION,
    [HOLT_IF_FENCE] = HAS_REVISION,
    [HOLT_IF_LEASED] = HAS_KEY | HAS_REVISION,
    [HOLT_IF_FITS] = HAS_REVISION,
    [HOLT_IF_RANGE] = HAS_VALUE,
    [HOLT_IF_NOT_DEAD] = HAS_KEY | HAS_REVISION,
    [HOLT_IF_NO_JOB] = HAS_KEY,
    [HOLT_IF_HELD] = HAS_REVISION,
};

/* One of the kind's operations, or the one that all kinds have; NULL: neither. */
static const struct holt__op_type *op_type(const struct holt__kind *kind, uint8_t op) {
  if (op == HOLT_OP_DESTROY) return &holt__op_destroy;
  return op < HOLT_OPS ? kind->ops[op] : NULL;
}

const struct holt_op_shape *holt_op_shape(const struct holt_data_model *model, uint8_t kind, uint8_t op) {
  const struct holt__kind *known = holt__kind(model, kind);
  const struct holt__op_type *type = known ? op_type(known, op) : NULL;
  return type ? &type->shape : NULL;
}

/* --- Writing ------------------------------------------------------------------------------------------- */

static void write_short(struct holt_writer *out, struct holt_buf bytes) {
  HOLT_ASSERT(bytes.len <= HOLT_KEY_MAX);
  holt_write_u16(out, (uint16_t)bytes.len);
  if (bytes.len > 0) holt_write_bytes(out, bytes.data, bytes.len);
}

void holt_command_begin(struct holt_command *command, const struct holt_data_model *model,
                        struct holt_writer *out, bool is_silent) {
  *command = (struct holt_command){.model = model, .out = out};
  holt_write_u8(out, VERSION);
  holt_write_u8(out, is_silent ? SILENT : 0);
  command->conditions_at = out->len; /* for now: where the number of objects stands */
  holt_write_u8(out, 0);
}

void holt_command_use_reserve(struct holt_writer *out) {
  HOLT_ASSERT(out->len > AT_FLAGS);
  out->data[AT_FLAGS] |= RESERVE;
}

void holt_command_set_omit_old(uint8_t *command, size_t len, bool omits_old) {
  if (len <= AT_FLAGS) return;
  command[AT_FLAGS] &= (uint8_t)~OMIT_OLD;
  if (omits_old) command[AT_FLAGS] |= OMIT_OLD;
}

uint8_t holt_command_object(struct holt_command *command, uint8_t kind, const char *name,
                            struct holt_buf options) {
  HOLT_ASSERT(command->objects < HOLT_COMMAND_OBJECTS_MAX);
  HOLT_ASSERT(command->ops_at == 0);
  holt_write_u8(command->out, kind);
  holt_write_text8(command->out, name);
  write_short(command->out, options);
  command->out->data[command->conditions_at] = (uint8_t)(command->objects + 1);
  command->kinds[command->objects] = kind;
  return (uint8_t)command->objects++;
}

static void begin_conditions(struct holt_command *command) {
  if (command->ops_at != 0) return;
  command->conditions_at = command->out->len;
  command->ops_at = SIZE_MAX; /* not yet */
  holt_write_u32(command->out, 0);
}

static void begin_ops(struct holt_command *command) {
  begin_conditions(command);
  if (command->ops_at != SIZE_MAX) return;
  command->ops_at = command->out->len;
  holt_write_u32(command->out, 0);
}

uint8_t holt_condition_version(uint8_t type) {
  static const uint8_t VERSIONS[HOLT_CONDITIONS] = {
      [HOLT_IF_FENCE] = 2,    [HOLT_IF_LEASED] = 3, [HOLT_IF_FITS] = 4, [HOLT_IF_RANGE] = 5,
      [HOLT_IF_NOT_DEAD] = 5, [HOLT_IF_NO_JOB] = 6, [HOLT_IF_HELD] = 8};
  return type < HOLT_CONDITIONS && VERSIONS[type] ? VERSIONS[type] : 1;
}

void holt_command_condition(struct holt_command *command, uint8_t object, uint8_t type, struct holt_buf key,
                            struct holt_buf value, uint64_t revision) {
  HOLT_ASSERT(type > 0 && type < HOLT_CONDITIONS);
  begin_conditions(command);
  HOLT_ASSERT(command->ops_at == SIZE_MAX);
  uint8_t fields = CONDITION_FIELDS[type];
  holt_write_u8(command->out, object);
  holt_write_u8(command->out, type);
  if (fields & HAS_KEY) write_short(command->out, key);
  if (fields & HAS_VALUE) holt_write_sized(command->out, value);
  if (fields & HAS_REVISION) holt_write_u64(command->out, revision);
  holt_put_u32(command->out->data + command->conditions_at, ++command->conditions);
}

void holt_command_op_args(struct holt_command *command, uint8_t object, uint8_t op,
                          const struct holt_op_args *args) {
  HOLT_ASSERT(object < command->objects);
  const struct holt_op_shape *shape = holt_op_shape(command->model, command->kinds[object], op);
  HOLT_ASSERT(shape);
  begin_ops(command);
  holt_write_u8(command->out, object);
  holt_write_u8(command->out, op);
  if (shape->fields & HOLT_HAS_KEY) write_short(command->out, args->key);
  if (shape->fields & HOLT_HAS_VALUE) holt_write_sized(command->out, args->value);
  if (shape->fields & HOLT_HAS_EXPECTED) holt_write_sized(command->out, args->expected);
  uint8_t *numbers = holt_writer_grow(command->out, shape->numbers * sizeof(uint64_t));
  for (size_t i = 0; i < shape->numbers; i++) holt_put_u64(numbers + 8 * i, args->numbers[i]);
  for (int i = 0; i < shape->texts; i++) write_short(command->out, args->texts[i]);
  holt_put_u32(command->out->data + command->ops_at, ++command->ops);
}

void holt_command_op(struct holt_command *command, uint8_t object, uint8_t op, struct holt_buf key,
                     struct holt_buf value, struct holt_buf expected) {
  struct holt_op_args args = {.key = key, .value = value, .expected = expected};
  holt_command_op_args(command, object, op, &args);
}

void holt_command_end(struct holt_command *command) {
  begin_ops(command);
}

/* --- Contexts ------------------------------------------------------------------------------------------ */

bool holt_command_has_contexts(struct holt_buf command) {
  return command.len >= HEAD_BYTES + CONTEXTS_END_BYTES && (command.data[AT_FLAGS] & CONTEXTS);
}

size_t holt_command_bare_len(struct holt_buf command) {
  if (!holt_command_has_contexts(command)) return command.len;
  size_t end = command.len - CONTEXTS_END_BYTES, len = holt_get_u32(command.data + end);
  return len <= end - HEAD_BYTES ? end - len : command.len;
}

size_t holt_command_drop_contexts(uint8_t *command, size_t len) {
  size_t bare_len = holt_command_bare_len(holt_buf(command, len));
  if (bare_len < len) command[AT_FLAGS] &= (uint8_t)~CONTEXTS;
  return bare_len;
}

/* A trace id and a span id that are not zero, flags, and printable text. Workers put them into headers. */
bool holt_context_is_valid(struct holt_buf bytes) {
  if (bytes.len < HOLT_CONTEXT_MIN || bytes.len > HOLT_CONTEXT_MAX) return false;
  if ((holt_get_u64(bytes.data) | holt_get_u64(bytes.data + 8)) == 0) return false;
  for (size_t i = HOLT_CONTEXT_MIN; i < bytes.len; i++)
    if (bytes.data[i] < ' ' || bytes.data[i] > '~') return false;
  return holt_get_u64(bytes.data + 16) != 0;
}

void holt_command_add_context(struct holt_writer *out, uint32_t op, struct holt_buf context) {
  HOLT_ASSERT(out->len > HEAD_BYTES);
  if (!holt_context_is_valid(context)) return;
  size_t bare_len = holt_command_bare_len(holt_buf(out->data, out->len));
  if (bare_len < out->len) out->len -= CONTEXTS_END_BYTES;
  out->data[AT_FLAGS] |= CONTEXTS;
  uint8_t *at = holt_writer_grow(out, CONTEXT_HEAD_BYTES + context.len + CONTEXTS_END_BYTES);
  holt_put_u32(at, op);
  holt_put_u16(at + 4, (uint16_t)context.len);
  memcpy(at + CONTEXT_HEAD_BYTES, context.data, context.len);
  holt_put_u32(at + CONTEXT_HEAD_BYTES + context.len, (uint32_t)(out->len - CONTEXTS_END_BYTES - bare_len));
}

/* Find the contexts of a command, for `view->contexts`. False: they are malformed. */
static bool find_contexts(struct holt__command_view *view, struct holt_buf command) {
  size_t bare_len = holt_command_bare_len(command);
  if (bare_len + CONTEXTS_END_BYTES >= command.len) return false;
  view->contexts = holt_buf(command.data + bare_len, command.len - CONTEXTS_END_BYTES - bare_len);
  for (size_t at = 0; at < view->contexts.len;) {
    if (view->contexts.len - at < CONTEXT_HEAD_BYTES) return false;
    size_t len = holt_get_u16(view->contexts.data + at + 4);
    at += CONTEXT_HEAD_BYTES + len;
    if (at > view->contexts.len) return false;
  }
  return true;
}

/* Give the next operation its context, if it has a valid one. */
static void take_context(struct holt__command_view *view, struct holt__op *op) {
  const uint8_t *next = view->contexts.data + view->next_context_at;
  if (holt_get_u32(next) != view->next_op) return;
  struct holt_buf context = holt_buf(next + CONTEXT_HEAD_BYTES, holt_get_u16(next + 4));
  view->next_context_at += CONTEXT_HEAD_BYTES + context.len;
  if (holt_context_is_valid(context)) op->context = context;
}

/* --- The time of day ----------------------------------------------------------------------------------- */

uint64_t holt_command_time_ms(struct holt_buf command) {
  if (!holt_command_has_time(command)) return 0;
  return holt_get_u64(command.data + command.len - HOLT_COMMAND_TIME_BYTES);
}

bool holt_command_has_time(struct holt_buf command) {
  return command.len >= HEAD_BYTES + HOLT_COMMAND_TIME_BYTES && (command.data[AT_FLAGS] & TIMED);
}

void holt_command_set_time(uint8_t *command, size_t len, uint64_t wall_ms) {
  HOLT_ASSERT(len >= HEAD_BYTES + HOLT_COMMAND_TIME_BYTES);
  command[AT_FLAGS] |= TIMED;
  holt_put_u64(command + len - HOLT_COMMAND_TIME_BYTES, wall_ms);
}

/* --- Reading ------------------------------------------------------------------------------------------- */

static void require_version(struct holt__command_view *view, uint8_t version) {
  if (version > view->version) view->version = version;
}

static const struct holt__kind *kind_of(const struct holt__command_view *view, const struct holt__op *op) {
  return view->model->kinds[view->objects[op->object].kind];
}

static inline struct holt_buf read_short(struct holt_reader *in) {
  return holt_read_bytes(in, holt_read_u16(in));
}

static void read_condition(struct holt_reader *in, struct holt__condition *condition) {
  *condition = (struct holt__condition){0};
  condition->object = holt_read_u8(in);
  condition->type = holt_read_u8(in);
  if (condition->type == 0 || condition->type >= HOLT_CONDITIONS) {
    in->failed = true;
    return;
  }
  uint8_t fields = CONDITION_FIELDS[condition->type];
  if (fields & HAS_KEY) condition->key = read_short(in);
  if (fields & HAS_VALUE) condition->value = holt_read_sized(in);
  if (fields & HAS_REVISION) condition->revision = holt_read_u64(in);
}

/* The operation on an object of this kind; NULL, and the reader has failed, if the kind does not have it.
 * `op` may be a part of `view`. */
static const struct holt__op_type *read_op(struct holt__command_view *view, struct holt_reader *from,
                                           struct holt__op *op) {
  struct holt_reader in = *from; /* A copy stays in registers. */
  op->object = holt_read_u8(&in);
  op->op = holt_read_u8(&in);
  bool is_named = !in.failed && op->object < view->object_count;
  const struct holt__op_type *type = is_named ? op_type(kind_of(view, op), op->op) : NULL;
  if (!type) {
    from->failed = true;
    return NULL;
  }
  struct holt_op_shape shape = type->shape;
  struct holt_buf none = {0};
  op->key = shape.fields & HOLT_HAS_KEY ? read_short(&in) : none;
  op->value = shape.fields & HOLT_HAS_VALUE ? holt_read_sized(&in) : none;
  op->expected = shape.fields & HOLT_HAS_EXPECTED ? holt_read_sized(&in) : none;
  op->context = none;
  memset(op->numbers, 0, sizeof op->numbers);
  struct holt_buf numbers = holt_read_bytes(&in, shape.numbers * sizeof(uint64_t));
  for (size_t i = 0; i < numbers.len / 8; i++) op->numbers[i] = holt_get_u64(numbers.data + 8 * i);
  for (int i = 0; i < HOLT_OP_TEXTS_MAX; i++) op->texts[i] = none;
  for (int i = 0; i < shape.texts; i++) op->texts[i] = read_short(&in);
  *from = in;
  return type;
}

/* Begin a view with the objects of a command, whatever its version and flags. False: they are malformed. */
static bool read_objects(struct holt__command_view *view, const struct holt_data_model *model,
                         struct holt_buf command) {
  struct holt_reader in = holt_reader(command);
  holt_read_bytes(&in, HEAD_BYTES);
  view->model = model;
  view->version = 1;
  view->object_count = holt_read_u8(&in);
  for (uint32_t i = 0; i < view->object_count; i++) {
    struct holt__command_object *object = &view->objects[i];
    object->kind = holt_read_u8(&in);
    object->name = holt_read_bytes(&in, holt_read_u8(&in));
    object->options = read_short(&in);
    if (in.failed || !holt__kind(model, object->kind)) return false;
    if (object->name.len == 0 || memchr(object->name.data, 0, object->name.len)) return false;
    require_version(view, holt_kind_version(object->kind));
  }
  view->rest = in;
  return !in.failed;
}

/* What an operation means for the class of its command. */
enum role { ROLE_OTHER, ROLE_POP, ROLE_PUT, ROLE_REPLY_TO, ROLE_ACK, ROLE_RESERVE, ROLES };

static const uint8_t ROLE_OF[HOLT_OPS] = {
    [HOLT_OP_POP] = ROLE_POP,     [HOLT_OP_PUT] = ROLE_PUT,       [HOLT_OP_PUT_AT] = ROLE_PUT,
    [HOLT_OP_PUT_FOR] = ROLE_PUT, [HOLT_OP_PUT_UNTIL] = ROLE_PUT, [HOLT_OP_REPLY_TO] = ROLE_REPLY_TO,
    [HOLT_OP_ACK] = ROLE_ACK,     [HOLT_OP_FINISH] = ROLE_ACK,    [HOLT_OP_RESERVE] = ROLE_RESERVE,
};

/* `counts` has the number of its operations in each role. */
static enum holt_command_class class_of(const struct holt__command_view *view, const uint32_t counts[ROLES]) {
  if (counts[ROLE_POP] > 0) return HOLT_COMMAND_POP;
  if (view->condition_count > 0) return HOLT_COMMAND_PLAIN;
  bool is_put = counts[ROLE_PUT] == 1 && view->op_count == 1 + counts[ROLE_REPLY_TO];
  bool is_ack = counts[ROLE_ACK] == 1 && view->op_count == 1 + counts[ROLE_RESERVE];
  return is_put || is_ack ? HOLT_COMMAND_SHAREABLE : HOLT_COMMAND_PLAIN;
}

int holt__command_view(struct holt__command_view *view, const struct holt_data_model *model,
                       struct holt_buf bytes) {
  bool has_time = holt_command_has_time(bytes);
  if (has_time) bytes.len -= HOLT_COMMAND_TIME_BYTES;
  if (bytes.len < HEAD_BYTES || bytes.data[0] != VERSION) return HOLT_EINVAL;
  uint8_t flags = bytes.data[AT_FLAGS];
  if (flags & ~(SILENT | RESERVE | CONTEXTS | OMIT_OLD | (has_time ? TIMED : 0))) return HOLT_EINVAL;
  view->is_silent = flags & SILENT;
  view->omits_old = flags & OMIT_OLD;
  view->may_use_reserve = flags & RESERVE;
  view->contexts.len = 0;
  if ((flags & CONTEXTS) && !find_contexts(view, bytes)) return HOLT_EINVAL;
  if (!read_objects(view, model, holt_buf(bytes.data, holt_command_bare_len(bytes)))) return HOLT_EINVAL;
  if (view->may_use_reserve) require_version(view, 3);
  if (has_time) require_version(view, HOLT_COMMAND_TIME_VERSION);
  view->condition_count = holt_read_u32(&view->rest);
  struct holt_reader look = view->rest;
  for (uint32_t i = 0; i < view->condition_count; i++) {
    struct holt__condition condition;
    read_condition(&look, &condition);
    if (look.failed || condition.object >= view->object_count) return HOLT_EINVAL;
    require_version(view, holt_condition_version(condition.type));
  }
  view->op_count = holt_read_u32(&look);
  uint32_t counts[ROLES] = {0};
  for (uint32_t i = 0; i < view->op_count; i++) {
    struct holt__checked_op *read = &view->checked[i < HOLT__CHECKED_OPS ? i : HOLT__CHECKED_OPS];
    read->type = read_op(view, &look, &read->op);
    read->rest = look;
    if (!read->type || look.failed) return HOLT_EINVAL;
    const struct holt__kind *kind = kind_of(view, &read->op);
    if (kind->is_fitting && !kind->is_fitting(&read->op)) return HOLT_EINVAL;
    require_version(view, read->type->shape.version);
    counts[ROLE_OF[read->op.op]]++;
  }
  view->class = class_of(view, counts);
  return look.failed || holt_reader_left(&look) != 0 ? HOLT_EINVAL : 0;
}

uint8_t holt_command_version(const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  return holt__command_view(&view, model, command) == 0 ? view.version : 0;
}

bool holt_command_is_for(const struct holt_data_model *model, struct holt_buf command, uint8_t kind) {
  if (command.len <= AT_FIRST_KIND || command.data[AT_FIRST_KIND] != kind) return false;
  struct holt__command_view view; /* too large to be zeroed for each command */
  return read_objects(&view, model, command) && view.object_count > 0;
}

bool holt__command_has_guarded_object(struct holt_buf command) {
  struct holt_reader in = holt_reader(command);
  holt_read_bytes(&in, HEAD_BYTES);
  if (holt_read_u8(&in) != 1) return false;
  holt_read_u8(&in);                       /* the kind */
  holt_read_bytes(&in, holt_read_u8(&in)); /* the name */
  read_short(&in);                         /* the options */
  return holt_read_u32(&in) > 0;
}

size_t holt_command_item_bytes(struct holt_collections *c, struct holt_buf command) {
  char name[256];
  struct holt_reader in = holt_reader(command);
  holt_read_u32(&in); /* version, flags, the number of objects, and the kind of the first */
  holt_read_text8(&in, name);
  const struct holt_object *object = in.failed ? NULL : holt_collections_find(c, name);
  return object && object->tree.count > 0 ? (size_t)(object->tree.bytes / object->tree.count) : 0;
}

enum holt_command_class holt_command_names(const struct holt_data_model *model, struct holt_buf command,
                                           bool (*each)(void *arg, struct holt_buf name), void *arg) {
  struct holt__command_view view;
  if (holt__command_view(&view, model, command) != 0) return HOLT_COMMAND_INVALID;
  for (uint32_t i = 0; i < view.object_count; i++)
    if (!each(arg, view.objects[i].name)) break;
  return view.class;
}

void holt__condition_next(struct holt__command_view *view, struct holt__condition *condition) {
  read_condition(&view->rest, condition);
}

void holt__ops_begin(struct holt__command_view *view) {
  holt_read_u32(&view->rest);
  view->next_context_at = 0;
  view->next_op = 0;
}

const struct holt__op_type *holt__op_next(struct holt__command_view *view, struct holt__op *op) {
  HOLT_ASSERT(view->next_op < view->op_count);
  const struct holt__op_type *type;
  if (view->next_op < HOLT__CHECKED_OPS) {
    const struct holt__checked_op *checked = &view->checked[view->next_op];
    *op = checked->op;
    type = checked->type;
    view->rest = checked->rest;
  } else {
    type = read_op(view, &view->rest, op);
  }
  if (view->next_context_at < view->contexts.len) take_context(view, op);
  view->next_op++;
  return type;
}

bool holt_command_records_work(const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  struct holt__condition condition;
  if (holt__command_view(&view, model, command) != 0) return false;
  for (uint32_t i = 0; i < view.condition_count; i++) holt__condition_next(&view, &condition);
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (kind_of(&view, &op)->records_work[op.op]) return true;
  }
  return false;
}

bool holt_command_only_stores(const struct holt_data_model *model, struct holt_buf command) {
  static const bool STORES[HOLT_OPS] = {
      [HOLT_OP_SET] = true,          [HOLT_OP_INSERT] = true,  [HOLT_OP_UPDATE_IF] = true,
      [HOLT_OP_UPDATE_VALUE] = true, [HOLT_OP_TOUCH] = true,   [HOLT_OP_LEASE] = true,
      [HOLT_OP_FENCE] = true,        [HOLT_OP_END_TURN] = true};
  struct holt__command_view view;
  struct holt__condition condition;
  if (command.len <= AT_FIRST_KIND || command.data[AT_FIRST_KIND] == HOLT_KIND_QUEUE) return false;
  if (holt__command_view(&view, model, command) != 0) return false;
  for (uint32_t i = 0; i < view.condition_count; i++) holt__condition_next(&view, &condition);
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (!STORES[op.op]) return false;
  }
  return true;
}

/* Most commands name no queue, and are not read beyond their objects. */
static bool names_queue(const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  if (!read_objects(&view, model, command)) return false;
  for (uint32_t i = 0; i < view.object_count; i++)
    if (view.objects[i].kind == HOLT_KIND_QUEUE) return true;
  return false;
}

enum holt_command_class holt_command_classify(const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  if (!names_queue(model, command)) return HOLT_COMMAND_PLAIN;
  return holt__command_view(&view, model, command) == 0 ? view.class : HOLT_COMMAND_INVALID;
}

void holt_command_pops(const struct holt_data_model *model, struct holt_buf command,
                       void (*each)(void *arg, struct holt_buf queue), void *arg) {
  struct holt__command_view view;
  struct holt__condition condition;
  if (holt__command_view(&view, model, command) != 0) return;
  for (uint32_t i = 0; i < view.condition_count; i++) holt__condition_next(&view, &condition);
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (op.op == HOLT_OP_POP) each(arg, view.objects[op.object].name);
  }
}

bool holt_command_has_lease(const struct holt_data_model *model, struct holt_buf command) {
  struct holt__command_view view;
  struct holt__condition condition;
  if (holt__command_view(&view, model, command) != 0) return false;
  for (uint32_t i = 0; i < view.condition_count; i++) {
    holt__condition_next(&view, &condition);
    if (condition.type == HOLT_IF_LEASED || condition.type == HOLT_IF_HELD) return true;
  }
  holt__ops_begin(&view);
  for (uint32_t i = 0; i < view.op_count; i++) {
    struct holt__op op;
    holt__op_next(&view, &op);
    if (op.op == HOLT_OP_RENEW || op.op == HOLT_OP_RELEASE || op.op == HOLT_OP_KEEP_WAITING) return true;
  }
  return holt_command_records_work(model, command);
}

/* --- Answers ------------------------------------------------------------------------------------------- */

/* type u8; DONE: results u32, each {flags u8, [revision u64, value u32 + bytes]}; CONFLICT: at u32;
 * ERROR: code u8 (positive), at u32. Then, optionally, the revision of the command u64. */

int holt_answer_read(struct holt_answer *answer, struct holt_buf bytes) {
  memset(answer, 0, sizeof *answer);
  answer->rest = holt_reader(bytes);
  uint8_t type = holt_read_u8(&answer->rest);
  if (type < HOLT_ANSWER_DONE || type > HOLT_ANSWER_ERROR) return HOLT_EPROTOCOL;
  answer->type = type;
  if (type == HOLT_ANSWER_ERROR) answer->code = -holt_read_u8(&answer->rest);
  if (type == HOLT_ANSWER_DONE)
    answer->count = holt_read_u32(&answer->rest);
  else
    answer->at = holt_read_u32(&answer->rest);
  if (answer->code == HOLT_EQUOTA && answer->at != 0) {
    answer->bounded = holt_read_sized(&answer->rest);
    answer->never_fits = holt_read_u8(&answer->rest) != 0;
  }
  return answer->rest.failed ? HOLT_EPROTOCOL : 0;
}

int holt_answer_next(struct holt_answer *answer, struct holt_result *result) {
  memset(result, 0, sizeof *result);
  if (answer->at >= answer->count) return HOLT_ENOTFOUND;
  answer->at++;
  uint8_t flags = holt_read_u8(&answer->rest);
  result->is_done = flags & HOLT__RESULT_DONE;
  result->has_value = flags & HOLT__RESULT_VALUE;
  if (result->has_value) {
    result->revision = holt_read_u64(&answer->rest);
    result->value = holt_read_sized(&answer->rest);
  }
  return answer->rest.failed ? HOLT_EPROTOCOL : 0;
}

void holt_answer_add_revision(struct holt_writer *answer, uint64_t revision) {
  holt_write_u64(answer, revision);
}

uint64_t holt_answer_revision(const struct holt_answer *answer) {
  struct holt_reader rest = answer->rest;
  uint64_t revision = holt_read_u64(&rest);
  return rest.failed ? 0 : revision;
}
