/* storage.h - what a member keeps: its identity and log in the data folder, and snapshots of the state.
 *
 * Without a data folder the calls of disk.c do nothing, and succeed. */
#ifndef HOLT_CLUSTER_STORAGE_STORAGE_H
#define HOLT_CLUSTER_STORAGE_STORAGE_H

#include "consensus/cluster/core/core.h"

/* A snapshot from the leader has replaced the state machine. */
typedef void (*holt__installed_cb)(struct holt_cluster *c);
/* Continue with the log that was found. `restore` is borrowed until return. Not 0: the log is inconsistent.
 */
typedef int (*holt__resume_cb)(struct holt_cluster *c, uint64_t cluster_id,
                               const struct holt_raft_restore *restore);

/* --- storage.c ----------------------------------------------------------------------------------------- */

void holt__storage_init(struct holt_cluster *c, holt__installed_cb installed_cb);
/* Open the data folder, and call `resume_cb` before returning if it has a log. Errors: see holt_cluster_new.
 */
int holt__storage_open(struct holt_cluster *c, struct holt_err *err, holt__resume_cb resume_cb);
void holt__storage_close(struct holt_cluster *c);
void holt__storage_free(struct holt_cluster *c);

/* --- disk.c -------------------------------------------------------------------------------------------- */

/* The identity is durable when this returns 0. After a shortage it is written again once a second. */
int holt__disk_save_identity(struct holt_cluster *c, struct holt_err *err);
/* The same for a promise to other nodes; returns whether it is durable. A lasting failure is reported once.
 */
bool holt__disk_save_promise(struct holt_cluster *c);
/* Whether a shortage has kept the present identity off the disk. No log begins meanwhile. */
bool holt__disk_is_identity_due(const struct holt_cluster *c);
/* Take a new id, and leave the files of the old one in place. Errors: those of holt__disk_save_identity. */
int holt__disk_renew(struct holt_cluster *c, struct holt_err *err);
/* Begin a log for this cluster. HOLT_EAGAIN: try again later. Any other error is final, and was reported. */
int holt__disk_begin(struct holt_cluster *c, uint64_t cluster_id);
/* See holt_raft_driver_io. */
int holt__disk_persist(void *arg, const struct holt_raft_persist *persist);
/* Let the log note how much of it is committed. */
void holt__disk_commit(struct holt_cluster *c);
/* The number of this start among all starts with the present log. */
uint64_t holt__disk_boot(const struct holt_cluster *c);
/* "none", "ok", "full" or "failed". */
const char *holt__disk_state(const struct holt_cluster *c);
/* Fill in what the disk contributes to the member's health. */
void holt__disk_sample(const struct holt_cluster *c, struct holt_health_sample *sample);
/* See holt_store_probe. */
void holt__disk_probe(struct holt_cluster *c);
/* Whether a problem prevents writing: `out` describes it. */
bool holt__disk_problem(const struct holt_cluster *c, char *out, size_t cap);
/* Why the last write failed, borrowed until the loop turns; NULL: it has not failed. */
const char *holt__disk_error(const struct holt_cluster *c);

/* --- snapshot.c, source.c ------------------------------------------------------------------------------ */

/* These five belong to holt_raft_driver_io. HOLT_EBUSY: ask again later. */
int holt__snapshot_take(void *arg, const struct holt_raft_snapshot *snapshot);
int holt__snapshot_part(void *arg, const struct holt_raft_part *part);
uint64_t holt__source_freeze(void *arg, const struct holt_raft_snapshot *snapshot);
void holt__source_release(void *arg);
int holt__source_read(void *arg, const struct holt_raft_snapshot *snapshot, uint64_t offset, uint8_t *out,
                      uint32_t *len);
/* Do a slice of the work. */
void holt__snapshot_turn(struct holt_cluster *c);
bool holt__snapshot_has_work(struct holt_cluster *c);
/* Forget all snapshots, and those under way. */
void holt__snapshot_discard(struct holt_cluster *c);

/* --- replay.c ------------------------------------------------------------------------------------------ */

/* It is `entry_read` of holt_raft_driver_io. */
const struct holt_raft_entry *holt__replay_read(void *arg, uint64_t index);
/* Free the replay's memory once all of it is applied. */
void holt__replay_tick(struct holt_cluster *c);

/* --- file_check.c --------------------------------------------------------------------------------------- */

void holt__file_check_tick(struct holt_cluster *c);

/* --- scrubber.c ---------------------------------------------------------------------------------------- */

/* Go on with this member's part of the last scrub in its state. */
void holt__scrubber_tick(struct holt_cluster *c);
/* The index of the last scrub that this member has finished; 0: none. */
uint64_t holt__scrubber_done(const struct holt_cluster *c);

/* --- deferred_free.c ----------------------------------------------------------------------------------- */

/* Take the contents of `machine`, and free them on later turns. */
void holt__defer_machine(struct holt_cluster *c, struct holt__machine *machine);

#endif /* HOLT_CLUSTER_STORAGE_STORAGE_H */
