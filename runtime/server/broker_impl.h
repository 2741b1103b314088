/* leaves.h - clients are leaves of the graph: their member listens for them.
 *
 *   uplink.c    a client: tells its subscriptions to its member, and hears what that sends
 *   topics.c    a member: the subscriptions of its clients, counted by pattern
 *   fanout.c    a member: which clients get an event; the roll call of a flush
 *   recent.c    a member: the latest events of each topic, for clients that return
 *   handover.c  a member: events of a group follow their client to the next member
 *   takeover.c  a member: only one member accepts each event of a client that moves
 *   doubt.c     a client returns, and may lack events that no member has counted
 *
 * A link to a client is not in bus->links. It has no advert, branch, summaries, last numbers or trees. To the
 * graph the member is one listener, which hands each event to its clients as it does to its handlers.
 *
 * - A member keeps nothing for one absent client. It keeps the latest events of each topic instead, and other
 *   members stand by: they listen to its topics, too. So any member can continue where another has stopped.
 * - A client keeps its latest own events, and sends them again to its next member.
 * - The clients of one member in one group are a pool, which the member announces with its size (groups.h).
 */
#ifndef HOLT_BUS_LEAVES_H
#define HOLT_BUS_LEAVES_H

#include "events/groups.h"
#include "events/interest.h"

struct holt_origin;

#define HOLT_RECENT_MS     30000 /* how long members and clients keep their latest events */
#define HOLT_POSITIONS_MAX 1024  /* origins in a RESUME */

#define HOLT_HANDOVER_MAX (256 * 1024 - 17) /* bytes of an event that fits into a HANDOVER */

enum { HOLT_WANT_GROUP = 1, HOLT_WANT_LEAVING = 2 };
enum { HOLT_HEIRS = 2 }; /* one of them may be the origin of an event */

/* A client that a pool has lost, and that gets the events for which the pool has no other client. */
struct holt_heir {
  uint64_t boot, id; /* 0: none */
  uint64_t member;   /* the boot of a linked member that serves it; 0: none is known */
};

/* One pattern, in one group or in none, that clients listen to. */
struct holt_topic {
  struct holt_trie_item item; /* in leaves->index */
  struct holt_list node;      /* in leaves->topics */
  struct holt_list idle;      /* in leaves->idle, or alone */
  struct holt_list wants;     /* of clients; in a group, the one chosen last is at the end */
  size_t standbys, staying;   /* wants of other members; wants of clients that do not leave */
  uint64_t number, made_ms;
  uint64_t until_ms; /* it outlives its wants until then */
  uint64_t replay;   /* the last one that has taken its events */
  bool is_told;      /* other members stand by for it */
  struct holt_subscription subscription;
  struct holt_membership *pool;       /* NULL: it is in no group */
  struct holt_list recent;            /* oldest first */
  struct holt_heir heirs[HOLT_HEIRS]; /* the one lost last is first */
  struct holt_evicted *evicted;
  size_t evicted_count;
};

/* One subscription of a client, or one topic of another member. */
struct holt_want {
  struct holt_list node; /* in topic->wants; alone for a member */
  struct holt_topic *topic;
  struct holt_bus_link *bl;
  uint64_t since_ms; /* events that were emitted later are for it */
  uint64_t turn;     /* when its group chose it last */
  bool is_leaving;
};

/* Of one link. */
struct holt_leaf {
  struct holt_map wants;          /* by the number that the remote gave each */
  uint64_t match;                 /* the last one that chose it … */
  bool is_picked;                 /* … also for a group */
  bool is_live;                   /* it has said RESUME on this connection */
  uint64_t connection;            /* how many the client has had, this one included */
  bool moved;                     /* another member has taken over: events that still come are not accepted */
  bool releases;                  /* of a member: it answers MOVED with RELEASED */
  uint64_t offered;               /* another member may have had its events up to this number */
  uint64_t contested;             /* a member that is lost may have accepted its events up to this number */
  struct holt_takeover *takeover; /* NULL: its events are accepted as they come */
  uint64_t handed_by; /* the boot of the member that last handed events over to it, on this connection */
  uint64_t roll;      /* the roll call that it has not answered; 0: none */
};

struct holt_pointers {
  void **items;
  size_t count, cap;
};

/* The client of a pool for one event. */
struct holt_pick {
  struct holt_topic *topic;
  struct holt_want *want; /* NULL: an heir */
};

struct holt_leaves {
  struct holt_list links, takeovers;
  struct holt_trie index;
  struct holt_list topics, idle;
  size_t topic_count, idle_count;
  uint64_t made, matches, turns, replays;
  /* Of the event that was matched last. */
  struct holt_pointers takers, matched; /* links; topics without a group */
  struct holt_pick picks[HOLT_WIRE_CHOICES_MAX];
  size_t pick_count;
  bool is_inherited;       /* an earlier start of this member has served the pools */
  struct holt_list recent; /* of all topics, or a client's own events; oldest first */
  struct holt_list parked; /* those of them that were handed over */
  size_t recent_count, recent_bytes;
  uint64_t recent_made;
  uint64_t closed_ms;          /* of a member that closes: when it began, … */
  unsigned rounds;             /* … the round trips begun since its last handover, … */
  struct holt_bus_flush round; /* … and the one under way */
  struct holt_timer sweep;
  uint64_t roll; /* number of the last roll call … */
  size_t silent; /* … and the clients that owe their answer to it */
  struct holt_timer roll_timer;
};

void holt__pointers_add(struct holt_pointers *list, void *item);

/* --- topics.c ------------------------------------------------------------------------------------- */

/* The body of a WANT. */
struct holt_want_order {
  uint64_t number, age_ms, group;
  uint8_t flags;
  struct holt_buf pattern;
};

void holt__want_send(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_want_order *order);
/* UNWANT, RESET, FLUSH: a kind and one number. */
void holt__fanout_say(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                      uint64_t number);
/* RESET, WANT or UNWANT of a client or of another member. */
void holt__topics_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                       struct holt_reader *in);
/* The link is up: a member at its other end is to stand by. */
void holt__topics_greet(struct holt_bus *bus, struct holt_bus_link *bl);
/* The link is down: its wants end, and their topics wait for clients that return. */
void holt__topics_link_lost(struct holt_bus *bus, struct holt_bus_link *bl);
/* End the topics that have waited long enough. */
void holt__topics_sweep(struct holt_bus *bus);
void holt__topics_end_pools(struct holt_bus *bus); /* when no client has a want */
void holt__topics_free(struct holt_bus *bus);      /* when all links are gone */

/* --- fanout.c ------------------------------------------------------------------------------------- */

void holt__fanout_init(struct holt_bus *bus);
void holt__fanout_close(struct holt_bus *bus);
void holt__fanout_free(struct holt_bus *bus);
/* Something is kept that has to expire. */
void holt__fanout_sweep_later(struct holt_bus *bus);
void holt__fanout_link_down(struct holt_bus *bus, struct holt_bus_link *bl);
/* The link to a peer or to another member is down. */
void holt__fanout_peer_down(struct holt_bus *bus, struct holt_bus_link *bl);
/* False: the gossip is not about clients, and is not from a client. */
bool holt__clients_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                        struct holt_reader *in);
/* Find the clients of an event: leaves->takers. */
void holt__fanout_match(struct holt_bus *bus, const struct holt_wire_event *wire);
/* Whether an event may concern clients. */
bool holt__fanout_is_needed(const struct holt_bus *bus, const struct holt_wire_event *wire);
/* Send the event that was matched last. `e` is NULL for an own event. */
void holt__fanout_send(struct holt_bus *bus, const struct holt_wire_event *wire, struct holt_bus_event *e);
bool holt__fanout_may_pass(const struct holt_bus_link *bl, const struct holt_wire_event *wire);
bool holt__fanout_may_hear(const struct holt_bus_link *bl, const struct holt_msg *event);
/* Count an event that a client does not get, for its next notice. */
void holt__fanout_dropped(struct holt_bus_link *bl, const struct holt_msg *msg);
/* Add a range, of which a client wanted `count` events, to a list for it. */
void holt__fanout_add_loss(struct holt_summaries *list, const struct holt_wire_range *range, uint64_t count);
/* `count` events of the range have not reached this member. */
void holt__fanout_gap(struct holt_bus *bus, const struct holt_wire_range *range, uint64_t count);
/* Have the clients asked for a round trip. Returns the number for holt__flush_roll_ended; 0: there are none.
 */
uint64_t holt__fanout_call_roll(struct holt_bus *bus);

/* --- recent.c ------------------------------------------------------------------------------------- */

/* Keep an event (retained) for a topic; at a client `topic` is NULL. */
void holt__recent_add(struct holt_bus *bus, struct holt_topic *topic, struct holt_msg *msg);
/* Keep an event (retained) for the client of this boot alone. If it `is_owed`, its expiry is a gap here. */
void holt__recent_park(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool is_owed);
/* The link is up: hand over what is owed. */
void holt__recent_greet(struct holt_bus *bus, struct holt_bus_link *bl);
/* Another member serves this client: nothing is owed to it here. */
void holt__recent_acquit(struct holt_bus *bus, uint64_t boot);
/* Whether an event is owed; and making all of these a gap. */
bool holt__recent_owes(const struct holt_bus *bus);
void holt__recent_expire(struct holt_bus *bus);
void holt__recent_trim(struct holt_bus *bus);
/* Forget the events of one topic, or with NULL all. */
void holt__recent_clear(struct holt_bus *bus, struct holt_topic *topic);
/* RESUME: send a client what it lacks. */
void holt__recent_replay(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_reader *in);
/* A client's own events go ahead of those in the buffer of its link. Returns the number before these. */
uint64_t holt__recent_resend(struct holt_bus *bus, struct holt_bus_link *bl);

/* --- handover.c ----------------------------------------------------------------------------------- */

/* An event (borrowed) whose choices name the client of this boot goes to that client, wherever it is. */
void holt__handover_send(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool has_moved);
/* Only send it to one member, or with NULL to all. */
void holt__handover_tell(struct holt_bus *bus, const struct holt_bus_link *only, uint64_t boot,
                         const struct holt_msg *msg);
bool holt__handover_may_tell(const struct holt_bus_link *bl);
/* An event was chosen for a group here, and no handler gets it: a gap of this node. */
void holt__handover_lose(struct holt_bus *bus, const struct holt_msg *msg);
/* The links are about to close: pass on what clients and handlers have not acknowledged. */
void holt__handover_part(struct holt_bus *bus);
void holt__handover_peer_down(struct holt_bus *bus, const struct holt_bus_link *bl);
/* The client has come here from another connection. */
void holt__handover_moved(struct holt_bus *bus, const struct holt_bus_link *bl);
/* HANDOVER, MOVED or RELEASED. */
void holt__handover_hear(struct holt_bus *bus, struct holt_bus_link *from, enum holt_gossip_kind kind,
                         struct holt_reader *in);

/* --- doubt.c -------------------------------------------------------------------------------------- */

/* Of a client, before its present connection. */
struct holt_absence {
  uint64_t since_ms; /* by the clock of the member */
  uint64_t former;   /* the boot of its member; 0: it had none, or that one has closed in order */
  uint64_t sent;     /* its last event that a member may have had */
};

/* At a client: the numbers of one origin that may have passed during its absence. */
struct holt_doubt {
  uint64_t from, to; /* above the first, up to the second; 0: the origin is newer than the connection */
  bool is_bounded;   /* an event from after the return has come */
  bool is_told;      /* the member has said DOUBT, so they are a gap */
};

/* Whether its former member is gone, and has not closed in order. */
bool holt__doubt_is_orphan(const struct holt_bus *bus, const struct holt_absence *absence);
/* Behind the events that the client is sent again. `positions` are those of its RESUME. */
void holt__doubt_tell(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_absence *absence,
                      struct holt_reader positions);
void holt__doubt_hear(struct holt_bus *bus);
/* A connection begins; the member names its last number; an event comes. */
void holt__doubt_resume(struct holt_origin *origin);
void holt__doubt_extend(struct holt_bus *bus, struct holt_origin *origin, uint64_t number);
void holt__doubt_see(struct holt_bus *bus, struct holt_origin *origin, uint64_t number, uint64_t age_ms);

/* --- takeover.c ----------------------------------------------------------------------------------- */

/* RESUME; `positions` are copied. */
void holt__takeover_begin(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_absence *absence,
                          struct holt_buf positions);
/* Keep a copy of a message of the bus lane until the takeover ends. */
void holt__takeover_defer(struct holt_bus *bus, struct holt_bus_link *bl,
                          const struct holt_link_message *message);
/* The session of the client has ended: it sends the deferred events elsewhere. */
void holt__takeover_cancel(struct holt_bus_link *bl);
/* Say RELEASED; `connection` is that of the MOVED, or 0. */
void holt__takeover_release(struct holt_bus *bus, struct holt_bus_link *member, uint64_t boot,
                            uint64_t connection);
/* The member has answered for this client. NULL: it is lost, and answers for none. */
void holt__takeover_answered(struct holt_bus *bus, struct holt_bus_link *member,
                             struct holt_bus_link *client);

/* --- uplink.c ------------------------------------------------------------------------------------- */

struct holt_uplink {
  struct holt_bus_link *bl; /* NULL: there is no member now */
  uint64_t told;            /* the member knows the subscriptions up to this number */
  uint64_t connections;
  uint64_t left;                /* its last number when it last moved away from a member that closes */
  uint64_t sent;                /* its last number when it last lost a member */
  uint64_t acknowledged;        /* members have taken its events up to this number */
  uint64_t first_ms, up_ms;     /* when it met its first member, and its present one */
  uint64_t told_ms;             /* when it last told a subscription */
  uint64_t heard_ms;            /* when the last event came */
  uint64_t paused_ms, woken_ms; /* the last long time without an event */
  struct holt_map chosen[2];    /* the latest events of its groups; the newer generation first */
  uint64_t lost_ms, former;     /* when it lost the last one, and that one's boot: see holt_absence */
};

void holt__uplink_up(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__uplink_down(struct holt_bus *bus);
void holt__uplink_free(struct holt_bus *bus);
/* An event of the member has come. */
void holt__uplink_heard(struct holt_bus *bus, struct holt_origin *origin, uint64_t number, uint64_t age_ms);
/* Whether this client is chosen for the event in this group for the first time. */
bool holt__uplink_take_choice(struct holt_bus *bus, const struct holt_event *event, uint64_t group);
/* Tell the subscriptions that were made since the last call. */
void holt__uplink_tell(struct holt_bus *bus);
/* A subscription has joined a group or leaves it; it ends. Both are harmless at other nodes than clients. */
void holt__uplink_changed(struct holt_bus *bus, const struct holt_sub *sub);
void holt__uplink_ended(struct holt_bus *bus, const struct holt_sub *sub);
/* A summary of the member; with `is_unsure` the client may have had the events from another member. */
void holt__uplink_hear_loss(struct holt_bus *bus, const struct holt_summary *summary, bool is_unsure);
void holt__uplink_hear_gap(struct holt_bus *bus, struct holt_reader *in);

#endif /* HOLT_BUS_LEAVES_H */
