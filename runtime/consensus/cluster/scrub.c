/* scrub.c - see scrub.h. */
#include "consensus/cluster/scrub.h"

#include "consensus/cluster/peers/peers.h"
#include "consensus/cluster/storage/storage.h"

int holt_cluster_scrub(struct holt_cluster *c, struct holt_err *err) {
  static const uint8_t entry[] = {HOLT__ENTRY_SCRUB};
  if (!c->raft || !holt_cluster_has_state(c))
    return holt_err_set(err, HOLT_EAGAIN, "this node does not have the cluster's state yet");
  if (holt__rights_check_own(c, err) != 0) return HOLT_EDENIED;
  if (holt_collections_is_finalizing(c->machine.collections))
    return holt_err_set(err, HOLT_EAGAIN, "the cluster is still removing the jobs of a purge");
  holt__cluster_propose(c, entry, sizeof entry);
  return 0;
}

uint64_t holt_cluster_scrub_index(const struct holt_cluster *c) {
  return c->machine.scrub_index;
}

uint64_t holt_cluster_scrubbed(struct holt_cluster *c, uint64_t member_id) {
  if (member_id == c->self) return holt__scrubber_done(c);
  const struct holt__neighbour *member = holt__neighbour_by_id(c, member_id);
  return member ? member->scrubbed : 0;
}
