/* uv_fs.c - the calls of env/fs.h. Each function here returns 0 or a number of errno. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/mem.h"
#include "env/fs.h"
#include "env/uv_impl.h"

enum { LINKS_MAX = 40 }; /* as in Linux */

static int checked(int result) {
  return result < 0 ? errno : 0;
}

static int describe(struct holt_fs_call *call, const struct stat *status) {
  char real[PATH_MAX];
  call->kind = S_ISREG(status->st_mode) ? "file" : S_ISDIR(status->st_mode) ? "folder" : "other";
  call->size = (uint64_t)status->st_size;
  call->modified_s = (double)status->st_mtim.tv_sec + (double)status->st_mtim.tv_nsec / 1e9;
  if (realpath(call->path, real) == NULL) return errno;
  holt_write_bytes(&call->bytes, real, strlen(real));
  return 0;
}

static int check_regular(const struct stat *status) {
  return S_ISREG(status->st_mode) ? 0 : S_ISDIR(status->st_mode) ? EISDIR : ENXIO;
}

static int open_file(struct holt_fs_call *call, int flags) {
  struct stat status;
  call->fd = open(call->path, flags | O_CLOEXEC | O_NONBLOCK | O_NOCTTY, 0666);
  if (call->fd < 0 || fstat(call->fd, &status) != 0) return errno;
  int error = check_regular(&status);
  return error != 0 ? error : describe(call, &status);
}

static int read_some(struct holt_fs_call *call) {
  uint8_t *into = holt_writer_grow(&call->bytes, call->size);
  ssize_t count;
  do {
    count = pread(call->fd, into, call->size, (off_t)call->offset);
  } while (count < 0 && errno == EINTR);
  call->bytes.len = count < 0 ? 0 : (size_t)count;
  return count < 0 ? errno : 0;
}

static int write_all(int fd, const struct holt_writer *bytes) {
  for (size_t at = 0; at < bytes->len;) {
    ssize_t count = write(fd, bytes->data + at, bytes->len - at);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return errno;
    at += (size_t)count;
  }
  return 0;
}

/* These vouch for the old content. */
static bool is_about_content(const char *attribute) {
  return strcmp(attribute, "security.capability") == 0 || strcmp(attribute, "security.ima") == 0 ||
         strcmp(attribute, "security.evm") == 0;
}

/* Access lists and security labels are among them. */
static void copy_extended_attributes(const char *path, int fd) {
  fremovexattr(fd, "system.posix_acl_access"); /* the folder's default */
  if (listxattr(path, NULL, 0) <= 0) return;
  char *names = holt_alloc(XATTR_LIST_MAX + XATTR_SIZE_MAX), *value = names + XATTR_LIST_MAX;
  ssize_t len = listxattr(path, names, XATTR_LIST_MAX);
  for (const char *name = names; name - names < len; name += strlen(name) + 1) {
    ssize_t size = is_about_content(name) ? -1 : getxattr(path, name, value, XATTR_SIZE_MAX);
    if (size >= 0) fsetxattr(fd, name, value, (size_t)size, 0);
  }
  free(names);
}

/* Give `fd` the permissions of the file at `path`, and its group, extended attributes and owner as far as
 * this process may. The owner comes last: the other steps need a file of our own. */
static int keep_attributes(int fd, const char *path, const struct stat *old) {
  int refused = fchown(fd, (uid_t)-1, old->st_gid);
  copy_extended_attributes(path, fd);
  int error = checked(fchmod(fd, old->st_mode & 0777));
  refused |= fchown(fd, old->st_uid, (gid_t)-1);
  (void)refused; /* only root may give a file away */
  return error;
}

static int replace_in(int folder, const char *path, struct holt_fs_call *call) {
  struct stat old;
  char name[32];
  bool has_old = stat(path, &old) == 0;
  if (has_old && check_regular(&old) != 0) return check_regular(&old);
  snprintf(name, sizeof name, ".holt-%016llx", (unsigned long long)call->nonce);
  int fd = openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, has_old ? 0600 : 0666);
  if (fd < 0) {
    int error = errno;
    if (has_old && (error == EACCES || error == EROFS || error == ENOENT) && access(path, W_OK) == 0)
      snprintf(call->why, sizeof call->why,
               "its folder or mount takes no new file; holt.file.open(path, \"w\") writes in place");
    return error;
  }
  int error = write_all(fd, &call->bytes);
  if (error == 0 && has_old) error = keep_attributes(fd, path, &old);
  if (error == 0) error = checked(fsync(fd));
  if (error == 0) error = checked(renameat(folder, name, AT_FDCWD, path));
  if (error != 0) unlinkat(folder, name, 0);
  close(fd);
  return error != 0 ? error : checked(fsync(folder));
}

/* Replace `path` by the target of its link until it is no link. The last target need not exist. */
static int follow_links(char path[PATH_MAX]) {
  for (int i = 0; i < LINKS_MAX; i++) {
    char target[PATH_MAX];
    ssize_t len = readlink(path, target, sizeof target);
    if (len <= 0) return 0;
    const char *slash = strrchr(path, '/');
    size_t kept = target[0] == '/' || slash == NULL ? 0 : (size_t)(slash + 1 - path);
    if (kept + (size_t)len >= PATH_MAX) return ENAMETOOLONG;
    memcpy(path + kept, target, (size_t)len);
    path[kept + (size_t)len] = '\0';
  }
  return ELOOP;
}

static int replace(struct holt_fs_call *call) {
  char path[PATH_MAX], copy[PATH_MAX];
  if ((size_t)snprintf(path, sizeof path, "%s", call->path) >= sizeof path) return ENAMETOOLONG;
  int error = follow_links(path); /* a link stays a link */
  if (error != 0) return error;
  memcpy(copy, path, strlen(path) + 1);
  int folder = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return errno;
  error = replace_in(folder, path, call);
  close(folder);
  return error;
}

static int list(struct holt_fs_call *call) {
  DIR *folder = opendir(call->path);
  if (folder == NULL) return errno;
  const struct dirent *entry;
  for (errno = 0; (entry = readdir(folder)) != NULL; errno = 0)
    if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
      holt_write_bytes(&call->bytes, entry->d_name, strlen(entry->d_name) + 1);
  int error = errno;
  closedir(folder);
  return error;
}

static int run(struct holt_fs_call *call) {
  struct stat status;
  switch (call->op) {
  case HOLT_FS_OPEN:
    return open_file(call, O_RDONLY);
  case HOLT_FS_CREATE:
    return open_file(call, O_WRONLY | O_CREAT | O_TRUNC);
  case HOLT_FS_APPEND:
    return open_file(call, O_WRONLY | O_CREAT | O_APPEND);
  case HOLT_FS_READ:
    return read_some(call);
  case HOLT_FS_WRITE:
    return write_all(call->fd, &call->bytes);
  case HOLT_FS_SYNC:
    return checked(fsync(call->fd));
  case HOLT_FS_REPLACE:
    return replace(call);
  case HOLT_FS_STAT:
    return stat(call->path, &status) != 0 ? errno : describe(call, &status);
  case HOLT_FS_LIST:
    return list(call);
  case HOLT_FS_MKDIR:
    return checked(mkdir(call->path, 0777));
  case HOLT_FS_REMOVE:
    return checked(remove(call->path));
  case HOLT_FS_RENAME:
    return checked(rename(call->path, (const char *)call->bytes.data));
  }
  return EINVAL;
}

static int code_of(int error) {
  switch (error) {
  case EEXIST:
  case ENOTEMPTY:
    return HOLT_EEXISTS;
  case ENOTDIR:
    return HOLT_ENOTFOUND;
  case EROFS:
    return HOLT_EPERMISSION;
  case EDQUOT:
    return HOLT_ENOSPC;
  case EINVAL:
  case EISDIR:
  case ELOOP:
  case ENAMETOOLONG:
  case ENXIO:
    return HOLT_EINVAL;
  default:
    return holt__uv_code(uv_translate_sys_error(error));
  }
}

/* NULL: the system's words say it well. */
static const char *explain(enum holt_fs_op op, int error) {
  switch (error) {
  case EISDIR:
    return "it is a folder";
  case ENXIO:
    return "it is not a regular file";
  case EXDEV:
    return "they are on different mounts; copy the file, then remove it";
  case EBUSY:
    if (op == HOLT_FS_REPLACE)
      return "it is a mount point; mount its folder, or write in place with holt.file.open(path, \"w\")";
    return op == HOLT_FS_RENAME || op == HOLT_FS_REMOVE ? "a mount point cannot be moved or removed" : NULL;
  default:
    return NULL;
  }
}

void holt_fs_run(struct holt_fs_call *call) {
  call->why[0] = '\0';
  int error = run(call);
  call->code = code_of(error);
  if (error == 0 || call->why[0] != '\0') return;
  const char *text = explain(call->op, error);
  if (text != NULL)
    snprintf(call->why, sizeof call->why, "%s", text);
  else
    uv_strerror_r(uv_translate_sys_error(error), call->why, sizeof call->why);
}

void holt_fs_call_close(struct holt_fs_call *call) {
  holt_fs_close(call->fd);
  holt_writer_free(&call->bytes);
  free(call->path);
}

int holt_fs_share(int fd) {
  return fcntl(fd, F_DUPFD_CLOEXEC, 0);
}

void holt_fs_close(int fd) {
  if (fd >= 0) close(fd);
}
