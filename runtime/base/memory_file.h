/* memory_file.h - bytes as a file that no disk has, for libraries that read keys only from a path. */
#ifndef HOLT_BASE_MEMORY_FILE_H
#define HOLT_BASE_MEMORY_FILE_H

#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"

enum { HOLT_MEMORY_FILE_PATH_BYTES = 32 };

/* `bytes` are copied. Returns the file, or NULL. `path` is valid in this process until the caller closes the
 * file. Its mode is 0600, because libpq refuses a key that others may read. */
static inline FILE *holt_memory_file(struct holt_buf bytes, char path[HOLT_MEMORY_FILE_PATH_BYTES]) {
  int fd = memfd_create("holt", MFD_CLOEXEC);
  if (fd < 0) return NULL;
  FILE *file = NULL;
  if (fchmod(fd, 0600) == 0 && write(fd, bytes.data, bytes.len) == (ssize_t)bytes.len)
    file = fdopen(fd, "rb");
  if (file == NULL) close(fd);
  (void)snprintf(path, HOLT_MEMORY_FILE_PATH_BYTES, "/proc/self/fd/%d", fd);
  return file;
}

#endif /* HOLT_BASE_MEMORY_FILE_H */
