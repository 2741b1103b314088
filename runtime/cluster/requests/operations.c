/* request.c - operations and reads of this node, from the call to a definite answer.
 *
 * - An operation gets the next number of this node's session, which an entry of the log has opened, and is
 *   proposed at the end of the turn together with all others. A follower's core passes it on to the leader.
 * - outbox.c decides how much is under way, and what is proposed again. That happens under the same number,
 *   which is applied once however often it is in the log.
 * - It is answered when it is applied here: whoever called sees it in local reads from then on.
 * - At the deadline: nothing that might have been appended is open: definitely not done. Else the outcome is
 *   unknown, and the node goes on asking for 4,096 such operations at most.
 * - The caller is canceled: the operation goes on, unless it still waits here at its deadline.
 * - Barriers of one turn share one read index, and are answered once that much is applied here.
 * - A node that was removed rejoins: operations that it has not sent yet wait for that. A node that has left
 *   refuses operations and reads at once.
 * - Another backend than Raft takes the operations and barriers from here: backend.c. */
#include <stdlib.h>
#include <string.h>

#include "cluster/cluster_impl.h"

/* What has ended is out of its list before it is freed; the analyser does not see that through the list's
 * ring. NOLINTBEGIN(clang-analyzer-unix.Malloc,clang-analyzer-core.NullDereference) */

enum { ORPHANS_MAX = 4096, ASKED_AGAIN = 4 };

void holt__requests_init(struct holt_cluster *c) {
  holt_list_init(&c->ops_open);
  holt_list_init(&c->unsent);
  holt_list_init(&c->reads);
  holt_list_init(&c->ready);
  holt_list_init(&c->blind);
  holt_list_init(&c->outcomes);
  holt__claims_init(c);
  c->next_seq = 1;
}

void holt_cluster_request_end(struct holt_cluster_request *request, int code, struct holt_buf answer,
                              uint64_t number) {
  holt_list_remove(&request->node);
  request->cb(request->arg, code, answer, number);
}

static void begin(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  holt_list_init(&request->node);
  request->deadline_ms = holt__cluster_now(c) + timeout_ms;
  request->number = 0;
}

/* --- Operations ---------------------------------------------------------------------------------------- */

static void op_free(struct holt_cluster *c, struct holt__op *op) {
  holt_map_remove(&c->op_by_seq, op->seq);
  holt_list_remove(&op->node);
  holt__outbox_remove(c, op);
  c->op_count--;
  free(op->command);
  free((void *)(uintptr_t)op->answer.data);
  free(op);
}

static struct holt__op *op_new(struct holt_cluster *c, struct holt_cluster_request *request,
                               struct holt_buf head, struct holt_buf rest, uint64_t timeout_ms) {
  struct holt__op *op = holt_alloc(sizeof *op);
  op->request = request;
  op->deadline_ms = holt__cluster_now(c) + timeout_ms;
  op->len = head.len + rest.len;
  op->command = holt_realloc(NULL, op->len);
  memcpy(op->command, head.data, head.len);
  if (rest.len > 0) memcpy(op->command + head.len, rest.data, rest.len);
  op->seq = c->next_seq++;
  holt_list_push(&c->unsent, &op->queue);
  holt_list_push(&c->ops_open, &op->node);
  holt_map_set(&c->op_by_seq, op->seq, op);
  c->op_count++;
  if (request) {
    begin(c, request, timeout_ms);
    request->number = op->seq;
  }
  holt_cluster_stir(c);
  return op;
}

void holt_cluster_submit(struct holt_cluster *c, struct holt_cluster_request *request,
                         struct holt_buf command, uint64_t timeout_ms) {
  static const uint8_t head = HOLT__ENTRY_OPERATION;
  struct holt__op *op = op_new(c, request, holt_buf(&head, 1), command, timeout_ms);
  op->is_forgotten = request == NULL;
  if (op->len <= c->config.entry_bytes_max) return;
  op->code = HOLT_ETOOLARGE; /* told on the next turn */
  c->has_too_large = true;
}

struct holt__op *holt__requests_relay(struct holt_cluster *c, struct holt_cluster_request *request,
                                      struct holt_buf head, struct holt_buf rest, uint64_t timeout_ms) {
  struct holt__op *op = op_new(c, request, head, rest, timeout_ms);
  op->is_relayed = true;
  return op;
}

void holt_cluster_drop(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct holt__op *op = holt_map_get(&c->op_by_seq, request->number);
  holt_cluster_cancel(c, request);
  if (op && op->tries_open == 0) op_free(c, op);
}

/* Tell the caller. Without one, a known outcome stays for holt_cluster_outcome. */
static void op_end(struct holt_cluster *c, struct holt__op *op, int code, struct holt_buf answer) {
  struct holt_cluster_request *request = op->request;
  uint64_t seq = op->seq;
  op->request = NULL;
  if (!request && !op->is_relayed && !op->is_forgotten && code != HOLT_EUNKNOWN) {
    op->is_answered = true;
    op->code = code;
    uint8_t *copy = holt_alloc(answer.len + 1);
    if (answer.len > 0) memcpy(copy, answer.data, answer.len);
    op->answer = holt_buf(copy, answer.len);
    holt__outbox_remove(c, op);
    struct holt_list *at = c->outcomes.next;
    while (at != &c->outcomes) {
      struct holt_cluster_request *waiting = HOLT_CONTAINER(at, struct holt_cluster_request, node);
      at = at->next;
      if (waiting->number != seq) continue;
      holt_cluster_request_end(waiting, code, op->answer, seq);
      at = c->outcomes.next; /* the callback may have changed the list */
    }
    return;
  }
  op_free(c, op);
  if (request) holt_cluster_request_end(request, code, answer, seq);
}

static void propose_own(struct holt_cluster *c, const struct holt_writer *data) {
  struct holt_raft_entry entry = {.type = HOLT_RAFT_COMMAND, .data = data->data, .len = (uint32_t)data->len};
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_PROPOSE, .entries = &entry, .count = 1};
  holt__cluster_step(c, &event);
}

/* Nobody answers these proposals, and one done twice does no harm: asked again until the log says so. */
static bool is_due(uint64_t *asked_ms, const struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c);
  if (*asked_ms != 0 && now < *asked_ms + holt__cluster_repeat_ms(c) / ASKED_AGAIN) return false;
  *asked_ms = now;
  return true;
}

static void ask_session(struct holt_cluster *c) {
  if (!is_due(&c->session_asked_ms, c)) return;
  struct holt_writer data = {0};
  holt_write_u8(&data, HOLT__ENTRY_OPEN);
  holt_write_u64(&data, c->client);
  holt_write_u64(&data, c->self);
  holt_write_u64(&data, c->store ? holt_store_state(c->store)->boot : 1);
  propose_own(c, &data);
  holt_writer_free(&data);
}

/* Say how this member is called and reached, until the log has it so. */
static void ask_label(struct holt_cluster *c) {
  const struct holt__label *label = holt__machine_label(&c->machine, c->self);
  if (label && strcmp(label->name, c->node_name) == 0 && strcmp(label->address, c->address) == 0) return;
  if (!is_due(&c->label_asked_ms, c)) return;
  struct holt_writer data = {0};
  holt_write_u8(&data, HOLT__ENTRY_LABEL);
  holt_write_u64(&data, c->self);
  holt_write_text8(&data, c->node_name);
  holt_write_text8(&data, c->address);
  propose_own(c, &data);
  holt_writer_free(&data);
}

static void end_too_large(struct holt_cluster *c) {
  struct holt_list *at = c->unsent.next;
  while (at != &c->unsent) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, queue);
    at = at->next;
    if (op->code != HOLT_ETOOLARGE) continue;
    op_end(c, op, HOLT_ETOOLARGE, holt_buf(NULL, 0));
    at = c->unsent.next;
  }
  c->has_too_large = false;
}

static bool may_propose(const struct holt_cluster *c) {
  return c->raft && c->state == STATE_MEMBER && c->leader != 0;
}

/* --- Reads --------------------------------------------------------------------------------------------- */

void holt_cluster_barrier(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  begin(c, request, timeout_ms);
  struct holt__read *last =
      holt_list_is_empty(&c->reads) ? NULL : HOLT_CONTAINER(c->reads.prev, struct holt__read, node);
  if (!last || last->is_sent) {
    last = holt_alloc(sizeof *last);
    holt_list_init(&last->requests);
    holt_list_push(&c->reads, &last->node);
  }
  holt_list_push(&last->requests, &request->node);
  holt_cluster_stir(c);
}

void holt_cluster_await_state(struct holt_cluster *c, struct holt_cluster_request *request,
                              uint64_t timeout_ms) {
  begin(c, request, timeout_ms);
  holt_list_push(&c->blind, &request->node);
  holt_cluster_stir(c);
}

/* A read whose index is known already; a node without the state cannot know it. */
void holt_cluster_applied(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  if (!holt_cluster_has_state(c)) {
    holt_cluster_await_state(c, request, timeout_ms);
    return;
  }
  begin(c, request, timeout_ms);
  struct holt__read *read = holt_alloc(sizeof *read);
  holt_list_init(&read->requests);
  read->is_sent = read->is_indexed = true;
  read->index = c->driver.apply_to;
  holt_list_push(&c->reads, &read->node);
  holt_list_push(&read->requests, &request->node);
  holt_cluster_stir(c);
}

static void send_read(struct holt_cluster *c, struct holt__read *read) {
  if (!read->is_sent) read->tag = ++c->next_tag; /* barriers may have joined it since the last one */
  read->is_sent = true;
  read->sent_ms = holt__cluster_now(c);
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_READ, .tag = read->tag};
  holt__cluster_step(c, &event);
}

static void send_reads(struct holt_cluster *c) {
  struct holt_list *at = c->reads.next;
  for (; at != &c->reads; at = at->next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    if (!read->is_sent) send_read(c, read);
  }
}

static void read_end(struct holt__read *read, int code) {
  holt_list_remove(&read->node);
  while (!holt_list_is_empty(&read->requests)) {
    struct holt_cluster_request *request =
        HOLT_CONTAINER(read->requests.next, struct holt_cluster_request, node);
    holt_cluster_request_end(request, code, holt_buf(NULL, 0), 0);
  }
  free(read);
}

static void read_done(struct holt_cluster *c, const struct holt_raft_done *done) {
  for (struct holt_list *at = c->reads.next; at != &c->reads; at = at->next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    if (read->tag != done->tag || !read->is_sent || read->is_indexed) continue;
    if (done->code == 0) {
      read->is_indexed = true;
      read->index = done->index;
      holt_cluster_stir(c);
    } else {
      read->is_sent = false; /* refused: the next tick asks again */
      read->sent_ms = holt__cluster_now(c);
    }
    return;
  }
}

void holt_cluster_requests_end(struct holt_list *list, int code) {
  while (!holt_list_is_empty(list))
    holt_cluster_request_end(HOLT_CONTAINER(list->next, struct holt_cluster_request, node), code,
                             holt_buf(NULL, 0), 0);
}

bool holt_cluster_is_returning(const struct holt_cluster *c) {
  return c->settled_as != 0 && !holt_cluster_has_state(c);
}

/* This node has the state. If it was a member earlier, listeners of members and objects get one event, which
 * says that anything may have changed. */
static void settle(struct holt_cluster *c) {
  if (!c->raft || holt_cluster_has_state(c)) return;
  bool is_back = c->settled_as != 0;
  c->settled_as = c->self;
  if (!is_back) return;
  holt__member_compare(c);
  if (c->ops->on_replaced) c->ops->on_replaced(c->arg);
}

static void look_settled(struct holt_cluster *c) {
  if (c->state == STATE_FAILED && c->machine.applied >= c->driver.apply_to) {
    settle(c); /* no newer state will come: the present one can be read */
    return;
  }
  if (!c->is_joined || holt_cluster_has_state(c)) return;
  bool is_alone = c->leader == 0 && holt__cluster_now(c) >= c->leader_seen_ms + 2 * c->config.election_ms;
  if (holt_cluster_is_ready(c) && c->settling_as != c->self) {
    c->settling_as = c->self;
    c->settle_at = c->driver.apply_to;
  }
  if (is_alone || (c->settling_as == c->self && c->machine.applied >= c->settle_at)) settle(c);
}

void holt__requests_reached(struct holt_cluster *c) {
  if (c->raft) look_settled(c);
  struct holt_list *at = c->reads.next;
  while (at != &c->reads) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    at = at->next;
    if (!read->is_indexed || read->index > c->machine.applied) continue;
    settle(c); /* it has all acknowledged writes */
    read_end(read, 0);
    at = c->reads.next;
  }
  if (!holt_cluster_has_state(c)) return;
  holt_cluster_requests_end(&c->blind, 0);
  if (c->backend->is_ready(c)) holt_cluster_requests_end(&c->ready, 0);
}

/* --- Ready, outcome ------------------------------------------------------------------------------------ */

void holt_cluster_ready(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  begin(c, request, timeout_ms);
  holt_list_push(&c->ready, &request->node);
  holt_cluster_stir(c);
}

void holt_cluster_outcome(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t number,
                          uint64_t timeout_ms) {
  begin(c, request, timeout_ms);
  request->number = number;
  holt_list_push(&c->outcomes, &request->node);
  holt_cluster_stir(c);
}

static void answer_outcomes(struct holt_cluster *c) {
  struct holt_list *at = c->outcomes.next;
  while (at != &c->outcomes) {
    struct holt_cluster_request *request = HOLT_CONTAINER(at, struct holt_cluster_request, node);
    at = at->next;
    const struct holt__op *op = holt_map_get(&c->op_by_seq, request->number);
    if (op && !op->is_answered) continue;
    holt_cluster_request_end(request, op ? op->code : HOLT_ENOTFOUND, op ? op->answer : holt_buf(NULL, 0),
                             request->number);
    at = c->outcomes.next;
  }
}

void holt_cluster_cancel(struct holt_cluster *c, struct holt_cluster_request *request) {
  holt_list_remove(&request->node);
  struct holt__op *op = holt_map_get(&c->op_by_seq, request->number);
  if (op && op->request == request) op->request = NULL;
  c->backend->cancel(c, request);
}

void holt_cluster_forget(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct holt__op *op = holt_map_get(&c->op_by_seq, request->number);
  if (op && op->request == request) op->is_forgotten = true;
  holt_cluster_cancel(c, request);
}

static bool is_in_conf(const struct holt_cluster *c) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  for (uint32_t i = 0; i < conf->count; i++)
    if (conf->members[i].id == c->self) return true;
  return false;
}

/* The session of a member that was removed is closed: its entries do nothing. */
const struct holt_raft_entry *holt_cluster_committed(struct holt_cluster *c,
                                                     const struct holt_cluster_request *request) {
  if (!c->raft || !c->is_session_open || !is_in_conf(c)) return NULL;
  if (c->looked_to < c->driver.applied || c->looked_to > c->driver.apply_to) c->looked_to = c->driver.applied;
  for (; c->looked_to < c->driver.apply_to; c->looked_to++) {
    const struct holt_raft_entry *entry = holt_raft_entry_at(c->raft, c->looked_to + 1);
    if (!entry) break;
    bool is_ours = entry->type == HOLT_RAFT_COMMAND && entry->client == c->client;
    struct holt__op *op = is_ours ? holt_map_get(&c->op_by_seq, entry->seq) : NULL;
    if (op && op->committed_at == 0) op->committed_at = entry->index;
  }
  const struct holt__op *op = holt_map_get(&c->op_by_seq, request->number);
  return op && op->committed_at > c->driver.applied ? holt_raft_entry_at(c->raft, op->committed_at) : NULL;
}

/* --- What the core says -------------------------------------------------------------------------------- */

void holt__requests_done(struct holt_cluster *c, const struct holt_raft_done *done) {
  if (done->type == HOLT_RAFT_DONE_READ) {
    read_done(c, done);
    return;
  }
  if (done->type != HOLT_RAFT_DONE_PROPOSE) return;
  struct holt__op *op = holt_map_get(&c->op_by_seq, done->tag);
  if (op && !op->is_answered && holt__outbox_answered(c, op, done))
    op_end(c, op, HOLT_EDENIED, holt_buf(NULL, 0));
}

/* End the requests of a closed session that may have been applied, and all those for clients: in another
 * cluster the numbers of their sessions name other clients. */
static void end_sent(struct holt_cluster *c) {
  struct holt_list *at = c->ops_open.next;
  while (at != &c->ops_open) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    at = at->next;
    if (op->is_answered || (op->tries_open == 0 && !op->is_relayed)) continue;
    struct holt_cluster_request *request = op->request;
    uint64_t seq = op->seq;
    op_free(c, op);
    if (request) holt_cluster_request_end(request, HOLT_EUNKNOWN, holt_buf(NULL, 0), seq);
    at = c->ops_open.next;
  }
}

/* The log has dropped this client's session: open a new one. */
static void renew_session(struct holt_cluster *c) {
  c->client = holt_env_random(c->env) | 1;
  c->is_session_open = false;
  c->session_asked_ms = 0;
  end_sent(c);
  holt_cluster_stir(c);
}

void holt__requests_applied(struct holt_cluster *c, const struct holt_raft_entry *entry,
                            const struct holt__applied *applied) {
  if (!c->is_session_open && holt_sessions_has(&c->machine.sessions, c->client)) {
    c->is_session_open = true;
    holt_cluster_stir(c);
  }
  if (!applied->is_operation || entry->client != c->client) return;
  if (applied->code == HOLT_ECLOSED) {
    renew_session(c);
    return;
  }
  struct holt__op *op = holt_map_get(&c->op_by_seq, entry->seq);
  if (!op || op->is_answered) return;
  bool is_lost =
      applied->code == HOLT_ETOOLARGE && !op->is_relayed; /* done; its answer was too long to keep */
  op_end(c, op, is_lost ? HOLT_EUNKNOWN : applied->code, applied->answer);
}

void holt__requests_retry(struct holt_cluster *c) {
  holt__outbox_restart(c);
  for (struct holt_list *at = c->reads.next; at != &c->reads; at = at->next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    if (!read->is_indexed) read->is_sent = false;
  }
  c->session_asked_ms = c->label_asked_ms = 0;
  holt_cluster_stir(c);
}

/* Some of ours may have been applied within the snapshot: asking again tells, for the session remembers. */
void holt__requests_replaced(struct holt_cluster *c) {
  c->is_session_open = holt_sessions_has(&c->machine.sessions, c->client);
  holt__requests_retry(c);
  holt__requests_reached(c);
}

/* --- Turns and ticks ----------------------------------------------------------------------------------- */

/* A node that has left gets no answers until it joins again. */
static void refuse_left(struct holt_cluster *c) {
  while (!holt_list_is_empty(&c->unsent))
    op_end(c, HOLT_CONTAINER(c->unsent.next, struct holt__op, queue), HOLT_ENOLEADER, holt_buf(NULL, 0));
  while (!holt_list_is_empty(&c->reads))
    read_end(HOLT_CONTAINER(c->reads.next, struct holt__read, node), HOLT_ENOLEADER);
  holt_cluster_requests_end(&c->blind, HOLT_ENOLEADER);
}

void holt__requests_end(struct holt_cluster *c, struct holt__op *op, int code, struct holt_buf answer) {
  op_end(c, op, code, answer);
}

void holt_cluster_answer_waiting(struct holt_cluster *c) {
  answer_outcomes(c);
  holt__requests_reached(c);
  if (c->has_too_large) end_too_large(c);
}

void holt__requests_turn(struct holt_cluster *c) {
  holt__claims_turn(c);
  holt_cluster_answer_waiting(c);
  if (c->state == STATE_LEFT) refuse_left(c);
  if (!may_propose(c)) return;
  ask_label(c);
  if (!holt_list_is_empty(&c->unsent)) {
    if (!c->is_session_open)
      ask_session(c);
    else
      holt__outbox_send(c);
  }
  send_reads(c);
}

static void expire_op(struct holt_cluster *c, struct holt__op *op) {
  struct holt_cluster_request *request = op->request;
  if (op->tries_open == 0) { /* nothing of it is anywhere */
    op_end(c, op, c->leader ? HOLT_EBUSY : HOLT_ENOLEADER, holt_buf(NULL, 0));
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

bool holt_cluster_requests_expire(struct holt_list *list, uint64_t now, int code) {
  for (struct holt_list *at = list->next; at != list; at = at->next) {
    struct holt_cluster_request *request = HOLT_CONTAINER(at, struct holt_cluster_request, node);
    if (now < request->deadline_ms) continue;
    holt_cluster_request_end(request, code, holt_buf(NULL, 0), request->number);
    return true; /* the list may be another one now */
  }
  return false;
}

static void expire(struct holt_cluster *c, uint64_t now) {
  int code = c->leader ? HOLT_ETIMEOUT : HOLT_ENOLEADER;
  while (holt_cluster_requests_expire(&c->ready, now, code)) continue;
  while (holt_cluster_requests_expire(&c->blind, now, code)) continue;
  while (holt_cluster_requests_expire(&c->outcomes, now, HOLT_EUNKNOWN)) continue;
  for (struct holt_list *at = c->reads.next; at != &c->reads;) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    while (holt_cluster_requests_expire(&read->requests, now, code)) continue;
    at = at->next;
    if (!holt_list_is_empty(&read->requests)) continue;
    holt_list_remove(&read->node);
    free(read);
  }
}

/* Without a leader it delays no other operation, and may wait on. */
static bool is_in_vain(const struct holt_cluster *c, const struct holt__op *op) {
  return !op->is_answered && op->tries_open == 0 && c->leader != 0;
}

/* By their numbers, since a callback may end others. */
static void expire_ops(struct holt_cluster *c, uint64_t now) {
  struct holt_writer due = {0};
  for (struct holt_list *at = c->ops_open.next; at != &c->ops_open; at = at->next) {
    const struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    if (now >= op->deadline_ms && (op->request || is_in_vain(c, op))) holt_write_u64(&due, op->seq);
  }
  for (size_t at = 0; at < due.len; at += sizeof(uint64_t)) {
    struct holt__op *op = holt_map_get(&c->op_by_seq, holt_get_u64(due.data + at));
    if (op && (op->request || is_in_vain(c, op))) expire_op(c, op);
  }
  holt_writer_free(&due);
}

/* Forget the oldest operations without a caller: those answered, and beyond a bound the others too. Those on
 * their way to a leader stay, and keep their part of the window. */
static void bury_orphans(struct holt_cluster *c) {
  size_t orphans = 0;
  for (struct holt_list *at = c->ops_open.prev; at != &c->ops_open;) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    at = at->prev;
    if (!op->request && ++orphans > ORPHANS_MAX && (op->place == OP_HERE || c->leader == 0)) op_free(c, op);
  }
}

/* A read without an answer is asked again under its tag: the first answer may only be late. */
static void repeat_reads(struct holt_cluster *c, uint64_t now) {
  for (struct holt_list *at = c->reads.next; at != &c->reads && may_propose(c); at = at->next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    if (read->is_sent && !read->is_indexed && now >= read->sent_ms + holt__cluster_repeat_ms(c))
      send_read(c, read);
  }
}

void holt__requests_tick(struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c);
  expire(c, now);
  expire_ops(c, now);
  repeat_reads(c, now);
  bury_orphans(c);
  holt_cluster_stir(c);
}

void holt__requests_fail(struct holt_cluster *c, int code) {
  while (!holt_list_is_empty(&c->ops_open)) {
    struct holt__op *op = HOLT_CONTAINER(c->ops_open.next, struct holt__op, node);
    struct holt_cluster_request *request = op->request;
    int how = op->tries_open > 0 ? HOLT_EUNKNOWN : code;
    uint64_t seq = op->seq;
    op_free(c, op);
    if (request) holt_cluster_request_end(request, how, holt_buf(NULL, 0), seq);
  }
  while (!holt_list_is_empty(&c->reads))
    read_end(HOLT_CONTAINER(c->reads.next, struct holt__read, node), code);
  holt_cluster_requests_end(&c->ready, code);
  holt_cluster_requests_end(&c->blind, code);
  while (!holt_list_is_empty(&c->outcomes)) {
    struct holt_cluster_request *request =
        HOLT_CONTAINER(c->outcomes.next, struct holt_cluster_request, node);
    holt_cluster_request_end(request, HOLT_EUNKNOWN, holt_buf(NULL, 0), request->number);
  }
}

void holt__requests_carry_over(struct holt_cluster *c) {
  end_sent(c);
  holt__outbox_restart(c);
  for (struct holt_list *at = c->reads.next; at != &c->reads; at = at->next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    read->is_sent = read->is_indexed = false;
  }
  holt_cluster_stir(c);
}
/* NOLINTEND(clang-analyzer-unix.Malloc,clang-analyzer-core.NullDereference) */
