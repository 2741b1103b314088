/* tls_keys.c - keys from PEM, and what a certificate proves.
 *
 * - the private key chooses the node's certificate among those of the text; every certificate of an authority
 *   in it is trusted, an intermediate one too, unless a list revokes it or an authority above it.
 * - the other side gets the node's certificate and all intermediate ones above it.
 * - revocation lists count for as long as there is no newer one of the same authority, past their end as
 * well: a list that was not renewed must not stop a cluster. An authority without a list has revoked nothing.
 * - no session is resumed: each connection has its certificates judged anew, and a ticket would be one more
 *   message for each. */
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/access/extension.h"
#include "net/access/pem.h"
#include "net/transport/tls_impl.h"

enum { DATE_BYTES = 32 };

/* --- What a certificate proves -------------------------------------------------------------------- */

static void add_name(struct holt_writer *names, const ASN1_STRING *string) {
  const uint8_t *text = ASN1_STRING_get0_data(string);
  size_t len = (size_t)ASN1_STRING_length(string);
  if (len == 0 || memchr(text, '\0', len) != NULL) return;
  holt_write_bytes(names, text, len);
  holt_write_u8(names, 0);
}

static void add_dns_names(struct holt_writer *names, const X509 *certificate) {
  GENERAL_NAMES *list = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
  for (int i = 0; i < sk_GENERAL_NAME_num(list); i++) {
    const GENERAL_NAME *name = sk_GENERAL_NAME_value(list, i);
    if (name->type == GEN_DNS) add_name(names, name->d.dNSName);
  }
  GENERAL_NAMES_free(list);
}

static int read_rules(const X509 *certificate, struct holt_rules **out, struct holt_err *err) {
  char *text;
  *out = NULL;
  int rc = holt_extension_read(certificate, &text, err);
  if (rc == 0 && text != NULL) rc = holt_rules_read(holt_buf_text(text), out, err);
  free(text);
  return rc;
}

static int64_t seconds_of(const ASN1_TIME *time) {
  struct tm tm;
  return ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

int holt__tls_identify(const X509 *certificate, struct holt_identity **out, struct holt_err *err) {
  struct holt_writer names = {0};
  const X509_NAME *subject = X509_get_subject_name(certificate);
  int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at >= 0) add_name(&names, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  add_dns_names(&names, certificate);
  if (names.len == 0) holt_write_bytes(&names, "(no name)", sizeof "(no name)"); /* no node has a space */
  holt_write_u8(&names, 0);
  struct holt_rules *rules;
  int rc = read_rules(certificate, &rules, err);
  *out = holt_identity_new((const char *)names.data, rules);
  (*out)->from_s = seconds_of(X509_get0_notBefore(certificate));
  (*out)->until_s = seconds_of(X509_get0_notAfter(certificate));
  (*out)->chain_until_s = (*out)->until_s;
  holt_writer_free(&names);
  if (rc == 0) return 0;
  holt_err_prefix(err, "the certificate of '%s'", (*out)->names);
  if (err != NULL) err->code = HOLT_EDENIED;
  return HOLT_EDENIED;
}

void holt__tls_limit_by_chain(struct holt_identity *identity, const STACK_OF(X509) * chain) {
  for (int i = 0; i < sk_X509_num(chain); i++) {
    int64_t until_s = seconds_of(X509_get0_notAfter(sk_X509_value(chain, i)));
    if (until_s < identity->chain_until_s) identity->chain_until_s = until_s;
  }
}

/* --- Keys ----------------------------------------------------------------------------------------- */

static SSL_CTX *new_context(bool is_web) {
  SSL_CTX *context = SSL_CTX_new(TLS_method());
  HOLT_ASSERT(context != NULL);
  SSL_CTX_set_min_proto_version(context, is_web ? TLS1_2_VERSION : TLS1_3_VERSION);
  SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20"); /* of TLS 1.2 */
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_ciphersuites(
      context,
      "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"); /* fastest first */
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  if (!is_web)
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, holt__tls_on_verify);
  return context;
}

/* Whether the same authority has made a later list. OpenSSL compares dates, which are whole seconds. */
static bool is_outdated(const X509_CRL *list, const struct holt_pem *pem) {
  ASN1_INTEGER *number = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
  bool is_found = false;
  for (int i = 0; number != NULL && !is_found && i < sk_X509_CRL_num(pem->lists); i++) {
    const X509_CRL *other = sk_X509_CRL_value(pem->lists, i);
    if (X509_NAME_cmp(X509_CRL_get_issuer(list), X509_CRL_get_issuer(other)) != 0) continue;
    ASN1_INTEGER *later = X509_CRL_get_ext_d2i(other, NID_crl_number, NULL, NULL);
    is_found = later != NULL && ASN1_INTEGER_cmp(later, number) > 0;
    ASN1_INTEGER_free(later);
  }
  ASN1_INTEGER_free(number);
  return is_found;
}

static bool is_root(X509 *certificate) {
  return (X509_get_extension_flags(certificate) & EXFLAG_SS) != 0;
}

static bool is_listed(X509 *certificate, const struct holt_pem *pem) {
  X509 *issuer = holt_pem_issuer(pem, certificate);
  for (int i = 0; i < sk_X509_CRL_num(pem->lists); i++) {
    X509_CRL *list = sk_X509_CRL_value(pem->lists, i);
    X509_REVOKED *entry;
    if (X509_CRL_get0_by_cert(list, &entry, certificate) != 1 || is_outdated(list, pem)) continue;
    if (issuer == NULL || X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1) return true;
  }
  return false;
}

/* OpenSSL ends a chain at its first trusted authority and cannot check the lists above that one. */
static bool is_revoked(X509 *authority, const struct holt_pem *pem) {
  int steps_max = sk_X509_num(pem->certificates); /* authorities may sign each other */
  for (int i = 0; i < steps_max && authority != NULL && !is_root(authority); i++) {
    if (is_listed(authority, pem)) return true;
    authority = holt_pem_issuer(pem, authority);
  }
  return false;
}

/* Returns how many authorities there are. */
static int trust(X509_STORE *store, const struct holt_pem *pem) {
  int authorities = 0;
  for (int i = 0; i < sk_X509_num(pem->certificates); i++) {
    X509 *certificate = sk_X509_value(pem->certificates, i);
    if (X509_check_ca(certificate) == 0) continue;
    authorities++;
    if (!is_revoked(certificate, pem)) X509_STORE_add_cert(store, certificate);
  }
  for (int i = 0; i < sk_X509_CRL_num(pem->lists); i++) {
    X509_CRL *list = sk_X509_CRL_value(pem->lists, i);
    if (!is_outdated(list, pem)) X509_STORE_add_crl(store, list);
  }
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  if (sk_X509_CRL_num(pem->lists) > 0)
    X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
  return authorities;
}

/* False: it is a root, which the other side has, or in the chain already. */
static bool add_to_chain(SSL_CTX *context, X509 *authority) {
  if (is_root(authority)) return false;
  STACK_OF(X509) *chain = NULL;
  SSL_CTX_get0_chain_certs(context, &chain);
  for (int i = 0; i < sk_X509_num(chain); i++)
    if (X509_cmp(sk_X509_value(chain, i), authority) == 0) return false;
  return SSL_CTX_add1_chain_cert(context, authority) == 1;
}

/* The issuers of `own`, from the bottom up. A web server sends the other authorities of its file as well: a
 * cross-signed one leads some clients to their root. */
static void set_chain(SSL_CTX *context, X509 *own, const struct holt_pem *pem, bool is_web) {
  X509 *issuer = holt_pem_issuer(pem, own);
  while (issuer != NULL && add_to_chain(context, issuer)) issuer = holt_pem_issuer(pem, issuer);
  for (int i = 0; is_web && i < sk_X509_num(pem->certificates); i++) {
    X509 *other = sk_X509_value(pem->certificates, i);
    if (X509_cmp(other, own) != 0 && X509_check_ca(other) > 0) add_to_chain(context, other);
  }
}

static int fill(struct holt_tls_keys *keys, const struct holt_pem *pem, bool is_web, struct holt_err *err) {
  X509 *own = holt_pem_own(pem);
  if (pem->key == NULL && is_web)
    return holt_err_set(err, HOLT_EINVAL,
                        "there is no private key in it; add the certificate's key, or name both files");
  if (pem->key == NULL)
    return holt_err_set(
        err, HOLT_EINVAL,
        "there is no private key in it; a node needs its certificate, its private key and the "
        "certificate of the authority in one file");
  if (sk_X509_num(pem->certificates) == 0)
    return holt_err_set(err, HOLT_EINVAL, "there is no certificate in it, only a private key");
  if (own == NULL)
    return holt_err_set(err, HOLT_EINVAL,
                        "its private key fits none of its certificates; put the key that was made for the "
                        "node's certificate into it");
  if (trust(SSL_CTX_get_cert_store(keys->context), pem) == 0 && !is_web)
    return holt_err_set(err, HOLT_EINVAL,
                        "there is no certificate of an authority in it, so no other node could be trusted");
  int rc = holt__tls_identify(own, &keys->identity, err);
  if (rc != 0) return rc;
  keys->identity->chain_until_s = seconds_of(X509_get0_notAfter(holt_pem_first_to_expire(pem, own)));
  if (SSL_CTX_use_certificate(keys->context, own) != 1 ||
      SSL_CTX_use_PrivateKey(keys->context, pem->key) != 1) {
    const char *why = ERR_reason_error_string(ERR_peek_error());
    return holt_err_set(err, HOLT_EINVAL, "the certificate of '%s' cannot be used: %s", keys->identity->names,
                        why != NULL ? why : "OpenSSL refuses it");
  }
  set_chain(keys->context, own, pem, is_web);
  return 0;
}

static const char *date_of(int64_t seconds, char out[DATE_BYTES]) {
  time_t time = (time_t)seconds;
  struct tm tm;
  if (gmtime_r(&time, &tm) == NULL) return "(no date)";
  strftime(out, DATE_BYTES, "%Y-%m-%d %H:%M UTC", &tm);
  return out;
}

int holt_tls_check_dates(const struct holt_identity *own, int64_t now_s, struct holt_err *err) {
  char limit[DATE_BYTES], now[DATE_BYTES];
  if (now_s > own->until_s)
    return holt_err_set(err, HOLT_EEXPIRED,
                        "the certificate of '%s' expired on %s, and its machine's clock says %s; correct the "
                        "clock, or make a new one (holt keys renew %s)",
                        own->names, date_of(own->until_s, limit), date_of(now_s, now), own->names);
  if (now_s < own->from_s)
    return holt_err_set(err, HOLT_EEXPIRED,
                        "the certificate of '%s' is not valid before %s, and its machine's clock says %s; "
                        "correct the clock",
                        own->names, date_of(own->from_s, limit), date_of(now_s, now));
  return 0;
}

int holt__tls_keys_check_revoked(const struct holt_tls_keys *keys, struct holt_err *err) {
  X509 *own = SSL_CTX_get0_certificate(keys->context);
  const char *name = keys->identity->names;
  STACK_OF(X509) *chain = NULL;
  SSL_CTX_get0_chain_certs(keys->context, &chain);
  if (holt__tls_judge_again(keys, own, chain, err) != HOLT_EREVOKED)
    return 0; /* others may trust its authority */
  return holt_err_set(err, HOLT_EREVOKED,
                      "the certificate of '%s' was revoked; make a new one (holt keys issue %s)", name, name);
}

int holt__tls_keys_new(struct holt_buf text, bool is_web, struct holt_tls_keys **out, struct holt_err *err) {
  struct holt_pem pem;
  int rc = holt_pem_read(text, &pem, err);
  if (rc != 0) return rc;
  struct holt_tls_keys *keys = holt_alloc(sizeof *keys);
  *keys = (struct holt_tls_keys){.context = new_context(is_web)};
  rc = fill(keys, &pem, is_web, err);
  holt_pem_free(&pem);
  ERR_clear_error();
  if (rc != 0) {
    holt__tls_keys_free(keys);
    return rc;
  }
  *out = keys;
  return 0;
}

/* A text without authorities names the very certificates to accept, such as a self-signed one. */
static int trust_text(X509_STORE *store, struct holt_buf text, struct holt_err *err) {
  struct holt_pem pem;
  int rc = holt_pem_read(text, &pem, err);
  if (rc != 0) return rc;
  int count = sk_X509_num(pem.certificates);
  if (trust(store, &pem) == 0)
    for (int i = 0; i < count; i++) X509_STORE_add_cert(store, sk_X509_value(pem.certificates, i));
  holt_pem_free(&pem);
  return count > 0 ? 0 : holt_err_set(err, HOLT_EINVAL, "there is no certificate in it");
}

/* The store is a new one: authorities in the text of the keys are not trusted. */
static int set_verification(SSL_CTX *context, const struct holt_tls_socket_config *config,
                            struct holt_err *err) {
  if (config->authority.data == NULL && config->bundle == NULL) return 0;
  X509_STORE *store = X509_STORE_new();
  HOLT_ASSERT(store != NULL);
  SSL_CTX_set_cert_store(context, store);
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, holt__tls_on_verify);
  if (config->authority.data != NULL) return trust_text(store, config->authority, err);
  if (X509_STORE_load_file(store, config->bundle) == 1) return 0;
  return holt_err_set(err, HOLT_EINVAL, "no certificates can be read from it");
}

int holt__tls_keys_for_sockets(const struct holt_tls_socket_config *config, struct holt_tls_keys **out,
                               struct holt_err *err) {
  struct holt_tls_keys *keys = NULL;
  if (config->keys.data != NULL) {
    int rc = holt__tls_keys_new(config->keys, true, &keys, err);
    if (rc != 0) return rc;
  } else {
    keys = holt_alloc(sizeof *keys);
    keys->context = new_context(true);
  }
  int rc = set_verification(keys->context, config, err);
  ERR_clear_error();
  if (rc != 0) {
    holt__tls_keys_free(keys);
    return rc;
  }
  *out = keys;
  return 0;
}

void holt__tls_keys_free(struct holt_tls_keys *keys) {
  if (keys == NULL) return;
  holt_identity_release(keys->identity);
  SSL_CTX_free(keys->context);
  free(keys);
}

static char *rules_text(const struct holt_tls_keys *keys) {
  char *text;
  int rc = holt_extension_read(SSL_CTX_get0_certificate(keys->context), &text, NULL);
  HOLT_ASSERT(rc == 0); /* holt__tls_keys_new has read it */
  return text;
}

bool holt__tls_has_same_rules(const struct holt_tls_keys *one, const struct holt_tls_keys *other) {
  char *rules = rules_text(one), *others = rules_text(other);
  bool is_same = rules == NULL || others == NULL ? rules == others : strcmp(rules, others) == 0;
  free(rules);
  free(others);
  return is_same;
}

static int forgive_time(int is_good, X509_STORE_CTX *context) {
  int error = X509_STORE_CTX_get_error(context);
  return is_good || error == X509_V_ERR_CERT_HAS_EXPIRED || error == X509_V_ERR_CERT_NOT_YET_VALID ||
         holt__tls_is_forgiven(context);
}

int holt__tls_judge_again(const struct holt_tls_keys *keys, X509 *certificate, STACK_OF(X509) * chain,
                          struct holt_err *err) {
  X509_STORE_CTX *context = X509_STORE_CTX_new();
  HOLT_ASSERT(context != NULL);
  int rc = X509_STORE_CTX_init(context, SSL_CTX_get_cert_store(keys->context), certificate, chain);
  HOLT_ASSERT(rc == 1);
  X509_STORE_CTX_set_verify_cb(context, forgive_time);
  bool is_good = X509_verify_cert(context) == 1;
  struct holt_tls_verdict verdict = {.error = X509_STORE_CTX_get_error(context), .about = certificate};
  X509_STORE_CTX_free(context);
  ERR_clear_error();
  return is_good ? 0 : holt__tls_why_refused(&verdict, err);
}
