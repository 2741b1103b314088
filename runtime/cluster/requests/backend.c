/* backend.c - the calls that go to the backend, and those that a backend other than Raft makes. */
#include "cluster/cluster_impl.h"

enum { LATE_TRY_MS = 5000 }; /* for an operation whose caller waits no more */

/* --- To the backend ------------------------------------------------------------------------------------ */

void holt_cluster_claim(struct holt_cluster *c, struct holt_cluster_request *request, struct holt_buf command,
                        uint64_t timeout_ms) {
  holt_cluster_submit(c, request, command, timeout_ms);
  if (holt__claims_fit(holt_map_get(&c->op_by_seq, request->number))) c->backend->claim(c, request->number);
}

void holt_cluster_watch(struct holt_cluster *c, const char *name, bool is_wanted) {
  c->backend->watch(c, name, is_wanted);
}

bool holt_cluster_hand_over(struct holt_cluster *c) {
  bool is_under_way = c->backend->hand_over(c);
  if (c->closing_ms == 0) c->closing_ms = holt__cluster_now(c);
  return is_under_way;
}

bool holt_cluster_has_state(const struct holt_cluster *c) {
  return c->backend->has_state(c);
}

bool holt_cluster_admit(struct holt_cluster *c, struct holt_writer *command, bool may_use_reserve) {
  return c->backend->admit(c, command, may_use_reserve);
}

int holt_cluster_knows(struct holt_cluster *c, uint8_t version, struct holt_err *err) {
  return c->backend->knows(c, version, err);
}

const struct holt_object *holt_cluster_describe(struct holt_cluster *c, const char *name) {
  return c->backend->describe(c, name);
}

uint64_t holt_cluster_member_id(struct holt_cluster *c, const char *name) {
  return c->backend->member_id(c, name);
}

const char *holt_cluster_member_name(struct holt_cluster *c, uint64_t id) {
  return id == c->self ? c->node_name : c->backend->member_name(c, id);
}

/* --- From the backend ---------------------------------------------------------------------------------- */

void *holt_cluster_owner(const struct holt_cluster *c) {
  return c->owner_of_backend;
}

bool holt_cluster_has_leader(struct holt_cluster *c) {
  return c->leader != 0;
}

bool holt_cluster_admit_any(struct holt_cluster *c, struct holt_writer *command, bool may_use_reserve) {
  (void)c;
  if (may_use_reserve) holt_command_use_reserve(command);
  return true;
}

int holt_cluster_knows_any(struct holt_cluster *c, uint8_t version, struct holt_err *err) {
  (void)c, (void)version, (void)err;
  return 0;
}

void holt_cluster_tell_change(struct holt_cluster *c, struct holt_object *object, enum holt_change_type type,
                              struct holt_item *old, struct holt_item *now, uint64_t revision) {
  if (c->ops->on_change) c->ops->on_change(c->arg, object, type, old, now, revision);
}

void holt_cluster_reach(struct holt_cluster *c) {
  holt__requests_retry(c);
  if (c->is_joined) return;
  c->is_joined = c->has_quorum = true;
  holt_cluster_tell(c, HOLT_CLUSTER_JOINED, "", "", 0);
}

void holt_cluster_renew(struct holt_cluster *c, uint64_t id) {
  c->self = id;
  if (!c->is_joined) return;
  holt__requests_carry_over(c);
  holt_cluster_tell(c, HOLT_CLUSTER_REJOINING, "", "", 0);
  holt_cluster_tell(c, HOLT_CLUSTER_JOINED, "", "", 0);
}

bool holt_cluster_has_unsent(const struct holt_cluster *c) {
  return !holt_list_is_empty(&c->unsent);
}

bool holt_cluster_take_op(struct holt_cluster *c, struct holt_cluster_op *out) {
  if (!holt_cluster_has_unsent(c)) return false;
  struct holt__op *op = HOLT_CONTAINER(c->unsent.next, struct holt__op, queue);
  uint64_t low = out->low != 0 ? out->low : holt__outbox_lowest(c), now = holt__cluster_now(c);
  if (op->code != 0 || !holt__outbox_admit(c, op, low)) return false;
  bool is_first = op->tries_open == 1;
  uint64_t left_ms = op->deadline_ms > now ? op->deadline_ms - now : 0;
  if (left_ms > UINT32_MAX || (!is_first && left_ms == 0)) left_ms = LATE_TRY_MS;
  *out = (struct holt_cluster_op){.seq = op->seq,
                                  .low = low,
                                  .timeout_ms = (uint32_t)left_ms,
                                  .is_claim = op->is_claimed && is_first,
                                  .command = holt_buf(op->command + 1, op->len - 1)};
  return true;
}

void holt_cluster_mark_claim(struct holt_cluster *c, uint64_t seq) {
  ((struct holt__op *)holt_map_get(&c->op_by_seq, seq))->is_claimed = true;
}

static struct holt__op *sent_op(struct holt_cluster *c, uint64_t seq) {
  struct holt__op *op = holt_map_get(&c->op_by_seq, seq);
  return op && !op->is_answered && op->place == OP_SENT ? op : NULL;
}

bool holt_cluster_answer_op(struct holt_cluster *c, uint64_t seq, int code, bool is_decided,
                            struct holt_buf answer) {
  struct holt__op *op = sent_op(c, seq);
  if (!op) return false;
  if (is_decided || op->tries_open == 1)
    holt__requests_end(c, op, code, answer);
  else
    holt__requests_end(c, op, HOLT_EUNKNOWN, holt_buf(NULL, 0));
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
    holt__requests_end(c, HOLT_CONTAINER(c->unsent.next, struct holt__op, queue), code, words);
}

void holt_cluster_take_barriers(struct holt_cluster *c, void (*send)(void *owner, uint64_t tag)) {
  HOLT_LIST_EACH(&c->reads, at, next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    if (read->is_sent) continue;
    read->is_sent = true;
    read->tag = ++c->next_tag;
    send(c->owner_of_backend, read->tag);
  }
}

void holt_cluster_answer_barrier(struct holt_cluster *c, uint64_t tag, int code) {
  holt__requests_done(c, &(struct holt_raft_done){.type = HOLT_RAFT_DONE_READ, .tag = tag, .code = code});
}
