/* relay.h - a member makes calls on behalf of its clients, and passes calls on to them.
 *
 * It owns the pools of clients that serve a subject, and the relayed calls in flight. It may use the bus and
 * the member's cluster. broker/ and sessions/ tell it when a client moves, and it calls neither of them. */
#ifndef HOLT_SERVER_RELAY_H
#define HOLT_SERVER_RELAY_H

#include "consensus/clients/clients.h"

/* The gateway of `calls` (borrowed). Make it before the first link; free it after holt_overlay_clear.
 * `cluster` (borrowed) is the place of the member's cluster, which is made later. */
struct holt_relay *holt_relay_new(struct holt_overlay *overlay, struct holt_calls *calls,
                                  struct holt_cluster *const *cluster);
/* The client at `edge` wants to move, or stays after all. True: it has no call under way, and gets no further
 * one. */
bool holt_relay_release(struct holt_edge *edge, bool wants_to_move);
/* The client at `edge` has moved to another member. It gets no further call on this connection. */
void holt_relay_forget(struct holt_edge *edge);
/* This member is leaving its cluster. Calls in flight may end, and new calls from and to the client at `edge`
 * wait for its next connection. */
void holt_relay_send_away(struct holt_edge *edge);
/* Each of these three follows the function of calls/ with the same name. */
void holt_relay_close(struct holt_relay *relay);
bool holt_relay_owes_answers(const struct holt_relay *relay);
void holt_relay_give_up_answers(struct holt_relay *relay);
void holt_relay_free(struct holt_relay *relay);

#endif /* HOLT_SERVER_RELAY_H */
