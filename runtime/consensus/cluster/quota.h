/* quota.h - the quota of a cluster's state, as a member sees and sets it. See collections/quota.h. */
#ifndef HOLT_CLUSTER_QUOTA_H
#define HOLT_CLUSTER_QUOTA_H

#include "consensus/cluster/cluster.h"

#define HOLT_CLUSTER_QUOTA_MAX (UINT64_C(1) << 50)

struct holt_cluster_quota {
  uint64_t state_bytes, max_bytes;
  uint64_t own_bytes; /* what this member's option or memory allows */
  uint64_t refusals;  /* of this member's writes */
  /* "voters": the smallest that a voter allows; "set": by holt_cluster_set_quota; "member": its own
   * limit, while this member has applied no quota yet */
  const char *source;
};
struct holt_cluster_quota holt_cluster_quota(const struct holt_cluster *cluster);

/* Propose a quota in place of that of the voters; 0: return to theirs. Nothing answers: look at
 * holt_cluster_quota, and ask again. Errors: HOLT_EDENIED; HOLT_EAGAIN: no state yet. */
int holt_cluster_set_quota(struct holt_cluster *cluster, uint64_t max_bytes, struct holt_err *err);

/* The bytes of the writes that may be under way at this node: of its own, and again of its clients'. */
uint64_t holt_cluster_write_bytes_max(const struct holt_cluster *cluster);
/* Call this before holt_cluster_submit. HOLT_EBUSY with a sentence: that much is under way. Small
 * commands always pass, and so do those that record the work on a job. */
int holt_cluster_check_room(const struct holt_cluster *cluster, struct holt_buf command,
                            struct holt_err *err);
/* The bytes that this node's writes may add before that much is under way. */
uint64_t holt_cluster_write_room(const struct holt_cluster *cluster);
/* Whether a command that has at least so many bytes is sure to be refused with HOLT_ETOOLARGE. */
bool holt_cluster_is_too_large(const struct holt_cluster *cluster, uint64_t bytes);
/* Describes a write that the bound of a queue has refused. That has the same code as the quota. */
#define HOLT_BOUND_REFUSAL                                                                                   \
  "the write would exceed the queue's option max_jobs; nothing was done; try again when workers have "       \
  "finished jobs"
#define HOLT_BATCH_REFUSAL                                                                                   \
  "the write adds more jobs than the queue's option max_jobs, so it can never fit; split it"

/* Count a write that was refused, and describe why. Returns HOLT_EQUOTA. */
int holt_cluster_refusal(struct holt_cluster *cluster, struct holt_err *err);

#endif /* HOLT_CLUSTER_QUOTA_H */
