/* agreed.h - what the leader settles for all members: the quota, the version, its mark, and the log to keep.
 */
#ifndef HOLT_CLUSTER_AGREED_H
#define HOLT_CLUSTER_AGREED_H

#include "consensus/cluster/peers/peers.h"

/* --- quota.c ------------------------------------------------------------------------------------------- */

void holt__quota_init(struct holt_cluster *c);
void holt__quota_free(struct holt_cluster *c);
void holt__quota_tick(struct holt_cluster *c);
/* The size of the state that this member allows; at the leader, the smallest that a voter allows. */
uint64_t holt__quota_own_bytes(const struct holt_cluster *c);
uint64_t holt__quota_of_voters(struct holt_cluster *c);
/* Set how much of the log stays in memory behind a snapshot, and its allocator. */
void holt__quota_fit_log(struct holt_cluster *c, struct holt_raft_options *options);
/* See holt_raft_driver_io. */
bool holt__quota_wants_snapshot(void *arg, uint64_t entries, uint64_t bytes);
/* The bytes that this member's operations may have between proposal and answer; and their answers. */
uint64_t holt__quota_window_bytes(const struct holt_cluster *c);
uint64_t holt__quota_answer_bytes(const struct holt_cluster *c);
/* The bytes of log beyond which a member that applies nothing takes no more entries. */
uint64_t holt__quota_log_bytes_max(const struct holt_cluster *c);
/* The log has asked for memory in vain. */
void holt__quota_note_shortage(struct holt_cluster *c);

/* --- history.c ----------------------------------------------------------------------------------------- */

void holt__history_init(struct holt_cluster *c);
void holt__history_free(struct holt_cluster *c);
void holt__history_turn(struct holt_cluster *c);

/* --- laggards.c ---------------------------------------------------------------------------------------- */

void holt__laggards_init(struct holt_cluster *c);
void holt__laggards_free(struct holt_cluster *c);
void holt__laggards_applied(struct holt_cluster *c, const struct holt_raft_entry *entry);
void holt__laggards_on_unneeded(struct holt_cluster *c, const struct holt__neighbour *from,
                                struct holt_reader *in);

/* --- version.c ----------------------------------------------------------------------------------------- */

void holt__version_init(struct holt_cluster *c);
void holt__version_free(struct holt_cluster *c);
void holt__version_tick(struct holt_cluster *c);
void holt__version_turn(struct holt_cluster *c);
/* If this member serves nobody because of the cluster's version, say so and what to do, and return true. */
bool holt__version_problem(const struct holt_cluster *c, char *out, size_t cap);
/* The founders of a cluster are chosen anew: holt__version_note follows for each. */
void holt__version_reset(struct holt_cluster *c);
/* A neighbour has told its version and its hold. A founder may come back with an older program. */
void holt__version_note(struct holt_cluster *c, const struct holt__neighbour *next);
/* The version that a hold keeps the cluster from; 0: this node knows of no hold, or of a void one. */
uint8_t holt__version_barred(const struct holt_cluster *c);
/* The present version if a hold has barred it before, else 0. */
uint8_t holt__version_lifted(const struct holt_cluster *c);
void holt__version_on_lift(struct holt_cluster *c, struct holt_reader *in);
/* Add the version, and what holds it, to a status that has its members. */
void holt__version_status(struct holt_cluster *c, struct holt_cluster_status *out);
/* Whether the version will not rise by itself, so that no operation is refused only for a moment. */
bool holt__version_is_settled(struct holt_cluster *c);
/* Whether this leader has proposed a version that is not applied yet. */
bool holt__version_is_rising(const struct holt_cluster *c);
/* The version under which the next entry of this leader will be applied, as far as it knows. */
uint8_t holt__version_coming(const struct holt_cluster *c);
/* 0; HOLT_EVERSION: the node does not support the log's version; HOLT_EBUSY: its version is not known yet.
 * NULL: no link to it. */
int holt__version_check_joiner(struct holt_cluster *c, const struct holt__neighbour *joiner,
                               struct holt_err *err);
/* A member's holt_cluster_knows. */
int holt__version_knows(struct holt_cluster *c, uint8_t version, struct holt_err *err);

#endif /* HOLT_CLUSTER_AGREED_H */
