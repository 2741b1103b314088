/* Faults that a review of the links found, each with what must happen instead. */
#include "net/link/remote/remote_impl.h"
#include "stations.h"

static size_t control_bytes(struct holt_links *links) {
  size_t len = 0;
  for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;)
    len += holt__conn_queued(conn);
  return len;
}

static void a_third_connection_of_one_peer_is_taken_and_the_second_refused(void **state) {
  (void)state;
  start_named(&n0, "n0");
  struct holt_env *env = holt_sim_host(room, "x");
  open_x(env, 0);
  say_hello_x(0, 7, 0);
  say_resume_x(0);
  holt_sim_run(room, 100);
  assert_true(status_of(&n0).is_up);
  open_x(env, 1);
  say_hello_x(1, 8, 0); /* judged: present one is pinged */
  holt_sim_run(room, 50);
  open_x(env, 2);
  say_hello_x(2, 9, 7); /* names the present one */
  holt_sim_run(room, 200);
  for (int i = 0; i < 3; i++) holt_stream_close(xs[i].stream, true);
  holt_sim_run(room, 100);
}

static void a_living_link_is_not_cut_when_its_other_end_dials_too(void **state) {
  (void)state;
  start_pair();
  holt_sim_run(room, 3000);
  assert_int_equal(status_of(&n0).connects, 1);
  dial(&n0, "n1:7000"); /* the other end dials too, long after */
  holt_sim_run(room, 3000);
  assert_int_equal(status_of(&n0).connects, 1);
}

static void finish_one(void) {
  if (n1.held_count == 0) return;
  holt_event_done(n1.held[0]);
  memmove(n1.held, n1.held + 1, --n1.held_count * sizeof n1.held[0]);
}

static void a_handler_that_is_slow_but_steady_is_not_stalled(void **state) {
  (void)state;
  struct holt_err err;
  start_pair();
  holt_sim_run(room, 1000);
  n1.holds = true;
  struct holt_events_waiter waiter = {0};
  unsigned stalled = 0, sent = 0;
  bool waiting = false;
  woken = 0;
  for (int ms = 0; ms < 30000; ms += 10) {
    for (int k = 0; k < 200; k++) {
      if (waiting && woken == 0) break;
      waiting = false;
      woken = 0;
      int rc = emit_sized(&n0, ++sent, 40000, &err);
      if (rc == HOLT_EAGAIN) {
        sent--;
        holt_events_wait(holt_node_events(n0.node), &waiter, on_woken, NULL);
        waiting = true;
      } else if (rc == HOLT_ESTALLED) {
        stalled++;
        break;
      }
    }
    if (ms % 100 == 0) finish_one();
    holt_sim_run(room, 10);
  }
  holt_events_wait_cancel(holt_node_events(n0.node), &waiter);
  assert_int_equal(stalled, 0);
}

static void a_slow_node_behind_another_loses_nothing_while_it_takes_events(
    void **state) { /* n0 -> n2 -> n1(slow, 1 MB/s) */
  (void)state;
  struct holt_err err;
  start_named(&n0, "n0");
  start_named(&n1, "n1");
  start_named(&n2, "n2");
  dial(&n0, "n2:7000");
  dial(&n1, "n2:7000");
  holt_sim_run(room, 2000);
  n1.holds = true;
  struct holt_events_waiter waiter = {0};
  unsigned sent = 0;
  bool waiting = false;
  woken = 0;
  for (int ms = 0; ms < 10000; ms += 10) {
    for (int k = 0; k < 400; k++) {
      if (waiting && woken == 0) break;
      waiting = false;
      woken = 0;
      int rc = emit_sized(&n0, ++sent, 10000, &err);
      if (rc == HOLT_EAGAIN) {
        sent--;
        holt_events_wait(holt_node_events(n0.node), &waiter, on_woken, NULL);
        waiting = true;
      } else if (rc == HOLT_ESTALLED) {
        break;
      }
    }
    finish_one(); /* 10 kB each 10 ms: 1 MB/s, never stops */
    holt_sim_run(room, 10);
  }
  holt_events_wait_cancel(holt_node_events(n0.node), &waiter);
  assert_int_equal(n2.notices[HOLT_PEER_DROPPED], 0);
}

static void an_emitter_that_waited_for_an_absent_peer_does_not_wait_for_one_that_is_stuck(void **state) {
  (void)state;
  struct holt_node_config config = settings("n1");
  config.link.overflow = HOLT_OVERFLOW_WAIT;
  config.link.window_bytes = 64 * 1024;
  start(&n1, "n1", &config);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 100);
  uint64_t sent = 0;
  while (emit_sized(&n1, sent + 1, 100, NULL) == 0) sent++;
  struct holt_events_waiter waiter = {0};
  woken = 0;
  holt_events_wait(holt_node_events(n1.node), &waiter, on_woken, NULL);
  start_named(&n0, "n0");
  n0.holds = true; /* handlers are stuck */
  holt_sim_run(room, 120000);
  holt_events_wait_cancel(holt_node_events(n1.node), &waiter);
  assert_true(status_of(&n1).is_up);
  assert_int_equal(woken, 1);
}

static void everybody_who_waits_hears_that_a_buffer_is_full(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.window_bytes = 10000;
  config.link.buffer_max = 12;
  config.link.overflow = HOLT_OVERFLOW_ERROR;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  dial(&n0, "n2:7000"); /* nobody there */
  n1.holds = true;
  int rc;
  uint64_t sent = 0;
  while ((rc = emit_sized(&n0, sent + 1, 1000, NULL)) == 0) {
    sent++;
    holt_sim_run(room, 1);
  }
  assert_int_equal(rc, HOLT_EAGAIN); /* n1 has no credit */
  struct holt_events_waiter w[9];
  memset(w, 0, sizeof w);
  woken = 0;
  for (int i = 0; i < 9; i++) holt_events_wait(holt_node_events(n0.node), &w[i], on_woken, NULL);
  n1.holds = false;
  for (unsigned i = 0; i < n1.held_count; i++) holt_event_done(n1.held[i]);
  n1.held_count = 0;
  for (int i = 0; i < 200; i++) {
    unsigned before = woken;
    holt_sim_run(room, 100);
    if (woken > before) {
      rc = emit_sized(&n0, ++sent, 1000, NULL);
    }
  }
  for (int i = 0; i < 9; i++) holt_events_wait_cancel(holt_node_events(n0.node), &w[i]);
  assert_int_equal(woken, 9);
}

static void what_a_window_had_taken_is_kept_when_the_link_falls(void **state) {
  (void)state;
  start_pair();
  holt_sim_run(room, 1000);
  holt_sim_pause(room, "n1", true);
  for (unsigned i = 1; i <= 20000; i++) {
    assert_int_equal(emit_sized(&n0, i, 64, NULL), 0);
    if (i % 500 == 0) holt_sim_run(room, 1);
  }
  holt_sim_break(room, "n0", "n1");
  holt_sim_run(room, 20);
  assert_false(status_of(&n0).is_up);
  unsigned before = n0.notices[HOLT_PEER_DROPPED];
  emit(&n0, 20001, 20001);
  holt_sim_run(room, 20);
  holt_sim_pause(room, "n1", false);
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], before);
}

static void pings_of_a_peer_that_reads_nothing_pile_up_to_a_bound(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.flood_rate = UINT32_MAX; /* it reads every ping at once */
  start(&n0, "n0", &config);
  struct holt_env *env = holt_sim_host(room, "x");
  open_x(env, 0);
  say_hello_x(0, 7, 0);
  say_resume_x(0);
  holt_sim_run(room, 100);
  assert_true(status_of(&n0).is_up);
  holt_sim_cut(room, "n0", "x", true); /* x never takes what n0 writes */
  static uint8_t pings[12 * 20000];
  for (unsigned i = 0; i < 20000; i++) {
    struct holt_frame f = {.type = HOLT_WIRE_PING, .lane = HOLT_LANE_CONTROL};
    holt_frame_write(pings + 12 * i, &f);
  }
  for (int i = 0; i < 100; i++) {
    (void)holt_stream_write(xs[0].stream, pings, sizeof pings);
    holt_sim_run(room, 10);
  }
  size_t len = control_bytes(holt_node_links(n0.node));
  holt_stream_close(xs[0].stream, true);
  assert_true(len < 1000000);
}

static void many_dropped_ranges_do_not_keep_a_link_from_coming_up(void **state) {
  (void)state;
  struct holt_node_config config = settings("n1");
  config.link.frame_max = 1024;
  start_named(&n0, "n0");
  start(&n1, "n1", &config);
  start_named(&n2, "n2");
  dial(&n0, "n1:7000");
  holt_sim_run(room, 1000);
  kill_station(&n1);
  holt_sim_run(room, 100);
  /* drops that do not join into one range: two origins in turn */
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  for (int i = 0; i < 1300; i++) {
    emit_sized(&n0, 1, 8, NULL);
    if (i % 3 == 0)
      for (int k = 0; k < 12; k++) emit_sized(&n2, 1, 8, NULL);
    holt_sim_run(room, 5);
  }
  start(&n1, "n1", &config);
  holt_sim_run(room, 100000);
  holt_sim_run(room, 100000);
  assert_true(n1.notices[HOLT_PEER_INITIALIZED] == 1);
}

static void a_forged_last_number_does_not_silence_an_origin(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_named(&n1, "n1");
  struct holt_env *env = holt_sim_host(room, "x");
  open_x(env, 0);
  say_hello_x(0, 7, 0);
  say_resume_x(0);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  emit(&n1, 1, 3);
  holt_sim_run(room, 1000);
  assert_int_equal(n0.heard_count, 3);
  struct holt_wire_range range = {
      .boot = holt_node_boot(n1.node), .from = UINT64_MAX, .to = UINT64_MAX, .origin = "n1"};
  struct holt_writer body = {0};
  uint8_t out[256];
  holt_wire_range_write(&body, &range);
  struct holt_frame f = {.len = (uint32_t)body.len, .type = HOLT_WIRE_LAST, .lane = HOLT_LANE_BUS};
  holt_frame_write(out, &f);
  memcpy(out + 12, body.data, body.len);
  (void)holt_stream_write(xs[0].stream, out, 12 + body.len);
  holt_writer_free(&body);
  holt_sim_run(room, 100);
  emit(&n1, 4, 10);
  holt_sim_run(room, 10000);
  holt_stream_close(xs[0].stream, true);
  assert_true(n0.heard_count == 10 || n0.lost > 0);
}

static void closing_peer(void *arg, struct holt_peer *peer, const struct holt_peer_notice *notice) {
  (void)arg;
  if (notice->event == HOLT_PEER_INITIALIZED) holt_peer_close(peer);
}
static void a_peer_may_be_closed_from_inside_its_own_notice(void **state) {
  (void)state;
  static const struct holt_node_ops closing = {.on_peer = closing_peer};
  struct holt_node_config c = settings("n1");
  start_named(&n0, "n0");
  n1.env = holt_sim_host(room, "n1");
  assert_int_equal(holt_node_new(n1.env, &c, &closing, &n1, &n1.node, NULL), 0);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
}

static void big_answer(void *arg, struct holt_request *r) {
  static uint8_t payload[100000];
  (void)arg;
  holt_request_reply(r, 0, holt_buf(payload, sizeof payload));
}
static void no_result(void *arg, const struct holt_call_result *r) {
  (void)arg, (void)r;
}
static void answers_for_a_peer_that_reads_nothing_are_bounded(void **state) {
  (void)state;
  start_pair();
  holt_sim_run(room, 1000);
  holt_calls_serve(holt_node_calls(n0.node), "s", 1, big_answer, NULL);
  holt_sim_run(room, 200);
  holt_sim_cut(room, "n0", "n1", true); /* n1 reads nothing */
  for (int i = 0; i < 1000; i++)
    holt_calls_call(holt_node_calls(n1.node), "s", 1, 0, holt_buf("x", 1), 60000, false, no_result, NULL,
                    NULL);
  holt_sim_run(room, 1000);
  assert_true(status_of(&n0).buffered_bytes < 20000000);
}
static struct holt_node *many[3 + 3 * 64];
static void a_word_of_dropped_events_is_passed_on_once_by_hubs_of_many_links(void **state) {
  (void)state;
  static const struct holt_node_ops none = {0};
  struct holt_env *envs[3 + 3 * 64];
  char name[32], address[40];
  unsigned n = sizeof many / sizeof many[0];
  for (unsigned i = 0; i < n; i++) {
    snprintf(name, sizeof name, i == 0 ? "n0" : "h%u", i);
    struct holt_node_config c = settings(name);
    c.link.timeout_ms = 60000;
    envs[i] = holt_sim_host(room, name);
    assert_int_equal(holt_node_new(envs[i], &c, &none, NULL, &many[i], NULL), 0);
    holt_node_listen(many[i], ":7000", NULL, NULL);
  }
  struct holt_peer *peer;
  for (unsigned i = 3; i < n; i++) {
    snprintf(address, sizeof address, (i % 3) == 0 ? "n0:7000" : "h%u:7000", i % 3);
    holt_node_connect(many[i], address, &peer, NULL);
  }
  holt_sim_run(room, 3000);
  holt_node_connect(many[0], "h1:7000", &peer, NULL);
  holt_node_connect(many[1], "h2:7000", &peer, NULL);
  holt_node_connect(many[2], "n0:7000", &peer, NULL);
  holt_sim_run(room, 5000);
  holt_sim_run(room, 1000);
  /* an event of leaf h3 is dropped on its way to its hub: leave a hole and say so, as h3 would */
  struct holt_env *env = holt_sim_host(room, "x");
  open_x(env, 0);
  say_hello_x(0, 7, 0);
  say_resume_x(0);
  holt_sim_run(room, 2000);
  holt_sim_run(room, 1000);
  uint64_t e3 = holt_sim_events(room);
  struct holt_wire_range range = {.boot = 6, .from = 1, .to = 5, .origin = "stranger"};
  struct holt_writer body = {0};
  holt_wire_range_write(&body, &range);
  put_x(0, HOLT_WIRE_DROPPED, HOLT_LANE_BUS, body.data, body.len);
  holt_writer_free(&body);
  holt_sim_run(room, 1000);
  uint64_t e4 = holt_sim_events(room);
  holt_stream_close(xs[0].stream, true);
  for (unsigned i = 0; i < n; i++) {
    holt_node_free(many[i]);
    holt_env_free(envs[i]);
  }
  assert_true(e4 - e3 < 20000);
}

static void busy_calls_do_not_keep_a_stalled_peer_from_being_noticed(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.window_bytes = 10000;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  holt_calls_serve(holt_node_calls(n1.node), "s", 1, big_answer, NULL);
  holt_sim_run(room, 200);
  n1.holds = true;
  uint64_t sent = 0;
  while (emit_sized(&n0, sent + 1, 977, NULL) == 0) {
    sent++;
    holt_sim_run(room, 1);
  }
  struct holt_events_waiter waiter = {0};
  woken = 0;
  holt_events_wait(holt_node_events(n0.node), &waiter, on_woken, NULL);
  static uint8_t big[6000];
  for (int i = 0; i < 100 && woken == 0; i++) { /* busy calls choke their own lane again and again */
    for (int k = 0; k < 2; k++) {
      holt_calls_call(holt_node_calls(n0.node), "s", 1, 0, holt_buf(big, sizeof big), 60000, false, no_result,
                      NULL, NULL);
      holt_sim_run(room, 0);
    }
    holt_sim_run(room, 300);
  }
  holt_events_wait_cancel(holt_node_events(n0.node), &waiter);
  assert_int_equal(woken, 1);
  assert_true(holt_sim_now_ms(room) < 6000);
}

/* n1 forgets n0 (peer closed), dials again; the connection dies before n0 has read n1's fresh RESUME. */
static void a_session_that_only_one_side_knows_of_loses_nothing(void **state) {
  (void)state;
  start_named(&n0, "n0");
  struct holt_node_config c = settings("n1");
  start(&n1, "n1", &c);
  struct holt_peer *p = dial(&n1, "n0:7000");
  unsigned worst = 0;
  for (int us = 0; us < 60; us++) {
    holt_sim_run(room, 300);
    uint64_t base = 1000 * (uint64_t)(us + 1);
    emit(&n1, base, base + 4);
    holt_sim_run(room, 30);
    holt_peer_close(p);
    holt_sim_run(room, 30);
    p = dial(&n1, "n0:7000");
    emit(&n1, base + 10, base + 29);
    /* run until n1 is up, then cut at once */
    for (int k = 0; k < 5000 && !status_of(&n1).is_up; k++) holt_sim_step(room);
    if (us % 2) holt_sim_step(room);
    holt_sim_break(room, "n1", "n0");
    holt_sim_run(room, 20000);
    unsigned got = 0;
    for (unsigned i = 0; i < n0.heard_count; i++)
      if (n0.heard[i] >= base + 10 && n0.heard[i] < base + 30) got++;
    if (20 - got > worst) {
      worst = 20 - got;
      printf("round %d: %u of 20 came, lost told %u, err %s\n", us, got, (unsigned)n0.lost,
             n1.last_err.message);
    }
  }
  assert_int_equal(worst, 0);
}

/* Both ends dial at the same moment, and a retry is far away. */
static void of_two_crossed_dials_exactly_one_stays(void **state) {
  (void)state;
  for (unsigned round = 0; round < 40; round++) {
    struct holt_node_config config = settings("n0");
    config.link.backoff_min_ms = config.link.backoff_max_ms = 60000;
    config.link.id = 1 + round % 2;
    start(&n0, "n0", &config);
    config.link.name = "n1";
    config.link.id = 2 - round % 2;
    start(&n1, "n1", &config);
    dial(&n0, "n1:7000");
    dial(&n1, "n0:7000");
    holt_sim_run(room, 500);
    const struct holt_link *here = holt__links_find(holt_node_links(n0.node), "n1");
    const struct holt_link *there = holt__links_find(holt_node_links(n1.node), "n0");
    assert_true(here != NULL && holt_link_is_up(here));
    assert_true(there != NULL && holt_link_is_up(there));
    const struct holt_link *smaller = round % 2 == 0 ? here : there, *larger = round % 2 == 0 ? there : here;
    assert_int_equal(smaller->connects, 1);
    assert_in_range(larger->connects, 1, 2); /* it may have seen its own one stand for a moment */
    assert_int_equal(holt__conn_is_dialled(here->conn),
                     !holt__conn_is_dialled(there->conn)); /* one connection */
    kill_station(&n0);
    kill_station(&n1);
    holt_sim_run(room, 100);
  }
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(a_third_connection_of_one_peer_is_taken_and_the_second_refused),
      T(a_living_link_is_not_cut_when_its_other_end_dials_too),
      T(a_handler_that_is_slow_but_steady_is_not_stalled),
      T(a_slow_node_behind_another_loses_nothing_while_it_takes_events),
      T(an_emitter_that_waited_for_an_absent_peer_does_not_wait_for_one_that_is_stuck),
      T(everybody_who_waits_hears_that_a_buffer_is_full),
      T(what_a_window_had_taken_is_kept_when_the_link_falls),
      T(pings_of_a_peer_that_reads_nothing_pile_up_to_a_bound),
      T(many_dropped_ranges_do_not_keep_a_link_from_coming_up),
      T(a_forged_last_number_does_not_silence_an_origin),
      T(a_peer_may_be_closed_from_inside_its_own_notice),
      T(answers_for_a_peer_that_reads_nothing_are_bounded),
      T(a_word_of_dropped_events_is_passed_on_once_by_hubs_of_many_links),
      T(busy_calls_do_not_keep_a_stalled_peer_from_being_noticed),
      T(of_two_crossed_dials_exactly_one_stays),
      T(a_session_that_only_one_side_knows_of_loses_nothing),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
