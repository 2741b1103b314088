/* groups.c - which member of a group handles an event. The hashes and the score are part of the protocol.
 *
 * The rule is rendezvous hashing (Thaler and Ravishankar, 1998) among the members of the best rank: those
 * that stay and are heard, else the unfit ones, else the silent ones, else those that leave, else those that
 * were in reach last. The origin applies it, and its choice names a node, not a boot. Without a choice each
 * member applies it, and ignores silence and fitness; they agree while they know the same members. */
#include "bus/graph/graph_impl.h"

/* Below these, the rank of a member is the time at which it got out of reach. */
#define RANK_CHOSEN  UINT64_MAX /* the event has this choice already */
#define RANK_STAYS   (UINT64_MAX - 1)
#define RANK_SUSPECT (UINT64_MAX - 2) /* its link to this node has just fallen, so it may be dead */
#define RANK_UNFIT   (UINT64_MAX - 3)
#define RANK_SILENT  (UINT64_MAX - 4)
#define RANK_LEAVES  (UINT64_MAX - 5)

struct candidate {
  uint64_t group, member, rank, score, weight;
};

/* For one event, the best member of each group so far. */
struct election {
  struct holt_graph *graph;
  const struct holt_wire_event *event;
  const struct holt_offer *voter; /* the member that votes in its group; NULL: all groups are decided */
  bool is_vote;                   /* The rule is that of the members, not that of the origin. */
  bool is_heard_here;
  bool (*is_eligible)(void *arg, const struct holt_offer *membership); /* NULL: all are */
  void *arg;
  uint64_t origin; /* as a member */
  struct candidate *best;
  size_t count, cap;
};

/* Whether the rules of this node's neighbours let the event reach a member that has a route. */
static bool may_reach(struct holt_graph *graph, const struct holt_vertex *member, struct holt_buf subject) {
  struct holt_way way = member->way[HOLT_VIEW_ROUTES];
  if (way.first->last.hears_all && way.first->last.emits_all) return true;
  if (way.hops == 1) return graph->ops->may(graph->arg, way.first, HOLT_OFFER_MEMBERSHIP, subject, false);
  way = holt_graph_way(graph, member, HOLT_OFFER_MEMBERSHIP, subject);
  return graph->ops->may_relay(graph->arg, way.first, HOLT_OFFER_MEMBERSHIP, subject);
}

/* 0: the member cannot get the event. */
static uint64_t rank_of(const struct election *election, const struct holt_offer *membership) {
  const struct holt_graph *graph = election->graph;
  const struct holt_vertex *vertex = membership->vertex;
  const struct holt_neighbour *first = vertex->way[HOLT_VIEW_ROUTES].first;
  if (membership->is_retired) return 0;
  if (vertex->is_local && membership->sole == election->event->boot) return 0;
  if (election->is_vote) {
    if (election->voter != NULL && membership->group != election->voter->group) return 0;
    if (membership->member == election->origin) return 0;
    if (vertex->is_local) return RANK_STAYS; /* also while it leaves: the others may not know that yet */
  } else if (membership->member == election->origin) {
    if (!vertex->is_local || !election->is_heard_here) return 0;
  } else if (first != NULL && !may_reach(election->graph, vertex, election->event->subject)) {
    return 0;
  }
  if (!vertex->is_local && first == NULL) return vertex->lsa[HOLT_LSA_ROUTE].lost_ms;
  if (membership->is_leaving || (vertex->is_local && graph->phase != HOLT_PHASE_OPEN)) return RANK_LEAVES;
  if (election->is_vote) return RANK_STAYS; /* Members must agree, but see different links. */
  if (holt__is_silent(graph, membership)) return RANK_SILENT;
  if (vertex->is_local && membership->sole_heard == election->event->boot) return RANK_SILENT;
  if (vertex->is_unfit) return RANK_UNFIT;
  return holt__is_suspect(graph, vertex) ? RANK_SUSPECT : RANK_STAYS;
}

/* -log2 of the score as a fraction of 2^64, with 16 binary places: by squaring, so that all nodes agree. */
static uint64_t distance_of(uint64_t score) {
  unsigned zeros = (unsigned)__builtin_clzll(score | 1);
  uint64_t mantissa = (score | 1) << zeros >> 33, log = 0; /* 1 is 2^30 */
  for (int place = 0; place < 16; place++) {
    mantissa = mantissa * mantissa >> 30;
    uint64_t bit = mantissa >> 31;
    log = log << 1 | bit;
    mantissa >>= bit;
  }
  return ((uint64_t)(zeros + 1) << 16) - log;
}

/* The smallest distance per weight wins (Schindelhauer and Schomaker, 2005). */
static bool beats(const struct candidate *a, const struct candidate *b) {
  if (a->rank != b->rank) return a->rank > b->rank;
  if (a->weight == b->weight) return a->score > b->score;
  uint64_t left = distance_of(a->score) * b->weight, right = distance_of(b->score) * a->weight;
  return left != right ? left < right : a->score > b->score;
}

static void consider(void *arg, struct holt_trie_item *item) {
  struct election *election = arg;
  const struct holt_offer *membership = HOLT_CONTAINER(item, struct holt_offer, item);
  struct candidate candidate = {membership->group, membership->member, rank_of(election, membership), 0,
                                membership->weight};
  if (candidate.rank == 0) return;
  if (election->is_eligible != NULL && !election->is_eligible(election->arg, membership)) return;
  uint64_t event = holt_hash_u64(election->event->boot + election->event->sequence);
  candidate.score = holt_hash_u64(holt_hash_u64(event + candidate.group) + candidate.member);
  for (struct candidate *best = election->best; best < election->best + election->count; best++) {
    if (best->group != candidate.group) continue;
    if (beats(&candidate, best)) *best = candidate;
    return;
  }
  if (election->count < election->cap) election->best[election->count++] = candidate;
}

static void elect(struct election *election) {
  const struct holt_wire_event *event = election->event;
  election->origin = holt_hash_bytes(0, event->origin.data, event->origin.len);
  holt__routes_refresh(election->graph);
  holt_trie_match(&election->graph->offers[HOLT_OFFER_MEMBERSHIP], (const char *)event->subject.data,
                  event->subject.len, consider, election);
}

static void note_pool(void *has_pool, struct holt_trie_item *item) {
  if (HOLT_CONTAINER(item, struct holt_offer, item)->is_pool) *(bool *)has_pool = true;
}

bool holt_graph_has_pool(const struct holt_graph *graph, struct holt_buf subject) {
  bool has_pool = false;
  holt_trie_match(&graph->offers[HOLT_OFFER_MEMBERSHIP], (const char *)subject.data, subject.len, note_pool,
                  &has_pool);
  return has_pool;
}

static struct holt_buf choose(struct election election, uint8_t *room) {
  const struct holt_wire_event *event = election.event;
  struct candidate best[HOLT_WIRE_CHOICES_MAX];
  election.best = best;
  /* Flags take the room of one choice. The members of a group without a choice elect for themselves. */
  election.cap = event->flags != 0 ? HOLT_WIRE_CHOICES_MAX - 1 : HOLT_WIRE_CHOICES_MAX;
  HOLT_ASSERT(event->choices.len <= (size_t)HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES);
  for (size_t i = 0; i < holt_wire_choice_count(event->choices); i++)
    best[election.count++] = (struct candidate){.group = holt_wire_choice_at(event->choices, i).group,
                                                .member = holt_wire_choice_at(event->choices, i).member,
                                                .rank = RANK_CHOSEN};
  elect(&election);
  for (size_t i = 0; i < election.count; i++) {
    holt_wire_choice_put(room, i, (struct holt_wire_choice){best[i].group, best[i].member});
  }
  return holt_buf(room, election.count * HOLT_WIRE_CHOICE_BYTES);
}

struct holt_buf holt_graph_choose(struct holt_graph *graph, const struct holt_wire_event *event,
                                  bool is_heard_here,
                                  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES]) {
  return choose((struct election){.graph = graph, .event = event, .is_heard_here = is_heard_here}, room);
}

struct holt_buf holt_graph_choose_among(struct holt_graph *graph, const struct holt_wire_event *event,
                                        uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES],
                                        bool (*is_eligible)(void *arg, const struct holt_offer *membership),
                                        void *arg) {
  return choose((struct election){.graph = graph, .event = event, .is_eligible = is_eligible, .arg = arg},
                room);
}

bool holt_graph_is_chosen(struct holt_graph *graph, const struct holt_wire_event *event,
                          const struct holt_offer *own) {
  HOLT_ASSERT(own->vertex == graph->self);
  for (size_t i = 0; i < holt_wire_choice_count(event->choices); i++)
    if (holt_wire_choice_at(event->choices, i).group == own->group)
      return holt_wire_choice_at(event->choices, i).member == own->member;
  if (graph->is_client) return false; /* its member chooses */
  struct candidate best;
  struct election election = {
      .graph = graph, .event = event, .is_vote = true, .voter = own, .best = &best, .cap = 1};
  elect(&election);
  return election.count == 0 || best.member == own->member;
}

struct census {
  const struct holt_offer *own;
  bool has_others;
};

static void find_other(void *arg, struct holt_trie_item *item) {
  struct census *census = arg;
  const struct holt_offer *membership = HOLT_CONTAINER(item, struct holt_offer, item);
  if (membership->is_retired || membership->group != census->own->group) return;
  if (membership->member != census->own->member) census->has_others = true;
}

bool holt_graph_is_sole_member(struct holt_graph *graph, const struct holt_offer *own,
                               struct holt_buf subject) {
  if (graph->is_client) return false;
  struct census census = {.own = own};
  holt_trie_match(&graph->offers[HOLT_OFFER_MEMBERSHIP], (const char *)subject.data, subject.len, find_other,
                  &census);
  return !census.has_others;
}

struct passage {
  struct holt_graph *graph;
  const struct holt_wire_event *event;
  const struct holt_neighbour *from;
  bool is_barred;
};

static bool is_named(const struct holt_wire_event *event, const struct holt_offer *membership) {
  for (size_t i = 0; i < holt_wire_choice_count(event->choices); i++)
    if (holt_wire_choice_at(event->choices, i).group == membership->group)
      return holt_wire_choice_at(event->choices, i).member == membership->member;
  return false;
}

static void find_barred(void *arg, struct holt_trie_item *item) {
  struct passage *passage = arg;
  const struct holt_offer *membership = HOLT_CONTAINER(item, struct holt_offer, item);
  const struct holt_neighbour *first = membership->vertex->way[HOLT_VIEW_ROUTES].first;
  if (first == NULL || !is_named(passage->event, membership)) return;
  if (first == passage->from || first->last.boot == passage->event->boot) return; /* It has the event. */
  if (!may_reach(passage->graph, membership->vertex, passage->event->subject)) passage->is_barred = true;
}

struct relaying {
  const struct holt_neighbour *from;
  struct holt_wire_event voted; /* the event with the winner of each group */
  uint8_t *choices;
  size_t count;
};

static void add_winner_ahead(void *arg, struct holt_trie_item *item) {
  struct relaying *relaying = arg;
  const struct holt_offer *membership = HOLT_CONTAINER(item, struct holt_offer, item);
  const struct holt_neighbour *first = membership->vertex->way[HOLT_VIEW_ROUTES].first;
  if (first == NULL || first == relaying->from || !is_named(&relaying->voted, membership)) return;
  struct holt_buf choices = holt_buf(relaying->choices, relaying->count * HOLT_WIRE_CHOICE_BYTES);
  for (size_t i = 0; i < relaying->count; i++)
    if (holt_wire_choice_at(choices, i).group == membership->group) return;
  holt_wire_choice_put(relaying->choices, relaying->count++,
                       (struct holt_wire_choice){membership->group, membership->member});
}

struct holt_buf holt_graph_vote(struct holt_graph *graph, const struct holt_wire_event *event,
                                const struct holt_neighbour *from,
                                uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES]) {
  uint8_t winners[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  struct relaying relaying = {
      .from = from, .voted = *event, .choices = room, .count = holt_wire_choice_count(event->choices)};
  relaying.voted.choices =
      choose((struct election){.graph = graph, .event = event, .is_vote = true}, winners);
  if (relaying.voted.choices.len == event->choices.len) return event->choices;
  memcpy(room, winners, event->choices.len);
  holt_trie_match(&graph->offers[HOLT_OFFER_MEMBERSHIP], (const char *)event->subject.data,
                  event->subject.len, add_winner_ahead, &relaying);
  return holt_buf(room, relaying.count * HOLT_WIRE_CHOICE_BYTES);
}

static bool has_rules_nearby(struct holt_graph *graph) {
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    if (!neighbour->last.hears_all || !neighbour->last.emits_all) return true;
  }
  return false;
}

bool holt_graph_bars_choice(struct holt_graph *graph, const struct holt_wire_event *event,
                            const struct holt_neighbour *from) {
  if (!has_rules_nearby(graph)) return false;
  struct passage passage = {.graph = graph, .event = event, .from = from};
  holt__routes_refresh(graph);
  holt_trie_match(&graph->offers[HOLT_OFFER_MEMBERSHIP], (const char *)event->subject.data,
                  event->subject.len, find_barred, &passage);
  return passage.is_barred;
}
