/* agreement.c - the members agree on one time of day, without entries of the log.
 *
 * - Each member measures the clock of every other one, and reports at once when its own clock is set.
 * - The leader takes the median of the voters, and the others take the leader's result. A member without
 *   such a leader takes the median itself, so an election changes nothing.
 * - A voter is absent: it counts as showing the cluster's time so far. So a minority never moves that time.
 * - A member starts: it takes the time of another member. If none has one, it waits for all linked voters,
 *   which must be a majority. */
#include "consensus/cluster/time/agreement.h"

#include <stdlib.h>

#include "base/log.h"

enum { PERIOD_MS = 10000 };
enum { JUMP_MS = 10000 }; /* A smaller change of the time may be an error of measurement on a slow link. */

struct holt__time {
  struct holt_day_clock clock;
  struct holt_clock_report told; /* to all neighbours */
};

/* The clocks of the voters, and how many voters have given none. */
struct ballot {
  int64_t origins_ms[HOLT_RAFT_MEMBERS_MAX];
  uint32_t count;
  uint32_t absent, unanswered;
};

void holt__time_init(struct holt_cluster *c) {
  c->time = holt_alloc(sizeof *c->time);
}

void holt__time_free(struct holt_cluster *c) {
  free(c->time);
}

/* --- The median ---------------------------------------------------------------------------------------- */

static int64_t origin_of(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return holt_remote_clock_origin(&next->clock, next->clock.report.own_origin_ms,
                                  c->time->clock.present.own_origin_ms);
}

static void add_voter(struct holt_cluster *c, struct ballot *ballot, uint64_t id) {
  const struct holt__neighbour *next = holt__neighbour_by_id(c, id);
  if (id == c->self)
    ballot->origins_ms[ballot->count++] = c->time->clock.present.own_origin_ms;
  else if (!next)
    ballot->absent++;
  else if (!next->clock.is_measured)
    ballot->unanswered++;
  else
    ballot->origins_ms[ballot->count++] = origin_of(c, next);
}

/* The time stays as it is while too few voters have answered. */
static void take_median(struct holt_cluster *c) {
  const struct holt_clock_report *present = &c->time->clock.present;
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  struct ballot ballot = {0};
  for (uint32_t i = 0; i < conf->count; i++) {
    uint8_t role = conf->members[i].role;
    if (role != HOLT_RAFT_LEARNER && role != HOLT_RAFT_DEMOTED) add_voter(c, &ballot, conf->members[i].id);
  }
  const int64_t *previous_ms = present->state == HOLT_TIME_UNKNOWN ? NULL : &present->cluster_origin_ms;
  if (ballot.count <= ballot.absent + ballot.unanswered) return;
  if (!previous_ms && ballot.unanswered > 0) return;
  for (uint32_t i = 0; previous_ms && i < ballot.absent + ballot.unanswered; i++)
    ballot.origins_ms[ballot.count++] = *previous_ms;
  HOLT_ASSERT(ballot.count <= conf->count);
  holt_day_clock_set(&c->time->clock,
                     holt_clock_median(ballot.origins_ms, ballot.count, previous_ms, present->now_ms),
                     HOLT_TIME_AGREED);
}

static void take_from_any_voter(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool is_our_voter = next->is_voter && next->cluster_id == c->cluster_id;
    if (is_our_voter && holt_day_clock_follow(&c->time->clock, &next->clock)) return;
  }
}

const struct holt_day_clock *holt__time_clock(struct holt_cluster *c) {
  struct holt_day_clock *clock = &c->time->clock;
  if (holt_day_clock_look(clock, c->env)) {
    HOLT__EACH_NEIGHBOUR(c, next) next->clock.ask_at_ms = 0; /* This machine may have slept. */
  }
  if (!c->raft) return clock;
  const struct holt__neighbour *leader = holt__neighbour_by_id(c, c->leader);
  if (leader && holt_day_clock_follow(clock, &leader->clock)) return clock;
  if (clock->present.state == HOLT_TIME_UNKNOWN) take_from_any_voter(c);
  take_median(c);
  return clock;
}

bool holt__time_offset_of(struct holt_cluster *c, uint64_t member, int64_t *offset_ms) {
  const struct holt_clock_report *present = &holt__time_clock(c)->present;
  struct ballot one = {0};
  add_voter(c, &one, member);
  if (one.count == 0 || present->state == HOLT_TIME_UNKNOWN) return false;
  *offset_ms = one.origins_ms[0] - present->cluster_origin_ms;
  return true;
}

/* --- Messages ------------------------------------------------------------------------------------------ */

static void send_report(struct holt__neighbour *to, const struct holt_clock_report *report) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT__TIME);
  holt_clock_report_write(&body, report);
  holt__neighbour_post(to, &body);
}

/* If all voters' clocks are set together, none differs from the cluster's time, so no other line tells. */
static void warn_of_jump(const struct holt_cluster *c) {
  const struct holt_clock_report *before = &c->time->told, *present = &c->time->clock.present;
  if (before->state == HOLT_TIME_UNKNOWN) return;
  int64_t jump_ms = present->cluster_origin_ms - before->cluster_origin_ms;
  if (llabs(jump_ms) <= JUMP_MS) return;
  holt_log(HOLT_LOG_WARN,
           "%s: the cluster's time of day has jumped %s by %.0f s, as seen from this member; schedules, jobs "
           "with 'at' and long waits of workflows may be due %s (docs/run/failures.md)",
           c->node_name, jump_ms > 0 ? "forward" : "back", (double)llabs(jump_ms) / 1000,
           jump_ms > 0 ? "early" : "late");
}

void holt__time_tick(struct holt_cluster *c) {
  const struct holt_clock_report *present = &holt__time_clock(c)->present;
  warn_of_jump(c);
  bool is_news = holt_clock_report_renew(&c->time->told, present);
  holt_day_clock_watch(&c->time->clock, c->node_name);
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_is_ours(c, next)) continue;
    if (is_news) send_report(next, present);
    if (holt_remote_clock_poll(&next->clock, present->now_ms, PERIOD_MS))
      holt__neighbour_post_id(next, HOLT__ASK_TIME, (uint64_t)present->now_ms);
  }
}

void holt__time_on_ask(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  holt__time_tick(c);
  struct holt_clock_report report = c->time->clock.present;
  report.asked_ms = (int64_t)holt_read_u64(in);
  if (!in->failed) send_report(from, &report);
}

void holt__time_on_report(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  int64_t now_ms = holt__time_clock(c)->present.now_ms;
  if (holt_remote_clock_read(&from->clock, in, now_ms, PERIOD_MS)) holt__time_tick(c);
}
