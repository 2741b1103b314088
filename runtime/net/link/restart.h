/* restart.h - what a node that has restarted needs from its links, to serve the peers that return. */
#ifndef HOLT_LINK_RESTART_H
#define HOLT_LINK_RESTART_H

#include "net/link/link.h"

/* Whether the present connection is the first of this link, and its handshake has named an earlier session.
 * So the remote was linked with a former start of this node, or this start has forgotten it. */
bool holt_link_is_returning(const struct holt_link *link);
/* While the bus lane is paused, its messages stay in the buffer. A new connection is not paused. */
void holt_link_pause_bus(struct holt_link *link, bool is_paused);
/* The setting max_link_memory, in bytes. */
uint64_t holt_links_memory_max(const struct holt_links *links);

#endif /* HOLT_LINK_RESTART_H */
