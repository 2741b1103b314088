/* party.c - what a client or another member may hear; losses. */
#include "consensus/server/broker/broker_impl.h"

struct holt_party *holt__party_of(const struct holt_edge *edge) {
  return edge != NULL ? edge->data[HOLT_LAYER_BROKER] : NULL;
}

bool holt__may_pass(const struct holt_party *party, const struct holt_wire_event *wire) {
  return holt_link_boot(party->link) != wire->boot &&
         holt_link_may(party->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len);
}

bool holt__may_hear(const struct holt_party *party, const struct holt_msg *event) {
  struct holt_wire_event wire;
  return holt_link_may_all(party->link, HOLT_MAY_HEAR) ||
         (holt_wire_event_read(holt_buf(event->data, event->len), &wire, NULL) == 0 &&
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

size_t holt__voter_count(const struct holt_broker *broker) {
  struct holt_cluster_voter voters[HOLT_RAFT_MEMBERS_MAX];
  bool has_quorum;
  return *broker->cluster != NULL ? holt_cluster_voters(*broker->cluster, voters, &has_quorum) : 0;
}

bool holt__is_only_member(const struct holt_broker *broker) {
  return holt__voter_count(broker) == 1 && !holt_cluster_goes_on(*broker->cluster);
}

const struct holt_party *holt__find_member(const struct holt_broker *broker, uint64_t boot) {
  HOLT_LIST_EACH(&broker->peers, node, next) {
    const struct holt_party *member = HOLT_CONTAINER(node, struct holt_party, node);
    if (member->has_greeted && holt_link_boot(member->link) == boot) return member;
  }
  return NULL;
}

bool holt__is_out_of_touch(const struct holt_broker *broker, uint64_t former) {
  return former != 0 && former != broker->overlay->boot && holt__find_member(broker, former) == NULL;
}

bool holt__reads_log(const struct holt_party *client) {
  return client->connection > 1 && client->wants.count > 0;
}

void holt__tell(struct holt_broker *broker, const struct holt_party *only, enum holt_gossip_kind kind,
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
