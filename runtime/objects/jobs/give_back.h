/* give_back.h - giving back the jobs of a reserve from a digest of its answer.
 *
 * A member that applies nothing does not see which jobs its reserve has got. Another member sends it the
 * digest: for each result whether it was done u8, and a job's number and fence u64. All bytes are borrowed.
 */
#ifndef HOLT_JOBS_GIVE_BACK_H
#define HOLT_JOBS_GIVE_BACK_H

#include "objects/collections/collections.h"

/* The length of the leases that a command asks for. 0 unless it reserves, and at most acknowledges besides.
 */
uint64_t holt_reserve_lease_ms(const struct holt_data_model *model, struct holt_buf command);
/* Append the digest of an answer. An answer that says that nothing was done has an empty digest. */
void holt_reserve_digest(struct holt_buf answer, struct holt_writer *digest);

/* The caller frees both writers. */
struct holt_give_back {
  struct holt_writer command; /* Gives the jobs back untried. Empty if the reserve has got none. */
  struct holt_writer answer;  /* The answer without the jobs. Empty unless the command also acknowledged. */
};
/* HOLT_EPROTOCOL: the digest does not fit the reserve, and `out` is empty. */
int holt_reserve_give_back(const struct holt_data_model *model, struct holt_buf reserve,
                           struct holt_buf digest, struct holt_give_back *out);

#endif /* HOLT_JOBS_GIVE_BACK_H */
