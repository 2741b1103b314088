/* gossip.h - joins the graph (graph/graph.h) to the links and to a timer. */
#ifndef HOLT_BUS_GOSSIP_H
#define HOLT_BUS_GOSSIP_H

#include "events/events.h"
#include "graph/graph.h"

struct holt_bus_link;

/* The first byte of a gossip message. Such messages travel in parts, as ROUTEs of boot 0. */
enum holt_gossip_kind {
  HOLT_GOSSIP_FLUSH = HOLT_GRAPH_GOSSIP_LAST + 1,
  HOLT_GOSSIP_FLUSHED,
  HOLT_GOSSIP_CONFIRM, /* these two: see tree.h */
  HOLT_GOSSIP_CUT,
  HOLT_GOSSIP_RESET, /* from here on: see leaves.h */
  HOLT_GOSSIP_WANT,
  HOLT_GOSSIP_UNWANT,
  HOLT_GOSSIP_RESUME,
  HOLT_GOSSIP_GAP,
  HOLT_GOSSIP_HANDOVER,
  HOLT_GOSSIP_MOVED,
  HOLT_GOSSIP_DOUBT,
  HOLT_GOSSIP_RELEASED,
  HOLT_GOSSIP_KEEP, /* these two: see checkpoint.c */
  HOLT_GOSSIP_CHECKPOINT
};

struct holt_gossip {
  struct holt_timer timer;
  struct holt_post announce;
  bool has_news;       /* `announce` is posted */
  uint64_t written_ms; /* see holt_bus_announce */
  unsigned writes;
  struct holt_bus_group *group;
  struct holt_list widened; /* in group->widened … */
  uint64_t widened_ms;      /* … since its last news */
};

void holt__gossip_init(struct holt_bus *bus);
void holt__gossip_free(struct holt_bus *bus); /* when links, services and topics are gone */
void holt__gossip_link_up(struct holt_bus *bus, struct holt_bus_link *bl);
/* Sees every message of the call lane. True: it was gossip, or for the graph. */
bool holt__gossip_hear(struct holt_bus *bus, struct holt_bus_link *bl,
                       const struct holt_link_message *message);
void holt__gossip_dropped(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_msg *msg);
/* `body` begins with its kind, and is copied. Nothing is sent over a link that is down. */
void holt__gossip_send(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body);

/* Send new subscriptions now; holt__routes_hurry also sends a pending ROUTE. */
void holt__interest_hurry(struct holt_bus *bus);
void holt__routes_hurry(struct holt_bus *bus);
/* Whether another bus of the group has new interest that has not arrived here. */
bool holt__interest_is_behind(struct holt_bus *bus);
/* The links for an event. Returned: valid until the next call, or a change of the graph. */
const struct holt_targets *holt__branches_match(struct holt_bus *bus, struct holt_buf subject);

#endif /* HOLT_BUS_GOSSIP_H */
