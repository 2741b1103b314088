/* idle.h - tells a simulation how much time it may skip for the links. */
#ifndef HOLT_LINK_IDLE_H
#define HOLT_LINK_IDLE_H

#include "net/link/link.h"

/* Start the `upkeep` of struct holt_links. */
void holt__links_idle_init(struct holt_links *links);

#endif /* HOLT_LINK_IDLE_H */
