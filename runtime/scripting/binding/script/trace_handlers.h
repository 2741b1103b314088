/* trace_handlers.h - the functions of Lua that run handlers in spans while tracing is on.
 *
 * A task then begins with wrapper(context, run, arg, …). Within its span the wrapper calls run(arg, …) once,
 * before it waits for anything, and returns its results. `run` decodes the values and calls the handler. */
#ifndef HOLT_BINDING_SCRIPT_TRACE_HANDLERS_H
#define HOLT_BINDING_SCRIPT_TRACE_HANDLERS_H

#include "scripting/script/script.h"

/* Push the wrapper of this name, and its first HOLT_WRAPPER_ARGS arguments. Only if holt_script_is_traced. */
#define HOLT_WRAPPER_ARGS 3
void holt__trace_push_wrapper(lua_State *L, const char *name, struct holt_buf context, lua_CFunction run,
                              void *arg);
/* The first act of a `run`: the log lines about a failure of the handler get the id of its trace. */
void holt__trace_begin_handler(lua_State *L);
/* The last act of a `run`: call the function that lies under `count` arguments, and return its results. */
int holt__trace_call_handler(lua_State *L, int count);
/* Set trace_handlers and trace_begin_task on the table on top of the stack. */
void holt__binding_trace_handlers(lua_State *L);

#endif /* HOLT_BINDING_SCRIPT_TRACE_HANDLERS_H */
