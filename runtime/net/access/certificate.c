#include "net/access/certificate.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/access/extension.h"
#include "net/access/pem.h"

/* The common name, when it is a plain text. */
static char *common_name(const X509_NAME *name) {
  int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
  if (at < 0) return NULL;
  uint8_t *text = NULL;
  int len = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
  bool is_plain = len > 0;
  for (int i = 0; i < len; i++) is_plain = is_plain && text[i] >= ' ' && text[i] != 0x7f;
  char *copy = is_plain ? holt_strndup((const char *)text, (size_t)len) : NULL;
  OPENSSL_free(text);
  return copy;
}

static char *name_text(const X509_NAME *name) {
  char *text = common_name(name);
  if (text != NULL) return text;
  BIO *bio = BIO_new(BIO_s_mem());
  HOLT_ASSERT(bio != NULL);
  X509_NAME_print_ex(bio, name, 0, XN_FLAG_ONELINE);
  char *bytes;
  long len = BIO_get_mem_data(bio, &bytes);
  text = holt_strndup(len > 0 ? bytes : "", len > 0 ? (size_t)len : 0);
  BIO_free(bio);
  return text;
}

static char *serial_text(const X509 *certificate) {
  BIGNUM *number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), NULL);
  char *digits = number != NULL ? BN_bn2hex(number) : NULL;
  char *text = holt_strdup(digits != NULL ? digits : "");
  OPENSSL_free(digits);
  BN_free(number);
  return text;
}

static bool is_revoked(const struct holt_pem *pem, X509 *certificate, X509 *issuer) {
  for (int i = 0; i < sk_X509_CRL_num(pem->lists); i++) {
    X509_CRL *list = sk_X509_CRL_value(pem->lists, i);
    X509_REVOKED *entry = NULL;
    if (X509_NAME_cmp(X509_CRL_get_issuer(list), X509_get_subject_name(issuer)) == 0 &&
        X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1 &&
        X509_CRL_get0_by_cert(list, &entry, certificate) == 1)
      return true;
  }
  return false;
}

/* What was filled in before an error is released by the caller. */
static int fill(struct holt_certificate *out, const struct holt_pem *pem, X509 *certificate,
                struct holt_err *err) {
  if (!holt_pem_seconds(X509_get0_notBefore(certificate), &out->from_s) ||
      !holt_pem_seconds(X509_get0_notAfter(certificate), &out->until_s))
    return holt_err_set(err, HOLT_ECORRUPT, "a certificate does not say how long it is valid");
  out->chain_until_s = out->until_s;
  (void)holt_pem_seconds(X509_get0_notAfter(holt_pem_first_to_expire(pem, certificate)), &out->chain_until_s);
  int rc = holt_extension_read(certificate, &out->rules, err);
  if (rc != 0) return rc;
  X509 *issuer = holt_pem_issuer(pem, certificate);
  out->name = name_text(X509_get_subject_name(certificate));
  out->issuer = name_text(X509_get_issuer_name(certificate));
  out->serial = serial_text(certificate);
  out->is_authority = X509_check_ca(certificate) == 1;
  out->has_key = pem->key != NULL && X509_check_private_key(certificate, pem->key) == 1;
  out->is_vouched = issuer != NULL;
  out->is_revoked = issuer != NULL && is_revoked(pem, certificate, issuer);
  return 0;
}

static uint64_t number_of(const X509_CRL *list) {
  ASN1_INTEGER *number = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
  uint64_t value = 0;
  if (number != NULL && ASN1_INTEGER_get_uint64(&value, number) != 1) value = 0;
  ASN1_INTEGER_free(number);
  return value;
}

static bool has_signer(const struct holt_pem *pem, X509_CRL *list) {
  for (int i = 0; i < sk_X509_num(pem->certificates); i++) {
    const X509 *issuer = sk_X509_value(pem->certificates, i);
    if (X509_NAME_cmp(X509_CRL_get_issuer(list), X509_get_subject_name(issuer)) != 0) continue;
    if (X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1) return true;
  }
  return false;
}

int holt_certificates_read(struct holt_buf text, struct holt_certificates *out, struct holt_err *err) {
  struct holt_pem pem;
  *out = (struct holt_certificates){0};
  int rc = holt_pem_read(text, &pem, err);
  if (rc != 0) return rc;
  out->count = (size_t)sk_X509_num(pem.certificates);
  out->list_count = (size_t)sk_X509_CRL_num(pem.lists);
  out->items = holt_alloc((out->count + 1) * sizeof *out->items);
  out->lists = holt_alloc((out->list_count + 1) * sizeof *out->lists);
  out->has_key = pem.key != NULL;
  for (size_t i = 0; rc == 0 && i < out->count; i++)
    rc = fill(&out->items[i], &pem, sk_X509_value(pem.certificates, (int)i), err);
  for (size_t i = 0; i < out->list_count; i++) {
    X509_CRL *list = sk_X509_CRL_value(pem.lists, (int)i);
    out->lists[i] = (struct holt_revoked_list){.issuer = name_text(X509_CRL_get_issuer(list)),
                                               .number = number_of(list),
                                               .is_vouched = has_signer(&pem, list)};
  }
  holt_pem_free(&pem);
  ERR_clear_error();
  if (rc != 0) holt_certificates_free(out);
  return rc;
}

void holt_certificates_free(struct holt_certificates *certificates) {
  for (size_t i = 0; i < certificates->count; i++) {
    struct holt_certificate *item = &certificates->items[i];
    free(item->name);
    free(item->issuer);
    free(item->serial);
    free(item->rules);
  }
  for (size_t i = 0; i < certificates->list_count; i++) free(certificates->lists[i].issuer);
  free(certificates->items);
  free(certificates->lists);
  *certificates = (struct holt_certificates){0};
}
