/* hello.h - the message in which a node describes itself to its neighbours. */
#ifndef HOLT_CLUSTER_HELLO_H
#define HOLT_CLUSTER_HELLO_H

#include "consensus/cluster/peers/peers.h"

enum { HOLT__CAN_LEAD = 1, HOLT__IS_VOTER = 2, HOLT__IS_CLOSING = 4 };
enum { HOLT__PURPOSE_SHIFT = 4, HOLT__PURPOSE_MASK = 7 }; /* Three bits hold an enum holt__purpose. */
enum { HOLT__IS_SEARCHING = 128 };                        /* See formation/search.c. */

void holt__hello_init(struct holt_cluster *c);
void holt__hello_free(struct holt_cluster *c);
/* The flags that this node's settings decide. */
uint8_t holt__hello_flags(const struct holt_cluster *c);
void holt__hello_send(struct holt_cluster *c, struct holt__neighbour *to);
/* Greet the neighbours, because something has changed or a hello is due. */
void holt__hello_broadcast(struct holt_cluster *c);
/* Greet the nodes of this cluster in between, without postponing what is due with the next hello. */
void holt__hello_announce(struct holt_cluster *c);
bool holt__hello_is_due(const struct holt_cluster *c);
/* Read the head of a hello into `next`. False: it is malformed, or its sender may not join. */
bool holt__hello_read_head(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in);
/* For a neighbour of our cluster: read the rest, and dial the nodes that it names. */
void holt__hello_read_rest(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in);

#endif /* HOLT_CLUSTER_HELLO_H */
