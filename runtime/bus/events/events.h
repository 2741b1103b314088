/* events.h - events to every node reachable over any graph of links: subscriptions, flooding, duplicates,
 * gaps.
 *
 * An event is (origin boot, sequence). Each node handles it once per boot, in order per origin, and passes it
 * on over its other links behind which a node listens to it. Call from the loop's thread only. Durations are
 * milliseconds. */
#ifndef HOLT_EVENTS_EVENTS_H
#define HOLT_EVENTS_EVENTS_H

#include "bus/events/origins/origin.h"
#include "bus/overlay/overlay.h"

struct holt_events;

/* One event on its way to the handlers of this node. Valid until holt_event_done. Fields are read-only. */
struct holt_event {
  const char *subject; /* NUL-terminated */
  size_t subject_len;
  const char *origin; /* name of the emitting node */
  uint64_t boot;      /* boot id of the emitting node */
  uint64_t sequence;  /* number of the event at that boot */
  struct holt_buf payload;
  uint8_t codec; /* id of the codec that made the payload */
  uint8_t hops;  /* links it came over; 1 from a neighbour */
  bool late;     /* arrived after events that were emitted later */
};

/* An event for a subscription; runs inside the loop, so no Lua here. The receiver owes one holt_event_done
 * for each time it is called: at once, or later; until then the event counts against its link's credit. */
typedef void (*holt_event_cb)(void *arg, struct holt_event *event);

/* What a bridge says about an event whose payload has no room for it. */
enum { HOLT_EVENT_IMPORTED = 1, HOLT_EVENT_RETAINED = 2 };
uint8_t holt_event_flags(const struct holt_event *event);
/* Its trace context as it came, unchecked, or no bytes. Borrowed from the event. */
struct holt_buf holt_event_context(const struct holt_event *event);
/* Milliseconds since the event was emitted, as far as the nodes on its way could tell. */
uint64_t holt_event_age_ms(const struct holt_event *event);
/* A handler is called for the event. A stop needs to know that, since the next start must not repeat it. */
void holt_event_note_begun(const struct holt_event *event);
/* The subscription has handled the event or its handler has parked. The event is gone when all are done. */
void holt_event_done(struct holt_event *event);
/* Keep an event beyond holt_event_done (for a handler that parked). Pair with holt_event_release. */
void holt_event_retain(struct holt_event *event);
void holt_event_release(struct holt_event *event);

/* --- Subscriptions ----------------------------------------------------------------------------------- */

/* Fields are read-only. */
struct holt_sub {
  struct holt_list node; /* in the order they were made */
  struct holt_trie_item item;
  struct holt_subscription subscription;
  uint64_t number, made_ms;
  bool is_dead;
  bool hears_own;                /* see holt_events_hear_own */
  struct holt_offer *membership; /* NULL: it is in no group */
  uint64_t departure;            /* orders the subscriptions that are leaving their groups */
  uint64_t resigned_ms;          /* see holt_events_resign; 0: it has not */
  holt_event_cb cb;
  void *arg;
};

/* Subscribe to a valid pattern. Order among subscriptions is the order they were made in. */
struct holt_sub *holt_events_subscribe(struct holt_events *events, const char *pattern, size_t len,
                                       holt_event_cb cb, void *arg);
/* No further call of its callback; events handed out before are still owed their holt_event_done. */
void holt_events_unsubscribe(struct holt_events *events, struct holt_sub *sub);
/* The `arg` of the oldest subscription with this very pattern and callback, or of the next one `after`. NULL:
 * none. */
void *holt_events_subscriber(struct holt_events *events, const char *pattern, size_t len, holt_event_cb cb,
                             const struct holt_sub *after);

/* The new subscription, which is in no group, also gets the events that this node emits: their *echoes*. */
void holt_events_hear_own(struct holt_events *events, struct holt_sub *sub);
bool holt_event_is_echo(const struct holt_event *event);
/* Whether some echo is not done. */
bool holt_events_has_echoes(const struct holt_events *events);

/* Whether anything has subscribed so far; while the node starts, its former start counts too. */
bool holt_events_has_listened(const struct holt_events *events);

/* The owner is about to make its first subscriptions. Until holt_events_end_start, or for `timeout_ms`, the
 * events that other nodes have kept for this one wait for them, within `bytes_max`
 * (startup/pending_events.c). Call it before the first link. */
void holt_events_begin_start(struct holt_events *events, uint64_t timeout_ms, size_t bytes_max);
/* The owner cannot say when its first subscriptions are made. So an event that all former patterns have had
 * is dropped: a later subscription would take it for a new one. */
void holt_events_keep_unserved_only(struct holt_events *events);
/* Kept events that no subscription has covered become a gap. Harmless without a start. A node that has begun
 * to stop leaves them to its next start. */
void holt_events_end_start(struct holt_events *events);
/* This member has run before. While no neighbour tells what it listened to then, all events wait for the
 * first subscriptions. Call it before the first link. */
void holt_events_note_restart(struct holt_events *events);
/* This member has a data directory. `checkpoint` (borrowed, perhaps empty) is from its last close.
 * Unless it is empty, `used_cb` runs when the start ends: after a crash, it would make all later events a
 * gap. */
void holt_events_load_checkpoint(struct holt_events *events, struct holt_buf checkpoint, void *arg,
                                 void (*used_cb)(void *arg));
/* Append how far the handlers have come with the events of each client. Call it after holt_events_part. */
void holt_events_save_checkpoint(struct holt_events *events, struct holt_writer *out);
/* This client has had a member before, perhaps the former start of this node. No neighbour may be left to
 * tell what that start listened to, so all events of this connection wait for the first subscriptions. */
void holt_events_note_return(struct holt_edge *client);

/* X(answer, name): whether this start continues where the last start of its name has stopped. */
#define HOLT_RESUMED_ANSWERS(X)                                                                              \
  X(HOLT_RESUMED_NO_LINK, "no_link") /* The hubs have yet to answer. Each other answer is final. */          \
  X(HOLT_RESUMED_YES, "yes")                                                                                 \
  X(HOLT_RESUMED_NO_CHECKPOINT, "no_checkpoint")                                                             \
  X(HOLT_RESUMED_INCOMPLETE, "incomplete")                                                                   \
  X(HOLT_RESUMED_NO_WITNESS, "no_witness")

enum holt_resumed {
#define X(answer, name) answer,
  HOLT_RESUMED_ANSWERS(X)
#undef X
};
enum holt_resumed holt_events_resumed(const struct holt_events *events);

/* The caller owns the memory. To stop waiting, it removes `node` from its list. */
struct holt_resumed_waiter {
  struct holt_list node;
  void (*cb)(void *arg); /* It runs once: when the answer is final, or when the node begins to close. */
  void *arg;
};
/* The node is open, and the answer is still HOLT_RESUMED_NO_LINK. */
void holt_events_await_resumed(struct holt_events *events, struct holt_resumed_waiter *waiter);
/* The script asks for the answer, so it relies on a gap for each event that it misses after a yes. */
void holt_events_note_asked(struct holt_events *events);
/* The node stops, and work that an event or a gap may have caused has not come to its end. */
void holt_events_note_unfinished(struct holt_events *events);
/* The script has stopped waiting, and may reload its state. With a neighbour, the answer becomes final. */
void holt_events_note_unanswered(struct holt_events *events);
/* No other start has this node's name. Call it before the first link. */
void holt_events_note_unnamed(struct holt_events *events);

#define HOLT_MEMBERSHIPS_MAX 256 /* of one node */

/* Make a new subscription a member of `group` (borrowed); it stays one until it ends. Its pattern has at most
 * HOLT_GROUP_PATTERN_MAX bytes, and the node has fewer than HOLT_MEMBERSHIPS_MAX memberships. */
void holt_events_enrol(struct holt_events *events, struct holt_sub *sub, const char *group);
size_t holt_events_memberships(const struct holt_events *events);
/* A member that leaves is chosen only where none stays. It still gets the events that it is chosen for. */
void holt_events_set_leaving(struct holt_events *events, struct holt_sub *sub, bool is_leaving);
/* It leaves for good. If no other node is in the group, it gets no event from after this call. */
void holt_events_resign(struct holt_events *events, struct holt_sub *sub);
/* The present age of the oldest event that members have heard since the last call; 0: there was none. */
uint64_t holt_events_take_oldest_ms(struct holt_events *events);

/* The caller owns the memory. `cb` runs once, on a later turn: with 0, or HOLT_ECLOSED. */
struct holt_events_flush {
  struct holt_list node;
  void (*cb)(void *arg, int status);
  void *arg;
  bool asks_to_keep; /* nodes that are starting keep all later events for their subscriptions
                        (startup/pending_events.c) */
};
/* Wait until this node and all that it is connected with, over any number of links, know each other's
 * subscriptions. HOLT_ECLOSED: `cb` will not run. */
int holt_events_flush(struct holt_events *events, struct holt_events_flush *flush);
void holt_events_flush_cancel(struct holt_events_flush *flush); /* harmless after `cb` */
/* A neighbour whose answer is missing, or NULL. Borrowed until the loop turns. */
const char *holt_events_flush_awaited(const struct holt_events *events);

/* --- Emitting ---------------------------------------------------------------------------------------- */

/* Send an event to every other node that listens to it. Of the own subscriptions only those of
 * holt_events_hear_own get it. The bytes are copied.
 * 0, or: HOLT_EAGAIN     some link, or the backlog of echoes, has no room (see holt_events_wait);
 *        HOLT_ESTALLED   the event was dropped for one of these, and all others get it;
 *        HOLT_ETOOLARGE  the event would not fit into one frame;
 *        HOLT_EFULL      a link with overflow "error" is full (nothing was sent anywhere);
 *        HOLT_ECLOSED    the node is closing. */
int holt_events_emit(struct holt_events *events, const char *subject, size_t subject_len, uint8_t codec,
                     struct holt_buf payload, struct holt_err *err);

/* All that can be said about an own event. The bytes are borrowed. */
struct holt_emission {
  struct holt_buf subject, payload;
  struct holt_buf context; /* of its trace, or empty; it is left out if the event does not fit with it */
  uint8_t codec;
  uint8_t flags;  /* HOLT_EVENT_* */
  bool is_import; /* Once it is sent, it also goes to the subscriptions of this node, with 0 hops. */
};
/* As holt_events_emit. */
int holt_events_send_own(struct holt_events *events, const struct holt_emission *emission,
                         struct holt_err *err);
/* Whether an event of this node or of its client, with this valid subject, may reach a listener. It is also
 * true while the subscriptions behind some link are unknown, as they always are at a client. */
bool holt_events_may_be_heard(struct holt_events *events, struct holt_buf subject, bool is_of_client);
/* Bytes of imports that are not done. The caller bounds them. */
size_t holt_events_own_backlog(const struct holt_events *events);

/* An emitter that waits for room. The caller owns the memory and zero-initialises it. */
struct holt_events_waiter {
  struct holt_list node;
  void (*cb)(void *arg); /* runs once: the waiter has left the queue and should try holt_events_emit again */
  void *arg;
  uint64_t subject; /* its hash */
  bool is_retry;    /* it had its turn before: queues up in front */
};
/* Queue up right after HOLT_EAGAIN; again with the same waiter when the retry finds no room either. */
void holt_events_wait(struct holt_events *events, struct holt_events_waiter *waiter, void (*cb)(void *arg),
                      void *arg);
/* Leave the queue, or give one's turn away. Harmless for a waiter that does not wait. */
void holt_events_wait_cancel(struct holt_events *events, struct holt_events_waiter *waiter);

/* --- Figures ----------------------------------------------------------------------------------------- */

struct holt_events_stats {
  uint64_t emitted;    /* own events */
  uint64_t received;   /* event frames that came in */
  uint64_t delivered;  /* handed to at least one subscription */
  uint64_t forwarded;  /* copies passed on to other links */
  uint64_t duplicates; /* thrown away because already seen */
  uint64_t repaired;   /* missed, and then fetched from another node */
  uint64_t lost;       /* told by `gap` */
  uint64_t expired;    /* older than buffer_timeout */
  uint64_t denied;     /* events and requests of neighbours that the rules of their certificates forbid */
  uint64_t forbidden;  /* own events, except imports, that the rules of this node's certificate forbid */
  uint64_t no_peer;    /* own events that had no peer, neither connected nor away */
};
void holt_events_stats(const struct holt_events *events, struct holt_events_stats *out);

/* The receivers that have held up events in the last seconds, and how far each was behind; none that has
 * restarted or cannot be reached. `name` is borrowed until return. */
void holt_events_slow(struct holt_events *events, void (*each)(void *arg, const char *name, uint64_t lag_ms),
                      void *arg);

enum { HOLT_TRACE_STEPS = 32768, HOLT_TRACE_TEXT = 95 };

/* X(kind, name), and what the text of such a step is */
#define HOLT_STEPS(X)                                                                                        \
  X(HOLT_STEP_EMITTED, "emitted")     /* the subject */                                                      \
  X(HOLT_STEP_RECEIVED, "received")   /* the subject */                                                      \
  X(HOLT_STEP_DUPLICATE, "duplicate") /* the peer that sent it again */                                      \
  X(HOLT_STEP_FORWARDED, "forwarded") /* the peer */                                                         \
  X(HOLT_STEP_KEPT, "kept")           /* the peer, which is away */                                          \
  X(HOLT_STEP_DROPPED, "dropped")     /* the peer */                                                         \
  X(HOLT_STEP_WITHHELD, "withheld")   /* the peer */                                                         \
  X(HOLT_STEP_UNWANTED, "unwanted")   /* the peer */                                                         \
  X(HOLT_STEP_UNHEARD, "unheard")     /* nothing: no handler matches */                                      \
  X(HOLT_STEP_WAITING, "waiting")     /* where the handler is defined, as for the next two */                \
  X(HOLT_STEP_HANDLED, "handled")                                                                            \
  X(HOLT_STEP_RAISED, "raised")

enum holt_step_kind {
#define X(kind, name) kind,
  HOLT_STEPS(X)
#undef X
};

struct holt_step {
  uint64_t boot, sequence; /* of the event */
  uint64_t at_ns, took_ns;
  uint8_t kind;
  char text[HOLT_TRACE_TEXT]; /* cut to fit */
};

/* The latest steps of events at one node, for `holt why`. A ring. */
struct holt_trace {
  uint64_t count; /* ever added; step i is at i % HOLT_TRACE_STEPS */
  struct holt_step steps[HOLT_TRACE_STEPS];
};

/* Returned: the step, valid until the next one is added. `text` is copied. */
struct holt_step *holt_trace_add(struct holt_trace *trace, enum holt_step_kind kind, uint64_t boot,
                                 uint64_t sequence, uint64_t at_ns, struct holt_buf text);
/* Keep the steps from now on. `trace` is borrowed until holt_events_free. */
void holt_events_trace(struct holt_events *events, struct holt_trace *trace);

/* --- Life -------------------------------------------------------------------------------------------- */

struct holt_events_ops {
  /* `count` events of `origin` were lost on their way here and will never be handled. */
  void (*on_gap)(void *arg, const char *origin, uint64_t boot, uint64_t count);
  /* `count` own events were discarded: there is no link, not even to a node that is away. Called once a turn;
   * never for a node that neither listens nor dials. */
  void (*on_no_peer)(void *arg, uint64_t count);
};

struct holt_events *holt_events_new(struct holt_overlay *overlay, const struct holt_events_ops *ops,
                                    void *arg);
/* Own events take every way to their listeners. Before the first link. */
void holt_events_without_tree(struct holt_events *events);
/* The node has begun to listen at a port, so other nodes may ask it for their checkpoints. */
void holt_events_note_listening(struct holt_events *events);
/* A named node is otherwise ready to close. It sends its checkpoint, and those that it keeps for others.
 * True: it waits for that, which it does not beyond `until_ms`. */
bool holt_events_hand_over(struct holt_events *events, uint64_t until_ms);
/* Just before the links close: tell the neighbours what was passed over, which would count as lost, and what
 * this node has handled, which its next start would handle again. Report what it has not passed on. Without
 * `may_return`, no start will have this name again. */
void holt_events_part(struct holt_events *events, bool may_return);
/* After holt_overlay_clear. Events still handed out stay valid until their holt_event_done. */
void holt_events_free(struct holt_events *events);

/* What the links tell: see struct holt_links_ops. holt_events_hear gets the messages of the bus lane. */
void holt_events_hear(struct holt_events *events, struct holt_edge *from,
                      const struct holt_link_message *message);
bool holt_events_notice(struct holt_edge *edge, size_t len_max, struct holt_writer *out);
void holt_events_credit(struct holt_edge *edge, uint64_t bytes);
void holt_events_progress(struct holt_edge *edge, unsigned hops);
void holt_events_merged(struct holt_edge *edge);
void holt_events_room(struct holt_events *events);

/* --- Gateways ---------------------------------------------------------------------------------------- */

/* A gateway carries events over edges that the graph does not serve. Each function may be NULL. */
struct holt_summary; /* see core/summary.h */
struct holt_events_gateway {
  /* For the listeners of holt_events_tap. `match` finds the edges for an event, and returns their number;
   * `taker` and `send` are about the last match. `event` is NULL for an own event. */
  size_t (*match)(void *arg, const struct holt_wire_event *wire);
  struct holt_edge *(*taker)(void *arg, size_t index);
  void (*send)(void *arg, const struct holt_wire_event *wire, struct holt_event *event);
  /* Whether one of these listeners covers the subject. If so, `newest_ms` gets the time at which the newest
   * of them was made. It may be NULL. */
  bool (*listens)(void *arg, struct holt_buf subject, uint64_t *newest_ms);
  /* Whether other nodes have told it of all listeners that the former start may have had. */
  bool (*knows_listeners)(void *arg);
  /* `count` events of the range are lost. A node without own subscriptions then reports no gap itself. */
  void (*on_gap)(void *arg, const struct holt_wire_range *range, uint64_t count);
  /* A flush begins. Returns the number for holt_events_roll_ended; 0: it need not wait. */
  uint64_t (*call_roll)(void *arg);

  /* For a node that hears through one neighbour, which sends only what the node wants. Missing numbers are no
   * gap here, and nothing is kept or told for other nodes. */
  bool is_sparse;
  void (*on_sub)(void *arg, const struct holt_sub *sub, bool has_ended); /* or its membership has changed */
  void (*on_emitted)(void *arg, struct holt_msg *msg);
  void (*on_arrival)(void *arg, struct holt_origin *origin, uint64_t number, uint64_t age_ms);
  /* Hears each range of a LAST, DROPPED or WITHHELD, and each expired event, in place of this folder. */
  void (*on_summary)(void *arg, enum holt_wire_type type, const struct holt_summary *summary);
  /* Whether a chosen member handles the event. With this function, groups are offered duplicates too. */
  bool (*takes)(void *arg, const struct holt_event *event, uint64_t group);
};
/* `gateway` is copied. */
void holt_events_set_gateway(struct holt_events *events, const struct holt_events_gateway *gateway,
                             void *arg);

/* As holt_graph_subscribe and holt_graph_unsubscribe, for a listener of the gateway. */
void holt_events_tap(struct holt_events *events, struct holt_subscription *subscription,
                     const struct holt_trie_item *pattern);
void holt_events_untap(struct holt_events *events, struct holt_subscription *subscription);
/* The subscriptions above this number, oldest first. */
void holt_events_subs(struct holt_events *events, uint64_t number,
                      void (*each)(void *arg, const struct holt_sub *sub), void *arg);
/* As holt_events_flush, also while the node closes. */
void holt_events_round_trip(struct holt_events *events, struct holt_events_flush *flush);
/* Returns whether a flush waits for the next roll call. */
bool holt_events_roll_ended(struct holt_events *events, uint64_t roll);

/* A range of one number. */
struct holt_wire_range holt_range_of(uint64_t boot, struct holt_buf origin, uint64_t number);
/* An EVENT message; NULL when memory is out. */
struct holt_msg *holt_event_msg(const struct holt_wire_event *wire, uint64_t born_ms);
/* Send an EVENT (retained) whether there is room or not. */
void holt_events_send(struct holt_edge *to, struct holt_msg *msg);
/* The same, but a stalled link drops it, and a choked link delays acknowledging `event` (may be NULL). */
void holt_events_pass(struct holt_edge *to, struct holt_event *event, struct holt_msg *msg);
/* What the next notice of the link tells. For an edge that is no neighbour, the gateway keeps the list. */
struct holt_summaries *holt_events_drops(struct holt_edge *edge);
/* The events (borrowed) that came over a link, and from which a handler has neither returned nor parked. */
void holt_events_unhandled(struct holt_events *events,
                           void (*each)(void *arg, const struct holt_edge *from, const struct holt_msg *msg),
                           void *arg);
/* The client has moved here, and other members have acknowledged its events up to this number. This node has
 * to report the later ones if it cannot pass them on. */
void holt_events_take_over(struct holt_edge *client, uint64_t acknowledged);
/* The node closes, and has accepted the events of this client up to the number `accepted`. Returns the number
 * above which the client has to keep its events, because this node may not pass them on (shutdown.c). */
uint64_t holt_events_give_back(struct holt_edge *client, uint64_t accepted, bool is_only_member);
/* Whether a restart of this node or of a neighbour may forget which events of clients it has handled. */
bool holt_events_may_forget(const struct holt_events *events);
/* Tell the client that this node does not pass on its event of this number. */
void holt_events_report_skipped(struct holt_edge *client, uint64_t number);
/* The client does not keep the events that were given back to it. */
void holt_events_cancel_give_back(struct holt_edge *client);
uint64_t holt_events_sequence(const struct holt_events *events); /* of the last own event */

/* The steps by which holt_events_hear takes an EVENT: screen, see, accept, then holt_events_tell_gap.
 * NULL: the event is malformed, forbidden, expired or this node's own. */
struct holt_origin *holt_events_screen(struct holt_events *events, struct holt_edge *from,
                                       const struct holt_link_message *message, struct holt_wire_event *wire);
enum holt_seen holt_events_see(struct holt_events *events, struct holt_origin *origin, uint64_t number);
/* Pass the event on and hand it out. True: it consumes the message when it is done; else the caller does. */
bool holt_events_accept(struct holt_events *events, struct holt_edge *from,
                        const struct holt_link_message *message, const struct holt_wire_event *wire,
                        struct holt_origin *origin, enum holt_seen seen);
/* In place of see and accept, for an event that a former start may have passed on and given to groups. Only
 * the other subscriptions of this node get it. */
bool holt_events_accept_here(struct holt_events *events, struct holt_edge *from,
                             const struct holt_link_message *message, const struct holt_wire_event *wire,
                             struct holt_origin *origin);
/* False: the event is malformed, or its subject is. */
bool holt_events_parse(struct holt_events *events, struct holt_buf body, struct holt_wire_event *wire);
/* Give an event the choices of groups that it lacks, if they fit into a frame; valid until the next call. */
void holt_events_choose(struct holt_events *events, struct holt_wire_event *wire, bool is_heard_here);

/* Lost events of this node's own subscriptions, reported by holt_events_tell_gap or at the next tick. */
void holt_events_note_gap(struct holt_events *events, uint64_t boot, struct holt_buf origin, uint64_t count);
void holt_events_tell_gap(struct holt_events *events);
/* Lost events of an origin (borrowed) that this node had not heard are no gap. Warns once a minute at most.
 */
void holt_events_warn_of_unheard(struct holt_events *events, const char *origin, uint64_t count);

/* Returned: valid until the next origin is added, or the loop turns. */
struct holt_origin *holt_events_find_origin(const struct holt_events *events, uint64_t boot); /* or NULL */
struct holt_origin *holt_events_origin(struct holt_events *events, uint64_t boot, struct holt_buf name);
/* Walk all, the one used last first. Begin with NULL; NULL ends. */
struct holt_origin *holt_events_next_origin(const struct holt_events *events,
                                            const struct holt_origin *origin);
/* Until then no origin is forgotten for its silence. */
void holt_events_keep_origins(struct holt_events *events, uint64_t until_ms);
/* `number` was the last one: what is missing up to it may still come, for some seconds. */
void holt_events_hear_last(struct holt_events *events, struct holt_origin *origin, uint64_t number);

#endif /* HOLT_EVENTS_EVENTS_H */
