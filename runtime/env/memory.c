/* memory.c - the memory limit of this process (cgroups, resource limits, the machine), and trimming. */
#include "env/memory.h"

#include <limits.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/bounds.h"
#include "env/env_impl.h"

#define MIB             (UINT64_C(1) << 20)
#define SIMULATED_BYTES (4096 * MIB)
/* A 32-bit kernel may keep half of the addresses for itself. */
#define ADDRESSABLE_BYTES ((uint64_t)SIZE_MAX / 2 + 1)

/* UINT64_MAX: the file is missing, or says "max". */
static uint64_t read_limit(const char *folder, const char *name) {
  char path[PATH_MAX], text[32] = "";
  if (snprintf(path, sizeof path, "%s/%s", folder, name) >= (int)sizeof path) return UINT64_MAX;
  FILE *file = fopen(path, "re");
  if (!file) return UINT64_MAX;
  uint64_t bytes = fgets(text, sizeof text, file) ? strtoull(text, NULL, 10) : 0;
  (void)fclose(file);
  return bytes > 0 ? bytes : UINT64_MAX;
}

/* In a container the group's path may not exist, and the limit stands at the top. */
static uint64_t group_limit(const char *mount, const char *group, bool is_unified) {
  char folder[PATH_MAX];
  const char *controller = is_unified ? "" : "/memory";
  if (snprintf(folder, sizeof folder, "%s%s%s", mount, controller, group) >= (int)sizeof folder)
    return UINT64_MAX;
  char *below = folder + strlen(mount) + strlen(controller);
  for (uint64_t bytes = UINT64_MAX;;) {
    bytes = holt_min(bytes, read_limit(folder, is_unified ? "memory.max" : "memory.limit_in_bytes"));
    if (is_unified) bytes = holt_min(bytes, read_limit(folder, "memory.high"));
    char *slash = strrchr(below, '/');
    if (!slash) return bytes;
    *slash = '\0';
  }
}

/* Each line: number, controllers, path, with colons between. Version 2 names no controllers. */
uint64_t holt_cgroup_memory_bytes(const char *listing, const char *mount) {
  FILE *file = fopen(listing, "re");
  if (!file) return UINT64_MAX;
  uint64_t bytes = UINT64_MAX;
  char line[PATH_MAX];
  while (fgets(line, sizeof line, file)) {
    line[strcspn(line, "\n")] = '\0';
    char *controllers = strchr(line, ':'), *group = controllers ? strchr(++controllers, ':') : NULL;
    if (!group) continue;
    *group++ = '\0';
    if (*controllers == '\0' || strstr(controllers, "memory"))
      bytes = holt_min(bytes, group_limit(mount, group, *controllers == '\0'));
  }
  (void)fclose(file);
  return bytes;
}

uint64_t holt__process_memory_bytes(void) {
  uint64_t bytes = holt_cgroup_memory_bytes("/proc/self/cgroup", "/sys/fs/cgroup");
  long pages = sysconf(_SC_PHYS_PAGES), page_bytes = sysconf(_SC_PAGESIZE);
  if (pages > 0 && page_bytes > 0) bytes = holt_min(bytes, (uint64_t)pages * (uint64_t)page_bytes);
  bytes = holt_min(bytes, ADDRESSABLE_BYTES);
  struct rlimit limit;
  if (getrlimit(RLIMIT_DATA, &limit) == 0 && limit.rlim_cur > 0) bytes = holt_min(bytes, limit.rlim_cur);
  if (getrlimit(RLIMIT_AS, &limit) == 0) bytes = holt_min(bytes, limit.rlim_cur);
  return bytes < MIB ? MIB : holt_min(bytes, MIB << 30) / MIB * MIB;
}

uint64_t holt_env_memory_bytes(struct holt_env *env) {
  return env->ops->memory_bytes ? env->ops->memory_bytes() : SIMULATED_BYTES;
}

void holt_env_plan_reclaim(struct holt_env *env, uint64_t delay_ms, holt_timer_cb cb, void *arg) {
  if (env->ops->plan_reclaim != NULL) env->ops->plan_reclaim(env, delay_ms, cb, arg);
}

/* These are NULL unless the program is linked with mimalloc. */
extern void mi_collect(bool force) __attribute__((weak));
extern long mi_option_get(int option) __attribute__((weak));
extern void mi_option_set(int option, long value) __attribute__((weak));
enum { MI_PURGE_DELAY = 15 }; /* The name of this option differs between versions. */

long holt_memory_swap_delay(long delay_ms) {
  if (mi_option_get == NULL || mi_option_set == NULL) return 0;
  long before_ms = mi_option_get(MI_PURGE_DELAY);
  mi_option_set(MI_PURGE_DELAY, delay_ms);
  return before_ms;
}

void holt_memory_release_constants(const char *begin, const char *end) {
  size_t page = (size_t)sysconf(_SC_PAGESIZE);
  begin += (page - (uintptr_t)begin % page) % page;
  end -= (uintptr_t)end % page;
  if (begin < end) madvise((void *)begin, (size_t)(end - begin), MADV_DONTNEED);
}

void holt_memory_trim(void) {
  if (mi_collect != NULL) mi_collect(true);
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}
