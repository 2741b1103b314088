/* tls.h - TLS 1.3 over another transport: both sides show a certificate, and trust the authorities of their
 * own keys.
 *
 * A stream is handed over before its TLS handshake is finished: what is written until then is kept. Keys are
 * one PEM text: the node's certificate and private key, certificates of authorities, revocation lists. */
#ifndef HOLT_TRANSPORT_TLS_H
#define HOLT_TRANSPORT_TLS_H

#include "net/access/identity.h"
#include "net/transport/transport.h"

struct holt_tls_config {
  struct holt_buf keys; /* PEM; borrowed until return */
  const char *from;     /* where they were read, for messages; borrowed until return */
  bool accept_plain;    /* Links go without TLS where the other side has none, but never in a WebSocket. */
  bool is_web; /* as a web server: TLS 1.2 too, clients show no certificate, and no authority is needed */
  struct holt_transport *carrier; /* It carries the bytes, and is taken on success. NULL: TCP. */
};

/* Errors, with a sentence: HOLT_EINVAL no private key, none that fits a certificate, or no authority;
 * HOLT_ECORRUPT; HOLT_EREVOKED the node's own certificate is revoked.
 * The certificate's dates are no error, since the clock may be wrong: they are checked at each handshake. */
int holt_transport_tls(struct holt_env *env, const struct holt_tls_config *config,
                       struct holt_transport **out, struct holt_err *err);
/* Use other keys for new connections. Connections whose certificate is revoked now, whose authority is not
 * trusted any more, or whose handshake is not finished, end on a later turn; others go on, unless the node's
 * own rules are other ones: then all end, so that the next handshake shows them. Errors as above,
 * HOLT_EEXPIRED, and HOLT_EWRONGNAME: the certificate is not for the node `name`; then the present keys stay.
 * A web server has no name, and its connections go on. */
int holt_transport_tls_renew(struct holt_transport *transport, const char *name, struct holt_buf keys,
                             struct holt_err *err);
/* TLS over a connection that came in, which is taken. Set the callbacks of the result at once. */
struct holt_stream *holt_transport_tls_accept(struct holt_transport *transport, struct holt_stream *stream);

/* TLS with other programs, for the sockets of scripts: versions 1.2 and 1.3. All is borrowed until return. */
struct holt_tls_socket_config {
  struct holt_buf keys;      /* PEM with a certificate and its private key; empty: it shows none */
  struct holt_buf authority; /* PEM: the other side needs a certificate of one of these */
  const char *bundle;        /* or of this file of the system; with neither, nothing is verified */
};

/* A transport for holt_transport_tls_start only. Errors, with a sentence: HOLT_EINVAL, HOLT_ECORRUPT,
 * HOLT_ETOOLARGE. */
int holt_transport_tls_for_sockets(struct holt_env *env, const struct holt_tls_socket_config *config,
                                   struct holt_transport **out, struct holt_err *err);
/* Begin TLS on an open connection, which is taken and must be writable: as the client of the host or IP
 * address `name`, or as the server if that is NULL. Set the callbacks of the result at once, and write
 * nothing before its on_writable, which says that the handshake is finished. Its `identity` is that of a
 * verified certificate. */
struct holt_stream *holt_transport_tls_start(struct holt_transport *transport, struct holt_stream *stream,
                                             const char *name);
/* Of a result of holt_transport_tls_start, after the handshake: "TLSv1.3". Static. */
const char *holt_transport_tls_version(const struct holt_stream *stream);

/* Which node the keys are for, and until when (seconds since 1970). Borrowed until the next renewal. */
const struct holt_identity *holt_transport_tls_identity(const struct holt_transport *transport);
/* HOLT_EEXPIRED, with a sentence: the node's own certificate is not valid at `now_s`. */
int holt_tls_check_dates(const struct holt_identity *own, int64_t now_s, struct holt_err *err);

/* Append a proof that this node has made `statement`. It holds for this `purpose` only. HOLT_EUNSUPPORTED. */
int holt_transport_tls_prove(const struct holt_transport *transport, const char *purpose,
                             struct holt_buf statement, struct holt_writer *out, struct holt_err *err);
/* Whether a proof shows the present certificate of this node. Its signature is not checked. */
bool holt_transport_tls_is_own_proof(const struct holt_transport *transport, struct holt_buf proof);
/* Check a proof against this node's authorities, without a clock. A revoked certificate is no error: see
 * out->is_revoked. The caller closes `out`, which is empty after an error. Errors, with a sentence:
 * HOLT_EPROTOCOL malformed or wrongly signed; HOLT_EAUTHORITY; HOLT_EDENIED its rules cannot be read. */
int holt_transport_tls_check(const struct holt_transport *transport, const char *purpose,
                             struct holt_buf statement, struct holt_buf proof, struct holt_signatory *out,
                             struct holt_err *err);

/* Whether the node that a stream has dialled has put its handshake into a queue. False without TLS. */
bool holt_transport_tls_is_queued(const struct holt_stream *stream);

#endif /* HOLT_TRANSPORT_TLS_H */
