/* bootstrap.c - the first members of a cluster: which nodes, their pledges, and how those become void.
 *
 * - Nodes without a cluster tell each other who they are. Once N see each other, those of the N smallest ids
 *   (with enough among them that may lead) pledge themselves to that set, durably. A node that sees all N
 *   pledged to it, or one of them begun, begins. The set's hash is the id of the cluster; it covers all that
 *   the first entry of the log says, so two that pledge to one set begin alike, whatever their settings are
 *   by then. No node pledges to two sets at a time: two sets that share a node cannot both begin.
 * - A pledge leads to nothing: its members are asked to void it. Each that has taken no part yet promises
 *   that it never will under its present id. The asker is free once
 *     a majority has promised, itself included: no quorum of those ids can exist any more; or
 *     every id of the set has promised or is gone: its state is lost for good, which is known once another
 *     id goes by its name. Less than all would not do: those who are gone may have committed something
 *     together with one that is only out of sight.
 * - Who began, but never voted nor stored anything, is in the same position once less than a majority of the
 *   set is in sight: it promises as well, asks as well, and starts again under a new id, as if wiped.
 * - A request to void can cross the last pledges, so that a majority begins all the same. Who has promised
 *   then starts again under a new id too, and joins. The old id never votes, as it has promised.
 * - Whoever has seen a member of a cluster and not yet joined it begins none while that one, or a successor
 *   of its name, is away.
 * - No clock decides: time only says when to ask.
 *
 * The messages are VOID (set u64, round u32) and VOIDED (set u64, the id u64 of the node that promises). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/agreed.h"
#include "consensus/cluster/formation/formation_impl.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/storage/storage.h"

enum { CANDIDATES_MAX = 256 };

struct holt__bootstrap {
  uint64_t pledged_ms; /* for a pledge from the disk: the time of the start */
  uint32_t voided;     /* a bit for each founder that has promised to take no part in the pledged set */
  uint64_t void_asked_ms;
  struct holt__seen seen[HOLT_RAFT_MEMBERS_MAX]; /* the oldest is forgotten first */
  uint32_t seen_count;
  bool is_unled; /* too few of the would-be founders can lead */
};

void holt__bootstrap_init(struct holt_cluster *c) {
  c->bootstrap = holt_alloc(sizeof *c->bootstrap);
  c->bootstrap->pledged_ms = holt__cluster_now(c);
}

void holt__bootstrap_free(struct holt_cluster *c) {
  free(c->bootstrap);
}

static bool may_begin(const struct holt_cluster *c) {
  return c->config.members > 0 && c->config.is_voter && !c->identity.was_member;
}

/* --- Choosing ------------------------------------------------------------------------------------------ */

struct candidate {
  uint64_t id;
  const struct holt__neighbour *next; /* NULL: this node */
  bool can_lead;
};

static bool is_candidate(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return holt__neighbour_is_ours(c, next) && next->cluster_id == 0 && next->is_voter &&
         next->wanted == c->config.members && (next->state == STATE_EMPTY || next->state == STATE_PLEDGED);
}

/* In order of their ids. */
static uint32_t add_candidate(struct candidate *list, uint32_t count, struct candidate one) {
  if (count == CANDIDATES_MAX) return count;
  uint32_t at = count;
  for (; at > 0 && list[at - 1].id > one.id; at--) list[at] = list[at - 1];
  list[at] = one;
  return count + 1;
}

/* Of each sort the smallest ids: of those that lead as many as there must be, of the others what is left. */
static void take_smallest(const struct candidate *list, uint32_t count, uint32_t wanted, bool *is_taken) {
  uint32_t leads = (wanted + 1) / 2, others = wanted - leads;
  memset(is_taken, 0, count * sizeof *is_taken);
  for (uint32_t i = 0; i < count && leads > 0; i++) {
    if (!list[i].can_lead) continue;
    is_taken[i] = true;
    leads--;
  }
  others += leads; /* too few lead: check_can_be_led names them */
  for (uint32_t i = 0; i < count && others > 0; i++) {
    if (is_taken[i]) continue;
    is_taken[i] = true;
    others--;
  }
}

static void note_founder(struct holt_cluster *c, uint32_t place, const struct holt__neighbour *next) {
  struct holt__label *label = &c->identity.founders[place];
  label->id = next ? next->id : c->self;
  snprintf(label->name, sizeof label->name, "%s", next ? next->name : c->node_name);
  snprintf(label->address, sizeof label->address, "%s", next ? next->address : c->address);
}

/* Who would begin, as far as this node can see: the membership and the names beside it. False: too few. */
static bool choose(struct holt_cluster *c, struct holt_raft_conf *conf) {
  struct candidate list[CANDIDATES_MAX];
  bool is_taken[CANDIDATES_MAX];
  uint32_t count = add_candidate(list, 0, (struct candidate){c->self, NULL, c->config.can_lead});
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (is_candidate(c, next))
      count = add_candidate(list, count, (struct candidate){next->id, next, next->can_lead});
  }
  if (count < c->config.members) return false;
  take_smallest(list, count, c->config.members, is_taken);
  memset(conf, 0, sizeof *conf);
  holt__version_reset(c);
  for (uint32_t i = 0; i < count; i++) {
    if (!is_taken[i]) continue;
    conf->members[conf->count] =
        (struct holt_raft_member){.id = list[i].id,
                                  .role = HOLT_RAFT_VOTER,
                                  .can_lead = list[i].can_lead,
                                  .priority = list[i].next ? list[i].next->priority : c->config.priority};
    note_founder(c, conf->count++, list[i].next);
    if (list[i].next) holt__version_note(c, list[i].next);
  }
  c->identity.founder_count = conf->count;
  return true;
}

static uint64_t set_id(const struct holt_cluster *c, const struct holt_raft_conf *conf, uint32_t round) {
  uint64_t hash = holt_hash_bytes(round, c->name, strlen(c->name));
  for (uint32_t i = 0; i < conf->count; i++) {
    hash = holt_hash_u64(hash ^ conf->members[i].id);
    hash = holt_hash_u64(hash ^ (uint64_t)(conf->members[i].priority * 2 + conf->members[i].can_lead));
  }
  return hash | 1;
}

/* --- Pledging ------------------------------------------------------------------------------------------ */

static int check_can_be_led(const struct holt_cluster *c, const struct holt_raft_conf *conf,
                            struct holt_err *err) {
  char names[160] = "";
  size_t len = 0;
  if (holt_raft_can_be_led(conf)) return 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt__label *label = holt__label_of_founder(c, conf->members[i].id);
    if (conf->members[i].can_lead || !label || len >= sizeof names) continue;
    len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", len > 0 ? ", " : "", label->name);
  }
  return holt_err_set(
      err, HOLT_EINVAL,
      "too many of the %u nodes that begin the cluster '%s' were started with can_lead = false "
      "(%s): let at least %u of them lead, otherwise the cluster could not elect a leader after a loss",
      conf->count, c->name, names, (conf->count + 1) / 2);
}

static bool can_be_led(struct holt_cluster *c, const struct holt_raft_conf *conf) {
  struct holt_err err;
  int rc = check_can_be_led(c, conf, &err);
  if (rc != 0 && strcmp(holt__join_refusal(c), err.message) != 0)
    holt_cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
  if (rc != 0 || c->bootstrap->is_unled) holt__join_set_refusal(c, rc != 0 ? err.message : "");
  c->bootstrap->is_unled = rc != 0;
  return rc == 0;
}

static void pledge(struct holt_cluster *c) {
  struct holt__identity *identity = &c->identity;
  struct holt__bootstrap *b = c->bootstrap;
  struct holt_raft_conf conf;
  HOLT_ASSERT(c->state == STATE_EMPTY);
  HOLT_ASSERT(!identity->was_member);
  if (!choose(c, &conf) || !can_be_led(c, &conf)) return;
  if (holt_raft_conf_find(&conf, c->self) < 0) return;
  char reason[HOLT__REASON_BYTES];
  if (holt__search_goes_on(c, reason)) return;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (is_candidate(c, next) && next->round > identity->round) identity->round = next->round;
  }
  if (identity->round <= identity->voided_round) identity->round = identity->voided_round + 1;
  identity->pledge =
      (struct holt__pledge){.set = set_id(c, &conf, identity->round), .round = identity->round, .conf = conf};
  b->voided = 0;
  b->pledged_ms = holt__cluster_now(c);
  b->void_asked_ms = b->pledged_ms;
  if (!holt__disk_save_promise(c)) {
    identity->pledge.set = 0;
    return;
  }
  c->is_one_off = false;
  holt__search_report(c);
  holt__cluster_move(c, STATE_PLEDGED);
  holt__hello_broadcast(c);
}

struct holt__neighbour *holt__bootstrap_founder(struct holt_cluster *c, uint32_t place) {
  return holt__neighbour_by_id(c, c->identity.pledge.conf.members[place].id);
}

static bool is_own_place(const struct holt_cluster *c, uint32_t place) {
  return c->identity.pledge.conf.members[place].id == c->self;
}

/* Whether a neighbour saw all of the set pledged to it, and began. */
static bool has_begun(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__neighbour_is_ours(c, next) && next->cluster_id == c->identity.pledge.set) return true;
  }
  return false;
}

/* With all pledges, or when another one had them all: who was wiped since then never shows its own again, and
 * whoever began alone needs the rest of us to elect a leader. */
static void begin_set(struct holt_cluster *c) {
  struct holt__pledge *pledge = &c->identity.pledge;
  const struct holt_raft_conf *conf = &pledge->conf;
  bool is_whole = conf->count > 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt__neighbour *next = holt__bootstrap_founder(c, i);
    is_whole = is_whole && (is_own_place(c, i) || (next && next->pledge == pledge->set));
  }
  if (!is_whole && !has_begun(c)) return;
  holt__catch_up_note_founding(c, pledge->set);
  holt__incarnation_begin(c, pledge->set, conf->count ? conf : NULL);
}

/* --- Voiding ------------------------------------------------------------------------------------------- */

/* Others rely on it: who began that set without us must never count our vote. */
static void note_voided(struct holt_cluster *c, uint64_t set) {
  struct holt__identity *identity = &c->identity;
  if (set == 0 || holt__identity_has_voided(&c->identity, set)) return;
  if (identity->voided_count == HOLT__VOIDED_SETS) {
    memmove(identity->voided_sets, identity->voided_sets + 1,
            (HOLT__VOIDED_SETS - 1) * sizeof *identity->voided_sets);
    identity->voided_count--;
  }
  identity->voided_sets[identity->voided_count++] = set;
}

bool holt__bootstrap_is_bare(const struct holt_cluster *c) {
  struct holt_raft_status status;
  if (!c->raft || (c->state != STATE_MEMBER && c->state != STATE_JOINING)) return false;
  holt_raft_status(c->raft, &status);
  return status.last <= 1 && status.commit == 0 && status.snapshot_index == 0 && !status.is_installing;
}

/* Nor has it voted, or heard of a vote: nothing that ever happened in its cluster rests on it. */
static bool is_clean(const struct holt_cluster *c) {
  struct holt_raft_status status;
  if (!holt__bootstrap_is_bare(c)) return false;
  holt_raft_status(c->raft, &status);
  return status.term <= 1 && status.vote == 0;
}

bool holt__bootstrap_is_gone(struct holt_cluster *c, uint32_t place) {
  const char *name = c->identity.founders[place].name;
  if (name[0] == '\0' || is_own_place(c, place) || holt__bootstrap_founder(c, place)) return false;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__neighbour_is_ours(c, next) && strcmp(next->name, name) == 0) return true;
  }
  return false;
}

/* Began with the set it pledged to, and not enough of that are in sight to elect anybody. */
static bool is_hopeless(struct holt_cluster *c) {
  struct holt__pledge *pledge = &c->identity.pledge;
  const struct holt_raft_conf *conf = &pledge->conf;
  uint32_t there = 0;
  if (c->state != STATE_MEMBER || pledge->set == 0 || c->cluster_id != pledge->set) return false;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt__neighbour *next = holt__bootstrap_founder(c, i);
    bool is_in = next && (next->pledge == pledge->set || next->cluster_id == pledge->set);
    there += is_own_place(c, i) || is_in;
  }
  return there <= conf->count / 2;
}

static void send_void(struct holt__neighbour *to, uint8_t kind, uint64_t set, uint64_t number) {
  struct holt_writer body = {0};
  holt_write_u8(&body, kind);
  holt_write_u64(&body, set);
  if (kind == HOLT__VOID)
    holt_write_u32(&body, (uint32_t)number);
  else
    holt_write_u64(&body, number);
  holt__neighbour_post(to, &body);
}

static void skip_round(struct holt_cluster *c, uint32_t round) {
  struct holt__identity *identity = &c->identity;
  if (round > identity->voided_round) identity->voided_round = round;
  if (identity->round <= identity->voided_round) identity->round = identity->voided_round + 1;
}

/* Never again under this id; durable on return. False: not now. */
static bool give_up(struct holt_cluster *c) {
  struct holt__pledge *pledge = &c->identity.pledge;
  bool is_begun = c->raft != NULL;
  if (is_begun && holt_env_is_held(c->env)) return false; /* a script looks at what would be gone */
  skip_round(c, pledge->round);
  if (is_begun) { /* as if it were wiped: then it can be no part of anything */
    if (!is_clean(c)) holt__requests_carry_over(c); /* otherwise no request has left this node */
    if (holt__incarnation_renew(c) != 0 || holt__disk_is_identity_due(c)) return false;
  } else {
    note_voided(c, pledge->set);
    pledge->set = 0;
    holt__cluster_move(c, STATE_EMPTY);
    if (!holt__disk_save_promise(c)) return false;
  }
  holt__hello_broadcast(c);
  return true;
}

/* A member of that cluster which is none of those who began it: it was let in, so there was a leader. */
static bool has_outsider(struct holt_cluster *c) {
  struct holt__pledge *pledge = &c->identity.pledge;
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool is_founder = false;
    if (!holt__neighbour_is_ours(c, next) || next->cluster_id != pledge->set || next->state != STATE_MEMBER)
      continue;
    for (uint32_t i = 0; i < pledge->conf.count; i++)
      is_founder = is_founder || pledge->conf.members[i].id == next->id;
    if (!is_founder) return true;
  }
  return false;
}

/* The time that a pledge gets. On a slow path the founders need many round trips to meet each other, and a
 * request to void that crosses their pledges would shut one of them out. */
static uint64_t pledge_timeout_ms(struct holt_cluster *c) {
  enum { TIMEOUTS = 4, TRIPS = 16 };
  uint64_t election_ms = c->config.election_ms, slowest_ms = 0;
  for (uint32_t i = 0; i < c->identity.pledge.conf.count; i++) {
    const struct holt__neighbour *next = holt__bootstrap_founder(c, i);
    uint64_t trip_ms = next ? holt_remote_clock_trip_ms(&next->clock) : 0;
    if (trip_ms > slowest_ms) slowest_ms = trip_ms;
  }
  return TIMEOUTS * election_ms + TRIPS * (slowest_ms < election_ms ? slowest_ms : election_ms);
}

/* It has led to nothing for a while: ask its members to void it. */
static void ask_void(struct holt_cluster *c) {
  struct holt__pledge *pledge = &c->identity.pledge;
  struct holt__bootstrap *b = c->bootstrap;
  const struct holt_raft_conf *conf = &pledge->conf;
  uint64_t now = holt__cluster_now(c), timeout_ms = pledge_timeout_ms(c);
  if (now < b->pledged_ms + timeout_ms || now < b->void_asked_ms + c->config.election_ms) return;
  b->void_asked_ms = now;
  uint32_t promised = 0, known = 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    bool has_promised = is_own_place(c, i) ? !c->raft || is_clean(c) : b->voided >> i & 1;
    struct holt__neighbour *next = holt__bootstrap_founder(c, i);
    promised += has_promised;
    known += has_promised || is_own_place(c, i) || holt__bootstrap_is_gone(c, i);
    if (!has_promised && next) send_void(next, HOLT__VOID, pledge->set, pledge->round);
  }
  bool is_free = promised > conf->count / 2 || (known == conf->count && known > 0 && !has_outsider(c));
  if (is_free) (void)give_up(c);
}

void holt__bootstrap_on_void(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in) {
  uint64_t set = holt_read_u64(in), self = c->self;
  uint32_t round = holt_read_u32(in);
  bool is_promised;
  if (in->failed) return;
  if (c->cluster_id == set) { /* begun: a started member beats a pledge, if it can still come to anything */
    is_promised = is_hopeless(c) && is_clean(c) && give_up(c);
  } else if (c->state == STATE_PLEDGED && c->identity.pledge.set == set) {
    is_promised = give_up(c);
  } else {
    note_voided(c, set);
    skip_round(c, round);
    is_promised = holt__disk_save_promise(c);
  }
  if (is_promised) send_void(next, HOLT__VOIDED, set, self);
}

void holt__bootstrap_on_voided(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__pledge *pledge = &c->identity.pledge;
  uint64_t set = holt_read_u64(in), id = holt_read_u64(in);
  if (in->failed || set != pledge->set) return;
  for (uint32_t i = 0; i < pledge->conf.count; i++)
    if (pledge->conf.members[i].id == id) c->bootstrap->voided |= 1u << i;
}

/* Whether a majority of a set that this node has voided is running as a cluster. */
static bool is_shut_out(struct holt_cluster *c) {
  for (uint32_t i = 0; i < c->identity.voided_count; i++) {
    uint32_t members = 0;
    HOLT__EACH_NEIGHBOUR(c, next) {
      if (!holt__neighbour_is_ours(c, next) || next->cluster_id != c->identity.voided_sets[i]) continue;
      members += next->state == STATE_MEMBER;
      if (members > next->wanted / 2) return true;
    }
  }
  return false;
}

static void renew_if_shut_out(struct holt_cluster *c) {
  if (c->state != STATE_EMPTY || holt_env_is_held(c->env) || !is_shut_out(c)) return;
  if (holt__incarnation_renew(c) == 0) holt__hello_broadcast(c);
}

/* --- Members in sight ---------------------------------------------------------------------------------- */

void holt__bootstrap_note_member(struct holt_cluster *c, const struct holt__neighbour *next) {
  struct holt__bootstrap *b = c->bootstrap;
  if (next->cluster_id == 0 || next->state != STATE_MEMBER || next->is_stranger) return;
  if ((c->state != STATE_EMPTY && c->state != STATE_JOINING) ||
      holt__identity_has_voided(&c->identity, next->cluster_id))
    return;
  for (uint32_t i = 0; i < b->seen_count; i++)
    if (b->seen[i].id == next->id) return;
  if (b->seen_count == HOLT_RAFT_MEMBERS_MAX)
    memmove(b->seen, b->seen + 1, --b->seen_count * sizeof b->seen[0]);
  struct holt__seen *seen = &b->seen[b->seen_count++];
  seen->id = next->id;
  seen->cluster_id = next->cluster_id;
  snprintf(seen->name, sizeof seen->name, "%s", next->name);
}

/* It is of that cluster no more, its state is lost, or its cluster has turned out to be one of strangers. */
static bool is_over(struct holt_cluster *c, const struct holt__seen *seen) {
  if (holt__identity_has_voided(&c->identity, seen->cluster_id)) return true;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->is_stranger && next->cluster_id == seen->cluster_id) return true;
    if (!holt__neighbour_is_ours(c, next)) continue;
    if (next->id == seen->id) return next->cluster_id != seen->cluster_id;
    if (strcmp(next->name, seen->name) == 0) return true;
  }
  return false;
}

static void forget_seen(struct holt_cluster *c) {
  struct holt__bootstrap *b = c->bootstrap;
  for (uint32_t i = b->seen_count; i-- > 0;)
    if (is_over(c, &b->seen[i]))
      memmove(&b->seen[i], &b->seen[i + 1], (--b->seen_count - i) * sizeof b->seen[0]);
}

const struct holt__seen *holt__bootstrap_missing(struct holt_cluster *c) {
  struct holt__bootstrap *b = c->bootstrap;
  for (uint32_t i = 0; i < b->seen_count; i++)
    if (!holt__neighbour_by_id(c, b->seen[i].id)) return &b->seen[i];
  return NULL;
}

/* It was let into a cluster of which no member is left. */
static void leave_dead_cluster(struct holt_cluster *c) {
  if (c->state != STATE_JOINING || c->bootstrap->seen_count > 0 || !holt__bootstrap_is_bare(c)) return;
  if (holt__neighbour_find_member(c) || holt_env_is_held(c->env)) return;
  holt__requests_carry_over(c);
  if (holt__incarnation_renew(c) == 0) holt__hello_broadcast(c);
}

/* The first member of a grown cluster has no seeds. When it returns with an empty folder, the others dial it
 * before its first election. */
void holt__bootstrap_give_way(struct holt_cluster *c, const struct holt__neighbour *next) {
  const struct holt__pledge *own = &c->identity.pledge;
  bool has_begun_alone = own->set != 0 && own->set == c->cluster_id && own->conf.count == 1;
  if (!has_begun_alone || !holt__neighbour_is_ours(c, next) || next->state != STATE_MEMBER) return;
  if (next->cluster_id != c->cluster_id && holt__bootstrap_is_bare(c)) (void)give_up(c);
}

/* --- On time ------------------------------------------------------------------------------------------- */

void holt__bootstrap_tick(struct holt_cluster *c) {
  struct holt__bootstrap *b = c->bootstrap;
  bool had_seen = b->seen_count > 0;
  if (c->state == STATE_MEMBER) b->seen_count = 0;
  forget_seen(c);
  if (had_seen) leave_dead_cluster(c);
  renew_if_shut_out(c);
  if (c->state == STATE_EMPTY && may_begin(c) && b->seen_count == 0 && !holt__neighbour_find_member(c))
    pledge(c);
  if (c->state == STATE_PLEDGED) begin_set(c);
  if (c->state == STATE_PLEDGED || (is_hopeless(c) && holt__bootstrap_is_bare(c))) ask_void(c);
}
