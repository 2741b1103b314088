/* storage.c - opens a member's folder, and reads what it holds.
 *
 *   identity            the id and the promises of this node (core/identity.h)
 *   log-ID/             the segment log of that id (wal/)
 *   snapshot-ID-INDEX   see snapshot_file.c
 *   scrubbed            see scrubber.c
 *
 * - The identity names the log, and the log names the snapshot. All three are read and checked.
 * - A file is damaged: it stays in place, and the caller gets HOLT_ECORRUPT.
 * - A file that is missing, or cannot be opened or read, is not damaged: the disk may not be mounted, or the
 *   file may belong to another user. The node does not start, and its folder is not changed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/storage/storage_impl.h"

void holt__storage_init(struct holt_cluster *c, holt__installed_cb installed_cb) {
  holt__deferred_init(c);
  holt__sources_init(c);
  holt__snapshot_files_init(c);
  holt__disk_init(c);
  holt__snapshots_init(c, installed_cb);
  holt__scrubber_init(c);
  holt__file_check_init(c);
}

void holt__storage_close(struct holt_cluster *c) {
  holt__deferred_stop(c);
  holt__scrubber_close(c);
  holt__disk_close(c);
}

void holt__storage_free(struct holt_cluster *c) {
  HOLT_ASSERT(c->is_closed);
  holt__file_check_free(c);
  holt__scrubber_free(c);
  holt__snapshots_free(c);
  holt__disk_free(c);
  holt__snapshot_files_free(c);
  holt__sources_free(c);
  holt__deferred_free(c);
}

/* --- Opening ------------------------------------------------------------------------------------------- */

/* A required file is missing. It may exist elsewhere, so the node keeps its identity. */
static int advise_missing(const struct holt_cluster *c, struct holt_err *err) {
  char what[200];
  snprintf(what, sizeof what, "%.199s", err->message);
  return holt_err_set(
      err, HOLT_ENOTFOUND,
      "%s. Is a disk not mounted, or a copy of the folder not complete? Put it in place and start "
      "this node again. If it is lost, take identity, log-* and snapshot-* out of %s: the node "
      "then starts as a new member",
      what, holt_dir_path(c->dir));
}

static int missing(const struct holt_cluster *c, const char *name, struct holt_err *err) {
  holt_err_set(err, HOLT_ENOTFOUND, "%s/%s is missing", holt_dir_path(c->dir), name);
  return advise_missing(c, err);
}

/* The names in the folder. */
struct content {
  char **names;
  size_t count;
};

static bool holds(const struct content *content, const char *name, size_t len) {
  for (size_t i = 0; i < content->count; i++)
    if (strncmp(content->names[i], name, len) == 0) return true;
  return false;
}

static int load_identity(struct holt_cluster *c, const struct content *content, struct holt_err *err) {
  if (!holds(content, "identity", sizeof "identity")) {
    bool has_others = holds(content, "log-", 4) || holds(content, "snapshot-", 9);
    return has_others ? missing(c, "identity", err) : holt__disk_save_identity(c, err);
  }
  return holt__identity_read(c->dir, &c->identity, &c->self, err);
}

/* An existing log is opened: its snapshot is read before anything is written. */
struct opening {
  struct holt_cluster *cluster;
  struct holt_store *store;
  holt__resume_cb resume_cb;
  bool has_machine;
  struct holt__machine machine;
};

static int on_found(void *arg, const struct holt_wal_state *state, struct holt_err *err) {
  struct opening *o = arg;
  if (state->snapshot.index == 0) return 0;
  int rc = holt__snapshot_file_load(o->cluster->dir, o->cluster->self, &state->snapshot, &o->machine, err);
  o->has_machine = rc == 0;
  if (rc == 0) holt__snapshot_file_reset(o->cluster, state->snapshot.index);
  return rc;
}

static int restore(struct holt_cluster *c, struct opening *opening, struct holt_err *err) {
  struct holt_wal_restored restored;
  int rc = holt_store_restore(opening->store, c->config.tail_bytes, &restored, err);
  if (rc != 0) return rc;
  if (opening->has_machine) holt__snapshot_adopt(c, restored.restore.snapshot, &opening->machine);
  opening->has_machine = false;
  struct holt_raft_snapshot base;
  uint64_t base_index = holt_store_state(opening->store)->last - restored.restore.count;
  rc = holt__replay_begin(c, opening->store, base_index, &base, err);
  restored.restore.base = &base;
  if (rc == 0) rc = holt__snapshot_file_clean(c, err);
  if (rc == 0 && opening->resume_cb(c, holt_store_state(opening->store)->cluster, &restored.restore) != 0)
    rc = holt_err_set(err, HOLT_ECORRUPT, "%s: the log is inconsistent", holt_dir_path(c->dir));
  holt_wal_restored_free(&restored);
  return rc;
}

/* The log of the identity that was found. */
static int resume(struct holt_cluster *c, const struct content *content, struct holt_err *err,
                  holt__resume_cb cb) {
  struct holt__identity *identity = &c->identity;
  char name[64];
  struct opening opening = {.cluster = c, .resume_cb = cb};
  holt__disk_log_name(c, name);
  if (identity->pledge.set) holt__cluster_move(c, STATE_PLEDGED);
  bool has_log = holds(content, name, strlen(name) + 1);
  int rc = has_log ? holt__disk_open_log(c, &opening.store, err, on_found, &opening) : HOLT_EINVAL;
  if (rc == HOLT_EINVAL) /* the identity has no log, or an empty folder for it */
    return identity->was_member && !identity->is_renewed ? missing(c, name, err) : 0;
  if (rc == 0) rc = restore(c, &opening, err);
  if (opening.has_machine) holt__machine_free(&opening.machine);
  return rc == HOLT_ENOTFOUND ? advise_missing(c, err) : rc;
}

/* `holt restore` keeps this file while it has put only one of objects and journals in place. */
static int check_restore_ended(struct holt_cluster *c, const struct content *content, struct holt_err *err) {
  static const char MARK[] = "restoring";
  if (!holds(content, MARK, sizeof MARK)) return 0;
  return holt_err_set(err, HOLT_EINVAL,
                      "%s: holt restore was interrupted, so the journals may not fit the shared objects; "
                      "run it again with --replace",
                      holt_dir_path(c->dir));
}

int holt__storage_open(struct holt_cluster *c, struct holt_err *err, holt__resume_cb resume_cb) {
  struct content content;
  int rc = holt_dir_open(c->env, c->config.directory, &c->dir, err);
  if (rc != 0) return rc;
  rc = holt_dir_list(c->dir, &content.names, &content.count, err);
  if (rc != 0) return rc;
  holt__scrubber_open(c);
  rc = check_restore_ended(c, &content, err);
  if (rc == 0) rc = load_identity(c, &content, err);
  if (rc == 0) rc = resume(c, &content, err, resume_cb);
  free(content.names);
  return rc;
}
