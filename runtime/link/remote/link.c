/* link.c - one remote node: what it has not acknowledged, whether it is there, and what grows old meanwhile.
 *
 * - send: the message goes into `pending`; at the next flush it gets its number, moves to `unacked` and is
 * written, as long as the unacknowledged bytes of its lane fit into the window.
 * - acknowledgement: everything up to its number is let go.
 * - link lost: `unacked` is kept and sent again; `pending` is bounded by buffer_max and buffer_bytes, the
 * oldest goes first and a notice takes its place.
 * - too old: while absent the age timer drops it, otherwise the sending does; a notice takes its place. A
 * message that already has a number leaves an empty one behind, so that the numbers stay whole.
 * - this node does not dial it and it stays away for buffer_timeout: the link is forgotten, its events
 *   dropped. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"
#include "base/state.h"
#include "link/link_impl.h"

static const enum holt_lane numbered[] = {HOLT_LANE_CALL, HOLT_LANE_BUS, HOLT_LANE_JOURNAL};
#define NUMBERED_COUNT (sizeof numbered / sizeof numbered[0])

/* Messages acknowledged at once after so many, or after so many bytes of the window. */
#define ACK_EVERY       256
#define ACKS_PER_WINDOW 4

#define TO(state) HOLT_TO(HOLT_LINK_##state)
static const unsigned MOVES[] = {
    [HOLT_LINK_AWAY] = TO(UP) | TO(LEFT) | TO(DOOMED),
    [HOLT_LINK_UP] = TO(AWAY) | TO(PARTED) | TO(DOOMED),
    [HOLT_LINK_PARTED] = TO(UP) | TO(LEFT) | TO(DOOMED),
    [HOLT_LINK_LEFT] = 0,
    [HOLT_LINK_DOOMED] = 0,
};

void holt__link_enter(struct holt_link *link, enum holt_link_state state) {
  HOLT_MOVE(MOVES, link->state, state);
}

static void lose_connection(struct holt_link *link) {
  link->conn = NULL;
  link->links->client_count -= link->is_client;
  if (link->state == HOLT_LINK_UP) holt__link_enter(link, HOLT_LINK_AWAY);
}

void holt__link_tell(struct holt_link *link, const struct holt_peer_notice *notice) {
  HOLT_LIST_EACH(&link->peers, node, next)
    holt__links_tell(HOLT_CONTAINER(node, struct holt_peer, link_node), notice);
}

/* --- Dropping ------------------------------------------------------------------------------------- */

/* `msg` (reference taken) leaves the buffer unsent. */
static HOLT_COLD void drop(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg, int why,
                           bool was_sent) {
  struct holt_links *links = link->links;
  if (msg->type == HOLT_WIRE_EVENT && holt__seeds_is_vacant(link)) {
    holt_msg_release(msg);
    return;
  }
  if (msg->is_quiet) {
    if (links->ops->on_dropped != NULL) links->ops->on_dropped(links->arg, link, msg, was_sent);
    holt_msg_release(msg);
    return;
  }
  if (lane == HOLT_LANE_BUS) holt__lane_out_note_drop(&link->out[lane], why == HOLT_ESTALLED);
  if (links->ops->on_dropped != NULL) links->ops->on_dropped(links->arg, link, msg, was_sent);
  if (msg->type != HOLT_WIRE_DROPPED) { /* notices are sent again: nothing is lost with them */
    link->dropped++;
    link->dropped_untold++;
    link->dropped_why = why;
    if (why == HOLT_EFULL && !link->is_client) holt__link_overflowed(link);
    if (holt_list_is_empty(&link->of_dropping)) holt_list_push(&links->dropping, &link->of_dropping);
    holt_env_post(links->env, &links->drops);
  }
  holt_msg_release(msg);
}

void holt__link_tell_drops(struct holt_link *link) {
  if (link->dropped_untold == 0) return;
  struct holt_peer_notice notice = {.event = HOLT_PEER_DROPPED, .number = link->dropped_untold};
  link->dropped_untold = 0;
  int why = link->dropped_why;
  if (why == HOLT_EFULL)
    holt_err_set(&notice.err, why, "the buffer for this peer is full (buffer_max, buffer_bytes)");
  else if (why == HOLT_EMAXPEERS)
    holt_err_set(&notice.err, HOLT_EFULL,
                 "more than %u peers are away, and this peer has been away longest (max_away)",
                 link->links->config.max_away);
  else if (why == HOLT_ELIMIT)
    holt_err_set(
        &notice.err, why,
        "the links of this node take more than %llu bytes together (max_link_memory); the oldest events "
        "for peers that are away go first",
        (unsigned long long)link->links->config.max_link_memory);
  else if (why == HOLT_ECLOSED)
    holt_err_set(&notice.err, why, "this node was closed before they were acknowledged");
  else if (why == HOLT_ETIMEOUT)
    holt_err_set(&notice.err, why, "older than buffer_timeout");
  else if (why == HOLT_ENAMEINUSE)
    holt_err_set(&notice.err, why, "a client has taken the name of this peer");
  else if (why == HOLT_ESTALLED)
    holt_err_set(&notice.err, why, "it has taken nothing for a second; what is slow there?");
  else
    holt_err_set(&notice.err, why, "larger than the peer accepts");
  holt__link_tell(link, &notice);
}

static uint64_t age_of(struct holt_link *link, const struct holt_msg *msg) {
  uint64_t now = holt_env_now_ms(link->links->env);
  return now > msg->born_ms ? now - msg->born_ms : 0;
}

/* The way of a tree must not skip a message: its receiver judges the age. */
static bool is_expired(struct holt_link *link, const struct holt_msg *msg) {
  return age_of(link, msg) > link->links->config.buffer_timeout_ms && !holt_wire_is_of_tree(msg->type);
}

/* Those that were emitted before `limit_ms`. Returns how many. */
static size_t drop_old(struct holt_link *link, enum holt_lane lane, uint64_t limit_ms, int why) {
  struct holt_lane_out *out = &link->out[lane];
  size_t count = 0;
  for (size_t i = holt__ring_first(&out->unacked); i < out->unacked.count; i++) {
    struct holt_msg *msg = holt__ring_at(&out->unacked, i);
    if (msg->len == 0) continue; /* already an empty one */
    if (msg->born_ms >= limit_ms) break;
    msg = holt__lane_out_blank(out, i);
    if (msg == NULL) break;
    drop(link, lane, msg, why, true);
    count++;
  }
  for (; out->pending.count > 0 && holt__ring_at(&out->pending, 0)->born_ms < limit_ms; count++)
    drop(link, lane, holt__lane_out_shift(out), why, false);
  return count;
}

/* When nothing but empty messages is left of what had a number, those go too: the next handshake starts a new
 * session, which needs no old numbers. */
static void forget_blanks(struct holt_link *link) {
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_ring *unacked = &link->out[numbered[i]].unacked;
    if (holt__ring_first(unacked) < unacked->count) return;
  }
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &link->out[numbered[i]];
    for (struct holt_msg *msg; (msg = holt__ring_shift(&out->unacked)) != NULL;) holt_msg_release(msg);
    holt__lane_out_restart(out);
  }
  link->out_session = 0;
}

size_t holt__link_drop_until(struct holt_link *link, uint64_t born_ms, int why) {
  size_t count = 0;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) count += drop_old(link, numbered[i], born_ms + 1, why);
  if (link->conn == NULL) forget_blanks(link);
  return count;
}

uint64_t holt__link_oldest_ms(struct holt_link *link) {
  uint64_t oldest_ms = UINT64_MAX;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &link->out[numbered[i]];
    size_t at = holt__ring_first(&out->unacked);
    const struct holt_msg *first = at < out->unacked.count  ? holt__ring_at(&out->unacked, at)
                                   : out->pending.count > 0 ? holt__ring_at(&out->pending, 0)
                                                            : NULL;
    if (first != NULL && first->born_ms < oldest_ms) oldest_ms = first->born_ms;
  }
  return oldest_ms;
}

void holt__link_drop_all(struct holt_link *link, int why) {
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &link->out[numbered[i]];
    for (struct holt_msg *msg; (msg = holt__ring_shift(&out->unacked)) != NULL;)
      drop(link, numbered[i], msg, why, true);
    for (struct holt_msg *msg; (msg = holt__lane_out_shift(out)) != NULL;)
      drop(link, numbered[i], msg, why, false);
  }
}

static void on_age(void *arg) {
  struct holt_link *link = arg;
  struct holt_links *links = link->links;
  if (link->is_client) {
    holt__link_part(link);
    return;
  }
  uint64_t now = holt_env_now_ms(links->env), timeout_ms = links->config.buffer_timeout_ms;
  if (now > timeout_ms)
    for (size_t i = 0; i < NUMBERED_COUNT; i++) drop_old(link, numbered[i], now - timeout_ms, HOLT_ETIMEOUT);
  holt__links_weigh(links);
  holt__link_room_changed(link);
  uint64_t absent_ms = holt_env_now_ms(links->env) - link->absent_since_ms;
  if (!holt__link_is_dialled(link) && absent_ms >= links->config.buffer_timeout_ms) {
    holt__link_forget(link, HOLT_ETIMEOUT);
    return;
  }
  uint64_t wait_ms = links->config.buffer_timeout_ms / 8;
  holt_timer_start(&link->age_timer, wait_ms < 50 ? 50 : wait_ms > 10000 ? 10000 : wait_ms);
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__link_ack_now(struct holt_link *link) {
  for (size_t i = 0; i < NUMBERED_COUNT; i++)
    if (link->in[numbered[i]].done > link->in[numbered[i]].acked) link->in[numbered[i]].is_ack_due = true;
  if (link->conn != NULL) holt__conn_dirty(link->conn);
}

static void on_ack_timer(void *arg) {
  holt__link_ack_now(arg);
}

/* Waiting for one peer after another that never acknowledges anything would hold up all the others for ever:
 * once one has stalled, the next get a quarter of the time. */
#define NEWCOMERS_MS 10000

static uint64_t patience_ms(const struct holt_link *link) {
  uint64_t stalled_ms = link->links->newcomer_stalled_ms;
  if (link->has_acknowledged || stalled_ms == 0) return HOLT_STALLED_MS;
  bool is_recent = holt_env_now_ms(link->links->env) < stalled_ms + NEWCOMERS_MS;
  return is_recent ? HOLT_STALLED_MS / 4 : HOLT_STALLED_MS;
}

/* Others have waited for it, or its connection ends while they do. */
static void note_newcomer(struct holt_link *link) {
  bool is_choked = false;
  for (size_t i = 0; i < NUMBERED_COUNT; i++)
    is_choked = is_choked || link->choked_since_ms[numbered[i]] != 0;
  if (is_choked && !link->has_acknowledged)
    link->links->newcomer_stalled_ms = holt_env_now_ms(link->links->env) | 1;
}

static void on_stalled(void *arg) {
  struct holt_link *link = arg;
  uint64_t now = holt_env_now_ms(link->links->env);
  note_newcomer(link);
  link->waiting = 0;
  holt_env_post(link->links->env, &link->links->room); /* whoever waits goes on without this link */
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {        /* another lane may have been choked later */
    uint64_t due = link->choked_since_ms[numbered[i]] + link->patience_ms;
    if (link->choked_since_ms[numbered[i]] != 0 && due > now && !holt_timer_is_active(&link->stall_timer))
      holt_timer_start(&link->stall_timer, due - now);
  }
}

struct holt_link *holt__link_new(struct holt_links *links, bool is_client) {
  struct holt_link *link = holt_alloc(sizeof *link);
  link->links = links;
  link->is_client = is_client;
  holt_list_init(&link->peers);
  holt_list_init(&link->of_doomed);
  holt_list_init(&link->of_dropping);
  holt_timer_init(&link->ack_timer, links->env, on_ack_timer, link);
  holt_timer_init(&link->age_timer, links->env, on_age, link);
  link->age_timer.slack_ms = is_client ? 0 : HOLT_ANY_SLACK;
  holt_timer_init(&link->stall_timer, links->env, on_stalled, link);
  link->absent_since_ms = holt_env_now_ms(links->env);
  link->window = links->config.window_bytes;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_lane_out *out = &link->out[numbered[i]];
    out->unacked.load = out->pending.load = &links->load;
  }
  holt_list_push(is_client ? &links->clients : &links->links, &link->node);
  if (!is_client) holt_timer_start(&link->age_timer, 50);
  if (links->ops->on_link_new != NULL) links->ops->on_link_new(links->arg, link);
  return link;
}

void holt__link_free(struct holt_link *link) {
  struct holt_links *links = link->links;
  if (link->conn != NULL) {
    struct holt_conn *conn = link->conn;
    lose_connection(link);
    conn->link = NULL;
    holt__conn_close(conn, NULL, true);
  }
  if (links->ops->on_link_gone != NULL) links->ops->on_link_gone(links->arg, link);
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    holt_list_remove(&peer->link_node);
    peer->link = NULL;
    holt__peer_end(peer);
  }
  holt_timer_stop(&link->ack_timer);
  holt_timer_stop(&link->age_timer);
  holt_timer_stop(&link->stall_timer);
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) {
    holt__lane_out_free(&link->out[lane]);
    holt__lane_in_free(&link->in[lane]);
  }
  holt_list_remove(&link->node);
  holt_list_remove(&link->of_doomed);
  holt_list_remove(&link->of_dropping);
  holt__link_set_name(link, "");
  if (link->waiting != 0 && !links->is_closed) holt_env_post(links->env, &links->room);
  holt_identity_release(link->identity);
  holt__rights_free(link->rights);
  free(link);
  if (!links->is_closed) holt__links_weigh(links); /* emitters may wait for the memory */
}

void holt__link_merge(struct holt_link *to, struct holt_link *from) {
  HOLT_LIST_EACH(&from->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    holt_list_remove(&peer->link_node);
    peer->link = to;
    holt_list_push(&to->peers, &peer->link_node);
  }
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_ring *ring = &from->out[numbered[i]].pending;
    for (struct holt_msg *msg = holt__ring_shift(ring); msg != NULL; msg = holt__ring_shift(ring)) {
      holt_link_send(to, numbered[i], msg);
      holt_msg_release(msg);
    }
  }
  to->waiting |= from->waiting;
  holt__link_free(from);
  const struct holt_links *links = to->links;
  if (holt_link_is_up(to) && links->ops->on_merged != NULL) links->ops->on_merged(links->arg, to);
}

/* What may have arrived at another boot is not to arrive at this one too. */
static void forget_sent(struct holt_link *link, enum holt_lane lane) {
  struct holt_links *links = link->links;
  struct holt_ring *unacked = &link->out[lane].unacked;
  for (struct holt_msg *msg = holt__ring_shift(unacked); msg != NULL; msg = holt__ring_shift(unacked)) {
    if (links->ops->on_dropped != NULL) links->ops->on_dropped(links->arg, link, msg, true);
    holt_msg_release(msg);
  }
}

/* What a client's journals had for one member is not for the next, which may have other rights. */
static void forget_journals(struct holt_link *link) {
  forget_sent(link, HOLT_LANE_JOURNAL);
  for (struct holt_msg *msg; (msg = holt__lane_out_shift(&link->out[HOLT_LANE_JOURNAL])) != NULL;)
    holt_msg_release(msg);
}

/* The remote does not know the session we are in: number everything anew, and say so first. */
static void start_session(struct holt_link *link) {
  struct holt_writer body = {0};
  link->out_session = holt_env_random(link->links->env) | 1;
  holt_start_write(&body, link->out_session);
  holt__conn_control(link->conn, HOLT_WIRE_START, &body);
  holt_writer_free(&body);
  forget_sent(link, HOLT_LANE_CALL);
  if (link->links->config.is_client) forget_journals(link);
  for (size_t i = 0; i < NUMBERED_COUNT; i++) holt__lane_out_restart(&link->out[numbered[i]]);
}

/* Go on behind what the remote has received. False when that cannot be: then the connection is closed. */
static bool resume_session(struct holt_link *link) {
  const struct holt_resume *resume = &link->conn->resume;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    enum holt_lane lane = numbered[i];
    if (holt__lane_out_resume(&link->out[lane], resume->received[lane]) == 0) continue;
    struct holt_err err;
    holt_err_set(&err, HOLT_EPROTOCOL, "%s says it has received message %llu of lane %u, which is impossible",
                 link->name, (unsigned long long)resume->received[lane], lane);
    link->out_session = 0; /* the next handshake starts anew */
    holt__conn_close(link->conn, &err, false);
    return false;
  }
  return true;
}

void holt__link_on_start(struct holt_link *link, uint64_t session) {
  link->in_session = session;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) holt__lane_in_restart(&link->in[numbered[i]]);
}

static void note_joined(struct holt_link *link) {
  struct holt_links *links = link->links;
  if (links->has_joined) return;
  HOLT_LIST_EACH(&links->links, node, next) {
    const struct holt_link *other = HOLT_CONTAINER(node, struct holt_link, node);
    if (other != link && other->connects > 0) links->has_joined = true;
  }
}

void holt__link_up(struct holt_link *link) {
  struct holt_links *links = link->links;
  struct holt_conn *conn = link->conn;
  holt_timer_stop(&link->age_timer);
  link->last_connection = conn->number;
  link->window =
      links->config.window_bytes < conn->hello.window ? links->config.window_bytes : conn->hello.window;
  link->connects++;
  links->roam.has_moved = false;
  note_joined(link);
  if (link->state != HOLT_LINK_DOOMED) holt__link_enter(link, HOLT_LINK_UP);
  link->refused_why = 0;
  link->earlier_count = link->earlier_bytes = 0;
  if (link->in_session == 0 || conn->resume.own != link->in_session)
    holt__link_on_start(link, 0); /* START follows */
  link->is_resumed = link->out_session != 0 && conn->resume.session == link->out_session;
  if (!link->is_resumed)
    start_session(link);
  else if (!resume_session(link))
    return;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    struct holt_lane_in *in = &link->in[numbered[i]];
    in->acked = 0; /* what the last connection was told may have been lost with it */
    in->is_ack_due = in->done > 0;
  }
  holt__seeds_link_up(link);
  if (holt_list_is_empty(&link->peers)) holt__peer_new(links, link, "");
  holt__link_tell(link, &(struct holt_peer_notice){.event = HOLT_PEER_PEERID});
  HOLT_LIST_EACH(&link->peers, node, next) holt__peer_rest(HOLT_CONTAINER(node, struct holt_peer, link_node));
  holt__link_tell(link, &(struct holt_peer_notice){.event = HOLT_PEER_INITIALIZED});
  if (links->ops->on_link_up != NULL) links->ops->on_link_up(links->arg, link);
  holt__link_room_changed(link);
  holt__conn_dirty(conn);
}

#define NOTICE_MAX (16 * 1024) /* bytes in one notice; the next tells the rest */

/* When a notice is due next: let its owner write it, and put it in front of what waits to be sent. */
static void put_notice(struct holt_link *link, struct holt_lane_out *out) {
  if (!out->has_notice || out->notice_at > 0) return;
  struct holt_links *links = link->links;
  struct holt_writer body = {0};
  size_t len_max = link->conn != NULL && link->conn->hello.frame_max < NOTICE_MAX
                       ? link->conn->hello.frame_max
                       : NOTICE_MAX;
  out->has_notice = links->ops->on_notice != NULL && links->ops->on_notice(links->arg, link, len_max, &body);
  struct holt_msg *msg = body.len == 0 ? NULL : holt_msg_new(HOLT_WIRE_DROPPED, body.len);
  if (msg != NULL) {
    memcpy(msg->data, body.data, body.len);
    msg->born_ms = holt_env_now_ms(links->env);
    holt__ring_unshift(&out->pending, msg);
    out->notice_at = 1; /* for the rest */
  }
  holt_writer_free(&body);
}

/* What a present peer's window had taken is kept besides what its buffer may hold while it is away: it gets
 * its numbers now. (Not in the call lane: what was surely not sent may be tried elsewhere.) */
static void keep_accepted(struct holt_link *link, enum holt_lane lane) {
  struct holt_lane_out *out = &link->out[lane];
  uint64_t cost = out->unacked.bytes + out->unacked.count * HOLT_WIRE_HEADER;
  for (;;) {
    put_notice(link, out);
    if (out->pending.count == 0) return;
    cost += holt__cost(holt__ring_at(&out->pending, 0)->len);
    if (out->unacked.count > 0 && cost > link->window) return;
    holt__ring_push(&out->unacked, holt__lane_out_shift(out));
  }
}

void holt__link_down(struct holt_link *link, const struct holt_err *err) {
  struct holt_links *links = link->links;
  bool was_up = link->conn->state == HOLT_CONN_UP;
  lose_connection(link);
  links->has_away_events = true;
  note_newcomer(link);
  if (was_up) keep_accepted(link, HOLT_LANE_BUS);
  keep_accepted(link, HOLT_LANE_JOURNAL);
  link->absent_since_ms = holt_env_now_ms(links->env);
  holt_timer_stop(&link->ack_timer);
  holt_timer_start(&link->age_timer, link->is_client ? HOLT_CLIENT_AWAY_MS : 50);
  struct holt_peer_notice notice = {.event = HOLT_PEER_DISCONNECT};
  if (err != NULL) notice.err = *err;
  if (was_up) holt__link_tell(link, &notice);
  if (was_up && links->ops->on_link_down != NULL) links->ops->on_link_down(links->arg, link);
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    if (peer->state == HOLT_PEER_RESTING && *peer->address != '\0') holt__peer_retry(peer, err);
  }
  if (was_up) holt__link_room_changed(link);
  if (!link->is_client) holt_env_post(links->env, &links->away);
}

void holt_link_pace(struct holt_link *link, uint64_t redial_ms, uint64_t silence_ms) {
  if (link->redial_ms == redial_ms && link->silence_ms == silence_ms) return;
  link->redial_ms = redial_ms;
  link->silence_ms = silence_ms;
  if (link->conn != NULL && link->conn->state == HOLT_CONN_UP) {
    link->conn->heard_ms =
        holt_env_now_ms(link->links->env); /* idle so far: the new limit counts from here */
    holt__conn_watch(link->conn);
  }
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    holt__peer_pace(peer);
  }
}

/* --- Sending -------------------------------------------------------------------------------------- */

bool holt_link_is_up(const struct holt_link *link) {
  return link->conn != NULL && link->conn->state == HOLT_CONN_UP;
}

static bool is_absent_buffer_full(const struct holt_link *link, enum holt_lane lane, size_t len) {
  const struct holt_links_config *config = &link->links->config;
  const struct holt_ring *pending = &link->out[lane].pending;
  size_t count = pending->count - pending->quiet;
  uint64_t count_max = config->buffer_max + (lane == HOLT_LANE_BUS ? link->earlier_count : 0);
  uint64_t bytes_max = config->buffer_bytes + (lane == HOLT_LANE_BUS ? link->earlier_bytes : 0);
  return count >= count_max || (count > 0 && pending->bytes - pending->quiet_bytes + len > bytes_max);
}

static bool has_credit(const struct holt_link *link, enum holt_lane lane, size_t len) {
  uint64_t used = holt__lane_out_cost(&link->out[lane]);
  return used == 0 || used + holt__cost(len) <= link->window;
}

/* The lane of a present peer has no credit: note since when. */
static void choke(struct holt_link *link, enum holt_lane lane) {
  link->waiting |= 1u << lane;
  if (link->choked_since_ms[lane] != 0) return;
  link->choked_since_ms[lane] = holt_env_now_ms(link->links->env) + 1; /* 0 means: not choked */
  if (lane == HOLT_LANE_CALL)
    holt__conn_ping(link->conn); /* the remote processes calls on arrival: ask for the acknowledgement now */
  if (holt_timer_is_active(&link->stall_timer)) return;
  link->patience_ms = patience_ms(link);
  holt_timer_start(&link->stall_timer, link->patience_ms + 1);
}

static void unchoke(struct holt_link *link) {
  for (size_t i = 0; i < NUMBERED_COUNT; i++)
    if (!holt_link_is_up(link) || has_credit(link, numbered[i], 1)) link->choked_since_ms[numbered[i]] = 0;
}

bool holt_link_is_stalled(const struct holt_link *link, enum holt_lane lane) {
  uint64_t since = link->choked_since_ms[lane];
  uint64_t now = holt_env_now_ms(link->links->env);
  return since != 0 && holt_link_is_up(link) && now >= since + link->patience_ms;
}

static HOLT_COLD int refuse_present(struct holt_link *link, enum holt_lane lane, bool has_memory) {
  bool needs_ack = !has_memory || !link->has_acknowledged;
  if (needs_ack && link->choked_since_ms[lane] == 0) holt__conn_ping(link->conn); /* acknowledge now */
  choke(link, lane);
  return holt_link_is_stalled(link, lane) ? HOLT_ESTALLED : HOLT_EAGAIN;
}

static HOLT_COLD int room_if_absent(struct holt_link *link, enum holt_lane lane, size_t len) {
  struct holt_links *links = link->links;
  if (links->config.overflow == HOLT_OVERFLOW_DROP_OLDEST || link->is_client) return 0;
  if (holt__seeds_is_vacant(link)) return 0;
  bool is_full = is_absent_buffer_full(link, lane, len);
  bool has_memory = !holt__links_are_short(links, false, len);
  if (!is_full && has_memory) return 0;
  if (!has_memory) holt__links_limited(links, HOLT_LIMIT_MEMORY, 1, holt_link_label(link));
  if (links->config.overflow == HOLT_OVERFLOW_ERROR) return HOLT_EFULL;
  if (!is_full) return HOLT_EAGAIN;
  link->waiting |= 1u << lane;
  return HOLT_EAGAIN;
}

int holt_link_room(struct holt_link *link, enum holt_lane lane, size_t len) {
  if (!holt_link_is_up(link)) return room_if_absent(link, lane, len);
  bool has_memory =
      holt__lane_out_cost(&link->out[lane]) == 0 || !holt__links_are_short(link->links, true, len);
  return has_credit(link, lane, len) && has_memory ? 0 : refuse_present(link, lane, has_memory);
}

bool holt_link_is_nearly_empty(struct holt_link *link, enum holt_lane lane, size_t len) {
  if (!holt_link_is_up(link) || holt__links_are_short(link->links, true, len)) return false;
  return holt__lane_out_cost(&link->out[lane]) < link->window / ACKS_PER_WINDOW;
}

/* Tell those who wait as soon as there is any room: an acknowledgement covers many messages, so this is not
 * done for each single one. Waiting for more room than that could wait for ever, when the other side waits
 * for us. */
void holt__link_room_changed(struct holt_link *link) {
  unchoke(link);
  if (link->waiting == 0) return;
  bool is_up = holt_link_is_up(link),
       waits = link->links->config.overflow == HOLT_OVERFLOW_WAIT && !link->is_client;
  unsigned still = 0;
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    enum holt_lane lane = numbered[i];
    if ((link->waiting & 1u << lane) == 0) continue;
    bool is_full = is_up ? !has_credit(link, lane, 1) : waits && is_absent_buffer_full(link, lane, 1);
    if (is_full) still |= 1u << lane;
    if (is_full && is_up)
      choke(link, lane); /* more than a window may have been waiting when the link came up */
  }
  if (still == link->waiting) return;
  link->waiting = still;
  holt_env_post(link->links->env, &link->links->room);
}

/* Events from before the link fell, which their origin floods again, are kept as if a window had taken them.
 */
static void make_room_if_earlier(struct holt_link *link, const struct holt_msg *msg) {
  if (msg->type != HOLT_WIRE_EVENT || link->connects == 0 || msg->born_ms >= link->absent_since_ms ||
      link->earlier_bytes >= 2 * link->window)
    return;
  link->earlier_count++;
  link->earlier_bytes += msg->len;
}

static HOLT_COLD void keep_for_absent(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg) {
  struct holt_lane_out *out = &link->out[lane];
  link->links->has_away_events = true;
  make_room_if_earlier(link, msg);
  while (!msg->is_quiet && out->pending.count > 0 && is_absent_buffer_full(link, lane, msg->len))
    drop(link, lane, holt__lane_out_shift(out), HOLT_EFULL, false);
  if (link->links->config.buffer_max == 0)
    drop(link, lane, holt_msg_retain(msg), HOLT_EFULL, false);
  else
    holt__ring_push(&out->pending, holt_msg_retain(msg));
  holt__links_weigh(link->links);
}

void holt_link_send(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg) {
  HOLT_ASSERT(holt_lane_is_numbered(lane));
  if (!holt_link_is_up(link)) {
    keep_for_absent(link, lane, msg);
    return;
  }
  holt__ring_push(&link->out[lane].pending, holt_msg_retain(msg));
  holt__links_weigh(link->links);
  holt__conn_dirty(link->conn);
}

bool holt_link_is_choked(struct holt_link *link, enum holt_lane lane) {
  if (!holt_link_is_up(link) || holt__lane_out_cost(&link->out[lane]) <= link->window) return false;
  choke(link, lane);
  return true;
}

void holt_link_drop(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg) {
  drop(link, lane, holt_msg_retain(msg), HOLT_ESTALLED, false);
}

/* The next message gets its number. Those that are not to be sent any more are dropped. NULL: no message is
 * left, or no credit. */
static struct holt_msg *number_next(struct holt_link *link, enum holt_lane lane) {
  struct holt_lane_out *out = &link->out[lane];
  for (;;) {
    put_notice(link, out);
    if (out->pending.count == 0) return NULL;
    struct holt_msg *msg = holt__ring_at(&out->pending, 0);
    bool is_too_large = msg->len > link->conn->hello.frame_max;
    if (is_too_large || is_expired(link, msg)) {
      drop(link, lane, holt__lane_out_shift(out), is_too_large ? HOLT_ETOOLARGE : HOLT_ETIMEOUT, false);
      continue;
    }
    if (!holt__lane_out_may_write(out, msg->len, link->window)) return NULL;
    holt__lane_out_number(out);
    return msg;
  }
}

/* The next message that has a number and is to be sent again. NULL: no credit. */
static HOLT_COLD struct holt_msg *resend_next(struct holt_link *link, enum holt_lane lane) {
  struct holt_lane_out *out = &link->out[lane];
  struct holt_msg *again = holt__ring_at(&out->unacked, out->written);
  if (again->len > link->conn->hello.frame_max) { /* of another boot, which takes less than the last one */
    struct holt_msg *old = holt__lane_out_blank(out, out->written);
    if (old == NULL) return NULL;
    again = holt__ring_at(&out->unacked, out->written);
    again->tag[0] = 0; /* this one was not sent to the remote as it is now */
    drop(link, lane, old, HOLT_ETOOLARGE, true);
  }
  return holt__lane_out_may_write(out, again->len, link->window) ? again : NULL;
}

/* For an older node, a copy without choices takes the place of `msg`, the next message to write. */
static struct holt_msg *without_choices(struct holt_lane_out *out, struct holt_msg *msg) {
  struct holt_wire_event event;
  if (msg->type != HOLT_WIRE_EVENT || holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0)
    return msg;
  if (event.choices.len == 0 && event.flags == 0) return msg;
  event.flags = 0;
  event.choices.len = 0;
  size_t len = holt_wire_event_size(&event);
  struct holt_msg *copy = holt_realloc(NULL, sizeof *copy + len);
  *copy = (struct holt_msg){.refs = 1,
                            .type = HOLT_WIRE_EVENT,
                            .born_ms = msg->born_ms,
                            .tag = {msg->tag[0], msg->tag[1]},
                            .len = (uint32_t)len};
  holt_wire_event_write(copy->data, &event);
  holt_msg_release(holt__ring_swap(&out->unacked, out->written, copy));
  return copy;
}

struct holt_msg *holt__link_next_msg(struct holt_link *link, enum holt_lane lane) {
  struct holt_lane_out *out = &link->out[lane];
  struct holt_msg *msg =
      out->written == out->unacked.count ? number_next(link, lane) : resend_next(link, lane);
  if (msg == NULL) return NULL;
  if (!link->conn->takes_choices) msg = without_choices(out, msg);
  holt__lane_out_write(out, msg);
  return msg;
}

/* --- Acknowledging -------------------------------------------------------------------------------- */

void holt__link_on_ack(struct holt_link *link, const struct holt_ack *ack) {
  uint64_t before = link->out[ack->lane].unacked.bytes;
  int64_t count = holt__lane_out_ack(&link->out[ack->lane], ack->number);
  if (count < 0) {
    struct holt_err err;
    holt_err_set(&err, HOLT_EPROTOCOL, "%s acknowledged message %llu of lane %u, which is impossible",
                 link->name, (unsigned long long)ack->number, ack->lane);
    link->out_session = 0;
    holt__conn_close(link->conn, &err, false);
    return;
  }
  if (count == 0) return;
  link->has_acknowledged = true;
  holt__throttle_answered(link->conn, (uint64_t)count);
  holt__links_weigh(link->links);
  link->choked_since_ms[ack->lane] = 0; /* it takes something */
  if (ack->lane == HOLT_LANE_BUS && link->links->ops->on_credit != NULL)
    link->links->ops->on_credit(link->links->arg, link, before - link->out[ack->lane].unacked.bytes);
  if (ack->lane == HOLT_LANE_BUS)
    holt__link_tell(link, &(struct holt_peer_notice){.event = HOLT_PEER_ACKNOWLEDGE, .number = ack->number});
  holt__link_room_changed(link);
  const struct holt_lane_out *out = &link->out[ack->lane];
  if (link->conn != NULL && (out->pending.count > 0 || out->written < out->unacked.count))
    holt__conn_dirty(link->conn);
}

/* Above the number of a message lies the epoch of its session. */
#define NUMBER_BITS 48

int holt__link_receive(struct holt_link *link, enum holt_lane lane, size_t len, uint64_t *number,
                       struct holt_err *err) {
  struct holt_lane_in *in = &link->in[lane];
  if (!holt__lane_in_may_receive(in, len, link->window))
    return holt_err_set(
        err, HOLT_EPROTOCOL,
        "%s sent more in lane %u than its window of %llu bytes allows before an acknowledgement", link->name,
        lane, (unsigned long long)link->window);
  *number = holt__lane_in_receive(in, len) | (uint64_t)in->epoch << NUMBER_BITS;
  return 0;
}

void holt_link_consume(struct holt_link *link, enum holt_lane lane, uint64_t number) {
  struct holt_lane_in *in = &link->in[lane];
  if (number >> NUMBER_BITS != in->epoch) return; /* of a session that is over */
  holt__lane_in_consume(in, number & (((uint64_t)1 << NUMBER_BITS) - 1));
  if (!holt_link_is_up(link)) return;
  bool is_much =
      in->done - in->acked >= ACK_EVERY || holt__lane_in_cost(in) >= link->window / ACKS_PER_WINDOW;
  if (is_much || in->is_ack_awaited) {
    in->is_ack_due = in->done > in->acked;
    if (in->is_ack_due) {
      in->is_ack_awaited = false;
      holt__conn_dirty(link->conn);
    }
  }
  if (!holt_timer_is_active(&link->ack_timer))
    holt_timer_start(&link->ack_timer, link->links->config.ack_interval_ms);
}

/* --- For the owner -------------------------------------------------------------------------------- */

bool holt_link_is_left(const struct holt_link *link) {
  return link->state == HOLT_LINK_LEFT;
}

bool holt_link_has_parted(const struct holt_link *link) {
  return link->state == HOLT_LINK_PARTED || link->state == HOLT_LINK_LEFT;
}

void holt_link_notice(struct holt_link *link) {
  holt__lane_out_note_drop(&link->out[HOLT_LANE_BUS], false);
  if (link->conn != NULL) holt__conn_dirty(link->conn);
}
const char *holt_link_name(const struct holt_link *link) {
  return link->name;
}
const char *holt_link_label(const struct holt_link *link) {
  if (link->name[0] != '\0' || holt_list_is_empty(&link->peers)) return link->name;
  return HOLT_CONTAINER(link->peers.next, struct holt_peer, link_node)->address;
}
uint64_t holt_link_boot(const struct holt_link *link) {
  return link->boot;
}
const struct holt_identity *holt_link_identity(const struct holt_link *link) {
  return link->identity;
}

void holt_link_near_host(const struct holt_link *link, char host[64]) {
  host[0] = '\0';
  if (!holt_link_is_up(link) || link->conn->stream->ops->near_host == NULL) return;
  link->conn->stream->ops->near_host(link->conn->stream, host);
}
bool holt_link_is_resumed(const struct holt_link *link) {
  return link->is_resumed;
}
uint32_t holt_link_frame_max(const struct holt_link *link) {
  return holt_link_is_up(link) ? link->conn->hello.frame_max : 0;
}
void holt_link_set_data(struct holt_link *link, void *data) {
  link->data = data;
}
void *holt_link_data(const struct holt_link *link) {
  return link->data;
}

void holt_link_reset(struct holt_link *link) {
  struct holt_err err;
  if (link->conn == NULL) return;
  holt_err_set(&err, HOLT_ERESET, "the connection was cut on purpose");
  holt__conn_close(link->conn, &err, false);
}

bool holt_link_is_client(const struct holt_link *link) {
  return link->is_client;
}

void holt_link_status(const struct holt_link *link, struct holt_link_status *out) {
  *out = (struct holt_link_status){.name = link->name,
                                   .id = link->id,
                                   .boot = link->boot,
                                   .is_up = holt_link_is_up(link),
                                   .acknowledged = link->out[HOLT_LANE_BUS].base,
                                   .received = link->in[HOLT_LANE_BUS].received,
                                   .dropped = link->dropped,
                                   .connects = link->connects};
  for (size_t i = 0; i < NUMBERED_COUNT; i++) {
    out->buffered += holt__lane_out_count(&link->out[numbered[i]]);
    out->buffered_bytes += holt__lane_out_bytes(&link->out[numbered[i]]);
  }
  holt__outage_count(link, out);
  HOLT_LIST_EACH(&link->peers, node, next) {
    uint32_t attempts = HOLT_CONTAINER(node, struct holt_peer, link_node)->attempts;
    if (attempts > out->attempts) out->attempts = attempts;
  }
}
