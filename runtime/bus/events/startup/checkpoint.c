/* checkpoint.c - the entries of a checkpoint, which say how far a node has come with each origin.
 *
 * In a graph with loops an event comes over several links, and each link keeps its own copy until that copy
 * is acknowledged. So the next start of the node gets copies of events that this start has handled.
 *
 * - That start passes the events up to the entries on, and does not handle them again.
 * - Further entries count the subscriptions (subscription_counts.c), and say whether the start was still
 *   blind (blind_mark.c).
 * - If all members stop, no node is left to keep a checkpoint, and clients send events again (shutdown.c). So
 *   a member also saves the numbers of clients in its data directory.
 * - A node that dies leaves no checkpoint: events may be handled twice. */
#include <stdlib.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "bus/events/startup/startup_impl.h"

enum { SAVED_ENTRY_BYTES = 16 };

/* --- In a record ------------------------------------------------------------------------------------- */

static void note_unhandled(void *entries, const struct holt_edge *from, const struct holt_msg *msg) {
  uint8_t *at = holt_map_get(entries, msg->tag[0]);
  (void)from;
  if (at == NULL) return;
  struct holt_entry entry = holt__entry_at(at);
  if (msg->tag[1] <= entry.handled) entry.handled = msg->tag[1] - 1;
  holt__entry_put(at, entry);
}

static void write_count(struct holt_writer *body, uint64_t pattern, uint64_t count) {
  holt_write_u64(body, HOLT_COUNT_BOOT);
  holt_write_u64(body, pattern);
  holt_write_u64(body, count);
}

static void write_counts(struct holt_writer *body, const struct holt_subscription_counts *subscriptions) {
  uint64_t pattern;
  void *count;
  for (size_t cursor = 0; holt_map_next(&subscriptions->counts, &cursor, &pattern, &count);)
    write_count(body, pattern, *(uint64_t *)count);
}

/* An origin is left out if this node has no number of it, and expects none. */
void holt__entries_write(struct holt_events *events, struct holt_writer *body) {
  struct holt_map entries = {0};
  size_t count = holt_min(holt__origins_count(events->origins), HOLT_ENTRIES_MAX);
  write_counts(body, &events->startup->subscriptions);
  if (holt__blind_mark_is_due(events, holt__start_is_blind(events))) write_count(body, HOLT_BLIND_PATTERN, 0);
  uint8_t *at = holt_writer_grow(body, count * HOLT_ENTRY_BYTES);
  for (const struct holt_origin *origin = NULL; count-- > 0;) {
    origin = holt_events_next_origin(events, origin);
    uint64_t settled = holt__origin_settled(origin);
    struct holt_entry entry = {.boot = origin->boot,
                               .arrived = holt_max(settled, origin->arrived_before),
                               .handled = holt_max(settled, origin->handled_before)};
    if (entry.arrived == 0 && origin->state == HOLT_ORIGIN_UNHEARD && !origin->is_continued) continue;
    holt__entry_put(at, entry);
    holt_map_set(&entries, origin->boot, at);
    at += HOLT_ENTRY_BYTES;
  }
  body->len = (size_t)(at - body->data);
  holt_events_unhandled(events, note_unhandled, &entries);
  holt_map_free(&entries);
}

static void inherit_count(struct holt_events *events, uint64_t pattern, uint64_t count) {
  if (pattern == HOLT_BLIND_PATTERN) {
    holt__previous_boot_note_blind(events);
    holt__start_review(events);
  } else {
    holt__subscription_counts_hear(events, pattern, count);
  }
}

void holt__entries_inherit(struct holt_events_link *from, struct holt_buf entries) {
  struct holt_events *events = from->events;
  for (size_t at = 0; at + HOLT_ENTRY_BYTES <= entries.len; at += HOLT_ENTRY_BYTES) {
    struct holt_entry entry = holt__entry_at(entries.data + at);
    if (entry.boot == HOLT_COUNT_BOOT) {
      inherit_count(events, entry.arrived, entry.handled);
      continue;
    }
    if (entry.boot == events->boot || !holt_edge_may_speak_of(from->edge, entry.boot)) continue;
    struct holt_origin *origin = holt_events_origin(events, entry.boot, holt_buf_text(""));
    holt__resumption_note_handled(events, origin, entry.handled);
    if (!HOLT_HAS_BUG(HOLT_BUS_BUG_NO_CHECKPOINT)) holt__origin_inherit(origin, entry.arrived, entry.handled);
  }
}

/* --- In the data directory of a member --------------------------------------------------------------- */

static void lower_to_event(void *handled, const struct holt_msg *msg) {
  uint64_t *number = holt_map_get(handled, msg->tag[0]);
  if (number != NULL && msg->tag[1] <= *number) *number = msg->tag[1] - 1;
}

static void lower_to_unhandled(void *handled, const struct holt_edge *from, const struct holt_msg *msg) {
  (void)from;
  lower_to_event(handled, msg);
}

/* An entry: the boot of a client, and its last number that the handlers are done with. */
void holt_events_save_checkpoint(struct holt_events *events, struct holt_writer *out) {
  struct holt_map handled = {0}; /* by the boot of the client */
  uint64_t boot;
  void *value;
  if (!events->startup->saves_checkpoint || !events->was_heard) return;
  for (const struct holt_origin *origin = NULL; (origin = holt_events_next_origin(events, origin)) != NULL;) {
    if (handled.count == HOLT_ENTRIES_MAX) break;
    if (holt_graph_find(events->graph, origin->boot) != NULL) continue; /* Clients are not in the graph. */
    uint64_t *number = holt_alloc(sizeof *number), arrived = holt__origin_settled(origin);
    *number = arrived > origin->handled_before ? arrived : origin->handled_before;
    holt_map_set(&handled, origin->boot, number);
  }
  holt_events_unhandled(events, lower_to_unhandled, &handled);
  holt__start_each_unclaimed(events, lower_to_event, &handled);
  for (size_t cursor = 0; holt_map_next(&handled, &cursor, &boot, &value); free(value)) {
    holt_write_u64(out, boot);
    holt_write_u64(out, *(uint64_t *)value);
  }
  holt_map_free(&handled);
}

void holt_events_load_checkpoint(struct holt_events *events, struct holt_buf checkpoint, void *arg,
                                 void (*used_cb)(void *arg)) {
  events->startup->saves_checkpoint = true;
  events->startup->checkpoint_arg = arg;
  if (checkpoint.len > 0) events->startup->on_checkpoint_used = used_cb;
  for (struct holt_reader in = holt_reader(checkpoint); holt_reader_left(&in) >= SAVED_ENTRY_BYTES;) {
    struct holt_origin *origin = holt_events_origin(events, holt_read_u64(&in), holt_buf_text(""));
    holt__origin_restore(origin, holt_read_u64(&in));
  }
}

bool holt__saves_checkpoint(const struct holt_events *events) {
  return events->startup->saves_checkpoint;
}

bool holt_events_may_forget(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->neighbour.last.boot == 0) continue; /* No node has ever answered at this address. */
    if (!events->startup->saves_checkpoint || !el->joins_members) return true;
  }
  return false;
}
