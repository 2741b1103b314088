/* secret.h - the shared secret of a cluster, and proofs that a node knows it.
 *
 * A proof is a message authentication code over everything that names the handshake it belongs to; the secret
 * never leaves the node. docs/internals/protocol.md says why a proof cannot be used twice, sent back or made
 * by others. Pure: random bytes come from the caller. */
#ifndef HOLT_ACCESS_SECRET_H
#define HOLT_ACCESS_SECRET_H

#include "base/buf.h"
#include "base/err.h"
#include "net/wire/wire.h"

#define HOLT_SECRET_MIN 16 /* bytes of a secret */

/* The key that is made from a secret: who has it can prove the secret. */
struct holt_secret {
  uint8_t key[32];
};

/* Make the key. It takes about a tenth of a second and 32 MiB on purpose: so a guess costs as much.
 * HOLT_EINVAL with a sentence, which does not quote it, for a secret that is too short. */
int holt_secret_derive(struct holt_buf text, const char *channel, struct holt_secret *out,
                       struct holt_err *err);
/* Overwrite the key. */
void holt_secret_wipe(struct holt_secret *secret);

enum holt_secret_role { HOLT_SECRET_DIALLER, HOLT_SECRET_LISTENER };

/* One handshake: the random bytes and the hello messages of both sides, as they were sent. */
struct holt_secret_talk {
  uint8_t nonce[2][HOLT_NONCE_BYTES]; /* by enum holt_secret_role */
  struct holt_buf hello[2];           /* borrowed */
};

void holt_secret_prove(const struct holt_secret *secret, enum holt_secret_role role,
                       const struct holt_secret_talk *talk, uint8_t proof[HOLT_PROOF_BYTES]);
/* Whether `proof` is the one of `role`; takes as long for every wrong one. */
bool holt_secret_check(const struct holt_secret *secret, enum holt_secret_role role,
                       const struct holt_secret_talk *talk, const uint8_t proof[HOLT_PROOF_BYTES]);

#endif /* HOLT_ACCESS_SECRET_H */
