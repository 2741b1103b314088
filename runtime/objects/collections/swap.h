/* swap.h - the command of `map:update_if` that keeps the expiry of its entry.
 *
 * A swap has the condition HOLT_IF_EQUAL, and HOLT_OP_UPDATE_VALUE on the same key. If its entry must have no
 * expiry, it also has a *guard*: the condition HOLT_IF_REVISION, with a revision at which the entry was seen
 * without an expiry. No entry has the revision 0, so with 0 the swap fails.
 *
 * A client has no state, so it sends 0, and its member fills the guard in. A failed condition does not tell
 * the entry's value, so the member adds that to the answer. The swap thus takes one round trip. */
#ifndef HOLT_COLLECTIONS_SWAP_H
#define HOLT_COLLECTIONS_SWAP_H

#include "objects/collections/collections.h"

struct holt_swap {
  struct holt_buf key; /* Borrowed from the command. */
  size_t guard_at;     /* The offset of the guard's revision u64 in the command, or 0 if it has no guard. */
};

/* Returns false if the command is no swap. */
bool holt_swap_read(struct holt_swap *swap, const struct holt_data_model *model, struct holt_buf command);

/* The revision for the guard: 0 if the entry expires or does not exist. `map` may be NULL. */
uint64_t holt_swap_guard(const struct holt_object *map, struct holt_buf key);

/* Append the answer of a refused HOLT_OP_UPDATE_IF, with the entry's present value. `map` may be NULL. */
void holt_swap_write_refusal(struct holt_writer *out, const struct holt_object *map, struct holt_buf key);

#endif /* HOLT_COLLECTIONS_SWAP_H */
