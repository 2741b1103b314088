/* flight.h - how many bytes a connection may have under way, so that the queues on its path stay short.
 *
 * The sender puts marks between its bytes, and the receiver echoes each with the time of its arrival. A mark
 * that took longer than the fastest one has waited in a queue for the difference (compare LEDBAT, RFC 6817).
 * The window follows the bytes that the path delivers in a round trip plus `target_ms`.
 * Pure: no connection, no clock. */
#ifndef HOLT_LINK_CONNECTION_FLIGHT_H
#define HOLT_LINK_CONNECTION_FLIGHT_H

#include "wire/wire.h"

enum {
  HOLT_FLIGHT_MIN = 16 << 10,    /* of the window, in bytes */
  HOLT_FLIGHT_FIRST = 272 << 10, /* the first chunk of a snapshot fits */
  HOLT_FLIGHT_MAX = 32 << 20,
};

struct holt_flight {
  uint64_t sent, marked, arrived; /* bytes so far: written; up to the last mark; up to the last echo */
  uint64_t echo_ms;               /* when the last echo came */
  bool has_base;
  uint32_t window;
  uint32_t step;      /* a mark is due after so many bytes; also the size of a piece */
  uint32_t target_ms; /* how long bytes may wait in queues */
  uint32_t base_ms;   /* the delay of the fastest mark, plus the difference of the two clocks */
};

void holt__flight_init(struct holt_flight *flight, uint32_t target_ms);
static inline bool holt__flight_has_room(const struct holt_flight *flight) {
  return flight->sent - flight->arrived < flight->window;
}
static inline bool holt__flight_is_mark_due(const struct holt_flight *flight) {
  return flight->sent - flight->marked >= flight->step;
}
/* The mark that follows the bytes sent so far. */
struct holt_mark holt__flight_mark(struct holt_flight *flight, uint64_t now_ms);
/* HOLT_EPROTOCOL: no such mark is under way, and nothing has changed. */
int holt__flight_echo(struct holt_flight *flight, const struct holt_mark *echo, uint64_t now_ms);

#endif /* HOLT_LINK_CONNECTION_FLIGHT_H */
