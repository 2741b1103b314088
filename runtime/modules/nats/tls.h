/* tls.h - what libnats lacks for TLS. It hides its SSL_CTX, so these calls find it through OpenSSL.
 *
 * Only the thread of a session calls these, which makes one natsOptions in its life. */
#ifndef HOLT_NATS_TLS_H
#define HOLT_NATS_TLS_H

#include <nats/nats.h>

#include "nats/session.h"

/* With an authority in `settings`, the session trusts no other authority. */
natsStatus holt__nats_configure_tls(natsOptions *options, const struct holt_nats_settings *settings);

/* Runs inside holt__nats_connect, when a TLS handshake begins. The socket is borrowed. */
typedef void (*holt__nats_socket_cb)(void *arg, int socket);

/* As natsConnection_Connect, also to a server that offers TLS and does not require it. A handshake has the
 * server's name (SNI), and ends with NATS_TIMEOUT if the server is silent for the time-out of `settings`. */
natsStatus holt__nats_connect(natsConnection **out, natsOptions *options,
                              const struct holt_nats_settings *settings, holt__nats_socket_cb cb, void *arg);

#endif /* HOLT_NATS_TLS_H */
