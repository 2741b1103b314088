/* floors.h - the lowest number that a new queue may give to a job. From version 5 on.
 *
 * Other systems know these numbers as idempotency keys, so none may recur under one name. A destroy leaves a
 * floor for that name. A restore raises the common floor of all names, and so does a destroy when the table
 * of names is full. The floors are part of the hash and of snapshots; they are bounded, and take no quota. */
#ifndef HOLT_COLLECTIONS_FLOORS_H
#define HOLT_COLLECTIONS_FLOORS_H

#include "objects/collections/collections.h"

enum { HOLT__FLOORS_MAX = 8192 }; /* Names in the table. All members must use the same number. */

struct holt__floors {
  uint64_t common;
  struct holt_tree by_name; /* The key is the hash of a name u64, and the item's revision is its floor. */
  uint64_t hash;            /* The sum over `by_name`. */
};

uint64_t holt__floor_of(const struct holt__floors *floors, const char *name);
void holt__floor_raise(struct holt__floors *floors, const char *name, uint64_t floor);
void holt__floors_raise_all(struct holt__floors *floors, uint64_t floor);

/* The common floor u64 and a count u32; then for each name its hash and its floor, both u64. */
void holt__floors_write(const struct holt__floors *floors, struct holt_writer *out);
/* Errors: HOLT_EAGAIN if bytes are missing, or HOLT_EPROTOCOL. Both leave `floors` unchanged. */
int holt__floors_read(struct holt__floors *floors, struct holt_reader *in);

#endif /* HOLT_COLLECTIONS_FLOORS_H */
