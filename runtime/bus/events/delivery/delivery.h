/* delivery.h - an event goes to the subscriptions of this node, and is acknowledged when they are done with
 * it.
 *
 * A *delivery* is this node's copy of one event. Whoever handles, forwards or keeps it must call
 * holt_event_done once. The last of these calls acknowledges the event on the link by which it came.
 *
 * Owns: the subscriptions and their groups, the count of a gateway's listeners, the deliveries, and the
 *   backlog of own events.
 * Uses: origins/ and core/.
 *
 *   own_events.c      hands the events that this node emits to its own subscriptions
 *   taps.c            the listeners of a gateway
 *   groups.c          the choice of one member of each group, and the call of the subscriptions
 *   delivery.c        tracks one event until it is acknowledged
 *   subscriptions.c   subscriptions, and which of them match a subject
 *   loopback.c        limits the backlog of own_events.c */
#ifndef HOLT_EVENTS_DELIVERY_DELIVERY_H
#define HOLT_EVENTS_DELIVERY_DELIVERY_H

#include "bus/events/core/core.h"

void holt__deliveries_init(struct holt_events *events);
/* The node closes. Report as a gap the unhandled events that no other node has any more. */
void holt__deliveries_part(struct holt_events *events);
void holt__deliveries_free(struct holt_events *events);

/* --- One event --------------------------------------------------------------------------------------- */

/* What a delivery is for which no link waits. */
enum holt_local_kind {
  HOLT_LOCAL_IMPORT, /* see struct holt_emission */
  HOLT_LOCAL_ECHO,
  HOLT_LOCAL_KEPT /* it was acknowledged during the start, and is handed out again */
};

/* An event that is handed out, or waits for the credit of a link. */
struct holt_delivery {
  struct holt_event event;                  /* first */
  struct holt_events *events;               /* NULL after holt_events_free */
  struct holt_list node;                    /* in events->deliveries */
  struct holt_list blocked;                 /* in `blocked` of a link, one link at a time */
  uint64_t blocked_behind_bytes;            /* the unsent bytes of that link at the time */
  struct holt_graft *graft;                 /* NULL, or the one that confirms it, … */
  struct holt_list open;                    /* … its node there, … */
  void (*confirm)(struct holt_delivery *e); /* … and what tells it that the event is done */
  uint32_t refs, owed;
  bool is_repeated;          /* its listeners have had it, its groups perhaps not */
  bool is_repaired;          /* It came in an answer, so its link awaits no acknowledgement. */
  bool skips_groups;         /* see holt_events_accept_here */
  enum holt_local_kind kind; /* unused with `from` */
  struct holt_edge *from;    /* retained; NULL: no link waits for it */
  uint64_t number;           /* at its link */
  struct holt_msg *msg;      /* of a spare it may be NULL */
  size_t msg_bytes;          /* room in it */
};

/* The event of a message that came in, with a copy of its bytes. NULL when memory is out. */
struct holt_delivery *holt__delivery_new(struct holt_events *events, struct holt_edge *from,
                                         const struct holt_link_message *message,
                                         const struct holt_wire_event *wire);
/* The events of holt_events_unhandled, oldest first. `after` is NULL for the first. */
const struct holt_delivery *holt__delivery_next_unhandled(const struct holt_events *events,
                                                          const struct holt_delivery *after);
/* The memory that it takes. */
size_t holt__delivery_cost(const struct holt_delivery *e);
/* The caller, who has retained it, owes it a holt_event_done; also if it was acknowledged already. */
void holt__delivery_reopen(struct holt_delivery *e);
/* The delivery of this event that is not done, or NULL. */
struct holt_delivery *holt__delivery_find_unhandled(struct holt_events *events,
                                                    const struct holt_wire_event *wire);
/* Acknowledge the event on its present link now, and the message `number` of `from` when it is done. */
void holt__delivery_transfer(struct holt_delivery *e, struct holt_edge *from, uint64_t number);
bool holt__has_deliveries(const struct holt_events *events);

/* --- Subscriptions ----------------------------------------------------------------------------------- */

/* The subscriptions of one subject, in the order they were made. */
struct holt_match {
  struct holt_sub **subs;
  size_t count, cap;
  size_t len; /* 0: subscriptions have changed since, or an event of another subject was parsed */
  char subject[HOLT_SUBJECT_MAX];
};

/* Valid until the next call; skip those that are dead. */
const struct holt_match *holt__match(struct holt_events *events, struct holt_buf subject);
/* The same for the event of the last holt_events_parse, which has compared the subject. */
const struct holt_match *holt__match_parsed(struct holt_events *events, const struct holt_wire_event *wire);
void holt__hand_out(struct holt_events *events, struct holt_delivery *e, const struct holt_match *match);
/* Walk all, oldest first. Begin with NULL; NULL ends. */
const struct holt_sub *holt__next_sub(const struct holt_events *events, const struct holt_sub *sub);
/* The number of the newest subscription. */
uint64_t holt__subs_made(const struct holt_events *events);
/* `cb` hears of each subscription that begins or ends. NULL ends that. */
typedef void (*holt_sub_cb)(struct holt_events *events, const struct holt_sub *sub, bool has_ended);
void holt__watch_subs(struct holt_events *events, holt_sub_cb cb);

/* Whether a subscription with a group has ended. */
bool holt__has_left_group(const struct holt_events *events);
/* Report a gap if the event was chosen for this node in a group that it has left, and that has other members.
 */
void holt__report_unclaimed(struct holt_events *events, const struct holt_wire_event *wire,
                            const struct holt_match *match);
/* Report a gap if the rules of a neighbour keep the event from the member of a group that was chosen. */
void holt__report_barred(struct holt_events *events, const struct holt_edge *from,
                         const struct holt_wire_event *wire);

bool holt__has_taps(const struct holt_events *events);
/* Whether an event that has come may concern the gateway; and sending it there. */
bool holt__is_tapped(const struct holt_events *events, const struct holt_wire_event *wire);
void holt__send_to_taps(struct holt_events *events, struct holt_delivery *e,
                        const struct holt_wire_event *wire);

/* --- Own events -------------------------------------------------------------------------------------- */

/* Whether a subscription of the subject hears own events. */
bool holt__needs_echo(struct holt_events *events, struct holt_buf subject);
/* Whether one more echo may be made: 0, HOLT_EAGAIN or HOLT_ESTALLED. */
int holt__echo_room(struct holt_events *events, struct holt_buf subject, bool has_turn);
/* Hand an own event to those subscriptions: 0, HOLT_ESTALLED or HOLT_ENOMEM. It invalidates `wire`. */
int holt__echo(struct holt_events *events, struct holt_wire_event *wire, struct holt_err *err);
/* Hand an imported event to all matching subscriptions: 0 or HOLT_ENOMEM. It invalidates `wire`. */
int holt__import(struct holt_events *events, struct holt_wire_event *wire, struct holt_err *err);

#endif /* HOLT_EVENTS_DELIVERY_DELIVERY_H */
