/* tracker.h - tells the offline copy of a map what puts it out of date: a write of this client to the map,
 * and the loss of contact. A client has *contact* while a member with a leader serves it. */
#ifndef HOLT_CLIENTS_TRACKER_H
#define HOLT_CLIENTS_TRACKER_H

#include "base/list.h"
#include "objects/collections/tree.h"

struct holt_client;

/* The caller owns the memory, zeroes it, and sets the first three fields. */
struct holt_tracker {
  char name[256];
  void (*wake)(void *arg); /* A write was answered, or contact began or ended. */
  void *arg;
  /* For each answered write: revision u64 (0: not known), length u32, holt_written_keys. The caller empties
   * it. */
  struct holt_writer written;
  bool is_unbroken;           /* Contact has lasted since holt_tracker_arm. */
  uint64_t heard_ms;          /* The member's last sign of life within that contact. */
  struct holt_client *client; /* NULL once either has ended. */
  struct holt_list node;
  struct holt_tree sent; /* The keys of the writes without an answer, by their numbers. */
};

void holt_tracker_start(struct holt_tracker *tracker, struct holt_client *client);
void holt_tracker_stop(struct holt_tracker *tracker); /* It may be called twice. */
/* Returns whether the client has contact. */
bool holt_tracker_arm(struct holt_tracker *tracker);
/* The highest index that a member has told the client. */
uint64_t holt_tracker_seen(const struct holt_tracker *tracker);
/* While contact is unbroken: the mark that vouches for that index, and the boot of the member. Each is 0 if
 * there is none. */
uint64_t holt_tracker_mark(const struct holt_tracker *tracker);
uint64_t holt_tracker_boot(const struct holt_tracker *tracker);

/* Whether the member that has served the client last has a data directory. */
bool holt_tracker_is_durable(const struct holt_tracker *tracker);

#endif /* HOLT_CLIENTS_TRACKER_H */
