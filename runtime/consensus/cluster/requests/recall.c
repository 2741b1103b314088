/* recall.c - a sick member gives back the jobs that its reserves have got, and that it cannot see.
 *
 * The others commit a reserve without this member's disk. Its lease would run out, and the job would have
 * spent an attempt without a run.
 *
 * - The member asks the others for the answer that its session keeps: RECALL with ASK u8, session u64, and
 *   the number of the operation u64.
 * - A member that has applied the reserve sends the same with ANSWER, and a digest (jobs/give_back.h).
 * - The member proposes to give the jobs back, and ends the reserve without them.
 * - No answer comes: it asks again, until the reserve has ended in one way or the other.
 * - A client's reserve is left alone: the client moves, and gets its job from the next member. */
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/requests/requests_impl.h"
#include "objects/jobs/give_back.h"

enum { ASK, ANSWER };
enum { ASK_EVERY_MS = 100, ASKS_MAX = 1024 };
enum { LEASE_SHARE = 3 }; /* A member that is only slow waits for this share of the lease. */

static struct holt_buf command_of(const struct holt__op *op) {
  return holt__entry_command(holt_buf(op->command, op->len));
}

static struct holt_writer begin_message(uint8_t what, uint64_t session, uint64_t seq) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT__RECALL);
  holt_write_u8(&body, what);
  holt_write_u64(&body, session);
  holt_write_u64(&body, seq);
  return body;
}

static bool is_overdue(struct holt_cluster *c, const struct holt__op *op) {
  if (op->is_relayed || op->is_answered || op->tries_open == 0) return false;
  uint64_t lease_ms = holt_reserve_lease_ms(HOLT_CLUSTER_MODEL, command_of(op));
  if (lease_ms == 0) return false;
  if (holt__checkup_own(c).health >= HOLT_STALLED) return true;
  return holt__cluster_now(c) >= op->sent_ms + lease_ms / LEASE_SHARE;
}

static void ask(struct holt_cluster *c, const struct holt__op *op) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->cluster_id != c->cluster_id) continue;
    if (next->diagnosis.health >= HOLT_STALLED) continue;
    struct holt_writer body = begin_message(ASK, c->requests->client, op->seq);
    holt__neighbour_post(next, &body);
  }
}

void holt__recall_tick(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  if (!holt__checkup_is_ailing(c) || holt__cluster_now(c) < r->recalled_ms + ASK_EVERY_MS) return;
  /* Behind a computation the binding gives jobs back, by the patience of each caller. */
  if (holt__checkup_own(c).cause == HOLT_CAUSE_LOOP) return;
  r->recalled_ms = holt__cluster_now(c);
  size_t asks = 0;
  HOLT_LIST_EACH(&r->ops, at, next) {
    const struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    if (!is_overdue(c, op)) continue;
    ask(c, op);
    if (++asks == ASKS_MAX) return;
  }
}

static void on_ask(struct holt_cluster *c, struct holt__neighbour *from, uint64_t session, uint64_t seq) {
  struct holt_buf answer = holt_sessions_answer(&c->machine.sessions, session, seq);
  if (answer.len == 0) return;
  struct holt_writer body = begin_message(ANSWER, session, seq);
  holt_reserve_digest(answer, &body);
  holt__neighbour_post(from, &body);
}

/* The outbox repeats the operation as any other, but its window may stay full while nothing is applied. So
 * the operation is also proposed at once. The session applies it once. */
static void submit_at_once(struct holt_cluster *c, const struct holt_writer *command, uint64_t timeout_ms) {
  uint64_t seq = c->requests->next_seq;
  holt_cluster_submit(c, NULL, holt_buf(command->data, command->len), timeout_ms);
  const struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
  if (!op) return;
  struct holt_raft_entry entry = {.type = HOLT_RAFT_COMMAND,
                                  .client = c->requests->client,
                                  .seq = seq,
                                  .low = holt__outbox_lowest(c),
                                  .data = op->command,
                                  .len = (uint32_t)op->len};
  if (seq - entry.low >= HOLT_SESSION_WINDOW) return;
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_PROPOSE, .entries = &entry, .count = 1};
  holt__cluster_step(c, &event);
}

static void on_answer(struct holt_cluster *c, uint64_t seq, struct holt_buf digest) {
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
  struct holt_give_back back;
  if (!op || !is_overdue(c, op) || !holt__requests_may_send(c)) return;
  if (holt_reserve_give_back(HOLT_CLUSTER_MODEL, command_of(op), digest, &back) != 0) return;
  uint64_t lease_ms = holt_reserve_lease_ms(HOLT_CLUSTER_MODEL, command_of(op));
  holt__op_end(c, op, back.answer.len > 0 ? 0 : HOLT_EBUSY, holt_buf(back.answer.data, back.answer.len));
  if (back.command.len > 0) submit_at_once(c, &back.command, lease_ms);
  holt_writer_free(&back.command);
  holt_writer_free(&back.answer);
}

void holt__recall_on_message(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  uint8_t what = holt_read_u8(in);
  uint64_t session = holt_read_u64(in);
  uint64_t seq = holt_read_u64(in);
  if (in->failed || from->cluster_id != c->cluster_id) return;
  if (holt_raft_conf_find(&c->machine.conf, from->id) < 0) return;
  if (what == ASK) on_ask(c, from, session, seq);
  if (what != ANSWER || session != c->requests->client || !holt__rights_are_full(from)) return;
  on_answer(c, seq, holt_read_bytes(in, holt_reader_left(in)));
}
