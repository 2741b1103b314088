/* work.c - the handlers that a node has under way, for the drain of a script.
 *
 * A handler of an event is listed once it has parked; a request from its arrival until its handler ends. */
#include "net/link/outage.h"
#include "scripting/binding/calls/calls.h"
#include "scripting/binding/events/events.h"
#include "scripting/binding/node/node_impl.h"
#include "scripting/binding/script/language.h"
#include "scripting/dispatch/inbox.h"

static bool is_meant(const struct holt_handling *work, lua_Integer run, bool are_requests) {
  return work->run == run && work->is_request == are_requests;
}

static bool began_before(const struct holt_handling *work, const struct holt_task *task) {
  return work->task != NULL && holt_task_serial(work->task) < holt_task_serial(task);
}

/* work(node, run, are_requests, only_earlier) -> { task | false, subject, … } of the handlers of that run of
 * the script. A task is what current() gives in it; false: the request waits for its handler. With
 * `only_earlier`, only the handlers that began before the running task are listed. */
static int l_work(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_checkinteger(L, 2), count = 0;
  bool are_requests = lua_toboolean(L, 3);
  const struct holt_task *limit = lua_toboolean(L, 4) ? holt_task_current(holt_script_of(L)) : NULL;
  lua_newtable(L);
  HOLT_LIST_EACH(holt_dispatcher_work(node->dispatcher), at, next) {
    const struct holt_handling *work = HOLT_CONTAINER(at, struct holt_handling, node);
    if (!is_meant(work, run, are_requests)) continue;
    if (limit != NULL && !began_before(work, limit)) continue;
    if (work->task != NULL)
      lua_pushlightuserdata(L, work->task);
    else
      lua_pushboolean(L, false);
    lua_rawseti(L, -2, ++count);
    lua_pushstring(L, work->subject);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

/* cancel_work(node, run, are_requests, spared): cancel those handlers, except the tasks that are keys of
 * `spared`. Requests that wait are not run. What a canceled handler raises is not reported. */
static int l_cancel_work(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_checkinteger(L, 2);
  bool are_requests = lua_toboolean(L, 3);
  luaL_checktype(L, 4, LUA_TTABLE);
  HOLT_LIST_EACH(holt_dispatcher_work(node->dispatcher), at, next) {
    struct holt_handling *work = HOLT_CONTAINER(at, struct holt_handling, node);
    if (!is_meant(work, run, are_requests)) continue;
    bool is_spared = lua_rawgetp(L, 4, work->task) != LUA_TNIL;
    lua_pop(L, 1);
    if (is_spared) continue;
    work->is_canceled = true;
    if (work->task != NULL) holt_task_cancel(work->task);
  }
  return 0;
}

/* hold(node, is_held): while it is held, no handler of an event begins. The events wait, and are not
 * acknowledged. */
static int l_hold(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  holt_dispatcher_hold(node->dispatcher, lua_toboolean(L, 2));
  return 0;
}

/* count_backlogs(node): add the events and requests that wait to the backlogs of their records */
static int l_count_backlogs(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  holt_dispatcher_count_backlogs(node->dispatcher);
  holt__requests_count(node);
  return 0;
}

/* withdraw(node): from now on it serves only its own calls */
static int l_withdraw(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_overlay_withdraw(holt_node_overlay(node->node));
  return 0;
}

/* hurry_events(node, ignored_node...) -> see holt_node_hurry_events */
static int l_hurry_events(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  int top = lua_gettop(L);
  for (int i = 2; i <= top; i++) holt__check_node(L, i); /* This may raise, so it comes before the set. */
  struct holt_set ignored = {0};
  for (int i = 2; i <= top; i++) {
    const struct holt_node *other = holt__check_node(L, i)->node;
    if (other != NULL) holt_set_append(&ignored, holt_node_boot(other));
  }
  holt_set_sort(&ignored);
  lua_pushboolean(L, node->node != NULL && holt_node_hurry_events(node->node, &ignored));
  holt_set_free(&ignored);
  return 1;
}

/* has_events(node, only_absent) -> whether a peer has yet to acknowledge an event */
static int l_has_events(lua_State *L) {
  struct holt_node *node = holt__check_node(L, 1)->node;
  if (node == NULL) return 0;
  struct holt_links *links = holt_node_links(node);
  bool only_absent = lua_toboolean(L, 2);
  bool has_events = false;
  for (struct holt_link *link = holt_links_first(links); link != NULL; link = holt_links_next(links, link)) {
    if (!holt_link_is_for_us(link) || (only_absent && holt_link_is_up(link))) continue;
    if (holt_link_has_events(link)) has_events = true;
  }
  lua_pushboolean(L, has_events);
  return 1;
}

/* give_up_events(node) -> count, names: see holt_links_give_up */
static int l_give_up_events(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  char whom[HOLT_WHOM_MAX] = "";
  uint64_t count = node->node != NULL ? holt_links_give_up(holt_node_links(node->node), whom) : 0;
  lua_pushinteger(L, (lua_Integer)count);
  lua_pushstring(L, whom);
  return 2;
}

static bool is_handler(const struct holt_task *task) {
  if (holt_dispatch_event_of(task) != NULL) return true;
  return holt__handles_request(task) || holt_inbox_is_call(task);
}

/* is_handler() -> whether the running task handles an event, a request, or an event of an emitter */
static int l_is_handler(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  lua_pushboolean(L, task != NULL && is_handler(task));
  return 1;
}

/* event() -> { id, subject, origin, boot, sequence, age, hops, late } within a handler, { subject, origin,
 * boot, hops, left } within a handler of requests, else nil */
static int l_event(lua_State *L) {
  holt__surplus_options(L, 1, "holt.event");
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task != NULL && holt__request_event(L, task)) return 1;
  const struct holt_event *event = task != NULL ? holt_dispatch_event_of(task) : NULL;
  if (event != NULL)
    holt__push_event(L, event);
  else
    lua_pushnil(L);
  return 1;
}

void holt__binding_work(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_work", l_work},
                                       {"node_cancel_work", l_cancel_work},
                                       {"node_hold", l_hold},
                                       {"node_withdraw", l_withdraw},
                                       {"node_hurry_events", l_hurry_events},
                                       {"node_has_events", l_has_events},
                                       {"node_give_up_events", l_give_up_events},
                                       {"is_handler", l_is_handler},
                                       {"event", l_event},
                                       {"node_count_backlogs", l_count_backlogs},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
