/* wait_queue.c - see wait_queue.h. One waiter at a time has its turn; open gates take turns, too. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "bus/events/core/core.h"

struct holt_gates {
  struct holt_list busy;
  struct holt_gate lobby;           /* always open: the waiters of gates that are gone */
  struct holt_gate *refused;        /* the gate of the last HOLT_EAGAIN … */
  uint64_t refused_subject;         /* … and the hash of its subject */
  struct holt_events_waiter *woken; /* whose turn it is, until the next emit of its subject … */
  struct holt_gate *woken_at;       /* … and where it waited */
  struct holt_post wake;
};

static uint64_t hash_of(struct holt_buf subject) {
  return holt_hash_bytes(0, subject.data, subject.len);
}

static struct holt_events_waiter *next_at(struct holt_gate *gate) {
  struct holt_list *node = holt_list_shift(&gate->waiters);
  return node == NULL ? NULL : HOLT_CONTAINER(node, struct holt_events_waiter, node);
}

static void mark_busy(struct holt_gates *gates, struct holt_gate *gate) {
  if (holt_list_is_empty(&gate->node)) holt_list_push(&gates->busy, &gate->node);
}

static void wake_next(void *arg) {
  struct holt_gates *gates = arg;
  if (gates->woken != NULL) return;
  HOLT_LIST_EACH(&gates->busy, node, next) {
    struct holt_gate *gate = HOLT_CONTAINER(node, struct holt_gate, node);
    if (!gate->is_open && !holt_list_is_empty(&gate->waiters)) continue;
    struct holt_events_waiter *waiter = next_at(gate);
    holt_list_remove(&gate->node);
    if (waiter == NULL) continue;
    if (!holt_list_is_empty(&gate->waiters)) mark_busy(gates, gate);
    waiter->is_retry = true;
    gates->woken = waiter;
    gates->woken_at = gate;
    waiter->cb(waiter->arg);
    return;
  }
}

void holt__gate_init(struct holt_gate *gate) {
  holt_list_init(&gate->node);
  holt_list_init(&gate->waiters);
  gate->is_open = true;
}

void holt__gates_init(struct holt_events *events) {
  events->gates = holt_alloc(sizeof *events->gates);
  holt_list_init(&events->gates->busy);
  holt__gate_init(&events->gates->lobby);
  holt_post_init(&events->gates->wake, wake_next, events->gates);
}

void holt__gates_free(struct holt_events *events) {
  holt_post_cancel(&events->gates->wake);
  free(events->gates);
}

bool holt__gates_are_busy(const struct holt_events *events) {
  return events->gates->woken != NULL || !holt_list_is_empty(&events->gates->busy);
}

void holt__gates_wake_all(struct holt_events *events) {
  for (struct holt_list *node; (node = holt_list_shift(&events->gates->busy)) != NULL;) {
    struct holt_gate *gate = HOLT_CONTAINER(node, struct holt_gate, node);
    for (struct holt_events_waiter *waiter; (waiter = next_at(gate)) != NULL;) waiter->cb(waiter->arg);
  }
}

void holt__gates_open_all(struct holt_events *events) {
  HOLT_LIST_EACH(&events->gates->busy, node, next)
    HOLT_CONTAINER(node, struct holt_gate, node)->is_open = true;
  wake_next(events->gates);
}

static void end_turn(struct holt_events *events) {
  struct holt_gates *gates = events->gates;
  gates->woken = NULL;
  gates->woken_at = NULL;
  if (!holt_list_is_empty(&gates->busy)) holt_env_post(events->env, &gates->wake);
}

bool holt__gates_take_turn(struct holt_events *events, struct holt_buf subject) {
  if (events->gates->woken == NULL || events->gates->woken->subject != hash_of(subject)) return false;
  end_turn(events);
  return true;
}

void holt__gate_close(struct holt_events *events, struct holt_gate *gate) {
  struct holt_gates *gates = events->gates;
  if (gates->refused == gate) gates->refused = NULL;
  if (gates->woken_at == gate) gates->woken_at = NULL;
  holt_list_remove(&gate->node);
  if (holt_list_is_empty(&gate->waiters)) return;
  holt_list_move(&gates->lobby.waiters, &gate->waiters);
  mark_busy(gates, &gates->lobby);
  holt_env_post(events->env, &gates->wake);
}

void holt__gate_open(struct holt_events *events, struct holt_gate *gate) {
  gate->is_open = true;
  if (!holt_list_is_empty(&gate->waiters)) holt_env_post(events->env, &events->gates->wake);
}

static void note_refusal(struct holt_events *events, struct holt_gate *gate, struct holt_buf subject) {
  events->gates->refused = gate;
  events->gates->refused_subject = hash_of(subject);
}

bool holt__gate_holds(struct holt_events *events, struct holt_gate *gate, struct holt_buf subject) {
  if (holt_list_is_empty(&gate->waiters) && gate != events->gates->woken_at) return false;
  note_refusal(events, gate, subject);
  return true;
}

int holt__gate_refuse(struct holt_events *events, struct holt_gate *gate, struct holt_buf subject) {
  gate->is_open = false;
  note_refusal(events, gate, subject);
  return HOLT_EAGAIN;
}

void holt_events_wait(struct holt_events *events, struct holt_events_waiter *waiter, void (*cb)(void *arg),
                      void *arg) {
  struct holt_gates *gates = events->gates;
  struct holt_gate *gate = gates->refused != NULL ? gates->refused : &gates->lobby;
  waiter->cb = cb;
  waiter->arg = arg;
  waiter->subject = gates->refused_subject;
  holt_list_push(waiter->is_retry ? gate->waiters.next : &gate->waiters, &waiter->node);
  mark_busy(gates, gate);
  if (gate->is_open) holt_env_post(events->env, &gates->wake);
}

void holt_events_wait_cancel(struct holt_events *events, struct holt_events_waiter *waiter) {
  if (waiter->node.next != NULL) holt_list_remove(&waiter->node);
  if (events->gates->woken == waiter) end_turn(events);
  /* The next one may be smaller. */
  HOLT_LIST_EACH(&events->gates->busy, node, next)
    holt__gate_open(events, HOLT_CONTAINER(node, struct holt_gate, node));
}
