/* uv_stdio.c - standard input, output and error as streams.
 *
 * - A terminal, a pipe, a socket: libuv polls them.
 * - A file or a device cannot be polled. Output is written synchronously, which never blocks for long.
 * - Input from one is copied into a pipe by a separate thread, as `cat FILE |` would: a full pipe makes it
 *   wait. The thread owns its descriptors and nothing else; it ends with the file, or with the pipe's reader.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "env/uv_impl.h"

struct copy {
  int from, to;
};

static bool write_all(int to, const char *data, size_t len) {
  while (len > 0) {
    ssize_t count = write(to, data, len);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return false;
    data += count;
    len -= (size_t)count;
  }
  return true;
}

static void *copy_file(void *arg) {
  struct copy copy = *(struct copy *)arg;
  free(arg);
  char buffer[16384];
  ssize_t count;
  do count = read(copy.from, buffer, sizeof buffer);
  while ((count < 0 && errno == EINTR) || (count > 0 && write_all(copy.to, buffer, (size_t)count)));
  close(copy.from);
  close(copy.to);
  return NULL;
}

/* Start to copy descriptor `number` into a pipe; *out gets the read end. Returns 0 or a code of libuv. */
static int feed(int number, int *out) {
  uv_file ends[2];
  int rc = uv_pipe(ends, UV_NONBLOCK_PIPE, 0);
  if (rc != 0) return rc;
  struct copy *copy = holt_alloc(sizeof *copy);
  *copy = (struct copy){.from = fcntl(number, F_DUPFD_CLOEXEC, 3), .to = ends[1]};
  rc = copy->from < 0 ? uv_translate_sys_error(errno) : holt__uv_start_thread(copy_file, copy);
  if (rc == 0) {
    *out = ends[0];
    return 0;
  }
  if (copy->from >= 0) close(copy->from);
  free(copy);
  close(ends[0]);
  close(ends[1]);
  return rc;
}

static int open_pipe(struct holt_uv_stream *s, int number) {
  int rc = uv_pipe_init(&s->uv->loop, &s->h.pipe, 0);
  return rc == 0 ? uv_pipe_open(&s->h.pipe, number) : rc;
}

static int open_stream(struct holt_uv_stream *s, int number) {
  int fed = -1, rc;
  switch (uv_guess_handle(number)) {
  case UV_TTY:
    return uv_tty_init(&s->uv->loop, &s->h.tty, number, 0);
  case UV_NAMED_PIPE:
  case UV_TCP:
    return open_pipe(s, number);
  case UV_FILE:
    if (number != STDIN_FILENO) {
      s->is_file = true;
      return open_pipe(s, number);
    }
    rc = feed(number, &fed);
    if (rc != 0) return rc;
    rc = open_pipe(s, fed);
    if (rc != 0) close(fed);
    return rc;
  default:
    return UV_EBADF;
  }
}

int holt__uv_stdio(struct holt_env *env, int number, struct holt_stream **out, struct holt_err *err) {
  struct holt_uv_stream *s = holt__uv_stream_new((struct holt_uv *)env);
  int rc = open_stream(s, number);
  if (rc != 0) {
    free(s);
    return holt_err_set(err, HOLT_EUNSUPPORTED, "standard stream %d cannot be used: %s", number,
                        uv_strerror(rc));
  }
  holt__uv_stream_open(s);
  *out = &s->stream;
  return 0;
}
