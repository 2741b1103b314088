/* keepalive.c - the time-outs of a connection, and its pings.
 *
 * - No byte comes for holt__conn_limit_ms: the connection is closed.
 * - This side has said nothing for a quarter of the limit (its own or the other side's, the smaller): it
 *   pings. A client pings whatever else it says, since its member has a longer limit and would not speak in
 *   time.
 * - A connection that came in is not up within handshake_timeout: it is closed. dial/timeouts.c has the
 *   limits of those that this node dials. */
#include "link/connection/connection_impl.h"
#include "link/failover.h"

uint64_t holt__conn_limit_ms(const struct holt_conn *conn) {
  uint64_t limit = conn->links->config.timeout_ms;
  uint64_t paced = conn->silence_ms;
  if (conn->is_idle && paced < HOLT_IDLE_SILENCE_MS) paced = HOLT_IDLE_SILENCE_MS;
  return paced != 0 && paced < limit ? paced : limit;
}

static uint64_t quarter_ms(const struct holt_conn *conn) {
  uint64_t limit = holt__conn_limit_ms(conn);
  if (conn->has_greeting && conn->greeting.hello.timeout_ms < limit) limit = conn->greeting.hello.timeout_ms;
  return limit < 4 ? 1 : limit / 4;
}

/* A fifth of the time-out, so that the member, which pings after a quarter, never has to. */
static uint64_t idle_period_ms(const struct holt_conn *conn) {
  uint64_t limit = conn->links->config.timeout_ms;
  if (conn->greeting.hello.timeout_ms < limit) limit = conn->greeting.hello.timeout_ms;
  return limit / 5 < HOLT_IDLE_PING_MS ? limit / 5 + 1 : HOLT_IDLE_PING_MS;
}

static uint64_t ping_due_ms(const struct holt_conn *conn) {
  if (conn->is_idle) return conn->pinged_ms + idle_period_ms(conn);
  return (conn->links->config.is_client ? conn->pinged_ms : conn->said_ms) + quarter_ms(conn);
}

/* When the handshake of a connection that came in has to be finished; UINT64_MAX: it is, or it went out. */
static uint64_t handshake_deadline_ms(const struct holt_conn *conn) {
  if (conn->state == HOLT_CONN_UP || conn->is_dialled) return UINT64_MAX;
  return conn->began_ms + conn->links->config.handshake_timeout_ms;
}

static uint64_t silent_since_ms(const struct holt_conn *conn) {
  return conn->heard_ms > conn->woken_ms ? conn->heard_ms : conn->woken_ms;
}

void holt__conn_watch(struct holt_conn *conn) {
  uint64_t now = holt_env_now_ms(conn->links->env);
  uint64_t due = silent_since_ms(conn) + holt__conn_limit_ms(conn) + conn->grace_ms;
  if (handshake_deadline_ms(conn) < due) due = handshake_deadline_ms(conn);
  if (conn->state == HOLT_CONN_UP && ping_due_ms(conn) < due) due = ping_due_ms(conn);
  conn->watch_ms = due > now ? due : now;
  holt_timer_start(&conn->timer, conn->watch_ms - now);
}

void holt__conn_unwatch(struct holt_conn *conn) {
  holt_timer_stop(&conn->timer);
}

/* Called late, we stood still ourselves: what came meanwhile has yet to be read. */
static void forgive_own_delay(struct holt_conn *conn, uint64_t now) {
  uint64_t limit = holt__conn_limit_ms(conn), quarter = quarter_ms(conn), delay = now - conn->watch_ms;
  if (delay >= conn->links->config.handshake_timeout_ms / 4) conn->began_ms += delay;
  if (delay < quarter) return;
  if (now - conn->heard_ms + quarter >= limit) conn->heard_ms = now - limit + quarter;
}

/* A peer that takes its time with the handshake costs little, but not for long. */
static void end_handshake(struct holt_conn *conn) {
  struct holt_links *links = conn->links;
  struct holt_err err;
  double limit_s = (double)links->config.handshake_timeout_ms / 1000;
  holt_err_set(&err, HOLT_ELIMIT, "the handshake was not finished within %.3g s (handshake_timeout)",
               limit_s);
  holt__links_limited(links, HOLT_LIMIT_HANDSHAKE_TIME, 1, conn->stream->peer);
  holt__conn_close(conn, &err, false);
}

static void on_timer(void *arg) {
  struct holt_conn *conn = arg;
  uint64_t now = holt_env_now_ms(conn->links->env);
  uint64_t timeout_ms = holt__conn_limit_ms(conn) + conn->grace_ms;
  forgive_own_delay(conn, now);
  if (now - silent_since_ms(conn) >= timeout_ms) {
    struct holt_err err;
    holt_err_set(&err, HOLT_ETIMEOUT,
                 conn->state == HOLT_CONN_UP ? "nothing was heard for %.3g s (timeout)"
                                             : "the handshake was not finished within %.3g s (timeout)",
                 (double)timeout_ms / 1000);
    holt__conn_close(conn, &err, false);
    return;
  }
  if (now >= handshake_deadline_ms(conn)) {
    end_handshake(conn);
    return;
  }
  if (conn->state == HOLT_CONN_UP && now >= ping_due_ms(conn)) {
    conn->said_ms = conn->pinged_ms = now;
    holt__conn_offer(conn, HOLT_WIRE_PING);
  }
  holt__conn_watch(conn);
}

void holt__keepalive_init(struct holt_conn *conn) {
  conn->began_ms = conn->heard_ms = conn->said_ms = conn->pinged_ms = holt_env_now_ms(conn->links->env);
  holt_timer_init(&conn->timer, conn->links->env, on_timer, conn);
  conn->timer.slack_ms = HOLT_ANY_SLACK;
  holt__conn_watch(conn);
}

/* The handshake has shown a client how far its member is. */
void holt__keepalive_established(struct holt_conn *conn) {
  if (conn->links->config.is_client)
    conn->grace_ms = 2 * (holt_env_now_ms(conn->links->env) - conn->began_ms);
}

void holt__conn_set_silence(struct holt_conn *conn, uint64_t silence_ms) {
  conn->silence_ms = silence_ms;
  conn->heard_ms = holt_env_now_ms(conn->links->env); /* The new limit counts from here. */
  holt__conn_watch(conn);
}

void holt__conn_set_idle(struct holt_conn *conn, bool is_idle) {
  if (conn->is_idle == is_idle) return;
  conn->is_idle = is_idle;
  if (!is_idle) conn->woken_ms = holt_env_now_ms(conn->links->env);
  holt__conn_watch(conn);
}

void holt__conn_skip(struct holt_conn *conn, uint64_t skipped_ms) {
  conn->heard_ms += skipped_ms;
  holt__conn_watch(conn);
}

void holt__conn_probe(struct holt_conn *conn) {
  if (conn->is_probed) return;
  conn->is_probed = true;
  holt__conn_ping(conn);
}

struct holt_conn_activity holt__conn_activity(const struct holt_conn *conn) {
  return (struct holt_conn_activity){.began_ms = conn->began_ms,
                                     .heard_ms = conn->heard_ms,
                                     .has_answered = conn->has_answered,
                                     .has_answered_tls = conn->has_answered_tls};
}
