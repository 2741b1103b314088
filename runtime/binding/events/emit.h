/* emit.h - what emit.c offers to bridges. */
#ifndef HOLT_BINDING_EMIT_H
#define HOLT_BINDING_EMIT_H

#include <lua.h>

int holt__l_import(lua_State *L);
int holt__l_import_value(lua_State *L);
int holt__l_backlog(lua_State *L);

#endif /* HOLT_BINDING_EMIT_H */
