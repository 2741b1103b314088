/* groups.c - see groups.h. The hashes and the score are part of the protocol. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "bus/bus_impl.h"

/* Below these, the rank of a member is the time at which it got out of reach. */
#define RANK_CHOSEN UINT64_MAX /* a client has chosen itself */
#define RANK_STAYS  (UINT64_MAX - 1)
#define RANK_LEAVES (UINT64_MAX - 2)

/* Signs of pools. Those that stay have eight weights from each power of two to the next. */
enum { POOL_LEAVES = '!', POOL_LIGHTEST = '0', POOL_HEAVIEST = '~' };

static uint64_t weight_of(uint8_t sign) {
  unsigned step = sign < POOL_LIGHTEST ? 1 : sign - POOL_LIGHTEST + 1u;
  return step < 16 ? step : (uint64_t)(8 + step % 8) << (step / 8 - 1);
}

uint64_t holt__groups_id(const char *name) {
  return holt_hash_bytes(0, name, strlen(name));
}

/* --- Memberships ---------------------------------------------------------------------------------- */

static struct holt_membership *add(struct holt_bus *bus, struct holt_route *route, uint64_t group,
                                   struct holt_buf pattern) {
  struct holt_membership *membership = holt_alloc(sizeof *membership);
  membership->route = route;
  membership->group = group;
  membership->member = holt__groups_id(route != NULL ? route->name : bus->name);
  holt_list_push(route != NULL ? &route->memberships : &bus->groups.own, &membership->node);
  holt_trie_add(&bus->groups.index, (const char *)pattern.data, pattern.len, &membership->item);
  bus->groups.count++;
  return membership;
}

static void drop(struct holt_bus *bus, struct holt_membership *membership) {
  holt_trie_remove(&bus->groups.index, &membership->item);
  holt_list_remove(&membership->node);
  bus->groups.count--;
  free(membership);
}

void holt_bus_enrol(struct holt_bus *bus, struct holt_sub *sub, const char *group) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&sub->item, room);
  HOLT_ASSERT(pattern.len <= HOLT_GROUP_PATTERN_MAX);
  HOLT_ASSERT(holt_bus_memberships(bus) < HOLT_MEMBERSHIPS_MAX);
  sub->membership = add(bus, NULL, holt__groups_id(group), pattern);
  bus->groups.own_count++;
  holt__uplink_changed(bus, sub);
  holt__routes_changed(bus);
}

size_t holt_bus_memberships(const struct holt_bus *bus) {
  return bus->groups.own_count - bus->groups.pool_count;
}

void holt_bus_set_leaving(struct holt_bus *bus, struct holt_sub *sub, bool is_leaving) {
  if (sub->membership->is_leaving == is_leaving) return;
  sub->membership->is_leaving = is_leaving;
  holt__uplink_changed(bus, sub);
  holt__routes_changed(bus);
}

void holt__groups_remove(struct holt_bus *bus, struct holt_sub *sub) {
  drop(bus, sub->membership);
  sub->membership = NULL;
  bus->groups.own_count--;
  holt__routes_changed(bus);
}

void holt__groups_withdraw(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->subs.all, node, next) {
    const struct holt_sub *sub = HOLT_CONTAINER(node, struct holt_sub, node);
    if (sub->membership != NULL) holt__uplink_changed(bus, sub);
  }
}

bool holt__groups_is_leaving(const struct holt_bus *bus, const struct holt_membership *membership) {
  return membership->is_leaving || (membership->route == NULL && (bus->is_withdrawn || bus->is_closed));
}

/* --- Pools ---------------------------------------------------------------------------------------- */

static struct holt_membership *as_pool(struct holt_membership *membership, uint8_t sign) {
  membership->member++; /* beside the node's own handlers */
  membership->sign = sign;
  membership->is_leaving = sign == POOL_LEAVES;
  return membership;
}

struct holt_membership *holt__groups_add_pool(struct holt_bus *bus, uint64_t group, struct holt_buf pattern) {
  bus->groups.own_count++;
  bus->groups.pool_count++;
  holt__routes_changed(bus);
  return as_pool(add(bus, NULL, group, pattern), POOL_LEAVES);
}

void holt__groups_weigh_pool(struct holt_bus *bus, struct holt_membership *pool, size_t staying,
                             uint64_t sole) {
  uint8_t sign = staying == 0 ? POOL_LEAVES : POOL_LIGHTEST;
  while (staying > 0 && sign < POOL_HEAVIEST &&
         weight_of(sign) + weight_of((uint8_t)(sign + 1)) < 2 * staying)
    sign++;
  pool->sole = sole;
  if (pool->sign == sign) return;
  pool->sign = sign;
  pool->is_leaving = staying == 0;
  holt__routes_changed(bus);
}

void holt__groups_remove_pool(struct holt_bus *bus, struct holt_membership *pool) {
  drop(bus, pool);
  bus->groups.own_count--;
  bus->groups.pool_count--;
  holt__routes_changed(bus);
}

/* --- Announcements -------------------------------------------------------------------------------- */

static char sign_of(const struct holt_bus *bus, const struct holt_membership *membership) {
  bool is_leaving = holt__groups_is_leaving(bus, membership);
  if (membership->sign == 0) return is_leaving ? '-' : '+';
  return (char)(is_leaving ? POOL_LEAVES : membership->sign);
}

static bool is_pool_sign(char sign) {
  return sign == POOL_LEAVES || (sign >= POOL_LIGHTEST && sign <= POOL_HEAVIEST);
}

size_t holt__groups_announce(const struct holt_bus *bus, struct holt_writer *out, size_t room) {
  const struct holt_list *own = &bus->groups.own;
  size_t count = 0;
  if (bus->is_client) return 0; /* its member does */
  for (struct holt_list *at = own->next; at != own && count < room; at = at->next, count++) {
    const struct holt_membership *membership = HOLT_CONTAINER(at, struct holt_membership, node);
    char words[HOLT_SUBJECT_MAX + 1], text[HOLT_SUBJECT_MAX + 1];
    struct holt_buf pattern = holt_trie_pattern(&membership->item, words);
    snprintf(text, sizeof text, " %c%016llx%.*s", sign_of(bus, membership),
             (unsigned long long)membership->group, (int)pattern.len, (const char *)pattern.data);
    holt_write_text8(out, text);
  }
  return count;
}

const char *holt__groups_pattern(const char *subject) {
  struct holt_err err;
  if (subject[0] != ' ' || (subject[1] != '+' && subject[1] != '-' && !is_pool_sign(subject[1]))) return NULL;
  if (strspn(subject + 2, "0123456789abcdef") < HOLT_GROUP_PREFIX - 2) return NULL;
  const char *pattern = subject + HOLT_GROUP_PREFIX;
  return holt_subject_check(pattern, strlen(pattern), true, &err) == 0 ? pattern : NULL;
}

void holt__groups_index(struct holt_bus *bus, struct holt_route *route) {
  holt_list_init(&route->memberships);
  for (size_t i = 0; i < route->subject_count; i++) {
    const char *subject = route->subjects[i], *pattern = holt__groups_pattern(subject);
    if (pattern == NULL) continue;
    char hex[HOLT_GROUP_PREFIX - 1] = {0};
    memcpy(hex, subject + 2, sizeof hex - 1);
    struct holt_membership *membership = add(bus, route, strtoull(hex, NULL, 16), holt_buf_text(pattern));
    membership->is_leaving = subject[1] == '-';
    if (is_pool_sign(subject[1])) as_pool(membership, (uint8_t)subject[1]);
  }
}

void holt__groups_forget(struct holt_bus *bus, struct holt_route *route) {
  HOLT_LIST_EACH(&route->memberships, at, next) drop(bus, HOLT_CONTAINER(at, struct holt_membership, node));
}

/* --- Choosing ------------------------------------------------------------------------------------- */

struct candidate {
  uint64_t group, member, rank, score, weight;
};

/* For one event, the best member of each group so far. */
struct election {
  struct holt_bus *bus;
  const struct holt_wire_event *wire;
  uint64_t origin;                     /* as a member */
  const struct holt_membership *voter; /* the member that chooses for its group; NULL: the origin chooses */
  struct candidate *best;
  size_t count, cap;
};

/* 0: it cannot get the event. */
static uint64_t rank_of(const struct election *election, const struct holt_membership *membership) {
  const struct holt_route *route = membership->route;
  const struct holt_buf subject = election->wire->subject;
  if (route == NULL ? membership->sole == election->wire->boot : election->bus->is_client) return 0;
  if (election->voter != NULL) {
    if (membership->group != election->voter->group || membership->member == election->origin) return 0;
    if (route == NULL) return RANK_STAYS; /* also while it leaves: the others may not know that yet */
  } else if (membership->member == election->origin) {
    if (route != NULL || !election->bus->is_heard_here) return 0;
  } else if (route != NULL && route->first != NULL && route->first->link != NULL &&
             !holt_link_may(route->first->link, HOLT_MAY_HEAR, (const char *)subject.data, subject.len)) {
    return 0;
  }
  if (route != NULL && route->distance == 0) return route->lost_ms + 1;
  return holt__groups_is_leaving(election->bus, membership) ? RANK_LEAVES : RANK_STAYS;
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
  const struct holt_membership *membership = HOLT_CONTAINER(item, struct holt_membership, item);
  struct candidate candidate = {membership->group, membership->member, rank_of(election, membership), 0,
                                weight_of(membership->sign)};
  if (candidate.rank == 0) return;
  uint64_t event = holt_hash_u64(election->wire->boot + election->wire->sequence);
  candidate.score = holt_hash_u64(holt_hash_u64(event + candidate.group) + candidate.member);
  for (struct candidate *best = election->best; best < election->best + election->count; best++) {
    if (best->group != candidate.group) continue;
    if (beats(&candidate, best)) *best = candidate;
    return;
  }
  if (election->count < election->cap) election->best[election->count++] = candidate;
}

static void elect(struct election *election) {
  struct holt_bus *bus = election->bus;
  const struct holt_wire_event *wire = election->wire;
  election->origin = holt_hash_bytes(0, wire->origin.data, wire->origin.len);
  holt__routes_compute(bus);
  holt_trie_match(&bus->groups.index, (const char *)wire->subject.data, wire->subject.len, consider,
                  election);
}

void holt__groups_choose(struct holt_bus *bus, struct holt_wire_event *wire) {
  struct candidate best[HOLT_WIRE_CHOICES_MAX];
  struct election election = {.bus = bus, .wire = wire, .best = best, .cap = HOLT_WIRE_CHOICES_MAX};
  for (size_t at = 0; at < wire->choices.len; at += HOLT_WIRE_CHOICE_BYTES)
    best[election.count++] = (struct candidate){.group = holt_get_u64(wire->choices.data + at),
                                                .member = holt_get_u64(wire->choices.data + at + 8),
                                                .rank = RANK_CHOSEN};
  elect(&election);
  for (size_t i = 0; i < election.count; i++) {
    holt_put_u64(bus->groups.choices + i * HOLT_WIRE_CHOICE_BYTES, best[i].group);
    holt_put_u64(bus->groups.choices + i * HOLT_WIRE_CHOICE_BYTES + 8, best[i].member);
  }
  wire->choices = holt_buf(bus->groups.choices, election.count * HOLT_WIRE_CHOICE_BYTES);
  if (holt_wire_event_size(wire) > bus->frame_max) wire->choices.len = 0;
  bus->groups.choices_len = wire->choices.len;
}

/* --- Hearing -------------------------------------------------------------------------------------- */

/* Of this node's subscriptions in a group: the oldest that stays, else the oldest. */
static const struct holt_sub *first_of(const struct holt_match *match, uint64_t group) {
  const struct holt_sub *first = NULL;
  for (size_t i = 0; i < match->count; i++) {
    const struct holt_sub *sub = match->subs[i];
    if (sub->membership == NULL || sub->membership->group != group) continue;
    if (!sub->membership->is_leaving) return sub;
    if (first == NULL) first = sub;
  }
  return first;
}

bool holt__groups_is_chosen(struct holt_bus *bus, const struct holt_wire_event *wire,
                            const struct holt_membership *own) {
  for (size_t at = 0; at < wire->choices.len; at += HOLT_WIRE_CHOICE_BYTES)
    if (holt_get_u64(wire->choices.data + at) == own->group)
      return holt_get_u64(wire->choices.data + at + 8) == own->member;
  if (bus->is_client) return false;
  struct candidate best;
  struct election election = {.bus = bus, .wire = wire, .voter = own, .best = &best, .cap = 1};
  elect(&election);
  return election.count == 0 || best.member == own->member;
}

bool holt__groups_is_for(struct holt_bus *bus, const struct holt_bus_event *e, const struct holt_match *match,
                         const struct holt_sub *sub) {
  const struct holt_membership *own = sub->membership;
  if (e->msg->born_ms < bus->groups.oldest_ms) bus->groups.oldest_ms = e->msg->born_ms;
  if (first_of(match, own->group) != sub) return false;
  struct holt_wire_event wire;
  int rc = holt_wire_event_read(holt_buf(e->msg->data, e->msg->len), &wire, NULL);
  HOLT_ASSERT(rc == 0);
  return holt__groups_is_chosen(bus, &wire, own);
}

uint64_t holt_bus_take_oldest_ms(struct holt_bus *bus) {
  uint64_t now = holt_env_now_ms(bus->env), born = bus->groups.oldest_ms;
  bus->groups.oldest_ms = UINT64_MAX;
  return now > born ? now - born : 0;
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__groups_init(struct holt_bus *bus) {
  holt_list_init(&bus->groups.own);
  bus->groups.oldest_ms = UINT64_MAX;
}

void holt__groups_free(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->groups.own, at, next) drop(bus, HOLT_CONTAINER(at, struct holt_membership, node));
}
