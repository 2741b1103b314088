/* silence.h - whether the remote of a link is silent, long before the link times out.
 *
 * A remote is *silent* when no byte has come from it for about two seconds and some round trips, although a
 * ping or its answer is due. Its next byte ends that. `on_silence` of struct holt_links_ops reports both.
 * A client does not judge its member in this way: it fails over instead (failover.h). */
#ifndef HOLT_LINK_SILENCE_H
#define HOLT_LINK_SILENCE_H

#include "net/link/link.h"

/* False while the link is down. */
bool holt_link_is_silent(const struct holt_link *link);
/* On the present connection, the remote pings at least once in `period_ms`. With 0 it owes no pings. */
void holt_link_expect_pings(struct holt_link *link, uint64_t period_ms);

#endif /* HOLT_LINK_SILENCE_H */
