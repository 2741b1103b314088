/* graph.h - what one node knows of all nodes: their links, subscriptions, services and groups.
 *
 * Each node floods link-state advertisements (LSAs) about itself, and keeps one *vertex* for each other node,
 * as in OSPF (RFC 2328). From the vertices the graph answers which links want a subject, which way leads to a
 * node, which server is nearest, and which member of a group handles an event.
 *
 * Two rules keep events safe. A node whose LSA is missing or may be outdated wants every event. And a node
 * sends its pending LSA ahead of other messages, so the answer to an event finds a subscription made before.
 *
 * Pure: time comes in as `now_ms`; messages and the next deadline go out through holt_graph_ops. The fields
 * of all structs are read-only. A returned vertex is valid until the next holt_graph_tick. */
#ifndef HOLT_GRAPH_GRAPH_H
#define HOLT_GRAPH_GRAPH_H

#include "base/set.h"
#include "net/wire/subject.h"
#include "net/wire/trie.h"
#include "net/wire/wire.h"

#define HOLT_GRAPH_NEVER       UINT64_MAX
#define HOLT_GRAPH_FRAME_MIN   4096 /* a link with smaller frames gets every event */
#define HOLT_AUDIENCE_MAX      256  /* a branch with more nodes gets every event */
#define HOLT_TREE_HOPS_MAX     128
#define HOLT_GROUP_PATTERN_MAX (HOLT_SUBJECT_MAX - 18)

struct holt_graph;

/* --- Vertices ------------------------------------------------------------------------------------- */

/* A vertex arrives in two LSAs, each with its own version. */
enum holt_lsa_kind {
  HOLT_LSA_ROUTE,    /* name, services, groups, and the links that are up */
  HOLT_LSA_INTEREST, /* subscriptions, and all links: events are kept for a neighbour that is away */
  HOLT_LSA_KINDS
};

struct holt_lsa {
  uint64_t version;              /* 0: this LSA is missing */
  struct holt_set links;         /* boots of the neighbours */
  uint64_t first_ms;             /* when its first version arrived */
  uint64_t lost_ms;              /* since when its links lead nowhere from here; 0: a way exists */
  uint64_t first_change, change; /* holt_graph_changes at its first and its last version */
  size_t cost;                   /* what it takes of the bound */
  bool is_stray, is_withheld;    /* see expiry.c */
};

/* The one search for paths follows the links of one of these views. */
enum holt_graph_view {
  HOLT_VIEW_ROUTES = HOLT_LSA_ROUTE,      /* links that both ends report as up */
  HOLT_VIEW_BRANCHES = HOLT_LSA_INTEREST, /* all links */
  HOLT_VIEW_TREE,                         /* links that are up and carry trees */
  HOLT_VIEW_UNLIMITED,                    /* routes through nodes that may emit and hear everything */
  HOLT_VIEW_DETOUR, /* routes through the limited neighbours that may relay one subject */
  HOLT_VIEWS
};

struct holt_way {
  unsigned hops;                    /* 0: no way leads there */
  struct holt_neighbour *first;     /* NULL also for a neighbour that can be in no tree */
  const struct holt_vertex *before; /* NULL for a neighbour */
};

enum holt_offer_kind { HOLT_OFFER_SERVICE, HOLT_OFFER_MEMBERSHIP, HOLT_OFFER_KINDS };

/* A subject that a node serves, or one of its patterns in a group. */
struct holt_offer {
  struct holt_trie_item item;
  struct holt_list node;
  struct holt_vertex *vertex;
  enum holt_offer_kind kind;
  bool is_mark;            /* it says that another offer is silent: see silence.c */
  struct holt_offer *mark; /* of an own offer for clients that are all silent; else NULL */
  /* Of a membership: */
  bool is_pool;                /* it stands for the node's clients in that group */
  bool is_leaving, is_retired; /* see holt_graph_weigh and holt_graph_retire */
  uint64_t group, member;      /* see holt_graph_id */
  uint64_t weight;
  uint64_t sole;       /* of an own pool with one client to choose: the boot of that client */
  uint64_t sole_heard; /* see holt_graph_mark */
};

/* One boot of one node. */
struct holt_vertex {
  struct holt_list node;
  uint64_t boot;
  uint32_t id; /* hash of the name: it stands for all boots of the node in audiences */
  char name[HOLT_NAME_MAX + 1];
  bool is_local;      /* this node, or one of its annexes */
  bool is_remembered; /* It is in no branch, but a former boot of this node leads to it (formers.c). */
  bool is_unfit;      /* see holt_graph_set_unfit */
  struct holt_lsa lsa[HOLT_LSA_KINDS];
  struct holt_way way[HOLT_VIEWS];
  struct holt_set keys; /* of its subscriptions */
  uint64_t widened;     /* holt_graph_changes when it last added a key; 0: it never did */
  struct holt_list offers[HOLT_OFFER_KINDS];
  struct holt_writer route; /* the encoding of its last ROUTE */
  size_t offered_bytes;     /* of a local vertex: the texts of its offers */
  bool has_changed;         /* of an annex: since its last ROUTE */
  struct {
    uint64_t version; /* of its last ROUTE that this node has answered */
    unsigned rounds;
  } duplicate; /* see duplicates.c */
};

/* What the certificate of a node limits. The node announces these numbers as keys, which match no subject. */
enum holt_limits { HOLT_LIMITS_EVENTS = 1, HOLT_LIMITS_CALLS = 2 };
bool holt_graph_has_limit(const struct holt_vertex *vertex, enum holt_limits limit);
/* Every node announces this key, which matches no subject. Release 0.9.0 repairs no event without it. */
enum { HOLT_KEY_REPAIRS = 0 };
/* Whether the advert with the subscriptions of the node has arrived. An annex has none. */
bool holt_graph_has_advert(const struct holt_vertex *vertex);
/* Whether the node announces any subscription. */
bool holt_graph_has_interest(const struct holt_vertex *vertex);

/* The nodes whose interest was considered, by their ids. Counted, immutable. */
struct holt_audience {
  uint32_t refs;
  struct holt_set ids;
};
struct holt_audience *holt_audience_new(struct holt_set ids); /* taken */
/* These three accept NULL. */
struct holt_audience *holt_audience_retain(struct holt_audience *audience);
void holt_audience_release(struct holt_audience *audience);
bool holt_audience_is_equal(const struct holt_audience *a, const struct holt_audience *b);

/* --- Neighbours ----------------------------------------------------------------------------------- */

/*  NEW ──HELLO──> GREETED ──SYNCED──> SYNCED
 *  Another boot leads back to NEW, and a lost message back to GREETED. */
enum holt_sync { HOLT_SYNC_NEW, HOLT_SYNC_GREETED, HOLT_SYNC_SYNCED };

/* What the handshake of a connection has established. */
struct holt_handshake {
  uint64_t boot;
  uint32_t frame_max;
  bool is_resumed;
  bool has_certificate;
  bool emits_all, hears_all; /* the rules of the certificate allow that for every subject */
  bool relays_all;           /* the same for calling and serving */
  bool relays_any;           /* they allow calling or serving some subject */
};

/* One link to another node of the graph. The caller owns the memory, and zero-initialises it. */
struct holt_neighbour {
  struct holt_list node;
  enum holt_sync state;
  struct holt_handshake last;
  bool is_up;
  bool is_silent;    /* see holt_graph_set_silent */
  bool is_bypassed;  /* see limited.c */
  bool splits_group; /* This was reported for its present boot: see hidden.c. */
  bool needs_hello;  /* a message to it was lost */
  uint64_t up_ms;
  uint64_t former; /* its boot before, whose interest counts for the first seconds; 0: none */
  uint64_t told;   /* holt_graph_changes when it went down */
  /* Valid after holt_graph_branches, until on_reshape returns: */
  size_t index;                   /* in branches->every */
  struct holt_audience *audience; /* of its branch; NULL: the branch wants every event */
  struct holt_neighbour *root, *next_in_branch;
  struct holt_audience *covering; /* the last for which holt_graph_is_within held */
  uint64_t match;
};

/* HOLT_GRAPH_GOSSIP: a HELLO, SYNCED or ADVERT, whose first byte is at most HOLT_GRAPH_GOSSIP_LAST. */
#define HOLT_GRAPH_GOSSIP_LAST 3
enum holt_graph_message { HOLT_GRAPH_ROUTE, HOLT_GRAPH_KNOWN, HOLT_GRAPH_GOSSIP };

/* None may be NULL. They may query the graph, and must not add or remove neighbours. */
struct holt_graph_ops {
  /* Send the body (borrowed) to each neighbour, in order with all else that this node sends there. */
  void (*send)(void *arg, enum holt_graph_message type, struct holt_buf body,
               struct holt_neighbour *const *to, size_t count);
  /* Call holt_graph_tick at this time instead of the time set before; HOLT_GRAPH_NEVER: do not call it. */
  void (*set_timer)(void *arg, uint64_t due_ms);
  /* Call holt_graph_announce before this turn of the loop ends. */
  void (*on_news)(void *arg);
  /* The branches and the ways of a tree are about to change; they are valid until this returns. */
  void (*on_reshape)(void *arg);
  void (*on_routes)(void *arg); /* routes may have changed */
  /* The exchange of interest has ended; else it begins again, as messages were lost. */
  void (*on_sync)(void *arg, struct holt_neighbour *neighbour, bool has_ended);
  /* Whether a node of this graph may yet answer on a link that has not been up. */
  bool (*is_expected)(void *arg, const struct holt_neighbour *neighbour);
  /* Whether the neighbour's certificate allows such an offer. With `is_claim` it has announced one. */
  bool (*may)(void *arg, const struct holt_neighbour *neighbour, enum holt_offer_kind kind,
              struct holt_buf subject, bool is_claim);
  /* Whether it allows both receiving and sending the calls or events that such an offer attracts. */
  bool (*may_relay)(void *arg, const struct holt_neighbour *neighbour, enum holt_offer_kind kind,
                    struct holt_buf subject);
  /* Another running node has this node's name and is in one of its groups. Called once for each such node. */
  void (*on_duplicate)(void *arg);
  /* This node has more offers than a ROUTE can carry. Called once. */
  void (*on_surplus_offers)(void *arg);
  /* Whether the neighbour's certificate allows receiving and sending some of the events of a pattern. */
  bool (*may_relay_some)(void *arg, const struct holt_neighbour *neighbour, struct holt_buf pattern);
  /* Two nodes of a group do not know of each other, because the relay may not pass on the ROUTE of `hidden`.
   * The texts are borrowed. Called once for each boot of a relay. */
  void (*on_split_group)(void *arg, const struct holt_neighbour *relay, const char *pattern,
                         const char *rival, const char *hidden);
};

/* `name` is copied; `ops` is borrowed until holt_graph_free, which expects that all neighbours are removed. A
 * client keeps no vertices, and tells only its services, to its member. */
struct holt_graph *holt_graph_new(uint64_t boot, const char *name, uint32_t frame_max, bool is_client,
                                  const struct holt_graph_ops *ops, void *arg);
void holt_graph_free(struct holt_graph *graph);
void holt_graph_tick(struct holt_graph *graph, uint64_t now_ms);
/* NULL, or the invariant that is broken. It changes nothing, and takes time by the size of the graph. */
const char *holt_graph_check(const struct holt_graph *graph);

void holt_graph_add(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms);
void holt_graph_remove(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms);
void holt_graph_link_up(struct holt_graph *graph, struct holt_neighbour *neighbour,
                        const struct holt_handshake *handshake, uint64_t now_ms);
void holt_graph_link_down(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms);
/* Behind a silent neighbour, a server ranks below every one that is heard, at any distance, and a member of a
 * group loses ties. A link that comes up is not silent. */
void holt_graph_set_silent(struct holt_neighbour *neighbour, bool is_silent);
/* The answer of `is_expected` may have changed for some link. */
void holt_graph_links_changed(struct holt_graph *graph, uint64_t now_ms);
/* Whether the neighbour has told the subscriptions and groups of its side of the graph. */
bool holt_graph_has_exchanged(const struct holt_graph *graph, const struct holt_neighbour *neighbour);
/* A message has arrived (borrowed). A malformed message is ignored. */
void holt_graph_hear(struct holt_graph *graph, struct holt_neighbour *from, enum holt_graph_message type,
                     struct holt_buf body, uint64_t now_ms);
/* A HOLT_GRAPH_GOSSIP message has left the link's buffer, and may not have arrived. */
void holt_graph_dropped(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms);

/* --- What this node announces --------------------------------------------------------------------- */

/* The caller owns the memory. */
struct holt_subscription {
  struct holt_list node;
  const struct holt_trie_item *pattern;
};
/* `pattern` is borrowed until holt_graph_unsubscribe returns. Its events keep coming for some seconds. */
void holt_graph_subscribe(struct holt_graph *graph, struct holt_subscription *subscription,
                          const struct holt_trie_item *pattern);
void holt_graph_unsubscribe(struct holt_graph *graph, struct holt_subscription *subscription,
                            uint64_t now_ms);
/* The key by which this node announces the subscription. */
uint64_t holt_graph_key(const struct holt_graph *graph, const struct holt_subscription *subscription);
/* Stop attracting the events of ended subscriptions now. */
void holt_graph_narrow(struct holt_graph *graph, uint64_t now_ms);

/* Whether a former boot of this node is known to have listened to anything. */
bool holt_graph_has_former_interest(const struct holt_graph *graph);
/* How many of its patterns cover a valid subject. */
unsigned holt_graph_former_patterns(const struct holt_graph *graph, struct holt_buf subject);
/* Announce that interest as this boot's own, until holt_graph_disinherit. Neighbours honour the interest of a
 * former boot only for some seconds. */
void holt_graph_inherit(struct holt_graph *graph);
/* The same for the keys (borrowed) that a checkpoint has of a former boot. */
void holt_graph_inherit_keys(struct holt_graph *graph, const struct holt_set *keys);
void holt_graph_disinherit(struct holt_graph *graph, uint64_t now_ms);

/* While this node awaits the neighbours of its former boots, it attracts the events that they listened to. */
void holt_graph_await(struct holt_graph *graph, bool is_awaiting, uint64_t now_ms);
/* Whether the node of this id was a neighbour of a former boot of this node, or is known only through one. */
bool holt_graph_is_missing(struct holt_graph *graph, uint32_t id);
/* Whether all those neighbours are known, and are among the nodes with these ids. */
bool holt_graph_are_neighbours_back(const struct holt_graph *graph, const struct holt_set *ids);

/* Announce interest in every subject, beside that of the subscriptions, or withdraw it, as a close does. */
void holt_graph_want_all(struct holt_graph *graph, bool wants_all, uint64_t now_ms);

/* Announce what this node's certificate limits, as a sum of enum holt_limits. */
void holt_graph_set_limits(struct holt_graph *graph, unsigned limits);

/* Offer a subject (copied). A returned offer is valid until holt_graph_revoke. */
struct holt_offer *holt_graph_serve(struct holt_graph *graph, struct holt_buf subject);
/* The same for this node's clients: the subject is one hop further away, in an *annex*. NULL: no room. */
struct holt_offer *holt_graph_serve_for_clients(struct holt_graph *graph, struct holt_buf subject);
void holt_graph_revoke(struct holt_graph *graph, struct holt_offer *own);

/* The id of a group or a member. A node's pool has the node's id plus 1. */
uint64_t holt_graph_id(const char *name);
/* `pattern` (copied) has at most HOLT_GROUP_PATTERN_MAX bytes. A new pool has no clients, and so leaves. */
struct holt_offer *holt_graph_join(struct holt_graph *graph, uint64_t group, struct holt_buf pattern,
                                   bool is_pool);
/* So many handlers or clients stay. With none the member leaves: it is chosen only where no other stays. */
void holt_graph_weigh(struct holt_graph *graph, struct holt_offer *own, size_t staying, uint64_t sole);
/* Until it is weighed again, a pool is neither announced nor chosen. Earlier choices still name it. */
void holt_graph_retire(struct holt_graph *graph, struct holt_offer *own);
/* Announce whether all clients of a pool, or of a service for clients, are silent. The offer stays, and loses
 * ties. `sole_heard` is the boot of the only client that is not silent, or 0. That client cannot take its own
 * events, so for them the pool is silent. */
void holt_graph_mark(struct holt_graph *graph, struct holt_offer *own, bool is_silent, uint64_t sole_heard);

/* Announce whether this node is *unfit*: it is a member that is stalled or has failed. Its offers, and those
 * of its clients, then lose ties. Unlike a silent node it still answers, so nothing counts it as absent. */
void holt_graph_set_unfit(struct holt_graph *graph, bool is_unfit);

/* Send pending changes of subscriptions now; with holt_graph_hurry those of offers and links too. */
void holt_graph_announce(struct holt_graph *graph);
void holt_graph_hurry(struct holt_graph *graph, uint64_t now_ms);

/* The life of a node. A phase only grows; the graph does not enter the last. */
enum holt_phase {
  HOLT_PHASE_OPEN,
  HOLT_PHASE_WITHDRAWN, /* the node serves only its own calls, and leaves its groups */
  HOLT_PHASE_CLOSED,    /* emits, calls and requests are refused */
  HOLT_PHASE_SEALED     /* events are not taken: their senders keep them */
};
/* From now on this node offers no service of its own, and leaves all groups. */
void holt_graph_withdraw(struct holt_graph *graph);
/* Withdraw the annexes too, and send the last ROUTE. The subscriptions stay, for the node's next start. */
void holt_graph_close(struct holt_graph *graph, uint64_t now_ms);

/* --- Nodes ---------------------------------------------------------------------------------------- */

const struct holt_vertex *holt_graph_self(const struct holt_graph *graph);
/* Another node, or NULL. Its ways may be out of date. */
const struct holt_vertex *holt_graph_find(const struct holt_graph *graph, uint64_t boot);
/* Walk the other nodes that have a ROUTE, with their routes up to date. Begin with NULL; NULL ends. */
const struct holt_vertex *holt_graph_next(struct holt_graph *graph, const struct holt_vertex *vertex);
/* How often LSAs of this kind have changed; for routes, this node's links count too. */
uint64_t holt_graph_changes(const struct holt_graph *graph, enum holt_lsa_kind kind);
/* Whether `other`, a graph in the same process, has interest that has not arrived in `graph` yet. */
bool holt_graph_lags(const struct holt_graph *graph, const struct holt_graph *other);

/* --- Events --------------------------------------------------------------------------------------- */

struct holt_targets {
  struct holt_neighbour **links;
  size_t count;
};

/* Without this node the graph falls into branches. An event takes every link into a branch that wants it. */
struct holt_branches {
  struct holt_targets every;
  bool suits_tree; /* the graph has a loop, and the interest of every branch is known */
};
/* Returned by both: valid until on_reshape returns; the targets only until the next match. */
const struct holt_branches *holt_graph_branches(struct holt_graph *graph);
const struct holt_targets *holt_graph_match(struct holt_graph *graph, struct holt_buf subject);
/* How much a link among the targets needs an event. */
enum holt_need {
  HOLT_NEED_NONE,  /* the neighbour does not listen, and may not pass the event on */
  HOLT_NEED_SPARE, /* the neighbour is only a redundant path, so the event does not wait for it */
  HOLT_NEED_FULL
};
enum holt_need holt_graph_need(const struct holt_graph *graph, const struct holt_neighbour *neighbour,
                               struct holt_buf subject);
/* The vertex of each node that listens to a valid subject, perhaps more than once. */
void holt_graph_listeners(const struct holt_graph *graph, struct holt_buf subject,
                          void (*each)(void *arg, void *vertex), void *arg);
/* What the nodes behind one link listen to. */
struct holt_interest {
  bool is_unknown;      /* They want every event. */
  struct holt_set keys; /* The caller frees them. */
};
struct holt_interest holt_graph_interest_behind(struct holt_graph *graph,
                                                const struct holt_neighbour *neighbour);
/* Whether that interest covers a valid subject. The graph must not have changed since. */
bool holt_graph_covers(const struct holt_graph *graph, const struct holt_interest *interest,
                       struct holt_buf subject);
/* The known nodes behind a link, or all others. NULL: one of them listens to the subject, or they are too
 * many. The caller releases the result. */
enum holt_side { HOLT_SIDE_BEHIND, HOLT_SIDE_HERE };
struct holt_audience *holt_graph_uninterested(struct holt_graph *graph,
                                              const struct holt_neighbour *neighbour, enum holt_side side,
                                              struct holt_buf subject);
/* Whether the audience includes all nodes behind the other links. */
bool holt_graph_is_within(struct holt_graph *graph, struct holt_neighbour *from,
                          struct holt_audience *audience);
/* Whether this is one of many links, and its node is away, has no other link and has never subscribed. */
bool holt_graph_is_idle(const struct holt_graph *graph, const struct holt_neighbour *neighbour);

/* How a node's subscriptions compare with those of its other boots, as far as their LSAs are here. */
enum holt_restart { HOLT_RESTART_UNKNOWN, HOLT_RESTART_SAME, HOLT_RESTART_WIDER };
enum holt_restart holt_graph_compare_boots(const struct holt_graph *graph, const struct holt_vertex *vertex);
/* The ids of the nodes, this one included, that have subscribed to more since that change. The caller frees.
 */
struct holt_set holt_graph_widened_since(const struct holt_graph *graph, uint64_t change);

/* The vertices that a search has reached, the nearest first. The caller frees `all`. */
struct holt_reach {
  struct holt_vertex **all;
  size_t count;
  size_t link_ends; /* of these vertices: about twice the links of the graph */
};
/* Set way[HOLT_VIEW_TREE] of all vertices, after holt_graph_branches. The result is valid until on_reshape
 * returns. */
struct holt_reach holt_graph_span(struct holt_graph *graph);
/* Whether the neighbour can be the origin or a listener of a tree: the link is up and SYNCED. */
bool holt_graph_joins_trees(const struct holt_neighbour *neighbour);
/* Whether it can also be a relay: it may emit and hear everything. */
bool holt_graph_carries_trees(const struct holt_neighbour *neighbour);

bool holt_graph_has_groups(const struct holt_graph *graph);
/* Whether the clients of some member are in a group that covers a valid subject. */
bool holt_graph_has_pool(const struct holt_graph *graph, struct holt_buf subject);
/* Choose a member of each group for which an event of this node or of its client has no choice yet. The
 * origin itself is a candidate only if `is_heard_here`. Returns all choices; they lie in `room`. */
struct holt_buf holt_graph_choose(struct holt_graph *graph, const struct holt_wire_event *event,
                                  bool is_heard_here,
                                  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES]);
/* The same for any event, among the memberships that are eligible. */
struct holt_buf holt_graph_choose_among(struct holt_graph *graph, const struct holt_wire_event *event,
                                        uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES],
                                        bool (*is_eligible)(void *arg, const struct holt_offer *membership),
                                        void *arg);
/* Apply the members' rule to an event that has come from a neighbour. A group without a choice gets one if
 * its winner has a route over another link. Returns all choices; they lie in `room` or in the event. */
struct holt_buf holt_graph_vote(struct holt_graph *graph, const struct holt_wire_event *event,
                                const struct holt_neighbour *from,
                                uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES]);
/* Whether an own membership handles the event for its group. */
bool holt_graph_is_chosen(struct holt_graph *graph, const struct holt_wire_event *event,
                          const struct holt_offer *own);
/* Whether no other node is in that group for the subject. False at a client, which cannot know. */
bool holt_graph_is_sole_member(struct holt_graph *graph, const struct holt_offer *own,
                               struct holt_buf subject);
/* Whether the rules of a neighbour other than `from` keep the event from a member that it names. */
bool holt_graph_bars_choice(struct holt_graph *graph, const struct holt_wire_event *event,
                            const struct holt_neighbour *from);

/* --- Calls ---------------------------------------------------------------------------------------- */

/* The vertex of a boot, if way[HOLT_VIEW_ROUTES] leads there; else NULL. */
const struct holt_vertex *holt_graph_route(struct holt_graph *graph, uint64_t boot);
/* The route to a vertex for the calls or events of one subject. If the first neighbour on the usual route may
 * not relay the subject, and another limited neighbour may, the route leads through that one. */
struct holt_way holt_graph_way(struct holt_graph *graph, const struct holt_vertex *to,
                               enum holt_offer_kind kind, struct holt_buf subject);
/* The nearest other node that serves `subject` and is not among the boots of `tried`; `turn` chooses among
 * equally near nodes. Among those an unfit one ranks below the others. A silent one ranks below all nodes. */
struct holt_nearest {
  const struct holt_vertex *server; /* NULL: there is none. */
  bool is_silent, is_unfit;
};
struct holt_nearest holt_graph_nearest(struct holt_graph *graph, struct holt_buf subject,
                                       const uint64_t *tried, size_t tried_count, uint64_t turn);
/* Since when no route leads to a boot, or to the member of that annex. 0: a route does. 1: it is unknown. */
uint64_t holt_graph_lost_ms(struct holt_graph *graph, uint64_t boot);
/* When the last annex that serves `subject` went out of reach; 0: none did. */
uint64_t holt_graph_annex_lost_ms(struct holt_graph *graph, struct holt_buf subject);
/* Whether a client of a neighbour serves `subject`, and the certificate of that neighbour does not allow it.
 */
bool holt_graph_bars_annex(struct holt_graph *graph, struct holt_buf subject);
bool holt_graph_is_annex(const struct holt_vertex *vertex);
bool holt_graph_is_own_annex(const struct holt_graph *graph, uint64_t boot);
/* The subjects that other nodes and this node's clients serve; each is borrowed within the callback. */
void holt_graph_services(const struct holt_graph *graph, void (*each)(void *arg, const char *subject),
                         void *arg);
/* The same for the ROUTE of a client. False, and no callback: it is malformed, or not about `boot`. */
bool holt_graph_read_services(struct holt_buf route, uint64_t boot,
                              void (*each)(void *arg, const char *subject), void *arg);

#endif /* HOLT_GRAPH_GRAPH_H */
