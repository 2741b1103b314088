/* flight.c - the window of a connection, from the delays of its marks. */
#include "link/connection/flight.h"

enum {
  STEP_MIN = 4 << 10,
  STEP_MAX = 64 << 10,
  STEPS = 16,        /* in a window */
  GROWTH = 4,        /* in a round trip, at most */
  IDLE_TARGETS = 16, /* after so many target_ms without a mark, the path may be another one */
};

static uint32_t clamp(uint64_t value, uint32_t least, uint32_t most) {
  if (value < least) return least;
  return value > most ? most : (uint32_t)value;
}

static void set_window(struct holt_flight *flight, uint64_t bytes) {
  flight->window = clamp(bytes, HOLT_FLIGHT_MIN, HOLT_FLIGHT_MAX);
  flight->step = clamp(flight->window / STEPS, STEP_MIN, STEP_MAX);
}

void holt__flight_init(struct holt_flight *flight, uint32_t target_ms) {
  *flight = (struct holt_flight){.target_ms = target_ms};
  set_window(flight, HOLT_FLIGHT_FIRST);
}

struct holt_mark holt__flight_mark(struct holt_flight *flight, uint64_t now_ms) {
  if (flight->marked == flight->arrived &&
      now_ms > flight->echo_ms + (uint64_t)IDLE_TARGETS * flight->target_ms) {
    flight->has_base = false;
    if (flight->window > HOLT_FLIGHT_FIRST) set_window(flight, HOLT_FLIGHT_FIRST);
  }
  flight->marked = flight->sent;
  return (struct holt_mark){.position = flight->sent,
                            .in_flight = (uint32_t)(flight->sent - flight->arrived),
                            .sent_ms = (uint32_t)now_ms};
}

/* At the smallest window the queues hold next to nothing of ours. A delay that remains is the path's own, or
 * the clocks have drifted apart: it is the new base. */
static bool is_new_base(const struct holt_flight *flight, const struct holt_mark *echo) {
  if (!flight->has_base) return true;
  return flight->window == HOLT_FLIGHT_MIN && echo->in_flight <= 2 * HOLT_FLIGHT_MIN;
}

int holt__flight_echo(struct holt_flight *flight, const struct holt_mark *echo, uint64_t now_ms) {
  if (echo->position <= flight->arrived || echo->position > flight->marked) return HOLT_EPROTOCOL;
  uint32_t delay_ms = echo->arrived_ms - echo->sent_ms; /* all of these wrap */
  bool is_base = is_new_base(flight, echo);
  if (is_base || delay_ms - flight->base_ms > INT32_MAX) flight->base_ms = delay_ms;
  flight->has_base = true;
  flight->arrived = echo->position;
  flight->echo_ms = now_ms;

  uint32_t trip_ms = clamp((uint32_t)now_ms - echo->sent_ms, 1, INT32_MAX);
  uint32_t queued_ms = clamp(delay_ms - flight->base_ms, 0, trip_ms);
  uint64_t in_flight = clamp(echo->in_flight, 0, HOLT_FLIGHT_MAX);
  uint64_t fitting = in_flight * ((uint64_t)trip_ms - queued_ms + flight->target_ms) / trip_ms;
  bool is_path_idle = !is_base && queued_ms <= flight->target_ms / 8;
  if (is_path_idle || fitting > GROWTH * in_flight) fitting = GROWTH * in_flight;

  /* One late mark costs a quarter at most: the receiver may have paused. */
  uint64_t least = queued_ms > flight->target_ms ? flight->window / 4 * 3 : flight->window;
  set_window(flight, fitting > least ? fitting : least);
  return 0;
}
