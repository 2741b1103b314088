/* requests.c - what turns, ticks and changes of the cluster mean for operations and reads together. */
#include <stdlib.h>

#include "consensus/cluster/agreed.h"
#include "consensus/cluster/requests/requests_impl.h"

void holt__requests_init(struct holt_cluster *c) {
  c->requests = holt_alloc(sizeof *c->requests);
  holt__session_reset(c);
  holt_list_init(&c->requests->ops);
  holt_list_init(&c->requests->answered.ops);
  holt_list_init(&c->requests->unsent);
  holt_list_init(&c->requests->reads);
  holt_list_init(&c->requests->ready);
  holt_list_init(&c->requests->awaiting_state);
  holt_list_init(&c->requests->outcomes);
  holt__claims_init(c);
  c->requests->next_seq = 1;
}

void holt__requests_free(struct holt_cluster *c) {
  holt__claims_free(c);
  holt_map_free(&c->requests->op_by_seq);
  free(c->requests);
}

const struct holt__progress *holt__requests_progress(const struct holt_cluster *c) {
  return &c->requests->progress;
}

/* --- Changes of the cluster ---------------------------------------------------------------------------- */

static void end_denied(struct holt_cluster *c, struct holt__op *op) {
  holt__op_end(c, op, HOLT_EDENIED, holt_buf(NULL, 0));
}

/* A refusal holds until the next proposal of the session should have had its answer. */
static void note_session_answer(struct holt_cluster *c, int code) {
  uint64_t until_ms = holt__cluster_now(c) + 2 * holt__cluster_repeat_ms(c);
  c->requests->outbox.busy_until_ms = code == HOLT_EBUSY ? until_ms : 0;
}

void holt__requests_done(struct holt_cluster *c, const struct holt_raft_done *done) {
  if (done->type == HOLT_RAFT_DONE_READ) holt__reads_done(c, done);
  if (done->type != HOLT_RAFT_DONE_PROPOSE) return;
  if (done->tag == HOLT__SESSION_TAG)
    note_session_answer(c, done->code);
  else
    holt__outbox_answered(c, done, end_denied);
}

void holt__requests_retry(struct holt_cluster *c) {
  holt__outbox_restart(c);
  holt__reads_retry(c);
  c->requests->session_asked_ms = c->requests->label_asked_ms = 0;
  holt_cluster_stir(c);
}

/* Some of ours may have been applied within the snapshot: asking again tells, for the session remembers. */
void holt__requests_replaced(struct holt_cluster *c) {
  c->requests->is_session_open = holt_sessions_has(&c->machine.sessions, c->requests->client);
  holt__requests_retry(c);
  holt__reads_answer(c);
}

void holt__requests_carry_over(struct holt_cluster *c) {
  holt__ops_end_sent(c);
  holt__outbox_restart(c);
  holt__reads_restart(c);
  holt_cluster_stir(c);
}

void holt__requests_fail(struct holt_cluster *c, int code) {
  holt__ops_fail(c, code);
  holt__reads_fail(c, code);
  holt_cluster_requests_end(&c->requests->ready, code);
  holt_cluster_requests_end(&c->requests->awaiting_state, code);
  holt__outcomes_fail(c);
}

/* --- Turns and ticks ----------------------------------------------------------------------------------- */

/* A node that has left gets no answers until it joins again. */
static void refuse_left(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  while (!holt_list_is_empty(&r->unsent))
    holt__op_end(c, HOLT_CONTAINER(r->unsent.next, struct holt__op, queue), HOLT_ENOLEADER,
                 holt_buf(NULL, 0));
  holt__reads_fail(c, HOLT_ENOLEADER);
  holt_cluster_requests_end(&r->awaiting_state, HOLT_ENOLEADER);
}

void holt_cluster_answer_waiting(struct holt_cluster *c) {
  holt__outcomes_answer(c);
  holt__reads_answer(c);
  if (c->requests->has_too_large) holt__ops_end_too_large(c);
}

void holt__requests_turn(struct holt_cluster *c) {
  c->requests->outbox.unread_bytes = 0;
  holt__claims_turn(c);
  holt_cluster_answer_waiting(c);
  if (c->state == STATE_LEFT) refuse_left(c);
  if (holt__requests_have_leader(c)) holt__session_ask_label(c);
  if (!holt__requests_may_send(c)) return;
  if (!holt_list_is_empty(&c->requests->unsent)) {
    if (!c->requests->is_session_open)
      holt__session_ask(c);
    else
      holt__outbox_send(c);
  }
  holt__reads_send(c);
}

static void expire(struct holt_cluster *c, uint64_t now) {
  struct holt__requests *r = c->requests;
  int code = c->leader ? HOLT_ETIMEOUT : HOLT_ENOLEADER;
  while (holt_cluster_requests_expire(&r->ready, now, code)) continue;
  while (holt_cluster_requests_expire(&r->awaiting_state, now, code)) continue;
  while (holt_cluster_requests_expire(&r->outcomes, now, HOLT_EUNKNOWN)) continue;
  holt__reads_expire(c, now, code);
}

void holt__requests_tick(struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c);
  c->requests->window_bytes_max = holt__quota_window_bytes(c);
  c->requests->answer_bytes_max = holt__quota_answer_bytes(c);
  holt__outbox_age_window(c, now);
  expire(c, now);
  holt__ops_expire(c, now);
  holt__reads_repeat(c, now);
  holt__ops_forget_orphans(c);
  holt__ops_release_answers(c, now);
  holt_cluster_stir(c);
}

/* An operation without a caller waits for a leader, however long that takes. One that is answered only keeps
 * its outcome. */
bool holt__requests_are_idle(const struct holt_cluster *c) {
  const struct holt__requests *r = c->requests;
  if (c->leader != 0 ? holt__outbox_lowest(c) < r->next_seq : holt__ops_have_caller(c)) return false;
  if (!holt_list_is_empty(&r->ready) || !holt_list_is_empty(&r->awaiting_state)) return false;
  return holt_list_is_empty(&r->outcomes) && holt_list_is_empty(&r->reads);
}
