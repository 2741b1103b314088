/* outage.h - extra events for absent peers: those that the bus did not send them, in case they return with
 * new subscriptions.
 *
 * They are positions in the history (history.h), so an event costs the same for one absent peer and for a
 * thousand. A link's extras are the newest events of its outage that fit into its buffer beside the events
 * that it was sent, and into half its window. They never hold up a sender, and their loss is not reported. */
#ifndef HOLT_LINK_OUTAGE_H
#define HOLT_LINK_OUTAGE_H

#include "net/link/link.h"

/* The link is down: from now on it has extras. Harmless within an outage. */
void holt_link_begin_outage(struct holt_link *link);
/* Take out all that waits unsent in the bus lane, with the extras in their places, oldest first. Returned:
 * the caller sends and releases each, and frees the array. NULL without extras: then nothing is taken. */
struct holt_msg **holt_link_take_backlog(struct holt_link *link, size_t *count);
/* The link is up, or about to be freed. */
void holt_link_end_outage(struct holt_link *link);
/* Each DROPPED that the link holds. It is in no other link: `each` may change its bytes. */
void holt_link_each_notice(struct holt_link *link, void (*each)(uint8_t *body, size_t len));

/* Whether its node has said goodbye, other than by closing its peer. Release 0.9.0 does not tell these apart.
 */
bool holt_link_has_stopped(const struct holt_link *link);
/* Whether another node now answers at the address of this absent one. */
bool holt_link_is_replaced(const struct holt_link *link);
/* The absent node gets its events by another path. Until it returns, a full buffer for it logs no warning. */
void holt_link_note_redundant(struct holt_link *link);
/* Whether the remote has not acknowledged all events. */
bool holt_link_has_events(const struct holt_link *link);
/* Whether events that this node has not dealt with fill half the window of a connected peer or client. */
bool holt_links_hold_up_sender(const struct holt_links *links);

#endif /* HOLT_LINK_OUTAGE_H */
