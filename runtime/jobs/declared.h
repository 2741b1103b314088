/* declared.h - which options the scripts of a queue have named, so that only a changed script changes them.
 *
 * A script *declares* its options at each start. An option is stored if its value differs from the last
 * value that a script has stored, and from the value that the same node has declared before. So an
 * operator's change outlasts a restart, and two scripts side by side do not undo each other. */
#ifndef HOLT_JOBS_DECLARED_H
#define HOLT_JOBS_DECLARED_H

#include "jobs/jobs.h"

enum {
  HOLT_OPTIONS = HOLT_OPTION_DEAD + 1,
  HOLT_OPTION_NUMBERS_BYTES = 8 * HOLT_OPTION_DEAD,
  HOLT_DIGESTS_BYTES = 4 * HOLT_OPTIONS /* a checksum u32 of each option's value; 0: none */
};

/* The arguments of HOLT_OP_DECLARE, all borrowed. */
struct holt_declaration {
  struct holt_buf dead;
  struct holt_buf numbers; /* HOLT_OPTION_NUMBERS_BYTES: u64 for each option, HOLT_JOB_NONE if not named */
  struct holt_buf node;    /* its name */
  bool is_member;
};

/* Whether the declaration would change nothing. */
bool holt_queue_has_declaration(const struct holt_object *queue, const struct holt_declaration *declaration);
/* For an export: the digests of the options that scripts have stored last, valid until the queue changes.
 * Empty if the queue still has these values. */
struct holt_buf holt_queue_declared(const struct holt_object *queue);
/* The same for enum holt_more_option. */
struct holt_buf holt_queue_declared_more(const struct holt_object *queue);

#endif /* HOLT_JOBS_DECLARED_H */
