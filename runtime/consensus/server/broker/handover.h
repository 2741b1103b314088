/* handover.h - the events of a group follow their client to its next member.
 *
 * It owns the progress of a member that closes, and notes where the lost clients of pools have gone. It may
 * use takeover.h, topics.c, recent.c and party.c. */
#ifndef HOLT_SERVER_BROKER_HANDOVER_H
#define HOLT_SERVER_BROKER_HANDOVER_H

#include "consensus/server/broker/broker.h"

struct holt_party;

/* Returned: free it with holt__handover_free. */
struct holt_handover *holt__handover_new(void);
void holt__handover_free(struct holt_handover *handover);
/* The member begins to close. */
void holt__handover_closing(struct holt_broker *broker);

/* An event (borrowed) whose choices name the client of this boot goes to that client, wherever it is. */
void holt__handover_send(struct holt_broker *broker, uint64_t boot, struct holt_msg *msg, bool has_moved);
/* The link of a client is down, or begins anew. */
void holt__handover_client_down(struct holt_broker *broker, struct holt_party *party);
/* The link to a peer is up: hand over what is owed. */
void holt__handover_greet(struct holt_broker *broker, const struct holt_party *party);
void holt__handover_peer_down(struct holt_broker *broker, const struct holt_party *party);
/* HANDOVER, MOVED or RELEASED. */
void holt__handover_hear(struct holt_broker *broker, struct holt_party *from, enum holt_gossip_kind kind,
                         struct holt_reader *in);

#endif /* HOLT_SERVER_BROKER_HANDOVER_H */
