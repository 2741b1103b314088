/* silence.c - finds out whether the other side of a connection is silent (link/silence.h).
 *
 * - A byte is expected after this side has written a ping, an event or a call, and from a client that owes
 *   pings. An idle connection expects nothing, and so gets no further traffic.
 * - No byte comes for QUIET_MS: this side pings. A missing acknowledgement alone is no sign, since it waits
 *   for handlers.
 * - No byte follows that ping in time: the other side is silent.
 * - This side has stood still, or has paused its reading: the wait for the answer begins again. */
#include "net/link/connection/connection_impl.h"

enum {
  QUIET_MS = 1250,     /* By default an acknowledgement comes within a second, and spares the ping. */
  ANSWER_MS = 1000,    /* for the answer to a ping, beside the round trips */
  TRIPS_MAX_MS = 2000, /* A handshake also takes long if one side stands still. */
  OWN_DELAY_MS = 250,  /* A timer that is later than this shows that this process has stood still. */
};

/* About four round trips, since the handshake has taken about two. */
static uint64_t trips_ms(const struct holt_conn *conn) {
  uint64_t ms = conn->up_ms > conn->began_ms ? 2 * (conn->up_ms - conn->began_ms) : 0;
  return ms < TRIPS_MAX_MS ? ms : TRIPS_MAX_MS;
}

static void check_after(struct holt_conn *conn, uint64_t delay_ms) {
  conn->silence.check_ms = holt_env_now_ms(conn->links->env) + delay_ms;
  holt_timer_start(&conn->silence.timer, delay_ms);
}

static void report(const struct holt_conn *conn) {
  const struct holt_links *links = conn->links;
  if (links->ops->on_silence != NULL) links->ops->on_silence(links->arg, conn->link);
}

/* UINT64_MAX: no byte is expected. */
static uint64_t ping_due_ms(const struct holt_conn *conn) {
  const struct holt_silence *silence = &conn->silence;
  if (silence->state == HOLT_SILENCE_EXPECTING) return silence->expected_ms + QUIET_MS;
  if (silence->ping_period_ms == 0) return UINT64_MAX;
  return conn->heard_ms + silence->ping_period_ms + trips_ms(conn) +
         QUIET_MS; /* Far clients ping less often. */
}

static void ping_if_due(struct holt_conn *conn, uint64_t now) {
  uint64_t due_ms = ping_due_ms(conn);
  if (due_ms == UINT64_MAX) return;
  if (now < due_ms) {
    check_after(conn, due_ms - now < QUIET_MS ? due_ms - now : QUIET_MS);
    return;
  }
  conn->silence.state = HOLT_SILENCE_PINGED;
  holt__conn_offer(conn, HOLT_WIRE_PING);
  check_after(conn, ANSWER_MS + trips_ms(conn));
}

static void on_timer(void *arg) {
  struct holt_conn *conn = arg;
  struct holt_silence *silence = &conn->silence;
  uint64_t now = holt_env_now_ms(conn->links->env);
  HOLT_ASSERT(conn->state == HOLT_CONN_UP);
  HOLT_ASSERT(silence->state != HOLT_SILENCE_SILENT);
  if (silence->state != HOLT_SILENCE_PINGED) {
    ping_if_due(conn, now);
  } else if (now > silence->check_ms + OWN_DELAY_MS || holt_timer_is_active(&conn->throttle.pause)) {
    check_after(conn, OWN_DELAY_MS);
  } else {
    silence->state = HOLT_SILENCE_SILENT;
    report(conn);
  }
}

static void watch(struct holt_conn *conn) {
  if (!holt_timer_is_active(&conn->silence.timer)) check_after(conn, QUIET_MS);
}

void holt__silence_init(struct holt_conn *conn) {
  holt_timer_init(&conn->silence.timer, conn->links->env, on_timer, conn);
  conn->silence.timer.slack_ms = HOLT_ANY_SLACK;
}

void holt__silence_expect(struct holt_conn *conn) {
  if (conn->silence.state != HOLT_SILENCE_HEARD || conn->links->config.is_client) return;
  conn->silence.state = HOLT_SILENCE_EXPECTING;
  conn->silence.expected_ms = conn->said_ms;
  watch(conn);
}

void holt__silence_heard(struct holt_conn *conn) {
  bool was_silent = holt__conn_is_silent(conn);
  conn->silence.state = HOLT_SILENCE_HEARD;
  if (!was_silent) return;
  watch(conn);
  report(conn);
}

bool holt__conn_is_silent(const struct holt_conn *conn) {
  return conn->silence.state == HOLT_SILENCE_SILENT;
}

void holt__conn_expect_pings(struct holt_conn *conn, uint64_t period_ms) {
  conn->silence.ping_period_ms = period_ms;
  if (!holt__conn_is_silent(conn)) watch(conn);
}
