/* takeover.c - a client comes to a member, and sends its latest own events again.
 *
 * A member chooses the handlers of groups for the events of its clients. If two members chose for one event,
 * the copies would drop each other as duplicates. So only one member accepts each event:
 *
 * - The new member says MOVED to the others, and defers what the client sends.
 * - Each of them ends its connection with the client, and answers RELEASED with the last event that it has
 *   accepted. A member that closes says so unasked.
 * - When all have answered, the new member accepts the events above these numbers.
 * - A member is lost before its answer, or is of a release that gives none: the new member accepts the events
 *   that it has not seen. If the lost member was the client's, both may choose for these: they are a gap. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "events/events_impl.h"

/* The window of the client's link bounds them. */
struct deferred {
  struct holt_list node;
  struct holt_link_message message;
  uint64_t since_ms;
  uint8_t body[];
};

struct holt_takeover {
  struct holt_list node; /* in leaves->takeovers */
  struct holt_bus_link *client;
  struct holt_map awaited; /* the links of members */
  struct holt_list deferred;
  struct holt_absence absence;
  struct holt_writer positions;
};

void holt__takeover_cancel(struct holt_bus_link *bl) {
  struct holt_takeover *takeover = bl->leaf.takeover;
  if (takeover == NULL) return;
  for (struct holt_list *node; (node = holt_list_shift(&takeover->deferred)) != NULL;) free(node);
  holt_list_remove(&takeover->node);
  holt_map_free(&takeover->awaited);
  holt_writer_free(&takeover->positions);
  free(takeover);
  bl->leaf.takeover = NULL;
}

static void end_if_answered(struct holt_bus *bus, struct holt_takeover *takeover) {
  struct holt_bus_link *bl = takeover->client;
  struct holt_list deferred;
  HOLT_ASSERT(bl->leaf.takeover == takeover);
  if (takeover->awaited.count > 0 || !bl->leaf.is_live) return;
  holt__doubt_tell(bus, bl, &takeover->absence,
                   holt_reader(holt_buf(takeover->positions.data, takeover->positions.len)));
  if (holt__doubt_is_orphan(bus, &takeover->absence)) bl->leaf.contested = takeover->absence.sent;
  holt_list_init(&deferred);
  holt_list_move(&deferred, &takeover->deferred);
  holt__takeover_cancel(bl);
  for (struct holt_list *node; (node = holt_list_shift(&deferred)) != NULL; free(node)) {
    struct deferred *next = HOLT_CONTAINER(node, struct deferred, node);
    next->message.age_ms += holt_env_now_ms(bus->env) - next->since_ms;
    holt_bus_link_message(bus, bl->link, &next->message);
  }
}

void holt__takeover_begin(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_absence *absence,
                          struct holt_buf positions) {
  struct holt_takeover *takeover = bl->leaf.takeover;
  if (takeover == NULL) { /* else the same session goes on after a cut */
    takeover = bl->leaf.takeover = holt_alloc(sizeof *takeover);
    takeover->client = bl;
    holt_list_init(&takeover->deferred);
    holt_list_push(&bus->leaves.takeovers, &takeover->node);
  }
  takeover->absence = *absence;
  takeover->positions.len = 0;
  holt_write_bytes(&takeover->positions, positions.data, positions.len);
  if (bl->leaf.connection > 1 && holt_graph_has_groups(bus->graph)) {
    holt__handover_moved(bus, bl);
    HOLT_LIST_EACH(&bus->links, node, next) {
      struct holt_bus_link *member = HOLT_CONTAINER(node, struct holt_bus_link, node);
      if (member->leaf.releases && holt__handover_may_tell(member) && !HOLT_BUS_BUG(ACCEPT_TWICE))
        holt_map_set(&takeover->awaited, (uintptr_t)member, member);
    }
  }
  end_if_answered(bus, takeover);
}

void holt__takeover_defer(struct holt_bus *bus, struct holt_bus_link *bl,
                          const struct holt_link_message *message) {
  struct deferred *deferred = holt_realloc(NULL, sizeof *deferred + message->body.len);
  *deferred = (struct deferred){.message = *message, .since_ms = holt_env_now_ms(bus->env)};
  if (message->body.len > 0) memcpy(deferred->body, message->body.data, message->body.len);
  deferred->message.body.data = deferred->body;
  holt_list_push(&bl->leaf.takeover->deferred, &deferred->node);
}

void holt__takeover_release(struct holt_bus *bus, struct holt_bus_link *member, uint64_t boot,
                            uint64_t connection) {
  const struct holt_origin *origin = holt_map_get(&bus->origins.by_boot, boot);
  uint8_t body[25] = {HOLT_GOSSIP_RELEASED};
  holt_put_u64(body + 1, boot);
  holt_put_u64(body + 9, connection);
  holt_put_u64(body + 17, origin != NULL ? origin->accepted : 0);
  holt__gossip_send(bus, member, holt_buf(body, sizeof body));
}

void holt__takeover_answered(struct holt_bus *bus, struct holt_bus_link *member,
                             struct holt_bus_link *client) {
  HOLT_LIST_EACH(&bus->leaves.takeovers, node, next) {
    struct holt_takeover *takeover = HOLT_CONTAINER(node, struct holt_takeover, node);
    if (client != NULL && takeover->client != client) continue;
    holt_map_remove(&takeover->awaited, (uintptr_t)member);
    end_if_answered(bus, takeover);
  }
}
