/* subscription.c - the handlers of a dispatcher, and the lanes of their origins. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cold.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/state.h"
#include "scripting/dispatch/dispatch_impl.h"
#include "scripting/script/ref.h"

static const unsigned MOVES[] = {
    [SUB_ON] = HOLT_TO(SUB_RESIGNED) | HOLT_TO(SUB_OFF),
    [SUB_RESIGNED] = HOLT_TO(SUB_OFF),
    [SUB_OFF] = 0,
};

static bool has_group(const struct subscription *sub) {
  return sub->handler.group[0] != '\0';
}

static void move(struct subscription *sub, enum sub_state next) {
  HOLT_MOVE(MOVES, sub->state, next);
  HOLT_ASSERT((next == SUB_OFF) == (sub->sub == NULL));
  HOLT_ASSERT((next == SUB_OFF) == holt_list_is_empty(&sub->node));
  HOLT_ASSERT(next != SUB_RESIGNED || has_group(sub));
}

void holt__sub_release(struct subscription *sub) {
  if (--sub->refs > 0) return;
  holt_dispatcher_release(sub->dispatcher);
  holt_record_assign(&sub->handler.record, NULL);
  free(sub->handler.place);
  free(sub);
}

void holt__delivery_end(struct holt_delivery delivery) {
  holt_event_done(delivery.event);
  holt__sub_release(holt__sub_of(delivery.handler));
}

/* --- Lanes ---------------------------------------------------------------------------------------------- */

struct lane *holt__lane_new(struct subscription *sub, uint64_t boot) {
  struct lane *lane = holt_alloc(sizeof *lane);
  lane->sub = sub;
  lane->boot = boot;
  holt_list_init(&lane->runnable);
  holt_list_push(&sub->lanes, &lane->of_sub);
  return lane;
}

struct lane *holt__lane_find(struct subscription *sub, uint64_t boot) {
  HOLT_LIST_EACH(&sub->lanes, at, next) {
    struct lane *lane = HOLT_CONTAINER(at, struct lane, of_sub);
    if (lane->boot == boot) return lane;
  }
  return NULL;
}

void holt__lane_free(struct lane *lane) {
  holt_list_remove(&lane->of_sub);
  holt_list_remove(&lane->runnable);
  holt__queue_free(&lane->waiting);
  free(lane);
}

/* --- The index ------------------------------------------------------------------------------------------ */

static uint64_t key_of(struct holt_buf pattern, const void *function) {
  return holt_hash_bytes((uintptr_t)function, pattern.data, pattern.len);
}

static struct subscription *sub_in_ring(struct holt_list *at) {
  return HOLT_CONTAINER(at, struct subscription, same_key);
}

static void index_add(struct subscription *sub) {
  struct holt_dispatcher *dispatcher = sub->dispatcher;
  if (sub->handler.id != 0) holt_map_set(&dispatcher->by_id, (uint64_t)sub->handler.id, sub);
  holt_list_init(&sub->same_key);
  struct subscription *oldest = holt_map_get(&dispatcher->by_key, sub->key);
  if (oldest == NULL || sub->sub->number < oldest->sub->number)
    holt_map_set(&dispatcher->by_key, sub->key, sub);
  if (oldest == NULL) return;
  struct holt_list *next = &oldest->same_key;
  if (sub->sub->number >
      oldest->sub->number) /* One that a reload has given this function may be older than some. */
    while (sub_in_ring(next->prev)->sub->number > sub->sub->number) next = next->prev;
  holt_list_push(next, &sub->same_key);
}

static void index_remove(struct subscription *sub) {
  struct holt_dispatcher *dispatcher = sub->dispatcher;
  holt_map_remove(&dispatcher->by_id, (uint64_t)sub->handler.id);
  if (holt_list_is_empty(&sub->same_key))
    holt_map_remove(&dispatcher->by_key, sub->key);
  else if (holt_map_get(&dispatcher->by_key, sub->key) == sub)
    holt_map_set(&dispatcher->by_key, sub->key, sub_in_ring(sub->same_key.next));
  holt_list_remove(&sub->same_key);
}

struct holt_handler *holt_dispatcher_find(struct holt_dispatcher *dispatcher, struct holt_buf pattern,
                                          const void *function) {
  struct subscription *oldest = holt_map_get(&dispatcher->by_key, key_of(pattern, function)), *sub = oldest;
  if (oldest == NULL) return NULL;
  do {
    struct holt_handler *handler = &sub->handler;
    bool may_match = sub->function == function && handler->pattern_len == pattern.len;
    if (may_match && memcmp(handler->pattern, pattern.data, pattern.len) == 0) return handler;
    sub = sub_in_ring(sub->same_key.next);
  } while (sub != oldest);
  return NULL;
}

struct holt_handler *holt_dispatcher_find_id(struct holt_dispatcher *dispatcher, int64_t id) {
  struct subscription *sub = holt_map_get(&dispatcher->by_id, (uint64_t)id);
  return sub == NULL ? NULL : &sub->handler;
}

/* --- Turning on ----------------------------------------------------------------------------------------- */

/* One for each delivery in `early`. The member releases its inputs in order, so the one that it releases
 * belongs to the oldest delivery. */
struct early_event {
  struct holt_input input;
  struct holt_dispatcher *dispatcher;
};

static void on_caught_up(struct holt_input *input) {
  struct early_event *early = HOLT_CONTAINER(input, struct early_event, input);
  struct holt_dispatcher *dispatcher = early->dispatcher;
  free(early);
  holt__queue_push(&dispatcher->queue, holt__queue_shift(&dispatcher->early));
  holt__dispatcher_wake(dispatcher);
}

static HOLT_NOINLINE void hold(struct holt_dispatcher *dispatcher, struct holt_delivery delivery) {
  struct early_event *early = holt_alloc(sizeof *early);
  early->dispatcher = dispatcher;
  holt__queue_push(&dispatcher->early, delivery);
  holt_freshness_hold(dispatcher->config.member, HOLT_INPUT_BUS, &early->input, on_caught_up);
}

/* An echo tells the script only of writes that it knows, and no sender would keep it at a stop. */
static bool is_early(struct holt_cluster *member, const struct holt_event *event) {
  if (member == NULL || holt_event_is_echo(event)) return false;
  return !holt_freshness_admit(member, HOLT_INPUT_BUS);
}

static void on_event(void *arg, struct holt_event *event) {
  struct subscription *sub = arg;
  if (sub->is_retired) {
    holt_event_done(event);
    return;
  }
  struct holt_delivery delivery = {.handler = &sub->handler, .event = event};
  sub->refs++;
  if (is_early(sub->dispatcher->config.member, event)) {
    hold(sub->dispatcher, delivery);
    return;
  }
  holt__queue_push(&sub->dispatcher->queue, delivery);
  holt__dispatcher_wake(sub->dispatcher);
}

static bool are_groups_full(const struct holt_dispatcher *dispatcher) {
  return holt_events_memberships(dispatcher->config.events) == HOLT_MEMBERSHIPS_MAX;
}

/* End one handler that has resigned, and that no event waits for. */
static void evict(struct holt_dispatcher *dispatcher) {
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    struct subscription *sub = HOLT_CONTAINER(at, struct subscription, node);
    if (sub->state != SUB_RESIGNED || sub->refs > 1) continue;
    holt_handler_off(&sub->handler);
    return;
  }
}

int holt_dispatcher_make_room(struct holt_dispatcher *dispatcher, bool is_member, struct holt_err *err) {
  const struct holt_limit *limit = &dispatcher->limits.subscriptions;
  if (are_groups_full(dispatcher) || limit->used >= limit->max) evict(dispatcher);
  int rc = holt_dispatcher_check_room(dispatcher, err);
  if (rc != 0) return rc;
  if (!is_member || !are_groups_full(dispatcher)) return 0;
  return holt_err_set(err, HOLT_ELIMIT,
                      "this node has %d handlers with a group; cover more subjects with one pattern",
                      HOLT_MEMBERSHIPS_MAX);
}

static void configure(struct holt_handler *handler, const struct holt_handler_config *config) {
  holt_record_assign(&handler->record, config->record);
  handler->concurrency = config->concurrency;
  handler->run = config->run;
  handler->id = config->id;
  struct subscription *sub = holt__sub_of(handler);
  sub->function = config->function;
  sub->key = key_of(config->pattern, config->function);
}

void holt_dispatcher_on(struct holt_dispatcher *dispatcher, const struct holt_handler_config *config,
                        int ref) {
  HOLT_ASSERT(dispatcher->state != DISPATCHER_CLOSED);
  HOLT_ASSERT(config->pattern.len <= HOLT_SUBJECT_MAX);
  struct holt_events *events = dispatcher->config.events;
  struct subscription *sub = holt_alloc(sizeof *sub);
  struct holt_handler *handler = &sub->handler;
  configure(handler, config);
  handler->ref = ref;
  handler->is_once = config->is_once;
  handler->hears_own = config->hears_own;
  handler->pattern_len = config->pattern.len;
  memcpy(handler->pattern, config->pattern.data, config->pattern.len);
  snprintf(handler->group, sizeof handler->group, "%s", config->group);
  sub->dispatcher = dispatcher;
  sub->state = SUB_ON;
  sub->refs = 1;
  holt_list_init(&sub->lanes);
  holt_list_push(&dispatcher->subs, &sub->node);
  dispatcher->refs++;
  dispatcher->limits.subscriptions.used++;
  sub->sub = holt_events_subscribe(events, handler->pattern, handler->pattern_len, on_event, sub);
  index_add(sub);
  if (has_group(sub)) holt_events_enrol(events, sub->sub, handler->group);
  if (handler->hears_own) holt_events_hear_own(events, sub->sub);
}

void holt_handler_replace(struct holt_handler *handler, const struct holt_handler_config *config) {
  struct subscription *sub = holt__sub_of(handler);
  HOLT_ASSERT(sub->state == SUB_ON);
  if (has_group(sub)) holt_events_set_leaving(sub->dispatcher->config.events, sub->sub, false);
  sub->is_retired = false;
  index_remove(sub);
  configure(handler, config);
  index_add(sub);
  free(handler->place);
  handler->place = NULL;
}

struct holt_handler *holt_dispatcher_next(struct holt_dispatcher *dispatcher, struct holt_handler *handler) {
  struct holt_list *at = handler == NULL ? dispatcher->subs.next : holt__sub_of(handler)->node.next;
  return at == &dispatcher->subs ? NULL : &HOLT_CONTAINER(at, struct subscription, node)->handler;
}

struct holt_handler *holt_dispatcher_next_of(struct holt_dispatcher *dispatcher, struct holt_buf pattern,
                                             struct holt_handler *handler) {
  if (holt_list_is_empty(&dispatcher->subs)) return NULL;
  struct holt_sub *after = handler == NULL ? NULL : holt__sub_of(handler)->sub;
  struct subscription *sub = holt_events_subscriber(dispatcher->config.events, (const char *)pattern.data,
                                                    pattern.len, on_event, after);
  return sub == NULL ? NULL : &sub->handler;
}

/* --- Turning off ---------------------------------------------------------------------------------------- */

bool holt__sub_is_of_run(const struct subscription *sub, int64_t run) {
  return run < 0 || sub->handler.run == run;
}

bool holt_dispatcher_leave_groups(struct holt_dispatcher *dispatcher, int64_t run) {
  bool has_any = false;
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    const struct subscription *sub = HOLT_CONTAINER(at, struct subscription, node);
    if (!holt__sub_is_of_run(sub, run)) continue;
    if (has_group(sub)) holt_events_set_leaving(dispatcher->config.events, sub->sub, true);
    if (has_group(sub) || sub->is_retired) has_any = true;
  }
  return has_any;
}

void holt_handler_resign(struct holt_handler *handler, int64_t batch) {
  struct subscription *sub = holt__sub_of(handler);
  holt_events_resign(sub->dispatcher->config.events, sub->sub);
  index_remove(sub);
  sub->batch = batch;
  move(sub, SUB_RESIGNED);
}

bool holt_handler_has_resigned(struct holt_handler *handler) {
  return holt__sub_of(handler)->state == SUB_RESIGNED;
}

HOLT_COLD void holt_handler_off(struct holt_handler *handler) {
  struct subscription *sub = holt__sub_of(handler);
  struct holt_dispatcher *dispatcher = sub->dispatcher;
  if (sub->state == SUB_OFF) return;
  if (sub->state == SUB_ON) index_remove(sub);
  holt_events_unsubscribe(dispatcher->config.events, sub->sub);
  holt_limit_give(&dispatcher->limits.subscriptions);
  sub->sub = NULL;
  holt_list_remove(&sub->node);
  move(sub, SUB_OFF);
  holt_script_unref(dispatcher->config.script, &handler->ref);
  HOLT_LIST_EACH(&sub->lanes, at, next) {
    struct lane *lane = HOLT_CONTAINER(at, struct lane, of_sub);
    while (lane->waiting.count > 0) {
      holt_event_done(holt__queue_shift(&lane->waiting).event);
      sub->refs--; /* The reference of the list is still there. */
    }
    if (lane->active == 0) holt__lane_free(lane);
  }
  holt__sub_release(sub);
}

bool holt_dispatcher_off_batch(struct holt_dispatcher *dispatcher, int64_t batch) {
  bool has_more = false;
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    struct subscription *sub = HOLT_CONTAINER(at, struct subscription, node);
    if (sub->state != SUB_RESIGNED) continue;
    if (sub->batch > batch)
      has_more = true;
    else
      holt_handler_off(&sub->handler);
  }
  return has_more;
}

static void retire_awaited(const struct delivery_queue *queue, int64_t run) {
  for (size_t i = 0; i < queue->count; i++) {
    struct subscription *sub = holt__sub_of(holt__queue_at(queue, i)->handler);
    if (sub->handler.run == run && !has_group(sub)) sub->is_retired = true;
  }
}

void holt_dispatcher_off_run(struct holt_dispatcher *dispatcher, int64_t run, bool spares_awaited) {
  if (spares_awaited && dispatcher->config.member != NULL) {
    retire_awaited(&dispatcher->early, run);
    retire_awaited(&dispatcher->queue, run); /* The member may have released these in this turn. */
  }
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    struct subscription *sub = HOLT_CONTAINER(at, struct subscription, node);
    bool is_spared = spares_awaited && (has_group(sub) || sub->is_retired);
    if (sub->handler.run == run && !is_spared) holt_handler_off(&sub->handler);
  }
}

void holt_dispatcher_close(struct holt_dispatcher *dispatcher) {
  HOLT_ASSERT(dispatcher->early.count == 0);
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    holt_handler_off(&HOLT_CONTAINER(at, struct subscription, node)->handler);
  }
  while (dispatcher->queue.count > 0) holt__delivery_end(holt__queue_shift(&dispatcher->queue));
  holt__queue_free(&dispatcher->queue);
  holt__queue_free(&dispatcher->early);
  holt_map_free(&dispatcher->by_id);
  holt_map_free(&dispatcher->by_key);
  dispatcher->config =
      (struct holt_dispatcher_config){.script = dispatcher->config.script, .ops = dispatcher->config.ops};
  holt__dispatcher_move(dispatcher, DISPATCHER_CLOSED);
}
