/* events_impl.h - what the files of events/ share. Each file uses only those below it:
 *
 *   events.c                       what happens to the edges; life
 *   emit.c                         own events
 *   receive.c                      events, summaries and last numbers that arrive
 *   send/high_water_marks.c        the tick: holes close, and neighbours are told the last numbers
 *   send/peer_wait.c               a restarted node waits for its peers
 *   tree/root.c                    this node's tree
 *   repair/                        missing events are fetched from other nodes
 *   flush.c                        a round trip through the graph
 *   shutdown.c                     events of other nodes that a closing node cannot pass on
 *   startup/checkpoint_store.c     the newest checkpoint of each name, at every node
 *   startup/checkpoint.c           what a node that closes leaves for its next start
 *   send/reconnect.c               what a link carries after an outage, or after its node was forgotten
 *   startup/pending_events.c       events that wait for the first subscriptions
 *   startup/subscription_counts.c  how many subscriptions a start has made for each pattern
 *   startup/previous_boot.c        whether a member knows what its former start listened to
 *   send/send.c                    an event goes into the buffers of links
 *   delivery/subscriptions.c       subscriptions and their groups
 *   send/pending_summaries.c       summaries of the events that a link does not carry
 *   send/replay_log.c              what a restarted node keeps for the peers that are not back
 *   delivery/delivery.c            one event between its link, its handlers and the links onward
 *   delivery/loopback.c            the backlog of own events for own subscriptions
 *   core/wait_queue.c              emitters that wait for room
 *   core/gaps.c                    gaps, slow receivers and the steps of events
 *   origins/origins.c              what has been seen of each origin: duplicates, holes, gaps
 *   core/summary.c                 lists of summaries, and their bytes */
#ifndef HOLT_EVENTS_EVENTS_IMPL_H
#define HOLT_EVENTS_EVENTS_IMPL_H

#include "base/log_limit.h"
#include "base/state.h"
#include "bus/events/core/summary.h"
#include "bus/events/core/wait_queue.h"
#include "bus/events/events.h"
#include "bus/events/origins/origins.h"
#include "bus/graph/bug.h"

#define HOLT_TICK_MS         250
#define HOLT_TREE_MASK_BYTES 8 /* A TREE_EVENT is an EVENT with these bytes behind it. */

/* --- State ------------------------------------------------------------------------------------------- */

struct holt_flushes {
  struct holt_list waves;
  size_t wave_count;
  struct holt_wave *own;
  struct holt_list waiting, riding; /* callers: for the next own wave, and of the present one */
  struct holt_timer begin;
};

/* The moments of this start that decide which missed events it may fetch (repair/claims.c). */
struct holt_lifeline {
  bool has_had_link;
  bool has_lost_link;
  uint64_t first_loss_change; /* The changes of interest when it first lost a link. */
  bool is_starting;           /* Events wait for the first subscriptions. */
  bool has_parted;
  bool has_had_namesake;       /* Another node of this name has closed while this one ran. */
  uint64_t former_boot;        /* The start before this one, as far as the registry tells. */
  struct holt_set former_keys; /* The subscriptions in its checkpoint. */
  uint64_t first_link_ms, last_link_ms;
  uint64_t first_dial_ms;  /* From then on, own events have waited for the first link. */
  uint64_t started_ms;     /* When the owner had made its first subscriptions. */
  uint64_t tapped_ms;      /* When the gateway last added a listener. */
  bool is_continued;       /* It has taken the checkpoint of the start right before it. */
  bool was_continued_late; /* It had announced its subscriptions by then, without the former ones. */
  uint64_t continued_ms;   /* When it took that checkpoint. */
  uint64_t absence_ms;     /* For how long before that it may have missed the events of unknown origins. */
};

/* What events/ keeps of an edge. */
struct holt_events_link {
  struct holt_list node; /* in events->links; alone if the edge is no neighbour */
  struct holt_events *events;
  struct holt_edge *edge;
  struct holt_link *link;
  uint64_t made_ms;
  uint64_t slot; /* its bit in holt_origin.carriers */
  struct holt_send_link *send;
  struct holt_startup_link *startup;
  struct holt_repair_link *repair;
  bool can_repair;          /* The remote knows records and repairs. */
  bool was_elsewhere;       /* The remote or its former start was in the graph before this session. */
  bool joins_members;       /* both ends of its last connection were members */
  bool was_absent_at_close; /* it was down when this node began to close */
};

/* What the warning of shutdown.c says. */
struct holt_stranded {
  uint64_t count;
  char whom[HOLT_NAME_MAX + 1]; /* the first neighbour that lacks one of these events */
  bool has_others;
};

/* Lost events of which their neighbour cannot be told (core/gaps.c). */
struct holt_unreported {
  uint64_t count;               /* since the last warning */
  char whom[HOLT_NAME_MAX + 1]; /* the last of these neighbours */
  struct holt_log_limit warning;
  struct holt_timer timer;
};

struct holt_events {
  struct holt_overlay *overlay;
  struct holt_env *env; /* from here to `frame_max`: as in the overlay, for the path of an event */
  struct holt_graph *graph;
  struct holt_buf name;
  uint64_t boot, buffer_timeout_ms;
  uint32_t frame_max;
  const struct holt_events_ops *ops;
  void *arg;
  struct holt_events_gateway gateway;
  void *gateway_arg;
  uint64_t sequence;
  struct holt_delivery_state *delivery;
  bool was_heard; /* there has been a subscription or a tap, or an event for one of the former start */
  struct holt_origins *origins;
  struct holt_list links; /* of the neighbours */
  uint64_t slots;         /* bits given to links */
  struct holt_gates gates;
  struct holt_timer tick;
  struct holt_flushes flushes;
  struct holt_trees *trees;
  struct holt_unreported unreported;
  struct holt_log_limit unheard_warning; /* see holt_events_warn_of_unheard */
  struct holt_wire_range gap;            /* the origin of lost events that are not reported yet … */
  uint64_t gap_count;                    /* … and how many */
  struct holt_post no_peer;              /* reports events without a peer … */
  uint64_t no_peer_untold;               /* … and how many there are */
  struct holt_slow *slow;                /* see core/gaps.c; NULL: no receiver ever was */
  struct holt_trace *trace;              /* NULL: steps are not kept */
  struct holt_events_stats stats;
  struct holt_startup_state *startup;
  struct holt_stranded stranded;
  struct holt_send_state *send;
  struct holt_layer_ops layer;
  struct holt_lifeline life;
  struct holt_repairs *repairs;
};

static inline struct holt_events_link *holt__link_at(const struct holt_edge *edge) {
  return edge->data[HOLT_LAYER_EVENTS];
}

static inline struct holt_events_link *holt__link_of(const struct holt_neighbour *neighbour) {
  return holt__link_at(holt_edge_of(neighbour));
}

static inline bool holt__is_starting(const struct holt_events *events) {
  return events->life.is_starting;
}

static inline bool holt__has_listened(const struct holt_events *events) {
  return events->was_heard || (holt__is_starting(events) && holt_graph_has_former_interest(events->graph));
}

static inline bool holt__can_repair(const struct holt_events *events) {
  return !events->gateway.is_sparse && events->overlay->era == HOLT_ERA_REPAIR;
}

static inline void holt__start_ticking(struct holt_events *events) {
  if (!holt_timer_is_active(&events->tick)) holt_timer_start(&events->tick, HOLT_TICK_MS);
}

/* --- orphans.c --------------------------------------------------------------------------------------- */

/* The link gives up this message (borrowed), or with NULL all that it holds. */
void holt__orphans_give_up(struct holt_events_link *el, const struct holt_msg *msg);
/* Report the events for the pools of dead neighbours. Returns whether a later tick has to look again. */
bool holt__orphans_watch(struct holt_events *events);

/* --- report.c ---------------------------------------------------------------------------------------- */

/* Something of this origin has come over the link. */
struct holt_origin *holt__origin_over(struct holt_events_link *el, uint64_t boot, struct holt_buf name);
void holt__on_gap(void *events, const struct holt_origin *origin, struct holt_span span, uint64_t count);
void holt__on_unheard(void *events, const struct holt_origin *origin, struct holt_span span, uint64_t count);
/* So many events are lost for this neighbour, and no record of them is left. */
void holt__unreported_note(struct holt_events *events, const char *name, uint64_t count);
void holt__unreported_warn(void *events);
/* An event has found no room for this receiver, which has not dealt with one of `lag_ms` ago. */
void holt__slow_note(struct holt_events *events, const char *name, uint64_t lag_ms, bool is_stalled);
void holt__trace(struct holt_events *events, enum holt_step_kind kind, const struct holt_wire_event *event);
void holt__trace_link(struct holt_events *events, enum holt_step_kind kind, uint64_t boot, uint64_t sequence,
                      const struct holt_link *link);

/* --- message.c --------------------------------------------------------------------------------------- */

/* The bytes of a valid EVENT, or of a TREE_EVENT without its mask; and their fields. Both are borrowed. */
struct holt_buf holt__event_body(const struct holt_msg *event);
struct holt_wire_event holt__event_read(const struct holt_msg *event);

/* --- parting.c --------------------------------------------------------------------------------------- */

/* A stopping node has got a duplicate. If it is the origin's own, and a relay's earlier copy is still
 * unhandled, the relay gets its acknowledgement in place of the origin. True: this message is acknowledged
 * later. */
bool holt__parting_leave_to_origin(struct holt_events *events, struct holt_edge *from, uint64_t number,
                                   const struct holt_wire_event *wire);
/* The node begins to close. */
void holt__parting_begin(struct holt_events *events);
/* The links are about to close: report the events of other nodes that are still in their buffers. */
void holt__parting_end(struct holt_events *events);
/* `in` is the body of a GAP. */
void holt__parting_hear(struct holt_events_link *from, struct holt_reader in);

/* --- flush.c ----------------------------------------------------------------------------------------- */

void holt__flush_init(struct holt_events *events);
void holt__flush_close(struct holt_events *events);
void holt__flush_hear(struct holt_events_link *el, enum holt_gossip_kind kind, struct holt_reader *in);
/* The partner has turned out to be OLD, or is SYNCED. */
void holt__flush_link_ready(struct holt_events_link *el);
/* No answer can be expected over this link. */
void holt__flush_link_lost(struct holt_events_link *el);

/* --- last.c, emit.c ---------------------------------------------------------------------------------- */

void holt__receive_summaries(struct holt_events_link *from, const struct holt_link_message *message);
void holt__receive_expired(struct holt_events *events, struct holt_edge *from,
                           const struct holt_wire_event *wire);
void holt__tick(void *events);
void holt__tell_no_peer(void *events);

#endif /* HOLT_EVENTS_EVENTS_IMPL_H */
