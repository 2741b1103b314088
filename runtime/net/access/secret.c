/* secret.c - a key from the secret by scrypt (RFC 7914), proofs by HMAC-SHA256 (RFC 2104). */
#include "net/access/secret.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/assert.h"

#define SCRYPT_N      (1 << 15)
#define SCRYPT_R      8
#define SCRYPT_P      1
#define SCRYPT_MEMORY (64 * 1024 * 1024)

static const char salt_word[] = "holt cluster secret 1 ";
static const char *const role_words[] = {"holt proof of the dialling side",
                                         "holt proof of the listening side"};

int holt_secret_derive(struct holt_buf text, const char *channel, struct holt_secret *out,
                       struct holt_err *err) {
  if (text.len < HOLT_SECRET_MIN)
    return holt_err_set(err, HOLT_EINVAL,
                        "the secret has %zu bytes and needs %d at least; make a good one with: openssl rand "
                        "-base64 32",
                        text.len, HOLT_SECRET_MIN);
  struct holt_writer salt = {0};
  holt_write_bytes(&salt, salt_word, sizeof salt_word - 1);
  holt_write_bytes(&salt, channel, strlen(channel));
  int is_made = EVP_PBE_scrypt((const char *)text.data, text.len, salt.data, salt.len, SCRYPT_N, SCRYPT_R,
                               SCRYPT_P, SCRYPT_MEMORY, out->key, sizeof out->key);
  holt_writer_free(&salt);
  return is_made == 1 ? 0 : holt_err_set(err, HOLT_ENOMEM, "no memory to make the key of the secret");
}

void holt_secret_wipe(struct holt_secret *secret) {
  OPENSSL_cleanse(secret, sizeof *secret);
}

void holt_secret_prove(const struct holt_secret *secret, enum holt_secret_role role,
                       const struct holt_secret_talk *talk, uint8_t proof[HOLT_PROOF_BYTES]) {
  struct holt_writer text = {0};
  holt_write_text8(&text, role_words[role]);
  for (int side = 0; side < 2; side++) {
    holt_write_bytes(&text, talk->nonce[side], HOLT_NONCE_BYTES);
    holt_write_sized(&text, talk->hello[side]);
  }
  unsigned len = 0;
  const uint8_t *made = HMAC(EVP_sha256(), secret->key, sizeof secret->key, text.data, text.len, proof, &len);
  HOLT_ASSERT(made != NULL);
  HOLT_ASSERT(len == HOLT_PROOF_BYTES);
  holt_writer_free(&text);
}

bool holt_secret_check(const struct holt_secret *secret, enum holt_secret_role role,
                       const struct holt_secret_talk *talk, const uint8_t proof[HOLT_PROOF_BYTES]) {
  uint8_t expected[HOLT_PROOF_BYTES];
  holt_secret_prove(secret, role, talk, expected);
  return CRYPTO_memcmp(expected, proof, sizeof expected) == 0;
}
