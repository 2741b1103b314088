/* returned.h - the raised error of a read or lock counts as returned by the handler that it ends.
 *
 * The failure hook `as_returned(value)` knows these errors: see lua/holt/errors.lua. */
#ifndef HOLT_SCRIPT_RETURNED_H
#define HOLT_SCRIPT_RETURNED_H

#include "scripting/script/script.h"

/* Whether the raised value on top is such an error. If so, its returned form takes its place. May raise. */
bool holt_lua_to_returned(lua_State *L);

#endif /* HOLT_SCRIPT_RETURNED_H */
