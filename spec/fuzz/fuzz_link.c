/* A stranger sends arbitrary bytes to a whole node in a simulated room. With an odd first byte a proper
 * handshake goes first, so that the bytes reach the lanes; with the third bit the node has a secret, which
 * that handshake proves. The node must live on and take a proper neighbour afterwards. */
/* Inputs: 600 */
#include <stdlib.h>

#include "base/assert.h"
#include "env/sim.h"
#include "node/node.h"

static unsigned handled;
static const struct holt_secret secret = {.key = {1, 2, 3}};
static struct holt_writer heard; /* what the node said to the stranger */

static void on_event(void *arg, struct holt_event *event) {
  (void)arg;
  handled++;
  (void)holt_event_context(event);
  holt_event_done(event);
}

static void on_request(void *arg, struct holt_request *request) {
  (void)arg;
  holt_request_reply(request, 0, request->payload);
}

static void on_data(void *arg, const uint8_t *data, size_t len) {
  (void)arg;
  if (heard.len < 4096) holt_write_bytes(&heard, data, len);
}

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  (void)err;
  stream->on_data = on_data;
  *(struct holt_stream **)arg = stream;
}

static void send_control(struct holt_stream *stream, enum holt_wire_type type,
                         const struct holt_writer *body) {
  uint8_t header[HOLT_WIRE_HEADER];
  struct holt_frame frame = {.len = (uint32_t)body->len, .type = (uint8_t)type, .lane = HOLT_LANE_CONTROL};
  if (type == HOLT_WIRE_HELLO) frame.age_ms = HOLT_WIRE_REQUIRED_FEATURES;
  if (type == HOLT_WIRE_RESUME) frame.age_ms = HOLT_WIRE_SPEAKS_0_10;
  holt_frame_write(header, &frame);
  (void)holt_stream_write(stream, header, sizeof header);
  (void)holt_stream_write(stream, body->data, body->len);
}

/* Answer the challenge that came behind the node's hello. */
static void prove(struct holt_sim *room, struct holt_stream *stream, const struct holt_writer *hello) {
  struct holt_secret_talk talk = {.nonce = {{5}}};
  struct holt_wire_proof proof = {.nonce = {5}};
  struct holt_writer body = {0};
  holt_sim_run(room, 10);
  HOLT_ASSERT(heard.len > HOLT_WIRE_HEADER);
  size_t len = holt_get_u32(heard.data);
  HOLT_ASSERT(heard.len == len + HOLT_NONCE_BYTES + (size_t)(2 * HOLT_WIRE_HEADER));
  talk.hello[HOLT_SECRET_DIALLER] = holt_buf(hello->data, hello->len);
  talk.hello[HOLT_SECRET_LISTENER] = holt_buf(heard.data + HOLT_WIRE_HEADER, len);
  memcpy(talk.nonce[HOLT_SECRET_LISTENER], heard.data + heard.len - HOLT_NONCE_BYTES, HOLT_NONCE_BYTES);
  holt_secret_prove(&secret, HOLT_SECRET_DIALLER, &talk, proof.proof);
  holt_proof_write(&body, &proof);
  send_control(stream, HOLT_WIRE_PROOF, &body);
  holt_writer_free(&body);
}

static void shake_hands(struct holt_sim *room, struct holt_stream *stream, bool has_secret) {
  struct holt_hello hello = {.version = HOLT_WIRE_VERSION,
                             .id = 5,
                             .boot = 6,
                             .connection = 7,
                             .timeout_ms = 60000,
                             .frame_max = 1 << 20,
                             .window = 1024,
                             .name = "x",
                             .channel = "holt"};
  struct holt_resume resume = {0};
  struct holt_writer body = {0};
  holt_hello_write(&body, &hello);
  send_control(stream, HOLT_WIRE_HELLO, &body);
  if (has_secret) prove(room, stream, &body);
  body.len = 0;
  holt_resume_write(&body, &resume);
  send_control(stream, HOLT_WIRE_RESUME, &body);
  body.len = 0;
  holt_start_write(&body, 9);
  send_control(stream, HOLT_WIRE_START, &body);
  holt_writer_free(&body);
}

static struct holt_node *start(struct holt_env *env, const char *name, bool has_secret) {
  static const struct holt_node_ops ops = {0};
  struct holt_node_config config = holt_node_defaults();
  struct holt_node *node;
  config.link.name = name;
  config.link.frame_max = 65536;
  config.link.secret = has_secret ? &secret : NULL;
  int rc = holt_node_new(env, &config, &ops, NULL, &node, NULL);
  HOLT_ASSERT(rc == 0);
  return node;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size == 0) return 0;
  struct holt_sim_config config = {.seed = data[0], .delay_max_us = 10, .chunk_max = data[0] >> 4};
  struct holt_sim *room = holt_sim_new(&config);
  struct holt_env *env = holt_sim_host(room, "n0"), *stranger = holt_sim_host(room, "x");
  bool has_secret = (data[0] & 4) != 0;
  struct holt_node *node = start(env, "n0", has_secret);
  heard.len = 0;
  struct holt_stream *stream = NULL;
  struct holt_peer *peer;
  HOLT_ASSERT(holt_node_listen(node, ":7000", NULL, NULL) == 0);
  holt_events_subscribe(holt_node_events(node), ">", 1, on_event, NULL);
  HOLT_ASSERT(holt_calls_serve(holt_node_calls(node), "price", 5, on_request, NULL) != NULL);
  holt_env_dial(stranger, "n0:7000", on_dialled, &stream);
  holt_sim_run(room, 10);
  HOLT_ASSERT(stream != NULL);
  if ((data[0] & 1) != 0) shake_hands(room, stream, has_secret);
  (void)holt_stream_write(stream, data + 1, size - 1);
  holt_sim_run(room, 100);
  holt_stream_close(stream, (data[0] & 2) != 0);
  holt_sim_run(room, 6000);
  /* a proper neighbour */
  struct holt_env *other = holt_sim_host(room, "n1");
  struct holt_node *neighbour = start(other, "n1", has_secret);
  HOLT_ASSERT(holt_node_connect(neighbour, "n0:7000", &peer, NULL) == 0);
  handled = 0;
  HOLT_ASSERT(holt_events_emit(holt_node_events(neighbour), "t", 1, 0, holt_buf("p", 1), NULL) == 0);
  holt_sim_run(room, 1000);
  HOLT_ASSERT(handled == 1);
  holt_node_free(neighbour);
  holt_node_free(node);
  holt_sim_free(room);
  holt_writer_free(&heard);
  return 0;
}
