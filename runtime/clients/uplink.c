/* uplink.c - a client and its member. leaves.h has the whole picture.
 *
 * - Each connection begins with RESET, a WANT for each subscription, and RESUME.
 * - The member gets every event of the client, which knows nothing of the interest of other nodes.
 * - The client gets only events that it wants, so a missing number means nothing. It reports as a gap what
 *   its member says was lost.
 * - An event of a group may come twice after a move, or behind a copy for a plain listener. So the client
 *   remembers separately what it was chosen for. */
#include "base/rand.h"
#include "events/events_impl.h"
#include "link/role.h"

enum { FLIGHT_MS = 500 };    /* that a message may take between a client and a member */
enum { CHOSEN_MAX = 32768 }; /* in each generation */

static void tell(struct holt_bus *bus, const struct holt_sub *sub) {
  char room[HOLT_SUBJECT_MAX + 1];
  uint64_t since_ms = sub->made_ms > bus->uplink.first_ms ? sub->made_ms : bus->uplink.first_ms;
  struct holt_want_order order = {.number = sub->number,
                                  .age_ms = holt_env_now_ms(bus->env) - since_ms,
                                  .pattern = holt_trie_pattern(&sub->item, room)};
  if (order.age_ms > bus->buffer_timeout_ms) order.age_ms = bus->buffer_timeout_ms; /* origins expire */
  if (sub->membership != NULL) {
    order.group = sub->membership->group;
    order.flags = HOLT_WANT_GROUP | (holt__groups_is_leaving(bus, sub->membership) ? HOLT_WANT_LEAVING : 0);
  }
  if (sub->made_ms > bus->uplink.told_ms) bus->uplink.told_ms = since_ms;
  holt__want_send(bus, bus->uplink.bl, &order);
}

void holt__uplink_tell(struct holt_bus *bus) {
  struct holt_list *all = &bus->subs.all, *at = all;
  if (bus->uplink.bl == NULL) return;
  while (at->prev != all && HOLT_CONTAINER(at->prev, struct holt_sub, node)->number > bus->uplink.told)
    at = at->prev;
  for (; at != all; at = at->next) tell(bus, HOLT_CONTAINER(at, struct holt_sub, node));
  bus->uplink.told = bus->subs.made;
}

void holt__uplink_changed(struct holt_bus *bus, const struct holt_sub *sub) {
  if (bus->uplink.bl != NULL && sub->number <= bus->uplink.told) tell(bus, sub);
}

void holt__uplink_ended(struct holt_bus *bus, const struct holt_sub *sub) {
  if (bus->uplink.bl == NULL || sub->number > bus->uplink.told) return;
  holt__uplink_tell(bus); /* a subscription that replaces this one goes first */
  holt__fanout_say(bus, bus->uplink.bl, HOLT_GOSSIP_UNWANT, sub->number);
}

/* The positions only spare traffic: the client drops what it has seen in any case. */
static void resume(struct holt_bus *bus) {
  struct holt_writer body = {0};
  size_t count = 0;
  uint64_t away_ms = holt_env_now_ms(bus->env) - bus->uplink.lost_ms;
  holt_write_u8(&body, HOLT_GOSSIP_RESUME);
  holt_write_u64(&body, bus->uplink.connections);
  holt_write_u64(&body, bus->uplink.acknowledged);
  holt_write_u64(&body,
                 bus->uplink.left > bus->uplink.acknowledged ? bus->uplink.left : bus->uplink.acknowledged);
  holt_write_u64(&body, away_ms < bus->buffer_timeout_ms ? away_ms : bus->buffer_timeout_ms);
  holt_write_u64(&body, bus->uplink.former);
  for (struct holt_list *at = bus->origins.used.prev; at != &bus->origins.used; at = at->prev) {
    struct holt_origin *origin = HOLT_CONTAINER(at, struct holt_origin, node);
    holt__doubt_resume(origin);
    origin->resumed = origin->highest;
    if (count++ >= HOLT_POSITIONS_MAX) continue;
    holt_write_u64(&body, origin->boot);
    holt_write_u64(&body, origin->highest);
  }
  holt_write_u64(&body, bus->uplink.sent);
  holt__gossip_send(bus, bus->uplink.bl, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

void holt__uplink_up(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_uplink *uplink = &bus->uplink;
  if (uplink->connections++ == 0) {
    uplink->first_ms = uplink->lost_ms = holt_env_now_ms(bus->env);
  } else if (!holt_link_is_resumed(bl->link)) {
    uint64_t before = holt__recent_resend(bus, bl); /* the buffer may begin with those of the last resend */
    if (before > uplink->acknowledged) uplink->acknowledged = before;
  }
  uplink->bl = bl;
  uplink->up_ms = holt_env_now_ms(bus->env);
  uplink->told = 0;
  holt__fanout_say(bus, bl, HOLT_GOSSIP_RESET, 0);
  holt__uplink_tell(bus);
  resume(bus);
  uplink->former = holt_link_boot(bl->link);
}

void holt__uplink_heard(struct holt_bus *bus, struct holt_origin *origin, uint64_t number, uint64_t age_ms) {
  struct holt_uplink *uplink = &bus->uplink;
  uint64_t now = holt_env_now_ms(bus->env);
  if (now > uplink->heard_ms + FLIGHT_MS) {
    uplink->paused_ms = uplink->heard_ms;
    uplink->woken_ms = now;
  }
  uplink->heard_ms = now;
  holt__doubt_see(bus, origin, number, age_ms);
}

/* Since when the client may have missed events. A link can be dead for long before it falls, and a client
 * that was paused reads old events before it learns that. */
static uint64_t find_lost_ms(const struct holt_uplink *uplink, uint64_t now, bool is_orderly) {
  uint64_t lost_ms = now < uplink->woken_ms + FLIGHT_MS ? uplink->paused_ms : uplink->heard_ms;
  if (is_orderly && lost_ms + FLIGHT_MS < now) lost_ms = now - FLIGHT_MS;
  uint64_t settled_ms = uplink->told_ms + 2 * (uint64_t)FLIGHT_MS; /* all members have its topics by then */
  if (lost_ms < settled_ms) lost_ms = settled_ms;
  return lost_ms < now ? lost_ms : now;
}

void holt__uplink_down(struct holt_bus *bus) {
  struct holt_uplink *uplink = &bus->uplink;
  if (uplink->bl == NULL) return;
  bool has_moved = holt_links_has_moved(bus->node_links);
  bool is_closing = bus->relay.member == NULL; /* the member has said so */
  uplink->bl = NULL;
  uplink->lost_ms = find_lost_ms(uplink, holt_env_now_ms(bus->env), has_moved || is_closing);
  uplink->sent = bus->sequence;
  if (is_closing) uplink->former = 0;
  if (is_closing && has_moved) uplink->left = bus->sequence;
}

void holt__uplink_free(struct holt_bus *bus) {
  holt_map_free(&bus->uplink.chosen[0]);
  holt_map_free(&bus->uplink.chosen[1]);
}

bool holt__uplink_take_choice(struct holt_bus *bus, const struct holt_event *event, uint64_t group) {
  struct holt_map *chosen = bus->uplink.chosen;
  uint64_t key = holt_hash_u64(holt_hash_u64(event->boot + group) + event->sequence);
  if (chosen[0].count == CHOSEN_MAX) {
    holt_map_free(&chosen[1]);
    chosen[1] = chosen[0];
    chosen[0] = (struct holt_map){0};
  }
  if (event->late && holt_map_get(&chosen[1], key) != NULL) return false;
  return holt_map_set(&chosen[0], key, bus) == NULL || HOLT_BUS_BUG(FORGET_CHOICES);
}

/* --- Losses --------------------------------------------------------------------------------------- */

/* Of `count` lost events in the range, as many as can lie above `seen`. */
static uint64_t count_above(const struct holt_wire_range *range, uint64_t count, uint64_t seen) {
  uint64_t above = range->to > seen ? range->to - seen : 0;
  return count < above ? count : above;
}

void holt__uplink_hear_loss(struct holt_bus *bus, const struct holt_summary *summary, bool is_unsure) {
  const struct holt_wire_range *range = &summary->range;
  uint64_t now = holt_env_now_ms(bus->env);
  struct holt_origin *origin =
      holt__origins_get(&bus->origins, range->boot, holt_buf_text(range->origin), now);
  uint64_t count = summary->wanted != NULL ? summary->wanted[0] : 1;
  holt__bus_note_gap(bus, origin, count_above(range, count, is_unsure ? origin->highest : origin->resumed));
  holt__origin_last(&bus->origins, origin, range->to, now);
  holt__bus_start_ticking(bus);
}

void holt__uplink_hear_gap(struct holt_bus *bus, struct holt_reader *in) {
  struct holt_wire_range range;
  uint64_t count = holt_read_u64(in);
  if (in->failed || holt_wire_range_read(in, &range, NULL) != 1) return;
  const struct holt_origin *origin = holt_map_get(&bus->origins.by_boot, range.boot);
  if (origin != NULL) holt__bus_note_gap(bus, origin, count_above(&range, count, origin->resumed));
}
