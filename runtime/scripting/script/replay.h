/* replay.h - makes a Lua state repeat itself from a seed.
 *
 * Lua hashes strings with a random seed and objects by address. That decides the order of `next`, when tables
 * grow, and so when the collector runs. Here keys get an order of their own, and the collector runs after a
 * count of new objects. */
#ifndef HOLT_SCRIPT_REPLAY_H
#define HOLT_SCRIPT_REPLAY_H

#include "base/map.h"
#include "scripting/script/script.h"

struct holt_replay {
  lua_Alloc alloc;
  void *alloc_arg;
  struct holt_map births; /* block of an object -> its serial */
  uint64_t seed, serial;
  size_t debt, debt_max; /* about the bytes of objects since the last collection */
  unsigned ticks;        /* of the instruction hook in this step */
};

/* `replay` is borrowed until the script is freed; close it afterwards. */
void holt_replay_init(struct holt_replay *replay, struct holt_script *script, uint64_t seed);
void holt_replay_close(struct holt_replay *replay);
/* Before each piece of Lua. One that never waits is ended by an error, as no simulated time passes in it. */
void holt_replay_step(struct holt_replay *replay, lua_State *L);

/* For Lua. The order: the integers from 1 to `length` ascending, then all other keys as the seed decides.
 * keys(table, length, after?) -> the list of its keys, or of those that follow `after`;
 * first(table, length) -> key? */
int holt_replay_keys(lua_State *L);
int holt_replay_first(lua_State *L);

#endif /* HOLT_SCRIPT_REPLAY_H */
