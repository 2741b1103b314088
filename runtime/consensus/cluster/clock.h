/* clock.h - the time that the leader writes into the log. */
#ifndef HOLT_CLUSTER_CLOCK_H
#define HOLT_CLUSTER_CLOCK_H

#include "consensus/cluster/core/core.h"

void holt__clock_init(struct holt_cluster *c);
void holt__clock_free(struct holt_cluster *c);
void holt__clock_tick(struct holt_cluster *c);
/* More entries were applied: continue with the remaining due deadlines. */
void holt__clock_turn(struct holt_cluster *c);
/* An entry was applied just now. */
void holt__clock_applied(struct holt_cluster *c);
/* This leader is about to give up the lead: an entry passes the time on, if a deadline needs it. */
void holt__clock_record(struct holt_cluster *c);
/* Whether such an entry is not applied yet. */
bool holt__clock_is_recording(const struct holt_cluster *c);
/* The time until the first job that waits for a time of day is ready; UINT64_MAX: none waits. */
uint64_t holt__clock_until_alarm_ms(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_CLOCK_H */
