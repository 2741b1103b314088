/* channel.c - records into batches and frames, and back. */
#include "consensus/clients/channel.h"

#include <stdio.h>

enum { BATCH_HEAD = 12, RECORD_HEAD = 5 };
enum { IS_READY = 1, IS_CLOSING = 2, IS_AILING = 4 }; /* flags of STATE */
enum {
  FRAME_BYTES = 64 << 10,
  POSTED_BYTES = 256 << 10, /* that the link holds at most, so that its other lanes get their turns */
  KEPT_BYTES = 4 << 10,     /* of an empty buffer */
  RESERVED_BYTES_MAX = 8 << 20,
};

void holt_channel_free(struct holt_channel *channel) {
  holt_writer_free(&channel->out);
  holt_writer_free(&channel->in);
  *channel = (struct holt_channel){0};
}

/* --- Writing ------------------------------------------------------------------------------------------- */

/* A buffer that fills a frame grows at once to the size of its last burst, because each growth copies it.
 * A smaller one does not, since a member writes some small records to all its clients in one turn. */
static void reserve(struct holt_channel *channel, size_t added_bytes) {
  struct holt_writer *out = &channel->out;
  if (out->len + added_bytes < FRAME_BYTES) return;
  size_t wanted_bytes = channel->out_peak < RESERVED_BYTES_MAX ? channel->out_peak : RESERVED_BYTES_MAX;
  if (wanted_bytes <= out->cap) return;
  holt_writer_enlarge(out, wanted_bytes - out->len);
  channel->out_peak = 0;
}

/* Drop the bytes that were handed to the link. */
static void drop_sent(struct holt_channel *channel) {
  struct holt_writer *out = &channel->out;
  if (out->len > channel->out_peak) channel->out_peak = out->len;
  out->len -= channel->sent;
  if (out->len > 0 && channel->sent > 0) memmove(out->data, out->data + channel->sent, out->len);
  if (out->len == 0 && out->cap > KEPT_BYTES) holt_writer_free(out);
  channel->sealed = out->len;
  channel->sent = 0;
}

static void end_record(struct holt_channel *channel) {
  size_t len = channel->out.len - channel->record_at - RECORD_HEAD;
  holt_put_u32(channel->out.data + channel->record_at + 1, (uint32_t)len);
}

struct holt_writer *holt_channel_record(struct holt_channel *channel, uint8_t kind) {
  reserve(channel, RECORD_HEAD);
  if (channel->out.len == channel->sealed)
    holt_writer_grow(&channel->out, BATCH_HEAD);
  else
    end_record(channel);
  channel->record_at = channel->out.len;
  *holt_writer_grow(&channel->out, RECORD_HEAD) = kind;
  return &channel->out;
}

void holt_channel_write(struct holt_channel *channel, struct holt_buf bytes) {
  reserve(channel, bytes.len);
  holt_write_bytes(&channel->out, bytes.data, bytes.len);
}

void holt_channel_seal(struct holt_channel *channel, uint64_t index) {
  if (channel->out.len == channel->sealed) return;
  end_record(channel);
  uint8_t *head = channel->out.data + channel->sealed;
  holt_put_u32(head, (uint32_t)(channel->out.len - channel->sealed - BATCH_HEAD));
  holt_put_u64(head + 4, index);
  channel->sealed = channel->out.len;
}

size_t holt_channel_backlog(const struct holt_channel *channel) {
  return channel->out.len - channel->sent;
}

enum holt_flow holt_channel_flush(struct holt_channel *channel, uint64_t index) {
  holt_channel_seal(channel, index);
  size_t most = holt_link_post_max(channel->link), before = channel->sent;
  if (most > FRAME_BYTES) most = FRAME_BYTES;
  while (channel->sent < channel->sealed && most > 0 && holt_link_posted(channel->link) < POSTED_BYTES) {
    size_t len = channel->sealed - channel->sent < most ? channel->sealed - channel->sent : most;
    if (holt_link_post(channel->link, HOLT_WIRE_CLIENT, holt_buf(channel->out.data + channel->sent, len)) !=
        0)
      break;
    channel->sent += len;
  }
  bool has_moved = channel->sent > before;
  if (channel->sent >= channel->sealed - channel->sent) drop_sent(channel);
  if (channel->out.len == 0) return HOLT__FLOW_DONE;
  return has_moved ? HOLT__FLOW_MOVING : HOLT__FLOW_STUCK;
}

/* --- Reading ------------------------------------------------------------------------------------------- */

struct holt_buf holt_read_rest(struct holt_reader *in) {
  return holt_read_bytes(in, holt_reader_left(in));
}

static bool read_records(struct holt_buf records, void *arg, holt_record_cb cb) {
  struct holt_reader in = holt_reader(records);
  while (holt_reader_left(&in) > 0) {
    uint8_t kind = holt_read_u8(&in);
    struct holt_reader body = holt_reader(holt_read_sized(&in));
    if (in.failed || !cb(arg, kind, &body)) return false;
  }
  return true;
}

/* The size of the batch that begins with these bytes. If its head is incomplete: the size of a head. */
static uint64_t batch_bytes(struct holt_buf bytes) {
  return bytes.len < BATCH_HEAD ? BATCH_HEAD : BATCH_HEAD + (uint64_t)holt_get_u32(bytes.data);
}

/* Add a piece to an incomplete batch. Each growth copies the buffer, so it grows to its final size in one
 * step. That step waits until a part of the bytes has arrived, so that a head alone reserves no memory. */
static void gather(struct holt_writer *in, struct holt_buf piece, size_t whole) {
  enum { GROWTH_FACTOR_MAX = 64 };
  size_t wanted_bytes = whole < RESERVED_BYTES_MAX ? whole : RESERVED_BYTES_MAX;
  if (in->cap < wanted_bytes && in->len + piece.len >= wanted_bytes / GROWTH_FACTOR_MAX)
    holt_writer_enlarge(in, wanted_bytes - in->len);
  holt_write_bytes(in, piece.data, piece.len);
}

/* A batch that is whole within the frame is read from there. */
bool holt_channel_feed(struct holt_channel *channel, struct holt_buf bytes, size_t batch_max, void *arg,
                       holt_record_cb record_cb, void (*batch_cb)(void *arg, uint64_t index)) {
  struct holt_writer *in = &channel->in;
  struct holt_reader frame = holt_reader(bytes);
  for (;;) {
    size_t left = holt_reader_left(&frame);
    struct holt_buf batch = in->len > 0 ? holt_buf(in->data, in->len) : holt_buf(frame.at, left);
    if (batch_bytes(batch) - BATCH_HEAD > batch_max) return false;
    size_t whole = (size_t)batch_bytes(batch);
    if (batch.len < whole) {
      if (left == 0) return true;
      gather(in, holt_read_bytes(&frame, whole - in->len < left ? whole - in->len : left), whole);
      continue;
    }
    if (in->len == 0) holt_read_bytes(&frame, whole);
    if (!read_records(holt_buf(batch.data + BATCH_HEAD, whole - BATCH_HEAD), arg, record_cb)) return false;
    if (batch_cb != NULL) batch_cb(arg, holt_get_u64(batch.data + 4));
    in->len = 0;
    if (in->cap > KEPT_BYTES) holt_writer_free(in);
  }
}

/* --- STATE --------------------------------------------------------------------------------------------- */

void holt_channel_write_view(struct holt_writer *out, const struct holt_cluster_view *view) {
  holt_write_u64(out, view->cluster_id);
  holt_write_u64(out, view->member);
  holt_write_u64(out, view->term);
  holt_write_u64(out, view->leader);
  holt_write_u32(out, view->election_ms);
  holt_write_u8(out, (uint8_t)(view->is_ready * IS_READY | view->is_closing * IS_CLOSING |
                               view->is_ailing * IS_AILING));
  holt_write_text8(out, view->problem);
  holt_write_u8(out, (uint8_t)view->count);
  for (const struct holt_cluster_member *member = view->members; member < view->members + view->count;
       member++) {
    holt_write_u64(out, member->id);
    holt_write_text8(out, member->name);
    holt_write_text8(out, member->address);
    holt_write_u8(out, member->role);
    holt_write_u8(out, member->can_lead);
    holt_write_u8(out, member->is_linked);
  }
  holt_write_u32(out, view->loyalty_ms);
  for (uint32_t i = 0; i < view->count; i++) {
    if (view->members[i].diagnosis.health == HOLT_HEALTHY) continue;
    holt_write_u8(out, (uint8_t)i);
    holt_diagnosis_write(out, view->members[i].diagnosis);
  }
}

bool holt_channel_read_view(struct holt_cluster_view *view, struct holt_reader *in) {
  *view = (struct holt_cluster_view){.cluster_id = holt_read_u64(in)};
  view->member = holt_read_u64(in);
  view->term = holt_read_u64(in);
  view->leader = holt_read_u64(in);
  view->election_ms = holt_read_u32(in);
  uint8_t flags = holt_read_u8(in);
  view->is_ready = flags & IS_READY;
  view->is_closing = flags & IS_CLOSING;
  view->is_ailing = flags & IS_AILING;
  holt_read_text8(in, view->problem);
  view->count = holt_read_u8(in);
  if (view->count > HOLT_RAFT_MEMBERS_MAX) return false;
  for (struct holt_cluster_member *member = view->members; member < view->members + view->count; member++) {
    char text[256];
    member->id = holt_read_u64(in);
    member->is_leader = member->id == view->leader;
    holt_read_text8(in, text);
    snprintf(member->name, sizeof member->name, "%.64s", text);
    holt_read_text8(in, text);
    snprintf(member->address, sizeof member->address, "%.127s", text);
    member->role = holt_read_u8(in);
    member->can_lead = holt_read_u8(in) != 0;
    member->is_linked = holt_read_u8(in) != 0;
  }
  view->loyalty_ms = holt_read_u32(in);
  while (!in->failed && holt_reader_left(in) > 0) {
    uint8_t place = holt_read_u8(in);
    if (place >= view->count) break; /* Fields of a later release follow. */
    view->members[place].diagnosis = holt_diagnosis_read(in);
  }
  return !in->failed;
}
