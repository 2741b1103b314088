/* language.c - what the C API of Lua offers, and its standard library lacks or makes costly. */
#include "scripting/binding/script/language.h"

#include "scripting/binding/binding.h"

enum { ROOM_MAX = 1 << 16 }; /* A larger table grows as usual. */

static int check_room(lua_State *L, int index) {
  lua_Integer count = luaL_checkinteger(L, index);
  luaL_argcheck(L, count >= 0, index, "internal error: expected a count of 0 or more");
  return count < ROOM_MAX ? (int)count : ROOM_MAX;
}

/* new_table(items, fields) -> an empty table with room for so many; Lua would rehash it at 1, 2, 4, … */
static int l_new_table(lua_State *L) {
  lua_createtable(L, check_room(L, 1), check_room(L, 2));
  return 1;
}

/* parameter_count(f) -> `nparams` of debug.getinfo, without the cost of its table */
static int l_parameter_count(lua_State *L) {
  lua_Debug info;
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  lua_getinfo(L, ">u", &info);
  lua_pushinteger(L, info.nparams);
  return 1;
}

void holt__surplus_options(lua_State *L, int index, const char *what) {
  if (!lua_istable(L, index)) return;
  int top = lua_gettop(L);
  luaL_getsubtable(L, LUA_REGISTRYINDEX, LUA_LOADED_TABLE);
  if (lua_getfield(L, -1, "holt.util.options") == LUA_TTABLE) {
    lua_getfield(L, -1, "surplus_options");
    lua_pushstring(L, what);
    lua_pushvalue(L, index);
    lua_call(L, 2, 0);
  }
  lua_settop(L, top);
}

void holt_binding_language(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"new_table", l_new_table}, {"parameter_count", l_parameter_count}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
