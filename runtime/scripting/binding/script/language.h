/* language.h - helpers for public functions that are written in C. */
#ifndef HOLT_BINDING_SCRIPT_LANGUAGE_H
#define HOLT_BINDING_SCRIPT_LANGUAGE_H
#include <lua.h>

/* Warn if the argument at `index`, which the public function `what` does not take, looks like options.
 * It may raise, so call it before taking anything. `what` is borrowed. */
void holt__surplus_options(lua_State *L, int index, const char *what);

#endif /* HOLT_BINDING_SCRIPT_LANGUAGE_H */
