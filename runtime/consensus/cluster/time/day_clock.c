/* day_clock.c - see day_clock.h. */
#include "consensus/cluster/time/day_clock.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"

enum { NOISE_MS = 3, TRIES = 3 };
enum { CONFIRM_MS = 1000 }; /* Clocks that are set one after the other within this time are not logged. */

static int64_t monotonic_ms(struct holt_env *env) {
  return (int64_t)(holt_env_clock_ns(env) / 1000000);
}

static int64_t bounded_ms(double seconds) {
  const double most_ms = (double)HOLT_CLOCK_MAX_MS / 2, ms = seconds * 1000;
  if (ms > most_ms) return (int64_t)most_ms;
  return (int64_t)(ms > -most_ms ? ms : -most_ms);
}

/* A process that is interrupted between two readings must not take that for a step of its clock. */
bool holt_day_clock_look(struct holt_day_clock *clock, struct holt_env *env) {
  struct holt_clock_report *present = &clock->present;
  int64_t origin_ms = 0;
  present->asked_ms = -1;
  for (int i = 0; i < TRIES; i++) {
    present->now_ms = monotonic_ms(env);
    clock->wall_s = holt_env_wall_s(env);
    origin_ms = bounded_ms(clock->wall_s) - present->now_ms;
    if (llabs(origin_ms - present->own_origin_ms) <= NOISE_MS) return false;
    if (monotonic_ms(env) == present->now_ms) break;
  }
  present->own_origin_ms = origin_ms;
  return true;
}

void holt_day_clock_set(struct holt_day_clock *clock, int64_t origin_ms, enum holt_time_state state) {
  HOLT_ASSERT(state != HOLT_TIME_UNKNOWN);
  clock->present.cluster_origin_ms = origin_ms;
  clock->present.state = state;
}

bool holt_day_clock_follow(struct holt_day_clock *clock, const struct holt_remote_clock *remote) {
  if (!remote->is_measured || remote->report.state == HOLT_TIME_UNKNOWN) return false;
  int64_t origin_ms =
      holt_remote_clock_origin(remote, remote->report.cluster_origin_ms, clock->present.own_origin_ms);
  holt_day_clock_set(clock, origin_ms, remote->report.state);
  return true;
}

struct holt_time_of_day holt_day_clock_read(const struct holt_day_clock *clock) {
  const struct holt_clock_report *present = &clock->present;
  struct holt_time_of_day time = {.state = present->state, .now_s = clock->wall_s};
  if (time.state != HOLT_TIME_UNKNOWN) time.offset_ms = present->own_origin_ms - present->cluster_origin_ms;
  if (time.offset_ms != 0) time.now_s = (double)(present->cluster_origin_ms + present->now_ms) / 1000;
  return time;
}

void holt_day_clock_watch(struct holt_day_clock *clock, const char *node_name) {
  int64_t offset_ms = holt_day_clock_read(clock).offset_ms, now_ms = clock->present.now_ms;
  bool is_wrong = llabs(offset_ms) > HOLT_CLOCK_WRONG_MS;
  if (is_wrong == clock->is_wrong) clock->confirmed_ms = now_ms;
  if (now_ms < clock->confirmed_ms + CONFIRM_MS) return;
  clock->is_wrong = is_wrong;
  clock->confirmed_ms = now_ms;
  if (is_wrong)
    holt_log(
        HOLT_LOG_WARN,
        "%s: the clock of this node is %.0f s %s the cluster's time of day; check the time service (NTP) "
        "here and at the voters",
        node_name, (double)llabs(offset_ms) / 1000, offset_ms > 0 ? "ahead of" : "behind");
  else
    holt_log(HOLT_LOG_INFO, "%s: the clock of this node agrees with the cluster's time of day again",
             node_name);
}

bool holt_clock_report_renew(struct holt_clock_report *told, const struct holt_clock_report *present) {
  bool has_moved = llabs(told->own_origin_ms - present->own_origin_ms) > HOLT_CLOCK_TOLERANCE_MS ||
                   llabs(told->cluster_origin_ms - present->cluster_origin_ms) > HOLT_CLOCK_TOLERANCE_MS;
  if (!has_moved && told->state == present->state) return false;
  *told = *present;
  return true;
}
