/* run.c - a task for each event that waits for its handler.
 *
 * - Between turns holt_dispatcher_run runs a handler for each, in a coroutine of the pool.
 * - Returned or raised: the event is done. Parked: it is done too (its credit goes back), but the handler
 *   keeps it for holt.event().
 * - Handlers that return at once follow each other in one coroutine, each as a task of its own.
 * - While a handler is parked, later events of that origin for that subscription wait in a lane (unless
 *   `concurrency` allows more); when it ends, the lane goes on with the next run.
 * - As many handlers are parked as there may be (`max_tasks`): the next events wait, with their credit, until
 *   one has ended.
 * - The dispatcher is held for a drain: events wait in the same way, and the sender keeps them for the next
 *   start. Only echoes of the node's own events go on, since no sender keeps these.
 * - A gap waits to be told: the events that came after it wait for the next run. */
#include <stdlib.h>

#include "base/cold.h"
#include "base/log.h"
#include "base/mem.h"
#include "scripting/dispatch/dispatch_impl.h"

/* Handlers run in batches. Quick ones get further batches before the next turn of the loop: if a turn read
 * more events than it handles, a whole window of them would wait, and leave the processor's cache. */
#define BATCH    1024
#define SLICE_NS 2000000

/* --- The queue ------------------------------------------------------------------------------------ */

/* The deliveries that one call of holt_dispatcher_run takes from the queue. */
struct slice {
  struct holt_dispatcher *dispatcher;
  unsigned taken;
  uint64_t until_ns;
};

static bool has_room(const struct lane *lane) {
  return lane->sub->handler.concurrency == 0 || lane->active < lane->sub->handler.concurrency;
}

/* True: the delivery is not for now. It has ended with its subscription, or waits in a lane. */
static bool set_aside(struct holt_delivery delivery) {
  struct subscription *sub = holt__sub_of(delivery.handler);
  if (sub->state == SUB_OFF) {
    holt__delivery_end(delivery);
    return true;
  }
  struct lane *lane = holt__lane_find(sub, delivery.event->boot);
  if (lane == NULL || (lane->waiting.count == 0 && has_room(lane))) return false;
  holt__queue_push(&lane->waiting, delivery);
  return true;
}

static bool is_over(const struct slice *slice) {
  return slice->taken % BATCH == 0 && slice->taken > 0 &&
         holt_env_clock_ns(holt_script_env(slice->dispatcher->config.script)) >= slice->until_ns;
}

/* The next delivery whose handler may begin. False: the slice has none. */
static HOLT_INLINE bool take_next(struct slice *slice, struct holt_delivery *out) {
  struct holt_dispatcher *dispatcher = slice->dispatcher;
  while (!is_over(slice) && dispatcher->queue.count > 0 && holt__handler_has_room(dispatcher)) {
    if (dispatcher->has_gap && dispatcher->before_gap == 0) break;
    if (dispatcher->has_gap) dispatcher->before_gap--;
    slice->taken++;
    *out = holt__queue_shift(&dispatcher->queue);
    if (!set_aside(*out)) return true;
  }
  return false;
}

/* --- One handler ---------------------------------------------------------------------------------------- */

/* A handler that runs: on the C stack until it parks, then allocated. */
struct run {
  struct holt_delivery delivery;
  struct lane *lane;   /* NULL until it parks */
  uint64_t began_ns;   /* 0: it is not measured */
  struct slice *slice; /* has the deliveries that may follow it; NULL: none does */
};

struct parked_run {
  struct run run;
  struct holt_handling work;
};

static struct holt_dispatcher *dispatcher_of(struct holt_delivery delivery) {
  return holt__sub_of(delivery.handler)->dispatcher;
}

/* The time, where the dispatcher measures; else 0. */
static uint64_t probe_ns(const struct holt_dispatcher *dispatcher) {
  return dispatcher->probe != NULL ? holt_env_clock_ns(holt_script_env(dispatcher->config.script)) : 0;
}

static void measure(const struct run *run, enum holt_step_kind kind) {
  const struct holt_dispatcher *dispatcher = dispatcher_of(run->delivery);
  const struct holt_event *event = run->delivery.event;
  struct holt_dispatch_probe *probe = dispatcher->probe;
  uint64_t took_ns = probe_ns(dispatcher) - run->began_ns;
  if (probe->trace != NULL) {
    const char *known = run->delivery.handler->place;
    struct holt_buf place = holt_buf_text(known != NULL ? known : "?");
    holt_trace_add(probe->trace, kind, event->boot, event->sequence, run->began_ns, place)->took_ns = took_ns;
  }
  if (kind == HOLT_STEP_WAITING) return;
  uint64_t age_ns = holt_event_age_ms(event) * 1000000; /* as of the start of this turn */
  holt_histogram_add(&probe->handlers, took_ns);
  holt_histogram_add(&probe->events, run->lane == NULL ? age_ns + took_ns : age_ns);
}

static int run_push(lua_State *L, void *arg) {
  const struct run *run = arg;
  const struct holt_dispatcher_config *config = &dispatcher_of(run->delivery)->config;
  return config->ops->push(L, config->owner, &run->delivery);
}

static void run_parked(void *arg, struct holt_task *task) {
  const struct run *run = arg;
  struct subscription *sub = holt__sub_of(run->delivery.handler);
  struct holt_event *event = run->delivery.event;
  struct parked_run *parked = holt_alloc(sizeof *parked);
  struct run *kept = &parked->run;
  *kept = *run;
  kept->slice = NULL;
  parked->work =
      (struct holt_handling){.task = task, .subject = sub->handler.pattern, .run = sub->handler.run};
  holt_list_push(&sub->dispatcher->work, &parked->work.node);
  if (run->began_ns != 0) measure(run, HOLT_STEP_WAITING);
  kept->lane = holt__lane_find(sub, event->boot);
  if (kept->lane == NULL) kept->lane = holt__lane_new(sub, event->boot);
  kept->lane->active++;
  sub->dispatcher->limits.handlers.used++;
  sub->refs++;
  holt_event_retain(event);
  holt_task_set_arg(task, kept);
}

/* The lane of a parked handler goes on. */
static void parked_free(struct parked_run *parked) {
  struct lane *lane = parked->run.lane;
  struct subscription *sub = lane->sub;
  struct holt_dispatcher *dispatcher = sub->dispatcher;
  holt_event_release(parked->run.delivery.event);
  holt_list_remove(&parked->work.node);
  free(parked);
  lane->active--;
  holt__handler_ended(dispatcher);
  if (lane->waiting.count > 0) {
    if (holt_list_is_empty(&lane->runnable)) holt_list_push(&dispatcher->lanes, &lane->runnable);
    holt__dispatcher_wake(dispatcher);
  } else if (lane->active == 0) {
    holt__lane_free(lane);
  }
  holt__sub_release(sub);
}

static void run_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  struct run *run = arg;
  const struct holt_dispatcher_config *config = &dispatcher_of(run->delivery)->config;
  if (run->began_ns != 0) measure(run, ok ? HOLT_STEP_HANDLED : HOLT_STEP_RAISED);
  struct parked_run *parked = run->lane == NULL ? NULL : HOLT_CONTAINER(run, struct parked_run, run);
  struct holt_task_end end = {.script = config->script, .co = co, .count = count, .ok = ok};
  end.is_canceled = parked != NULL && parked->work.is_canceled;
  config->ops->ended(config->owner, &run->delivery, &end);
  if (parked != NULL) parked_free(parked);
}

static struct run run_of(struct holt_delivery delivery, struct slice *slice) {
  holt_event_note_begun(delivery.event);
  return (struct run){.delivery = delivery, .began_ns = probe_ns(dispatcher_of(delivery)), .slice = slice};
}

static bool run_next(void *arg) {
  struct run *run = arg;
  struct holt_delivery next;
  if (run->slice == NULL || !take_next(run->slice, &next)) return false;
  if (run->began_ns != 0) measure(run, HOLT_STEP_HANDLED);
  holt__delivery_end(run->delivery);
  *run = run_of(next, run->slice);
  return true;
}

static const struct holt_job run_job = {
    .push = run_push, .parked = run_parked, .ended = run_ended, .next = run_next};

const struct holt_event *holt_dispatch_event_of(const struct holt_task *task) {
  if (holt_task_job(task) != &run_job) return NULL;
  const struct run *run = holt_task_arg(task);
  return run->delivery.event;
}

/* Takes the delivery's reference of the subscription. Goes on with `slice` until a handler parks or raises.
 */
static void run_handler(struct holt_delivery delivery, struct slice *slice) {
  struct run run = run_of(delivery, slice);
  if (holt_task_run(dispatcher_of(delivery)->config.script, &run_job, &run) == HOLT_ENOMEM)
    holt_log(HOLT_LOG_ERROR, "no memory to run the handler of '%s': event '%s' from '%s' is not handled",
             run.delivery.handler->pattern, run.delivery.event->subject, run.delivery.event->origin);
  holt__delivery_end(run.delivery);
}

/* --- Lanes and turns ------------------------------------------------------------------------------------ */

/* Within run_lane, which counts as one of the lane's active handlers. */
static bool may_go_on(const struct lane *lane) {
  unsigned concurrency = lane->sub->handler.concurrency;
  if (lane->waiting.count == 0) return false;
  return concurrency == 0 || lane->active - 1 < concurrency;
}

/* Events that waited behind a parked handler. The lane lives while it runs one: its own activity counts.
 * Each handler takes one from `budget`. */
static void run_lane(struct lane *lane, unsigned *budget) {
  struct holt_dispatcher *dispatcher = lane->sub->dispatcher;
  lane->active++; /* keeps it */
  while (may_go_on(lane) && *budget > 0 && holt__handler_has_room(dispatcher)) {
    --*budget;
    run_handler(holt__queue_shift(&lane->waiting), NULL);
  }
  lane->active--;
  if (lane->active == 0 && lane->waiting.count == 0)
    holt__lane_free(lane);
  else if (lane->waiting.count > 0 && has_room(lane) && holt_list_is_empty(&lane->runnable))
    holt_list_push(&dispatcher->lanes, &lane->runnable); /* It lacked handlers, or budget. */
}

static void resume_lane(struct lane *lane, unsigned *budget) {
  struct subscription *sub = lane->sub;
  sub->refs++;
  run_lane(lane, budget);
  holt__sub_release(sub);
}

static bool is_echo_next(const struct delivery_queue *queue) {
  return queue->count > 0 && holt_event_is_echo(holt__queue_at(queue, 0)->event);
}

/* The dispatcher is held. Returns whether echoes are left that may run. */
static HOLT_COLD bool dispatch_echoes(struct holt_dispatcher *dispatcher) {
  struct delivery_queue echoes = {0};
  if (!holt_events_has_echoes(dispatcher->config.events)) return false;
  HOLT_LIST_EACH(&dispatcher->lanes, at, next) {
    struct lane *lane = HOLT_CONTAINER(at, struct lane, runnable);
    if (!is_echo_next(&lane->waiting) || !holt__handler_has_room(dispatcher)) continue;
    holt_list_remove(at);
    resume_lane(lane, &(unsigned){BATCH});
    return true; /* its handlers may have changed the list */
  }
  for (size_t left = dispatcher->queue.count; left > 0; left--) {
    struct delivery_queue *to = is_echo_next(&dispatcher->queue) ? &echoes : &dispatcher->queue;
    holt__queue_push(to, holt__queue_shift(&dispatcher->queue));
  }
  while (echoes.count > 0) {
    struct holt_delivery delivery = holt__queue_shift(&echoes);
    if (!set_aside(delivery)) run_handler(delivery, NULL);
  }
  holt__queue_free(&echoes);
  return false;
}

bool holt_dispatcher_run(struct holt_dispatcher *dispatcher) {
  if (dispatcher->state == DISPATCHER_HELD) return dispatch_echoes(dispatcher);
  for (unsigned budget = BATCH;
       budget > 0 && !holt_list_is_empty(&dispatcher->lanes) && holt__handler_has_room(dispatcher);)
    resume_lane(HOLT_CONTAINER(holt_list_shift(&dispatcher->lanes), struct lane, runnable), &budget);
  struct slice slice = {.dispatcher = dispatcher};
  if (dispatcher->queue.count > BATCH)
    slice.until_ns = holt_env_clock_ns(holt_script_env(dispatcher->config.script)) + SLICE_NS;
  for (struct holt_delivery delivery; take_next(&slice, &delivery);) run_handler(delivery, &slice);
  return !dispatcher->is_crowded && (dispatcher->queue.count > 0 || !holt_list_is_empty(&dispatcher->lanes));
}
