/* uv_process.c - child processes on libuv's loop. child.c starts them, because uv_spawn runs no code of ours
 * between fork and exec.
 *
 * One watcher of SIGCHLD serves all children, and keeps the loop alive while one runs. It reaps each by its
 * pid, so the children of os.execute and of libraries stay with their owners. */
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "env/child.h"
#include "env/family.h"
#include "env/uv_impl.h"

enum { INPUT_BYTES = 256 << 10 }; /* that a child can be sent before it reads */

struct holt_process {
  struct holt_uv *uv;
  struct holt_list node; /* In uv->children until it is reaped. */
  pid_t pid;
  int status; /* As waitpid gives it. */
  holt_exit_cb exit_cb;
  void *arg;
  struct holt_uv_stream *input; /* NULL once it is freed. */
  uint64_t outputs[2];          /* as in struct holt_family */
};

static void update_keep_alive(struct holt_uv *uv) {
  if (holt_list_is_empty(&uv->children))
    uv_unref((uv_handle_t *)&uv->child_signal);
  else
    uv_ref((uv_handle_t *)&uv->child_signal);
}

static void child_signal_cb(uv_signal_t *handle, int signal_number) {
  (void)signal_number;
  struct holt_uv *uv = HOLT_CONTAINER(handle, struct holt_uv, child_signal);
  struct holt_list ended; /* A callback may close any process, so they run after the walk. */
  holt_list_init(&ended);
  HOLT_LIST_EACH(&uv->children, node, next) {
    struct holt_process *p = HOLT_CONTAINER(node, struct holt_process, node);
    if (waitpid(p->pid, &p->status, WNOHANG) != p->pid) continue;
    holt_list_remove(node);
    holt_list_push(&ended, node);
  }
  update_keep_alive(uv);
  holt__uv_refresh_now(uv);
  for (struct holt_list *node; (node = holt_list_shift(&ended)) != NULL;) {
    struct holt_process *p = HOLT_CONTAINER(node, struct holt_process, node);
    int exit_code = WIFEXITED(p->status) ? WEXITSTATUS(p->status) : 0;
    int killed_by = WIFSIGNALED(p->status) ? WTERMSIG(p->status) : 0;
    if (p->exit_cb != NULL) p->exit_cb(p->arg, exit_code, killed_by);
  }
}

static int watch_children(struct holt_uv *uv) {
  if (uv->children.next == NULL) {
    int rc = uv_signal_init(&uv->loop, &uv->child_signal);
    if (rc != 0) return rc;
    holt_list_init(&uv->children);
    update_keep_alive(uv);
  }
  return uv_signal_start(&uv->child_signal, child_signal_cb, SIGCHLD);
}

/* Pipes, not libuv's sockets: the child can open a pipe again as /dev/stdin or /dev/stdout. `lent` gets the
 * child's ends, to be closed once it has them. */
static int open_pipes(struct holt_uv *uv, const struct holt_process_options *options, int streams[3],
                      struct holt_uv_stream *ends[3], uv_file lent[3]) {
  const bool wanted[3] = {options->pipe_stdin, options->pipe_stdout, options->pipe_stderr};
  for (int i = 0; i < 3; i++) {
    if (!wanted[i]) continue;
    ends[i] = holt__uv_stream_new(uv);
    int rc = uv_pipe_init(&uv->loop, &ends[i]->h.pipe, 0);
    if (rc != 0) return rc;
    bool is_input = i == STDIN_FILENO;
    uv_file pair[2];
    rc = uv_pipe(pair, is_input ? 0 : UV_NONBLOCK_PIPE, is_input ? UV_NONBLOCK_PIPE : 0);
    if (rc != 0) return rc;
    uv_file ours = pair[is_input ? 1 : 0];
    streams[i] = lent[i] = pair[is_input ? 0 : 1];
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

int holt__uv_spawn(struct holt_env *env, const struct holt_process_options *options,
                   struct holt_process **out, struct holt_stream *pipes[3], struct holt_err *err) {
  struct holt_uv *uv = (struct holt_uv *)env;
  struct holt_process *p = holt_alloc(sizeof *p);
  struct holt_uv_stream *ends[3] = {NULL, NULL, NULL};
  int streams[3] = {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO};
  uv_file lent[3] = {-1, -1, -1};
  *p = (struct holt_process){.uv = uv, .exit_cb = options->exit_cb, .arg = options->arg};
  int rc = watch_children(uv);
  if (rc == 0) rc = open_pipes(uv, options, streams, ends, lent);
  p->outputs[0] = inode_of(lent[STDOUT_FILENO]);
  p->outputs[1] = inode_of(lent[STDERR_FILENO]);
  if (rc == 0) rc = uv_translate_sys_error(holt__child_start(options, streams, &p->pid));
  for (int i = 0; i < 3; i++)
    if (lent[i] >= 0) close(lent[i]);
  if (rc == 0) {
    uv->open.processes++;
    holt_list_push(&uv->children, &p->node);
    update_keep_alive(uv);
    for (int i = 0; i < 3; i++) {
      pipes[i] = ends[i] == NULL ? NULL : &ends[i]->stream;
      if (ends[i] != NULL) holt__uv_stream_open(ends[i]);
    }
    p->input = ends[STDIN_FILENO];
    if (p->input != NULL) p->input->child_input = &p->input;
    *out = p;
    return 0;
  }
  for (int i = 0; i < 3; i++)
    if (ends[i] != NULL) holt__uv_stream_discard(ends[i]);
  free(p);
  return holt_err_set(err, holt__uv_code(rc), "cannot start '%s': %s", options->file, uv_strerror(rc));
}

int holt_process_pid(const struct holt_process *process) {
  return process->pid;
}

void holt_family_init(struct holt_family *family, const struct holt_process *process) {
  *family = (struct holt_family){.outputs = {process->outputs[0], process->outputs[1]}};
}

int holt_process_kill(struct holt_process *process, int signal_number) {
  return holt__uv_code(uv_kill(process->pid, signal_number));
}

void holt_process_close(struct holt_process *process) {
  if (process->input != NULL) process->input->child_input = NULL;
  process->uv->open.processes--;
  holt_list_remove(&process->node);
  update_keep_alive(process->uv);
  free(process);
}
