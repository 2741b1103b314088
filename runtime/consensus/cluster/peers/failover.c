/* failover.c - finds out whether the leader's process has died, so that no member waits out a time-out.
 *
 * - The link to the leader closes: dial it at once, where this node has reached it before. A member that
 * never dialled it uses the address that the leader advertises.
 * - The dial is refused: nothing listens there. The core starts an early pre-vote (raft/election.c).
 * - The dial fails in another way: a dying process may close its connections before its listener, so dial
 * again soon. After a few dials the link's own back-off takes over, and a refusal still counts.
 * - The link comes back, or the dial gets no answer: nothing happens here. The election time-out decides. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/peers/peers.h"

enum { DIALS_MAX = 4 };     /* hurried dials in one election time-out, however often the link breaks */
enum { PAUSE_SHARE = 100 }; /* the pause between two of them is this share of the time-out */

/* The leader whose link closed last. */
struct holt__failover {
  uint64_t leader;
  char name[HOLT_NAME_MAX + 1];
  char address[128]; /* that it advertises; "" unless this node knows no other */
  uint32_t dials_left;
  uint64_t refill_ms; /* of dials_left */
  struct holt_timer timer;
};

static bool is_leader_missing(struct holt_cluster *c) {
  return c->leader != 0 && c->leader == c->failover->leader && holt__neighbour_by_id(c, c->leader) == NULL;
}

static bool leads_to_leader(const struct holt__failover *f, const struct holt_peer *peer) {
  const struct holt_link *link = holt_peer_link(peer);
  const char *address = holt_peer_address(peer);
  if (link == NULL || address[0] == '\0') return false;
  return strcmp(holt_link_name(link), f->name) == 0 || strcmp(address, f->address) == 0;
}

/* Returns whether any peer leads to the leader. */
static bool hurry_peers(struct holt_cluster *c) {
  bool has_peer = false;
  for (struct holt_peer *peer = holt_links_first_peer(c->links); peer;
       peer = holt_links_next_peer(c->links, peer)) {
    if (!leads_to_leader(c->failover, peer)) continue;
    holt_peer_hurry(peer);
    has_peer = true;
  }
  return has_peer;
}

static void dial(void *arg) {
  struct holt_cluster *c = arg;
  struct holt__failover *f = c->failover;
  if (!is_leader_missing(c) || f->dials_left == 0) return;
  f->dials_left--;
  if (hurry_peers(c)) return;
  const struct holt__label *label = holt__label_of(c, f->leader);
  if (label == NULL || label->address[0] == '\0' || strcmp(label->address, c->address) == 0) return;
  snprintf(f->address, sizeof f->address, "%s", label->address);
  holt_links_meet(c->links, f->name, f->address);
  hurry_peers(c);
}

void holt__failover_init(struct holt_cluster *c) {
  c->failover = holt_alloc(sizeof *c->failover);
  holt_timer_init(&c->failover->timer, c->env, dial, c);
}

void holt__failover_free(struct holt_cluster *c) {
  HOLT_ASSERT(!holt_timer_is_active(&c->failover->timer));
  free(c->failover);
}

void holt__failover_stop(struct holt_cluster *c) {
  holt_timer_stop(&c->failover->timer);
}

void holt__failover_link_down(struct holt_cluster *c, const struct holt__neighbour *next) {
  struct holt__failover *f = c->failover;
  if (c->is_closed || c->closing_ms || c->leader == 0 || next->id != c->leader) return;
  uint64_t now = holt__cluster_now(c);
  if (f->leader != c->leader || now >= f->refill_ms) {
    f->dials_left = DIALS_MAX;
    f->refill_ms = now + c->config.election_ms;
  }
  f->leader = c->leader;
  f->address[0] = '\0';
  snprintf(f->name, sizeof f->name, "%s", holt_link_name(next->link));
  holt_timer_start(&f->timer, 0);
}

void holt_cluster_dial_failed(struct holt_cluster *c, const struct holt_peer *peer,
                              const struct holt_err *err) {
  struct holt__failover *f = c->failover;
  if (c->is_closed || !is_leader_missing(c) || !leads_to_leader(f, peer)) return;
  if (err->code != HOLT_EREFUSED) {
    if (!holt_timer_is_active(&f->timer))
      holt_timer_start(&f->timer, 1 + c->config.election_ms / PAUSE_SHARE);
    return;
  }
  holt__quorum_leader_gone(c);
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_LEADER_GONE, .id = f->leader};
  holt__cluster_step(c, &event);
}
