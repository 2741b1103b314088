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

void holt_memory_trim_thread(void) {
  if (mi_collect != NULL) mi_collect(true);
}

void holt_memory_trim(void) {
  holt_memory_trim_thread();
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}

/* --- Pages that a trim does not reach ------------------------------------------------------------------ */

/* mimalloc 2.0 releases the free pages of a segment when it next allocates a page in that segment, so an idle
 * process keeps them. It has no call that releases them. But it takes a large block from the free pages of
 * the segments in use before it takes an empty segment. So we allocate large blocks, the probes, until one
 * lies in an empty segment, and free them again. With another layout this is useless, but still safe. */
enum {
  SEGMENT_SHIFT = 25,
  SEGMENTS_MAX = 1 << 15, /* Segments that are a multiple of this apart share a bit. */
  PROBE_MAX_BYTES = 8 << 20,
  PROBE_MIN_BYTES = 512 << 10,
  WORTH_PROBING_BYTES = 16 << 20,
};

/* The first fields of mi_heap_area_t. */
struct heap_area {
  void *blocks;
  size_t reserved_bytes, committed_bytes;
};

typedef bool (*area_cb)(const void *heap, const struct heap_area *area, void *block, size_t bytes, void *arg);
extern void *mi_heap_get_default(void) __attribute__((weak));
extern bool mi_heap_visit_blocks(const void *heap, bool each_block, area_cb cb, void *arg)
    __attribute__((weak));

struct heap_census {
  size_t bytes;                       /* of the pages in use */
  uint8_t segments[SEGMENTS_MAX / 8]; /* a bit for each segment with such a page */
};

struct probe {
  struct probe *next;
};

static size_t segment_of(const void *address) {
  return ((uintptr_t)address >> SEGMENT_SHIFT) % SEGMENTS_MAX;
}

static bool count_area(const void *heap, const struct heap_area *area, void *block, size_t bytes, void *arg) {
  (void)heap, (void)block, (void)bytes;
  struct heap_census *census = arg;
  size_t segment = segment_of(area->blocks);
  census->segments[segment / 8] |= (uint8_t)(1u << segment % 8);
  census->bytes += area->committed_bytes;
  return true;
}

static bool is_in_used_segment(const struct heap_census *census, const void *address) {
  size_t segment = segment_of(address);
  return (census->segments[segment / 8] >> segment % 8 & 1) != 0;
}

/* The resident memory that is neither a file's nor in a page in use. It is 0 if the kernel does not tell. */
static size_t unused_bytes(const struct heap_census *census) {
  FILE *file = fopen("/proc/self/statm", "re");
  if (!file) return 0;
  char line[160] = "";
  char *at = fgets(line, sizeof line, file) ? strchr(line, ' ') : NULL;
  (void)fclose(file);
  if (!at) return 0;
  size_t resident_pages = strtoul(at, &at, 10);
  size_t file_pages = strtoul(at, NULL, 10);
  size_t bytes = (resident_pages - file_pages) * (size_t)sysconf(_SC_PAGESIZE);
  return bytes > census->bytes ? bytes - census->bytes : 0;
}

static void probe_segments(const struct heap_census *census) {
  struct probe *probes = NULL;
  for (size_t bytes = PROBE_MAX_BYTES; bytes >= PROBE_MIN_BYTES;) {
    struct probe *probe = malloc(bytes);
    if (probe != NULL && is_in_used_segment(census, probe)) {
      probe->next = probes;
      probes = probe;
    } else {
      free(probe);
      bytes /= 4;
    }
  }
  while (probes != NULL) {
    struct probe *next = probes->next;
    free(probes);
    probes = next;
  }
}

size_t holt_memory_release_delayed(size_t kept_bytes) {
  if (mi_heap_get_default == NULL || mi_heap_visit_blocks == NULL) return 0;
  struct heap_census census = {0};
  mi_heap_visit_blocks(mi_heap_get_default(), false, count_area, &census);
  if (census.bytes == 0) return 0; /* Another allocator, such as a sanitizer's, serves malloc. */
  size_t bytes = unused_bytes(&census);
  if (bytes < kept_bytes + WORTH_PROBING_BYTES) return bytes < kept_bytes ? bytes : kept_bytes;
  probe_segments(&census);
  holt_memory_trim();
  return unused_bytes(&census);
}
