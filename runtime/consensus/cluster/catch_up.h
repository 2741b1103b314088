/* catch_up.h - tells the old changes that a starting member applies from new ones. */
#ifndef HOLT_CLUSTER_CATCH_UP_H
#define HOLT_CLUSTER_CATCH_UP_H

#include "consensus/cluster/cluster.h"

/* Whether the change that is applied now may be older than this process. That ends when the member has the
 * state, or earlier if it knows better: at its own first write, or at the first entry of a new cluster. A
 * client never replays. */
bool holt_cluster_is_replaying(const struct holt_cluster *cluster);
/* From now on `cb` is called when that becomes false, before the next change. `arg` is borrowed until the
 * cluster closes. A later call replaces both. */
void holt_cluster_on_replayed(struct holt_cluster *cluster, void (*cb)(void *arg), void *arg);

#endif /* HOLT_CLUSTER_CATCH_UP_H */
