/* gossip.c - see gossip.h. It also hands each gossip message to the file of its kind. */
#include "events/events_impl.h"

enum {
  PART_HEAD = 16, /* zero boot, length of the message, offset of this part */
  MESSAGE_MAX = 256 * 1024,
  GROUP_MS = 1000, /* for which buses of a group make up for interest that has not arrived */
  WRITES_MAX = 16,
};

_Static_assert(HOLT_SUMMARY_BYTES <= HOLT_GRAPH_FRAME_MIN, "a link with known interest takes every summary");

/* --- Sending -------------------------------------------------------------------------------------- */

static struct holt_msg *message_new(struct holt_bus *bus, enum holt_graph_message type, struct holt_buf body,
                                    size_t at, size_t len) {
  size_t head = type == HOLT_GRAPH_GOSSIP ? PART_HEAD : 0;
  struct holt_msg *msg =
      holt__bus_quiet_msg(bus, type == HOLT_GRAPH_KNOWN ? HOLT_WIRE_KNOWN : HOLT_WIRE_ROUTE, head + len);
  memcpy(msg->data + head, body.data + at, len);
  if (head == 0) return msg;
  holt_put_u64(msg->data, 0);
  holt_put_u32(msg->data + 8, (uint32_t)body.len);
  holt_put_u32(msg->data + 12, (uint32_t)at);
  return msg;
}

void holt__gossip_send(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body) {
  if (holt_link_frame_max(bl->link) <= PART_HEAD) return;
  size_t room = holt_link_frame_max(bl->link) - PART_HEAD;
  for (size_t at = 0; at < body.len; at += room) {
    size_t len = body.len - at < room ? body.len - at : room;
    struct holt_msg *msg = message_new(bus, HOLT_GRAPH_GOSSIP, body, at, len);
    holt_link_send(bl->link, HOLT_LANE_CALL, msg);
    holt_msg_release(msg);
  }
}

static void on_send(void *bus, enum holt_graph_message type, struct holt_buf body,
                    struct holt_neighbour *const *to, size_t count) {
  struct holt_msg *whole = message_new(bus, type, body, 0, body.len);
  for (size_t i = 0; i < count; i++) {
    struct holt_bus_link *bl = holt__link_of(to[i]);
    if (type == HOLT_GRAPH_GOSSIP && whole->len > holt_link_frame_max(bl->link))
      holt__gossip_send(bus, bl, body);
    else if (holt_link_is_up(bl->link))
      holt_link_send(bl->link, HOLT_LANE_CALL, whole);
  }
  holt_msg_release(whole);
}

/* --- News of this node ---------------------------------------------------------------------------- */

void holt__interest_hurry(struct holt_bus *bus) {
  if (!bus->gossip.has_news) return;
  bus->gossip.has_news = false;
  holt_graph_announce(bus->graph);
  if (bus->is_client) holt__uplink_tell(bus);
}

void holt__routes_hurry(struct holt_bus *bus) {
  holt__interest_hurry(bus);
  holt_graph_hurry(bus->graph, holt_env_now_ms(bus->env));
}

static void on_announce(void *bus) {
  holt__interest_hurry(bus);
}

static void on_news(void *arg) {
  struct holt_bus *bus = arg;
  struct holt_gossip *gossip = &bus->gossip;
  gossip->has_news = true;
  holt_env_post(bus->env, &gossip->announce);
  if (gossip->group == NULL) return;
  gossip->widened_ms = holt_env_now_ms(bus->env);
  if (holt_list_is_empty(&gossip->widened)) holt_list_push(&gossip->group->widened, &gossip->widened);
}

void holt_bus_announce(struct holt_bus *bus) {
  struct holt_gossip *gossip = &bus->gossip;
  uint64_t now = holt_env_now_ms(bus->env);
  if (gossip->written_ms != now) gossip->writes = 0;
  gossip->written_ms = now;
  if (!gossip->has_news || gossip->writes++ >= WRITES_MAX) return;
  holt__interest_hurry(bus);
  holt_links_flush(bus->node_links);
}

void holt_bus_join(struct holt_bus *bus, struct holt_bus_group *group) {
  if (group->widened.next == NULL) holt_list_init(&group->widened);
  bus->gossip.group = group;
}

bool holt__interest_is_behind(struct holt_bus *bus) {
  if (bus->gossip.group == NULL) return false;
  HOLT_LIST_EACH(&bus->gossip.group->widened, node, next) {
    const struct holt_bus *other = HOLT_CONTAINER(node, struct holt_bus, gossip.widened);
    if (holt_env_now_ms(bus->env) - other->gossip.widened_ms > GROUP_MS)
      holt_list_remove(node);
    else if (holt_graph_lags(bus->graph, other->graph))
      return true;
  }
  return false;
}

const struct holt_targets *holt__branches_match(struct holt_bus *bus, struct holt_buf subject) {
  holt__interest_hurry(bus);
  const struct holt_targets *targets = holt_graph_match(bus->graph, subject);
  if (targets->count == bus->link_count || !holt__interest_is_behind(bus)) return targets;
  return &holt_graph_branches(bus->graph)->every;
}

/* --- Links ---------------------------------------------------------------------------------------- */

void holt__gossip_link_up(struct holt_bus *bus, struct holt_bus_link *bl) {
  const struct holt_link *link = bl->link;
  struct holt_handshake handshake = {
      .boot = holt_link_boot(link),
      .frame_max = bl->frame_max,
      .is_resumed = holt_link_is_resumed(link),
      .has_certificate = holt_link_identity(link) != NULL,
      .emits_all = holt_link_may_all(link, HOLT_MAY_EMIT),
      .hears_all = holt_link_may_all(link, HOLT_MAY_HEAR),
      .relays_all = holt_link_may_all(link, HOLT_MAY_CALL) && holt_link_may_all(link, HOLT_MAY_SERVE),
      .relays_any = holt_link_may_any(link, HOLT_MAY_CALL) || holt_link_may_any(link, HOLT_MAY_SERVE)};
  if (bus->is_client) holt__uplink_up(bus, bl);
  holt_graph_link_up(bus->graph, &bl->neighbour, &handshake, holt_env_now_ms(bus->env));
}

static bool is_gossip(uint8_t type, struct holt_buf body) {
  return type == HOLT_WIRE_ROUTE && body.len > PART_HEAD && holt_get_u64(body.data) == 0;
}

void holt__gossip_dropped(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_msg *msg) {
  if (!bl->is_leaf && is_gossip(msg->type, holt_buf(msg->data, msg->len)))
    holt_graph_dropped(bus->graph, &bl->neighbour, holt_env_now_ms(bus->env));
}

static void on_message(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body) {
  struct holt_reader in = holt_reader(body);
  uint8_t kind = holt_read_u8(&in);
  if (holt__clients_hear(bus, bl, (enum holt_gossip_kind)kind, &in)) return;
  if (kind == HOLT_GOSSIP_KEEP || kind == HOLT_GOSSIP_CHECKPOINT)
    holt__checkpoint_hear(bus, bl, (enum holt_gossip_kind)kind, &in);
  if (kind <= HOLT_GRAPH_GOSSIP_LAST)
    holt_graph_hear(bus->graph, &bl->neighbour, HOLT_GRAPH_GOSSIP, body, holt_env_now_ms(bus->env));
  if (bl->neighbour.state < HOLT_SYNC_GREETED) return; /* it was meant for an earlier boot */
  if (kind == HOLT_GOSSIP_CONFIRM || kind == HOLT_GOSSIP_CUT)
    holt__tree_hear(bus, bl, (enum holt_gossip_kind)kind, body);
  if (kind == HOLT_GOSSIP_FLUSH || kind == HOLT_GOSSIP_FLUSHED)
    holt__flush_hear(bus, bl, (enum holt_gossip_kind)kind, &in);
}

static void on_part(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body) {
  struct holt_writer *parts = &bl->parts;
  struct holt_buf part = holt_buf(body.data + PART_HEAD, body.len - PART_HEAD);
  size_t len = holt_get_u32(body.data + 8), at = holt_get_u32(body.data + 12);
  if (at == 0) parts->len = 0;
  if (len > MESSAGE_MAX || at != parts->len || at + part.len > len) return;
  holt_write_bytes(parts, part.data, part.len);
  if (parts->len < len) return;
  on_message(bus, bl, holt_buf(parts->data, len));
  holt_writer_free(parts);
}

bool holt__gossip_hear(struct holt_bus *bus, struct holt_bus_link *bl,
                       const struct holt_link_message *message) {
  bool is_route = message->type == HOLT_WIRE_ROUTE;
  if (!is_route && message->type != HOLT_WIRE_KNOWN) return false;
  if (!bus->is_flooding && is_gossip(message->type, message->body))
    on_part(bus, bl, message->body);
  else if (!bl->is_leaf)
    holt_graph_hear(bus->graph, &bl->neighbour, is_route ? HOLT_GRAPH_ROUTE : HOLT_GRAPH_KNOWN, message->body,
                    holt_env_now_ms(bus->env));
  else if (is_route && bl->relay != NULL && holt_link_is_up(bl->link))
    holt__pools_hear(bl->relay, message->body);
  return true;
}

/* --- What the graph tells and asks ---------------------------------------------------------------- */

static void on_timer(void *arg) {
  struct holt_bus *bus = arg;
  holt_graph_tick(bus->graph, holt_env_now_ms(bus->env));
}

static void set_timer(void *arg, uint64_t due_ms) {
  struct holt_bus *bus = arg;
  uint64_t now = holt_env_now_ms(bus->env);
  if (due_ms == HOLT_GRAPH_NEVER)
    holt_timer_stop(&bus->gossip.timer);
  else
    holt_timer_start(&bus->gossip.timer, due_ms > now ? due_ms - now : 0);
}

static void on_reshape(void *bus) {
  holt__tree_end(bus);
  holt__unsent_settle(bus); /* with the audiences that were considered */
}

static void on_routes(void *bus) {
  holt__held_ways_changed(bus);
  holt__relay_ways_changed(bus);
}

static void on_synced(void *bus, struct holt_neighbour *neighbour) {
  holt__flush_link_ready(bus, holt__link_of(neighbour));
}

static void on_resync(void *bus, struct holt_neighbour *neighbour) {
  holt__flush_link_lost(bus, holt__link_of(neighbour));
}

static bool is_expected(void *bus, const struct holt_neighbour *neighbour) {
  (void)bus;
  return holt_link_is_for_us(holt__link_of(neighbour)->link);
}

static bool may(void *bus, const struct holt_neighbour *neighbour, enum holt_graph_right which,
                struct holt_buf subject, bool is_claim) {
  struct holt_link *link = holt__link_of(neighbour)->link;
  enum holt_right right = which == HOLT_GRAPH_HEAR ? HOLT_MAY_HEAR : HOLT_MAY_SERVE;
  bool is_allowed = holt_link_may(link, right, (const char *)subject.data, subject.len);
  (void)bus;
  if (is_claim && !is_allowed) holt_link_deny(link, right, (const char *)subject.data, subject.len);
  return is_allowed;
}

void holt__gossip_init(struct holt_bus *bus) {
  static const struct holt_graph_ops ops = {on_send,   set_timer, on_news,     on_reshape, on_routes,
                                            on_synced, on_resync, is_expected, may};
  struct holt_graph_config config = {bus->boot, bus->name, bus->frame_max, bus->is_client};
  bus->graph = holt_graph_new(&config, &ops, bus);
  holt_list_init(&bus->gossip.widened);
  holt_post_init(&bus->gossip.announce, on_announce, bus);
  holt_timer_init(&bus->gossip.timer, bus->env, on_timer, bus);
}

void holt__gossip_free(struct holt_bus *bus) {
  holt_graph_free(bus->graph);
  holt_list_remove(&bus->gossip.widened);
  holt_post_cancel(&bus->gossip.announce);
  holt_timer_stop(&bus->gossip.timer);
}

struct holt_graph *holt_bus_graph(struct holt_bus *bus) {
  return bus->graph;
}
