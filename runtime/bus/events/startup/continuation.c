/* continuation.c - a stop writes its checkpoint (checkpoint_format.c), and the next start continues it.
 *
 * That start announces the former subscriptions, skips the events that were handled, and fetches those from
 * its absence. */
#include "base/bounds.h"
#include "bus/events/startup/startup_impl.h"

enum { SPANS_MAX = 1024 };

/* --- Writing ----------------------------------------------------------------------------------------- */

/* This start may not have heard yet of an origin that has emitted in its last seconds. */
static uint64_t unheard_for_ms(const struct holt_events *events) {
  if (holt__inheritance_is_recent(events)) return holt__inheritance_age_ms(events);
  return holt_min(holt__linked_for_ms(events), HOLT_HOLE_MS);
}

static void lower_delivered(void *events, const struct holt_edge *from, const struct holt_msg *msg) {
  struct holt_origin *origin = holt_events_find_origin(events, msg->tag[0]);
  (void)from;
  if (origin != NULL) holt__origin_note_unhandled(origin, msg->tag[1]);
}

struct overlap_search {
  struct holt_events *events;
  bool is_found;
};

static void note_overlap(void *arg, const struct holt_edge *from, const struct holt_msg *msg) {
  struct overlap_search *search = arg;
  const struct holt_origin *origin = holt_events_find_origin(search->events, msg->tag[0]);
  (void)from;
  if (origin != NULL && origin->begun >= msg->tag[1]) search->is_found = true;
}

/* The next start gets the events of an origin from the first unhandled one on. A quicker handler may have had
 * that event, or a later one. */
static bool will_repeat_events(struct holt_events *events) {
  struct overlap_search search = {.events = events};
  holt_events_unhandled(events, note_overlap, &search);
  return search.is_found;
}

static void write_floor(struct holt_writer *out, uint64_t boot, uint64_t number) {
  holt_write_u64(out, boot);
  holt_write_u64(out, number);
}

static void write_span(void *out, const struct holt_origin *origin, struct holt_span span) {
  write_floor(out, origin->boot, span.from);
  write_floor(out, origin->boot, span.to);
}

static void write_floors(struct holt_events *events, bool is_complete, struct holt_writer *out) {
  struct holt_writer floors = {0};
  struct holt_writer spans = {0};
  holt_events_unhandled(events, lower_delivered, events);
  for (const struct holt_origin *origin = NULL; (origin = holt_events_next_origin(events, origin)) != NULL;) {
    if (origin->delivered <= holt__origin_settled(origin)) continue;
    write_floor(&floors, origin->boot, origin->delivered);
    holt__origin_each_handled(origin, write_span, &spans);
  }
  bool has_all_spans = spans.len <= (size_t)SPANS_MAX * HOLT_HANDLED_SPAN_BYTES;
  write_floor(&floors, HOLT_MARK_BOOT, is_complete && has_all_spans);
  if (has_all_spans && spans.len > 0) holt_write_bytes(&floors, spans.data, spans.len);
  holt_write_sized(out, holt_buf(floors.data, floors.len));
  holt_writer_free(&floors);
  holt_writer_free(&spans);
}

/* The keys of the subscriptions that are in no group. A member or a starting node writes all keys, because
 * its clients or its script may listen outside groups. */
static void write_ungrouped_keys(const struct holt_events *events, struct holt_writer *out) {
  struct holt_set keys = {0};
  if (holt__is_starting(events) || events->gateway.match != NULL) {
    holt_set_write(out, &holt_graph_self(events->graph)->keys, HOLT_SUBJECT_KEY_BYTES);
    return;
  }
  for (const struct holt_sub *sub = NULL; (sub = holt__next_sub(events, sub)) != NULL;) {
    if (sub->membership == NULL) holt_set_append(&keys, holt_graph_key(events->graph, &sub->subscription));
  }
  holt_set_sort(&keys);
  holt_set_write(out, &keys, HOLT_SUBJECT_KEY_BYTES);
  holt_set_free(&keys);
}

/* If some origins do not fit, the next start fetches nothing from before the close, or it would repeat their
 * events. */
void holt__checkpoint_write(struct holt_events *events, struct holt_writer *out) {
  bool has_all_origins = holt__origins_count(events->origins) <= HOLT_ENTRIES_MAX;
  write_ungrouped_keys(events, out);
  holt_set_write(out, &holt_graph_self(events->graph)->keys, HOLT_SUBJECT_KEY_BYTES);
  holt_write_u64(out, has_all_origins ? unheard_for_ms(events) : 0);
  bool has_subscriptions = holt_graph_has_interest(holt_graph_self(events->graph));
  bool is_settled = holt__resumption_is_settled(events) && !will_repeat_events(events);
  write_floors(events, has_all_origins && has_subscriptions && is_settled, out);
  holt__entries_write(events, out);
}

/* --- Continuing -------------------------------------------------------------------------------------- */

/* An entry without a number expects its origin from the first event on. A checkpoint without a mark also has
 * such entries for origins of which its writer knew nothing. */
static void continue_origins(struct holt_events_link *from, const struct holt_checkpoint *checkpoint) {
  struct holt_events *events = from->events;
  holt__entries_inherit(from, checkpoint->entries);
  for (size_t at = 0; at + HOLT_ENTRY_BYTES <= checkpoint->entries.len; at += HOLT_ENTRY_BYTES) {
    struct holt_origin *origin =
        holt_events_find_origin(events, holt__entry_at(checkpoint->entries.data + at).boot);
    if (origin != NULL && (checkpoint->has_mark || origin->arrived_before > 0)) holt__origin_continue(origin);
  }
  for (struct holt_reader in = holt_reader(checkpoint->floors); holt_reader_left(&in) >= HOLT_FLOOR_BYTES;) {
    struct holt_origin *origin = holt_events_find_origin(events, holt_read_u64(&in));
    uint64_t delivered = holt_read_u64(&in);
    if (origin == NULL) continue;
    holt__resumption_note_handled(events, origin, delivered);
    holt__origin_note_delivered(origin, delivered);
  }
  for (size_t at = 0; at + HOLT_HANDLED_SPAN_BYTES <= checkpoint->spans.len; at += HOLT_HANDLED_SPAN_BYTES) {
    const uint8_t *item = checkpoint->spans.data + at;
    struct holt_origin *origin = holt_events_find_origin(events, holt_get_u64(item));
    struct holt_span span = {.from = holt_get_u64(item + 8), .to = holt_get_u64(item + HOLT_FLOOR_BYTES + 8)};
    if (origin == NULL || span.from == 0 || span.from > span.to || span.to == UINT64_MAX) continue;
    holt__origin_inherit_span(events->origins, origin, span, holt_env_now_ms(events->env));
  }
}

/* A neighbour without the checkpoint has been faster. Its summaries may lack the former subscriptions, and
 * its events may be ones that the former start has handled. */
static bool is_too_late(const struct holt_events *events) {
  return holt__inheritance_was_overlooked(events) || events->startup->resumption.may_have_repeated;
}

enum holt_checkpoint_state holt__checkpoint_continue(struct holt_events_link *from,
                                                     const struct holt_record *record) {
  struct holt_events *events = from->events;
  struct holt_checkpoint checkpoint;
  if (!holt__checkpoint_parse(record->checkpoint, &checkpoint)) return HOLT_CHECKPOINT_NONE;
  struct holt_reader in = holt_reader(checkpoint.keys);
  struct holt_set keys = holt_set_read(&in, HOLT_SUBJECT_KEY_BYTES, UINT16_MAX);
  if (in.failed) {
    holt_set_free(&keys);
    return HOLT_CHECKPOINT_NONE;
  }
  uint64_t absence_ms = record->age_ms + holt_min(checkpoint.unheard_ms, events->buffer_timeout_ms);
  holt__inheritance_take(events, keys, absence_ms);
  continue_origins(from, &checkpoint);
  if (holt__is_starting(events) && !HOLT_HAS_BUG(HOLT_BUS_BUG_NO_INHERITANCE))
    holt_graph_inherit_keys(events->graph, &keys);
  if (is_too_late(events)) return HOLT_CHECKPOINT_NONE;
  return checkpoint.is_complete ? HOLT_CHECKPOINT_COMPLETE : HOLT_CHECKPOINT_INCOMPLETE;
}
