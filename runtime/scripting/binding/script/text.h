/* text.h - scans of strings, where a pattern of Lua would be too slow. */
#ifndef HOLT_BINDING_SCRIPT_TEXT_H
#define HOLT_BINDING_SCRIPT_TEXT_H

#include <lua.h>

/* Set the functions on the table on top of the stack. */
void holt__binding_texts(lua_State *L);

#endif /* HOLT_BINDING_SCRIPT_TEXT_H */
