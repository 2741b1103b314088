/* session.c - from which number a new connection goes on.
 *
 * Each side numbers its messages in a session, which a random number names. If the remote knows the session,
 * sending resumes behind what it has received. Otherwise a new session begins, and all is numbered from 1. */
#include "net/link/resend/resend_impl.h"

struct holt_resume holt__resend_position(const struct holt__resend *resend) {
  struct holt_resume resume = {.session = resend->in_session, .own = resend->out_session};
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) resume.received[lane] = resend->in[lane].received;
  return resume;
}

void holt__resend_on_start(struct holt__resend *resend, uint64_t session) {
  resend->in_session = session;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) holt__lane_in_restart(&resend->in[HOLT_NUMBERED[i]]);
}

bool holt__resend_connect(struct holt__resend *resend, const struct holt_hello *hello,
                          const struct holt_resume *resume) {
  uint64_t own_window = resend->links->config.window_bytes;
  resend->window = own_window < hello->window ? own_window : hello->window;
  resend->frame_max = hello->frame_max;
  resend->earlier_count = resend->earlier_bytes = 0;
  holt__budget_count_slots(resend, false);
  if (resend->in_session == 0 || resume->own != resend->in_session)
    holt__resend_on_start(resend, 0); /* START follows */
  return resend->out_session != 0 && resume->session == resend->out_session;
}

/* What the last connection was told may have been lost with it. */
static void repeat_acks(struct holt__resend *resend) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    struct holt_lane_in *in = &resend->in[HOLT_NUMBERED[i]];
    in->acked = 0;
    in->is_ack_due = in->done > 0;
  }
}

int holt__resend_resume(struct holt__resend *resend, const struct holt_resume *resume, const char *name,
                        struct holt_err *err) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    enum holt_lane lane = HOLT_NUMBERED[i];
    if (holt__lane_out_resume(&resend->out[lane], resume->received[lane]) == 0) continue;
    resend->out_session = 0; /* the next handshake starts anew */
    return holt_err_set(err, HOLT_EPROTOCOL,
                        "%s says it has received message %llu of lane %u, which is impossible", name,
                        (unsigned long long)resume->received[lane], lane);
  }
  repeat_acks(resend);
  return 0;
}

/* What a client's journals had for one member is not for the next, which may have other rights. */
static void forget_journals(struct holt__resend *resend) {
  holt__resend_return_sent(resend, HOLT_LANE_JOURNAL);
  for (struct holt_msg *msg; (msg = holt__lane_out_shift(&resend->out[HOLT_LANE_JOURNAL])) != NULL;)
    holt_msg_release(msg);
}

void holt__resend_restart(struct holt__resend *resend, uint64_t session) {
  resend->out_session = session;
  /* A call that may have arrived at another boot is not to arrive at this one too. */
  holt__resend_return_sent(resend, HOLT_LANE_CALL);
  if (resend->links->config.is_client) forget_journals(resend);
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) holt__lane_out_restart(&resend->out[HOLT_NUMBERED[i]]);
  repeat_acks(resend);
}

/* What the window of a present remote had taken is kept besides what the buffer allows, so it gets its
 * numbers here. Calls do not: one that was surely not sent may be tried elsewhere. */
void holt__resend_disconnect(struct holt__resend *resend, bool was_up) {
  resend->frame_max = UINT32_MAX;
  resend->links->budget->has_backlog = true;
  if (was_up) holt__resend_number_accepted(resend, HOLT_LANE_BUS);
  holt__resend_number_accepted(resend, HOLT_LANE_JOURNAL);
}
