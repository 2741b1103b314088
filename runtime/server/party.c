/* party.c - what the broker tells clients and other members, and the small steps that its files share. */
#include "base/mem.h"
#include "server/broker_impl.h"

enum { SWEEP_MS = 1000 };

void holt__pointers_add(struct holt_pointers *list, void *item) {
  if (list->count == list->cap) {
    list->cap = list->cap == 0 ? 16 : 2 * list->cap;
    list->items = holt_realloc(list->items, list->cap * sizeof *list->items);
  }
  list->items[list->count++] = item;
}

struct holt_party *holt__party_of(const struct holt_edge *edge) {
  return edge != NULL ? edge->data[HOLT_LAYER_BROKER] : NULL;
}

struct holt_intake *holt__intake(struct holt_origin *origin) {
  return holt_origin_data(origin, sizeof(struct holt_intake));
}

void holt__sweep_later(struct holt_broker *broker) {
  if (!holt_overlay_is_closed(broker->overlay) && !holt_timer_is_active(&broker->sweep))
    holt_timer_start(&broker->sweep, SWEEP_MS);
}

void holt__excuse(struct holt_broker *broker, struct holt_party *client) {
  if (client->roll == broker->roll && broker->silent > 0 && --broker->silent == 0)
    holt_timer_start(&broker->roll_timer, 0);
  client->roll = 0;
}

bool holt__may_pass(const struct holt_party *party, const struct holt_wire_event *wire) {
  return holt_link_boot(party->link) != wire->boot &&
         holt_link_may(party->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len);
}

bool holt__may_hear(const struct holt_party *party, const struct holt_msg *event) {
  struct holt_wire_event wire;
  return holt_link_may_all(party->link, HOLT_MAY_HEAR) ||
         (holt_wire_event_read(holt_buf(event->data, event->len), &wire, NULL) == 0 && party->is_live &&
          holt__may_pass(party, &wire));
}

void holt__add_loss(struct holt_summaries *list, const struct holt_wire_range *range, uint64_t count) {
  struct holt_set client = {0};
  holt_set_append(&client, 0);
  struct holt_summary summary = {
      .range = *range, .audience = holt_audience_new(client), .has_drops = true, .wanted = &count};
  holt_summaries_add(list, &summary);
  holt_audience_release(summary.audience);
}

void holt__lose(struct holt_broker *broker, const struct holt_msg *msg) {
  struct holt_wire_event wire;
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) == 0)
    holt_events_note_gap(broker->events, wire.boot, wire.origin, 1);
}

bool holt__may_tell(const struct holt_party *party) {
  return holt_link_joins_members(party->link) && holt_link_may_all(party->link, HOLT_MAY_HEAR);
}

/* `only` NULL: all members. */
static void tell(struct holt_broker *broker, const struct holt_party *only, enum holt_gossip_kind kind,
                 uint64_t boot, uint64_t number, struct holt_buf rest) {
  struct holt_writer body = {0};
  holt_write_u8(&body, (uint8_t)kind);
  holt_write_u64(&body, boot);
  holt_write_u64(&body, number);
  holt_write_bytes(&body, rest.data, rest.len);
  HOLT_LIST_EACH(&broker->peers, node, next) {
    struct holt_party *party = HOLT_CONTAINER(node, struct holt_party, node);
    if ((only == NULL || party == only) && holt__may_tell(party))
      holt_edge_gossip(party->edge, holt_buf(body.data, body.len));
  }
  holt_writer_free(&body);
}

void holt__tell_handover(struct holt_broker *broker, const struct holt_party *only, uint64_t boot,
                         const struct holt_msg *msg) {
  tell(broker, only, HOLT_GOSSIP_HANDOVER, boot, holt_env_now_ms(broker->env) - msg->born_ms,
       holt_buf(msg->data, msg->len));
}

void holt__tell_moved(struct holt_broker *broker, const struct holt_party *client) {
  holt_overlay_hurry(broker->overlay); /* the new pools are known before the old ones retire */
  tell(broker, NULL, HOLT_GOSSIP_MOVED, holt_link_boot(client->link), client->connection, holt_buf("", 0));
}

void holt__tell_released(struct holt_broker *broker, struct holt_party *member, uint64_t boot,
                         uint64_t connection) {
  struct holt_origin *origin = holt_events_find_origin(broker->events, boot);
  uint8_t body[25] = {HOLT_GOSSIP_RELEASED};
  holt_put_u64(body + 1, boot);
  holt_put_u64(body + 9, connection);
  holt_put_u64(body + 17, origin != NULL ? holt__intake(origin)->accepted : 0);
  holt_edge_gossip(member->edge, holt_buf(body, sizeof body));
}
