/* stopping.c - whether a member that has finished its own work must stay for the work of other nodes.
 *
 * - Its hellos say that it stops, and whether it or one of its clients still drains.
 * - Each neighbour confirms that. So of two members that stop at once, at least one knows of the other.
 * - The voters that have confirmed and do not stop are a majority: it goes.
 * - The linked voters are no majority even with this member: it goes, because staying would help no node.
 * - Otherwise it stays while a node drains. Signals that are sent together do not arrive together, so a
 *   node that still runs has a moment to announce its own stop.
 * - A member closes while its client drains: that client has an election timeout to reach another member.
 * - Its handlers take no more events, and these pile up: it goes, or their sender would stall. */
#include <stdlib.h>

#include "consensus/cluster/stopping.h"
#include "net/link/outage.h"

enum { IS_STOPPING = 1, IS_DRAINING = 2, CLIENT_DRAINS = 4, HAS_CLIENTS = 8, CONFIRMS_STOP = 16 };
enum { SIGNAL_SKEW_MS = 100 }; /* A script that computes notices its signal within two ticks of 50 ms. */

struct holt__stopping {
  enum holt_stop_phase phase;
  uint64_t began_ms;
  uint64_t client_due_ms; /* Until then a draining client may be between two members. */
  uint64_t moves_due_ms;  /* The same for a client that has not announced a stop. */
  uint32_t draining_clients;
  bool was_needed; /* The value of holt_cluster_is_needed at its last call. */
};

void holt__stopping_init(struct holt_cluster *c) {
  c->stopping = holt_alloc(sizeof *c->stopping);
}

void holt__stopping_free(struct holt_cluster *c) {
  free(c->stopping);
}

/* --- Announcements ------------------------------------------------------------------------------------- */

static bool has_clients(const struct holt_cluster *c) {
  struct holt_limit clients;
  holt_links_limit(c->links, HOLT_LIMIT_CLIENTS, &clients);
  return clients.used > 0;
}

uint8_t holt__stopping_flags(const struct holt_cluster *c, const struct holt__neighbour *to) {
  const struct holt__stopping *s = c->stopping;
  uint8_t flags = 0;
  if (s->phase != HOLT_STOP_NONE) flags |= IS_STOPPING;
  if (s->phase != HOLT_STOP_NONE && has_clients(c)) flags |= HAS_CLIENTS;
  if (s->phase == HOLT_STOP_DRAINING) flags |= IS_DRAINING;
  if (s->draining_clients > 0) flags |= CLIENT_DRAINS;
  if (to->stop_flags & IS_STOPPING) flags |= CONFIRMS_STOP;
  return flags;
}

/* The clients of a closing member move, and cannot announce anything until they have arrived. */
static void expect_clients(struct holt_cluster *c, uint8_t flags_before, uint8_t flags) {
  uint64_t due_ms = holt__cluster_now(c) + c->config.election_ms;
  if ((flags_before | flags) & CLIENT_DRAINS) c->stopping->client_due_ms = due_ms;
  if (flags & HAS_CLIENTS) c->stopping->moves_due_ms = due_ms;
}

bool holt__stopping_hear(struct holt_cluster *c, struct holt__neighbour *from, uint8_t flags) {
  uint8_t before = from->stop_flags;
  from->stop_flags = flags;
  if (from->is_closing) expect_clients(c, before, flags);
  holt__stopping_report(c);
  return (flags & IS_STOPPING) && !(before & IS_STOPPING);
}

bool holt__stopping_set_phase(struct holt_cluster *c, enum holt_stop_phase phase) {
  struct holt__stopping *s = c->stopping;
  if (phase <= s->phase) return false;
  if (s->phase == HOLT_STOP_NONE) s->began_ms = holt__cluster_now(c);
  s->phase = phase;
  return true;
}

bool holt__stopping_count_client(struct holt_cluster *c, bool is_draining) {
  struct holt__stopping *s = c->stopping;
  if (is_draining) return ++s->draining_clients == 1;
  HOLT_ASSERT(s->draining_clients > 0);
  return --s->draining_clients == 0;
}

/* --- The decision -------------------------------------------------------------------------------------- */

static bool stays(const struct holt__neighbour *next) {
  return (next->stop_flags & CONFIRMS_STOP) && !(next->stop_flags & IS_STOPPING);
}

/* Whether there is a majority now, and none is certain without the members that stop. */
static bool is_quorum_at_stake(struct holt_cluster *c) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  uint32_t voters = 0;
  uint32_t linked = 0;
  uint32_t staying = 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt_raft_member *member = &conf->members[i];
    if (member->role == HOLT_RAFT_LEARNER) continue;
    const struct holt__neighbour *next = holt__neighbour_by_id(c, member->id);
    voters++;
    linked += next != NULL || member->id == c->self;
    staying += next != NULL && stays(next);
  }
  return linked > voters / 2 && staying <= voters / 2;
}

static bool is_fellow_member(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return holt__neighbour_is_ours(c, next) && next->cluster_id == c->cluster_id;
}

static bool is_any_node_draining(const struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (is_fellow_member(c, next) && (next->stop_flags & (IS_DRAINING | CLIENT_DRAINS))) return true;
  }
  return c->stopping->draining_clients > 0 || holt__cluster_now(c) < c->stopping->client_due_ms;
}

static bool may_announcement_come(const struct holt_cluster *c) {
  if (holt__cluster_now(c) >= c->stopping->began_ms + SIGNAL_SKEW_MS + 2 * c->trip_ms) return false;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!is_fellow_member(c, next)) continue;
    if (!(next->stop_flags & IS_STOPPING) || (next->stop_flags & HAS_CLIENTS)) return true;
  }
  return has_clients(c) || holt__cluster_now(c) < c->stopping->moves_due_ms;
}

static bool votes(const struct holt_cluster *c) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  int place = holt_raft_conf_find(conf, c->self);
  return place >= 0 && conf->members[place].role != HOLT_RAFT_LEARNER;
}

static bool is_needed(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER) return false;
  if (!votes(c) && !has_clients(c)) return false;
  if (!is_quorum_at_stake(c)) return false;
  if (holt_links_hold_up_sender(c->links)) return false;
  return is_any_node_draining(c) || may_announcement_come(c);
}

bool holt_cluster_is_needed(struct holt_cluster *c) {
  c->stopping->was_needed = is_needed(c);
  return c->stopping->was_needed;
}

void holt__stopping_report(struct holt_cluster *c) {
  if (c->stopping->was_needed && !holt_cluster_is_needed(c))
    holt_cluster_tell(c, HOLT_CLUSTER_STATUS, "", "", 0);
}

bool holt__stopping_is_waiting(const struct holt_cluster *c) {
  return c->stopping->was_needed;
}
