/* graph_impl.h - the state of a graph. Each file uses only the files above it:
 *
 *   keys.c      patterns as 64 bits, and their index
 *   lsa.c       the encodings of a vertex
 *   vertices.c  the vertices, their indexes and their bound; deadlines; sending and flooding
 *   formers.c   the former boots of this node
 *   silence.c   which offers are silent
 *   paths.c     the search, and the questions of calls
 *   branches.c  which nodes are behind which links, and the links of a subject
 *   groups.c    the choice in a group
 *   announce.c  the LSAs of this node
 *   limited.c   neighbours that may not emit everything
 *   duplicates.c  two nodes of one name in a group
 *   hidden.c    groups that a neighbour may not announce
 *   expiry.c    LSAs that no way leads to
 *   gossip.c    neighbours: the exchange at a link's start, and LSAs that arrive
 *   graph.c     life, time, and the invariant */
#ifndef HOLT_GRAPH_GRAPH_IMPL_H
#define HOLT_GRAPH_GRAPH_IMPL_H

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "bus/graph/bug.h"
#include "bus/graph/graph.h"
#include "bus/graph/keys.h"

#define HOLT_LSA_COST_MAX (64 * 1024 * 1024) /* for the LSAs of one kind */
#define HOLT_TIDY_MS      5000
#define HOLT_KEYS_MAX     8192 /* of one vertex */
#define HOLT_ANNEXES_MAX  2048
#define HOLT_UNFIT_ANNEX  (HOLT_ANNEXES_MAX - 1) /* A link to this index marks an unfit node. */
#define HOLT_MARK_PREFIX  "_holt.silent."
#define HOLT_ANY_NODE     0 /* among the links of an interest: a neighbour that wants everything */

enum { HOLT_LSA_HELLO = 1, HOLT_LSA_SYNCED, HOLT_LSA_ADVERT }; /* first byte of HOLT_GRAPH_GOSSIP */

/* The present one may be removed. */
#define HOLT_EACH(type, name, head)                                                                          \
  for (type *name = holt__item(head, (head)->next, offsetof(type, node)), *name##_next = NULL;               \
       name != NULL && (name##_next = holt__item(head, name->node.next, offsetof(type, node)), true);        \
       name = name##_next)

static inline void *holt__item(const struct holt_list *head, struct holt_list *at, size_t offset) {
  return at == head ? NULL : (char *)at - offset;
}

enum holt__due { HOLT_DUE_ROUTE, HOLT_DUE_LINKS, HOLT_DUE_SWEEP, HOLT_DUE_REVIEW, HOLT_DUES };

struct holt_graph {
  const struct holt_graph_ops *ops;
  void *arg;
  uint32_t frame_max;
  bool is_client;
  enum holt_phase phase;
  uint64_t now_ms; /* as it was told last */
  uint64_t due_ms[HOLT_DUES], timer_ms;
  struct holt_list neighbours;
  size_t neighbour_count;

  struct holt_vertex *self;
  struct holt_list vertices; /* the local ones too */
  struct holt_map by_boot;   /* without the local ones */
  struct holt_key_index keys;
  struct holt_trie offers[HOLT_OFFER_KINDS];
  size_t mark_count; /* among the offers */
  struct {
    uint64_t changes;
    size_t cost;
    bool is_full; /* an LSA was refused */
  } kind[HOLT_LSA_KINDS];
  bool has_withheld;
  bool has_limited; /* a neighbour that may not emit everything has been up */
  bool has_routes;  /* way[HOLT_VIEW_ROUTES] is up to date */

  struct holt_branches branches; /* every.links is NULL: to be computed */
  struct {
    struct holt_targets chosen;
    size_t always; /* so many at the front of `chosen` want everything */
    uint64_t number;
    size_t len; /* of the subject that `chosen` is for; 0: none */
    char subject[HOLT_SUBJECT_MAX];
  } match;

  struct {
    struct holt_list subscriptions;
    size_t count, ended;       /* subscriptions now; ended ones whose keys may be left */
    struct holt_set toggled;   /* keys that the next version adds or removes */
    struct holt_set lingering; /* keys of subscriptions that have ended since the last sweep */
    struct holt_map uses;      /* key -> how many subscriptions have it, as a number in the pointer */
    struct holt_set extra;     /* keys that the last sweep has kept even without a subscription */
    bool wants_all;            /* see holt_graph_want_all */
    struct holt_set inherited; /* see holt_graph_inherit; graph->keys has them under `self` */
    unsigned depth;            /* words that a key has at most */
    unsigned limits;           /* a sum of enum holt_limits */
    bool has_news, has_new_links, has_surplus_offers;
    bool must_repeat_route; /* the next ROUTE is sent even if nothing has changed */
    uint64_t paid_ms;       /* ROUTEs are paced up to this time */
    struct holt_vertex **annexes;
    size_t annex_count;
  } own;

  struct {
    bool is_awaiting;      /* see holt_graph_await */
    struct holt_set boots; /* those of this node's name that were told during the wait */
  } formers;

  struct {
    struct holt_list list; /* private to hidden.c */
    size_t count;
  } hidden;
};

/* Whether the last search of this kind has found no use for the LSA. */
static inline bool holt__lsa_is_lost(const struct holt_vertex *vertex, enum holt_lsa_kind kind) {
  if (vertex->is_local || vertex->lsa[kind].version == 0 || vertex->way[kind].hops > 0) return false;
  return kind == HOLT_LSA_ROUTE || !vertex->is_remembered;
}

static inline bool holt__lsa_lists(const struct holt_vertex *vertex, enum holt_lsa_kind kind, uint64_t boot) {
  return holt_set_find(&vertex->lsa[kind].links, boot) >= 0;
}

/* --- lsa.c ---------------------------------------------------------------------------------------- */

/* An LSA as it travels. */
struct holt__update {
  uint64_t boot, version; /* both encodings begin with these */
  struct holt_set links;
  /* Of a ROUTE: */
  char name[HOLT_NAME_MAX + 1];
  struct holt_reader offers; /* for holt__offer_read */
  /* Of an ADVERT: */
  uint32_t id;
  bool is_delta; /* the sets have what was added or removed since the version before */
  struct holt_set keys;
};

/* False: the bytes are malformed. The caller frees the sets, also then. */
bool holt__update_read(enum holt_lsa_kind kind, struct holt_reader in, struct holt__update *update);
/* Returns the subject or pattern of the next offer. It lies in `room`, and a NUL follows. */
struct holt_buf holt__offer_read(struct holt__update *update, struct holt_offer *offer, char room[256]);
/* With the offers that a node has in this phase. False: some of them did not fit. */
bool holt__route_write(struct holt_writer *out, const struct holt_vertex *vertex, enum holt_phase phase,
                       bool with_groups);
void holt__advert_write(struct holt_writer *out, const struct holt__update *update);
/* The nearest weight that a ROUTE can express. */
uint64_t holt__weight_round(size_t count);
uint64_t holt__annex_boot(uint64_t member, size_t index);
bool holt__is_annex_of(uint64_t member, uint64_t boot);

/* --- vertices.c ----------------------------------------------------------------------------------- */

struct holt_vertex *holt__vertex_new(struct holt_graph *graph, uint64_t boot, bool is_local);
/* NULL unless it has an LSA of this kind. */
struct holt_vertex *holt__vertex_with(const struct holt_graph *graph, uint64_t boot, enum holt_lsa_kind kind);
/* The LSA has got this version. */
void holt__lsa_stamp(struct holt_graph *graph, struct holt_vertex *vertex, enum holt_lsa_kind kind,
                     uint64_t version, size_t cost);
/* Forget the LSA, and with its last LSA the vertex. */
void holt__lsa_forget(struct holt_graph *graph, struct holt_vertex *vertex, enum holt_lsa_kind kind);
void holt__vertex_free(struct holt_graph *graph, struct holt_vertex *vertex);
/* Whether `keys` has a subscription that `known` lacks. The keys of limits do not count. */
bool holt__keys_widen(const struct holt_set *keys, const struct holt_set *known);
void holt__interest_apply(struct holt_graph *graph, struct holt_vertex *vertex,
                          const struct holt__update *delta, size_t cost);
/* `text` is copied. Of `offer`, the kind and the fields of a membership count. */
struct holt_offer *holt__offer_add(struct holt_graph *graph, struct holt_vertex *vertex, struct holt_buf text,
                                   struct holt_offer offer);
void holt__offer_remove(struct holt_graph *graph, struct holt_offer *offer);
void holt__route_clear(struct holt_graph *graph, struct holt_vertex *vertex);

/* Set a deadline unless it is earlier already. Without neighbours only a ROUTE has one: a timer would keep
 * such a program alive. */
void holt__due_by(struct holt_graph *graph, enum holt__due which, uint64_t due_ms);
void holt__due_set(struct holt_graph *graph, enum holt__due which, uint64_t due_ms);
/* Ways may have changed: look at the LSAs that none leads to, soon if that matters. */
void holt__review_later(struct holt_graph *graph);

/* Send bytes of an LSA to all neighbours that take this kind now. */
void holt__flood(struct holt_graph *graph, enum holt_lsa_kind kind, const struct holt_neighbour *except,
                 struct holt_buf body);
/* Send a whole LSA to one neighbour, or with NULL to all. */
void holt__lsa_send(struct holt_graph *graph, const struct holt_vertex *vertex, enum holt_lsa_kind kind,
                    struct holt_neighbour *to);

/* --- formers.c ------------------------------------------------------------------------------------ */

/* An advert of this boot has the id of this node. Returns whether the links of this node change. */
bool holt__formers_add(struct holt_graph *graph, uint64_t boot);
/* The links that this node lists for its former boots. The caller frees the set. */
struct holt_set holt__formers_listed(const struct holt_graph *graph);
/* Whether a link in the interest of `from` leads to this node, under its present boot or a former one. */
bool holt__leads_back(const struct holt_graph *graph, const struct holt_vertex *from, uint64_t boot);
/* Set `is_remembered` of all vertices. `queue` (taken) has the former boots that the branches list. */
void holt__formers_remember(struct holt_graph *graph, struct holt_set queue);

/* --- paths.c, branches.c -------------------------------------------------------------------------- */

struct holt_reach holt__search(struct holt_graph *graph, enum holt_graph_view view);
void holt__routes_refresh(struct holt_graph *graph);
void holt__routes_outdate(struct holt_graph *graph);
/* Whether the vertices here tell what is wanted behind this link. */
bool holt__neighbour_is_known(const struct holt_graph *graph, const struct holt_neighbour *neighbour);
void holt__branches_reset(struct holt_graph *graph);

/* --- silence.c ------------------------------------------------------------------------------------ */

/* The subject of the mark for an offer; it lies in `room`. */
struct holt_buf holt__mark_of(const struct holt_offer *offer, char room[256]);
bool holt__is_marked(const struct holt_graph *graph, const struct holt_offer *offer);

/* These two need routes that are up to date. */

/* Whether the node still announces a direct link to this one, although that link is down. */
static inline bool holt__is_suspect(const struct holt_graph *graph, const struct holt_vertex *vertex) {
  return vertex->way[HOLT_VIEW_ROUTES].hops > 1 && holt__lsa_lists(vertex, HOLT_LSA_ROUTE, graph->self->boot);
}

static inline bool holt__is_silent(const struct holt_graph *graph, const struct holt_offer *offer) {
  const struct holt_neighbour *first = offer->vertex->way[HOLT_VIEW_ROUTES].first;
  if (first != NULL && first->is_silent) return true;
  return graph->mark_count > 0 && holt__is_marked(graph, offer);
}

/* --- announce.c ----------------------------------------------------------------------------------- */

/* Call before the branches change: a link comes or goes, its state moves, or an LSA has other links. */
void holt__reshape(struct holt_graph *graph);
void holt__announce_route_in(struct holt_graph *graph, uint64_t wait_ms);
void holt__announce_route(struct holt_graph *graph);
/* With `may_wait`, links that have gone are told later. */
void holt__announce_interest(struct holt_graph *graph, bool may_wait);
void holt__inherited_clear(struct holt_graph *graph);
void holt__announce_sweep(struct holt_graph *graph, bool may_linger);

/* --- limited.c, duplicates.c, hidden.c, expiry.c, gossip.c ---------------------------------------- */

/* Call after links or limits have changed anywhere in the graph. */
void holt__bypasses_review(struct holt_graph *graph);
void holt__duplicates_review(struct holt_graph *graph);
/* A neighbour that speaks only for itself has sent a ROUTE (borrowed), perhaps its own. */
void holt__hidden_hear(struct holt_graph *graph, struct holt_neighbour *relay, struct holt__update route);
/* Call when the link goes down. */
void holt__hidden_forget(struct holt_graph *graph, const struct holt_neighbour *relay);
void holt__hidden_review(struct holt_graph *graph);
void holt__strays_mark(struct holt_graph *graph, enum holt_lsa_kind kind);
void holt__expire(struct holt_graph *graph, enum holt_lsa_kind kind);
void holt__neighbours_review(struct holt_graph *graph);

#endif /* HOLT_GRAPH_GRAPH_IMPL_H */
