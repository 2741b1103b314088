/* late_clock.c - preloaded, it puts the wall clock ahead by LATE_CLOCK_SECONDS. Debian 13's libfaketime for
 * armhf cannot serve: it computes with 32 bits. */
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>

int gettimeofday(struct timeval *restrict out, void *restrict zone) {
  (void)zone;
  const char *ahead = getenv("LATE_CLOCK_SECONDS");
  struct timespec now;
  if (timespec_get(&now, TIME_UTC) == 0) return -1;
  out->tv_sec = now.tv_sec + (ahead == NULL ? 0 : strtoll(ahead, NULL, 10));
  out->tv_usec = now.tv_nsec / 1000;
  return 0;
}

time_t time(time_t *out) {
  struct timeval now;
  if (gettimeofday(&now, NULL) != 0) return -1;
  if (out != NULL) *out = now.tv_sec;
  return now.tv_sec;
}
