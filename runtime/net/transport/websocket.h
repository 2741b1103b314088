/* websocket.h - links through HTTP: a byte stream inside a WebSocket, and the transport that dials URLs.
 *
 * The handshake of HTTP is the caller's work (lua/holt/http/links.lua). From then on no Lua is needed. */
#ifndef HOLT_TRANSPORT_WEBSOCKET_H
#define HOLT_TRANSPORT_WEBSOCKET_H

#include "base/framing.h"
#include "net/transport/transport.h"

struct holt_websocket_config {
  const struct holt_framing *framing; /* copied */
  bool is_client;
  struct holt_buf early; /* What has arrived behind the handshake; copied. */
  /* Runs once, after `inner` is closed and outside its callbacks. May be NULL. */
  void (*on_free)(void *arg);
  void *arg;
};

/* The stream inside the WebSocket on `inner`, which is taken and must be writable. Set the callbacks of the
 * result at once. Its on_data has no bytes when only a part of a frame's header has come. */
struct holt_stream *holt_websocket_new(struct holt_env *env, struct holt_stream *inner,
                                       const struct holt_websocket_config *config);
bool holt_stream_is_websocket(const struct holt_stream *stream);

/* Whether an address begins with ws:// or wss://. */
bool holt_address_is_url(const char *address);
/* A transport that dials such addresses with `urls`, and does all else with TCP. `urls` is taken. */
struct holt_transport *holt_transport_with_urls(struct holt_env *env, struct holt_transport *urls);

#endif /* HOLT_TRANSPORT_WEBSOCKET_H */
