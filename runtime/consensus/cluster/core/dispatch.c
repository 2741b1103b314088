/* dispatch.c - the calls that a member and a client answer differently: each goes to the backend. */
#include "consensus/cluster/core/core.h"

void holt_cluster_watch(struct holt_cluster *c, const char *name, bool is_wanted) {
  c->backend->watch(c, name, is_wanted);
}

void holt_cluster_announce_stop(struct holt_cluster *c, enum holt_stop_phase phase) {
  c->backend->announce_stop(c, phase);
}

bool holt_cluster_hand_over(struct holt_cluster *c) {
  bool is_under_way = c->backend->hand_over(c);
  if (c->closing_ms == 0) c->closing_ms = holt__cluster_now(c);
  return is_under_way;
}

bool holt_cluster_has_state(const struct holt_cluster *c) {
  return c->backend->has_state(c);
}

int holt_cluster_knows(struct holt_cluster *c, uint8_t version, struct holt_err *err) {
  return c->backend->knows(c, version, err);
}

const struct holt_object *holt_cluster_describe(struct holt_cluster *c, const char *name) {
  return c->backend->describe(c, name);
}

const struct holt_day_clock *holt_cluster_day_clock(struct holt_cluster *c) {
  return c->backend->day_clock(c);
}

uint64_t holt_cluster_member_id(struct holt_cluster *c, const char *name) {
  return c->backend->member_id(c, name);
}

const char *holt_cluster_member_name(struct holt_cluster *c, uint64_t id) {
  return id == c->self ? c->node_name : c->backend->member_name(c, id);
}

/* --- For backends -------------------------------------------------------------------------------------- */

void *holt_cluster_owner(const struct holt_cluster *c) {
  return c->owner_of_backend;
}

bool holt_cluster_has_leader(struct holt_cluster *c) {
  return c->leader != 0;
}

int holt_cluster_knows_any(struct holt_cluster *c, uint8_t version, struct holt_err *err) {
  (void)c, (void)version, (void)err;
  return 0;
}
