/* limits.c - the limit of open files: raised for this process, the original one for children. */
#include "env/limits.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"

enum { NEEDED = 12 }; /* descriptors needed while a child is started: pipes of three streams, and some more */

static struct rlimit before, since;
static int error;
static bool is_raised;

void holt_limits_raise_files(void) {
  if (is_raised || getrlimit(RLIMIT_NOFILE, &before) != 0 || before.rlim_cur == before.rlim_max) return;
  since = (struct rlimit){.rlim_cur = before.rlim_max, .rlim_max = before.rlim_max};
  is_raised = setrlimit(RLIMIT_NOFILE, &since) == 0;
  error = is_raised ? 0 : errno;
}

static void say(char out[24], rlim_t limit) {
  if (limit == RLIM_INFINITY)
    snprintf(out, 24, "unlimited");
  else
    snprintf(out, 24, "%llu", (unsigned long long)limit);
}

void holt_limits_tell(void) {
  char from[24], to[24];
  say(from, before.rlim_cur);
  say(to, since.rlim_cur);
  if (is_raised)
    holt_log(HOLT_LOG_DEBUG, "limit of open files: raised from %s to %s (child processes get %s)", from, to,
             from);
  else if (error != 0)
    holt_log(HOLT_LOG_DEBUG, "limit of open files: stays at %s: %s", from, strerror(error));
}

/* Whether enough descriptors to start a child are free below the original limit. */
static bool has_room(void) {
  int taken[NEEDED], count = 0;
  while (count < NEEDED) {
    int fd = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
    if (fd < 0) break;
    taken[count++] = fd;
    if ((rlim_t)fd >= before.rlim_cur) break;
  }
  bool is_free = count == NEEDED && (rlim_t)taken[count - 1] < before.rlim_cur;
  while (count > 0) close(taken[--count]);
  return is_free;
}

bool holt_limits_lend(void) {
  return is_raised && has_room() && setrlimit(RLIMIT_NOFILE, &before) == 0;
}

void holt_limits_return(void) {
  (void)setrlimit(RLIMIT_NOFILE, &since); /* up to the hard limit, which was not touched: allowed */
}

void holt_limits_restore(void) {
  if (is_raised) (void)setrlimit(RLIMIT_NOFILE, &before);
}
