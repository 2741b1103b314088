/* flush.c - node:flush: park until the bus has made its round trip, the time is over, or the node closes. */
#include <stdlib.h>

#include "base/mem.h"
#include "scripting/binding/events/events.h"

struct flush {
  struct holt_wait wait;
  struct holt_events_flush request;
  struct holt_timer timer; /* stopped before the bus is freed */
  struct holt_events *events;
  struct holt_err err;
};

static void flush_cancel(struct holt_wait *wait) {
  struct flush *flush = HOLT_CONTAINER(wait, struct flush, wait);
  holt_events_flush_cancel(&flush->request);
  holt_timer_stop(&flush->timer);
  free(flush);
}

static int flush_finish(lua_State *L, struct holt_wait *wait) {
  struct holt_err err = HOLT_CONTAINER(wait, struct flush, wait)->err;
  flush_cancel(wait);
  if (err.code != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

static void on_flushed(void *arg, int status) {
  struct flush *flush = arg;
  if (status != 0) holt_err_set(&flush->err, status, "the node was closed before the flush was answered");
  holt_timer_stop(&flush->timer);
  holt_wait_wake(&flush->wait);
}

static void on_timeout(void *arg) {
  struct flush *flush = arg;
  const char *peer = holt_events_flush_awaited(flush->events);
  if (peer != NULL)
    holt_err_set(
        &flush->err, HOLT_ETIMEOUT,
        "flush: peer '%s', or a node behind it, has not answered; see whether it is stopped or overloaded",
        peer);
  else
    holt_err_set(&flush->err, HOLT_ETIMEOUT,
                 "flush: no round trip was completed in time; give it a longer timeout");
  holt_events_flush_cancel(&flush->request);
  holt_wait_wake(&flush->wait);
}

/* flush(node, timeout, asks_to_keep?) -> true | nil, err */
static int l_flush(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  holt_wait_check(L);
  struct flush *flush = holt_alloc(sizeof *flush);
  flush->events = holt_node_events(node->node);
  flush->request =
      (struct holt_events_flush){.cb = on_flushed, .arg = flush, .asks_to_keep = lua_toboolean(L, 3)};
  int rc = holt_events_flush(flush->events, &flush->request);
  if (rc != 0) {
    free(flush);
    return holt_lua_fail_code(L, rc);
  }
  holt_timer_init(&flush->timer, holt_script_env(node->script), on_timeout, flush);
  holt_timer_start(&flush->timer, timeout_ms);
  holt_wait_init(&flush->wait, L, flush_finish, flush_cancel);
  return holt_wait_park(L, &flush->wait);
}

void holt__binding_flush(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_flush", l_flush}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
