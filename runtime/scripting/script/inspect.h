/* inspect.h - a look at the tasks that have not ended, for `holt tasks`. Nothing here changes a task. */
#ifndef HOLT_SCRIPT_INSPECT_H
#define HOLT_SCRIPT_INSPECT_H

#include "scripting/script/script.h"

/* The task that began next after `task`, or the oldest for NULL. Returned: valid until a task ends. */
struct holt_task *holt_task_next(struct holt_script *script, const struct holt_task *task);
/* One task may call a handler many times, so in such a call the age counts from its first wait. */
uint64_t holt_task_age_ms(const struct holt_task *task);
/* "running", "ready" or "waiting". */
const char *holt_task_activity(const struct holt_task *task);

/* The coroutine that `co` has resumed and waits for, or NULL. Returned: valid until `co` goes on. */
lua_State *holt_coroutine_inner(lua_State *co);

/* Pop a function. While Lua has held the loop for long, the watchdog calls it at each tick with the seconds
 * and the running coroutine. It cannot wait. */
void holt_inspect_on_held(lua_State *L);
/* The watchdog's side of that. */
void holt__inspect_held(struct holt_script *script, lua_State *running, uint64_t held_ns);

#endif /* HOLT_SCRIPT_INSPECT_H */
