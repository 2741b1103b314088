/* leadership.c - hands the lead to another member. The message HAND_OVER has the successor's id u64. */
#include "consensus/cluster/clock.h"
#include "consensus/cluster/membership/membership.h"

void holt__leadership_transfer(struct holt_cluster *c, uint64_t successor) {
  if (!holt_cluster_is_leader(c)) {
    struct holt__neighbour *leader = holt__neighbour_by_id(c, c->leader);
    if (leader) holt__neighbour_post_id(leader, HOLT__HAND_OVER, successor);
    return;
  }
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_TRANSFER, .id = successor};
  holt__clock_record(c);
  holt__cluster_step(c, &event);
}

void holt__leadership_on_request(struct holt_cluster *c, struct holt_reader *in) {
  uint64_t successor = holt_read_u64(in);
  if (!in->failed && holt_cluster_is_leader(c)) holt__leadership_transfer(c, successor);
}
