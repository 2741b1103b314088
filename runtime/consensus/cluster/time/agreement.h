/* agreement.h - the members agree on one time of day: the median of the voters' clocks. */
#ifndef HOLT_CLUSTER_TIME_AGREEMENT_H
#define HOLT_CLUSTER_TIME_AGREEMENT_H

#include "consensus/cluster/peers/peers.h"

void holt__time_init(struct holt_cluster *c);
void holt__time_free(struct holt_cluster *c);
void holt__time_tick(struct holt_cluster *c);
void holt__time_on_ask(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);
void holt__time_on_report(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);
/* See holt_cluster_day_clock. */
const struct holt_day_clock *holt__time_clock(struct holt_cluster *c);
/* How far the clock of a member is ahead of the cluster's time. False: that is not known. */
bool holt__time_offset_of(struct holt_cluster *c, uint64_t member, int64_t *offset_ms);

#endif /* HOLT_CLUSTER_TIME_AGREEMENT_H */
