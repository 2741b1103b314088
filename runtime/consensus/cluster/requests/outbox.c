/* outbox.c - the operations of this node on their way into the log: how many go, and when they go again.
 *
 *                 proposed             the leader has it
 *      OP_HERE -------------> OP_SENT -------------------> OP_APPENDED ---> applied here
 *         ^                      |                              |
 *         +-- refused, overdue --+                              |
 *         +-- another leader, term or connection; a snapshot ---+
 *
 * - A window of bytes bounds what is sent and not yet applied: as much as the cluster has applied of ours in
 *   the last two to four election time-outs. The rest waits here, in order. So an overload leaves little
 *   behind, however slow the path: an operation whose deadline comes while it waits has been nowhere.
 * - Upkeep, such as the renewal of a lease, goes ahead of what waits here, and needs no room in the window.
 *   It depends on no earlier write, and a session applies its numbers in any order. A lock's release is no
 * upkeep.
 * - A small operation can have a large answer, such as a job, which every member keeps until this node has
 *   it. So the answers that are expected have a window, too.
 * - Refused: nothing is proposed for a pause, which doubles while the refusals go on.
 * - Overdue: no answer has come, although the link holds nothing more, or although later proposals were
 *   answered. The time allowed for that doubles as well.
 * - A pop gets the cluster's time of day each time that it goes, and waits here while that is unknown. One
 *   that meets more expired jobs than an entry can end goes again.
 * - Consecutive puts and acknowledgements share an entry (core/shared_entry.h). Each stays an operation of
 *   its own, and nothing waits for company: the entries are made anew for each proposal. */
#include "consensus/cluster/core/shared_entry.h"
#include "consensus/cluster/requests/requests_impl.h"

enum {
  WINDOW_BYTES = 4 << 20, /* at most; the last operation may go beyond it */
  WINDOW_LEAST = 512 << 10,
  WINDOW_OPS = 32768, /* from the oldest one without an answer; below HOLT_SESSION_WINDOW */
  BATCH_ENTRIES = 1024,
  BATCH_BYTES = 256 << 10,
  LARGE_ANSWER_BYTES = 4 << 10,
  PAUSE_FIRST_MS = 10,
  DOUBLINGS_MAX = 4,
  SLOW_BYTES_PER_MS = 1000, /* a socket may still hold what was sent: allow for 8 Mbit/s */
};

/* The tag of a proposal has the lower half of its first number, the count of its operations, and 16 bits in
 * which Raft counts its entries. */
enum { TAG_SEQ_SHIFT = 32, TAG_COUNT_SHIFT = 16 };

void holt__outbox_bring_back(struct holt_cluster *c, struct holt__op *op) {
  if (op->place == OP_HERE) return;
  HOLT_ASSERT(c->requests->outbox.bytes >= op->len);
  c->requests->outbox.bytes -= op->len;
  c->requests->outbox.answer_bytes -= op->answer_bytes;
  op->place = OP_HERE;
}

void holt__outbox_remove(struct holt_cluster *c, struct holt__op *op) {
  if (op->place != OP_HERE) {
    c->requests->outbox.ended_bytes[0] += op->len;
    c->requests->outbox.unread_bytes += op->answer_bytes;
  }
  holt__outbox_bring_back(c, op);
  holt_list_remove(&op->queue);
}

void holt__outbox_postpone(struct holt_cluster *c, struct holt__op *op) {
  if (op->tries_open == 0) return; /* It waits here already, or has been declined. */
  op->tries_open--;
  op->is_claimed = false;
  holt__outbox_remove(c, op);
  holt_list_push(&c->requests->unsent, &op->queue);
  holt_cluster_stir(c);
}

/* Those that were brought back take their places in `unsent`. */
void holt_cluster_line_up(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  for (struct holt_list *at = r->ops.next; at != &r->ops; at = at->next) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    holt_list_remove(&op->queue);
    if (op->place == OP_HERE) holt_list_push(&r->unsent, &op->queue);
  }
  r->has_new_upkeep = true;
}

/* Upkeep keeps its own order, since the later of two renewals decides when the lease ends. An operation
 * beyond WINDOW_OPS stays behind: at the front it would block the very operations that it waits for. */
void holt__outbox_advance_upkeep(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  if (!r->has_new_upkeep) return;
  r->has_new_upkeep = false;
  uint64_t end_seq = holt__outbox_lowest(c) + WINDOW_OPS;
  struct holt_list *last_upkeep = &r->unsent;
  HOLT_LIST_EACH(&r->unsent, at, next) {
    const struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, queue);
    if (op->seq >= end_seq) return;
    if (!op->is_upkeep) continue;
    holt_list_remove(at);
    holt_list_push(last_upkeep->next, at);
    last_upkeep = at;
  }
}

void holt__outbox_restart(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  for (struct holt_list *at = r->ops.next; at != &r->ops; at = at->next)
    holt__outbox_bring_back(c, HOLT_CONTAINER(at, struct holt__op, node));
  HOLT_ASSERT(r->outbox.bytes == 0);
  HOLT_ASSERT(r->outbox.answer_bytes == 0);
  r->outbox = (struct holt__outbox){.term = c->term};
  holt_cluster_line_up(c);
}

/* --- Sending ------------------------------------------------------------------------------------------- */

uint64_t holt__outbox_lowest(const struct holt_cluster *c) {
  const struct holt__requests *r = c->requests;
  if (holt_list_is_empty(&r->ops)) return r->next_seq;
  const struct holt__op *oldest = HOLT_CONTAINER(r->ops.next, struct holt__op, node);
  HOLT_ASSERT(!oldest->is_answered);
  return oldest->seq;
}

static bool has_room_for_answers(const struct holt__requests *r) {
  return r->outbox.answer_bytes + r->outbox.unread_bytes <= r->answer_bytes_max;
}

static bool has_room_in_window(const struct holt_cluster *c, const struct holt__op *op) {
  const struct holt__outbox *outbox = &c->requests->outbox;
  if (outbox->bytes < WINDOW_LEAST || op->is_upkeep) return true;
  if (c->raft && outbox->bytes >= c->requests->window_bytes_max) return false;
  if (c->raft && outbox->bytes >= holt__lane_window_max(c)) return false;
  return outbox->bytes < WINDOW_BYTES && outbox->bytes < outbox->ended_bytes[0] + outbox->ended_bytes[1];
}

static bool may_send(const struct holt_cluster *c) {
  const struct holt__requests *r = c->requests;
  if (holt_list_is_empty(&r->unsent) || r->outbox.paused_ms != 0) return false;
  return has_room_for_answers(r) &&
         has_room_in_window(c, HOLT_CONTAINER(r->unsent.next, struct holt__op, queue));
}

/* The answers of a few operations fit whatever their size, and are not counted. */
static size_t expect_answer(struct holt_cluster *c, const struct holt__op *op) {
  if ((uint64_t)c->requests->op_count * HOLT_SESSION_RESULT_MAX <= c->requests->answer_bytes_max) return 0;
  return holt_command_item_bytes(c->machine.collections, holt__entry_command(holt_buf(op->command, op->len)));
}

static enum holt_command_class class_of(struct holt__op *op) {
  if (op->class == HOLT_COMMAND_INVALID)
    op->class =
        holt_command_classify(HOLT_CLUSTER_MODEL, holt__entry_command(holt_buf(op->command, op->len)));
  return op->class;
}

/* Give a command that pops the present time of day. False: that is unknown, so it cannot go yet. */
static bool set_time(struct holt_cluster *c, struct holt__op *op) {
  if (c->raft == NULL) return true; /* A client leaves it to its member. */
  if (class_of(op) != HOLT_COMMAND_POP) return true;
  struct holt_buf command = holt__entry_command(holt_buf(op->command, op->len));
  struct holt_time_of_day time = holt_day_clock_read(holt_cluster_day_clock(c));
  if (time.state == HOLT_TIME_UNKNOWN) return false;
  size_t head_len = op->len - command.len;
  if (!holt_command_has_time(command)) {
    uint8_t *longer = holt_raft_data_new(op->len + HOLT_COMMAND_TIME_BYTES);
    holt_copy(longer, op->command, op->len);
    holt_raft_data_drop(op->command);
    op->command = longer;
    op->len += HOLT_COMMAND_TIME_BYTES;
    if (!op->is_relayed) c->requests->own_bytes += HOLT_COMMAND_TIME_BYTES;
  }
  uint64_t wall_ms = time.now_s > 0 ? (uint64_t)(time.now_s * 1000) : 0;
  holt_command_set_time(op->command + head_len, op->len - head_len, wall_ms);
  return true;
}

static void note_sent(struct holt_cluster *c, struct holt__op *op, uint64_t now) {
  HOLT_ASSERT(op->place == OP_HERE);
  HOLT_ASSERT(!op->is_answered);
  holt_list_remove(&op->queue);
  c->requests->outbox.bytes += op->len;
  op->answer_bytes = expect_answer(c, op);
  c->requests->outbox.answer_bytes += op->answer_bytes;
  op->place = OP_SENT;
  op->tries_open++;
  op->sent_ms = now;
}

/* The session keeps an answer until all earlier operations are answered, so a large one waits its turn. */
static bool may_overtake(struct holt_cluster *c, const struct holt__op *op) {
  return holt_list_is_empty(&c->requests->unsent) || expect_answer(c, op) < LARGE_ANSWER_BYTES;
}

bool holt__outbox_admit(struct holt_cluster *c, struct holt__op *op, uint64_t lowest) {
  const struct holt__outbox *outbox = &c->requests->outbox;
  if (outbox->term != c->term || outbox->paused_ms != 0) return false;
  /* Of a member only claims come here. They are small, and may use the largest window. */
  bool has_room = c->raft ? outbox->bytes < WINDOW_BYTES : has_room_in_window(c, op);
  if (!has_room || !has_room_for_answers(c->requests)) return false;
  if (op->seq >= lowest + WINDOW_OPS || !may_overtake(c, op) || !set_time(c, op)) return false;
  note_sent(c, op, holt__cluster_now(c));
  return true;
}

/* Operations with the same key may share an entry, unless it is 0. A member recalls its own reserves by the
 * index of their entry (jobs/operations/unreserve.c). So these must not share it with a reserve that the
 * recall cannot tell: one of a client, or one that has timed out earlier. */
static uint64_t sharing_key(const struct holt__op *op) {
  static const uint64_t OF_CLIENTS = UINT64_MAX - 1;
  if (op->class != HOLT_COMMAND_SHAREABLE || op->is_unshared) return 0;
  return op->is_relayed ? OF_CLIENTS : op->deadline_ms;
}

/* Propose a run of operations with consecutive numbers. Returns false when nothing could be sent. */
static bool propose_run(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  struct holt_raft_entry entries[BATCH_ENTRIES];
  uint64_t keys[BATCH_ENTRIES];
  uint64_t low = holt__outbox_lowest(c), first = 0, now = holt__cluster_now(c);
  size_t count = 0, bytes = 0, shareable = 0;
  while (count < BATCH_ENTRIES && may_send(c)) {
    struct holt__op *op = HOLT_CONTAINER(r->unsent.next, struct holt__op, queue);
    if (count == 0) first = op->seq;
    if (op->seq != first + count || op->seq >= low + WINDOW_OPS) break;
    if (count > 0 && (op->is_apart || bytes + op->len > BATCH_BYTES)) break;
    if (!set_time(c, op)) break;
    note_sent(c, op, now);
    keys[count] = sharing_key(op);
    shareable += keys[count] != 0;
    bool is_final = op->class != HOLT_COMMAND_POP; /* Each try of a pop gets another time. */
    entries[count++] = (struct holt_raft_entry){.type = HOLT_RAFT_COMMAND,
                                                .client = r->client,
                                                .seq = op->seq,
                                                .low = low,
                                                .data = op->command,
                                                .len = (uint32_t)op->len,
                                                .is_counted = is_final};
    bytes += op->len;
    op->was_alone = count == 1 && (op->is_apart || holt_list_is_empty(&r->unsent));
    if (op->is_apart) break;
  }
  if (count == 0) return false;
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_PROPOSE,
                                  .entries = entries,
                                  .count = count,
                                  .tag = first << TAG_SEQ_SHIFT | count << TAG_COUNT_SHIFT};
  struct holt_writer room = {0};
  if (shareable > 1)
    event.count = holt__entries_share(entries, keys, count, c->config.entry_bytes_max, &room);
  holt__cluster_step(c, &event);
  holt_writer_free(&room);
  return true;
}

void holt__outbox_send(struct holt_cluster *c) {
  if (c->requests->outbox.term != c->term) holt__outbox_restart(c);
  holt__outbox_advance_upkeep(c);
  while (may_send(c) && propose_run(c)) continue;
}

/* --- Answers ------------------------------------------------------------------------------------------- */

static void pause_sending(struct holt_cluster *c) {
  struct holt__outbox *outbox = &c->requests->outbox;
  if (outbox->paused_ms != 0) return;
  uint64_t pause_ms = (uint64_t)PAUSE_FIRST_MS << outbox->refusals;
  if (pause_ms < c->config.election_ms / 2) outbox->refusals++;
  outbox->paused_ms = holt__cluster_now(c) + pause_ms;
}

/* Rules of this node's certificate forbid one of those that were proposed together: each is proposed by
 * itself, then it is clear which. Proposals that were open at the first denial may have gone out with others,
 * so as many further denials decide nothing. Some of these proposals may be lost, so `tries_open` need not
 * come to 0. The next try waits until this one is overdue: the log brings meanwhile what was appended. */
static bool is_denied(struct holt_cluster *c, struct holt__op *op) {
  if (op->is_apart ? op->tries_doubtful == 0 : op->was_alone && op->tries_open == 0) return true;
  if (op->is_apart) {
    op->tries_doubtful--;
    return false;
  }
  op->is_apart = true;
  op->tries_doubtful = op->tries_open;
  holt__outbox_bring_back(c, op);
  /* The next tick lines it up. */
  if (c->requests->outbox.paused_ms == 0) c->requests->outbox.paused_ms = holt__cluster_now(c);
  return false;
}

/* Returns whether the operation is certainly denied. */
static bool take_answer(struct holt_cluster *c, struct holt__op *op, const struct holt_raft_done *done) {
  struct holt__outbox *outbox = &c->requests->outbox;
  if (done->code == 0) {
    if (op->place != OP_SENT || done->term != outbox->term) return false;
    op->place = OP_APPENDED;
    outbox->moved_ms = holt__cluster_now(c);
    if (op->sent_ms > outbox->answered_ms) outbox->answered_ms = op->sent_ms;
    outbox->refusals = outbox->silences = 0;
    outbox->has_leader_resigned = false;
    return false;
  }
  if (done->code != HOLT_EUNKNOWN && op->tries_open > 0) op->tries_open--; /* definitely not appended */
  if (done->code == HOLT_EDENIED) return op->place != OP_APPENDED && is_denied(c, op);
  if (op->place != OP_SENT) return false; /* the answer to an earlier proposal */
  outbox->has_leader_resigned = done->code == HOLT_ENOTLEADER;
  holt__outbox_bring_back(c, op);
  pause_sending(c);
  return false;
}

/* The leader takes or refuses a proposal as a whole, so the answer for its first entry stands for all. Raft
 * answers again for an entry that it overwrites, but then the term has changed, and all goes again. */
void holt__outbox_answered(struct holt_cluster *c, const struct holt_raft_done *done,
                           void (*on_denied)(struct holt_cluster *c, struct holt__op *op)) {
  if ((uint16_t)done->tag != 0) return;
  uint64_t next = c->requests->next_seq, first = next - (uint32_t)(next - (done->tag >> TAG_SEQ_SHIFT));
  uint16_t count = (uint16_t)(done->tag >> TAG_COUNT_SHIFT);
  for (uint64_t seq = first; seq < first + count; seq++) {
    struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
    if (op && !op->is_answered && take_answer(c, op, done)) on_denied(c, op);
  }
}

/* --- Time ---------------------------------------------------------------------------------------------- */

/* Returns whether there were any. */
static bool bring_back_overdue(struct holt_cluster *c, uint64_t now) {
  struct holt__requests *r = c->requests;
  const struct holt__outbox *outbox = &r->outbox;
  uint64_t allowed_ms = (2 * c->config.election_ms + outbox->bytes / SLOW_BYTES_PER_MS) << outbox->silences;
  bool has_any = false;
  for (struct holt_list *at = r->ops.next; at != &r->ops; at = at->next) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, node);
    if (op->place != OP_SENT || now < op->sent_ms + allowed_ms) continue;
    bool is_passed = op->sent_ms < outbox->answered_ms;
    if (!is_passed && now < outbox->moved_ms + allowed_ms) continue;
    holt__outbox_bring_back(c, op);
    has_any = true;
  }
  return has_any;
}

void holt__outbox_age_window(struct holt_cluster *c, uint64_t now) {
  struct holt__outbox *outbox = &c->requests->outbox;
  if (now < outbox->period_ms) return;
  outbox->period_ms = now + 2 * c->config.election_ms;
  outbox->ended_bytes[1] = outbox->ended_bytes[0];
  outbox->ended_bytes[0] = 0;
}

void holt__outbox_tick(struct holt_cluster *c) {
  struct holt__outbox *outbox = &c->requests->outbox;
  uint64_t now = holt__cluster_now(c);
  if (outbox->term != c->term) holt__outbox_restart(c); /* its leader may have lost them in between */
  if (outbox->paused_ms != 0 && now >= outbox->paused_ms) {
    outbox->paused_ms = 0;
    holt_cluster_line_up(c);
  }
  if (outbox->bytes == 0) return;
  const struct holt__neighbour *leader = holt__neighbour_by_id(c, c->leader);
  if (leader && holt_link_has_backlog(leader->link)) outbox->moved_ms = now;
  if (!bring_back_overdue(c, now)) return;
  if (outbox->silences < DOUBLINGS_MAX) outbox->silences++;
  holt_cluster_line_up(c);
}
