/* stopping.h - members that stop together keep their quorum until the last node has finished its work. */
#ifndef HOLT_CLUSTER_STOPPING_H
#define HOLT_CLUSTER_STOPPING_H

#include "consensus/cluster/peers/peers.h"

void holt__stopping_init(struct holt_cluster *c);
void holt__stopping_free(struct holt_cluster *c);
/* The flags that a hello to this neighbour carries. They are 0 while no node stops. */
uint8_t holt__stopping_flags(const struct holt_cluster *c, const struct holt__neighbour *to);
/* Take the flags of a hello. Returns whether its sender waits for a hello in reply. */
bool holt__stopping_hear(struct holt_cluster *c, struct holt__neighbour *from, uint8_t flags);
/* The next two return whether the neighbours need a new hello. */
bool holt__stopping_set_phase(struct holt_cluster *c, enum holt_stop_phase phase);
bool holt__stopping_count_client(struct holt_cluster *c, bool is_draining);
/* Send HOLT_CLUSTER_STATUS when holt_cluster_is_needed has become false. */
void holt__stopping_report(struct holt_cluster *c);
bool holt__stopping_is_waiting(const struct holt_cluster *c);

#endif /* HOLT_CLUSTER_STOPPING_H */
