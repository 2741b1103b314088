/* broker.h - a member listens to events for its clients, and accepts the events that they emit.
 *
 * To the graph the member is one listener, which hands each event to its clients as it does to its handlers.
 *
 * - A member keeps no buffer for each client. It keeps the latest events of each topic instead, and other
 * members stand by: they listen to its topics, too. So any member can continue where another has stopped.
 * - A client keeps its latest own events, and sends them again to its next member (clients/uplink.c).
 * - The clients of one member in one group are a pool, which the member announces with its size.
 *
 * It owns the subscriptions of clients, the latest events of their topics, and its data of each edge and
 * origin. It may use the bus, the list of the cluster's voters, and server/relay.h. It never calls sessions/.
 * Each file uses only those below it:
 *
 *   broker.c    links that open and close; which clients have answered a flush
 *   fanout.c    which clients get an event
 *   handover.c  events of a group follow their client to the next member
 *   takeover.c  a client connects: what it has missed, and which member accepts its events
 *   arrivals.c  the other members learn that a client has moved here
 *   topics.c    the subscriptions of clients, counted by pattern
 *   recent.c    the latest events of each topic, for clients that return
 *   catch_up.c  the events of the restart log, for the same clients
 *   gaps.c      events that have not reached the member
 *   party.c     what a client or another member may hear; losses */
#ifndef HOLT_SERVER_BROKER_BROKER_H
#define HOLT_SERVER_BROKER_BROKER_H

#include "consensus/clients/clients.h"

/* The gateway of `events` (borrowed). Make it before the first link; free it after holt_overlay_clear.
 * `cluster` is as for holt_relay_new. */
struct holt_broker *holt_broker_new(struct holt_overlay *overlay, struct holt_events *events,
                                    struct holt_cluster *const *cluster);
/* In place of holt_events_hear, for the edge of a client. */
void holt_broker_hear(struct holt_broker *broker, struct holt_edge *from,
                      const struct holt_link_message *message);
/* Call it again and again while the member closes; it tells the clients which of their events are passed on.
 * False: no further event comes for the groups of its clients. */
bool holt_broker_hand_over(struct holt_broker *broker);
/* The links are about to close: pass on what clients and handlers have not acknowledged. */
void holt_broker_part(struct holt_broker *broker);
void holt_broker_free(struct holt_broker *broker);

#endif /* HOLT_SERVER_BROKER_BROKER_H */
