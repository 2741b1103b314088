/* uv_hang_read.c - warnings about reads that hold up the loop; see hang.h.
 *
 * One thread of the process looks at the current read once a second, and sleeps while nothing is read. It
 * counts its own looks, so a process that was frozen does not blame its disk. */
#include <errno.h>
#include <pthread.h>

#include "base/log.h"
#include "env/hang.h"
#include "env/uv_impl.h"

enum { LOOK_MS = 1000, SLOW_LOOKS = 2, HANG_LOOKS = 5 };

static struct {
  pthread_mutex_t lock; /* It guards all fields. */
  pthread_cond_t begun;
  const char *path; /* NULL between reads. */
  unsigned looks;   /* How often the thread has seen the current read. */
  bool has_thread, has_new_read;
  uint64_t began_ns, slow_ended_ns;
} reads = {.lock = PTHREAD_MUTEX_INITIALIZER, .begun = PTHREAD_COND_INITIALIZER};

static void *watch(void *arg) {
  (void)arg;
  for (;;) {
    pthread_mutex_lock(&reads.lock);
    while (reads.path == NULL && !reads.has_new_read) pthread_cond_wait(&reads.begun, &reads.lock);
    reads.has_new_read = false;
    if (reads.path != NULL && ++reads.looks == HANG_LOOKS)
      holt_log(HOLT_LOG_WARN,
               "a read of '%s' has held up the process for %.0f s: the disk hangs, and nothing runs until it "
               "answers",
               reads.path, (double)(uv_hrtime() - reads.began_ns) / 1e9);
    pthread_mutex_unlock(&reads.lock);
    uv_sleep(LOOK_MS);
  }
  return NULL;
}

void holt_hang_read_begin(const char *path) {
  pthread_mutex_lock(&reads.lock);
  if (!reads.has_thread) reads.has_thread = holt__uv_start_thread(watch, NULL) == 0;
  reads.path = path;
  reads.looks = 0;
  reads.began_ns = uv_hrtime();
  reads.has_new_read = true;
  pthread_cond_signal(&reads.begun);
  pthread_mutex_unlock(&reads.lock);
}

void holt_hang_read_end(void) {
  int saved_errno = errno;
  pthread_mutex_lock(&reads.lock);
  if (reads.path != NULL && reads.looks >= SLOW_LOOKS) {
    reads.slow_ended_ns = uv_hrtime();
    holt_log(HOLT_LOG_WARN, "the disk took %.1f s to answer a read of '%s'",
             (double)(reads.slow_ended_ns - reads.began_ns) / 1e9, reads.path);
  }
  reads.path = NULL;
  pthread_mutex_unlock(&reads.lock);
  errno = saved_errno;
}

uint64_t holt_hang_since_slow_read_ns(void) {
  pthread_mutex_lock(&reads.lock);
  uint64_t ended_ns = reads.slow_ended_ns;
  pthread_mutex_unlock(&reads.lock);
  return ended_ns == 0 ? UINT64_MAX : uv_hrtime() - ended_ns;
}
