/* work.c - the handlers that a node has under way, for the drain of a script.
 *
 * A handler of an event is listed once it has parked; a request from its arrival until its handler ends. */
#include "binding/base/node.h"
#include "dispatch/inbox.h"
#include "script/record.h"

static bool is_meant(const struct lua_work *work, lua_Integer run, bool are_requests) {
  return work->run == run && work->is_request == are_requests;
}

static bool began_before(const struct lua_work *work, const struct holt_task *task) {
  return work->task != NULL && holt_task_serial(work->task) < holt_task_serial(task);
}

/* work(node, run, are_requests, only_earlier) -> { task | false, subject, … } of the handlers of that run of
 * the script. A task is what current() gives in it; false: the request waits for its handler. With
 * `only_earlier`, only the handlers that began before the running task are listed. */
int holt__l_work(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_checkinteger(L, 2), count = 0;
  bool are_requests = lua_toboolean(L, 3);
  const struct holt_task *limit = lua_toboolean(L, 4) ? holt_task_current(holt_script_of(L)) : NULL;
  lua_newtable(L);
  HOLT_LIST_EACH(&node->work, at, next) {
    const struct lua_work *work = HOLT_CONTAINER(at, struct lua_work, of_node);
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
int holt__l_cancel_work(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_checkinteger(L, 2);
  bool are_requests = lua_toboolean(L, 3);
  luaL_checktype(L, 4, LUA_TTABLE);
  HOLT_LIST_EACH(&node->work, at, next) {
    struct lua_work *work = HOLT_CONTAINER(at, struct lua_work, of_node);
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
int holt__l_hold(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  node->is_held = lua_toboolean(L, 2);
  if (!node->is_held && node->node != NULL) holt_source_ready(node->script, &node->source);
  return 0;
}

static bool is_member(const struct lua_sub *sub, lua_Integer run) {
  return sub->group[0] != '\0' && (run < 0 || sub->run == run);
}

/* leave_groups(node, run | nil) -> whether there are any: origins prefer other members to the handlers of
 * that run of the script, or of all runs */
int holt__l_leave_groups(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_optinteger(L, 2, -1);
  bool has_any = false;
  HOLT_LIST_EACH(&node->subs, at, next) {
    const struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (node->node == NULL || !is_member(sub, run)) continue;
    holt_events_set_leaving(holt_node_events(node->node), sub->sub, true);
    has_any = true;
  }
  lua_pushboolean(L, has_any);
  return 1;
}

static bool is_leaving(const struct lua_sub *sub, lua_Integer run) {
  if (sub->sub == NULL || !is_member(sub, run)) return false;
  return sub->sub->membership->is_leaving;
}

/* The age of the oldest event in the queue for a leaving handler, if that is more than `lag_ms`. */
static uint64_t lag_of(const struct delivery_queue *queue, lua_Integer run, uint64_t lag_ms) {
  for (size_t i = 0; i < queue->count; i++) {
    const struct delivery *delivery = &queue->items[(queue->first + i) & (queue->cap - 1)];
    uint64_t age_ms = is_leaving(delivery->sub, run) ? holt_event_age_ms(delivery->event) : 0;
    if (age_ms > lag_ms) lag_ms = age_ms;
  }
  return lag_ms;
}

/* group_lag(node, run | nil) -> seconds: the age of the oldest event that waits for such a handler, or that a
 * group has heard since the last call */
int holt__l_group_lag(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_optinteger(L, 2, -1);
  uint64_t lag_ms = node->node == NULL ? 0 : holt_events_take_oldest_ms(holt_node_events(node->node));
  lag_ms = lag_of(&node->queue, run, lag_ms);
  HOLT_LIST_EACH(&node->subs, at, next) {
    struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    HOLT_LIST_EACH(&sub->lanes, lane, after) {
      lag_ms = lag_of(&HOLT_CONTAINER(lane, struct lane, of_sub)->waiting, run, lag_ms);
    }
  }
  lua_pushnumber(L, (lua_Number)lag_ms / 1000.0);
  return 1;
}

/* count_backlogs(node): add the events and requests that wait to the backlogs of their records */
int holt__l_count_backlogs(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const struct delivery_queue *queue = &node->queue;
  for (size_t i = 0; i < queue->count; i++) {
    struct holt_record *record = queue->items[(queue->first + i) & (queue->cap - 1)].sub->record;
    if (record != NULL) record->backlog++;
  }
  HOLT_LIST_EACH(&node->subs, at, next) {
    struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (sub->record == NULL) continue;
    HOLT_LIST_EACH(&sub->lanes, lane, after) {
      sub->record->backlog += HOLT_CONTAINER(lane, struct lane, of_sub)->waiting.count;
    }
  }
  holt__requests_count(node);
  return 0;
}

/* withdraw(node): from now on it serves only its own calls */
int holt__l_withdraw(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_overlay_withdraw(holt_node_overlay(node->node));
  return 0;
}

/* is_handler() -> whether the running task handles an event, a request, or an event of an emitter */
int holt__l_is_handler(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  lua_pushboolean(L, task != NULL && (holt__handles_event(task) || holt__handles_request(task) ||
                                      holt_inbox_is_call(task)));
  return 1;
}
