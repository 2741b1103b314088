/* cancel.c - PQcancel connects to the server and waits for it, so each request has a detached thread. The
 * loop's workers would not do: a silent server would take them from the disk, and hold up the exit. */
#include "postgres/cancel.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>

enum { THREAD_COUNT_MAX = 256 };

static atomic_int thread_count;

static void *send_request(void *request) {
  char problem[256];
  (void)PQcancel(request, problem, sizeof problem); /* after a failure the statement stays unanswered */
  PQfreeCancel(request);
  atomic_fetch_sub(&thread_count, 1);
  return NULL;
}

static bool start_thread(PGcancel *request) {
  sigset_t all, before;
  pthread_t thread;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before); /* signals belong to the loop's thread */
  bool is_started = pthread_create(&thread, NULL, send_request, request) == 0;
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  if (is_started) pthread_detach(thread);
  return is_started;
}

bool holt__postgres_cancel(PGconn *conn) {
  PGcancel *request = PQgetCancel(conn);
  if (request == NULL) return false;
  if (atomic_fetch_add(&thread_count, 1) < THREAD_COUNT_MAX && start_thread(request)) return true;
  atomic_fetch_sub(&thread_count, 1);
  PQfreeCancel(request);
  return false;
}
