/* txn.c - the draft of a transaction as Lua holds it. lua/holt/types/core_txn.lua describes each method.
 *
 * Only `submit` waits. Lua reads the objects, which at a client waits for the member, and tells the draft
 * what it saw. The userdata owns all memory, so a codec may raise at any point. A codec may also use the
 * draft, so no pointer into its lists is held across one.
 *
 * Values of Lua that belong to an object, a condition or an operation are its *note*, in a list among the
 * user values. A *place* is the number of an object, from 1. */
#include "binding/binding.h"
#include "binding/objects/call.h"
#include "binding/objects/draft.h"

enum notes { HANDLES = 1, CONDITION_NOTES, OP_NOTES };
enum { BOX_METATABLE = 1, DRAFT_METATABLE }; /* upvalues */

struct lua_draft {
  struct draft draft;
  unsigned reset_count;
  bool has_lease, has_receipts, is_collected;
};

/* --- Arguments and notes ------------------------------------------------------------------------------- */

static void *test_userdata(lua_State *L, int index, int upvalue) {
  void *data = lua_touserdata(L, index);
  if (data == NULL || !lua_getmetatable(L, index)) return NULL;
  bool is_ours = lua_rawequal(L, -1, lua_upvalueindex(upvalue));
  lua_pop(L, 1);
  return is_ours ? data : NULL;
}

static struct lua_draft *check_draft(lua_State *L) {
  struct lua_draft *self = test_userdata(L, 1, DRAFT_METATABLE);
  if (self != NULL && !self->is_collected) return self;
  luaL_typeerror(L, 1, "draft");
  __builtin_unreachable();
}

/* The object whose place is argument 2. */
static uint8_t check_place(lua_State *L, const struct lua_draft *self) {
  lua_Integer place = lua_tointeger(L, 2);
  luaL_argcheck(L, place > 0 && (size_t)place <= self->draft.object_count, 2, "not a place");
  return (uint8_t)(place - 1);
}

/* Anything but a string counts as empty. */
static struct holt_buf to_bytes(lua_State *L, int index) {
  struct holt_buf bytes = holt_buf("", 0);
  if (lua_type(L, index) == LUA_TSTRING) bytes.data = (const uint8_t *)lua_tolstring(L, index, &bytes.len);
  return bytes;
}

static struct holt_buf check_key(lua_State *L, int index) {
  struct holt_buf key = to_bytes(L, index);
  luaL_argcheck(L, key.len <= HOLT_KEY_MAX, index, "too long");
  return key;
}

static void push_bytes(lua_State *L, struct holt_buf bytes) {
  lua_pushlstring(L, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
}

/* `index` is positive. */
static void set_note(lua_State *L, enum notes notes, size_t id, int index) {
  lua_getiuservalue(L, 1, (int)notes);
  lua_pushvalue(L, index);
  lua_rawseti(L, -2, (lua_Integer)id);
  lua_pop(L, 1);
}

static void push_note(lua_State *L, enum notes notes, size_t id) {
  lua_getiuservalue(L, 1, (int)notes);
  lua_rawgeti(L, -1, (lua_Integer)id);
  lua_replace(L, -2);
}

static void clear_notes(lua_State *L, enum notes notes, size_t count) {
  if (count == 0) return;
  lua_getiuservalue(L, 1, (int)notes);
  for (size_t id = 1; id <= count; id++) {
    lua_pushnil(L);
    lua_rawseti(L, -2, (lua_Integer)id);
  }
}

/* The key or value at `index` as bytes, valid until the next use of a codec. Raises the codec's error. */
static struct holt_buf encode(lua_State *L, const struct lua_draft *self, const struct lua_object *codecs,
                              int index, bool is_key) {
  struct holt_buf bytes = {0};
  struct holt_err err;
  unsigned reset_count = self->reset_count;
  if ((is_key ? holt__key_bytes : holt__value_bytes)(L, codecs, index, &codecs->node->parts[0], &bytes,
                                                     &err) != 0) {
    holt_lua_push_err(L, &err);
    lua_error(L);
  }
  luaL_argcheck(L, self->reset_count == reset_count, 1, "a codec has reset it");
  return bytes;
}

static struct draft_op *add_op(lua_State *L, struct lua_draft *self, uint8_t object, lua_Integer op) {
  struct draft_op *added =
      op > 0 && op < HOLT_OPS ? holt__draft_operate(&self->draft, object, (uint8_t)op) : NULL;
  if (added != NULL) return added;
  luaL_error(L, "not an operation of this kind");
  __builtin_unreachable();
}

/* Take numbers and texts from the stack, from `at` up to `top`. Missing ones are 0 and empty. */
static void take_args(lua_State *L, struct draft *draft, struct draft_op *op, int at, int top) {
  for (int i = 0; i < op->shape->numbers && at <= top; i++) op->numbers[i] = (uint64_t)lua_tointeger(L, at++);
  for (int i = 0; i < op->shape->texts && at <= top; i++)
    op->texts[i] = holt__draft_keep(draft, to_bytes(L, at++));
}

/* --- Life ---------------------------------------------------------------------------------------------- */

/* draft_new() -> draft */
static int l_draft_new(lua_State *L) {
  struct lua_draft *self = lua_newuserdatauv(L, sizeof *self, OP_NOTES);
  memset(self, 0, sizeof *self);
  for (int notes = HANDLES; notes <= OP_NOTES; notes++) {
    lua_newtable(L);
    lua_setiuservalue(L, -2, notes);
  }
  lua_pushvalue(L, lua_upvalueindex(DRAFT_METATABLE));
  lua_setmetatable(L, -2);
  return 1;
}

static int l_gc(lua_State *L) {
  struct lua_draft *self = lua_touserdata(L, 1);
  holt__draft_close(&self->draft);
  self->reset_count++;
  self->is_collected = true;
  return 0;
}

/* reset() -> is_small */
static int l_reset(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  clear_notes(L, HANDLES, self->draft.object_count);
  clear_notes(L, CONDITION_NOTES, self->draft.condition_count);
  clear_notes(L, OP_NOTES, self->draft.op_count);
  self->reset_count++;
  self->has_lease = self->has_receipts = false;
  lua_pushboolean(L, holt__draft_reset(&self->draft));
  return 1;
}

/* --- Objects ------------------------------------------------------------------------------------------- */

/* Whether the handle at 2 is known to be of the node at 4, ready, and in agreement with its object. */
static bool is_usable(lua_State *L, struct lua_object *handle) {
  struct holt_object *there;
  struct holt_err err;
  lua_rawgeti(L, LUA_REGISTRYINDEX, handle->node->self_ref);
  if (!lua_rawequal(L, -1, 4)) return false;
  if (handle->kind == HOLT_KIND_QUEUE) {
    lua_getfield(L, 2, "is_beginning");
    if (lua_toboolean(L, -1)) return false;
  }
  return holt__object_find(handle, &there, &err) == 0;
}

/* enter(handle, kinds, node, is_checked) -> place, the first handle of that object | nothing */
static int l_enter(lua_State *L) {
  struct draft *draft = &check_draft(L)->draft;
  lua_settop(L, 5);
  if (!lua_istable(L, 2)) return 0;
  lua_rawgeti(L, 2, 1);
  struct lua_object **box = test_userdata(L, 6, BOX_METATABLE);
  if (box == NULL || *box == NULL) return 0;
  struct lua_object *handle = *box;
  if (((lua_Unsigned)lua_tointeger(L, 3) >> handle->kind & 1) == 0) return 0;
  int object = holt__draft_find(draft, handle);
  if (object < 0) {
    if (!lua_toboolean(L, 5) && !is_usable(L, handle)) return 0;
    if (draft->object_count == HOLT_COMMAND_OBJECTS_MAX) return 0;
    set_note(L, HANDLES, draft->object_count + 1, 2);
    object = holt__draft_add(draft, handle);
  }
  lua_pushinteger(L, object + 1);
  if (draft->objects[object].handle == handle)
    lua_pushvalue(L, 2);
  else
    push_note(L, HANDLES, (size_t)object + 1);
  return 2;
}

/* --- Conditions ---------------------------------------------------------------------------------------- */

/* require(place, type, key or value, revision, note) */
static int l_require(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  lua_Integer type = luaL_checkinteger(L, 3);
  luaL_argcheck(L, type > 0 && type < HOLT_CONDITIONS, 3, "no such condition");
  struct holt_buf bytes = type == HOLT_IF_RANGE ? to_bytes(L, 4) : check_key(L, 4);
  holt__draft_require(&self->draft, object, (uint8_t)type, bytes, (uint64_t)lua_tointeger(L, 5));
  if (!lua_isnoneornil(L, 6)) set_note(L, CONDITION_NOTES, self->draft.condition_count, 6);
  return 0;
}

/* read(place, key, revision | nil) */
static int l_read(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  struct holt_buf key = check_key(L, 3);
  uint8_t type = lua_toboolean(L, 4) ? HOLT_IF_REVISION : HOLT_IF_ABSENT;
  if (holt__draft_mark_read(&self->draft, object, key))
    holt__draft_require(&self->draft, object, type, key, (uint64_t)lua_tointeger(L, 4));
  return 0;
}

/* lease(place, job, number, fence, op | nil) */
static int l_lease(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self), key[8];
  uint64_t number = (uint64_t)luaL_checkinteger(L, 4), fence = (uint64_t)luaL_checkinteger(L, 5);
  holt_put_u64(key, number);
  holt__draft_require(&self->draft, object, HOLT_IF_LEASED, holt_buf(key, sizeof key), fence);
  set_note(L, CONDITION_NOTES, self->draft.condition_count, 3);
  self->has_lease = true;
  if (lua_isnoneornil(L, 6)) return 0;
  struct draft_op *op = add_op(L, self, object, lua_tointeger(L, 6));
  op->numbers[0] = number;
  op->numbers[1] = fence;
  return 0;
}

static void add_fence(lua_State *L, struct lua_draft *self, uint8_t object, uint64_t fence) {
  add_op(L, self, object, HOLT_OP_FENCE)->numbers[0] = fence;
  holt__draft_require(&self->draft, object, HOLT_IF_FENCE, holt_buf(NULL, 0), fence);
}

/* fence(place | nil, fence) */
static int l_fence(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint64_t fence = (uint64_t)lua_tointeger(L, 3);
  if (!lua_isnil(L, 2)) {
    add_fence(L, self, check_place(L, self), fence);
    return 0;
  }
  for (size_t i = 0; i < self->draft.object_count; i++)
    if (self->draft.objects[i].is_written) add_fence(L, self, (uint8_t)i, fence);
  return 0;
}

/* condition(number) -> type, handle, revision, note | nothing */
static int l_condition(lua_State *L) {
  const struct draft *draft = &check_draft(L)->draft;
  lua_Integer number = luaL_checkinteger(L, 2);
  if (number < 1 || (size_t)number > draft->condition_count) return 0;
  const struct draft_condition *condition = &draft->conditions[number - 1];
  lua_pushinteger(L, condition->type);
  push_note(L, HANDLES, (size_t)condition->object + 1);
  lua_pushinteger(L, (lua_Integer)condition->revision);
  push_note(L, CONDITION_NOTES, (size_t)number);
  return 4;
}

/* --- Entries ------------------------------------------------------------------------------------------- */

/* find(place, box, key) -> the key as bytes, is_written, value */
static int l_find(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  lua_settop(L, 4);
  struct holt_buf key = encode(L, self, holt__check_object(L, 3), 4, true);
  const struct holt_item *written = holt_tree_get(holt__draft_writes(&self->draft, object), key);
  size_t id = written != NULL ? (size_t)written->revision : 0;
  bool is_written = written != NULL || self->draft.objects[object].is_cleared;
  push_bytes(L, key);
  lua_pushboolean(L, is_written);
  if (id == 0) return 2;
  push_note(L, OP_NOTES, id);
  return 3;
}

/* writes(place) -> is_cleared, the set of written keys | nil, their values */
static int l_writes(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  struct draft *draft = &self->draft;
  uint8_t object = check_place(L, self);
  lua_pushboolean(L, draft->objects[object].is_cleared);
  if (holt__draft_writes(draft, object)->count == 0) return 1;
  lua_newtable(L);
  lua_newtable(L);
  for (size_t i = 0; i < draft->op_count; i++) {
    if (draft->ops[i].object != object) continue;
    size_t id = draft->ops[i].id;
    struct holt_buf key = holt__draft_bytes(draft, draft->ops[i].key);
    const struct holt_item *last = holt_tree_get(&draft->objects[object].written, key);
    if (last == NULL || last->revision != id) continue;
    push_bytes(L, key);
    lua_pushvalue(L, -1);
    push_note(L, OP_NOTES, id);
    lua_rawset(L, -4);
    lua_pushboolean(L, 1);
    lua_rawset(L, -4);
  }
  return 3;
}

/* set(place, box, key, value, ttl_ms | nil) */
static int l_set(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  const struct lua_object *codecs = holt__check_object(L, 3);
  lua_settop(L, 6);
  struct draft_span key = holt__draft_keep(&self->draft, encode(L, self, codecs, 4, true));
  struct draft_span value = holt__draft_keep(&self->draft, encode(L, self, codecs, 5, false));
  struct draft_op *op = add_op(L, self, object, HOLT_OP_SET);
  op->key = key;
  op->value = value;
  set_note(L, OP_NOTES, op->id, 5);
  if (!lua_toboolean(L, 6)) return 0;
  op = add_op(L, self, object, HOLT_OP_TOUCH);
  op->key = key;
  op->numbers[0] = (uint64_t)lua_tointeger(L, 6);
  return 0;
}

/* remove(place, key) */
static int l_remove(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  struct draft_span key = holt__draft_keep(&self->draft, check_key(L, 3));
  add_op(L, self, object, HOLT_OP_REMOVE)->key = key;
  return 0;
}

/* --- Operations without a key -------------------------------------------------------------------------- */

/* operate(place, op, on_result | nil, value | nil, number, …, text, …) -> id */
static int l_operate(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  struct draft_op *op = add_op(L, self, object, lua_tointeger(L, 3));
  op->value = holt__draft_keep(&self->draft, to_bytes(L, 5));
  take_args(L, &self->draft, op, 6, lua_gettop(L));
  if (lua_isfunction(L, 4)) {
    set_note(L, OP_NOTES, op->id, 4);
    self->has_receipts = true;
  }
  lua_pushinteger(L, (lua_Integer)op->id);
  return 1;
}

/* amend(id, number) */
static int l_amend(lua_State *L) {
  struct draft *draft = &check_draft(L)->draft;
  lua_Integer id = luaL_checkinteger(L, 2), number = luaL_checkinteger(L, 3);
  luaL_argcheck(L, id > 0 && (size_t)id <= draft->op_count, 2, "no such operation");
  draft->ops[id - 1].numbers[0] = (uint64_t)number;
  return 0;
}

/* put(place, box, item, op, number, …, text, …) -> receipt */
static int l_put(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  uint8_t object = check_place(L, self);
  const struct lua_object *codecs = holt__check_object(L, 3);
  lua_Integer type = luaL_checkinteger(L, 5);
  int top = lua_gettop(L);
  struct draft_span value = holt__draft_keep(&self->draft, encode(L, self, codecs, 4, false));
  struct draft_op *op = add_op(L, self, object, type);
  op->value = value;
  take_args(L, &self->draft, op, 6, top);
  size_t id = op->id;
  lua_createtable(L, 0, 3);
  set_note(L, OP_NOTES, id, lua_gettop(L));
  self->has_receipts = true;
  return 1;
}

/* --- The commit ---------------------------------------------------------------------------------------- */

/* effect() -> "writes" | "checks" | nothing */
static int l_effect(lua_State *L) {
  const struct lua_draft *self = check_draft(L);
  if (self->draft.op_count == 0 && !self->has_lease) return 0;
  lua_pushstring(L, self->draft.op_count > 0 ? "writes" : "checks");
  return 1;
}

/* version() -> the first cluster version that supports the command */
static int l_version(lua_State *L) {
  lua_pushinteger(L, check_draft(L)->draft.version);
  return 1;
}

/* 0, or with a sentence why the cluster cannot take the command. */
static int check_cluster(struct lua_node *node, const struct draft *draft, struct holt_err *err) {
  for (size_t i = 0; i < draft->object_count; i++)
    if (holt__object_room(node, draft->objects[i].handle, err) != 0) return err->code;
  struct holt_cluster *cluster = draft->version > 1 ? holt__open_cluster(node, NULL) : NULL;
  if (cluster == NULL || holt_cluster_knows(cluster, draft->version, err) == 0) return 0;
  const struct lua_object *first = draft->objects[0].handle;
  holt_err_prefix(err, "%s '%s'", holt_kind_name(first->kind), first->name);
  return err->code;
}

/* submit(node, timeout) -> true, revision, answer | false, the number of a condition | nil, err */
static int l_submit(lua_State *L) {
  struct lua_draft *self = check_draft(L);
  struct draft *draft = &self->draft;
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  luaL_argcheck(L, draft->object_count > 0, 1, "it has no object");
  holt_wait_check(L);
  struct lua_object *only = NULL; /* Messages name the object if there is just one. */
  if (draft->object_count == 1) {
    push_note(L, HANDLES, 1);
    lua_rawgeti(L, -1, 1);
    only = holt__check_object(L, -1);
  } else {
    lua_pushvalue(L, 2);
  }
  struct lua_node *node = only != NULL ? only->node : holt__node_of(L, 2);
  lua_insert(L, 1); /* call.h wants the box or the node there. */
  struct holt_err err;
  if (check_cluster(node, draft, &err) != 0) return holt__call_refuse(L, node, &err);
  node->command.len = 0;
  if (holt__draft_write(draft, &node->command, &err) != 0) return holt_lua_fail(L, &err);
  return holt__call_submit(L, node, only, timeout_ms, self->has_receipts ? SHAPE_ANSWER : SHAPE_COMMIT,
                           false);
}

/* Lua's own conversion calls snprintf, which costs as much as the rest of a receipt. */
static void push_decimal(lua_State *L, uint64_t number) {
  char digits[20];
  size_t at = sizeof digits;
  do {
    digits[--at] = (char)('0' + number % 10);
    number /= 10;
  } while (number > 0);
  lua_pushlstring(L, digits + at, sizeof digits - at);
}

/* Fill the table on top. The result of a put is the job's number, and then its id if the queue has given one.
 */
static void fill_receipt(lua_State *L, struct holt_buf id, const struct holt_result *result) {
  struct holt_reader in = holt_reader(result->value);
  uint64_t number = holt_read_u64(&in);
  if (id.len == 0) id = holt_read_bytes(&in, holt_reader_left(&in));
  if (id.len > 0)
    push_bytes(L, id);
  else
    push_decimal(L, number);
  lua_setfield(L, -2, "id");
  lua_pushinteger(L, (lua_Integer)number);
  lua_setfield(L, -2, "number");
  lua_pushboolean(L, !result->is_done);
  lua_setfield(L, -2, "is_duplicate");
}

/* settle(answer) */
static int l_settle(lua_State *L) {
  enum { ID_TEXT = 1 }; /* of each kind of put */
  const struct draft *draft = &check_draft(L)->draft;
  struct holt_answer answer;
  struct holt_result result;
  luaL_argcheck(L, holt_answer_read(&answer, to_bytes(L, 2)) == 0, 2, "not an answer");
  lua_settop(L, 2);
  lua_getiuservalue(L, 1, OP_NOTES);
  for (size_t i = 0; i < draft->op_count && holt_answer_next(&answer, &result) == 0; i++) {
    const struct draft_op *op = &draft->ops[i];
    if (op->shape->op == HOLT_OP_SET) continue; /* Its note is the script's value. */
    int type = lua_rawgeti(L, 3, (lua_Integer)op->id);
    if (type == LUA_TTABLE) {
      fill_receipt(L, holt__draft_bytes(draft, op->texts[ID_TEXT]), &result);
    } else if (type == LUA_TFUNCTION) {
      lua_pushboolean(L, result.is_done);
      lua_call(L, 1, 0);
    }
    lua_settop(L, 3);
  }
  return 0;
}

void holt__binding_txn(lua_State *L) {
  static const luaL_Reg methods[] = {{"reset", l_reset},
                                     {"enter", l_enter},
                                     {"require", l_require},
                                     {"read", l_read},
                                     {"lease", l_lease},
                                     {"fence", l_fence},
                                     {"condition", l_condition},
                                     {"find", l_find},
                                     {"writes", l_writes},
                                     {"set", l_set},
                                     {"remove", l_remove},
                                     {"operate", l_operate},
                                     {"amend", l_amend},
                                     {"put", l_put},
                                     {"effect", l_effect},
                                     {"version", l_version},
                                     {"submit", l_submit},
                                     {"settle", l_settle},
                                     {NULL, NULL}};
  int box_metatable = lua_gettop(L);
  lua_pushvalue(L, box_metatable);
  luaL_newmetatable(L, "holt.draft");
  int draft_metatable = lua_gettop(L);
  holt_lua_set_finalizer(L, l_gc);
  luaL_newlibtable(L, methods);
  lua_pushvalue(L, box_metatable);
  lua_pushvalue(L, draft_metatable);
  luaL_setfuncs(L, methods, 2);
  lua_setfield(L, draft_metatable, "__index");
  lua_pushcclosure(L, l_draft_new, 2);
  lua_setfield(L, box_metatable - 1, "draft_new");
}
