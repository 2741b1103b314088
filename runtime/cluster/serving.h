/* serving.h - whether a member can serve clients. */
#ifndef HOLT_CLUSTER_SERVING_H
#define HOLT_CLUSTER_SERVING_H

#include "cluster/core/core.h"

void holt__serving_init(struct holt_cluster *c);
void holt__serving_free(struct holt_cluster *c);
void holt__serving_tick(struct holt_cluster *c);
/* A simulation has skipped that much time. */
void holt__serving_skip(struct holt_cluster *c, uint64_t skipped_ms);
/* Whether its script computes for long, or its disk takes no writes. */
bool holt__serving_is_ailing(const struct holt_cluster *c);
/* 0 if the other members take what this member proposes for clients; else `err` says why not. */
int holt__serving_check(struct holt_cluster *c, struct holt_err *err);
/* For the hello: one more than this member has clients; 0 if it takes no more. */
uint32_t holt__serving_load(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_SERVING_H */
