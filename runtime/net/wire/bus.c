/* bus.c - the messages of the bus lane. */
#include <stdio.h>

#include "base/assert.h"
#include "net/wire/field.h"
#include "net/wire/wire.h"

/* boot 8, sequence 8, hops 1, codec 1, length of origin 1, length of subject 1; then origin, subject,
 * payload. With HAS_EXTRAS in the length of the origin, the number of choices (1) and the choices precede the
 * payload. With HAS_CONTEXT in that number, the context follows them. Flags travel as a first choice for the
 * group 0. */
#define EVENT_FIXED 20
#define HAS_EXTRAS  0x80
#define HAS_CONTEXT 0x80

static bool has_extras(const struct holt_wire_event *event) {
  return (event->choices.len | event->context.len | event->flags) != 0;
}

static bool carries_flags(const struct holt_wire_event *event) {
  return event->flags != 0 && event->choices.len / HOLT_WIRE_CHOICE_BYTES < HOLT_WIRE_CHOICES_MAX;
}

static size_t count_choices(const struct holt_wire_event *event) {
  return event->choices.len / HOLT_WIRE_CHOICE_BYTES + carries_flags(event);
}

size_t holt_wire_event_size(const struct holt_wire_event *event) {
  size_t size = EVENT_FIXED + event->origin.len + event->subject.len + event->payload.len;
  if (!has_extras(event)) return size;
  return size + 1 + count_choices(event) * HOLT_WIRE_CHOICE_BYTES + holt__context_size(event->context);
}

static uint8_t *append(uint8_t *at, struct holt_buf bytes) {
  holt_copy_short(at, bytes.data, bytes.len);
  return at + bytes.len;
}

static uint8_t *append_extras(uint8_t *at, const struct holt_wire_event *event) {
  HOLT_ASSERT(event->choices.len / HOLT_WIRE_CHOICE_BYTES <= HOLT_WIRE_CHOICES_MAX);
  *at++ = (uint8_t)(count_choices(event) | (event->context.len > 0 ? HAS_CONTEXT : 0));
  if (carries_flags(event)) {
    holt_put_u64(at, 0);
    holt_put_u64(at + 8, event->flags);
    at += HOLT_WIRE_CHOICE_BYTES;
  }
  if (event->choices.len > 0) at = append(at, event->choices);
  return event->context.len > 0 ? holt__context_write(at, event->context) : at;
}

void holt_wire_event_write(uint8_t *out, const struct holt_wire_event *event) {
  HOLT_ASSERT(event->origin.len <= HOLT_NAME_MAX);
  HOLT_ASSERT(event->subject.len <= 255);
  holt_put_u64(out, event->boot);
  holt_put_u64(out + 8, event->sequence);
  out[HOLT_WIRE_EVENT_HOPS] = event->hops;
  out[17] = event->codec;
  out[18] = (uint8_t)event->origin.len;
  out[19] = (uint8_t)event->subject.len;
  uint8_t *at = append(out + EVENT_FIXED, event->origin);
  at = append(at, event->subject);
  if (has_extras(event)) {
    out[18] |= HAS_EXTRAS;
    at = append_extras(at, event);
  }
  append(at, event->payload);
}

/* The first choice may stand for flags. */
static void read_flags(struct holt_wire_event *event) {
  uint64_t flags = holt_get_u64(event->choices.data + 8);
  bool are_flags_valid = flags > 0 && flags <= UINT8_MAX;
  if (holt_get_u64(event->choices.data) == 0 && are_flags_valid) {
    event->flags = (uint8_t)flags;
    event->choices.data += HOLT_WIRE_CHOICE_BYTES;
    event->choices.len -= HOLT_WIRE_CHOICE_BYTES;
  }
}

/* They are at the front of the payload as it was read so far. */
static int read_extras(struct holt_wire_event *event, struct holt_err *err) {
  struct holt_reader in = holt_reader(event->payload);
  uint8_t head = holt_read_u8(&in);
  size_t count = head & (HAS_CONTEXT - 1u);
  event->choices = holt_read_bytes(&in, count * HOLT_WIRE_CHOICE_BYTES);
  if (in.failed || head == 0 || count > HOLT_WIRE_CHOICES_MAX)
    return holt_err_set(err, HOLT_EPROTOCOL, "an event message came with malformed choices");
  event->payload = holt_buf(event->choices.data + event->choices.len, holt_reader_left(&in));
  if (count > 0) read_flags(event);
  if ((head & HAS_CONTEXT) != 0 && !holt__context_read(&event->payload, &event->context))
    return holt_err_set(err, HOLT_EPROTOCOL, "an event message came that is shorter than it says");
  return 0;
}

int holt_wire_event_read(struct holt_buf body, struct holt_wire_event *out, struct holt_err *err) {
  size_t origin_len = body.len < EVENT_FIXED ? 0 : body.data[18] & (HAS_EXTRAS - 1u);
  if (body.len < EVENT_FIXED || body.len < EVENT_FIXED + origin_len + body.data[19])
    return holt_err_set(err, HOLT_EPROTOCOL, "an event message came that is shorter than it says");
  const uint8_t *in = body.data;
  out->boot = holt_get_u64(in);
  out->sequence = holt_get_u64(in + 8);
  out->hops = in[HOLT_WIRE_EVENT_HOPS];
  out->codec = in[17];
  out->flags = 0;
  out->origin = holt_buf(in + EVENT_FIXED, origin_len);
  out->subject = holt_buf(out->origin.data + origin_len, in[19]);
  out->payload = holt_buf(out->subject.data + in[19], body.len - EVENT_FIXED - origin_len - in[19]);
  out->choices = holt_buf(NULL, 0);
  out->context = holt_buf(NULL, 0);
  bool is_named = origin_len > 0 && origin_len <= HOLT_NAME_MAX && in[19] > 0;
  if (!is_named || out->boot == 0 || out->sequence == 0 || out->sequence > HOLT_WIRE_NUMBER_MAX ||
      memchr(out->origin.data, 0, out->origin.len) != NULL)
    return holt_err_set(err, HOLT_EPROTOCOL, "an event message came without origin, number or subject");
  return (in[18] & HAS_EXTRAS) != 0 ? read_extras(out, err) : 0;
}

void holt_wire_range_write(struct holt_writer *out, const struct holt_wire_range *range) {
  holt_write_u64(out, range->boot);
  holt_write_u64(out, range->from);
  holt_write_u64(out, range->to);
  holt_write_text8(out, range->origin);
}

int holt_wire_range_read(struct holt_reader *in, struct holt_wire_range *out, struct holt_err *err) {
  char text[256];
  if (holt_reader_left(in) == 0 && !in->failed) return 0;
  out->boot = holt_read_u64(in);
  out->from = holt_read_u64(in);
  out->to = holt_read_u64(in);
  holt_read_text8(in, text);
  size_t len = strlen(text);
  if (in->failed || out->boot == 0 || out->from == 0 || out->from > out->to ||
      out->to > HOLT_WIRE_NUMBER_MAX || len == 0 || len > HOLT_NAME_MAX)
    return holt_err_set(err, HOLT_EPROTOCOL, "a malformed range of event numbers came");
  memcpy(out->origin, text, len + 1);
  return 1;
}
