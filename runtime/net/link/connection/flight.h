/* flight.h - how many bytes a connection may have under way, so that the queues on its path stay short.
 *
 * The sender puts marks between its bytes, and the receiver echoes each with the time of its arrival. A mark
 * that took longer than the fastest one has waited in a queue for the difference (compare LEDBAT, RFC 6817).
 * The window follows the bytes that the path delivers in a round trip plus `target_ms`.
 *
 * An *adaptive* flight is for paths that may be very narrow, such as a client's. It begins small, shrinks
 * further, and sizes its steps by the measured speed.
 * Pure: no connection, no clock. */
#ifndef HOLT_LINK_CONNECTION_FLIGHT_H
#define HOLT_LINK_CONNECTION_FLIGHT_H

#include "net/wire/wire.h"

enum {
  HOLT_FLIGHT_MIN = 16 << 10,    /* of the window, in bytes */
  HOLT_FLIGHT_FIRST = 272 << 10, /* the first chunk of a snapshot fits */
  HOLT_FLIGHT_MAX = 32 << 20,
  HOLT_STEP_MIN = 4 << 10,

  HOLT_ADAPTIVE_STEP_MIN = 1280,                    /* With its mark and TLS it fits into one packet. */
  HOLT_ADAPTIVE_MIN = 4 * HOLT_ADAPTIVE_STEP_MIN,   /* TCP needs four packets to repair a loss quickly. */
  HOLT_ADAPTIVE_FIRST = 8 * HOLT_ADAPTIVE_STEP_MIN, /* about TCP's first window */
  HOLT_ADAPTIVE_TARGET_MS = 250,
};

struct holt_flight {
  uint64_t sent, marked, arrived; /* bytes so far: written; up to the last mark; up to the last echo */
  uint64_t echo_ms;               /* when the last echo came */
  bool has_base;
  uint32_t window;
  uint32_t step;      /* a mark is due after so many bytes; also the size of a piece */
  uint32_t target_ms; /* how long bytes may wait in queues */
  uint32_t base_ms;   /* the delay of the fastest mark, plus the difference of the two clocks */
  uint32_t trip_ms;   /* The smoothed round trip of marks, with its time in queues. 0 before the first. */

  bool is_adaptive;
  bool is_draining; /* Nothing is written until all marks are echoed. */
  uint64_t base_taken_ms;
  uint64_t untimed;    /* The marks up to here measure nothing. */
  uint64_t settled;    /* Bytes up to here were written a round trip before the later ones. */
  uint64_t written_ms; /* When `sent` last grew. */
  uint64_t doubted; /* `marked` when `trip_ms` more than doubled, until a later mark has checked it; or 0. */
};

void holt__flight_init(struct holt_flight *flight, uint32_t target_ms);
void holt__flight_init_adaptive(struct holt_flight *flight);
/* For an adaptive flight, before each write: it takes account of the pause since the last one. */
void holt__flight_resume(struct holt_flight *flight, uint64_t now_ms);
/* This node has stood still, so the delay of the marks that are under way is not the path's. */
static inline void holt__flight_forgive(struct holt_flight *flight) {
  if (flight->is_adaptive) flight->untimed = flight->marked;
}
static inline bool holt__flight_has_room(const struct holt_flight *flight) {
  return flight->sent - flight->arrived < flight->window && !flight->is_draining;
}
static inline bool holt__flight_is_mark_due(const struct holt_flight *flight) {
  return flight->sent - flight->marked >= flight->step;
}
/* One end may only have stood still, and a mark on the empty path would show that. */
static inline bool holt__flight_is_check_due(const struct holt_flight *flight) {
  return flight->doubted != 0 && flight->marked == flight->arrived;
}
/* The mark that follows the bytes sent so far. */
struct holt_mark holt__flight_mark(struct holt_flight *flight, uint64_t now_ms);
/* HOLT_EPROTOCOL: no such mark is under way, and nothing has changed. */
int holt__flight_echo(struct holt_flight *flight, const struct holt_mark *echo, uint64_t now_ms);

#endif /* HOLT_LINK_CONNECTION_FLIGHT_H */
