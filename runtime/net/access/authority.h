/* authority.h - the certificate authority of a cluster: it makes nodes' certificates and the list of those
 * that are revoked. All are PEM texts; no files, and the clock comes in. Keys are P-256. */
#ifndef HOLT_ACCESS_AUTHORITY_H
#define HOLT_ACCESS_AUTHORITY_H

#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

enum {
  HOLT_AUTHORITY_DAYS = 3653, /* ten years */
  HOLT_CLOCK_SKEW_S = 3600    /* what is made is good from that long ago, for nodes whose clock is behind */
};

/* Make an authority: append its certificate and its private key. */
void holt_authority_new(int64_t now_s, struct holt_writer *certificate, struct holt_writer *key);

struct holt_grant {
  const char *name;         /* of the node */
  struct holt_buf rules;    /* as in access/rules.h; empty: everything is allowed */
  unsigned days;            /* cut at the authority's end */
  const char *const *hosts; /* IP addresses and DNS names. The caller checks the syntax of the names. */
  size_t host_count;
};

/* Append a node's certificate, then its private key. `authority` is the PEM text of certificate and key.
 * Errors: HOLT_EINVAL name, rules, hosts or days cannot be, or `authority` is not one; HOLT_ECORRUPT;
 * HOLT_EEXPIRED the authority is. On error nothing was appended. */
int holt_authority_issue(struct holt_buf authority, const struct holt_grant *grant, int64_t now_s,
                         struct holt_writer *out, struct holt_err *err);

struct holt_revocation {
  const char *serial; /* hexadecimal */
  int64_t at_s;
};

/* Append the list of revoked certificates, good until the authority's end. `number` grows from list to list.
 * Errors as above; HOLT_EINVAL: a serial is none. */
int holt_authority_revoke(struct holt_buf authority, const struct holt_revocation *list, size_t count,
                          uint64_t number, int64_t now_s, struct holt_writer *out, struct holt_err *err);

#endif /* HOLT_ACCESS_AUTHORITY_H */
