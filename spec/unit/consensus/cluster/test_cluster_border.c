/* What a node may do to a cluster whose certificate has rules. The others see the certificate of n4 only. */
#include "base/log.h"
#include "clusters.h"
#include "net/link/connection/connection.h"

static struct holt_identity *identity;
static unsigned denials;

static void on_line(void *arg, enum holt_log_level level, const char *text) {
  (void)arg, (void)level;
  denials += strstr(text, "(rules of its certificate)") != NULL;
}

/* Before the handshake of each connection. */
static void certify_n4(struct room *room) {
  for (int i = 0; i < 3; i++) {
    if (room->stations[i].node == NULL) continue;
    const struct holt_links *links = holt_node_links(room->stations[i].node);
    for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;) {
      struct holt_stream *stream = holt__conn_stream(conn);
      if (strncmp(stream->peer, "n4", 2) == 0) stream->identity = identity;
    }
  }
}

static void pass_time(struct room *room, int ms) {
  for (; ms > 0; ms--) {
    holt_sim_run(room->sim, 1);
    certify_n4(room);
  }
}

static struct room *prepare_room(const char *text) {
  struct holt_sim_config config = {.seed = 4, .delay_min_us = 2000, .delay_max_us = 3000};
  struct room *room = calloc(1, sizeof *room);
  struct holt_rules *rules;
  room->sim = holt_sim_new(&config);
  denials = 0;
  holt_log_set_sink(on_line, NULL);
  assert_int_equal(holt_rules_read(holt_buf_text(text), &rules, NULL), 0);
  identity = holt_identity_new("n4\0", rules);
  return room;
}

/* Three members, and n4 that wants to be one. */
static struct room *start_four(const char *text) {
  struct room *room = prepare_room(text);
  for (int i = 0; i < 3; i++) start(room, i, 3);
  for (int i = 0; i < 3; i++) ready(room, i, 10000);
  start(room, 3, 3);
  pass_time(room, 6000);
  return room;
}

static void end(struct room *room) {
  room_free(room);
  holt_identity_release(identity);
  holt_log_set_sink(NULL, NULL);
}

static void begin_write(struct room *room, int i, struct waiting *w, uint8_t kind) {
  struct holt_writer out = {0};
  command(&out, kind, kind == HOLT_KIND_MAP ? HOLT_OP_SET : HOLT_OP_PUSH, "k", "v");
  prepare(w);
  holt_cluster_submit(cluster_of(room, i), &w->request, holt_buf(out.data, out.len), 3000);
  holt_writer_free(&out);
}

static void a_node_that_may_not_join_stays_out_and_is_told_why(void **state) {
  (void)state;
  struct room *room = start_four("allow join store");
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.member_count, 3);
  holt_cluster_status(cluster_of(room, 3), &status);
  assert_non_null(strstr(status.problem, "node 'n4' may not join 'shop' (rules of its certificate)"));
  assert_true(denials >= 2);
  end(room);
}

static void a_member_writes_only_what_it_may_and_has_no_vote(void **state) {
  (void)state;
  struct room *room = start_four("deny write m");
  struct holt_cluster_status status;
  struct waiting map = {0}, queue = {0};
  ready(room, 3, 5000);
  assert_int_equal(set(room, 0, "k", "theirs", 3000), 0);
  begin_write(room, 3, &queue, HOLT_KIND_QUEUE); /* both in one turn */
  begin_write(room, 3, &map, HOLT_KIND_MAP);
  assert_true(wait(room, &map, 1000) && wait(room, &queue, 1000));
  assert_int_equal(map.code, HOLT_EDENIED);
  assert_int_equal(queue.code, 0);
  assert_string_equal(get(room, 3, "k"), "theirs");
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.member_count, 4);
  for (uint32_t i = 0; i < status.member_count; i++)
    assert_int_equal(status.members[i].role == HOLT_RAFT_LEARNER, strcmp(status.members[i].name, "n4") == 0);
  holt_writer_free(&map.answer);
  holt_writer_free(&queue.answer);
  end(room);
}

static void expect_problem(struct room *room, int i, const char *words) {
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, i), &status);
  if (strstr(status.problem, words) == NULL) fail_msg("n%d says: %s", i + 1, status.problem);
}

/* n1, n2 and n4 are to begin it, and n4 has no vote. */
static void a_new_cluster_says_that_it_waits_because_one_has_no_vote(void **state) {
  (void)state;
  struct room *room = prepare_room("allow join >; allow write m");
  for (int i = 0; i < 4; i++)
    if (i != 2) start(room, i, 3);
  pass_time(room, 2000);
  for (int i = 0; i < 2; i++)
    expect_problem(room, i, "n4 has no vote, because the certificate does not allow 'write >'");
  expect_problem(room, 3, "node 'n4' has no vote, because its certificate does not allow 'write >'");
  start(room, 2, 3);
  pass_time(room, 10000);
  for (int i = 0; i < 4; i++) ready(room, i, 5000);
  end(room);
}

static void a_write_that_may_not_be_ends_though_its_first_proposal_was_lost(void **state) {
  (void)state;
  struct room *room = start_four("deny write m");
  struct waiting map = {0}, queue = {0};
  ready(room, 3, 5000);
  begin_write(room, 3, &queue, HOLT_KIND_QUEUE); /* opens the session */
  assert_true(wait(room, &queue, 1000));
  begin_write(room, 3, &map, HOLT_KIND_MAP);
  begin_write(room, 3, &queue, HOLT_KIND_QUEUE);
  holt_sim_run(room->sim, 1);
  holt_sim_break(room->sim, "n4", room->stations[leader_of(room)].name);
  pass_time(room, 2500);
  assert_true(map.is_done && queue.is_done);
  assert_int_equal(map.code, HOLT_EDENIED);
  assert_int_equal(queue.code, 0);
  holt_writer_free(&map.answer);
  holt_writer_free(&queue.answer);
  end(room);
}

static void nodes_begin_a_cluster_without_one_that_may_not_vote(void **state) {
  (void)state;
  struct room *room = prepare_room("deny write m");
  struct holt_cluster_status status;
  start(room, 3, 3); /* with two others it would be enough for three */
  start(room, 0, 3);
  start(room, 1, 3);
  struct holt_peer *peer;
  assert_int_equal(holt_node_connect(room->stations[3].node, "n1:7001", &peer, NULL), 0);
  pass_time(room, 5000);
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.cluster_id, 0);
  start(room, 2, 3);
  pass_time(room, 10000);
  ready(room, 3, 5000);
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.member_count, 4);
  holt_cluster_status(cluster_of(room, 3), &status);
  assert_string_equal(status.role, "learner");
  end(room);
}

static void a_member_that_may_not_write_all_removes_no_other(void **state) {
  (void)state;
  struct room *room = start_four("deny write m");
  struct waiting w = {0};
  struct holt_cluster_status status;
  prepare(&w);
  holt_cluster_remove(cluster_of(room, 3), &w.request, "n2", 2000);
  assert_true(wait(room, &w, 3000));
  assert_int_not_equal(w.code, 0);
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.member_count, 4);
  holt_writer_free(&w.answer);
  end(room);
}

static void a_voter_whose_certificate_gets_rules_loses_its_vote(void **state) {
  (void)state;
  struct room *room = start_four("allow join >; allow write >");
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.members[3].role, HOLT_RAFT_VOTER);
  struct holt_rules *rules;
  assert_int_equal(holt_rules_read(holt_buf_text("deny write m"), &rules, NULL), 0);
  holt_rules_free(identity->rules);
  identity->rules = rules;
  holt_sim_run(room->sim, 5000);
  holt_cluster_status(cluster_of(room, 0), &status);
  assert_int_equal(status.members[3].role, HOLT_RAFT_LEARNER);
  assert_int_equal(set(room, 0, "k", "v", 3000), 0);
  end(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_node_that_may_not_join_stays_out_and_is_told_why),
      cmocka_unit_test(a_member_writes_only_what_it_may_and_has_no_vote),
      cmocka_unit_test(a_new_cluster_says_that_it_waits_because_one_has_no_vote),
      cmocka_unit_test(a_write_that_may_not_be_ends_though_its_first_proposal_was_lost),
      cmocka_unit_test(nodes_begin_a_cluster_without_one_that_may_not_vote),
      cmocka_unit_test(a_member_that_may_not_write_all_removes_no_other),
      cmocka_unit_test(a_voter_whose_certificate_gets_rules_loses_its_vote),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
