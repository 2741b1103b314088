/* unique_key.h - the key by which other systems tell a job from all others.
 *
 * It derives from the name of the job's queue, and from its id. A job that is put without an id gets a
 * *nonce* instead, from version 6 on. A job with neither has only the id that its workers see.
 *
 * Other systems remember these keys, so every release must derive the same ones. */
#ifndef HOLT_JOBS_FORMAT_UNIQUE_KEY_H
#define HOLT_JOBS_FORMAT_UNIQUE_KEY_H

#include "objects/collections/collections.h"

enum { HOLT_UNIQUE_KEY_BYTES = 32 }; /* hexadecimal digits */

/* Nonces have 63 bits, and 0 stands for none. */
#define HOLT_NONCE_MAX (UINT64_MAX >> 1)

/* `id` counts only if `nonce` is 0. For a dead letter, `queue` is its original queue. */
void holt_unique_key(char out[HOLT_UNIQUE_KEY_BYTES], struct holt_buf queue, uint64_t nonce,
                     struct holt_buf id);

/* The chance from which the next entry draws nonces. Give it before every entry: a deadline can put a job
 * too, and no snapshot has the chance. All members must give the same at the same entry, and no other history
 * of the cluster may have it. While it is 0, jobs get no nonces. */
void holt_collections_set_chance(struct holt_collections *c, uint64_t chance);

#endif /* HOLT_JOBS_FORMAT_UNIQUE_KEY_H */
