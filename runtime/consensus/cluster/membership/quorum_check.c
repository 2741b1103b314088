/* quorum_check.c - whether the cluster keeps its quorum without a voter.
 *
 * A removal is in force as soon as it is in the log. From then on each write needs a majority of the old
 * voters and a majority of the remaining voters, and so would an entry that took the removal back. */
#include <stdio.h>
#include <string.h>

#include "consensus/cluster/membership/membership_impl.h"

static bool has_answered_lately(const struct holt_cluster *c, uint64_t id) {
  struct holt_raft_status status;
  holt_raft_status(c->raft, &status);
  for (size_t i = 0; i < status.peer_count; i++) {
    const struct holt_raft_peer_status *peer = &status.peers[i];
    if (peer->id != id) continue;
    return peer->has_answered && holt__cluster_now(c) < peer->heard_ms + c->config.election_ms;
  }
  return false;
}

/* Only the leader gets answers, so the other members judge by their links. */
static bool is_present(struct holt_cluster *c, uint64_t id) {
  if (id == c->self) return true;
  if (!holt__neighbour_by_id(c, id)) return false;
  return !holt_cluster_is_leader(c) || has_answered_lately(c, id);
}

static bool is_voter_besides(const struct holt_raft_member *member, uint64_t left_out) {
  return member->role != HOLT_RAFT_LEARNER && member->id != left_out;
}

/* With 0 for `left_out`, all voters count. */
static bool lacks_majority(struct holt_cluster *c, uint64_t left_out) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  uint32_t voters = 0;
  uint32_t present = 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    if (!is_voter_besides(&conf->members[i], left_out)) continue;
    voters++;
    present += is_present(c, conf->members[i].id);
  }
  return voters > 0 && present <= voters / 2; /* Raft itself refuses to remove the last voter. */
}

bool holt__removal_lacks_quorum(struct holt_cluster *c, uint64_t id) {
  if (!c->raft) return false;
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  int place = holt_raft_conf_find(conf, id);
  if (place < 0 || conf->members[place].role != HOLT_RAFT_VOTER) return false;
  return lacks_majority(c, id) || lacks_majority(c, 0);
}

enum { NAMES_BYTES = 200 };

static void list_absent(struct holt_cluster *c, char absent[NAMES_BYTES]) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  absent[0] = '\0';
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt_raft_member *member = &conf->members[i];
    if (member->role == HOLT_RAFT_LEARNER || is_present(c, member->id)) continue;
    size_t len = strlen(absent);
    snprintf(absent + len, NAMES_BYTES - len, "%s%s", len > 0 ? ", " : "",
             holt_cluster_member_name(c, member->id));
  }
}

void holt__removal_explain_pending(struct holt_cluster *c, uint64_t id, struct holt_err *err) {
  char absent[NAMES_BYTES];
  list_absent(c, absent);
  holt_err_set(err, HOLT_ETIMEOUT,
               "the removal of '%s' is in the log, and may still take effect once enough members answer%s%s",
               holt_cluster_member_name(c, id), absent[0] != '\0' ? "; not answering: " : "", absent);
}

void holt__removal_explain_wait(struct holt_cluster *c, uint64_t id, struct holt_err *err) {
  char absent[NAMES_BYTES];
  list_absent(c, absent);
  holt_err_set(err, HOLT_ENOLEADER,
               "'%s' stays a member, because its removal would leave no majority; not answering: %s; "
               "start or remove those members first",
               holt_cluster_member_name(c, id), absent);
}

void holt__transfer_explain_wait(struct holt_cluster *c, uint64_t successor, struct holt_err *err) {
  if (successor == 0 || is_present(c, successor)) return;
  holt_err_set(err, HOLT_ETIMEOUT, "'%s' is not answering, so '%s' stays the leader",
               holt_cluster_member_name(c, successor), holt_cluster_member_name(c, c->leader));
}
