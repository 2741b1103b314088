/* state.c - the moves between the states of a node in its cluster, and what holds in each state. */
#include "base/log.h"
#include "consensus/cluster/core/core.h"

#define TO(state) (1u << STATE_##state)

/* A start moves from EMPTY or PLEDGED to the state that the data folder holds. */
static const struct {
  const char *name;
  unsigned moves;
} STATES[] = {
    [STATE_EMPTY] = {"empty", TO(PLEDGED) | TO(JOINING) | TO(MEMBER) | TO(LEFT) | TO(FAILED)},
    [STATE_PLEDGED] = {"forming", TO(EMPTY) | TO(JOINING) | TO(MEMBER) | TO(LEFT) | TO(FAILED)},
    [STATE_JOINING] = {"joining", TO(EMPTY) | TO(MEMBER) | TO(FAILED)},
    [STATE_MEMBER] = {"member", TO(EMPTY) | TO(FAILED)},
    [STATE_LEFT] = {"left", TO(EMPTY)},
    [STATE_FAILED] = {"failed", TO(EMPTY) | TO(LEFT)},
};

const char *holt__state_name(enum holt__state state) {
  return STATES[state].name;
}

static void check_invariant(const struct holt_cluster *c) {
  HOLT_ASSERT(c->self != 0);
  if (c->state == STATE_FAILED) return; /* A failed node keeps whatever it had. */
  if (c->state == STATE_JOINING || c->state == STATE_MEMBER) {
    HOLT_ASSERT(c->raft != NULL);
    return;
  }
  HOLT_ASSERT(c->raft == NULL);
  HOLT_ASSERT(c->cluster_id == 0);
  HOLT_ASSERT(c->leader == 0);
  HOLT_ASSERT(!c->is_joined);
  if (c->state == STATE_PLEDGED) HOLT_ASSERT(c->identity.pledge.set != 0);
}

void holt__cluster_move(struct holt_cluster *c, enum holt__state to) {
  if (to == c->state) return;
  HOLT_ASSERT(STATES[c->state].moves & (1u << to));
  holt_log(HOLT_LOG_TRACE, "%s: cluster: %s -> %s", c->node_name, STATES[c->state].name, STATES[to].name);
  c->state = to;
  check_invariant(c);
}

uint64_t holt_cluster_self(const struct holt_cluster *c) {
  return c->self;
}

bool holt_cluster_is_leader(const struct holt_cluster *c) {
  return c->raft && c->role == HOLT_RAFT_LEADER;
}

bool holt__cluster_is_current(const struct holt_cluster *c) {
  return c->machine.applied_term == c->term && c->driver.apply_to >= c->current_from;
}

bool holt__cluster_has_served_version(const struct holt_cluster *c) {
  return holt_collections_version(c->machine.collections) >= c->config.served_version;
}

bool holt_cluster_is_ready(const struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER || c->leader == 0 || !c->is_joined) return false;
  return holt__cluster_is_current(c) && holt__cluster_has_served_version(c);
}

struct holt_collections *holt_cluster_collections(struct holt_cluster *c) {
  return c->machine.collections;
}

uint64_t holt_cluster_id(const struct holt_cluster *c) {
  return c->cluster_id;
}

bool holt_cluster_needs_barrier(const struct holt_cluster *c) {
  return c->raft == NULL || !holt_raft_confirms_alone(c->raft, c->machine.applied);
}

uint64_t holt_cluster_applied_index(const struct holt_cluster *c) {
  return c->machine.applied;
}
