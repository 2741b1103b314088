/* Clients as leaves of the bus: what they leave behind, and arbitrary messages about them. */
#include "base/log.h"
#include "base/rand.h"
#include "bus/events/delivery/delivery.h"
#include "bus/graph/graph_impl.h"
#include "consensus/server/broker/broker_impl.h"
#include "env/sim.h"
#include "node/node.h"
#include "unit.h"

static struct holt_sim *room;
static struct holt_node *near, *far; /* linked members, each of a cluster of its own; clients dial `near` */
static unsigned heard, gaps;

static void on_event(void *arg, struct holt_event *event) {
  ++*(unsigned *)arg;
  holt_event_done(event);
}

static void on_gap(void *arg, const char *origin, uint64_t boot, uint64_t count) {
  (void)arg, (void)origin, (void)boot;
  gaps += (unsigned)count;
}

static struct holt_node *start(const char *name, const char *cluster, bool is_client) {
  static const struct holt_node_ops ops = {.on_gap = on_gap};
  struct holt_node_config config = holt_node_defaults();
  struct holt_node *node;
  struct holt_peer *peer;
  config.link.name = name;
  config.link.buffer_timeout_ms = 20000;
  config.insecure = true;
  config.cluster.name = cluster;
  config.cluster.is_client = is_client;
  config.cluster.members = is_client ? 0 : 1;
  assert_int_equal(holt_node_new(holt_sim_host(room, name), &config, &ops, NULL, &node, NULL), 0);
  if (!is_client) assert_int_equal(holt_node_listen(node, ":7000", NULL, NULL), 0);
  if (near != NULL) assert_int_equal(holt_node_connect(node, "near:7000", &peer, NULL), 0);
  return node;
}

static struct holt_node *start_client(unsigned number) {
  char name[16];
  snprintf(name, sizeof name, "c%u", number);
  return start(name, "shop", true);
}

static void begin(uint64_t seed) {
  room = holt_sim_new(&(struct holt_sim_config){.seed = seed, .delay_max_us = 100});
  heard = gaps = 0;
  near = NULL;
  near = start("near", "shop", false);
  far = start("far", "depot", false);
  holt_sim_run(room, 5000);
}

static void end(void) {
  holt_node_free(near);
  holt_node_free(far);
  holt_sim_free(room);
}

static void emit(struct holt_node *node, const char *subject) {
  assert_int_equal(
      holt_events_emit(holt_node_events(node), subject, strlen(subject), 0, holt_buf("p", 1), NULL), 0);
}

static void short_lived_clients_cause_no_gossip_and_leave_nothing(void **state) {
  (void)state;
  enum { COUNT = 2 * HOLT_ORIGINS_KEPT };
  unsigned unused = 0;
  uint64_t changes = 0;
  begin(1);
  struct holt_events *buses[] = {holt_node_events(near), holt_node_events(far)};
  holt_events_subscribe(buses[1], "done", 4, on_event, &heard);
  for (unsigned i = 0; i < COUNT; i++) {
    struct holt_node *client = start_client(i);
    holt_events_subscribe(holt_node_events(client), "news.*", 6, on_event, &unused);
    emit(client, "done");
    holt_sim_run(room, 30);
    assert_int_equal(holt_node_overlay(client)->graph->by_boot.count, 0);
    holt_node_free(client);
    if (i == 0) changes = holt_graph_changes(buses[1]->graph, HOLT_LSA_INTEREST);
  }
  assert_int_equal(heard, COUNT);
  assert_int_equal(holt_graph_changes(buses[1]->graph, HOLT_LSA_INTEREST), changes);
  holt_sim_run(room, 60000);
  for (size_t i = 0; i < 2; i++) {
    assert_int_equal(holt__origins_count(buses[i]->origins), HOLT_ORIGINS_KEPT);
    assert_false(holt__has_taps(buses[i]));
    assert_true(holt_list_is_empty(&holt_node_broker(i == 0 ? near : far)->clients));
  }
  assert_false(holt_graph_has_interest(buses[0]->graph->self));
  assert_int_equal(gaps, 0);
  end();
}

static void a_thousand_clients_of_a_group_get_equal_shares(void **state) {
  (void)state;
  enum { COUNT = 1000, EACH = 3 };
  static struct holt_node *clients[COUNT];
  static unsigned shares[COUNT];
  unsigned count = sample_of(COUNT, 300);
  begin(2);
  for (unsigned i = 0; i < count; i++) {
    struct holt_events *bus = holt_node_events(clients[i] = start_client(i));
    holt_events_enrol(bus, holt_events_subscribe(bus, "job", 3, on_event, &shares[i]), "workers");
    holt_sim_run(room, 2);
  }
  holt_sim_run(room, 1000);
  for (unsigned i = 0; i < count * EACH; i++) emit(far, "job");
  holt_sim_run(room, 100);
  for (unsigned i = 0; i < count; i++) {
    assert_int_equal(shares[i], EACH);
    assert_int_equal(holt_node_events(clients[i])->stats.received, EACH);
    holt_node_free(clients[i]);
  }
  end();
}

static unsigned unreported;

static void note_unreported(void *arg, enum holt_log_level level, const char *text) {
  (void)arg, (void)level;
  const char *words = "client 'c0' gets no 'gap' for up to ", *found = strstr(text, words);
  if (found != NULL) unreported += (unsigned)strtoul(found + strlen(words), NULL, 10);
}

static struct holt_node *away, *present; /* c0 and c1 */

/* Both clients listen, so c1 keeps the topic alive while c0 is away. */
static void begin_listening(void) {
  static unsigned unused;
  begin(4);
  away = start_client(0);
  present = start_client(1);
  holt_events_subscribe(holt_node_events(away), "done", 4, on_event, &heard);
  holt_events_subscribe(holt_node_events(present), "done", 4, on_event, &unused);
  holt_sim_run(room, 2000);
}

static void emit_from_origins(unsigned count) {
  for (unsigned i = 0; i < count; i++) {
    struct holt_node *client = start_client(2 + i);
    emit(client, "done");
    holt_sim_run(room, 10);
    holt_node_free(client);
  }
}

static void cut_off(bool is_cut) {
  holt_sim_cut(room, "c0", "near", is_cut);
  holt_sim_cut(room, "near", "c0", is_cut);
}

static void return_and_end(void) {
  unreported = 0;
  holt_log_set_sink(note_unreported, NULL);
  cut_off(false);
  holt_sim_run(room, 40000);
  holt_log_set_sink(NULL, NULL);
  holt_node_free(away);
  holt_node_free(present);
  end();
}

/* The client c0 is cut off while each of `count` others emits one event. */
static void miss_origins(unsigned count) {
  begin_listening();
  cut_off(true);
  holt_sim_run(room, 70000);
  emit_from_origins(count);
  holt_sim_run(room, 40000);
  return_and_end();
}

static void a_returning_client_gets_a_gap_for_each_origin(void **state) {
  (void)state;
  miss_origins(40);
  assert_int_equal(gaps, 40);
  assert_int_equal(unreported, 0);
}

static void a_warning_counts_its_losses_beyond_1024_origins(void **state) {
  (void)state;
  miss_origins(1030);
  assert_int_equal(gaps, 1024);
  assert_int_equal(unreported, 6);
}

static void a_client_that_has_heard_all_origins_causes_no_warning(void **state) {
  (void)state;
  begin_listening();
  emit_from_origins(1030);
  cut_off(true);
  holt_sim_run(room, 70000);
  return_and_end();
  assert_int_equal(heard, 1030);
  assert_int_equal(gaps, 0);
  assert_int_equal(unreported, 0);
}

static void a_paused_client_gets_no_gap_for_the_origins_that_it_has_heard(void **state) {
  (void)state;
  enum { COUNT = HOLT_ORIGINS_KEPT + 10 };
  begin_listening();
  holt_sim_run(room, 40000);
  emit_from_origins(COUNT);
  holt_sim_pause(room, "c0", true);
  cut_off(true);
  holt_sim_run(room, 200000);
  holt_sim_pause(room, "c0", false);
  return_and_end();
  assert_int_equal(heard, COUNT);
  assert_int_equal(gaps, 0);
}

/* Small numbers and good patterns, so that messages meet; then cut short, or with a byte changed. */
static void draw_message(struct holt_rand *rand, uint64_t client, struct holt_writer *out) {
  static const char *const patterns[] = {"a", "a.*", ">", "a.>", "", "a..b"};
  uint8_t kind =
      (uint8_t)(HOLT_GOSSIP_RESET + holt_rand_below(rand, HOLT_GOSSIP_DOUBT - HOLT_GOSSIP_RESET + 1));
  if (holt_rand_below(rand, 8) == 0) kind = HOLT_GOSSIP_ARRIVED;
  if (holt_rand_below(rand, 2) == 0) kind = HOLT_GOSSIP_WANT;
  holt_write_u8(out, kind);
  holt_write_u64(out, kind >= HOLT_GOSSIP_HANDOVER ? client : holt_rand_below(rand, 6));
  holt_write_u64(out, holt_rand_below(rand, 4) == 0 ? UINT64_MAX : holt_rand_below(rand, 4));
  if (kind == HOLT_GOSSIP_WANT) {
    const char *pattern = patterns[holt_rand_below(rand, 6)];
    holt_write_u8(out, (uint8_t)holt_rand_below(rand, 4));
    holt_write_u64(out, holt_rand_below(rand, 2));
    holt_write_bytes(out, pattern, strlen(pattern));
  } else {
    struct holt_wire_event event = {.boot = 7,
                                    .sequence = holt_rand_below(rand, 99),
                                    .origin = holt_buf_text("x"),
                                    .subject = holt_buf_text("a"),
                                    .choices = holt_buf_text("groupidsmemberid"),
                                    .payload = holt_buf_text("p")};
    holt_wire_event_write(holt_writer_grow(out, holt_wire_event_size(&event)), &event);
  }
  if (holt_rand_below(rand, 8) == 0) out->len = 1 + holt_rand_below(rand, out->len);
  if (holt_rand_below(rand, 8) == 0 && out->len > 1)
    out->data[1 + holt_rand_below(rand, out->len - 1)] = (uint8_t)holt_rand_below(rand, 256);
}

static void arbitrary_messages_harm_no_node(void **state) {
  (void)state;
  unsigned unused = 0;
  begin(3);
  struct holt_node *client = start_client(0), *nodes[] = {client, near, far};
  struct holt_rand *rand = holt_sim_rand(room);
  holt_events_subscribe(holt_node_events(client), "a", 1, on_event, &unused);
  for (unsigned i = 0; i < sample_of(10000, 3000); i++) {
    struct holt_overlay *overlay = holt_node_overlay(nodes[holt_rand_below(rand, 3)]);
    struct holt_list *at = holt_rand_below(rand, 2) == 0 ? overlay->edges.next : overlay->edges.prev;
    struct holt_writer body = {0};
    draw_message(rand, holt_node_overlay(client)->boot, &body);
    holt_edge_gossip(HOLT_CONTAINER(at, struct holt_edge, node), holt_buf(body.data, body.len));
    holt_writer_free(&body);
    emit(nodes[holt_rand_below(rand, 3)], i % 2 == 0 ? "a" : "a.b");
    if (i % 200 == 199) holt_sim_break(room, "c0", "near");
    holt_sim_run(room, 3);
  }
  holt_node_free(client);
  client = start_client(1);
  holt_events_subscribe(holt_node_events(client), "good", 4, on_event, &heard);
  holt_sim_run(room, 1000);
  emit(far, "good");
  holt_sim_run(room, 100);
  assert_int_equal(heard, 1);
  holt_node_free(client);
  end();
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(short_lived_clients_cause_no_gossip_and_leave_nothing),
      cmocka_unit_test(a_thousand_clients_of_a_group_get_equal_shares),
      cmocka_unit_test(a_returning_client_gets_a_gap_for_each_origin),
      cmocka_unit_test(a_warning_counts_its_losses_beyond_1024_origins),
      cmocka_unit_test(a_client_that_has_heard_all_origins_causes_no_warning),
      cmocka_unit_test(a_paused_client_gets_no_gap_for_the_origins_that_it_has_heard),
      cmocka_unit_test(arbitrary_messages_harm_no_node),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
