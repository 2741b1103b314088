/* step.c - how the modules hand events to Raft. */
#include "consensus/cluster/core/core.h"

enum { REPEAT_MAX_MS = 1000, REPEAT_TRIPS = 8 };

uint64_t holt__cluster_now(const struct holt_cluster *c) {
  return holt_env_now_ms(c->env);
}

uint64_t holt__cluster_repeat_ms(const struct holt_cluster *c) {
  uint64_t ms = c->config.election_ms < REPEAT_MAX_MS ? c->config.election_ms : REPEAT_MAX_MS;
  return ms > REPEAT_TRIPS * c->trip_ms ? ms : REPEAT_TRIPS * c->trip_ms;
}

void holt_cluster_stir(struct holt_cluster *c) {
  if (!c->is_closed) holt_env_post(c->env, &c->turn);
}

void holt__cluster_after(struct holt_cluster *c) {
  if (c->raft && !c->is_closed) c->after_step(c);
}

int holt__cluster_step(struct holt_cluster *c, struct holt_raft_event *event) {
  if (!c->raft || c->is_closed || c->state == STATE_FAILED) return HOLT_ECLOSED;
  event->now_ms = holt__cluster_now(c);
  int rc = holt_raft_driver_step(&c->driver, event);
  holt__cluster_after(c);
  return rc;
}

uint64_t holt__cluster_propose(struct holt_cluster *c, const uint8_t *data, uint32_t len) {
  HOLT_ASSERT(c->raft != NULL);
  HOLT_ASSERT(len > 0);
  struct holt_raft_entry entry = {.type = HOLT_RAFT_COMMAND, .data = data, .len = len};
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_PROPOSE, .entries = &entry, .count = 1};
  struct holt_raft_status status;
  holt__cluster_step(c, &event);
  holt_raft_status(c->raft, &status);
  return status.last;
}
