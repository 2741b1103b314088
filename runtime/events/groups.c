/* groups.c - see groups.h. The graph chooses among nodes; this file among the subscriptions of one node. */
#include "base/assert.h"
#include "events/events_impl.h"

void holt_bus_enrol(struct holt_bus *bus, struct holt_sub *sub, const char *group) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&sub->item, room);
  HOLT_ASSERT(holt_bus_memberships(bus) < HOLT_MEMBERSHIPS_MAX);
  sub->membership = holt_graph_join(bus->graph, holt_graph_id(group), pattern, false);
  bus->groups.count++;
  holt__uplink_changed(bus, sub);
}

size_t holt_bus_memberships(const struct holt_bus *bus) {
  return bus->groups.count;
}

void holt_bus_set_leaving(struct holt_bus *bus, struct holt_sub *sub, bool is_leaving) {
  if (sub->membership->is_leaving == is_leaving) return;
  holt_graph_weigh(bus->graph, sub->membership, !is_leaving, 0);
  holt__uplink_changed(bus, sub);
}

void holt__groups_remove(struct holt_bus *bus, struct holt_sub *sub) {
  holt_graph_quit(bus->graph, sub->membership);
  sub->membership = NULL;
  bus->groups.count--;
}

void holt__groups_withdraw(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->subs.all, node, next) {
    const struct holt_sub *sub = HOLT_CONTAINER(node, struct holt_sub, node);
    if (sub->membership != NULL) holt__uplink_changed(bus, sub);
  }
}

bool holt__groups_is_leaving(const struct holt_bus *bus, const struct holt_membership *membership) {
  return membership->is_leaving || bus->is_withdrawn || bus->is_closed;
}

void holt__groups_choose(struct holt_bus *bus, struct holt_wire_event *wire) {
  wire->choices = holt_graph_choose(bus->graph, wire, bus->is_heard_here, bus->groups.choices);
  if (holt_wire_event_size(wire) > bus->frame_max) wire->choices.len = 0;
  bus->groups.choices_len = wire->choices.len;
}

/* --- Hearing -------------------------------------------------------------------------------------- */

/* Of this node's subscriptions in a group: the oldest that stays, else the oldest. */
static const struct holt_sub *first_of(const struct holt_match *match, uint64_t group) {
  const struct holt_sub *first = NULL;
  for (size_t i = 0; i < match->count; i++) {
    const struct holt_sub *sub = match->subs[i];
    if (sub->membership == NULL || sub->membership->group != group) continue;
    if (!sub->membership->is_leaving) return sub;
    if (first == NULL) first = sub;
  }
  return first;
}

bool holt__groups_is_for(struct holt_bus *bus, const struct holt_bus_event *e, const struct holt_match *match,
                         const struct holt_sub *sub) {
  const struct holt_membership *own = sub->membership;
  if (e->msg->born_ms < bus->groups.oldest_ms) bus->groups.oldest_ms = e->msg->born_ms;
  if (first_of(match, own->group) != sub) return false;
  struct holt_wire_event wire;
  int rc = holt_wire_event_read(holt_buf(e->msg->data, e->msg->len), &wire, NULL);
  HOLT_ASSERT(rc == 0);
  return holt_graph_is_chosen(bus->graph, &wire, own);
}

uint64_t holt_bus_take_oldest_ms(struct holt_bus *bus) {
  uint64_t now = holt_env_now_ms(bus->env), born = bus->groups.oldest_ms;
  bus->groups.oldest_ms = UINT64_MAX;
  return now > born ? now - born : 0;
}
