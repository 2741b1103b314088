/* estimate.h - what the clock of another node shows, and the median of several clocks.
 *
 * Pure: times come in as data, in milliseconds. A clock is given by its *origin*: the time of day that it
 * shows, minus the monotonic time. An origin stays the same until somebody sets the clock. */
#ifndef HOLT_CLUSTER_TIME_ESTIMATE_H
#define HOLT_CLUSTER_TIME_ESTIMATE_H

#include "base/buf.h"

/* Clocks that differ by no more than this count as equal. */
enum { HOLT_CLOCK_TOLERANCE_MS = 50 };
#define HOLT_CLOCK_MAX_MS ((int64_t)1 << 53)

/* How well a node knows the cluster's time of day. Reports carry these numbers. */
enum holt_time_state {
  HOLT_TIME_UNKNOWN, /* it has not heard enough voters yet */
  HOLT_TIME_PARTIAL, /* a member of 0.9.0 reports this before it has applied version 5 */
  HOLT_TIME_AGREED
};

/* What a node says about its clocks. The origins refer to its own monotonic time. */
struct holt_clock_report {
  int64_t asked_ms; /* the monotonic time in the request that it answers; -1: it answers none */
  int64_t now_ms;
  int64_t own_origin_ms, cluster_origin_ms;
  enum holt_time_state state;
};
void holt_clock_report_write(struct holt_writer *out, const struct holt_clock_report *report);

/* The clocks of the node at the other end of one connection. Zero-initialised. */
struct holt_remote_clock {
  bool is_measured;
  int64_t low_ms, high_ms; /* the bounds of its monotonic time minus ours */
  int64_t ask_at_ms, retry_ms;
  struct holt_clock_report report; /* the last one */
};

/* True: send a request with `now_ms`. One is due every `period_ms`, and sooner after a slow or lost answer.
 */
bool holt_remote_clock_poll(struct holt_remote_clock *remote, int64_t now_ms, int64_t period_ms);
/* Take a report. False: it is malformed, and nothing has changed. */
bool holt_remote_clock_read(struct holt_remote_clock *remote, struct holt_reader *in, int64_t now_ms,
                            int64_t period_ms);
/* About the shortest round trip so far; 0: none is measured. */
static inline uint64_t holt_remote_clock_trip_ms(const struct holt_remote_clock *remote) {
  return (uint64_t)(remote->high_ms - remote->low_ms);
}
/* Convert an origin of a measured node's report to our monotonic time. The result is `own_origin_ms` if the
 * measurement cannot tell the two apart. Otherwise it is ahead of the truth by at most the tolerance. */
int64_t holt_remote_clock_origin(const struct holt_remote_clock *remote, int64_t reported_ms,
                                 int64_t own_origin_ms);

/* The median of at least one origin; sorts them. An even count has two candidates. It takes the one that is
 * not before 2020, else the one nearer to `*previous_ms` (borrowed, may be NULL), else the earlier one. */
int64_t holt_clock_median(int64_t *origins_ms, uint32_t count, const int64_t *previous_ms, int64_t now_ms);

#endif /* HOLT_CLUSTER_TIME_ESTIMATE_H */
