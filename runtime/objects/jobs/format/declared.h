/* declared.h - which options the scripts of a queue have named, so that only a changed script changes them.
 *
 * A script *declares* its options at each start. An option is stored if its value differs from the last
 * value that a script has stored, and from the value that the same node has declared before. So an
 * operator's change outlasts a restart, and two scripts side by side do not undo each other.
 *
 * Each page of options has one such record, which options.c stores. */
#ifndef HOLT_JOBS_FORMAT_DECLARED_H
#define HOLT_JOBS_FORMAT_DECLARED_H

#include "objects/jobs/format/forms.h"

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
  int page;
};

/* Without `bytes` the queue is older than version 5, or new. Its options then count as those of a script. */
void holt__declared_read(struct holt__declared *out, int page, struct holt_buf bytes,
                         const struct holt_queue_options *options);
/* The result borrows from `declared`. */
struct holt_buf holt__declared_bytes(const struct holt__declared *declared);
/* Record a declaration, and put the options that it changes into `options`, which then borrows from it.
 * Returns false if the node has declared the same before. */
bool holt__declared_add(struct holt__declared *declared, const struct holt_options_change *declaration,
                        struct holt_queue_options *options);
/* Take over the digests of an export, for the options that no script has declared here. */
void holt__declared_import(struct holt__declared *declared, struct holt_buf digests);
/* Whether this node has last declared the value that `options` has at this place of the page. */
bool holt__declared_is_by(const struct holt__declared *declared, struct holt_buf node,
                          const struct holt_queue_options *options, int place);
/* Whether an operator has changed an option that a script had stored. */
bool holt__declared_is_overridden(const struct holt__declared *declared,
                                  const struct holt_queue_options *options);

static inline void holt__option_copy(struct holt_queue_options *to, const struct holt_queue_options *from,
                                     int option) {
  to->has[option] = from->has[option];
  to->numbers[option] = from->numbers[option];
  if (option == HOLT_OPTION_DEAD) to->dead = from->dead;
}

#endif /* HOLT_JOBS_FORMAT_DECLARED_H */
