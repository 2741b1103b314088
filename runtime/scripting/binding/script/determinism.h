/* determinism.h - tells Lua when a workflow's function does what could differ in its next replay.
 *
 * lua/holt/workflow/engine/replay/determinism.lua has the hooks. Outside a replay each check is one test of a
 * flag. */
#ifndef HOLT_BINDING_DETERMINISM_H
#define HOLT_BINDING_DETERMINISM_H

#include "scripting/script/script.h"

/* A replay never waits, so no other Lua state of this thread runs while this is set. */
extern _Thread_local bool holt__is_replaying;

void holt__report_read(lua_State *L, const char *source);

/* The running function reads `source`: "clock", "chance" or "object". May raise, and keeps the stack. */
static inline void holt__note_read(lua_State *L, const char *source) {
  if (holt__is_replaying) holt__report_read(L, source);
}

#endif /* HOLT_BINDING_DETERMINISM_H */
