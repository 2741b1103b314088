/* diagnostics.c - says what keeps this node out of its cluster, and what an operator can do about it. */
#include <stdio.h>
#include <string.h>

#include "consensus/cluster/agreed.h"
#include "consensus/cluster/formation/formation_impl.h"
#include "consensus/cluster/membership/membership.h"
#include "consensus/cluster/storage/storage.h"

static bool is_seeking(uint8_t state) {
  return state == STATE_EMPTY || state == STATE_PLEDGED || state == STATE_JOINING;
}

/* Members of two clusters may well share a bus; one of them still looking for its cluster is a mistake. */
static bool is_astray(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return strcmp(next->cluster, c->name) != 0 && (is_seeking((uint8_t)c->state) || is_seeking(next->state));
}

static bool wants_another_count(const struct holt_cluster *c, const struct holt__neighbour *next) {
  bool is_new = c->cluster_id == 0 && next->cluster_id == 0 && is_seeking(next->state);
  return is_new && c->config.members && next->wanted && next->wanted != c->config.members;
}

int holt__diagnose_neighbour(const struct holt_cluster *c, const struct holt__neighbour *next,
                             struct holt_err *err) {
  if (!next->has_hello) return 0;
  if (is_astray(c, next))
    return holt_err_set(err, HOLT_EFOREIGN,
                        "node '%s' is of the cluster '%s', this node of '%s'; they stay apart: to make "
                        "one cluster, give both the same cluster.name; else do not connect them",
                        next->name, next->cluster, c->name);
  if (strcmp(next->cluster, c->name) != 0) return 0;
  if (c->cluster_id == 0 && next->cluster_id && holt__identity_has_voided(&c->identity, next->cluster_id))
    return holt_err_set(
        err, HOLT_EFOREIGN,
        "node '%s' began the cluster '%s' while it was unreachable, and this node has promised the "
        "others to take no part in that: restart one of the two without its data",
        next->name, c->name);
  if (c->cluster_id && next->cluster_id && c->cluster_id != next->cluster_id)
    return holt_err_set(err, HOLT_EFOREIGN,
                        "node '%s' belongs to another cluster of the name '%s'; they stay apart: give one of "
                        "the two clusters another name, or restart the nodes of one without their data",
                        next->name, c->name);
  if (wants_another_count(c, next))
    return holt_err_set(err, HOLT_EINVAL,
                        "node '%s' begins the cluster '%s' with members = %u, this node with members = %u: "
                        "give both the same number",
                        next->name, c->name, next->wanted, c->config.members);
  return 0;
}

struct names {
  char text[200];
  size_t len;
  uint32_t count;
};

static void add_name(struct names *names, const char *name) {
  names->count++;
  if (names->len >= sizeof names->text) return;
  names->len += (size_t)snprintf(names->text + names->len, sizeof names->text - names->len, "%s%s",
                                 names->len > 0 ? ", " : "", *name ? name : "an unnamed member");
}

static const char *is_or_are(const struct names *names) {
  return names->count == 1 ? "is" : "are";
}

static void add_address(struct names *addresses, const char *name, const char *address) {
  char text[sizeof addresses->text];
  snprintf(text, sizeof text, "%.64s at %.127s", name, address[0] != '\0' ? address : "no address");
  add_name(addresses, text);
}

/* This node has links to enough founders, but they also need links among themselves. */
static void say_addresses(struct holt_cluster *c, char *out, size_t cap) {
  struct names addresses = {0};
  add_address(&addresses, c->node_name, c->address);
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_is_ours(c, next) || next->wanted != c->config.members) continue;
    if (next->is_voter) add_address(&addresses, next->name, next->address);
  }
  snprintf(out, cap, "; they must also reach each other, so check `advertise`: %s", addresses.text);
}

/* "2 of the 3 nodes … are here: n1, n2", and the nodes that are here in vain */
static void say_who_is_here(struct holt_cluster *c, char *out, size_t cap) {
  struct names here = {0}, barred = {0};
  add_name(&here, c->node_name);
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_is_ours(c, next) || next->wanted != c->config.members) continue;
    if (next->is_voter) add_name(&here, next->name);
    if (next->is_barred) add_name(&barred, next->name);
  }
  char reason[HOLT__REASON_BYTES];
  bool could_begin = c->state == STATE_EMPTY && here.count >= c->config.members;
  if (could_begin && holt__search_goes_on(c, reason)) {
    snprintf(out, cap, "it begins no cluster yet, because the cluster '%s' may exist already: %s", c->name,
             reason);
    return;
  }
  int len = snprintf(out, cap, "%u of the %u nodes that begin the cluster '%s' are here: %s", here.count,
                     c->config.members, c->name, here.text);
  if (len < 0 || (size_t)len >= cap) return;
  if (barred.count == 0) {
    if (here.count >= c->config.members && here.count > 2) say_addresses(c, out + len, cap - (size_t)len);
    return;
  }
  snprintf(out + len, cap - (size_t)len,
           "; %s %s no vote, because the certificate does not allow 'write >': renew it with that rule, or "
           "start another node",
           barred.text, barred.count == 1 ? "has" : "have");
}

/* This node would begin a cluster, and the others do not count it. */
static bool say_barred(struct holt_cluster *c, char *out, size_t cap) {
  if (c->raft || c->config.members == 0 || !c->config.is_voter || holt__neighbour_find_member(c))
    return false;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_is_ours(c, next) || !next->bars_us) continue;
    snprintf(out, cap,
             "node '%s' has no vote, because its certificate does not allow 'write >': it can join the "
             "cluster '%s', not begin it; renew the certificate with that rule, or start another node",
             c->node_name, c->name);
    return true;
  }
  return false;
}

/* --- Who is missing ------------------------------------------------------------------------------------ */

static const char *without_data(const struct holt_cluster *c) {
  return c->dir ? "stop this node, remove its data and start it again" : "restart this node";
}

/* Of the set it pledged to or began with: who is neither here nor known to be lost. */
static bool say_set(struct holt_cluster *c, char *out, size_t cap) {
  struct holt__pledge *pledge = &c->identity.pledge;
  struct names all = {0}, missing = {0};
  if (pledge->set == 0) return false;
  for (uint32_t i = 0; i < pledge->conf.count; i++) {
    bool is_self = pledge->conf.members[i].id == c->self;
    add_name(&all, is_self ? c->node_name : c->identity.founders[i].name);
    if (is_self || holt__bootstrap_founder(c, i) || holt__bootstrap_is_gone(c, i)) continue;
    add_name(&missing, c->identity.founders[i].name);
  }
  if (missing.count == 0) return false;
  snprintf(out, cap,
           "it %s the cluster '%s' with %s, and %s %s not here: start what is missing, with its data or "
           "without; if that is impossible, %s",
           c->raft ? "has begun" : "has promised to begin", c->name, all.text, missing.text,
           is_or_are(&missing), without_data(c));
  return true;
}

/* A member without a leader, and so many of the voters came back as others that there can be none. */
static bool say_lost(struct holt_cluster *c, char *out, size_t cap) {
  struct names lost = {0};
  const struct holt_raft_conf *conf = c->raft ? holt_raft_conf(c->raft) : NULL;
  uint32_t voters = 0;
  if (!conf || c->state != STATE_MEMBER || c->leader != 0) return false;
  for (uint32_t i = 0; i < conf->count; i++) {
    uint64_t id = conf->members[i].id;
    if (conf->members[i].role == HOLT_RAFT_LEARNER) continue;
    voters++;
    if (id == c->self || holt__neighbour_by_id(c, id)) continue;
    const char *name = holt_cluster_member_name(c, id);
    HOLT__EACH_NEIGHBOUR(c, next) {
      if (!holt__neighbour_is_ours(c, next) || *name == '\0' || strcmp(next->name, name) != 0) continue;
      add_name(&lost, name);
      break;
    }
  }
  if (voters == 0 || lost.count * 2 < voters) return false;
  snprintf(out, cap,
           "%s came back without %s state, and the rest of the %u voters of the cluster '%s' is not a "
           "majority: it cannot continue; what it holds can be read here; to start over restart all its "
           "nodes without their data",
           lost.text, lost.count == 1 ? "its" : "their", voters, c->name);
  return true;
}

static bool say_stranger(struct holt_cluster *c, char *out, size_t cap) {
  if (c->state != STATE_EMPTY || holt__neighbour_find_member(c)) return false;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!next->is_stranger) continue;
    holt__stranger_explain(next, out, cap);
    return true;
  }
  return false;
}

bool holt__diagnose_distance(struct holt_cluster *c, char *out, size_t cap) {
  enum { ELECTIONS = 10 };
  struct holt_raft_status status;
  uint64_t election_ms = c->config.election_ms;
  if (c->state != STATE_MEMBER) return false;
  holt_raft_status(c->raft, &status);
  /* A leader that is deposed before its first commit does not count. */
  const struct holt_raft_entry *committed = holt_raft_entry_at(c->raft, status.commit);
  bool is_led = c->leader != 0 && status.commit > 0 && (!committed || committed->term == status.term);
  if (is_led || c->led_ms == 0) c->led_ms = holt__cluster_now(c);
  if (holt__cluster_now(c) < c->led_ms + ELECTIONS * election_ms) return false;
  uint64_t trip_ms = status.trip_ms > c->trip_ms ? status.trip_ms : c->trip_ms;
  if (trip_ms < 2 * election_ms) return false;
  snprintf(out, cap,
           "the cluster '%s' keeps no leader, and a round trip between its members takes at least %.1f "
           "s: raise cluster.election_timeout (%g s) on all members",
           c->name, (double)trip_ms / 1000, (double)election_ms / 1000);
  return true;
}

void holt__diagnose(struct holt_cluster *c, char *out, size_t cap) {
  struct holt_err err;
  out[0] = '\0';
  if (c->state == STATE_LEFT) {
    snprintf(out, cap, "it has left; node:join takes it back");
    return;
  }
  if (c->state == STATE_FAILED) {
    const char *why = holt__disk_error(c);
    snprintf(out, cap, "%s", why ? why : "it has failed: see the log; restart it");
    return;
  }
  if (holt__disk_problem(c, out, cap)) return;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__diagnose_neighbour(c, next, &err) == 0 && holt__outdated_check(c, next, &err) == 0) continue;
    snprintf(out, cap, "%s", err.message);
    return;
  }
  if (say_barred(c, out, cap) || say_stranger(c, out, cap)) return;
  const struct holt__seen *missing = holt__bootstrap_missing(c);
  bool is_bare = holt__bootstrap_is_bare(c) || c->state == STATE_PLEDGED;
  if (is_bare && say_set(c, out, cap)) return;
  if (!is_bare && say_lost(c, out, cap)) return;
  if (holt__diagnose_distance(c, out, cap)) return;
  if (holt__version_problem(c, out, cap)) return;
  if (c->is_joined && !holt__join_is_change_refused(c)) return;
  if (holt__join_refusal(c)[0])
    snprintf(out, cap, "%s", holt__join_refusal(c));
  else if (c->state == STATE_JOINING && !holt__neighbour_find_member(c))
    snprintf(out, cap,
             "it was joining the cluster '%s' of %s; none of these members is connected: start them; if "
             "that is impossible, %s",
             c->name, missing ? missing->name : "others", without_data(c));
  else if (c->state == STATE_MEMBER && c->leader == 0)
    snprintf(out, cap, "waiting for a leader, which needs a majority of the voters");
  else if (c->state == STATE_MEMBER)
    snprintf(out, cap, "catching up with the leader");
  else if (c->state == STATE_JOINING || holt__neighbour_find_member(c))
    snprintf(out, cap, "joining: waiting for the leader to admit this node");
  else if (c->identity.was_member || c->config.members == 0 || !c->config.is_voter)
    snprintf(out, cap,
             "no member of the cluster '%s' is connected: it can only join, not begin one; name a member in "
             "`connect`",
             c->name);
  else if (missing)
    snprintf(out, cap,
             "'%s', a member of the cluster '%s', was here and is not any more: start it, with its data or "
             "without; if that is impossible, %s",
             missing->name, c->name, without_data(c));
  else
    say_who_is_here(c, out, cap);
}
