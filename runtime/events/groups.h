/* groups.h - each event goes to one member of a group of subscriptions, as in a queue group of NATS.
 *
 * - A member announces its group and pattern (graph/graph.h), and subscribes as any listener does.
 *   So it hears every event of the pattern.
 * - The origin chooses one member of each group that it knows, and writes its choices into the event. A
 *   choice names the node, not its boot: the next start gets what was kept for it.
 * - An event has no choice for a group if its origin knew no member, or if it has passed an older node. Each
 *   member then chooses by the same rule; they agree while they know the same members.
 * - A member of a cluster announces its clients in a group as one pool, whose weight is their number. It
 *   chooses for the events of its clients, and among the clients of its pool (fanout.c). */
#ifndef HOLT_BUS_GROUPS_H
#define HOLT_BUS_GROUPS_H

#include "events/events.h"
#include "graph/graph.h"

#define HOLT_MEMBERSHIPS_MAX 256 /* of one node */

/* Make a new subscription a member of `group` (borrowed); it stays one until it ends. Its pattern has at most
 * HOLT_GROUP_PATTERN_MAX bytes, and the bus has fewer than HOLT_MEMBERSHIPS_MAX memberships. */
void holt_bus_enrol(struct holt_bus *bus, struct holt_sub *sub, const char *group);
size_t holt_bus_memberships(const struct holt_bus *bus);
/* A member that leaves is chosen only where none stays. It still gets the events that it is chosen for. */
void holt_bus_set_leaving(struct holt_bus *bus, struct holt_sub *sub, bool is_leaving);
/* The present age of the oldest event that members have heard since the last call; 0: there was none. */
uint64_t holt_bus_take_oldest_ms(struct holt_bus *bus);

/* --- Within bus/ ---------------------------------------------------------------------------------- */

struct holt_bus_event;
struct holt_match;

struct holt_groups {
  size_t count; /* of subscriptions in groups */
  size_t pool_count;
  uint64_t oldest_ms; /* see holt_bus_take_oldest_ms: its birth; UINT64_MAX: none */
  uint8_t choices[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  size_t choices_len; /* those of the event that was emitted last */
};

/* The subscription of a member ends. */
void holt__groups_remove(struct holt_bus *bus, struct holt_sub *sub);
/* A client tells its member that all its memberships leave. */
void holt__groups_withdraw(struct holt_bus *bus);
bool holt__groups_is_leaving(const struct holt_bus *bus, const struct holt_membership *membership);
/* Give an event of this node or of its client the choices that it lacks, if they fit into a frame. They are
 * valid until the next call. */
void holt__groups_choose(struct holt_bus *bus, struct holt_wire_event *wire);
/* Whether the event is for this member among its subscriptions. One of a group and node gets it at most. */
bool holt__groups_is_for(struct holt_bus *bus, const struct holt_bus_event *e, const struct holt_match *match,
                         const struct holt_sub *sub);

#endif /* HOLT_BUS_GROUPS_H */
