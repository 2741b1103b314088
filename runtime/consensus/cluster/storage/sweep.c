/* sweep.c - removes the files that a member's log does not need, off the loop.
 *
 * - A sweep is one job in one folder. The folder of a former log that still has files goes first, and stays
 *   as an empty folder.
 * - The last sweep removes snapshots from the data folder, and then writes the note.
 * - Only names of the exact form of a log or a snapshot count, so an operator's own files stay.
 * - It is forgotten: the job runs out, and no callback follows. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/storage/storage_impl.h"

enum { LAST_OPS = 5 }; /* At most so many operations follow the removals. */

struct holt__sweep {
  struct holt_cluster *cluster; /* NULL: it is forgotten. */
  holt__swept_cb cb;
  struct holt_dir *log; /* The folder of a former log, owned; NULL: the job is in the data folder. */
  char **names;         /* Of the files in the folder; owned. */
  size_t name_count;
  struct holt_file_op *ops;
  struct holt_file_job job;
  struct holt_writer note;
};

/* In `form`, # stands for an id or an index. */
static bool has_form(const char *name, const char *form) {
  enum { DIGITS = 16 };
  for (; *form != '\0'; form++) {
    bool fits = *form == '#' ? strspn(name, "0123456789abcdef") == DIGITS : *name == *form;
    if (!fits) return false;
    name += *form == '#' ? DIGITS : 1;
  }
  return *name == '\0';
}

/* A newer snapshot than that of the log is about to be named by it. */
static bool is_old_snapshot(const struct holt_cluster *c, const struct holt__sweep_plan *plan,
                            const char *name) {
  char kept[64];
  if (!has_form(name, "snapshot-#-#")) return false;
  holt__snapshot_file_name(c->self, plan->snapshot_index, kept);
  bool is_own = strncmp(name, kept, (size_t)(strrchr(kept, '-') - kept)) == 0;
  return is_own ? strcmp(name, kept) < 0 : plan->removes_former;
}

static void sweep_free(struct holt__sweep *sweep) {
  holt_writer_free(&sweep->note);
  free(sweep->ops);
  free(sweep->names);
  free(sweep);
}

static void on_done(struct holt_file_job *job, int status) {
  struct holt__sweep *sweep = job->arg;
  struct holt_cluster *c = sweep->cluster;
  holt__swept_cb cb = sweep->cb;
  if (sweep->log && status == 0) status = HOLT_EAGAIN;
  if (sweep->log && c) holt_dir_close(sweep->log, NULL, NULL);
  sweep_free(sweep);
  if (c) cb(c, status);
}

void holt__sweep_forget(struct holt__sweep *sweep) {
  sweep->cluster = NULL;
  if (sweep->log) holt_dir_close(sweep->log, NULL, NULL);
}

/* The sweep turns to this log, if it has files. */
static int try_log(struct holt__sweep *sweep, const char *name) {
  struct holt_cluster *c = sweep->cluster;
  struct holt_err err;
  struct holt_dir *log;
  char path[600], **names = NULL;
  size_t count = 0;
  snprintf(path, sizeof path, "%.500s/%.64s", holt_dir_path(c->dir), name);
  int rc = holt_dir_open(c->env, path, &log, &err);
  if (rc != 0) return rc;
  rc = holt_dir_list(log, &names, &count, &err);
  if (rc != 0 || count == 0) {
    if (rc == 0) free(names);
    holt_dir_drop(log);
    return rc;
  }
  free(sweep->names);
  sweep->log = log;
  sweep->names = names;
  sweep->name_count = count;
  return 0;
}

static int find_former_log(struct holt__sweep *sweep) {
  char own[64];
  int rc = 0;
  holt__disk_log_name(sweep->cluster, own);
  for (size_t i = 0; rc == 0 && !sweep->log && i < sweep->name_count; i++) {
    const char *name = sweep->names[i];
    if (has_form(name, "log-#") && strcmp(name, own) != 0) rc = try_log(sweep, name);
  }
  return rc;
}

static void add(struct holt__sweep *sweep, struct holt_file_op op) {
  HOLT_ASSERT(sweep->job.count < sweep->name_count + LAST_OPS);
  sweep->ops[sweep->job.count++] = op;
}

static void add_note(struct holt__sweep *sweep, const struct holt__sweep_plan *plan) {
  const char *name = plan->note_name;
  struct holt_writer *note = &sweep->note;
  holt_write_bytes(note, plan->note.data, plan->note.len);
  add(sweep, (struct holt_file_op){.type = HOLT_FILE_CREATE, .name = name});
  add(sweep,
      (struct holt_file_op){.type = HOLT_FILE_WRITE, .name = name, .data = note->data, .len = note->len});
  add(sweep, (struct holt_file_op){.type = HOLT_FILE_SYNC, .name = name});
  add(sweep, (struct holt_file_op){.type = HOLT_FILE_SYNC_DIR});
}

static void submit(struct holt__sweep *sweep, const struct holt__sweep_plan *plan) {
  sweep->ops = holt_alloc((sweep->name_count + LAST_OPS) * sizeof *sweep->ops);
  sweep->job = (struct holt_file_job){.ops = sweep->ops, .cb = on_done, .arg = sweep};
  for (size_t i = 0; i < sweep->name_count; i++) {
    if (sweep->log || is_old_snapshot(sweep->cluster, plan, sweep->names[i]))
      add(sweep, (struct holt_file_op){.type = HOLT_FILE_UNLINK, .name = sweep->names[i]});
  }
  add(sweep, (struct holt_file_op){.type = HOLT_FILE_SYNC_DIR});
  if (!sweep->log) add_note(sweep, plan);
  holt_dir_submit(sweep->log ? sweep->log : sweep->cluster->dir, &sweep->job);
}

int holt__sweep_start(struct holt_cluster *c, const struct holt__sweep_plan *plan, struct holt__sweep **out,
                      holt__swept_cb cb) {
  struct holt_err err;
  char **names;
  size_t count;
  int rc = holt_dir_list(c->dir, &names, &count, &err);
  if (rc != 0) return rc;
  struct holt__sweep *sweep = holt_alloc(sizeof *sweep);
  *sweep = (struct holt__sweep){.cluster = c, .cb = cb, .names = names, .name_count = count};
  if (plan->removes_former) rc = find_former_log(sweep);
  if (rc != 0) {
    sweep_free(sweep);
    return rc;
  }
  submit(sweep, plan);
  *out = sweep;
  return 0;
}
