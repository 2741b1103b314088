/* lag.c - see lag.h. */
#include "link/metrics.h"

#include "link/link_impl.h"

uint64_t holt_link_window(const struct holt_link *link) {
  return link->window;
}

uint64_t holt_link_lag_ms(struct holt_link *link) {
  struct holt_ring *unacked = &link->out[HOLT_LANE_BUS].unacked;
  size_t at = holt__ring_first(unacked);
  if (at == unacked->count) return 0;
  uint64_t now = holt_env_now_ms(link->links->env), born_ms = holt__ring_at(unacked, at)->born_ms;
  return now > born_ms ? now - born_ms : 0;
}

uint64_t holt_link_heard_ms(const struct holt_link *link) {
  return link->conn != NULL ? link->conn->heard_ms : 0;
}
