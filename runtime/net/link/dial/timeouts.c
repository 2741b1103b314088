/* timeouts.c - how long an attempt may take.
 *
 * - A link with a pace of its own (holt_link_pace): the transport's dial and the handshake each end after
 *   `redial_ms`. The look-up of a name does not count, nor do addresses that are still to be tried.
 * - Any other link: the transport and connection/keepalive.c have the limits. HOLT_PEER_SILENT reports a
 *   silent other side long before.
 * - Each handshake that times out doubles the time of the next, up to handshake_timeout. The dialer of a
 *   client has a rule of its own.
 * - One dial of the transport that has timed out goes on beside the next attempts, until the transport gives
 *   it up. So a node that returns is found at the usual pace, and a far one is reached all the same. If that
 *   dial connects, both stages get handshake_timeout: abandoned attempts would crowd a narrow path. */
#include "net/link/dial/dial_impl.h"
#include "net/transport/tls.h"

#define SILENT_MS      5000
#define DOUBLINGS_MAX  16
#define ANSWERED_PACES 4 /* a node waits so many times longer for one that has answered */

/* The time for the present stage; 0: it has no limit here. */
static uint64_t stage_ms(const struct holt__dial *dial) {
  const struct holt_links_config *config = &dial->links->config;
  uint64_t limit_ms = holt__link_redial_ms(holt__dial_link(dial));
  if (dial->state != DIAL_HANDSHAKING && (limit_ms == 0 || !dial->is_far)) return limit_ms;
  if (limit_ms == 0) limit_ms = SILENT_MS;
  if (config->is_client || limit_ms >= config->handshake_timeout_ms) return limit_ms;
  limit_ms <<= dial->is_far || dial->timeouts > DOUBLINGS_MAX ? DOUBLINGS_MAX : dial->timeouts;
  return limit_ms < config->handshake_timeout_ms ? limit_ms : config->handshake_timeout_ms;
}

void holt__timeout_start(struct holt__dial *dial) {
  if (stage_ms(dial) != 0) holt_timer_start(&dial->timer, stage_ms(dial));
}

/* The remaining time of the transport's dial: its limit starts once all addresses were looked up and
 * tried. */
static uint64_t connect_left_ms(const struct holt__dial *dial) {
  const struct holt_transport_handle *request = dial->request;
  if (request == NULL || request->tried_ms == NULL) return 0;
  uint64_t limit_ms = holt__link_redial_ms(holt__dial_link(dial)), tried_ms = request->tried_ms(request);
  return tried_ms < limit_ms ? limit_ms - tried_ms : 0;
}

/* A handshake is slow in a crowd, and to begin anew would make the crowd larger. So it goes on if the other
 * side has answered lately, or if the own loop is late and may not have read the answer. A member is held up
 * by a crowd only with TLS. A place in the queue of the other side is kept for `handshake_timeout`. */
static uint64_t handshake_left_ms(const struct holt__dial *dial) {
  const struct holt_links_config *config = &dial->links->config;
  const struct holt_link *link = holt__dial_link(dial);
  const struct holt_conn *conn = holt__dial_conn(dial);
  if (conn == NULL) return 0;
  struct holt_conn_activity activity = holt__conn_activity(conn);
  if (!config->is_client && !activity.has_answered_tls) return 0;
  uint64_t now = holt_env_now_ms(dial->links->env);
  uint64_t redial_ms = holt__link_redial_ms(link), limit_ms = holt__link_silence_ms(link);
  if (activity.has_answered_tls && limit_ms < redial_ms) limit_ms = redial_ms;
  bool is_overdue = now >= activity.began_ms + config->handshake_timeout_ms;
  if (holt_transport_tls_is_queued(holt__conn_stream(conn)) && !is_overdue) return redial_ms;
  uint64_t until_ms = activity.heard_ms + ANSWERED_PACES * limit_ms;
  if (activity.has_answered && now < until_ms) return until_ms - now;
  return now > dial->timer.node.key + limit_ms / 8 ? limit_ms / 4 : 0;
}

uint64_t holt__timeout_extension_ms(const struct holt__dial *dial, struct holt_err *err) {
  bool is_handshaking = dial->state == DIAL_HANDSHAKING;
  uint64_t left_ms = is_handshaking ? handshake_left_ms(dial) : connect_left_ms(dial);
  if (left_ms > 0) return left_ms;
  const struct holt_conn *conn = holt__dial_conn(dial);
  const char *address = holt_peer_address(dial->peer);
  double limit_s = (double)stage_ms(dial) / 1000;
  if (conn != NULL && holt_transport_tls_is_queued(holt__conn_stream(conn)))
    holt_err_set(err, HOLT_ETIMEOUT, "%s is busy with the TLS handshakes of others (handshake_timeout)",
                 address);
  else if (is_handshaking)
    holt_err_set(err, HOLT_ETIMEOUT, "%s took the connection and gave no answer within %.3g s", address,
                 limit_s);
  else
    holt_err_set(err, HOLT_ETIMEOUT, "cannot connect to %s: no answer within %.3g s", address, limit_s);
  return 0;
}

/* A stage or a wait that is longer than the new pace ends sooner. */
static void apply_pace(struct holt__dial *dial, uint64_t redial_ms) {
  uint64_t end_ms = holt_env_now_ms(dial->links->env) + redial_ms;
  if (dial->state == DIAL_CONNECTING || dial->state == DIAL_HANDSHAKING) {
    if (!holt_timer_is_active(&dial->timer) || dial->timer.node.key > end_ms) holt__timeout_start(dial);
  } else if (dial->state == DIAL_WAITING && dial->delay_ms > redial_ms) {
    dial->delay_ms = holt_env_random(dial->links->env) % (redial_ms + 1);
    holt_timer_start(&dial->timer, dial->delay_ms);
  }
}

void holt_link_pace(struct holt_link *link, uint64_t redial_ms, uint64_t silence_ms) {
  if (!holt__link_set_pace(link, redial_ms, silence_ms) || redial_ms == 0) return;
  for (struct holt_peer *peer = NULL; (peer = holt__link_next_peer(link, peer)) != NULL;) {
    struct holt__dial *dial = holt__peer_owner(peer);
    if (dial != NULL) apply_pace(dial, redial_ms);
  }
}
