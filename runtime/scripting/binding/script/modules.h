/* modules.h - loads the Lua modules that we carry: from their bytecode, or else from their sources.
 *
 * Bytecode is used only by the release of Lua that compiled it. Its header says "5.4" and no more, and a
 * later release may have corrected its compiler. */
#ifndef HOLT_BINDING_MODULES_H
#define HOLT_BINDING_MODULES_H

#include "scripting/binding/sources.h"
#include "scripting/script/script.h"

/* NULL if we carry no module of this name. */
const struct holt_lua_source *holt__module_find(const char *name);
/* Push the function of a module. May raise. */
void holt__module_load(lua_State *L, const struct holt_lua_source *source);
/* Whether the running Lua takes our bytecode. May raise. */
bool holt__modules_have_bytecode(lua_State *L);

#endif /* HOLT_BINDING_MODULES_H */
