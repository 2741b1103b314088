/* message.c - an event as a message, and back. */
#include "base/assert.h"
#include "bus/events/core/core.h"

struct holt_wire_range holt_range_of(uint64_t boot, struct holt_buf origin, uint64_t number) {
  struct holt_wire_range range = {.boot = boot, .from = number, .to = number};
  memcpy(range.origin, origin.data, origin.len < HOLT_NAME_MAX ? origin.len : HOLT_NAME_MAX);
  return range;
}

struct holt_msg *holt_event_msg(const struct holt_wire_event *wire, uint64_t born_ms) {
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_EVENT, holt_wire_event_size(wire));
  if (msg == NULL) return NULL;
  holt_wire_event_write(msg->data, wire);
  msg->tag[0] = wire->boot;
  msg->tag[1] = wire->sequence;
  msg->born_ms = born_ms;
  return msg;
}

struct holt_buf holt__event_body(const struct holt_msg *event) {
  size_t mask_len = event->type == HOLT_WIRE_TREE_EVENT ? HOLT_TREE_MASK_BYTES : 0;
  return holt_buf(event->data, event->len - mask_len);
}

struct holt_wire_event holt__event_read(const struct holt_msg *event) {
  struct holt_wire_event wire;
  int rc = holt_wire_event_read(holt__event_body(event), &wire, NULL);
  HOLT_ASSERT(rc == 0);
  return wire;
}
