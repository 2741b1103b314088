/* dispatcher.c - the states, references and limits of a dispatcher. */
#include <stdlib.h>

#include "base/cold.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/state.h"
#include "scripting/dispatch/dispatch_impl.h"

static const unsigned MOVES[] = {
    [DISPATCHER_RUNNING] = HOLT_TO(DISPATCHER_HELD) | HOLT_TO(DISPATCHER_CLOSED),
    [DISPATCHER_HELD] = HOLT_TO(DISPATCHER_RUNNING) | HOLT_TO(DISPATCHER_CLOSED),
    [DISPATCHER_CLOSED] = 0,
};

void holt__dispatcher_move(struct holt_dispatcher *dispatcher, enum dispatcher_state next) {
  HOLT_MOVE(MOVES, dispatcher->state, next);
  bool is_closed = next == DISPATCHER_CLOSED;
  HOLT_ASSERT(is_closed == (dispatcher->config.events == NULL));
  HOLT_ASSERT(!is_closed || holt_list_is_empty(&dispatcher->subs));
  HOLT_ASSERT(!is_closed || dispatcher->queue.count == 0);
}

struct holt_dispatcher *holt_dispatcher_new(const struct holt_dispatcher_config *config) {
  struct holt_dispatcher *dispatcher = holt_alloc(sizeof *dispatcher);
  dispatcher->config = *config;
  dispatcher->state = DISPATCHER_RUNNING;
  dispatcher->refs = 1;
  holt_list_init(&dispatcher->subs);
  holt_list_init(&dispatcher->lanes);
  holt_list_init(&dispatcher->work);
  return dispatcher;
}

void holt_dispatcher_release(struct holt_dispatcher *dispatcher) {
  if (--dispatcher->refs > 0) return;
  HOLT_ASSERT(dispatcher->state == DISPATCHER_CLOSED);
  if (dispatcher->probe != NULL) free(dispatcher->probe->trace);
  free(dispatcher->probe);
  free(dispatcher);
}

struct holt_dispatch_limits *holt_dispatcher_limits(struct holt_dispatcher *dispatcher) {
  return &dispatcher->limits;
}

struct holt_list *holt_dispatcher_work(struct holt_dispatcher *dispatcher) {
  return &dispatcher->work;
}

struct holt_dispatch_probe *holt_dispatcher_measure(struct holt_dispatcher *dispatcher) {
  if (dispatcher->probe == NULL) dispatcher->probe = holt_alloc(sizeof *dispatcher->probe);
  return dispatcher->probe;
}

void holt__dispatcher_wake(struct holt_dispatcher *dispatcher) {
  holt_source_ready(dispatcher->config.script, dispatcher->config.source);
}

void holt_dispatcher_hold(struct holt_dispatcher *dispatcher, bool is_held) {
  if (dispatcher->state == DISPATCHER_CLOSED) return;
  enum dispatcher_state next = is_held ? DISPATCHER_HELD : DISPATCHER_RUNNING;
  if (dispatcher->state != next) holt__dispatcher_move(dispatcher, next);
  if (!is_held) holt__dispatcher_wake(dispatcher);
}

void holt_dispatcher_begin_gap(struct holt_dispatcher *dispatcher) {
  if (!dispatcher->has_gap) dispatcher->before_gap = dispatcher->queue.count;
  dispatcher->has_gap = true;
}

void holt_dispatcher_end_gap(struct holt_dispatcher *dispatcher) {
  dispatcher->has_gap = false;
}

/* --- Limits --------------------------------------------------------------------------------------------- */

int holt_dispatcher_check_room(struct holt_dispatcher *dispatcher, struct holt_err *err) {
  struct holt_limit *limit = &dispatcher->limits.subscriptions;
  if (limit->used >= limit->max)
    holt_script_run_chore(dispatcher->config.script); /* closes the watches of ended loops */
  if (limit->used < limit->max) return 0;
  limit->reached++;
  return holt_err_set(
      err, HOLT_ELIMIT,
      "this node has %llu subscriptions, which is the limit; end unneeded subscriptions (off, "
      "close), or raise the option max_subscriptions",
      (unsigned long long)limit->used);
}

static HOLT_COLD void begin_crowding(struct holt_dispatcher *dispatcher) {
  dispatcher->is_crowded = true;
  dispatcher->limits.handlers.reached++;
  uint64_t now = holt_env_now_ms(holt_script_env(dispatcher->config.script));
  if (!holt_log_limit_admits(&dispatcher->crowded_warning, now)) return;
  holt_log(HOLT_LOG_WARN,
           "%s: events wait: %llu of their handlers have not ended, which is the limit; holt tasks shows "
           "what they wait for, or raise the option max_tasks",
           dispatcher->config.name, (unsigned long long)dispatcher->limits.handlers.used);
}

bool holt__handler_has_room(struct holt_dispatcher *dispatcher) {
  if (dispatcher->limits.handlers.used < dispatcher->limits.handlers.max) return true;
  if (!dispatcher->is_crowded) begin_crowding(dispatcher);
  return false;
}

void holt__handler_ended(struct holt_dispatcher *dispatcher) {
  holt_limit_give(&dispatcher->limits.handlers);
  if (!dispatcher->is_crowded || dispatcher->state == DISPATCHER_CLOSED) return;
  dispatcher->is_crowded = false;
  holt__dispatcher_wake(dispatcher);
}
