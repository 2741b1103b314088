/* uv_dial.c - dialling: TCP by number or host name, and Unix sockets.
 *
 * - a name: look up its addresses (uv_names.c). If that takes longer than NEXT_MS, the addresses of an
 *   earlier answer are used; new addresses in the late answer are tried too.
 * - connect: try the next address when the last one has failed, or has not answered within NEXT_MS; the
 *   first that answers is used, the others are given up (RFC 8305).
 * - no address found within HOLT_UV_LOOKUP_MS, or no answer within CONNECT_MS of the last one: the dial
 *   fails. Of several errors the last one is reported, except errors that only say that this machine has no
 *   such network.
 * - an address that failed, or that holt_stream_shun rejected, is tried last for a while (uv_route.c).
 * - the connection leads to itself: it is reset, which frees the port at once, and counts as refused.
 * - cancel: the callback does not run; memory is freed once libuv has closed the handles. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "env/uv_impl.h"

#define NEXT_MS    250
#define CONNECT_MS 5000

struct uv_dial {
  struct holt_dial dial;
  struct holt_uv *uv;
  struct holt_list node;
  char *address;
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  holt_dial_cb cb;
  void *arg;
  struct holt_post start;
  struct holt_timer timer;
  struct holt_err err; /* code 0: nothing has failed yet */
  struct holt_uv_lookup lookup;
  bool is_looking_up;
  uint64_t lookup_end_ms;
  struct holt_uv_addresses found;
  unsigned next; /* index of the next address to try */
  struct holt_list trials;
};

/* One connection attempt. Freed by on_connect, which always runs. */
struct trial {
  uv_connect_t request;
  struct holt_list node; /* in dial->trials */
  struct uv_dial *dial;  /* NULL: the attempt was given up, and the stream is closing */
  struct holt_uv_stream *stream;
  union holt_uv_address address;
};

/* --- The end of a dial ---------------------------------------------------------------------------- */

static void dial_free(struct uv_dial *d) {
  holt_post_cancel(&d->start);
  holt_timer_stop(&d->timer);
  if (d->is_looking_up) holt__uv_look_up_cancel(&d->lookup);
  for (struct holt_list *node; (node = holt_list_shift(&d->trials)) != NULL;) {
    struct trial *trial = HOLT_CONTAINER(node, struct trial, node);
    trial->dial = NULL;
    holt__uv_stream_discard(trial->stream);
  }
  holt_list_remove(&d->node);
  free(d->address);
  free(d);
}

static void finish(struct uv_dial *d, struct holt_uv_stream *stream) {
  holt_dial_cb cb = d->cb;
  void *arg = d->arg;
  struct holt_err err = d->err;
  dial_free(d);
  if (stream == NULL) {
    HOLT_ASSERT(err.code != 0);
    cb(arg, NULL, &err);
    return;
  }
  holt__uv_stream_open(stream);
  cb(arg, &stream->stream, NULL);
}

static void note_failure(struct uv_dial *d, int status) {
  bool has_no_network = status == UV_EADDRNOTAVAIL || status == UV_ENETUNREACH || status == UV_EAFNOSUPPORT;
  if (has_no_network && d->err.code != 0) return;
  holt_err_set(&d->err, holt__uv_code(status), "cannot connect to %s: %s", d->address,
               holt__uv_words(status));
}

/* --- Connecting ----------------------------------------------------------------------------------- */

static void go_on(struct uv_dial *d);

/* If nothing listens at a local port, the system may choose it as the source port. TCP then connects the
 * socket to itself (simultaneous open), and no server can take the port. */
static bool is_self_connected(const struct holt_uv_stream *s) {
  if (s->h.handle.type != UV_TCP) return false;
  union holt_uv_address local = {.v6 = {0}};
  union holt_uv_address remote = {.v6 = {0}};
  int len = sizeof local;
  if (uv_tcp_getsockname(&s->h.tcp, &local.any, &len) != 0) return false;
  if (uv_tcp_getpeername(&s->h.tcp, &remote.any, &len) != 0) return false;
  if (!holt__uv_address_is_same(&local, &remote)) return false;
  if (local.any.sa_family == AF_INET) return local.v4.sin_port == remote.v4.sin_port;
  return local.v6.sin6_port == remote.v6.sin6_port;
}

static void reset_on_close(const struct holt_uv_stream *s) {
  const struct linger reset = {.l_onoff = 1};
  uv_os_fd_t fd;
  if (uv_fileno(&s->h.handle, &fd) == 0) (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

static void on_connect(uv_connect_t *request, int status) {
  struct trial *trial = HOLT_CONTAINER(request, struct trial, request);
  struct uv_dial *d = trial->dial;
  struct holt_uv_stream *s = trial->stream;
  union holt_uv_address address = trial->address;
  if (d != NULL) holt_list_remove(&trial->node);
  free(trial);
  if (d == NULL) return;
  holt__uv_refresh_now(d->uv);
  holt__uv_end_turn(d->uv);
  if (status == 0 && is_self_connected(s)) {
    reset_on_close(s);
    status = UV_ECONNREFUSED;
  }
  if (status != 0) {
    note_failure(d, status);
    if (d->found.count > 1) holt__uv_route_failed(d->uv, d->address, &address);
    holt__uv_stream_discard(s);
    go_on(d);
    return;
  }
  if (s->h.handle.type == UV_TCP) holt__uv_tcp_ready(s);
  if (s->h.handle.type == UV_TCP && d->found.count > 1) s->dialled = holt_strdup(d->address);
  if (s->h.handle.type != UV_TCP) snprintf(s->stream.peer, sizeof s->stream.peer, "%.120s", d->address);
  finish(d, s);
}

static struct trial *trial_new(struct uv_dial *d, struct holt_uv_stream *stream) {
  struct trial *trial = holt_alloc(sizeof *trial);
  trial->dial = d;
  trial->stream = stream;
  holt_list_push(&d->trials, &trial->node);
  return trial;
}

static bool try_address(struct uv_dial *d, const union holt_uv_address *address) {
  struct holt_uv_stream *s = holt__uv_stream_new(d->uv);
  int rc = uv_tcp_init(&d->uv->loop, &s->h.tcp);
  if (rc != 0) {
    free(s);
    note_failure(d, rc);
    return false;
  }
  struct trial *trial = trial_new(d, s);
  trial->address = *address;
  rc = uv_tcp_connect(&trial->request, &s->h.tcp, &address->any, on_connect);
  if (rc == 0) return true;
  holt_list_remove(&trial->node);
  free(trial);
  holt__uv_stream_discard(s);
  note_failure(d, rc);
  return false;
}

/* Try the next address, or wait for the attempts under way; if there are none, report the last error. */
static void go_on(struct uv_dial *d) {
  uint64_t now = d->uv->env.now_ms;
  while (d->next < d->found.count) {
    if (!try_address(d, &d->found.list[d->next++])) continue;
    d->dial.tried_since_ms = d->next < d->found.count ? HOLT__NOT_YET : now;
    holt_timer_start(&d->timer, d->next < d->found.count ? NEXT_MS : CONNECT_MS);
    return;
  }
  if (!holt_list_is_empty(&d->trials)) { /* the timer is running */
    if (d->dial.tried_since_ms != HOLT__NOT_YET) return;
    d->dial.tried_since_ms = now;
    holt_timer_start(&d->timer, CONNECT_MS);
  } else if (d->is_looking_up && now < d->lookup_end_ms) {
    d->dial.tried_since_ms = HOLT__NOT_YET;
    holt_timer_start(&d->timer, d->lookup_end_ms - now);
  } else {
    finish(d, NULL);
  }
}

static void add_addresses(struct uv_dial *d, const struct holt_uv_addresses *more) {
  unsigned before = d->found.count;
  holt__uv_addresses_add(&d->found, more, d->port);
  if (d->found.count > 1) holt__uv_route_sort(d->uv, d->address, &d->found, before);
}

static void on_timer(void *arg) {
  struct uv_dial *d = arg;
  bool is_waiting_for_name = d->is_looking_up && holt_list_is_empty(&d->trials);
  if (is_waiting_for_name && d->found.count == 0) {
    const struct holt_uv_addresses *kept = holt__uv_kept_addresses(d->uv, d->host);
    if (kept != NULL) add_addresses(d, kept);
  }
  if (d->next == d->found.count && is_waiting_for_name && d->err.code == 0)
    holt_err_set(&d->err, HOLT_EHOST,
                 "cannot connect to %s: the host name was not found within %d s; does a name server answer?",
                 d->address, HOLT_UV_LOOKUP_MS / 1000);
  else if (d->next == d->found.count && !is_waiting_for_name)
    holt_err_set(&d->err, HOLT_ETIMEOUT, "cannot connect to %s: no answer within %d s", d->address,
                 CONNECT_MS / 1000);
  if (d->next < d->found.count)
    go_on(d);
  else
    finish(d, NULL);
}

/* --- Addresses ------------------------------------------------------------------------------------ */

static void on_found(void *arg, int status, const struct holt_uv_addresses *found) {
  struct uv_dial *d = arg;
  d->is_looking_up = false;
  unsigned before = d->found.count;
  const struct holt_uv_addresses *kept = holt__uv_kept_addresses(d->uv, d->host);
  if (status == 0)
    add_addresses(d, found);
  else if (kept != NULL) /* the name server does not answer: use its last answer */
    add_addresses(d, kept);
  else if (d->err.code == 0)
    note_failure(d, status);
  if (d->found.count > before || holt_list_is_empty(&d->trials)) go_on(d);
}

static void dial_tcp(struct uv_dial *d) {
  if (holt_address_split(d->address, d->host, &d->port, &d->err) != 0) {
    finish(d, NULL);
    return;
  }
  struct holt_uv_addresses known;
  if (holt__uv_address_known(*d->address == ':' ? "localhost" : d->host, &known)) {
    add_addresses(d, &known);
    go_on(d);
    return;
  }
  d->is_looking_up = true;
  d->lookup_end_ms = d->uv->env.now_ms + HOLT_UV_LOOKUP_MS;
  d->lookup = (struct holt_uv_lookup){.cb = on_found, .arg = d};
  holt__uv_look_up(d->uv, d->host, &d->lookup);
  bool has_kept = holt__uv_kept_addresses(d->uv, d->host) != NULL;
  holt_timer_start(&d->timer, has_kept ? NEXT_MS : HOLT_UV_LOOKUP_MS);
}

static void dial_unix(struct uv_dial *d) {
  const char *path = d->address + 5;
  if (holt__uv_path_check(path, &d->err) != 0) {
    finish(d, NULL);
    return;
  }
  struct holt_uv_stream *s = holt__uv_stream_new(d->uv);
  int rc = uv_pipe_init(&d->uv->loop, &s->h.pipe, 0);
  if (rc != 0) {
    free(s);
    note_failure(d, rc);
    finish(d, NULL);
    return;
  }
  d->dial.tried_since_ms = d->uv->env.now_ms;
  uv_pipe_connect(&trial_new(d, s)->request, &s->h.pipe, path, on_connect);
}

static void dial_start(void *arg) {
  struct uv_dial *d = arg;
  if (strncmp(d->address, "unix:", 5) == 0)
    dial_unix(d);
  else
    dial_tcp(d);
}

struct holt_dial *holt__uv_dial(struct holt_env *env, const char *address, holt_dial_cb cb, void *arg) {
  struct uv_dial *d = holt_alloc(sizeof *d);
  d->dial = (struct holt_dial){.env = env, .tried_since_ms = HOLT__NOT_YET};
  d->uv = (struct holt_uv *)env;
  d->address = holt_strdup(address);
  d->cb = cb;
  d->arg = arg;
  holt_list_init(&d->trials);
  holt_timer_init(&d->timer, env, on_timer, d);
  holt_list_push(&d->uv->dials, &d->node);
  holt_post_init(&d->start, dial_start, d);
  holt_env_post(env, &d->start);
  return &d->dial;
}

void holt__uv_dial_cancel(struct holt_dial *dial) {
  dial_free((struct uv_dial *)dial);
}

void holt__uv_dials_free(struct holt_uv *uv) {
  HOLT_LIST_EACH(&uv->dials, node, next) dial_free(HOLT_CONTAINER(node, struct uv_dial, node));
}
