/* bus_node.c - one node of a graph: what it listens to and emits, the checks of each event, its start and its
 * death. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim/bus_invariants.h"
#include "sim/bus_sim_impl.h"

/* Each pattern covers its own subject only. */
static const struct {
  const char *subject, *pattern;
} topics[] = {{"load.test", "load.test"},
              {"load.more.test", "*.more.*"},
              {"order.new.1", "order.>"},
              {"tick", "*"},
              {"a.b.c.d.e.f.g.h.i.j", "a.*.c.d.e.f.g.h.i.j"}};
#define TOPICS (sizeof topics / sizeof topics[0])

/* Bytes for a bit of each event of one node. */
size_t holt__bsim_bits_size(const struct run *run) {
  return run->config->emits / 8 + 1;
}

static bool test_and_set(uint8_t *bits, uint64_t at) {
  bool was = (bits[at / 8] >> (at % 8) & 1) != 0;
  bits[at / 8] |= (uint8_t)(1u << (at % 8));
  return was;
}

/* A node that is killed and started again: its own events are only there to be in the way. */
bool holt__bsim_is_reborn(const struct run *run, unsigned index) {
  return run->config->restarts && index == 0;
}

/* --- Who listens to what: functions of the seed --------------------------------------------------- */

static uint64_t draw(const struct member *m, uint64_t what) {
  return holt_hash_u64(holt_hash_u64(m->run->config->seed * NODES_MAX + m->index) + what);
}

static size_t topic_of(const struct member *origin, uint64_t number) {
  return draw(origin, 100 + number / (1 + draw(origin, 0) % 3)) % TOPICS;
}

static bool listens(const struct member *m, size_t topic) {
  return !m->run->config->selective || draw(m, 10 + topic) % 3 == 0;
}

uint64_t holt__bsim_wanted_up_to(const struct member *m, const struct member *origin, uint64_t last) {
  uint64_t count = 0;
  for (uint64_t number = 1; number <= last; number++) count += listens(m, topic_of(origin, number));
  return count;
}

/* --- Handling ------------------------------------------------------------------------------------- */

static void handler_returns(void *arg) {
  struct owing *o = arg;
  holt_list_remove(&o->node);
  holt_timer_stop(&o->timer);
  holt_event_done(o->event);
  free(o);
}

static bool is_steady(const struct member *m) {
  return m->run->config->steady && m->index % 3 == 1;
}

static uint64_t draw_pace_ms(struct member *m) {
  return 5 + holt_rand_below(&m->run->rand, 30);
}

static void handle_next(void *arg) {
  struct member *m = arg;
  if (holt_list_is_empty(&m->owing)) return;
  handler_returns(HOLT_CONTAINER(m->owing.next, struct owing, node));
  if (!holt_list_is_empty(&m->owing)) holt_timer_start(&m->pace, draw_pace_ms(m));
}

static void finish_later(struct member *m, struct holt_event *event) {
  struct owing *o = holt_alloc(sizeof *o);
  o->event = event;
  holt_list_push(&m->owing, &o->node);
  holt_timer_init(&o->timer, m->env, handler_returns, o);
  if (!is_steady(m))
    holt_timer_start(&o->timer, holt_rand_below(&m->run->rand, 200));
  else if (!holt_timer_is_active(&m->pace))
    holt_timer_start(&m->pace, draw_pace_ms(m));
}

/* The number in the name of a node. */
static bool read_index(const char *name, unsigned *index) {
  char *end;
  *index = (unsigned)strtoul(name + 1, &end, 10);
  return name[0] == 'n' && end != name + 1 && *end == '\0';
}

bool holt__bsim_has_loops(const struct holt_bus_sim_config *config) {
  return config->shape >= HOLT_SHAPE_RING;
}

/* Nothing is dropped on any way, and every way carries every event when it is flooded. */
bool holt__bsim_are_ways_whole(const struct holt_bus_sim_config *config) {
  return !(config->small_buffers || config->waits || config->errors || config->slow_handlers ||
           config->steady || config->restarts || config->selective);
}

/* Otherwise a gap may also count events of other subjects: docs/internals/routing.md lists when. */
bool holt__bsim_are_gaps_exact(const struct member *m) {
  const struct holt_bus_sim_config *config = m->run->config;
  if (m->is_probed && config->selective) return false; /* it may have subscribed during an outage */
  return !config->selective || !(config->small_frames || config->restarts);
}

/* On a graph without loops there is one way for everything: events come in the order they were emitted, and
 * the word about those that were dropped comes in their place. */
static void check_place(struct member *m, const struct member *origin, const struct holt_event *event) {
  struct run *run = m->run;
  const struct tally *tally = &m->of[origin->index];
  if (event->late && holt__bsim_are_ways_whole(run->config))
    holt_bus_sim_fail(run->result, "%s handled event %llu of %s late", m->name,
                      (unsigned long long)event->sequence, origin->name);
  if (holt__bsim_has_loops(run->config) || run->config->restarts) return;
  if (event->late)
    holt_bus_sim_fail(run->result, "%s handled event %llu of %s late, though there is only one way", m->name,
                      (unsigned long long)event->sequence, origin->name);
  /* What a stalled link drops may be told behind what its buffer drops later. */
  if (run->config->slow_handlers || run->config->steady || !holt__bsim_are_gaps_exact(m)) return;
  if (tally->handled_in_boot + tally->lost_in_boot != holt__bsim_wanted_up_to(m, origin, event->sequence - 1))
    holt_bus_sim_fail(run->result,
                      "%s handled event %llu of %s when it had handled %llu before and was told of %llu lost",
                      m->name, (unsigned long long)event->sequence, origin->name,
                      (unsigned long long)tally->handled_in_boot, (unsigned long long)tally->lost_in_boot);
}

#define SMALL_FRAME 4096

/* The trace context of the event with this number: none, a usual one, or one that a link to a node with small
 * frames must remove. Returned: valid until the next call. */
static struct holt_buf context_of(const struct run *run, uint64_t number) {
  static const size_t lengths[] = {0, 25, 25, 537, 25, 25, SMALL_FRAME};
  static uint8_t bytes[SMALL_FRAME];
  size_t len = run->config->traced ? lengths[number % (sizeof lengths / sizeof *lengths)] : 0;
  return holt_buf(memset(bytes, (uint8_t)number, len), len);
}

static bool has_own_context(const struct run *run, const struct holt_event *event) {
  struct holt_buf sent = context_of(run, event->sequence), got = holt_event_context(event);
  if (got.len == 0) return sent.len == 0 || sent.len == SMALL_FRAME;
  return got.len == sent.len && memcmp(got.data, sent.data, got.len) == 0;
}

static void check_event(struct member *m, struct member *origin, const struct holt_event *event) {
  struct run *run = m->run;
  struct tally *tally = &m->of[origin->index];
  unsigned long long number = event->sequence;
  if (event->boot != origin->boot)
    holt_bus_sim_fail(run->result, "%s handled an event of an unknown boot of %s", m->name, origin->name);
  if (number == 0 || number > origin->emitted) {
    holt_bus_sim_fail(run->result, "%s handled event %llu of %s, which was never emitted", m->name, number,
                      origin->name);
    return;
  }
  check_place(m, origin, event);
  tally->handled_in_boot++;
  if (test_and_set(tally->in_boot, number))
    holt_bus_sim_fail(run->result, "%s handled event %llu of %s twice", m->name, number, origin->name);
  test_and_set(tally->ever, number);
  if (number < tally->highest && !event->late)
    holt_bus_sim_fail(run->result, "%s handled event %llu of %s after %llu, not marked late", m->name, number,
                      origin->name, (unsigned long long)tally->highest);
  if (number > tally->highest) tally->highest = number;
  if (event->payload.len != 8 || holt_get_u64(event->payload.data) != number)
    holt_bus_sim_fail(run->result, "%s got event %llu of %s with the payload of another", m->name, number,
                      origin->name);
  if (!has_own_context(run, event))
    holt_bus_sim_fail(run->result, "%s got event %llu of %s without its context", m->name, number,
                      origin->name);
}

static void on_event(void *arg, struct holt_event *event) {
  struct member *m = arg;
  struct run *run = m->run;
  unsigned origin;
  if (!read_index(event->origin, &origin) || origin >= run->config->nodes ||
      (origin == m->index &&
       !holt__bsim_is_reborn(run, origin))) /* of its last boot there may still be some about */
    holt_bus_sim_fail(run->result, "%s handled an event of '%s', who cannot have emitted it", m->name,
                      event->origin);
  else if (!holt__bsim_is_reborn(run, origin))
    check_event(m, &run->members[origin], event);
  run->result->handled++;
  run->result->late += event->late;
  if (is_steady(m) || (run->config->slow_handlers && holt_rand_below(&run->rand, 3) == 0))
    finish_later(m, event);
  else
    holt_event_done(event);
}

static void on_gap(void *arg, const char *origin, uint64_t boot, uint64_t count) {
  struct member *m = arg;
  unsigned index = 0;
  (void)boot;
  (void)read_index(origin, &index);
  m->of[index].lost += count;
  m->of[index].lost_in_boot += count;
  m->run->result->lost += count;
}

static void on_peer(void *arg, struct holt_peer *peer, const struct holt_peer_notice *notice) {
  struct member *m = arg;
  (void)peer;
  m->run->result->connects += notice->event == HOLT_PEER_INITIALIZED;
}

static const struct holt_node_ops ops = {.on_gap = on_gap, .on_peer = on_peer};

/* --- Emitting ------------------------------------------------------------------------------------- */

static void emit_again(void *arg) {
  struct member *m = arg;
  m->is_waiting = false;
  holt_timer_start(&m->emit_timer, 0);
}

static void emit_next(void *arg) {
  struct member *m = arg;
  struct run *run = m->run;
  if (m->emitted >= run->emit_limit) return;
  uint8_t payload[8];
  holt_put_u64(payload, m->emitted + 1);
  struct holt_events *bus = holt_node_events(m->node);
  const char *subject = topics[topic_of(m, m->emitted + 1)].subject;
  struct holt_emission emission = {.subject = holt_buf_text(subject),
                                   .payload = holt_buf(payload, sizeof payload),
                                   .context = context_of(run, m->emitted + 1)};
  int rc = holt_events_send_own(bus, &emission, NULL);
  if (rc == HOLT_EAGAIN) {
    m->is_waiting = true;
    holt_events_wait(bus, &m->waiter, emit_again, m);
    return;
  }
  m->waiter.is_retry = false;
  if (rc == HOLT_EFULL && run->config->errors) {
    holt_timer_start(&m->emit_timer, 100 + holt_rand_below(&run->rand, 400));
    return;
  }
  if (rc != 0 && rc != HOLT_ESTALLED)
    holt_bus_sim_fail(run->result, "%s could not emit: %s", m->name, holt_err_text(rc));
  m->emitted++;
  run->result->emitted++;
  uint64_t longest_ms = 8 * FAULTS_MS / (run->config->emits + 1);
  if (longest_ms > FAULTS_MS / 2) longest_ms = FAULTS_MS / 2; /* all is emitted well before the end */
  bool is_burst = holt_rand_below(&run->rand, 4) != 0;
  holt_timer_start(&m->emit_timer, is_burst ? 0 : holt_rand_below(&run->rand, longest_ms + 1));
}

/* --- Starting and killing ------------------------------------------------------------------------- */

#define PORTS 3

static void dial_port(struct run *run, unsigned from, unsigned to, unsigned port) {
  struct holt_peer *peer;
  char address[32];
  snprintf(address, sizeof address, "n%u:%u", to, port);
  if (holt_node_connect(run->members[from].node, address, &peer, NULL) != 0)
    holt_bus_sim_fail(run->result, "n%u cannot connect to %s", from, address);
}

static void dial(struct run *run, unsigned from, unsigned to) {
  unsigned count = run->config->many_dials ? PORTS : 1;
  for (unsigned i = 0; i < count; i++) dial_port(run, from, to, 7000 + i);
}

static struct holt_node_config settings(const struct member *m) {
  const struct holt_bus_sim_config *config = m->run->config;
  struct holt_node_config c = holt_node_defaults();
  c.link.name = m->name;
  c.link.timeout_ms = 4000;
  c.link.backoff_max_ms = 2000;
  c.link.buffer_max = config->small_buffers             ? 8
                      : config->waits || config->errors ? 20
                                                        : EMITS_MAX * NODES_MAX;
  c.link.window_bytes = config->slow_handlers || config->steady ? 2000 : 4 * 1024 * 1024;
  c.link.overflow = config->waits    ? HOLT_OVERFLOW_WAIT
                    : config->errors ? HOLT_OVERFLOW_ERROR
                                     : HOLT_OVERFLOW_DROP_OLDEST;
  if (config->traced && (config->seed + m->index) % 3 == 0) c.link.frame_max = SMALL_FRAME;
  if (config->small_frames && draw(m, 1) % 3 == 0) c.link.frame_max = HOLT_GRAPH_FRAME_MIN / 2;
  c.insecure = true;
  return c;
}

static void check_step(void *arg) {
  struct member *m = arg;
  const char *broken = m->node != NULL ? holt_bus_sim_check(m->node, m->steps++) : NULL;
  if (broken != NULL) holt_bus_sim_fail(m->run->result, "at %s, this does not hold: %s", m->name, broken);
}

void holt__bsim_start(struct run *run, unsigned index) {
  struct member *m = &run->members[index];
  struct holt_err err;
  m->env = holt_sim_host(run->sim, m->name);
  holt_sim_watch(m->env, check_step, m);
  struct holt_node_config config = settings(m);
  if (holt_node_new(m->env, &config, &ops, m, &m->node, &err) != 0)
    holt_bus_sim_fail(run->result, "%s: %s", m->name, err.message);
  for (unsigned i = 0; i < PORTS; i++) {
    char address[8];
    snprintf(address, sizeof address, ":%u", 7000 + i);
    if (holt_node_listen(m->node, address, NULL, &err) != 0)
      holt_bus_sim_fail(run->result, "%s: %s", m->name, err.message);
  }
  m->boot = holt_node_boot(m->node);
  m->is_probed = false;
  for (size_t i = 0; i < TOPICS; i++)
    if (listens(m, i))
      holt_events_subscribe(holt_node_events(m->node), topics[i].pattern, strlen(topics[i].pattern), on_event,
                            m);
  holt_timer_init(&m->emit_timer, m->env, emit_next, m);
  holt_timer_init(&m->pace, m->env, handle_next, m);
  m->waiter = (struct holt_events_waiter){0};
  m->is_waiting = false;
  for (unsigned i = 0; i < run->config->nodes; i++) {
    m->of[i].highest = m->of[i].lost_in_boot = m->of[i].handled_in_boot = 0;
    memset(m->of[i].in_boot, 0, holt__bsim_bits_size(run));
  }
}

void holt__bsim_connect_edges(struct run *run, unsigned index) {
  for (unsigned i = 0; i < run->edge_count; i++) {
    struct edge *e = &run->edges[i];
    bool is_crossed = run->config->crossed_dials && holt_rand_below(&run->rand, 2) == 0;
    if (e->b == index) dial(run, e->b, e->a);
    if (e->a == index && is_crossed) dial(run, e->a, e->b);
  }
}

void holt__bsim_kill_member(struct run *run, unsigned index) {
  struct member *m = &run->members[index];
  holt_timer_stop(&m->emit_timer);
  holt_timer_stop(&m->pace);
  holt_node_free(m->node);
  m->node = NULL;
  HOLT_LIST_EACH(&m->owing, node, next) handler_returns(HOLT_CONTAINER(node, struct owing, node));
  holt_env_free(m->env);
}
