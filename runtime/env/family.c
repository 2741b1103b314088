/* family.c - finds the descendants of a child in /proc/PID/task/TID/children.
 *
 * - A member is a process id with its start time, so a later process with that id gets no signal.
 * - A descendant that has begun a session (setsid) is a daemon, and no member.
 * - Before SIGKILL each member is stopped, then its children are read: it cannot start another one between.
 * - /proc is missing, or that of another PID namespace: the family stays empty. */
#include "env/family.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { PATH_BYTES = 64, STAT_BYTES = 1024, THREADS_FIELD = 20, START_FIELD = 22 };

struct member {
  int pid;
  uint64_t started; /* clock ticks since boot */
};

static size_t count_of(const struct holt_family *family) {
  return family->members.len / sizeof(struct member);
}

static struct member member_at(const struct holt_family *family, size_t index) {
  struct member member;
  memcpy(&member, family->members.data + index * sizeof member, sizeof member);
  return member;
}

/* 0: the text is no process id. */
static int pid_of(const char *text) {
  return (int)strtol(text, NULL, 10);
}

static bool is_link_to(const char *path, const char *target) {
  char found[PATH_BYTES];
  ssize_t len = readlink(path, found, sizeof found);
  return len == (ssize_t)strlen(target) && memcmp(found, target, (size_t)len) == 0;
}

static bool is_our_proc(void) {
  char pid[16];
  snprintf(pid, sizeof pid, "%d", (int)getpid());
  return is_link_to("/proc/self", pid);
}

/* False: it has ended. See proc_pid_stat(5) for the fields. */
static bool read_start(int pid, uint64_t *started) {
  char path[PATH_BYTES], text[STAT_BYTES];
  snprintf(path, sizeof path, "/proc/%d/stat", pid);
  FILE *file = fopen(path, "re");
  if (file == NULL) return false;
  text[fread(text, 1, sizeof text - 1, file)] = '\0';
  fclose(file);
  const char *at = strrchr(text, ')'); /* ends field 2, the name */
  bool is_zombie = at != NULL && strncmp(at, ") Z", 3) == 0;
  for (int field = 3; at != NULL && field <= START_FIELD; field++) {
    at = strchr(at + 1, ' ');
    if (at != NULL && field == THREADS_FIELD && is_zombie && strtol(at, NULL, 10) <= 1) return false;
  }
  if (at != NULL) *started = strtoull(at, NULL, 10);
  return at != NULL;
}

static bool is_running(struct member member) {
  uint64_t started = 0;
  return read_start(member.pid, &started) && started == member.started;
}

static void add(struct holt_family *family, int pid) {
  struct member member = {.pid = pid};
  if (pid <= 1 || pid == getpid() || !read_start(pid, &member.started)) return;
  for (size_t i = 0; i < count_of(family); i++) {
    struct member known = member_at(family, i);
    if (known.pid == pid && known.started == member.started) return;
  }
  holt_write_bytes(&family->members, &member, sizeof member);
}

static void add_children_of_thread(struct holt_family *family, int pid, int thread) {
  char path[PATH_BYTES], word[16];
  snprintf(path, sizeof path, "/proc/%d/task/%d/children", pid, thread);
  FILE *file = fopen(path, "re");
  if (file == NULL) return;
  while (fscanf(file, "%15s", word) == 1)
    if (getsid(pid_of(word)) != pid_of(word)) add(family, pid_of(word));
  fclose(file);
}

static void add_children(struct holt_family *family, int pid) {
  char path[PATH_BYTES];
  snprintf(path, sizeof path, "/proc/%d/task", pid);
  DIR *threads = opendir(path);
  if (threads == NULL) return;
  for (const struct dirent *entry; (entry = readdir(threads)) != NULL;)
    if (pid_of(entry->d_name) > 0) add_children_of_thread(family, pid, pid_of(entry->d_name));
  closedir(threads);
}

void holt_family_add(struct holt_family *family, int pid) {
  if (is_our_proc()) add(family, pid);
}

static bool writes_to(int pid, const uint64_t outputs[2]) {
  for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
    char path[PATH_BYTES], target[PATH_BYTES] = "";
    snprintf(path, sizeof path, "/proc/%d/fd/%d", pid, fd);
    if (readlink(path, target, sizeof target - 1) < 0 || strncmp(target, "pipe:[", 6) != 0) continue;
    uint64_t inode = strtoull(target + 6, NULL, 10);
    if (inode == outputs[0] || inode == outputs[1]) return true;
  }
  return false;
}

void holt_family_add_writers(struct holt_family *family) {
  DIR *all = is_our_proc() ? opendir("/proc") : NULL;
  if (all == NULL) return;
  for (const struct dirent *entry; (entry = readdir(all)) != NULL;) {
    int pid = pid_of(entry->d_name);
    if (pid > 0 && writes_to(pid, family->outputs)) add(family, pid);
  }
  closedir(all);
}

size_t holt_family_signal(struct holt_family *family, int signal_number) {
  for (size_t i = 0; i < count_of(family); i++) { /* the list grows meanwhile */
    struct member member = member_at(family, i);
    if (!is_running(member)) continue;
    if (signal_number == SIGKILL) kill(member.pid, SIGSTOP);
    add_children(family, member.pid);
  }
  size_t count = 0;
  for (size_t i = 0; i < count_of(family); i++) {
    struct member member = member_at(family, i);
    if (is_running(member) && kill(member.pid, signal_number) == 0) count++;
  }
  return count;
}

void holt_family_close(struct holt_family *family) {
  holt_writer_free(&family->members);
  *family = (struct holt_family){0};
}
