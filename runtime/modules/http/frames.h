/* frames.h - wslay on buffers, for the WebSockets of scripts (websocket.c) and of links (framing.c). */
#ifndef HOLT_HTTP_FRAMES_H
#define HOLT_HTTP_FRAMES_H

#include <wslay/wslay.h>

#include "base/buf.h"
#include "http/http.h"

struct holt__frames {
  wslay_event_context_ptr context;
  struct holt_reader in;   /* borrowed within holt__frames_feed */
  struct holt_writer *out; /* borrowed within holt__frames_flush */
  uint64_t random;         /* A client's masks come from it. Its owner mixes new bits in before a message. */
};

/* `callbacks` has those for frames and messages, which get `frames` as their argument. False: no memory. */
bool holt__frames_init(struct holt__frames *frames, bool is_client, struct wslay_event_callbacks callbacks);
/* Parse the bytes, up to a close or a broken rule. */
void holt__frames_feed(struct holt__frames *frames, struct holt_buf bytes);
/* Append the frames that wslay has queued. False: no memory. */
bool holt__frames_flush(struct holt__frames *frames, struct holt_writer *out);

#endif /* HOLT_HTTP_FRAMES_H */
