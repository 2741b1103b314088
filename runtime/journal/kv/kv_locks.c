/* kv_locks.c - SQLite's default VFS, with locks that the rest of the process cannot drop.
 *
 * SQLite takes POSIX locks. A process loses all of them on a file when it closes any descriptor of that file
 * ("How To Corrupt An SQLite Database File", 2.2), as a script does that copies its data folder. Another
 * program then takes itself for the last user and deletes the log, with the commits that follow.
 *
 * So each connection in WAL mode has descriptors of its own, with open file description locks on the bytes
 * that "WAL-mode File Format" names. These conflict with the POSIX locks of other programs and with each
 * other, and only their own descriptor releases them. Where the system has none, SQLite's locks remain. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "journal/kv/kv_impl.h"

enum { SHARED_FIRST = 0x40000002, SHARED_BYTES = 510 }; /* of the database: every connection holds them */
enum { INDEX_WRITER = 120, INDEX_IN_USE = 128 };        /* of the log's index: its first lock, its last */

/* Lies behind the file object of the default VFS. */
struct locks {
  sqlite3_io_methods methods;
  const sqlite3_io_methods *inner;
  const char *path;          /* valid until the file is closed */
  int database_fd, index_fd; /* -1: SQLite's locks are in use */
  bool is_unsupported;
};

static sqlite3_vfs vfs, *inner_vfs;

static struct locks *locks_of(sqlite3_file *file) {
  return (struct locks *)((char *)file + inner_vfs->szOsFile);
}

static int set_lock(int fd, int type, off_t first, off_t count) {
  struct flock lock = {.l_type = (short)type, .l_whence = SEEK_SET, .l_start = first, .l_len = count};
  if (fcntl(fd, F_OFD_SETLK, &lock) == 0) return SQLITE_OK;
  return errno == EAGAIN || errno == EACCES ? SQLITE_BUSY : SQLITE_IOERR_SHMLOCK;
}

/* Unlocks first: a child shares the descriptor until its exec. */
static void release(int *fd) {
  if (*fd < 0) return;
  (void)set_lock(*fd, F_UNLCK, 0, 0);
  close(*fd);
  *fd = -1;
}

/* After SQLite has taken the same locks: it resets the index only if it finds no lock on it. */
static int acquire(struct locks *locks) {
  char index_path[PATH_MAX];
  snprintf(index_path, sizeof index_path, "%s-shm", locks->path);
  if (locks->database_fd < 0) locks->database_fd = open(locks->path, O_RDONLY | O_CLOEXEC);
  if (locks->database_fd < 0) return SQLITE_IOERR_SHMOPEN;
  int result = set_lock(locks->database_fd, F_RDLCK, SHARED_FIRST, SHARED_BYTES);
  locks->is_unsupported = result != SQLITE_OK && errno == EINVAL;
  if (result != SQLITE_OK) return locks->is_unsupported ? SQLITE_OK : result;
  locks->index_fd = open(index_path, O_RDWR | O_CLOEXEC);
  if (locks->index_fd < 0) return SQLITE_IOERR_SHMOPEN;
  result = set_lock(locks->index_fd, F_RDLCK, INDEX_IN_USE, 1);
  if (result != SQLITE_OK) release(&locks->index_fd);
  return result;
}

static int on_map(sqlite3_file *file, int region, int size, int extends, volatile void **out) {
  struct locks *locks = locks_of(file);
  int result = locks->inner->xShmMap(file, region, size, extends, out);
  if (result != SQLITE_OK || locks->index_fd >= 0 || locks->is_unsupported) return result;
  result = acquire(locks);
  if (result != SQLITE_OK) *out = NULL;
  return result;
}

static int on_lock(sqlite3_file *file, int first, int count, int flags) {
  struct locks *locks = locks_of(file);
  if (locks->index_fd < 0) return locks->inner->xShmLock(file, first, count, flags);
  int type = (flags & SQLITE_SHM_UNLOCK) != 0   ? F_UNLCK
             : (flags & SQLITE_SHM_SHARED) != 0 ? F_RDLCK
                                                : F_WRLCK;
  return set_lock(locks->index_fd, type, INDEX_WRITER + first, count);
}

static int on_unmap(sqlite3_file *file, int deletes) {
  struct locks *locks = locks_of(file);
  int result = locks->inner->xShmUnmap(file, deletes);
  release(&locks->index_fd);
  release(&locks->database_fd);
  return result;
}

static int on_open(sqlite3_vfs *self, const char *path, sqlite3_file *file, int flags, int *out_flags) {
  struct locks *locks = locks_of(file);
  (void)self;
  int result = inner_vfs->xOpen(inner_vfs, path, file, flags, out_flags);
  if (result != SQLITE_OK || (flags & SQLITE_OPEN_MAIN_DB) == 0) return result;
  *locks = (struct locks){
      .methods = *file->pMethods, .inner = file->pMethods, .path = path, .database_fd = -1, .index_fd = -1};
  locks->methods.xShmMap = on_map;
  locks->methods.xShmLock = on_lock;
  locks->methods.xShmUnmap = on_unmap;
  file->pMethods = &locks->methods;
  return SQLITE_OK;
}

sqlite3_vfs *holt__kv_locks_vfs(void) {
  inner_vfs = sqlite3_vfs_find(NULL);
  vfs = *inner_vfs;
  vfs.szOsFile += (int)sizeof(struct locks);
  vfs.xOpen = on_open;
  return &vfs;
}

/* The locks of our own connections belong to no process. */
bool holt__kv_has_other_writer(struct holt_kv *kv) {
  struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = INDEX_WRITER, .l_len = 1};
  sqlite3_file *file;
  if (kv->dir == NULL || kv->vfs != NULL ||
      sqlite3_file_control(kv->reader.db, "main", SQLITE_FCNTL_FILE_POINTER, &file) != SQLITE_OK)
    return false;
  return fcntl(locks_of(file)->index_fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK &&
         lock.l_pid != -1;
}
