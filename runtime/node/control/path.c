#include "node/control/path.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/assert.h"
#include "node/control/control.h"

#define ADVICE "pass --control PATH in a folder of your own (a missing one is made), or --control none"

/* --- Folders ---------------------------------------------------------------------------------------- */

struct folders {
  char paths[HOLT_CONTROL_FOLDERS_MAX][HOLT_CONTROL_PATH_MAX + 1];
  int count;
};

/* Add a folder, unless it is listed already or its path is too long for a socket. */
__attribute__((format(printf, 2, 3))) static void add_folder(struct folders *list, const char *format, ...) {
  va_list args;
  HOLT_ASSERT(list->count < HOLT_CONTROL_FOLDERS_MAX);
  char *path = list->paths[list->count];
  va_start(args, format);
  int len = vsnprintf(path, sizeof list->paths[0], format, args);
  va_end(args);
  if (len < 0 || (size_t)len >= sizeof list->paths[0]) return;
  for (int i = 0; i < list->count; i++)
    if (strcmp(list->paths[i], path) == 0) return;
  list->count++;
}

/* The value of a variable that names a folder, without trailing slashes; NULL when it is not set. */
static const char *folder_variable(const char *name, char out[HOLT_CONTROL_PATH_MAX + 1]) {
  const char *value = getenv(name);
  if (value == NULL || *value == '\0' || strlen(value) > HOLT_CONTROL_PATH_MAX) return NULL;
  size_t len = strlen(value);
  while (len > 1 && value[len - 1] == '/') len--;
  memcpy(out, value, len);
  out[len] = '\0';
  return out;
}

/* XDG_RUNTIME_DIR belongs to its user, by its specification: after `su` and `sudo -E` it may be the folder of
 * another user. */
static bool is_foreign(const char *folder) {
  struct stat info;
  return stat(folder, &info) == 0 && info.st_uid != getuid();
}

/* The folder that HOLT_SOCKETS puts in place of all others; NULL when it is not set. */
static const char *only_folder(void) {
  const char *value = getenv("HOLT_SOCKETS");
  return value != NULL && *value != '\0' ? value : NULL;
}

/* The folders for sockets of this user's nodes, in order of preference for a new socket. */
static void list_folders(struct folders *list) {
  char runtime[HOLT_CONTROL_PATH_MAX + 1], temporary[HOLT_CONTROL_PATH_MAX + 1];
  unsigned uid = getuid();
  list->count = 0;
  if (only_folder() != NULL) {
    add_folder(list, "%s", only_folder());
    return;
  }
  if (folder_variable("XDG_RUNTIME_DIR", runtime) != NULL && !is_foreign(runtime))
    add_folder(list, "%s/holt", runtime);
  if (folder_variable("TMPDIR", temporary) != NULL) add_folder(list, "%s/holt-%u", temporary, uid);
  add_folder(list, "/tmp/holt-%u", uid);
  add_folder(list, "/run/user/%u/holt", uid);
}

/* For root under sudo the user who called it, else this user. */
static uid_t caller_uid(void) {
  const char *text = getenv("SUDO_UID");
  char *end = NULL;
  unsigned long uid = text != NULL ? strtoul(text, &end, 10) : 0;
  return getuid() != 0 || uid == 0 || uid > UINT_MAX || *end != '\0' ? getuid() : (uid_t)uid;
}

/* Further folders that a client searches: under sudo, root also looks for nodes of the calling user. */
static void list_callers_folders(struct folders *list) {
  unsigned uid = caller_uid();
  if (uid == getuid()) return;
  add_folder(list, "/tmp/holt-%u", uid);
  add_folder(list, "/run/user/%u/holt", uid);
}

/* Create the folder if it is missing, and check it. Other users must not be able to replace the socket:
 * either they cannot write there, or the sticky bit prevents it. The mode of the socket itself decides which
 * users can connect. */
static int check_folder(const char *folder, bool is_shared_fine, struct holt_err *err) {
  struct stat info;
  if (mkdir(folder, 0700) != 0 && errno != EEXIST) {
    int code = errno == EACCES || errno == EPERM || errno == EROFS ? HOLT_EPERMISSION : HOLT_EIO;
    return holt_err_set(err, code, "cannot make the control socket's folder %s: %s; " ADVICE, folder,
                        strerror(errno));
  }
  int rc = lstat(folder, &info);
  bool is_trusted = rc == 0 && (info.st_uid == getuid() || (is_shared_fine && info.st_uid == 0));
  if (is_trusted && S_ISLNK(info.st_mode)) rc = stat(folder, &info); /* as /var/run is */
  if (rc != 0)
    return holt_err_set(err, HOLT_EIO, "cannot look at the control socket's folder %s: %s; " ADVICE, folder,
                        strerror(errno));
  if (!S_ISDIR(info.st_mode))
    return holt_err_set(err, HOLT_EPERMISSION, "%s is not a folder; " ADVICE, folder);
  is_trusted = info.st_uid == getuid() || (is_shared_fine && info.st_uid == 0);
  bool is_closed = (info.st_mode & (S_IWGRP | S_IWOTH)) == 0;
  if ((is_trusted && is_closed) || (is_shared_fine && (info.st_mode & S_ISVTX) != 0)) return 0;
  return holt_err_set(err, HOLT_EPERMISSION,
                      "in the folder %s other users could replace this node's control socket; " ADVICE,
                      folder);
}

static int check_name(const char *name, struct holt_err *err) {
  if (strchr(name, '/') == NULL) return 0;
  return holt_err_set(err, HOLT_EINVAL, "the name '%.80s' cannot name a control socket; " ADVICE, name);
}

int holt_control_default_path(const char *name, char out[HOLT_CONTROL_PATH_MAX + 1], struct holt_err *err) {
  struct folders list;
  struct holt_err first = {0}, why = {0};
  int rc = check_name(name, err);
  if (rc != 0) return rc;
  list_folders(&list);
  if (list.count == 0)
    return holt_err_set(err, HOLT_EINVAL, "HOLT_SOCKETS is too long: a socket's path may have %d bytes",
                        HOLT_CONTROL_PATH_MAX);
  for (int i = 0; i < list.count; i++) {
    const char *folder = list.paths[i];
    int len = snprintf(out, HOLT_CONTROL_PATH_MAX + 1, "%s/%s.sock", folder, name);
    if (len > HOLT_CONTROL_PATH_MAX)
      rc = holt_err_set(&why, HOLT_EINVAL,
                        "a control socket's path would have %d bytes and may have %d; " ADVICE, len,
                        HOLT_CONTROL_PATH_MAX);
    else
      rc = check_folder(folder, false, &why);
    if (rc == 0 && access(folder, W_OK | X_OK) != 0)
      rc = holt_err_set(&why, HOLT_EPERMISSION, "cannot write to the control socket's folder %s: %s; " ADVICE,
                        folder, strerror(errno));
    if (rc == 0) return 0;
    if (i == 0) first = why; /* the most informative error */
  }
  return holt_err_set(err, first.code, "%s", first.message);
}

static bool has_suffix(const char *text, const char *end) {
  size_t len = strlen(text), end_len = strlen(end);
  return len > end_len && strcmp(text + len - end_len, end) == 0;
}

/* Folders of nodes that were started with another XDG_RUNTIME_DIR or TMPDIR. The system's list of sockets has
 * their paths; without that list only the folders above are searched. */
static void list_open_folders(struct folders *list) {
  char line[256], own[32];
  FILE *sockets = fopen("/proc/net/unix", "re");
  snprintf(own, sizeof own, "/holt-%u", getuid());
  while (sockets != NULL && list->count < HOLT_CONTROL_FOLDERS_MAX &&
         fgets(line, sizeof line, sockets) != NULL) {
    struct stat info;
    char *path = strchr(line, '/'), *file = path != NULL ? strrchr(path, '/') : NULL;
    if (file == path) continue;
    *file = '\0';
    if (!has_suffix(path, "/holt") && !has_suffix(path, own)) continue;
    if (lstat(path, &info) == 0 && S_ISDIR(info.st_mode) && info.st_uid == getuid())
      add_folder(list, "%s", path);
  }
  if (sockets != NULL) fclose(sockets);
}

/* Whether a path before this one leads to the same folder. */
static bool is_seen(const struct stat *seen, int count) {
  for (int i = 0; i < count; i++)
    if (seen[i].st_dev == seen[count].st_dev && seen[i].st_ino == seen[count].st_ino) return true;
  return false;
}

/* Whether other users can have put sockets there: in /tmp each of them can make a folder for this user. What
 * such a socket answers must not be believed. */
static bool is_open_to_others(const struct stat *folder) {
  bool is_ours = folder->st_uid == getuid() || folder->st_uid == caller_uid();
  return !is_ours || (folder->st_mode & (S_IWGRP | S_IWOTH)) != 0;
}

void holt_control_find_in(const char *only, const char *name, holt_control_found_cb cb, void *arg) {
  struct folders list = {.count = 0};
  struct stat seen[HOLT_CONTROL_FOLDERS_MAX] = {0};
  if (only == NULL) only = only_folder();
  if (only != NULL) {
    add_folder(&list, "%s", only);
  } else {
    list_folders(&list);
    list_callers_folders(&list);
    list_open_folders(&list);
  }
  for (int i = 0; i < list.count; i++) {
    bool is_new = stat(list.paths[i], &seen[i]) == 0 && !is_seen(seen, i);
    DIR *folder = is_new && !is_open_to_others(&seen[i]) ? opendir(list.paths[i]) : NULL;
    if (folder == NULL) continue;
    for (struct dirent *entry; (entry = readdir(folder)) != NULL;) {
      char path[HOLT_CONTROL_PATH_MAX + 1], found[sizeof entry->d_name];
      if (!has_suffix(entry->d_name, ".sock")) continue;
      snprintf(found, sizeof found, "%.*s", (int)(strlen(entry->d_name) - strlen(".sock")), entry->d_name);
      int len = snprintf(path, sizeof path, "%s/%s", list.paths[i], entry->d_name);
      if (len <= HOLT_CONTROL_PATH_MAX && (name == NULL || strcmp(name, found) == 0)) cb(arg, found, path);
    }
    closedir(folder);
  }
}

/* --- One path --------------------------------------------------------------------------------------- */

/* The part of `path` before the last '/', "." when there is none. `path` has at most HOLT_CONTROL_PATH_MAX
 * bytes. */
static void folder_of(const char *path, char out[HOLT_CONTROL_PATH_MAX + 1]) {
  const char *slash = strrchr(path, '/');
  if (slash == NULL) {
    memcpy(out, ".", 2);
    return;
  }
  size_t len = slash == path ? 1 : (size_t)(slash - path);
  memcpy(out, path, len);
  out[len] = '\0';
}

/* 1: somebody listens there, 0: nobody, or HOLT_EIO. */
static int is_live(const char *path) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  memcpy(address.sun_path, path, strlen(path) + 1);
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return HOLT_EIO;
  int rc = connect(fd, (struct sockaddr *)&address, sizeof address);
  int why = errno;
  close(fd);
  if (rc == 0 || why == EAGAIN) return 1; /* EAGAIN: it lives and has many callers waiting */
  return why == ECONNREFUSED || why == ENOENT ? 0 : HOLT_EIO;
}

int holt_control_pid(const char *path) {
  if (strlen(path) > HOLT_CONTROL_PATH_MAX) return 0;
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  memcpy(address.sun_path, path, strlen(path) + 1);
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return 0;
  struct ucred owner = {0};
  socklen_t len = sizeof owner;
  int rc = connect(fd, (struct sockaddr *)&address, sizeof address);
  if (rc == 0) rc = getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &owner, &len);
  close(fd);
  return rc == 0 ? owner.pid : 0;
}

int holt__control_path_check(const char *path, struct holt_err *err) {
  size_t len = strlen(path);
  if (len > 0 && len <= HOLT_CONTROL_PATH_MAX) return 0;
  return holt_err_set(
      err, HOLT_EINVAL,
      "the control socket's path has %zu bytes and may have 1 to %d; pass another --control PATH", len,
      HOLT_CONTROL_PATH_MAX);
}

int holt__control_path_advise(struct holt_err *err) {
  struct holt_err cause = *err;
  return holt_err_set(err, cause.code, "control socket: %.250s; " ADVICE, cause.message);
}

bool holt__control_path_move(char path[HOLT_CONTROL_PATH_MAX + 1]) {
  struct folders list;
  char folder[HOLT_CONTROL_PATH_MAX + 1], name[HOLT_CONTROL_PATH_MAX + 1], other[HOLT_CONTROL_PATH_MAX + 1];
  bool is_usual = false;
  folder_of(path, folder);
  list_folders(&list);
  for (int i = 0; i < list.count; i++) is_usual = is_usual || strcmp(folder, list.paths[i]) == 0;
  const char *file = strrchr(path, '/');
  if (!is_usual || !has_suffix(file, ".sock")) return false;
  snprintf(name, sizeof name, "%.*s", (int)(strlen(file) - sizeof "/.sock" + 1), file + 1);
  if (holt_control_default_path(name, other, NULL) != 0 || strcmp(other, path) == 0) return false;
  memcpy(path, other, sizeof other);
  return true;
}

int holt__control_path_prepare(const char *path, struct holt_err *err) {
  char folder[HOLT_CONTROL_PATH_MAX + 1];
  struct stat info;
  folder_of(path, folder);
  int rc = check_folder(folder, true, err);
  if (rc != 0) return rc;
  if (lstat(path, &info) != 0) {
    return errno == ENOENT ? 0 : holt_err_set(err, HOLT_EIO, "cannot look at %s: %s", path, strerror(errno));
  }
  if (!S_ISSOCK(info.st_mode)) {
    return holt_err_set(err, HOLT_EINUSE, "%s exists and is not a socket; pass another --control PATH", path);
  }
  rc = is_live(path);
  if (rc == 1) {
    return holt_err_set(err, HOLT_EINUSE,
                        "a running node answers at %s; give this node another --name or --control PATH",
                        path);
  }
  if (rc < 0) return holt_err_set(err, rc, "cannot tell whether a node answers at %s; " ADVICE, path);
  if (unlink(path) != 0 && errno != ENOENT) {
    return holt_err_set(err, HOLT_EIO, "cannot remove the dead socket %s: %s; " ADVICE, path,
                        strerror(errno));
  }
  return 0;
}
