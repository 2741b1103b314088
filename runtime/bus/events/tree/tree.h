/* tree.h - in a graph with loops, an event crosses only the links of one way to each listener.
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
 * connection. It is named by its origin and its first number.
 *
 * Owns: the tree of this node, with the events that are not confirmed; its place in the trees of other nodes.
 * Uses: origins/, core/, delivery/, send/, deliver.c and repair/.
 *
 *   root.c       the origin: sends along its tree, and keeps each event until its listeners have confirmed it
 *   relay.c      a relay or a listener in the tree of another node
 *   messages.c   GRAFT, PRUNE, CONFIRM and CUT as bytes */
#ifndef HOLT_EVENTS_TREE_TREE_H
#define HOLT_EVENTS_TREE_TREE_H

#include "bus/events/core/core.h"

void holt__tree_init(struct holt_events *events);
/* After holt__tree_end. */
void holt__tree_free(struct holt_events *events);
/* See holt_events_without_tree. */
bool holt__tree_is_off(const struct holt_events *events);
/* As holt_events_emit, for the event with the next number; with `has_turn` it passes emits that wait.
 * HOLT_ENOTFOUND: there is no tree, flood it. */
int holt__tree_emit(struct holt_events *events, const struct holt_wire_event *wire, bool has_turn,
                    struct holt_err *err);
/* Flood what is not confirmed. Harmless without a tree. */
void holt__tree_end(struct holt_events *events);
/* The last own number that flooding has reached. */
uint64_t holt__tree_flooded(const struct holt_events *events);
/* Bytes move towards this neighbour, so it is not silent. */
void holt__tree_progress(const struct holt_events_link *el);
/* CONFIRM or CUT, for the tree of this node or of another. */
void holt__tree_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in);
/* The link has lost its connection, or is about to be freed. */
void holt__tree_link_down(struct holt_events_link *el);
/* GRAFT, PRUNE or TREE_EVENT. True: an event has taken the message over, and will consume it. */
bool holt__graft_hear(struct holt_events_link *from, const struct holt_link_message *message);
/* Send the confirmations that are due. */
void holt__grafts_confirm(void *events);

#endif /* HOLT_EVENTS_TREE_TREE_H */
