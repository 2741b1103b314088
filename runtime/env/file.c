/* file.c - the way into the files of both implementations. */
#include "env/file.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "env/env_impl.h"

int holt_dir_open(struct holt_env *env, const char *path, struct holt_dir **out, struct holt_err *err) {
  return env->ops->dir_open(env, path, out, err);
}

void holt_dir_close(struct holt_dir *dir, void (*closed)(void *arg), void *arg) {
  HOLT_ASSERT(!dir->is_closing);
  dir->is_closing = true;
  dir->closed = closed;
  dir->closed_arg = arg;
  if (dir->running == NULL) holt_env_post(dir->env, &dir->post);
}

void holt_dir_drop(struct holt_dir *dir) {
  HOLT_ASSERT(!dir->is_closing && dir->running == NULL && holt_list_is_empty(&dir->jobs));
  holt__dir_free(dir);
}

struct holt_sim_disk *holt_dir_simulated(const struct holt_dir *dir) {
  return dir->simulated;
}

const char *holt_dir_path(const struct holt_dir *dir) {
  return dir->path;
}

bool holt_dir_is_idle(const struct holt_dir *dir) {
  return !dir->is_closing && dir->running == NULL;
}

int holt_dir_list(struct holt_dir *dir, char ***names, size_t *count, struct holt_err *err) {
  HOLT_ASSERT(holt_dir_is_idle(dir));
  return dir->ops->list(dir, names, count, err);
}

int holt_dir_size(struct holt_dir *dir, const char *name, uint64_t *size_bytes, struct holt_err *err) {
  HOLT_ASSERT(holt_dir_is_idle(dir));
  return dir->ops->size(dir, name, size_bytes, err);
}

int holt_dir_read(struct holt_dir *dir, const char *name, size_t max_bytes, struct holt_writer *into,
                  struct holt_err *err) {
  uint64_t size;
  int rc = holt_dir_size(dir, name, &size, err);
  if (rc != 0) return rc;
  if (size > max_bytes)
    return holt_err_set(err, HOLT_ETOOLARGE, "%s/%s is larger than %zu bytes", dir->path, name, max_bytes);
  size_t before = into->len;
  struct holt_file_op op = {.type = HOLT_FILE_READ, .name = name, .len = (size_t)size};
  op.into = holt_writer_grow(into, op.len);
  rc = holt_dir_run(dir, &op, 1, err);
  if (rc != 0) into->len = before;
  return rc;
}

static const char *op_word(enum holt_file_op_type type) {
  static const char *const words[HOLT_FILE_OP_TYPES] = {
      "operate on", "create", "reserve", "write to", "read", "sync", "rename", "remove", "sync", "find"};
  return words[type];
}

/* With the size: `df` may show room, and yet too little. */
static void describe_allocate(size_t len, char *out, size_t cap) {
  enum { MIB = 1024 * 1024 };
  bool is_large = len >= MIB;
  snprintf(out, cap, "reserve %zu %s for", is_large ? (len + MIB - 1) / MIB : len,
           is_large ? "MiB" : "bytes");
}

static const char *advice(int code) {
  switch (code) {
  case HOLT_EPERMISSION:
    return "; give it to the user who runs this node (chown, chmod), or mount its disk writable";
  case HOLT_ENOSPC:
    return "; make room there";
  case HOLT_ENOFILES:
    return "; raise the limit (ulimit -n, LimitNOFILE=), or use fewer links";
  case HOLT_ENOMEM:
    return "; end other programs, or add memory";
  case HOLT_EIO:
    return "; the system's log (dmesg) may say more";
  default:
    return "";
  }
}

int holt__dir_fail(struct holt_err *err, int code, const char *verb, const char *path, const char *name,
                   const char *why) {
  return holt_err_set(err, code, "cannot %s %s%s%s: %s%s", verb, path, name == NULL ? "" : "/",
                      name == NULL ? "" : name, why == NULL ? holt_err_text(code) : why,
                      code == HOLT_ENOSPC && why != NULL ? "" : advice(code));
}

int holt_dir_run(struct holt_dir *dir, const struct holt_file_op *ops, size_t count, struct holt_err *err) {
  HOLT_ASSERT(!dir->is_closing);
  size_t failed;
  dir->why = NULL;
  int rc = dir->ops->run(dir, ops, count, &failed);
  if (rc == 0) return 0;
  char verb[48];
  if (ops[failed].type == HOLT_FILE_ALLOCATE)
    describe_allocate(ops[failed].len, verb, sizeof verb);
  else
    snprintf(verb, sizeof verb, "%s", op_word(ops[failed].type));
  return holt__dir_fail(err, rc, verb, dir->path, ops[failed].name, dir->why);
}

int holt_dir_replace(struct holt_dir *dir, const char *name, struct holt_buf bytes, struct holt_err *err) {
  struct holt_file_op ops[] = {
      {.type = HOLT_FILE_CREATE, .name = "aside"},
      {.type = HOLT_FILE_WRITE, .name = "aside", .data = bytes.data, .len = bytes.len},
      {.type = HOLT_FILE_SYNC, .name = "aside"},
      {.type = HOLT_FILE_RENAME, .name = "aside", .to = name},
      {.type = HOLT_FILE_SYNC_DIR},
  };
  return holt_dir_run(dir, ops, sizeof ops / sizeof ops[0], err);
}

static int by_text(const void *a, const void *b) {
  return strcmp(*(char *const *)a, *(char *const *)b);
}

char **holt__dir_names(const struct holt_writer *texts, size_t count) {
  char **names = holt_alloc((count + 1) * sizeof *names + texts->len);
  char *at = (char *)(names + count + 1);
  if (texts->len > 0) memcpy(at, texts->data, texts->len);
  for (size_t i = 0; i < count; i++) {
    names[i] = at;
    at += strlen(at) + 1;
  }
  qsort(names, count, sizeof *names, by_text);
  return names;
}

/* --- Jobs ----------------------------------------------------------------------------------------- */

static void start_next(struct holt_dir *dir) {
  struct holt_list *node = dir->is_closing ? NULL : holt_list_shift(&dir->jobs);
  if (node == NULL) return;
  dir->running = HOLT_CONTAINER(node, struct holt_file_job, node);
  dir->running->why = NULL;
  dir->began_ns = holt_env_clock_ns(dir->env);
  dir->ops->start(dir);
}

void holt_dir_submit(struct holt_dir *dir, struct holt_file_job *job) {
  HOLT_ASSERT(!dir->is_closing);
  holt_list_init(&job->node);
  holt_list_push(&dir->jobs, &job->node);
  if (dir->running == NULL) start_next(dir);
}

static void finish(void *arg) {
  struct holt_dir *dir = arg;
  struct holt_list jobs;
  holt_list_init(&jobs);
  holt_list_move(&jobs, &dir->jobs);
  void (*closed)(void *) = dir->closed;
  void *closed_arg = dir->closed_arg;
  holt__dir_free(dir);
  for (struct holt_list *node = holt_list_shift(&jobs); node != NULL; node = holt_list_shift(&jobs)) {
    struct holt_file_job *job = HOLT_CONTAINER(node, struct holt_file_job, node);
    job->status = HOLT_ECANCELED;
    job->cb(job, HOLT_ECANCELED);
  }
  if (closed != NULL) closed(closed_arg);
}

static bool has_sync(const struct holt_file_job *job) {
  for (size_t i = 0; i < job->count; i++)
    if (job->ops[i].type == HOLT_FILE_SYNC) return true;
  return false;
}

void holt__dir_job_done(struct holt_dir *dir) {
  struct holt_file_job *job = dir->running;
  if (has_sync(job)) holt_histogram_add(&dir->env->syncs, holt_env_clock_ns(dir->env) - dir->began_ns);
  dir->running = NULL;
  start_next(dir); /* the disk shall not wait for the callback */
  bool was_closing = dir->is_closing;
  job->cb(job, job->status);
  if (was_closing) finish(dir); /* closed by the callback: holt_dir_close has seen to it */
}

void holt__dir_init(struct holt_dir *dir, struct holt_env *env, const struct holt_dir_ops *ops,
                    const char *path) {
  dir->env = env;
  dir->ops = ops;
  dir->path = holt_strdup(path);
  holt_list_init(&dir->jobs);
  holt_list_init(&dir->node);
  holt_list_push(&env->dirs, &dir->node);
  dir->number = ++env->dirs_opened;
  holt_post_init(&dir->post, finish, dir);
}

uint64_t holt_dirs_opened(const struct holt_env *env) {
  return env->dirs_opened;
}

static bool is_at_or_below(const struct holt_dir *dir, const char *path) {
  size_t len = strlen(path);
  while (len > 1 && path[len - 1] == '/') len--;
  if (strncmp(dir->path, path, len) != 0) return false;
  return dir->path[len] == '/' || dir->path[len] == '\0';
}

bool holt_dir_is_open_below(const struct holt_env *env, const char *path, uint64_t up_to) {
  HOLT_LIST_EACH(&env->dirs, node, next) {
    const struct holt_dir *dir = HOLT_CONTAINER(node, struct holt_dir, node);
    if (dir->number <= up_to && is_at_or_below(dir, path)) return true;
  }
  return false;
}

void holt__dir_free(struct holt_dir *dir) {
  holt_post_cancel(&dir->post);
  holt_list_remove(&dir->node);
  free(dir->path);
  dir->ops->free(dir);
}

/* --- Deleted files -------------------------------------------------------------------------------- */

void holt_deletion_watch_start(struct holt_deletion_watch *watch, struct holt_env *env) {
  holt_list_init(&watch->node);
  holt_list_push(&env->deletion_watches, &watch->node);
}

void holt_deletion_watch_stop(struct holt_deletion_watch *watch) {
  holt_list_remove(&watch->node);
}

bool holt_dir_lacks(const struct holt_dir *dir, const char *name) {
  return dir->ops->lacks != NULL && dir->ops->lacks(dir, name);
}

void holt_dir_report_deletion(struct holt_dir *dir) {
  HOLT_LIST_EACH(&dir->env->deletion_watches, node, next) {
    struct holt_deletion_watch *watch = HOLT_CONTAINER(node, struct holt_deletion_watch, node);
    if (!is_at_or_below(dir, watch->path)) continue;
    holt_deletion_watch_stop(watch);
    watch->cb(watch->arg);
  }
}
