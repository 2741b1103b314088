/* takeover.h - a client comes to this member, which from then on is the only one that accepts its events.
 *
 * It owns the admission queue, the deferred events, and the numbers up to which members have had the events
 * of each client. It may use arrivals.c, recent.c, gaps.c and party.c. */
#ifndef HOLT_SERVER_BROKER_TAKEOVER_H
#define HOLT_SERVER_BROKER_TAKEOVER_H

#include "consensus/server/broker/broker.h"

struct holt_party;

/* Make and free `broker->takeovers`. */
void holt__takeovers_init(struct holt_broker *broker);
void holt__takeovers_close(struct holt_broker *broker);
/* Make and free `party->sender`. */
void holt__takeover_add_party(struct holt_party *party);
void holt__takeover_remove_party(struct holt_party *party);

/* The link to a peer is up. */
void holt__takeover_greet(struct holt_broker *broker, const struct holt_party *peer);
/* `in` is the body of a RESUME. */
void holt__takeover_begin(struct holt_broker *broker, struct holt_party *party, struct holt_reader in);
/* The link to the client is up: it has not moved away from this connection. */
void holt__takeover_client_up(struct holt_party *client);
/* Another member has taken the client over, so its further events are not accepted. */
void holt__takeover_client_moved(struct holt_party *client);
/* The connection has ended: forget what its RESUME has said, and stop waiting for admission. */
void holt__takeover_client_down(struct holt_party *client);
/* The client has said RESET, so it waits for admission only after its next RESUME. */
void holt__takeover_dequeue(struct holt_party *client);
/* The session of the client has ended: it sends the deferred events elsewhere. */
void holt__takeover_cancel(struct holt_party *party);
/* The member has answered for this client, or is lost. */
void holt__takeover_answered(struct holt_broker *broker, const struct holt_party *member,
                             struct holt_party *client);
/* The member has handed over an event for this live client. Say MOVED, unless the last handover that was
 * answered came from this member. */
void holt__takeover_answer_handover(struct holt_broker *broker, const struct holt_party *member,
                                    struct holt_party *client);
/* RELEASED, if the member has greeted this one; `connection` is that of the MOVED, or 0. */
void holt__tell_released(struct holt_broker *broker, struct holt_party *member, uint64_t boot,
                         uint64_t connection);
/* This member closes: tell the clients by RELEASED which of their events they have to keep. */
void holt__takeover_give_back(struct holt_broker *broker);
/* Another member has accepted the events of the client of this boot up to this number. */
void holt__takeover_released(struct holt_broker *broker, uint64_t boot, uint64_t accepted);

#endif /* HOLT_SERVER_BROKER_TAKEOVER_H */
