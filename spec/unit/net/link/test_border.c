/* What the rules of a neighbour's certificate keep out, and what they keep from it. */
#include "base/log.h"
#include "net/link/remote/remote_impl.h"
#include "net/link/rights.h"
#include "stations.h"

static char lines[32][400];
static unsigned line_count;

static void on_line(void *arg, enum holt_log_level level, const char *text) {
  (void)arg, (void)level;
  if (line_count < 32) snprintf(lines[line_count++], sizeof lines[0], "%s", text);
}

static unsigned lines_with(const char *text) {
  unsigned count = 0;
  for (unsigned i = 0; i < line_count; i++) count += strstr(lines[i], text) != NULL;
  return count;
}

static struct holt_identity *identity_of(const char *name, const char *text) {
  char names[HOLT_NAME_MAX + 2] = {0};
  struct holt_rules *rules;
  snprintf(names, sizeof names - 1, "%s", name);
  assert_int_equal(holt_rules_read(holt_buf_text(text), &rules, NULL), 0);
  return holt_identity_new(names, rules);
}

static struct holt_link *link_to(struct station *at, const char *name) {
  struct holt_link *link = holt_links_first(holt_node_links(at->node));
  while (link != NULL && strcmp(holt_link_name(link), name) != 0)
    link = holt_links_next(holt_node_links(at->node), link);
  assert_non_null(link);
  return link;
}

/* From here on `at` sees a certificate with these rules at the other end of its link to `name`. */
static void certify(struct station *at, const char *name, const char *text) {
  struct holt_link *link = link_to(at, name);
  holt_identity_release(link->identity);
  link->identity = identity_of(name, text);
  struct holt_overlay *overlay = holt_node_overlay(at->node);
  struct holt_handshake *last = &holt_overlay_edge(overlay, link)->neighbour.last; /* as a handshake would */
  last->has_certificate = true;
  last->emits_all = holt_link_may_all(link, HOLT_MAY_EMIT);
  last->hears_all = holt_link_may_all(link, HOLT_MAY_HEAR);
  last->relays_all = holt_link_may_all(link, HOLT_MAY_CALL) && holt_link_may_all(link, HOLT_MAY_SERVE);
  last->relays_any = holt_link_may_any(link, HOLT_MAY_CALL) || holt_link_may_any(link, HOLT_MAY_SERVE);
  holt_graph_links_changed(overlay->graph, holt_env_now_ms(overlay->env));
}

static void say(struct station *s, const char *subject, uint64_t number) {
  uint8_t payload[8];
  holt_put_u64(payload, number);
  assert_int_equal(holt_events_emit(holt_node_events(s->node), subject, strlen(subject), 0,
                                    holt_buf(payload, sizeof payload), NULL),
                   0);
}

static uint64_t denied_at(const struct station *s) {
  struct holt_events_stats stats;
  holt_events_stats(holt_node_events(s->node), &stats);
  return stats.denied;
}

static int begin(void **state) {
  (void)state;
  struct holt_sim_config config = {.seed = 3, .delay_min_us = 100, .delay_max_us = 1000};
  memset(&n0, 0, sizeof n0);
  memset(&n1, 0, sizeof n1);
  memset(&n2, 0, sizeof n2);
  line_count = 0;
  holt_log_set_sink(on_line, NULL);
  room = holt_sim_new(&config);
  struct station *all[] = {&n0, &n1, &n2};
  for (int i = 0; i < 3; i++) {
    char name[8];
    snprintf(name, sizeof name, "n%d", i);
    struct holt_node_config node = settings(name);
    node.journal = "journal";
    start(all[i], name, &node);
  }
  return 0;
}

static int end(void **state) {
  (void)state;
  struct station *all[] = {&n0, &n1, &n2};
  for (int i = 0; i < 3; i++) {
    holt_node_free(all[i]->node);
    holt_env_free(all[i]->env);
  }
  holt_sim_free(room);
  holt_log_set_sink(NULL, NULL);
  return 0;
}

/* --- Events --------------------------------------------------------------------------------------- */

static void an_event_that_may_not_come_in_is_refused_counted_and_told_on_both_sides(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "allow emit sensors.>");
  say(&n1, "sensors.a", 1);
  for (int i = 0; i < 5; i++) say(&n1, "orders.b", 2);
  say(&n1, "sensors.c", 3);
  holt_sim_run(room, 1500);
  assert_int_equal(n0.heard_count, 2);
  assert_int_equal(n2.heard_count, 2);
  assert_int_equal(denied_at(&n0), 5);
  assert_int_equal(holt_links_unacknowledged(holt_node_links(n1.node)), 0);
  assert_int_equal(lines_with("node 'n1' may not emit 'orders.b' (rules of its certificate)"), 2);
  assert_int_equal(lines_with("says node n0"), 1);
  holt_sim_run(room, 7000);
  assert_int_equal(n2.lost, 5); /* it gets them no other way */
}

static void an_event_refused_at_one_border_arrives_over_another_way(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  dial(&n2, "n1:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "allow emit sensors.>; allow hear >");
  for (uint64_t i = 1; i <= 50; i++) {
    say(&n1, "orders.b", i);
    say(&n2, "orders.c", i);
    holt_sim_run(room, 10);
  }
  holt_sim_run(room, 7000);
  assert_int_equal(n0.heard_count, 100);
  assert_int_equal(n0.lost + n1.lost + n2.lost, 0);
  assert_int_equal(denied_at(&n0) > 0, 1);
  assert_int_equal(lines_with("orders.c"), 0); /* n1 only passed it on */
}

static void a_narrow_node_makes_no_events_of_others_look_old(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "allow emit sensors.>");
  say(&n2, "news", 1);
  holt_sim_run(room, 100);
  struct holt_wire_range range = {.boot = holt_node_boot(n2.node), .from = 1000, .to = 1000, .origin = "n2"};
  struct holt_writer body = {0};
  holt_wire_range_write(&body, &range);
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_LAST, body.len);
  memcpy(msg->data, body.data, body.len);
  msg->born_ms = holt_sim_now_ms(room);
  holt_link_send(link_to(&n1, "n0"), HOLT_LANE_BUS, msg);
  holt_msg_release(msg);
  holt_writer_free(&body);
  holt_sim_run(room, 7000);
  say(&n2, "news", 2);
  holt_sim_run(room, 100);
  assert_int_equal(n0.heard_count, 2);
  assert_int_equal(n0.lost, 0);
}

static void what_a_node_may_not_hear_is_not_sent_and_not_missed(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "deny hear orders.>");
  for (uint64_t i = 1; i <= 1000; i++) {
    say(&n0, i % 2 ? "orders.a" : "news", i);
    say(&n2, i % 2 ? "orders.b" : "news", i);
    if (i % 10 == 0) holt_sim_run(room, 5);
  }
  say(&n0, "orders.a", 1001);
  holt_sim_run(room, 8000);
  assert_int_equal(n1.heard_count, 1000);
  for (unsigned i = 0; i < n1.heard_count; i++) assert_int_equal(n1.heard[i] % 2, 0);
  assert_int_equal(n2.heard_count, 1001);
  assert_int_equal(n1.lost, 0);
  assert_int_equal(n1.notices[HOLT_PEER_DROPPED] + n0.notices[HOLT_PEER_DROPPED], 0);
}

static void a_node_behind_a_narrow_one_misses_events_unless_it_is_narrow_too(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n1:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "deny hear orders.>");
  say(&n0, "news", 1);
  say(&n0, "orders.a", 2);
  say(&n0, "news", 3);
  holt_sim_run(room, 8000);
  assert_int_equal(n2.heard_count, 2);
  assert_int_equal(n2.lost, 1);
  certify(&n1, "n2", "deny hear orders.>");
  say(&n0, "orders.a", 4);
  say(&n0, "news", 5);
  holt_sim_run(room, 8000);
  assert_int_equal(n2.heard_count, 3);
  assert_int_equal(n2.lost, 1);
  assert_int_equal(n1.lost, 0);
}

/* The connection that `at` makes gets the identity before its handshake. */
static void certify_next(struct station *at, struct holt_identity *identity) {
  const struct holt_links *links = holt_node_links(at->node);
  for (int i = 0; i < 20000 && holt__conns_next(links, NULL) == NULL; i++) holt_sim_run(room, 1);
  struct holt_conn *conn = holt__conns_next(links, NULL);
  assert_non_null(conn);
  holt__conn_stream(conn)->identity = identity;
}

static void what_waited_for_an_unknown_node_is_looked_at_once_it_is_known(void **state) {
  (void)state;
  struct holt_identity *identity = identity_of("n1", "deny hear orders.>");
  dial(&n0, "n1:7000");
  say(&n0, "orders.a", 1);
  say(&n0, "news", 2);
  say(&n0, "orders.a", 3);
  certify_next(&n0, identity);
  holt_sim_run(room, 8000);
  assert_int_equal(n1.heard_count, 1);
  assert_int_equal(n1.heard[0], 2);
  assert_int_equal(n1.lost, 0);
  holt_identity_release(identity);
}

/* --- Calls ---------------------------------------------------------------------------------------- */

static unsigned ran;
static struct holt_call_result result;

static void on_request(void *arg, struct holt_request *request) {
  (void)arg;
  ran++;
  holt_request_reply(request, 0, request->payload);
}

static void on_result(void *arg, const struct holt_call_result *r) {
  (void)arg;
  result = *r;
}

static int call(struct station *s, const char *subject) {
  result = (struct holt_call_result){.err.code = 1};
  ran = 0;
  assert_non_null(holt_calls_call(holt_node_calls(s->node), subject, strlen(subject), 0, holt_buf_text("x"),
                                  3000, false, on_result, NULL, NULL));
  holt_sim_run(room, 4000);
  return result.err.code;
}

static void serve(struct station *s, const char *subject) {
  assert_non_null(holt_calls_serve(holt_node_calls(s->node), subject, strlen(subject), on_request, NULL));
  holt_sim_run(room, 1000);
}

static void what_waited_for_an_address_is_looked_at_when_its_node_is_linked_already(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "deny hear orders.>");
  dial(&n0, "n1:7000"); /* nobody knows yet that n1 is there */
  say(&n0, "orders.a", 1);
  say(&n0, "news", 2);
  holt_sim_run(room, 3000);
  assert_int_equal(n1.heard_count, 1);
  assert_int_equal(n1.heard[0], 2);
  assert_int_equal(n1.lost, 0);
}

static void a_request_that_may_not_come_in_is_answered_denied_and_does_not_run(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  serve(&n0, "price");
  serve(&n2, "stock");
  certify(&n0, "n1", "allow call price");
  assert_int_equal(call(&n1, "price"), 0);
  assert_int_equal(ran, 1);
  assert_int_equal(call(&n1, "stock"), HOLT_EDENIED);
  assert_non_null(strstr(result.err.message, "node 'n1' may not call 'stock' (rules of its certificate)"));
  assert_false(result.may_have_run);
  assert_int_equal(ran, 0);
  assert_int_equal(denied_at(&n0), 1);
}

static void a_caller_behind_a_narrow_node_hears_an_error_with_a_code(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n1:7000");
  serve(&n0, "price");
  certify(&n0, "n1", "deny call price");
  assert_int_equal(call(&n2, "price"), HOLT_EREMOTE);
  assert_int_equal(ran, 0);
}

static void what_a_node_may_not_serve_counts_as_not_offered(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "allow serve price");
  serve(&n1, "price");
  serve(&n1, "stock");
  assert_int_equal(call(&n2, "price"), 0);
  assert_int_equal(call(&n2, "stock"), HOLT_ENORESPONDER);
  assert_int_equal(call(&n0, "stock"), HOLT_ENORESPONDER);
  assert_int_equal(lines_with("node 'n1' may not serve 'stock'"), 2);
}

/* n1, n3 and n4 are on the way from n0 to n2: n1 alone, or the others, one behind the other. */
static void calls_go_round_a_narrow_node_where_there_is_another_way(void **state) {
  (void)state;
  struct station n3 = {0}, n4 = {0};
  start_named(&n3, "n3");
  start_named(&n4, "n4");
  dial(&n0, "n1:7000");
  dial(&n1, "n2:7000");
  dial(&n0, "n3:7000");
  dial(&n3, "n4:7000");
  dial(&n4, "n2:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "allow hear >");
  certify(&n2, "n1", "allow hear >");
  serve(&n2, "price");
  assert_int_equal(call(&n0, "price"), 0);
  holt_node_free(n3.node);
  holt_node_free(n4.node);
  holt_sim_run(room, 2000);
  assert_int_equal(call(&n0, "price"), HOLT_ENORESPONDER);
  holt_env_free(n3.env);
  holt_env_free(n4.env);
}

/* --- Journals ------------------------------------------------------------------------------------- */

static struct holt_journal *open_journal(struct station *s, const char *name) {
  struct holt_journal_config config = {.name = name};
  struct holt_journal *journal;
  struct holt_err err;
  if (holt_journal_open(holt_node_journals(s->node), &config, &journal, &err) != 0)
    fail_msg("%s", err.message);
  return journal;
}

static void on_written(void *arg, int code, const uint8_t hash[32]) {
  (void)arg, (void)hash;
  assert_int_equal(code, 0);
}

static void write_entry(struct holt_journal *journal) {
  static struct holt_journal_emit emits[4];
  static unsigned count;
  struct holt_journal_emit *emit = &emits[count++ % 4];
  *emit = (struct holt_journal_emit){.cb = on_written};
  assert_int_equal(holt_journal_emit(journal, emit, holt_buf_text("e"), holt_buf_text("x")), 0);
}

static uint64_t received_by(struct holt_journal *journal) {
  struct holt_journal_status status;
  holt_journal_status(journal, &status);
  return status.received;
}

static void a_journal_that_a_node_may_not_share_is_not_exchanged(void **state) {
  (void)state;
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  certify(&n0, "n1", "deny share audit");
  struct holt_journal *audit[] = {open_journal(&n0, "audit"), open_journal(&n1, "audit")};
  struct holt_journal *notes[] = {open_journal(&n0, "notes"), open_journal(&n1, "notes")};
  for (int i = 0; i < 2; i++) {
    write_entry(audit[i]);
    write_entry(notes[i]);
  }
  holt_sim_run(room, 3000);
  for (int i = 0; i < 2; i++) {
    assert_int_equal(received_by(audit[i]), 0);
    assert_true(received_by(notes[i]) > 0);
  }
  assert_int_equal(lines_with("node 'n1' may not share 'audit' (rules of its certificate)"), 2);
}

int main(void) {
  const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
      TEST(an_event_that_may_not_come_in_is_refused_counted_and_told_on_both_sides),
      TEST(an_event_refused_at_one_border_arrives_over_another_way),
      TEST(a_narrow_node_makes_no_events_of_others_look_old),
      TEST(what_a_node_may_not_hear_is_not_sent_and_not_missed),
      TEST(a_node_behind_a_narrow_one_misses_events_unless_it_is_narrow_too),
      TEST(what_waited_for_an_unknown_node_is_looked_at_once_it_is_known),
      TEST(what_waited_for_an_address_is_looked_at_when_its_node_is_linked_already),
      TEST(a_request_that_may_not_come_in_is_answered_denied_and_does_not_run),
      TEST(a_caller_behind_a_narrow_node_hears_an_error_with_a_code),
      TEST(what_a_node_may_not_serve_counts_as_not_offered),
      TEST(calls_go_round_a_narrow_node_where_there_is_another_way),
      TEST(a_journal_that_a_node_may_not_share_is_not_exchanged),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
