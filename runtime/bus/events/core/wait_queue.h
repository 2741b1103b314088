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

void holt__gates_init(struct holt_events *events);
void holt__gates_free(struct holt_events *events);
/* The node closes: every waiter is called. */
void holt__gates_wake_all(struct holt_events *events);
/* Links may have room. */
void holt__gates_open_all(struct holt_events *events);
/* Whether some emitter waits, or has its turn. */
bool holt__gates_are_busy(const struct holt_events *events);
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
