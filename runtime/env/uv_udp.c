/* uv_udp.c - UDP sockets, polled by libuv: uv_udp_t cannot tell to which address a datagram was sent.
 *
 * - open: bind, or connect from a free port. [::] also serves IPv4, whose peers keep their IPv4 addresses.
 * - receive: each datagram goes to the owner, out of the loop's read buffer, which holds the largest.
 * - send: straight to the system; nothing is queued here.
 * - close: the memory is freed once libuv has let go. */
#include <errno.h>
#include <linux/sock_diag.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "env/uv_impl.h"

#define SYSTEM_BUFFER_BYTES (4 << 20) /* asked for; the system cuts it to net.core.rmem_max */
#define BATCH               32        /* datagrams of one socket in one turn of the loop */
#define BUFFERED_MAX        32768     /* The system's buffer holds fewer datagrams than this. */

struct uv_udp {
  struct holt_udp udp;
  struct holt_uv *uv;
  uv_poll_t handle;
  int fd; /* -1 once closed */
  int family;
  holt_udp_cb cb;
  void *arg;
};

/* An IPv4 datagram at [::] comes with both messages. */
struct control {
  _Alignas(struct cmsghdr) char bytes[CMSG_SPACE(sizeof(struct in_pktinfo)) +
                                      CMSG_SPACE(sizeof(struct in6_pktinfo))];
};

static int parse(const char *text, union holt_uv_address *out, struct holt_err *err) {
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  int rc = holt_address_split(text, host, &port, err);
  if (rc != 0 || uv_ip4_addr(host, port, &out->v4) == 0 || uv_ip6_addr(host, port, &out->v6) == 0) return rc;
  return holt_err_set(err, HOLT_EADDRESS, "'%s' is not an IP address with a port", text);
}

static void address_text(const union holt_uv_address *address, char out[128]) {
  char ip[64];
  if (address->any.sa_family == AF_INET) {
    holt__uv_address_text(&address->any, out);
  } else if (IN6_IS_ADDR_V4MAPPED(&address->v6.sin6_addr)) {
    uv_inet_ntop(AF_INET, address->v6.sin6_addr.s6_addr + 12, ip, sizeof ip);
    snprintf(out, 128, "%s:%u", ip, ntohs(address->v6.sin6_port));
  } else {
    holt__uv_ip_text(address, ip);
    snprintf(out, 128, "[%s]:%u", ip, ntohs(address->v6.sin6_port));
  }
}

/* The IP address from which to answer this datagram, in `out`; NULL leaves the choice to the system. */
static const char *near_of(struct msghdr *message, char out[64]) {
  union holt_uv_address near = {.v6 = {0}};
  for (struct cmsghdr *c = CMSG_FIRSTHDR(message); c != NULL; c = CMSG_NXTHDR(message, c)) {
    if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_PKTINFO) {
      struct in_pktinfo info; /* ipi_addr may be a broadcast address */
      memcpy(&info, CMSG_DATA(c), sizeof info);
      near.v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = info.ipi_spec_dst};
    } else if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) {
      struct in6_pktinfo info;
      memcpy(&info, CMSG_DATA(c), sizeof info);
      if (IN6_IS_ADDR_V4MAPPED(&info.ipi6_addr) || IN6_IS_ADDR_MULTICAST(&info.ipi6_addr)) continue;
      near.v6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_addr = info.ipi6_addr};
      if (IN6_IS_ADDR_LINKLOCAL(&info.ipi6_addr)) near.v6.sin6_scope_id = info.ipi6_ifindex;
    }
  }
  if (near.any.sa_family == AF_UNSPEC) return NULL;
  holt__uv_ip_text(&near, out);
  return out;
}

/* Hand one datagram or error to the owner. Whether another datagram may wait. */
static bool receive(struct uv_udp *u) {
  union holt_uv_address sender = {.v6 = {0}};
  struct control control;
  struct iovec piece = {.iov_base = u->uv->read_buffer, .iov_len = sizeof u->uv->read_buffer};
  struct msghdr message = {.msg_name = &sender,
                           .msg_namelen = sizeof sender,
                           .msg_iov = &piece,
                           .msg_iovlen = 1,
                           .msg_control = &control,
                           .msg_controllen = sizeof control};
  ssize_t len = recvmsg(u->fd, &message, 0);
  if (len < 0) {
    if (errno != EAGAIN) u->cb(u->arg, holt__uv_code(-errno), holt_buf(NULL, 0), NULL, NULL);
    return false;
  }
  char from[128], near[64];
  address_text(&sender, from);
  u->cb(u->arg, 0, holt_buf(piece.iov_base, (size_t)len), from, near_of(&message, near));
  return true;
}

static void on_readable(uv_poll_t *handle, int status, int events) {
  struct uv_udp *u = HOLT_CONTAINER(handle, struct uv_udp, handle);
  (void)events;
  holt__uv_refresh_now(u->uv);
  /* libuv stops at an error of the socket, which the next read returns and clears. */
  if (status != 0) uv_poll_start(handle, UV_READABLE, on_readable);
  for (int i = 0; i < BATCH && u->fd >= 0 && receive(u); i++) continue;
}

static void udp_receive_now(struct holt_udp *udp) {
  struct uv_udp *u = (struct uv_udp *)udp;
  for (int i = 0; i < BUFFERED_MAX && u->fd >= 0 && receive(u); i++) continue;
}

static void set_control(struct msghdr *message, int level, int type, const void *data, size_t size) {
  message->msg_controllen = CMSG_SPACE(size);
  struct cmsghdr *c = message->msg_control;
  *c = (struct cmsghdr){.cmsg_len = CMSG_LEN(size), .cmsg_level = level, .cmsg_type = type};
  memcpy(CMSG_DATA(c), data, size);
}

static void set_source(struct msghdr *message, const char *near) {
  union holt_uv_address address;
  if (uv_ip4_addr(near, 0, &address.v4) == 0) {
    struct in_pktinfo info = {.ipi_spec_dst = address.v4.sin_addr};
    set_control(message, IPPROTO_IP, IP_PKTINFO, &info, sizeof info);
  } else if (uv_ip6_addr(near, 0, &address.v6) == 0) {
    struct in6_pktinfo info = {.ipi6_addr = address.v6.sin6_addr, .ipi6_ifindex = address.v6.sin6_scope_id};
    set_control(message, IPPROTO_IPV6, IPV6_PKTINFO, &info, sizeof info);
  }
}

static socklen_t size_of(const union holt_uv_address *address) {
  return address->any.sa_family == AF_INET ? sizeof address->v4 : sizeof address->v6;
}

static int udp_send(struct holt_udp *udp, const char *to, const char *near, struct holt_buf data,
                    struct holt_err *err) {
  struct uv_udp *u = (struct uv_udp *)udp;
  union holt_uv_address address = {.v6 = {0}};
  int rc = to == NULL ? 0 : parse(to, &address, err);
  if (rc != 0) return rc;
  if (address.any.sa_family == AF_INET6 && u->family == AF_INET)
    return holt_err_set(err, HOLT_EADDRESS, "cannot send to %s from an IPv4 socket", to);
  struct control control = {{0}};
  struct iovec piece = {.iov_base = (void *)(uintptr_t)data.data, .iov_len = data.len};
  struct msghdr message = {.msg_name = to == NULL ? NULL : &address,
                           .msg_namelen = to == NULL ? 0 : size_of(&address),
                           .msg_iov = &piece,
                           .msg_iovlen = 1,
                           .msg_control = &control};
  if (near != NULL) set_source(&message, near);
  if (sendmsg(u->fd, &message, 0) >= 0) return 0;
  if (near != NULL && errno != EAGAIN) { /* the machine may have lost that address */
    message.msg_controllen = 0;
    if (sendmsg(u->fd, &message, 0) >= 0) return 0;
  }
  rc = -errno;
  return holt_err_set(err, rc == UV_EAGAIN || rc == UV_ENOBUFS ? HOLT_EAGAIN : holt__uv_code(rc),
                      "cannot send to %s: %s", to == NULL ? "the peer" : to, uv_strerror(rc));
}

static void udp_keep_alive(struct holt_udp *udp, bool is_on) {
  uv_handle_t *handle = (uv_handle_t *)&((struct uv_udp *)udp)->handle;
  if (is_on)
    uv_ref(handle);
  else
    uv_unref(handle);
}

static uint64_t udp_dropped(struct holt_udp *udp) {
  uint32_t info[SK_MEMINFO_VARS] = {0};
  socklen_t len = sizeof info;
  int fd = ((struct uv_udp *)udp)->fd;
  return getsockopt(fd, SOL_SOCKET, SO_MEMINFO, info, &len) == 0 ? info[SK_MEMINFO_DROPS] : 0;
}

static void on_closed(uv_handle_t *handle) {
  free(HOLT_CONTAINER(handle, struct uv_udp, handle));
}

static void udp_close(struct holt_udp *udp) {
  struct uv_udp *u = (struct uv_udp *)udp;
  uv_close((uv_handle_t *)&u->handle, on_closed);
  close(u->fd);
  u->fd = -1;
}

static const struct holt_udp_ops udp_ops = {.send = udp_send,
                                            .keep_alive = udp_keep_alive,
                                            .receive_now = udp_receive_now,
                                            .dropped = udp_dropped,
                                            .close = udp_close};

static bool set_option(int fd, int level, int name, int value) {
  return setsockopt(fd, level, name, &value, sizeof value) == 0;
}

/* A socket on all addresses has the system tell to which address each datagram was sent. */
static bool ask_for_near(int fd, const union holt_uv_address *own) {
  if (own->any.sa_family == AF_INET)
    return own->v4.sin_addr.s_addr != INADDR_ANY || set_option(fd, IPPROTO_IP, IP_PKTINFO, 1);
  return !IN6_IS_ADDR_UNSPECIFIED(&own->v6.sin6_addr) ||
         (set_option(fd, IPPROTO_IP, IP_PKTINFO, 1) && set_option(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, 1));
}

/* 0 or a code of libuv. `address` becomes the socket's own. On an error the caller closes `u->fd`. */
static int start(struct uv_udp *u, bool is_connected, union holt_uv_address *address) {
  socklen_t len = size_of(address);
  int fd = u->fd = socket(u->family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0 || !set_option(fd, SOL_SOCKET, SO_RCVBUF, SYSTEM_BUFFER_BYTES)) return -errno;
  bool is_open = is_connected ? connect(fd, &address->any, len) == 0
                              : ask_for_near(fd, address) && bind(fd, &address->any, len) == 0;
  if (!is_open || getsockname(fd, &address->any, &len) != 0) return -errno;
  int rc = uv_poll_init(&u->uv->loop, &u->handle, fd);
  if (rc == 0) uv_poll_start(&u->handle, UV_READABLE, on_readable);
  return rc;
}

int holt__uv_udp(struct holt_env *env, const struct holt_udp_options *options, struct holt_udp **out,
                 char actual[128], struct holt_err *err) {
  union holt_uv_address address = {.v6 = {0}};
  int rc = parse(options->address, &address, err);
  if (rc != 0) return rc;
  struct uv_udp *u = holt_alloc(sizeof *u);
  *u = (struct uv_udp){.udp.ops = &udp_ops,
                       .uv = (struct holt_uv *)env,
                       .family = address.any.sa_family,
                       .cb = options->cb,
                       .arg = options->arg};
  rc = start(u, options->is_connected, &address);
  if (rc != 0) {
    if (u->fd >= 0) close(u->fd);
    free(u);
    return holt_err_set(err, holt__uv_code(rc), "cannot %s UDP %s: %s",
                        options->is_connected ? "send to" : "listen on", options->address,
                        rc == UV_EADDRINUSE ? "another program listens there; stop it or choose another port"
                                            : uv_strerror(rc));
  }
  udp_keep_alive(&u->udp, false);
  address_text(&address, actual);
  *out = &u->udp;
  return 0;
}
