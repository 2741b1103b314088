/* tls.h - what libnats lacks for TLS. It hides its SSL_CTX, so these calls find it through OpenSSL.
 *
 * Only the thread of a session calls these, which makes one natsOptions in its life. */
#ifndef HOLT_NATS_TLS_H
#define HOLT_NATS_TLS_H

#include <nats/nats.h>

#include "nats/session.h"

/* With an authority in `settings`, the session trusts no other authority. */
natsStatus holt__nats_configure_tls(natsOptions *options, const struct holt_nats_settings *settings);

/* As natsConnection_Connect, also to a server that offers TLS and does not require it. */
natsStatus holt__nats_connect(natsConnection **out, natsOptions *options,
                              const struct holt_nats_settings *settings);

#endif /* HOLT_NATS_TLS_H */
