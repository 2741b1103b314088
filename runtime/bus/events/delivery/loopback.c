/* loopback.c - the backlog of *echoes*: own events on their way to the subscriptions of this node that ask
 * for them. It behaves like the window of a link.
 *
 * - An echo counts with all its memory until its handlers have returned or parked.
 * - The backlog is full: emitters wait at its gate, in turn.
 * - It has been full for STALL_MS, and no echo was done: it is stalled, for example because a handler emits
 * to itself. Until an echo is done, further ones are dropped and reported as a gap. */
#include "bus/events/delivery/delivery_impl.h"

enum { BYTES_MAX = 4 * 1024 * 1024, STALL_MS = 1000 };

static void on_stall(void *arg) {
  struct holt_events *events = arg;
  events->delivery->echoes.is_stalled = true;
  holt__gate_open(events, &events->delivery->echoes.gate);
}

void holt__echoes_init(struct holt_events *events) {
  holt__gate_init(&events->delivery->echoes.gate);
  holt_timer_init(&events->delivery->echoes.stall, events->env, on_stall, events);
}

int holt__echo_room(struct holt_events *events, struct holt_buf subject, bool has_turn) {
  struct holt_echoes *echoes = &events->delivery->echoes;
  if (!has_turn && holt__gate_holds(events, &echoes->gate, subject)) return HOLT_EAGAIN;
  if (echoes->bytes < BYTES_MAX) return 0;
  if (echoes->is_stalled) return HOLT_ESTALLED;
  if (!holt_timer_is_active(&echoes->stall)) holt_timer_start(&echoes->stall, STALL_MS);
  return holt__gate_refuse(events, &echoes->gate, subject);
}

void holt__echo_done(struct holt_events *events, size_t cost) {
  struct holt_echoes *echoes = &events->delivery->echoes;
  HOLT_ASSERT(echoes->bytes >= cost);
  echoes->bytes -= cost;
  echoes->is_stalled = false;
  holt_timer_stop(&echoes->stall);
  holt__gate_open(events, &echoes->gate);
}

bool holt_events_has_echoes(const struct holt_events *events) {
  return events->delivery->echoes.bytes > 0;
}
