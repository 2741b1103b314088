/* framing.h - a stream of bytes as WebSocket frames (RFC 6455).
 *
 * modules/http/ fills this table with wslay, and transport/websocket.c calls it. So the runtime links no
 * library of HTTP. The functions do no input or output, and append to their writers. */
#ifndef HOLT_BASE_FRAMING_H
#define HOLT_BASE_FRAMING_H

#include "base/buf.h"

#define HOLT_FRAMING "holt.http.framing" /* The type of the Lua userdata that holds the table. */

enum holt_framing_kind { HOLT_FRAMING_DATA, HOLT_FRAMING_PONG, HOLT_FRAMING_CLOSE };

struct holt_framer;

struct holt_framing {
  /* Returned; NULL without memory. */
  struct holt_framer *(*open)(bool is_client);
  void (*free)(struct holt_framer *framer);
  /* The payload comes out as it arrives, before its frame is whole. `replies` gets the frames that answer
   * pings, a close and broken rules. Errors: HOLT_EEOF after a close; HOLT_EPROTOCOL, also for text. */
  int (*decode)(struct holt_framer *framer, struct holt_buf bytes, struct holt_writer *payload,
                struct holt_writer *replies);
  /* One frame; none after a close. A client makes its mask of `random`. Errors: HOLT_ENOMEM. */
  int (*encode)(struct holt_framer *framer, enum holt_framing_kind kind, struct holt_buf payload,
                uint64_t random, struct holt_writer *out);
};

#endif /* HOLT_BASE_FRAMING_H */
