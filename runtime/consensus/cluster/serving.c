/* serving.c - see serving.h. */
#include "consensus/cluster/serving.h"
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/peers/peers.h"

int holt__serving_check(struct holt_cluster *c, struct holt_err *err) {
  if (!holt__rights_are_own_limited(c)) return 0;
  return holt_err_set(err, HOLT_EDENIED, "the rules of its certificate do not let it write every object");
}

uint32_t holt__serving_load(struct holt_cluster *c) {
  struct holt_err err;
  struct holt_limit clients;
  holt_links_limit(c->links, HOLT_LIMIT_CLIENTS, &clients);
  if (c->deters_clients) return 0;
  if (clients.used >= clients.max || c->closing_ms) return 0;
  if (!holt_cluster_is_ready(c) || !holt_cluster_has_state(c)) return 0;
  if (holt__checkup_is_ailing(c) || holt__serving_check(c, &err) != 0) return 0;
  return (uint32_t)clients.used + 1;
}
