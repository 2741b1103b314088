/* uv_hang.c - see hang.h. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "env/hang.h"
#include "env/uv_impl.h"

static bool is_real(const struct holt_env *env) {
  return env->ops->dir_open == holt__uv_dir_open;
}

/* The folder, or the nearest one above it that exists; else -1. */
static int open_nearest(const char *path) {
  char *copy = holt_strdup(path), *at = copy;
  int folder;
  while ((folder = open(at, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0) {
    if (errno != ENOENT || strcmp(at, ".") == 0) break;
    at = dirname(at);
  }
  free(copy);
  return folder;
}

void holt_hang_probe(const struct holt_env *env, const char *path) {
  int folder = is_real(env) ? open_nearest(path) : -1;
  if (folder < 0) return;
  int file = openat(folder, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
  bool is_written = file >= 0 && write(file, "", 1) == 1;
  (void)fsync(is_written ? file : folder);
  if (file >= 0) close(file);
  close(folder);
}

struct holt_hang_alarm {
  uv_thread_t thread;
  uv_mutex_t lock;
  uv_cond_t stopped;
  bool is_stopped; /* under `lock` */
  uint64_t after_ms;
  char *text;
};

static void watch(void *arg) {
  struct holt_hang_alarm *alarm = arg;
  int rc = 0;
  uv_mutex_lock(&alarm->lock);
  while (!alarm->is_stopped && rc == 0)
    rc = uv_cond_timedwait(&alarm->stopped, &alarm->lock, alarm->after_ms * 1000000);
  if (!alarm->is_stopped) holt_log(HOLT_LOG_WARN, "%s", alarm->text);
  uv_mutex_unlock(&alarm->lock);
}

static void free_alarm(struct holt_hang_alarm *alarm) {
  uv_cond_destroy(&alarm->stopped);
  uv_mutex_destroy(&alarm->lock);
  free(alarm->text);
  free(alarm);
}

struct holt_hang_alarm *holt_hang_alarm_start(const struct holt_env *env, uint64_t after_ms,
                                              const char *text) {
  if (!is_real(env)) return NULL;
  struct holt_hang_alarm *alarm = holt_alloc(sizeof *alarm);
  alarm->after_ms = after_ms;
  alarm->text = holt_strdup(text);
  int rc = uv_mutex_init(&alarm->lock);
  if (rc == 0) rc = uv_cond_init(&alarm->stopped);
  HOLT_ASSERT(rc == 0);
  if (uv_thread_create(&alarm->thread, watch, alarm) == 0) return alarm;
  free_alarm(alarm);
  return NULL;
}

void holt_hang_alarm_stop(struct holt_hang_alarm *alarm) {
  if (alarm == NULL) return;
  uv_mutex_lock(&alarm->lock);
  alarm->is_stopped = true;
  uv_cond_signal(&alarm->stopped);
  uv_mutex_unlock(&alarm->lock);
  uv_thread_join(&alarm->thread);
  free_alarm(alarm);
}
