/* acks.c - acknowledgements: those that come, and when this side owes one. */
#include "net/link/resend/resend_impl.h"

#define ACK_EVERY   256 /* An acknowledgement is due at once after so many messages. */
#define NUMBER_BITS 48  /* Above the number of a message lies the epoch of its session. */

int64_t holt__resend_on_ack(struct holt__resend *resend, const struct holt_ack *ack) {
  int64_t count = holt__lane_out_ack(&resend->out[ack->lane], ack->number);
  if (count > 0) resend->out[ack->lane].has_pinged = false;
  if (count < 0) resend->out_session = 0; /* the next handshake starts anew */
  return count;
}

bool holt__resend_receive(struct holt__resend *resend, enum holt_lane lane, size_t len, uint64_t *number) {
  struct holt_lane_in *in = &resend->in[lane];
  if (!holt__lane_in_may_receive(in, len, resend->window)) return false;
  *number = holt__lane_in_receive(in, len) | (uint64_t)in->epoch << NUMBER_BITS;
  return true;
}

uint64_t holt__resend_unacked_cost(const struct holt__resend *resend, enum holt_lane lane) {
  return holt__lane_in_cost(&resend->in[lane]);
}

bool holt__resend_consume(struct holt__resend *resend, enum holt_lane lane, uint64_t number) {
  struct holt_lane_in *in = &resend->in[lane];
  if (number >> NUMBER_BITS != in->epoch) return false;
  holt__lane_in_consume(in, number & (((uint64_t)1 << NUMBER_BITS) - 1));
  return true;
}

bool holt__resend_ack_early(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_lane_in *in = &resend->in[lane];
  bool is_much =
      in->done - in->acked >= ACK_EVERY || holt__lane_in_cost(in) >= resend->window / HOLT_ACKS_PER_WINDOW;
  if (!is_much && !in->is_ack_awaited) return false;
  in->is_ack_due = in->done > in->acked;
  if (in->is_ack_due) in->is_ack_awaited = false;
  return in->is_ack_due;
}

void holt__resend_ack_all(struct holt__resend *resend) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_lane_in *in = &resend->in[HOLT_NUMBERED[i]];
    if (in->done > in->acked) in->is_ack_due = true;
  }
}

void holt__resend_on_ping(struct holt__resend *resend) {
  holt__resend_ack_all(resend);
  resend->in[HOLT_LANE_BUS].is_ack_awaited = resend->in[HOLT_LANE_CALL].is_ack_awaited = true;
}

bool holt__resend_take_ping(struct holt__resend *resend, enum holt_lane lane) {
  struct holt_lane_out *out = &resend->out[lane];
  if (out->has_pinged || out->written == 0 || !holt__resend_has_unsent(resend, lane)) return false;
  out->has_pinged = out->written_cost < resend->window / HOLT_ACKS_PER_WINDOW;
  return out->has_pinged;
}

uint64_t holt__resend_oldest_open(const struct holt__resend *resend, enum holt_lane lane) {
  const struct holt_lane_in *in = &resend->in[lane];
  return in->done < in->received ? in->done + 1 : 0;
}

/* A sender that has to wait although it uses little of its window has pinged. */
bool holt__resend_may_hold_up(const struct holt__resend *resend, enum holt_lane lane) {
  const struct holt_lane_in *in = &resend->in[lane];
  if (in->done == in->received) return false;
  return in->is_ack_awaited || holt__lane_in_cost(in) >= resend->window / HOLT_ACKS_PER_WINDOW;
}

unsigned holt__resend_idle_lanes(const struct holt__resend *resend) {
  unsigned lanes = 0;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    const struct holt_lane_in *in = &resend->in[HOLT_NUMBERED[i]];
    if (in->done == in->received) lanes |= 1u << HOLT_NUMBERED[i];
  }
  return lanes;
}

bool holt__resend_take_ack(struct holt__resend *resend, enum holt_lane lane, uint64_t *number) {
  struct holt_lane_in *in = &resend->in[lane];
  if (!in->is_ack_due) return false;
  in->is_ack_due = false;
  holt__lane_in_acked(in);
  *number = in->done;
  return true;
}
