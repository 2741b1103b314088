/* record.c - the counters of handlers for Lua. Upvalue 1 of each function is their metatable. */
#include "scripting/script/record.h"

#include <string.h>

#include "scripting/binding/binding.h"
#include "scripting/script/hooks.h"

#define COUNTERS_TYPE "holt.counters"

struct holt_record *holt__opt_record(lua_State *L, int index) {
  if (lua_isnoneornil(L, index)) return NULL;
  return *(struct holt_record **)luaL_checkudata(L, index, COUNTERS_TYPE);
}

static struct holt_record **check_box(lua_State *L) {
  struct holt_record **box = lua_touserdata(L, 1);
  if (box == NULL || !lua_getmetatable(L, 1) || !lua_rawequal(L, -1, lua_upvalueindex(1)))
    luaL_typeerror(L, 1, COUNTERS_TYPE);
  lua_pop(L, 1);
  return box;
}

/* record_new(id) -> counters */
static int l_new(lua_State *L) {
  lua_Integer id = luaL_checkinteger(L, 1);
  struct holt_record **box = lua_newuserdatauv(L, sizeof(void *), 0);
  *box = NULL;
  luaL_setmetatable(L, COUNTERS_TYPE);
  *box = holt_record_new(id);
  return 1;
}

static int l_gc(lua_State *L) {
  holt_record_assign(check_box(L), NULL);
  return 0;
}

/* record_enter(counters | nil) -> a value whose closing ends the call */
static int l_enter(lua_State *L) {
  if (!lua_toboolean(L, 1) || !holt_record_enter(holt_script_of(L), *check_box(L))) return 0;
  lua_settop(L, 1);
  return 1;
}

/* record_leave(counters, task | nil) */
static int l_leave(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  const void *task = lua_islightuserdata(L, 2) ? lua_touserdata(L, 2) : NULL;
  if (task == NULL || task == holt_task_current(script))
    holt_record_leave(script, *check_box(L));
  else
    holt_record_leave_parked(script, *check_box(L), task);
  holt_hooks_end_call(script, L);
  return 0;
}

enum { COUNTERS = 1, CATCH, FIRST_RESULT }; /* the stack of record_try after its call */

/* Lua calls no message handler for a lack of memory. */
static void wrap_uncaught(lua_State *L) {
  lua_createtable(L, 0, 2);
  lua_insert(L, FIRST_RESULT);
  lua_setfield(L, FIRST_RESULT, "value");
  lua_pushliteral(L, "");
  lua_setfield(L, FIRST_RESULT, "traceback");
}

static int finish_try(lua_State *L, int status, lua_KContext entered) {
  struct holt_script *script = holt_script_of(L);
  if (entered != 0) holt_record_leave(script, (struct holt_record *)entered);
  holt_hooks_end_call(script, L);
  luaL_checkstack(L, 2, NULL);
  bool ok = status == LUA_OK || status == LUA_YIELD;
  if (!ok && !lua_istable(L, FIRST_RESULT)) wrap_uncaught(L);
  holt_record_end_try(script, L, ok);
  if (!ok) {
    lua_pushliteral(L, "raised");
  } else if (lua_isnil(L, FIRST_RESULT) && !lua_isnoneornil(L, FIRST_RESULT + 1)) {
    lua_settop(L, FIRST_RESULT + 1);
    lua_remove(L, FIRST_RESULT);
    lua_pushliteral(L, "failed");
  } else {
    lua_pushliteral(L, "returned");
  }
  lua_replace(L, CATCH);
  return lua_gettop(L) - COUNTERS;
}

/* record_try(counters | nil, message handler, f, …) -> holt.Outcome, …: see holt.script.invoke */
static int l_try(lua_State *L) {
  struct holt_record *record = lua_toboolean(L, COUNTERS) ? *check_box(L) : NULL;
  int count = lua_gettop(L) - 3;
  luaL_argcheck(L, count >= 0 && lua_isfunction(L, CATCH), CATCH, "internal error: expected two functions");
  struct holt_script *script = holt_script_of(L);
  lua_KContext entered = holt_record_enter(script, record) ? (lua_KContext)record : 0;
  holt_record_begin_try(script);
  return finish_try(L, lua_pcallk(L, count, LUA_MULTRET, CATCH, entered, finish_try), entered);
}

/* observe_end(task, observer) -> is_call: see holt_record_observe_end */
static int l_observe_end(lua_State *L) {
  luaL_checktype(L, 1, LUA_TLIGHTUSERDATA);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  lua_settop(L, 2);
  lua_pushboolean(L, holt_record_observe_end(L, lua_touserdata(L, 1)));
  return 1;
}

/* record_read(counters) -> calls, running, seconds, bytes, oldest, backlog, is_held */
static int l_read(lua_State *L) {
  struct holt_record *record = *check_box(L);
  if (record == NULL) return luaL_argerror(L, 1, "the handler's statistics have been garbage-collected");
  lua_pushinteger(L, (lua_Integer)record->calls);
  lua_pushinteger(L, record->running);
  lua_pushnumber(L, (lua_Number)record->busy_ns / 1e9);
  lua_pushinteger(L, (lua_Integer)record->bytes);
  lua_pushnumber(L, (lua_Number)holt_record_oldest_ms(holt_script_of(L), record) / 1000.0);
  lua_pushinteger(L, (lua_Integer)record->backlog);
  record->backlog = 0;
  lua_pushboolean(L, record->refs > 1);
  return 7;
}

/* record_ids() -> the id of the running task's record, and that of the error which is being reported */
static int l_ids(lua_State *L) {
  const struct holt_script *script = holt_script_of(L);
  lua_pushinteger(L, holt_record_of_task(holt_task_current(script)));
  lua_pushinteger(L, holt_record_of_error(script));
  return 2;
}

/* place_of(f) -> "file:line" */
static int l_place_of(lua_State *L) {
  lua_Debug debug;
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  lua_getinfo(L, ">S", &debug);
  lua_pushfstring(L, "%s:%d", debug.short_src, debug.linedefined);
  return 1;
}

/* has_source(f, prefix) */
static int l_has_source(lua_State *L) {
  lua_Debug debug;
  size_t len;
  luaL_checktype(L, 1, LUA_TFUNCTION);
  const char *prefix = luaL_checklstring(L, 2, &len);
  lua_pushvalue(L, 1);
  lua_getinfo(L, ">S", &debug);
  lua_pushboolean(L, debug.srclen >= len && memcmp(debug.source, prefix, len) == 0);
  return 1;
}

void holt_binding_records(lua_State *L) {
  static const luaL_Reg methods[] = {{"__gc", l_gc}, {"__close", l_leave}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"record_new", l_new},          {"record_enter", l_enter},
                                       {"record_leave", l_leave},      {"record_try", l_try},
                                       {"record_read", l_read},        {"record_ids", l_ids},
                                       {"place_of", l_place_of},       {"has_source", l_has_source},
                                       {"observe_end", l_observe_end}, {NULL, NULL}};
  luaL_newmetatable(L, COUNTERS_TYPE);
  lua_pushvalue(L, -1);
  luaL_setfuncs(L, methods, 1);
  luaL_setfuncs(L, functions, 1);
}
