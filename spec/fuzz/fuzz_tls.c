/* Bytes where TLS is expected, in a simulated room. With an even first byte they are what a stranger sends to
 * a listening node; with an odd one they replace a part of a good connection, at a place that the next two
 * bytes choose. No event is made up, none is lost, and the node takes a proper neighbour afterwards. */
/* Inputs: 25 */
#include <stdlib.h>

#include "base/assert.h"
#include "env/sim.h"
#include "net/access/authority.h"
#include "node/node.h"

#define START_S 1600000000 /* the wall clock of a simulated room as it begins */
#define EVENTS  20

static struct holt_writer keys[2]; /* of n0 and n1 */

static void make_keys(void) {
  struct holt_writer certificate = {0}, pair = {0};
  holt_authority_new(START_S, &certificate, &pair);
  holt_write_bytes(&pair, certificate.data, certificate.len);
  for (int i = 0; i < 2; i++) {
    struct holt_grant grant = {.name = i == 0 ? "n0" : "n1", .days = 365};
    int rc = holt_authority_issue(holt_buf(pair.data, pair.len), &grant, START_S, &keys[i], NULL);
    HOLT_ASSERT(rc == 0);
    holt_write_bytes(&keys[i], certificate.data, certificate.len);
  }
  holt_writer_free(&certificate);
  holt_writer_free(&pair);
}

static unsigned heard; /* n0 hears 1, 2, 3 … */

static void on_event(void *arg, struct holt_event *event) {
  (void)arg;
  HOLT_ASSERT(event->payload.len == 1);
  heard++;
  HOLT_ASSERT(event->payload.data[0] == heard);
  holt_event_done(event);
}

static struct holt_node *start(struct holt_env *env, int i) {
  static const struct holt_node_ops ops = {0};
  struct holt_node_config config = holt_node_defaults();
  struct holt_node *node;
  config.transport = "tls";
  config.tls.keys = holt_buf(keys[i].data, keys[i].len);
  config.link.backoff_max_ms = 1000;
  config.link.timeout_ms = 2000;
  int rc = holt_node_new(env, &config, &ops, NULL, &node, NULL);
  HOLT_ASSERT(rc == 0);
  return node;
}

/* --- A stranger ----------------------------------------------------------------------------------- */

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  (void)err;
  *(struct holt_stream **)arg = stream;
}

static void send_as_stranger(struct holt_sim *room, const uint8_t *data, size_t size) {
  struct holt_stream *stream = NULL;
  holt_env_dial(holt_sim_host(room, "x"), "n0:7000", on_dialled, &stream);
  holt_sim_run(room, 10);
  HOLT_ASSERT(stream != NULL);
  (void)holt_stream_write(stream, data, size);
  holt_sim_run(room, 100);
  holt_stream_close(stream, size % 2 == 0);
  holt_sim_run(room, 100);
}

/* --- A relay that garbles --------------------------------------------------------------------------- */

struct relay {
  struct holt_env *env;
  struct holt_stream *ends[2]; /* of the node that dialled, and of n0 */
  struct holt_writer waiting;  /* for n0, until it is dialled */
  size_t passed, place;        /* bytes towards n0; where the garbage begins */
  struct holt_buf garbage;
};

static void relay_end(void *arg, int status) {
  struct relay *r = arg;
  (void)status;
  for (int i = 0; i < 2; i++) {
    if (r->ends[i] != NULL) holt_stream_close(r->ends[i], true);
    r->ends[i] = NULL;
  }
  r->waiting.len = 0;
}

static void relay_back(void *arg, const uint8_t *data, size_t len) {
  struct relay *r = arg;
  if (r->ends[0] != NULL) (void)holt_stream_write(r->ends[0], data, len);
}

static void relay_on(void *arg, const uint8_t *data, size_t len) {
  struct relay *r = arg;
  size_t at = r->waiting.len;
  holt_write_bytes(&r->waiting, data, len);
  for (; at < r->waiting.len; at++, r->passed++)
    if (r->passed >= r->place && r->passed - r->place < r->garbage.len)
      r->waiting.data[at] = r->garbage.data[r->passed - r->place];
  if (r->ends[1] == NULL) return;
  (void)holt_stream_write(r->ends[1], r->waiting.data, r->waiting.len);
  r->waiting.len = 0;
}

static void relay_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct relay *r = arg;
  (void)err;
  if (stream == NULL || r->ends[0] == NULL) {
    if (stream != NULL) holt_stream_close(stream, true);
    return;
  }
  r->ends[1] = stream;
  stream->on_data = relay_back;
  stream->on_end = relay_end;
  stream->arg = r;
  relay_on(r, NULL, 0);
}

static void relay_accept(void *arg, struct holt_stream *stream) {
  struct relay *r = arg;
  relay_end(r, 0);
  r->ends[0] = stream;
  stream->on_data = relay_on;
  stream->on_end = relay_end;
  stream->arg = r;
  holt_env_dial(r->env, "n0:7000", relay_dialled, r);
}

/* --- A run ---------------------------------------------------------------------------------------- */

static void emit(struct holt_node *node, uint8_t number) {
  int rc = holt_events_emit(holt_node_events(node), "t", 1, 0, holt_buf(&number, 1), NULL);
  HOLT_ASSERT(rc == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size < 3) return 0;
  if (keys[0].len == 0) make_keys();
  struct holt_sim_config config = {.seed = data[0], .delay_max_us = 10, .chunk_max = data[0] >> 4};
  struct holt_sim *room = holt_sim_new(&config);
  struct holt_node *node = start(holt_sim_host(room, "n0"), 0);
  struct relay relay = {.env = holt_sim_host(room, "relay"), .place = SIZE_MAX};
  struct holt_listener *listener;
  struct holt_peer *peer;
  heard = 0;
  HOLT_ASSERT(holt_node_listen(node, ":7000", NULL, NULL) == 0);
  HOLT_ASSERT(holt_env_listen(relay.env, ":7000", relay_accept, &relay, &listener, NULL, NULL) == 0);
  holt_events_subscribe(holt_node_events(node), ">", 1, on_event, NULL);
  if (data[0] % 2 == 0) {
    send_as_stranger(room, data + 1, size - 1);
  } else {
    relay.place = holt_get_u16(data + 1) % 4096;
    relay.garbage = holt_buf(data + 3, size - 3);
  }
  struct holt_node *neighbour = start(holt_sim_host(room, "n1"), 1);
  HOLT_ASSERT(holt_node_connect(neighbour, "relay:7000", &peer, NULL) == 0);
  for (uint8_t i = 1; i <= EVENTS; i++) {
    emit(neighbour, i);
    holt_sim_run(room, 5);
  }
  for (int i = 0; i < 600 && heard < EVENTS; i++) holt_sim_run(room, 50);
  HOLT_ASSERT(heard == EVENTS);
  holt_node_free(neighbour);
  holt_node_free(node);
  relay_end(&relay, 0);
  holt_writer_free(&relay.waiting);
  holt_listener_close(listener);
  holt_sim_free(room);
  return 0;
}
