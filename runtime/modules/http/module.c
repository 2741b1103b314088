/* module.c - puts holt.http.wire together. */
#include "http/http.h"

void holt__http_type(lua_State *L, const char *name, const luaL_Reg *methods) {
  luaL_newmetatable(L, name);
  luaL_setfuncs(L, methods, 0);
  lua_setfield(L, -1, "__index");
}

int luaopen_holt_http_wire(lua_State *L) {
  lua_newtable(L);
  holt__http_requests(L);
  holt__http_websockets(L);
  holt__http_framing(L);
  return 1;
}
