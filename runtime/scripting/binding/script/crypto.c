/* crypto.c - digests, HMAC and random bytes for Lua. Random bytes come from the env, so a seed repeats them.
 */
#include <openssl/evp.h>
#include <sodium.h>
#include <string.h>

#include "base/assert.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/script/determinism.h"

#define HASH             "holt.hash"
#define RANDOM_BYTES_MAX (16 << 20)

/* OpenSSL knows them by the same names. */
static const char *const ALGORITHMS[] = {"sha224", "sha256", "sha384", "sha512", "sha1", NULL};

static const char *check_algorithm(lua_State *L, int index) {
  return ALGORITHMS[luaL_checkoption(L, index, NULL, ALGORITHMS)];
}

static int push_digest(lua_State *L, bool is_made, const unsigned char *digest, size_t len) {
  if (!is_made) return luaL_error(L, "OpenSSL does not provide this digest");
  lua_pushlstring(L, (const char *)digest, len);
  return 1;
}

/* sha256_hex(text). It uses libsodium, since the first digest of OpenSSL takes megabytes of memory. */
static int l_sha256_hex(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  uint8_t hash[crypto_hash_sha256_BYTES];
  char hex[2 * sizeof hash + 1];
  crypto_hash_sha256(hash, (const uint8_t *)text, len);
  lua_pushstring(L, sodium_bin2hex(hex, sizeof hex, hash, sizeof hash));
  return 1;
}

/* digest(algorithm, text) -> bytes */
static int l_digest(lua_State *L) {
  size_t len, size = 0;
  const char *algorithm = check_algorithm(L, 1), *text = luaL_checklstring(L, 2, &len);
  unsigned char digest[EVP_MAX_MD_SIZE];
  bool is_made = EVP_Q_digest(NULL, algorithm, NULL, text, len, digest, &size) == 1;
  return push_digest(L, is_made, digest, size);
}

/* hmac(algorithm, key, text) -> bytes */
static int l_hmac(lua_State *L) {
  size_t key_len, len, size = 0;
  const char *algorithm = check_algorithm(L, 1), *key = luaL_checklstring(L, 2, &key_len);
  const unsigned char *text = (const unsigned char *)luaL_checklstring(L, 3, &len);
  unsigned char digest[EVP_MAX_MD_SIZE];
  bool is_made = EVP_Q_mac(NULL, "HMAC", NULL, algorithm, NULL, key, key_len, text, len, digest,
                           sizeof digest, &size) != NULL;
  return push_digest(L, is_made, digest, size);
}

/* --- A digest of many pieces ---------------------------------------------------------------------- */

static EVP_MD_CTX *check_hash(lua_State *L) {
  EVP_MD_CTX **box = luaL_checkudata(L, 1, HASH);
  luaL_argcheck(L, *box != NULL, 1, "hash has been garbage-collected");
  return *box;
}

/* hash:update(text) */
static int l_hash_update(lua_State *L) {
  size_t len;
  EVP_MD_CTX *context = check_hash(L);
  const char *text = luaL_checklstring(L, 2, &len);
  return EVP_DigestUpdate(context, text, len) == 1 ? 0 : push_digest(L, false, NULL, 0);
}

/* hash:digest() -> bytes, of the pieces so far */
static int l_hash_digest(lua_State *L) {
  EVP_MD_CTX *context = check_hash(L), *copy = EVP_MD_CTX_new();
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  bool is_made =
      copy != NULL && EVP_MD_CTX_copy_ex(copy, context) == 1 && EVP_DigestFinal_ex(copy, digest, &size) == 1;
  EVP_MD_CTX_free(copy);
  return push_digest(L, is_made, digest, size);
}

static int l_hash_gc(lua_State *L) {
  EVP_MD_CTX **box = luaL_checkudata(L, 1, HASH);
  EVP_MD_CTX_free(*box);
  *box = NULL;
  return 0;
}

/* hash(algorithm) -> hash */
static int l_hash(lua_State *L) {
  static const luaL_Reg methods[] = {{"update", l_hash_update}, {"digest", l_hash_digest}, {NULL, NULL}};
  const char *algorithm = check_algorithm(L, 1);
  holt__make_type(L, HASH, methods, l_hash_gc);
  EVP_MD_CTX **box = lua_newuserdatauv(L, sizeof(EVP_MD_CTX *), 0);
  *box = NULL;
  luaL_setmetatable(L, HASH);
  *box = EVP_MD_CTX_new();
  bool is_made = *box != NULL && EVP_DigestInit_ex(*box, EVP_get_digestbyname(algorithm), NULL) == 1;
  return is_made ? 1 : push_digest(L, false, NULL, 0);
}

/* --- Secrets -------------------------------------------------------------------------------------- */

/* is_same_secret(a, b) -> boolean, in a time that depends on their lengths alone */
static int l_is_same_secret(lua_State *L) {
  size_t a_len, b_len;
  const char *a = luaL_checklstring(L, 1, &a_len), *b = luaL_checklstring(L, 2, &b_len);
  lua_pushboolean(L, a_len == b_len && sodium_memcmp(a, b, a_len) == 0);
  return 1;
}

/* random_bytes(count) -> bytes: ChaCha20 under a new key from the env */
static int l_random_bytes(lua_State *L) {
  holt__note_read(L, "chance");
  lua_Integer count = luaL_checkinteger(L, 1);
  luaL_argcheck(L, count >= 0 && count <= RANDOM_BYTES_MAX, 1, "the size must be from 0 to 16 MiB");
  luaL_Buffer bytes;
  char *out = luaL_buffinitsize(L, &bytes, (size_t)count);
  unsigned char key[randombytes_SEEDBYTES];
  for (size_t at = 0; at < sizeof key; at += sizeof(uint64_t)) {
    uint64_t bits = holt_env_random(holt_script_env(holt_script_of(L)));
    memcpy(key + at, &bits, sizeof bits);
  }
  int rc = sodium_init(); /* 1: it was called before */
  HOLT_ASSERT(rc >= 0);
  randombytes_buf_deterministic(out, (size_t)count, key);
  sodium_memzero(key, sizeof key);
  luaL_pushresultsize(&bytes, (size_t)count);
  return 1;
}

void holt_binding_crypto(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"digest", l_digest}, {"sha256_hex", l_sha256_hex},         {"hmac", l_hmac},
      {"hash", l_hash},     {"is_same_secret", l_is_same_secret}, {"random_bytes", l_random_bytes},
      {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
