/* backend.c - how a backend other than Raft takes operations, and answers them. See cluster/backend.h. */
#include "consensus/cluster/requests/requests_impl.h"

enum { LATE_TRY_MS = 5000 }; /* for an operation whose caller waits no more */

void holt_cluster_reach(struct holt_cluster *c) {
  holt__requests_retry(c);
  if (!c->is_joined) holt__report_joined(c, 0);
}

void holt_cluster_renew(struct holt_cluster *c, uint64_t id) {
  c->self = id;
  if (!c->is_joined) return;
  holt__requests_carry_over(c);
  holt_cluster_tell(c, HOLT_CLUSTER_REJOINING, "", "", 0);
  holt_cluster_tell(c, HOLT_CLUSTER_JOINED, "", "", 0);
}

/* The node hears of it first, so that a task which the end of its operation wakes does not send it again. */
void holt_cluster_replace(struct holt_cluster *c) {
  struct holt_list *unsent = &c->requests->unsent;
  c->replacements++;
  holt_cluster_tell(c, HOLT_CLUSTER_REPLACED, "", "", 0);
  for (struct holt_list *at = unsent->next; at != unsent;) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, queue);
    at = at->next;
    if (!holt_command_has_lease(HOLT_CLUSTER_MODEL, holt_buf(op->command + 1, op->len - 1))) continue;
    holt__op_end(c, op, op->tries_open > 0 ? HOLT_EUNKNOWN : HOLT_EEXPIRED, holt_buf(NULL, 0));
    at = unsent->next; /* The callback may have changed the list. */
  }
}

uint32_t holt_cluster_replacements(const struct holt_cluster *c) {
  return c->replacements;
}

bool holt_cluster_has_unsent(const struct holt_cluster *c) {
  return !holt_list_is_empty(&c->requests->unsent);
}

uint64_t holt_cluster_next_number(const struct holt_cluster *c) {
  return c->requests->next_seq;
}

void holt_cluster_hold_from(struct holt_cluster *c, uint64_t number) {
  c->requests->held_from = number;
  if (holt_cluster_has_unsent(c)) holt_cluster_stir(c);
}

static bool is_held(const struct holt__requests *r, const struct holt__op *op) {
  if (r->held_from == 0 || op->is_upkeep) return false;
  return op->seq >= r->held_from && op->seq > r->passed_to;
}

/* The oldest unsent operation that is not held, or NULL. One whose hold has ended takes the earlier ones
 * along, so that writes keep their order. */
static struct holt__op *first_sendable(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  for (struct holt_list *at = r->unsent.next; at != &r->unsent; at = at->next) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, queue);
    if (!is_held(r, op)) return op;
    if (holt__cluster_now(c) < op->hold_ends_ms) continue;
    r->passed_to = op->seq;
    return HOLT_CONTAINER(r->unsent.next, struct holt__op, queue);
  }
  return NULL;
}

bool holt_cluster_take_op(struct holt_cluster *c, struct holt_cluster_op *out) {
  holt__outbox_advance_upkeep(c);
  struct holt__op *op = first_sendable(c);
  if (op == NULL) return false;
  uint64_t low = out->low != 0 ? out->low : holt__outbox_lowest(c), now = holt__cluster_now(c);
  if (op->code != 0 || !holt__outbox_admit(c, op, low)) return false;
  bool is_first = op->tries_open == 1;
  uint64_t left_ms = op->deadline_ms > now ? op->deadline_ms - now : 0;
  if (left_ms > UINT32_MAX || (!is_first && left_ms == 0)) left_ms = LATE_TRY_MS;
  *out = (struct holt_cluster_op){.seq = op->seq,
                                  .low = low,
                                  .timeout_ms = (uint32_t)left_ms,
                                  .is_claim = op->is_claimed && is_first,
                                  .may_share = !op->is_unshared,
                                  .command = holt_buf(op->command + 1, op->len - 1)};
  return true;
}

void holt_cluster_mark_claim(struct holt_cluster *c, uint64_t seq) {
  ((struct holt__op *)holt_map_get(&c->requests->op_by_seq, seq))->is_claimed = true;
}

static struct holt__op *sent_op(struct holt_cluster *c, uint64_t seq) {
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
  return op && !op->is_answered && op->place == OP_SENT ? op : NULL;
}

bool holt_cluster_answer_op(struct holt_cluster *c, uint64_t seq, int code, bool is_decided,
                            struct holt_buf answer) {
  struct holt__op *op = sent_op(c, seq);
  if (!op) return false;
  if (is_decided || op->tries_open == 1)
    holt__op_end(c, op, code, answer);
  else
    holt__op_end(c, op, HOLT_EUNKNOWN, holt_buf(NULL, 0));
  if (holt_cluster_has_unsent(c)) holt_cluster_stir(c);
  return true;
}

bool holt_cluster_return_op(struct holt_cluster *c, uint64_t seq, bool was_tried) {
  struct holt__op *op = sent_op(c, seq);
  if (!op) return false;
  if (!was_tried) op->tries_open--;
  holt__outbox_bring_back(c, op);
  return true;
}

void holt_cluster_refuse_unsent(struct holt_cluster *c, int code, struct holt_buf words) {
  while (holt_cluster_has_unsent(c))
    holt__op_end(c, HOLT_CONTAINER(c->requests->unsent.next, struct holt__op, queue), code, words);
}

void holt_cluster_answer_barrier(struct holt_cluster *c, uint64_t tag, int code) {
  holt__requests_done(c, &(struct holt_raft_done){.type = HOLT_RAFT_DONE_READ, .tag = tag, .code = code});
}
