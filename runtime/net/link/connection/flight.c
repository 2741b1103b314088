/* flight.c - the window of a connection, from the delays of its marks. */
#include "net/link/connection/flight.h"

enum {
  STEP_MAX = 64 << 10,
  STEPS = 16,        /* in a window */
  GROWTH = 4,        /* in a round trip, at most */
  BASE_MS = 30000,   /* An adaptive flight at its smallest window doubts an older base. */
  IDLE_TARGETS = 16, /* after so many target_ms without a mark, the path may be another one */
};

static uint32_t clamp(uint64_t value, uint32_t least, uint32_t most) {
  if (value < least) return least;
  return value > most ? most : (uint32_t)value;
}

static void set_window(struct holt_flight *flight, uint64_t bytes) {
  flight->window = clamp(bytes, flight->is_adaptive ? HOLT_ADAPTIVE_MIN : HOLT_FLIGHT_MIN, HOLT_FLIGHT_MAX);
  if (!flight->is_adaptive)
    flight->step = clamp(flight->window / STEPS, HOLT_STEP_MIN, STEP_MAX);
  else if (flight->step > flight->window / 2)
    flight->step = flight->window / 2;
}

void holt__flight_init(struct holt_flight *flight, uint32_t target_ms) {
  *flight = (struct holt_flight){.target_ms = target_ms};
  set_window(flight, HOLT_FLIGHT_FIRST);
}

void holt__flight_init_adaptive(struct holt_flight *flight) {
  *flight = (struct holt_flight){.is_adaptive = true,
                                 .target_ms = HOLT_ADAPTIVE_TARGET_MS,
                                 .window = HOLT_ADAPTIVE_FIRST,
                                 .step = HOLT_ADAPTIVE_STEP_MIN};
}

static bool has_rested(const struct holt_flight *flight, uint64_t now_ms) {
  return flight->marked == flight->arrived &&
         now_ms > flight->echo_ms + (uint64_t)IDLE_TARGETS * flight->target_ms;
}

static void forget_path(struct holt_flight *flight, uint32_t first_window) {
  flight->has_base = false;
  if (flight->window > first_window) set_window(flight, first_window);
}

/* A trickle says nothing about the speed of a path, so what went before a pause is not under way. */
void holt__flight_resume(struct holt_flight *flight, uint64_t now_ms) {
  bool has_paused = now_ms > flight->written_ms + flight->trip_ms;
  if (has_paused && flight->marked == flight->arrived) flight->settled = flight->sent;
  if (!has_rested(flight, now_ms)) return;
  forget_path(flight, HOLT_ADAPTIVE_FIRST);
  flight->echo_ms = now_ms;
}

struct holt_mark holt__flight_mark(struct holt_flight *flight, uint64_t now_ms) {
  if (has_rested(flight, now_ms)) forget_path(flight, HOLT_FLIGHT_FIRST);
  uint64_t from = flight->settled > flight->arrived ? flight->settled : flight->arrived;
  flight->marked = flight->sent;
  return (struct holt_mark){
      .position = flight->sent, .in_flight = (uint32_t)(flight->sent - from), .sent_ms = (uint32_t)now_ms};
}

/* At the smallest window the queues hold next to nothing of ours. A delay that remains is the path's own, or
 * the clocks have drifted apart: it is the new base. */
static bool is_new_base(const struct holt_flight *flight, const struct holt_mark *echo) {
  if (!flight->has_base) return true;
  return !flight->is_adaptive && flight->window == HOLT_FLIGHT_MIN && echo->in_flight <= 2 * HOLT_FLIGHT_MIN;
}

/* On a narrow path even the smallest window fills a queue. So an adaptive flight lets the path run empty
 * before it takes a new base (compare ProbeRTT of BBR). */
static void drain_for_base(struct holt_flight *flight, uint64_t now_ms) {
  if (flight->window == HOLT_ADAPTIVE_MIN && now_ms >= flight->base_taken_ms + BASE_MS)
    flight->is_draining = true;
  if (!flight->is_draining || flight->marked > flight->arrived) return;
  flight->is_draining = false;
  flight->has_base = false;
}

/* It rises more slowly than it falls, so that one pause of the receiver leaves little behind. Behind bulk it
 * rises at once, to what the last byte under way will take: the first window of a backlog delays the
 * acknowledgements of TCP so much that the other side can send no further echo for a while. */
static void smooth_trip(struct holt_flight *flight, uint32_t trip_ms, uint32_t queued_ms,
                        uint64_t in_flight) {
  bool is_behind_bulk = in_flight >= HOLT_ADAPTIVE_STEP_MIN;
  uint64_t times = is_behind_bulk ? clamp((flight->sent - flight->arrived) / in_flight, 0, GROWTH) : 0;
  trip_ms = clamp(trip_ms + times * queued_ms, 1, INT32_MAX);
  if (flight->trip_ms == 0 || (trip_ms > flight->trip_ms && is_behind_bulk))
    flight->trip_ms = trip_ms;
  else if (trip_ms > flight->trip_ms)
    flight->trip_ms += (trip_ms - flight->trip_ms) / 4;
  else
    flight->trip_ms = trip_ms + (flight->trip_ms - trip_ms) / 2;
}

/* A round trip that has leapt falls back at once when a later mark finds the path empty and fast. */
static void doubt_trip(struct holt_flight *flight, uint32_t before_ms, uint32_t trip_ms) {
  if (holt__flight_is_check_due(flight) && flight->arrived > flight->doubted) {
    flight->doubted = 0;
    if (trip_ms < flight->trip_ms) flight->trip_ms = trip_ms;
  }
  if (flight->trip_ms > 2 * (uint64_t)before_ms) flight->doubted = flight->marked;
}

int holt__flight_echo(struct holt_flight *flight, const struct holt_mark *echo, uint64_t now_ms) {
  if (echo->position <= flight->arrived || echo->position > flight->marked) return HOLT_EPROTOCOL;
  if (echo->position <= flight->untimed) {
    flight->arrived = echo->position;
    flight->is_draining = false;
    return 0;
  }
  uint32_t delay_ms = echo->arrived_ms - echo->sent_ms; /* all of these wrap */
  bool is_base = is_new_base(flight, echo);
  if (is_base || delay_ms - flight->base_ms > INT32_MAX) flight->base_ms = delay_ms;
  if (is_base) flight->base_taken_ms = now_ms;
  flight->has_base = true;
  flight->arrived = echo->position;

  uint32_t trip_ms = clamp((uint32_t)now_ms - echo->sent_ms, 1, INT32_MAX);
  uint32_t queued_ms = clamp(delay_ms - flight->base_ms, 0, trip_ms);
  uint64_t in_flight = clamp(echo->in_flight, 0, HOLT_FLIGHT_MAX);
  uint32_t before_ms = flight->trip_ms;
  smooth_trip(flight, trip_ms, queued_ms, in_flight);
  doubt_trip(flight, before_ms, trip_ms);
  if (flight->is_adaptive) drain_for_base(flight, now_ms);
  bool is_trickle = in_flight < HOLT_ADAPTIVE_STEP_MIN && queued_ms <= flight->target_ms;
  if (flight->is_adaptive && is_trickle) return 0;
  flight->echo_ms = now_ms;

  uint64_t fitting = in_flight * ((uint64_t)trip_ms - queued_ms + flight->target_ms) / trip_ms;
  if (flight->is_adaptive) flight->step = clamp(fitting / STEPS, HOLT_ADAPTIVE_STEP_MIN, STEP_MAX);
  bool is_path_idle = !is_base && queued_ms <= flight->target_ms / 8;
  if (is_path_idle || fitting > GROWTH * in_flight) fitting = GROWTH * in_flight;

  /* One late mark costs a quarter at most: the receiver may have paused. */
  uint64_t least = queued_ms > flight->target_ms ? flight->window / 4 * 3 : flight->window;
  set_window(flight, fitting > least ? fitting : least);
  return 0;
}
