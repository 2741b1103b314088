/* disk.c - writes a member's identity and log, and answers the failures of those writes.
 *
 * - The identity is durable before the node says anything that depends on it.
 * - It also marks the folder's format, before the log gets an entry or a snapshot of a new version.
 * - No room, no descriptors, no memory: nothing more is written or acknowledged, and leadership goes to
 *   another member; once a second the missing entries are written again in one batch. An identity is retried
 *   in the same way.
 * - Any other failure of a write ends this member's part in the cluster. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "consensus/cluster/storage/storage_impl.h"

enum { RETRY_MS = 1000, SETTLE_MS = 10 };

/* Raft numbers its writes, and so does the store. */
struct holt__disk {
  struct holt_store *store;                   /* NULL: no log is open */
  uint64_t last_seq, snapshot_seq, reset_seq; /* Raft's last write: of any kind, and of these two kinds */
  uint64_t shift;                             /* Raft's numbers minus the store's */
  uint64_t rolled_back;                       /* see holt_raft_persist */

  uint64_t full_seq;    /* the store's write that met a shortage; 0: there is room */
  uint64_t full_covers; /* Raft's last write that the retry includes */
  struct holt_timer full_timer;
  bool is_identity_due;
  bool is_format_due;   /* the log must wait until the identity on disk has the new layout */
  uint64_t stopped_seq; /* Raft's write that found no room for that, until it becomes `full_seq`; 0: none */
  bool is_begin_full;   /* a new log or a promise met a shortage, and that was reported */
  uint64_t begin_again_ms;

  bool is_failed;
  struct holt_err trouble; /* why the last write failed */
};

/* Whether this member waits for a shortage to pass. */
static bool is_waiting(const struct holt_cluster *c) {
  const struct holt__disk *disk = c->disk;
  return disk->full_seq != 0 || disk->is_begin_full || disk->is_identity_due;
}

static void close_store(struct holt_cluster *c) {
  struct holt__disk *disk = c->disk;
  holt__replay_end(c);
  if (disk->store) holt_store_close(disk->store, NULL, NULL);
  disk->store = NULL;
}

/* --- The identity -------------------------------------------------------------------------------------- */

int holt__disk_save_identity(struct holt_cluster *c, struct holt_err *err) {
  struct holt__disk *disk = c->disk;
  if (!c->dir) return 0;
  int rc = holt__identity_write(c->dir, &c->identity, c->self, &disk->trouble);
  if (rc != 0 && err) *err = disk->trouble;
  if (rc == 0 || holt_err_is_shortage(rc)) disk->is_identity_due = rc != 0;
  if (rc == 0) disk->is_format_due = false;
  if (rc == 0 && !is_waiting(c)) disk->trouble.code = 0;
  if (disk->is_identity_due) holt_timer_start(&disk->full_timer, RETRY_MS);
  return rc;
}

bool holt__disk_save_promise(struct holt_cluster *c) {
  struct holt_err err;
  int rc = holt__disk_save_identity(c, &err);
  if (rc != 0 && !c->disk->is_begin_full) holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &err);
  c->disk->is_begin_full = rc != 0; /* told once; tried again */
  return rc == 0;
}

bool holt__disk_is_identity_due(const struct holt_cluster *c) {
  return c->disk->is_identity_due;
}

/* What was promised was promised under the old id. The new id gets its log when a cluster takes it in. */
int holt__disk_renew(struct holt_cluster *c, struct holt_err *err) {
  struct holt__identity *identity = &c->identity;
  close_store(c);
  holt__snapshot_file_reset(c, 0);
  identity->pledge.set = 0;
  identity->voided_count = 0;
  c->self = holt_env_random(c->env) | 1;
  identity->is_renewed = true;
  return holt__disk_save_identity(c, err);
}

/* --- The log ------------------------------------------------------------------------------------------- */

/* The store counts its writes without a gap; the core's numbers run ahead of it by `shift` once several of
 * its persists were written as one. */
static void on_full(struct holt_cluster *c, uint64_t seq, int status) {
  struct holt__disk *disk = c->disk;
  bool is_first = disk->full_seq == 0;
  disk->full_seq = seq;
  disk->stopped_seq = 0;
  holt_timer_start(&disk->full_timer, RETRY_MS);
  const char *why = holt_store_why(disk->store);
  holt_err_set(&disk->trouble, status, "%s: %s: this member writes and acknowledges nothing until %s",
               holt_dir_path(c->dir), why ? why : holt_err_text(status),
               status == HOLT_ENOSPC && !why ? "there is room" : "that is fixed; it then resumes by itself");
  if (!is_first) return;
  holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &disk->trouble);
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_STEP_DOWN};
  holt__cluster_step(c, &event);
}

static void tell_failed(struct holt_cluster *c, int status) {
  struct holt__disk *disk = c->disk;
  const char *why = holt_store_why(disk->store);
  if (status == HOLT_ENOTFOUND) holt_dir_report_deletion(c->dir);
  const char *first_step =
      status == HOLT_ENOTFOUND ? "save its data (holt backup FILE --local --journals), then " : "";
  holt_err_set(&disk->trouble, status,
               "%s: writing the log failed (%s): this member has stopped taking part; %srestart the node",
               holt_dir_path(c->dir), why ? why : holt_err_text(status), first_step);
  holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &disk->trouble);
  disk->is_failed = true;
}

static void on_failed(struct holt_cluster *c, int status) {
  tell_failed(c, status);
  holt_raft_driver_disk_failed(&c->driver, holt__cluster_now(c));
}

static void retry_full(struct holt_cluster *c);

/* What lies behind the durable snapshot is not needed any more. */
static void drop_old(struct holt_cluster *c) {
  (void)holt_store_drop(c->disk->store, holt_store_state(c->disk->store)->snapshot.index);
}

static void on_saved(void *arg, uint64_t seq, int status) {
  struct holt_cluster *c = arg;
  struct holt__disk *disk = c->disk;
  if (!c->raft) return;
  if (holt_err_is_shortage(status)) {
    on_full(c, seq, status);
  } else if (status != 0) {
    on_failed(c, status);
  } else if (disk->full_seq == 0) {
    drop_old(c);
    holt_raft_driver_persisted(&c->driver, seq + disk->shift, holt__cluster_now(c));
  } else { /* the shortage has passed */
    holt_log(HOLT_LOG_INFO, "%s: this member can write again", holt_dir_path(c->dir));
    uint64_t covers = disk->full_covers;
    disk->shift = covers - seq;
    disk->full_seq = disk->last_seq > covers ? seq + 1 : 0;
    drop_old(c);
    holt_raft_driver_persisted(&c->driver, covers, holt__cluster_now(c));
    if (disk->full_seq) retry_full(c);
    if (!is_waiting(c)) disk->trouble.code = 0;
  }
  holt__cluster_after(c);
}

/* The newest version of the shared objects in a write. The machine has that of a snapshot already. */
static uint8_t version_in(const struct holt_cluster *c, const struct holt_raft_persist *persist) {
  uint8_t version = holt_collections_version(c->machine.collections);
  for (size_t i = 0; i < persist->count; i++) {
    uint8_t of_entry = holt__entry_version(&persist->entries[i]);
    if (of_entry > version) version = of_entry;
  }
  return version;
}

static int save_format(struct holt_cluster *c) {
  return c->disk->is_format_due ? holt__disk_save_identity(c, NULL) : 0;
}

int holt__disk_persist(void *arg, const struct holt_raft_persist *persist) {
  struct holt_cluster *c = arg;
  if (!c->disk->store) return 1; /* In memory it is as durable as it gets. */
  c->disk->last_seq = persist->seq;
  if (persist->snapshot) c->disk->snapshot_seq = persist->seq;
  if (persist->is_reset) c->disk->reset_seq = persist->seq;
  if (persist->rolled_back) c->disk->rolled_back = persist->rolled_back;
  if (holt__identity_admit(&c->identity, version_in(c, persist))) c->disk->is_format_due = true;
  if (c->disk->full_seq || c->disk->stopped_seq) return 0; /* part of what is written once there is room */
  int rc = save_format(c);
  if (holt_err_is_shortage(rc)) {
    c->disk->stopped_seq = persist->seq;
    holt_timer_start(&c->disk->full_timer, 0);
    return 0;
  }
  struct holt_raft_persist shifted = *persist;
  shifted.seq -= c->disk->shift;
  if (rc == 0) rc = holt_store_write(c->disk->store, &shifted);
  if (rc != 0) tell_failed(c, rc);
  return rc;
}

/* The log on disk may hold other entries than ours below the snapshot, or not reach it: then the snapshot
 * takes its place, and what follows it is written anew. */
static void cover_snapshot(struct holt_cluster *c, const struct holt_raft_status *status,
                           struct holt_raft_persist *persist) {
  const struct holt_raft_snapshot *snapshot = holt_raft_newest_snapshot(c->raft);
  const struct holt_wal_state *disk = holt_store_state(c->disk->store);
  if (snapshot->index <= disk->snapshot.index) return;
  persist->snapshot = snapshot;
  persist->is_reset = c->disk->reset_seq >= c->disk->full_seq + c->disk->shift ||
                      status->stable < snapshot->index || disk->last < snapshot->index;
}

/* Everything that is not durable, as one piece. */
static void retry_full(struct holt_cluster *c) {
  struct holt__disk *disk = c->disk;
  struct holt_raft_status status;
  if (!c->raft || !disk->full_seq) return;
  holt_raft_status(c->raft, &status);
  struct holt_raft_persist persist = {.seq = disk->full_seq,
                                      .has_vote = true,
                                      .term = status.term,
                                      .vote = status.vote,
                                      .rolled_back = disk->rolled_back};
  cover_snapshot(c, &status, &persist);
  uint64_t from = status.stable + 1 > status.first ? status.stable + 1 : status.first;
  if (persist.is_reset)
    from = persist.snapshot->index + 1;
  else if (holt_store_state(disk->store)->last >= from)
    persist.truncate_from = from;
  if (status.last >= from) {
    persist.entries = holt_raft_entry_at(c->raft, from);
    persist.count = (size_t)(status.last - from + 1);
  }
  disk->full_covers = disk->last_seq;
  int rc = save_format(c);
  if (holt_err_is_shortage(rc)) return; /* The timer runs again. */
  if (rc == 0) rc = holt_store_write(disk->store, &persist);
  if (rc != 0) on_failed(c, rc);
}

/* A write that was stopped counts as one that the store has refused, once the earlier ones have ended. */
static void settle_stopped(struct holt_cluster *c) {
  struct holt__disk *disk = c->disk;
  if (c->driver.durable + 1 < disk->stopped_seq)
    holt_timer_start(&disk->full_timer, SETTLE_MS);
  else
    on_full(c, disk->stopped_seq - disk->shift, disk->trouble.code ? disk->trouble.code : HOLT_ENOSPC);
}

static void on_retry(void *arg) {
  struct holt_cluster *c = arg;
  if (c->disk->stopped_seq && c->disk->store && !c->disk->is_failed) {
    settle_stopped(c);
    return;
  }
  if (c->disk->is_identity_due) (void)holt__disk_save_identity(c, NULL);
  retry_full(c);
}

void holt__disk_log_name(const struct holt_cluster *c, char out[64]) {
  snprintf(out, 64, "log-%016llx", (unsigned long long)c->self);
}

/* Without `cb` it begins a new log. */
static int open_log(struct holt_cluster *c, uint64_t cluster_id, struct holt_err *err, holt__found_cb cb,
                    void *arg) {
  struct holt__disk *disk = c->disk;
  char path[600], name[64];
  holt__disk_log_name(c, name);
  snprintf(path, sizeof path, "%.500s/%s", holt_dir_path(c->dir), name);
  struct holt_store_options options = {.path = path,
                                       .cluster = cluster_id,
                                       .self = c->self,
                                       .segment_bytes = c->config.segment_bytes,
                                       .saved = on_saved,
                                       .arg = c,
                                       .found = cb,
                                       .found_arg = arg};
  disk->shift = disk->full_seq = disk->stopped_seq = disk->rolled_back = 0;
  disk->last_seq = disk->snapshot_seq = disk->reset_seq = 0;
  disk->is_failed = false;
  return holt_store_open_disk(c->env, &options, &disk->store, err);
}

int holt__disk_open_log(struct holt_cluster *c, struct holt_store **store, struct holt_err *err,
                        holt__found_cb cb, void *arg) {
  int rc = open_log(c, 0, err, cb, arg);
  *store = c->disk->store;
  return rc;
}

int holt__disk_begin(struct holt_cluster *c, uint64_t cluster_id) {
  struct holt__disk *disk = c->disk;
  struct holt_err err;
  if (!c->dir) return 0;
  if (disk->is_begin_full && holt__cluster_now(c) < disk->begin_again_ms) return HOLT_EAGAIN;
  int rc = disk->is_identity_due ? holt__disk_save_identity(c, &err) : 0;
  if (rc == 0) rc = open_log(c, cluster_id, &err, NULL, NULL);
  if (rc == HOLT_ELOCKED) return HOLT_EAGAIN; /* The start has looked into the log, and not let go yet. */
  bool was_full = disk->is_begin_full;
  disk->is_begin_full = holt_err_is_shortage(rc);
  if (rc == 0) {
    disk->trouble.code = 0;
    return 0;
  }
  disk->trouble = err;
  disk->begin_again_ms = holt__cluster_now(c) + RETRY_MS;
  if (!was_full || !disk->is_begin_full) holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &err);
  return disk->is_begin_full ? HOLT_EAGAIN : rc;
}

void holt__disk_commit(struct holt_cluster *c) {
  if (c->disk->store) holt_store_commit(c->disk->store, c->driver.note);
}

/* --- Looking ------------------------------------------------------------------------------------------- */

uint64_t holt__disk_boot(const struct holt_cluster *c) {
  return c->disk->store ? holt_store_state(c->disk->store)->boot : 1;
}

struct holt_store *holt__disk_store(const struct holt_cluster *c) {
  return c->disk->is_failed || is_waiting(c) ? NULL : c->disk->store;
}

bool holt__disk_names_snapshot(const struct holt_cluster *c) {
  return c->disk->snapshot_seq <= c->driver.durable;
}

const char *holt__disk_error(const struct holt_cluster *c) {
  return c->disk->trouble.code ? c->disk->trouble.message : NULL;
}

const char *holt__disk_state(const struct holt_cluster *c) {
  if (!c->dir) return "none";
  if (c->disk->is_failed) return "failed";
  return is_waiting(c) && c->disk->trouble.code == HOLT_ENOSPC ? "full" : "ok";
}

void holt__disk_sample(const struct holt_cluster *c, struct holt_health_sample *sample) {
  sample->has_failed = c->disk->is_failed;
  sample->has_shortage = is_waiting(c);
  if (!c->disk->store) return;
  struct holt_store_activity activity = holt_store_activity(c->disk->store);
  sample->syncs = activity.jobs;
  sample->is_syncing = activity.is_busy;
}

void holt__disk_probe(struct holt_cluster *c) {
  if (!c->disk->store || c->state == STATE_FAILED || is_waiting(c)) return;
  holt_store_probe(c->disk->store);
}

bool holt__disk_problem(const struct holt_cluster *c, char *out, size_t cap) {
  if (c->dir && is_waiting(c))
    snprintf(out, cap, "%s", c->disk->trouble.message);
  else if (holt__snapshot_file_error(c))
    snprintf(out, cap,
             "%s: the last snapshot could not be written (%s): the log grows until a retry succeeds",
             holt_dir_path(c->dir), holt_err_text(holt__snapshot_file_error(c)));
  else
    return false;
  return true;
}

/* --- Life ---------------------------------------------------------------------------------------------- */

void holt__disk_init(struct holt_cluster *c) {
  c->disk = holt_alloc(sizeof *c->disk);
  holt_timer_init(&c->disk->full_timer, c->env, on_retry, c);
  c->disk->full_timer.name = "the retry of a write to a full disk";
}

void holt__disk_free(struct holt_cluster *c) {
  HOLT_ASSERT(c->disk->store == NULL);
  free(c->disk);
}

void holt__disk_close(struct holt_cluster *c) {
  if (!c->dir) return;
  holt_timer_stop(&c->disk->full_timer);
  holt__snapshot_file_forget(c);
  close_store(c);
  holt_dir_close(c->dir, NULL, NULL);
  c->dir = NULL;
}
