/* clock.c - the two times that objects know: elapsed time, and the time of day.
 *
 * Elapsed time:
 * - An object has a deadline that is due: the leader proposes an entry, whose time stamp lets it expire; at
 *   most ten a second, but the next one at once while due deadlines are left.
 * - The next leader continues from the last time stamp in its log. So while there are later deadlines, an
 *   entry records the time every ten seconds: a change of leaders delays them by no more than that.
 * - Leaders that each fail within those ten seconds would keep a dead node's leased entries for ever. So
 * while such entries exist, a new leader records the time every second at first.
 * - A leader that hands over or closes records the time first, so an orderly change costs only its election.
 * - The leader can commit nothing, as when most disks hang: the time stops, as it does without a leader.
 *   Otherwise leases would run out while no holder can get or renew them.
 * - The leader does not run, as in a paused virtual machine: the time stops for the same reason. Any event
 *   may be the first one after the pause, so each tick tells Raft in advance how far the time may go.
 * - The script of the only member makes a blocking call, and no client has a session: that time counts, since
 *   no other node has a lease to renew. Otherwise a script that keeps blocking would keep entries for ever.
 *
 * The time of day:
 * - A job waits for a time of day, and the cluster's time (time/agreement.c) or the job's limit has come:
 *   the leader proposes an entry with that time. That entry makes the job ready on every member.
 * - The leader looks at every tick, so downtime, a new leader and a step of the clock need no special case.
 * - One such entry is under way at a time; if it leaves due jobs, the next tick proposes another. */
#include <stdlib.h>

#include "consensus/cluster/clock.h"
#include "objects/collections/leases.h"

enum { CLOCK_EVERY_MS = 100, CLOCK_NOTED_MS = 10000, CLOCK_NOTED_EARLY_MS = 1000, STUCK_MS = 1500 };

struct holt__clock {
  uint64_t stamp_index, alarm_index; /* of this leader's last entry for each of the two times; 0: none */
  uint64_t stamped_ms;               /* when the entry at stamp_index was proposed */
  uint64_t applied_ms;               /* when the last entry was applied here; 0: never */
  uint64_t elected_ms;               /* when this leader had the first tick of its term */
  uint64_t term, commit;             /* of this leader at its last tick */
  uint64_t stops_ms;                 /* when the time stops unless an entry is committed; 0: no entry waits */
  bool is_stuck;                     /* The time stands still until an entry is committed. */
};

void holt__clock_init(struct holt_cluster *c) {
  c->clock = holt_alloc(sizeof *c->clock);
}

void holt__clock_free(struct holt_cluster *c) {
  free(c->clock);
}

/* --- Elapsed time -------------------------------------------------------------------------------------- */

static bool is_alone(const struct holt_cluster *c) {
  return holt_raft_conf(c->raft)->count == 1 && c->machine.roster.by_session.count == 0;
}

static void stop_while_stuck(struct holt_cluster *c) {
  struct holt__clock *clock = c->clock;
  struct holt_raft_status raft;
  uint64_t now = holt__cluster_now(c);
  holt_raft_status(c->raft, &raft);
  bool has_moved = raft.term != clock->term || raft.commit != clock->commit;
  if (raft.term != clock->term) clock->elected_ms = now;
  clock->term = raft.term;
  clock->commit = raft.commit;
  /* The first tick after a blocking call runs while the script still holds the loop. */
  bool could_commit = has_moved || !clock->is_stuck;
  if (holt_env_is_held(c->env) && is_alone(c) && could_commit) holt_raft_lift_stamp_limit(c->raft);
  clock->is_stuck = false;
  if (raft.role != HOLT_RAFT_LEADER || raft.commit == raft.last) {
    clock->stops_ms = 0;
  } else if (has_moved || clock->stops_ms == 0) {
    clock->stops_ms = now + STUCK_MS;
  } else if (now > clock->stops_ms) {
    clock->stops_ms = now;
    clock->is_stuck = true;
  }
  holt_raft_limit_stamps(c->raft, now, clock->stops_ms != 0 ? clock->stops_ms : now + STUCK_MS);
}

static uint64_t record_period_ms(const struct holt_cluster *c, uint64_t now_ms) {
  bool is_new_leader = now_ms < c->clock->elected_ms + CLOCK_NOTED_MS;
  return is_new_leader && holt_leases_exist(c->machine.collections) ? CLOCK_NOTED_EARLY_MS : CLOCK_NOTED_MS;
}

static void pass_time(struct holt_cluster *c) {
  struct holt__clock *clock = c->clock;
  uint64_t now = holt__cluster_now(c), due_ms = holt_collections_due_ms(c->machine.collections);
  uint64_t stamp_ms = holt_raft_stamp_ms(c->raft, now);
  uint64_t noted_ms = holt_collections_now_ms(c->machine.collections);
  if (due_ms == UINT64_MAX || (due_ms > stamp_ms && stamp_ms < noted_ms + record_period_ms(c, now))) return;
  bool is_behind = due_ms <= noted_ms; /* the last entry left due deadlines */
  if (!is_behind && now < clock->stamped_ms + CLOCK_EVERY_MS) return;
  if (c->machine.applied < clock->stamp_index) return; /* the last entry is not applied yet */
  clock->stamped_ms = now;
  clock->stamp_index = holt__cluster_propose(c, (const uint8_t[]){HOLT__ENTRY_CLOCK}, 1);
}

void holt__clock_record(struct holt_cluster *c) {
  struct holt__clock *clock = c->clock;
  if (!c->raft || c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) return;
  const struct holt_collections *objects = c->machine.collections;
  if (holt_collections_due_ms(objects) == UINT64_MAX && holt_collections_limit_ms(objects) == UINT64_MAX)
    return;
  struct holt_raft_status status;
  uint64_t now = holt__cluster_now(c);
  holt_raft_status(c->raft, &status);
  if (status.is_transferring || (clock->stamp_index != 0 && now < clock->stamped_ms + CLOCK_EVERY_MS)) return;
  clock->stamped_ms = now;
  clock->stamp_index = holt__cluster_propose(c, (const uint8_t[]){HOLT__ENTRY_CLOCK}, 1);
}

bool holt__clock_is_recording(const struct holt_cluster *c) {
  return c->machine.applied < c->clock->stamp_index;
}

void holt__clock_turn(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER) return;
  if (holt_collections_due_ms(c->machine.collections) > holt_collections_now_ms(c->machine.collections))
    return;
  if (holt_cluster_is_leader(c)) pass_time(c);
}

void holt__clock_applied(struct holt_cluster *c) {
  c->clock->applied_ms = holt__cluster_now(c);
}

uint64_t holt_cluster_clock_ms(struct holt_cluster *c) {
  uint64_t now_ms = holt__cluster_now(c);
  if (c->raft && holt_cluster_is_leader(c)) return holt_raft_stamp_ms(c->raft, now_ms);
  uint64_t stamp_ms = holt_collections_now_ms(c->machine.collections);
  return c->clock->applied_ms != 0 ? stamp_ms + (now_ms - c->clock->applied_ms) : stamp_ms;
}

/* --- The time of day ----------------------------------------------------------------------------------- */

/* 0 while it is unknown, so that no job's time has come. */
static uint64_t time_of_day_ms(struct holt_cluster *c) {
  struct holt_time_of_day time = holt_day_clock_read(holt_cluster_day_clock(c));
  return time.state != HOLT_TIME_UNKNOWN && time.now_s > 0 ? (uint64_t)(time.now_s * 1000) : 0;
}

uint64_t holt__clock_until_alarm_ms(struct holt_cluster *c) {
  uint64_t alarm_ms = holt_collections_alarm_ms(c->machine.collections);
  if (alarm_ms == UINT64_MAX) return UINT64_MAX;
  uint64_t limit_ms = holt_collections_limit_ms(c->machine.collections);
  uint64_t day_ms = time_of_day_ms(c), stamp_ms = holt_cluster_clock_ms(c);
  if (alarm_ms <= day_ms || limit_ms <= stamp_ms) return 0;
  return alarm_ms - day_ms < limit_ms - stamp_ms ? alarm_ms - day_ms : limit_ms - stamp_ms;
}

static void ring_alarm(struct holt_cluster *c) {
  if (c->machine.applied < c->clock->alarm_index || holt__clock_until_alarm_ms(c) > 0) return;
  uint8_t data[9] = {HOLT__ENTRY_TIME_OF_DAY};
  holt_put_u64(data + 1, time_of_day_ms(c));
  c->clock->alarm_index = holt__cluster_propose(c, data, sizeof data);
}

void holt__clock_tick(struct holt_cluster *c) {
  if (c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) {
    c->clock->stamp_index = c->clock->alarm_index = c->clock->stops_ms = 0;
    if (c->raft) holt_raft_limit_stamps(c->raft, holt__cluster_now(c), 0);
    return;
  }
  stop_while_stuck(c);
  pass_time(c);
  ring_alarm(c);
}
