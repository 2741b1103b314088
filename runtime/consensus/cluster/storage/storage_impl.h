/* storage_impl.h - what the files of storage/ offer to each other. */
#ifndef HOLT_CLUSTER_STORAGE_STORAGE_IMPL_H
#define HOLT_CLUSTER_STORAGE_STORAGE_IMPL_H

#include "consensus/cluster/storage/storage.h"
#include "consensus/wal/store.h"

/* --- deferred_free.c ----------------------------------------------------------------------------------- */

void holt__deferred_init(struct holt_cluster *c);
/* These take what they are given. */
void holt__defer_collections(struct holt_cluster *c, struct holt_collections *collections);
void holt__defer_freeze(struct holt_cluster *c, struct holt__freeze *freeze);
/* No turns follow. */
void holt__deferred_stop(struct holt_cluster *c);
/* Free all that is left, at once. */
void holt__deferred_free(struct holt_cluster *c);

/* --- source.c ------------------------------------------------------------------------------------------ */

void holt__sources_init(struct holt_cluster *c);
void holt__sources_free(struct holt_cluster *c);
void holt__source_turn(struct holt_cluster *c);
bool holt__source_has_work(struct holt_cluster *c);

/* --- replay.c ------------------------------------------------------------------------------------------ */

/* At the start: the entries up to `last` stay on the disk, and `base` gets the term and membership there.
 * `store` is borrowed until holt__replay_end. Errors: those of holt_store_read. */
int holt__replay_begin(struct holt_cluster *c, struct holt_store *store, uint64_t last,
                       struct holt_raft_snapshot *base, struct holt_err *err);
void holt__replay_end(struct holt_cluster *c);

/* --- snapshot_file.c ----------------------------------------------------------------------------------- */

/* The file is durable, or `status` says why not. */
typedef void (*holt__written_cb)(struct holt_cluster *c, int status);

void holt__snapshot_files_init(struct holt_cluster *c);
void holt__snapshot_files_free(struct holt_cluster *c);
/* Write the state in `freeze` (taken) to its file, one file at a time. `cb` runs on a later turn. */
void holt__snapshot_file_begin(struct holt_cluster *c, const struct holt_raft_snapshot *meta,
                               struct holt__freeze *freeze, holt__written_cb cb);
bool holt__snapshot_file_is_writing(const struct holt_cluster *c);
/* True: the file is given up, and its callback will not run. False: it is too late for that. */
bool holt__snapshot_file_cancel(struct holt_cluster *c);
/* The callback will not run, however far the file is. */
void holt__snapshot_file_forget(struct holt_cluster *c);
/* Fill the next block. */
void holt__snapshot_file_turn(struct holt_cluster *c);
bool holt__snapshot_file_has_work(const struct holt_cluster *c);
/* Why the last file could not be written; 0: it was written. */
int holt__snapshot_file_error(const struct holt_cluster *c);
void holt__snapshot_file_name(uint64_t id, uint64_t index, char out[64]);
/* The folder holds only the snapshot of this index under the present id; 0: none. */
void holt__snapshot_file_reset(struct holt_cluster *c, uint64_t index);
/* At the start: remove what a crash left behind, and snapshots that the log does not name. */
int holt__snapshot_file_clean(struct holt_cluster *c, struct holt_err *err);
/* These two block the loop, and need no running member. Saving reads `freeze` to its end. */
int holt__snapshot_file_load(struct holt_dir *dir, uint64_t id, const struct holt_raft_snapshot *meta,
                             struct holt__machine *out, struct holt_err *err);
int holt__snapshot_file_save(struct holt_dir *dir, uint64_t id, const struct holt_raft_snapshot *meta,
                             struct holt__freeze *freeze, struct holt_err *err);

/* --- disk.c -------------------------------------------------------------------------------------------- */

/* See `found` in holt_store_options. */
typedef int (*holt__found_cb)(void *arg, const struct holt_wal_state *state, struct holt_err *err);

void holt__disk_init(struct holt_cluster *c);
void holt__disk_close(struct holt_cluster *c);
void holt__disk_free(struct holt_cluster *c);
void holt__disk_log_name(const struct holt_cluster *c, char out[64]);
/* Open the log of the present id. `*store` is borrowed until the log is closed. HOLT_EINVAL: there is none.
 */
int holt__disk_open_log(struct holt_cluster *c, struct holt_store **store, struct holt_err *err,
                        holt__found_cb cb, void *arg);
/* Borrowed until the log is closed; NULL: no log is open, or it cannot be written now. */
struct holt_store *holt__disk_store(const struct holt_cluster *c);
/* Whether the log on the disk names the newest snapshot. */
bool holt__disk_names_snapshot(const struct holt_cluster *c);

/* --- snapshot.c ---------------------------------------------------------------------------------------- */

void holt__snapshots_init(struct holt_cluster *c, holt__installed_cb installed_cb);
void holt__snapshots_free(struct holt_cluster *c);
/* `machine` (taken) is the state that `meta` stands for, and replaces the member's. */
void holt__snapshot_adopt(struct holt_cluster *c, const struct holt_raft_snapshot *meta,
                          struct holt__machine *machine);

/* --- file_check.c --------------------------------------------------------------------------------------- */

void holt__file_check_init(struct holt_cluster *c);
void holt__file_check_free(struct holt_cluster *c);
/* Whether the last check found that the file `identity` was deleted. */
bool holt__file_check_lacks_identity(const struct holt_cluster *c);

/* --- scrubber.c ---------------------------------------------------------------------------------------- */

void holt__scrubber_init(struct holt_cluster *c);
/* At the start: read how far the folder was scrubbed. */
void holt__scrubber_open(struct holt_cluster *c);
void holt__scrubber_close(struct holt_cluster *c);
void holt__scrubber_free(struct holt_cluster *c);

/* --- sweep.c ------------------------------------------------------------------------------------------- */

struct holt__sweep;

struct holt__sweep_plan {
  uint64_t snapshot_index; /* This member's snapshots below it are removed. */
  bool removes_former;     /* So are the logs and snapshots of other ids. */
  const char *note_name;   /* The file that gets `note` when all is removed; static. */
  struct holt_buf note;    /* Copied. */
};

/* Runs once, on a later turn, unless the sweep is forgotten. The sweep is freed by then.
 * HOLT_EAGAIN: a part is removed, and the rest needs another sweep. */
typedef void (*holt__swept_cb)(struct holt_cluster *c, int status);

/* The data folder must be idle. Errors: those of holt_dir_open and holt_dir_list; `cb` will not run. */
int holt__sweep_start(struct holt_cluster *c, const struct holt__sweep_plan *plan, struct holt__sweep **out,
                      holt__swept_cb cb);
void holt__sweep_forget(struct holt__sweep *sweep);

/* --- backup.c ------------------------------------------------------------------------------------------ */

enum { HOLT__BACKUP_HEAD_BYTES = 16 }; /* enough to read the length of the head */

/* Read the head of a copy: returns its length; HOLT_EAGAIN: more bytes are needed; HOLT_EPROTOCOL: not a
 * copy; HOLT_EVERSION, HOLT_ECORRUPT. */
int holt__backup_read_head(struct holt_buf bytes, struct holt_cluster_found *found,
                           struct holt_raft_snapshot *meta);

#endif /* HOLT_CLUSTER_STORAGE_STORAGE_IMPL_H */
