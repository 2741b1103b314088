/* checkpoint_format.c - the checkpoint that any hub can hand to the next start: its bytes.
 *
 * Besides the entries of checkpoint.c, it has the subscriptions. docs/internals/protocol.md has the layout.
 *
 * An entry ends at the first hole of its origin, but handlers may have had later events:
 * - A *floor* is the number up to which the next start must therefore not fetch any.
 * - The *handled spans* are the numbers of these events. It ignores them if a buffer brings them again.
 *
 * A checkpoint is *complete* if it has room for all this, and the script has acted on what it was told
 * (resumption.c). That mark and the spans lie in the block of the floors.
 */
#include "bus/events/startup/startup_impl.h"

struct holt_entry holt__entry_at(const uint8_t *at) {
  return (struct holt_entry){holt_get_u64(at), holt_get_u64(at + 8), holt_get_u64(at + 16)};
}

void holt__entry_put(uint8_t *at, struct holt_entry entry) {
  holt_put_u64(at, entry.boot);
  holt_put_u64(at + 8, entry.arrived);
  holt_put_u64(at + 16, entry.handled);
}

void holt__entry_write(struct holt_writer *out, struct holt_entry entry) {
  holt__entry_put(holt_writer_grow(out, HOLT_ENTRY_BYTES), entry);
}

/* The bytes of a set, with its count. */
static struct holt_buf skip_keys(struct holt_reader *in) {
  const uint8_t *begin = in->at;
  holt_read_bytes(in, (size_t)holt_read_u16(in) * HOLT_SUBJECT_KEY_BYTES);
  return holt_buf(begin, (size_t)(in->at - begin));
}

bool holt__checkpoint_parse(struct holt_buf bytes, struct holt_checkpoint *checkpoint) {
  struct holt_reader in = holt_reader(bytes);
  *checkpoint = (struct holt_checkpoint){0};
  skip_keys(&in);
  checkpoint->keys = skip_keys(&in);
  checkpoint->unheard_ms = holt_read_u64(&in);
  struct holt_buf block = holt_read_sized(&in);
  checkpoint->entries = holt_read_bytes(&in, holt_reader_left(&in));
  if (in.failed) return false;
  checkpoint->floors = block;
  for (size_t at = 0; at + HOLT_FLOOR_BYTES <= block.len && !checkpoint->has_mark; at += HOLT_FLOOR_BYTES) {
    if (holt_get_u64(block.data + at) != HOLT_MARK_BOOT) continue;
    checkpoint->has_mark = true;
    checkpoint->is_complete = holt_get_u64(block.data + at + 8) != 0;
    checkpoint->floors.len = at;
    checkpoint->spans = holt_buf(block.data + at + HOLT_FLOOR_BYTES, block.len - at - HOLT_FLOOR_BYTES);
  }
  return true;
}

struct holt_set holt__checkpoint_origins(const struct holt_checkpoint *checkpoint) {
  struct holt_set boots = {0};
  for (size_t at = 0; at + HOLT_ENTRY_BYTES <= checkpoint->entries.len; at += HOLT_ENTRY_BYTES)
    holt_set_append(&boots, holt__entry_at(checkpoint->entries.data + at).boot);
  holt_set_sort(&boots);
  return boots;
}

bool holt__checkpoint_copy_as_incomplete(struct holt_buf bytes, struct holt_writer *copy) {
  struct holt_checkpoint checkpoint;
  HOLT_ASSERT(copy->len == 0);
  if (!holt__checkpoint_parse(bytes, &checkpoint) || !checkpoint.is_complete) return false;
  size_t mark_at = (size_t)(checkpoint.floors.data - bytes.data) + checkpoint.floors.len;
  holt_write_bytes(copy, bytes.data, bytes.len);
  holt_put_u64(copy->data + mark_at + 8, 0);
  return true;
}

bool holt__checkpoint_rules_out(const struct holt_events *events, struct holt_buf checkpoint, uint64_t id,
                                const struct holt_wire_event *wire) {
  if (wire->choices.len == 0) return false;
  for (size_t i = 0; i < holt_wire_choice_count(wire->choices); i++)
    if (holt_wire_choice_at(wire->choices, i).member == id) return false;
  struct holt_reader in = holt_reader(checkpoint);
  struct holt_interest ungrouped = {.keys = holt_set_read(&in, HOLT_SUBJECT_KEY_BYTES, UINT16_MAX)};
  bool is_wanted = in.failed || holt_graph_covers(events->graph, &ungrouped, wire->subject);
  holt_set_free(&ungrouped.keys);
  return !is_wanted;
}
