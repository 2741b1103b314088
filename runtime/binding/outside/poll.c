/* poll.c - a task waits until the descriptor of a library is readable, or another task wakes it. */
#include "binding/outside/outside.h"

#define POLLER "holt.poller"

struct poller {
  struct holt_poll *poll;
  struct holt_list waiters;
};

static void wake(void *arg) {
  struct poller *p = arg;
  holt_poll_watch(p->poll, false);
  holt__pending_wake(&p->waiters);
}

static int go_on(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  (void)L, (void)status, (void)deadline_ms;
  holt_poll_watch(((struct poller *)owner)->poll, false);
  return 0;
}

/* poller:wait(timeout?) */
static int l_wait(lua_State *L) {
  struct poller *p = luaL_checkudata(L, 1, POLLER);
  uint64_t deadline_ms = holt__deadline(L, 2);
  holt_poll_watch(p->poll, true);
  return holt__pend(L, &p->waiters, deadline_ms, go_on, p);
}

static int l_wake(lua_State *L) {
  struct poller *p = luaL_checkudata(L, 1, POLLER);
  if (p->poll != NULL) wake(p);
  return 0;
}

static int l_gc(lua_State *L) {
  struct poller *p = luaL_checkudata(L, 1, POLLER);
  if (p->poll != NULL) holt_poll_close(p->poll);
  p->poll = NULL;
  while (holt_list_shift(&p->waiters) != NULL) continue; /* the state ends; they are canceled later */
  return 0;
}

/* poller(descriptor) -> poller | nil, err */
static int l_poller(lua_State *L) {
  static const luaL_Reg methods[] = {{"wait", l_wait}, {"wake", l_wake}, {NULL, NULL}};
  int fd = (int)luaL_checkinteger(L, 1);
  holt__make_type(L, POLLER, methods, l_gc);
  struct poller *p = lua_newuserdatauv(L, sizeof *p, 0);
  p->poll = NULL;
  holt_list_init(&p->waiters);
  luaL_setmetatable(L, POLLER);
  int rc = holt_env_poll(holt_script_env(holt_script_of(L)), fd, wake, p, &p->poll);
  return rc == 0 ? 1 : holt_lua_fail_code(L, rc);
}

void holt__binding_poll(lua_State *L) {
  lua_pushcfunction(L, l_poller);
  lua_setfield(L, -2, "poller");
}
