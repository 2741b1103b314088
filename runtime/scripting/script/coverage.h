/* coverage.h - counts how often each line of a Lua file runs, for `holt test --coverage`. */
#ifndef HOLT_SCRIPT_COVERAGE_H
#define HOLT_SCRIPT_COVERAGE_H

#include "scripting/script/script.h"

/* If HOLT_COVERAGE names a folder, count there the lines of `L` and of all later coroutines. */
void holt__coverage_install(lua_State *L);

#endif /* HOLT_SCRIPT_COVERAGE_H */
