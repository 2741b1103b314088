/* keepalive.c - the time-outs of a connection, and its pings.
 *
 * - No byte comes for holt__conn_limit_ms: the connection is closed.
 * - This side has said nothing for a quarter of the limit (its own or the other side's, the smaller): it
 *   pings. A client pings whatever else it says, since its member has a longer limit and would not speak in
 *   time.
 * - The limit of a client grows with the round trip of its marks, since TCP needs several round trips to
 *   repair a loss. Some of its pings have a mark behind them. A leap of the round trip is checked at once,
 *   also by an idle client, since a pause of either process looks the same.
 * - A connection that came in is not up within handshake_timeout: it is closed. One that this node has
 *   dialled gets `timeout` more, however its bytes trickle; dial/timeouts.c has shorter limits for it. */
#include "net/link/connection/connection_impl.h"

enum {
  TRIPS = 4,           /* So many round trips are no silence yet. */
  SHORT_TRIP_MS = 125, /* A longer round trip is measured at each ping, */
  TIMING_MS = 2000,    /* a shorter one after this time. */
};

static uint64_t trips_ms(const struct holt_conn *conn) {
  const struct holt_flight *flight = &conn->bulk.flight;
  uint64_t ms = flight->is_adaptive ? TRIPS * (uint64_t)flight->trip_ms : 0;
  return ms < HOLT_IDLE_SILENCE_MS ? ms : HOLT_IDLE_SILENCE_MS;
}

uint64_t holt__conn_answer_ms(const struct holt_conn *conn) {
  return trips_ms(conn) > conn->grace_ms ? trips_ms(conn) : conn->grace_ms;
}

uint64_t holt__conn_limit_ms(const struct holt_conn *conn) {
  uint64_t limit = conn->links->config.timeout_ms;
  uint64_t paced = conn->silence_ms;
  if (paced != 0 && paced < trips_ms(conn)) paced = trips_ms(conn);
  if (conn->heartbeat == HOLT_HEARTBEAT_SLOW && paced < HOLT_IDLE_SILENCE_MS) paced = HOLT_IDLE_SILENCE_MS;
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

static uint64_t silent_since_ms(const struct holt_conn *conn) {
  return conn->heard_ms > conn->woken_ms ? conn->heard_ms : conn->woken_ms;
}

static uint64_t ping_due_ms(const struct holt_conn *conn) {
  if (conn->heartbeat == HOLT_HEARTBEAT_SLOW) return conn->pinged_ms + idle_period_ms(conn);
  uint64_t due_ms = (conn->links->config.is_client ? conn->pinged_ms : conn->said_ms) + quarter_ms(conn);
  if (conn->heartbeat == HOLT_HEARTBEAT_FAST) return due_ms;
  uint64_t half_ms = silent_since_ms(conn) + 2 * quarter_ms(conn);
  return half_ms > due_ms ? half_ms : due_ms;
}

static void ping(struct holt_conn *conn, uint64_t now) {
  const struct holt_flight *flight = &conn->bulk.flight;
  conn->said_ms = conn->pinged_ms = now;
  holt__conn_offer(conn, HOLT_WIRE_PING);
  holt__silence_expect(conn);
  if (conn->heartbeat == HOLT_HEARTBEAT_ON_SILENCE)
    holt__resend_ack_all(conn->resend); /* It saves a packet. */
  if (!conn->links->config.is_client || !flight->is_adaptive || conn->heartbeat != HOLT_HEARTBEAT_FAST)
    return;
  if (flight->trip_ms <= SHORT_TRIP_MS && now < conn->timed_ms + TIMING_MS) return;
  conn->bulk.is_mark_wanted = true;
  conn->timed_ms = now;
}

static uint64_t handshake_limit_ms(const struct holt_conn *conn) {
  const struct holt_links_config *config = &conn->links->config;
  return config->handshake_timeout_ms + (conn->is_dialled ? config->timeout_ms : 0);
}

/* When the handshake has to be finished; UINT64_MAX: it is. */
static uint64_t handshake_deadline_ms(const struct holt_conn *conn) {
  return conn->state == HOLT_CONN_UP ? UINT64_MAX : conn->began_ms + handshake_limit_ms(conn);
}

uint64_t holt__conn_watched_ms(const struct holt_conn *conn) {
  uint64_t now = holt_env_now_ms(conn->links->env);
  if (now < conn->suspect_until_ms) return conn->paused_ms;
  return conn->watch_ms < now ? conn->watch_ms : now;
}

void holt__conn_watch(struct holt_conn *conn) {
  uint64_t now = holt_env_now_ms(conn->links->env), timeout_ms = conn->links->config.timeout_ms;
  if (conn->watch_ms != 0 && now > conn->watch_ms + timeout_ms) {
    conn->paused_ms = holt__conn_watched_ms(conn);
    conn->suspect_until_ms = now + 2 * timeout_ms;
  }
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
  holt__flight_forgive(&conn->bulk.flight);
  if (now - conn->heard_ms + quarter >= limit) conn->heard_ms = now - limit + quarter;
}

/* A peer that takes its time with the handshake costs little, but not for long. */
static void end_handshake(struct holt_conn *conn) {
  struct holt_links *links = conn->links;
  struct holt_err err;
  double limit_s = (double)handshake_limit_ms(conn) / 1000;
  if (conn->is_dialled) {
    holt_err_set(&err, HOLT_ETIMEOUT,
                 "the handshake was not finished within %.3g s (timeout plus handshake_timeout)", limit_s);
  } else {
    holt_err_set(&err, HOLT_ELIMIT, "the handshake was not finished within %.3g s (handshake_timeout)",
                 limit_s);
    holt__links_limited(links, HOLT_LIMIT_HANDSHAKE_TIME, 1, conn->stream->peer);
  }
  holt__conn_close(conn, &err, false);
}

static void on_timer(void *arg) {
  struct holt_conn *conn = arg;
  uint64_t now = holt_env_now_ms(conn->links->env);
  if (!conn->links->config.is_client && conn->heard_ms > conn->up_ms) conn->grace_ms = 0;
  uint64_t timeout_ms = holt__conn_limit_ms(conn) + conn->grace_ms;
  forgive_own_delay(conn, now);
  holt__history_trim(conn->links); /* A timer of its own would keep a program alive. */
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
  if (conn->state == HOLT_CONN_UP && now >= ping_due_ms(conn)) ping(conn, now);
  holt__conn_watch(conn);
}

void holt__keepalive_init(struct holt_conn *conn) {
  conn->began_ms = conn->heard_ms = conn->said_ms = conn->pinged_ms = holt_env_now_ms(conn->links->env);
  holt_timer_init(&conn->timer, conn->links->env, on_timer, conn);
  conn->timer.slack_ms = HOLT_ANY_SLACK;
  holt__conn_watch(conn);
}

/* The handshake has shown how far the other side is. That side may come up half a round trip later, so its
 * first bytes can take longer than the limit between members. A member's grace ends with those bytes, and a
 * client's with its first pong. */
void holt__keepalive_established(struct holt_conn *conn) {
  bool is_client = conn->links->config.is_client;
  conn->up_ms = holt_env_now_ms(conn->links->env);
  uint64_t grace_ms = 2 * (conn->up_ms - conn->began_ms);
  bool is_far = conn->silence_ms != 0 && grace_ms > conn->silence_ms;
  if (is_client || is_far) conn->grace_ms = grace_ms;
  if (is_client) conn->bulk.is_mark_wanted = conn->bulk.flight.is_adaptive;
}

void holt__keepalive_measured(struct holt_conn *conn) {
  if (!conn->links->config.is_client || conn->silence_ms == 0) return;
  if (trips_ms(conn) > conn->silence_ms && holt__flight_is_check_due(&conn->bulk.flight))
    conn->bulk.is_mark_wanted = true;
  if (ping_due_ms(conn) < conn->watch_ms) holt__conn_watch(conn);
}

void holt__conn_set_silence(struct holt_conn *conn, uint64_t silence_ms) {
  conn->silence_ms = silence_ms;
  conn->heard_ms = holt_env_now_ms(conn->links->env); /* The new limit counts from here. */
  holt__conn_watch(conn);
}

void holt__conn_set_heartbeat(struct holt_conn *conn, enum holt_heartbeat heartbeat) {
  if (conn->heartbeat == heartbeat) return;
  if (conn->heartbeat == HOLT_HEARTBEAT_SLOW) conn->woken_ms = holt_env_now_ms(conn->links->env);
  conn->heartbeat = heartbeat;
  holt__conn_watch(conn);
}

void holt__conn_skip(struct holt_conn *conn, uint64_t skipped_ms) {
  conn->heard_ms += skipped_ms;
  conn->watch_ms += skipped_ms;
  holt__flight_forgive(&conn->bulk.flight);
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
