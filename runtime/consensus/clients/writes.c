/* writes.c - a client's session, and its operations and barriers on their way to its member.
 *
 * The cluster object keeps them, as it does for a member. A try at an earlier member stays open for good.
 *
 * - The first operation opens the session: a client that only reads is in no log.
 * - The session has ended: operations with an open try are unknown, and the client takes a new id. */
#include <stdlib.h>

#include "consensus/clients/client_impl.h"

enum { PAUSE_MS = 20, DOUBLINGS_MAX = 4 };

/* --- The session --------------------------------------------------------------------------------------- */

void holt_client_await_session(struct holt_client *c, struct holt_cluster_request *request,
                               uint64_t timeout_ms) {
  request->deadline_ms = holt_env_now_ms(c->env) + timeout_ms;
  request->number = 0;
  holt_list_push(&c->opening, &request->node);
  holt_cluster_stir(c->end.cluster);
}

void holt__writes_renew(struct holt_client *c) {
  c->session = 0;
  holt_cluster_renew(c->end.cluster, (holt_env_random(c->env) | 2) & ~UINT64_C(1));
}

void holt__writes_welcome(struct holt_client *c, bool has_session) {
  c->is_opening = false;
  c->paused_ms = c->pauses = 0;
  if (!has_session && c->session != 0) holt__writes_renew(c);
  holt_cluster_reach(c->end.cluster);
}

/* The pause doubles while the member takes nothing. */
static void pause_sending(struct holt_client *c) {
  if (c->paused_ms == 0 && c->pauses <= DOUBLINGS_MAX) c->pauses++;
  c->paused_ms = holt_env_now_ms(c->env) + ((uint64_t)PAUSE_MS << c->pauses) / 2;
}

static bool on_session(struct holt_client *c, uint64_t session, int code, struct holt_buf words) {
  if (code == HOLT_EEXPIRED) {
    if (c->session != 0) holt__writes_renew(c);
    return true;
  }
  if (!c->is_opening) return false;
  c->is_opening = false;
  if (code == 0) c->session = session;
  if (code == HOLT_EAGAIN) pause_sending(c);
  if (code != 0 && code != HOLT_EAGAIN) { /* nothing that waits for a session can be done */
    holt_cluster_refuse_unsent(c->end.cluster, code, words);
    holt_cluster_requests_end(&c->opening, code);
  }
  holt_cluster_stir(c->end.cluster);
  return true;
}

/* --- Sending ------------------------------------------------------------------------------------------- */

static void send_ops(struct holt_client *c) {
  for (struct holt_cluster_op op = {0}; holt_cluster_take_op(c->end.cluster, &op);) {
    holt__trackers_sent(c, &op);
    struct holt_writer *out = holt__to_member(c, HOLT__C_OPERATION);
    holt_write_u64(out, c->session);
    holt_write_u64(out, op.seq);
    holt_write_u64(out, op.low);
    holt_write_u32(out, op.timeout_ms);
    holt_write_u8(out, (uint8_t)(op.is_claim * HOLT__IS_CLAIM | op.may_share * HOLT__MAY_SHARE));
    holt_channel_write(&c->channel, op.command);
  }
}

static void send_barrier(void *client, uint64_t tag) {
  holt_write_u64(holt__to_member(client, HOLT__C_BARRIER), tag);
}

void holt__writes_turn(struct holt_client *c) {
  struct holt_cluster *cluster = c->end.cluster;
  if (c->session != 0) holt_cluster_requests_end(&c->opening, 0);
  if (c->leader == 0 || holt_env_now_ms(c->env) < c->paused_ms) return;
  if (c->paused_ms != 0) holt_cluster_line_up(cluster);
  c->paused_ms = 0;
  bool wants_session = holt_cluster_has_unsent(cluster) || !holt_list_is_empty(&c->opening);
  if (c->session != 0) {
    send_ops(c);
  } else if (wants_session && !c->is_opening && c->life == HOLT__RUNNING) {
    c->is_opening = true;
    holt_write_u64(holt__to_member(c, HOLT__C_OPEN), holt_cluster_self(cluster));
  }
  holt_cluster_take_barriers(cluster, send_barrier);
}

/* --- Answers ------------------------------------------------------------------------------------------- */

static bool on_about(struct holt_client *c, struct holt_reader *in) {
  struct holt_object *about = &c->about;
  holt_read_text8(in, about->name);
  about->kind = holt_read_u8(in);
  struct holt_buf options = holt_read_rest(in);
  free((void *)(uintptr_t)about->options.data);
  uint8_t *copy = holt_alloc(options.len + 1);
  if (options.len > 0) memcpy(copy, options.data, options.len);
  about->options = holt_buf(copy, options.len);
  if (!in->failed && holt_kind_name(about->kind) != NULL) return true;
  about->name[0] = '\0';
  return false;
}

/* All other answers begin with a number and one byte. */
bool holt__writes_record(struct holt_client *c, uint8_t kind, struct holt_reader *in) {
  struct holt_cluster *cluster = c->end.cluster;
  if (kind < HOLT__M_SESSION || kind > HOLT__M_READ) return true;
  c->was_active = true;
  if (kind == HOLT__M_ABOUT) return on_about(c, in);
  uint64_t number = holt_read_u64(in);
  int byte = holt_read_u8(in);
  bool is_decided = kind == HOLT__M_ANSWER && holt_read_u8(in) != 0;
  struct holt_buf rest = holt_read_rest(in);
  if (in->failed) return false;
  if (kind == HOLT__M_ANSWER && byte == 0) holt__trackers_answered(c, number, rest);
  if (kind == HOLT__M_ANSWER && holt_cluster_answer_op(cluster, number, -byte, is_decided, rest))
    c->pauses = 0;
  if (kind == HOLT__M_AGAIN && holt_cluster_return_op(cluster, number, byte != 0)) pause_sending(c);
  if (kind == HOLT__M_READ) holt_cluster_answer_barrier(cluster, number, -byte);
  return kind != HOLT__M_SESSION || on_session(c, number, -byte, rest);
}
