/* operations.c - the writes of this node, from the call to a definite answer.
 *
 * - An operation gets the next number of this node's session, which an entry of the log has opened, and is
 *   proposed at the end of the turn together with all others. A follower's core passes it on to the leader.
 * - outbox.c decides how much is under way, and what is proposed again. That happens under the same number,
 *   which is applied once however often it is in the log.
 * - It is answered when it is applied here: its caller sees it in local reads from then on.
 * - At the deadline: nothing that might have been appended is open: definitely not done. Else the outcome is
 *   unknown, and the node goes on asking for 4,096 such operations at most.
 * - The caller is canceled: the operation goes on, unless it still waits here at its deadline.
 * - A node that was removed rejoins: operations that it has not sent yet wait for that. A node that has left
 *   refuses operations and reads at once.
 * - Another backend than Raft takes the operations and barriers from here: backend.c. */
#include <stdlib.h>
#include <string.h>

#include "base/bounds.h"
#include "consensus/cluster/core/shared_entry.h"
#include "consensus/cluster/requests/requests_impl.h"

/* What has ended is out of its list before it is freed; the analyser does not see that through the list's
 * ring. NOLINTBEGIN(clang-analyzer-unix.Malloc,clang-analyzer-core.NullDereference) */

enum { RELEASE_BYTES = 64 << 10, RELEASE_IDLE_MS = 200, RELEASE_TIMEOUT_MS = 60000 };
enum { ORPHANS_MAX = 4096 };
enum { SHORT_MS = 40 };         /* A hold ends at a tick, which is too late for a time-out of two ticks. */
enum { SMALL_BYTES = 4 << 10 }; /* Such a command costs about as much memory as the task that waits for it. */

static void free_command(struct holt_cluster *c, struct holt__op *op) {
  if (!op->is_relayed) c->requests->own_bytes -= op->len;
  holt_raft_data_drop(op->command);
  op->command = NULL;
  op->len = 0;
}

static struct holt__op *op_at(struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt__op, node);
}

static size_t large_answer_bytes(const struct holt__op *op) {
  return op->answer.len > SMALL_BYTES ? op->answer.len : 0;
}

static void op_free(struct holt_cluster *c, struct holt__op *op) {
  struct holt__requests *r = c->requests;
  holt_map_remove(&r->op_by_seq, op->seq);
  holt_list_remove(&op->node);
  holt__outbox_remove(c, op);
  HOLT_ASSERT(r->op_count > 0);
  r->op_count--;
  if (op->is_answered) {
    r->answered.count--;
    r->answered.large_bytes -= large_answer_bytes(op);
  }
  free_command(c, op);
  free((void *)(uintptr_t)op->answer.data);
  free(op);
}

static struct holt__op *op_new(struct holt_cluster *c, struct holt_cluster_request *request,
                               struct holt_buf head, struct holt_buf rest, uint64_t timeout_ms) {
  struct holt__requests *r = c->requests;
  struct holt__op *op = holt_alloc(sizeof *op);
  op->request = request;
  op->deadline_ms = holt__cluster_now(c) + timeout_ms;
  if (timeout_ms > SHORT_MS) op->hold_ends_ms = holt__cluster_now(c) + (timeout_ms - SHORT_MS) / 2;
  op->len = head.len + rest.len;
  op->command = holt_raft_data_new(op->len);
  memcpy(op->command, head.data, head.len);
  if (rest.len > 0) holt_copy(op->command + head.len, rest.data, rest.len);
  op->seq = r->next_seq++;
  op->is_oldest = holt_list_is_empty(&r->ops);
  holt_list_push(&r->unsent, &op->queue);
  holt_list_push(&r->ops, &op->node);
  holt_map_set(&r->op_by_seq, op->seq, op);
  r->op_count++;
  if (request) {
    holt__request_begin(c, request, timeout_ms);
    request->number = op->seq;
  }
  holt_cluster_stir(c);
  return op;
}

int holt_cluster_check_room(const struct holt_cluster *c, struct holt_buf command, struct holt_err *err) {
  if (command.len <= SMALL_BYTES || c->requests->own_bytes < holt_cluster_write_bytes_max(c)) return 0;
  if (command.len >= c->config.entry_bytes_max) return 0; /* It is refused for its size. */
  if (holt_command_records_work(HOLT_CLUSTER_MODEL, command)) return 0;
  return holt_err_set(
      err, HOLT_EBUSY,
      "%.0f MiB of writes are under way at this node, which is all that its memory allows; "
      "nothing was done: try again, write from fewer tasks at once, or give the node more memory",
      (double)c->requests->own_bytes / (1 << 20));
}

uint64_t holt_cluster_write_room(const struct holt_cluster *c) {
  return holt_sub_or_zero(holt_cluster_write_bytes_max(c), c->requests->own_bytes);
}

bool holt_cluster_is_too_large(const struct holt_cluster *c, uint64_t bytes) {
  return bytes > c->config.entry_bytes_max;
}

void holt__op_fit_contexts(struct holt_cluster *c, uint64_t seq, size_t head_len) {
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
  if (op->len <= c->config.entry_bytes_max) return;
  op->len = head_len + holt_command_drop_contexts(op->command + head_len, op->len - head_len);
}

void holt_cluster_submit(struct holt_cluster *c, struct holt_cluster_request *request,
                         struct holt_buf command, uint64_t timeout_ms) {
  static const uint8_t head = HOLT__ENTRY_OPERATION;
  struct holt__op *op = op_new(c, request, holt_buf(&head, 1), command, timeout_ms);
  op->is_forgotten = request == NULL;
  if (holt_command_has_contexts(command)) holt__op_fit_contexts(c, op->seq, sizeof head);
  c->requests->own_bytes += op->len;
  if (op->len <= c->config.entry_bytes_max) return;
  op->code = HOLT_ETOOLARGE; /* told on the next turn */
  c->requests->has_too_large = true;
}

void holt_cluster_submit_upkeep(struct holt_cluster *c, struct holt_cluster_request *request,
                                struct holt_buf command, uint64_t timeout_ms) {
  uint64_t seq = c->requests->next_seq;
  holt_cluster_submit(c, request, command, timeout_ms);
  ((struct holt__op *)holt_map_get(&c->requests->op_by_seq, seq))->is_upkeep = true;
  c->requests->has_new_upkeep = true;
}

void holt_cluster_unshare(struct holt_cluster *c, const struct holt_cluster_request *request) {
  ((struct holt__op *)holt_map_get(&c->requests->op_by_seq, request->number))->is_unshared = true;
}

uint64_t holt__op_relay(struct holt_cluster *c, struct holt_cluster_request *request, struct holt_buf head,
                        struct holt_buf rest, enum holt_command_class class, uint64_t timeout_ms) {
  struct holt__op *op = op_new(c, request, head, rest, timeout_ms);
  op->class = class;
  op->is_relayed = true;
  return op->seq;
}

/* --- The answers that the session keeps ---------------------------------------------------------------- */

/* A claim may have been declined without an entry, and then releases nothing. */
static void count_answer(struct holt_cluster *c, const struct holt__op *op, struct holt_buf answer) {
  struct holt__requests *r = c->requests;
  if (op->is_oldest && !op->is_claimed) r->kept_bytes = 0;
  r->kept_bytes += answer.len;
  if (r->kept_bytes >= RELEASE_BYTES) r->answered_ms = holt__cluster_now(c);
}

void holt__ops_release_answers(struct holt_cluster *c, uint64_t now) {
  struct holt__requests *r = c->requests;
  if (r->kept_bytes < RELEASE_BYTES || now < r->answered_ms + RELEASE_IDLE_MS) return;
  if (r->own_bytes > 0 || c->leader == 0 || c->closing_ms != 0) return;
  struct holt_writer bytes = {0};
  struct holt_command empty;
  holt_command_begin(&empty, HOLT_CLUSTER_MODEL, &bytes, false);
  holt_command_end(&empty);
  holt_cluster_submit_upkeep(c, NULL, holt_buf(bytes.data, bytes.len), RELEASE_TIMEOUT_MS);
  holt_writer_free(&bytes);
  r->kept_bytes = 0;
}

/* --- Ending -------------------------------------------------------------------------------------------- */

static void move_to_answered(struct holt__requests *r, struct holt__op *op) {
  HOLT_ASSERT(!op->is_answered);
  op->is_answered = true;
  struct holt_list *successor = &r->answered.ops;
  while (successor->prev != &r->answered.ops && op_at(successor->prev)->seq > op->seq)
    successor = successor->prev;
  holt_list_remove(&op->node);
  holt_list_push(successor, &op->node);
  r->answered.count++;
  r->answered.large_bytes += large_answer_bytes(op);
}

void holt__op_end(struct holt_cluster *c, struct holt__op *op, int code, struct holt_buf answer) {
  struct holt__requests *r = c->requests;
  struct holt_cluster_request *request = op->request;
  uint64_t seq = op->seq;
  op->request = NULL;
  if (code == 0 && !op->is_relayed) count_answer(c, op, answer);
  if (!request && !op->is_relayed && !op->is_forgotten && code != HOLT_EUNKNOWN) {
    op->code = code;
    uint8_t *copy = holt_alloc(answer.len + 1);
    if (answer.len > 0) holt_copy(copy, answer.data, answer.len);
    op->answer = holt_buf(copy, answer.len);
    move_to_answered(r, op);
    holt__outbox_remove(c, op);
    free_command(c, op);
    struct holt_list *at = r->outcomes.next;
    while (at != &r->outcomes) {
      struct holt_cluster_request *waiting = HOLT_CONTAINER(at, struct holt_cluster_request, node);
      at = at->next;
      if (waiting->number != seq) continue;
      holt_cluster_request_end(waiting, code, op->answer, seq);
      at = r->outcomes.next; /* the callback may have changed the list */
    }
    return;
  }
  op_free(c, op);
  if (request) holt_cluster_request_end(request, code, answer, seq);
}

void holt__ops_end_too_large(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  struct holt_list *at = r->unsent.next;
  while (at != &r->unsent) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, queue);
    at = at->next;
    if (op->code != HOLT_ETOOLARGE) continue;
    holt__op_end(c, op, HOLT_ETOOLARGE, holt_buf(NULL, 0));
    at = r->unsent.next;
  }
  r->has_too_large = false;
}

/* End the requests of a closed session that may have been applied, and all those for clients: in another
 * cluster the numbers of their sessions name other clients. */
void holt__ops_end_sent(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  r->kept_bytes = 0;
  struct holt_list *at = r->ops.next;
  while (at != &r->ops) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    at = at->next;
    if (op->tries_open == 0 && !op->is_relayed) continue;
    struct holt_cluster_request *request = op->request;
    uint64_t seq = op->seq;
    op_free(c, op);
    if (request) holt_cluster_request_end(request, HOLT_EUNKNOWN, holt_buf(NULL, 0), seq);
    at = r->ops.next;
  }
}

void holt__ops_fail(struct holt_cluster *c, int code) {
  struct holt__requests *r = c->requests;
  while (!holt_list_is_empty(&r->ops)) {
    struct holt__op *op = HOLT_CONTAINER(r->ops.next, struct holt__op, node);
    struct holt_cluster_request *request = op->request;
    int how = op->tries_open > 0 ? HOLT_EUNKNOWN : code;
    uint64_t seq = op->seq;
    op_free(c, op);
    if (request) holt_cluster_request_end(request, how, holt_buf(NULL, 0), seq);
  }
  HOLT_LIST_EACH(&r->answered.ops, at, next) op_free(c, op_at(at));
}

void holt__outcomes_fail(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  while (!holt_list_is_empty(&r->outcomes)) {
    struct holt_cluster_request *request =
        HOLT_CONTAINER(r->outcomes.next, struct holt_cluster_request, node);
    holt_cluster_request_end(request, HOLT_EUNKNOWN, holt_buf(NULL, 0), request->number);
  }
}

void holt_cluster_cancel(struct holt_cluster *c, struct holt_cluster_request *request) {
  holt_list_remove(&request->node);
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, request->number);
  if (op && op->request == request) op->request = NULL;
  c->backend->cancel(c, request);
}

void holt_cluster_forget(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, request->number);
  if (op && op->request == request) op->is_forgotten = true;
  holt_cluster_cancel(c, request);
}

void holt_cluster_drop(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, request->number);
  holt_cluster_cancel(c, request);
  if (op && op->tries_open == 0) op_free(c, op);
}

/* --- Outcomes ------------------------------------------------------------------------------------------ */

void holt_cluster_outcome(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t number,
                          uint64_t timeout_ms) {
  holt__request_begin(c, request, timeout_ms);
  request->number = number;
  holt_list_push(&c->requests->outcomes, &request->node);
  holt_cluster_stir(c);
}

bool holt_cluster_tracks(const struct holt_cluster *c, uint64_t number) {
  return holt_map_get(&c->requests->op_by_seq, number) != NULL;
}

void holt__outcomes_answer(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  struct holt_list *at = r->outcomes.next;
  while (at != &r->outcomes) {
    struct holt_cluster_request *request = HOLT_CONTAINER(at, struct holt_cluster_request, node);
    at = at->next;
    const struct holt__op *op = holt_map_get(&r->op_by_seq, request->number);
    if (op && !op->is_answered) continue;
    holt_cluster_request_end(request, op ? op->code : HOLT_ENOTFOUND, op ? op->answer : holt_buf(NULL, 0),
                             request->number);
    at = r->outcomes.next;
  }
}

static void note_committed(struct holt__requests *r, const struct holt_raft_entry *entry) {
  struct holt__op *op = holt_map_get(&r->op_by_seq, entry->seq);
  if (op && op->committed_at == 0) op->committed_at = entry->index;
}

/* The session of a member that was removed is closed: its entries do nothing. */
const struct holt_raft_entry *holt_cluster_committed(struct holt_cluster *c,
                                                     const struct holt_cluster_request *request) {
  struct holt__requests *r = c->requests;
  if (!c->raft || !r->is_session_open) return NULL;
  if (holt_raft_conf_find(holt_raft_conf(c->raft), c->self) < 0) return NULL;
  if (r->looked_to < c->driver.applied || r->looked_to > c->driver.apply_to) r->looked_to = c->driver.applied;
  for (; r->looked_to < c->driver.apply_to; r->looked_to++) {
    const struct holt_raft_entry *entry = holt_raft_entry_at(c->raft, r->looked_to + 1);
    if (!entry) break;
    if (entry->type != HOLT_RAFT_COMMAND || entry->client != r->client) continue;
    note_committed(r, entry);
    if (!holt__entry_is_shared(entry)) continue;
    for (struct holt__parts parts = holt__parts_of(entry); holt__parts_next(&parts);)
      note_committed(r, &parts.part);
  }
  const struct holt__op *op = holt_map_get(&r->op_by_seq, request->number);
  return op && op->committed_at > c->driver.applied ? holt_raft_entry_at(c->raft, op->committed_at) : NULL;
}

/* --- Deadlines ----------------------------------------------------------------------------------------- */

/* A member's first write waits for its session, which only a leader with a majority opens. */
static bool has_reached_leader(struct holt_cluster *c) {
  if (c->leader == 0) return false;
  if (c->leader == c->self) return true; /* It may be handing over. */
  if (c->requests->outbox.has_leader_resigned) return false;
  if (c->raft != NULL && holt__neighbour_by_id(c, c->leader) == NULL) return false;
  if (holt__cluster_now(c) < c->requests->outbox.busy_until_ms) return true;
  return c->raft == NULL || c->requests->is_session_open;
}

static void expire_op(struct holt_cluster *c, struct holt__op *op) {
  struct holt_cluster_request *request = op->request;
  if (op->tries_open == 0) { /* nothing of it is anywhere */
    holt__op_end(c, op, has_reached_leader(c) ? HOLT_EBUSY : HOLT_ENOLEADER, holt_buf(NULL, 0));
    return;
  }
  if (op->is_relayed) { /* its client has a deadline of its own, and wants the outcome */
    op->deadline_ms = holt__cluster_now(c) + c->config.election_ms;
    return;
  }
  op->request = NULL;
  op->deadline_ms = UINT64_MAX; /* the node goes on asking */
  holt_cluster_request_end(request, HOLT_EUNKNOWN, holt_buf(NULL, 0), op->seq);
}

/* Without a leader it delays no other operation, and may wait on. */
static bool is_in_vain(const struct holt_cluster *c, const struct holt__op *op) {
  return !op->is_answered && op->tries_open == 0 && c->leader != 0;
}

/* By their numbers, since a callback may end others. */
void holt__ops_expire(struct holt_cluster *c, uint64_t now) {
  struct holt__requests *r = c->requests;
  struct holt_writer due = {0};
  for (struct holt_list *at = r->ops.next; at != &r->ops; at = at->next) {
    const struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    if (now >= op->deadline_ms && (op->request || is_in_vain(c, op))) holt_write_u64(&due, op->seq);
  }
  for (size_t at = 0; at < due.len; at += sizeof(uint64_t)) {
    struct holt__op *op = holt_map_get(&r->op_by_seq, holt_get_u64(due.data + at));
    if (op && (op->request || is_in_vain(c, op))) expire_op(c, op);
  }
  holt_writer_free(&due);
}

/* Forget the oldest operations without a caller beyond ORPHANS_MAX, answered or not. Those on their way to a
 * leader stay, and keep their part of the window. */
static void bound_orphan_count(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  size_t orphans = r->answered.count;
  HOLT_LIST_EACH(&r->ops, at, next)
    if (!op_at(at)->request) orphans++;
  struct holt_list *open = r->ops.next;
  while (orphans > ORPHANS_MAX) {
    struct holt__op *oldest = holt_list_is_empty(&r->answered.ops) ? NULL : op_at(r->answered.ops.next);
    if (!oldest || (open != &r->ops && op_at(open)->seq < oldest->seq)) {
      oldest = op_at(open);
      open = open->next;
    }
    if (oldest->request) continue;
    orphans--;
    if (oldest->place == OP_HERE || c->leader == 0) op_free(c, oldest);
  }
}

/* Forget a large answer if the newer ones alone exceed the bound. */
static void bound_answer_bytes(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  HOLT_LIST_EACH(&r->answered.ops, at, next) {
    size_t bytes = large_answer_bytes(op_at(at));
    if (r->answered.large_bytes - bytes <= holt_cluster_write_bytes_max(c)) return;
    if (bytes > 0) op_free(c, op_at(at));
  }
}

void holt__ops_forget_orphans(struct holt_cluster *c) {
  bound_orphan_count(c);
  bound_answer_bytes(c);
}

size_t holt__ops_count(const struct holt_cluster *c) {
  return c->requests->op_count - c->requests->answered.count;
}

bool holt__ops_have_caller(const struct holt_cluster *c) {
  for (const struct holt_list *at = c->requests->ops.next; at != &c->requests->ops; at = at->next)
    if (HOLT_CONTAINER(at, struct holt__op, node)->request) return true;
  return false;
}

/* NOLINTEND(clang-analyzer-unix.Malloc,clang-analyzer-core.NullDereference) */
