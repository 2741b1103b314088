/* shared_entry.c - see shared_entry.h. */
#include "consensus/cluster/core/shared_entry.h"

#include <string.h>

#include "consensus/cluster/core/machine.h"

/* An entry is applied in one piece, so these bound how long that holds the loop. */
enum { PARTS_MAX = 128, BYTES_MAX = 32 << 10 };
enum { HEAD_BYTES = 1, PART_HEAD_BYTES = 2 };

/* How many of the first entries can share one. */
static size_t measure_run(const struct holt_raft_entry *entries, const uint64_t *keys, size_t count,
                          size_t bytes_max) {
  if (keys[0] == 0) return 0;
  size_t run = 0, bytes = HEAD_BYTES;
  for (; run < count && run < PARTS_MAX && keys[run] == keys[0]; run++) {
    bytes += PART_HEAD_BYTES + entries[run].len;
    if (bytes > bytes_max) break;
  }
  return run;
}

/* Returns the length of the shared entry. */
static uint32_t write_run(const struct holt_raft_entry *entries, size_t count, struct holt_writer *out) {
  size_t before = out->len;
  holt_write_u8(out, HOLT__ENTRY_SHARED);
  for (size_t i = 0; i < count; i++) {
    uint8_t *at = holt_writer_grow(out, PART_HEAD_BYTES + entries[i].len);
    holt_put_u16(at, (uint16_t)entries[i].len);
    memcpy(at + PART_HEAD_BYTES, entries[i].data, entries[i].len);
  }
  return (uint32_t)(out->len - before);
}

size_t holt__entries_share(struct holt_raft_entry *entries, const uint64_t *keys, size_t count,
                           size_t bytes_max, struct holt_writer *room) {
  HOLT_ASSERT(room->len == 0);
  if (bytes_max > BYTES_MAX) bytes_max = BYTES_MAX;
  size_t kept = 0;
  for (size_t i = 0; i < count; kept++) {
    size_t run = measure_run(entries + i, keys + i, count - i, bytes_max);
    struct holt_raft_entry entry = entries[i];
    if (run > 1) {
      entry.len = write_run(entries + i, run, room);
      entry.data = NULL; /* `room` may still move. */
      entry.is_counted = false;
    }
    entries[kept] = entry;
    i += run > 1 ? run : 1;
  }
  for (size_t i = 0, at = 0; at < room->len; i++) {
    if (entries[i].data != NULL) continue;
    entries[i].data = room->data + at;
    at += entries[i].len;
  }
  return kept;
}

bool holt__entry_is_shared(const struct holt_raft_entry *entry) {
  return entry->type == HOLT_RAFT_COMMAND && entry->len > 0 && entry->data[0] == HOLT__ENTRY_SHARED;
}

struct holt__parts holt__parts_of(const struct holt_raft_entry *shared) {
  HOLT_ASSERT(holt__entry_is_shared(shared));
  struct holt__parts parts = {.part = *shared, .rest = holt_reader(holt_buf(shared->data, shared->len))};
  holt_read_u8(&parts.rest);
  parts.part.seq--;
  return parts;
}

static bool is_operation(struct holt_buf bytes) {
  return bytes.len > 0 && (bytes.data[0] == HOLT__ENTRY_OPERATION || bytes.data[0] == HOLT__ENTRY_RELAYED);
}

bool holt__parts_next(struct holt__parts *parts) {
  if (holt_reader_left(&parts->rest) == 0) return false;
  struct holt_buf bytes = holt_read_bytes(&parts->rest, holt_read_u16(&parts->rest));
  if (parts->rest.failed || !is_operation(bytes)) {
    parts->rest.failed = true;
    return false;
  }
  parts->part.seq++;
  parts->part.data = (uint8_t *)(uintptr_t)bytes.data;
  parts->part.len = (uint32_t)bytes.len;
  return true;
}

uint32_t holt__entry_weight(const struct holt_raft_entry *entry) {
  if (!holt__entry_is_shared(entry)) return 1;
  uint32_t count = 0;
  for (struct holt__parts parts = holt__parts_of(entry); holt__parts_next(&parts);) count++;
  return count > 0 ? count : 1;
}
