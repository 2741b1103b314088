/* alarm.c - the two times that jobs know: the time of day, and the present by the cluster's clock.
 *
 * - A job waits for a time of day, and the leader's wall clock has reached it: the leader proposes an entry
 *   with its wall clock. That entry makes the job ready on every member.
 * - The leader looks at every tick, so downtime, a new leader and a step of the clock need no special case.
 * - One such entry is under way at a time; if it leaves due jobs, the next tick proposes another. */
#include "cluster/cluster_impl.h"

void holt__alarm_tick(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) {
    c->alarm_index = 0;
    return;
  }
  uint64_t alarm_ms = holt_collections_alarm_ms(c->machine.collections);
  if (alarm_ms == UINT64_MAX || c->machine.applied < c->alarm_index) return;
  double wall_ms = holt_env_wall_s(c->env) * 1000;
  if (wall_ms < (double)alarm_ms) return;
  uint8_t data[9] = {HOLT__ENTRY_TIME_OF_DAY};
  holt_put_u64(data + 1, (uint64_t)wall_ms);
  c->alarm_index = holt__cluster_propose_own(c, data, sizeof data);
}

uint64_t holt_cluster_clock_ms(struct holt_cluster *c) {
  uint64_t now_ms = holt__cluster_now(c);
  if (c->raft && holt_cluster_is_leader(c)) return holt_raft_stamp_ms(c->raft, now_ms);
  uint64_t stamp_ms = holt_collections_now_ms(c->machine.collections);
  return c->applied_ms != 0 ? stamp_ms + (now_ms - c->applied_ms) : stamp_ms;
}
