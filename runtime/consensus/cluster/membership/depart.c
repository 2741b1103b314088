/* depart.c - a member that closes: a leader transfers leadership, and a member without a data folder leaves
 * the cluster, because it can never return under its id.
 *
 * - It tells its neighbours that it is closing. A leader transfers leadership to a member that is not
 *   closing.
 * - A leader without a transfer target records the cluster's time in the log, and continues from it when it
 *   returns.
 * - A member with a data folder is then done: it stays a member and returns under its id.
 * - A member without one asks the leader to remove it, until the log confirms that. Its own calls under way
 *   are answered first.
 * - The others have only begun to join: the last voter waits until one of them is a voter, otherwise the
 *   state would be lost.
 * - The node has asked to join and is not a member yet: it withdraws the request, otherwise the cluster
 *   would keep a member that never comes.
 * - All others are closing as well: there is nothing to keep, and it is done at once.
 * - The others have no majority, or do not answer in time: HOLT_CLUSTER_ERROR reports it, and closing
 *   continues.
 * - A member with a data folder was removed meanwhile: it learns that at its next start. */
#include <stdio.h>
#include <string.h>

#include "consensus/cluster/checkup.h"
#include "consensus/cluster/clock.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership_impl.h"
#include "consensus/cluster/requests/requests.h"

/* The other voters. */
struct others {
  uint32_t count;      /* those that do not close */
  uint32_t successors; /* of these: transfer targets, linked and able to lead */
  uint32_t coming;     /* linked, not closing, and voters soon: learners, or about to ask to join */
  bool can_decide;     /* a majority is linked, this member and those that close included */
  char away[200];      /* names of those that neither close nor are linked */
};

static void add_name(char *list, size_t cap, const char *name) {
  size_t len = strlen(list);
  snprintf(list + len, cap - len, "%s%s", len > 0 ? ", " : "", *name ? name : "an unnamed member");
}

/* The committed or initial configuration; empty at a node that is being admitted. */
static const struct holt_raft_conf *members(const struct holt_cluster *c) {
  return c->machine.conf.count > 0 ? &c->machine.conf : holt_raft_conf(c->raft);
}

static struct others count_others(struct holt_cluster *c) {
  struct others found = {0};
  const struct holt_raft_conf *conf = members(c);
  uint32_t voters = 0, linked = 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt_raft_member *member = &conf->members[i];
    bool is_self = member->id == c->self, is_linked = is_self || holt__neighbour_by_id(c, member->id);
    if (member->role != HOLT_RAFT_VOTER) {
      bool is_coming = member->will_vote || member->role == HOLT_RAFT_INCOMING;
      bool is_near = is_linked && !is_self && !holt__neighbour_is_closing(c, member->id);
      found.coming += is_coming && is_near && member->can_lead;
      continue;
    }
    voters++;
    linked += is_linked;
    if (is_self || holt__neighbour_is_closing(c, member->id)) continue;
    found.count++;
    found.successors += is_linked && member->can_lead;
    if (!is_linked) add_name(found.away, sizeof found.away, holt_cluster_member_name(c, member->id));
  }
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool is_empty = holt__neighbour_is_ours(c, next) && next->cluster_id == 0 && next->state == STATE_EMPTY;
    found.coming += is_empty && next->is_voter && next->can_lead && !next->is_closing;
  }
  found.can_decide = linked > voters / 2;
  return found;
}

/* The healthiest transfer target with the longest log; 0: no other member is closing, so the core may choose.
 */
static uint64_t choose_successor(struct holt_cluster *c) {
  struct holt_raft_status status;
  uint64_t best = 0, match = 0;
  enum holt_health best_health = HOLT_FAILED;
  bool is_free = true;
  holt_raft_status(c->raft, &status);
  for (size_t i = 0; i < status.peer_count; i++) {
    uint64_t id = status.peers[i].id;
    if (holt__neighbour_is_closing(c, id)) {
      is_free = false;
      continue;
    }
    for (uint32_t k = 0; k < c->machine.conf.count; k++) {
      const struct holt_raft_member *member = &c->machine.conf.members[k];
      if (member->id != id || member->role != HOLT_RAFT_VOTER || !member->can_lead) continue;
      enum holt_health health = holt__checkup_of(c, id).health;
      if (!holt__neighbour_by_id(c, id) || health > best_health) continue;
      if (health == best_health && status.peers[i].match < match) continue;
      best_health = health;
      best = id;
      match = status.peers[i].match;
    }
  }
  return is_free ? 0 : best;
}

static bool is_transferring(const struct holt_cluster *c) {
  struct holt_raft_status status;
  holt_raft_status(c->raft, &status);
  return status.is_transferring;
}

/* Transfer leadership, for two election time-outs at most. False: another leader is known, or the time is
 * over. */
static bool hand_over(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  uint64_t now = holt__cluster_now(c);
  bool leads = holt_cluster_is_leader(c);
  if (leads && m->handing_over_ms == 0) m->handing_over_ms = now;
  if (m->handing_over_ms == 0 || now >= m->handing_over_ms + 2 * c->config.election_ms) return false;
  if (!leads) return c->leader == 0; /* the transfer target stands for election */
  if (!is_transferring(c)) holt__leadership_transfer(c, choose_successor(c));
  return !holt_cluster_is_leader(c) || is_transferring(c);
}

/* Whether the others can continue without this member: see holt_raft_can_be_led. */
static bool is_spared(const struct holt_cluster *c) {
  struct holt_raft_conf rest = *members(c);
  uint32_t kept = 0;
  for (uint32_t i = 0; i < rest.count; i++)
    if (rest.members[i].id != c->self) rest.members[kept++] = rest.members[i];
  rest.count = kept;
  return holt_raft_can_be_led(&rest);
}

/* Whether a node that is being admitted is linked to a member that is not closing. */
static bool has_open_member(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool is_same =
        holt__neighbour_is_ours(c, next) && (c->cluster_id == 0 || next->cluster_id == c->cluster_id);
    if (is_same && next->state == STATE_MEMBER && !next->is_closing) return true;
  }
  return false;
}

static void tell_stays(struct holt_cluster *c, const char *why, const char *names) {
  struct holt_err err;
  c->membership->has_departed = true;
  holt_err_set(&err, HOLT_ENOLEADER,
               "this node closes, but stays a member of the cluster '%s': %s%s; if the others go on, take it "
               "out (holt member remove %s), or start a node of its name",
               c->name, why, names, c->node_name);
  holt_cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
}

/* For a member without a data folder. True while there is something to wait for. */
static bool leave(struct holt_cluster *c) {
  uint64_t closing_for = holt__cluster_now(c) - c->closing_ms, timeout_ms = c->config.election_ms;
  struct others others = count_others(c);
  bool is_known = members(c)->count > 0;
  bool is_waiting = is_known && others.count == 0 && others.coming > 0 && closing_for < 4 * timeout_ms;
  if (c->membership->has_departed) return false;
  if (is_waiting) return true;
  if (is_known ? others.count == 0 : !has_open_member(c)) return false;
  if (is_known && (others.successors == 0 || !others.can_decide)) {
    if (others.away[0]) tell_stays(c, "no majority can take it out, not connected: ", others.away);
    c->membership->has_departed = true; /* the others are linked, but none of them can lead */
    return false;
  }
  if (is_known && !is_spared(c)) {
    tell_stays(c, "without it more than half of the voters would have can_lead = false", "");
    return false;
  }
  if (closing_for >= 4 * timeout_ms) {
    if (is_known) tell_stays(c, "the others did not take it out in time", "");
    return false;
  }
  if (holt__ops_have_caller(c) && closing_for < timeout_ms) return true;
  if (hand_over(c)) return true;
  if (!holt_cluster_is_leader(c)) holt__removal_ask(c, c->self);
  return true;
}

/* For a node without a data folder that has asked to join; one election time-out at most. */
static bool take_back(struct holt_cluster *c) {
  bool is_over = c->membership->has_departed || c->membership->join_asked_ms == 0 || !has_open_member(c);
  if (is_over || holt__cluster_now(c) - c->closing_ms >= c->config.election_ms) return false;
  holt__removal_ask(c, c->self);
  return true;
}

/* For a leader without a transfer target. True until the time is in the log; one election time-out at most.
 */
static bool keep_time(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  if (!holt_cluster_is_leader(c)) return false;
  if (m->keeping_time_ms == 0) {
    m->keeping_time_ms = holt__cluster_now(c);
    holt__clock_record(c);
  }
  return holt__clock_is_recording(c) && holt__cluster_now(c) < m->keeping_time_ms + c->config.election_ms;
}

bool holt__depart(struct holt_cluster *c) {
  if (c->closing_ms == 0) {
    c->closing_ms = holt__cluster_now(c);
    holt__hello_broadcast(c);
    if (c->proxy) c->proxy->on_news(c->proxy_arg);
  }
  if (c->state == STATE_EMPTY && !c->dir) return take_back(c);
  if (!c->raft || (c->state != STATE_MEMBER && c->state != STATE_JOINING)) return false;
  if (!c->dir) return leave(c);
  struct others others = count_others(c);
  if (c->state != STATE_MEMBER || !others.can_decide) return false;
  return others.successors > 0 ? hand_over(c) : keep_time(c);
}

bool holt_cluster_goes_on(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__neighbour_is_ours(c, next) && next->state == STATE_MEMBER && !next->is_closing) return true;
  }
  return false;
}

/* The node has waited for the full time. A node that is closed twice, by two signals in a row, has not. */
static bool is_cut_short(struct holt_cluster *c) {
  bool was_leaving =
      c->closing_ms && !c->membership->has_departed && !c->dir && c->raft && c->state == STATE_MEMBER;
  return was_leaving && holt__cluster_now(c) - c->closing_ms >= c->config.election_ms;
}

void holt_cluster_step_down(struct holt_cluster *c) {
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_STEP_DOWN};
  if (is_cut_short(c) && count_others(c).count > 0)
    tell_stays(c, "the others did not take it out in time", "");
  if (holt_cluster_is_leader(c)) holt__cluster_step(c, &event);
}
