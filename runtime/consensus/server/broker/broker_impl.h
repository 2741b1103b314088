/* broker_impl.h - what the files of the broker share. broker.h has the whole picture. */
#ifndef HOLT_SERVER_BROKER_BROKER_IMPL_H
#define HOLT_SERVER_BROKER_BROKER_IMPL_H

#include "base/log_limit.h"
#include "bus/events/core/summary.h"
#include "bus/events/send/replay_log.h"
#include "bus/graph/bug.h"
#include "consensus/server/broker/broker.h"
#include "net/link/role.h"

enum { HOLT_HEIRS = 2 }; /* one of them may be the origin of an event */

/* A client that a pool has lost, and that gets the events for which the pool has no other client. */
struct holt_heir {
  uint64_t boot, id; /* 0: none */
  uint64_t member;   /* the boot of a linked member that serves it; 0: none is known */
};

/* One pattern, in one group or in none, that clients listen to. */
struct holt_topic {
  struct holt_trie_item item; /* in broker->index */
  struct holt_list node;      /* in broker->topics */
  struct holt_list idle;      /* in broker->idle, or alone */
  struct holt_list wants;     /* of clients; in a group, the one chosen last is at the end */
  size_t standbys, staying;   /* wants of other members; wants of clients that do not leave */
  size_t silent;              /* those of `staying` whose clients are silent */
  uint64_t number, made_ms;
  uint64_t until_ms; /* it outlives its wants until then */
  bool is_told;      /* other members stand by for it */
  struct holt_subscription subscription;
  struct holt_topic *next_matched;    /* see `matched` in fanout.c */
  struct holt_offer *pool;            /* NULL: it is in no group */
  struct holt_list recent;            /* oldest first */
  struct holt_heir heirs[HOLT_HEIRS]; /* the one lost last is first */
  struct holt_list evicted; /* what it has let go of each origin (recent.c), the latest at the end */
  struct holt_map evicted_by_boot;
  struct {
    uint64_t boot, number, born_ms; /* the last event of the origin that `evicted` has given up last */
    uint64_t count;                 /* the events of all such origins */
  } displaced;
};

/* One subscription of a client, or one topic of another member. */
struct holt_want {
  struct holt_list node; /* in topic->wants; alone for a member */
  struct holt_topic *topic;
  struct holt_party *party;
  uint64_t since_ms; /* events that were emitted later are for it */
  uint64_t turn;     /* when its group chose it last */
  bool is_leaving;
  bool is_silent; /* It is in a group and stays, and its client is silent. */
};

/* What the broker keeps of an edge: a client, or a peer, which may be another member. */
struct holt_party {
  struct holt_list node; /* in broker->clients or broker->peers */
  struct holt_edge *edge;
  struct holt_link *link;
  struct holt_sender *sender; /* Private to takeover.c. */
  bool is_client;
  struct holt_map wants; /* by the number that the remote gave each */
  uint64_t match;        /* the last one that chose it */
  bool is_live;          /* it has said RESUME on this connection */
  uint64_t connection;   /* how many the client has had, this one included */
  bool has_greeted;      /* It is a member, and has said RESET on this connection. */
  uint64_t arrived_ms;   /* when the client became live */
  uint64_t roll;         /* the roll call that it has not answered; 0: none */
  struct holt_log_limit subscriptions_warning;
};

/* An event that is kept for a topic, or *parked* for one client. */
struct holt_recent {
  struct holt_list node;     /* in broker->recent */
  struct holt_list of_owner; /* in topic->recent or broker->parked */
  struct holt_topic *topic;  /* NULL: it is parked … */
  uint64_t client;           /* … for the client of this boot */
  bool is_owed;              /* its expiry is a gap of this member */
  struct holt_msg *msg;
  uint64_t match, kept_ms;
  uint64_t logged_at; /* its position in the restart log; 0: it is not there */
  uint64_t log_end;   /* The entries of that log below this position came no later. */
};

enum { HOLT_GAPS_KEPT = 4 };

/* Events of one origin that have not reached this member. */
struct holt_past_gap {
  uint64_t count; /* 0: none */
  uint64_t last;  /* the highest of their numbers */
  uint64_t noted_ms;
};

/* What the broker keeps of an origin. The first two fields are for one that is a client. */
struct holt_intake {
  uint64_t accepted; /* members have accepted its events up to this number */
  uint64_t unchosen; /* its events that this member has accepted before it knew the groups */
  struct holt_past_gap gaps[HOLT_GAPS_KEPT]; /* oldest first */
};

static inline struct holt_intake *holt__intake_of(struct holt_origin *origin) {
  return holt_origin_data(origin, sizeof(struct holt_intake));
}

struct holt_broker {
  struct holt_overlay *overlay;
  struct holt_env *env;
  struct holt_events *events;
  struct holt_cluster *const *cluster;
  /* Each of these three is private to the file of its name. */
  struct holt_fanout *fanout;
  struct holt_handover *handover;
  struct holt_takeovers *takeovers;
  struct holt_list clients, peers;
  struct holt_trie index;
  struct holt_list topics, idle;
  size_t idle_count;
  uint64_t made;
  struct holt_list recent; /* of all topics; oldest first */
  struct holt_list parked; /* those of them that were handed over */
  size_t recent_count, recent_bytes, evicted_count;
  struct holt_timer sweep;
  struct holt_log_limit displaced_warning;
  uint64_t roll; /* number of the last roll call … */
  size_t silent; /* … and the clients that owe their answer to it */
  struct holt_timer roll_timer;
};

/* What one client that connects has, and what it wants. */
struct holt_catch_up {
  struct holt_broker *broker;
  struct holt_party *party;
  struct holt_map positions; /* boot -> where its last number lies in the RESUME */
  struct holt_map wants;     /* number of a topic -> the client's oldest want of it */
  uint64_t next;             /* the first position of the restart log that it has not been offered */
  bool serves_groups;
};

/* --- party.c ----------------------------------------------------------------------------------------- */

struct holt_party *holt__party_of(const struct holt_edge *edge); /* NULL for NULL */
/* Whether the rules let the party hear an event of another node. */
bool holt__may_pass(const struct holt_party *party, const struct holt_wire_event *wire);
bool holt__may_hear(const struct holt_party *party, const struct holt_msg *event);
/* Add a range, of which a client wanted `count` events, to a list for it. */
void holt__add_loss(struct holt_summaries *list, const struct holt_wire_range *range, uint64_t count);
/* An event was chosen for a group here, and no handler gets it: a gap of this node. */
void holt__lose(struct holt_broker *broker, const struct holt_msg *msg);
/* Whether it is a member that may hear all. */
bool holt__may_tell(const struct holt_party *party);
/* Gossip about the client of this boot, to one such member or with NULL to all. `rest` is copied. */
void holt__tell(struct holt_broker *broker, const struct holt_party *only, enum holt_gossip_kind kind,
                uint64_t boot, uint64_t number, struct holt_buf rest);

/* The member of this boot, if it is linked and has greeted; else NULL. */
const struct holt_party *holt__find_member(const struct holt_broker *broker, uint64_t boot);
/* Whether the former member of a client is lost, or has not yet said whether it answers MOVED. */
bool holt__is_out_of_touch(const struct holt_broker *broker, uint64_t former);
/* 0 until this member knows its cluster. */
size_t holt__voter_count(const struct holt_broker *broker);
/* Whether the clients of this cluster have no other member to go to. */
bool holt__is_only_member(const struct holt_broker *broker);
/* Whether the client has had a member before, and listens to anything. */
bool holt__reads_log(const struct holt_party *client);

/* --- gaps.c ------------------------------------------------------------------------------------------ */

/* See `on_gap` of struct holt_events_gateway. */
void holt__gaps_tell(void *broker, const struct holt_wire_range *range, uint64_t count);
/* Tell a client that connects of earlier gaps. The last three arguments are from its RESUME. */
void holt__gaps_repeat(const struct holt_broker *broker, const struct holt_party *client,
                       struct holt_reader positions, uint64_t former, uint64_t absent_ms);

/* --- catch_up.c -------------------------------------------------------------------------------------- */

/* `positions` are those of the client's RESUME, borrowed until holt__catch_up_end. */
struct holt_catch_up holt__catch_up_begin(struct holt_broker *broker, struct holt_party *client,
                                          struct holt_reader positions);
bool holt__catch_up_lacks(const struct holt_catch_up *catch_up, uint64_t boot, uint64_t number);
/* Whether the client is offered the entries of the restart log from this position on. */
bool holt__catch_up_covers(const struct holt_catch_up *catch_up, uint64_t position);
/* Send the client its events of that log, below the position `end`. */
void holt__catch_up_send(struct holt_catch_up *catch_up, uint64_t end);
/* Send the rest, and free the maps. */
void holt__catch_up_end(struct holt_catch_up *catch_up);

/* --- recent.c ------------------------------------------------------------------------------------- */

/* Something is kept that has to expire. */
void holt__sweep_later(struct holt_broker *broker);
/* Give `msg` (retained), and either `topic` and `match`, or `client`. */
void holt__recent_keep(struct holt_broker *broker, struct holt_recent event);
void holt__recent_trim(struct holt_broker *broker);
/* The parked events expire now. */
void holt__recent_expire(struct holt_broker *broker);
/* Forget the events of topic->recent or broker->parked. */
void holt__recent_clear(struct holt_broker *broker, struct holt_list *list);
/* The topic ends: forget its events, and those that it has let go. */
void holt__recent_end(struct holt_broker *broker, struct holt_topic *topic);
/* Send a client what it lacks. `in` has the positions of its RESUME. */
void holt__recent_replay(struct holt_broker *broker, struct holt_party *party, struct holt_reader in);

/* --- topics.c ---------------------------------------------------------------------------------------- */

/* RESET, WANT or UNWANT of a client or of another member. */
void holt__topics_hear(struct holt_broker *broker, struct holt_party *party, enum holt_gossip_kind kind,
                       struct holt_reader *in);
/* The link is up: a member at its other end is to stand by. */
void holt__topics_greet(struct holt_broker *broker, struct holt_party *party);
/* End all wants of the party. If its link `is_lost`, their topics wait for clients that return. */
void holt__topics_drop(struct holt_broker *broker, struct holt_party *party, bool is_lost);
/* See struct holt_layer_ops. */
void holt__topics_on_silence(void *broker, struct holt_edge *client, bool is_silent);
/* End the topics that have waited long enough. */
void holt__topics_sweep(struct holt_broker *broker);
/* End all topics, or those of groups. They have no wants. */
void holt__topics_end(struct holt_broker *broker, bool only_pools);

/* --- arrivals.c -------------------------------------------------------------------------------------- */

/* The client has become live. */
void holt__arrivals_announce(struct holt_broker *broker, struct holt_party *client);
/* The member has greeted: announce the recent arrivals to it. */
void holt__arrivals_repeat(struct holt_broker *broker, const struct holt_party *member);
/* `in` is the body of an ARRIVED, or of a MOVED, which has the same fields. */
void holt__arrivals_hear(struct holt_broker *broker, const struct holt_party *from, struct holt_reader in);

#endif /* HOLT_SERVER_BROKER_BROKER_IMPL_H */
