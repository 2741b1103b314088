/* determinism.c - see determinism.h.
 *
 * Scripts keep `pairs` and `os.time` in local variables, so these functions are replaced when holt is loaded,
 * and not for each replay. Outside a replay they do exactly what Lua's own do. */
#include "scripting/binding/script/determinism.h"

#include <string.h>

#include "scripting/binding/binding.h"

_Thread_local bool holt__is_replaying;

static char hooks_key; /* The registry has the table of hooks under this address. */

static void push_hook(lua_State *L, const char *name) {
  luaL_checkstack(L, 2, name);
  int type = lua_rawgetp(L, LUA_REGISTRYINDEX, &hooks_key);
  HOLT_ASSERT(type == LUA_TTABLE);
  lua_getfield(L, -1, name);
  lua_remove(L, -2);
}

void holt__report_read(lua_State *L, const char *source) {
  push_hook(L, "read");
  lua_pushstring(L, source);
  holt__is_replaying = false; /* The hook may read a clock itself, to write to the log. */
  int status = lua_pcall(L, 1, 0, 0);
  holt__is_replaying = true;
  if (status != LUA_OK) lua_error(L);
}

/* --- The order of keys --------------------------------------------------------------------------------- */

/* Whether the function at this level of the stack is none of holt's modules, which need no sorted keys. */
static bool is_script(lua_State *L, int level) {
  lua_Debug frame;
  size_t len;
  if (!lua_getstack(L, level, &frame) || !lua_getinfo(L, "S", &frame)) return true;
  push_hook(L, "own_source");
  const char *own = lua_tolstring(L, -1, &len);
  bool is_own = strncmp(frame.source, own, len) == 0;
  lua_pop(L, 1);
  return !is_own;
}

/* Number of coroutines that sort keys outside a replay. The registry has each under its address. */
static _Thread_local int sorting_count;

static bool sorts_keys(lua_State *L) {
  if (holt__is_replaying) return true;
  if (sorting_count == 0) return false;
  bool is_listed = lua_rawgetp(L, LUA_REGISTRYINDEX, L) == LUA_TTHREAD;
  lua_pop(L, 1);
  return is_listed;
}

/* sort_keys_in(coroutine, is_on): it uses the hooks of the last replay for `pairs` and `next` */
static int l_sort_keys_in(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTHREAD);
  bool is_on = lua_toboolean(L, 2);
  if (is_on)
    lua_pushvalue(L, 1);
  else
    lua_pushnil(L);
  lua_rawsetp(L, LUA_REGISTRYINDEX, lua_tothread(L, 1));
  sorting_count += is_on ? 1 : -1;
  return 0;
}

static int call_hook(lua_State *L, const char *name) {
  push_hook(L, name);
  lua_insert(L, 1);
  lua_call(L, lua_gettop(L) - 1, LUA_MULTRET);
  return lua_gettop(L);
}

static int l_next(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_settop(L, 2);
  if (sorts_keys(L) && is_script(L, 1)) return call_hook(L, "next");
  if (lua_next(L, 1)) return 2;
  lua_pushnil(L);
  return 1;
}

static int three_results(lua_State *L, int status, lua_KContext context) {
  (void)L, (void)status, (void)context;
  return 3;
}

static int l_pairs(lua_State *L) {
  luaL_checkany(L, 1);
  if (luaL_getmetafield(L, 1, "__pairs") != LUA_TNIL) {
    lua_pushvalue(L, 1);
    lua_callk(L, 1, 3, 0, three_results);
    return 3;
  }
  if (sorts_keys(L) && lua_istable(L, 1) && is_script(L, 1)) return call_hook(L, "pairs");
  lua_pushcfunction(L, l_next);
  lua_pushvalue(L, 1);
  lua_pushnil(L);
  return 3;
}

/* order_hook(name) -> hook | nothing: for a `pairs` or `next` that is written in Lua */
static int l_order_hook(lua_State *L) {
  if (!sorts_keys(L) || !is_script(L, 2)) return 0;
  push_hook(L, luaL_checkstring(L, 1));
  return 1;
}

/* --- Clocks and chance --------------------------------------------------------------------------------- */

/* The original runs in the frame of its wrapper, so its errors have the usual name and line. For that the
 * wrapper has the original's only upvalue as its first one. */
static int call_original(lua_State *L) {
  return lua_tocfunction(L, lua_upvalueindex(2))(L);
}

static int l_time(lua_State *L) {
  if (lua_isnoneornil(L, 1)) holt__note_read(L, "clock");
  return call_original(L);
}

static int l_date(lua_State *L) {
  if (lua_isnoneornil(L, 2)) holt__note_read(L, "clock");
  return call_original(L);
}

static int l_random(lua_State *L) {
  holt__note_read(L, "chance");
  return call_original(L);
}

/* Push a library and its function. False: the host has removed or replaced it, and it stays that way. */
static bool push_original(lua_State *L, const char *library, const char *name) {
  luaL_getsubtable(L, LUA_REGISTRYINDEX, LUA_LOADED_TABLE);
  if (lua_getfield(L, -1, library) != LUA_TTABLE) return false;
  lua_getfield(L, -1, name);
  return lua_iscfunction(L, -1) && lua_getupvalue(L, -1, 2) == NULL;
}

static void wrap(lua_State *L, const char *library, const char *name, lua_CFunction wrapper) {
  int top = lua_gettop(L);
  if (push_original(L, library, name)) {
    if (lua_getupvalue(L, -1, 1) == NULL) lua_pushnil(L);
    lua_insert(L, -2);
    lua_pushcclosure(L, wrapper, 2);
    lua_setfield(L, -2, name);
  }
  lua_settop(L, top);
}

static void replace(lua_State *L, const char *name, lua_CFunction function) {
  int top = lua_gettop(L);
  if (push_original(L, LUA_GNAME, name)) {
    lua_pushcfunction(L, function);
    lua_setfield(L, -3, name);
  }
  lua_settop(L, top);
}

/* --- A replay ------------------------------------------------------------------------------------------ */

/* replaying(hooks, f, …) -> what f gives; a call that must wait raises `cannot_block` within */
static int l_replaying(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  bool was_replaying = holt__is_replaying;
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  lua_pushvalue(L, 1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &hooks_key);
  holt_wait_forbid(script, true);
  holt__is_replaying = true;
  int status = lua_pcall(L, lua_gettop(L) - 2, LUA_MULTRET, 0);
  holt__is_replaying = was_replaying;
  holt_wait_forbid(script, false);
  return status == LUA_OK ? lua_gettop(L) - 1 : lua_error(L);
}

void holt_binding_determinism(lua_State *L) {
  static const luaL_Reg functions[] = {{"replaying", l_replaying},
                                       {"order_hook", l_order_hook},
                                       {"sort_keys_in", l_sort_keys_in},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
  replace(L, "next", l_next);
  replace(L, "pairs", l_pairs);
  wrap(L, "os", "time", l_time);
  wrap(L, "os", "clock", l_time);
  wrap(L, "os", "date", l_date);
  wrap(L, "math", "random", l_random);
}
