/* certificate.h - what the certificates and revocation lists of a PEM text say, for people and for
 * lua/holt/cli/keys. Pure: no files, no clock. */
#ifndef HOLT_ACCESS_CERTIFICATE_H
#define HOLT_ACCESS_CERTIFICATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

struct holt_certificate {
  char *name;   /* the common name; where there is none, the whole subject */
  char *issuer; /* the same of the issuer */
  char *serial; /* hexadecimal, as `openssl x509 -serial` prints it */
  char *rules;  /* NULL: none */
  int64_t from_s, until_s;
  int64_t chain_until_s; /* The earliest end of it and the authorities above it in the same text. */
  bool is_authority;
  bool has_key;    /* its private key is in the same text */
  bool is_vouched; /* so is the authority that signed it, and its signature is right */
  bool is_revoked; /* by a list in the same text */
};

struct holt_revoked_list {
  char *issuer;
  uint64_t number; /* 0: it has none */
  bool is_vouched; /* The authority that signed it is in the same text. */
};

struct holt_certificates {
  struct holt_certificate *items;
  size_t count;
  struct holt_revoked_list *lists;
  size_t list_count;
  bool has_key; /* a private key is in the text */
};

/* Errors: those of holt_pem_read; HOLT_ECORRUPT also when the dates or rules of a certificate cannot be read.
 * On success release `out` with holt_certificates_free. */
int holt_certificates_read(struct holt_buf text, struct holt_certificates *out, struct holt_err *err);
void holt_certificates_free(struct holt_certificates *certificates); /* harmless for one of zeros */

#endif /* HOLT_ACCESS_CERTIFICATE_H */
