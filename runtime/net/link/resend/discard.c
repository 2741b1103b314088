/* discard.c - messages that leave a resend buffer without an acknowledgement. */
#include "base/cold.h"
#include "net/link/resend/resend_impl.h"

HOLT_COLD void holt__resend_drop(struct holt__resend *resend, enum holt_lane lane, struct holt_msg *msg,
                                 int why, bool was_sent) {
  resend->ops->on_drop(resend->arg, lane, msg, why, was_sent);
  holt_msg_release(msg);
}

/* Those that were emitted before `limit_ms`. Returns how many. */
static size_t drop_old(struct holt__resend *resend, enum holt_lane lane, uint64_t limit_ms, int why) {
  struct holt_lane_out *out = &resend->out[lane];
  size_t count = 0;
  for (size_t i = holt__ring_first(&out->unacked); i < out->unacked.count; i++) {
    struct holt_msg *msg = holt__ring_at(&out->unacked, i);
    if (msg->len == 0) continue; /* already an empty one */
    if (msg->born_ms >= limit_ms) break;
    msg = holt__lane_out_blank(out, i);
    if (msg == NULL) break;
    holt__resend_drop(resend, lane, msg, why, true);
    count++;
  }
  for (; out->pending.count > 0 && holt__ring_at(&out->pending, 0)->born_ms < limit_ms; count++)
    holt__resend_drop(resend, lane, holt__lane_out_shift(out), why, false);
  return count;
}

size_t holt__resend_drop_before(struct holt__resend *resend, uint64_t limit_ms, int why) {
  size_t count = 0;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) count += drop_old(resend, HOLT_NUMBERED[i], limit_ms, why);
  holt__ring_shrink(&resend->out[HOLT_LANE_BUS].pending);
  holt__budget_count_slots(resend, resend->slot_load > 0);
  return count;
}

/* A call that nobody waits for: only links hold its shared payload, or its time is over. */
static bool is_abandoned(const struct holt__resend *resend, const struct holt_msg *msg) {
  struct holt_wire_call call;
  if (msg->type != HOLT_WIRE_CALL || holt_wire_call_read(holt_msg_head(msg), &call, NULL) != 0) return false;
  const struct holt_msg *payload = msg->shared;
  if (payload != NULL && payload->refs == payload->queued + payload->users.connections) return true;
  return msg->born_ms + call.left_ms < holt_env_now_ms(resend->links->env);
}

/* Its caller has reported the loss of such a call, so on_drop is not told. */
bool holt__resend_drop_abandoned(struct holt__resend *resend) {
  struct holt_lane_out *out = &resend->out[HOLT_LANE_CALL];
  uint64_t before = holt__resend_bytes(resend, HOLT_LANE_CALL);
  for (size_t i = 0; i < out->unacked.count; i++)
    if (is_abandoned(resend, holt__ring_at(&out->unacked, i))) holt_msg_release(holt__lane_out_blank(out, i));
  for (size_t left = out->pending.count; left > 0; left--) {
    bool is_kept = !is_abandoned(resend, holt__ring_at(&out->pending, 0));
    struct holt_msg *msg = holt__ring_shift(&out->pending);
    if (is_kept)
      holt__ring_push(&out->pending, msg);
    else
      holt_msg_release(msg);
  }
  return holt__resend_bytes(resend, HOLT_LANE_CALL) < before;
}

void holt__resend_drop_blanks(struct holt__resend *resend) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_ring *unacked = &resend->out[HOLT_NUMBERED[i]].unacked;
    if (holt__ring_first(unacked) < unacked->count) return;
  }
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &resend->out[HOLT_NUMBERED[i]];
    for (struct holt_msg *msg; (msg = holt__ring_shift(&out->unacked)) != NULL;) holt_msg_release(msg);
    holt__lane_out_restart(out);
  }
  resend->out_session = 0;
}

void holt__resend_drop_all(struct holt__resend *resend, int why) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &resend->out[HOLT_NUMBERED[i]];
    for (struct holt_msg *msg; (msg = holt__ring_shift(&out->unacked)) != NULL;)
      holt__resend_drop(resend, HOLT_NUMBERED[i], msg, why, true);
    for (struct holt_msg *msg; (msg = holt__lane_out_shift(out)) != NULL;)
      holt__resend_drop(resend, HOLT_NUMBERED[i], msg, why, false);
  }
  holt__budget_count_slots(resend, false);
}

void holt__resend_return_sent(struct holt__resend *resend, enum holt_lane lane) {
  for (struct holt_msg *msg; (msg = holt__ring_shift(&resend->out[lane].unacked)) != NULL;
       holt_msg_release(msg))
    resend->ops->on_return(resend->arg, msg, true);
}

void holt__resend_return_calls(struct holt__resend *resend) {
  holt__resend_return_sent(resend, HOLT_LANE_CALL);
  for (struct holt_msg *msg; (msg = holt__lane_out_shift(&resend->out[HOLT_LANE_CALL])) != NULL;
       holt_msg_release(msg))
    resend->ops->on_return(resend->arg, msg, false);
}

static bool blank_pending(struct holt_ring *pending, size_t at) {
  struct holt_msg *empty = holt_msg_new(HOLT_WIRE_EMPTY, 0);
  if (empty == NULL) return false;
  empty->is_quiet = true;
  empty->born_ms = holt__ring_at(pending, at)->born_ms;
  holt_msg_release(holt__ring_swap(pending, at, empty));
  return true;
}

void holt__resend_withhold(struct holt__resend *resend,
                           bool (*is_withheld)(void *arg, const struct holt_msg *msg), void *arg) {
  struct holt_lane_out *out = &resend->out[HOLT_LANE_BUS];
  for (size_t i = 0; i < out->unacked.count; i++) {
    struct holt_msg *msg = holt__ring_at(&out->unacked, i);
    if (!is_withheld(arg, msg)) continue;
    struct holt_msg *old = holt__lane_out_blank(out, i);
    if (old == NULL) return;
    holt_msg_release(old);
    if (i >= out->written) holt__ring_at(&out->unacked, i)->tag[0] = 0; /* the remote has no part of it */
  }
  for (size_t i = 0; i < out->pending.count; i++) {
    const struct holt_msg *msg = holt__ring_at(&out->pending, i);
    if (is_withheld(arg, msg)) (void)blank_pending(&out->pending, i);
  }
}
