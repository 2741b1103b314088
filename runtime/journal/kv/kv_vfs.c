/* kv_vfs.c - SQLite's files on a simulated disk. The index of the log is in memory, and goes with the host.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/sim_disk.h"
#include "journal/kv/kv_impl.h"

enum { REGIONS_MAX = 256 };

struct vfs {
  sqlite3_vfs base;
  struct holt_sim_disk *disk; /* NULL: the host has died */
  char name[32];
  struct holt_list mapped; /* files that use the index */
  void *regions[REGIONS_MAX];
};

struct file {
  sqlite3_file base;
  struct vfs *vfs;
  const char *name;
  bool is_new; /* its name is synced with its first sync, as SQLite does on Unix */
  struct holt_list node;
  unsigned shared, exclusive; /* locks of the index, as bits */
};

static int run(struct vfs *vfs, struct holt_file_op op) {
  int rc = vfs->disk == NULL ? HOLT_EIO : holt_sim_disk_run(vfs->disk, &op, 1, NULL);
  return rc == 0 ? SQLITE_OK : rc == HOLT_ENOSPC ? SQLITE_FULL : SQLITE_IOERR;
}

static sqlite3_int64 size_of(const struct vfs *vfs, const char *name) {
  struct holt_buf bytes;
  return vfs->disk != NULL && holt_sim_disk_view(vfs->disk, name, &bytes) == 0 ? (sqlite3_int64)bytes.len
                                                                               : -1;
}

/* --- A file --------------------------------------------------------------------------------------- */

static int file_read(sqlite3_file *base, void *into, int len, sqlite3_int64 offset) {
  struct file *f = (struct file *)base;
  sqlite3_int64 left = size_of(f->vfs, f->name) - offset;
  if (left < len) memset(into, 0, (size_t)len);
  if (left <= 0) return SQLITE_IOERR_SHORT_READ;
  int result = run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_READ,
                                                 .name = f->name,
                                                 .offset = (uint64_t)offset,
                                                 .len = (size_t)(left < len ? left : len),
                                                 .into = into});
  return result == SQLITE_OK && left < len ? SQLITE_IOERR_SHORT_READ : result;
}

static int file_write(sqlite3_file *base, const void *data, int len, sqlite3_int64 offset) {
  struct file *f = (struct file *)base;
  return run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_WRITE,
                                           .name = f->name,
                                           .offset = (uint64_t)offset,
                                           .len = (size_t)len,
                                           .data = data});
}

static int file_truncate(sqlite3_file *base, sqlite3_int64 size) {
  struct file *f = (struct file *)base;
  int result =
      run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_ALLOCATE, .name = f->name, .len = (size_t)size});
  if (result == SQLITE_OK) holt_sim_disk_truncate(f->vfs->disk, f->name, (uint64_t)size);
  return result;
}

static int file_sync(sqlite3_file *base, int flags) {
  struct file *f = (struct file *)base;
  (void)flags;
  int result = run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_SYNC, .name = f->name});
  if (result == SQLITE_OK && f->is_new)
    result = run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_SYNC_DIR});
  if (result == SQLITE_OK) f->is_new = false;
  return result;
}

static int file_size(sqlite3_file *base, sqlite3_int64 *size) {
  struct file *f = (struct file *)base;
  *size = size_of(f->vfs, f->name);
  return *size < 0 ? SQLITE_IOERR : SQLITE_OK;
}

static int file_close(sqlite3_file *base) {
  (void)base;
  return SQLITE_OK;
}

/* The folder is locked, and the connections of a store meet only in the index. */
static int file_lock(sqlite3_file *base, int level) {
  (void)base, (void)level;
  return SQLITE_OK;
}

static int file_is_reserved(sqlite3_file *base, int *is_reserved) {
  (void)base;
  *is_reserved = 0;
  return SQLITE_OK;
}

static int file_control(sqlite3_file *base, int op, void *arg) {
  struct file *f = (struct file *)base;
  if (op != HOLT__KV_ALLOCATE) return SQLITE_NOTFOUND;
  sqlite3_int64 size = *(sqlite3_int64 *)arg;
  if (size <= size_of(f->vfs, f->name)) return SQLITE_OK;
  return run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_ALLOCATE, .name = f->name, .len = (size_t)size});
}

static int file_sector(sqlite3_file *base) {
  (void)base;
  return HOLT_SIM_SECTOR;
}

static int file_traits(sqlite3_file *base) {
  (void)base;
  return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

/* --- The index of the log ------------------------------------------------------------------------- */

static int index_map(sqlite3_file *base, int region, int size, int extends, volatile void **out) {
  struct file *f = (struct file *)base;
  if (region >= REGIONS_MAX) return SQLITE_FULL;
  if (holt_list_is_empty(&f->node)) holt_list_push(&f->vfs->mapped, &f->node);
  if (f->vfs->regions[region] == NULL && extends) f->vfs->regions[region] = holt_alloc((size_t)size);
  *out = f->vfs->regions[region];
  return SQLITE_OK;
}

static int index_lock(sqlite3_file *base, int first, int count, int flags) {
  struct file *f = (struct file *)base;
  bool is_shared = (flags & SQLITE_SHM_SHARED) != 0;
  unsigned bits = ((1u << count) - 1) << first, *held = is_shared ? &f->shared : &f->exclusive;
  *held &= ~bits;
  if ((flags & SQLITE_SHM_UNLOCK) != 0) return SQLITE_OK;
  HOLT_LIST_EACH(&f->vfs->mapped, node, next) {
    const struct file *other = HOLT_CONTAINER(node, struct file, node);
    if (other != f && (bits & (other->exclusive | (is_shared ? 0 : other->shared))) != 0) return SQLITE_BUSY;
  }
  *held |= bits;
  return SQLITE_OK;
}

static void index_barrier(sqlite3_file *base) {
  (void)base;
}

static int index_unmap(sqlite3_file *base, int deletes) {
  struct file *f = (struct file *)base;
  (void)deletes;
  holt_list_remove(&f->node);
  for (size_t i = 0; i < REGIONS_MAX && holt_list_is_empty(&f->vfs->mapped); i++) {
    free(f->vfs->regions[i]);
    f->vfs->regions[i] = NULL;
  }
  return SQLITE_OK;
}

static const sqlite3_io_methods methods = {
    .iVersion = 2,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_lock,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = file_control,
    .xSectorSize = file_sector,
    .xDeviceCharacteristics = file_traits,
    .xShmMap = index_map,
    .xShmLock = index_lock,
    .xShmBarrier = index_barrier,
    .xShmUnmap = index_unmap,
};

/* --- The folder ----------------------------------------------------------------------------------- */

static const char *name_of(const char *path) {
  const char *slash = strrchr(path, '/');
  return slash == NULL ? path : slash + 1;
}

static int vfs_open(sqlite3_vfs *base, const char *name, sqlite3_file *out, int flags, int *out_flags) {
  struct file *f = (struct file *)out;
  *f = (struct file){.vfs = (struct vfs *)base, .name = name, .is_new = (flags & SQLITE_OPEN_CREATE) != 0};
  holt_list_init(&f->node);
  int result = name == NULL ? SQLITE_CANTOPEN : SQLITE_OK;
  if (name != NULL && size_of(f->vfs, name) < 0)
    result = f->is_new ? run(f->vfs, (struct holt_file_op){.type = HOLT_FILE_CREATE, .name = name})
                       : SQLITE_CANTOPEN;
  if (result == SQLITE_OK) f->base.pMethods = &methods;
  if (out_flags != NULL) *out_flags = flags;
  return result;
}

static int vfs_delete(sqlite3_vfs *base, const char *path, int syncs) {
  int result =
      run((struct vfs *)base, (struct holt_file_op){.type = HOLT_FILE_UNLINK, .name = name_of(path)});
  return result == SQLITE_OK && syncs
             ? run((struct vfs *)base, (struct holt_file_op){.type = HOLT_FILE_SYNC_DIR})
             : result;
}

static int vfs_access(sqlite3_vfs *base, const char *name, int flags, int *is_there) {
  (void)flags;
  *is_there = size_of((struct vfs *)base, name) > 0;
  return SQLITE_OK;
}

static int vfs_full_name(sqlite3_vfs *base, const char *path, int cap, char *out) {
  (void)base;
  snprintf(out, (size_t)cap, "%s", name_of(path));
  return SQLITE_OK;
}

static int vfs_sleep(sqlite3_vfs *base, int microseconds) {
  (void)base;
  return microseconds;
}

sqlite3_vfs *holt__kv_vfs_new(struct holt_sim_disk *disk) {
  struct vfs *vfs = holt_alloc(sizeof *vfs);
  const sqlite3_vfs *real = sqlite3_vfs_find(NULL);
  vfs->disk = disk;
  holt_list_init(&vfs->mapped);
  snprintf(vfs->name, sizeof vfs->name, HOLT__KV_VFS_NAME, (void *)disk);
  vfs->base = (sqlite3_vfs){.iVersion = 1,
                            .szOsFile = sizeof(struct file),
                            .mxPathname = HOLT_FILE_NAME_MAX,
                            .zName = vfs->name,
                            .xOpen = vfs_open,
                            .xDelete = vfs_delete,
                            .xAccess = vfs_access,
                            .xFullPathname = vfs_full_name,
                            .xSleep = vfs_sleep,
                            .xRandomness = real->xRandomness,
                            .xCurrentTime = real->xCurrentTime};
  sqlite3_vfs_register(&vfs->base, 0);
  return &vfs->base;
}

void holt__kv_vfs_cut(sqlite3_vfs *vfs) {
  ((struct vfs *)vfs)->disk = NULL;
}

void holt__kv_vfs_free(sqlite3_vfs *vfs) {
  sqlite3_vfs_unregister(vfs);
  free(vfs);
}
