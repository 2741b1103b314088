/* tls_proof.c - statements signed with the key of a node's certificate, for nodes that have no link with it.
 *
 * A proof is a count of certificates (1 byte), each with its length (4) in DER, and the signature. The node's
 * certificate comes first, then its intermediate authorities. The signed text is a prefix that no TLS
 * handshake has, the purpose, the node's certificate and the statement. */
#include <openssl/err.h>
#include <time.h>

#include "base/assert.h"
#include "net/access/extension.h"
#include "net/transport/tls_impl.h"

enum { CERTIFICATES_MAX = 16 };

static const char PREFIX[] = "holt proof 1\n";

static void write_certificate(struct holt_writer *w, const X509 *certificate) {
  int len = i2d_X509(certificate, NULL);
  if (len <= 0) return;
  holt_write_u32(w, (uint32_t)len);
  uint8_t *at = holt_writer_grow(w, (size_t)len);
  i2d_X509(certificate, &at);
}

static struct holt_writer signed_text(const X509 *signer, const char *purpose, struct holt_buf statement) {
  struct holt_writer text = {0};
  holt_write_bytes(&text, PREFIX, sizeof PREFIX);
  holt_write_bytes(&text, purpose, strlen(purpose) + 1);
  write_certificate(&text, signer);
  holt_write_bytes(&text, statement.data, statement.len);
  return text;
}

/* Edwards curves bring their own digest. */
static const EVP_MD *digest_for(const EVP_PKEY *key) {
  return EVP_PKEY_is_a(key, "ED25519") || EVP_PKEY_is_a(key, "ED448") ? NULL : EVP_sha256();
}

static bool write_signature(struct holt_writer *w, EVP_PKEY *key, const struct holt_writer *text) {
  EVP_MD_CTX *context = EVP_MD_CTX_new();
  HOLT_ASSERT(context != NULL);
  size_t start = w->len, len = (size_t)EVP_PKEY_get_size(key);
  uint8_t *signature = holt_writer_grow(w, len);
  bool is_signed = EVP_DigestSignInit(context, NULL, digest_for(key), NULL, key) == 1 &&
                   EVP_DigestSign(context, signature, &len, text->data, text->len) == 1;
  w->len = start + len;
  EVP_MD_CTX_free(context);
  return is_signed;
}

int holt_transport_tls_prove(const struct holt_transport *transport, const char *purpose,
                             struct holt_buf statement, struct holt_writer *out, struct holt_err *err) {
  SSL_CTX *context = ((const struct holt_tls *)transport)->keys->context;
  X509 *own = SSL_CTX_get0_certificate(context);
  STACK_OF(X509) *chain = NULL;
  SSL_CTX_get0_chain_certs(context, &chain);
  int above = chain == NULL ? 0 : sk_X509_num(chain);
  if (above >= CERTIFICATES_MAX) above = CERTIFICATES_MAX - 1;
  size_t start = out->len;
  holt_write_u8(out, (uint8_t)(above + 1));
  write_certificate(out, own);
  for (int i = 0; i < above; i++) write_certificate(out, sk_X509_value(chain, i));
  struct holt_writer text = signed_text(own, purpose, statement);
  bool is_signed = write_signature(out, SSL_CTX_get0_privatekey(context), &text);
  holt_writer_free(&text);
  ERR_clear_error();
  if (is_signed) return 0;
  out->len = start;
  return holt_err_set(err, HOLT_EUNSUPPORTED, "the private key of this node cannot sign");
}

bool holt_transport_tls_is_own_proof(const struct holt_transport *transport, struct holt_buf proof) {
  struct holt_writer own = {0};
  write_certificate(&own, SSL_CTX_get0_certificate(((const struct holt_tls *)transport)->keys->context));
  HOLT_ASSERT(own.data != NULL);
  bool is_own = proof.len > own.len && memcmp(proof.data + 1, own.data, own.len) == 0;
  holt_writer_free(&own);
  return is_own;
}

static bool read_chain(struct holt_reader *in, STACK_OF(X509) * chain) {
  unsigned count = holt_read_u8(in);
  if (count == 0 || count > CERTIFICATES_MAX) return false;
  for (unsigned i = 0; i < count; i++) {
    struct holt_buf der = holt_read_sized(in);
    X509 *certificate = in->failed ? NULL : d2i_X509(NULL, &der.data, (long)der.len);
    if (certificate == NULL) return false;
    sk_X509_push(chain, certificate);
  }
  return true;
}

static bool is_signed_by(const X509 *signer, const char *purpose, struct holt_buf statement,
                         struct holt_buf signature) {
  EVP_PKEY *key = X509_get0_pubkey(signer);
  if (key == NULL) return false;
  EVP_MD_CTX *context = EVP_MD_CTX_new();
  HOLT_ASSERT(context != NULL);
  struct holt_writer text = signed_text(signer, purpose, statement);
  bool is_right = EVP_DigestVerifyInit(context, NULL, digest_for(key), NULL, key) == 1 &&
                  EVP_DigestVerify(context, signature.data, signature.len, text.data, text.len) == 1;
  holt_writer_free(&text);
  EVP_MD_CTX_free(context);
  return is_right;
}

/* OpenSSL looks at revocation before signatures, so the check goes on after a revoked certificate. */
static int note_revoked(int is_good, X509_STORE_CTX *context) {
  if (is_good) return 1;
  if (X509_STORE_CTX_get_error(context) != X509_V_ERR_CERT_REVOKED) return holt__tls_is_forgiven(context);
  *(bool *)X509_STORE_CTX_get_app_data(context) = true;
  return 1;
}

/* A certificate that is trusted by itself is its own authority. */
static uint64_t authority_of(const STACK_OF(X509) * verified) {
  uint8_t digest[EVP_MAX_MD_SIZE] = {0};
  const X509 *authority = sk_X509_value(verified, sk_X509_num(verified) > 1 ? 1 : 0);
  (void)X509_pubkey_digest(authority, EVP_sha256(), digest, NULL);
  return holt_get_u64(digest);
}

static int judge(const struct holt_tls_keys *keys, STACK_OF(X509) * chain, struct holt_signatory *out,
                 struct holt_err *err) {
  X509 *signer = sk_X509_value(chain, 0);
  X509_STORE_CTX *context = X509_STORE_CTX_new();
  HOLT_ASSERT(context != NULL);
  int rc = X509_STORE_CTX_init(context, SSL_CTX_get_cert_store(keys->context), signer, chain);
  HOLT_ASSERT(rc == 1);
  X509_STORE_CTX_set_flags(context, X509_V_FLAG_NO_CHECK_TIME);
  X509_STORE_CTX_set_app_data(context, &out->is_revoked);
  X509_STORE_CTX_set_verify_cb(context, note_revoked);
  bool is_good = X509_verify_cert(context) == 1;
  if (is_good) out->authority = authority_of(X509_STORE_CTX_get0_chain(context));
  struct holt_tls_verdict verdict = {.error = X509_STORE_CTX_get_error(context), .about = signer};
  X509_STORE_CTX_free(context);
  return is_good ? 0 : holt__tls_why_refused(&verdict, err);
}

static int identify(const X509 *signer, struct holt_signatory *out, struct holt_err *err) {
  struct tm tm;
  if (ASN1_TIME_to_tm(X509_get0_notBefore(signer), &tm) == 1) out->from_s = (int64_t)timegm(&tm);
  int rc = holt__tls_identify(signer, &out->identity, err);
  if (rc == 0) return holt_extension_read(signer, &out->rules, err);
  return rc;
}

int holt_transport_tls_check(const struct holt_transport *transport, const char *purpose,
                             struct holt_buf statement, struct holt_buf proof, struct holt_signatory *out,
                             struct holt_err *err) {
  struct holt_reader in = holt_reader(proof);
  STACK_OF(X509) *chain = sk_X509_new_null();
  HOLT_ASSERT(chain != NULL);
  *out = (struct holt_signatory){0};
  int rc = read_chain(&in, chain) ? 0 : holt_err_set(err, HOLT_EPROTOCOL, "the proof is malformed");
  X509 *signer = sk_X509_value(chain, 0);
  if (rc == 0) rc = judge(((const struct holt_tls *)transport)->keys, chain, out, err);
  if (rc == 0 && !is_signed_by(signer, purpose, statement, holt_read_bytes(&in, holt_reader_left(&in))))
    rc = holt_err_set(err, HOLT_EPROTOCOL, "the signature of the proof is wrong");
  if (rc == 0) rc = identify(signer, out, err);
  if (rc != 0) holt_signatory_close(out);
  sk_X509_pop_free(chain, X509_free);
  ERR_clear_error();
  return rc;
}
