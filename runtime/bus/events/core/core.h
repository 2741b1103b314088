/* core.h - what all modules of events/ know: the context, the links, the counters and the history of this
 * boot.
 *
 * Owns: the two structs below, which all modules read. Privately: the history of this boot, the reports of
 *   gaps and of slow receivers, the trace, and the emitters that wait for room.
 * Uses: origins/.
 *
 *   lifeline.c           when this boot has had links
 *   gaps.c               reports of lost events
 *   slow_receivers.c     the receivers that hold up events
 *   trace.c              what has recently happened to each event
 *   wait_queue.c         emitters that wait for room (wait_queue.h)
 *   origin_access.c      calls of origins/ that take the context and its clock
 *   message.c            an event as a message, and back
 *   packed_summaries.c   summaries for long-term storage (packed_summaries.h)
 *   summary.c            lists of summaries, and their bytes (summary.h) */
#ifndef HOLT_EVENTS_CORE_CORE_H
#define HOLT_EVENTS_CORE_CORE_H

#include "base/state.h"
#include "bus/events/core/summary.h"
#include "bus/events/core/wait_queue.h"
#include "bus/events/events.h"
#include "bus/events/origins/origins.h"
#include "bus/graph/bug.h"

#define HOLT_TICK_MS         250
#define HOLT_TREE_MASK_BYTES 8 /* A TREE_EVENT is an EVENT with these bytes behind it. */

/* What events/ keeps of an edge. */
struct holt_events_link {
  struct holt_list node; /* in events->links; alone if the edge is no neighbour */
  struct holt_events *events;
  struct holt_edge *edge;
  struct holt_link *link;
  uint64_t made_ms;
  uint64_t slot;            /* its bit in holt_origin.carriers */
  uint64_t orphans_due_ms;  /* see group_losses.c */
  bool was_elsewhere;       /* The remote or its former start was in the graph before this session. */
  bool joins_members;       /* both ends of its last connection were members */
  bool was_absent_at_close; /* it was down when this node began to close */
  /* Each of these is private to its module. */
  struct holt_send_link *send;
  struct holt_startup_link *startup;
  struct holt_repair_link *repair;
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
  bool was_heard;   /* there has been a subscription or a tap, or an event for one of the former start */
  bool is_starting; /* Events wait for the first subscriptions. Only startup/pending_events.c writes it. */
  struct holt_list links; /* of the neighbours */
  struct holt_timer tick;
  struct holt_trace *trace; /* NULL: steps are not kept */
  struct holt_events_stats stats;
  /* Each of these is private to one module, or to one of its files. */
  struct holt_origins *origins;
  struct holt_lifeline *life;
  struct holt_gaps *gaps;
  struct holt_slow *slow; /* NULL: no receiver ever was */
  struct holt_gates *gates;
  struct holt_delivery_state *delivery;
  struct holt_send_state *send;
  struct holt_startup_state *startup;
  struct holt_repairs *repairs;
  struct holt_trees *trees;
  struct holt_top_state *top;
};

static inline struct holt_events_link *holt__link_at(const struct holt_edge *edge) {
  return edge->data[HOLT_LAYER_EVENTS];
}

static inline struct holt_events_link *holt__link_of(const struct holt_neighbour *neighbour) {
  return holt__link_at(holt_edge_of(neighbour));
}

static inline bool holt__is_starting(const struct holt_events *events) {
  return events->is_starting;
}

static inline bool holt__has_listened(const struct holt_events *events) {
  return events->was_heard || (holt__is_starting(events) && holt_graph_has_former_interest(events->graph));
}

/* A client has neither checkpoints nor repairs. */
static inline bool holt__can_repair(const struct holt_events *events) {
  return !events->gateway.is_sparse;
}

/* Whether the advert of the remote's present boot has arrived, over any link. */
static inline bool holt__is_in_graph(const struct holt_events_link *el) {
  const struct holt_vertex *vertex = holt_graph_find(el->events->graph, holt_link_boot(el->link));
  return vertex != NULL && holt_graph_has_advert(vertex);
}

static inline void holt__start_ticking(struct holt_events *events) {
  if (!holt_timer_is_active(&events->tick)) holt_timer_start(&events->tick, HOLT_TICK_MS);
}

/* Something of this origin has come over the link. */
struct holt_origin *holt__origin_over(struct holt_events_link *el, uint64_t boot, struct holt_buf name);

/* The bytes of a valid EVENT, or of a TREE_EVENT without its mask; and their fields. Both are borrowed. */
struct holt_buf holt__event_body(const struct holt_msg *event);
struct holt_wire_event holt__event_read(const struct holt_msg *event);

/* --- The history of this boot ------------------------------------------------------------------------ */

void holt__lifeline_init(struct holt_events *events);
void holt__lifeline_free(struct holt_events *events);
/* These two are for the links to neighbours. */
void holt__lifeline_link_up(const struct holt_events_link *el);
void holt__lifeline_link_down(struct holt_events *events);
/* The links are about to close. */
void holt__lifeline_part(struct holt_events *events);
bool holt__has_parted(const struct holt_events *events);
/* The time since the first link came up; 0 before that. */
uint64_t holt__linked_for_ms(const struct holt_events *events);
/* From this time on, own events have waited for the first link. */
uint64_t holt__first_dial_ms(const struct holt_events *events);
/* Whether `at_ms` is before the first or the latest link came up, or less than `within_ms` after that. */
bool holt__came_with_first_link(const struct holt_events *events, uint64_t at_ms, uint64_t within_ms);
bool holt__came_with_last_link(const struct holt_events *events, uint64_t at_ms, uint64_t within_ms);
/* Whether this boot has lost a link, or has got one more than `setup_ms` after its first. */
bool holt__has_relinked(const struct holt_events *events, uint64_t setup_ms);
/* Whether this boot has lost a link, and has subscribed to nothing new since the first such loss. */
bool holt__has_only_moved(const struct holt_events *events);

/* --- Reports ----------------------------------------------------------------------------------------- */

void holt__gaps_init(struct holt_events *events);
void holt__gaps_free(struct holt_events *events);
/* So many events are lost for this neighbour, and no record of them is left. */
void holt__unreported_note(struct holt_events *events, const char *name, uint64_t count);
void holt__unreported_warn(void *events);

/* An event has found no room for this receiver, which has not dealt with one of `lag_ms` ago. */
void holt__slow_note(struct holt_events *events, const char *name, uint64_t lag_ms, bool is_stalled);
void holt__slow_free(struct holt_events *events);

void holt__trace(struct holt_events *events, enum holt_step_kind kind, const struct holt_wire_event *event);
void holt__trace_link(struct holt_events *events, enum holt_step_kind kind, uint64_t boot, uint64_t sequence,
                      const struct holt_link *link);

#endif /* HOLT_EVENTS_CORE_CORE_H */
