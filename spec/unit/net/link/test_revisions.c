/* The revisions of clusters that links pass on. */
#include "net/link/revisions.h"
#include "stations.h"

static void note(struct station *s, uint64_t cluster, uint64_t revision) {
  holt_links_note_revision(holt_node_links(s->node), cluster, revision);
}

static uint64_t revision_at(struct station *s, uint64_t cluster) {
  return holt_links_revision(holt_node_links(s->node), cluster);
}

/* n0, n1 and n2 in a line. */
static void start_line(void) {
  start_pair();
  start_named(&n2, "n2");
  dial(&n2, "n1:7000");
  holt_sim_run(room, 1000);
}

static void emit_and_run(struct station *s) {
  emit(s, 1, 1);
  holt_sim_run(room, 100);
}

static void a_relay_passes_on_the_maximum_of_each_cluster(void **state) {
  (void)state;
  start_line();
  note(&n0, 7, 100);
  note(&n0, 8, 5);
  note(&n1, 7, 90);
  note(&n1, 8, 6);
  emit_and_run(&n0);
  assert_int_equal(revision_at(&n2, 7), 100);
  assert_int_equal(revision_at(&n2, 8), 6);
  assert_int_equal(revision_at(&n2, 9), 0);
}

static void a_resent_event_brings_its_revision_to_a_new_boot(void **state) {
  (void)state;
  start_pair();
  holt_sim_run(room, 1000);
  note(&n1, 7, 100);
  emit_and_run(&n1);
  kill_station(&n0);
  emit(&n1, 2, 2);
  start_named(&n0, "n0");
  holt_sim_run(room, 10000);
  assert_int_equal(n0.heard[n0.heard_count - 1], 2);
  assert_int_equal(revision_at(&n0, 7), 100);
}

static void too_many_clusters_are_unknown_for_a_minute(void **state) {
  (void)state;
  start_line();
  for (uint64_t cluster = 1; cluster <= HOLT_WIRE_CLUSTERS_MAX; cluster++) note(&n0, cluster, 10);
  emit_and_run(&n0);
  assert_int_equal(revision_at(&n2, HOLT_WIRE_CLUSTERS_MAX), 10);
  note(&n0, 99, 20);
  emit_and_run(&n0);
  assert_int_equal(revision_at(&n2, 99), HOLT_REVISION_UNKNOWN);
  for (int i = 0; i < 310; i++) { /* Messages in both directions do not keep it alive. */
    emit_and_run(&n2);
    emit_and_run(&n0);
  }
  assert_int_equal(revision_at(&n0, 1), 10);
  assert_int_equal(revision_at(&n2, 1), 10);
}

static void a_further_cluster_replaces_one_that_is_idle(void **state) {
  (void)state;
  start_line();
  for (uint64_t cluster = 1; cluster <= HOLT_WIRE_CLUSTERS_MAX; cluster++) note(&n0, cluster, 10);
  holt_sim_run(room, 61000);
  note(&n0, 1, 11);
  emit_and_run(&n0);
  note(&n0, 99, 20);
  emit_and_run(&n0);
  assert_int_equal(revision_at(&n2, 99), 20);
  assert_int_equal(revision_at(&n2, 1), 11);
}

static void a_higher_but_older_revision_does_not_let_a_cluster_be_displaced(void **state) {
  (void)state;
  start_pair();
  holt_sim_run(room, 20000); /* The messages of the start are over, so n0 does not hear this yet. */
  note(&n1, 7, 101);
  holt_sim_run(room, 61000);
  note(&n0, 7, 100);
  assert_int_equal(revision_at(&n0, 7), 100);
  emit_and_run(&n1);
  for (uint64_t i = 0; i < HOLT_WIRE_CLUSTERS_MAX; i++) note(&n0, 100 + i, 10);
  assert_true(revision_at(&n0, 7) >= 101);
}

static void revisions_before_each_message_are_no_flood(void **state) {
  (void)state;
  start_pair();
  holt_sim_run(room, 1000);
  for (uint64_t i = 1; i <= 4000; i++) {
    note(&n1, 7, i);
    emit(&n1, i, i);
    holt_links_flush(holt_node_links(n1.node));
  }
  holt_sim_run(room, 50);
  struct holt_limit flood;
  holt_links_limit(holt_node_links(n0.node), HOLT_LIMIT_FLOOD, &flood);
  assert_int_equal(flood.reached, 0);
  assert_int_equal(revision_at(&n0, 7), 4000);
}

static bool has_got_frame(const struct stranger *x, uint8_t type) {
  for (size_t at = 0; at + HOLT_WIRE_HEADER <= x->got_len; at += HOLT_WIRE_HEADER + holt_get_u32(x->got + at))
    if (x->got[at + 4] == type) return true;
  return false;
}

static void a_peer_without_the_extension_gets_none(void **state) {
  (void)state;
  start_named(&n0, "n0");
  note(&n0, 7, 100);
  open_x(holt_sim_host(room, "x"), 0);
  say_hello_x(0, 1, 0);
  say_resume_x(0);
  holt_sim_run(room, 1000);
  assert_true(has_got_frame(&xs[0], HOLT_WIRE_KNOWN));
  assert_false(has_got_frame(&xs[0], HOLT_WIRE_REVISIONS));
  put_x(0, HOLT_WIRE_REVISIONS, HOLT_LANE_CONTROL, "short", 5);
  holt_sim_run(room, 100);
  assert_true(has_got_frame(&xs[0], HOLT_WIRE_BYE));
  holt_stream_close(xs[0].stream, true);
}

#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      STORY(a_relay_passes_on_the_maximum_of_each_cluster),
      STORY(a_resent_event_brings_its_revision_to_a_new_boot),
      STORY(too_many_clusters_are_unknown_for_a_minute),
      STORY(a_further_cluster_replaces_one_that_is_idle),
      STORY(a_higher_but_older_revision_does_not_let_a_cluster_be_displaced),
      STORY(revisions_before_each_message_are_no_flood),
      STORY(a_peer_without_the_extension_gets_none),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
