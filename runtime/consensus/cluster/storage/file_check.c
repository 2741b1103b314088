/* file_check.c - notices the deletion of files that a member needs only at its next start.
 *
 * - Once a second, a job looks for the log's directory, the identity, and the snapshot that the log names.
 *   The jobs of a directory run in order, so the member's own removal of that snapshot comes later.
 * - The identity or the snapshot is missing: that is reported, and so is its return, as after a scrub.
 * - The log's directory is missing: nothing repairs that, so the deletion watch of env/file.h is told.
 *   It is also told if the log's newest file has gone together with the identity or the snapshot.
 * - The member is freed during a job: the job's callback frees the check. */
#include <stdlib.h>

#include "consensus/cluster/storage/storage_impl.h"

enum { PERIOD_MS = HOLT_FILE_CHECK_NS / 1000000 };

/* The files, in the order of the job's operations. The job stops at the first one that is missing. */
enum file { LOG, IDENTITY, SNAPSHOT, NO_FILE };

struct holt__file_check {
  struct holt_cluster *cluster; /* NULL: the member was freed. */
  enum file missing;
  uint64_t due_ms;
  bool is_running;
  struct holt_file_job job;
  struct holt_file_op ops[NO_FILE];
  char log_name[64], snapshot_name[64];
};

static void report(struct holt_cluster *c, enum file missing) {
  struct holt__file_check *check = c->file_check;
  if (missing == check->missing) return;
  check->missing = missing;
  const struct holt_store *store = holt__disk_store(c);
  if (missing == LOG || (store && holt_store_lacks_newest(store))) holt_dir_report_deletion(c->dir);
  if (missing == LOG) return;
  holt_cluster_tell(c, HOLT_CLUSTER_MISSING_FILE, missing == NO_FILE ? "" : check->ops[missing].name, "", 0);
}

static void on_checked(struct holt_file_job *job, int status) {
  struct holt__file_check *check = job->arg;
  struct holt_cluster *c = check->cluster;
  if (!c) {
    free(check);
    return;
  }
  check->is_running = false;
  if (!c->dir) return;
  check->due_ms = holt__cluster_now(c) + PERIOD_MS;
  if (status == 0) report(c, NO_FILE);
  if (status == HOLT_ENOTFOUND) report(c, (enum file)job->failed);
}

static void submit(struct holt_cluster *c, uint64_t snapshot_index) {
  struct holt__file_check *check = c->file_check;
  holt__disk_log_name(c, check->log_name);
  holt__snapshot_file_name(c->self, snapshot_index, check->snapshot_name);
  size_t count = snapshot_index == 0 ? SNAPSHOT : NO_FILE;
  check->job = (struct holt_file_job){.ops = check->ops, .count = count, .cb = on_checked, .arg = check};
  check->is_running = true;
  holt_dir_submit(c->dir, &check->job);
}

void holt__file_check_tick(struct holt_cluster *c) {
  const struct holt__file_check *check = c->file_check;
  if (check->is_running || holt__cluster_now(c) < check->due_ms) return;
  const struct holt_store *store = holt__disk_store(c);
  if (!store || c->state != STATE_MEMBER) return;
  /* Simulated disks lose no files, and periodic jobs would prevent skipping idle time. */
  if (holt_dir_simulated(c->dir)) return;
  submit(c, holt_store_state(store)->snapshot.index);
}

bool holt__file_check_lacks_identity(const struct holt_cluster *c) {
  return c->file_check->missing == IDENTITY;
}

void holt__file_check_init(struct holt_cluster *c) {
  struct holt__file_check *check = holt_alloc(sizeof *check);
  check->cluster = c;
  check->missing = NO_FILE;
  check->due_ms = holt__cluster_now(c) + PERIOD_MS;
  check->ops[LOG] = (struct holt_file_op){.type = HOLT_FILE_FIND, .name = check->log_name};
  check->ops[IDENTITY] = (struct holt_file_op){.type = HOLT_FILE_FIND, .name = "identity"};
  check->ops[SNAPSHOT] = (struct holt_file_op){.type = HOLT_FILE_FIND, .name = check->snapshot_name};
  c->file_check = check;
}

void holt__file_check_free(struct holt_cluster *c) {
  c->file_check->cluster = NULL;
  if (!c->file_check->is_running) free(c->file_check);
}
