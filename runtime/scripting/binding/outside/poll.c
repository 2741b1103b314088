/* poll.c - a task waits until the descriptor of a library is readable, or another task wakes it. */
#include "env/daemon.h"
#include "scripting/binding/outside/outside.h"

#define POLLER "holt.poller"

struct poller {
  struct holt_poll *poll;
  struct holt_list waiters;
  struct holt_timer timer; /* ends the wait of a daemon */
  struct holt_daemon daemon;
};

static void unwatch(struct poller *p) {
  holt_poll_watch(p->poll, false);
  holt_timer_stop(&p->timer);
  holt_daemon_stop(&p->daemon);
}

static void wake(void *arg) {
  struct poller *p = arg;
  unwatch(p);
  holt__pending_wake(&p->waiters);
}

static int go_on(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  (void)L, (void)status, (void)deadline_ms;
  unwatch(owner);
  return 0;
}

/* poller:wait(timeout?, is_daemon?): the wait of a daemon does not keep the process alive. */
static int l_wait(lua_State *L) {
  struct poller *p = luaL_checkudata(L, 1, POLLER);
  uint64_t deadline_ms = holt__deadline(L, 2);
  bool is_daemon = lua_toboolean(L, 3);
  holt_poll_set_daemon(p->poll, is_daemon);
  holt_poll_watch(p->poll, true);
  if (is_daemon && deadline_ms != UINT64_MAX) {
    holt_daemon_stop(&p->daemon);
    holt_daemon_start(&p->daemon, &p->timer);
    holt_timer_start(&p->timer, holt_lua_check_seconds(L, 2));
    deadline_ms = UINT64_MAX;
  }
  return holt__pend(L, &p->waiters, deadline_ms, go_on, p);
}

static int l_wake(lua_State *L) {
  struct poller *p = luaL_checkudata(L, 1, POLLER);
  if (p->poll != NULL) wake(p);
  return 0;
}

static int l_gc(lua_State *L) {
  struct poller *p = luaL_checkudata(L, 1, POLLER);
  holt_timer_stop(&p->timer);
  holt_daemon_stop(&p->daemon);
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
  struct holt_env *env = holt_script_env(holt_script_of(L));
  *p = (struct poller){0};
  holt_list_init(&p->waiters);
  holt_timer_init(&p->timer, env, wake, p);
  luaL_setmetatable(L, POLLER);
  int rc = holt_env_poll(env, fd, wake, p, &p->poll);
  return rc == 0 ? 1 : holt_lua_fail_code(L, rc);
}

void holt__binding_poll(lua_State *L) {
  holt__set_function(L, "poller", l_poller);
}
