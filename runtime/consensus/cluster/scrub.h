/* scrub.h - takes deleted data off the disks of all members.
 *
 * An entry SCRUB in the log empties the answers that sessions keep, and leaves its index in the state. So a
 * member finds the scrub however it catches up, and then does its part (storage/scrubber.c). Its hellos tell
 * the others which scrub it has finished. HOLT_CLUSTER_STATUS follows the entry, and each such news. */
#ifndef HOLT_CLUSTER_SCRUB_H
#define HOLT_CLUSTER_SCRUB_H

#include "consensus/cluster/cluster.h"

/* Propose a scrub. The proposal can be lost: repeat it until holt_cluster_scrub_index has risen.
 * Errors: HOLT_EAGAIN   this node has no state yet, or the state still has items of a cleared object;
 *         HOLT_EDENIED  the certificate of this node does not allow it. */
int holt_cluster_scrub(struct holt_cluster *cluster, struct holt_err *err);
/* The index of the last scrub that this member has applied; 0: none. */
uint64_t holt_cluster_scrub_index(const struct holt_cluster *cluster);
/* The index of the last scrub that a member has finished; 0: none, or the member is not linked. */
uint64_t holt_cluster_scrubbed(struct holt_cluster *cluster, uint64_t member_id);

#endif /* HOLT_CLUSTER_SCRUB_H */
