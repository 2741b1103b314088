/* kv_writeback.c - the VFS of kv_locks.c with three additions. During a long run of writes the disk starts on
 * the first ones, so that the sync at the end has less to wait for. Durability rests on that sync alone.
 * The reads of the loop's thread are watched, since a hanging one holds up the process. A file can
 * get its blocks before it is written: see kv_reserve.c. */
#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "env/hang.h"
#include "journal/kv/kv_impl.h"

enum { STEP_BYTES = 512 * 1024 };

/* Lies behind the file object of the inner VFS. */
struct writeback {
  sqlite3_io_methods methods;
  const sqlite3_io_methods *inner;
  const char *path; /* valid until the file is closed */
  int fd, waiting_bytes;
};

static sqlite3_vfs vfs, *inner_vfs;
static _Thread_local atomic_uint *counter;
static _Thread_local bool watches_reads;

void holt__kv_watch_reads(void) {
  watches_reads = true;
}

void holt__kv_writeback_count(atomic_uint *steps) {
  counter = steps;
}

static void count_step(void) {
  if (counter != NULL) atomic_fetch_add(counter, 1);
}

static struct writeback *writeback_of(sqlite3_file *file) {
  return (struct writeback *)((char *)file + inner_vfs->szOsFile);
}

/* -1: the process has no descriptor left. */
static int descriptor_of(struct writeback *w) {
  if (w->fd < 0) w->fd = open(w->path, O_RDWR | O_CLOEXEC);
  return w->fd;
}

static int on_read(sqlite3_file *file, void *into, int len, sqlite3_int64 offset) {
  struct writeback *w = writeback_of(file);
  if (!watches_reads) return w->inner->xRead(file, into, len, offset);
  holt_hang_read_begin(w->path);
  int result = w->inner->xRead(file, into, len, offset);
  holt_hang_read_end();
  return result;
}

static int on_write(sqlite3_file *file, const void *data, int len, sqlite3_int64 offset) {
  struct writeback *w = writeback_of(file);
  count_step();
  if ((w->waiting_bytes += len) > STEP_BYTES) {
    w->waiting_bytes = 0;
    if (descriptor_of(w) >= 0)
      (void)sync_file_range(w->fd, 0, offset - offset % STEP_BYTES, SYNC_FILE_RANGE_WRITE);
  }
  return w->inner->xWrite(file, data, len, offset);
}

static int on_sync(sqlite3_file *file, int flags) {
  count_step();
  writeback_of(file)->waiting_bytes = 0;
  return writeback_of(file)->inner->xSync(file, flags);
}

/* The size of the file stays. A file system that cannot allocate goes without. */
static int allocate(sqlite3_file *file, sqlite3_int64 wanted) {
  struct writeback *w = writeback_of(file);
  struct rlimit limit;
  sqlite3_int64 size;
  int result = w->inner->xFileSize(file, &size);
  if (result != SQLITE_OK || wanted <= size) return result;
  if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && (rlim_t)wanted > limit.rlim_cur) return SQLITE_FULL;
  if (descriptor_of(w) < 0) return SQLITE_OK;
  while (fallocate(w->fd, FALLOC_FL_KEEP_SIZE, size, wanted - size) != 0) {
    if (errno == ENOSPC || errno == EDQUOT || errno == EFBIG) return SQLITE_FULL;
    if (errno != EINTR) break;
  }
  return SQLITE_OK;
}

static int on_control(sqlite3_file *file, int op, void *arg) {
  if (op == HOLT__KV_ALLOCATE) return allocate(file, *(sqlite3_int64 *)arg);
  return writeback_of(file)->inner->xFileControl(file, op, arg);
}

/* Closing any descriptor ends the POSIX locks of the process on that file. Only the writer has one of ours,
 * and it is the last connection to close. */
static int on_close(sqlite3_file *file) {
  struct writeback *w = writeback_of(file);
  int result = w->inner->xClose(file);
  if (w->fd >= 0) close(w->fd);
  return result;
}

static int on_open(sqlite3_vfs *self, const char *path, sqlite3_file *file, int flags, int *out_flags) {
  struct writeback *w = writeback_of(file);
  (void)self;
  int result = inner_vfs->xOpen(inner_vfs, path, file, flags, out_flags);
  if (result != SQLITE_OK || path == NULL) return result;
  *w = (struct writeback){.methods = *file->pMethods, .inner = file->pMethods, .path = path, .fd = -1};
  w->methods.xRead = on_read;
  w->methods.xWrite = on_write;
  w->methods.xSync = on_sync;
  w->methods.xFileControl = on_control;
  w->methods.xClose = on_close;
  file->pMethods = &w->methods;
  return SQLITE_OK;
}

static void install(void) {
  inner_vfs = holt__kv_locks_vfs();
  vfs = *inner_vfs;
  vfs.zName = "holt-writeback";
  vfs.szOsFile += (int)sizeof(struct writeback);
  vfs.xOpen = on_open;
  sqlite3_vfs_register(&vfs, 0);
}

const char *holt__kv_writeback_vfs(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, install);
  return vfs.zName;
}
