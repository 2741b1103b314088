/* coverage.c - see coverage.h.
 *
 * - Each version of a source has one file of counters, which all processes map. Nothing is left to write at
 *   the end, so SIGKILL loses nothing.
 * - That file has the number of counters, a counter for each line (all of 64 bits), the real path of the
 *   source, a zero byte and its text. lua/holt/cli/lib/project/coverage.lua reads it.
 * - Counting runs no Lua and makes no Lua object, so a simulation takes the same course.
 * - A chunk whose name is no file is not counted. A failure to map the counters is logged. */
#include "scripting/script/coverage.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/rand.h"
#include "scripting/script/script_impl.h"

struct counters {
  _Atomic uint64_t count;
  _Atomic uint64_t hits[];
};

/* All Lua states share these, until the process ends. */
static char *folder;
static struct holt_map by_name; /* From the hash of a chunk's name to the counters of its newest version. */
static struct holt_map by_version; /* From the hash of a path and a text. */
static struct counters uncounted;

/* Returns the real path, a zero byte and the text, which the caller frees; NULL if `name` is no file. */
static char *read_source(const char *name, size_t *size) {
  char path[PATH_MAX];
  struct stat status;
  if (realpath(name, path) == NULL || stat(path, &status) != 0 || !S_ISREG(status.st_mode)) return NULL;
  FILE *file = fopen(path, "rbe");
  if (file == NULL) return NULL;
  size_t path_bytes = strlen(path) + 1;
  char *source = holt_alloc(path_bytes + (size_t)status.st_size);
  memcpy(source, path, path_bytes);
  *size = path_bytes + fread(source + path_bytes, 1, (size_t)status.st_size, file);
  fclose(file);
  return source;
}

/* Returns MAP_FAILED and sets errno on failure. */
static void *map_file(uint64_t version, size_t size) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%016" PRIx64, folder, version);
  int descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (descriptor < 0) return MAP_FAILED;
  do errno = posix_fallocate(descriptor, 0, (off_t)size);
  while (errno == EINTR);
  void *memory =
      errno == 0 ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0) : MAP_FAILED;
  close(descriptor);
  return memory;
}

static struct counters *open_counters(uint64_t version, const char *source, size_t size) {
  size_t lines = 1;
  for (size_t i = 0; i < size; i++) lines += source[i] == '\n' || source[i] == '\r';
  size_t source_at = sizeof(struct counters) + lines * sizeof(uint64_t);
  struct counters *counters = map_file(version, source_at + size);
  if (counters == MAP_FAILED) {
    holt_log(HOLT_LOG_WARN, "coverage: cannot count the lines of %s in %s: %s", source, folder,
             strerror(errno));
    return &uncounted;
  }
  memcpy((char *)counters + source_at, source, size);
  counters->count = lines; /* This comes last, and marks the file as complete. */
  return counters;
}

static struct counters *counters_of(const char *name) {
  size_t size = 0;
  char *source = read_source(name, &size);
  if (source == NULL) return &uncounted;
  uint64_t version = holt_hash_bytes(0, source, size);
  struct counters *counters = holt_map_get(&by_version, version);
  if (counters == NULL) {
    counters = open_counters(version, source, size);
    holt_map_set(&by_version, version, counters);
  }
  free(source);
  return counters;
}

static void trace(lua_State *L, lua_Debug *event) {
  if (event->event == LUA_HOOKCOUNT || event->event == LUA_HOOKRET) return;
  lua_getinfo(L, "S", event);
  if (event->source[0] != '@' || strncmp(event->source, "@lua/holt/", 10) == 0) return;
  bool is_call = event->event != LUA_HOOKLINE;
  if (is_call && event->linedefined != 0) return;
  uint64_t name = holt_hash_bytes(0, event->source, event->srclen);
  struct counters *counters = holt_map_get(&by_name, name);
  if (counters == NULL || is_call) { /* A file that runs again, as at a reload, may have changed. */
    counters = counters_of(event->source + 1);
    holt_map_set(&by_name, name, counters);
  }
  int line = event->currentline;
  if (line > 0 && (uint64_t)line <= counters->count) counters->hits[line - 1]++;
}

void holt__coverage_install(lua_State *L) {
  const char *wanted = getenv("HOLT_COVERAGE");
  if (wanted == NULL || wanted[0] == '\0') return;
  if (folder == NULL) folder = holt_strdup(wanted);
  struct holt_script *script = holt_script_of(L);
  script->hooks.trace = trace;
  script->hooks.is_used = true;
  holt__hooks_restore(L);
}
