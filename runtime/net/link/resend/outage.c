/* outage.c - the extras of one resend buffer: see link/outage.h. They come from the history. */
#include "base/assert.h"
#include "base/bounds.h"
#include "base/mem.h"
#include "net/link/resend/resend_impl.h"

static uint64_t bytes_max(const struct holt_links *links, uint64_t window) {
  return holt_min(links->config.buffer_bytes, window / 2);
}

/* The index in the history of the oldest event that may be an extra of an outage from this position on. */
static size_t first_candidate(const struct holt_links *links, uint64_t outage_from) {
  const struct holt__history *history = &links->budget->history;
  uint64_t count = holt_min(history->end - outage_from, holt__extras_max(links));
  return holt_sub_or_zero(history->events.count, count);
}

uint64_t holt__outage_memory(const struct holt_links *links) {
  const struct holt__history *history = &links->budget->history;
  uint64_t room_bytes = bytes_max(links, links->config.window_bytes);
  uint64_t bytes = 0;
  if (history->outage_count == 0) return 0;
  for (size_t i = history->events.count; i > first_candidate(links, history->outage_from); i--) {
    const struct holt_msg *event = holt__ring_at(&history->events, i - 1);
    if (holt__buffer_cost(1, event->len) > room_bytes) break;
    room_bytes -= holt__buffer_cost(1, event->len);
    if (event->queued == 0) bytes += sizeof *event + event->len;
  }
  return bytes;
}

/* The place behind the last event before `at`. */
static size_t behind_event(const struct holt_ring *pending, size_t at) {
  while (at > 0 && holt__ring_at(pending, at - 1)->type != HOLT_WIRE_EVENT) at--;
  return at;
}

/* The newest first; `at` is its place among the pending messages. The history and the link have their common
 * events in the same order. */
static void each_extra(const struct holt__resend *resend, holt__extra_cb is_wanted,
                       void (*each)(void *arg, struct holt_msg *event, size_t at), void *arg) {
  const struct holt_links *links = resend->links;
  const struct holt_ring *log = &links->budget->history.events,
                         *pending = &resend->out[HOLT_LANE_BUS].pending;
  if (!resend->is_in_outage) return;
  uint64_t room_count = holt_sub_or_zero(links->config.buffer_max, pending->count - pending->quiet);
  uint64_t room_bytes =
      holt_sub_or_zero(bytes_max(links, resend->window), holt__buffer_cost(pending->count, pending->bytes));
  size_t first = first_candidate(links, resend->outage_from);
  size_t at = behind_event(pending, pending->count);
  for (size_t i = log->count; i > first && room_count > 0; i--) {
    struct holt_msg *event = holt__ring_at(log, i - 1);
    if (at > 0 && holt__ring_at(pending, at - 1) == event) {
      at = behind_event(pending, at - 1);
    } else if (holt__buffer_cost(1, event->len) > room_bytes) {
      return;
    } else if (is_wanted(resend->arg, event) && !holt__msg_is_expired(links, event)) {
      room_count--;
      room_bytes -= holt__buffer_cost(1, event->len);
      each(arg, event, at);
    }
  }
}

static void count_extra(void *arg, struct holt_msg *event, size_t at) {
  struct holt_link_status *status = arg;
  (void)at;
  status->buffered++;
  status->buffered_bytes += event->len;
}

void holt__outage_count(const struct holt__resend *resend, holt__extra_cb is_wanted,
                        struct holt_link_status *status) {
  each_extra(resend, is_wanted, count_extra, status);
}

/* Fills `msgs` from its end. */
struct merge {
  const struct holt_ring *pending;
  size_t pending_left, msgs_left;
  struct holt_msg **msgs;
};

static void merge_pending(struct merge *merge, size_t down_to) {
  while (merge->pending_left > down_to)
    merge->msgs[--merge->msgs_left] = holt_msg_retain(holt__ring_at(merge->pending, --merge->pending_left));
}

static void merge_extra(void *arg, struct holt_msg *event, size_t at) {
  struct merge *merge = arg;
  merge_pending(merge, at);
  merge->msgs[--merge->msgs_left] = holt_msg_retain(event);
}

struct holt_msg **holt__outage_take(struct holt__resend *resend, holt__extra_cb is_wanted, size_t *count) {
  struct holt_lane_out *out = &resend->out[HOLT_LANE_BUS];
  struct holt_link_status extras = {0};
  holt__outage_count(resend, is_wanted, &extras);
  if (extras.buffered == 0) return NULL;
  *count = out->pending.count + extras.buffered;
  struct merge merge = {.pending = &out->pending,
                        .pending_left = out->pending.count,
                        .msgs_left = *count,
                        .msgs = holt_alloc(*count * sizeof(struct holt_msg *))};
  each_extra(resend, is_wanted, merge_extra, &merge);
  merge_pending(&merge, 0);
  HOLT_ASSERT(merge.msgs_left == 0);
  while (out->pending.count > 0) holt_msg_release(holt__lane_out_shift(out));
  return merge.msgs;
}

void holt__outage_begin(struct holt__resend *resend) {
  struct holt__history *history = &resend->links->budget->history;
  if (resend->is_in_outage) return;
  resend->is_in_outage = true;
  resend->outage_from = history->end;
  if (history->outage_count++ == 0) history->outage_from = history->end;
}

void holt__outage_end(struct holt__resend *resend) {
  if (!resend->is_in_outage) return;
  resend->is_in_outage = false;
  resend->links->budget->history.outage_count--;
}

void holt__resend_each_notice(struct holt__resend *resend, void (*each)(uint8_t *body, size_t len)) {
  const struct holt_ring *rings[] = {&resend->out[HOLT_LANE_BUS].unacked,
                                     &resend->out[HOLT_LANE_BUS].pending};
  for (size_t r = 0; r < 2; r++)
    for (size_t i = 0; i < rings[r]->count; i++) {
      struct holt_msg *msg = holt__ring_at(rings[r], i);
      if (msg->type == HOLT_WIRE_DROPPED) each(msg->data, msg->len);
    }
}
