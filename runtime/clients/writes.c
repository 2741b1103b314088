/* client_write.c - a client's session, and its operations and barriers on their way to its member.
 *
 * request.c keeps them, as it does for a member. A try is open from when it is sent until the member says
 * that it went nowhere; a try at an earlier member stays open for good.
 *
 * - The first operation opens the session: a client that only reads is in no log.
 * - Only a first try may be a claim. A later one that is declined would hide what an earlier one has taken.
 * - The session has ended: operations with an open try are unknown, and the client takes a new id. */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/client_impl.h"

enum { PAUSE_MS = 20, DOUBLINGS_MAX = 4, LATE_TRY_MS = 5000 };

/* --- The session --------------------------------------------------------------------------------------- */

void holt_cluster_await_session(struct holt_cluster *c, struct holt_cluster_request *request,
                                uint64_t timeout_ms) {
  request->deadline_ms = holt__cluster_now(c) + timeout_ms;
  request->number = 0;
  holt_list_push(&c->remote->opening, &request->node);
  holt__cluster_stir(c);
}

static void lose_session(struct holt_cluster *c) {
  if (c->remote->session == 0) return;
  c->remote->session = 0;
  c->self = holt__client_draw_id(c);
  holt__requests_carry_over(c);
  holt__cluster_tell(c, HOLT_CLUSTER_REJOINING, "", "", 0);
  holt__cluster_tell(c, HOLT_CLUSTER_JOINED, "", "", 0);
}

void holt__writes_welcome(struct holt_cluster *c, bool has_session) {
  c->remote->is_opening = false;
  c->remote->paused_ms = c->remote->pauses = 0;
  if (!has_session) lose_session(c);
  holt__requests_retry(c);
}

/* The pause doubles while the member takes nothing. */
static void pause_sending(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  if (remote->paused_ms == 0 && remote->pauses <= DOUBLINGS_MAX) remote->pauses++;
  remote->paused_ms = holt__cluster_now(c) + ((uint64_t)PAUSE_MS << remote->pauses) / 2;
}

/* The cluster gives no session: nothing that waits for one can be done. */
static void refuse_all(struct holt_cluster *c, int code, struct holt_buf words) {
  while (!holt_list_is_empty(&c->unsent))
    holt__requests_end(c, HOLT_CONTAINER(c->unsent.next, struct holt__op, queue), code, words);
  holt__requests_end_all(&c->remote->opening, code);
}

static bool on_session(struct holt_cluster *c, struct holt_reader *in) {
  uint64_t session = holt_read_u64(in);
  int code = -(int)holt_read_u8(in);
  if (in->failed) return false;
  if (code == HOLT_EEXPIRED) {
    lose_session(c);
    return true;
  }
  if (!c->remote->is_opening) return false;
  c->remote->is_opening = false;
  if (code == 0) c->remote->session = session;
  if (code == HOLT_EAGAIN) pause_sending(c);
  if (code != 0 && code != HOLT_EAGAIN) refuse_all(c, code, holt__read_rest(in));
  holt__cluster_stir(c);
  return true;
}

/* --- Sending ------------------------------------------------------------------------------------------- */

static void send_op(struct holt_cluster *c, const struct holt__op *op, uint64_t low, uint64_t now) {
  bool is_first = op->tries_open == 1;
  uint64_t left_ms = op->deadline_ms > now ? op->deadline_ms - now : 0;
  if (left_ms > UINT32_MAX || (!is_first && left_ms == 0)) left_ms = LATE_TRY_MS;
  struct holt_writer *out = holt__client_record(c, HOLT__C_OPERATION);
  holt_write_u64(out, c->remote->session);
  holt_write_u64(out, op->seq);
  holt_write_u64(out, low);
  holt_write_u32(out, (uint32_t)left_ms);
  holt_write_u8(out, op->is_claimed && is_first);
  holt_write_bytes(out, op->command + 1, op->len - 1);
  holt__record_end(&c->remote->channel);
}

static void send_ops(struct holt_cluster *c) {
  uint64_t low = holt__outbox_lowest(c), now = holt__cluster_now(c);
  while (!holt_list_is_empty(&c->unsent)) {
    struct holt__op *op = HOLT_CONTAINER(c->unsent.next, struct holt__op, queue);
    if (op->code != 0 || !holt__outbox_admit(c, op, low)) return;
    send_op(c, op, low, now);
  }
}

void holt__writes_turn(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  if (remote->session != 0) holt__requests_end_all(&remote->opening, 0);
  if (c->leader == 0 || holt__cluster_now(c) < remote->paused_ms) return;
  if (remote->paused_ms != 0) holt__outbox_line_up(c);
  remote->paused_ms = 0;
  bool wants_session = !holt_list_is_empty(&c->unsent) || !holt_list_is_empty(&remote->opening);
  if (remote->session != 0) {
    send_ops(c);
  } else if (wants_session && !remote->is_opening && c->closing_ms == 0) {
    remote->is_opening = true;
    holt__client_send_u64(c, HOLT__C_OPEN, c->self);
  }
  HOLT_LIST_EACH(&c->reads, at, next) {
    struct holt__read *read = HOLT_CONTAINER(at, struct holt__read, node);
    if (read->is_sent) continue;
    read->is_sent = true;
    read->tag = ++c->next_tag;
    holt__client_send_u64(c, HOLT__C_BARRIER, read->tag);
  }
}

/* --- Answers ------------------------------------------------------------------------------------------- */

static struct holt__op *sent_op(struct holt_cluster *c, uint64_t seq) {
  struct holt__op *op = holt_map_get(&c->op_by_seq, seq);
  return op && !op->is_answered && op->place == OP_SENT ? op : NULL;
}

/* A refusal by the member itself says nothing of earlier tries. */
static bool on_answer(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__op *op = sent_op(c, holt_read_u64(in));
  int code = -(int)holt_read_u8(in);
  bool is_applied = holt_read_u8(in) != 0;
  if (in->failed || !op) return !in->failed;
  c->remote->pauses = 0;
  if (is_applied || op->tries_open == 1)
    holt__requests_end(c, op, code, holt__read_rest(in));
  else
    holt__requests_end(c, op, HOLT_EUNKNOWN, holt_buf(NULL, 0));
  if (!holt_list_is_empty(&c->unsent)) holt__cluster_stir(c);
  return true;
}

static bool on_again(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__op *op = sent_op(c, holt_read_u64(in));
  bool was_tried = holt_read_u8(in) != 0;
  if (in->failed || !op) return !in->failed;
  if (!was_tried) op->tries_open--;
  holt__outbox_bring_back(c, op);
  pause_sending(c);
  return true;
}

static bool on_about(struct holt_cluster *c, struct holt_reader *in) {
  struct holt_object *about = &c->remote->about;
  holt_read_text8(in, about->name);
  about->kind = holt_read_u8(in);
  struct holt_buf options = holt__read_rest(in);
  free((void *)(uintptr_t)about->options.data);
  uint8_t *copy = holt_alloc(options.len + 1);
  if (options.len > 0) memcpy(copy, options.data, options.len);
  about->options = holt_buf(copy, options.len);
  if (!in->failed && holt_kind_name(about->kind) != NULL) return true;
  about->name[0] = '\0';
  return false;
}

const struct holt_object *holt_cluster_describe(struct holt_cluster *c, const char *name) {
  if (!c->remote) return holt_collections_find(c->machine.collections, name);
  return strcmp(c->remote->about.name, name) == 0 ? &c->remote->about : NULL;
}

static bool on_read(struct holt_cluster *c, struct holt_reader *in) {
  struct holt_raft_done done = {.type = HOLT_RAFT_DONE_READ, .tag = holt_read_u64(in)};
  done.code = -(int)holt_read_u8(in);
  if (!in->failed) holt__requests_done(c, &done);
  return !in->failed;
}

bool holt__writes_record(struct holt_cluster *c, uint8_t kind, struct holt_reader *in) {
  switch (kind) {
  case HOLT__M_SESSION:
    return on_session(c, in);
  case HOLT__M_ANSWER:
    return on_answer(c, in);
  case HOLT__M_AGAIN:
    return on_again(c, in);
  case HOLT__M_ABOUT:
    return on_about(c, in);
  case HOLT__M_READ:
    return on_read(c, in);
  default:
    return true;
  }
}
