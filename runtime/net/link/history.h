/* history.h - the latest events that this node has emitted or forwarded, whoever has acknowledged them.
 *
 * One ring serves both the repairs that listeners request and the extras of absent peers (outage.h). It takes
 * only the memory that the buffers of links leave, so it causes no drop, wait or disconnect. */
#ifndef HOLT_LINK_HISTORY_H
#define HOLT_LINK_HISTORY_H

#include "net/link/link.h"

/* Append an EVENT or a TREE_EVENT (retained), after it was sent to its links. */
void holt_links_keep_event(struct holt_links *links, struct holt_msg *event);
/* Visit the events (borrowed until the history changes) of one origin, in the order of their arrival. */
void holt_links_each_kept(struct holt_links *links, uint64_t boot,
                          void (*each)(void *arg, const struct holt_msg *event), void *arg);
/* When the event that was evicted last had been emitted; 0 if none was evicted. */
uint64_t holt_links_horizon_ms(const struct holt_links *links);

#endif /* HOLT_LINK_HISTORY_H */
