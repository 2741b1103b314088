/* formation.h - how nodes find each other and begin a cluster, and why that has not happened yet.
 *
 * In the handlers of messages, `in` stands behind the kind of the message. */
#ifndef HOLT_CLUSTER_FORMATION_FORMATION_H
#define HOLT_CLUSTER_FORMATION_FORMATION_H

#include "consensus/cluster/peers/peers.h"

void holt__formation_tick(struct holt_cluster *c);
void holt__formation_on_hello(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in);

void holt__search_init(struct holt_cluster *c);
void holt__search_free(struct holt_cluster *c);

void holt__bootstrap_init(struct holt_cluster *c);
void holt__bootstrap_free(struct holt_cluster *c);
void holt__bootstrap_on_void(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in);
void holt__bootstrap_on_voided(struct holt_cluster *c, struct holt_reader *in);

/* Why this node is not in its cluster, or what is wrong with a neighbour; "" when all is well. */
void holt__diagnose(struct holt_cluster *c, char *out, size_t cap);

#endif /* HOLT_CLUSTER_FORMATION_FORMATION_H */
