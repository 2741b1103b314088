/* hooks.h - one hook of a coroutine, shared by debug.sethook, the watchdog, a simulation and coverage. */
#ifndef HOLT_SCRIPT_HOOKS_H
#define HOLT_SCRIPT_HOOKS_H

#include "scripting/script/script.h"

enum { HOLT__PACE_INSTRUCTIONS = 10000 };

/* The arguments of debug.sethook. */
struct holt__hook {
  int mask, count;
  int left;            /* Instructions until the next count event. */
  unsigned call_depth; /* The number of handlers that its task was inside when it set the hook. */
};

struct holt__hooks {
  bool is_used;             /* While this is false, a task begins without a hook. */
  struct holt__hook shared; /* The hook of all tasks that have none of their own. */
  uint64_t top_level;       /* The serial of the task that runs the top level of the script. */
  lua_Hook pace;            /* If set, it is called every HOLT__PACE_INSTRUCTIONS. */
  int unpaced;              /* Instructions since that call. */
  lua_Hook trace;           /* If set, it is called for every line and call. */
};

/* The running task is the script's top level: the hook that it sets holds for all tasks. */
void holt_hooks_mark_top_level(struct holt_script *script);
/* The running task has left a handler, and may call others. Remove the hook that this handler has set. */
void holt_hooks_end_call(struct holt_script *script, lua_State *L);

/* Replace debug.sethook and debug.gethook, and take over the hook that `L` has. May raise. */
void holt__hooks_install(lua_State *L);
/* Give a task the shared hook, in place of what the last task of its coroutine has left. */
void holt__hooks_begin(struct holt_task *task);
/* Give the running coroutine the hook that it should have, which may be none. */
void holt__hooks_restore(lua_State *L);
/* The hook of every coroutine that needs one. It calls the watchdog when that is due. May raise. */
void holt__hooks_dispatch(lua_State *L, lua_Debug *event);
/* Call `hook` at each instruction until holt__hooks_restore. It must dispatch all but count events. */
void holt__hooks_single_step(lua_State *L, lua_Hook hook);

#endif /* HOLT_SCRIPT_HOOKS_H */
