/* processor.c - see processor.h. */
#include "env/processor.h"

#include <time.h>

uint64_t holt_processor_time_ns(void) {
  struct timespec used = {0};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return (uint64_t)used.tv_sec * 1000000000 + (uint64_t)used.tv_nsec;
}
