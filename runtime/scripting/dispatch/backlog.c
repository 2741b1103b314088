/* backlog.c - the events that wait for their handlers: how many they are, and how old. */
#include "scripting/dispatch/dispatch_impl.h"

size_t holt_dispatcher_queued(const struct holt_dispatcher *dispatcher) {
  return dispatcher->queue.count + dispatcher->early.count;
}

static void count_backlogs(const struct delivery_queue *queue) {
  for (size_t i = 0; i < queue->count; i++) {
    struct holt_record *record = holt__queue_at(queue, i)->handler->record;
    if (record != NULL) record->backlog++;
  }
}

void holt_dispatcher_count_backlogs(struct holt_dispatcher *dispatcher) {
  count_backlogs(&dispatcher->queue);
  count_backlogs(&dispatcher->early);
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    struct subscription *sub = HOLT_CONTAINER(at, struct subscription, node);
    if (sub->handler.record == NULL) continue;
    HOLT_LIST_EACH(&sub->lanes, lane, after) {
      sub->handler.record->backlog += HOLT_CONTAINER(lane, struct lane, of_sub)->waiting.count;
    }
  }
}

static bool is_leaving(const struct subscription *sub, int64_t run) {
  if (sub->state == SUB_OFF || !holt__sub_is_of_run(sub, run)) return false;
  if (sub->is_retired) return true;
  return sub->handler.group[0] != '\0' && sub->sub->membership->is_leaving;
}

/* The age of the oldest event in the queue for a leaving handler, if that is more than `lag_ms`. */
static uint64_t lag_of(const struct delivery_queue *queue, int64_t run, uint64_t lag_ms) {
  for (size_t i = 0; i < queue->count; i++) {
    const struct holt_delivery *delivery = holt__queue_at(queue, i);
    if (!is_leaving(holt__sub_of(delivery->handler), run)) continue;
    uint64_t age_ms = holt_event_age_ms(delivery->event);
    if (age_ms > lag_ms) lag_ms = age_ms;
  }
  return lag_ms;
}

uint64_t holt_dispatcher_group_lag_ms(struct holt_dispatcher *dispatcher, int64_t run) {
  if (dispatcher->state == DISPATCHER_CLOSED) return 0;
  uint64_t lag_ms = holt_events_take_oldest_ms(dispatcher->config.events);
  lag_ms = lag_of(&dispatcher->queue, run, lag_ms);
  lag_ms = lag_of(&dispatcher->early, run, lag_ms);
  HOLT_LIST_EACH(&dispatcher->subs, at, next) {
    struct subscription *sub = HOLT_CONTAINER(at, struct subscription, node);
    HOLT_LIST_EACH(&sub->lanes, lane, after) {
      lag_ms = lag_of(&HOLT_CONTAINER(lane, struct lane, of_sub)->waiting, run, lag_ms);
    }
  }
  return lag_ms;
}
