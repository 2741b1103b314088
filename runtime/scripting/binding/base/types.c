/* types.c - see types.h. */
#include "scripting/binding/base/types.h"

#include <stdio.h>

void holt__make_type(lua_State *L, const char *name, const luaL_Reg *methods, lua_CFunction gc) {
  luaL_newmetatable(L, name);
  lua_newtable(L);
  luaL_setfuncs(L, methods, 0);
  lua_setfield(L, -2, "__index");
  holt_lua_set_finalizer(L, gc);
  lua_pop(L, 1);
}

void holt__make_closable(lua_State *L, const char *name, const luaL_Reg *methods, lua_CFunction close) {
  luaL_newmetatable(L, name);
  lua_newtable(L);
  luaL_setfuncs(L, methods, 0);
  lua_setfield(L, -2, "__index");
  holt__set_function(L, "__gc", close);
  holt__set_function(L, "__close", close);
  lua_pop(L, 1);
}

int holt__all_results(lua_State *L, int status, lua_KContext context) {
  (void)status;
  (void)context;
  return lua_gettop(L);
}

void holt__set_hex(lua_State *L, const char *name, uint64_t value) {
  char text[17];
  snprintf(text, sizeof text, "%016llx", (unsigned long long)value);
  holt__set_text(L, name, text);
}
