/* start.h - what start.c offers to a script that starts. */
#ifndef HOLT_BINDING_START_H
#define HOLT_BINDING_START_H

#include <lua.h>

int holt__l_begin_start(lua_State *L);
int holt__l_end_start(lua_State *L);
int holt__l_repeat_gap(lua_State *L);

#endif /* HOLT_BINDING_START_H */
