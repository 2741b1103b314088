/* idle.c - how much time a simulation may skip for this node (struct holt_upkeep in env/env.h).
 *
 * The tick and the timer of raft have any slack, so the deadlines that the tick looks for are named here. */
#include "cluster/cluster_impl.h"

enum { ELECTIONS = 10 }; /* after a fault, until a leader that can be elected has been */

static uint64_t least(uint64_t a, uint64_t b) {
  return a < b ? a : b;
}

static uint64_t left_ms(uint64_t due_ms, uint64_t now_ms) {
  return due_ms > now_ms ? due_ms - now_ms : 0;
}

/* An operation without a caller waits for a leader, however long that takes. */
static bool has_requests(const struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->ops_open, at, next) {
    if (c->leader != 0 || HOLT_CONTAINER(at, struct holt__op, node)->request) return true;
  }
  return !holt_list_is_empty(&c->ready) || !holt_list_is_empty(&c->blind) ||
         !holt_list_is_empty(&c->outcomes) || !holt_list_is_empty(&c->reads) || c->leaving ||
         c->transferring || c->removing;
}

static uint64_t idle_ms(void *arg, uint64_t calm_ms) {
  struct holt_cluster *c = arg;
  if (calm_ms < ELECTIONS * c->config.election_ms || c->closing_ms || has_requests(c)) return 0;
  uint64_t now = holt__cluster_now(c);
  if (!holt_cluster_is_leader(c)) return UINT64_MAX;
  struct holt_collections *objects = c->machine.collections;
  return least(left_ms(holt_collections_due_ms(objects), holt_raft_stamp_ms(c->raft, now)),
               left_ms(holt_collections_alarm_ms(objects), (uint64_t)(holt_env_wall_s(c->env) * 1000)));
}

static void skipped(void *arg, uint64_t skipped_ms) {
  struct holt_cluster *c = arg;
  if (c->raft) holt_raft_postpone(c->raft, skipped_ms);
  c->free_ms += skipped_ms;
}

void holt__idle_init(struct holt_cluster *c) {
  c->timer.slack_ms = c->tick.slack_ms = HOLT_ANY_SLACK;
  c->upkeep = (struct holt_upkeep){.idle_ms = idle_ms, .skipped = skipped, .arg = c};
  holt_upkeep_start(&c->upkeep, c->env);
}
