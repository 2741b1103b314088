/* Routing among three offices and three shops, whose certificates have rules. Each story runs with many
 * seeds. */
#include "base/log.h"
#include "net/link/connection/connection.h"
#include "stations.h"

enum { A, B, C, SHOP, OTHER, IDLE, NODES, SEEDS = 10 };

static const char SHOP_RULES[] = "allow emit sale; allow hear news; allow emit chat; allow hear chat";
static struct station nodes[NODES];
static struct holt_identity *identities[NODES];
static struct holt_peer *peers[NODES][NODES];
static const char *const NAMES[NODES] = {"a", "b", "c", "d", "e", "f"};
static uint64_t seed, draws;

static unsigned draw(unsigned count) {
  return (unsigned)(holt_hash_u64(seed << 32 | ++draws) % count);
}

/* Each connection gets the identity of its other end before the handshake, as TLS would do. */
static void run(unsigned ms) {
  for (; ms > 0; ms--) {
    holt_sim_run(room, 1);
    for (int i = 0; i < NODES; i++) {
      const struct holt_links *links = holt_node_links(nodes[i].node);
      for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;) {
        struct holt_stream *stream = holt__conn_stream(conn);
        if (stream != NULL) stream->identity = identities[stream->peer[0] - 'a'];
      }
    }
  }
}

static void begin(const char *shop, const char *others) {
  room = holt_sim_new(&(struct holt_sim_config){.seed = seed, .delay_min_us = 2000, .delay_max_us = 6000});
  for (int i = 0; i < NODES; i++) {
    struct holt_node_config config = settings(NAMES[i]);
    struct holt_rules *rules = NULL;
    config.link.timeout_ms = 60000;
    if (i >= SHOP)
      assert_int_equal(holt_rules_read(holt_buf_text(i == SHOP ? shop : others), &rules, NULL), 0);
    identities[i] = holt_identity_new((char[3]){NAMES[i][0]}, rules);
    nodes[i].env = holt_sim_host(room, NAMES[i]);
    assert_int_equal(holt_node_new(nodes[i].env, &config, &ops, &nodes[i], &nodes[i].node, NULL), 0);
    assert_int_equal(holt_node_listen(nodes[i].node, ":7000", NULL, NULL), 0);
    holt_overlay_set_rules(holt_node_overlay(nodes[i].node), rules);
  }
}

static void end(void) {
  for (int i = 0; i < NODES; i++) {
    assert_null(holt_graph_check(holt_node_overlay(nodes[i].node)->graph));
    kill_station(&nodes[i]);
  }
  holt_sim_free(room);
  for (int i = 0; i < NODES; i++) holt_identity_release(identities[i]);
}

/* "ba ca" makes b and c dial a. */
static void link_up(const char *pairs) {
  for (size_t at = 0; at < strlen(pairs); at += 3) {
    char address[] = "?:7000";
    address[0] = pairs[at + 1];
    peers[pairs[at] - 'a'][pairs[at + 1] - 'a'] = dial(&nodes[pairs[at] - 'a'], address);
    run(draw(20));
  }
  run(1000);
}

static void begin_chain(void) {
  begin(SHOP_RULES, SHOP_RULES);
  link_up("ba ca cb da db dc ea eb ec fa fb fc");
}

static struct holt_sub *hear(int at, const char *pattern) {
  struct holt_sub *sub =
      holt_events_subscribe(holt_node_events(nodes[at].node), pattern, strlen(pattern), on_event, &nodes[at]);
  run(200);
  return sub;
}

/* No emit may wait or fail. */
static void say(int at, const char *subject, uint64_t from, uint64_t to, size_t size) {
  static uint8_t payload[32768];
  for (uint64_t n = from; n <= to; n++) {
    holt_put_u64(payload, n);
    assert_int_equal(holt_events_emit(holt_node_events(nodes[at].node), subject, strlen(subject), 0,
                                      holt_buf(payload, size), NULL),
                     0);
    run(10);
  }
}

static uint64_t received(int at) {
  struct holt_events_stats stats;
  holt_events_stats(holt_node_events(nodes[at].node), &stats);
  return stats.received;
}

static void assert_no_gap(void) {
  run(8000);
  for (int i = 0; i < NODES; i++) assert_int_equal(nodes[i].lost, 0);
}

static void a_listening_shop_gets_one_copy_and_a_bystander_none(void) {
  begin_chain();
  hear(SHOP, ">");
  hear(B, ">");
  say(A, "news", 1, 20, 8);
  say(A, "wages", 21, 40, 8);
  say(OTHER, "sale", 41, 60, 8);
  say(OTHER, "chat", 21, 40, 8);
  assert_no_gap();
  assert_heard(&nodes[SHOP], 1, 40);
  assert_int_equal(received(SHOP), 40);
  assert_int_equal(received(B), 80);
  assert_int_equal(received(IDLE), 0);
}

static void a_tree_carries_no_event_that_its_origin_may_not_emit(void) {
  begin_chain();
  hear(B, ">");
  say(SHOP, "sale", 1, 5, 8);
  say(SHOP, "news", 100, 100, 8);
  say(SHOP, "sale", 6, 10, 8);
  run(8000);
  assert_heard(&nodes[B], 1, 10);
}

static void a_silent_shop_holds_up_no_event_that_it_does_not_listen_to(void) {
  begin_chain();
  if (seed % 4 != 0) holt_events_without_tree(holt_node_events(nodes[A].node));
  hear(B, ">");
  holt_sim_pause(room, NAMES[IDLE], true);
  say(A, seed % 2 == 0 ? "news" : "chat", 1, 200, 32768);
  assert_no_gap();
  assert_heard(&nodes[B], 1, 200);
}

static void a_shop_that_becomes_the_only_path_carries_what_it_may(void) {
  begin(SHOP_RULES, "allow hear >");
  link_up("ba cb ea ec da dc fa fb");
  holt_peer_close(peers[C][B]);
  run(1000);
  hear(C, "chat");
  say(B, "chat", 1, 20, 8);
  assert_no_gap();
  assert_heard(&nodes[C], 1, 20);
  assert_int_equal(received(IDLE), 0);
}

static void each_event_arrives_once_while_links_break(void) {
  begin_chain();
  int origin = seed % 2 == 0 ? A : OTHER;
  hear(SHOP, ">");
  hear(C, "chat");
  hear(C, "news");
  for (uint64_t n = 1; n <= 100; n++) {
    struct holt_peer *peer = draw(2) == 0 ? peers[SHOP + draw(3)][draw(3)] : peers[C][draw(2)];
    say(origin, origin == A && draw(2) == 0 ? "news" : "chat", n, n, 8);
    say(origin, "sale", 0, 0, 8);
    if (draw(6) == 0) holt_link_reset(holt_peer_link(peer));
    run(draw(200));
  }
  assert_no_gap();
  assert_heard(&nodes[SHOP], 1, 100);
  assert_heard(&nodes[C], 1, 100);
}

static void on_request(void *arg, struct holt_request *request) {
  (void)arg;
  holt_request_reply(request, 0, request->payload);
}

static void on_result(void *code, const struct holt_call_result *result) {
  *(int *)code = result->err.code;
}

static void assert_call(int from, int to) {
  int code = 1;
  assert_non_null(holt_calls_serve(holt_node_calls(nodes[to].node), "price", 5, on_request, NULL));
  run(500);
  assert_non_null(holt_calls_call(holt_node_calls(nodes[from].node), "price", 5, 0, holt_buf_text("x"), 1000,
                                  false, on_result, &code, NULL));
  run(1500);
  assert_int_equal(code, 0);
}

static void a_call_crosses_the_shop_that_may_carry_it(void) {
  begin("allow call price; allow serve price", "allow call stock; allow serve stock");
  link_up("ba ea ec da dc");
  assert_call(seed % 2 == 0 ? A : B, C);
}

static void no_member_of_a_group_is_chosen_behind_a_shop_that_may_not_carry_the_event(void) {
  begin("deny emit news", "");
  link_up("ba da dc");
  for (int i = B; i <= C; i++) holt_events_enrol(holt_node_events(nodes[i].node), hear(i, "news"), "desk");
  run(500);
  say(A, "news", 1, 20, 8);
  run(500);
  assert_heard(&nodes[B], 1, 20);
}

struct story {
  void (*tell)(void);
};

static void with_seeds(void **state) {
  const struct story *story = *state;
  for (seed = 1; seed <= sample_of(SEEDS, 3); seed++) {
    draws = 0;
    memset(nodes, 0, sizeof nodes);
    story->tell();
    end();
  }
}

static int report_seed(void **state) {
  (void)state;
  if (seed <= sample_of(SEEDS, 3)) print_error("seed %u\n", (unsigned)seed);
  return 0;
}

static void ignore_line(void *arg, enum holt_log_level level, const char *text) {
  (void)arg, (void)level, (void)text;
}

#define STORY(name)                                                                                          \
  {                                                                                                          \
#name, with_seeds, NULL, report_seed, &(struct story) {                                                  \
      name                                                                                                   \
    }                                                                                                        \
  }

int main(void) {
  const struct CMUnitTest tests[] = {
      STORY(a_listening_shop_gets_one_copy_and_a_bystander_none),
      STORY(a_tree_carries_no_event_that_its_origin_may_not_emit),
      STORY(a_silent_shop_holds_up_no_event_that_it_does_not_listen_to),
      STORY(a_shop_that_becomes_the_only_path_carries_what_it_may),
      STORY(each_event_arrives_once_while_links_break),
      STORY(a_call_crosses_the_shop_that_may_carry_it),
      STORY(no_member_of_a_group_is_chosen_behind_a_shop_that_may_not_carry_the_event),
  };
  holt_log_set_sink(ignore_line, NULL);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
