/* strangers.c - keeps a node out of a cluster that has dialled it by mistake.
 *
 * - A member dials the address of a missing member, and finds a node of another name. It says so in its
 *   hellos. It names that node to no other, and dials none of that node's neighbours.
 * - The dialled node then takes all members of that cluster for strangers. They are not "ours", so it does
 *   not join them, wait for them, give way to them, or name them to its neighbours.
 * - Both ends drop this once the node is invited: its `connect` leads to a member, a member's `connect` leads
 *   to it, or the cluster has a member of its name. */
#include <stdio.h>

#include "base/log.h"
#include "consensus/cluster/peers/peers.h"
#include "net/link/seeds.h"

/* --- The member that dials ----------------------------------------------------------------------------- */

static bool is_of_our_cluster(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return c->cluster_id != 0 && next->cluster_id == c->cluster_id;
}

enum holt__purpose holt__purpose_of_link(struct holt_cluster *c, const struct holt__neighbour *next) {
  if (c->cluster_id == 0 || is_of_our_cluster(c, next)) return HOLT__PURPOSE_NONE;
  if (holt_link_is_given(next->link)) return HOLT__PURPOSE_CONNECT;
  if (holt_cluster_member_id(c, holt_link_name(next->link)) != 0) return HOLT__PURPOSE_YOUR_NAME;
  return next->is_misdialled ? HOLT__PURPOSE_OTHER_NAME : HOLT__PURPOSE_NONE;
}

/* --- The node that is dialled -------------------------------------------------------------------------- */

static bool invites(const struct holt__neighbour *member) {
  if (member->purpose == HOLT__PURPOSE_CONNECT || member->purpose == HOLT__PURPOSE_YOUR_NAME) return true;
  return holt_link_is_given(member->link);
}

static void note_given(void *has_given, const struct holt_seed *seed) {
  if (!seed->is_hearsay && seed->state != HOLT_SEED_OWN) *(bool *)has_given = true;
}

static bool has_own_seeds(struct holt_cluster *c) {
  bool has_given = false;
  holt_links_each_seed(c->links, note_given, &has_given);
  return has_given;
}

void holt__stranger_explain(const struct holt__neighbour *stranger, char *out, size_t cap) {
  snprintf(out, cap,
           "it stays out of the cluster '%s' of node '%s', which looks for a member of another name at this "
           "address; to join that cluster, name one of its members in `connect`",
           stranger->cluster, stranger->name);
}

/* A node with seeds may be invited in a moment, so it does not warn. */
static void report(struct holt_cluster *c, const struct holt__neighbour *stranger) {
  char text[400];
  holt__stranger_explain(stranger, text, sizeof text);
  holt_log(has_own_seeds(c) ? HOLT_LOG_INFO : HOLT_LOG_WARN, "%s: %s", c->node_name, text);
}

static bool is_stranger(struct holt_cluster *c, const struct holt__neighbour *next) {
  if (next->cluster_id == 0 || next->cluster_id == c->cluster_id) return false;
  bool is_mistake = false;
  HOLT__EACH_NEIGHBOUR(c, member) {
    if (member->cluster_id != next->cluster_id) continue;
    if (invites(member)) return false;
    if (member->is_stranger || member->purpose == HOLT__PURPOSE_OTHER_NAME) is_mistake = true;
  }
  return is_mistake;
}

static bool has_stranger_of(struct holt_cluster *c, uint64_t cluster_id) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->is_stranger && next->cluster_id == cluster_id) return true;
  }
  return false;
}

void holt__strangers_update(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_has_our_name(c, next)) continue;
    if (next->is_misdialled && holt__purpose_of_link(c, next) != HOLT__PURPOSE_OTHER_NAME)
      next->is_misdialled = false;
    bool verdict = is_stranger(c, next);
    if (verdict && !has_stranger_of(c, next->cluster_id)) report(c, next);
    next->is_stranger = verdict;
  }
}

bool holt__invitation_explain(struct holt_cluster *c, const struct holt__neighbour *asked, char *out,
                              size_t cap) {
  const struct holt__neighbour *host = asked;
  HOLT__EACH_NEIGHBOUR(c, member) {
    if (member->cluster_id != asked->cluster_id) continue;
    if (holt_link_is_given(member->link)) {
      snprintf(out, cap, "its `connect` leads to the member '%s'", member->name);
      return true;
    }
    if (invites(member)) host = member;
  }
  if (host->purpose == HOLT__PURPOSE_YOUR_NAME) {
    snprintf(out, cap, "'%s' knows a member of this node's name", host->name);
    return true;
  }
  bool has_seeds = has_own_seeds(c);
  if (host->purpose == HOLT__PURPOSE_CONNECT)
    snprintf(out, cap, "the `connect` of the member '%s' leads to this node", host->name);
  else if (has_seeds)
    snprintf(out, cap, "a node that it connects to has led it to the member '%s'", host->name);
  else
    snprintf(out, cap, "the member '%s' has connected to this node", host->name);
  return has_seeds;
}
