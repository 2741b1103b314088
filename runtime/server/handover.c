/* handover.c - events of a group follow the client that was chosen for them to its next member.
 *
 * They never go to another client: only the chosen one knows whether it has handled them (uplink.c).
 *
 * - The link breaks, or the member closes: the events with choices that the client has not acknowledged go to
 *   all members. The one that serves the client sends them; the others keep them for a while (recent.c).
 * - An event comes for a pool whose clients have just been lost: the same, for one of those clients.
 * - A client arrives from another member: MOVED tells that member, which may still see a silent link.
 * - The link between two members was down: it gets those events now, and the first is answered with MOVED.
 * - No MOVED comes before the events expire, or before the member closes: they are a gap of that member.
 * - Origins choose the pool of a member that closes until they know a better one. So the member stays until
 *   its clients have moved, and then until round trips through the graph bring no further event.
 * - A member that dies hands nothing over (doubt.c). */
#include "events/events_impl.h"
#include "link/role.h"

enum { LINGER_MS = 3000 }; /* for clients that do not move */
enum { QUIET_ROUNDS = 2 }; /* the first takes the news to the origins, the second follows their last events */

bool holt__handover_may_tell(const struct holt_bus_link *bl) {
  return holt_link_joins_members(bl->link) && holt_link_may_all(bl->link, HOLT_MAY_HEAR);
}

/* `only` NULL: all members. */
static void tell(struct holt_bus *bus, const struct holt_bus_link *only, enum holt_gossip_kind kind,
                 uint64_t boot, uint64_t number, struct holt_buf rest) {
  struct holt_writer body = {0};
  holt_write_u8(&body, (uint8_t)kind);
  holt_write_u64(&body, boot);
  holt_write_u64(&body, number);
  holt_write_bytes(&body, rest.data, rest.len);
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if ((only == NULL || bl == only) && holt__handover_may_tell(bl))
      holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  }
  holt_writer_free(&body);
}

void holt__handover_tell(struct holt_bus *bus, const struct holt_bus_link *only, uint64_t boot,
                         const struct holt_msg *msg) {
  tell(bus, only, HOLT_GOSSIP_HANDOVER, boot, holt_env_now_ms(bus->env) - msg->born_ms,
       holt_buf(msg->data, msg->len));
}

void holt__handover_moved(struct holt_bus *bus, const struct holt_bus_link *bl) {
  holt__routes_hurry(bus); /* the new pools are known before the old ones retire */
  tell(bus, NULL, HOLT_GOSSIP_MOVED, holt_link_boot(bl->link), bl->leaf.connection, holt_buf("", 0));
}

static struct holt_bus_link *find_client(const struct holt_bus *bus, uint64_t boot) {
  const struct holt_relay_link *client = holt_map_get(&bus->relay.clients, boot);
  return client == NULL || bus->is_client ? NULL : holt_link_data(client->link);
}

static void place(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool is_owed) {
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl == NULL || !bl->leaf.is_live)
    holt__recent_park(bus, boot, msg, is_owed);
  else if (holt__fanout_may_hear(bl, msg))
    holt__bus_send(bus, bl, msg);
}

void holt__handover_send(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool has_moved) {
  if (msg->len > HOLT_HANDOVER_MAX) {
    holt__handover_lose(bus, msg);
    has_moved = true;
  } else if (!HOLT_BUS_BUG(NO_HANDOVER)) {
    holt__handover_tell(bus, NULL, boot, msg);
  }
  place(bus, boot, msg, !has_moved);
  bus->leaves.rounds = 0;
}

void holt__handover_lose(struct holt_bus *bus, const struct holt_msg *msg) {
  struct holt_wire_event wire;
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) != 0) return;
  struct holt_wire_range range = holt__bus_range(wire.boot, wire.origin, wire.sequence);
  holt__bus_note_gap(bus, &(struct holt_origin){.boot = range.boot, .name = range.origin}, 1);
  holt__bus_start_ticking(bus);
}

/* --- Hearing -------------------------------------------------------------------------------------- */

static void on_event(struct holt_bus *bus, struct holt_bus_link *from, uint64_t boot, uint64_t age_ms,
                     struct holt_buf body) {
  struct holt_wire_event wire;
  uint64_t now = holt_env_now_ms(bus->env);
  if (!holt__bus_read_event(bus, body, &wire)) return;
  struct holt_msg *msg = holt__bus_event_msg(&wire, now > age_ms ? now - age_ms : 0);
  if (msg == NULL) return;
  if (boot != holt_link_boot(from->link))
    place(bus, boot, msg, false);
  else if (holt__fanout_may_pass(from, &wire))
    holt__bus_send(bus, from, msg); /* for its next start */
  holt_msg_release(msg);
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl == NULL || !bl->leaf.is_live || bl->leaf.handed_by == holt_link_boot(from->link)) return;
  bl->leaf.handed_by = holt_link_boot(from->link);
  holt__handover_moved(bus, bl);
}

static void on_moved(struct holt_bus *bus, const struct holt_bus_link *from, uint64_t boot,
                     uint64_t connection) {
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl != NULL && bl->leaf.connection != 0 && bl->leaf.connection < connection) {
    holt__takeover_cancel(bl);
    if (bl->leaf.is_live) holt__fanout_link_down(bus, bl);
    bl->leaf.moved = true;
    holt__routes_hurry(bus); /* the next member is not to choose the pool that the client has left */
  }
  holt__recent_acquit(bus, boot);
  HOLT_LIST_EACH(&bus->leaves.topics, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    bool is_empty = topic->pool != NULL && holt_list_is_empty(&topic->wants);
    for (struct holt_heir *heir = topic->heirs; heir < topic->heirs + HOLT_HEIRS; heir++) {
      if (heir->boot == boot) heir->member = holt_link_boot(from->link);
      is_empty = is_empty && (heir->boot == 0 || heir->member != 0);
    }
    if (is_empty && from->leaf.releases) holt_graph_retire(bus->graph, topic->pool);
  }
}

void holt__handover_peer_down(struct holt_bus *bus, const struct holt_bus_link *bl) {
  HOLT_LIST_EACH(&bus->leaves.topics, node, next) {
    struct holt_heir *heirs = HOLT_CONTAINER(node, struct holt_topic, node)->heirs;
    for (size_t i = 0; i < HOLT_HEIRS; i++)
      if (heirs[i].member == holt_link_boot(bl->link)) heirs[i].member = 0;
  }
}

static void on_released(struct holt_bus *bus, uint64_t boot, uint64_t accepted) {
  if (accepted == 0) return;
  struct holt_origin *origin =
      holt__origins_get(&bus->origins, boot, holt_buf_text(""), holt_env_now_ms(bus->env));
  if (accepted > origin->accepted) origin->accepted = accepted;
}

void holt__handover_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                         struct holt_reader *in) {
  uint64_t boot = holt_read_u64(in), number = holt_read_u64(in);
  if (in->failed || !holt_link_joins_members(from->link)) return;
  if (holt_link_may_all(from->link, HOLT_MAY_EMIT)) {
    if (kind == HOLT_GOSSIP_HANDOVER)
      on_event(bus, from, boot, number, holt_read_bytes(in, holt_reader_left(in)));
    if (kind == HOLT_GOSSIP_MOVED) on_moved(bus, from, boot, number);
    if (kind == HOLT_GOSSIP_RELEASED) on_released(bus, boot, holt_read_u64(in));
  }
  if (kind == HOLT_GOSSIP_MOVED && from->leaf.releases) holt__takeover_release(bus, from, boot, number);
  struct holt_bus_link *bl = kind == HOLT_GOSSIP_RELEASED ? find_client(bus, boot) : NULL;
  if (bl != NULL && bl->leaf.connection == number) holt__takeover_answered(bus, from, bl);
}

/* --- A member closes ------------------------------------------------------------------------------ */

static bool awaits_clients(const struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.topics, node, next) {
    const struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->pool != NULL && !(holt_list_is_empty(&topic->wants) && topic->heirs[0].member != 0))
      return true;
  }
  return holt__recent_owes(bus);
}

static void on_round_trip(void *arg, int status) {
  (void)arg, (void)status;
}

bool holt_bus_hand_over(struct holt_bus *bus) {
  struct holt_leaves *leaves = &bus->leaves;
  if (bus->groups.pool_count == 0) return false;
  if (holt_env_now_ms(bus->env) < leaves->closed_ms + LINGER_MS && awaits_clients(bus)) return true;
  if (!holt_list_is_empty(&leaves->round.node)) return true;
  if (leaves->rounds == QUIET_ROUNDS || HOLT_BUS_BUG(CLOSE_EARLY)) return false;
  leaves->rounds++;
  leaves->round.cb = on_round_trip;
  holt__flush_add(bus, &leaves->round);
  return true;
}

void holt__handover_part(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.links, node, next)
  holt__fanout_link_down(bus, HOLT_CONTAINER(node, struct holt_bus_link, node));
  holt__recent_expire(bus);
  if (bus->leaves.rounds == QUIET_ROUNDS) { /* else origins keep events for the pools of its next start */
    holt__topics_end_pools(bus);
    holt_graph_close(bus->graph, holt_env_now_ms(bus->env));
  }
  HOLT_LIST_EACH(&bus->events, node, next) { /* a peer keeps what is not acknowledged, a client does not */
    const struct holt_bus_event *e = HOLT_CONTAINER(node, struct holt_bus_event, node);
    if (holt__event_is_unhandled(e) && e->from != NULL && e->from->is_leaf && !HOLT_BUS_BUG(FORGET_HELD))
      holt__handover_tell(bus, NULL, bus->boot, e->msg);
  }
}
