/* events_impl.h - what the files at the top of events/ share. They join the modules.
 *
 *   events.c            handles links that open, break and close; creates and frees all modules
 *   emit.c              own events
 *   receive.c           events that arrive
 *   receive_summary.c   summaries and last numbers that arrive
 *   tick.c              the periodic work
 *   gap_policy.c        whether lost events concern this node, and are reported
 *   flush.c             a round trip through the graph
 *   shutdown.c          events of other nodes that a closing node cannot pass on
 *   group_losses.c      events of a group that wait for a node which may never return
 *
 * The modules follow. The header of each, such as send/send.h, says what it owns and which others it uses.
 *
 *   tree/               one path through a mesh
 *   repair/             fetches missing events
 *   deliver.c           hands an arrived event to the subscriptions
 *   startup/            what a boot inherits
 *   send/               what each link carries
 *   delivery/           subscriptions and acknowledgement
 *   core/               the context, links, counters, and the history of this boot
 *   origins/            duplicates, holes and gaps */
#ifndef HOLT_EVENTS_EVENTS_IMPL_H
#define HOLT_EVENTS_EVENTS_IMPL_H

#include "bus/events/core/core.h"

struct holt_flushes {
  struct holt_list waves;
  size_t wave_count;
  struct holt_wave *own;
  struct holt_list waiting, riding; /* callers: for the next own wave, and of the present one */
  struct holt_timer begin;
};

/* What the warning of shutdown.c says. */
struct holt_stranded {
  uint64_t count;
  char whom[HOLT_NAME_MAX + 1]; /* the first neighbour that lacks one of these events */
  bool has_others;
};

struct holt_top_state {
  struct holt_layer_ops layer;
  uint64_t slots; /* bits given to links */
  struct holt_flushes flushes;
  struct holt_stranded stranded;
  struct holt_post no_peer; /* reports events without a peer … */
  uint64_t no_peer_untold;  /* … and how many there are */
};

/* --- group_losses.c ---------------------------------------------------------------------------------- */

/* The link gives up this message (borrowed), or with NULL all that it holds. */
void holt__group_losses_give_up(struct holt_events_link *el, const struct holt_msg *msg);
/* Report the events for the pools of dead neighbours. Returns whether a later tick has to look again. */
bool holt__group_losses_watch(struct holt_events *events);

/* --- shutdown.c -------------------------------------------------------------------------------------- */

/* A stopping node has got a duplicate. If it is the origin's own, and a relay's earlier copy is still
 * unhandled, the relay gets its acknowledgement in place of the origin. True: this message is acknowledged
 * later. */
bool holt__shutdown_leave_to_origin(struct holt_events *events, struct holt_edge *from, uint64_t number,
                                    const struct holt_wire_event *wire);
/* The node begins to close. */
void holt__shutdown_begin(struct holt_events *events);
/* The links are about to close: report the events of other nodes that are still in their buffers. */
void holt__shutdown_end(struct holt_events *events);
/* `in` is the body of a GAP. */
void holt__shutdown_hear(struct holt_events_link *from, struct holt_reader in);

/* --- flush.c ----------------------------------------------------------------------------------------- */

void holt__flush_init(struct holt_events *events);
void holt__flush_close(struct holt_events *events);
void holt__flush_hear(struct holt_events_link *el, enum holt_gossip_kind kind, struct holt_reader *in);
/* The partner is SYNCED. */
void holt__flush_link_ready(struct holt_events_link *el);
/* No answer can be expected over this link. */
void holt__flush_link_lost(struct holt_events_link *el);

/* --- gap_policy.c ------------------------------------------------------------------------------------ */

void holt__on_gap(void *events, const struct holt_origin *origin, struct holt_span span, uint64_t count);
void holt__on_unheard(void *events, const struct holt_origin *origin, struct holt_span span, uint64_t count);

/* --- receive_summary.c ------------------------------------------------------------------------------- */

/* A LAST, DROPPED or WITHHELD has arrived. */
void holt__receive_summaries(struct holt_events_link *from, const struct holt_link_message *message);
/* A gateway has passed on an event that it may not emit, because it did not know yet who is behind the link.
 */
void holt__receive_forbidden(struct holt_events_link *from, const struct holt_wire_event *wire);
/* The event is too old, and counts as dropped on its way. */
void holt__receive_expired(struct holt_events *events, struct holt_edge *from,
                           const struct holt_wire_event *wire);

/* --- tick.c, emit.c ---------------------------------------------------------------------------------- */

void holt__tick(void *events);
void holt__tell_no_peer(void *events);

#endif /* HOLT_EVENTS_EVENTS_IMPL_H */
