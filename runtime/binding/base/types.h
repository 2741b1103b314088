/* types.h - helpers that make types of userdata, and fill tables. Each may raise. */
#ifndef HOLT_BINDING_BASE_TYPES_H
#define HOLT_BINDING_BASE_TYPES_H

#include "script/script.h"

/* Register a type of userdata. */
void holt__make_type(lua_State *L, const char *name, const luaL_Reg *methods, lua_CFunction gc);
/* Set a field of the table on top: to an integer, or to its 16 hexadecimal digits. */
void holt__set_integer(lua_State *L, const char *name, uint64_t value);
void holt__set_hex(lua_State *L, const char *name, uint64_t value);

#endif /* HOLT_BINDING_BASE_TYPES_H */
