/* pem.h - a text of PEM: certificates, private keys and revocation lists, in any order, with any text between
 * them. Pure: no files, no clock. */
#ifndef HOLT_ACCESS_PEM_H
#define HOLT_ACCESS_PEM_H

#include <openssl/x509.h>

#include "base/buf.h"
#include "base/err.h"

enum { HOLT_PEM_MAX = 16 << 20 }; /* bytes of one text */

struct holt_pem {
  STACK_OF(X509) * certificates; /* in the order of the text */
  STACK_OF(X509_CRL) * lists;
  EVP_PKEY *key; /* NULL: none */
};

/* Errors: HOLT_ECORRUPT a part is cut or garbled; HOLT_EINVAL there is no PEM in it, or two different private
 * keys, or one with a passphrase; HOLT_ETOOLARGE. On success release `out` with holt_pem_free. */
int holt_pem_read(struct holt_buf text, struct holt_pem *out, struct holt_err *err);
void holt_pem_free(struct holt_pem *pem); /* harmless for one of zeros */
/* The certificate that belongs to the private key, borrowed; NULL: none does. */
X509 *holt_pem_own(const struct holt_pem *pem);
/* A certificate here whose key has signed `certificate`, borrowed; NULL: none has. */
X509 *holt_pem_issuer(const struct holt_pem *pem, X509 *certificate);
/* The first to expire of `certificate` and the authorities here above it, borrowed. Where an authority has
 * several certificates, the last of them to expire counts. */
X509 *holt_pem_first_to_expire(const struct holt_pem *pem, X509 *certificate);

/* The moment in seconds since 1970; false: it is none. */
bool holt_pem_seconds(const ASN1_TIME *time, int64_t *seconds);

#endif /* HOLT_ACCESS_PEM_H */
