/* Checkpoints and repairs: their messages under random damage, their bounds, and what they cost a link. */
#include "base/rand.h"
#include "bus/events/repair/repair_impl.h"
#include "bus/events/startup/startup_impl.h"
#include "env/sim.h"
#include "net/link/history.h"
#include "node/node.h"
#include "unit.h"

enum { STRANGER = 77, NAMES = 1000 };

static struct holt_sim *room;
static struct holt_node *hub, *leaf;
static struct holt_rand dice;
static uint64_t handled_count;

static void on_event(void *arg, struct holt_event *event) {
  (void)arg;
  handled_count++;
  holt_event_done(event);
}

static struct holt_node *start(const char *name) {
  static const struct holt_node_ops ops = {0};
  struct holt_node_config config = holt_node_defaults();
  struct holt_node *node;
  struct holt_peer *peer;
  config.link.name = name;
  config.insecure = true;
  assert_int_equal(holt_node_new(holt_sim_host(room, name), &config, &ops, NULL, &node, NULL), 0);
  holt_events_subscribe(holt_node_events(node), "x", 1, on_event, NULL);
  if (strcmp(name, "hub") == 0)
    assert_int_equal(holt_node_listen(node, ":7000", NULL, NULL), 0);
  else
    assert_int_equal(holt_node_connect(node, "hub:7000", &peer, NULL), 0);
  holt_sim_run(room, 100);
  return node;
}

static void start_pair(void) {
  room = holt_sim_new(&(struct holt_sim_config){.seed = 1, .delay_min_us = 100});
  hub = start("hub");
  leaf = start("leaf");
  handled_count = 0;
  holt_rand_seed(&dice, first_seed());
  holt_sim_run(room, 3000);
}

static void stop_pair(void) {
  holt_node_free(leaf);
  holt_node_free(hub);
  holt_sim_free(room);
}

static struct holt_edge *edge_of(struct holt_node *node) {
  return HOLT_CONTAINER(holt_node_events(node)->links.next, struct holt_events_link, node)->edge;
}

static void emit(struct holt_node *node) {
  assert_int_equal(holt_events_emit(holt_node_events(node), "x", 1, 0, holt_buf_text("[]"), NULL), 0);
}

/* --- Messages, as docs/internals/protocol.md has them ------------------------------------------------ */

static void send_to_leaf(struct holt_writer body) {
  holt_edge_gossip(edge_of(hub), holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static struct holt_writer record(uint64_t id, uint64_t generation, struct holt_buf checkpoint) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_RECORD);
  holt_write_u64(&body, id);
  holt_write_u64(&body, generation);
  holt_write_u64(&body, STRANGER);
  holt_write_u64(&body, 600000);
  holt_write_u8(&body, 1);
  holt_write_sized(&body, checkpoint);
  return body;
}

static struct holt_writer with_testimony(struct holt_writer body, uint64_t origin) {
  holt_write_u32(&body, 16);
  holt_write_u64(&body, origin + 1);
  holt_write_u64(&body, 3);
  return body;
}

static struct holt_writer unresumed(uint64_t id) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_UNRESUMED);
  holt_write_u64(&body, id);
  holt_write_u64(&body, STRANGER + 1);
  return body;
}

static struct holt_writer outdated(uint64_t id, uint64_t generation) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_OUTDATED);
  holt_write_u64(&body, id);
  holt_write_u64(&body, generation);
  return body;
}

static struct holt_writer head(enum holt_gossip_kind kind, uint64_t token, uint64_t origin, bool has_path) {
  struct holt_writer body = {0};
  holt_write_u8(&body, (uint8_t)kind);
  holt_write_u64(&body, token);
  holt_write_u64(&body, origin);
  holt_write_u64(&body, holt_node_boot(kind == HOLT_GOSSIP_REQUEST ? leaf : hub));
  holt_write_u32(&body, has_path ? 8 : 0);
  if (has_path) holt_write_u64(&body, holt_node_boot(hub));
  return body;
}

static struct holt_writer request(uint64_t from, uint64_t to) {
  struct holt_writer body = head(HOLT_GOSSIP_REQUEST, 1, holt_node_boot(leaf), false);
  holt_write_u32(&body, 4096);
  holt_write_u64(&body, 0);
  holt_write_u64(&body, 0);
  holt_write_u32(&body, HOLT_SPAN_BYTES);
  holt_write_u64(&body, from);
  holt_write_u64(&body, to);
  return body;
}

static struct holt_msg *event_of(uint64_t origin, uint64_t number, size_t size) {
  static const uint8_t payload[600 * 1024];
  struct holt_wire_event wire = {.boot = origin,
                                 .sequence = number,
                                 .origin = holt_buf_text("far"),
                                 .subject = holt_buf_text("x"),
                                 .payload = holt_buf(payload, size)};
  return holt_event_msg(&wire, holt_env_now_ms(holt_node_events(hub)->env));
}

/* It has the event 2, and says that 3 and 4 are unwanted. */
static struct holt_writer answer(uint64_t token, uint64_t origin, bool has_path) {
  struct holt_writer body = head(HOLT_GOSSIP_ANSWER, token, origin, has_path);
  struct holt_msg *event = event_of(origin, 2, 2);
  holt_write_u64(&body, 4);
  holt_write_u8(&body, 0);
  holt_write_sized(&body, holt_buf(event->data, event->len));
  holt_write_u64(&body, 0);
  holt_write_u32(&body, 0);
  holt_write_u64(&body, 3);
  holt_write_u64(&body, 4);
  holt_msg_release(event);
  return body;
}

static void flood(uint64_t origin, uint64_t number, size_t size) {
  struct holt_msg *event = event_of(origin, number, size);
  holt_events_send(edge_of(hub), event);
  holt_msg_release(event);
}

/* The leaf gets the events 1 and 5 of an origin. Returns the token of its repair. */
static uint64_t open_repair(uint64_t origin) {
  flood(origin, 1, 2);
  flood(origin, 5, 2);
  while (holt_events_find_origin(holt_node_events(leaf), origin) == NULL) holt_sim_step(room);
  const struct holt_repair *repair = holt_events_find_origin(holt_node_events(leaf), origin)->repair;
  return repair != NULL ? repair->token : 0;
}

/* --- Tests ------------------------------------------------------------------------------------------- */

static struct holt_writer damaged(struct holt_writer body) {
  static const uint8_t extremes[] = {0, 1, 8, 0x7f, 0xff};
  for (uint64_t n = holt_rand_below(&dice, 4); n > 0; n--) {
    size_t at = 1 + holt_rand_below(&dice, body.len - 1);
    size_t len = holt_min(body.len - at, n == 2 ? 8 : 1);
    memset(body.data + at, extremes[holt_rand_below(&dice, sizeof extremes)], len);
  }
  if (holt_rand_below(&dice, 8) == 0) body.len = 1 + holt_rand_below(&dice, body.len);
  return body;
}

static void damaged_records_requests_and_answers_leave_a_node_working(void **state) {
  (void)state;
  struct holt_writer checkpoint = {0};
  start_pair();
  emit(leaf);
  holt_sim_run(room, 10);
  struct holt_origin *holed = holt_events_origin(holt_node_events(hub), STRANGER, holt_buf_text("far"));
  holt_events_see(holt_node_events(hub), holed, 1);
  holt_events_see(holt_node_events(hub), holed, 5);
  holt__origin_note_delivered(holed, 5); /* So the checkpoint has a floor and a span. */
  holt__checkpoint_write(holt_node_events(hub), &checkpoint);
  for (uint64_t i = 1; i < sample_of(8000, 2000); i++) {
    uint64_t origin = holt_hash_u64(i);
    uint64_t id = i % 2 == 0 ? holt_graph_id("leaf") : i;
    const struct holt_events_link *from = holt__link_at(edge_of(leaf));
    from->events->startup->resumption.answer = HOLT_RESUMED_NO_LINK; /* So it reads each testimony. */
    send_to_leaf(damaged(answer(open_repair(origin), origin, i % 4 == 0)));
    send_to_leaf(damaged(request(i / 2, i)));
    send_to_leaf(
        damaged(with_testimony(record(id, 4 * i, holt_buf(checkpoint.data, checkpoint.len)), origin)));
    send_to_leaf(damaged(unresumed(i - 1)));
    send_to_leaf(damaged(outdated(i, 4 * i + 1)));
    holt_edge_say(edge_of(hub), HOLT_GOSSIP_DIGEST, i);
    holt_edge_say(edge_of(hub), HOLT_GOSSIP_BATCH_ACK, i);
    emit(leaf);
    holt_sim_run(room, 20);
    if (i % 8 == 0)
      holt__store_free(&from->events->startup->store); /* A damaged generation bars later ones. */
  }
  holt_sim_run(room, 10000);
  assert_true(holt_node_events(leaf)->stats.repaired > 100);
  assert_true(holt__inheritance_is_taken(holt_node_events(leaf)));
  assert_int_equal(holt_node_events(leaf)->repairs->held_bytes, 0);
  handled_count = 0;
  emit(hub);
  holt_sim_run(room, 10);
  assert_int_equal(handled_count, 1);
  holt_writer_free(&checkpoint);
  stop_pair();
}

static void an_answer_counts_once_and_only_with_the_token_of_its_request(void **state) {
  (void)state;
  start_pair();
  uint64_t token = open_repair(STRANGER);
  holt_sim_cut(room, "leaf", "hub", true);
  send_to_leaf(answer(token + 1, STRANGER, false));
  holt_sim_run(room, 10);
  assert_int_equal(handled_count, 1);
  send_to_leaf(answer(token, STRANGER, false));
  send_to_leaf(answer(token, STRANGER, false));
  holt_sim_run(room, 10);
  assert_int_equal(handled_count, 3);
  stop_pair();
}

static void at_most_1_mib_waits_for_a_repair(void **state) {
  (void)state;
  start_pair();
  holt__link_at(edge_of(hub))->repair->requests =
      (struct holt_quota){UINT64_MAX, 1000000}; /* It answers none. */
  open_repair(STRANGER);
  flood(STRANGER, 6, 600000);
  holt_sim_run(room, 300);
  assert_int_equal(handled_count, 1);
  flood(STRANGER, 7, 600000);
  holt_sim_run(room, 300);
  assert_int_equal(handled_count, 4);
  stop_pair();
}

static uint64_t bytes_of_answers(unsigned request_count) {
  uint64_t before = holt_sim_bytes(room, "leaf", "hub");
  for (unsigned i = 0; i < request_count; i++) send_to_leaf(request(1, 1));
  holt_sim_run(room, 2000);
  return holt_sim_bytes(room, "leaf", "hub") - before;
}

static void a_storm_of_requests_is_answered_only_in_part(void **state) {
  (void)state;
  start_pair();
  emit(leaf);
  uint64_t usual = bytes_of_answers(1000);
  assert_true(usual > 1000 * (uint64_t)HOLT_WIRE_HEADER);
  assert_true(bytes_of_answers(10000) < 2 * usual);
  stop_pair();
}

static void the_store_is_bounded_in_records_and_bytes(void **state) {
  (void)state;
  static const uint8_t large[100 * 1024];
  start_pair();
  const struct holt_record_store *store = &holt_node_events(leaf)->startup->store;
  for (uint64_t id = 1; id <= 5000; id++) send_to_leaf(record(id, 1, holt_buf(large, 8)));
  holt_sim_run(room, 1000);
  assert_int_equal(store->by_id.count, 4096);
  for (uint64_t id = 1; id <= 400; id++) {
    send_to_leaf(record(id, 2, holt_buf(large, sizeof large)));
    holt_sim_run(room, 10);
  }
  assert_int_equal(store->by_id.count, 32 * 1024 * 1024 / sizeof large);
  stop_pair();
}

static void the_history_of_an_idle_node_expires(void **state) {
  (void)state;
  start_pair();
  emit(leaf);
  holt_sim_run(room, 890000);
  assert_int_equal(holt_links_horizon_ms(holt_node_links(leaf)), 0);
  holt_sim_run(room, 70000);
  assert_int_not_equal(holt_links_horizon_ms(holt_node_links(leaf)), 0);
  stop_pair();
}

static uint64_t link_bytes(void) {
  return holt_sim_bytes(room, "hub", "leaf") + holt_sim_bytes(room, "leaf", "hub");
}

struct reconnect_cost {
  uint64_t resumed, anew;
};

static struct reconnect_cost cost_of_reconnects(bool has_checkpoints) {
  struct reconnect_cost cost;
  struct holt_peer *peer;
  unsigned count = sample_of(NAMES, 100);
  char name[16];
  start_pair();
  for (unsigned i = 0; i < count; i++) {
    snprintf(name, sizeof name, "n%u", i);
    struct holt_node *node = start(name);
    holt_node_close(node);
    holt_sim_run(room, 100);
    holt_node_free(node);
  }
  holt_sim_run(room, 10000);
  assert_int_equal(holt_node_events(leaf)->startup->store.by_id.count, count);
  if (!has_checkpoints) {
    holt__store_free(&holt_node_events(hub)->startup->store);
    holt__store_free(&holt_node_events(leaf)->startup->store);
  }
  uint64_t before = link_bytes();
  holt_sim_break(room, "hub", "leaf");
  holt_sim_run(room, 3000);
  cost.resumed = link_bytes() - before;
  holt_peer_close(holt_links_first_peer(holt_node_links(leaf)));
  assert_int_equal(holt_node_connect(leaf, "hub:7000", &peer, NULL), 0);
  holt_sim_run(room, 3000);
  cost.anew = link_bytes() - before - cost.resumed;
  printf("%u names: %llu bytes resumed, %llu anew\n", count, (unsigned long long)cost.resumed,
         (unsigned long long)cost.anew);
  stop_pair();
  return cost;
}

static void checkpoints_that_agree_add_at_most_5_percent_to_a_reconnect(void **state) {
  (void)state;
  struct reconnect_cost without = cost_of_reconnects(false);
  struct reconnect_cost with = cost_of_reconnects(true);
  assert_in_range(with.resumed, 1, without.resumed * 105 / 100);
  assert_in_range(with.anew, 1, without.anew * 105 / 100);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(damaged_records_requests_and_answers_leave_a_node_working),
      cmocka_unit_test(an_answer_counts_once_and_only_with_the_token_of_its_request),
      cmocka_unit_test(at_most_1_mib_waits_for_a_repair),
      cmocka_unit_test(a_storm_of_requests_is_answered_only_in_part),
      cmocka_unit_test(the_store_is_bounded_in_records_and_bytes),
      cmocka_unit_test(the_history_of_an_idle_node_expires),
      cmocka_unit_test(checkpoints_that_agree_add_at_most_5_percent_to_a_reconnect),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
