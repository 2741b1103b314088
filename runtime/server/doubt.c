/* doubt.c - a client returns, and may lack events that no member has kept or counted.
 *
 * - Its new member has not listened to one of its patterns for all of its absence.
 * - It is in a group, and its former member is gone without a handover, or its new one has started
 *   meanwhile.
 *
 * The subjects of these events are unknown. So the client reports as a gap, for each origin that it knows,
 * all numbers from its last one to the first event that was emitted after its return. The member adds its
 * last numbers, since an origin may stay silent. clients/uplink.c has the other half. */
#include "server/broker_impl.h"

/* Whether its former member is gone, and has not closed in order. */
static bool is_orphan(const struct holt_broker *broker, const struct holt_absence *absence) {
  HOLT_LIST_EACH(&broker->peers, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_party, node)->link;
    if (holt_link_is_up(link) && holt_link_boot(link) == absence->former) return false;
  }
  return absence->former != 0 && absence->former != broker->overlay->boot;
}

static bool is_doubtful(const struct holt_broker *broker, const struct holt_party *party,
                        const struct holt_absence *absence) {
  uint64_t number;
  bool is_unhanded = broker->overlay->started_ms >= absence->since_ms || is_orphan(broker, absence);
  void *value;
  for (size_t cursor = 0; holt_map_next(&party->wants, &cursor, &number, &value);) {
    const struct holt_want *want = value;
    if (want->since_ms > absence->since_ms) continue; /* it was made meanwhile */
    if (want->topic->pool != NULL ? is_unhanded : want->topic->made_ms >= absence->since_ms) return true;
  }
  return false;
}

static void tell_last(struct holt_broker *broker, struct holt_party *party, uint64_t boot,
                      uint64_t position) {
  const struct holt_origin *origin = holt_events_find_origin(broker->events, boot);
  struct holt_wire_range range = {0};
  if (origin != NULL) range = holt_range_of(boot, holt_buf_text(origin->name), holt_origin_latest(origin));
  if (boot == broker->overlay->boot)
    range = holt_range_of(boot, holt_buf_text(broker->overlay->name), holt_events_sequence(broker->events));
  if (range.to <= position) return;
  struct holt_writer body = {0};
  holt_wire_range_write(&body, &range);
  holt_edge_send(party->edge, HOLT_LANE_BUS, HOLT_WIRE_LAST, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

void holt__doubt_tell(struct holt_broker *broker, struct holt_party *party,
                      const struct holt_absence *absence, struct holt_reader positions) {
  if (holt_reader_left(&positions) < 16 || !is_doubtful(broker, party, absence) || HOLT_BUS_BUG(NO_DOUBT))
    return;
  holt_edge_say(party->edge, HOLT_GOSSIP_DOUBT, 0);
  for (size_t i = 0; i < HOLT_POSITIONS_MAX && holt_reader_left(&positions) >= 16; i++) {
    uint64_t boot = holt_read_u64(&positions);
    tell_last(broker, party, boot, holt_read_u64(&positions));
  }
}
