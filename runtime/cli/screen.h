/* screen.h - the whole terminal, for a verb that redraws it. */
#ifndef HOLT_CLI_SCREEN_H
#define HOLT_CLI_SCREEN_H

#include "scripting/script/script.h"

/* Set screen_new on the table on top of the stack (holt.core). */
void holt_cli_screen(lua_State *L);

#endif /* HOLT_CLI_SCREEN_H */
