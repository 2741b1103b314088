/* bus_impl.h - how the files of bus/ share their work:
 *
 *   subject.c  subjects and patterns, and which subscriptions an event has
 *   origins.c  what has been seen of each origin: duplicates, holes, gaps
 *   event.c    one event between its link, its handlers and the links onward
 *   bus.c      emitting, receiving, passing on
 *   gossip.c   joins the graph to the links
 *   call.c     requests and replies
 *   relay.h    lists the files for the requests of clients
 *   groups.c   the subscriptions that are in groups
 *   line.c     requests of our own that wait in line for a way with room
 *   held.c     replies and forwarded requests that wait for a route, or for room on it
 *   missed.c   events that forgotten neighbours have missed
 *   checkpoint.c  what a node that closes leaves for its next start
 *   border.c   events that a neighbour may not hear, by the rules of its certificate
 *   gate.c     emitters that wait for room
 *   slow.c     receivers that hold up events
 *
 * interest.h, tree.h and leaves.h list the files that decide where an event goes.
 */
#ifndef HOLT_BUS_BUS_IMPL_H
#define HOLT_BUS_BUS_IMPL_H

#include "base/map.h"
#include "events/events.h"
#include "events/gate.h"
#include "events/groups.h"
#include "events/interest.h"
#include "server/broker_impl.h"
#include "server/relay.h"
#include "events/trace.h"
#include "events/tree.h"
#include "link/rights.h"
#include "wire/trie.h"

/* The bit of all links that found no bit of their own: what they carry is never known to be dropped
 * everywhere. */
#define HOLT_SLOT_SHARED  ((uint64_t)1 << 63)
#define HOLT_SPARES_MAX   4096
#define HOLT_HOLES_MAX    1024  /* ranges kept per origin, then the oldest closes early */
#define HOLT_ORIGINS_MAX  65536 /* then the one silent for longest is forgotten */
#define HOLT_ORIGINS_KEPT 256   /* so many stay, however long they are silent */
#define HOLT_TAKEN_MAX    8     /* trees of one origin that flooding has not caught up with */
#define HOLT_SLOW_MAX     64
#define HOLT_HOLE_MS      5000 /* how long a hole may still be filled */
#define HOLT_LAST_MS      1000 /* neighbours are told the last numbers this often */

/* --- subject.c ------------------------------------------------------------------------------------ */

struct holt_sub {
  struct holt_list node; /* in subs->all, in the order they were made */
  struct holt_trie_item item;
  struct holt_subscription subscription;
  uint64_t number, made_ms;
  bool is_dead;
  struct holt_membership *membership; /* NULL: it is in no group */
  holt_event_cb cb;
  void *arg;
};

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

void holt__subs_init(struct holt_subs *subs);
void holt__subs_free(struct holt_subs *subs);
struct holt_sub *holt__subs_add(struct holt_subs *subs, const char *pattern, size_t len, holt_event_cb cb,
                                void *arg);
void holt__subs_remove(struct holt_subs *subs, struct holt_sub *sub);
/* Whether this is the subject asked for last, and so a good one. */
bool holt__subs_is_latest(const struct holt_subs *subs, const char *subject, size_t len);
/* Valid until the next call; skip those that are dead. */
const struct holt_match *holt__subs_match(struct holt_subs *subs, const char *subject, size_t len);

/* --- origins.c ------------------------------------------------------------------------------------ */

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

struct holt_origin {
  struct holt_list node;    /* by last use, in origins->used */
  struct holt_list changed; /* in origins->changed */
  struct holt_list holed;   /* in origins->holed, or alone */
  uint64_t change;          /* number of its last change */
  uint64_t boot;
  char *name; /* owned; "" while unknown */
  uint64_t highest;
  uint64_t accepted; /* of a client: members have accepted its events up to this number (takeover.c) */
  struct {
    uint64_t arrived, handled;
  } before;         /* how far an earlier start of this node has come (checkpoint.c) */
  uint64_t resumed; /* at a client: `highest` when its connection began */
  struct holt_doubt doubt;
  uint64_t first_ms, last_ms;
  bool knows_us;           /* a summary of its events had this node in its audience */
  bool is_expected;        /* this node was there at its first event */
  uint64_t carriers;       /* links (by slot) over which something of this origin came */
  struct holt_hole *holes; /* ascending */
  size_t hole_count, hole_cap;
  struct holt_span
      *taken; /* ascending: a tree has brought all events of these numbers that were for this node */
  size_t taken_count;
};

enum holt_seen { HOLT_SEEN_NEW, HOLT_SEEN_LATE, HOLT_SEEN_DUPLICATE };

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
  bool is_sparse;    /* at a client: missing numbers are no gap */
  holt_gap_cb on_gap;
  void *arg;
};

void holt__origins_init(struct holt_origins *origins, uint64_t forget_ms, holt_gap_cb on_gap, void *arg);
void holt__origins_free(struct holt_origins *origins);
struct holt_origin *holt__origins_get(struct holt_origins *origins, uint64_t boot, struct holt_buf name,
                                      uint64_t now_ms);
/* Forget those that have been silent for `forget_ms`. Returns whether more than HOLT_ORIGINS_KEPT are left.
 */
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
/* The last number that flooding or a tree has brought; and the last one below which this node lacks nothing.
 */
uint64_t holt__origin_latest(const struct holt_origin *origin);
uint64_t holt__origin_settled(const struct holt_origin *origin);
/* Numbers that are missing here, and of which this is the first report of its kind, are handed to `each` in
 * ranges. Those that every link that carries the origin has reported are given up at once. */
void holt__origin_report(struct holt_origins *origins, struct holt_origin *origin,
                         const struct holt_report *report, uint64_t now_ms,
                         void (*each)(void *arg, uint64_t from, uint64_t to), void *arg);
/* Numbers above the highest that neither this node nor one behind it needs. */
void holt__origin_pass(struct holt_origins *origins, struct holt_origin *origin, uint64_t from, uint64_t to,
                       uint64_t now_ms);
/* A neighbour says that `number` was the last one: what is missing up to it may still come, for five seconds.
 */
void holt__origin_last(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                       uint64_t now_ms);
/* The link of `slot`, made at `since_ms`, is gone: it carries nothing any more. */
void holt__origins_forget_slot(struct holt_origins *origins, uint64_t slot, uint64_t since_ms);
/* Give up the holes that are old enough. */
void holt__origins_close_holes(struct holt_origins *origins, uint64_t now_ms);

/* --- event.c -------------------------------------------------------------------------------------- */

/* What the bus keeps of a link; outlives it while events still point here. */
struct holt_bus_link {
  struct holt_list node;   /* in bus->links, or in leaves->links */
  struct holt_list of_all; /* in bus->all_links */
  bool is_leaf;            /* it leads to a client */
  struct holt_link *link;  /* NULL: gone */
  uint32_t refs;
  uint64_t made_ms;
  uint64_t slot;                   /* its bit in holt_origin.carriers */
  uint64_t told_changes;           /* last numbers were told up to this change … */
  uint64_t told_sequence;          /* … and of our own events up to this one */
  struct holt_list blocked;        /* events that wait for its credit to be acknowledged */
  struct holt_gate gate;           /* emitters that wait for it */
  struct holt_list held;           /* replies and requests that wait for room */
  struct holt_summaries drops;     /* of what left its buffer: sent in that place */
  struct holt_summaries passed;    /* of what never entered it: sent behind it */
  struct holt_relay_link *relay;   /* NULL: it is none between a client and a member */
  struct holt_neighbour neighbour; /* in the graph, unless it leads to a client */
  uint32_t frame_max;              /* of its last connection */
  struct holt_writer parts;        /* of a gossip message */
  struct holt_backlog backlog;
  struct holt_leaf leaf;
  struct holt_writer checkpoint;  /* of the remote's last close */
  struct holt_withheld *withheld; /* see border.c; NULL: nothing ever was */
};

static inline struct holt_bus_link *holt__link_of(const struct holt_neighbour *neighbour) {
  return HOLT_CONTAINER(neighbour, struct holt_bus_link, neighbour);
}

struct holt_bus_event {
  struct holt_event event;  /* first */
  struct holt_bus *bus;     /* NULL once the bus is gone */
  struct holt_list node;    /* in bus->events */
  struct holt_list blocked; /* in bus_link->blocked, one link at a time */
  struct holt_graft *graft; /* NULL, or the one that confirms it … */
  struct holt_list open;    /* … and its place there */
  uint32_t refs, owed;
  bool is_repeated;           /* at a client: its listeners have had it, its groups perhaps not */
  struct holt_bus_link *from; /* NULL: see own.h */
  uint64_t number;            /* at its link */
  struct holt_msg *msg;       /* of a spare it may be NULL */
  size_t msg_bytes;           /* room in it */
};

/* --- call.c --------------------------------------------------------------------------------------- */

#define HOLT_CALL_TRIES_MAX 8 /* responders asked for one call, each of which it surely did not reach */

struct holt_serve {
  struct holt_list node; /* in calls->serves */
  struct holt_trie_item item;
  char subject[HOLT_SUBJECT_MAX + 1];
  size_t len;
  struct holt_service *service;
  holt_serve_cb cb;
  void *arg;
  bool is_exempt;
};

/* A request's place in the line of those of its subject. */
struct holt_place {
  struct holt_list node; /* in line->places; in no list: it does not wait */
  uint64_t id;           /* places of a line are in the order of their ids */
};

/* Requests of one subject that wait, oldest first. */
struct holt_line {
  struct holt_list node; /* in lines->all */
  struct holt_trie_item item;
  struct holt_list places;
};

struct holt_lines {
  struct holt_list all;
  struct holt_trie by_subject;
  struct holt_timer timer; /* runs while anybody waits */
  /* Send what waits at `place` (out of its line by then) if there is room now. False: it goes back. */
  bool (*try_one)(struct holt_place *place);
};

struct holt_calls {
  struct holt_map open; /* our own, by id */
  struct holt_lines lines;
  struct holt_list serves, requests;
  struct holt_trie served;
  struct holt_bus_limits limits;
  uint64_t refused_told_ms; /* when the log last told of a refused request; 0: never */
  uint64_t next_id, turn;
};

void holt__calls_init(struct holt_bus *bus);
/* Every open call of this node ends with HOLT_ECLOSED, on this turn. Relayed ones that were sent go on. */
void holt__calls_close(struct holt_bus *bus);
void holt__calls_free(struct holt_bus *bus);
void holt__calls_on_message(struct holt_bus *bus, struct holt_link *link,
                            const struct holt_link_message *message);
void holt__calls_on_dropped(struct holt_bus *bus, struct holt_msg *msg, bool was_sent);
struct holt_serve *holt__calls_find_serve(struct holt_bus *bus, const char *subject, size_t len);

/* --- line.c --------------------------------------------------------------------------------------- */

#define HOLT_LINE_RETRY_MS                                                                                   \
  10 /* how soon those who wait are tried again, should nothing tell of room before */

void holt__lines_init(struct holt_lines *lines, struct holt_env *env,
                      bool (*try_one)(struct holt_place *place));
/* Somebody waits with this subject: whoever comes later stands behind. */
bool holt__lines_are_busy(const struct holt_lines *lines, const char *subject, size_t len);
/* Wait: behind all smaller ids, before all larger ones. */
void holt__line_wait(struct holt_lines *lines, const char *subject, size_t len, struct holt_place *place);
/* Wait no longer. Harmless for one that does not. */
void holt__line_leave(struct holt_place *place);
/* There may be room: try the first of each line, and the next as long as it goes. */
void holt__lines_try(struct holt_lines *lines);
/* The places stay with their owners. */
void holt__lines_free(struct holt_lines *lines);

/* --- held.c --------------------------------------------------------------------------------------- */

/* The most bytes of waiting replies and forwarded requests. Beyond that, requests go back to their callers,
 * and replies are replaced by a short error. */
#define HOLT_HELD_MAX (64 * 1024 * 1024)

struct holt_held {
  struct holt_list homeless; /* without a route */
  struct holt_post look_again;
  uint64_t bytes;
  uint64_t look_ms; /* earliest time of the next search for expired messages */
};

void holt__held_init(struct holt_bus *bus);
/* Send a request or a reply (reference taken) towards the node of boot `to`: at once, or as soon as there is
 * a route with room, at the latest at `until_ms`. */
void holt__held_send(struct holt_bus *bus, uint64_t to, struct holt_msg *msg, uint64_t until_ms);
/* A link has room again. */
void holt__held_room(struct holt_bus *bus);
/* The routes have changed: waiting messages may have one. */
void holt__held_ways_changed(struct holt_bus *bus);
/* The link went down, or is about to be freed. */
void holt__held_link_down(struct holt_bus *bus, struct holt_bus_link *bl);
/* Whether replies wait that can still be sent. */
bool holt__held_are_owed(const struct holt_bus *bus);
/* The node closes: requests go back, and callers get a short error instead of the large replies that wait. */
void holt__held_give_up(struct holt_bus *bus);
void holt__held_free(struct holt_bus *bus); /* when all links are gone */

/* --- missed.c ------------------------------------------------------------------------------------- */

#define HOLT_MISSED_MAX    1000
#define HOLT_MISSED_RANGES 16

/* The link is about to be freed: keep the missed ranges that its remote has not been told about. */
void holt__missed_keep(struct holt_bus *bus, struct holt_bus_link *bl);
/* The link is up: report the events that its remote missed before it was forgotten. */
void holt__missed_tell(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__missed_free(struct holt_bus *bus);

/* --- checkpoint.c --------------------------------------------------------------------------------- */

/* The links are about to close. */
void holt__checkpoint_leave(struct holt_bus *bus);
/* The link is up, and has sent nothing yet. */
void holt__checkpoint_greet(struct holt_bus *bus, struct holt_bus_link *bl);
/* KEEP or CHECKPOINT. */
void holt__checkpoint_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                           struct holt_reader *in);

/* --- border.c ------------------------------------------------------------------------------------- */

/* These events are not for the node at the other end: it is told soon that it does not miss them. */
void holt__border_withhold(struct holt_bus *bus, struct holt_bus_link *bl,
                           const struct holt_wire_range *range);
/* A neighbour has withheld them from this node. */
void holt__border_hear(struct holt_bus *bus, struct holt_bus_link *from, const struct holt_wire_range *range);
/* Whether there is something to tell, and telling it. */
bool holt__border_has_news(const struct holt_bus_link *bl);
void holt__border_tell(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__border_tell_all(struct holt_bus *bus);
/* The link is up, and its remote may be another than the events in the buffer were meant for. */
void holt__border_open(struct holt_bus *bus, struct holt_bus_link *bl);

/* --- slow.c --------------------------------------------------------------------------------------- */

/* An event has found no room for this receiver, which has not dealt with one of `lag_ms` ago. */
void holt__slow_note(struct holt_bus *bus, const char *name, uint64_t lag_ms, bool is_stalled);

/* --- bus.c ---------------------------------------------------------------------------------------- */

struct holt_bus {
  struct holt_env *env;
  struct holt_links *node_links;
  const struct holt_bus_ops *ops;
  void *arg;
  uint64_t boot, sequence;
  uint64_t started_ms;
  char name[HOLT_NAME_MAX + 1];
  size_t name_len;
  uint64_t buffer_timeout_ms;
  uint32_t frame_max;
  struct holt_subs subs;
  struct holt_origins origins;
  struct holt_list links;     /* without those to clients … */
  struct holt_list all_links; /* … and with them */
  struct holt_list events;
  struct holt_gates gates;
  struct holt_slow *slow;
  size_t slow_count;
  struct holt_list spares; /* events kept for the next ones */
  unsigned spare_count;
  struct holt_timer timer; /* holes, and telling last numbers */
  uint64_t slots;          /* bits given to links */
  uint64_t told_ms;        /* when last numbers were told */
  size_t link_count;       /* of `links` */
  bool is_client;
  struct holt_leaves leaves;
  struct holt_uplink uplink;
  struct holt_graph *graph;
  struct holt_gossip gossip;
  struct holt_runs runs;
  struct holt_flushes flushes;
  struct holt_trees trees;
  struct holt_writer scratch;
  struct holt_wire_range gap; /* the origin of lost events that are not reported yet … */
  uint64_t gap_count;         /* … and how many */
  bool is_flooding;           /* see holt_bus_flood */
  struct holt_groups groups;
  struct holt_calls calls;
  struct holt_relay relay;
  struct holt_held held;
  struct holt_list missed;
  size_t missed_count;
  struct holt_post no_peer; /* reports events without a peer … */
  uint64_t no_peer_untold;  /* … and how many there are */
  size_t own_backlog;       /* bytes; see own.h */
  bool is_heard_here;       /* the event that is being emitted */
  bool was_heard;           /* there has been a subscription */
  bool is_withdrawn;        /* it serves only its own calls */
  bool is_closed;
  bool is_sealed;           /* see holt_bus_seal */
  struct holt_trace *trace; /* NULL: steps are not kept */
  struct holt_bus_stats stats;
};

struct holt_bus_link *holt__bus_link(struct holt_bus *bus, struct holt_link *link);
/* A range of one number. */
struct holt_wire_range holt__bus_range(uint64_t boot, struct holt_buf origin, uint64_t number);
/* A message for housekeeping, of bounded size. Never NULL. */
struct holt_msg *holt__bus_quiet_msg(struct holt_bus *bus, enum holt_wire_type type, size_t len);
/* Something of this origin has come over the link. */
struct holt_origin *holt__bus_origin_over(struct holt_bus *bus, struct holt_bus_link *bl, uint64_t boot,
                                          struct holt_buf name);
/* A neighbour that may not emit everything speaks for itself only: a false number or advert would keep events
 * of others from their handlers. */
bool holt__bus_may_speak_of(const struct holt_bus_link *bl, uint64_t boot);

/* Steps that flooding and trees share. */
void holt__bus_trace(struct holt_bus *bus, enum holt_step_kind kind, const struct holt_wire_event *event,
                     struct holt_buf text);
void holt__bus_start_ticking(struct holt_bus *bus);
/* False: it is malformed, or its subject is. */
bool holt__bus_read_event(struct holt_bus *bus, struct holt_buf body, struct holt_wire_event *wire);
/* Behind the summaries of what came before it. */
void holt__bus_send(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_msg *msg);
/* The event is not acknowledged before the link has credit for it. */
void holt__bus_pass_on(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_bus_event *e);
/* The same with another message in the place of the event's own. */
void holt__bus_pass_as(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_bus_event *e,
                       struct holt_msg *msg);
/* With `may_drop`, a stalled link without room does not get it. */
void holt__bus_send_own(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_msg *msg, bool may_drop);
/* Report lost events of this node's own subscriptions, at the end of the message or the tick. */
void holt__bus_note_gap(struct holt_bus *bus, const struct holt_origin *origin, uint64_t count);
void holt__bus_tell_gap(struct holt_bus *bus);
void holt__bus_hand_out(struct holt_bus *bus, struct holt_bus_event *e, const struct holt_match *match);
/* The link has no room for an emit. Returns HOLT_EAGAIN. */
int holt__bus_wait_for(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf subject);
/* The event takes the next number. */
void holt__bus_count_emit(struct holt_bus *bus, const struct holt_wire_event *wire);
/* The EVENT message of an own event; NULL when memory is out. */
struct holt_msg *holt__bus_event_msg(const struct holt_wire_event *wire, uint64_t born_ms);
/* Flood an own event that a tree has not got confirmed. It waits for no room. */
void holt__bus_flood_again(struct holt_bus *bus, const struct holt_wire_event *wire, struct holt_msg *msg);

/* The event of a message that came in, with a copy of its bytes. NULL when memory is out. */
struct holt_bus_event *holt__event_new(struct holt_bus *bus, struct holt_bus_link *from,
                                       const struct holt_link_message *message,
                                       const struct holt_wire_event *wire);
void holt__event_free(struct holt_bus_event *e); /* one that nothing refers to */
/* Whether a handler of this node has neither returned from it nor parked. */
bool holt__event_is_unhandled(const struct holt_bus_event *e);
void holt__bus_link_release(struct holt_bus_link *bl);

#endif /* HOLT_BUS_BUS_IMPL_H */
