/* pending.h - one call of Lua that waits in a list of its owner, with an optional time limit. */
#ifndef HOLT_BINDING_BASE_PENDING_H
#define HOLT_BINDING_BASE_PENDING_H

#include "scripting/script/script.h"

/* Goes on after the wait: status 0 (look again) or HOLT_ETIMEOUT. Pushes the results and returns their
 * number, or waits anew with holt__pend. Runs in the coroutine; `owner` is kept alive by the userdata at
 * stack index 1. */
typedef int (*holt__go_on)(lua_State *L, void *owner, int status, uint64_t deadline_ms);

#define HOLT__NO_DEADLINE UINT64_MAX
/* The moment until which a call may wait: from an optional number of seconds at `index`. */
uint64_t holt__deadline(lua_State *L, int index);
/* The last act of a function called by Lua: wait in `list` until woken or until the deadline. */
int holt__pend(lua_State *L, struct holt_list *list, uint64_t deadline_ms, holt__go_on go_on, void *owner);
/* The same; should the task be canceled, `on_cancel` is called once it has left `list`. Not so if the owner
 * has taken it out of `list` before. */
int holt__pend_or_cancel(lua_State *L, struct holt_list *list, uint64_t deadline_ms, holt__go_on go_on,
                         void (*on_cancel)(void *owner), void *owner);
/* Wake all calls in the list. Allowed in callbacks of the env. */
void holt__pending_wake(struct holt_list *list);

#endif /* HOLT_BINDING_BASE_PENDING_H */
