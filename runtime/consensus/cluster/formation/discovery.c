/* discovery.c - keeps this node linked to all members, and acts on what the neighbours say of themselves. */
#include <string.h>

#include "base/log.h"
#include "consensus/cluster/formation/formation_impl.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership.h"
#include "consensus/cluster/requests/requests.h"
#include "net/link/seeds.h"

enum { HEARSAY_MS = 2000 }; /* Hellos and joins are repeated within a second. */

/* --- Links --------------------------------------------------------------------------------------------- */

void holt_cluster_link_up(struct holt_cluster *c, struct holt_link *link) {
  if (c->is_closed || holt__neighbour_by_link(c, link)) return;
  struct holt__neighbour *next = holt__neighbour_add(c, link);
  holt__search_update(c);
  holt__hello_send(c, next);
}

void holt_cluster_link_down(struct holt_cluster *c, struct holt_link *link) {
  struct holt__neighbour *next = holt__neighbour_by_link(c, link);
  if (!next) return;
  if (c->raft && next->id) {
    struct holt_raft_event event = {.type = HOLT_RAFT_EV_UNREACHABLE, .id = next->id};
    holt__cluster_step(c, &event);
  }
  holt__failover_link_down(c, next);
  holt__neighbour_remove(c, next);
}

static bool is_member_name(struct holt_cluster *c, const char *name) {
  const struct holt_raft_conf *conf = c->raft ? holt_raft_conf(c->raft) : &c->machine.conf;
  for (uint32_t i = 0; i < conf->count; i++)
    if (strcmp(holt_cluster_member_name(c, conf->members[i].id), name) == 0) return true;
  return false;
}

static bool has_all_members(struct holt_cluster *c) {
  const struct holt_raft_conf *conf = &c->machine.conf;
  for (uint32_t i = 0; i < conf->count; i++)
    if (conf->members[i].id != c->self && !holt__neighbour_by_id(c, conf->members[i].id)) return false;
  return true;
}

/* No node was met at its address yet, or another node has answered in place of a member. */
static bool may_lead_to_member(struct holt_cluster *c, const struct holt_link *link) {
  const char *expected = holt_link_expected_name(link);
  return holt_link_name(link)[0] == 0 || (expected[0] != 0 && is_member_name(c, expected));
}

/* A member that is gone is noticed within two election time-outs, or six round trips, and met again within
 * one time-out. Addresses that may lead to a member are dialled as fast while one is missing, and so are all
 * addresses while there is no cluster. */
static void pace_links(struct holt_cluster *c) {
  uint64_t redial_ms = c->config.election_ms;
  bool is_whole = c->is_joined && has_all_members(c);
  c->trip_ms = 0;
  for (struct holt_link *link = holt_links_first(c->links); link; link = holt_links_next(c->links, link)) {
    if (holt_link_is_client(link)) break;
    const char *name = holt_link_name(link);
    bool is_member = name[0] != 0 && is_member_name(c, name);
    bool is_sought = !c->is_joined || (!is_whole && may_lead_to_member(c, link));
    const struct holt__neighbour *next = is_member ? holt__neighbour_by_link(c, link) : NULL;
    uint64_t trip_ms = next ? holt_remote_clock_trip_ms(&next->clock) : 0;
    if (trip_ms > 3 * redial_ms) trip_ms = 3 * redial_ms; /* A process was frozen during the first sample. */
    if (c->trip_ms == 0 || (trip_ms != 0 && trip_ms < c->trip_ms)) c->trip_ms = trip_ms;
    uint64_t silence_ms = 2 * (redial_ms > 3 * trip_ms ? redial_ms : 3 * trip_ms);
    holt_link_pace(link, is_member || is_sought ? redial_ms : 0, is_member ? silence_ms : 0);
  }
}

/* The log says where the members are: a member that restarts finds them, though the one that it was told to
 * dial is gone for good. */
static void meet_members(struct holt_cluster *c) {
  const struct holt_raft_conf *conf = c->raft ? holt_raft_conf(c->raft) : &c->machine.conf;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt__label *label = holt__label_of(c, conf->members[i].id);
    if (!label || label->id == c->self || label->address[0] == 0 || holt__neighbour_by_id(c, label->id))
      continue;
    if (strcmp(label->address, c->address) != 0) holt_links_meet(c->links, label->name, label->address);
  }
}

/* Whether the node of this name is linked, and advertises another address. */
static bool has_moved(struct holt_cluster *c, const char *name, const char *address) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_is_ours(c, next) || strcmp(next->name, name) != 0) continue;
    return next->address[0] != 0 && strcmp(next->address, address) != 0;
  }
  return false;
}

/* The former address of a node that has moved is not dialled any more. A node that is no member, such as a
 * removed one, is dialled only while hellos or joins keep naming it. */
static void forget_stale_addresses(struct holt_cluster *c) {
  if (!c->is_joined) return;
  for (struct holt_peer *peer = holt_links_first_peer(c->links), *next; peer; peer = next) {
    const struct holt_link *link = holt_peer_link(peer);
    if (link && holt_link_is_client(link)) break;
    next = holt_links_next_peer(c->links, peer);
    const char *name = holt_peer_expected_name(peer);
    if (!link || name[0] == 0) continue;
    if (has_moved(c, name, holt_peer_address(peer)))
      holt_peer_expire(peer, 0);
    else if (!is_member_name(c, name))
      holt_peer_expire(peer, HEARSAY_MS);
  }
}

/* A node that has not joined yet reports its problem by HOLT_CLUSTER_WAITING. */
static void warn_of_distance(struct holt_cluster *c) {
  char problem[400];
  if (!holt__diagnose_distance(c, problem, sizeof problem)) return;
  if (!c->is_joined || !holt_log_limit_admits(&c->distance_warning, holt__cluster_now(c))) return;
  holt_log(HOLT_LOG_WARN, "%s: %s", c->node_name, problem);
}

static void note_untried(void *has_untried, const struct holt_seed *seed) {
  if (seed->state == HOLT_SEED_PENDING && seed->code == 0) *(bool *)has_untried = true;
}

/* A member that has not tried to reach the others knows nothing about their majority. */
static void watch_first_dials(struct holt_cluster *c) {
  if (!holt__quorum_is_dialling(c)) return;
  bool has_untried = false;
  if (c->leader == 0) holt_links_each_seed(c->links, note_untried, &has_untried);
  holt__quorum_set_dialling(c, has_untried);
}

void holt__formation_tick(struct holt_cluster *c) {
  holt__strangers_update(c);
  holt__search_update(c);
  if (holt__hello_is_due(c)) {
    pace_links(c);
    warn_of_distance(c);
    meet_members(c);
    forget_stale_addresses(c);
    holt__hello_broadcast(c);
    holt__removal_tell_strays(c);
  }
  watch_first_dials(c);
  if (c->state == STATE_LEFT || c->state == STATE_FAILED || c->closing_ms) return;
  holt__bootstrap_tick(c);
  holt__join_tick(c);
}

/* --- Hellos -------------------------------------------------------------------------------------------- */

/* Once a link, however often it says hello. */
static void tell_between(struct holt_cluster *c, struct holt__neighbour *next) {
  struct holt_err err;
  if (next->is_told || holt__diagnose_neighbour(c, next, &err) == 0) return;
  next->is_told = true;
  holt_cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
}

void holt__formation_on_hello(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in) {
  const struct holt__neighbour before = *next;
  if (!holt__hello_read_head(c, next, in)) return;
  holt__strangers_update(c);
  holt__bootstrap_give_way(c, next);
  tell_between(c, next);
  if (!holt__neighbour_has_our_name(c, next)) return;
  holt__bootstrap_note_member(c, next);
  holt__hello_read_rest(c, next, in);
  holt__search_update(c);
  bool is_known = before.has_hello && before.id == next->id;
  if (is_known && before.cluster_id == next->cluster_id && before.pledge == next->pledge) return;
  holt__hello_send(c, next);
  holt__formation_tick(c);
  if (next->id == c->leader) holt__requests_retry(c); /* What went over its earlier link may be lost. */
}
