/* bus_fleet_node.c - one node of a fleet. Its orderly stop takes the steps of lua/holt/script/handlers.lua
 * and lua/holt/node/shutdown.lua; spec/clients/client_sentences_spec.lua runs those themselves. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/server/broker/broker_impl.h"
#include "sim/bus_fleet.h"
#include "sim/bus_invariants.h"

enum { DRAIN_MS = 5000, QUIET_MS = 50, FLUSH_MS = 1000, HOLD_MS = 500, START_MS = 30000 };
enum { TOP_LEVEL_MS = 60000, KEPT_BYTES = 32 * 1024 * 1024 };
enum { UNDER_WAY_MS = 2000 }; /* a client that stops is owed no younger event: nothing is kept for it */

static const char *const subjects[] = {"order.new", "order.paid"};
static const char *const patterns[] = {NULL, "order.new", "order.paid", "order.*"}; /* by bits of subjects */
static const char *const groups[] = {NULL, "billing", "shipping"};

static uint64_t now_of(const struct holt_fleet_node *n) {
  return holt_sim_now_ms(n->fleet->sim);
}

/* For calls from outside the loop. */
static struct holt_events *events_of(struct holt_fleet_node *n) {
  holt_sim_touch(n->env);
  return holt_node_events(n->node);
}

static void run(struct holt_fleet_node *n, uint64_t duration_ms) {
  holt_sim_touch(n->env);
  holt_sim_run(n->fleet->sim, duration_ms);
}

/* --- Handlers ------------------------------------------------------------------------------------- */

struct held {
  struct holt_list node;
  struct holt_fleet_handler *handler;
  struct holt_event *event;
};

static void handle(struct holt_fleet_handler *handler, struct holt_event *event) {
  struct holt_fleet_node *n = handler->node;
  holt_ledger_handle(&n->fleet->ledger, n->life, (unsigned)(handler - n->handlers),
                     holt_get_u64(event->payload.data), event->late);
}

static void on_event(void *arg, struct holt_event *event) {
  struct holt_fleet_handler *handler = arg;
  struct holt_fleet_node *n = handler->node;
  n->heard |= (uint64_t)1 << n->fleet->ledger.events[holt_get_u64(event->payload.data)].origin;
  if (n->state == HOLT_FLEET_HOLDING) {
    struct held *held = holt_alloc(sizeof *held);
    *held = (struct held){.handler = handler, .event = event};
    holt_list_push(&n->held, &held->node);
    return;
  }
  handle(handler, event);
  holt_event_done(event);
}

static void end_held(struct holt_fleet_node *n) {
  for (struct holt_list *node; (node = holt_list_shift(&n->held)) != NULL;) {
    struct held *held = HOLT_CONTAINER(node, struct held, node);
    if (n->state == HOLT_FLEET_RELEASED) handle(held->handler, held->event);
    holt_event_done(held->event);
    free(held);
  }
}

static void subscribe(struct holt_fleet_node *n, unsigned index) {
  struct holt_fleet_handler *handler = &n->handlers[index];
  struct holt_events *events = holt_node_events(n->node);
  const char *pattern = patterns[handler->subjects];
  handler->node = n;
  handler->sub = holt_events_subscribe(events, pattern, strlen(pattern), on_event, handler);
  if (groups[index] != NULL) holt_events_enrol(events, handler->sub, groups[index]);
}

void holt_fleet_reload(struct holt_fleet_node *n) {
  for (unsigned i = 0; i < HOLT_FLEET_HANDLERS; i++) {
    struct holt_sub *former = n->handlers[i].sub;
    if (n->handlers[i].subjects == 0 || (former != NULL && !n->fleet->ledger.is_orderly)) continue;
    holt_sim_touch(n->env);
    subscribe(n, i);
    if (former != NULL) holt_events_unsubscribe(events_of(n), former);
  }
  holt_sim_touch(n->env);
}

static void on_gap(void *arg, const char *origin, uint64_t boot, uint64_t count) {
  struct holt_fleet_node *n = arg;
  (void)origin;
  holt_ledger_gap(&n->fleet->ledger, n->life, boot, count);
}

static void on_closed(void *arg) {
  ((struct holt_fleet_node *)arg)->state = HOLT_FLEET_CLOSED;
}

/* --- Emitting ------------------------------------------------------------------------------------- */

/* The receivers that are owed an event of this node now. Under faults a node must have heard of the origin,
 * as the guarantees say. */
static uint32_t find_owed(const struct holt_fleet_node *origin, unsigned subject) {
  const struct holt_fleet *fleet = origin->fleet;
  uint32_t owed = 0, unaware = 0;
  for (const struct holt_fleet_node *n = fleet->nodes; n < fleet->nodes + fleet->count; n++) {
    bool is_kept_for = n->role != HOLT_FLEET_CLIENT && fleet->ledger.is_orderly;
    for (unsigned i = 0; i < HOLT_FLEET_HANDLERS && n != origin; i++) {
      uint32_t receiver = 1u << (i == 0 ? n->index : HOLT_LEDGER_NODES + i - 1);
      if ((n->handlers[i].subjects >> subject & 1) == 0) continue;
      if (n->state == HOLT_FLEET_RUNNING || (i == 0 && is_kept_for)) owed |= receiver;
      if (!fleet->ledger.is_orderly && (n->heard >> origin->life & 1) == 0) unaware |= receiver;
    }
  }
  return owed & ~unaware;
}

static void emit(void *arg) {
  struct holt_fleet_node *n = arg;
  struct holt_fleet *fleet = n->fleet;
  bool is_burst = holt_rand_below(&fleet->rand, 2) == 0;
  holt_timer_start(&n->emit_timer, is_burst ? 0 : holt_rand_below(&fleet->rand, 200));
  if (!fleet->is_emitting || n->state != HOLT_FLEET_RUNNING) return;
  unsigned subject = (unsigned)holt_rand_below(&fleet->rand, HOLT_FLEET_SUBJECTS);
  uint8_t id[8];
  holt_put_u64(id, fleet->ledger.event_count);
  int rc = holt_events_emit(holt_node_events(n->node), subjects[subject], strlen(subjects[subject]), 0,
                            holt_buf(id, sizeof id), NULL);
  if (rc != 0 && rc != HOLT_ESTALLED) return;
  holt_ledger_emit(&fleet->ledger, &(struct holt_ledger_event){.origin = n->life,
                                                               .sequence = ++n->sequence,
                                                               .emitted_ms = now_of(n),
                                                               .owed = find_owed(n, subject)});
}

/* --- Starting ------------------------------------------------------------------------------------- */

static void dial(struct holt_fleet_node *n, unsigned member) {
  struct holt_peer *peer;
  char address[32];
  snprintf(address, sizeof address, "%s:7000", n->fleet->nodes[member % n->fleet->members].name);
  int rc = holt_node_connect(n->node, address, &peer, NULL);
  HOLT_ASSERT(rc == 0);
}

static unsigned count_neighbours(const struct holt_fleet_node *n) {
  if (n->role == HOLT_FLEET_MEMBER) return n->fleet->members - 1;
  return n->role == HOLT_FLEET_PEER && n->fleet->members > 1 ? 2 : 1;
}

static void check_step(void *arg) {
  struct holt_fleet_node *n = arg;
  const char *broken = n->node != NULL ? holt_bus_sim_check(n->node, n->steps++) : NULL;
  if (broken != NULL)
    holt_bus_sim_fail(n->fleet->ledger.result, "at %s, this does not hold: %s", n->name, broken);
}

static void pause_top_level(struct holt_fleet_node *n) {
  holt_timer_start(&n->top_level, holt_rand_below(&n->fleet->rand, n->pause_max_ms));
}

/* The handlers come in an order that the seed draws. */
static void resume_top_level(void *arg) {
  struct holt_fleet_node *n = arg;
  unsigned first = (unsigned)holt_rand_below(&n->fleet->rand, HOLT_FLEET_HANDLERS);
  for (unsigned i = 0; i < HOLT_FLEET_HANDLERS; i++) {
    unsigned index = (first + i) % HOLT_FLEET_HANDLERS;
    if (n->handlers[index].subjects == 0 || n->handlers[index].sub != NULL) continue;
    subscribe(n, index);
    pause_top_level(n);
    return;
  }
  holt_events_end_start(holt_node_events(n->node));
}

void holt_fleet_start(struct holt_fleet_node *n, uint64_t pause_max_ms) {
  static const struct holt_node_ops ops = {.on_gap = on_gap, .on_closed = on_closed};
  struct holt_fleet *fleet = n->fleet;
  struct holt_node_config config = holt_node_defaults();
  HOLT_ASSERT(n->state == HOLT_FLEET_DOWN);
  config.link.name = n->name;
  config.link.timeout_ms = 4000;
  if (fleet->buffer_timeout_ms != 0) config.link.buffer_timeout_ms = fleet->buffer_timeout_ms;
  config.link.backoff_max_ms = 1000;
  config.cluster.election_ms = 1000;
  config.cluster.heartbeat_ms = 300;
  config.insecure = true;
  config.cluster.name = n->role == HOLT_FLEET_PEER ? "" : "shop";
  config.cluster.is_client = n->role == HOLT_FLEET_CLIENT;
  config.cluster.members = n->role == HOLT_FLEET_MEMBER ? fleet->members : 0;
  config.cluster.directory = n->role == HOLT_FLEET_MEMBER && fleet->has_folders ? "data" : NULL;
  n->env = holt_sim_host(fleet->sim, n->name);
  holt_sim_watch(n->env, check_step, n);
  int rc = holt_node_new(n->env, &config, &ops, n, &n->node, NULL);
  if (rc == 0 && n->role == HOLT_FLEET_MEMBER) rc = holt_node_listen(n->node, ":7000", NULL, NULL);
  HOLT_ASSERT(rc == 0);
  n->life = holt_ledger_start(&fleet->ledger, n->index, n->name, holt_node_boot(n->node));
  n->state = HOLT_FLEET_STARTING;
  n->sequence = n->heard = 0;
  holt_list_init(&n->held);
  holt_timer_init(&n->emit_timer, n->env, emit, n);
  if (n->emits) holt_timer_start(&n->emit_timer, 0);
  holt_timer_init(&n->top_level, n->env, resume_top_level, n);
  n->pause_max_ms = pause_max_ms;
  if (fleet->has_slow_starts) holt_events_begin_start(events_of(n), TOP_LEVEL_MS, KEPT_BYTES);
  unsigned dials = n->role == HOLT_FLEET_CLIENT ? fleet->members : count_neighbours(n);
  for (unsigned i = 1; i <= dials; i++) dial(n, n->index + i);
  if (pause_max_ms > 0) {
    pause_top_level(n);
    return;
  }
  holt_fleet_reload(n);
  holt_events_end_start(events_of(n));
}

/* Links that are up: those with unacknowledged messages, or else those to members. */
static unsigned count_up(const struct holt_fleet_node *n, bool needs_buffered) {
  struct holt_links *links = holt_node_links(n->node);
  unsigned count = 0;
  for (struct holt_link *link = holt_links_first(links); link != NULL; link = holt_links_next(links, link)) {
    struct holt_link_status status;
    holt_link_status(link, &status);
    count += status.is_up && (needs_buffered ? status.buffered > 0 : status.name[0] == 'm');
  }
  return count;
}

static bool is_ready(const struct holt_fleet_node *n) {
  struct holt_cluster_status status;
  if (count_up(n, false) < count_neighbours(n)) return false;
  if (n->role == HOLT_FLEET_PEER) return true;
  holt_cluster_status(holt_node_cluster(n->node), &status);
  return strcmp(status.state, n->role == HOLT_FLEET_CLIENT ? "client" : "member") == 0;
}

static void on_flushed(void *is_done, int status) {
  (void)status;
  *(bool *)is_done = true;
}

static bool flush(struct holt_fleet_node *n, uint64_t deadline_ms) {
  bool is_done = false;
  struct holt_events_flush request = {.cb = on_flushed, .arg = &is_done};
  if (holt_events_flush(events_of(n), &request) != 0) return false;
  while (!is_done && now_of(n) < deadline_ms) run(n, 5);
  holt_events_flush_cancel(&request);
  return is_done;
}

void holt_fleet_await(struct holt_fleet_node *n) {
  while (holt_timer_is_active(&n->top_level)) run(n, 20);
  uint64_t deadline_ms = now_of(n) + START_MS;
  while (now_of(n) < deadline_ms && !is_ready(n)) run(n, 20);
  if (flush(n, deadline_ms))
    n->state = HOLT_FLEET_RUNNING;
  else if (n->fleet->ledger.is_orderly)
    holt_bus_sim_fail(n->fleet->ledger.result, "%s has not become ready", n->name);
}

/* --- Ending --------------------------------------------------------------------------------------- */

static void end(struct holt_fleet_node *n) {
  struct holt_ledger *ledger = &n->fleet->ledger;
  holt_timer_stop(&n->emit_timer);
  holt_timer_stop(&n->top_level);
  holt_node_free(n->node);
  n->node = NULL;
  n->state = HOLT_FLEET_DOWN;
  end_held(n);
  holt_env_free(n->env);
  for (unsigned i = 0; i < HOLT_FLEET_HANDLERS; i++) n->handlers[i].sub = NULL;
  ledger->lives[n->life].has_ended = true;
  if (!ledger->is_orderly) holt_ledger_excuse(ledger, n->index, 0);
}

/* A gap that the node was waiting to report dies with it, as the guarantees say. So it counts as reported. */
void holt_fleet_crash(struct holt_fleet_node *n) {
  if (holt_node_broker(n->node) != NULL) holt__recent_expire(holt_node_broker(n->node));
  holt_events_tell_gap(events_of(n));
  holt_sim_unplug(n->env);
  end(n);
}

static void round_trip(struct holt_fleet_node *n, uint64_t deadline_ms) {
  flush(n, now_of(n) + FLUSH_MS < deadline_ms ? now_of(n) + FLUSH_MS : deadline_ms);
}

static void leave_groups(struct holt_fleet_node *n, uint64_t deadline_ms) {
  bool has_any = false;
  for (unsigned i = 1; i < HOLT_FLEET_HANDLERS; i++) {
    if (n->handlers[i].sub == NULL) continue;
    holt_events_set_leaving(events_of(n), n->handlers[i].sub, true);
    has_any = true;
  }
  if (!has_any) return;
  round_trip(n, deadline_ms);
  uint64_t known_ms = now_of(n);
  do {
    run(n, QUIET_MS);
    round_trip(n, deadline_ms);
  } while (now_of(n) - holt_events_take_oldest_ms(events_of(n)) <= known_ms + QUIET_MS / 10 &&
           now_of(n) < deadline_ms);
}

void holt_fleet_stop(struct holt_fleet_node *n) {
  uint64_t began_ms = now_of(n);
  if (n->role == HOLT_FLEET_CLIENT) holt_ledger_excuse(&n->fleet->ledger, n->index, began_ms - UNDER_WAY_MS);
  n->state = HOLT_FLEET_LEAVING;
  holt_overlay_withdraw(holt_node_overlay(n->node));
  leave_groups(n, began_ms + DRAIN_MS / 2);
  n->state = HOLT_FLEET_HOLDING;
  run(n, holt_rand_below(&n->fleet->rand, 2) * holt_rand_below(&n->fleet->rand, 500)); /* work under way */
  holt_sim_touch(n->env);
  holt_node_close_within(n->node, began_ms + DRAIN_MS - now_of(n));
  for (uint64_t waited_ms = 10; n->state != HOLT_FLEET_CLOSED; waited_ms += 10) {
    run(n, 10);
    if (n->state != HOLT_FLEET_HOLDING || waited_ms % HOLD_MS != 0 || count_up(n, true) == 0) continue;
    holt_sim_touch(n->env);
    n->state = HOLT_FLEET_RELEASED;
    end_held(n);
  }
  end(n);
}
