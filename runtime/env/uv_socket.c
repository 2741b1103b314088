/* uv_socket.c - listening: TCP on all addresses of a name, and Unix sockets.
 *
 * - listen: find the addresses, bind a socket to each, all with the same port; addresses that this machine
 *   does not have (::1 without IPv6) are skipped, unless there are no others.
 * - accept: each connection that the poll reports is handed over. This file calls accept itself: without free
 *   descriptors, libuv's listeners close waiting connections silently, and may spin when even that fails.
 * - the owner turns one away: the next waits for the next turn, and under load for REFUSAL_MS, so that a
 *   flood of connections leaves the streams their time.
 * - no descriptor left: new connections wait, and the listener tries again each PAUSE_MS.
 * - few descriptors left: new connections are closed; the last descriptors are for the files of this node.
 * Both are logged once a minute at most. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/log_limit.h"
#include "base/mem.h"
#include "env/uv_impl.h"

#define BACKLOG     4096
#define TURN_MAX    64 /* connections taken in one turn */
#define PAUSE_MS    100
#define REFUSAL_MS  2
#define PORTS_TRIED 20 /* until one is free on every address */

struct listener_socket {
  uv_poll_t poll;
  int fd;
  struct uv_listener *listener;
};

struct uv_listener {
  struct holt_listener listener;
  struct holt_uv *uv;
  struct holt_list node;
  holt_accept_cb cb;
  void *arg;
  char *path; /* of a Unix socket, else NULL */
  char *address;
  struct holt_timer pause;
  struct holt_log_limit shortage_warning;
  bool is_closed;
  unsigned open_count, count;
  struct listener_socket sockets[];
};

/* Sockets that are bound, and listen. */
struct bound {
  int is_v6_only; /* IPv4 has separate sockets; otherwise [::] accepts IPv4 too, on every system */
  bool is_shared;
  unsigned count;
  int fds[HOLT_UV_ADDRESSES];
};

void holt__uv_address_text(const struct sockaddr *address, char out[128]) {
  char ip[64] = "?";
  if (address->sa_family == AF_INET6) {
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)address;
    uv_ip6_name(in6, ip, sizeof ip);
    snprintf(out, 128, "[%s]:%u", ip, ntohs(in6->sin6_port));
  } else {
    const struct sockaddr_in *in4 = (const struct sockaddr_in *)address;
    uv_ip4_name(in4, ip, sizeof ip);
    snprintf(out, 128, "%s:%u", ip, ntohs(in4->sin_port));
  }
}

void holt__uv_tcp_ready(struct holt_uv_stream *s) {
  struct sockaddr_storage remote;
  int len = sizeof remote;
  uv_tcp_nodelay(&s->h.tcp, 1);
  if (uv_tcp_getpeername(&s->h.tcp, (struct sockaddr *)&remote, &len) == 0)
    holt__uv_address_text((struct sockaddr *)&remote, s->stream.peer);
}

/* --- Accepting ------------------------------------------------------------------------------------ */

/* The system assigns the lowest free descriptor: a number near the limit means that few are left. Unix
 * sockets, such as the control socket, may use more of them. */
static bool is_for_files(const struct uv_listener *l, int fd) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return false;
  rlim_t spare = limit.rlim_cur / 16;
  spare = spare < 4 ? 4 : spare > 16 ? 16 : spare;
  if (l->path != NULL) spare /= 2;
  return (rlim_t)fd + spare >= limit.rlim_cur;
}

static void tell_shortage(struct uv_listener *l) {
  if (!holt_log_limit_admits(&l->shortage_warning, l->uv->env.now_ms)) return;
  struct rlimit limit = {0};
  getrlimit(RLIMIT_NOFILE, &limit);
  holt_log(HOLT_LOG_WARN,
           "%s takes no more connections until some are closed: too many open files (of %llu possible ones); "
           "raise the limit (ulimit -n)",
           l->address, (unsigned long long)limit.rlim_cur);
}

/* False: the connection is closed already. */
static bool hand_over(struct uv_listener *l, int fd) {
  struct holt_uv_stream *s = holt__uv_stream_new(l->uv);
  bool is_unix = l->path != NULL;
  int rc = is_unix ? uv_pipe_init(&l->uv->loop, &s->h.pipe, 0) : uv_tcp_init(&l->uv->loop, &s->h.tcp);
  if (rc != 0) {
    free(s);
    close(fd);
    return false;
  }
  rc = is_unix ? uv_pipe_open(&s->h.pipe, fd) : uv_tcp_open(&s->h.tcp, fd);
  if (rc != 0) {
    close(fd);
    holt__uv_stream_discard(s);
    return false;
  }
  if (is_unix)
    snprintf(s->stream.peer, sizeof s->stream.peer, "unix");
  else
    holt__uv_tcp_ready(s);
  holt__uv_stream_open(s);
  l->cb(l->arg, &s->stream);
  return !s->is_closing; /* libuv frees it on a later turn */
}

static void on_readable(uv_poll_t *poll, int status, int events);

static void watch(struct uv_listener *l, bool is_on) {
  for (unsigned i = 0; i < l->count; i++) {
    if (is_on)
      uv_poll_start(&l->sockets[i].poll, UV_READABLE, on_readable);
    else
      uv_poll_stop(&l->sockets[i].poll);
  }
}

static void pause_for(struct uv_listener *l, uint64_t pause_ms) {
  watch(l, false);
  holt_timer_start(&l->pause, pause_ms);
}

static void on_pause_over(void *arg) {
  watch(arg, true);
}

static void accept_some(struct listener_socket *socket, int count_max) {
  struct uv_listener *l = socket->listener;
  holt__uv_refresh_now(l->uv);
  for (int i = 0; i < count_max && !l->is_closed; i++) {
    int fd = accept4(socket->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0 && is_for_files(l, fd)) {
      close(fd);
      tell_shortage(l);
    } else if (fd >= 0) {
      if (hand_over(l, fd)) continue;
      if (!l->is_closed && l->uv->env.now_ms < l->uv->loaded_ms + PAUSE_MS) pause_for(l, REFUSAL_MS);
      return;
    } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
      tell_shortage(l);
      pause_for(l, PAUSE_MS);
      return;
    } else if (errno == EAGAIN) {
      return;
    } /* otherwise only that one connection has failed, see accept(2) */
  }
}

static void on_readable(uv_poll_t *poll, int status, int events) {
  (void)status, (void)events; /* accept reports the error */
  accept_some(HOLT_CONTAINER(poll, struct listener_socket, poll), TURN_MAX);
}

void holt__uv_listener_flush(struct holt_listener *listener) {
  struct uv_listener *l = (struct uv_listener *)listener;
  for (unsigned i = 0; i < l->count; i++) accept_some(&l->sockets[i], 2 * BACKLOG);
}

/* --- Binding -------------------------------------------------------------------------------------- */

static void unbind(struct bound *bound) {
  while (bound->count > 0) close(bound->fds[--bound->count]);
}

/* 0 or a code of libuv. */
static int bind_socket(struct bound *bound, const struct sockaddr *address, socklen_t len) {
  int on = 1;
  int fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return uv_translate_sys_error(errno);
  bool is_tcp = address->sa_family != AF_UNIX, is_v6 = address->sa_family == AF_INET6;
  if ((!is_tcp || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0) &&
      (!is_tcp || !bound->is_shared || setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) == 0) &&
      (!is_v6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &bound->is_v6_only, sizeof(int)) == 0) &&
      bind(fd, address, len) == 0 && listen(fd, BACKLOG) == 0) {
    bound->fds[bound->count++] = fd;
    return 0;
  }
  int why = errno;
  close(fd);
  return uv_translate_sys_error(why);
}

static socklen_t size_of(const union holt_uv_address *address) {
  return address->any.sa_family == AF_INET6 ? sizeof address->v6 : sizeof address->v4;
}

static void name_of(int fd, union holt_uv_address *out) {
  socklen_t len = sizeof *out;
  int rc = getsockname(fd, &out->any, &len);
  HOLT_ASSERT(rc == 0);
}

/* Bind all addresses of this machine, with one port. `*failed` is an address that could not be bound. */
static int bind_all(struct bound *bound, const struct holt_uv_addresses *found, uint16_t port,
                    union holt_uv_address *failed) {
  int missing = UV_EADDRNOTAVAIL;
  for (unsigned i = 0; i < found->count; i++) {
    struct holt_uv_addresses one = {0}, wanted = {.count = 1, .list = {found->list[i]}};
    holt__uv_addresses_add(&one, &wanted, port);
    int rc = bind_socket(bound, &one.list[0].any, size_of(&one.list[0]));
    if (rc == 0 && port == 0) {
      union holt_uv_address given = {.v6 = {0}};
      name_of(bound->fds[0], &given);
      port = ntohs(given.any.sa_family == AF_INET6 ? given.v6.sin6_port : given.v4.sin_port);
    } else if (rc == UV_EADDRNOTAVAIL || rc == UV_EAFNOSUPPORT) {
      missing = rc;
    } else if (rc != 0) {
      *failed = one.list[0];
      unbind(bound);
      return rc;
    }
  }
  return bound->count > 0 ? 0 : missing;
}

static int find_addresses(struct holt_uv *uv, const char *address, struct holt_uv_addresses *out,
                          uint16_t *port, struct holt_err *err) {
  char host[HOLT_HOST_BYTES];
  int rc = holt_address_split(address, host, port, err);
  if (rc != 0 || holt__uv_address_known(host, out)) return rc;
  rc = holt__uv_look_up_now(uv, host, out);
  if (rc == 0) return 0;
  return holt_err_set(err, HOLT_EHOST, "cannot listen on %s: host '%s' is unknown (%s)", address, host,
                      rc == UV_ETIMEDOUT ? "no name server has answered in time" : uv_strerror(rc));
}

static int bind_tcp(struct holt_uv *uv, const char *address, struct bound *bound, struct holt_err *err) {
  struct holt_uv_addresses found = {0};
  union holt_uv_address failed = {.v6 = {0}};
  uint16_t port;
  int rc = find_addresses(uv, address, &found, &port, err);
  if (rc != 0) return rc;
  for (unsigned i = 0; i < found.count; i++) bound->is_v6_only |= found.list[i].any.sa_family == AF_INET;
  rc = bind_all(bound, &found, port, &failed);
  for (int i = 1; port == 0 && rc == UV_EADDRINUSE && i < PORTS_TRIED; i++)
    rc = bind_all(bound, &found, port, &failed);
  if (rc == 0) return 0;
  char where[128 + sizeof " ()"] = "";
  if (rc == UV_EADDRINUSE && found.count > 1) {
    char text[128];
    holt__uv_address_text(&failed.any, text);
    snprintf(where, sizeof where, " (%s)", text);
  }
  if (rc == UV_EADDRINUSE)
    return holt_err_set(
        err, HOLT_EINUSE,
        "cannot listen on %s: another program listens there%s; stop it or choose another port", address,
        where);
  return holt_err_set(err, holt__uv_code(rc), "cannot listen on %s: %s", address, uv_strerror(rc));
}

/* --- Unix sockets --------------------------------------------------------------------------------- */

int holt__uv_path_check(const char *path, struct holt_err *err) {
  size_t max = sizeof((struct sockaddr_un *)0)->sun_path - 1;
  if (strlen(path) > 0 && strlen(path) <= max) return 0;
  return holt_err_set(err, HOLT_EADDRESS,
                      "'unix:%.120s' is not an address: the path of a socket has 1 to %zu bytes", path, max);
}

/* 1: somebody listens there; 0: it is a socket that nobody listens on; HOLT_EINUSE: it is no socket, or
 * cannot be asked. */
static int is_live_socket(const struct sockaddr_un *address) {
  struct stat info;
  if (lstat(address->sun_path, &info) != 0 || !S_ISSOCK(info.st_mode)) return HOLT_EINUSE;
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return HOLT_EINUSE;
  int rc = connect(fd, (const struct sockaddr *)address, sizeof *address);
  int why = errno;
  close(fd);
  if (rc == 0 || why == EAGAIN) return 1; /* EAGAIN: it lives and has many callers waiting */
  return why == ECONNREFUSED ? 0 : HOLT_EINUSE;
}

static int bind_unix(const char *path, struct bound *bound, struct holt_err *err) {
  int rc = holt__uv_path_check(path, err);
  if (rc != 0) return rc;
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  memcpy(address.sun_path, path, strlen(path) + 1);
  const struct sockaddr *any = (const struct sockaddr *)&address;
  rc = bind_socket(bound, any, sizeof address);
  if (rc == UV_EADDRINUSE) {
    int live = is_live_socket(&address);
    if (live == 1)
      return holt_err_set(err, HOLT_EINUSE,
                          "cannot listen on unix:%s: a running program answers there; stop it or choose "
                          "another path",
                          path);
    if (live < 0)
      return holt_err_set(err, HOLT_EINUSE,
                          "cannot listen on unix:%s: the path exists and is not a stale socket; remove it or "
                          "choose another path",
                          path);
    rc = unlink(path) == 0 || errno == ENOENT ? bind_socket(bound, any, sizeof address)
                                              : uv_translate_sys_error(errno);
  }
  if (rc == 0) return 0;
  int code = rc == UV_ENOENT ? HOLT_EPERMISSION : holt__uv_code(rc); /* its folder does not exist */
  return holt_err_set(err, code, "cannot listen on unix:%s: %s", path, uv_strerror(rc));
}

/* --- Listeners ------------------------------------------------------------------------------------ */

static void on_closed(uv_handle_t *handle) {
  struct listener_socket *socket = HOLT_CONTAINER(handle, struct listener_socket, poll);
  struct uv_listener *l = socket->listener;
  if (--l->open_count > 0) return;
  free(l->path);
  free(l->address);
  free(l);
}

void holt__uv_listener_close(struct holt_listener *listener) {
  struct uv_listener *l = (struct uv_listener *)listener;
  l->uv->open.listeners--;
  l->is_closed = true;
  holt_list_remove(&l->node);
  holt_timer_stop(&l->pause);
  if (l->path != NULL) unlink(l->path);
  for (unsigned i = 0; i < l->count; i++) {
    uv_close((uv_handle_t *)&l->sockets[i].poll, on_closed);
    close(l->sockets[i].fd);
  }
}

int holt__uv_listen(struct holt_env *env, const char *address, bool is_shared, holt_accept_cb cb, void *arg,
                    struct holt_listener **out, char actual[128], struct holt_err *err) {
  struct holt_uv *uv = (struct holt_uv *)env;
  struct bound bound = {.is_shared = is_shared};
  bool is_unix = strncmp(address, "unix:", 5) == 0;
  int rc = is_unix ? bind_unix(address + 5, &bound, err) : bind_tcp(uv, address, &bound, err);
  if (rc != 0) return rc;
  char text[128];
  snprintf(text, sizeof text, "%s", address);
  if (!is_unix) {
    union holt_uv_address first = {.v6 = {0}};
    name_of(bound.fds[0], &first);
    holt__uv_address_text(&first.any, text);
  }
  if (actual != NULL) memcpy(actual, text, sizeof text);
  struct uv_listener *l = holt_alloc(sizeof *l + bound.count * sizeof l->sockets[0]);
  l->listener.env = env;
  l->uv = uv;
  l->cb = cb;
  l->arg = arg;
  l->address = holt_strdup(text);
  if (is_unix) l->path = holt_strdup(address + 5);
  l->count = l->open_count = bound.count;
  holt_timer_init(&l->pause, env, on_pause_over, l);
  for (unsigned i = 0; i < bound.count; i++) {
    struct listener_socket *socket = &l->sockets[i];
    socket->fd = bound.fds[i];
    socket->listener = l;
    rc = uv_poll_init(&uv->loop, &socket->poll, socket->fd);
    HOLT_ASSERT(rc == 0); /* a new socket, used by no other handle */
  }
  watch(l, true);
  uv->open.listeners++;
  holt_list_push(&uv->listeners, &l->node);
  *out = &l->listener;
  return 0;
}

void holt__uv_close_sockets(struct holt_uv *uv) {
  holt__uv_dials_free(uv);
  holt__uv_names_free(uv);
  holt__uv_routes_free(uv);
  HOLT_LIST_EACH(&uv->listeners, node, next)
    holt__uv_listener_close(&HOLT_CONTAINER(node, struct uv_listener, node)->listener);
}
