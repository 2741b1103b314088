/* peer.c - the handle a person holds: an address that is dialled, or a node that dialled us.
 *
 * - dial; a failure, a refusal or a lost link leads to a wait, then to the next attempt.
 * - the wait is drawn from [0, min(backoff_max, backoff_min * 2^attempts)]: "full jitter" (Brooker,
 * "Exponential Backoff And Jitter", AWS Architecture Blog, 2015). A finished handshake resets it, a bare
 * connect does not.
 * - a refusal that will not change by itself (channel, version, name) waits at least half of backoff_max.
 * - keys that stay refused: the wait grows beyond backoff_max, except between members, since each handshake
 *   costs kilobytes. New keys and a step of the wall clock end it.
 * - a link with a pace of its own (holt_link_pace): the wait has that ceiling, and an attempt and its
 * handshake each end after as much; the look-up of a name does not count, nor do addresses that are still to
 * be tried.
 * - the other side takes the connection and says nothing: the handshake has its own limit; HOLT_PEER_SILENT
 *   reports it long before.
 * - the link is up, by whatever connection: rest until it falls.
 * - an address known by hearsay: no next attempt once it was not heard of for HOLT_MEET_MS, and nobody there.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "link/link_impl.h"
#include "transport/tls.h"

#define SILENT_MS      5000
#define ANSWERED_PACES 4  /* a node waits so many times longer for one that has answered */
#define KEYS_PACES     20 /* a paced link waits so many times longer for other keys */

enum {
  REFUSAL_SHARE = 32,    /* A wait takes this part of the time for which the keys have been refused. */
  REFUSAL_BACKOFFS = 20, /* It takes at most so many times backoff_max. */
  CLOCK_LOOK_MS = 1000,
  CLOCK_STEP_S = 30
};

/* The remaining time of the present dial: its limit starts once all addresses were looked up and tried. */
static uint64_t time_left_ms(const struct holt_peer *peer) {
  const struct holt_transport_handle *dial = peer->dial;
  if (dial == NULL || dial->tried_ms == NULL) return 0;
  uint64_t limit_ms = peer->link->redial_ms, tried_ms = dial->tried_ms(dial);
  return tried_ms < limit_ms ? limit_ms - tried_ms : 0;
}

/* A handshake is slow in a crowd, and to begin anew would make the crowd larger. So it goes on if the other
 * side has answered lately, or if the own loop is late and may not have read the answer. A member is held up
 * by a crowd only with TLS. A place in the queue of the other side is kept for `handshake_timeout`. */
static uint64_t patience_left_ms(const struct holt_peer *peer) {
  const struct holt_conn *conn = peer->conn;
  uint64_t now = holt_env_now_ms(peer->links->env), limit_ms = peer->link->silence_ms;
  if (conn == NULL) return 0;
  if (!peer->links->config.is_client && !conn->has_answered_tls) return 0;
  if (conn->has_answered_tls && limit_ms < peer->link->redial_ms) limit_ms = peer->link->redial_ms;
  bool is_overdue = now >= conn->began_ms + peer->links->config.handshake_timeout_ms;
  if (holt_transport_tls_is_queued(conn->stream) && !is_overdue) return peer->link->redial_ms;
  uint64_t until_ms = conn->heard_ms + ANSWERED_PACES * limit_ms;
  if (conn->has_answered && now < until_ms) return until_ms - now;
  return now > peer->timer.node.key + limit_ms / 8 ? limit_ms / 4 : 0;
}

/* The attempt, or its handshake, took too long. */
static void give_up(struct holt_peer *peer) {
  struct holt_err err;
  uint64_t left_ms = peer->state == HOLT_PEER_SHAKING ? patience_left_ms(peer) : time_left_ms(peer);
  if (left_ms > 0) {
    holt_timer_start(&peer->timer, left_ms);
    return;
  }
  holt_err_set(&err, HOLT_ETIMEOUT,
               peer->state == HOLT_PEER_SHAKING ? "%s took the connection and gave no answer within %.3g s"
                                                : "cannot connect to %s: no answer within %.3g s",
               peer->address, (double)peer->link->redial_ms / 1000);
  if (peer->conn != NULL && holt_transport_tls_is_queued(peer->conn->stream))
    holt_err_set(&err, HOLT_ETIMEOUT, "%s is busy with the TLS handshakes of others (handshake_timeout)",
                 peer->address);
  if (peer->state == HOLT_PEER_SHAKING && peer->conn != NULL)
    holt__conn_close(peer->conn, &err, false); /* which leads to the next attempt */
  else
    holt__peer_retry(peer, &err);
}

/* The other side has not sent its handshake: try another address of the name, or wait on, and report it. */
static void on_silence(struct holt_peer *peer) {
  struct holt_peer_notice notice = {.event = HOLT_PEER_SILENT};
  holt_err_set(&notice.err, HOLT_ETIMEOUT,
               "%s takes connections and does not answer; is it a node of holt, and is its loop free?",
               peer->address);
  if (peer->probe != NULL || holt_stream_shun(peer->conn->stream))
    holt__conn_close(peer->conn, &notice.err, false); /* this starts the next attempt */
  else
    holt__links_tell(peer, &notice);
}

static double clock_offset_s(struct holt_env *env) {
  return holt_env_wall_s(env) - (double)holt_env_now_ms(env) / 1000;
}

static bool is_in_long_wait(const struct holt_peer *peer) {
  if (holt_env_now_ms(peer->links->env) >= peer->refused.until_ms) return false;
  double step_s = clock_offset_s(peer->links->env) - peer->refused.offset_s;
  return step_s > -CLOCK_STEP_S && step_s < CLOCK_STEP_S;
}

static void on_timer(void *arg) {
  struct holt_peer *peer = arg;
  if (peer->state == HOLT_PEER_SHAKING && peer->link->redial_ms == 0) {
    if (peer->conn != NULL && !peer->conn->has_hello) on_silence(peer);
    return;
  }
  if (peer->state == HOLT_PEER_DIALLING || peer->state == HOLT_PEER_SHAKING) {
    give_up(peer);
    return;
  }
  if (is_in_long_wait(peer)) {
    holt_timer_start(&peer->timer, CLOCK_LOOK_MS);
    return;
  }
  peer->refused.until_ms = 0;
  bool is_client = peer->links->config.is_client;
  if (is_client && (holt__link_is_ending(peer->link) || !holt__roam_dial(peer) || peer->attempts == 0))
    return;
  holt__links_tell(peer, &(struct holt_peer_notice){.event = HOLT_PEER_RECONNECT,
                                                    .attempt = peer->attempts,
                                                    .delay_ms = peer->delay_ms});
  if (!is_client && peer->state == HOLT_PEER_WAITING) holt__peer_dial(peer);
}

struct holt_peer *holt__peer_new(struct holt_links *links, struct holt_link *link, const char *address) {
  static uint64_t peers_made;
  struct holt_peer *peer = holt_alloc(sizeof *peer);
  *peer =
      (struct holt_peer){.links = links, .link = link, .number = ++peers_made, .state = HOLT_PEER_RESTING};
  peer->address = holt_strdup(address);
  holt_timer_init(&peer->timer, links->env, on_timer, peer);
  peer->timer.slack_ms = HOLT_ANY_SLACK;
  holt_list_push(link->is_client ? &links->client_peers : &links->peers, &peer->node);
  holt_map_set(&links->peer_by_number, peer->number, peer);
  holt_list_push(&link->peers, &peer->link_node);
  return peer;
}

static void limit_stage(struct holt_peer *peer) {
  if (peer->link != NULL && peer->link->redial_ms != 0) holt_timer_start(&peer->timer, peer->link->redial_ms);
}

void holt__peer_on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct holt_peer *peer = arg;
  peer->dial = NULL;
  if (stream == NULL) {
    holt__peer_retry(peer, err);
    return;
  }
  peer->state = HOLT_PEER_SHAKING;
  peer->conn = holt__conn_new(peer->links, stream, peer);
  holt__conn_say_hello(peer->conn);
  holt_timer_start(&peer->timer, SILENT_MS);
  limit_stage(peer);
  holt__links_tell(peer, &(struct holt_peer_notice){.event = HOLT_PEER_CONNECT});
}

void holt__peer_dial(struct holt_peer *peer) {
  HOLT_ASSERT(peer->dial == NULL);
  HOLT_ASSERT(peer->conn == NULL);
  peer->state = HOLT_PEER_DIALLING;
  limit_stage(peer);
  peer->dial =
      peer->links->transport->ops->dial(peer->links->transport, peer->address, holt__peer_on_dialled, peer);
}

static void stop_attempt(struct holt_peer *peer) {
  holt_timer_stop(&peer->timer);
  peer->refused.until_ms = 0;
  if (peer->dial != NULL) peer->dial->close(peer->dial);
  peer->dial = NULL;
}

void holt__peer_rest(struct holt_peer *peer) {
  if (peer->state == HOLT_PEER_ENDED) return;
  struct holt_conn *conn = peer->conn;
  stop_attempt(peer);
  peer->attempts = 0;
  peer->refused.since_ms = 0;
  peer->state = HOLT_PEER_RESTING;
  if (conn != NULL && conn != peer->link->conn) { /* it was still shaking hands over another connection */
    struct holt_err err;
    holt_err_set(&err, HOLT_EDUPLICATE, "these two nodes have a link already");
    holt__conn_close(conn, &err, false);
  }
}

bool holt_refusal_is_lasting(int code) {
  switch (code) {
  case HOLT_ECHANNEL:
  case HOLT_EVERSION:
  case HOLT_ENAMEINUSE:
  case HOLT_ESELF:
  case HOLT_EMAXPEERS:
  case HOLT_EPROTOCOL:
  case HOLT_ENOTHOLT:
  case HOLT_ENOCERTIFICATE:
  case HOLT_EWRONGNAME:
  case HOLT_EEXPIRED:
  case HOLT_EREVOKED:
  case HOLT_EAUTHORITY:
  case HOLT_ENEEDSTLS:
  case HOLT_ENOTLS:
  case HOLT_ESECRET:
  case HOLT_EDENIED:
  case HOLT_EUNSUPPORTED:
    return true;
  default:
    return false;
  }
}

/* A person has to give one of the nodes other keys, another secret or other rules. */
static bool needs_other_keys(int code) {
  return holt_refusal_is_lasting(code) && code <= HOLT_ENOCERTIFICATE && code >= HOLT_EDENIED;
}

static uint64_t draw_delay_ms(struct holt_peer *peer, int code) {
  const struct holt_links_config *config = &peer->links->config;
  uint64_t cap = config->backoff_max_ms;
  uint64_t draw = holt_env_random(peer->links->env);
  const struct holt_link *link = peer->link;
  uint64_t paced = link == NULL ? 0 : link->redial_ms;
  if (paced != 0 && link->silence_ms == 0 &&
      holt_refusal_is_lasting(code)) /* a name is free again once its owner is missed */
    paced = code == HOLT_ENAMEINUSE ? 4 * paced : 0;
  if (needs_other_keys(code)) paced *= KEYS_PACES;
  if (paced != 0 && paced < cap) cap = paced;
  if (holt_refusal_is_lasting(code)) return cap / 2 + draw % (cap - cap / 2 + 1);
  uint32_t doublings = peer->attempts - 1;
  if (doublings < 32 && config->backoff_min_ms << doublings < cap) cap = config->backoff_min_ms << doublings;
  return draw % (cap + 1);
}

/* A client has no wait to prolong until it has tried all its addresses. */
static void prolong_wait(struct holt_peer *peer, int code) {
  const struct holt_links_config *config = &peer->links->config;
  bool is_between_members = !config->is_client && peer->link->redial_ms != 0;
  if (is_between_members || !needs_other_keys(code)) {
    peer->refused.since_ms = 0;
    return;
  }
  uint64_t now = holt_env_now_ms(peer->links->env);
  if (peer->refused.since_ms == 0) peer->refused.since_ms = now;
  uint64_t wait_ms = (now - peer->refused.since_ms) / REFUSAL_SHARE;
  if (peer->delay_ms == 0 || wait_ms <= config->backoff_max_ms) return;
  if (wait_ms > REFUSAL_BACKOFFS * config->backoff_max_ms)
    wait_ms = REFUSAL_BACKOFFS * config->backoff_max_ms;
  peer->delay_ms = wait_ms - holt_env_random(peer->links->env) % (wait_ms / 4 + 1);
  peer->refused.until_ms = now + peer->delay_ms;
  peer->refused.offset_s = clock_offset_s(peer->links->env);
  holt_timer_start(&peer->timer, 0);
}

static bool is_given_up(const struct holt_peer *peer) {
  uint64_t since = peer->met_ms, now = holt_env_now_ms(peer->links->env);
  if (peer->link->absent_since_ms > since) since = peer->link->absent_since_ms;
  return peer->is_met && !holt_link_is_up(peer->link) && now - since > HOLT_MEET_MS;
}

void holt__peer_detach(struct holt_peer *peer) {
  holt_list_remove(&peer->link_node);
  peer->link = NULL;
  holt__peer_end(peer);
}

/* A link whose node is known by name lives on, in case that dials; else the peer is all there is of it. */
static void leave_to_others(struct holt_peer *peer) {
  if (peer->link->name[0] == '\0') {
    peer->state = HOLT_PEER_RESTING;
    holt_peer_close(peer);
    return;
  }
  holt__peer_detach(peer);
}

void holt_peer_expire(struct holt_peer *peer, uint64_t age_ms) {
  HOLT_ASSERT(holt_peer_expected_name(peer)[0] != '\0');
  bool is_unconnected = peer->state == HOLT_PEER_WAITING || peer->state == HOLT_PEER_DIALLING;
  if (is_unconnected && holt_env_now_ms(peer->links->env) - peer->met_ms >= age_ms) leave_to_others(peer);
}

void holt__peer_retry(struct holt_peer *peer, const struct holt_err *err) {
  if (peer->state == HOLT_PEER_ENDED || peer->links->is_closed) return;
  stop_attempt(peer);
  int code = err == NULL ? 0 : err->code;
  holt__seeds_failed(peer, code);
  if (peer->is_hidden || is_given_up(peer)) {
    leave_to_others(peer);
    return;
  }
  if (code == HOLT_EDUPLICATE && holt_link_is_up(peer->link)) {
    peer->attempts = 0;
    peer->state = HOLT_PEER_RESTING;
    return;
  }
  peer->attempts++;
  peer->state = HOLT_PEER_WAITING;
  peer->delay_ms = peer->links->config.is_client ? holt__roam_ended(peer, err) : draw_delay_ms(peer, code);
  holt_timer_start(&peer->timer, peer->delay_ms);
  prolong_wait(peer, code);
  struct holt_peer_notice notice = {
      .event = HOLT_PEER_BACKOFF, .attempt = peer->attempts, .delay_ms = peer->delay_ms};
  if (err != NULL) notice.err = *err;
  holt__links_tell(peer, &notice);
}

void holt__peer_pace(struct holt_peer *peer) {
  uint64_t redial_ms = peer->link->redial_ms;
  if (redial_ms == 0) return;
  bool is_trying = peer->state == HOLT_PEER_DIALLING || peer->state == HOLT_PEER_SHAKING;
  uint64_t end_ms = holt_env_now_ms(peer->links->env) + redial_ms;
  if (is_trying && (!holt_timer_is_active(&peer->timer) || peer->timer.node.key > end_ms)) limit_stage(peer);
  if (peer->state != HOLT_PEER_WAITING || peer->delay_ms <= redial_ms) return;
  peer->delay_ms = holt_env_random(peer->links->env) % (redial_ms + 1);
  holt_timer_start(&peer->timer, peer->delay_ms);
}

void holt_peer_hurry(struct holt_peer *peer) {
  if (peer->state != HOLT_PEER_WAITING) return;
  peer->delay_ms = peer->refused.until_ms = 0;
  holt_timer_start(&peer->timer, 0);
}

void holt__peer_end(struct holt_peer *peer) {
  if (peer->state == HOLT_PEER_ENDED) return;
  stop_attempt(peer);
  holt__seeds_stop(peer);
  peer->state = HOLT_PEER_ENDED;
  holt_list_remove(&peer->node);
  holt_list_push(&peer->links->ended, &peer->node);
  struct holt_conn *conn = peer->conn;
  peer->conn = NULL;
  if (conn != NULL) {
    conn->peer = NULL;
    if (conn->link == NULL) holt__conn_close(conn, NULL, false);
  }
  holt_env_post(peer->links->env, &peer->links->farewell);
  if (*peer->address != '\0') /* the link may have lost its last peer that dials */
    holt_env_post(peer->links->env, &peer->links->away);
}

uint64_t holt_peer_number(const struct holt_peer *peer) {
  return peer->number;
}
const char *holt_peer_address(const struct holt_peer *peer) {
  return peer->address;
}
const char *holt_peer_place(const struct holt_peer *peer) {
  const struct holt_link *link = peer->link;
  return link != NULL && link->conn != NULL ? link->conn->stream->peer : "";
}
struct holt_link *holt_peer_link(const struct holt_peer *peer) {
  return peer->link != NULL && !holt__link_is_ending(peer->link) ? peer->link : NULL;
}

static void close_link(struct holt_peer *peer) {
  struct holt_link *link = peer->link;
  if (peer->state == HOLT_PEER_ENDED || holt__link_is_ending(link)) return;
  if (link->conn != NULL && link->conn->state == HOLT_CONN_UP) {
    struct holt_reason reason = {.word = "closed", .text = "the peer was closed"};
    struct holt_writer body = {0};
    holt_reason_write(&body, &reason);
    holt__conn_flush(link->conn);
    holt__conn_control(link->conn, HOLT_WIRE_BYE, &body);
    holt_writer_free(&body);
  }
  stop_attempt(peer);
  holt__roam_forget(peer->links);
  holt__link_doom(link);
}

void holt_peer_close(struct holt_peer *peer) {
  close_link(peer);
  if (peer->seed_name == NULL) return;
  holt__seeds_stop(peer);
  HOLT_LIST_EACH(&peer->links->peers, node, next) {
    struct holt_peer *other = HOLT_CONTAINER(node, struct holt_peer, node);
    if (other->is_met && other->parent_number == peer->number) close_link(other);
  }
}
