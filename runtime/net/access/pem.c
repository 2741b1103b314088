#include "net/access/pem.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/assert.h"

static bool ends_with(const char *text, const char *end) {
  size_t len = strlen(text), end_len = strlen(end);
  return len >= end_len && strcmp(text + len - end_len, end) == 0;
}

/* One part; false: it is damaged. A private key goes to `*key`, which the caller frees. Parts of other kinds,
 * such as EC PARAMETERS, are passed over. */
static bool take(struct holt_pem *pem, const char *kind, const uint8_t *der, long len, EVP_PKEY **key) {
  if (strcmp(kind, PEM_STRING_X509) == 0 || strcmp(kind, PEM_STRING_X509_OLD) == 0) {
    X509 *certificate = d2i_X509(NULL, &der, len);
    return certificate != NULL && sk_X509_push(pem->certificates, certificate) > 0;
  }
  if (strcmp(kind, PEM_STRING_X509_CRL) == 0) {
    X509_CRL *list = d2i_X509_CRL(NULL, &der, len);
    return list != NULL && sk_X509_CRL_push(pem->lists, list) > 0;
  }
  if (ends_with(kind, "PRIVATE KEY")) {
    *key = d2i_AutoPrivateKey(NULL, &der, len);
    return *key != NULL;
  }
  return true;
}

/* `key` is taken. A text has its key twice if one file was named as both the certificate and the key. */
static int keep_key(struct holt_pem *pem, EVP_PKEY *key, struct holt_err *err) {
  if (pem->key == NULL) {
    pem->key = key;
    return 0;
  }
  bool is_same = EVP_PKEY_eq(pem->key, key) == 1;
  EVP_PKEY_free(key);
  return is_same ? 0 : holt_err_set(err, HOLT_EINVAL, "there is more than one private key in it");
}

static int check(const char *kind, const char *header, struct holt_err *err) {
  if (!ends_with(kind, "PRIVATE KEY")) return 0;
  if (strstr(header, "ENCRYPTED") == NULL && strstr(kind, "ENCRYPTED") == NULL) return 0;
  return holt_err_set(err, HOLT_EINVAL,
                      "the private key has a passphrase; take it off: openssl pkey -in FILE -out NEW");
}

static bool is_end(void) {
  unsigned long error = ERR_peek_last_error();
  return ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
}

static int read_parts(BIO *bio, struct holt_pem *pem, struct holt_err *err) {
  for (size_t count = 0;; count++) {
    char *kind = NULL, *header = NULL;
    uint8_t *der = NULL;
    long len = 0;
    ERR_clear_error();
    if (PEM_read_bio(bio, &kind, &header, &der, &len) != 1) {
      if (!is_end())
        return holt_err_set(err, HOLT_ECORRUPT, "part %zu of the PEM text is cut or garbled", count + 1);
      return count > 0 ? 0 : holt_err_set(err, HOLT_EINVAL, "there is no PEM text (-----BEGIN …) in it");
    }
    EVP_PKEY *key = NULL;
    int rc = check(kind, header, err);
    if (rc == 0 && !take(pem, kind, der, len, &key))
      rc = holt_err_set(err, HOLT_ECORRUPT, "part %zu of the PEM text, %.40s, is damaged", count + 1, kind);
    if (key != NULL) rc = keep_key(pem, key, err);
    OPENSSL_free(kind);
    OPENSSL_free(header);
    OPENSSL_clear_free(der, (size_t)len);
    if (rc != 0) return rc;
  }
}

int holt_pem_read(struct holt_buf text, struct holt_pem *out, struct holt_err *err) {
  *out = (struct holt_pem){0};
  if (text.len > HOLT_PEM_MAX)
    return holt_err_set(err, HOLT_ETOOLARGE, "a PEM text may have %d bytes, not %zu", HOLT_PEM_MAX, text.len);
  BIO *bio = BIO_new_mem_buf(text.len > 0 ? (const void *)text.data : "", (int)text.len);
  out->certificates = sk_X509_new_null();
  out->lists = sk_X509_CRL_new_null();
  HOLT_ASSERT(bio != NULL);
  HOLT_ASSERT(out->certificates != NULL && out->lists != NULL);
  int rc = read_parts(bio, out, err);
  BIO_free(bio);
  ERR_clear_error();
  if (rc != 0) holt_pem_free(out);
  return rc;
}

void holt_pem_free(struct holt_pem *pem) {
  sk_X509_pop_free(pem->certificates, X509_free);
  sk_X509_CRL_pop_free(pem->lists, X509_CRL_free);
  EVP_PKEY_free(pem->key);
  *pem = (struct holt_pem){0};
}

X509 *holt_pem_own(const struct holt_pem *pem) {
  X509 *found = NULL;
  for (int i = 0; pem->key != NULL && found == NULL && i < sk_X509_num(pem->certificates); i++) {
    X509 *certificate = sk_X509_value(pem->certificates, i);
    if (X509_check_private_key(certificate, pem->key) == 1) found = certificate;
  }
  ERR_clear_error();
  return found;
}

static bool has_signed(X509 *issuer, X509 *certificate) {
  bool is_signer = X509_check_issued(issuer, certificate) == X509_V_OK &&
                   X509_verify(certificate, X509_get0_pubkey(issuer)) == 1;
  ERR_clear_error();
  return is_signer;
}

X509 *holt_pem_issuer(const struct holt_pem *pem, X509 *certificate) {
  for (int i = 0; i < sk_X509_num(pem->certificates); i++) {
    X509 *issuer = sk_X509_value(pem->certificates, i);
    if (has_signed(issuer, certificate)) return issuer;
  }
  return NULL;
}

static bool expires_before(const X509 *one, const X509 *other) {
  return ASN1_TIME_compare(X509_get0_notAfter(one), X509_get0_notAfter(other)) == -1;
}

static X509 *longest_lived_issuer(const struct holt_pem *pem, X509 *certificate) {
  X509 *found = NULL;
  if (X509_get_extension_flags(certificate) & EXFLAG_SS) return NULL;
  for (int i = 0; i < sk_X509_num(pem->certificates); i++) {
    X509 *issuer = sk_X509_value(pem->certificates, i);
    if (found != NULL && !expires_before(found, issuer)) continue;
    if (has_signed(issuer, certificate)) found = issuer;
  }
  return found;
}

X509 *holt_pem_first_to_expire(const struct holt_pem *pem, X509 *certificate) {
  X509 *first = certificate;
  int steps_max = sk_X509_num(pem->certificates); /* Authorities may sign each other. */
  for (int i = 0; i < steps_max; i++) {
    certificate = longest_lived_issuer(pem, certificate);
    if (certificate == NULL) break;
    if (expires_before(certificate, first)) first = certificate;
  }
  return first;
}

bool holt_pem_seconds(const ASN1_TIME *time, int64_t *seconds) {
  struct tm parts;
  bool is_time = time != NULL && ASN1_TIME_to_tm(time, &parts) == 1;
  if (is_time) *seconds = timegm(&parts);
  ERR_clear_error();
  return is_time;
}
