/* tunnel.h - a TLS session with a node's keys, whose bytes the caller carries, for example through other
 * nodes. Both ends show a certificate, which is checked as on a link. */
#ifndef HOLT_TRANSPORT_TUNNEL_H
#define HOLT_TRANSPORT_TUNNEL_H

#include "net/access/identity.h"
#include "net/transport/transport.h"

struct holt_tunnel;

struct holt_tunnel_bytes {
  struct holt_buf sealed; /* TLS records from or for the other end */
  struct holt_buf plain;
};

/* `transport` is a result of holt_transport_tls, borrowed until return. */
struct holt_tunnel *holt_tunnel_new(const struct holt_transport *transport, bool is_server);
void holt_tunnel_free(struct holt_tunnel *tunnel); /* harmless for NULL */
/* Decrypt `in.sealed` and encrypt `in.plain`, which must be empty until the handshake is finished. `out` is
 * valid until the next step; after an error it may hold an alert for the other end. Errors, with a sentence:
 * those of a link's handshake, also when the transport's present keys revoke the other end. */
int holt_tunnel_step(struct holt_tunnel *tunnel, const struct holt_transport *transport,
                     struct holt_tunnel_bytes in, struct holt_tunnel_bytes *out, struct holt_err *err);
/* Who the other end has proved to be; NULL during the handshake and after an error. Borrowed. */
const struct holt_identity *holt_tunnel_peer(const struct holt_tunnel *tunnel);

#endif /* HOLT_TRANSPORT_TUNNEL_H */
