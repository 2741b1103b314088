/* uv_stream.c - byte streams on libuv.
 *
 * - write: uv_try_write; what the system does not take is copied and handed to uv_write; the owner waits for
 *   on_writable then. A second write before that is refused by an assertion: it is our own mistake.
 * - read: from the hand-over on, into the env's one buffer, borrowed to on_data.
 * - end of stream or error: on_end once; the owner closes. A write that fails after the other side's end is
 * told by the next write.
 * - close: abort closes at once (TCP resets); otherwise what is pending is sent, then a shutdown, bounded by
 *   five seconds (see holt_stream_close). Memory is freed when libuv has let go of every handle.
 * - close of a tuned stream: it goes on reading until the other side has acknowledged all. The system answers
 *   data for a closed socket with a reset, and forgets what it has not sent. If the system has all
 *   bytes and the peer is silent, that close keeps the loop alive for five seconds only. */
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "env/uv_impl.h"

#define LINGER_MS 5000
#define CLOSE_MS  60000 /* A reader that trickles keeps a closed socket no longer. */
#define LOOK_MS   20
#define CHECK_MS  100 /* between two checks of a close that has bytes pending */
#define PROBES    4   /* of keep-alive, without an answer */

static void release(uv_handle_t *handle) {
  struct holt_uv_stream *s = handle->data;
  if (--s->handles_open > 0) return;
  if (s->child_input != NULL) *s->child_input = NULL;
  holt_list_remove(&s->node);
  s->uv->open.streams--;
  free(s->pending);
  free(s->dialled);
  free(s);
}

static void close_handles(struct holt_uv_stream *s) {
  if (s->is_handle_closing) return;
  s->is_handle_closing = true;
  uv_close(&s->h.handle, release);
  uv_close((uv_handle_t *)&s->linger, release);
}

static void reset_handles(struct holt_uv_stream *s) {
  if (s->is_handle_closing) return;
  if (s->h.handle.type != UV_TCP || uv_tcp_close_reset(&s->h.tcp, release) != 0) {
    close_handles(s);
    return;
  }
  s->is_handle_closing = true;
  uv_close((uv_handle_t *)&s->linger, release);
}

static bool takes_data(const struct holt_uv_stream *s) {
  return s->stream.on_data != NULL && (s->is_reading || s->is_tuned);
}

/* A write has failed: what the system has received until then is still the owner's. It may be a goodbye. */
static void deliver_rest(struct holt_uv_stream *s) {
  uv_os_fd_t fd;
  while (takes_data(s) && uv_fileno(&s->h.handle, &fd) == 0) {
    ssize_t count = recv(fd, s->uv->read_buffer, sizeof s->uv->read_buffer, MSG_DONTWAIT);
    if (count <= 0) return;
    s->stream.on_data(s->stream.arg, (const uint8_t *)s->uv->read_buffer, (size_t)count);
  }
}

static void on_write(uv_write_t *request, int status) {
  struct holt_uv_stream *s = HOLT_CONTAINER(request, struct holt_uv_stream, write);
  holt__uv_refresh_now(s->uv);
  holt__uv_end_turn(s->uv);
  free(s->pending);
  s->pending = NULL;
  if (status != 0) deliver_rest(s);
  if (s->is_closing) return; /* the shutdown behind us closes */
  if (status != 0 && s->stream.on_end != NULL)
    holt__stream_end(&s->stream, holt__uv_code(status));
  else if (s->stream.on_writable != NULL)
    s->stream.on_writable(s->stream.arg);
}

static int stream_write(struct holt_stream *stream, const void *data, size_t len) {
  struct holt_uv_stream *s = (struct holt_uv_stream *)stream;
  HOLT_ASSERT(!s->is_closing);
  HOLT_ASSERT(s->pending == NULL);
  uv_buf_t buf = uv_buf_init((char *)(uintptr_t)data, (unsigned)len);
  int sent = uv_try_write(&s->h.stream, &buf, 1);
  if (sent == (int)len) return 0;
  if (sent < 0 && sent != UV_EAGAIN && stream->on_end == NULL) return holt__uv_code(sent);
  if (sent < 0 && sent != UV_EAGAIN) sent = 0; /* the error comes again through uv_write, on a later turn */
  if (sent < 0) sent = 0;
  size_t left = len - (size_t)sent;
  s->pending = malloc(left);
  if (s->pending == NULL) return HOLT_ENOMEM;
  memcpy(s->pending, (const uint8_t *)data + sent, left);
  buf = uv_buf_init((char *)s->pending, (unsigned)left);
  int rc = uv_write(&s->write, &s->h.stream, &buf, 1, on_write);
  if (rc == 0) return 1;
  free(s->pending);
  s->pending = NULL;
  return holt__uv_code(rc);
}

/* What the system has taken, it delivers by itself. Only the rest needs this process. */
static bool owes_bytes(const struct holt_uv_stream *s) {
  return s->stream.is_patient && s->pending != NULL;
}

/* A connection that was reset has no peer. */
static bool has_tcp_peer(const struct holt_uv_stream *s) {
  union holt_uv_address peer;
  int len = sizeof peer;
  return s->h.handle.type == UV_TCP && uv_tcp_getpeername(&s->h.tcp, &peer.any, &len) == 0;
}

/* The bytes in the system's queue: SIOCOUTQ asks for the unacknowledged ones, SIOCOUTQNSD for the unsent. */
static size_t count_queued(const struct holt_uv_stream *s, unsigned request) {
  uv_os_fd_t fd;
  int bytes = 0;
  if (uv_fileno(&s->h.handle, &fd) != 0 || ioctl(fd, request, &bytes) != 0) return 0;
  return (size_t)bytes;
}

static bool is_of_script(const struct holt_uv_stream *s) {
  return s->stream.is_patient || s->is_tuned;
}

size_t holt__uv_stream_unsent_in_system(const struct holt_uv_stream *s) {
  if (!is_of_script(s) || s->is_handle_closing) return 0;
  size_t bytes = count_queued(s, SIOCOUTQNSD);
  if (bytes == 0 || !has_tcp_peer(s)) return 0;
  return s->is_shut ? bytes - 1 : bytes; /* The system counts the FIN as a byte. */
}

size_t holt__uv_unsent_bytes(struct holt_env *env, uint64_t *reply_count) {
  size_t bytes = 0;
  HOLT_LIST_EACH(&((struct holt_uv *)env)->streams, node, next) {
    const struct holt_uv_stream *s = HOLT_CONTAINER(node, struct holt_uv_stream, node);
    if (!is_of_script(s) || s->child_input != NULL) continue;
    /* A write counts until its callback has run, because the stream's owner may then have more. */
    if (s->pending != NULL) bytes += 1 + uv_stream_get_write_queue_size(&s->h.stream);
    bytes += holt__uv_stream_unsent_in_system(s);
    *reply_count += s->reply_count;
  }
  return bytes;
}

/* Whether a close has had its time. Progress on a patient stream starts that time again. */
static bool is_overdue(struct holt_uv_stream *s) {
  if (uv_now(&s->uv->loop) - s->closed_ms >= CLOSE_MS) return true;
  if (s->stream.is_patient) {
    size_t unsent = count_queued(s, SIOCOUTQ) + uv_stream_get_write_queue_size(&s->h.stream);
    if (unsent != s->unsent) s->progress_ms = uv_now(&s->uv->loop);
    s->unsent = unsent;
  }
  return uv_now(&s->uv->loop) - s->progress_ms >= LINGER_MS;
}

void holt__uv_warn_of_unreported(struct holt_uv *uv) {
  if (uv->unreported_bytes == 0) return;
  holt_log(HOLT_LOG_WARN,
           "further sockets or pipes were closed with %zu unsent bytes since the last such warning",
           uv->unreported_bytes);
  uv->unreported_bytes = 0;
}

static void warn_of_loss(struct holt_uv_stream *s) {
  size_t bytes = uv_stream_get_write_queue_size(&s->h.stream) + holt__uv_stream_unsent_in_system(s);
  if (!holt_log_limit_admits(&s->uv->loss_warning, uv_now(&s->uv->loop))) {
    s->uv->unreported_bytes += bytes;
    return;
  }
  holt__uv_warn_of_unreported(s->uv);
  if (owes_bytes(s))
    holt_log(HOLT_LOG_WARN, "a closed socket or pipe drops %zu unsent bytes, which its reader has not taken",
             bytes);
  else
    holt_log(
        HOLT_LOG_WARN,
        "a closed socket leaves %zu unsent bytes to the system; they are lost if its slow reader sends more",
        bytes);
}

/* The reader must not take a loss for the end. uv_tcp_close_reset refuses a stream that is shutting down. */
static void give_up(struct holt_uv_stream *s) {
  const struct linger reset = {.l_onoff = 1};
  uv_os_fd_t fd;
  if (owes_bytes(s) && uv_fileno(&s->h.handle, &fd) == 0) {
    if (is_overdue(s)) warn_of_loss(s); /* Otherwise the reader has left. */
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  } else if (holt__uv_stream_unsent_in_system(s) > 0) {
    warn_of_loss(s);
  }
  close_handles(s);
}

static void on_linger(uv_timer_t *timer) {
  struct holt_uv_stream *s = timer->data;
  if (s->child_input == NULL && is_overdue(s)) give_up(s);
}

static void on_shutdown(uv_shutdown_t *request, int status) {
  struct holt_uv_stream *s = HOLT_CONTAINER(request, struct holt_uv_stream, shutdown);
  s->is_shutting = false;
  if (status == 0) s->is_shut = true;
  if (s->is_closing && !s->is_looking) close_handles(s);
}

static int stream_shutdown(struct holt_stream *stream) {
  struct holt_uv_stream *s = (struct holt_uv_stream *)stream;
  if (s->is_shutting) return 0;
  int rc = uv_shutdown(&s->shutdown, &s->h.stream, on_shutdown);
  s->is_shutting = rc == 0;
  return rc == 0 ? 0 : holt__uv_code(rc);
}

static bool is_delivering(const struct holt_stream *stream) {
  const struct holt_uv_stream *s = (const struct holt_uv_stream *)stream;
  return (s->pending != NULL || count_queued(s, SIOCOUTQ) > 0) && has_tcp_peer(s);
}

/* The close keeps the loop alive for another five seconds. */
static void keep_loop_alive(struct holt_uv_stream *s) {
  s->needed_until_ms = uv_now(&s->uv->loop) + LINGER_MS;
  uv_ref((uv_handle_t *)&s->linger);
}

/* Data from the peer counts as progress. TCP reopens a full receive window only in large steps, so a slow
 * reader may acknowledge nothing for seconds. */
static void note_reply(struct holt_uv_stream *s) {
  s->reply_count++;
  s->progress_ms = uv_now(&s->uv->loop);
  keep_loop_alive(s);
}

static void on_look(uv_timer_t *timer) {
  struct holt_uv_stream *s = timer->data;
  if (is_overdue(s) || !is_delivering(&s->stream))
    give_up(s);
  else if (owes_bytes(s))
    keep_loop_alive(s);
  else if (uv_now(&s->uv->loop) >= s->needed_until_ms)
    uv_unref((uv_handle_t *)timer);
}

static void stream_hold(struct holt_stream *stream, bool is_held);

static void stream_close(struct holt_stream *stream, bool abort) {
  struct holt_uv_stream *s = (struct holt_uv_stream *)stream;
  if (s->is_closing) return;
  s->is_closing = true;
  s->closed_ms = s->progress_ms = uv_now(&s->uv->loop);
  if (s->is_tuned && !abort && !s->uv->is_closing && is_delivering(stream)) {
    s->is_looking = true;
    uv_unref(&s->h.handle);
    keep_loop_alive(s);
    stream_hold(stream, false);
    (void)stream_shutdown(stream); /* fails if that half is closed already */
    uv_timer_start(&s->linger, on_look, 1, LOOK_MS);
    return;
  }
  if (s->is_reading) uv_read_stop(&s->h.stream);
  s->is_reading = false;
  if (abort || s->is_file)
    reset_handles(s);
  else if (s->uv->is_closing || stream_shutdown(stream) != 0)
    close_handles(s);
  else
    uv_timer_start(&s->linger, on_linger, stream->is_patient ? CHECK_MS : LINGER_MS, CHECK_MS);
}

void holt__uv_stream_cut(struct holt_uv_stream *s) {
  s->is_closing = true;
  close_handles(s);
}

/* A stream gives one buffer a turn: libuv would fill up to 32 of them before anything else has its turn. No
 * room is how it is told to come back (UV_ENOBUFS, see uv_alloc_cb in its guide). */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf) {
  (void)suggested;
  struct holt_uv_stream *s = handle->data;
  bool had_its_turn = s->full_turn == s->uv->turns;
  *buf = uv_buf_init((char *)s->uv->read_buffer, had_its_turn ? 0 : sizeof s->uv->read_buffer);
}

/* libuv takes a hang-up behind a short read for the end, also when it is a reset. */
static bool was_reset(const struct holt_uv_stream *s) {
  uv_os_fd_t fd;
  int error = 0;
  socklen_t len = sizeof error;
  return s->h.handle.type == UV_TCP && uv_fileno(&s->h.handle, &fd) == 0 &&
         getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 && error == ECONNRESET;
}

static void on_read(uv_stream_t *handle, ssize_t count, const uv_buf_t *buf) {
  struct holt_uv_stream *s = handle->data;
  if (count == UV_ENOBUFS) return;
  holt__uv_refresh_now(s->uv);
  if (count == sizeof s->uv->read_buffer) s->full_turn = s->uv->turns;
  if (count >= HOLT_UV_READ_BYTES / 8) s->uv->loaded_ms = s->uv->env.now_ms;
  if (count > 0) {
    if (s->is_closing) note_reply(s);
    if (s->stream.on_data != NULL)
      s->stream.on_data(s->stream.arg, (const uint8_t *)buf->base, (size_t)count);
  } else if (count < 0) {
    uv_read_stop(handle);
    s->is_reading = false;
    holt__stream_end(&s->stream, count == UV_EOF && was_reset(s) ? HOLT_ERESET : holt__uv_code((int)count));
  }
}

static void stream_near_host(const struct holt_stream *stream, char host[64]) {
  const struct holt_uv_stream *s = (const struct holt_uv_stream *)stream;
  struct sockaddr_storage near;
  int len = sizeof near;
  host[0] = '\0';
  if (s->h.handle.type != UV_TCP || uv_tcp_getsockname(&s->h.tcp, (struct sockaddr *)&near, &len) != 0)
    return;
  if (uv_ip_name((struct sockaddr *)&near, host, 64) != 0) host[0] = '\0';
  static const char mapped[] = "::ffff:"; /* IPv4 on a dual-stack socket */
  if (strncmp(host, mapped, sizeof mapped - 1) == 0 && strchr(host, '.') != NULL)
    memmove(host, host + sizeof mapped - 1, strlen(host) - (sizeof mapped - 1) + 1);
}

static uint16_t stream_near_port(const struct holt_stream *stream) {
  const struct holt_uv_stream *s = (const struct holt_uv_stream *)stream;
  union holt_uv_address near = {.v6 = {0}};
  int len = sizeof near;
  if (s->h.handle.type != UV_TCP || uv_tcp_getsockname(&s->h.tcp, &near.any, &len) != 0) return 0;
  return ntohs(near.any.sa_family == AF_INET6 ? near.v6.sin6_port : near.v4.sin_port);
}

static struct holt_peer_process stream_peer_process(const struct holt_stream *stream) {
  const struct holt_peer_process unknown = {.pid = -1, .uid = -1};
  const struct holt_uv_stream *s = (const struct holt_uv_stream *)stream;
  uv_os_fd_t fd;
  struct ucred peer;
  socklen_t len = sizeof peer;
  if (s->h.handle.type != UV_NAMED_PIPE || uv_fileno(&s->h.handle, &fd) != 0) return unknown;
  if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0) return unknown;
  return (struct holt_peer_process){.pid = peer.pid, .uid = peer.uid};
}

static void stream_ref(struct holt_stream *stream, bool is_referenced) {
  struct holt_uv_stream *s = (struct holt_uv_stream *)stream;
  if (is_referenced)
    uv_ref(&s->h.handle);
  else
    uv_unref(&s->h.handle);
}

static void stream_hold(struct holt_stream *stream, bool is_held) {
  struct holt_uv_stream *s = (struct holt_uv_stream *)stream;
  if (is_held && s->is_reading) {
    uv_read_stop(&s->h.stream);
    s->is_reading = false;
    s->is_held = true;
  } else if (!is_held && s->is_held) {
    s->is_held = false;
    s->is_reading = uv_read_start(&s->h.stream, on_alloc, on_read) == 0;
  }
}

/* Not uv_tcp_keepalive: the time between its probes depends on the version of libuv. */
static void stream_tune(struct holt_stream *stream, int keepalive_s) {
  struct holt_uv_stream *s = (struct holt_uv_stream *)stream;
  uv_os_fd_t fd;
  s->is_tuned = true;
  if (s->h.handle.type != UV_TCP || keepalive_s == 0 || uv_fileno(&s->h.handle, &fd) != 0) return;
  int is_on = 1, probes = PROBES, interval_s = (keepalive_s + PROBES - 1) / PROBES;
  (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive_s, sizeof keepalive_s);
  (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
  (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
  (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &is_on, sizeof is_on);
}

static const struct holt_stream_ops stream_ops = {.write = stream_write,
                                                  .close = stream_close,
                                                  .shun = holt__uv_shun,
                                                  .hold = stream_hold,
                                                  .near_host = stream_near_host,
                                                  .near_port = stream_near_port,
                                                  .is_delivering = is_delivering,
                                                  .shutdown = stream_shutdown,
                                                  .ref = stream_ref,
                                                  .tune = stream_tune,
                                                  .peer_process = stream_peer_process};

struct holt_uv_stream *holt__uv_stream_new(struct holt_uv *uv) {
  struct holt_uv_stream *s = holt_alloc(sizeof *s);
  s->stream.ops = &stream_ops;
  s->uv = uv;
  holt_list_init(&s->node);
  return s;
}

static void adopt(struct holt_uv_stream *s) {
  s->h.handle.data = s;
  uv_timer_init(&s->uv->loop, &s->linger);
  s->linger.data = s;
  s->handles_open = 2;
  holt_list_push(&s->uv->streams, &s->node);
  s->uv->open.streams++;
}

void holt__uv_stream_open(struct holt_uv_stream *s) {
  adopt(s);
  bool is_readable = !s->is_file && uv_is_readable(&s->h.stream);
  s->is_reading = is_readable && uv_read_start(&s->h.stream, on_alloc, on_read) == 0;
}

void holt__uv_stream_discard(struct holt_uv_stream *s) {
  adopt(s);
  holt__uv_stream_cut(s);
}
