/* What is told from a node of holt by its first bytes, in whatever pieces they come. */
#include "base/rand.h"
#include "net/link/connection/connection_impl.h"
#include "unit.h"

static int check(const uint8_t *data, size_t begun, size_t more) {
  struct holt_err err;
  int rc = holt__sniff_answer(holt_buf(data, begun), holt_buf(data + begun, more), &err);
  assert_true(rc == 0 || (rc == HOLT_ENOTHOLT && err.code == rc && err.message[0] != '\0'));
  return rc;
}

static void no_beginning_of_a_node_is_taken_for_something_else(void **state) {
  (void)state;
  static const enum holt_wire_type types[] = {HOLT_WIRE_HELLO, HOLT_WIRE_REFUSE};
  for (uint32_t len = 0; len <= HOLT_WIRE_HELLO_MAX; len++) {
    uint8_t head[HOLT_WIRE_HEADER];
    struct holt_frame frame = {.len = len, .type = (uint8_t)types[len % 2], .lane = HOLT_LANE_CONTROL};
    holt_frame_write(head, &frame);
    for (size_t begun = 0; begun <= sizeof head; begun++)
      for (size_t more = 0; begun + more <= sizeof head; more++)
        assert_int_equal(check(head, begun, more), 0);
  }
}

/* What the decoder of frames would refuse is found, and no piece more or less changes that. */
static void other_bytes_are_found_in_whatever_pieces(void **state) {
  (void)state;
  struct holt_rand rand;
  holt_rand_seed(&rand, 3);
  for (int round = 0; round < 100000; round++) {
    uint8_t data[HOLT_WIRE_HEADER];
    struct holt_frame frame;
    for (size_t i = 0; i < sizeof data; i++)
      data[i] = (uint8_t)(holt_rand_below(&rand, 2) == 0 ? 0 : holt_rand_below(&rand, 256));
    int whole = check(data, 0, sizeof data);
    size_t begun = holt_rand_below(&rand, sizeof data + 1);
    assert_int_equal(check(data, begun, sizeof data - begun), whole);
    if (holt_frame_read(data, HOLT_WIRE_HELLO_MAX, &frame, NULL) != 0) assert_int_equal(whole, HOLT_ENOTHOLT);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(no_beginning_of_a_node_is_taken_for_something_else),
      cmocka_unit_test(other_bytes_are_found_in_whatever_pieces),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
