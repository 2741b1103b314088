/* collector.h - chooses the mode of Lua's garbage collector by the size of the heap.
 *
 * The generational mode is the cheaper one, but each of its collections runs in one piece, during which no
 * heartbeat leaves. So a large heap gets the incremental mode. What a script sets with collectgarbage stays.
 */
#ifndef HOLT_SCRIPT_COLLECTOR_H
#define HOLT_SCRIPT_COLLECTOR_H

#include <stdbool.h>
#include <stddef.h>

#include <lua.h>

/* A zeroed one belongs to the state of a host program, whose heap is not counted; it changes nothing. */
struct holt__collector {
  size_t review_above_bytes; /* A heap up to this size keeps its mode. */
  bool is_incremental;
  bool has_script_pause, has_script_multiplier;
  bool has_script_collected; /* It ran a full collection since the last round of reclaim.h ended. */
};

/* Begin in the generational mode, and wrap collectgarbage. `collector` is borrowed until the state closes. */
void holt__collector_init(struct holt__collector *collector, lua_State *L);
void holt__collector_review(struct holt__collector *collector, lua_State *L, size_t heap_bytes);

/* Change the mode if the heap calls for it. Finalisers may run. */
static inline void holt__collector_adapt(struct holt__collector *collector, lua_State *L, size_t heap_bytes) {
  if (heap_bytes > collector->review_above_bytes) holt__collector_review(collector, L, heap_bytes);
}

#endif /* HOLT_SCRIPT_COLLECTOR_H */
