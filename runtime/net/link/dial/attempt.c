/* attempt.c - one attempt after another, until the link of a dial is up.
 *
 * - The transport makes a stream, and a handshake begins on it.
 * - A failure, a refusal, a time-out (timeouts.c) or a lost link leads to a wait (backoff.c), and then to the
 *   next attempt.
 * - The link is up, by whatever connection: the dial rests until it falls.
 * - An address is known by hearsay: there is no next attempt once it was not heard of for HOLT_MEET_MS, and
 *   no node was there for as long. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/dial/dial_impl.h"

#define CLOCK_LOOK_MS 1000 /* A prolonged wait looks at the wall clock this often. */

/* --- Closing ------------------------------------------------------------------------------------------- */

static void close_link(struct holt_peer *peer) {
  struct holt_link *link = holt_peer_link(peer);
  struct holt__dial *dial = holt__peer_owner(peer);
  if (link == NULL) return;
  holt__link_say_bye(link);
  if (dial != NULL) holt__dial_stop(dial);
  holt__dials_forget_members(holt__links_of(link));
  holt__link_doom(link);
}

void holt_peer_close(struct holt_peer *peer) {
  struct holt__dial *dial = holt__peer_owner(peer);
  close_link(peer);
  if (dial == NULL || dial->seed_name == NULL) return;
  holt__seeds_stop(dial);
  HOLT_LIST_EACH(&dial->links->dials->all, node, next) {
    struct holt__dial *other = HOLT_CONTAINER(node, struct holt__dial, node);
    if (other->is_met && other->parent_number == holt_peer_number(peer)) close_link(other->peer);
  }
}

/* A link whose node is known by name lives on, in case that dials; else the peer is all there is of it. */
static void retire(struct holt__dial *dial) {
  if (holt_link_name(holt__dial_link(dial))[0] != '\0') {
    holt__peer_end(dial->peer);
    return;
  }
  holt__dial_stop(dial);
  holt__dial_move(dial, DIAL_RESTING);
  holt_peer_close(dial->peer);
}

void holt_peer_expire(struct holt_peer *peer, uint64_t age_ms) {
  HOLT_ASSERT(holt_peer_expected_name(peer)[0] != '\0');
  struct holt__dial *dial = holt__peer_owner(peer);
  bool is_unconnected = dial->state == DIAL_WAITING || dial->state == DIAL_CONNECTING;
  if (is_unconnected && holt_env_now_ms(dial->links->env) - dial->met_ms >= age_ms) retire(dial);
}

/* --- Attempts ------------------------------------------------------------------------------------------ */

static bool is_given_up(const struct holt__dial *dial) {
  uint64_t since = dial->met_ms, now = holt_env_now_ms(dial->links->env);
  if (holt__link_absent_since_ms(holt__dial_link(dial)) > since)
    since = holt__link_absent_since_ms(holt__dial_link(dial));
  return dial->is_met && !holt_link_is_up(holt__dial_link(dial)) && now - since > HOLT_MEET_MS;
}

/* The attempt or the link has ended: wait, and then dial again. */
static void retry(struct holt__dial *dial, const struct holt_err *err) {
  if (dial->state == DIAL_ENDED || dial->links->is_closed) return;
  holt__dial_stop_attempt(dial);
  int code = err == NULL ? 0 : err->code;
  holt__seeds_failed(dial, code);
  if (holt__peer_is_hidden(dial->peer) || is_given_up(dial)) {
    retire(dial);
    return;
  }
  if (code == HOLT_EDUPLICATE && holt_link_is_up(holt__dial_link(dial))) {
    dial->attempts = 0;
    holt__dial_move(dial, DIAL_RESTING);
    return;
  }
  dial->attempts++;
  holt__dial_move(dial, DIAL_WAITING);
  dial->delay_ms =
      dial->links->config.is_client ? holt__failover_ended(dial, err) : holt__backoff_draw_ms(dial, code);
  holt_timer_start(&dial->timer, dial->delay_ms);
  holt__backoff_prolong(dial, code);
  struct holt_peer_notice notice = {
      .event = HOLT_PEER_BACKOFF, .attempt = dial->attempts, .delay_ms = dial->delay_ms};
  if (err != NULL) notice.err = *err;
  holt__peer_tell(dial->peer, &notice);
}

static void on_closed(void *arg, const struct holt_conn_end *end) {
  struct holt__dial *dial = arg;
  dial->handshake = NULL;
  dial->links->dials->has_others = end->has_others;
}

/* After a connection that was up, on_down has begun the wait already. */
static void on_ended(void *arg, const struct holt_err *err) {
  struct holt__dial *dial = arg;
  if (dial->state != DIAL_HANDSHAKING) return;
  bool is_refused = err != NULL && holt_refusal_is_lasting(err->code);
  if (!is_refused || !holt__answer_is_fallback(dial)) {
    retry(dial, err);
    return;
  }
  struct holt_err unresolved; /* A stranger's refusal must not delay the next lookup. */
  holt_err_set(&unresolved, HOLT_EHOST, "the host name of %s is not found; at its last address: %s",
               holt_peer_address(dial->peer), err->message);
  retry(dial, &unresolved);
}

static const struct holt__handshake_ops HANDSHAKE_OPS = {
    .on_identified = holt__answer_accept, .on_closed = on_closed, .on_ended = on_ended};

void holt__dial_on_stream(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct holt__dial *dial = arg;
  dial->request = NULL;
  if (stream == NULL) {
    dial->is_far = false;
    retry(dial, err);
    return;
  }
  holt__dial_stop(dial);
  holt__dial_move(dial, DIAL_HANDSHAKING);
  dial->handshake = holt__handshake_dial(dial->links, stream, dial->peer, &HANDSHAKE_OPS, dial);
  holt__timeout_start(dial);
  holt__peer_tell(dial->peer, &(struct holt_peer_notice){.event = HOLT_PEER_CONNECT});
}

/* The callback of a transport's dial that began while none was overdue. It may be the overdue one by now. */
static void on_first_stream(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct holt__dial *dial = arg;
  if (dial->overdue != NULL) {
    dial->overdue = NULL;
    if (stream == NULL) return;
    dial->is_far = true;
    holt__dial_stop(dial);
  }
  holt__dial_on_stream(dial, stream, err);
}

void holt__dial_connect(struct holt__dial *dial) {
  holt__dial_move(dial, DIAL_CONNECTING);
  holt__timeout_start(dial);
  dial->may_be_overdue = dial->overdue == NULL;
  holt_dial_cb cb = dial->may_be_overdue ? on_first_stream : holt__dial_on_stream;
  dial->request = holt_links_dial(dial->links, holt_peer_address(dial->peer), cb, dial);
}

/* --- The timer ----------------------------------------------------------------------------------------- */

/* The transport's dial, or the handshake, of a paced link has taken too long. */
static void on_timeout(struct holt__dial *dial) {
  struct holt_err err;
  uint64_t extension_ms = holt__timeout_extension_ms(dial, &err);
  if (extension_ms > 0) {
    holt_timer_start(&dial->timer, extension_ms);
  } else if (dial->handshake != NULL) {
    dial->timeouts++;
    holt__conn_close(holt__dial_conn(dial), &err, false); /* which leads to the next attempt */
  } else {
    if (dial->may_be_overdue) {
      dial->overdue = dial->request;
      dial->request = NULL;
    }
    retry(dial, &err);
  }
}

/* The other side has not sent its handshake: try another address of the name, or wait on, and report it. */
static void on_silence(struct holt__dial *dial) {
  struct holt_peer_notice notice = {.event = HOLT_PEER_SILENT};
  dial->timeouts++;
  holt_err_set(&notice.err, HOLT_ETIMEOUT,
               "%s takes connections and does not answer; is it a node of holt, and is its loop free?",
               holt_peer_address(dial->peer));
  if (dial->probe != NULL || holt_stream_shun(holt__conn_stream(holt__dial_conn(dial))))
    holt__conn_close(holt__dial_conn(dial), &notice.err, false); /* this starts the next attempt */
  else
    holt__peer_tell(dial->peer, &notice);
}

static void on_wait_over(struct holt__dial *dial) {
  bool is_client = dial->links->config.is_client;
  dial->refused.until_ms = 0;
  if (is_client) {
    if (holt__link_is_ending(holt__dial_link(dial))) return;
    if (!holt__failover_dial(dial) || dial->attempts == 0) return;
  }
  struct holt_peer_notice notice = {
      .event = HOLT_PEER_RECONNECT, .attempt = dial->attempts, .delay_ms = dial->delay_ms};
  holt__peer_tell(dial->peer, &notice);
  if (!is_client && dial->state == DIAL_WAITING) holt__dial_connect(dial);
}

static void on_timer(void *arg) {
  struct holt__dial *dial = arg;
  if (dial->state == DIAL_HANDSHAKING && holt__link_redial_ms(holt__dial_link(dial)) == 0) {
    if (dial->handshake != NULL && !holt__conn_has_greeting(holt__dial_conn(dial))) on_silence(dial);
  } else if (dial->state == DIAL_CONNECTING || dial->state == DIAL_HANDSHAKING) {
    on_timeout(dial);
  } else if (holt__backoff_is_prolonged(dial)) {
    holt_timer_start(&dial->timer, CLOCK_LOOK_MS);
  } else {
    on_wait_over(dial);
  }
}

/* --- What the peer reports ----------------------------------------------------------------------------- */

static void on_up(void *arg) {
  struct holt__dial *dial = arg;
  struct holt_conn *conn = holt__dial_conn(dial);
  holt__dial_stop(dial);
  dial->attempts = dial->timeouts = 0;
  dial->is_far = false;
  dial->refused.since_ms = 0;
  holt__dial_move(dial, DIAL_RESTING);
  if (conn == NULL || conn == holt__link_conn(holt__dial_link(dial))) return;
  struct holt_err err; /* It was still shaking hands over another connection. */
  holt_err_set(&err, HOLT_EDUPLICATE, "these two nodes have a link already");
  holt__conn_close(conn, &err, false);
}

static void on_down(void *arg, const struct holt_err *err) {
  struct holt__dial *dial = arg;
  dial->is_confirmed = false;
  if (dial->state == DIAL_RESTING && holt_peer_address(dial->peer)[0] != '\0') retry(dial, err);
}

static void on_end(void *arg) {
  struct holt__dial *dial = arg;
  struct holt__handshake *handshake = dial->handshake;
  holt__dial_stop(dial);
  holt__seeds_stop(dial);
  holt_list_remove(&dial->node);
  dial->handshake = NULL;
  holt__dial_move(dial, DIAL_ENDED);
  if (handshake != NULL) holt__handshake_abandon(handshake);
}

static void on_free(void *arg) {
  struct holt__dial *dial = arg;
  holt_timer_stop(&dial->timer);
  holt__answers_free(dial);
  free(dial);
}

static const struct holt__peer_ops PEER_OPS = {.on_found = holt__seeds_found,
                                               .on_up = on_up,
                                               .on_down = on_down,
                                               .on_end = on_end,
                                               .on_free = on_free,
                                               .is_own = holt__seeds_are_own};

struct holt__dial *holt__dial_new(struct holt_link *link, const char *address) {
  struct holt__dial *dial = holt_alloc(sizeof *dial);
  dial->links = holt__links_of(link);
  dial->peer = holt__peer_new(link, address, &PEER_OPS, dial);
  holt_list_init(&dial->answers);
  holt_timer_init(&dial->timer, dial->links->env, on_timer, dial);
  dial->timer.slack_ms = HOLT_ANY_SLACK;
  holt_list_push(&dial->links->dials->all, &dial->node);
  return dial;
}
