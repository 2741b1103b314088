/* laggards.c - every member keeps in memory the entries that some member lacks.
 *
 * After a failover, the new leader can then send these entries in place of a snapshot, which would end the
 * watches of the member that lags.
 *
 * - Only the leader knows what each member has. It sends UNNEEDED with the last index that nobody lacks.
 * - It sends one after each eighth of `tail_bytes` that it applies. So a stale index alone never makes a
 *   follower keep more than its tail, and an idle cluster sends nothing.
 * - A lost message is replaced by the next one.
 * - A follower's own snapshot drops the kept entries, and forgets the index. */
#include <stdlib.h>

#include "consensus/cluster/agreed.h"

enum { MESSAGES_PER_TAIL = 8 };

struct holt__laggards {
  uint64_t untold_bytes; /* The memory of the entries that this leader has applied since its last message. */
};

void holt__laggards_init(struct holt_cluster *c) {
  c->laggards = holt_alloc(sizeof *c->laggards);
}

void holt__laggards_free(struct holt_cluster *c) {
  free(c->laggards);
}

static void tell_followers(struct holt_cluster *c) {
  uint64_t index = holt_raft_last_unneeded(c->raft);
  holt_raft_retain_after(c->raft, index); /* This member may be a follower soon. */
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->cluster_id == c->cluster_id) holt__neighbour_post_id(next, HOLT__UNNEEDED, index);
  }
}

void holt__laggards_applied(struct holt_cluster *c, const struct holt_raft_entry *entry) {
  if (c->role != HOLT_RAFT_LEADER) return;
  c->laggards->untold_bytes += entry->len + HOLT_RAFT_ENTRY_BYTES;
  if (c->laggards->untold_bytes < c->config.tail_bytes / MESSAGES_PER_TAIL) return;
  c->laggards->untold_bytes = 0;
  tell_followers(c);
}

void holt__laggards_on_unneeded(struct holt_cluster *c, const struct holt__neighbour *from,
                                struct holt_reader *in) {
  uint64_t index = holt_read_u64(in);
  if (in->failed || c->raft == NULL || from->id != c->leader) return;
  holt_raft_retain_after(c->raft, index);
}
