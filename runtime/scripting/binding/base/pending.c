/* pending.c - one call of Lua that waits in a list, with a time limit.
 *
 * - The record lies in its owner's list while the coroutine is parked.
 * - Woken by the owner, or by its timer: the coroutine goes on and looks again.
 * - Canceled: the record leaves the list, and the owner is told if it has asked for that. */
#include "scripting/binding/base/pending.h"

#include <stdlib.h>

#include "base/mem.h"

struct pending {
  struct holt_wait wait;
  struct holt_list node;
  struct holt_timer timer;
  uint64_t deadline_ms;
  int status;
  holt__go_on go_on;
  void (*on_cancel)(void *owner); /* or NULL */
  void *owner;
};

static void release(struct pending *pending) {
  holt_timer_stop(&pending->timer);
  holt_list_remove(&pending->node);
  free(pending);
}

static int finish(lua_State *L, struct holt_wait *wait) {
  struct pending *pending = HOLT_CONTAINER(wait, struct pending, wait);
  holt__go_on go_on = pending->go_on;
  void *owner = pending->owner;
  int status = pending->status;
  uint64_t deadline_ms = pending->deadline_ms;
  release(pending);
  return go_on(L, owner, status, deadline_ms);
}

static void cancel(struct holt_wait *wait) {
  struct pending *pending = HOLT_CONTAINER(wait, struct pending, wait);
  bool has_owner = !holt_list_is_empty(&pending->node);
  holt_list_remove(&pending->node);
  if (has_owner && pending->on_cancel != NULL) pending->on_cancel(pending->owner);
  release(pending);
}

static void on_deadline(void *arg) {
  struct pending *pending = arg;
  pending->status = HOLT_ETIMEOUT;
  holt_wait_wake(&pending->wait);
}

uint64_t holt__deadline(lua_State *L, int index) {
  if (lua_isnoneornil(L, index)) return HOLT__NO_DEADLINE;
  return holt_env_now_ms(holt_script_env(holt_script_of(L))) + holt_lua_check_seconds(L, index);
}

int holt__pend(lua_State *L, struct holt_list *list, uint64_t deadline_ms, holt__go_on go_on, void *owner) {
  return holt__pend_or_cancel(L, list, deadline_ms, go_on, NULL, owner);
}

int holt__pend_or_cancel(lua_State *L, struct holt_list *list, uint64_t deadline_ms, holt__go_on go_on,
                         void (*on_cancel)(void *owner), void *owner) {
  holt_wait_check(L);
  struct holt_env *env = holt_script_env(holt_script_of(L));
  struct pending *pending = holt_alloc(sizeof *pending);
  holt_wait_init(&pending->wait, L, finish, cancel);
  holt_timer_init(&pending->timer, env, on_deadline, pending);
  pending->deadline_ms = deadline_ms;
  pending->go_on = go_on;
  pending->on_cancel = on_cancel;
  pending->owner = owner;
  holt_list_init(&pending->node);
  holt_list_push(list, &pending->node);
  if (deadline_ms != HOLT__NO_DEADLINE) {
    uint64_t now = holt_env_now_ms(env);
    holt_timer_start(&pending->timer, deadline_ms > now ? deadline_ms - now : 0);
  }
  return holt_wait_park(L, &pending->wait);
}

void holt__pending_wake(struct holt_list *list) {
  HOLT_LIST_EACH(list, node, following) {
    struct pending *pending = HOLT_CONTAINER(node, struct pending, node);
    holt_wait_wake(&pending->wait);
  }
}
