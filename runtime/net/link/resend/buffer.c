/* buffer.c - the life of a resend buffer, and what can be asked of it. */
#include <stdlib.h>

#include "base/mem.h"
#include "net/link/resend/resend_impl.h"

struct holt__resend *holt__resend_new(struct holt_links *links, const struct holt__resend_ops *ops,
                                      void *arg) {
  struct holt__resend *resend = holt_alloc(sizeof *resend);
  resend->links = links;
  resend->ops = ops;
  resend->arg = arg;
  resend->window = links->config.window_bytes;
  resend->frame_max = UINT32_MAX;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &resend->out[HOLT_NUMBERED[i]];
    out->unacked.load = out->pending.load = &links->budget->load;
  }
  return resend;
}

void holt__resend_free(struct holt__resend *resend) {
  holt__budget_count_slots(resend, false);
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) {
    holt__lane_out_free(&resend->out[lane]);
    holt__lane_in_free(&resend->in[lane]);
  }
  free(resend);
}

uint64_t holt__resend_window(const struct holt__resend *resend) {
  return resend->window;
}

uint64_t holt__resend_cost(const struct holt__resend *resend, enum holt_lane lane) {
  return holt__lane_out_cost(&resend->out[lane]);
}

uint64_t holt__resend_open_cost(const struct holt__resend *resend, enum holt_lane lane) {
  return resend->in[lane].open_cost;
}

uint64_t holt__resend_bytes(const struct holt__resend *resend, enum holt_lane lane) {
  return holt__lane_out_bytes(&resend->out[lane]);
}

uint64_t holt__resend_count(const struct holt__resend *resend) {
  uint64_t count = 0;
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) count += holt__lane_out_count(&resend->out[lane]);
  return count;
}

static uint64_t count_events(const struct holt_ring *ring, uint64_t max) {
  uint64_t count = 0;
  for (size_t i = 0; i < ring->count && count < max; i++)
    count += holt__ring_at(ring, i)->type == HOLT_WIRE_EVENT;
  return count;
}

uint64_t holt__resend_events(const struct holt__resend *resend, uint64_t max) {
  const struct holt_lane_out *out = &resend->out[HOLT_LANE_BUS];
  uint64_t count = count_events(&out->unacked, max);
  return count < max ? count + count_events(&out->pending, max - count) : count;
}

uint64_t holt__resend_oldest_ms(struct holt__resend *resend) {
  uint64_t oldest_ms = UINT64_MAX;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &resend->out[HOLT_NUMBERED[i]];
    size_t at = holt__ring_first(&out->unacked);
    const struct holt_msg *first = at < out->unacked.count  ? holt__ring_at(&out->unacked, at)
                                   : out->pending.count > 0 ? holt__ring_at(&out->pending, 0)
                                                            : NULL;
    if (first != NULL && first->born_ms < oldest_ms) oldest_ms = first->born_ms;
  }
  return oldest_ms;
}

uint64_t holt__resend_lag_ms(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_ring *unacked = &resend->out[lane].unacked;
  size_t at = holt__ring_first(unacked);
  if (at == unacked->count) return 0;
  uint64_t now = holt_env_now_ms(resend->links->env), born_ms = holt__ring_at(unacked, at)->born_ms;
  return now > born_ms ? now - born_ms : 0;
}

uint64_t holt__resend_traffic(const struct holt__resend *resend, enum holt_lane lane) {
  return resend->in[lane].done + resend->out[lane].base + resend->out[lane].unacked.count;
}

uint64_t holt__resend_pending_bytes(const struct holt__resend *resend, enum holt_lane lane) {
  return resend->out[lane].pending.bytes;
}

void holt__resend_status(const struct holt__resend *resend, struct holt_link_status *status) {
  status->acknowledged = resend->out[HOLT_LANE_BUS].base;
  status->received = resend->in[HOLT_LANE_BUS].received;
  status->buffered = holt__resend_count(resend);
  status->buffered_bytes = 0;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++)
    status->buffered_bytes += holt__resend_bytes(resend, HOLT_NUMBERED[i]);
}
