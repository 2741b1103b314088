/* role.h - what the two ends of a link are in their clusters. */
#ifndef HOLT_LINK_ROLE_H
#define HOLT_LINK_ROLE_H

#include "net/link/link.h"

/* Whether this node takes clients. */
bool holt_links_is_member(const struct holt_links *links);
bool holt_links_is_listening(const struct holt_links *links);
/* This client dials again as a plain node where it finds no member. Its handshakes say so from now on, and a
 * node without a cluster does not report that it has refused them. */
void holt_links_fall_back(struct holt_links *links);
/* Whether the link is up, and both its ends take clients. */
bool holt_link_joins_members(const struct holt_link *link);
/* HOLT_EWRONGNAME: the other end cannot be a member, since it is an instance of its certificate. */
int holt_link_check_member(const struct holt_link *link, struct holt_err *err);

#endif /* HOLT_LINK_ROLE_H */
