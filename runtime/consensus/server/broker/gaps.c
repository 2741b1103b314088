/* gaps.c - events that have not reached a member. Its clients are told, and report them if they know the
 * origin.
 *
 * - A client that connects later is told too, unless its former member has had the time to tell the same.
 * - Such a GAP is marked as repeated, and the client ignores it if this member has told it of those numbers.
 * - The member keeps HOLT_GAPS_KEPT gaps of each origin. Beyond that, the oldest two become one. */
#include "base/assert.h"
#include "consensus/server/broker/broker_impl.h"

enum { NOTICE_MS = 6000 }; /* By then, a linked member has noticed the same gap. */

static void send_gap(const struct holt_party *client, const struct holt_wire_range *range, uint64_t count,
                     bool is_repeated) {
  struct holt_writer body = {0};
  if (!client->is_live || client->wants.count == 0) return;
  holt_write_u8(&body, HOLT_GOSSIP_GAP);
  holt_write_u64(&body, count);
  holt_wire_range_write(&body, range);
  if (is_repeated) holt_write_u8(&body, 0);
  holt_edge_gossip(client->edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static void remember(struct holt_past_gap gaps[HOLT_GAPS_KEPT], struct holt_past_gap newest) {
  gaps[1].count += gaps[0].count;
  if (gaps[0].last > gaps[1].last) gaps[1].last = gaps[0].last;
  memmove(gaps, gaps + 1, (HOLT_GAPS_KEPT - 1) * sizeof *gaps);
  gaps[HOLT_GAPS_KEPT - 1] = newest;
}

void holt__gaps_tell(void *arg, const struct holt_wire_range *range, uint64_t count) {
  struct holt_broker *broker = arg;
  struct holt_origin *origin = holt_events_find_origin(broker->events, range->boot);
  struct holt_past_gap gap = {.count = count, .last = range->to, .noted_ms = holt_env_now_ms(broker->env)};
  HOLT_ASSERT(origin != NULL);
  remember(holt__intake_of(origin)->gaps, gap);
  HOLT_LIST_EACH(&broker->clients, node, next)
    send_gap(HOLT_CONTAINER(node, struct holt_party, node), range, count, false);
}

/* The client may not have been told of the gaps from this time on. */
static uint64_t untold_since_ms(const struct holt_broker *broker, uint64_t former, uint64_t absent_ms) {
  const struct holt_party *member = holt__find_member(broker, former);
  uint64_t since_ms = absent_ms > NOTICE_MS ? absent_ms - NOTICE_MS : 0;
  if (holt__is_out_of_touch(broker, former)) return 0;
  return member != NULL && member->edge->neighbour.up_ms >= since_ms ? 0 : since_ms;
}

void holt__gaps_repeat(const struct holt_broker *broker, const struct holt_party *client,
                       struct holt_reader positions, uint64_t former, uint64_t absent_ms) {
  uint64_t since_ms = untold_since_ms(broker, former, absent_ms);
  while (holt_reader_left(&positions) >= 16) {
    struct holt_origin *origin = holt_events_find_origin(broker->events, holt_read_u64(&positions));
    uint64_t position = holt_read_u64(&positions);
    for (size_t i = 0; origin != NULL && i < HOLT_GAPS_KEPT; i++) {
      const struct holt_past_gap *gap = &holt__intake_of(origin)->gaps[i];
      if (gap->last <= position || gap->noted_ms < since_ms) continue;
      struct holt_wire_range range = holt_range_of(origin->boot, holt_buf_text(origin->name), position + 1);
      range.to = gap->last;
      send_gap(client, &range, gap->count, true);
    }
  }
}
