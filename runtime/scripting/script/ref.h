/* ref.h - references to Lua values, for C code that has no stack of its own. */
#ifndef HOLT_SCRIPT_REF_H
#define HOLT_SCRIPT_REF_H

#include "scripting/script/script.h"

/* Let go of a reference of luaL_ref in the registry, and set it to LUA_NOREF. No Lua runs. */
static inline void holt_script_unref(struct holt_script *script, int *ref) {
  luaL_unref(holt_script_state(script), LUA_REGISTRYINDEX, *ref);
  *ref = LUA_NOREF;
}

#endif /* HOLT_SCRIPT_REF_H */
