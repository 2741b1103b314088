/* openssl.c - keeps the archive's OpenSSL from reading the system's openssl.cnf.
 *
 * That file belongs to another build of OpenSSL: it may name providers and algorithms that ours cannot load,
 * and then no TLS works. The program and holt.core load this library first. OPENSSL_CONF still names a file
 * to read. */
#include <stdlib.h>

#include <openssl/crypto.h>

__attribute__((constructor)) static void skip_configuration(void) {
  if (getenv("OPENSSL_CONF") == NULL) (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}
