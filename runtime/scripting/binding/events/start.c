/* start.c - the start of a script: the time in which events wait for its handlers, and whether it has
 * resumed. See events/startup/startup.h. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/size.h"
#include "net/link/link.h"
#include "scripting/binding/events/events.h"

/* begin_start(node, timeout, max_bytes, has_top_level) */
static int l_begin_start(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  lua_Integer bytes_max = luaL_checkinteger(L, 3);
  luaL_argcheck(L, bytes_max > 0, 3, "the byte limit must be positive");
  if (node->node == NULL) return 0;
  holt_events_begin_start(holt_node_events(node->node), timeout_ms, holt_size((uint64_t)bytes_max));
  if (!lua_toboolean(L, 4)) holt_events_keep_unserved_only(holt_node_events(node->node));
  return 0;
}

/* end_start(node) */
static int l_end_start(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_events_end_start(holt_node_events(node->node));
  return 0;
}

/* --- Whether it has resumed -------------------------------------------------------------------------- */

static const char *const ANSWERS[] = {
#define X(answer, name) [answer] = (name),
    HOLT_RESUMED_ANSWERS(X)
#undef X
};

static int push_answer(lua_State *L, enum holt_resumed answer) {
  lua_pushstring(L, ANSWERS[answer]);
  return 1;
}

/* resumed(node) -> the answer so far; nothing if the node is closed, or has had no subscription */
static int l_resumed(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL || !holt_events_has_listened(holt_node_events(node->node))) return 0;
  return push_answer(L, holt_events_resumed(holt_node_events(node->node)));
}

/* note_unfinished(node) */
static int l_note_unfinished(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_events_note_unfinished(holt_node_events(node->node));
  return 0;
}

struct resumed_wait {
  struct holt_wait wait;
  struct holt_resumed_waiter waiter;
  struct holt_timer timer;    /* It is stopped before the bus is freed. */
  struct holt_events *events; /* It is used only while the timer runs, and within the waiter's callback. */
  enum holt_resumed answer;
  bool is_closed;
};

static void resumed_cancel(struct holt_wait *wait) {
  struct resumed_wait *call = HOLT_CONTAINER(wait, struct resumed_wait, wait);
  holt_list_remove(&call->waiter.node);
  holt_timer_stop(&call->timer);
  free(call);
}

static int resumed_finish(lua_State *L, struct holt_wait *wait) {
  const struct resumed_wait *call = HOLT_CONTAINER(wait, struct resumed_wait, wait);
  enum holt_resumed answer = call->answer;
  bool is_closed = call->is_closed;
  resumed_cancel(wait);
  if (is_closed) return holt_lua_fail_code(L, HOLT_ECLOSED);
  return push_answer(L, answer);
}

static void on_answer(void *arg) {
  struct resumed_wait *call = arg;
  call->answer = holt_events_resumed(call->events);
  call->is_closed = call->answer == HOLT_RESUMED_NO_LINK;
  holt_timer_stop(&call->timer);
  holt_wait_wake(&call->wait);
}

static void on_timeout(void *arg) {
  struct resumed_wait *call = arg;
  holt_list_remove(&call->waiter.node);
  holt_events_note_unanswered(call->events);
  call->answer = holt_events_resumed(call->events);
  holt_wait_wake(&call->wait);
}

/* await_resumed(node, timeout) -> answer | nil, err. A node that neither listens nor dials does not wait. */
static int l_await_resumed(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_events *events = holt_node_events(node->node);
  holt_events_note_asked(events);
  enum holt_resumed answer = holt_events_resumed(events);
  if (answer != HOLT_RESUMED_NO_LINK) return push_answer(L, answer);
  if (holt_node_is_closing(node->node)) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (timeout_ms == 0 || holt_links_is_alone(holt_node_links(node->node))) {
    holt_events_note_unanswered(events);
    return push_answer(L, holt_events_resumed(events));
  }
  holt_wait_check(L);
  struct resumed_wait *call = holt_alloc(sizeof *call);
  call->events = events;
  call->answer = HOLT_RESUMED_NO_LINK;
  call->waiter = (struct holt_resumed_waiter){.cb = on_answer, .arg = call};
  holt_events_await_resumed(events, &call->waiter);
  holt_timer_init(&call->timer, holt_script_env(node->script), on_timeout, call);
  holt_timer_start(&call->timer, timeout_ms);
  holt_wait_init(&call->wait, L, resumed_finish, resumed_cancel);
  return holt_wait_park(L, &call->wait);
}

void holt__binding_start(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_begin_start", l_begin_start},
                                       {"node_end_start", l_end_start},
                                       {"node_resumed", l_resumed},
                                       {"node_note_unfinished", l_note_unfinished},
                                       {"node_await_resumed", l_await_resumed},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
