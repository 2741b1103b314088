/* wait_queue.h - emitters that wait for room. Each waits at the link or the listener that had none, so it
 * holds up only those who need the same one. At one gate they take turns in the order they came. */
#ifndef HOLT_EVENTS_CORE_WAIT_QUEUE_H
#define HOLT_EVENTS_CORE_WAIT_QUEUE_H

#include "bus/events/events.h"

struct holt_gate {
  struct holt_list node; /* in gates->busy while there may be waiters */
  struct holt_list waiters;
  bool is_open; /* there may be room: its first waiter gets a turn */
};

struct holt_gates {
  struct holt_list busy;
  struct holt_gate lobby;           /* always open: the waiters of gates that are gone */
  struct holt_gate *refused;        /* the gate of the last HOLT_EAGAIN … */
  uint64_t refused_subject;         /* … and the hash of its subject */
  struct holt_events_waiter *woken; /* whose turn it is, until the next emit of its subject … */
  struct holt_gate *woken_at;       /* … and where it waited */
  struct holt_post wake;
};

void holt__gates_init(struct holt_events *events);
/* The node closes: every waiter is called. */
void holt__gates_wake_all(struct holt_events *events);
/* Links may have room. */
void holt__gates_open_all(struct holt_events *events);
static inline bool holt__gates_are_busy(const struct holt_gates *gates) {
  return gates->woken != NULL || !holt_list_is_empty(&gates->busy);
}
/* Whether this emit is the one whose turn it is. It then passes all who wait. */
bool holt__gates_take_turn(struct holt_events *events, struct holt_buf subject);

void holt__gate_init(struct holt_gate *gate);
/* Its waiters try again. */
void holt__gate_close(struct holt_events *events, struct holt_gate *gate);
/* There may be room behind it. */
void holt__gate_open(struct holt_events *events, struct holt_gate *gate);
/* Whether others wait there; the emit then has to wait behind them. */
bool holt__gate_holds(struct holt_events *events, struct holt_gate *gate, struct holt_buf subject);
/* There is no room behind it. Returns HOLT_EAGAIN. */
int holt__gate_refuse(struct holt_events *events, struct holt_gate *gate, struct holt_buf subject);

#endif /* HOLT_EVENTS_CORE_WAIT_QUEUE_H */
