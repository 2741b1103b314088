/* chunk_repair.h - corrects the loops and expressions that releases of Lua 5.4 miscompile.
 *
 * Right code stays as it is, so the repair is on for every release of 5.4. It knows no other bytecode. */
#ifndef HOLT_SCRIPTING_SCRIPT_CHUNK_REPAIR_H
#define HOLT_SCRIPTING_SCRIPT_CHUNK_REPAIR_H
#include <lua.h>

#define HOLT_LUA_MISCOMPILES (LUA_VERSION_NUM == 504)

#if HOLT_LUA_MISCOMPILES

/* A chunk that was just loaded is on top of the stack. Replace it by a corrected one, if it needs that.
 * Raises only if memory is out. */
void holt_lua_repair_chunk(lua_State *L);

/* Lua's `dofile`, with the repair. */
int holt_lua_dofile(lua_State *L);

#else

static inline void holt_lua_repair_chunk(lua_State *L) {
  (void)L;
}

#endif
#endif /* HOLT_SCRIPTING_SCRIPT_CHUNK_REPAIR_H */
