/* shared_entry.h - one entry of the log that carries several operations of one member.
 *
 * HOLT__ENTRY_SHARED is followed by its parts, each a length u16 and the bytes of an entry OPERATION or
 * RELAYED. The parts have consecutive numbers in the member's session, from the entry's `seq` on. They share
 * its index and time stamp, and nothing else: each is deduplicated, admitted and answered by itself. */
#ifndef HOLT_CLUSTER_CORE_SHARED_ENTRY_H
#define HOLT_CLUSTER_CORE_SHARED_ENTRY_H

#include "consensus/raft/raft.h"

enum { HOLT__SHARED_VERSION = 7 };

/* Replace each run of entries with equal `keys` by a shared entry of at most `bytes_max`, and return how many
 * entries are left. An entry with the key 0 stays alone. `entries` have consecutive numbers. `room` is empty,
 * and then holds the new bytes. */
size_t holt__entries_share(struct holt_raft_entry *entries, const uint64_t *keys, size_t count,
                           size_t bytes_max, struct holt_writer *room);

bool holt__entry_is_shared(const struct holt_raft_entry *entry);
/* The number of its parts, or 1. Snapshots count each part as an entry, so that sharing takes no memory. */
uint32_t holt__entry_weight(const struct holt_raft_entry *entry);

/* An iterator over the parts of a shared entry. It borrows the entry's bytes. */
struct holt__parts {
  struct holt_raft_entry part; /* The present part, as if it were an entry. */
  struct holt_reader rest;
};

struct holt__parts holt__parts_of(const struct holt_raft_entry *shared);
/* Move to the next part. False at the end, or at a malformed part: then `rest` has failed. */
bool holt__parts_next(struct holt__parts *parts);

#endif /* HOLT_CLUSTER_CORE_SHARED_ENTRY_H */
