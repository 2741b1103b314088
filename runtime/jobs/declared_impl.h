/* declared_impl.h - a queue's record of declarations, for options.c, which stores it. */
#ifndef HOLT_JOBS_DECLARED_IMPL_H
#define HOLT_JOBS_DECLARED_IMPL_H

#include "jobs/declared.h"

enum { HOLT__DECLARERS_MAX = 64 }; /* Beyond that the oldest is forgotten, clients before members. */

struct holt__declarer {
  uint8_t name[4]; /* a checksum */
  uint8_t is_member;
  uint8_t digests[HOLT_DIGESTS_BYTES];
};

struct holt__declared {
  struct {
    uint8_t last[HOLT_DIGESTS_BYTES]; /* of the values that scripts have stored last */
    struct holt__declarer nodes[HOLT__DECLARERS_MAX];
  } stored;
  size_t count;
};

/* Without `bytes` the queue is older than version 5, or new. Its options then count as those of a script. */
void holt__declared_read(struct holt__declared *out, struct holt_buf bytes,
                         const struct holt_queue_settings *settings);
/* The result borrows from `declared`. */
struct holt_buf holt__declared_bytes(const struct holt__declared *declared);
/* Record a declaration, and put the options that it changes into `settings`, which then borrows from it.
 * Returns false if the node has declared the same before. */
bool holt__declared_add(struct holt__declared *declared, const struct holt_declaration *declaration,
                        struct holt_queue_settings *settings);
/* Take over the digests of an export, for the options that no script has declared here. */
void holt__declared_import(struct holt__declared *declared, struct holt_buf digests);
/* Whether an operator has changed an option that a script had stored. */
bool holt__declared_is_overridden(const struct holt__declared *declared,
                                  const struct holt_queue_settings *settings);

#endif /* HOLT_JOBS_DECLARED_IMPL_H */
