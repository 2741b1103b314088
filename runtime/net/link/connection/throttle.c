/* throttle.c - a peer that floods is read only now and then, so that the other links keep their throughput.
 *
 * Nothing is dropped: its bytes wait in the network. A peer floods in one of two ways.
 * - It ignores flow control. A peer can send at most a window beyond the last acknowledgement that it has
 *   read. After each window of a lane without a sign that the peer reads, it gets a ping, which it reads
 *   before any later acknowledgement. So more than WINDOWS_MAX such windows prove that it does not wait.
 * - It sends what carries nothing: pings, acknowledgements of nothing, a frame in pieces of a few bytes. Two
 *   of these are free for each message in either direction.
 * Such frames are read at flood_rate a second, but the connection gets one read in PAUSE_MAX_MS at least. */
#include "net/link/connection/connection_impl.h"

enum {
  PERIOD_MS = 100, /* over which frames are counted */
  PAUSE_MAX_MS = 1000,
  FRAME_BYTES = 128,    /* so many bytes beyond flow control count as a frame */
  WINDOW_MIN = 1 << 20, /* smaller windows count as this, which keeps pings rare */
  WINDOWS_MAX = 4,
};

static void on_pause_over(void *arg) {
  struct holt_conn *conn = arg;
  holt_stream_hold(conn->stream, false);
}

void holt__throttle_init(struct holt_conn *conn) {
  holt_timer_init(&conn->throttle.pause, conn->links->env, on_pause_over, conn);
}

void holt__throttle_answered(struct holt_conn *conn, uint64_t messages) {
  struct holt_throttle *throttle = &conn->throttle;
  throttle->messages += messages;
  memset(throttle->bytes, 0, sizeof throttle->bytes);
  memset(throttle->windows, 0, sizeof throttle->windows);
}

void holt__throttle_received(struct holt_conn *conn, enum holt_lane lane, size_t len) {
  struct holt_throttle *throttle = &conn->throttle;
  throttle->messages++;
  throttle->bytes[lane] += holt__cost(len);
  if (throttle->bytes[lane] < holt__resend_window(conn->resend) || throttle->bytes[lane] < WINDOW_MIN) return;
  throttle->bytes[lane] = 0;
  throttle->windows[lane]++;
  holt__conn_offer(conn, HOLT_WIRE_PING);
}

static bool ignores_flow_control(const struct holt_throttle *throttle) {
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++)
    if (throttle->windows[lane] > WINDOWS_MAX) return true;
  return false;
}

void holt__throttle_judge(struct holt_conn *conn, size_t read_bytes) {
  struct holt_throttle *throttle = &conn->throttle;
  if (conn->stream->ops->hold == NULL) return;
  if (ignores_flow_control(throttle)) {
    throttle->idle += 1 + read_bytes / FRAME_BYTES;
    throttle->messages = 0;
  }
  uint64_t excess = throttle->idle > 2 * throttle->messages ? throttle->idle - 2 * throttle->messages : 0;
  uint64_t pause_ms = excess * 1000 / conn->links->config.flood_rate;
  uint64_t now_ms = holt_env_now_ms(conn->links->env);
  if (pause_ms > PERIOD_MS || now_ms - throttle->since_ms >= PERIOD_MS) {
    throttle->since_ms = now_ms;
    throttle->idle = throttle->messages = 0;
  }
  if (pause_ms <= PERIOD_MS) return;
  uint64_t most_ms = holt__conn_limit_ms(conn) / 4; /* the pause must not look like its silence */
  if (most_ms > PAUSE_MAX_MS) most_ms = PAUSE_MAX_MS;
  holt_stream_hold(conn->stream, true);
  holt_timer_start(&throttle->pause, pause_ms < most_ms ? pause_ms : most_ms);
  holt__links_limited(conn->links, HOLT_LIMIT_FLOOD, 1, conn->greeting.hello.name);
}
