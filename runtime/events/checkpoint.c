/* checkpoint.c - a node that closes leaves with its neighbours how far it has come with each origin.
 *
 * In a graph with loops an event comes over several links, and each link keeps its own copy until that copy
 * is acknowledged. So the next start of the node gets copies of events that this start has handled.
 *
 * - The neighbours give the checkpoint to the next start, ahead of the events that they have kept.
 * - That start passes the events up to the checkpoint on, and does not handle them again.
 * - The checkpoint also has the census of the subscriptions (census.c).
 * - A node that dies leaves no checkpoint, and an older neighbour keeps none: events may be handled twice. */
#include "events/events_impl.h"

enum { ENTRY_BYTES = 24, ENTRIES_MAX = 4096 };
enum { CENSUS_BOOT = 0 }; /* No node has this boot, so such an entry is harmless to an older one. */

static void note_unhandled(void *entries, const struct holt_edge *from, const struct holt_msg *msg) {
  uint8_t *entry = holt_map_get(entries, msg->tag[0]);
  (void)from;
  if (entry != NULL && msg->tag[1] <= holt_get_u64(entry + 16)) holt_put_u64(entry + 16, msg->tag[1] - 1);
}

static void write_census(struct holt_writer *body, const struct holt_census *census) {
  uint64_t pattern;
  void *count;
  for (size_t cursor = 0; holt_map_next(&census->counts, &cursor, &pattern, &count);) {
    holt_write_u64(body, CENSUS_BOOT);
    holt_write_u64(body, pattern);
    holt_write_u64(body, *(uint64_t *)count);
  }
}

/* An entry: the boot of an origin, its last number that has come with all before it, and the last of these
 * that the handlers are done with. */
void holt__checkpoint_leave(struct holt_events *events) {
  struct holt_writer body = {0};
  struct holt_map entries = {0};
  bool has_census = events->census.counts.count > 0 || events->census.has_heard;
  if (events->origins.is_sparse || events->overlay->era == HOLT_ERA_ROUTES || !events->was_heard) return;
  if (events->origins.by_boot.count == 0 && !has_census) return;
  size_t count = events->origins.by_boot.count < ENTRIES_MAX ? events->origins.by_boot.count : ENTRIES_MAX;
  holt_write_u8(&body, HOLT_GOSSIP_KEEP);
  write_census(&body, &events->census);
  uint8_t *entry = holt_writer_grow(&body, count * ENTRY_BYTES);
  for (struct holt_list *at = events->origins.used.prev; count-- > 0; at = at->prev, entry += ENTRY_BYTES) {
    const struct holt_origin *origin = HOLT_CONTAINER(at, struct holt_origin, node);
    uint64_t arrived = holt__origin_settled(origin);
    holt_put_u64(entry, origin->boot);
    holt_put_u64(entry + 8, arrived > origin->arrived_before ? arrived : origin->arrived_before);
    holt_put_u64(entry + 16, arrived > origin->handled_before ? arrived : origin->handled_before);
    holt_map_set(&entries, origin->boot, entry);
  }
  holt_events_unhandled(events, note_unhandled, &entries);
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_may_all(el->link, HOLT_MAY_HEAR)) holt_edge_gossip(el->edge, holt_buf(body.data, body.len));
  }
  holt_map_free(&entries);
  holt_writer_free(&body);
}

void holt__checkpoint_greet(struct holt_events_link *el) {
  if (el->checkpoint.len > 0 && !holt_link_is_resumed(el->link) && !HOLT_BUS_BUG(NO_CHECKPOINT))
    holt_edge_gossip(el->edge, holt_buf(el->checkpoint.data, el->checkpoint.len));
}

void holt__checkpoint_hear(struct holt_events_link *from, enum holt_gossip_kind kind,
                           struct holt_reader *in) {
  if (kind == HOLT_GOSSIP_KEEP) {
    struct holt_buf entries = holt_read_bytes(in, holt_reader_left(in));
    from->checkpoint.len = 0;
    holt_write_u8(&from->checkpoint, HOLT_GOSSIP_CHECKPOINT);
    holt_write_bytes(&from->checkpoint, entries.data, entries.len);
  }
  while (holt_reader_left(in) >= ENTRY_BYTES) {
    uint64_t boot = holt_read_u64(in);
    if (boot == CENSUS_BOOT) {
      uint64_t pattern = holt_read_u64(in);
      holt__census_hear(from->events, pattern, holt_read_u64(in));
      continue;
    }
    uint64_t arrived = holt_read_u64(in), handled = holt_read_u64(in);
    if (boot == from->events->boot || !holt_edge_may_speak_of(from->edge, boot)) continue;
    struct holt_origin *origin = holt_events_origin(from->events, boot, holt_buf_text(""));
    if (arrived > origin->arrived_before) origin->arrived_before = arrived;
    if (handled > origin->handled_before) origin->handled_before = handled;
  }
}
