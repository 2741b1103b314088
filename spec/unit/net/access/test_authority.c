/* The authority of a cluster: certificates and lists that OpenSSL accepts, and texts that are cut or garbled.
 */
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/rand.h"
#include "net/access/authority.h"
#include "net/access/certificate.h"
#include "net/access/extension.h"
#include "net/access/pem.h"
#include "unit.h"

enum { NOW = 1800000000, DAY = 24 * 60 * 60 };

static struct holt_buf view(const struct holt_writer *text) {
  return holt_buf(text->data, text->len);
}

static struct holt_writer new_authority(void) {
  struct holt_writer text = {0};
  holt_authority_new(NOW, &text, &text);
  return text;
}

static struct holt_writer issue(const struct holt_writer *authority, const char *name, const char *rules) {
  struct holt_grant grant = {.name = name, .rules = holt_buf_text(rules), .days = 365};
  struct holt_writer text = {0};
  struct holt_err err = {0};
  int rc = holt_authority_issue(view(authority), &grant, NOW, &text, &err);
  if (rc != 0) fail_msg("%s", err.message);
  return text;
}

/* What OpenSSL says of the first certificate of `node` at a time; `purpose` as in SSL_CTX. */
static int judge(const struct holt_writer *authority, const struct holt_writer *node,
                 const struct holt_writer *revoked, int64_t at_s, int purpose) {
  struct holt_pem trusted, shown, lists = {0};
  assert_int_equal(holt_pem_read(view(authority), &trusted, NULL), 0);
  assert_int_equal(holt_pem_read(view(node), &shown, NULL), 0);
  if (revoked != NULL) assert_int_equal(holt_pem_read(view(revoked), &lists, NULL), 0);
  X509_STORE *store = X509_STORE_new();
  X509_STORE_add_cert(store, sk_X509_value(trusted.certificates, 0));
  if (revoked != NULL) X509_STORE_add_crl(store, sk_X509_CRL_value(lists.lists, 0));
  X509_STORE_CTX *context = X509_STORE_CTX_new();
  X509_STORE_CTX_init(context, store, sk_X509_value(shown.certificates, 0), NULL);
  X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(context);
  X509_VERIFY_PARAM_set_time(param, at_s);
  X509_VERIFY_PARAM_set_purpose(param, purpose);
  X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_X509_STRICT | (revoked != NULL ? X509_V_FLAG_CRL_CHECK : 0));
  X509_verify_cert(context);
  int verdict = X509_STORE_CTX_get_error(context);
  X509_STORE_CTX_free(context);
  X509_STORE_free(store);
  holt_pem_free(&trusted);
  holt_pem_free(&shown);
  holt_pem_free(&lists);
  return verdict;
}

static void a_node_is_vouched_for_on_both_ends_of_a_link(void **state) {
  (void)state;
  struct holt_writer authority = new_authority(), other = new_authority(), node = issue(&authority, "n1", "");
  assert_int_equal(judge(&authority, &node, NULL, NOW, X509_PURPOSE_SSL_SERVER), X509_V_OK);
  assert_int_equal(judge(&authority, &node, NULL, NOW, X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  assert_int_equal(judge(&authority, &node, NULL, NOW - 60, X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  assert_int_equal(judge(&authority, &node, NULL, NOW + 364 * DAY, X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  assert_int_equal(judge(&authority, &node, NULL, NOW + 366 * DAY, X509_PURPOSE_SSL_CLIENT),
                   X509_V_ERR_CERT_HAS_EXPIRED);
  assert_int_not_equal(judge(&other, &node, NULL, NOW, X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  holt_writer_free(&authority);
  holt_writer_free(&other);
  holt_writer_free(&node);
}

static void a_certificate_says_name_rules_and_dates(void **state) {
  (void)state;
  struct holt_writer authority = new_authority(),
                     node = issue(&authority, "näher/1", "allow emit a.*;deny call >");
  holt_write_bytes(&node, authority.data,
                   (size_t)((uint8_t *)strstr((char *)authority.data, "-----BEGIN PRIV") - authority.data));
  struct holt_certificates found;
  assert_int_equal(holt_certificates_read(view(&node), &found, NULL), 0);
  assert_int_equal(found.count, 2);
  const struct holt_certificate *own = &found.items[0], *root = &found.items[1];
  assert_string_equal(own->name, "näher/1");
  assert_string_equal(own->rules, "allow emit a.*;deny call >");
  assert_int_equal(own->until_s, NOW + 365 * DAY);
  assert_true(own->has_key && own->is_vouched);
  assert_false(own->is_authority || own->is_revoked);
  assert_string_equal(own->issuer, root->name);
  assert_true(root->is_authority);
  assert_null(root->rules);
  holt_certificates_free(&found);
  holt_writer_free(&authority);
  holt_writer_free(&node);
}

static void a_revoked_certificate_is_refused_and_others_are_not(void **state) {
  (void)state;
  struct holt_writer authority = new_authority(), list = {0};
  struct holt_writer bad = issue(&authority, "bad", ""), good = issue(&authority, "good", "");
  struct holt_certificates found;
  assert_int_equal(holt_certificates_read(view(&bad), &found, NULL), 0);
  struct holt_revocation revoked = {.serial = found.items[0].serial, .at_s = NOW};
  assert_int_equal(holt_authority_revoke(view(&authority), &revoked, 1, 7, NOW, &list, NULL), 0);
  holt_certificates_free(&found);
  assert_int_equal(judge(&authority, &bad, &list, NOW, X509_PURPOSE_SSL_CLIENT), X509_V_ERR_CERT_REVOKED);
  assert_int_equal(judge(&authority, &good, &list, NOW, X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  assert_int_equal(judge(&authority, &good, &list, NOW + 360 * DAY, X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  assert_int_equal(holt_certificates_read(view(&list), &found, NULL), 0);
  assert_int_equal(found.list_count, 1);
  assert_int_equal(found.lists[0].number, 7);
  holt_certificates_free(&found);
  holt_writer_free(&authority);
  holt_writer_free(&bad);
  holt_writer_free(&good);
  holt_writer_free(&list);
}

static int try_issue(struct holt_buf authority, struct holt_grant grant, int64_t now_s) {
  struct holt_writer text = {0};
  struct holt_err err = {0};
  int rc = holt_authority_issue(authority, &grant, now_s, &text, &err);
  assert_int_equal(rc == 0, text.len > 0);
  assert_int_equal(rc != 0, err.message[0] != '\0');
  holt_writer_free(&text);
  return rc;
}

static void what_cannot_be_certified_is_refused(void **state) {
  (void)state;
  static const char *const names[] = {"", "a b", "a\nb", "\xff\xfe",
                                      "12345678901234567890123456789012345678901234567890123456789012345"};
  struct holt_writer authority = new_authority(), node = issue(&authority, "n1", "");
  struct holt_buf text = view(&authority);
  for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
    assert_int_equal(try_issue(text, (struct holt_grant){.name = names[i], .days = 1}, NOW), HOLT_EINVAL);
  struct holt_grant grant = {.name = "n2", .days = 1};
  assert_int_equal(try_issue(text, grant, NOW), 0);
  assert_int_equal(try_issue(text, (struct holt_grant){.name = "n2"}, NOW), HOLT_EINVAL);
  assert_int_equal(
      try_issue(text, (struct holt_grant){.name = "n2", .days = 1, .rules = holt_buf("\xff", 1)}, NOW),
      HOLT_EINVAL);
  assert_int_equal(try_issue(text, grant, NOW + (int64_t)HOLT_AUTHORITY_DAYS * DAY), HOLT_EEXPIRED);
  assert_int_equal(try_issue(view(&node), grant, NOW), HOLT_EINVAL); /* a node is no authority */
  struct holt_revocation revoked = {.serial = "12 or so"};
  struct holt_writer list = {0};
  assert_int_equal(holt_authority_revoke(text, &revoked, 1, 1, NOW, &list, NULL), HOLT_EINVAL);
  assert_int_equal(list.len, 0);
  holt_writer_free(&authority);
  holt_writer_free(&node);
}

/* An authority of other software: a key that takes no digest, and no key identifier. */
static void an_authority_of_other_software_will_do(void **state) {
  (void)state;
  EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
  X509 *certificate = X509_new();
  X509_NAME *name = X509_get_subject_name(certificate);
  X509_set_version(certificate, 2);
  X509_set_pubkey(certificate, key);
  X509_NAME_add_entry_by_txt(name, "O", MBSTRING_ASC, (const uint8_t *)"Shop", -1, -1, 0);
  X509_set_issuer_name(certificate, name);
  ASN1_TIME_set(X509_getm_notBefore(certificate), NOW - DAY);
  ASN1_TIME_set(X509_getm_notAfter(certificate), NOW + 100 * DAY);
  X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints, "critical,CA:TRUE");
  X509_add_ext(certificate, extension, -1);
  X509_EXTENSION_free(extension);
  assert_true(X509_sign(certificate, key, NULL) > 0);
  BIO *bio = BIO_new(BIO_s_mem());
  PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL);
  PEM_write_bio_X509(bio, certificate);
  struct holt_writer authority = {0};
  char *text;
  long len = BIO_get_mem_data(bio, &text);
  holt_write_bytes(&authority, text, (size_t)len);
  struct holt_writer node = issue(&authority, "n1", "");
  holt_write_bytes(&node, text, (size_t)len - 1);
  BIO_free(bio);
  X509_free(certificate);
  EVP_PKEY_free(key);
  struct holt_err err;
  struct holt_certificates found;
  assert_int_equal(holt_certificates_read(view(&node), &found, &err), HOLT_EINVAL); /* two private keys */
  holt_writer_free(&node);
  node = issue(&authority, "n1", "");
  assert_int_equal(holt_certificates_read(view(&node), &found, &err), 0);
  assert_string_equal(found.items[0].issuer, "O = Shop");
  assert_int_equal(found.items[0].until_s, NOW + 100 * DAY); /* not longer than its authority */
  holt_certificates_free(&found);
  holt_writer_free(&node);
  holt_writer_free(&authority);
}

/* What holt_extension_read says of a certificate whose extension has these bytes, `times` times. */
static int read_rules(const void *bytes, int len, int times, char **rules) {
  X509 *certificate = X509_new();
  ASN1_OBJECT *object = OBJ_txt2obj(HOLT_RULES_OID, 1);
  ASN1_OCTET_STRING *value = ASN1_OCTET_STRING_new();
  ASN1_OCTET_STRING_set(value, bytes, len);
  X509_EXTENSION *extension = X509_EXTENSION_create_by_OBJ(NULL, object, 0, value);
  for (int i = 0; i < times; i++) X509_add_ext(certificate, extension, -1);
  int rc = holt_extension_read(certificate, rules, NULL);
  X509_EXTENSION_free(extension);
  ASN1_OCTET_STRING_free(value);
  ASN1_OBJECT_free(object);
  X509_free(certificate);
  return rc;
}

static void rules_that_are_no_text_are_refused(void **state) {
  (void)state;
  char *rules;
  assert_int_equal(read_rules("", 0, 0, &rules), 0);
  assert_null(rules);
  assert_int_equal(read_rules("\x0c\x02hi", 4, 1, &rules), 0);
  assert_string_equal(rules, "hi");
  free(rules);
  assert_int_equal(read_rules("\x0c\x02hi", 4, 2, &rules), HOLT_ECORRUPT); /* which of the two counts? */
  assert_int_equal(read_rules("", 0, 1, &rules), HOLT_ECORRUPT);
  assert_int_equal(read_rules("\x0c\x02h", 3, 1, &rules), HOLT_ECORRUPT);
  assert_int_equal(read_rules("\x0c\x02hi!", 5, 1, &rules), HOLT_ECORRUPT);
  assert_int_equal(read_rules("\x0c\x02h\0", 4, 1, &rules), HOLT_ECORRUPT);
  assert_int_equal(read_rules("\x16\x02hi", 4, 1, &rules), HOLT_ECORRUPT); /* an IA5String */
  struct holt_rand rand;
  holt_rand_seed(&rand, 11);
  for (unsigned round = 0; round < sample_of(20000, 2000); round++) {
    uint8_t bytes[12] = {0x0c};
    int len = (int)holt_rand_below(&rand, sizeof bytes + 1);
    for (int i = 1; i < len; i++) bytes[i] = (uint8_t)holt_rand_below(&rand, i == 1 ? 16 : 256);
    if (read_rules(bytes, len, 1, &rules) == 0) free(rules);
  }
}

static void a_cut_text_is_refused_or_has_fewer_parts(void **state) {
  (void)state;
  struct holt_writer authority = new_authority(), node = issue(&authority, "n1", "allow emit a.*"),
                     list = {0};
  assert_int_equal(holt_authority_revoke(view(&authority), NULL, 0, 1, NOW, &list, NULL), 0);
  holt_write_bytes(&node, list.data, list.len);
  size_t refused = 0, step = sample_step(7);
  for (size_t len = (node.len - 1) % step; len < node.len; len += step) {
    struct holt_certificates found;
    struct holt_err err = {0};
    int rc = holt_certificates_read(holt_buf(node.data, len), &found, &err);
    refused += rc != 0;
    if (rc != 0) assert_true(rc == HOLT_ECORRUPT || rc == HOLT_EINVAL);
    if (rc != 0) continue;
    assert_true(found.list_count == 0 || len == node.len - 1); /* without its last line end it is whole */
    holt_certificates_free(&found);
  }
  assert_true(refused > node.len / step / 2);
  holt_writer_free(&authority);
  holt_writer_free(&node);
  holt_writer_free(&list);
}

static void garbled_texts_do_no_harm(void **state) {
  (void)state;
  struct holt_writer text = new_authority();
  size_t refused = 0;
  struct holt_rand rand;
  holt_rand_seed(&rand, 7);
  unsigned rounds = sample_of(2000, 120);
  for (unsigned round = 0; round < rounds; round++) {
    size_t at = (size_t)holt_rand_below(&rand, text.len);
    uint8_t before = text.data[at];
    text.data[at] = (uint8_t)holt_rand_below(&rand, 256);
    struct holt_certificates found;
    if (holt_certificates_read(view(&text), &found, NULL) == 0) holt_certificates_free(&found);
    refused += try_issue(view(&text), (struct holt_grant){.name = "n2", .days = 1}, NOW) != 0;
    text.data[at] = before;
  }
  assert_true(refused > rounds / 4);
  holt_writer_free(&text);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_node_is_vouched_for_on_both_ends_of_a_link),
      cmocka_unit_test(a_certificate_says_name_rules_and_dates),
      cmocka_unit_test(a_revoked_certificate_is_refused_and_others_are_not),
      cmocka_unit_test(what_cannot_be_certified_is_refused),
      cmocka_unit_test(an_authority_of_other_software_will_do),
      cmocka_unit_test(rules_that_are_no_text_are_refused),
      cmocka_unit_test(a_cut_text_is_refused_or_has_fewer_parts),
      cmocka_unit_test(garbled_texts_do_no_harm),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
