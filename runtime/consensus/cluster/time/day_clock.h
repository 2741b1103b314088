/* day_clock.h - the cluster's time of day at one node, beside that node's own clock.
 *
 * Members and clients each keep one, and set it from what they hear. In between it runs on monotonic time,
 * so setting the node's own clock does not move it. */
#ifndef HOLT_CLUSTER_TIME_DAY_CLOCK_H
#define HOLT_CLUSTER_TIME_DAY_CLOCK_H

#include "consensus/cluster/time/estimate.h"
#include "env/env.h"

/* A clock that differs from the cluster's time by more than this is reported as wrong. */
enum { HOLT_CLOCK_WRONG_MS = 3000 };

/* Zero-initialised. */
struct holt_day_clock {
  struct holt_clock_report present; /* as of the last look */
  double wall_s;                    /* the node's own clock at that look */
  bool is_wrong;                    /* what the log has said last */
  int64_t confirmed_ms;             /* when that was last true */
};

struct holt_time_of_day {
  enum holt_time_state state;
  double now_s;      /* since 1970; the node's own clock while the state is unknown */
  int64_t offset_ms; /* how far the node's own clock is ahead */
};

/* Read the machine's clocks; the other functions refer to that moment. True: its time of day was set. */
bool holt_day_clock_look(struct holt_day_clock *clock, struct holt_env *env);
void holt_day_clock_set(struct holt_day_clock *clock, int64_t origin_ms, enum holt_time_state state);
/* Take the cluster's time from another node. False: that node has told none. */
bool holt_day_clock_follow(struct holt_day_clock *clock, const struct holt_remote_clock *remote);
struct holt_time_of_day holt_day_clock_read(const struct holt_day_clock *clock);
/* Log a line when the node's own clock has become wrong, or right again. */
void holt_day_clock_watch(struct holt_day_clock *clock, const char *node_name);
/* Whether nodes that were sent `*told` need the report `present`. If so, that becomes `*told`. */
bool holt_clock_report_renew(struct holt_clock_report *told, const struct holt_clock_report *present);

#endif /* HOLT_CLUSTER_TIME_DAY_CLOCK_H */
