/* serving.h - whether a member can serve clients. */
#ifndef HOLT_CLUSTER_SERVING_H
#define HOLT_CLUSTER_SERVING_H

#include "consensus/cluster/core/core.h"

/* 0 if the other members take what this member proposes for clients; else `err` says why not. */
int holt__serving_check(struct holt_cluster *c, struct holt_err *err);
/* For the hello: one more than this member has clients; 0 if it takes no more. */
uint32_t holt__serving_load(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_SERVING_H */
