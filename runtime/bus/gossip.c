/* gossip.c - how neighbours exchange adverts. The messages travel as ROUTEs of boot 0, which older nodes
 * ignore.
 *
 * - A new session begins with HELLO, the versions that a node has. The other side sends what is newer, then
 *   SYNCED. Until then it gets every event. Both leave out the adverts of nodes that are gone (strays.c).
 * - From then on each new version is passed on as it comes.
 * - A session that resumes gets the adverts that changed meanwhile: a link that only flaps costs nothing.
 * - A message was dropped, or a delta does not fit: HELLO again, from both sides.
 * - KNOWN comes without a HELLO before it: the neighbour is an older holt. */
#include "bus/bus_impl.h"

enum {
  PART_HEAD = 16, /* zero boot, length of the message, offset of this part */
  MESSAGE_MAX = 256 * 1024,
};
enum hello { HELLO_FIRST, HELLO_AGAIN, HELLO_ANSWER };

/* --- Sending -------------------------------------------------------------------------------------- */

static struct holt_msg *part_new(struct holt_bus *bus, struct holt_buf body, size_t at, size_t len) {
  struct holt_msg *msg = holt__bus_quiet_msg(bus, HOLT_WIRE_ROUTE, PART_HEAD + len);
  holt_put_u64(msg->data, 0);
  holt_put_u32(msg->data + 8, (uint32_t)body.len);
  holt_put_u32(msg->data + 12, (uint32_t)at);
  memcpy(msg->data + PART_HEAD, body.data + at, len);
  return msg;
}

void holt__gossip_send(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body) {
  if (holt_link_frame_max(bl->link) <= PART_HEAD) return;
  size_t room = holt_link_frame_max(bl->link) - PART_HEAD;
  for (size_t at = 0; at < body.len; at += room) {
    struct holt_msg *msg = part_new(bus, body, at, body.len - at < room ? body.len - at : room);
    holt_link_send(bl->link, HOLT_LANE_CALL, msg);
    holt_msg_release(msg);
  }
}

void holt__gossip_spread(struct holt_bus *bus, const struct holt_bus_link *except, struct holt_buf body) {
  struct holt_msg *whole = part_new(bus, body, 0, body.len);
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (bl == except || bl->gossip.state < HOLT_PARTNER_GREETED) continue;
    if (whole->len <= holt_link_frame_max(bl->link))
      holt_link_send(bl->link, HOLT_LANE_CALL, whole);
    else
      holt__gossip_send(bus, bl, body);
  }
  holt_msg_release(whole);
}

static void send_advert(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_advert *advert) {
  struct holt_writer body = {0};
  if (advert->boot == bl->gossip.boot) return;
  holt__advert_write(&body, advert, false);
  holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static void send_hello(struct holt_bus *bus, struct holt_bus_link *bl, enum hello hello) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_HELLO);
  holt_write_u8(&body, (uint8_t)hello);
  HOLT_LIST_EACH(&bus->adverts.all, node, next) {
    const struct holt_advert *advert = HOLT_CONTAINER(node, struct holt_advert, node);
    if (advert->is_stray) continue;
    holt_write_u64(&body, advert->boot);
    holt_write_u64(&body, advert->version);
  }
  holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

/* --- Links ---------------------------------------------------------------------------------------- */

static void move(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_state state) {
  holt__interest_links_changed(bus);
  bl->gossip.state = state;
  if (state == HOLT_PARTNER_OLD || state == HOLT_PARTNER_SYNCED) holt__flush_link_ready(bus, bl);
}

void holt__gossip_greet(struct holt_bus *bus, struct holt_bus_link *bl) {
  bool is_again = bl->gossip.state >= HOLT_PARTNER_GREETED;
  bl->gossip.has_lost = !holt_link_is_up(bl->link);
  if (is_again) {
    move(bus, bl, HOLT_PARTNER_GREETED);
    holt__flush_link_lost(bus, bl);
  }
  send_hello(bus, bl, is_again ? HELLO_AGAIN : HELLO_FIRST);
}

static void catch_up(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (bl->gossip.state < HOLT_PARTNER_GREETED || HOLT_BUS_BUG(NO_CATCH_UP)) return;
  if (bus->interest.own.change > bl->gossip.told) send_advert(bus, bl, &bus->interest.own);
  HOLT_LIST_EACH(&bus->adverts.all, node, next) {
    const struct holt_advert *advert = HOLT_CONTAINER(node, struct holt_advert, node);
    if (advert->change > bl->gossip.told) send_advert(bus, bl, advert);
  }
}

void holt__gossip_link_up(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_gossip *gossip = &bl->gossip;
  bool is_new = gossip->boot != holt_link_boot(bl->link);
  gossip->frame_max = holt_link_frame_max(bl->link);
  gossip->up_ms = holt_env_now_ms(bus->env);
  if (bus->is_flooding) return;
  if (bus->is_client) {
    holt__uplink_up(bus, bl);
    move(bus, bl, HOLT_PARTNER_SYNCED);
    return;
  }
  if (is_new) {
    if (gossip->former == 0 && gossip->state == HOLT_PARTNER_SYNCED) gossip->former = gossip->boot;
    gossip->boot = holt_link_boot(bl->link);
    move(bus, bl, HOLT_PARTNER_NEW);
  }
  if (is_new || gossip->has_lost || !holt_link_is_resumed(bl->link))
    holt__gossip_greet(bus, bl);
  else
    catch_up(bus, bl);
  /* Ahead of the backlog: the new boot learns which subscriptions its summaries rest on. Its first session
   * may break before that has arrived. */
  const struct holt_advert *former = holt_map_get(&bus->adverts.by_boot, gossip->former);
  if ((is_new || !holt_link_is_resumed(bl->link)) && former != NULL) send_advert(bus, bl, former);
  if (!is_new && holt_set_find(&bus->interest.own.neighbours, gossip->boot) < 0)
    holt__interest_links_changed(bus); /* it was idle */
  /* A renewed certificate may have other rules. */
  if (gossip->former != 0 || holt_link_identity(bl->link) != NULL) holt__interest_links_changed(bus);
}

bool holt__gossip_is_known(const struct holt_bus *bus, const struct holt_bus_link *bl) {
  if (bus->is_client) return false;
  if (bl->gossip.state != HOLT_PARTNER_SYNCED || bl->gossip.frame_max < HOLT_SUMMARY_BYTES) return false;
  if (holt_link_may_all(bl->link, HOLT_MAY_EMIT)) return true;
  const struct holt_advert *advert = holt_map_get(&bus->adverts.by_boot, bl->gossip.boot);
  return advert != NULL && advert->neighbours.count == 1 &&
         advert->neighbours.items[0] == bus->boot; /* it speaks for itself only */
}

static bool is_gossip(uint8_t type, struct holt_buf body) {
  return type == HOLT_WIRE_ROUTE && body.len > PART_HEAD && holt_get_u64(body.data) == 0;
}

void holt__gossip_dropped(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_msg *msg) {
  if (bus->is_client || bl->is_leaf || !is_gossip(msg->type, holt_buf(msg->data, msg->len))) return;
  bl->gossip.has_lost = true;
  holt__adverts_tidy_later(bus);
}

/* --- Hearing -------------------------------------------------------------------------------------- */

/* `versions`: boot -> where its version lies in a HELLO. */
static void offer(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_map *versions,
                  struct holt_advert *advert) {
  const uint8_t *version = holt_map_get(versions, advert->boot);
  if (version == NULL && advert->is_stray)
    holt__strays_withhold(bus, advert);
  else if (version == NULL || holt_get_u64(version) < advert->version)
    send_advert(bus, bl, advert);
}

static void on_hello(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_reader *in) {
  struct holt_map versions = {0};
  uint8_t hello = holt_read_u8(in), synced[] = {HOLT_GOSSIP_SYNCED, !bus->trees.is_unknown};
  while (holt_reader_left(in) >= 16) {
    uint64_t boot = holt_read_u64(in);
    holt_map_set(&versions, boot, (void *)holt_read_bytes(in, 8).data);
  }
  if (hello == HELLO_AGAIN || (hello == HELLO_FIRST && bl->gossip.state >= HOLT_PARTNER_GREETED)) {
    holt__flush_link_lost(bus, bl);
    send_hello(bus, bl, HELLO_ANSWER);
  }
  holt__interest_hurry(bus);
  holt__strays_review(bus);
  move(bus, bl, HOLT_PARTNER_GREETED);
  offer(bus, bl, &versions, &bus->interest.own);
  HOLT_LIST_EACH(&bus->adverts.all, node, next)
  offer(bus, bl, &versions, HOLT_CONTAINER(node, struct holt_advert, node));
  holt__gossip_send(bus, bl, holt_buf(synced, sizeof synced));
  holt_map_free(&versions);
}

static void on_message(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body) {
  struct holt_reader in = holt_reader(body);
  uint8_t kind = holt_read_u8(&in);
  if (holt__clients_hear(bus, bl, (enum holt_gossip_kind)kind, &in)) return;
  if (kind == HOLT_GOSSIP_KEEP || kind == HOLT_GOSSIP_CHECKPOINT)
    holt__checkpoint_hear(bus, bl, (enum holt_gossip_kind)kind, &in);
  if (kind == HOLT_GOSSIP_HELLO) on_hello(bus, bl, &in);
  if (bl->gossip.state < HOLT_PARTNER_GREETED) return; /* it was meant for an earlier boot */
  if (kind == HOLT_GOSSIP_CONFIRM || kind == HOLT_GOSSIP_CUT)
    holt__tree_hear(bus, bl, (enum holt_gossip_kind)kind, body);
  if (kind == HOLT_GOSSIP_SYNCED) bl->gossip.knows_trees = holt_read_u8(&in) == 1;
  if (kind == HOLT_GOSSIP_SYNCED) move(bus, bl, HOLT_PARTNER_SYNCED);
  if (kind == HOLT_GOSSIP_FLUSH || kind == HOLT_GOSSIP_FLUSHED)
    holt__flush_hear(bus, bl, (enum holt_gossip_kind)kind, &in);
  if (kind != HOLT_GOSSIP_ADVERT) return;
  int rc = holt__adverts_hear(bus, bl, &in);
  if (rc == 0) holt__gossip_spread(bus, bl, body);
  if (rc == HOLT_ENOTFOUND && bl->gossip.state == HOLT_PARTNER_SYNCED) holt__gossip_greet(bus, bl);
}

bool holt__gossip_hear(struct holt_bus *bus, struct holt_bus_link *bl,
                       const struct holt_link_message *message) {
  struct holt_writer *parts = &bl->gossip.in;
  if (message->type == HOLT_WIRE_KNOWN && bl->gossip.state == HOLT_PARTNER_NEW && !bl->is_leaf)
    move(bus, bl, HOLT_PARTNER_OLD);
  if (bus->is_flooding || !is_gossip(message->type, message->body)) return false;
  struct holt_buf part = holt_buf(message->body.data + PART_HEAD, message->body.len - PART_HEAD);
  size_t len = holt_get_u32(message->body.data + 8), at = holt_get_u32(message->body.data + 12);
  if (at == 0) parts->len = 0;
  if (len > MESSAGE_MAX || at != parts->len || at + part.len > len) return true;
  holt_write_bytes(parts, part.data, part.len);
  if (parts->len < len) return true;
  on_message(bus, bl, holt_buf(parts->data, len));
  holt_writer_free(parts);
  return true;
}
