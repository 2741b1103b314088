/* quota.h - how much memory the state takes, and the limit beyond which commands that grow it are refused.
 *
 * The count depends on the replicated state alone, so all members decide alike, also after a snapshot or a
 * restart. Above the quota lies a reserve of an eighth, for the commands that a cluster needs in order to
 * drain. Commands that do not grow the state are never refused. */
#ifndef HOLT_COLLECTIONS_QUOTA_H
#define HOLT_COLLECTIONS_QUOTA_H

#include "objects/collections/collections.h"

struct holt_quota {
  uint64_t max_bytes; /* 0: none */
  /* The state's size when the quota was set below it, or as failed jobs have raised it: the reserve lies
   * above this. 0 once it has drained. */
  uint64_t found_bytes;
};

/* The memory of all objects, with their entries and deadlines. */
uint64_t holt_collections_bytes(const struct holt_collections *c);

/* The quota that holt_collections_apply enforces, with the answer HOLT_EQUOTA. It is part of the state, but
 * the caller keeps it in its snapshot and its hash. Set it from version 3 on. */
struct holt_quota holt_collections_quota(const struct holt_collections *c);
void holt_collections_set_quota(struct holt_collections *c, struct holt_quota quota);

/* A quota of `max_bytes` that begins in the present state. */
struct holt_quota holt_quota_begin(const struct holt_collections *c, uint64_t max_bytes);

/* Let a command that was written to `out` from its beginning use the reserve. It needs version 3 then. */
void holt_command_use_reserve(struct holt_writer *out);

#endif /* HOLT_COLLECTIONS_QUOTA_H */
