/* kv_wal.c - SQLite's write-ahead log: when it is copied into the database, and room for its index.
 *
 * The index is a mapped file. A copy-on-write file system needs room to change it, and sends SIGBUS if there
 * is none. So the file is exempt from copying where that can be had, and its pages are claimed before each
 * write. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/log.h"
#include "journal/kv/kv_impl.h"

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23 /* Linux 5.14; older ones refuse it, which does no harm */
#endif

enum { READERS_MS = 250 }; /* that a compaction or a close waits for them, to empty the log */
enum { CHECKPOINT_PAGES = 500, REGION_BYTES = 32768, REGION_PAGES = 4096 };

void holt__kv_wal_prepare(struct holt_kv *kv) {
  char path[PATH_MAX];
  int flags = 0;
  int fd = holt__kv_has_real_disk(kv) ? open(holt__kv_file(kv, HOLT__KV_FILE "-shm", path),
                                             O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600)
                                      : -1;
  if (fd < 0) return;
  if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
    flags |= FS_NOCOW_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags); /* only btrfs has it */
  }
  close(fd);
}

int holt__kv_wal_enter(struct holt_kv *kv) {
  sqlite3_file *file;
  if (!holt__kv_has_real_disk(kv) ||
      sqlite3_file_control(kv->writer.db, "main", SQLITE_FCNTL_FILE_POINTER, &file) != SQLITE_OK)
    return 0;
  for (int i = 0;; i++) { /* the head, and the regions from the end of the log on */
    volatile void *region = NULL;
    if (i == 1 && kv->wal_pages > REGION_PAGES) i = kv->wal_pages / REGION_PAGES;
    if (i * REGION_PAGES > kv->wal_pages + REGION_PAGES) return 0;
    if (file->pMethods->xShmMap(file, i, REGION_BYTES, 0, &region) != SQLITE_OK || region == NULL) return 0;
    if (madvise((void *)region, REGION_BYTES, MADV_POPULATE_WRITE) != 0 && errno == EFAULT)
      return HOLT_ENOSPC;
  }
}

/* The statement is left on its row, so its transaction stays open until it is reset. */
static void read_count(struct holt_kv *kv, sqlite3_stmt **kept, const char *sql, _Atomic uint64_t *out) {
  if (*kept == NULL && sqlite3_prepare_v2(kv->writer.db, sql, -1, kept, NULL) != SQLITE_OK) return;
  if (holt__kv_step(&kv->writer, *kept) == 0) *out = (uint64_t)sqlite3_column_int64(*kept, 0);
}

/* The first reader after a write leaves a mark in the index. Be that one, while the pages are ours, and note
 * the sizes so that the loop need not read them. */
void holt__kv_wal_leave(struct holt_kv *kv) {
  if (!holt__kv_has_real_disk(kv)) return;
  read_count(kv, &kv->writer.peek, "PRAGMA freelist_count", &kv->free_pages);
  if (kv->counted_pages > 0)
    kv->pages = kv->counted_pages;
  else
    read_count(kv, &kv->writer.count_pages, "PRAGMA page_count", &kv->pages);
  kv->counted_pages = 0;
  sqlite3_reset(kv->writer.count_pages);
  sqlite3_reset(kv->writer.peek);
}

/* Each time the log has grown by so much: a reader in another program may keep it from starting over. */
static int on_commit(void *arg, sqlite3 *db, const char *name, int pages) {
  struct holt_kv *kv = arg;
  (void)db;
  (void)name;
  if (pages / CHECKPOINT_PAGES > kv->wal_pages / CHECKPOINT_PAGES) kv->is_checkpoint_due = true;
  if (pages < kv->wal_pages) kv->allocated_bytes = 0; /* Another program has made a checkpoint. */
  kv->wal_pages = pages;
  return SQLITE_OK;
}

void holt__kv_wal_watch(struct holt_kv *kv) {
  sqlite3_wal_hook(kv->writer.db, on_commit, kv);
}

static sqlite3_file *log_of(struct holt_kv *kv) {
  sqlite3_file *log = NULL;
  sqlite3_file_control(kv->writer.db, "main", SQLITE_FCNTL_JOURNAL_POINTER, &log);
  return log == NULL || log->pMethods == NULL ? NULL : log;
}

/* The same bytes, so that the disk has what the system shows. */
static int write_again(struct holt_kv *kv) {
  uint8_t bytes[4 * HOLT__KV_PAGE];
  sqlite3_file *log = log_of(kv);
  sqlite3_int64 size = 0;
  if (log == NULL) return 0;
  errno = 0;
  int result = log->pMethods->xFileSize(log, &size);
  for (sqlite3_int64 at = 0; at < size && result == SQLITE_OK; at += (int)sizeof bytes) {
    int len = size - at < (int)sizeof bytes ? (int)(size - at) : (int)sizeof bytes;
    result = log->pMethods->xRead(log, bytes, len, at);
    if (result == SQLITE_OK) result = log->pMethods->xWrite(log, bytes, len, at);
  }
  return holt__kv_code(kv, result == SQLITE_OK ? log->pMethods->xSync(log, SQLITE_SYNC_NORMAL) : result);
}

/* SQLite takes damage in the log for its end, and says nothing. A crash tears one commit at most, so more
 * behind the end are worth a warning. The layout is that of "The Write-Ahead Log" in SQLite's file format. */
static void look_behind_end(struct holt_kv *kv, int pages) {
  uint8_t head[32], frame[24];
  const sqlite3_int64 step = sizeof frame + HOLT__KV_PAGE;
  sqlite3_file *log = log_of(kv);
  unsigned commits = 0;
  if (log == NULL || log->pMethods->xRead(log, head, sizeof head, 0) != SQLITE_OK) return;
  for (sqlite3_int64 at = (int)sizeof head + pages * step;
       log->pMethods->xRead(log, frame, sizeof frame, at) == SQLITE_OK; at += step)
    commits += holt_get_u32(frame + 4) != 0 && memcmp(frame + 8, head + 16, 8) == 0; /* the same salt */
  if (commits > 1)
    holt_log(HOLT_LOG_WARN,
             "%s/" HOLT__KV_FILE "-wal is damaged: up to %u of the newest commits are lost here; missing "
             "entries are fetched from linked replicas",
             kv->path, commits);
}

int holt__kv_checkpoint(struct holt_kv *kv, int mode) {
  int pages = 0, copied = 0;
  bool is_inherited = kv->is_wal_inherited;
  int rc = is_inherited ? write_again(kv) : 0;
  if (rc != 0) return rc;
  kv->is_wal_inherited = false;
  sqlite3_busy_timeout(kv->writer.db, READERS_MS);
  errno = 0;
  rc = holt__kv_code(kv, sqlite3_wal_checkpoint_v2(kv->writer.db, "main", mode, &pages, &copied));
  sqlite3_busy_timeout(kv->writer.db, HOLT__KV_BUSY_MS);
  if (rc == 0 && copied == pages) kv->wal_pages = 0; /* the next commit starts the log over */
  kv->is_checkpoint_due = false;
  kv->allocated_bytes = 0; /* SQLite has cut the database to its pages. */
  if (rc == 0) holt__kv_reserve_spare(kv);
  if (rc == 0 && mode == SQLITE_CHECKPOINT_TRUNCATE) holt__kv_reserve_keep(kv);
  if (rc == 0 && is_inherited) look_behind_end(kv, pages);
  return rc == HOLT_ELOCKED ? 0 : rc; /* another program reads; the log keeps what it has */
}
