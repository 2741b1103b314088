/* websocket.c - a byte stream inside a WebSocket.
 *
 * - Each write leaves as one binary frame. Payload goes to the owner as it arrives, so no message is held.
 * - `inner` asks to wait: so does the owner. Only one write of the owner and the answers to pings wait here.
 * - The server has sent nothing for QUIET_MS: it sends a pong, since proxies cut quiet connections. Unlike a
 *   ping it gets no answer (RFC 6455, section 5.5.3).
 * - A close frame is the end of the stream. A text frame or a broken rule breaks it.
 * - The owner closes it within a callback of `inner`: the memory is freed at the end of the turn. */
#include "net/transport/websocket.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

#define QUIET_MS      45000       /* nginx and most load balancers allow 60 s. */
#define REPLIES_BYTES (64 * 1024) /* The most pongs that wait for a side that does not read. */

struct websocket {
  struct holt_stream stream;
  struct holt_env *env;
  struct holt_stream *inner; /* NULL once the owner has closed */
  struct holt_websocket_config config;
  struct holt_framing framing;
  struct holt_framer *framer;
  struct holt_writer early; /* It is delivered before all else. */
  struct holt_writer held;  /* It goes to `inner` once that is writable. */
  size_t held_replies;      /* bytes of `held` */
  bool is_blocked;          /* `inner` takes nothing before its on_writable. */
  bool owes_writable;       /* The owner was told to wait. */
  bool is_telling;          /* A callback of the owner runs. */
  bool is_ended;
  bool has_replied_close; /* A reset would overtake that frame. */
  uint64_t sent_ms;
  struct holt_timer quiet;
  struct holt_post post; /* It delivers `early`, or frees a closed stream. */
};

/* --- Out ------------------------------------------------------------------------------------------ */

/* Give bytes to `inner`, or keep them for it. Frees `bytes`, and returns as holt_stream_write. */
static int pass_out(struct websocket *s, struct holt_writer *bytes) {
  int rc = s->is_blocked;
  if (s->is_blocked) {
    holt_write_bytes(&s->held, bytes->data, bytes->len);
  } else if (bytes->len > 0) {
    rc = holt_stream_write(s->inner, bytes->data, bytes->len);
    s->is_blocked = rc != 0;
    s->sent_ms = holt_env_now_ms(s->env);
  }
  holt_writer_free(bytes);
  return rc;
}

static int send_frame(struct websocket *s, enum holt_framing_kind kind, struct holt_buf payload) {
  struct holt_writer frame = {0};
  uint64_t random = s->config.is_client ? holt_env_random(s->env) : 0;
  int rc = s->framing.encode(s->framer, kind, payload, random, &frame);
  HOLT_ASSERT(rc == 0); /* As for holt_alloc, a lack of memory ends the process. */
  return pass_out(s, &frame);
}

static int stream_write(struct holt_stream *stream, const void *data, size_t len) {
  struct websocket *s = (struct websocket *)stream;
  HOLT_ASSERT(!s->owes_writable);
  if (s->is_ended) return HOLT_ERESET;
  if (len == 0) return 0;
  int rc = send_frame(s, HOLT_FRAMING_DATA, holt_buf(data, len));
  s->owes_writable = rc == 1;
  return rc;
}

static void on_inner_writable(void *arg) {
  struct websocket *s = arg;
  struct holt_writer held = s->held;
  s->held = (struct holt_writer){0};
  s->held_replies = 0;
  s->is_blocked = false;
  if (pass_out(s, &held) != 0 || !s->owes_writable) return;
  s->owes_writable = false;
  s->is_telling = true;
  if (s->stream.on_writable != NULL) s->stream.on_writable(s->stream.arg);
  s->is_telling = false;
}

static void on_quiet(void *arg) {
  struct websocket *s = arg;
  uint64_t quiet_ms = holt_env_now_ms(s->env) - s->sent_ms;
  if (quiet_ms < QUIET_MS) {
    holt_timer_start(&s->quiet, QUIET_MS - quiet_ms);
    return;
  }
  if (!s->is_blocked) (void)send_frame(s, HOLT_FRAMING_PONG, holt_buf("", 0)); /* on_end tells a failure */
  holt_timer_start(&s->quiet, QUIET_MS);
}

/* --- In ------------------------------------------------------------------------------------------- */

static void end(struct websocket *s, int status, const char *why) {
  if (s->is_ended || s->inner == NULL) return;
  s->is_ended = true;
  holt_timer_stop(&s->quiet);
  s->stream.why = why;
  s->is_telling = true;
  if (s->stream.on_end != NULL) s->stream.on_end(s->stream.arg, status);
  s->is_telling = false;
}

static void take(struct websocket *s, struct holt_buf bytes) {
  if (s->is_ended || s->inner == NULL) return;
  struct holt_writer payload = {0}, replies = {0};
  int rc = s->framing.decode(s->framer, bytes, &payload, &replies);
  bool is_ping =
      replies.len > 0 && payload.len == 0; /* A proxy may ping, so this says nothing of the node. */
  if (s->is_blocked) s->held_replies += replies.len;
  s->has_replied_close = rc != 0;
  (void)pass_out(s, &replies);
  s->is_telling = true;
  if (!is_ping && s->stream.on_data != NULL)
    s->stream.on_data(s->stream.arg, payload.len > 0 ? payload.data : bytes.data, payload.len);
  s->is_telling = false;
  holt_writer_free(&payload);
  if (rc == HOLT_EEOF)
    end(s, rc, NULL);
  else if (rc != 0)
    end(s, rc, "the other side has sent text, or broken a rule of WebSockets");
  else if (s->held_replies > REPLIES_BYTES)
    end(s, HOLT_EPROTOCOL, "the other side asks for answers and does not read them");
}

static void take_early(struct websocket *s) {
  struct holt_writer early = s->early;
  s->early = (struct holt_writer){0};
  if (early.len > 0) take(s, holt_buf(early.data, early.len));
  holt_writer_free(&early);
}

static void on_inner_data(void *arg, const uint8_t *data, size_t len) {
  take_early(arg);
  take(arg, holt_buf(data, len));
}

static void on_inner_end(void *arg, int status) {
  struct websocket *s = arg;
  take_early(s);
  if (s->inner != NULL) end(s, status, s->inner->why);
}

/* --- Life ----------------------------------------------------------------------------------------- */

static void release(struct websocket *s) {
  holt_post_cancel(&s->post);
  s->framing.free(s->framer);
  holt_writer_free(&s->early);
  holt_writer_free(&s->held);
  if (s->config.on_free != NULL) s->config.on_free(s->config.arg);
  free(s);
}

static void on_turn(void *arg) {
  struct websocket *s = arg;
  if (s->inner == NULL)
    release(s);
  else
    take_early(s);
}

static void stream_close(struct holt_stream *stream, bool abort) {
  struct websocket *s = (struct websocket *)stream;
  if (!abort && !s->is_blocked && !s->is_ended) (void)send_frame(s, HOLT_FRAMING_CLOSE, holt_buf("", 0));
  holt_timer_stop(&s->quiet);
  holt_stream_close(s->inner, abort && !s->has_replied_close);
  s->inner = NULL;
  if (s->is_telling)
    holt_env_post(s->env, &s->post);
  else
    release(s);
}

static struct holt_stream *inner_of(const struct holt_stream *stream) {
  return ((const struct websocket *)stream)->inner;
}

static bool stream_shun(struct holt_stream *stream) {
  return holt_stream_shun(inner_of(stream));
}

static void stream_hold(struct holt_stream *stream, bool is_held) {
  holt_stream_hold(inner_of(stream), is_held);
}

static void stream_near_host(const struct holt_stream *stream, char host[64]) {
  const struct holt_stream *inner = inner_of(stream);
  host[0] = '\0';
  if (inner->ops->near_host != NULL) inner->ops->near_host(inner, host);
}

static void stream_ref(struct holt_stream *stream, bool is_referenced) {
  holt_stream_ref(inner_of(stream), is_referenced);
}

static const struct holt_stream_ops stream_ops = {.write = stream_write,
                                                  .close = stream_close,
                                                  .shun = stream_shun,
                                                  .hold = stream_hold,
                                                  .near_host = stream_near_host,
                                                  .ref = stream_ref};

bool holt_stream_is_websocket(const struct holt_stream *stream) {
  return stream->ops == &stream_ops;
}

struct holt_stream *holt_websocket_new(struct holt_env *env, struct holt_stream *inner,
                                       const struct holt_websocket_config *config) {
  struct websocket *s = holt_alloc(sizeof *s);
  s->stream.ops = &stream_ops;
  memcpy(s->stream.peer, inner->peer, sizeof s->stream.peer);
  s->env = env;
  s->inner = inner;
  s->config = *config;
  s->framing = *config->framing;
  s->framer = s->framing.open(config->is_client);
  HOLT_ASSERT(s->framer != NULL);
  s->sent_ms = holt_env_now_ms(env);
  inner->on_data = on_inner_data;
  inner->on_end = on_inner_end;
  inner->on_writable = on_inner_writable;
  inner->arg = s;
  holt_post_init(&s->post, on_turn, s);
  holt_write_bytes(&s->early, config->early.data, config->early.len);
  if (s->early.len > 0) holt_env_post(env, &s->post);
  holt_timer_init(&s->quiet, env, on_quiet, s);
  s->quiet.slack_ms = HOLT_ANY_SLACK;
  if (!config->is_client) holt_timer_start(&s->quiet, QUIET_MS);
  return &s->stream;
}
