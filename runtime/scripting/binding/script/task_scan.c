/* task_scan.c - the tasks in groups of equal stacks, a slice at a time.
 *
 * C only counts, by a hash of each stack. Lua describes the first tasks of a group from their coroutines. */
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/script/task.h"
#include "scripting/script/inspect.h"
#include "scripting/script/record.h"

enum { SLICE_TASKS = 2000, SAMPLES_MAX = 10, LEVELS_MAX = 64 };

static uint64_t mix(uint64_t hash, uint64_t value) {
  hash = (hash ^ value) * 0x9e3779b97f4a7c15u;
  return hash ^ (hash >> 32);
}

static uint64_t mix_text(uint64_t hash, const char *text) {
  for (; text != NULL && *text != '\0'; text++) hash = mix(hash, (unsigned char)*text);
  return hash;
}

static lua_Integer key_of(const struct holt_task *task) {
  uint64_t hash = mix_text(mix_text(0, holt_task_activity(task)), holt__task_where(task));
  hash = mix(hash, (uint64_t)holt_record_of_task(task));
  for (lua_State *co = holt_task_stack(task); co != NULL; co = holt_coroutine_inner(co)) {
    lua_Debug at;
    for (int level = 0; level < LEVELS_MAX && lua_getstack(co, level, &at); level++) {
      lua_getinfo(co, "Sl", &at);
      hash = mix(mix(hash, (uintptr_t)at.source), (uint64_t)at.currentline);
    }
  }
  return (lua_Integer)hash;
}

static void push_sample(lua_State *L, const struct holt_task *task) {
  lua_createtable(L, 0, 7);
  lua_pushlightuserdata(L, (void *)task);
  lua_setfield(L, -2, "task");
  holt__set_integer(L, "id", holt_task_serial(task));
  holt__set_number(L, "age", (lua_Number)holt_task_age_ms(task) / 1000);
  holt__set_text(L, "state", holt_task_activity(task));
  holt__set_text(L, "where", holt__task_where(task));
  holt__set_integer(L, "record", (uint64_t)holt_record_of_task(task));
  lua_newtable(L);
  int count = 0;
  for (lua_State *co = holt_task_stack(task); co != NULL; co = holt_coroutine_inner(co)) {
    if (!lua_checkstack(co, 1)) break;
    lua_pushthread(co);
    lua_xmove(co, L, 1);
    lua_rawseti(L, -2, ++count);
  }
  lua_setfield(L, -2, "coroutines");
}

/* Count the task in the table of groups at index 1. */
static void add(lua_State *L, const struct holt_task *task) {
  lua_Integer key = key_of(task);
  if (lua_rawgeti(L, 1, key) == LUA_TNIL) {
    lua_newtable(L);
    lua_pushvalue(L, -1);
    lua_rawseti(L, 1, key);
  }
  int group = lua_gettop(L);
  lua_getfield(L, group, "count");
  lua_Integer count = lua_tointeger(L, -1) + 1;
  lua_pushinteger(L, count);
  lua_setfield(L, group, "count");
  lua_Number age = (lua_Number)holt_task_age_ms(task) / 1000;
  if (lua_getfield(L, group, "youngest") == LUA_TNIL || age < lua_tonumber(L, -1)) {
    lua_pushnumber(L, age);
    lua_setfield(L, group, "youngest");
  }
  if (lua_getfield(L, group, "oldest") == LUA_TNIL || age > lua_tonumber(L, -1)) {
    lua_pushnumber(L, age);
    lua_setfield(L, group, "oldest");
  }
  if (count <= SAMPLES_MAX) {
    push_sample(L, task);
    lua_rawseti(L, group, count);
  }
  lua_settop(L, 1);
}

static int l_scan(lua_State *L) {
  uint64_t after = (uint64_t)lua_tointeger(L, 1);
  struct holt_script *script = holt_script_of(L);
  lua_settop(L, 0);
  lua_newtable(L);
  struct holt_task *task = holt_task_next(script, NULL);
  while (task != NULL && holt_task_serial(task) <= after) task = holt_task_next(script, task);
  for (int i = 0; task != NULL && i < SLICE_TASKS; i++) {
    if (task != holt_task_current(script)) add(L, task);
    after = holt_task_serial(task);
    task = holt_task_next(script, task);
  }
  if (task == NULL) return 1;
  lua_pushinteger(L, (lua_Integer)after);
  return 2;
}

/* task_scan(after) -> groups, after | nil. The collector pauses, because a finaliser could end a task. */
static int l_task_scan(lua_State *L) {
  luaL_checkinteger(L, 1);
  lua_pushcfunction(L, l_scan);
  lua_pushvalue(L, 1);
  bool was_collecting = lua_gc(L, LUA_GCISRUNNING) > 0;
  if (was_collecting) lua_gc(L, LUA_GCSTOP);
  int status = lua_pcall(L, 1, 2, 0);
  if (was_collecting) lua_gc(L, LUA_GCRESTART);
  return status == LUA_OK ? 2 : lua_error(L);
}

/* task_sample() -> the running task | nil */
static int l_task_sample(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task == NULL) return 0;
  push_sample(L, task);
  return 1;
}

/* on_held(f): see holt_inspect_on_held */
static int l_on_held(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  holt_inspect_on_held(L);
  return 0;
}

void holt_binding_task_scan(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"task_scan", l_task_scan}, {"task_sample", l_task_sample}, {"on_held", l_on_held}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
