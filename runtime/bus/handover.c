/* handover.c - events of a group follow the client that was chosen for them to its next member.
 *
 * They never go to another client: only the chosen one knows whether it has handled them.
 *
 * - The link breaks, or the member closes: the events with choices that the client has not acknowledged go to
 *   all members. The one that serves the client sends them; the others keep them for a while (recent.c).
 * - An event comes for a pool whose last client has just been lost: the same, for that client.
 * - A client with groups arrives from another member: MOVED tells that one, which may still see a silent
 * link.
 * - A member that dies hands nothing over. */
#include "bus/bus_impl.h"
#include "link/role.h"

static void tell_members(struct holt_bus *bus, const struct holt_writer *body) {
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (holt_link_joins_members(bl->link) && holt_link_may_all(bl->link, HOLT_MAY_HEAR))
      holt__gossip_send(bus, bl, holt_buf(body->data, body->len));
  }
}

static struct holt_bus_link *find_client(const struct holt_bus *bus, uint64_t boot) {
  HOLT_LIST_EACH(&bus->leaves.links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (bl->leaf.is_live && holt_link_boot(bl->link) == boot) return bl;
  }
  return NULL;
}

static void place(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg) {
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl == NULL)
    holt__recent_park(bus, boot, msg);
  else if (holt__fanout_may_hear(bl, msg))
    holt__bus_send(bus, bl, msg);
}

void holt__handover_send(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_HANDOVER);
  holt_write_u64(&body, boot);
  holt_write_u64(&body, holt_env_now_ms(bus->env) - msg->born_ms);
  holt_write_bytes(&body, msg->data, msg->len);
  tell_members(bus, &body);
  holt_writer_free(&body);
  place(bus, boot, msg);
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
  if (msg != NULL) place(bus, boot, msg);
  holt_msg_release(msg);
}

void holt__handover_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                         struct holt_reader *in) {
  uint64_t boot = holt_read_u64(in), number = holt_read_u64(in);
  if (in->failed || !holt_link_joins_members(from->link) || !holt_link_may_all(from->link, HOLT_MAY_EMIT))
    return;
  if (kind == HOLT_GOSSIP_HANDOVER) {
    on_event(bus, boot, number, holt_read_bytes(in, holt_reader_left(in)));
    return;
  }
  struct holt_bus_link *bl = find_client(bus, boot);
  if (bl != NULL && bl->leaf.connection < number) holt__fanout_link_down(bus, bl);
}
