/* events_impl.h - what the files of events/ share. Each file uses only those below it:
 *
 *   events.c      what happens to the edges; life
 *   emit.c        own events
 *   receive.c     events, summaries and last numbers that arrive
 *   last.c        the tick: holes close, and neighbours are told the last numbers
 *   tree.c        this node's tree; with graft.c, see tree.h
 *   flush.c       a round trip through the graph
 *   checkpoint.c  what a node that closes leaves for its next start
 *   backlog.c     what a link carries after an outage, or after its node was forgotten
 *   send.c        an event goes into the buffers of links
 *   subs.c        subscriptions and their groups
 *   event.c       one event between its link, its handlers and the links onward
 *   confirm.c     a listener in a tree confirms its events
 *   unsent.c      summaries of the events that a link does not carry
 *   border.c      events that a neighbour may not hear, by the rules of its certificate
 *   gate.c        emitters that wait for room
 *   report.c      gaps, slow receivers and the steps of events
 *   origins.c     what has been seen of each origin: duplicates, holes, gaps
 *   summary.c     lists of summaries, and their bytes */
#ifndef HOLT_EVENTS_EVENTS_IMPL_H
#define HOLT_EVENTS_EVENTS_IMPL_H

#include "base/state.h"
#include "events/events.h"
#include "events/gate.h"
#include "events/tree.h"
#include "graph/bug.h"

/* The bit of all links that found no bit of their own: what they carry is never known to be dropped
 * everywhere. */
#define HOLT_SLOT_SHARED    ((uint64_t)1 << 63)
#define HOLT_SPARES_MAX     4096
#define HOLT_HOLES_MAX      1024  /* ranges kept per origin, then the oldest closes early */
#define HOLT_ORIGINS_MAX    65536 /* then the one silent for longest is forgotten */
#define HOLT_ORIGINS_KEPT   256   /* so many stay, however long they are silent */
#define HOLT_TAKEN_MAX      8     /* trees of one origin that flooding has not caught up with */
#define HOLT_SLOW_MAX       64
#define HOLT_HOLE_MS        5000  /* how long a hole may still be filled */
#define HOLT_SPARSE_HOLE_MS 30000 /* the same at a sparse node: its neighbour may resend for so long */
#define HOLT_TICK_MS        250
#define HOLT_MISSED_MAX     1000 /* forgotten neighbours that are told what they missed */
#define HOLT_LAST_MS        1000 /* neighbours are told the last numbers this often */

/* --- State ------------------------------------------------------------------------------------------- */

/* The subscriptions of one subject, in the order they were made. */
struct holt_match {
  struct holt_sub **subs;
  size_t count, cap;
  size_t len; /* 0: subscriptions have changed since */
  char subject[HOLT_SUBJECT_MAX];
};

struct holt_subs {
  struct holt_list all;
  struct holt_list dead;
  struct holt_trie index;
  uint64_t made;
  struct holt_match latest;
};

struct holt_hole {
  uint64_t from, to;
  uint64_t since_ms;
  uint64_t lost_max;  /* so many of its events at most were for this node */
  uint64_t reporters; /* links (by slot) that said that they do not bring it */
  uint8_t told;       /* kinds of reports that have been passed on */
  bool is_silent;     /* lies before the first event seen: closes without gap */
};

enum holt_report_kind { HOLT_REPORT_DROPPED = 1, HOLT_REPORT_WITHHELD = 2, HOLT_REPORT_PASSED = 4 };

/* The link of `slot` (a bit of carriers) does not bring the numbers from..to. */
struct holt_report {
  enum holt_report_kind kind;
  uint64_t from, to, slot, lost_max;
};

struct holt_span {
  uint64_t from, to;
};

/*  UNHEARD ──it announces its first event──> EXPECTED ──a number, flooded or by a tree──> HEARD
 *     └──a number; those below it are a silent hole─────────────────────────────────────────^ */
enum holt_origin_state { HOLT_ORIGIN_UNHEARD, HOLT_ORIGIN_EXPECTED, HOLT_ORIGIN_HEARD };

struct holt_origin {
  struct holt_list node;    /* by last use, in origins->used */
  struct holt_list changed; /* in origins->changed */
  struct holt_list holed;   /* in origins->holed, or alone */
  uint64_t change;          /* number of its last change */
  uint64_t boot;
  char *name; /* owned; "" while unknown */
  enum holt_origin_state state;
  uint64_t highest;
  void *data; /* see holt_origin_data */
  struct {
    uint64_t arrived, handled;
  } before; /* how far an earlier start of this node has come (checkpoint.c) */

  uint64_t first_ms, last_ms;
  bool knows_us;           /* a summary of its events had this node in its audience */
  uint64_t carriers;       /* links (by slot) over which something of this origin came */
  struct holt_hole *holes; /* ascending */
  size_t hole_count, hole_cap;
  struct holt_span *taken; /* ascending: numbers of which a tree has brought all events for this node */
  size_t taken_count;
};

/* `count` events of the span are lost. */
typedef void (*holt_gap_cb)(void *arg, const struct holt_origin *origin, struct holt_span span,
                            uint64_t count);

struct holt_origins {
  struct holt_map by_boot;
  struct holt_list used;
  struct holt_list changed;   /* by the last change of their highest number, newest last */
  uint64_t changes;           /* so far, of all */
  struct holt_list holed;     /* those with holes */
  struct holt_origin *latest; /* the one asked for last */
  uint64_t forget_ms;
  size_t hole_count; /* in all origins */
  bool is_sparse;    /* see struct holt_events_gateway */
  holt_gap_cb on_gap;
  void *arg;
};

/* The last outage of one link. */
struct holt_backlog {
  bool was_down;
  bool has_drops;                /* some from before the link came up are not told yet */
  uint64_t down_ms, down_change; /* when it began, and the changes of interest then */
  struct holt_set widened;       /* ids of the nodes that subscribed during it */
};

/* Consecutive events of one origin that went through this node. */
struct holt_run {
  struct holt_list node;
  struct holt_wire_range range;
  uint64_t accounted[]; /* by the index of a link: the last number sent to it, or in a summary for it */
};

struct holt_runs {
  struct holt_map by_boot;
  struct holt_list all;
  struct holt_run *latest;
};

struct holt_flushes {
  struct holt_list waves;
  size_t wave_count;
  struct holt_wave *own;
  struct holt_list waiting, riding; /* callers: for the next own wave, and of the present one */
  struct holt_timer begin;
};

/* What events/ keeps of an edge. */
struct holt_events_link {
  struct holt_list node; /* in events->links; alone if the edge is no neighbour */
  struct holt_edge *edge;
  struct holt_link *link;
  uint64_t made_ms;
  uint64_t slot;                /* its bit in holt_origin.carriers */
  uint64_t told_changes;        /* last numbers were told up to this change … */
  uint64_t told_sequence;       /* … and of our own events up to this one */
  struct holt_list blocked;     /* events that wait for its credit to be acknowledged */
  struct holt_gate gate;        /* emitters that wait for it */
  struct holt_summaries drops;  /* of what left its buffer: sent in that place */
  struct holt_summaries passed; /* of what never entered it: sent behind it */
  struct holt_backlog backlog;
  struct holt_writer checkpoint;  /* of the remote's last close */
  struct holt_withheld *withheld; /* see border.c; NULL: nothing ever was */
};

/* An event that is handed out, or waits for the credit of a link. */
struct holt_delivery {
  struct holt_event event;    /* first */
  struct holt_events *events; /* NULL after holt_events_free */
  struct holt_list node;      /* in events->deliveries */
  struct holt_list blocked;   /* in `blocked` of a link, one link at a time */
  struct holt_graft *graft;   /* NULL, or the one that confirms it … */
  struct holt_list open;      /* … and its node there */
  uint32_t refs, owed;
  bool is_repeated;       /* its listeners have had it, its groups perhaps not */
  struct holt_edge *from; /* retained; NULL: see holt_events_emit_to_all */
  uint64_t number;        /* at its link */
  struct holt_msg *msg;   /* of a spare it may be NULL */
  size_t msg_bytes;       /* room in it */
};

struct holt_events {
  struct holt_overlay *overlay;
  struct holt_env *env; /* from here to `frame_max`: as in the overlay, for the path of an event */
  struct holt_graph *graph;
  const char *name;
  size_t name_len;
  uint64_t boot, buffer_timeout_ms;
  uint32_t frame_max;
  const struct holt_events_ops *ops;
  void *arg;
  struct holt_events_gateway gateway;
  void *gateway_arg;
  size_t tap_count;
  uint64_t sequence;
  struct holt_subs subs;
  bool was_heard; /* there has been a subscription or a tap */
  struct holt_origins origins;
  struct holt_list links; /* of the neighbours */
  uint64_t slots;         /* bits given to links */
  struct holt_list deliveries, spares;
  unsigned spare_count;
  struct holt_gates gates;
  struct holt_timer tick, prune;
  uint64_t told_ms; /* when last numbers were told */
  struct holt_runs runs;
  struct holt_flushes flushes;
  struct holt_trees trees;
  struct {
    size_t count;       /* of subscriptions in groups */
    uint64_t oldest_ms; /* see holt_events_take_oldest_ms: its birth; UINT64_MAX: none */
    uint8_t choices[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
    size_t choices_len; /* those of the event that was emitted last */
  } groups;
  struct holt_list missed; /* see backlog.c */
  size_t missed_count;
  struct holt_writer scratch;
  struct holt_wire_range gap; /* the origin of lost events that are not reported yet … */
  uint64_t gap_count;         /* … and how many */
  struct holt_post no_peer;   /* reports events without a peer … */
  uint64_t no_peer_untold;    /* … and how many there are */
  size_t own_backlog;         /* see holt_events_own_backlog */
  bool is_heard_here;         /* the event that is being emitted */
  struct holt_slow *slow;
  size_t slow_count;
  struct holt_trace *trace; /* NULL: steps are not kept */
  struct holt_events_stats stats;
};

static inline struct holt_events_link *holt__link_at(const struct holt_edge *edge) {
  return edge->data[HOLT_LAYER_EVENTS];
}

static inline struct holt_events_link *holt__link_of(const struct holt_neighbour *neighbour) {
  return holt__link_at(holt_edge_of(neighbour));
}

static inline void holt__start_ticking(struct holt_events *events) {
  if (!holt_timer_is_active(&events->tick)) holt_timer_start(&events->tick, HOLT_TICK_MS);
}

/* --- orphans.c --------------------------------------------------------------------------------------- */

/* The link gives up this message (borrowed), or with NULL all that it holds. */
void holt__orphans_give_up(struct holt_events *events, struct holt_events_link *el,
                           const struct holt_msg *msg);
/* Report the events for the pools of dead neighbours. Returns whether a later tick has to look again. */
bool holt__orphans_watch(struct holt_events *events);

/* --- origins.c --------------------------------------------------------------------------------------- */

void holt__origins_init(struct holt_origins *origins, uint64_t forget_ms, holt_gap_cb on_gap, void *arg);
void holt__origins_free(struct holt_origins *origins);
struct holt_origin *holt__origins_get(struct holt_origins *origins, uint64_t boot, struct holt_buf name,
                                      uint64_t now_ms);
/* Forget those that have been silent for `forget_ms`. True: more than HOLT_ORIGINS_KEPT are left. */
bool holt__origins_prune(struct holt_origins *origins, uint64_t now_ms);
/* The origin emits its first event: no hole of it is silent. Its name comes with its first number. */
void holt__origins_expect(struct holt_origins *origins, uint64_t boot, uint64_t now_ms);
/* Enter one event. */
enum holt_seen holt__origin_see(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                                uint64_t now_ms);
/* A tree has brought the event `span.to`; `span.from` was its first, and `flooded` the last number before the
 * tree. False: the event is to be ignored, and so are all later ones of this tree. */
bool holt__origin_take(struct holt_origins *origins, struct holt_origin *origin, uint64_t flooded,
                       struct holt_span span, uint64_t now_ms);
/* What a flooded event that was `seen` so is to the handlers, if `taken_count` is not 0. */
enum holt_seen holt__origin_beside_tree(const struct holt_origin *origin, uint64_t number,
                                        enum holt_seen seen);
/* The last number below which this node lacks nothing. */
uint64_t holt__origin_settled(const struct holt_origin *origin);
/* Numbers that are missing here, and of which this is the first report of its kind, are handed to `each` in
 * ranges. Those that every link that carries the origin has reported are given up at once. */
void holt__origin_report(struct holt_origins *origins, struct holt_origin *origin,
                         const struct holt_report *report, uint64_t now_ms,
                         void (*each)(void *arg, uint64_t from, uint64_t to), void *arg);
/* Numbers above the highest that neither this node nor one behind it needs. */
void holt__origin_pass(struct holt_origins *origins, struct holt_origin *origin, uint64_t from, uint64_t to,
                       uint64_t now_ms);
/* A neighbour says that `number` was the last: what is missing up to it may come for five more seconds. */
void holt__origin_last(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                       uint64_t now_ms);
/* The link of `slot`, made at `since_ms`, is gone: it carries nothing any more. */
void holt__origins_forget_slot(struct holt_origins *origins, uint64_t slot, uint64_t since_ms);
/* Give up the holes that are old enough. */
void holt__origins_close_holes(struct holt_origins *origins, uint64_t now_ms);

/* --- report.c ---------------------------------------------------------------------------------------- */

/* Something of this origin has come over the link. */
struct holt_origin *holt__origin_over(struct holt_events *events, struct holt_events_link *el, uint64_t boot,
                                      struct holt_buf name);
void holt__on_gap(void *events, const struct holt_origin *origin, struct holt_span span, uint64_t count);
/* An event has found no room for this receiver, which has not dealt with one of `lag_ms` ago. */
void holt__slow_note(struct holt_events *events, const char *name, uint64_t lag_ms, bool is_stalled);
void holt__trace(struct holt_events *events, enum holt_step_kind kind, const struct holt_wire_event *event,
                 struct holt_buf text);
void holt__trace_link(struct holt_events *events, enum holt_step_kind kind, uint64_t boot, uint64_t sequence,
                      const struct holt_link *link);

/* --- border.c ------------------------------------------------------------------------------------- */

/* These events are not for the node at the other end: it is told soon that it does not miss them. */
void holt__border_withhold(struct holt_events_link *el, const struct holt_wire_range *range);
/* A neighbour has withheld them from this node. */
void holt__border_hear(struct holt_events *events, struct holt_events_link *from,
                       const struct holt_wire_range *range);
/* Whether there is something to tell, and telling it. */
bool holt__border_has_news(const struct holt_events_link *el);
void holt__border_tell(struct holt_events_link *el);
void holt__border_tell_all(struct holt_events *events);
/* The link is up, and its remote may be another than the events in the buffer were meant for. */
void holt__border_open(struct holt_events_link *el);

/* --- unsent.c ---------------------------------------------------------------------------------------- */

/* These numbers count as passed over on each link for which holt__unsent_except is not called. */
struct holt_run *holt__unsent_begin(struct holt_events *events, uint64_t boot, struct holt_buf origin,
                                    uint64_t from, uint64_t to);
void holt__unsent_except(struct holt_events *events, struct holt_run *run, struct holt_events_link *el,
                         uint64_t from);
/* End all runs: what they have passed over becomes summaries. */
void holt__unsent_settle(struct holt_events *events);
/* Settle, and tell all links. */
void holt__unsent_tell_all(struct holt_events *events);
/* Put the summaries of a link into its buffer. */
void holt__unsent_tell(struct holt_events *events, struct holt_events_link *el);
void holt__unsent_dropped(struct holt_events *events, struct holt_events_link *el,
                          const struct holt_msg *msg);
void holt__unsent_hear(struct holt_events *events, struct holt_events_link *from,
                       const struct holt_summary *summary);

/* --- event.c ----------------------------------------------------------------------------------------- */

/* The event of a message that came in, with a copy of its bytes. NULL when memory is out. */
struct holt_delivery *holt__delivery_new(struct holt_events *events, struct holt_edge *from,
                                         const struct holt_link_message *message,
                                         const struct holt_wire_event *wire);
void holt__deliveries_free(struct holt_events *events);

/* --- subs.c ------------------------------------------------------------------------------------------ */

void holt__subs_init(struct holt_subs *subs);
void holt__subs_free(struct holt_subs *subs);
struct holt_sub *holt__subs_add(struct holt_subs *subs, const char *pattern, size_t len, holt_event_cb cb,
                                void *arg);
void holt__subs_remove(struct holt_subs *subs, struct holt_sub *sub);
/* Whether this is the subject asked for last, and so a good one. */
bool holt__subs_is_latest(const struct holt_subs *subs, const char *subject, size_t len);
/* Valid until the next call; skip those that are dead. */
const struct holt_match *holt__subs_match(struct holt_subs *subs, const char *subject, size_t len);

void holt__hand_out(struct holt_events *events, struct holt_delivery *e, const struct holt_match *match);

/* --- send.c ------------------------------------------------------------------------------------------ */

/* Behind the summaries of what came before it. */
void holt__send(struct holt_events *events, struct holt_events_link *el, struct holt_msg *msg);
/* Send `msg` for the event, which is not acknowledged before the link has credit for it. */
void holt__pass(struct holt_events *events, struct holt_events_link *el, struct holt_delivery *e,
                struct holt_msg *msg);
/* Pass an event on over the other links that want it. */
void holt__forward(struct holt_events *events, struct holt_delivery *e, const struct holt_wire_event *wire);
/* Send an own event. With `may_drop`, a stalled link without room does not get it. */
void holt__send_own(struct holt_events *events, const struct holt_targets *targets,
                    const struct holt_wire_event *wire, struct holt_msg *msg, bool may_drop);
/* Whether an event that has come may concern the gateway; and sending it there. */
bool holt__is_tapped(const struct holt_events *events, const struct holt_wire_event *wire);
void holt__send_to_taps(struct holt_events *events, struct holt_delivery *e,
                        const struct holt_wire_event *wire);
void holt__note_slow(struct holt_events *events, const struct holt_events_link *el);
/* The link has no room for an emit. Returns HOLT_EAGAIN. */
int holt__wait_for(struct holt_events *events, struct holt_events_link *el, struct holt_buf subject);
/* The event takes the next number. */
void holt__count_emit(struct holt_events *events, const struct holt_wire_event *wire);

/* --- backlog.c --------------------------------------------------------------------------------------- */

void holt__backlog_link_down(struct holt_events *events, struct holt_events_link *el);
void holt__backlog_link_up(struct holt_events *events, struct holt_events_link *el);
void holt__backlog_link_gone(struct holt_events *events, struct holt_events_link *el);
/* A summary has come; `is_flagged`: see holt_summaries_are_backlog. */
void holt__backlog_hear(struct holt_events *events, struct holt_events_link *from,
                        const struct holt_summary *summary, bool is_flagged);
void holt__backlog_free(struct holt_events *events);

/* --- checkpoint.c --------------------------------------------------------------------------------- */

/* The links are about to close. */
void holt__checkpoint_leave(struct holt_events *events);
/* The link is up, and has sent nothing yet. */
void holt__checkpoint_greet(struct holt_events_link *el);
/* KEEP or CHECKPOINT. */
void holt__checkpoint_hear(struct holt_events *events, struct holt_events_link *from,
                           enum holt_gossip_kind kind, struct holt_reader *in);

/* --- flush.c ----------------------------------------------------------------------------------------- */

void holt__flush_init(struct holt_events *events);
void holt__flush_close(struct holt_events *events);
void holt__flush_hear(struct holt_events *events, struct holt_events_link *el, enum holt_gossip_kind kind,
                      struct holt_reader *in);
/* The partner has turned out to be OLD, or is SYNCED. */
void holt__flush_link_ready(struct holt_events *events, struct holt_events_link *el);
/* No answer can be expected over this link. */
void holt__flush_link_lost(struct holt_events *events, struct holt_events_link *el);

/* --- last.c, emit.c ---------------------------------------------------------------------------------- */

void holt__tick_init(struct holt_events *events);
void holt__tell_no_peer(void *events);

#endif /* HOLT_EVENTS_EVENTS_IMPL_H */
