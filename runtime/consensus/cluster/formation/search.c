/* search.c - an empty node looks for its cluster at all its seeds before it may begin one.
 *
 * - The loop also turns while a script computes, perhaps before its first `connect`: wait until it yields.
 * - A seed is untried, silent or refusing, or a linked member has not named its cluster yet: wait.
 * - No node is at a seed: wait for ABSENT_MS, counted from the arrival of the newest node of this cluster.
 *   The seed may be a node outside the cluster that stays away for days, so the wait ends, with a warning.
 * - That wait has no end for a node with members = 1 and a data directory, unless it may begin alone. It
 *   needs no other founder, and its directory would keep a second cluster for good. A node without a
 *   directory is empty at every start, so it could never start while its seed is away.
 * - The hello says whether this search goes on, and the empty neighbours wait for it. A wait for a neighbour
 *   is not passed on, so there is no cycle; the neighbour's neighbours are seeds by hearsay instead. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "consensus/cluster/formation/formation_impl.h"
#include "consensus/cluster/hello.h"
#include "net/link/seeds.h"

enum {
  ABSENT_MS = 3000
}; /* It is below the default of request_timeout, so a script's first write succeeds. */

struct holt__search {
  uint32_t most_nodes;  /* The largest number of linked nodes of this cluster so far, with this node. */
  uint64_t deadline_ms; /* Absent seeds count until then. */
  bool has_seeds;       /* The script has waited since it made the node, so it has named its seeds. */
  bool has_pledged;
};

struct survey {
  struct holt_cluster *c;
  char unclear[HOLT__REASON_BYTES]; /* Names a seed that may be a member, or is "". */
  char absent[HOLT__REASON_BYTES];  /* Names a seed without a node, or is "". */
  bool has_linked_seed;
};

void holt__search_init(struct holt_cluster *c) {
  c->search = holt_alloc(sizeof *c->search);
}

void holt__search_free(struct holt_cluster *c) {
  free(c->search);
}

/* --- Seeds --------------------------------------------------------------------------------------------- */

static bool is_same_address(const char *one, const char *other) {
  char hosts[2][HOLT_HOST_BYTES];
  uint16_t ports[2];
  if (strcmp(one, other) == 0) return true;
  if (holt_address_split(one, hosts[0], &ports[0], NULL) != 0) return false;
  if (holt_address_split(other, hosts[1], &ports[1], NULL) != 0) return false;
  return ports[0] == ports[1] && strcmp(hosts[0], hosts[1]) == 0;
}

/* This node or a linked one advertises the address, so a dial would find nothing new. A dial that finds a
 * stranger is news, because it is an invitation. */
static bool is_advertised(struct holt_cluster *c, const char *address) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->has_hello && !next->is_stranger && is_same_address(next->address, address)) return true;
  }
  return is_same_address(c->address, address);
}

static void survey_seed(void *arg, const struct holt_seed *seed) {
  struct survey *survey = arg;
  if (seed->is_hearsay && seed->state != HOLT_SEED_PENDING) return;
  if (seed->state == HOLT_SEED_LINKED) survey->has_linked_seed = true;
  if (is_advertised(survey->c, seed->address)) return;
  switch (seed->state) {
  case HOLT_SEED_PENDING:
  case HOLT_SEED_SILENT:
    snprintf(survey->unclear, sizeof survey->unclear, "%.127s has not answered", seed->address);
    break;
  case HOLT_SEED_REFUSING:
    snprintf(survey->unclear, sizeof survey->unclear, "the link to %.127s is refused (%s)", seed->address,
             holt_err_word(seed->code));
    break;
  case HOLT_SEED_ABSENT:
    snprintf(survey->absent, sizeof survey->absent, "no node answers at %.127s (%s)", seed->address,
             holt_err_word(seed->code != 0 ? seed->code : HOLT_ETIMEOUT));
    break;
  case HOLT_SEED_LINKED:
  case HOLT_SEED_OWN:
    break;
  }
}

static struct survey survey_seeds(struct holt_cluster *c) {
  struct survey survey = {.c = c};
  holt_links_each_seed(c->links, survey_seed, &survey);
  return survey;
}

static bool needs_all_seeds(const struct holt_cluster *c) {
  return c->config.members == 1 && c->dir != NULL && !c->config.may_begin_alone;
}

static bool waits_for_seed(struct holt_cluster *c, char reason[HOLT__REASON_BYTES]) {
  if (!c->search->has_seeds) {
    snprintf(reason, HOLT__REASON_BYTES, "this node has only just started");
    return true;
  }
  struct survey survey = survey_seeds(c);
  bool is_early = holt__cluster_now(c) < c->search->deadline_ms;
  memcpy(reason, survey.unclear, HOLT__REASON_BYTES);
  if (reason[0] != '\0' || survey.absent[0] == '\0') return reason[0] != '\0';
  if (needs_all_seeds(c))
    snprintf(reason, HOLT__REASON_BYTES, "%.140s; start it, or set cluster.begin_alone (--begin-alone)",
             survey.absent);
  else if (is_early)
    memcpy(reason, survey.absent, HOLT__REASON_BYTES);
  return reason[0] != '\0';
}

/* --- Neighbours ---------------------------------------------------------------------------------------- */

static uint32_t count_nodes(struct holt_cluster *c) {
  uint32_t count = 1;
  HOLT__EACH_NEIGHBOUR(c, next) count += holt__neighbour_is_ours(c, next);
  return count;
}

/* If all nodes are founders, none begins before each has ended its own search and pledged. So the first
 * pledge need not wait for them. Later ones do, or a long search would void one pledge after another. */
static bool heeds_searches(struct holt_cluster *c) {
  return c->search->has_pledged || count_nodes(c) > c->config.members;
}

/* A hello that the rules have refused counts as well. */
static bool owes_hello(const struct holt__neighbour *next) {
  if (next->has_hello || next->is_told) return false;
  return holt_link_is_to_member(next->link);
}

/* Why the neighbour may lead to a cluster, or NULL. */
static const char *doubt_about(struct holt_cluster *c, const struct holt__neighbour *next) {
  if (owes_hello(next)) return "has not answered";
  if (!holt__neighbour_is_ours(c, next)) return NULL;
  if (next->is_searching && heeds_searches(c)) return "still tries the addresses that it dials";
  if (next->state == STATE_JOINING) return "is joining a cluster";
  if (next->state == STATE_FAILED) return "has failed";
  return NULL;
}

static bool waits_for_neighbour(struct holt_cluster *c, char reason[HOLT__REASON_BYTES]) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    const char *doubt = doubt_about(c, next);
    if (doubt == NULL) continue;
    snprintf(reason, HOLT__REASON_BYTES, "node '%s' %s", holt_link_name(next->link), doubt);
    return true;
  }
  return false;
}

/* --- The search ---------------------------------------------------------------------------------------- */

void holt__search_update(struct holt_cluster *c) {
  char reason[HOLT__REASON_BYTES];
  if (c->state != STATE_EMPTY) return;
  if (!holt_env_is_held(c->env)) c->search->has_seeds = true;
  uint32_t nodes = count_nodes(c);
  if (c->search->has_seeds && nodes > c->search->most_nodes) {
    c->search->most_nodes = nodes;
    c->search->deadline_ms = holt__cluster_now(c) + ABSENT_MS;
  }
  bool is_searching = holt__neighbour_find_member(c) || waits_for_seed(c, reason);
  int hellos_owed = 0;
  HOLT__EACH_NEIGHBOUR(c, next) hellos_owed += owes_hello(next);
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool has_waited = next->awaits_search && nodes > c->config.members;
    int owed_by_others = hellos_owed - owes_hello(next);
    bool may_be_ours = owes_hello(next) || holt__neighbour_is_ours(c, next);
    next->awaits_search = may_be_ours && (is_searching || owed_by_others > 0);
    if (has_waited && !next->awaits_search) holt__hello_send(c, next);
  }
}

bool holt__search_goes_on(struct holt_cluster *c, char reason[HOLT__REASON_BYTES]) {
  HOLT_ASSERT(c->state == STATE_EMPTY);
  return waits_for_seed(c, reason) || waits_for_neighbour(c, reason);
}

void holt__search_report(struct holt_cluster *c) {
  if (c->search->has_pledged) return;
  c->search->has_pledged = true;
  struct survey survey = survey_seeds(c);
  if (survey.absent[0] != '\0')
    holt_log(HOLT_LOG_WARN,
             "%s: begins a new cluster '%s', although %s; if that cluster exists already, stop this node, "
             "remove its data, and start it with --join-only",
             c->node_name, c->name, survey.absent);
  else if (survey.has_linked_seed && count_nodes(c) == 1)
    holt_log(
        HOLT_LOG_WARN,
        "%s: begins a new cluster '%s', because no node that it dials is a member; if that cluster exists "
        "already, stop this node, remove its data, and connect it to a member",
        c->node_name, c->name);
}
