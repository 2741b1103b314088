/* place.h - for node.c: the address that a node without `advertise` announces.
 *
 * - A member announces its first listener. If that is loopback, it announces its first other one, once it has
 *   had a link to a member outside loopback.
 * - For a listener on all interfaces, the host is the local address of a link. Loopback ranks lowest, and a
 *   link between members highest. Among equals, the address that is in use stays. */
#ifndef HOLT_NODE_PLACE_H
#define HOLT_NODE_PLACE_H

#include "net/link/link.h"

/* It begins zeroed, and each text is "" until it is known. */
struct holt__place {
  char first_listener[128];
  char outside_listener[128]; /* The first one that is not loopback. */
  char near_host[64];         /* See holt_node_near_host. */
  bool has_outside_member;
  char announced[128];
};

/* `address` is copied. */
void holt__place_add_listener(struct holt__place *place, const char *address);
/* A link has come up. */
void holt__place_add_link(struct holt__place *place, struct holt_links *links, const struct holt_link *link);
/* Choose `announced`. Returns whether it has changed. */
bool holt__place_choose(struct holt__place *place);

#endif /* HOLT_NODE_PLACE_H */
