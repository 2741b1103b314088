/* Consecutive calls with one shared payload send it once on a connection. */
#include "stations.h"

enum { SIZE = 50000, CALLS = 40, TIMEOUT_MS = 600000 };

static const char *const SUBJECTS[] = {"a", "b", "a.longer.one"};
static unsigned served[256]; /* The requests, by the first byte of their payload. */
static unsigned answered;

static void fill(uint8_t *bytes, size_t size, uint8_t first) {
  for (size_t i = 0; i < size; i++) bytes[i] = (uint8_t)(first + i % 251);
}

static void on_request(void *arg, struct holt_request *request) {
  (void)arg;
  assert_int_equal(request->payload.len, SIZE);
  uint8_t *expected = malloc(SIZE);
  fill(expected, SIZE, request->payload.data[0]);
  assert_int_equal(memcmp(request->payload.data, expected, SIZE), 0);
  served[expected[0]]++;
  free(expected);
  holt_request_reply(request, 0, holt_buf_text(request->subject));
}

static void on_answer(void *subject, const struct holt_call_result *result) {
  assert_int_equal(result->err.code, 0);
  assert_int_equal(result->payload.len, strlen(subject));
  assert_memory_equal(result->payload.data, subject, result->payload.len);
  answered++;
}

static void start_responder(uint64_t window_bytes) {
  struct holt_node_config config = settings("n0");
  config.link.window_bytes = window_bytes;
  config.link.frame_max = 2 * SIZE;
  start(&n0, "n0", &config);
  for (size_t i = 0; i < 3; i++)
    holt_calls_serve(holt_node_calls(n0.node), SUBJECTS[i], strlen(SUBJECTS[i]), on_request, NULL);
  memset(served, 0, sizeof served);
  answered = 0;
}

static void start_both(uint64_t window_bytes) {
  start_responder(window_bytes);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 500);
}

static void call_all(uint8_t first, size_t context_len) {
  static uint8_t bytes[SIZE];
  fill(bytes, SIZE, first);
  struct holt_msg *payload = holt_payload_new(holt_buf(bytes, SIZE));
  for (size_t i = 0; i < CALLS; i++) {
    const char *subject = SUBJECTS[i % 3];
    struct holt_call *call =
        holt_calls_call_shared(holt_node_calls(n1.node), holt_buf_text(subject), 0, payload, TIMEOUT_MS,
                               on_answer, (void *)(uintptr_t)subject, NULL);
    holt_call_set_context(call, holt_buf(bytes, context_len));
  }
  holt_msg_release(payload);
}

static uint64_t memory_of(const struct station *station) {
  return holt_links_memory(holt_node_links(station->node));
}

static void start_over(void **state) {
  assert_int_equal(teardown(state), 0);
  setup(state);
}

static void a_payload_travels_once_with_any_window_and_is_then_forgotten(void **state) {
  static const uint64_t windows[] = {32768, 200000, 4 << 20};
  for (size_t i = 0; i < 3; i++) {
    start_both(windows[i]);
    call_all(1, 0);
    holt_sim_run(room, 3000);
    assert_int_equal(answered, CALLS);
    assert_in_range(holt_sim_bytes(room, "n1", "n0"), SIZE, SIZE + 200 * CALLS);
    assert_in_range(memory_of(&n0), 0, SIZE / 10);
    start_over(state);
  }
}

/* With the long context, even a call without its payload goes in pieces. */
static void each_call_arrives_once_with_its_own_payload_wherever_the_connection_breaks(void **state) {
  for (unsigned round = 0; round < 24; round++) {
    start_both(round % 3 == 0 ? 200000 : 4 << 20);
    holt_sim_throttle(room, "n1", "n0", 1000000);
    if (round % 2 == 0) holt_link_adapt(holt_links_first(holt_node_links(n1.node)));
    call_all(1, round % 4 == 0 ? 5000 : 0);
    call_all(2, 0);
    holt_sim_run(room, 1 + 5 * round);
    holt_sim_break(room, "n0", "n1");
    holt_sim_run(room, 20000);
    assert_int_equal(served[1], CALLS);
    assert_int_equal(served[2], CALLS);
    assert_int_equal(answered, 2 * CALLS);
    assert_int_equal(n0.notices[HOLT_PEER_DISCONNECT], 1);
    start_over(state);
  }
}

static void a_payload_is_forgotten_before_the_next_one_arrives(void **state) {
  (void)state;
  start_both(4 << 20);
  holt_sim_throttle(room, "n1", "n0", 100000);
  holt_link_adapt(holt_links_first(holt_node_links(n1.node)));
  call_all(1, 0);
  call_all(2, 0);
  for (int i = 0; i < 500; i++) {
    holt_sim_run(room, 10);
    assert_in_range(memory_of(&n0), 0, SIZE + SIZE / 2);
  }
  assert_int_equal(answered, 2 * CALLS);
}

/* --- Raw frames --- */

static struct holt_writer frames;

static void add_call(uint8_t type, size_t context_len, size_t payload_len) {
  static uint8_t bytes[SIZE];
  fill(bytes, SIZE, 1);
  struct holt_wire_call call = {.origin = 6,
                                .id = frames.len + 1,
                                .target = 9,
                                .left_ms = 1000,
                                .name = holt_buf_text("stranger"),
                                .subject = holt_buf_text("a"),
                                .context = holt_buf(bytes, context_len),
                                .payload = holt_buf(bytes, payload_len)};
  struct holt_frame frame = {
      .len = (uint32_t)holt_wire_call_size(&call), .type = type, .lane = HOLT_LANE_CALL};
  holt_frame_write(holt_writer_grow(&frames, HOLT_WIRE_HEADER), &frame);
  holt_wire_call_write(holt_writer_grow(&frames, frame.len), &call);
}

static void send_frames(void) {
  (void)holt_stream_write(xs[0].stream, frames.data, frames.len);
  holt_writer_free(&frames);
  holt_sim_run(room, 100);
}

static void greet(struct holt_env *host) {
  open_x(host, 0);
  say_hello_x(0, 7, 0);
  say_resume_x(0);
}

/* The node keeps a payload of a stranger, and counts its memory. */
static struct holt_env *keep_payload(void) {
  struct holt_env *host = holt_sim_host(room, "x");
  start_responder(200000);
  greet(host);
  add_call(HOLT_WIRE_CALL_KEEP, 0, SIZE);
  add_call(HOLT_WIRE_CALL_KEEP, 0, SIZE);
  add_call(HOLT_WIRE_CALL_SAME, 0, 0);
  send_frames();
  assert_true(status_of(&n0).is_up);
  assert_in_range(memory_of(&n0), SIZE, SIZE + SIZE / 10);
  return host;
}

static void assert_refused(const char *why) {
  send_frames();
  assert_false(status_of(&n0).is_up);
  assert_int_equal(n0.last_err.code, HOLT_EPROTOCOL);
  assert_non_null(strstr(n0.last_err.message, why));
  assert_in_range(memory_of(&n0), 0, SIZE / 10);
  holt_stream_close(xs[0].stream, true);
}

static void a_forgotten_payload_cannot_be_repeated(void **state) {
  (void)state;
  keep_payload();
  put_x(0, HOLT_WIRE_FORGET, HOLT_LANE_CONTROL, NULL, 0);
  add_call(HOLT_WIRE_CALL_SAME, 0, 0);
  assert_refused("none is kept");
}

static void a_new_connection_has_no_payload(void **state) {
  (void)state;
  struct holt_env *host = keep_payload();
  holt_stream_close(xs[0].stream, true);
  greet(host);
  add_call(HOLT_WIRE_CALL_SAME, 0, 0);
  assert_refused("none is kept");
}

static void a_call_has_only_one_payload(void **state) {
  (void)state;
  keep_payload();
  add_call(HOLT_WIRE_CALL_SAME, 0, 1);
  assert_refused("one of its own");
}

static void a_restored_call_must_fit_into_a_frame(void **state) {
  (void)state;
  keep_payload();
  add_call(HOLT_WIRE_CALL_SAME, SIZE, 0);
  assert_refused("exceeds a frame");
}

static void restored_calls_must_fit_into_the_window(void **state) {
  (void)state;
  keep_payload();
  for (int i = 0; i < 6; i++) add_call(HOLT_WIRE_CALL_SAME, 0, 0);
  assert_refused("beyond their window");
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(a_payload_travels_once_with_any_window_and_is_then_forgotten, setup,
                                      teardown),
      cmocka_unit_test_setup_teardown(
          each_call_arrives_once_with_its_own_payload_wherever_the_connection_breaks, setup, teardown),
      cmocka_unit_test_setup_teardown(a_payload_is_forgotten_before_the_next_one_arrives, setup, teardown),
      cmocka_unit_test_setup_teardown(a_forgotten_payload_cannot_be_repeated, setup, teardown),
      cmocka_unit_test_setup_teardown(a_new_connection_has_no_payload, setup, teardown),
      cmocka_unit_test_setup_teardown(a_call_has_only_one_payload, setup, teardown),
      cmocka_unit_test_setup_teardown(a_restored_call_must_fit_into_a_frame, setup, teardown),
      cmocka_unit_test_setup_teardown(restored_calls_must_fit_into_the_window, setup, teardown),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
