/* context.c - finds and removes the context of an encoded message. The mask of a TREE_EVENT passes for the
 * end of its payload. */
#include "net/wire/context.h"

#include "base/assert.h"
#include "net/wire/field.h"
#include "net/wire/wire.h"

size_t holt_wire_context_bytes(uint8_t type, struct holt_buf body) {
  if (type == HOLT_WIRE_CALL) {
    struct holt_wire_call call;
    return holt_wire_call_read(body, &call, NULL) == 0 ? holt__context_size(call.context) : 0;
  }
  struct holt_wire_event event;
  if (type != HOLT_WIRE_EVENT && type != HOLT_WIRE_TREE_EVENT) return 0;
  if (holt_wire_event_read(body, &event, NULL) != 0 || event.context.len == 0) return 0;
  event.context.len = 0;
  return body.len - holt_wire_event_size(&event);
}

static void strip_call(uint8_t *out, struct holt_buf body) {
  struct holt_wire_call call;
  int rc = holt_wire_call_read(body, &call, NULL);
  HOLT_ASSERT(rc == 0);
  call.context.len = 0;
  holt_wire_call_write(out, &call);
}

static void strip_event(uint8_t *out, struct holt_buf body) {
  struct holt_wire_event event;
  int rc = holt_wire_event_read(body, &event, NULL);
  HOLT_ASSERT(rc == 0);
  event.context.len = 0;
  holt_wire_event_write(out, &event);
}

void holt_wire_strip_context(uint8_t *out, uint8_t type, struct holt_buf body) {
  if (type == HOLT_WIRE_CALL)
    strip_call(out, body);
  else
    strip_event(out, body);
}
