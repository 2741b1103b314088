/* child.c - fork and exec.
 *
 * - The parent forks with all signals blocked, so that none of its handlers runs in the child.
 * - A child that must not outlive its parent asks the kernel for SIGKILL at the parent's death.
 * - The child keeps only the three standard streams, and gets the original limit of open files.
 * - The exec closes a pipe, which tells the parent that the program runs.
 *
 * If a step fails, the child writes its errno to that pipe and exits. Other threads may hold locks at the
 * fork, so the child only makes system calls. */
#include "env/child.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "env/limits.h"

enum {
  STREAMS = 3,
  STANDARD_SIGNALS = 32,
  EXIT_NOT_STARTED = 127,
  ONLY_AT_EXEC = 1 << 2, /* CLOSE_RANGE_CLOEXEC, which older headers lack. */
};

/* --- In the child. A function that returns false has set errno. ------------------------------------------
 */

static bool die_with(pid_t parent) {
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) return true; /* A sandbox may forbid the call. */
  errno = ESRCH;
  return getppid() == parent; /* It may have died before the request. */
}

static bool take_streams(const int streams[STREAMS]) {
  int from[STREAMS];
  for (int i = 0; i < STREAMS; i++) {
    /* A lower descriptor would be replaced before its turn. */
    from[i] = streams[i] < i ? fcntl(streams[i], F_DUPFD_CLOEXEC, STREAMS) : streams[i];
    if (from[i] < 0) return false;
  }
  for (int i = 0; i < STREAMS; i++) {
    if (dup2(from[i], i) < 0 || fcntl(i, F_SETFD, 0) != 0) return false;
    int flags = fcntl(i, F_GETFL);
    if (flags >= 0) (void)fcntl(i, F_SETFL, flags & ~O_NONBLOCK); /* Programs expect streams that block. */
  }
  /* Libraries open descriptors without O_CLOEXEC. A kernel before 5.11 refuses this call. */
  (void)syscall(SYS_close_range, (unsigned)STREAMS, ~0U, ONLY_AT_EXEC);
  return true;
}

/* An exec keeps the signal mask and the ignored signals. */
static void reset_signals(void) {
  for (int number = 1; number < STANDARD_SIGNALS; number++) signal(number, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
}

/* Returns only after a failure. */
static void become(const struct holt_process_options *options, const int streams[STREAMS], pid_t parent) {
  if (options->die_with_parent && !die_with(parent)) return;
  if (!take_streams(streams)) return;
  if (options->directory != NULL && chdir(options->directory) != 0) return;
  if (options->env != NULL) environ = (char **)(uintptr_t)options->env; /* execvp searches its PATH. */
  holt_limits_restore();
  reset_signals();
  execvp(options->file, (char *const *)(uintptr_t)options->args);
}

static _Noreturn void report_failure(int report) {
  int error = errno;
  while (write(report, &error, sizeof error) < 0 && errno == EINTR) {
  }
  _exit(EXIT_NOT_STARTED);
}

/* --- In the parent ------------------------------------------------------------------------------------- */

static int await_exec(pid_t pid, int report) {
  int error = 0;
  while (read(report, &error, sizeof error) < 0 && errno == EINTR) {
  }
  while (error != 0 && waitpid(pid, NULL, 0) < 0 && errno == EINTR) {
  }
  return error;
}

int holt__child_start(const struct holt_process_options *options, const int streams[3], pid_t *pid) {
  int report[2];
  if (pipe2(report, O_CLOEXEC) != 0) return errno;
  pid_t parent = getpid();
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  *pid = fork();
  if (*pid == 0) {
    become(options, streams, parent);
    report_failure(report[1]);
  }
  int error = *pid < 0 ? errno : 0;
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  close(report[1]);
  if (error == 0) error = await_exec(*pid, report[0]);
  close(report[0]);
  return error;
}
