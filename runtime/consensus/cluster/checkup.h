/* checkup.h - a member takes samples for its health (health.h), and knows the health of the others. */
#ifndef HOLT_CLUSTER_CHECKUP_H
#define HOLT_CLUSTER_CHECKUP_H

#include "consensus/cluster/peers/peers.h"

void holt__checkup_init(struct holt_cluster *c);
void holt__checkup_free(struct holt_cluster *c);
void holt__checkup_tick(struct holt_cluster *c);
/* `in` stands behind the kind of the message. */
void holt__checkup_on_report(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);

/* A member's holt_cluster_health. */
struct holt_diagnosis holt__checkup_own(const struct holt_cluster *c);
/* The health of any member. One that is not linked counts as healthy. */
struct holt_diagnosis holt__checkup_of(struct holt_cluster *c, uint64_t id);
/* Whether clients and jobs are better off at another member. */
bool holt__checkup_is_ailing(struct holt_cluster *c);
/* How long another member must be healthier until a leader hands over. */
uint32_t holt__checkup_yield_ms(const struct holt_cluster *c);
/* Whether a simulation may skip time: no sync is being timed, and no recovery is under way. */
bool holt__checkup_is_idle(const struct holt_cluster *c);

#endif /* HOLT_CLUSTER_CHECKUP_H */
