/* checkpoint.c - a node that closes leaves with its neighbours how far it has come with each origin.
 *
 * In a graph with loops an event comes over several links, and each link keeps its own copy until that copy
 * is acknowledged. So the next start of the node gets copies of events that this start has handled.
 *
 * - The neighbours give the checkpoint to the next start, ahead of the events that they have kept.
 * - That start passes the events up to the checkpoint on, and does not handle them again.
 * - A node that dies leaves no checkpoint, and an older neighbour keeps none: events may be handled twice. */
#include "events/events_impl.h"

enum { ENTRY_BYTES = 24, ENTRIES_MAX = 4096 };

/* An entry: the boot of an origin, its last number that has come with all before it, and the last of these
 * that the handlers are done with. */
void holt__checkpoint_leave(struct holt_bus *bus) {
  struct holt_writer body = {0};
  struct holt_map entries = {0};
  if (bus->is_client || bus->is_flooding || !bus->was_heard || bus->origins.by_boot.count == 0) return;
  size_t count = bus->origins.by_boot.count < ENTRIES_MAX ? bus->origins.by_boot.count : ENTRIES_MAX;
  holt_write_u8(&body, HOLT_GOSSIP_KEEP);
  uint8_t *entry = holt_writer_grow(&body, count * ENTRY_BYTES);
  for (struct holt_list *at = bus->origins.used.prev; count-- > 0; at = at->prev, entry += ENTRY_BYTES) {
    const struct holt_origin *origin = HOLT_CONTAINER(at, struct holt_origin, node);
    uint64_t arrived = holt__origin_settled(origin);
    holt_put_u64(entry, origin->boot);
    holt_put_u64(entry + 8, arrived > origin->before.arrived ? arrived : origin->before.arrived);
    holt_put_u64(entry + 16, arrived > origin->before.handled ? arrived : origin->before.handled);
    holt_map_set(&entries, origin->boot, entry);
  }
  HOLT_LIST_EACH(&bus->events, node, next) {
    const struct holt_bus_event *e = HOLT_CONTAINER(node, struct holt_bus_event, node);
    entry = holt__event_is_unhandled(e) ? holt_map_get(&entries, e->event.boot) : NULL;
    if (entry != NULL && e->event.sequence <= holt_get_u64(entry + 16))
      holt_put_u64(entry + 16, e->event.sequence - 1);
  }
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (holt_link_may_all(bl->link, HOLT_MAY_HEAR)) holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  }
  holt_map_free(&entries);
  holt_writer_free(&body);
}

void holt__checkpoint_greet(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (bl->checkpoint.len > 0 && !holt_link_is_resumed(bl->link) && !HOLT_BUS_BUG(NO_CHECKPOINT))
    holt__gossip_send(bus, bl, holt_buf(bl->checkpoint.data, bl->checkpoint.len));
}

void holt__checkpoint_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                           struct holt_reader *in) {
  if (kind == HOLT_GOSSIP_KEEP) {
    struct holt_buf entries = holt_read_bytes(in, holt_reader_left(in));
    from->checkpoint.len = 0;
    holt_write_u8(&from->checkpoint, HOLT_GOSSIP_CHECKPOINT);
    holt_write_bytes(&from->checkpoint, entries.data, entries.len);
  }
  while (holt_reader_left(in) >= ENTRY_BYTES) {
    uint64_t boot = holt_read_u64(in), arrived = holt_read_u64(in), handled = holt_read_u64(in);
    if (boot == bus->boot || !holt__bus_may_speak_of(from, boot)) continue;
    struct holt_origin *origin =
        holt__origins_get(&bus->origins, boot, holt_buf_text(""), holt_env_now_ms(bus->env));
    if (arrived > origin->before.arrived) origin->before.arrived = arrived;
    if (handled > origin->before.handled) origin->before.handled = handled;
  }
}
