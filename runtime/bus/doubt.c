/* doubt.c - a client returns, and may lack events that no member has kept or counted.
 *
 * - Its new member has not listened to one of its patterns for all of its absence.
 * - It is in a group, and its former member is gone without a handover, or its new one has started
 *   meanwhile.
 *
 * The subjects of these events are unknown. So the client reports as a gap, for each origin that it knows,
 * all numbers that it skips first. The member adds its last numbers, since an origin may stay silent. */
#include "bus/bus_impl.h"

/* --- The member ----------------------------------------------------------------------------------- */

static bool is_in_reach(const struct holt_bus *bus, uint64_t boot) {
  HOLT_LIST_EACH(&bus->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_bus_link, node)->link;
    if (holt_link_is_up(link) && holt_link_boot(link) == boot) return true;
  }
  return boot == bus->boot;
}

static bool is_doubtful(const struct holt_bus *bus, const struct holt_bus_link *bl,
                        const struct holt_absence *absence) {
  uint64_t now = holt_env_now_ms(bus->env), number;
  bool is_unhanded =
      now - bus->started_ms <= absence->ms || (absence->former != 0 && !is_in_reach(bus, absence->former));
  void *value;
  for (size_t cursor = 0; holt_map_next(&bl->leaf.wants, &cursor, &number, &value);) {
    const struct holt_want *want = value;
    if (now - want->since_ms < absence->ms) continue; /* it was made meanwhile */
    if (want->topic->pool != NULL ? is_unhanded : now - want->topic->made_ms <= absence->ms) return true;
  }
  return false;
}

static void tell_last(struct holt_bus *bus, struct holt_bus_link *bl, uint64_t boot, uint64_t position) {
  const struct holt_origin *origin = holt_map_get(&bus->origins.by_boot, boot);
  struct holt_wire_range range = {0};
  if (origin != NULL) range = holt__bus_range(boot, holt_buf_text(origin->name), origin->highest);
  if (boot == bus->boot) range = holt__bus_range(boot, holt_buf_text(bus->name), bus->sequence);
  if (range.to <= position) return;
  bus->scratch.len = 0;
  holt_wire_range_write(&bus->scratch, &range);
  struct holt_msg *msg = holt__bus_quiet_msg(bus, HOLT_WIRE_LAST, bus->scratch.len);
  memcpy(msg->data, bus->scratch.data, bus->scratch.len);
  holt_link_send(bl->link, HOLT_LANE_BUS, msg);
  holt_msg_release(msg);
}

void holt__doubt_tell(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_absence *absence,
                      struct holt_reader positions) {
  if (holt_reader_left(&positions) == 0 || !is_doubtful(bus, bl, absence)) return;
  holt__fanout_say(bus, bl, HOLT_GOSSIP_DOUBT, 0);
  for (size_t i = 0; i < HOLT_POSITIONS_MAX && holt_reader_left(&positions) >= 16; i++) {
    uint64_t boot = holt_read_u64(&positions);
    tell_last(bus, bl, boot, holt_read_u64(&positions));
  }
}

/* --- The client ----------------------------------------------------------------------------------- */

void holt__doubt_hear(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->origins.used, node, next) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, node);
    origin->is_doubted = true;
    holt__bus_note_gap(bus, origin, origin->skipped); /* events may be ahead of gossip */
    origin->skipped = 0;
  }
}
