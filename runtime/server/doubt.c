/* doubt.c - a client returns, and may lack events that no member has kept or counted.
 *
 * - Its new member has not listened to one of its patterns for all of its absence.
 * - It is in a group, and its former member is gone without a handover, or its new one has started
 *   meanwhile.
 *
 * The subjects of these events are unknown. So the client reports as a gap, for each origin that it knows,
 * all numbers from its last one to the first event that was emitted after its return. The member adds its
 * last numbers, since an origin may stay silent. */
#include "events/events_impl.h"

/* --- The member ----------------------------------------------------------------------------------- */

bool holt__doubt_is_orphan(const struct holt_bus *bus, const struct holt_absence *absence) {
  HOLT_LIST_EACH(&bus->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_bus_link, node)->link;
    if (holt_link_is_up(link) && holt_link_boot(link) == absence->former) return false;
  }
  return absence->former != 0 && absence->former != bus->boot;
}

static bool is_doubtful(const struct holt_bus *bus, const struct holt_bus_link *bl,
                        const struct holt_absence *absence) {
  uint64_t number;
  bool is_unhanded = bus->started_ms >= absence->since_ms || holt__doubt_is_orphan(bus, absence);
  void *value;
  for (size_t cursor = 0; holt_map_next(&bl->leaf.wants, &cursor, &number, &value);) {
    const struct holt_want *want = value;
    if (want->since_ms > absence->since_ms) continue; /* it was made meanwhile */
    if (want->topic->pool != NULL ? is_unhanded : want->topic->made_ms >= absence->since_ms) return true;
  }
  return false;
}

static void tell_last(struct holt_bus *bus, struct holt_bus_link *bl, uint64_t boot, uint64_t position) {
  const struct holt_origin *origin = holt_map_get(&bus->origins.by_boot, boot);
  struct holt_wire_range range = {0};
  if (origin != NULL) range = holt__bus_range(boot, holt_buf_text(origin->name), holt__origin_latest(origin));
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
  if (holt_reader_left(&positions) < 16 || !is_doubtful(bus, bl, absence) || HOLT_BUS_BUG(NO_DOUBT)) return;
  holt__fanout_say(bus, bl, HOLT_GOSSIP_DOUBT, 0);
  for (size_t i = 0; i < HOLT_POSITIONS_MAX && holt_reader_left(&positions) >= 16; i++) {
    uint64_t boot = holt_read_u64(&positions);
    tell_last(bus, bl, boot, holt_read_u64(&positions));
  }
}

/* --- The client ----------------------------------------------------------------------------------- */

void holt__doubt_resume(struct holt_origin *origin) {
  struct holt_doubt *doubt = &origin->doubt;
  if (doubt->is_bounded) *doubt = (struct holt_doubt){0}; /* else the last absence goes on */
  if (doubt->to == 0) doubt->from = doubt->to = origin->highest;
}

void holt__doubt_extend(struct holt_bus *bus, struct holt_origin *origin, uint64_t number) {
  struct holt_doubt *doubt = &origin->doubt;
  if (doubt->to == 0) return;
  if (number > doubt->to) doubt->to = number;
  if (!doubt->is_told) return;
  holt__bus_note_gap(bus, origin, doubt->to - doubt->from);
  doubt->from = doubt->to;
}

void holt__doubt_see(struct holt_bus *bus, struct holt_origin *origin, uint64_t number, uint64_t age_ms) {
  if (origin->doubt.is_bounded) return;
  holt__doubt_extend(bus, origin, number - 1);
  origin->doubt.is_bounded = age_ms < holt_env_now_ms(bus->env) - bus->uplink.up_ms;
}

void holt__doubt_hear(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->origins.used, node, next) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, node);
    origin->doubt.is_told = true;
    holt__doubt_extend(bus, origin, 0);
  }
}
