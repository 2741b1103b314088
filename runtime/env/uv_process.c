/* uv_process.c - child processes on libuv.
 *
 * A child that must not outlive us asks the kernel to kill it when we die. Children inherit only the three
 * standard streams, and the limit of open files that this process had at its start. */
#include <fcntl.h>
#include <linux/close_range.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "env/family.h"
#include "env/limits.h"
#include "env/uv_impl.h"

enum { INPUT_BYTES = 256 << 10 }; /* that a child can be sent before it reads */

struct holt_process {
  uv_process_t handle;
  struct holt_uv *uv;
  holt_exit_cb exit_cb;
  void *arg;
  uint64_t outputs[2]; /* as in struct holt_family */
};

static void free_process(uv_handle_t *handle) {
  free(handle->data);
}

static void on_exit_cb(uv_process_t *handle, int64_t exit_code, int signal_number) {
  struct holt_process *p = handle->data;
  holt_exit_cb cb = p->exit_cb;
  p->exit_cb = NULL;
  holt__uv_refresh_now(HOLT_CONTAINER(handle->loop, struct holt_uv, loop));
  if (cb != NULL) cb(p->arg, (int)exit_code, signal_number);
}

/* libuv runs no code of ours between fork and exec, so a handler of fork does the asking. */
static _Thread_local pid_t mortal_parent; /* this process, while it starts a child that dies with it */
static _Thread_local bool is_spawning;

static void on_fork_in_child(void) {
  /* Libraries open descriptors without O_CLOEXEC. A kernel before 5.11 refuses this call. */
  if (is_spawning) (void)syscall(SYS_close_range, 3U, ~0U, CLOSE_RANGE_CLOEXEC);
  if (mortal_parent == 0) return;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != mortal_parent) _exit(127); /* it died before we asked */
}

static void watch_forks(void) {
  int rc = pthread_atfork(NULL, NULL, on_fork_in_child);
  HOLT_ASSERT(rc == 0);
}

/* Pipes, not libuv's sockets: the child can open a pipe again as /dev/stdin or /dev/stdout. `lent` gets the
 * child's ends, to be closed once it has them. */
static int open_pipes(struct holt_uv *uv, const struct holt_process_options *options,
                      uv_stdio_container_t stdio[3], struct holt_uv_stream *ends[3], uv_file lent[3]) {
  const bool wanted[3] = {options->pipe_stdin, options->pipe_stdout, options->pipe_stderr};
  for (int i = 0; i < 3; i++) {
    stdio[i].flags = UV_INHERIT_FD;
    stdio[i].data.fd = i;
    if (!wanted[i]) continue;
    ends[i] = holt__uv_stream_new(uv);
    int rc = uv_pipe_init(&uv->loop, &ends[i]->h.pipe, 0);
    if (rc != 0) return rc;
    bool is_input = i == STDIN_FILENO;
    uv_file pair[2];
    rc = uv_pipe(pair, is_input ? 0 : UV_NONBLOCK_PIPE, is_input ? UV_NONBLOCK_PIPE : 0);
    if (rc != 0) return rc;
    uv_file ours = pair[is_input ? 1 : 0];
    stdio[i].data.fd = lent[i] = pair[is_input ? 0 : 1];
    if (is_input) fcntl(ours, F_SETPIPE_SZ, INPUT_BYTES); /* if that is refused, a writer waits sooner */
    rc = uv_pipe_open(&ends[i]->h.pipe, ours);
    if (rc != 0) {
      close(ours);
      return rc;
    }
  }
  return 0;
}

static uint64_t inode_of(uv_file file) {
  struct stat status;
  return file >= 0 && fstat(file, &status) == 0 ? status.st_ino : 0;
}

static int spawn(struct holt_uv *uv, uv_process_t *handle, const uv_process_options_t *options,
                 bool dies_with_us) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, watch_forks);
  bool is_lent = holt_limits_lend();
  mortal_parent = dies_with_us ? getpid() : 0;
  is_spawning = true;
  int rc = uv_spawn(&uv->loop, handle, options);
  is_spawning = false;
  mortal_parent = 0;
  if (is_lent)
    holt_limits_return();
  else if (rc == 0)
    holt_limits_set_of(handle->pid);
  return rc;
}

int holt__uv_spawn(struct holt_env *env, const struct holt_process_options *options,
                   struct holt_process **out, struct holt_stream *pipes[3], struct holt_err *err) {
  struct holt_uv *uv = (struct holt_uv *)env;
  struct holt_process *p = holt_alloc(sizeof *p);
  struct holt_uv_stream *ends[3] = {NULL, NULL, NULL};
  uv_stdio_container_t stdio[3];
  uv_file lent[3] = {-1, -1, -1};
  *p = (struct holt_process){.uv = uv, .exit_cb = options->exit_cb, .arg = options->arg};
  uv_process_options_t uv_options = {
      .file = options->file,
      .args = (char **)(uintptr_t)options->args,
      .env = (char **)(uintptr_t)options->env,
      .cwd = options->directory,
      .exit_cb = on_exit_cb,
      .stdio = stdio,
      .stdio_count = 3,
  };
  int rc = open_pipes(uv, options, stdio, ends, lent);
  p->handle.data = p;
  p->outputs[0] = inode_of(lent[STDOUT_FILENO]);
  p->outputs[1] = inode_of(lent[STDERR_FILENO]);
  bool is_begun = rc == 0;
  if (rc == 0) rc = spawn(uv, &p->handle, &uv_options, options->die_with_parent);
  for (int i = 0; i < 3; i++)
    if (lent[i] >= 0) close(lent[i]);
  if (rc == 0) {
    uv->open.processes++;
    for (int i = 0; i < 3; i++) {
      pipes[i] = ends[i] == NULL ? NULL : &ends[i]->stream;
      if (ends[i] != NULL) holt__uv_stream_open(ends[i]);
    }
    *out = p;
    return 0;
  }
  for (int i = 0; i < 3; i++)
    if (ends[i] != NULL) holt__uv_stream_discard(ends[i]);
  if (is_begun)
    uv_close((uv_handle_t *)&p->handle, free_process);
  else
    free(p);
  return holt_err_set(err, holt__uv_code(rc), "cannot start '%s': %s", options->file, uv_strerror(rc));
}

int holt_process_pid(const struct holt_process *process) {
  return process->handle.pid;
}

void holt_family_init(struct holt_family *family, const struct holt_process *process) {
  *family = (struct holt_family){.outputs = {process->outputs[0], process->outputs[1]}};
}

int holt_process_kill(struct holt_process *process, int signal_number) {
  return holt__uv_code(uv_process_kill(&process->handle, signal_number));
}

void holt_process_close(struct holt_process *process) {
  process->exit_cb = NULL;
  process->uv->open.processes--;
  uv_close((uv_handle_t *)&process->handle, free_process);
}
