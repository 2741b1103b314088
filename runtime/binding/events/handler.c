/* handler.c - events from the bus to handlers in Lua.
 *
 * - The bus calls on_event inside the loop: the event is queued, nothing more.
 * - Between turns holt__dispatch runs a handler for each, in a coroutine of the pool. Returned or raised: the
 * event is done. Parked: it is done too (its credit goes back), but the handler keeps it for holt.event().
 * - Handlers that return at once follow each other in one coroutine, each as a task of its own.
 * - While a handler is parked, later events of that origin for that subscription wait in a lane (unless
 *   `concurrency` allows more); when it ends, the lane goes on with the next run.
 * - As many handlers are parked as there may be (`max_tasks`): the next events wait, with their credit, until
 * one has ended.
 * - The node drains (work.c): events wait in the same way, and the sender keeps them for the next start.
 * Only echoes of the node's own events go on, since nobody keeps these.
 * - A gap waits to be told: the events that came after it wait for the next run.
 * - Bytes that cannot be decoded are reported like a handler that raised. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/log.h"
#include "base/mem.h"
#include "binding/base/node.h"
#include "binding/binding.h"
#include "script/record.h"

/* Handlers run in batches. Quick ones get further batches before the next turn of the loop: if a turn read
 * more events than it handles, a whole window of them would wait, and leave the processor's cache. */
#define BATCH    1024
#define SLICE_NS 2000000

/* --- Subscriptions -------------------------------------------------------------------------------- */

/* No handler of it starts from now on. */
static HOLT_COLD void sub_off(struct lua_sub *sub) {
  struct lua_node *node = sub->node;
  if (sub->sub == NULL) return;
  holt_events_unsubscribe(holt_node_events(node->node), sub->sub);
  holt_limit_give(&node->subscriptions);
  sub->sub = NULL;
  luaL_unref(holt_script_state(node->script), LUA_REGISTRYINDEX, sub->ref);
  sub->ref = LUA_NOREF;
  HOLT_LIST_EACH(&sub->lanes, at, next) {
    struct lane *lane = HOLT_CONTAINER(at, struct lane, of_sub);
    while (lane->waiting.count > 0) {
      holt_event_done(holt__queue_shift(&lane->waiting).event);
      sub->refs--; /* the list's own is still there */
    }
    if (lane->active == 0) holt__lane_free(lane);
  }
  holt_list_remove(&sub->node_list);
  holt__sub_release(sub);
}

static void end_delivery(struct delivery delivery) {
  holt_event_done(delivery.event);
  holt__sub_release(delivery.sub);
}

void holt__subs_close(struct lua_node *node) {
  HOLT_LIST_EACH(&node->subs, at, next) sub_off(HOLT_CONTAINER(at, struct lua_sub, node_list));
  while (node->queue.count > 0) end_delivery(holt__queue_shift(&node->queue));
  holt__queue_free(&node->queue);
}

static void on_event(void *arg, struct holt_event *event) {
  struct lua_sub *sub = arg;
  sub->refs++;
  holt__queue_push(&sub->node->queue, (struct delivery){.sub = sub, .event = event});
  holt_source_ready(sub->node->script, &sub->node->source);
}

/* At a limit, end one handler that `off` has taken out of its group and that no event waits for. */
static void make_room(struct lua_node *node) {
  bool are_groups_full = holt_events_memberships(holt_node_events(node->node)) == HOLT_MEMBERSHIPS_MAX;
  if (!are_groups_full && node->subscriptions.used < node->subscriptions.max) return;
  HOLT_LIST_EACH(&node->subs, at, next) {
    struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (sub->off_batch == 0 || sub->refs > 1) continue;
    sub_off(sub);
    return;
  }
}

/* on(node, pattern, handler, concurrency, run, group, counters, id, hears_own): `run` is the number of the
 * script's run that it ends with; `id` names it for `off` */
static int subscribe(lua_State *L, bool is_once) {
  struct lua_node *node = holt__check_node(L, 1);
  size_t len;
  const char *pattern = luaL_checklstring(L, 2, &len);
  luaL_checktype(L, 3, LUA_TFUNCTION);
  lua_Integer concurrency = luaL_optinteger(L, 4, 1), run = luaL_optinteger(L, 5, 0);
  const char *group = luaL_optstring(L, 6, "");
  struct holt_record *record = holt__opt_record(L, 7);
  lua_Integer id = luaL_optinteger(L, 8, 0);
  bool is_member = group[0] != '\0', hears_own = lua_toboolean(L, 9);
  struct holt_err err;
  if (holt_subject_check(pattern, len, true, &err) != 0) return luaL_argerror(L, 2, err.message);
  luaL_argcheck(L, !is_member || len <= HOLT_GROUP_PATTERN_MAX, 2, "the pattern is too long for a group");
  luaL_argcheck(L, strlen(group) <= HOLT_NAME_MAX, 6, "the name of the group is too long");
  luaL_argcheck(L, !is_member || !hears_own, 9, "a handler with a group does not hear own events");
  if (node->node == NULL || holt_node_is_closing(node->node)) return holt_lua_fail_code(L, HOLT_ECLOSED);
  make_room(node);
  if (!holt__subscription_room(node, &err)) return holt_lua_fail(L, &err);
  if (is_member && holt_events_memberships(holt_node_events(node->node)) == HOLT_MEMBERSHIPS_MAX) {
    holt_err_set(&err, HOLT_ELIMIT,
                 "this node has %d handlers with a group; cover more subjects with one pattern",
                 HOLT_MEMBERSHIPS_MAX);
    return holt_lua_fail(L, &err);
  }
  lua_pushvalue(L, 3);
  int ref = luaL_ref(L, LUA_REGISTRYINDEX);
  struct lua_sub *sub = holt_alloc(sizeof *sub);
  sub->node = holt__node_retain(node);
  sub->refs = 1;
  sub->ref = ref;
  holt_record_assign(&sub->record, record);
  sub->is_once = is_once;
  sub->concurrency = (unsigned)concurrency;
  sub->run = run;
  sub->id = id;
  sub->pattern_len = len;
  memcpy(sub->pattern, pattern, len);
  snprintf(sub->group, sizeof sub->group, "%s", group);
  holt_list_init(&sub->lanes);
  holt_list_push(&node->subs, &sub->node_list);
  node->subscriptions.used++;
  sub->sub = holt_events_subscribe(holt_node_events(node->node), pattern, len, on_event, sub);
  if (is_member) holt_events_enrol(holt_node_events(node->node), sub->sub, group);
  if (hears_own) holt_events_hear_own(holt_node_events(node->node), sub->sub);
  holt_overlay_announce(holt_node_overlay(node->node));
  lua_pushboolean(L, 1);
  return 1;
}

int holt__l_on(lua_State *L) {
  return subscribe(L, false);
}
int holt__l_once(lua_State *L) {
  return subscribe(L, true);
}

/* Whether the subscription has the handler, or the id, at this index. */
static bool is_named_by(lua_State *L, int index, const struct lua_sub *sub) {
  if (lua_isinteger(L, index)) return sub->id == lua_tointeger(L, index);
  lua_rawgeti(L, LUA_REGISTRYINDEX, sub->ref);
  bool is_same = lua_rawequal(L, -1, index);
  lua_pop(L, 1);
  return is_same;
}

/* off(node, pattern, handler | id | nil, batch | nil) -> whether there was one, whether one is leaving.
 * Without a handler all of the pattern go. With a batch, a handler with a group only leaves it, and ends in
 * off_batch.
 */
int holt__l_off(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  size_t len;
  const char *pattern = luaL_checklstring(L, 2, &len);
  bool is_all = lua_isnoneornil(L, 3), found = false, is_leaving = false;
  lua_Integer batch = luaL_optinteger(L, 4, 0);
  if (!is_all && !lua_isinteger(L, 3)) luaL_checktype(L, 3, LUA_TFUNCTION);
  struct holt_events *events = holt_list_is_empty(&node->subs) ? NULL : holt_node_events(node->node);
  struct lua_sub *sub = events == NULL ? NULL : holt_events_subscriber(events, pattern, len, on_event, NULL);
  for (struct lua_sub *next; sub != NULL; sub = next) {
    next = holt_events_subscriber(events, pattern, len, on_event, sub->sub);
    if (sub->off_batch != 0) continue;
    if (!is_all && !is_named_by(L, 3, sub)) continue;
    if (batch != 0 && sub->group[0] != '\0') {
      holt_events_resign(events, sub->sub);
      sub->off_batch = batch;
      is_leaving = true;
    } else {
      sub_off(sub);
    }
    found = true;
    if (!is_all) break;
  }
  lua_pushboolean(L, found);
  lua_pushboolean(L, is_leaving);
  return 2;
}

/* off_batch(node, batch) -> whether later batches have handlers. Ends the handlers up to that batch. */
int holt__l_off_batch(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer batch = luaL_checkinteger(L, 2);
  bool has_more = false;
  HOLT_LIST_EACH(&node->subs, at, next) {
    struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (sub->off_batch > batch)
      has_more = true;
    else if (sub->off_batch != 0)
      sub_off(sub);
  }
  lua_pushboolean(L, has_more);
  return 1;
}

/* off_run(node, run, spares_groups): take away the subscriptions of that run of the script */
int holt__l_off_run(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer run = luaL_checkinteger(L, 2);
  HOLT_LIST_EACH(&node->subs, at, next) {
    struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (sub->run == run && (sub->group[0] == '\0' || !lua_toboolean(L, 3))) sub_off(sub);
  }
  return 0;
}

/* subscriptions(node, run) -> { { pattern =, f =, is_once =, hears_own =, group = } … }, those of this run of
 * the script, the oldest first */
int holt__l_subscriptions(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  bool wants_groups = lua_isnoneornil(L, 2); /* those with a group, of any run */
  lua_Integer run = luaL_optinteger(L, 2, 0), count = 0;
  lua_newtable(L);
  HOLT_LIST_EACH(&node->subs, at, next) {
    const struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (sub->off_batch != 0) continue;
    if (wants_groups ? sub->group[0] == '\0' : sub->run != run) continue;
    lua_createtable(L, 0, 5);
    lua_pushlstring(L, sub->pattern, sub->pattern_len);
    lua_setfield(L, -2, "pattern");
    lua_rawgeti(L, LUA_REGISTRYINDEX, sub->ref);
    lua_setfield(L, -2, "f");
    lua_pushboolean(L, sub->is_once);
    lua_setfield(L, -2, "is_once");
    lua_pushboolean(L, sub->sub->hears_own);
    lua_setfield(L, -2, "hears_own");
    if (sub->group[0] != '\0') {
      lua_pushstring(L, sub->group);
      lua_setfield(L, -2, "group");
    }
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

/* resubscribe(node, pattern, handler, new handler, concurrency, run, group, counters, id, hears_own) ->
 * whether there was one. Events that wait go to the new handler, in their order; a handler that runs goes on.
 */
int holt__l_resubscribe(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  size_t len;
  const char *pattern = luaL_checklstring(L, 2, &len);
  luaL_checktype(L, 4, LUA_TFUNCTION);
  lua_Integer concurrency = luaL_optinteger(L, 5, 1), run = luaL_checkinteger(L, 6);
  const char *group = luaL_optstring(L, 7, "");
  struct holt_record *record = holt__opt_record(L, 8);
  lua_Integer id = luaL_optinteger(L, 9, 0);
  bool found = false, hears_own = lua_toboolean(L, 10);
  HOLT_LIST_EACH(&node->subs, at, next) {
    struct lua_sub *sub = HOLT_CONTAINER(at, struct lua_sub, node_list);
    if (sub->off_batch != 0) continue;
    if (sub->run == run || sub->pattern_len != len || memcmp(sub->pattern, pattern, len) != 0) continue;
    found = is_named_by(L, 3, sub) && strcmp(sub->group, group) == 0 && sub->sub->hears_own == hears_own;
    if (!found) continue;
    lua_pushvalue(L, 4);
    lua_rawseti(L, LUA_REGISTRYINDEX, sub->ref);
    sub->concurrency = (unsigned)concurrency;
    sub->run = run;
    sub->id = id;
    if (group[0] != '\0') holt_events_set_leaving(holt_node_events(node->node), sub->sub, false);
    holt_record_assign(&sub->record, record);
    free(sub->place);
    sub->place = NULL;
    break;
  }
  lua_pushboolean(L, found);
  return 1;
}

/* --- The queue ------------------------------------------------------------------------------------ */

/* The deliveries that one call of holt__dispatch takes from the node's queue. */
struct slice {
  struct lua_node *node;
  unsigned taken;
  uint64_t until_ns;
};

static bool has_room(const struct lane *lane) {
  return lane->sub->concurrency == 0 || lane->active < lane->sub->concurrency;
}

/* True: the delivery is not for now. It has ended with its subscription, or waits in a lane. */
static bool set_aside(struct delivery delivery) {
  if (delivery.sub->sub == NULL) {
    end_delivery(delivery);
    return true;
  }
  struct lane *lane = holt__lane_find(delivery.sub, delivery.event->boot);
  if (lane == NULL || (lane->waiting.count == 0 && has_room(lane))) return false;
  holt__queue_push(&lane->waiting, delivery);
  return true;
}

static bool is_over(const struct slice *slice) {
  return slice->taken % BATCH == 0 && slice->taken > 0 &&
         holt_env_clock_ns(holt_script_env(slice->node->script)) >= slice->until_ns;
}

/* The next delivery whose handler may begin. False: the slice has none. */
static HOLT_INLINE bool take_next(struct slice *slice, struct delivery *out) {
  struct lua_node *node = slice->node;
  while (!is_over(slice) && node->queue.count > 0 && holt__handler_has_room(node)) {
    if (node->has_gap && node->before_gap == 0) break;
    if (node->has_gap) node->before_gap--;
    slice->taken++;
    *out = holt__queue_shift(&node->queue);
    if (!set_aside(*out)) return true;
  }
  return false;
}

/* --- One handler ---------------------------------------------------------------------------------- */

/* A handler that runs: on the C stack until it parks, then allocated. */
struct run {
  struct lua_sub *sub;
  struct holt_event *event;
  struct lane *lane;   /* NULL until it parks */
  uint64_t began_ns;   /* 0: it is not measured */
  struct slice *slice; /* has the deliveries that may follow it; NULL: none does */
};

struct parked_run {
  struct run run;
  struct lua_work work;
};

/* The handler is on top of the stack. */
static HOLT_COLD void note_place(lua_State *L, struct lua_sub *sub) {
  lua_Debug debug;
  char place[HOLT_TRACE_TEXT];
  lua_pushvalue(L, -1);
  lua_getinfo(L, ">S", &debug);
  snprintf(place, sizeof place, "%s:%d", debug.short_src, debug.linedefined);
  sub->place = holt_strdup(place);
}

static void measure(const struct run *run, enum holt_step_kind kind) {
  struct probe *probe = run->sub->node->probe;
  uint64_t took_ns = holt__probe_ns(run->sub->node) - run->began_ns;
  if (probe->trace != NULL) {
    struct holt_buf place = holt_buf_text(run->sub->place != NULL ? run->sub->place : "?");
    holt_trace_add(probe->trace, kind, run->event->boot, run->event->sequence, run->began_ns, place)
        ->took_ns = took_ns;
  }
  if (kind == HOLT_STEP_WAITING) return;
  uint64_t age_ns = holt_event_age_ms(run->event) * 1000000; /* as of the start of this turn */
  holt_histogram_add(&probe->handlers, took_ns);
  holt_histogram_add(&probe->events, run->lane == NULL ? age_ns + took_ns : age_ns);
}

static int run_push(lua_State *L, void *arg) {
  struct run *run = arg;
  lua_rawgeti(L, LUA_REGISTRYINDEX, run->sub->ref);
  const struct lua_node *node = run->sub->node;
  holt_record_enter(node->script, run->sub->record);
  if (run->began_ns != 0 && run->sub->place == NULL) note_place(L, run->sub);
  if (run->sub->is_once) sub_off(run->sub); /* `run` holds one reference more */
  const struct holt_event *event = run->event;
  struct holt__origin from = {.kind = "event", .subject = event->subject, .node = event->origin};
  return holt__values_push(L, node, event->codec, event->payload, &from);
}

static void run_parked(void *arg, struct holt_task *task) {
  const struct run *run = arg;
  struct lua_sub *sub = run->sub;
  struct parked_run *parked = holt_alloc(sizeof *parked);
  struct run *kept = &parked->run;
  *kept = *run;
  kept->slice = NULL;
  parked->work = (struct lua_work){.task = task, .subject = sub->pattern, .run = sub->run};
  holt_list_init(&parked->work.of_node);
  holt_list_push(&sub->node->work, &parked->work.of_node);
  if (run->began_ns != 0) measure(run, HOLT_STEP_WAITING);
  kept->lane = holt__lane_find(sub, run->event->boot);
  if (kept->lane == NULL) {
    kept->lane = holt_alloc(sizeof *kept->lane);
    kept->lane->sub = sub;
    kept->lane->boot = run->event->boot;
    holt_list_init(&kept->lane->runnable);
    holt_list_push(&sub->lanes, &kept->lane->of_sub);
  }
  kept->lane->active++;
  sub->node->handlers.used++;
  sub->refs++;
  holt_event_retain(run->event);
  holt_task_set_arg(task, kept);
}

static void run_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  struct run *run = arg;
  struct lua_sub *sub = run->sub;
  struct lua_node *node = sub->node;
  if (run->began_ns != 0) measure(run, ok ? HOLT_STEP_HANDLED : HOLT_STEP_RAISED);
  struct parked_run *parked = run->lane == NULL ? NULL : HOLT_CONTAINER(run, struct parked_run, run);
  if (!ok && !lua_isnil(co, -1) && !(parked != NULL && parked->work.is_canceled)) {
    char what[HOLT_SUBJECT_MAX + 128];
    snprintf(what, sizeof what, "handler of '%s' (event '%s' from '%s')", sub->pattern, run->event->subject,
             run->event->origin);
    holt_script_report(node->script, co, what, node->self_ref);
  } else if (ok && holt_lua_has_failed(co, count)) {
    holt_script_log_failure(node->script, co, count, NULL);
  }
  if (parked == NULL) return;
  struct lane *lane = run->lane;
  holt_event_release(run->event);
  holt_list_remove(&parked->work.of_node);
  free(parked);
  lane->active--;
  holt__handler_ended(node);
  if (lane->waiting.count > 0) {
    if (holt_list_is_empty(&lane->runnable)) holt_list_push(&node->lanes, &lane->runnable);
    holt_source_ready(node->script, &node->source);
  } else if (lane->active == 0) {
    holt__lane_free(lane);
  }
  holt__sub_release(sub);
}

static struct run run_of(struct delivery delivery, struct slice *slice) {
  return (struct run){.sub = delivery.sub,
                      .event = delivery.event,
                      .began_ns = holt__probe_ns(delivery.sub->node),
                      .slice = slice};
}

static bool run_next(void *arg) {
  struct run *run = arg;
  struct delivery next;
  if (run->slice == NULL || !take_next(run->slice, &next)) return false;
  if (run->began_ns != 0) measure(run, HOLT_STEP_HANDLED);
  end_delivery((struct delivery){.sub = run->sub, .event = run->event});
  *run = run_of(next, run->slice);
  return true;
}

static const struct holt_job run_job = {
    .push = run_push, .parked = run_parked, .ended = run_ended, .next = run_next};

bool holt__handles_event(const struct holt_task *task) {
  return holt_task_job(task) == &run_job;
}

/* Takes the delivery's reference of the subscription. Goes on with `slice` until a handler parks or raises.
 */
static void run_handler(struct delivery delivery, struct slice *slice) {
  struct run run = run_of(delivery, slice);
  if (holt_task_run(run.sub->node->script, &run_job, &run, NULL) == HOLT_ENOMEM)
    holt_log(HOLT_LOG_ERROR, "no memory to run the handler of '%s': event '%s' from '%s' is not handled",
             run.sub->pattern, run.event->subject, run.event->origin);
  end_delivery((struct delivery){.sub = run.sub, .event = run.event});
}

/* Events that waited behind a parked handler. The lane lives while it runs one: its own activity counts.
 * Each handler takes one from `budget`. */
static void run_lane(struct lane *lane, unsigned *budget) {
  struct lua_node *node = lane->sub->node;
  lane->active++; /* keeps it */
  while (lane->waiting.count > 0 && *budget > 0 &&
         lane->active - 1 < (lane->sub->concurrency == 0 ? 1u << 30 : lane->sub->concurrency) &&
         holt__handler_has_room(node)) {
    --*budget;
    run_handler(holt__queue_shift(&lane->waiting), NULL);
  }
  lane->active--;
  if (lane->active == 0 && lane->waiting.count == 0)
    holt__lane_free(lane);
  else if (lane->waiting.count > 0 && has_room(lane) && holt_list_is_empty(&lane->runnable))
    holt_list_push(&node->lanes, &lane->runnable); /* it has stopped for want of handlers, or of budget */
}

static void resume_lane(struct lane *lane, unsigned *budget) {
  struct lua_sub *sub = lane->sub;
  sub->refs++;
  run_lane(lane, budget);
  holt__sub_release(sub);
}

static bool is_echo_next(const struct delivery_queue *queue) {
  return queue->count > 0 && holt_event_is_echo(queue->items[queue->first].event);
}

/* The node is held. Returns whether echoes are left that may run. */
static HOLT_COLD bool dispatch_echoes(struct lua_node *node) {
  struct delivery_queue echoes = {0};
  if (node->node == NULL || !holt_events_has_echoes(holt_node_events(node->node))) return false;
  HOLT_LIST_EACH(&node->lanes, at, next) {
    struct lane *lane = HOLT_CONTAINER(at, struct lane, runnable);
    if (!is_echo_next(&lane->waiting) || !holt__handler_has_room(node)) continue;
    holt_list_remove(at);
    resume_lane(lane, &(unsigned){BATCH});
    return true; /* its handlers may have changed the list */
  }
  for (size_t left = node->queue.count; left > 0; left--) {
    struct delivery_queue *to = is_echo_next(&node->queue) ? &echoes : &node->queue;
    holt__queue_push(to, holt__queue_shift(&node->queue));
  }
  while (echoes.count > 0) {
    struct delivery delivery = holt__queue_shift(&echoes);
    if (!set_aside(delivery)) run_handler(delivery, NULL);
  }
  holt__queue_free(&echoes);
  return false;
}

bool holt__dispatch(struct lua_node *node) {
  if (node->is_held) return dispatch_echoes(node);
  for (unsigned budget = BATCH;
       budget > 0 && !holt_list_is_empty(&node->lanes) && holt__handler_has_room(node);)
    resume_lane(HOLT_CONTAINER(holt_list_shift(&node->lanes), struct lane, runnable), &budget);
  struct slice slice = {.node = node};
  if (node->queue.count > BATCH) slice.until_ns = holt_env_clock_ns(holt_script_env(node->script)) + SLICE_NS;
  for (struct delivery delivery; take_next(&slice, &delivery);) run_handler(delivery, &slice);
  return !node->is_crowded && (node->queue.count > 0 || !holt_list_is_empty(&node->lanes));
}

/* --- holt.event() --------------------------------------------------------------------------------- */

/* event() -> { id, subject, origin, boot, sequence, age, hops, late } within a handler, { subject, origin,
 * boot, hops, left } within a handler of requests, else nil */
int holt__l_event(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task != NULL && holt__request_event(L, task)) return 1;
  if (task == NULL || holt_task_job(task) != &run_job) {
    lua_pushnil(L);
    return 1;
  }
  const struct run *run = holt_task_arg(task);
  const struct holt_event *event = run->event;
  char boot[17];
  snprintf(boot, sizeof boot, "%016llx", (unsigned long long)event->boot);
  lua_createtable(L, 0, 8);
  holt__push_event_id(L, event->boot, event->sequence);
  lua_setfield(L, -2, "id");
  lua_pushlstring(L, event->subject, event->subject_len);
  lua_setfield(L, -2, "subject");
  lua_pushstring(L, event->origin);
  lua_setfield(L, -2, "origin");
  lua_pushstring(L, boot);
  lua_setfield(L, -2, "boot");
  lua_pushinteger(L, (lua_Integer)event->sequence);
  lua_setfield(L, -2, "sequence");
  lua_pushnumber(L, (lua_Number)holt_event_age_ms(event) / 1000.0);
  lua_setfield(L, -2, "age");
  lua_pushinteger(L, event->hops);
  lua_setfield(L, -2, "hops");
  lua_pushboolean(L, event->late);
  lua_setfield(L, -2, "late");
  uint8_t flags = holt_event_flags(event);
  if ((flags & HOLT_EVENT_IMPORTED) != 0) {
    lua_pushboolean(L, true);
    lua_setfield(L, -2, "imported");
    lua_pushboolean(L, (flags & HOLT_EVENT_RETAINED) != 0);
    lua_setfield(L, -2, "retained");
  }
  return 1;
}
