/* Frames in pieces, marks, and the window of bytes under way that follows from their delays. */
#include "net/link/connection/flight.h"
#include "stations.h"

/* --- The window --- */

enum { TARGET_MS = 60, CLOCKS_APART_MS = -5000 };

struct path {
  uint64_t bytes_per_ms, delay_ms; /* one way */
  uint64_t now_ms, free_us;        /* free_us: when its queue is empty */
  struct holt_flight flight;
  struct holt_mark marks[1024];
  uint64_t back_ms[1024], head, tail;
};

/* A sender that always has more. Returns the bytes that arrived; `queued_ms` is the longest wait. */
static uint64_t saturate(struct path *p, uint64_t ms, uint64_t *queued_ms) {
  uint64_t before = p->flight.arrived;
  *queued_ms = 0;
  for (uint64_t end = p->now_ms + ms; p->now_ms < end; p->now_ms++) {
    for (; p->head < p->tail && p->back_ms[p->head % 1024] <= p->now_ms; p->head++)
      assert_int_equal(holt__flight_echo(&p->flight, &p->marks[p->head % 1024], p->now_ms), 0);
    for (; holt__flight_has_room(&p->flight); p->tail++) {
      if (p->free_us < p->now_ms * 1000) p->free_us = p->now_ms * 1000;
      p->free_us += (uint64_t)p->flight.step * 1000 / p->bytes_per_ms;
      p->flight.sent += p->flight.step;
      struct holt_mark mark = holt__flight_mark(&p->flight, p->now_ms);
      mark.arrived_ms = (uint32_t)(p->free_us / 1000 + p->delay_ms) + (uint32_t)CLOCKS_APART_MS;
      p->marks[p->tail % 1024] = mark;
      p->back_ms[p->tail % 1024] = p->free_us / 1000 + 2 * p->delay_ms;
      if (p->free_us / 1000 - p->now_ms > *queued_ms) *queued_ms = p->free_us / 1000 - p->now_ms;
    }
  }
  return p->flight.arrived - before;
}

static void assert_settles(struct path *p) {
  uint64_t queued_ms;
  saturate(p, 30000, &queued_ms);
  assert_in_range(saturate(p, 10000, &queued_ms), p->bytes_per_ms * 9000, p->bytes_per_ms * 11000);
  assert_in_range(queued_ms, 0, 3 * TARGET_MS);
}

static void the_window_fills_a_path_and_keeps_its_queue_short(void **state) {
  (void)state;
  static const uint64_t rates[] = {500, 3750, 25000, 100000}, delays[] = {1, 10, 50};
  static struct path p;
  for (size_t i = 0; i < 12; i++) {
    p = (struct path){.bytes_per_ms = rates[i / 3], .delay_ms = delays[i % 3]};
    holt__flight_init(&p.flight, TARGET_MS);
    assert_settles(&p);
  }
}

static void the_window_follows_a_path_that_becomes_slower_or_longer(void **state) {
  (void)state;
  static struct path p = {.bytes_per_ms = 100000, .delay_ms = 1, .now_ms = UINT32_MAX - 50000};
  holt__flight_init(&p.flight, TARGET_MS);
  assert_settles(&p);
  p.bytes_per_ms = 3750;
  assert_settles(&p);
  p.delay_ms = 150;
  assert_settles(&p);
}

/* --- Pieces from a stranger --- */

static uint8_t event[HOLT_WIRE_HEADER + 3000];

static void meet_stranger(void) {
  start_named(&n0, "n0");
  open_x(holt_sim_host(room, "x"), 0);
  say_hello_x(0, 7, 0);
  say_resume_x(0);
  holt_sim_run(room, 100);
  assert_true(status_of(&n0).is_up);
}

/* Fills `event` with a frame. */
static void make_event(uint64_t number) {
  uint8_t payload[3000] = {0};
  struct holt_wire_event wire = {
      .boot = 6, .sequence = number, .origin = holt_buf_text("stranger"), .subject = holt_buf_text("t")};
  holt_put_u64(payload, number);
  wire.payload = holt_buf(payload, 3000 - holt_wire_event_size(&wire));
  holt_frame_write(event, &(struct holt_frame){.len = 3000, .type = HOLT_WIRE_EVENT, .lane = HOLT_LANE_BUS});
  holt_wire_event_write(event + HOLT_WIRE_HEADER, &wire);
}

static void pieces_make_their_frame_whatever_comes_between(void **state) {
  (void)state;
  meet_stranger();
  for (uint64_t number = 1; number <= 3; number++) {
    make_event(number);
    put_x(0, HOLT_WIRE_PIECE, HOLT_LANE_BUS, event, 1000 * number);
    put_x(0, HOLT_WIRE_PING, HOLT_LANE_CONTROL, NULL, 0);
    put_x(0, HOLT_WIRE_RAFT, HOLT_LANE_RAFT, "x", 1);
    holt_sim_run(room, 100);
    assert_heard(&n0, 1, number - 1);
    put_x(0, HOLT_WIRE_PIECE, HOLT_LANE_BUS, event + 1000 * number, sizeof event - 1000 * number);
  }
  holt_sim_run(room, 100);
  assert_heard(&n0, 1, 3);
  holt_stream_close(xs[0].stream, true);
}

static void assert_cut(const char *why) {
  holt_sim_run(room, 100);
  assert_false(status_of(&n0).is_up);
  assert_int_equal(n0.last_err.code, HOLT_EPROTOCOL);
  assert_non_null(strstr(n0.last_err.message, why));
  assert_int_equal(n0.heard_count, 0);
  holt_stream_close(xs[0].stream, true);
}

static void a_piece_beyond_its_frame_ends_the_connection(void **state) {
  (void)state;
  meet_stranger();
  make_event(1);
  put_x(0, HOLT_WIRE_PIECE, HOLT_LANE_BUS, event, 2000);
  put_x(0, HOLT_WIRE_PIECE, HOLT_LANE_BUS, event, 2000);
  assert_cut("does not fit its frame");
}

static void pieces_make_no_frame_beyond_frame_max(void **state) {
  (void)state;
  meet_stranger();
  make_event(1);
  holt_put_u32(event, HOLT_WIRE_FRAME_MAX + 1);
  put_x(0, HOLT_WIRE_PIECE, HOLT_LANE_BUS, event, 2000);
  assert_cut("are allowed");
}

static void an_echo_of_no_mark_ends_the_connection(void **state) {
  (void)state;
  uint8_t body[HOLT_MARK_BYTES];
  meet_stranger();
  holt_mark_write(body, &(struct holt_mark){.position = 1});
  put_x(0, HOLT_WIRE_ECHO, HOLT_LANE_CONTROL, body, sizeof body);
  assert_cut("not under way");
}

static void damaged_pieces_and_marks_harm_only_their_connection(void **state) {
  static const uint8_t types[] = {HOLT_WIRE_PIECE, HOLT_WIRE_PIECE, HOLT_WIRE_PIECE, HOLT_WIRE_MARK};
  for (uint64_t seed = 1; seed <= 300; seed++) {
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    meet_stranger();
    make_event(1);
    event[holt_rand_below(&rand, 24)] = (uint8_t)holt_rand_below(&rand, 20);
    for (size_t at = 0, len; at < sizeof event; at += len) {
      uint8_t type = types[holt_rand_below(&rand, 4)];
      uint8_t lane = seed % 4 == 0 ? (uint8_t)holt_rand_below(&rand, HOLT_LANE_COUNT) : HOLT_LANE_BUS;
      len = holt_rand_below(&rand, sizeof event - at + 1);
      if (type == HOLT_WIRE_PIECE) {
        put_x(0, type, lane, event + at, len);
      } else {
        put_x(0, type, HOLT_LANE_CONTROL, event, HOLT_MARK_BYTES - (seed % 8 == 1));
        len = 0;
      }
    }
    holt_sim_run(room, 100);
    holt_stream_close(xs[0].stream, true);
    start_named(&n1, "n1");
    dial(&n1, "n0:7000");
    holt_sim_run(room, 100);
    n0.heard_count = 0;
    emit(&n1, 1, 1);
    holt_sim_run(room, 100);
    assert_heard(&n0, 1, 1);
    assert_int_equal(teardown(state), 0);
    setup(state);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_window_fills_a_path_and_keeps_its_queue_short),
      cmocka_unit_test(the_window_follows_a_path_that_becomes_slower_or_longer),
      cmocka_unit_test_setup_teardown(pieces_make_their_frame_whatever_comes_between, setup, teardown),
      cmocka_unit_test_setup_teardown(a_piece_beyond_its_frame_ends_the_connection, setup, teardown),
      cmocka_unit_test_setup_teardown(pieces_make_no_frame_beyond_frame_max, setup, teardown),
      cmocka_unit_test_setup_teardown(an_echo_of_no_mark_ends_the_connection, setup, teardown),
      cmocka_unit_test_setup_teardown(damaged_pieces_and_marks_harm_only_their_connection, setup, teardown),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
