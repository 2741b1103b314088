/* The memory of a channel's buffers. */
#include "consensus/clients/channel.h"
#include "unit.h"

enum { LARGE_BYTES = 3 << 20, FRAME_BYTES = 64 << 10, SMALL_BYTES = 4 << 10 };

static bool on_record(void *arg, uint8_t kind, struct holt_reader *body) {
  (void)arg, (void)kind, (void)body;
  return true;
}

static void feed(struct holt_channel *channel, const uint8_t *bytes, size_t len) {
  assert_true(holt_channel_feed(channel, holt_buf(bytes, len), SIZE_MAX, NULL, on_record, NULL));
}

static void only_large_input_reserves_the_size_of_the_last_burst(void **state) {
  (void)state;
  struct holt_channel sender = {0};
  struct holt_channel receiver = {0};
  memset(holt_writer_grow(holt_channel_record(&sender, 1), LARGE_BYTES), 0, LARGE_BYTES);
  holt_channel_seal(&sender, 0);
  feed(&receiver, sender.out.data, sender.out.len);
  assert_int_equal(receiver.in.cap, 0);
  feed(&receiver, sender.out.data, 20);
  assert_true(receiver.in.cap <= SMALL_BYTES);
  feed(&receiver, sender.out.data + 20, FRAME_BYTES);
  assert_true(receiver.in.cap >= LARGE_BYTES);
  holt_channel_free(&sender);
  holt_channel_free(&receiver);
}

static void only_large_output_reserves_the_size_of_the_last_burst(void **state) {
  (void)state;
  struct holt_channel channel = {.out_peak = LARGE_BYTES};
  struct holt_writer *out = holt_channel_record(&channel, 1);
  assert_true(out->cap <= SMALL_BYTES);
  holt_writer_grow(out, FRAME_BYTES);
  assert_true(holt_channel_record(&channel, 1)->cap >= LARGE_BYTES);
  holt_channel_free(&channel);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(only_large_input_reserves_the_size_of_the_last_burst),
      cmocka_unit_test(only_large_output_reserves_the_size_of_the_last_burst),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
