/* dialer.c - which address a client dials next, and when.
 *
 * - A round tries each address once: first those that have not failed, the given ones before the learnt ones,
 *   then the oldest failure. Equals go in their order until the first link, and then at random, so that the
 *   clients of a dead member spread over the others.
 * - A dial without an answer does not hold up the next, and the first connection is used (RFC 8305).
 * - A connection that ends is a failure of its address, unless the address may lead to another member: it is
 * a name with more addresses, or it has served and is not the member's own.
 * - A member behind a URL teaches no addresses: those that it knows lead around the proxy.
 * - The clients of one process begin only a few dials in each turn of their loop.
 * - After a round the client pauses: twice as long each time, with full jitter, up to a ceiling that depends
 *   on the most hopeful answer. A link that has lasted begins the rounds anew. */
#include "consensus/clients/dialer.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "net/link/failover.h"
#include "net/transport/websocket.h"

enum { LASTED_MS = 1000, REACHED_MS = 1000, LATE_MS = 5 };
enum { ROUND_MS = 400 }; /* within it a round has begun all its dials */

#define EACH_ADDRESS(d, a)                                                                                   \
  for (struct holt__address *a = (struct holt__address *)(d)->addresses.next; &a->node != &(d)->addresses;   \
       a = (struct holt__address *)a->node.next)

static uint64_t now_ms(const struct holt__dialer *d) {
  return holt_env_now_ms(d->env) | 1;
}

/* --- Addresses ----------------------------------------------------------------------------------------- */

static struct holt__address *add(struct holt__dialer *d, const char *text) {
  EACH_ADDRESS(d, known)
    if (strcmp(known->text, text) == 0) return known;
  struct holt__address *address = holt_alloc(sizeof *address + strlen(text) + 1);
  memcpy(address->text, text, strlen(text) + 1);
  address->dialer = d;
  holt_list_push(&d->addresses, &address->node);
  d->count++;
  return address;
}

static void stop_dial(struct holt__address *address) {
  if (address->dial == NULL) return;
  address->dial->close(address->dial);
  address->dial = NULL;
  address->failed_ms = now_ms(address->dialer);
}

static void drop(struct holt__dialer *d, struct holt__address *address) {
  if (d->reached == address) d->reached = NULL;
  if (d->present == address) d->present = NULL;
  stop_dial(address);
  holt_list_remove(&address->node);
  d->count--;
  free(address);
}

static bool give(void *arg, const char *text) {
  struct holt__dialer *d = arg;
  uint32_t count = d->count;
  add(d, text)->is_given = true;
  return d->count > count;
}

static void forget(void *arg) {
  struct holt__dialer *d = arg;
  HOLT_LIST_EACH(&d->addresses, at, next) drop(d, (struct holt__address *)at);
  d->has_served = false;
}

void holt__dialer_learn(struct holt__dialer *d, const struct holt_cluster_view *view, bool is_served) {
  if (d->present == NULL) return;
  HOLT_LIST_EACH(&d->addresses, at, next) {
    struct holt__address *address = (struct holt__address *)at;
    bool is_told = false;
    for (uint32_t i = 0; i < view->count; i++)
      is_told = is_told || strcmp(view->members[i].address, address->text) == 0;
    address->is_advertised = is_told;
    if (is_served && !d->is_proven) stop_dial(address);
    if (is_told || address == d->present) address->is_home = false;
    if (!is_told && !address->is_given && !address->is_home && address != d->present) drop(d, address);
  }
  for (uint32_t i = 0; i < view->count; i++) {
    const struct holt_cluster_member *member = &view->members[i];
    if (member->id == view->member) memcpy(d->advertised, member->address, sizeof d->advertised);
    if (member->address[0] != '\0' && !holt_address_is_url(d->present->text)) add(d, member->address);
  }
  if (!is_served) return;
  if (strcmp(d->advertised, d->present->text) == 0) d->present->is_misleading = false;
  d->present->failed_ms = d->slow_dials = 0;
  d->is_proven = d->has_served = true;
  d->problem[0] = '\0';
}

void holt__dialer_mark_home(struct holt__dialer *d, bool is_home) {
  EACH_ADDRESS(d, address) address->is_home = is_home;
}

bool holt__dialer_has_failed_since(const struct holt__dialer *d, uint64_t since_ms) {
  EACH_ADDRESS(d, address)
    if (address->failed_ms <= (since_ms | 1)) return false;
  return true;
}

/* --- Dials --------------------------------------------------------------------------------------------- */

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct holt__address *address = arg;
  struct holt__dialer *d = address->dialer;
  address->dial = NULL;
  if (d->present == NULL) {
    d->present = address;
    d->overlap_ms = 0;
    holt_links_dialled(d->links, address->text, stream, err);
  } else if (stream == NULL) {
    address->failed_ms = now_ms(d);
  } else { /* a probe, or a dial that another one has overtaken */
    holt_stream_close(stream, false);
    address->outcome = HOLT__UNTRIED;
    d->reached = d->is_proven ? address : NULL;
    d->reached_ms = now_ms(d);
  }
}

static void start_dial(struct holt__address *address) {
  address->outcome = HOLT__DOWN;
  address->dial_ms = holt_env_now_ms(address->dialer->env);
  address->dial = holt_links_dial(address->dialer->links, address->text, on_dialled, address);
}

void holt__dialer_probe(struct holt__dialer *d, const char *text) {
  struct holt__address *chosen = NULL;
  EACH_ADDRESS(d, address) {
    if (address == d->present || address->dial != NULL || address->is_misleading) continue;
    if (text != NULL ? strcmp(address->text, text) != 0 : !address->is_home) continue;
    if (chosen == NULL || address->dial_ms < chosen->dial_ms) chosen = address;
  }
  if (chosen != NULL) start_dial(chosen);
}

void holt__dialer_probe_toward(struct holt__dialer *d, const char *text) {
  struct holt__address *chosen = NULL;
  uint32_t given_count = 0;
  EACH_ADDRESS(d, address) given_count += address->is_given;
  EACH_ADDRESS(d, address) {
    bool is_target = strcmp(address->text, text) == 0;
    bool may_lead_there = is_target || (address->is_given && !address->is_advertised);
    if (!may_lead_there || address->dial != NULL) continue;
    if (address == d->present && given_count > 1) continue;
    if (chosen == NULL || address->dial_ms < chosen->dial_ms) chosen = address;
    if (!is_target || address->failed_ms != 0 || address->is_misleading) continue;
    chosen = address;
    break;
  }
  if (chosen == NULL) return;
  if (chosen != d->present) {
    start_dial(chosen);
    return;
  }
  d->reached = chosen; /* The present connection shows that it takes connections. */
  d->reached_ms = now_ms(d);
}

/* A dial and its handshake each get `silence_ms`. From the second time-out in a row they get twice as long,
 * then four times: the members are far away, or busy with the handshakes of a crowd. They also get as
 * long as an answer took on the last link, whose bytes may still fill the path. */
void holt__dialer_tick(struct holt__dialer *d) {
  uint64_t now = holt_env_now_ms(d->env), limit_ms = d->silence_ms * (d->slow_dials < 2    ? 1
                                                                      : d->slow_dials == 2 ? 2
                                                                                           : 4);
  struct holt_link *link = holt_links_first(d->links);
  if (link != NULL && d->is_proven) d->answer_ms = holt_link_answer_ms(link);
  if (!d->is_proven && limit_ms < d->answer_ms) limit_ms = d->answer_ms;
  if (link != NULL) holt_link_pace(link, limit_ms, d->silence_ms);
  if (d->reached != NULL && now > d->reached_ms + REACHED_MS) d->reached = NULL;
  EACH_ADDRESS(d, address) {
    const struct holt_transport_handle *dial = address->dial;
    struct holt_err err;
    if (dial == NULL || (dial->tried_ms != NULL ? dial->tried_ms(dial) : now - address->dial_ms) < limit_ms)
      continue;
    holt_err_set(&err, HOLT_ETIMEOUT, "cannot connect to %s: no answer within %.3g s", address->text,
                 (double)limit_ms / 1000);
    stop_dial(address);
    on_dialled(address, NULL, &err);
  }
}

/* --- Rounds -------------------------------------------------------------------------------------------- */

static uint64_t rank(const struct holt__address *address) {
  return 2 * address->failed_ms + !address->is_given;
}

/* The best address that this round has not tried, or NULL. */
static struct holt__address *choose(struct holt__dialer *d, bool is_drawn) {
  struct holt__address *best = NULL;
  uint64_t equals = 0;
  EACH_ADDRESS(d, address) {
    if (address->outcome != HOLT__UNTRIED || (best != NULL && rank(address) > rank(best))) continue;
    equals = best != NULL && rank(address) == rank(best) ? equals + 1 : 1;
    if (equals == 1 || (is_drawn && holt_env_random(d->env) % equals == 0)) best = address;
  }
  return best;
}

static void begin_round(struct holt__dialer *d, uint32_t rounds) {
  d->rounds = rounds;
  EACH_ADDRESS(d, address)
    if (address->dial == NULL) address->outcome = HOLT__UNTRIED;
}

/* 0 until the round is over. */
static uint64_t draw_pause_ms(const struct holt__dialer *d) {
  const struct holt_links_config *config = holt_links_config(d->links);
  enum holt__outcome best = HOLT__REFUSING;
  EACH_ADDRESS(d, address)
    if (address->outcome < best) best = address->outcome;
  uint64_t cap = d->silence_ms * best, draw = holt_env_random(d->env);
  if (best != HOLT__UNTRIED && cap < d->idle_pause_ms) cap = d->idle_pause_ms;
  if (config->backoff_max_ms < cap) cap = config->backoff_max_ms;
  if (best == HOLT__REFUSING) return cap / 2 + draw % (cap - cap / 2 + 1);
  if (d->rounds < 32 && config->backoff_min_ms << d->rounds < cap) cap = config->backoff_min_ms << d->rounds;
  return draw % (cap + 1);
}

static const char *dial(void *arg, uint64_t *delay_ms) {
  struct holt__dialer *d = arg;
  bool is_late = d->overlap_ms != 0 && now_ms(d) > d->overlap_ms + LATE_MS;
  d->overlap_ms = 0;
  /* A late loop may not have seen that the last dial has succeeded. */
  if (is_late || !holt_env_admit_dial(d->env)) {
    *delay_ms = 1;
    return NULL;
  }
  struct holt_link_status link;
  holt_link_status(holt_links_first(d->links), &link);
  if (choose(d, false) == NULL) begin_round(d, d->rounds + 1);
  struct holt__address *address =
      d->reached != NULL && d->reached->dial == NULL ? d->reached : choose(d, link.connects > 0);
  *delay_ms = d->silence_ms;
  if (address == NULL) return NULL;
  if (address == d->reached) address->is_misleading = true; /* until its member serves */
  d->reached = NULL;
  start_dial(address);
  *delay_ms = ROUND_MS / d->count + draw_pause_ms(d);
  d->overlap_ms = now_ms(d) + *delay_ms;
  return address->text;
}

static uint64_t ended(void *arg, const struct holt_err *err, bool has_others) {
  struct holt__dialer *d = arg;
  struct holt__address *address = d->present;
  bool has_lasted = d->up_ms != 0 && now_ms(d) >= d->up_ms + LASTED_MS;
  bool leads_on =
      has_others || (has_lasted && d->is_proven && address && strcmp(address->text, d->advertised) != 0);
  bool is_full = err->code == HOLT_ELIMIT || err->code == HOLT_ENAMEINUSE;
  if (has_lasted) begin_round(d, 0);
  /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): `address` may be NULL, an entry of the list not */
  EACH_ADDRESS(d, other) { /* the member's own address is no better */
    if (d->up_ms != 0 && other != address && strcmp(other->text, d->advertised) == 0)
      other->failed_ms = now_ms(d);
  }
  d->advertised[0] = '\0';
  d->present = NULL;
  d->up_ms = 0;
  d->is_proven = false;
  if (address == NULL) return 0;
  if (err->code == HOLT_ETIMEOUT) d->slow_dials++;
  if (err->code != 0 && err->code != HOLT_ECLOSED)
    snprintf(d->problem, sizeof d->problem, "%.379s", err->message);
  if (!leads_on || err->code == HOLT_ETIMEOUT) address->failed_ms = now_ms(d);
  address->outcome = leads_on                             ? HOLT__UNTRIED
                     : is_full                            ? HOLT__BUSY
                     : holt_refusal_is_lasting(err->code) ? HOLT__REFUSING
                                                          : HOLT__DOWN;
  return draw_pause_ms(d);
}

void holt__dialer_init(struct holt__dialer *d, struct holt_env *env, struct holt_links *links) {
  static const struct holt_dialer_ops ops = {.add = give, .forget = forget, .dial = dial, .ended = ended};
  d->env = env;
  d->links = links;
  holt_list_init(&d->addresses);
  holt_links_set_dialer(links, &ops, d);
}
