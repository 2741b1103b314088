/* traceback.h - tracebacks that are cheap enough for a handler that raises an error at each call. */
#ifndef HOLT_SCRIPT_TRACEBACK_H
#define HOLT_SCRIPT_TRACEBACK_H
#include <lua.h>

/* Push the traceback of L from `level` on, in the format of luaL_traceback. `head` is borrowed, and replaces
 * the first line unless it is NULL. It raises an error if memory runs out. */
void holt_lua_push_traceback(lua_State *L, const char *head, int level);

#endif /* HOLT_SCRIPT_TRACEBACK_H */
