/* queue.c - messages go into a resend buffer, and are taken from it to be written. */
#include "base/cold.h"
#include "net/link/resend/resend_impl.h"

#define NOTICE_MAX (16 * 1024) /* bytes in one notice; the next tells the rest */

/* --- In ------------------------------------------------------------------------------------------------ */

bool holt__resend_has_credit(const struct holt__resend *resend, enum holt_lane lane, size_t len) {
  uint64_t used = holt__lane_out_cost(&resend->out[lane]);
  return used == 0 || used + holt__cost(len) <= resend->window;
}

/* Housekeeping counts towards buffer_bytes, since each event may have a summary in front of it. */
static bool is_full(const struct holt__resend *resend, enum holt_lane lane, size_t len,
                    uint64_t spare_bytes) {
  const struct holt_ring *pending = &resend->out[lane].pending;
  size_t count = pending->count - pending->quiet;
  uint64_t count_max = resend->links->config.buffer_max;
  uint64_t bytes_max = resend->links->config.buffer_bytes + spare_bytes;
  if (lane == HOLT_LANE_BUS) {
    count_max += resend->earlier_count;
    bytes_max += holt__buffer_cost(resend->earlier_count, resend->earlier_bytes);
  }
  if (count >= count_max) return true;
  return count > 0 && holt__buffer_cost(pending->count + 1, pending->bytes + len) > bytes_max;
}

bool holt__resend_is_full(const struct holt__resend *resend, enum holt_lane lane, size_t len) {
  return is_full(resend, lane, len, 0);
}

void holt__resend_push(struct holt__resend *resend, enum holt_lane lane, struct holt_msg *msg) {
  holt__ring_push(&resend->out[lane].pending, holt_msg_retain(msg));
  holt__budget_check(resend->links);
}

/* Events from before the link fell, which their origin floods again, are kept as if a window had taken
 * them. */
static void make_room_for_earlier(struct holt__resend *resend, const struct holt_msg *msg) {
  if (msg->type != HOLT_WIRE_EVENT || resend->earlier_bytes >= 2 * resend->window) return;
  resend->earlier_count++;
  resend->earlier_bytes += msg->len;
}

/* Drop the oldest messages until one of `len` bytes fits. The housekeeping at the end does not count: it may
 * have come after the sender has found room, and a sender that waits for room must displace no event. */
static void make_room(struct holt__resend *resend, enum holt_lane lane, size_t len) {
  struct holt_lane_out *out = &resend->out[lane];
  uint64_t spare_bytes = 0;
  for (size_t i = out->pending.count; i > 0 && holt__ring_at(&out->pending, i - 1)->is_quiet; i--)
    spare_bytes += holt__buffer_cost(1, holt__ring_at(&out->pending, i - 1)->len);
  while (out->pending.count > 0 && is_full(resend, lane, len, spare_bytes))
    holt__resend_drop(resend, lane, holt__lane_out_shift(out), HOLT_EFULL, false);
}

void holt__resend_keep(struct holt__resend *resend, enum holt_lane lane, struct holt_msg *msg,
                       bool is_earlier) {
  struct holt_lane_out *out = &resend->out[lane];
  resend->links->budget->has_backlog = true;
  if (is_earlier) make_room_for_earlier(resend, msg);
  if (!msg->is_quiet && holt__resend_is_full(resend, lane, msg->len)) make_room(resend, lane, msg->len);
  if (resend->links->config.buffer_max == 0)
    holt__resend_drop(resend, lane, holt_msg_retain(msg), HOLT_EFULL, false);
  else
    holt__ring_push(&out->pending, holt_msg_retain(msg));
  holt__budget_count_slots(resend, true);
  holt__budget_check(resend->links);
}

void holt__resend_notice(struct holt__resend *resend, bool is_behind) {
  holt__lane_out_note_drop(&resend->out[HOLT_LANE_BUS], is_behind);
}

/* --- Out ----------------------------------------------------------------------------------------------- */

struct holt_msg *holt__resend_take(struct holt__resend *resend, enum holt_lane lane) {
  return holt__ring_shift(&resend->out[lane].pending);
}

/* The way of a tree must not skip a message: its receiver judges the age. */
static bool is_expired(const struct holt__resend *resend, const struct holt_msg *msg) {
  return holt__msg_is_expired(resend->links, msg) && !holt_wire_is_of_tree(msg->type);
}

/* When a notice is due next: let its owner write it, and put it in front of what waits to be sent. */
static void put_notice(struct holt__resend *resend, struct holt_lane_out *out) {
  if (!out->has_notice || out->notice_at > 0) return;
  struct holt_links *links = resend->links;
  struct holt_writer body = {0};
  size_t len_max = resend->frame_max < NOTICE_MAX ? resend->frame_max : NOTICE_MAX;
  out->has_notice = resend->ops->on_notice(resend->arg, len_max, &body);
  struct holt_msg *msg = body.len == 0 ? NULL : holt_msg_new(HOLT_WIRE_DROPPED, body.len);
  if (msg != NULL) {
    memcpy(msg->data, body.data, body.len);
    msg->born_ms = holt_env_now_ms(links->env);
    holt__ring_unshift(&out->pending, msg);
    out->notice_at = 1; /* for the rest */
  }
  holt_writer_free(&body);
}

void holt__resend_number_accepted(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_lane_out *out = &resend->out[lane];
  uint64_t cost = out->unacked.bytes + out->unacked.count * HOLT_WIRE_HEADER;
  for (;;) {
    put_notice(resend, out);
    if (out->pending.count == 0) return;
    cost += holt__cost(holt__ring_at(&out->pending, 0)->len);
    if (out->unacked.count > 0 && cost > resend->window) return;
    holt__ring_push(&out->unacked, holt__lane_out_shift(out));
  }
}

/* If the message at `index` has a trace context, a copy without it takes its place. False: it has none. */
static HOLT_NOINLINE bool strip_context(struct holt_ring *ring, size_t index) {
  const struct holt_msg *msg = holt__ring_at(ring, index);
  if (holt_msg_bare_len(msg) == msg->len) return false;
  holt_msg_release(holt__ring_swap(ring, index, holt_msg_bare_copy(msg)));
  return true;
}

/* The next message gets its number. Those that are not to be sent any more are dropped. NULL: no message is
 * left, or no credit. */
static struct holt_msg *number_next(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_lane_out *out = &resend->out[lane];
  for (;;) {
    put_notice(resend, out);
    if (out->pending.count == 0) return NULL;
    struct holt_msg *msg = holt__ring_at(&out->pending, 0);
    bool is_too_large = msg->len > resend->frame_max;
    if (is_too_large && strip_context(&out->pending, 0)) continue;
    if (is_too_large || is_expired(resend, msg)) {
      holt__resend_drop(resend, lane, holt__lane_out_shift(out),
                        is_too_large ? HOLT_ETOOLARGE : HOLT_ETIMEOUT, false);
      continue;
    }
    if (!holt__lane_out_may_write(out, msg->len, resend->window)) return NULL;
    holt__lane_out_number(out);
    return msg;
  }
}

/* The next message that has a number and is to be sent again. NULL: no credit. */
static HOLT_COLD struct holt_msg *resend_next(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_lane_out *out = &resend->out[lane];
  struct holt_msg *again = holt__ring_at(&out->unacked, out->written);
  if (again->len > resend->frame_max && strip_context(&out->unacked, out->written))
    again = holt__ring_at(&out->unacked, out->written);
  if (again->len > resend->frame_max) { /* of another boot, which takes less than the last one */
    struct holt_msg *old = holt__lane_out_blank(out, out->written);
    if (old == NULL) return NULL;
    again = holt__ring_at(&out->unacked, out->written);
    again->tag[0] = 0; /* this one was not sent to the remote as it is now */
    holt__resend_drop(resend, lane, old, HOLT_ETOOLARGE, true);
  }
  return holt__lane_out_may_write(out, again->len, resend->window) ? again : NULL;
}

struct holt_msg *holt__resend_next(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_lane_out *out = &resend->out[lane];
  struct holt_msg *msg =
      out->written == out->unacked.count ? number_next(resend, lane) : resend_next(resend, lane);
  if (msg == NULL) return NULL;
  holt__lane_out_write(out, msg);
  return msg;
}

const struct holt_msg *holt__resend_next_payload(const struct holt__resend *resend) {
  const struct holt_lane_out *out = &resend->out[HOLT_LANE_CALL];
  size_t numbered = out->unacked.count;
  for (size_t i = out->written; i < numbered + out->pending.count; i++) {
    const struct holt_msg *msg =
        i < numbered ? holt__ring_at(&out->unacked, i) : holt__ring_at(&out->pending, i - numbered);
    if (msg->shared != NULL) return msg->shared;
  }
  return NULL;
}

bool holt__resend_has_unsent(const struct holt__resend *resend, enum holt_lane lane) {
  const struct holt_lane_out *out = &resend->out[lane];
  return out->pending.count > 0 || out->written < out->unacked.count;
}
