/* kv_vacuum.c - compacting: a tight copy beside the database, then that copy over it in one transaction.
 *
 * This is what VACUUM does, but that puts its copy into /tmp. The file is never replaced, since other
 * programs may have it open. */
#include <errno.h>

#include "journal/kv/kv_impl.h"

enum { STEP_PAGES = 256, STEP_INSTRUCTIONS = 10000 };

static int shall_stop(void *arg) {
  struct holt_kv *kv = arg;
  atomic_fetch_add(&kv->steps, 1);
  return atomic_load(&kv->stop);
}

static int copy_back(struct holt_kv *kv, const sqlite3_vfs *vfs, const char *path) {
  sqlite3 *copy;
  errno = 0;
  int result = sqlite3_open_v2(path, &copy, SQLITE_OPEN_READONLY, vfs->zName);
  sqlite3_backup *backup =
      result == SQLITE_OK ? sqlite3_backup_init(kv->writer.db, "main", copy, "main") : NULL;
  if (result == SQLITE_OK && backup == NULL) result = SQLITE_NOMEM;
  while (result == SQLITE_OK)
    result = shall_stop(kv) ? SQLITE_INTERRUPT : sqlite3_backup_step(backup, STEP_PAGES);
  int rc = result == SQLITE_DONE ? 0 : holt__kv_code(kv, result);
  sqlite3_backup_finish(backup);
  sqlite3_close(copy);
  return rc;
}

int holt__kv_vacuum(struct holt_kv *kv) {
  sqlite3_vfs *vfs = kv->vfs != NULL ? kv->vfs : sqlite3_vfs_find(NULL);
  char path[PATH_MAX];
  sqlite3_progress_handler(kv->writer.db, STEP_INSTRUCTIONS, shall_stop, kv);
  int rc = holt__kv_exec(&kv->writer, "VACUUM INTO %Q", holt__kv_file(kv, HOLT__KV_COMPACT, path));
  sqlite3_progress_handler(kv->writer.db, 0, NULL, NULL);
  bool is_copied = rc == 0;
  if (is_copied) rc = copy_back(kv, vfs, path);
  vfs->xDelete(vfs, path, 0);
  vfs->xDelete(vfs, holt__kv_file(kv, HOLT__KV_COMPACT "-journal", path), 0);
  /* Also after a failure: the log may have filled the disk. */
  int shrunk = is_copied && rc != HOLT_EIO ? holt__kv_checkpoint(kv, SQLITE_CHECKPOINT_TRUNCATE) : 0;
  return rc != 0 ? rc : shrunk;
}
