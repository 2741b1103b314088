/* turns.h - the order in which the updates of a contended key of a map write.
 *
 * A key has a wait queue of tickets, which the callers choose. The first ticket holds the turn. If it does
 * not end its turn in HOLT_TURN_MS, the whole wait queue lapses, so that dead waiters cost one lapse
 * together.
 *
 * A turn is advice: no answer of the machine depends on it, and the conditions of each write keep the map
 * right. So turns are in no snapshot, hash or quota. Members agree on them because they apply the same log; a
 * member that has loaded a snapshot lacks the earlier ones, and its updates may conflict once more. */
#ifndef HOLT_COLLECTIONS_TURNS_H
#define HOLT_COLLECTIONS_TURNS_H

#include "objects/collections/collections.h"

enum { HOLT_TURN_MS = 900 };

struct holt_turn {
  uint64_t ends_ms;        /* By the time stamps of the log. */
  struct holt_buf tickets; /* Eight bytes each, the holder's first. Borrowed until the next command. */
};

/* Whether any key of any map may have a turn. */
bool holt_turns_exist(const struct holt_collections *c);
/* Whether a turn of this key is out at `now_ms`, which is a time of the log. If so, it is put into `turn`. */
bool holt_turn_find(const struct holt_collections *c, const char *map, struct holt_buf key, uint64_t now_ms,
                    struct holt_turn *turn);
/* The place of a ticket in the wait queue, from 0 for the holder; -1: it is not there. */
int holt_turn_place(const struct holt_turn *turn, uint64_t ticket);

#endif /* HOLT_COLLECTIONS_TURNS_H */
