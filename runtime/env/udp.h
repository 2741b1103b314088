/* udp.h - UDP sockets of the seam.
 *
 * Addresses are "ip:port" ("[::1]:53"), with an IP address as env/resolve.h gives it. A socket keeps nothing:
 * each datagram goes to its owner at once, or to the system. */
#ifndef HOLT_ENV_UDP_H
#define HOLT_ENV_UDP_H

#include "env/env.h"

#define HOLT_UDP_BYTES_MAX 65507 /* of one datagram: what IPv4 carries */

struct holt_udp;
/* status 0: a datagram came; the arguments are borrowed. `near` is the IP address at which the datagram has
 * arrived, or NULL if the socket has only one address. Another status: an earlier datagram of a connected
 * socket was turned away (HOLT_EREFUSED, HOLT_EUNREACHABLE); the socket stays usable. */
typedef void (*holt_udp_cb)(void *arg, int status, struct holt_buf data, const char *from, const char *near);

struct holt_udp_options {
  const char *address; /* borrowed */
  bool is_connected;   /* `address` is the one peer, and the port is a free one; else it is bound */
  holt_udp_cb cb;
  void *arg;
};

/* Open a socket; `actual` receives its own address. It must be closed before its env is freed. Errors, with a
 * sentence in `err`: HOLT_EADDRESS, HOLT_EINUSE, HOLT_EPERMISSION, HOLT_EUNREACHABLE, HOLT_ENOFILES. */
int holt_env_udp(struct holt_env *env, const struct holt_udp_options *options, struct holt_udp **out,
                 char actual[128], struct holt_err *err);
/* Send `data` (borrowed, at most HOLT_UDP_BYTES_MAX) to `to`, which is NULL for a connected socket. It never
 * waits: HOLT_EAGAIN while the system's buffer is full. On an error nothing was sent.
 * The datagram leaves from `near`; the system chooses if that is NULL, or an address that the machine has
 * lost. */
int holt_udp_send(struct holt_udp *udp, const char *to, const char *near, struct holt_buf data,
                  struct holt_err *err);
/* Whether the socket keeps the loop alive; at first it does not. It receives either way. */
void holt_udp_keep_alive(struct holt_udp *udp, bool is_on);
/* Run the callback, inside this call, for the datagrams that wait in the system's buffer. */
void holt_udp_receive_now(struct holt_udp *udp);
/* Datagrams that the system dropped because this process did not read them in time. */
uint64_t holt_udp_dropped(struct holt_udp *udp);
/* The port is free at once, and no callback follows. */
void holt_udp_close(struct holt_udp *udp);

#endif /* HOLT_ENV_UDP_H */
