/* place.h - for node.c: the address of a node that listens on all interfaces. */
#ifndef HOLT_NODE_PLACE_H
#define HOLT_NODE_PLACE_H

#include "net/link/link.h"

/* "host:port", with brackets around IPv6 addresses. */
void holt__place_write(char address[128], const char *host, uint16_t port);
/* A link has come up: set `host` to its local IP address, if that is better than the present one ("": none).
 * A loopback address is worse than any other, and an address that another link uses is kept. Returns whether
 * `host` has changed. */
bool holt__place_learn(char host[64], struct holt_links *links, const struct holt_link *link);

#endif /* HOLT_NODE_PLACE_H */
