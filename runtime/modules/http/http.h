/* http.h - the Lua module holt.http.wire: requests and WebSocket frames as bytes. It does no input or output.
 *
 * The libraries call back into C buffers only; Lua values are made after they have returned. */
#ifndef HOLT_HTTP_HTTP_H
#define HOLT_HTTP_HTTP_H

#include <lauxlib.h>
#include <lua.h>

#define HOLT_HTTP_KEPT_BYTES 16384 /* larger buffers are freed between two messages */

/* Each sets its functions on the table on top of the stack. */
void holt__http_requests(lua_State *L);
void holt__http_websockets(lua_State *L);
void holt__http_framing(lua_State *L);

/* Register a type of userdata; `methods` has __gc too. */
void holt__http_type(lua_State *L, const char *name, const luaL_Reg *methods);

__attribute__((visibility("default"))) int luaopen_holt_http_wire(lua_State *L);

#endif /* HOLT_HTTP_HTTP_H */
