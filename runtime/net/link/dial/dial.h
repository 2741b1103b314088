/* dial.h - the addresses that this node dials.
 *
 * A *dial* is the owner of a peer with an address. It makes one attempt after another until the peer's link
 * is up, and again when that falls. Most of its functions are public: see link.h, seeds.h and failover.h. */
#ifndef HOLT_LINK_DIAL_DIAL_H
#define HOLT_LINK_DIAL_DIAL_H

#include "net/link/handshake/handshake.h"

void holt__dials_init(struct holt_links *links);
/* All peers have to be freed. */
void holt__dials_free(struct holt_links *links);
/* End every peer that is dialled. Their links stay, in case the other side dials. */
void holt__dials_end(struct holt_links *links);
/* At a client, its dialer forgets the addresses. Harmless elsewhere. */
void holt__dials_forget_members(struct holt_links *links);
/* If the peer waits for longer than `wait_ms`, its next attempt begins after `wait_ms`. */
void holt__dial_shorten_wait(struct holt_peer *peer, uint64_t wait_ms);
/* The most failed attempts among the peers of the link, since it was last up. */
uint32_t holt__dial_attempts(const struct holt_link *link);

#endif /* HOLT_LINK_DIAL_DIAL_H */
