/* tree.h - in a graph with loops, an event crosses only the links of one way to each listener.
 *
 *   tree.c   the origin: sends along its tree, and keeps each event until its listeners have confirmed it
 *   graft.c  a relay or a listener in the tree of another node
 *
 * A tree runs ahead of flooding, which stays as it is and only lags. When the tree ends, for whatever reason,
 * the origin floods all its numbers in order: an event that some listener has not confirmed as that event,
 * the others as summaries. Three rules make this safe:
 *
 * - The origin alone chooses listeners and ways, so nodes need not agree on the graph.
 * - A way never skips an event: after the first that it cannot carry, it carries none. So a listener knows
 * what the tree has brought by one range of numbers. It passes flooded events of that range on, and does not
 * handle them again.
 * - Only the listener confirms. What a relay has acknowledged counts for nothing.
 *
 * A tree lives within one state of the graph (on_reshape ends it), and its messages within one
 * connection. It is named by its origin and its first number. */
#ifndef HOLT_BUS_TREE_H
#define HOLT_BUS_TREE_H

#include "events/interest.h"

#define HOLT_TREE_LISTENERS_MAX 64 /* one bit each, in the last bytes of a TREE_EVENT */
#define HOLT_TREE_NO_BIT        64 /* index in a GRAFT that only announces the first event of a boot */
#define HOLT_TREE_MASK_BYTES    8

struct holt_bus_event;

struct holt_trees {
  struct holt_tree *own;  /* NULL: own events are flooded */
  uint64_t rest_until_ms; /* no tree begins before */
  bool is_off;            /* see holt_bus_without_tree */
  struct holt_timer watch;
  struct holt_map grafts; /* by the boot of their origin */
  struct holt_list all;   /* of these */
  struct holt_timer confirm;
};

/* --- tree.c --------------------------------------------------------------------------------------- */

void holt__tree_init(struct holt_bus *bus);
/* As holt_bus_emit, for the event with the next number; with `has_turn` it passes emits that wait.
 * HOLT_ENOTFOUND: there is no tree, flood it. */
int holt__tree_emit(struct holt_bus *bus, const struct holt_wire_event *wire, bool has_turn,
                    struct holt_err *err);
/* Flood what is not confirmed. Harmless without a tree. */
void holt__tree_end(struct holt_bus *bus);
/* The last own number that flooding has reached. */
uint64_t holt__tree_flooded(const struct holt_bus *bus);
/* CONFIRM or CUT, for the tree of this node or of another. */
void holt__tree_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                     struct holt_buf body);
/* The link has lost its connection, or is about to be freed. */
void holt__tree_link_down(struct holt_bus *bus, struct holt_bus_link *bl);

/* --- graft.c -------------------------------------------------------------------------------------- */

/* The head of GRAFT, PRUNE, CONFIRM and CUT. */
struct holt_tree_name {
  uint64_t boot, first;
};

/* The way to one listener. */
struct holt_graft_order {
  struct holt_tree_name tree;
  uint8_t index;        /* of its bit */
  uint32_t batch_bytes; /* it confirms at once after so many */
  struct holt_buf rest; /* the boots behind the receiver, 8 bytes each */
};

void holt__grafts_init(struct holt_bus *bus);
void holt__grafts_free(struct holt_bus *bus); /* when all links are gone */
void holt__graft_send(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_graft_order *order);
void holt__graft_prune(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_tree_name tree);
/* GRAFT, PRUNE or TREE_EVENT. True: an event has taken the message over, and will consume it. */
bool holt__graft_hear(struct holt_bus *bus, struct holt_bus_link *from,
                      const struct holt_link_message *message);
/* A CONFIRM, or with `is_cut` a CUT, is on its way to the origin. */
void holt__graft_pass_up(struct holt_bus *bus, struct holt_bus_link *from, struct holt_tree_name tree,
                         bool is_cut, struct holt_buf body);
/* Send the confirmations that are due. Returns whether there were any. */
bool holt__grafts_confirm(struct holt_bus *bus);
/* The handlers are done with an event that has a graft. */
void holt__graft_done(struct holt_bus_event *e);
void holt__grafts_link_down(struct holt_bus *bus, struct holt_bus_link *bl);

#endif /* HOLT_BUS_TREE_H */
