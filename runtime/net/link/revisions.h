/* revisions.h - the highest revision of each cluster that this node has heard of.
 *
 * Any message may tell its receiver of a write. So a connection says what has changed here before its next
 * numbered message, in a REVISIONS frame, and the other side keeps the maximum. A member then knows what it
 * must apply before its script may see the message.
 *
 * There is room for HOLT_WIRE_CLUSTERS_MAX clusters. A further one replaces a cluster whose revision has not
 * risen for a minute. If there is none, the revisions of all clusters are *unknown* for a minute, which is
 * passed on in the same way. */
#ifndef HOLT_LINK_REVISIONS_H
#define HOLT_LINK_REVISIONS_H

#include "net/link/link.h"

#define HOLT_REVISION_UNKNOWN UINT64_MAX

/* This node has seen the cluster's state at this revision. A lower one than before changes nothing. */
void holt_links_note_revision(struct holt_links *links, uint64_t cluster, uint64_t revision);
/* 0 if it has heard of none. It may be HOLT_REVISION_UNKNOWN. Any peer can raise it, so it may be a revision
 * that the cluster never reaches. */
uint64_t holt_links_revision(const struct holt_links *links, uint64_t cluster);

#endif /* HOLT_LINK_REVISIONS_H */
