/* outage.c - see outage.h. */
#include "link/outage.h"

#include "base/assert.h"
#include "base/mem.h"
#include "link/link_impl.h"
#include "link/rights.h"

static uint64_t less(uint64_t from, uint64_t amount) {
  return from > amount ? from - amount : 0;
}

static uint64_t bytes_max(const struct holt_links *links, uint64_t window) {
  return links->config.buffer_bytes < window / 2 ? links->config.buffer_bytes : window / 2;
}

static bool is_expired(const struct holt_links *links, const struct holt_msg *event) {
  return less(holt_env_now_ms(links->env), event->born_ms) > links->config.buffer_timeout_ms;
}

/* --- The log -------------------------------------------------------------------------------------- */

void holt__outage_trim(struct holt_links *links, uint64_t room_bytes) {
  struct holt_ring *log = &links->outage.log;
  uint64_t most_bytes = bytes_max(links, links->config.window_bytes);
  while (log->count > 0 && (log->count > links->config.buffer_max || log->bytes > most_bytes ||
                            log->bytes + log->count * sizeof(struct holt_msg) > room_bytes ||
                            is_expired(links, holt__ring_at(log, 0))))
    holt_msg_release(holt__ring_shift(log));
}

void holt_links_log_event(struct holt_links *links, struct holt_msg *event) {
  if (links->outage.link_count == 0) return;
  holt__ring_push(&links->outage.log, holt_msg_retain(event));
  links->outage.logged++;
  holt__links_weigh(links);
}

uint64_t holt__outage_memory(const struct holt_links *links) {
  uint64_t bytes = 0;
  for (size_t i = 0; i < links->outage.log.count; i++) {
    const struct holt_msg *event = holt__ring_at(&links->outage.log, i);
    if (event->queued == 0) bytes += sizeof *event + event->len;
  }
  return bytes;
}

/* --- The extras of one link ----------------------------------------------------------------------- */

static bool is_for(struct holt_link *link, const struct holt_msg *event) {
  struct holt_wire_event wire;
  if (event->tag[0] == link->boot) return false;
  if (holt_link_is_up(link) && event->len > holt_link_frame_max(link)) return false;
  return holt_link_may_all(link, HOLT_MAY_HEAR) ||
         (holt_wire_event_read(holt_buf(event->data, event->len), &wire, NULL) == 0 &&
          holt_link_may(link, HOLT_MAY_HEAR, (const char *)wire.subject.data, wire.subject.len));
}

/* The place behind the last event before `at`. */
static size_t behind_event(const struct holt_ring *pending, size_t at) {
  while (at > 0 && holt__ring_at(pending, at - 1)->type != HOLT_WIRE_EVENT) at--;
  return at;
}

/* The newest first; `at` is its place among the pending messages. The log and the link have their common
 * events in the same order. */
static void each_extra(struct holt_link *link, void (*each)(void *arg, struct holt_msg *event, size_t at),
                       void *arg) {
  const struct holt_links *links = link->links;
  const struct holt_ring *log = &links->outage.log, *pending = &link->out[HOLT_LANE_BUS].pending;
  if (!link->is_in_outage) return;
  uint64_t room_count = less(links->config.buffer_max, pending->count - pending->quiet);
  uint64_t room_bytes = less(bytes_max(links, link->window), pending->bytes - pending->quiet_bytes);
  size_t first = less(log->count, links->outage.logged - link->outage_from);
  size_t at = behind_event(pending, pending->count);
  for (size_t i = log->count; i > first && room_count > 0; i--) {
    struct holt_msg *event = holt__ring_at(log, i - 1);
    if (at > 0 && holt__ring_at(pending, at - 1) == event) {
      at = behind_event(pending, at - 1);
    } else if (event->len > room_bytes) {
      return;
    } else if (is_for(link, event) && !is_expired(links, event)) {
      room_count--;
      room_bytes -= event->len;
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

void holt__outage_count(const struct holt_link *link, struct holt_link_status *status) {
  each_extra((struct holt_link *)link, count_extra, status); /* only its cache of rights may change */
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

struct holt_msg **holt_link_take_backlog(struct holt_link *link, size_t *count) {
  struct holt_lane_out *out = &link->out[HOLT_LANE_BUS];
  struct holt_link_status extras = {0};
  holt__outage_count(link, &extras);
  if (extras.buffered == 0) return NULL;
  *count = out->pending.count + extras.buffered;
  struct merge merge = {.pending = &out->pending,
                        .pending_left = out->pending.count,
                        .msgs_left = *count,
                        .msgs = holt_alloc(*count * sizeof(struct holt_msg *))};
  each_extra(link, merge_extra, &merge);
  merge_pending(&merge, 0);
  HOLT_ASSERT(merge.msgs_left == 0);
  while (out->pending.count > 0) holt_msg_release(holt__lane_out_shift(out));
  return merge.msgs;
}

/* --- Begin and end -------------------------------------------------------------------------------- */

void holt_link_begin_outage(struct holt_link *link) {
  if (link->is_in_outage) return;
  link->is_in_outage = true;
  link->outage_from = link->links->outage.logged;
  link->links->outage.link_count++;
}

void holt_link_end_outage(struct holt_link *link) {
  if (!link->is_in_outage) return;
  link->is_in_outage = false;
  if (--link->links->outage.link_count == 0) holt__ring_free(&link->links->outage.log);
}

void holt_link_each_notice(struct holt_link *link, void (*each)(uint8_t *body, size_t len)) {
  const struct holt_ring *rings[] = {&link->out[HOLT_LANE_BUS].unacked, &link->out[HOLT_LANE_BUS].pending};
  for (size_t r = 0; r < 2; r++)
    for (size_t i = 0; i < rings[r]->count; i++) {
      struct holt_msg *msg = holt__ring_at(rings[r], i);
      if (msg->type == HOLT_WIRE_DROPPED) each(msg->data, msg->len);
    }
}
