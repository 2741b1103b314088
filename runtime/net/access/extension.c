#include "net/access/extension.h"

#include <limits.h>
#include <openssl/asn1.h>
#include <openssl/err.h>
#include <openssl/objects.h>

#include "base/assert.h"
#include "base/mem.h"

static ASN1_OBJECT *rules_object(void) {
  ASN1_OBJECT *object = OBJ_txt2obj(HOLT_RULES_OID, 1);
  HOLT_ASSERT(object != NULL);
  return object;
}

int holt_extension_add(X509 *certificate, struct holt_buf rules, struct holt_err *err) {
  ASN1_STRING *text = NULL;
  if (rules.len > INT_MAX ||
      ASN1_mbstring_copy(&text, rules.data, (int)rules.len, MBSTRING_UTF8, B_ASN1_UTF8STRING) < 0) {
    ERR_clear_error();
    return holt_err_set(err, HOLT_EINVAL, "the rules are not UTF-8");
  }
  uint8_t *der = NULL;
  int len = i2d_ASN1_UTF8STRING(text, &der);
  ASN1_STRING_free(text);
  HOLT_ASSERT(len > 0);
  ASN1_OCTET_STRING *value = ASN1_OCTET_STRING_new();
  HOLT_ASSERT(value != NULL);
  ASN1_STRING_set0(value, der, len);
  ASN1_OBJECT *object = rules_object();
  X509_EXTENSION *extension = X509_EXTENSION_create_by_OBJ(NULL, object, 0, value);
  HOLT_ASSERT(extension != NULL);
  int rc = X509_add_ext(certificate, extension, -1);
  HOLT_ASSERT(rc == 1);
  X509_EXTENSION_free(extension);
  ASN1_OBJECT_free(object);
  ASN1_OCTET_STRING_free(value);
  return 0;
}

int holt_extension_read(const X509 *certificate, char **rules, struct holt_err *err) {
  *rules = NULL;
  ASN1_OBJECT *object = rules_object();
  int at = X509_get_ext_by_OBJ(certificate, object, -1);
  bool is_twice = at >= 0 && X509_get_ext_by_OBJ(certificate, object, at) >= 0;
  ASN1_OBJECT_free(object);
  if (at < 0) return 0;
  const ASN1_OCTET_STRING *value = X509_EXTENSION_get_data(X509_get_ext(certificate, at));
  const uint8_t *der = ASN1_STRING_get0_data(value), *end = der + ASN1_STRING_length(value);
  ASN1_UTF8STRING *text = is_twice ? NULL : d2i_ASN1_UTF8STRING(NULL, &der, ASN1_STRING_length(value));
  bool is_whole = text != NULL && der == end;
  if (is_whole) {
    const char *bytes = (const char *)ASN1_STRING_get0_data(text);
    size_t len = (size_t)ASN1_STRING_length(text);
    is_whole = memchr(bytes, '\0', len) == NULL;
    if (is_whole) *rules = holt_strndup(bytes, len);
  }
  ASN1_UTF8STRING_free(text);
  ERR_clear_error();
  return is_whole ? 0 : holt_err_set(err, HOLT_ECORRUPT, "the rules in the certificate cannot be read");
}
