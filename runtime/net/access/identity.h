/* identity.h - which node the other end of a stream has proved to be. */
#ifndef HOLT_ACCESS_IDENTITY_H
#define HOLT_ACCESS_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

#include "net/access/rules.h"

struct holt_identity {
  unsigned refs;
  char *names;              /* of its certificate: each with its zero, an empty one ends them */
  struct holt_rules *rules; /* NULL: the node may do everything */
  int64_t from_s, until_s;  /* the dates of its certificate, in seconds since 1970 */
  int64_t chain_until_s;    /* The earliest end of that certificate and of the authorities above it. */
};

/* One reference. `names` is copied, `rules` taken. */
struct holt_identity *holt_identity_new(const char *names, struct holt_rules *rules);
struct holt_identity *holt_identity_retain(struct holt_identity *identity);
void holt_identity_release(struct holt_identity *identity); /* harmless for NULL */
/* Whether the certificate is good for a node of that name. */
bool holt_identity_is(const struct holt_identity *identity, const char *name);

/* Who has signed a proof. The holder of the struct decides what its dates and its revocation mean. */
struct holt_signatory {
  struct holt_identity *identity;
  char *rules;        /* as a text; NULL: it has none */
  int64_t from_s;     /* the start of its certificate */
  uint64_t authority; /* A digest of the key that signed its certificate. */
  bool is_revoked;
};
void holt_signatory_close(struct holt_signatory *signatory); /* leaves it empty */

#endif /* HOLT_ACCESS_IDENTITY_H */
