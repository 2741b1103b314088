/* outdated.c - keeps out a member whose program does not know the version in this node's log.
 *
 * A member can go back to an older release before the rise of the version has reached its folder. That
 * release would skip the rise, and compute another state.
 *
 * - From the moment that this node's log has the rise, committed or not, it does not lead such a member, and
 *   exchanges no votes with it. So no older program ever holds the rise, or anything after it.
 * - It still follows such a member. By the rules of Raft that one leads only if the rise was never committed.
 *   Its entries then replace the rise, and it is outdated no more. */
#include "base/bounds.h"
#include "base/log.h"
#include "consensus/cluster/peers/peers.h"

/* The newest version in the log. A call reads only new entries, unless the last one read has been replaced.
 */
static uint8_t version_of_log(const struct holt_cluster *c, struct holt__log_scan *scan) {
  const struct holt_raft_entry *entry = holt_raft_entry_at(c->raft, scan->index);
  if (!entry || entry->term != scan->term || scan->cluster_id != c->cluster_id)
    *scan = (struct holt__log_scan){.cluster_id = c->cluster_id,
                                    .index = holt_max(c->machine.applied, c->driver.replay_to)};
  while ((entry = holt_raft_entry_at(c->raft, scan->index + 1)) != NULL) {
    uint8_t version = holt__entry_version(entry);
    if (version > scan->version) scan->version = version;
    scan->index = entry->index;
    scan->term = entry->term;
  }
  uint8_t committed = holt__catch_up_version(c);
  return scan->version > committed ? scan->version : committed;
}

uint8_t holt__outdated_version_of_log(const struct holt_cluster *c) {
  return version_of_log(c, &(struct holt__log_scan){0});
}

static bool is_outdated(const struct holt_cluster *c, struct holt__neighbour *next) {
  if (!c->raft || next->version == 0 || next->version >= HOLT_COLLECTIONS_VERSION) return false;
  return next->version < version_of_log(c, &next->log_scan);
}

bool holt__outdated_allow_send(const struct holt_cluster *c, struct holt__neighbour *to, uint8_t type) {
  switch (type) {
  case HOLT_RAFT_APPEND_REPLY:
  case HOLT_RAFT_HEARTBEAT_REPLY:
  case HOLT_RAFT_SNAPSHOT_REPLY:
    return true;
  default:
    return !is_outdated(c, to);
  }
}

bool holt__outdated_allow_receive(const struct holt_cluster *c, struct holt__neighbour *from, uint8_t type) {
  switch (type) {
  case HOLT_RAFT_APPEND:
  case HOLT_RAFT_HEARTBEAT:
  case HOLT_RAFT_SNAPSHOT:
    return true;
  default:
    return !is_outdated(c, from);
  }
}

int holt__outdated_check(const struct holt_cluster *c, struct holt__neighbour *next, struct holt_err *err) {
  if (!holt__neighbour_is_ours(c, next) || !is_outdated(c, next)) return 0;
  if (holt_raft_conf_find(holt_raft_conf(c->raft), next->id) < 0) return 0;
  return holt_err_set(err, HOLT_EVERSION,
                      "member '%s' is kept out: the cluster uses version %u of shared objects, and its holt "
                      "knows version %u; start it with the new release",
                      next->name, version_of_log(c, &next->log_scan), next->version);
}

/* The member itself is told only once the rise is final, because it never forgets a refusal. */
void holt__outdated_tick(struct holt_cluster *c) {
  struct holt_err err;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->is_refused_as_outdated || holt__outdated_check(c, next, &err) == 0) continue;
    if (!next->is_logged_as_outdated) holt_log(HOLT_LOG_WARN, "%s: %s", c->node_name, err.message);
    next->is_logged_as_outdated = true;
    next->is_refused_as_outdated = next->version < holt_collections_version(c->machine.collections);
    if (next->is_refused_as_outdated) holt__neighbour_refuse(next, &err);
  }
}
