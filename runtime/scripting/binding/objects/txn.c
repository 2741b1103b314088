/* txn.c - the methods of a draft that add objects, conditions and operations. lua/holt/types/core_txn.lua
 * describes them. */
#include "scripting/binding/objects/txn.h"

#include <string.h>

#include "base/cold.h"
#include "consensus/cluster/quota.h"
#include "objects/collections/range_read.h"
#include "objects/jobs/format/forms.h"
#include "objects/jobs/produce.h"
#include "scripting/binding/base/types.h"

enum { UNCHECKED_BYTES = 1 << 20 }; /* A smaller draft may be built whole before it is refused. */

/* --- Arguments and notes ------------------------------------------------------------------------------- */

struct lua_draft *holt__txn_test(lua_State *L, int index) {
  struct lua_draft *self = lua_touserdata(L, index);
  if (self == NULL || lua_rawlen(L, index) != sizeof *self) return NULL;
  return self->mark == &holt__txn_mark ? self : NULL;
}

struct lua_draft *holt__txn_check(lua_State *L) {
  struct lua_draft *self = holt__txn_test(L, 1);
  if (self != NULL) return self;
  luaL_typeerror(L, 1, "draft");
  __builtin_unreachable();
}

/* The object whose place is argument 2. */
static uint8_t check_place(lua_State *L, const struct lua_draft *self) {
  lua_Integer place = lua_tointeger(L, 2);
  luaL_argcheck(L, place > 0 && (size_t)place <= self->draft.object_count, 2,
                "internal error: invalid object index");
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

/* `index` is positive. */
static void set_note(lua_State *L, enum notes notes, size_t id, int index) {
  lua_getiuservalue(L, 1, (int)notes);
  lua_pushvalue(L, index);
  lua_rawseti(L, -2, (lua_Integer)id);
  lua_pop(L, 1);
}

void holt__txn_push_note(lua_State *L, enum notes notes, size_t id) {
  lua_getiuservalue(L, 1, (int)notes);
  lua_rawgeti(L, -1, (lua_Integer)id);
  lua_replace(L, -2);
}

struct holt_buf holt__txn_encode(lua_State *L, const struct lua_draft *self, const struct lua_object *codecs,
                                 int index, bool is_key) {
  struct holt_buf bytes = {0};
  struct holt_err err;
  unsigned reset_count = self->reset_count;
  if ((is_key ? holt__key_bytes : holt__value_bytes)(L, codecs, index, &codecs->node->scratch.parts[0],
                                                     &bytes, &err) != 0) {
    holt_lua_push_err(L, &err);
    lua_error(L);
  }
  luaL_argcheck(L, self->reset_count == reset_count, 1, "a codec reset the transaction while encoding");
  return bytes;
}

/* End the body with an error if its command cannot fit any more. Each operation takes two bytes at least. */
static HOLT_COLD void check_size(lua_State *L, struct lua_draft *self) {
  const struct draft *draft = &self->draft;
  const struct holt_cluster *cluster = holt__open_cluster(draft->objects[0].handle->node, NULL);
  uint64_t bytes = draft->bytes.len - draft->context_bytes + 2 * (uint64_t)draft->op_count;
  if (!self->is_in_body || cluster == NULL || !holt_cluster_is_too_large(cluster, bytes)) return;
  self->is_too_large = true;
  holt_lua_fail_code(L, HOLT_ETOOLARGE);
  lua_error(L);
}

static struct draft_op *add_op(lua_State *L, struct lua_draft *self, uint8_t object, lua_Integer op) {
  if (self->draft.bytes.len + self->draft.op_count > UNCHECKED_BYTES) check_size(L, self);
  struct draft_op *added =
      op > 0 && op < HOLT_OPS ? holt__draft_operate(&self->draft, object, (uint8_t)op) : NULL;
  if (added != NULL) return added;
  luaL_error(L, "this kind of object does not support the operation");
  __builtin_unreachable();
}

/* Take numbers and texts from the stack, from `at` up to `top`. Missing ones are 0 and empty. */
static void take_args(lua_State *L, struct draft *draft, struct draft_op *op, int at, int top) {
  for (int i = 0; i < op->shape->numbers && at <= top; i++) op->numbers[i] = (uint64_t)lua_tointeger(L, at++);
  for (int i = 0; i < op->shape->texts && at <= top; i++)
    op->texts[i] = holt__draft_keep(draft, to_bytes(L, at++));
}

/* --- Objects ------------------------------------------------------------------------------------------- */

/* Whether the handle is known to be of the draft's node, ready, and in agreement with its object. */
static bool is_usable(lua_State *L, const struct lua_draft *self, int index, struct lua_object *handle) {
  struct holt_object *there;
  struct holt_err err;
  if (handle->node != self->node) return false;
  if (handle->kind == HOLT_KIND_QUEUE) {
    lua_getfield(L, index, "is_beginning");
    if (lua_toboolean(L, -1)) return false;
  }
  if (handle->is_confirmed) return !handle->is_closed && holt__open_cluster(handle->node, NULL) != NULL;
  return holt__object_find(handle, &there, &err) == 0;
}

int holt__txn_enter(lua_State *L, struct lua_draft *self, int index, unsigned kinds, bool is_checked,
                    struct lua_object **out) {
  struct draft *draft = &self->draft;
  if (!lua_istable(L, index) || lua_rawgeti(L, index, 1) != LUA_TUSERDATA) return -1;
  struct lua_object **box = lua_touserdata(L, -1);
  if (!lua_getmetatable(L, -1) || !lua_rawequal(L, -1, lua_upvalueindex(1))) return -1;
  struct lua_object *handle = *out = *box;
  if (handle == NULL || (kinds >> handle->kind & 1) == 0) return -1;
  int object = holt__draft_find(draft, handle);
  if (object >= 0) return object;
  if (!is_checked && !is_usable(L, self, index, handle)) return -1;
  if (draft->object_count == HOLT_COMMAND_OBJECTS_MAX) return -1;
  set_note(L, HANDLES, draft->object_count + 1, index);
  return holt__draft_add(draft, handle);
}

/* enter(handle, kinds, is_checked) -> place, the first handle of that object | nothing */
static int l_enter(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  const struct draft *draft = &self->draft;
  struct lua_object *handle = NULL;
  int object = holt__txn_enter(L, self, 2, (unsigned)lua_tointeger(L, 3), lua_toboolean(L, 4), &handle);
  if (object < 0) return 0;
  lua_pushinteger(L, object + 1);
  if (draft->objects[object].handle == handle)
    lua_pushvalue(L, 2);
  else
    holt__txn_push_note(L, HANDLES, (size_t)object + 1);
  return 2;
}

/* --- Conditions ---------------------------------------------------------------------------------------- */

/* depend_on(place, type, key or value, revision, note) */
static int l_depend_on(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  lua_Integer type = luaL_checkinteger(L, 3);
  luaL_argcheck(L, type > 0 && type < HOLT_CONDITIONS, 3, "internal error: unknown condition");
  struct holt_buf bytes = type == HOLT_IF_RANGE ? to_bytes(L, 4) : check_key(L, 4);
  holt__draft_require(&self->draft, object, (uint8_t)type, bytes, (uint64_t)lua_tointeger(L, 5));
  if (!lua_isnoneornil(L, 6)) holt__txn_note_condition(L, self, 6);
  return 0;
}

/* has_noted_condition() */
static int l_has_noted_condition(lua_State *L) {
  lua_pushboolean(L, holt__txn_check(L)->has_noted_condition);
  return 1;
}

/* read(place, key, revision | nil) */
static int l_read(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  holt__draft_read(&self->draft, object, check_key(L, 3), (uint64_t)lua_tointeger(L, 4));
  return 0;
}

void holt__txn_note_condition(lua_State *L, struct lua_draft *self, int note) {
  set_note(L, CONDITION_NOTES, self->draft.condition_count, note);
  self->has_noted_condition = true;
}

void holt__txn_lease(lua_State *L, struct lua_draft *self, uint8_t object, int job, uint64_t number,
                     uint64_t fence) {
  uint8_t key[8];
  holt_put_u64(key, number);
  holt__draft_require(&self->draft, object, HOLT_IF_LEASED, holt_buf(key, sizeof key), fence);
  set_note(L, CONDITION_NOTES, self->draft.condition_count, job);
  self->has_lease = true;
}

/* lease(place, job, number, fence) */
static int l_lease(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  holt__txn_lease(L, self, check_place(L, self), 3, (uint64_t)luaL_checkinteger(L, 4),
                  (uint64_t)luaL_checkinteger(L, 5));
  return 0;
}

static void add_fence(lua_State *L, struct lua_draft *self, uint8_t object, uint64_t fence) {
  add_op(L, self, object, HOLT_OP_FENCE)->numbers[0] = fence;
  holt__draft_require(&self->draft, object, HOLT_IF_FENCE, holt_buf(NULL, 0), fence);
}

/* fence(place | nil, fence) */
static int l_fence(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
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
  const struct draft *draft = &holt__txn_check(L)->draft;
  lua_Integer number = luaL_checkinteger(L, 2);
  if (number < 1 || (size_t)number > draft->condition_count) return 0;
  const struct draft_condition *condition = &draft->conditions[number - 1];
  lua_pushinteger(L, condition->type);
  holt__txn_push_note(L, HANDLES, (size_t)condition->object + 1);
  lua_pushinteger(L, (lua_Integer)condition->revision);
  holt__txn_push_note(L, CONDITION_NOTES, (size_t)number);
  return 4;
}

/* conflict(number) -> { name, key, prefix, range } */
static int l_conflict(lua_State *L) {
  const struct draft *draft = &holt__txn_check(L)->draft;
  lua_Integer number = luaL_checkinteger(L, 2);
  luaL_argcheck(L, number > 0 && (size_t)number <= draft->condition_count, 2, "internal error: no condition");
  const struct draft_condition *condition = &draft->conditions[number - 1];
  struct holt_buf bytes = holt__draft_bytes(draft, condition->bytes);
  lua_createtable(L, 0, 2);
  holt__set_text(L, "name", draft->objects[condition->object].handle->name);
  if (condition->type == HOLT_IF_RANGE) {
    holt__push_buf(L, bytes);
    lua_setfield(L, -2, "range");
    holt__push_buf(L, holt_range_read_filter(bytes).prefix);
    lua_setfield(L, -2, "prefix");
  } else if (condition->type != HOLT_IF_UNCHANGED) {
    holt__push_buf(L, bytes);
    lua_setfield(L, -2, "key");
  }
  return 1;
}

/* has_write(name, key | nil, range | nil) */
static int l_has_write(lua_State *L) {
  const struct draft *draft = &holt__txn_check(L)->draft;
  const char *name = luaL_checkstring(L, 2);
  bool has_key = !lua_isnoneornil(L, 3);
  struct holt_buf key = to_bytes(L, 3);
  struct holt_key_filter filter = holt_range_read_filter(to_bytes(L, 4));
  bool is_found = false;
  for (size_t i = 0; i < draft->op_count && !is_found; i++) {
    const struct draft_op *op = &draft->ops[i];
    if (strcmp(draft->objects[op->object].handle->name, name) != 0) continue;
    struct holt_buf written = holt__draft_bytes(draft, op->key);
    is_found = has_key ? holt_buf_is_equal(written, key) : holt_key_filter_passes(&filter, written);
  }
  lua_pushboolean(L, is_found);
  return 1;
}

/* --- Entries ------------------------------------------------------------------------------------------- */

/* find(place, box, key) -> the key as bytes, is_written, value */
static int l_find(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  lua_settop(L, 4);
  struct holt_buf key = holt__txn_encode(L, self, holt__check_object(L, 3), 4, true);
  const struct holt_item *written = holt_tree_get(holt__draft_writes(&self->draft, object), key);
  size_t id = written != NULL ? (size_t)written->revision : 0;
  bool is_written = written != NULL || self->draft.objects[object].is_cleared;
  holt__push_buf(L, key);
  lua_pushboolean(L, is_written);
  if (id == 0) return 2;
  holt__txn_push_note(L, OP_NOTES, id);
  return 3;
}

/* writes(place) -> is_cleared, the set of written keys | nil, their values */
static int l_writes(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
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
    holt__push_buf(L, key);
    lua_pushvalue(L, -1);
    holt__txn_push_note(L, OP_NOTES, id);
    lua_rawset(L, -4);
    lua_pushboolean(L, 1);
    lua_rawset(L, -4);
  }
  return 3;
}

struct draft_span holt__txn_set(lua_State *L, struct lua_draft *self, uint8_t object,
                                const struct lua_object *codecs, int at) {
  struct draft_span key = holt__draft_keep(&self->draft, holt__txn_encode(L, self, codecs, at, true));
  struct draft_span value = holt__draft_keep(&self->draft, holt__txn_encode(L, self, codecs, at + 1, false));
  struct draft_op *op = add_op(L, self, object, HOLT_OP_SET);
  op->key = key;
  op->value = value;
  set_note(L, OP_NOTES, op->id, at + 1);
  return key;
}

/* set(place, box, key, value, ttl_ms or fence | nil, is_leased) */
static int l_set(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  const struct lua_object *codecs = holt__check_object(L, 3);
  lua_settop(L, 7);
  struct draft_span key = holt__txn_set(L, self, object, codecs, 4);
  if (!lua_toboolean(L, 6)) return 0;
  struct draft_op *op = add_op(L, self, object, lua_toboolean(L, 7) ? HOLT_OP_LEASE : HOLT_OP_TOUCH);
  op->key = key;
  op->numbers[0] = (uint64_t)lua_tointeger(L, 6);
  return 0;
}

/* rewrite(place, box, key, value) */
static int l_rewrite(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  struct draft *draft = &self->draft;
  uint8_t object = check_place(L, self);
  const struct lua_object *codecs = holt__check_object(L, 3);
  struct draft_span value = holt__draft_keep(draft, holt__txn_encode(L, self, codecs, 5, false));
  struct holt_buf key = holt__txn_encode(L, self, codecs, 4, true);
  const struct holt_item *written = holt_tree_get(holt__draft_writes(draft, object), key);
  luaL_argcheck(L, written != NULL, 4, "internal error: the transaction has not set the key");
  draft->ops[written->revision - 1].value = value;
  set_note(L, OP_NOTES, (size_t)written->revision, 5);
  return 0;
}

/* keep_ttl(): the last operation, which sets an entry that exists, leaves its expiry */
static int l_keep_ttl(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  struct draft *draft = &self->draft;
  luaL_argcheck(L, draft->op_count > 0, 1, "internal error: the transaction has no operation");
  struct draft_op set = draft->ops[draft->op_count - 1];
  bool is_map = draft->objects[set.object].handle->kind == HOLT_KIND_MAP;
  luaL_argcheck(L, is_map && set.shape->op == HOLT_OP_SET, 1,
                "internal error: the last operation is not a map:set");
  draft->op_count--;
  struct draft_op *op = add_op(L, self, set.object, HOLT_OP_UPDATE_VALUE);
  op->key = set.key;
  op->value = set.value;
  return 0;
}

/* `settle` gives the result of the last operation to the function at this index. */
static void await_result(lua_State *L, struct lua_draft *self, int at) {
  set_note(L, OP_NOTES, self->draft.ops[self->draft.op_count - 1].id, at);
  self->has_receipts = true;
}

void holt__txn_remove(lua_State *L, struct lua_draft *self, uint8_t object, struct holt_buf key) {
  struct draft_span kept = holt__draft_keep(&self->draft, key);
  add_op(L, self, object, HOLT_OP_REMOVE)->key = kept;
}

/* remove(place, key, on_result | nil) */
static int l_remove(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  holt__txn_remove(L, self, object, check_key(L, 3));
  if (lua_isfunction(L, 4)) await_result(L, self, 4);
  return 0;
}

/* --- Operations without a key -------------------------------------------------------------------------- */

/* operate(place, op, on_result | nil, value | nil, number, …, text, …) -> id */
static int l_operate(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  struct draft_op *op = add_op(L, self, object, lua_tointeger(L, 3));
  op->value = holt__draft_keep(&self->draft, to_bytes(L, 5));
  take_args(L, &self->draft, op, 6, lua_gettop(L));
  if (lua_isfunction(L, 4)) await_result(L, self, 4);
  lua_pushinteger(L, (lua_Integer)op->id);
  return 1;
}

/* op_count() -> the number of operations so far */
static int l_op_count(lua_State *L) {
  lua_pushinteger(L, (lua_Integer)holt__txn_check(L)->draft.op_count);
  return 1;
}

/* amend(id, number) */
static int l_amend(lua_State *L) {
  struct draft *draft = &holt__txn_check(L)->draft;
  lua_Integer id = luaL_checkinteger(L, 2), number = luaL_checkinteger(L, 3);
  luaL_argcheck(L, id > 0 && (size_t)id <= draft->op_count, 2, "internal error: invalid operation index");
  draft->ops[id - 1].numbers[0] = (uint64_t)number;
  return 0;
}

struct draft_op *holt__txn_put(lua_State *L, struct lua_draft *self, uint8_t object,
                               const struct lua_object *codecs, int at, lua_Integer type) {
  struct draft_span value = holt__draft_keep(&self->draft, holt__txn_encode(L, self, codecs, at, false));
  lua_createtable(L, 0, 3);
  struct draft_op *op = add_op(L, self, object, type);
  op->value = value;
  set_note(L, OP_NOTES, op->id, lua_gettop(L));
  self->has_receipts = self->has_put = true;
  return op;
}

/* put(place, box, item, op, number, …, text, …) -> receipt */
static int l_put(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  const struct lua_object *codecs = holt__check_object(L, 3);
  int top = lua_gettop(L);
  take_args(L, &self->draft, holt__txn_put(L, self, object, codecs, 4, luaL_checkinteger(L, 5)), 6, top);
  return 1;
}

/* --- Trace contexts ------------------------------------------------------------------------------------ */

static bool is_put(const struct draft_op *op) {
  uint8_t type = op->shape->op;
  return holt_op_adds_job(type) || holt_op_family(type) == HOLT_OP_PUT_BACK;
}

static bool awaits_context(const struct draft_op *op) {
  return !op->is_context_set && holt_op_adds_job(op->shape->op);
}

static struct draft_span keep_context(lua_State *L, struct draft *draft, int index) {
  struct holt_buf context = to_bytes(L, index);
  draft->context_bytes += context.len;
  return holt__draft_keep(draft, context);
}

/* set_context(context | nil): for the last put */
static int l_set_context(lua_State *L) {
  struct draft *draft = &holt__txn_check(L)->draft;
  size_t count = draft->op_count;
  while (count > 0 && !is_put(&draft->ops[count - 1])) count--;
  luaL_argcheck(L, count > 0, 1, "internal error: the transaction has no queue:put");
  draft->ops[count - 1].context = keep_context(L, draft, 2);
  draft->ops[count - 1].is_context_set = true;
  return 0;
}

/* next_puts(place) -> the next place with puts that lack a context, its handle, their number | nothing */
static int l_next_puts(lua_State *L) {
  const struct draft *draft = &holt__txn_check(L)->draft;
  lua_Integer after = luaL_checkinteger(L, 2), place = LUA_MAXINTEGER, count = 0;
  for (size_t i = 0; i < draft->op_count; i++) {
    lua_Integer own = draft->ops[i].object + 1;
    if (own <= after || own > place || !holt_op_adds_job(draft->ops[i].shape->op)) continue;
    if (draft->ops[i].is_context_set) continue;
    count = own == place ? count + 1 : 1;
    place = own;
  }
  if (count == 0) return 0;
  holt__txn_push_note(L, HANDLES, (size_t)place);
  lua_pushinteger(L, place);
  lua_insert(L, -2);
  lua_pushinteger(L, count);
  return 3;
}

/* set_contexts(place, context | nil): for those puts */
static int l_set_contexts(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  uint8_t object = check_place(L, self);
  struct draft_span context = keep_context(L, &self->draft, 3);
  for (size_t i = 0; i < self->draft.op_count; i++) {
    struct draft_op *op = &self->draft.ops[i];
    if (op->object != object || !awaits_context(op)) continue;
    op->context = context;
    op->is_context_set = true;
  }
  return 0;
}

const luaL_Reg holt__txn_building[] = {{"enter", l_enter},
                                       {"depend_on", l_depend_on},
                                       {"read", l_read},
                                       {"lease", l_lease},
                                       {"fence", l_fence},
                                       {"condition", l_condition},
                                       {"conflict", l_conflict},
                                       {"has_write", l_has_write},
                                       {"find", l_find},
                                       {"writes", l_writes},
                                       {"set", l_set},
                                       {"rewrite", l_rewrite},
                                       {"keep_ttl", l_keep_ttl},
                                       {"remove", l_remove},
                                       {"operate", l_operate},
                                       {"op_count", l_op_count},
                                       {"amend", l_amend},
                                       {"put", l_put},
                                       {"set_context", l_set_context},
                                       {"next_puts", l_next_puts},
                                       {"set_contexts", l_set_contexts},
                                       {"has_noted_condition", l_has_noted_condition},
                                       {NULL, NULL}};
