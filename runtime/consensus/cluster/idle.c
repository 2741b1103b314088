/* idle.c - how much time a simulation may skip for this node (struct holt_upkeep in env/env.h).
 *
 * The tick and the timer of raft have any slack, so the deadlines that the tick looks for are named here. */
#include "base/bounds.h"
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/clock.h"
#include "consensus/cluster/drive.h"
#include "consensus/cluster/freshness.h"
#include "consensus/cluster/membership/membership.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/stopping.h"

enum { ELECTIONS = 10 }; /* after a fault, until a leader that can be elected has been */

bool holt_cluster_has_requests(const struct holt_cluster *c) {
  return !holt__requests_are_idle(c);
}

static uint64_t idle_ms(void *arg, uint64_t calm_ms) {
  struct holt_cluster *c = arg;
  if (!holt__checkup_is_idle(c) || holt__stopping_is_waiting(c)) return 0;
  if (calm_ms < ELECTIONS * c->config.election_ms || c->closing_ms) return 0;
  if (!holt__requests_are_idle(c) || !holt__operator_is_idle(c) || !holt__freshness_is_idle(c)) return 0;
  uint64_t now = holt__cluster_now(c);
  if (!holt_cluster_is_leader(c)) return UINT64_MAX;
  struct holt_collections *objects = c->machine.collections;
  return holt_min(holt_sub_or_zero(holt_collections_due_ms(objects), holt_raft_stamp_ms(c->raft, now)),
                  holt__clock_until_alarm_ms(c));
}

static void skipped(void *arg, uint64_t skipped_ms) {
  struct holt_cluster *c = arg;
  if (c->raft) holt_raft_postpone(c->raft, skipped_ms);
}

void holt__idle_start(struct holt_cluster *c, struct holt_upkeep *upkeep) {
  *upkeep = (struct holt_upkeep){
      .idle_ms = idle_ms, .skipped = skipped, .arg = c, .name = "a request or a deadline of the cluster"};
  holt_upkeep_start(upkeep, c->env);
}
