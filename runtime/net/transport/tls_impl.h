/* tls_impl.h - how the files of TLS share their work:
 *
 *   tls.c         the transport: listening, dialling, renewing keys
 *   tls_stream.c  one connection
 *   tls_keys.c    keys from PEM, and what a certificate proves
 *   tls_proof.c   signed statements
 *   tls_why.c     why a certificate is refused, for both sides
 */
#ifndef HOLT_TRANSPORT_TLS_IMPL_H
#define HOLT_TRANSPORT_TLS_IMPL_H

#include <openssl/ssl.h>

#include "net/access/identity.h"
#include "net/transport/tls.h"

#define HOLT_TLS_NAME_BYTES 128         /* of a certificate, in messages */
#define HOLT_TLS_READ_BYTES (64 * 1024) /* decrypted at once */

/* --- tls_keys.c ----------------------------------------------------------------------------------- */

struct holt_tls_keys {
  SSL_CTX *context;
  struct holt_identity *identity; /* of this node */
};

int holt__tls_keys_new(struct holt_buf pem, bool is_web, struct holt_tls_keys **out, struct holt_err *err);
/* Its `identity` is NULL without a certificate. */
int holt__tls_keys_for_sockets(const struct holt_tls_socket_config *config, struct holt_tls_keys **out,
                               struct holt_err *err);
/* HOLT_EREVOKED: other nodes would refuse the node's own certificate. */
int holt__tls_keys_check_revoked(const struct holt_tls_keys *keys, struct holt_err *err);
void holt__tls_keys_free(struct holt_tls_keys *keys);
/* Whether both certificates have the same rules, word for word. */
bool holt__tls_has_same_rules(const struct holt_tls_keys *one, const struct holt_tls_keys *other);
/* What a certificate proves. HOLT_EDENIED: its rules cannot be read; the identity is returned all the same,
 * and must not be linked with. */
int holt__tls_identify(const X509 *certificate, struct holt_identity **out, struct holt_err *err);
/* Lower `chain_until_s` to the earliest end in a verified chain, which may be NULL. */
void holt__tls_limit_by_chain(struct holt_identity *identity, const STACK_OF(X509) * chain);
/* Whether the keys still vouch for a certificate that was accepted before, whatever the time: 0, or
 * HOLT_EREVOKED or HOLT_EAUTHORITY with a sentence. */
int holt__tls_judge_again(const struct holt_tls_keys *keys, X509 *certificate, STACK_OF(X509) * chain,
                          struct holt_err *err);

/* --- tls_why.c ------------------------------------------------------------------------------------ */

/* What speaks against a certificate, noted while OpenSSL looks at it. */
struct holt_tls_verdict {
  int error;   /* X509_V_ERR_*; 0: nothing */
  X509 *about; /* the certificate, or one of its authorities */
};

/* For SSL_CTX_set_verify; the app data of the SSL is where the verdict goes. Changes some errors, so that
 * OpenSSL sends the alert that tells the other side the right reason. */
int holt__tls_on_verify(int is_good, X509_STORE_CTX *context);
/* Whether an error of a revocation list is passed over: see tls_keys.c. */
bool holt__tls_is_forgiven(X509_STORE_CTX *context);
void holt__tls_verdict_clear(struct holt_tls_verdict *verdict);
/* The code and sentence of a verdict on the other side's certificate. */
int holt__tls_why_refused(const struct holt_tls_verdict *verdict, struct holt_err *err);
/* The code and sentence of any other error of OpenSSL, alerts of the other side included. */
int holt__tls_why_failed(unsigned long error, struct holt_err *err);
/* Both for a socket of a script. `name` is the server's, NULL on the server. */
int holt__tls_why_socket_failed(const struct holt_tls_verdict *verdict, unsigned long error, const char *name,
                                struct holt_err *err);

/* --- tls_stream.c --------------------------------------------------------------------------------- */

struct holt_tls {
  struct holt_transport transport;
  struct holt_transport_ops ops; /* Its addresses are those of the carrier. */
  struct holt_transport *carrier;
  struct holt_tls_keys *keys;
  bool accept_plain, is_web;
  bool is_for_sockets; /* the other side is any program, not a node or a browser */
  struct holt_list streams;
  struct holt_list queue;       /* of streams whose handshake waits for its next step: see tls_stream.c */
  struct holt_timer next_steps; /* runs while `steps` is not 0 */
  unsigned steps;               /* of handshakes, in this turn */
  uint64_t spent_ns, budget_ns; /* The time that these steps have taken, and may take. */
  uint64_t stepped_ns;          /* When the last step ended. */
  uint64_t partings_since_ms;   /* see tls_stream.c */
  unsigned partings;            /* since then */
  BIO_METHOD *method;
  struct holt_writer out; /* what OpenSSL wants sent; empty between calls */
  bool is_reading;        /* `plain` is in use */
  uint8_t plain[HOLT_TLS_READ_BYTES];
};

BIO_METHOD *holt__tls_bio_method(void);
/* TLS over `inner`, which is taken. `address` is what was dialled, NULL for a connection that came in. The
 * caller hands the stream over at once. */
struct holt_stream *holt__tls_stream_new(struct holt_tls *tls, struct holt_stream *inner,
                                         const char *address);
void holt__tls_streams_init(struct holt_tls *tls, struct holt_env *env);
/* End those without an owner; there must be no others. */
void holt__tls_streams_free(struct holt_tls *tls);
/* After new keys: end the streams that they do not vouch for, and with `has_new_rules` the others too: the
 * other side has read this node's rules in the handshake. */
void holt__tls_streams_judge(struct holt_tls *tls, bool has_new_rules);

#endif /* HOLT_TRANSPORT_TLS_IMPL_H */
