/* sampler.h - counts the Lua stacks that the watchdog's tick finds running.
 *
 * A stack is a text: the running line, then ";NAME\tFILE:LINE" for each Lua function, the innermost first.
 * C functions are left out, so their time goes to their caller. Bounds: the innermost 64 frames; after 2 MiB
 * of stacks a new one keeps only its innermost function, and after 4 MiB none. */
#ifndef HOLT_SCRIPT_SAMPLER_H
#define HOLT_SCRIPT_SAMPLER_H

#include "base/map.h"
#include "scripting/script/script.h"

enum { HOLT_SAMPLE_MS = 3 }; /* It does not divide the usual periods of timers. */

struct holt__sampler {
  volatile bool is_on;
  volatile uint64_t due_ns; /* When the tick asked for the sample that is still to be taken, or 0. */
  struct holt_map stacks;   /* By the hash of their text. */
  size_t bytes;
  uint64_t watched_ns; /* When the watchdog last had a tick. */
};

/* Forget all samples, and start or stop sampling. */
void holt_sampler_reset(struct holt_script *script, bool is_on);
/* Push a table from each stack to its number of samples. May raise. */
void holt_sampler_push(lua_State *L);
/* In the signal handler: ask for a sample if Lua runs. Returns whether the watchdog is due as well. */
bool holt__sampler_tick(struct holt_script *script);
/* The hook for one sample, on a coroutine that has no other. The watchdog may replace it. */
void holt__sampler_hook(lua_State *L, lua_Debug *event);
/* Take the sample that is due from `L`, which runs or has just stopped running. It may be NULL. */
void holt__sampler_take(struct holt_script *script, lua_State *L);

#endif /* HOLT_SCRIPT_SAMPLER_H */
