/* drive.h - the parts of cluster.c that have files of their own. */
#ifndef HOLT_CLUSTER_DRIVE_H
#define HOLT_CLUSTER_DRIVE_H

#include "consensus/cluster/core/core.h"

/* status.c: a member's side of the calls of these names in struct holt_cluster_backend. */
uint64_t holt__member_id(struct holt_cluster *c, const char *name);
const char *holt__member_name(struct holt_cluster *c, uint64_t id);
void holt__member_status(struct holt_cluster *c, struct holt_cluster_status *out);

/* dead_letters.c: log that a job has become a dead letter. `arg` is the cluster. */
void holt__log_dead_letter(void *arg, const char *queue, const char *dead, const struct holt_job_info *job);
/* Log the retry of a dead letter if its job has expired. */
void holt__log_late_retry(void *arg, const char *queue, struct holt_buf id, uint64_t expires_ms);

/* idle.c: start `upkeep`, which is borrowed until it is stopped. */
void holt__idle_start(struct holt_cluster *c, struct holt_upkeep *upkeep);

#endif /* HOLT_CLUSTER_DRIVE_H */
