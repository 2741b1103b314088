#include "net/transport/tunnel.h"

#include <openssl/err.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/transport/tls_impl.h"

#define RECORD_BYTES 16384

struct holt_tunnel {
  SSL *ssl;
  struct holt_tls_verdict verdict;
  struct holt_identity *peer;
  struct holt_writer sealed, plain; /* the output of the last step */
  bool has_failed;
};

struct holt_tunnel *holt_tunnel_new(const struct holt_transport *transport, bool is_server) {
  SSL *ssl = SSL_new(((const struct holt_tls *)transport)->keys->context);
  BIO *in = BIO_new(BIO_s_mem()), *out = BIO_new(BIO_s_mem());
  HOLT_ASSERT(ssl != NULL);
  HOLT_ASSERT(in != NULL);
  HOLT_ASSERT(out != NULL);
  struct holt_tunnel *tunnel = holt_alloc(sizeof *tunnel);
  *tunnel = (struct holt_tunnel){.ssl = ssl};
  SSL_set_bio(ssl, in, out);
  SSL_set_app_data(ssl, &tunnel->verdict);
  X509_VERIFY_PARAM_set_time(SSL_get0_param(ssl), (time_t)holt_env_wall_s(transport->env));
  if (is_server)
    SSL_set_accept_state(ssl);
  else
    SSL_set_connect_state(ssl);
  return tunnel;
}

void holt_tunnel_free(struct holt_tunnel *tunnel) {
  if (tunnel == NULL) return;
  SSL_free(tunnel->ssl);
  holt__tls_verdict_clear(&tunnel->verdict);
  holt_identity_release(tunnel->peer);
  holt_writer_free(&tunnel->sealed);
  holt_writer_free(&tunnel->plain);
  free(tunnel);
}

static int why_failed(const struct holt_tunnel *tunnel, struct holt_err *err) {
  if (tunnel->verdict.error != 0) return holt__tls_why_refused(&tunnel->verdict, err);
  return holt__tls_why_failed(ERR_peek_error(), err);
}

/* Reading also advances the handshake. */
static int unseal(struct holt_tunnel *tunnel, struct holt_buf sealed, struct holt_err *err) {
  uint8_t piece[RECORD_BYTES];
  size_t len;
  if (sealed.len > 0 && BIO_write_ex(SSL_get_rbio(tunnel->ssl), sealed.data, sealed.len, &len) != 1)
    return why_failed(tunnel, err);
  while (SSL_read_ex(tunnel->ssl, piece, sizeof piece, &len) == 1)
    holt_write_bytes(&tunnel->plain, piece, len);
  return SSL_get_error(tunnel->ssl, 0) == SSL_ERROR_WANT_READ ? 0 : why_failed(tunnel, err);
}

static int check_peer(struct holt_tunnel *tunnel, const struct holt_tls_keys *keys, struct holt_err *err) {
  if (!SSL_is_init_finished(tunnel->ssl)) return 0;
  X509 *certificate = SSL_get0_peer_certificate(tunnel->ssl);
  HOLT_ASSERT(certificate != NULL);
  int rc = tunnel->peer == NULL ? holt__tls_identify(certificate, &tunnel->peer, err) : 0;
  if (rc != 0 || SSL_get_SSL_CTX(tunnel->ssl) == keys->context) return rc;
  return holt__tls_judge_again(keys, certificate, SSL_get_peer_cert_chain(tunnel->ssl), err);
}

static int seal(struct holt_tunnel *tunnel, struct holt_buf plain, struct holt_err *err) {
  size_t len;
  if (plain.len == 0) return 0;
  if (tunnel->peer == NULL) return holt_err_set(err, HOLT_EINVAL, "the handshake is not finished");
  return SSL_write_ex(tunnel->ssl, plain.data, plain.len, &len) == 1 ? 0 : why_failed(tunnel, err);
}

int holt_tunnel_step(struct holt_tunnel *tunnel, const struct holt_transport *transport,
                     struct holt_tunnel_bytes in, struct holt_tunnel_bytes *out, struct holt_err *err) {
  uint8_t piece[RECORD_BYTES];
  size_t len;
  *out = (struct holt_tunnel_bytes){0};
  if (tunnel->has_failed) return holt_err_set(err, HOLT_ECLOSED, "the session has ended");
  tunnel->sealed.len = tunnel->plain.len = 0;
  ERR_clear_error();
  int rc = unseal(tunnel, in.sealed, err);
  if (rc == 0) rc = check_peer(tunnel, ((const struct holt_tls *)transport)->keys, err);
  if (rc == 0) rc = seal(tunnel, in.plain, err);
  while (BIO_read_ex(SSL_get_wbio(tunnel->ssl), piece, sizeof piece, &len) == 1)
    holt_write_bytes(&tunnel->sealed, piece, len);
  ERR_clear_error();
  tunnel->has_failed = rc != 0;
  out->sealed = holt_buf(tunnel->sealed.data, tunnel->sealed.len);
  if (rc == 0) out->plain = holt_buf(tunnel->plain.data, tunnel->plain.len);
  return rc;
}

const struct holt_identity *holt_tunnel_peer(const struct holt_tunnel *tunnel) {
  return tunnel->has_failed ? NULL : tunnel->peer;
}
