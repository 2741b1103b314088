/* relay.c - a member makes calls on behalf of others, as a proxy does.
 *
 * - A client sends each request to its member. The member calls under its own boot and the client's name, so
 *   the reply finds it, and hands the end of that call to the client.
 * - A request for an annex is relayed in the same way, to one of the member's clients.
 * - The link between client and member is down for ABSENT_MS, or begins a new session: what was sent over it
 *   ends as "unreachable, may have run". So does a call that is relayed or for an annex, when its target has
 *   been out of reach for as long.
 * - The member closes: it tells its clients, and stops naming its annexes, so that no further calls come.
 *   Calls under way may end. It turns the others away, and their callers wait for the client to move.
 * - Relayed calls take too much memory: a further one is refused with `limit`. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "calls/calls_impl.h"
#include "link/outage.h"

#define ABSENT_MS        500
#define SETTLE_MS        200
#define WATCH_MS         250
#define BYTES_MAX        (256ull * 1024 * 1024)
#define CLIENT_BYTES_MAX (64ull * 1024 * 1024)

/* --- Relayed calls -------------------------------------------------------------------------------- */

void holt__relayed_free(struct holt_bus *bus, struct holt_relayed *relayed) {
  bus->relay.bytes -= relayed->bytes;
  if (relayed->client != NULL) relayed->client->bytes -= relayed->bytes;
  holt_list_remove(&relayed->node);
  holt_list_remove(&relayed->of_client);
  free(relayed);
}

void holt__relay_pass(struct holt_call *call, const struct holt_wire_reply *reply) {
  struct holt_bus *bus = call->bus;
  uint64_t until_ms = call->deadline_ms;
  struct holt_wire_reply copy = *reply;
  copy.origin = call->relayed->origin;
  copy.id = call->relayed->id;
  copy.responder = call->relayed->target;
  holt_call_cancel(call);
  holt__routes_hurry(bus); /* a refusal goes behind the ROUTE that tells why */
  holt__call_reply(bus, &copy, until_ms);
}

void holt__relay_fail(struct holt_call *call, int code, bool may_have_run, const char *what) {
  char name[sizeof call->node];
  struct holt_writer why = {0};
  snprintf(name, sizeof name, "%s", call->node[0] != '\0' ? call->node : call->bus->name);
  holt_write_bytes(&why, what, strlen(what) + 1);
  holt_write_bytes(&why, holt_err_word(code), strlen(holt_err_word(code)));
  holt__relay_pass(call, &(struct holt_wire_reply){.status = may_have_run ? HOLT_REPLY_UNREACHABLE
                                                                          : HOLT_REPLY_NO_RESPONDER,
                                                   .may_have_run = may_have_run,
                                                   .name = holt_buf_text(name),
                                                   .payload = holt_buf(why.data, why.len)});
  holt_writer_free(&why);
}

static struct holt_wire_reply closing_reply(const struct holt_bus *bus) {
  return (struct holt_wire_reply){.status = HOLT_REPLY_UNREACHABLE,
                                  .name = holt_buf_text(bus->name),
                                  .payload = holt_buf_text("the member closes")};
}

void holt__relay_turn_away(struct holt_call *call) {
  struct holt_wire_reply reply = closing_reply(call->bus);
  holt__relay_pass(call, &reply);
}

/* A reply to no call. It follows the last request to this client. */
static void tell_closing(const struct holt_relay_link *client) {
  struct holt_wire_reply reply = closing_reply(client->bus);
  reply.origin = client->boot;
  if (client->bus->is_client || !holt_link_is_up(client->link)) return;
  struct holt_msg *msg = holt__bus_quiet_msg(client->bus, HOLT_WIRE_REPLY, holt_wire_reply_size(&reply));
  holt_wire_reply_write(msg->data, &reply);
  holt_link_send(client->link, HOLT_LANE_CALL, msg);
  holt_msg_release(msg);
}

void holt__relay_close(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->relay.links, node, next)
  tell_closing(HOLT_CONTAINER(node, struct holt_relay_link, node));
}

void holt__relay_call(struct holt_bus *bus, struct holt_relay_link *client,
                      const struct holt_wire_call *wire) {
  bool is_full = bus->relay.bytes >= BYTES_MAX || (client != NULL && client->bytes >= CLIENT_BYTES_MAX);
  struct holt_call *call = holt__call_new(bus, wire, client != NULL && wire->target == HOLT_WIRE_ANY_LATER);
  struct holt_relayed *relayed = call->relayed = holt_alloc(sizeof *relayed);
  *relayed = (struct holt_relayed){.call = call,
                                   .client = client,
                                   .origin = wire->origin,
                                   .id = wire->id,
                                   .target = wire->target,
                                   .bytes = sizeof *call + sizeof *relayed + holt_wire_call_size(wire),
                                   .hops = wire->hops};
  struct holt_buf name = client != NULL ? holt_buf_text(holt_link_name(client->link)) : wire->name;
  snprintf(relayed->name, sizeof relayed->name, "%.*s", (int)name.len, (const char *)name.data);
  holt_list_push(&bus->relay.relayed, &relayed->node);
  bus->relay.bytes += relayed->bytes;
  holt_list_init(&relayed->of_client);
  if (client != NULL) {
    holt_list_push(&client->relayed, &relayed->of_client);
    client->bytes += relayed->bytes;
  }
  if (bus->is_closed)
    holt__relay_turn_away(call);
  else if (is_full)
    holt__relay_fail(call, HOLT_ELIMIT, false,
                     "the requests of clients that wait for their answers there take the most memory there "
                     "may be; it did not run, try again later");
  else
    holt__call_begin(call);
}

bool holt__relay_is_awaited(const struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->relay.relayed, node, next) {
    const struct holt_relay_link *client = HOLT_CONTAINER(node, struct holt_relayed, node)->client;
    if (client == NULL || holt_link_is_up(client->link)) return true;
  }
  return false;
}

void holt__relay_give_up(struct holt_bus *bus) {
  for (struct holt_list *node; (node = holt_list_shift(&bus->relay.relayed)) != NULL;) {
    struct holt_call *call = HOLT_CONTAINER(node, struct holt_relayed, node)->call;
    if (call->is_sent)
      holt__call_lose(call);
    else
      holt__relay_turn_away(call);
  }
}

/* --- Calls whose answer cannot come --------------------------------------------------------------- */

static void lose_all(struct holt_list *calls) {
  for (struct holt_list *node; (node = holt_list_shift(calls)) != NULL;)
    holt__call_lose(HOLT_CONTAINER(node, struct holt_call, sent));
}

static void on_absence(void *arg) {
  lose_all(&((struct holt_relay_link *)arg)->asked);
}

static void on_watch(void *arg) {
  struct holt_bus *bus = arg;
  struct holt_list lost;
  holt_list_init(&lost);
  HOLT_LIST_EACH(&bus->relay.watched, node, next) {
    const struct holt_call *call = HOLT_CONTAINER(node, struct holt_call, sent);
    uint64_t lost_ms = holt_graph_lost_ms(bus->graph, call->tried[call->tried_count - 1]);
    if (lost_ms == 0) continue;
    if (holt_env_now_ms(bus->env) < lost_ms + ABSENT_MS) {
      holt__relay_ways_changed(bus);
      continue;
    }
    holt_list_remove(node);
    holt_list_push(&lost, node);
  }
  lose_all(&lost);
}

void holt__relay_ways_changed(struct holt_bus *bus) {
  if (!holt_list_is_empty(&bus->relay.watched) && !holt_timer_is_active(&bus->relay.watch))
    holt_timer_start(&bus->relay.watch, WATCH_MS);
}

/* --- Links ---------------------------------------------------------------------------------------- */

void holt__relay_member_closes(struct holt_bus *bus) {
  if (bus->relay.member == NULL) return;
  bus->relay.member = NULL;
  bus->relay.alone_ms = holt_env_now_ms(bus->env);
}

/* The next member would take an event without acknowledgement for a new one. */
static bool awaits_acknowledgement(const struct holt_bus *bus) {
  return bus->uplink.bl != NULL && holt_link_has_events(bus->uplink.bl->link) &&
         holt_env_now_ms(bus->env) < bus->relay.alone_ms + SETTLE_MS;
}

bool holt_bus_needs_member(const struct holt_bus *bus) {
  const struct holt_list *links = &bus->relay.links;
  return bus->relay.member != NULL || !holt_list_is_empty(&bus->calls.requests) ||
         awaits_acknowledgement(bus) ||
         (!holt_list_is_empty(links) &&
          !holt_list_is_empty(&HOLT_CONTAINER(links->next, struct holt_relay_link, node)->asked));
}

bool holt_bus_is_at_rest(const struct holt_bus *bus) {
  return holt_list_is_empty(&bus->calls.serves) && holt_list_is_empty(&bus->calls.requests) &&
         bus->calls.open.count == 0;
}

static struct holt_relay_link *link_new(struct holt_bus *bus, struct holt_link *link) {
  struct holt_relay_link *rl = holt_alloc(sizeof *rl);
  rl->bus = bus;
  rl->link = link;
  rl->boot = holt_link_boot(link);
  holt_list_init(&rl->asked);
  holt_list_init(&rl->relayed);
  holt_list_init(&rl->seats);
  holt_timer_init(&rl->absence, bus->env, on_absence, rl);
  holt_list_push(&bus->relay.links, &rl->node);
  holt_map_set(&bus->relay.clients, rl->boot, rl);
  return rl;
}

static void link_free(struct holt_relay_link *rl) {
  struct holt_bus *bus = rl->bus;
  if (holt_map_get(&bus->relay.clients, rl->boot) == rl) holt_map_remove(&bus->relay.clients, rl->boot);
  holt_list_remove(&rl->node);
  holt__pools_leave(rl);
  for (struct holt_list *node; (node = holt_list_shift(&rl->relayed)) != NULL;)
    holt_call_cancel(HOLT_CONTAINER(node, struct holt_relayed, of_client)->call);
  lose_all(&rl->asked);
  holt_timer_stop(&rl->absence);
  free(rl);
}

void holt__relay_link_up(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (bl->relay != NULL && bl->relay->boot != holt_link_boot(bl->link)) holt__relay_link_gone(bus, bl);
  if (bl->relay == NULL) bl->relay = link_new(bus, bl->link);
  holt_timer_stop(&bl->relay->absence);
  if (!holt_link_is_resumed(bl->link)) lose_all(&bl->relay->asked);
  if (bus->is_client) bus->relay.member = bl->relay;
  if (bus->is_closed) tell_closing(bl->relay);
}

void holt__relay_link_down(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (bl->relay == NULL) return;
  holt__relay_member_closes(bus);
  holt__pools_leave(bl->relay);
  holt_timer_start(&bl->relay->absence, ABSENT_MS);
}

void holt__relay_link_gone(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_relay_link *rl = bl->relay;
  if (rl == NULL) return;
  bl->relay = NULL;
  holt__relay_member_closes(bus);
  link_free(rl);
}

struct holt_link *holt__relay_link_to(struct holt_bus *bus, uint64_t boot) {
  if (bus->is_client) return holt_links_first(bus->node_links);
  const struct holt_relay_link *client = holt_map_get(&bus->relay.clients, boot);
  return client == NULL ? NULL : client->link;
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__relay_init(struct holt_bus *bus) {
  struct holt_relay *relay = &bus->relay;
  holt_list_init(&relay->links);
  holt_list_init(&relay->watched);
  holt_list_init(&relay->relayed);
  holt_timer_init(&relay->watch, bus->env, on_watch, bus);
  relay->pools.is_flat = true;
  relay->alone_ms = holt_env_now_ms(bus->env);
}

void holt__relay_free(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->relay.links, node, next) link_free(HOLT_CONTAINER(node, struct holt_relay_link, node));
  holt_timer_stop(&bus->relay.watch);
  holt_map_free(&bus->relay.clients);
}
