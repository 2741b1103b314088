/* uv_udp.c - UDP sockets on libuv.
 *
 * - open: bind, or connect from a free port. [::] also serves IPv4, whose peers keep their IPv4 addresses.
 * - receive: each datagram goes to the owner, out of the loop's read buffer, which holds the largest.
 * - send: straight to the system; nothing is queued here.
 * - close: the memory is freed once libuv has let go. */
#include <linux/sock_diag.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/uv_impl.h"

#define SYSTEM_BUFFER_BYTES (4 << 20) /* asked for; the system cuts it to net.core.rmem_max */

struct uv_udp {
  struct holt_udp udp;
  struct holt_uv *uv;
  uv_udp_t handle;
  int family;
  holt_udp_cb cb;
  void *arg;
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

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer) {
  (void)suggested;
  *buffer = uv_buf_init((char *)HOLT_CONTAINER(handle, struct uv_udp, handle)->uv->read_buffer, 65536);
}

static void on_receive(uv_udp_t *handle, ssize_t len, const uv_buf_t *buffer, const struct sockaddr *sender,
                       unsigned flags) {
  struct uv_udp *u = HOLT_CONTAINER(handle, struct uv_udp, handle);
  (void)flags;
  holt__uv_refresh_now(u->uv);
  if (len < 0) {
    u->cb(u->arg, holt__uv_code((int)len), holt_buf(NULL, 0), NULL);
  } else if (sender != NULL) { /* without one, nothing is left to read */
    char from[128];
    address_text((const union holt_uv_address *)(const void *)sender, from);
    u->cb(u->arg, 0, holt_buf(buffer->base, (size_t)len), from);
  }
}

static int udp_send(struct holt_udp *udp, const char *to, struct holt_buf data, struct holt_err *err) {
  struct uv_udp *u = (struct uv_udp *)udp;
  union holt_uv_address address = {.v6 = {0}};
  int rc = to == NULL ? 0 : parse(to, &address, err);
  if (rc != 0) return rc;
  if (address.any.sa_family == AF_INET6 && u->family == AF_INET)
    return holt_err_set(err, HOLT_EADDRESS, "cannot send to %s from an IPv4 socket", to);
  uv_buf_t buffer = uv_buf_init((char *)(uintptr_t)data.data, (unsigned)data.len);
  rc = uv_udp_try_send(&u->handle, &buffer, 1, to == NULL ? NULL : &address.any);
  if (rc >= 0) return 0;
  return holt_err_set(err, rc == UV_EAGAIN ? HOLT_EAGAIN : holt__uv_code(rc), "cannot send to %s: %s",
                      to == NULL ? "the peer" : to, uv_strerror(rc));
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
  uv_os_fd_t fd;
  if (uv_fileno((uv_handle_t *)&((struct uv_udp *)udp)->handle, &fd) != 0) return 0;
  return getsockopt(fd, SOL_SOCKET, SO_MEMINFO, info, &len) == 0 ? info[SK_MEMINFO_DROPS] : 0;
}

static void on_closed(uv_handle_t *handle) {
  free(HOLT_CONTAINER(handle, struct uv_udp, handle));
}

static void udp_close(struct holt_udp *udp) {
  uv_close((uv_handle_t *)&((struct uv_udp *)udp)->handle, on_closed);
}

static const struct holt_udp_ops udp_ops = {
    .send = udp_send, .keep_alive = udp_keep_alive, .dropped = udp_dropped, .close = udp_close};

/* 0 or a code of libuv. `address` becomes the socket's own. */
static int start(struct uv_udp *u, const struct holt_udp_options *options, union holt_uv_address *address) {
  int len = sizeof *address, size = SYSTEM_BUFFER_BYTES;
  int rc = uv_recv_buffer_size((uv_handle_t *)&u->handle, &size);
  if (rc != 0) return rc;
  rc = options->is_connected ? uv_udp_connect(&u->handle, &address->any)
                             : uv_udp_bind(&u->handle, &address->any, 0);
  if (rc == 0) rc = uv_udp_getsockname(&u->handle, &address->any, &len);
  return rc == 0 ? uv_udp_recv_start(&u->handle, on_alloc, on_receive) : rc;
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
  rc = uv_udp_init_ex(&u->uv->loop, &u->handle, (unsigned)u->family);
  if (rc != 0)
    free(u);
  else if ((rc = start(u, options, &address)) != 0)
    udp_close(&u->udp);
  if (rc != 0)
    return holt_err_set(err, holt__uv_code(rc), "cannot %s UDP %s: %s",
                        options->is_connected ? "send to" : "listen on", options->address,
                        rc == UV_EADDRINUSE ? "another program listens there; stop it or choose another port"
                                            : uv_strerror(rc));
  udp_keep_alive(&u->udp, false);
  address_text(&address, actual);
  *out = &u->udp;
  return 0;
}
