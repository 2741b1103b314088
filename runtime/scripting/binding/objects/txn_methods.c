/* txn_methods.c - the entry points of t:get, t:set, t:expect, t:discard, t:put, t:ack and t:progress.
 *
 * A call that has only the usual options, and whose handle needs no check in Lua, goes
 * straight to the draft. Any other call is passed on to the method in lua/holt/objects/txn/, which checks it,
 * may wait for the member of a client, and then uses the same functions of the draft. So messages about
 * misuse exist only there. */
#include <math.h>

#include "objects/jobs/format/forms.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/txn.h"

enum { BOX_METATABLE = 1, LUA_METHOD, JOB_CLASS, REMEMBER_MS }; /* upvalues */

struct method_call {
  int count; /* Number of arguments. `t` has moved behind them, and its draft has taken its index. */
  struct lua_draft *self; /* NULL: `t` has not moved. */
  struct lua_object *handle;
  uint8_t object;
};

static int pass_on(lua_State *L, const struct method_call *call) {
  if (call->self != NULL) lua_copy(L, call->count + 1, 1);
  lua_settop(L, call->count);
  lua_pushvalue(L, lua_upvalueindex(LUA_METHOD));
  lua_insert(L, 1);
  lua_callk(L, call->count, LUA_MULTRET, 0, holt__all_results);
  return lua_gettop(L);
}

/* Whether the body of `t` runs, and the call has so many arguments, not counting a last nil. */
static bool begin(lua_State *L, struct method_call *call, int wanted) {
  *call = (struct method_call){.count = lua_gettop(L)};
  if (call->count == wanted + 1 && lua_isnil(L, -1)) lua_settop(L, --call->count);
  if (call->count != wanted || !lua_istable(L, 1)) return false;
  lua_pushvalue(L, 1);
  lua_getfield(L, 1, "draft");
  call->self = holt__txn_test(L, -1);
  if (call->self == NULL) return false;
  lua_copy(L, -1, 1);
  return true;
}

/* Whether the handle at `index` is the one by which the draft knows an object of this kind. */
static bool enter(lua_State *L, struct method_call *call, int index, enum holt_kind kind) {
  int object = holt__txn_enter(L, call->self, index, 1u << kind, false, &call->handle);
  call->object = (uint8_t)object;
  return object >= 0 && call->self->draft.objects[object].handle == call->handle;
}

/* The same for the map at 2, with a valid key at 3. Lua checks a key that is a table. */
static bool enter_key(lua_State *L, struct method_call *call) {
  int type = lua_type(L, 3);
  if (type == LUA_TNIL || type == LUA_TTABLE || (type == LUA_TNUMBER && isnan(lua_tonumber(L, 3))))
    return false;
  return enter(L, call, 2, HOLT_KIND_MAP);
}

/* t:get(map, key) -> value */
static int l_get(lua_State *L) {
  struct method_call call;
  if (!begin(L, &call, 3) || call.self->is_remote || !enter_key(L, &call)) return pass_on(L, &call);
  struct draft *draft = &call.self->draft;
  struct holt_buf key = holt__txn_encode(L, call.self, call.handle, 3, true);
  const struct holt_item *written = holt_tree_get(holt__draft_writes(draft, call.object), key);
  if (written != NULL) {
    holt__txn_push_note(L, OP_NOTES, (size_t)written->revision);
    return 1;
  }
  struct holt_object *there;
  struct holt_err err;
  if (draft->objects[call.object].is_cleared || holt__object_find(call.handle, &there, &err) != 0)
    return pass_on(L, &call);
  const struct holt_item *item = there != NULL ? holt_tree_get(&there->tree, key) : NULL;
  holt__draft_read(draft, call.object, key, item != NULL ? item->revision : 0);
  if (item == NULL) {
    lua_pushnil(L);
  } else if (holt__value_push(L, call.handle, holt_item_value(item), &err) != 0) {
    holt_lua_push_err(L, &err);
    return lua_error(L);
  }
  return 1;
}

/* Whether the option on top, with its name below it, has this name and is a number of seconds. */
static bool is_duration(lua_State *L, const char *wanted) {
  if (lua_type(L, -1) != LUA_TNUMBER || lua_type(L, -2) != LUA_TSTRING) return false;
  size_t len;
  const char *name = lua_tolstring(L, -2, &len);
  return len == strlen(wanted) && strcmp(name, wanted) == 0 && lua_tonumber(L, -1) >= 0;
}

/* The option `ttl` at 5, if it is the only option and a whole number of seconds. Otherwise 0. */
static uint64_t plain_ttl_ms(lua_State *L) {
  if (lua_getmetatable(L, 5)) return 0;
  lua_pushnil(L);
  if (!lua_next(L, 5) || !is_duration(L, "ttl")) return 0;
  lua_Integer seconds = lua_tointeger(L, -1);
  lua_pop(L, 1);
  if (lua_next(L, 5) || seconds > INT32_MAX) return 0;
  return (uint64_t)seconds * 1000;
}

/* t:set(map, key, value, { ttl }) */
static int set_with_ttl(lua_State *L) {
  struct method_call call;
  if (!begin(L, &call, 5) || lua_isnil(L, 4)) return pass_on(L, &call);
  uint64_t ttl_ms = plain_ttl_ms(L);
  if (ttl_ms == 0 || !enter_key(L, &call)) return pass_on(L, &call);
  struct draft_span key = holt__txn_set(L, call.self, call.object, call.handle, 3);
  struct draft_op *touch = holt__draft_operate(&call.self->draft, call.object, HOLT_OP_TOUCH);
  touch->key = key;
  touch->numbers[0] = ttl_ms;
  return 0;
}

/* t:set(map, key, value) */
static int l_set(lua_State *L) {
  struct method_call call;
  if (lua_istable(L, 5)) return set_with_ttl(L);
  if (!begin(L, &call, 4) || lua_isnil(L, 4) || !lua_istable(L, 2)) return pass_on(L, &call);
  lua_pushliteral(L, "ttl");
  lua_rawget(L, 2);
  if (lua_toboolean(L, -1) || !enter_key(L, &call)) return pass_on(L, &call);
  holt__txn_set(L, call.self, call.object, call.handle, 3);
  return 0;
}

/* t:expect(map, key, revision | false) */
static int l_expect(lua_State *L) {
  struct method_call call;
  if (!begin(L, &call, 4)) return pass_on(L, &call);
  bool is_absent = lua_isboolean(L, 4) && !lua_toboolean(L, 4);
  bool is_revision = lua_isinteger(L, 4) && lua_tointeger(L, 4) >= 0;
  if (!(is_absent || is_revision) || !enter_key(L, &call)) return pass_on(L, &call);
  struct holt_buf key = holt__txn_encode(L, call.self, call.handle, 3, true);
  uint8_t type = is_absent ? HOLT_IF_ABSENT : HOLT_IF_REVISION;
  holt__draft_require(&call.self->draft, call.object, type, key, (uint64_t)lua_tointeger(L, 4));
  holt__txn_note_condition(L, call.self, 3);
  return 0;
}

/* t:discard(map, key) */
static int l_discard(lua_State *L) {
  struct method_call call;
  if (!begin(L, &call, 3) || !enter_key(L, &call)) return pass_on(L, &call);
  holt__txn_remove(L, call.self, call.object, holt__txn_encode(L, call.self, call.handle, 3, true));
  return 0;
}

/* Take the option on top, with its name below it, as a text of the put. False: it is none, or not valid. */
static bool take_text(lua_State *L, struct holt_job_put *put) {
  if (lua_type(L, -2) != LUA_TSTRING || lua_type(L, -1) != LUA_TSTRING) return false;
  size_t name_len, len;
  const char *name = lua_tolstring(L, -2, &name_len), *text = lua_tolstring(L, -1, &len);
  if (len == 0 || strlen(text) != len || strlen(name) != name_len) return false;
  struct holt_buf *field = NULL;
  if (strcmp(name, "key") == 0) field = &put->key;
  if (strcmp(name, "id") == 0) field = &put->id;
  if (strcmp(name, "tenant") == 0) field = &put->tenant;
  if (field == NULL) return false;
  *field = holt_buf(text, len);
  return len <= (field == &put->tenant ? HOLT_JOB_TENANT_MAX : HOLT_JOB_TEXT_MAX);
}

/* t:put(queue, item, { key, id, tenant, remember }) -> receipt */
static int put_with_texts(lua_State *L) {
  struct method_call call;
  struct holt_job_put put = {0};
  if (!begin(L, &call, 4) || lua_isnil(L, 3) || lua_getmetatable(L, 4)) return pass_on(L, &call);
  for (lua_pushnil(L); lua_next(L, 4); lua_pop(L, 1))
    if (!take_text(L, &put) && !is_duration(L, "remember")) return pass_on(L, &call);
  if (!enter(L, &call, 2, HOLT_KIND_QUEUE)) return pass_on(L, &call);
  lua_pushvalue(L, lua_upvalueindex(REMEMBER_MS));
  lua_pushvalue(L, 2);
  lua_getfield(L, 4, "remember");
  if (put.id.len == 0 && lua_tonumber(L, -1) > 0) return pass_on(L, &call); /* Lua refuses this. */
  lua_call(L, 2, 1);
  put.has_remember = lua_toboolean(L, -1);
  put.remember_ms = (uint64_t)lua_tointeger(L, -1);
  struct holt_op_args args;
  uint8_t type = holt_job_put_write(&put, &args);
  struct draft_span texts[HOLT_OP_TEXTS_MAX]; /* They are copied first: a codec may change the options. */
  for (int i = 0; i < HOLT_OP_TEXTS_MAX; i++) texts[i] = holt__draft_keep(&call.self->draft, args.texts[i]);
  struct draft_op *op = holt__txn_put(L, call.self, call.object, call.handle, 3, type);
  memcpy(op->numbers, args.numbers, sizeof op->numbers);
  memcpy(op->texts, texts, sizeof op->texts);
  return 1;
}

/* t:put(queue, item) -> receipt */
static int l_put(lua_State *L) {
  struct method_call call;
  if (lua_istable(L, 4)) return put_with_texts(L);
  if (!begin(L, &call, 3) || lua_isnil(L, 3) || !enter(L, &call, 2, HOLT_KIND_QUEUE))
    return pass_on(L, &call);
  holt__txn_put(L, call.self, call.object, call.handle, 3, HOLT_OP_PUT);
  return 1;
}

static uint64_t job_number(lua_State *L, const char *field) {
  lua_getfield(L, 2, field);
  return (uint64_t)lua_tointeger(L, -1);
}

/* Whether the value at 2 is a job, and not one of a cluster that was restored or replaced since. */
static bool is_plain_job(lua_State *L) {
  if (!lua_getmetatable(L, 2) || !lua_rawequal(L, -1, lua_upvalueindex(JOB_CLASS))) return false;
  lua_pushliteral(L, "is_void");
  bool is_void = lua_rawget(L, 2) != LUA_TNIL;
  lua_pop(L, 1);
  return !is_void;
}

/* Append the job at 2 to the list `ended` of the `t` at this index. */
static void note_end(lua_State *L, int t) {
  if (lua_getfield(L, t, "ended") != LUA_TTABLE) {
    lua_createtable(L, 1, 0);
    lua_pushvalue(L, -1);
    lua_setfield(L, t, "ended");
  }
  lua_pushvalue(L, 2);
  lua_rawseti(L, -2, (lua_Integer)lua_rawlen(L, -2) + 1);
}

/* t:ack(job) */
static int l_ack(lua_State *L) {
  struct method_call call;
  if (!begin(L, &call, 2)) return pass_on(L, &call);
  if (!is_plain_job(L)) return pass_on(L, &call);
  uint64_t number = job_number(L, "number"), fence = job_number(L, "fence");
  lua_getfield(L, 2, "queue");
  if (!enter(L, &call, lua_gettop(L), HOLT_KIND_QUEUE)) return pass_on(L, &call);
  holt__txn_lease(L, call.self, call.object, 2, number, fence);
  struct draft_op *op = holt__draft_operate(&call.self->draft, call.object, HOLT_OP_ACK);
  op->numbers[0] = number;
  op->numbers[1] = fence;
  note_end(L, call.count + 1);
  return 0;
}

/* t:progress(job): a job that has not failed needs only the condition of its lease. */
static int l_progress(lua_State *L) {
  struct method_call call;
  if (!begin(L, &call, 2)) return pass_on(L, &call);
  if (!is_plain_job(L)) return pass_on(L, &call);
  if (job_number(L, "attempts") != 1 || lua_getfield(L, 2, "error") != LUA_TNIL) return pass_on(L, &call);
  lua_pop(L, 2);
  uint64_t number = job_number(L, "number"), fence = job_number(L, "fence");
  lua_getfield(L, 2, "queue");
  if (!enter(L, &call, lua_gettop(L), HOLT_KIND_QUEUE)) return pass_on(L, &call);
  holt__txn_lease(L, call.self, call.object, 2, number, fence);
  return 0;
}

/* txn_method(name, the method in Lua[, the class of jobs, remember_ms]) -> its entry point */
int holt__l_txn_method(lua_State *L) {
  static const char *const names[] = {"get", "set", "expect", "discard", "put", "ack", "progress", NULL};
  static const lua_CFunction methods[] = {l_get, l_set, l_expect, l_discard, l_put, l_ack, l_progress};
  int method = luaL_checkoption(L, 1, NULL, names);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  bool is_for_jobs = methods[method] == l_put || methods[method] == l_ack || methods[method] == l_progress;
  if (is_for_jobs) {
    luaL_checktype(L, 3, LUA_TTABLE);
    luaL_checktype(L, 4, LUA_TFUNCTION);
  }
  lua_settop(L, 4);
  lua_copy(L, lua_upvalueindex(BOX_METATABLE), 1);
  lua_pushcclosure(L, methods[method], 4);
  return 1;
}
