/* handover.c - events of a group follow the client that was chosen for them to its next member.
 *
 * They never go to another client: only the chosen one knows whether it has handled them.
 *
 * - The link breaks, or the member closes: the events with choices that the client has not acknowledged go to
 *   all members. The one that serves the client sends them; the others keep them for a while (recent.c).
 * - An event comes for a pool whose last client has just been lost: the same, for that client.
 * - A client with groups arrives from another member: MOVED tells that one, which may still see a silent
 * link.
 * - The link between two members was down: it gets those events now, and the first is answered with MOVED.
 * - No MOVED comes before the events expire: they are a gap of the member that has handed them over.
 * - Origins choose the pool of a member that closes until they know a better one. So it stays until its
 *   clients have moved and no event has come for QUIET_MS, and for LINGER_MS at most.
 * - A member that dies hands nothing over (doubt.c). */
#include "bus/bus_impl.h"
#include "link/role.h"

enum { QUIET_MS = 250, LINGER_MS = 3000 };

static bool may_tell(const struct holt_bus_link *bl) {
  return holt_link_joins_members(bl->link) && holt_link_may_all(bl->link, HOLT_MAY_HEAR);
}

static void tell_members(struct holt_bus *bus, const struct holt_writer *body) {
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (may_tell(bl)) holt__gossip_send(bus, bl, holt_buf(body->data, body->len));
  }
}

static struct holt_bus_link *find_client(const struct holt_bus *bus, uint64_t boot) {
  HOLT_LIST_EACH(&bus->leaves.links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (bl->leaf.is_live && holt_link_boot(bl->link) == boot) return bl;
  }
  return NULL;
}

static void place(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool is_owed) {
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl == NULL)
    holt__recent_park(bus, boot, msg, is_owed);
  else if (holt__fanout_may_hear(bl, msg))
    holt__bus_send(bus, bl, msg);
}

static struct holt_writer write_event(const struct holt_bus *bus, uint64_t boot, const struct holt_msg *msg) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_HANDOVER);
  holt_write_u64(&body, boot);
  holt_write_u64(&body, holt_env_now_ms(bus->env) - msg->born_ms);
  holt_write_bytes(&body, msg->data, msg->len);
  return body;
}

void holt__handover_repeat(struct holt_bus *bus, struct holt_bus_link *bl, uint64_t boot,
                           const struct holt_msg *msg) {
  if (!may_tell(bl)) return;
  struct holt_writer body = write_event(bus, boot, msg);
  holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

void holt__handover_send(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool has_moved) {
  struct holt_writer body = write_event(bus, boot, msg);
  tell_members(bus, &body);
  holt_writer_free(&body);
  place(bus, boot, msg, !has_moved);
  bus->leaves.stirred_ms = holt_env_now_ms(bus->env);
}

bool holt_bus_is_handing_over(const struct holt_bus *bus) {
  const struct holt_leaves *leaves = &bus->leaves;
  uint64_t now = holt_env_now_ms(bus->env);
  if (bus->groups.pool_count == 0 || now >= leaves->closed_ms + LINGER_MS) return false;
  HOLT_LIST_EACH(&leaves->topics, node, next) {
    const struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->pool != NULL && !(holt_list_is_empty(&topic->wants) && topic->has_heir_moved)) return true;
  }
  return now < leaves->stirred_ms + QUIET_MS;
}

void holt__handover_lose(struct holt_bus *bus, const struct holt_wire_event *wire) {
  if (bus->is_closed) return;
  struct holt_wire_range range = holt__bus_range(wire->boot, wire->origin, wire->sequence);
  holt__bus_note_gap(bus, &(struct holt_origin){.boot = range.boot, .name = range.origin}, 1);
  holt__bus_start_ticking(bus);
}

void holt__handover_lose_msg(struct holt_bus *bus, const struct holt_msg *msg) {
  struct holt_wire_event wire;
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) == 0) holt__handover_lose(bus, &wire);
}

void holt__handover_moved(struct holt_bus *bus, const struct holt_bus_link *bl) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_MOVED);
  holt_write_u64(&body, holt_link_boot(bl->link));
  holt_write_u64(&body, bl->leaf.connection);
  tell_members(bus, &body);
  holt_writer_free(&body);
}

static void on_event(struct holt_bus *bus, uint64_t boot, uint64_t age_ms, struct holt_buf body) {
  struct holt_wire_event wire;
  uint64_t now = holt_env_now_ms(bus->env);
  if (!holt__bus_read_event(bus, body, &wire)) return;
  struct holt_msg *msg = holt__bus_event_msg(&wire, now > age_ms ? now - age_ms : 0);
  if (msg != NULL) place(bus, boot, msg, false);
  holt_msg_release(msg);
}

static void on_moved(struct holt_bus *bus, uint64_t boot, uint64_t connection) {
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl != NULL && bl->leaf.connection < connection) holt__fanout_link_down(bus, bl);
  holt__recent_acquit(bus, boot);
  HOLT_LIST_EACH(&bus->leaves.idle, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, idle);
    if (topic->heir != boot) continue;
    topic->has_heir_moved = true;
    bus->leaves.stirred_ms = holt_env_now_ms(bus->env);
  }
}

void holt__handover_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                         struct holt_reader *in) {
  uint64_t boot = holt_read_u64(in), number = holt_read_u64(in);
  if (in->failed || !holt_link_joins_members(from->link) || !holt_link_may_all(from->link, HOLT_MAY_EMIT))
    return;
  if (kind == HOLT_GOSSIP_MOVED) {
    on_moved(bus, boot, number);
    return;
  }
  on_event(bus, boot, number, holt_read_bytes(in, holt_reader_left(in)));
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl == NULL || bl->leaf.handed_by == from->neighbour.last.boot) return;
  bl->leaf.handed_by = from->neighbour.last.boot;
  holt__handover_moved(bus, bl);
}
