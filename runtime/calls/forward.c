/* held.c - replies and forwarded requests that wait: for room on the first link of their route, or for a
 * route.
 *
 * - A route with room: the message is sent at once.
 * - No room: it waits in the queue of that link, which drains when the link reports room. A request leaves
 *   the queue, for another responder, when the link has taken nothing for a second.
 * - The link goes down: its queue looks for other routes on a later turn.
 * - No route: a request goes back to its caller, a reply waits for a route.
 * - The caller's deadline has passed: the message is dropped.
 * - HOLT_HELD_MAX bytes wait already: first, messages past their deadline are dropped; then a request goes
 *   back, and a large reply is replaced by a short error.
 * - The node closes before there is room: a request goes back, a large reply is replaced by a short error. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "events/events_impl.h"

#define HOPE_MS 5000 /* how long a closing node waits for a route to open */
#define EXTRA   128  /* overhead of an entry besides its bytes */
#define SMALL   512  /* a reply of at most that many bytes is sent unchanged */
#define LOOK_MS 1000 /* interval of the search for expired messages */

struct held {
  struct holt_list node; /* in bus_link->held, or in held->homeless */
  uint64_t to;           /* boot */
  uint64_t until_ms;
  struct holt_msg *msg;
};

static void let_go(struct holt_bus *bus, struct held *h) {
  bus->held.bytes -= h->msg->len + EXTRA;
  holt_list_remove(&h->node);
  holt_msg_release(h->msg);
  free(h);
}

/* The request certainly did not run: its caller may ask another node. */
static void give_back(struct holt_bus *bus, struct held *h) {
  struct holt_msg *msg = holt_msg_retain(h->msg);
  let_go(bus, h);
  holt__calls_on_dropped(bus, msg, false);
  holt_msg_release(msg);
}

static struct held *first_of(const struct holt_list *list) {
  /* The freed entry was removed from the ring, which the analyser does not see.
   * NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  return holt_list_is_empty(list) ? NULL : HOLT_CONTAINER(list->next, struct held, node);
}

/* Whether the rules of the neighbour's certificate let it answer this request, or pass it on. */
static bool may_carry(struct holt_link *link, const struct holt_msg *msg) {
  struct holt_wire_call call;
  if (msg->type != HOLT_WIRE_CALL || holt_link_may_all(link, HOLT_MAY_SERVE)) return true;
  return holt_wire_call_read(holt_buf(msg->data, msg->len), &call, NULL) == 0 &&
         holt_link_may(link, HOLT_MAY_SERVE, (const char *)call.subject.data, call.subject.len);
}

/* The first link on the route to a node, or NULL. A reply without a route takes the direct link to its caller
 * if that is a neighbour whose connection is down: it may come back. */
static struct holt_link *link_towards(struct holt_bus *bus, uint64_t boot, const struct holt_msg *msg) {
  const struct holt_vertex *to = holt_graph_route(bus->graph, boot);
  struct holt_link *link =
      to != NULL ? holt__link_of(to->way[HOLT_VIEW_ROUTES].first)->link : holt__relay_link_to(bus, boot);
  if (to != NULL) return may_carry(link, msg) ? link : NULL;
  if (msg->type != HOLT_WIRE_REPLY) return link != NULL && holt_link_is_up(link) ? link : NULL;
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_link *other = HOLT_CONTAINER(node, struct holt_bus_link, node)->link;
    if (holt_link_boot(other) == boot) return other;
  }
  return link;
}

/* The requests in the queue of a link go back to their callers. */
static void give_requests_back(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_list requests; /* giving one back may add to the same queue */
  holt_list_init(&requests);
  HOLT_LIST_EACH(&bl->held, node, next) {
    if (HOLT_CONTAINER(node, struct held, node)->msg->type != HOLT_WIRE_CALL) continue;
    holt_list_remove(node);
    holt_list_push(&requests, node);
  }
  for (struct held *h; (h = first_of(&requests)) != NULL;) give_back(bus, h);
}

/* Send from the queue of a link. */
static void advance(struct holt_bus *bus, struct holt_bus_link *bl) {
  uint64_t now = holt_env_now_ms(bus->env);
  int rc = 0;
  for (struct held *h; rc == 0 && (h = first_of(&bl->held)) != NULL;) {
    if (now < h->until_ms) rc = holt_link_room(bl->link, HOLT_LANE_CALL, h->msg->len);
    if (rc != 0) break;
    if (now < h->until_ms) holt_link_send(bl->link, HOLT_LANE_CALL, h->msg);
    let_go(bus, h);
  }
  if (rc == HOLT_ESTALLED) give_requests_back(bus, bl);
}

static void place(struct holt_bus *bus, struct held *h) {
  bool is_answer = h->msg->type == HOLT_WIRE_REPLY;
  struct holt_link *link = link_towards(bus, h->to, h->msg);
  holt_list_remove(&h->node);
  if (link == NULL && !is_answer) {
    give_back(bus, h);
    return;
  }
  struct holt_bus_link *bl = link == NULL ? NULL : holt__bus_link(bus, link);
  bool is_first = bl != NULL && holt_list_is_empty(&bl->held);
  holt_list_push(bl == NULL ? &bus->held.homeless : &bl->held, &h->node);
  if (is_first) advance(bus, bl);
}

/* The routes have changed: messages without a route, or whose link went down, look for one. */
static void look_again(void *arg) {
  struct holt_bus *bus = arg;
  uint64_t now = holt_env_now_ms(bus->env);
  struct holt_list all;
  holt_list_init(&all);
  holt_list_move(&all, &bus->held.homeless);
  holt_list_init(&bus->held.homeless);
  for (struct held *h; (h = first_of(&all)) != NULL;) {
    if (now >= h->until_ms)
      let_go(bus, h);
    else
      place(bus, h);
  }
}

/* The same reply with a short error as its payload. NULL when memory is out. */
static struct holt_msg *shorten(const struct holt_msg *msg, const char *word) {
  struct holt_wire_reply reply;
  if (holt_wire_reply_read(holt_buf(msg->data, msg->len), &reply, NULL) != 0) return NULL;
  reply.status = HOLT_REPLY_RAISED;
  reply.payload = holt_buf_text(word);
  struct holt_msg *small = holt_msg_new(HOLT_WIRE_REPLY, holt_wire_reply_size(&reply));
  if (small == NULL) return NULL;
  holt_wire_reply_write(small->data, &reply);
  small->born_ms = msg->born_ms;
  return small;
}

static void drop_old(struct holt_bus *bus, struct holt_list *list) {
  HOLT_LIST_EACH(list, node, next) {
    struct held *h = HOLT_CONTAINER(node, struct held, node);
    if (holt_env_now_ms(bus->env) >= h->until_ms) let_go(bus, h);
  }
}

/* Whether `len` more bytes exceed the limit, after messages past their deadline are dropped. */
static bool is_full_for(struct holt_bus *bus, size_t len) {
  uint64_t now = holt_env_now_ms(bus->env);
  if (bus->held.bytes + len > HOLT_HELD_MAX && now >= bus->held.look_ms) {
    bus->held.look_ms = now + LOOK_MS;
    drop_old(bus, &bus->held.homeless);
    HOLT_LIST_EACH(&bus->all_links, node, next)
    drop_old(bus, &HOLT_CONTAINER(node, struct holt_bus_link, of_all)->held);
  }
  return bus->held.bytes + len > HOLT_HELD_MAX;
}

void holt__held_send(struct holt_bus *bus, uint64_t to, struct holt_msg *msg, uint64_t until_ms) {
  struct holt_link *link = link_towards(bus, to, msg);
  struct holt_bus_link *bl = link == NULL ? NULL : holt__bus_link(bus, link);
  if (bl != NULL && holt_list_is_empty(&bl->held) && holt_link_room(link, HOLT_LANE_CALL, msg->len) == 0) {
    holt_link_send(link, HOLT_LANE_CALL, msg);
    holt_msg_release(msg);
    return;
  }
  bool is_full = is_full_for(bus, msg->len);
  if (is_full && msg->type == HOLT_WIRE_REPLY && msg->len > SMALL) {
    struct holt_msg *small = shorten(msg, "it ran, but too many answers wait for room on the way back");
    holt_msg_release(msg);
    if (small == NULL) return; /* its caller runs into the deadline */
    msg = small;
  }
  struct held *h = holt_alloc(sizeof *h);
  *h = (struct held){.to = to, .until_ms = until_ms, .msg = msg};
  holt_list_init(&h->node);
  bus->held.bytes += msg->len + EXTRA;
  if (is_full && msg->type == HOLT_WIRE_CALL)
    give_back(bus, h);
  else if (bus->held.bytes > 2 * (uint64_t)HOLT_HELD_MAX)
    let_go(bus, h); /* no room even for a short error: its caller runs into the deadline */
  else
    place(bus, h);
}

/* --- What happens to links ------------------------------------------------------------------------ */

void holt__held_room(struct holt_bus *bus) {
  if (bus->held.bytes == 0) return;
  HOLT_LIST_EACH(&bus->all_links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, of_all);
    if (!holt_list_is_empty(&bl->held)) advance(bus, bl);
  }
}

void holt__held_ways_changed(struct holt_bus *bus) {
  if (!holt_list_is_empty(&bus->held.homeless)) holt_env_post(bus->env, &bus->held.look_again);
}

void holt__held_link_down(struct holt_bus *bus, struct holt_bus_link *bl) {
  holt_list_move(&bus->held.homeless, &bl->held);
  holt_list_init(&bl->held);
  holt__held_ways_changed(bus);
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__held_init(struct holt_bus *bus) {
  holt_list_init(&bus->held.homeless);
  holt_post_init(&bus->held.look_again, look_again, bus);
}

bool holt__held_are_owed(const struct holt_bus *bus) {
  if (bus->held.bytes == 0) return false;
  HOLT_LIST_EACH(&bus->all_links, node, next)
  if (!holt_list_is_empty(&HOLT_CONTAINER(node, struct holt_bus_link, of_all)->held)) return true;
  HOLT_LIST_EACH(&bus->held.homeless, other, after)
  if (holt_env_now_ms(bus->env) - HOLT_CONTAINER(other, struct held, node)->msg->born_ms < HOPE_MS)
    return true;
  return false;
}

void holt__held_give_up(struct holt_bus *bus) {
  look_again(bus); /* a route may have changed on this turn */
  HOLT_LIST_EACH(&bus->all_links, node, next)
  give_requests_back(bus, HOLT_CONTAINER(node, struct holt_bus_link, of_all));
  HOLT_LIST_EACH(&bus->all_links, other, after) {
    struct holt_bus_link *bl = HOLT_CONTAINER(other, struct holt_bus_link, of_all);
    for (struct held *h; (h = first_of(&bl->held)) != NULL; let_go(bus, h)) {
      struct holt_msg *word =
          h->msg->len <= SMALL
              ? holt_msg_retain(h->msg)
              : shorten(h->msg, "it ran, but the node was closed before there was room for its answer");
      if (word != NULL) holt_link_send(bl->link, HOLT_LANE_CALL, word);
      holt_msg_release(word);
    }
  }
}

void holt__held_free(struct holt_bus *bus) {
  for (struct held *h; (h = first_of(&bus->held.homeless)) != NULL;) let_go(bus, h);
  HOLT_ASSERT(bus->held.bytes == 0);
  holt_post_cancel(&bus->held.look_again);
}
