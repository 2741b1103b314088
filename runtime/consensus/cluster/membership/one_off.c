/* one_off.c - a script that joins for a moment has no vote, and is removed if it does not leave.
 *
 * - A one-off script joins a cluster that exists, and has no data folder, no given name and no address. It
 *   can never return under its id, and no node can take its place by name.
 * - The name of a certificate counts as given: a node that starts with it takes the place of its predecessor.
 *   If a node has nothing else of the three, it votes, and warns.
 * - A one-off script asks to be a learner that cannot lead, and yet has the highest priority. With its drawn
 * name and its empty address that marks it in the log, in a form that every release reads, so each later
 * leader recognises it.
 * - It is silent for client_timeout: the leader removes it. If it is alive, it joins again.
 * - The cluster has its greatest number of members: an election time-out of silence is enough. */
#include <string.h>

#include "base/log.h"
#include "consensus/cluster/membership/membership_impl.h"
#include "net/link/role.h"

static bool looks_short_lived(const struct holt_cluster *c) {
  bool has_address = c->address[0] != '\0' || holt_links_is_listening(c->links);
  return c->config.may_be_one_off && !c->dir && !has_address;
}

bool holt__one_off_applies(const struct holt_cluster *c) {
  return looks_short_lived(c) && !c->config.is_node_named;
}

void holt__one_off_report(const struct holt_cluster *c) {
  if (!c->config.is_voter) return;
  if (c->is_one_off)
    holt_log(HOLT_LOG_WARN,
             "%s: joins the cluster '%s' without a vote, because it has no data directory, name or listening "
             "address; set cluster.voter to false to confirm this, or to true to vote",
             c->node_name, c->name);
  else if (looks_short_lived(c) && !holt__rights_are_own_limited(c))
    holt_log(HOLT_LOG_WARN,
             "%s: joins the cluster '%s' as a voter under the name of its certificate, and stays one if it "
             "crashes; set cluster.voter to true to confirm this, or to false for a one-off script",
             c->node_name, c->name);
}

/* Whether the name has the form that node/node.c draws: "node-" and eight hexadecimal digits. */
static bool is_drawn(const char *name) {
  if (strncmp(name, "node-", 5) != 0) return false;
  return strspn(name + 5, "0123456789abcdef") == 8 && name[13] == '\0';
}

static bool is_one_off(const struct holt_cluster *c, uint64_t id) {
  int place = holt_raft_conf_find(&c->machine.conf, id);
  if (place < 0) return false;
  const struct holt_raft_member *member = &c->machine.conf.members[place];
  if (member->role != HOLT_RAFT_LEARNER || member->will_vote || member->can_lead) return false;
  if (member->priority != HOLT__ONE_OFF_PRIORITY) return false;
  const struct holt__label *label = holt__label_of(c, id);
  return label && label->address[0] == '\0' && is_drawn(label->name);
}

void holt__one_off_tick(struct holt_cluster *c) {
  struct holt_raft_status status;
  if (!holt_cluster_is_leader(c)) return;
  bool is_full = holt_raft_conf(c->raft)->count == HOLT_RAFT_MEMBERS_MAX;
  uint64_t timeout_ms = c->config.election_ms;
  if (!is_full && c->config.client_timeout_ms > timeout_ms) timeout_ms = c->config.client_timeout_ms;
  holt_raft_status(c->raft, &status);
  for (size_t i = 0; i < status.peer_count; i++) {
    uint64_t id = status.peers[i].id;
    if (holt__cluster_now(c) < status.peers[i].heard_ms + timeout_ms || !is_one_off(c, id)) continue;
    (void)holt__change_remove(c, id); /* The next tick repeats a change that is refused. */
    return;
  }
}
