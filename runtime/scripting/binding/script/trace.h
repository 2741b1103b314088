/* trace.h - trace contexts: their bytes, and which one the running task has.
 *
 * A context is the W3C trace id (16 bytes), span id (8) and flags (1), followed by the text of `tracestate`.
 * The same bytes travel between nodes and are stored. lua/holt/trace/ makes the spans. */
#ifndef HOLT_BINDING_TRACE_H
#define HOLT_BINDING_TRACE_H

#include "scripting/script/script.h"

/* The context of the running task, or no bytes. Returned: valid until Lua runs again. */
struct holt_buf holt__trace_current(lua_State *L);
/* Set trace_contexts, trace_root, trace_child and trace_time on the table on top of the stack. */
void holt__binding_trace(lua_State *L);

#endif /* HOLT_BINDING_TRACE_H */
