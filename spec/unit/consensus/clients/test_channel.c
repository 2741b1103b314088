/* The records that a channel reads, and the memory of its buffers. */
#include "base/bounds.h"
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

static void only_large_input_reserves_the_size_of_its_batch(void **state) {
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

static bool note_record(void *seen, uint8_t kind, struct holt_reader *body) {
  holt_write_u8(seen, kind);
  holt_write_sized(seen, holt_read_rest(body));
  return true;
}

static void note_batch(void *seen, uint64_t index) {
  holt_write_u64(seen, index);
}

static void batches_are_read_whole_wherever_frames_end(void **state) {
  (void)state;
  struct holt_channel sender = {0};
  struct holt_writer expected = {0};
  for (uint8_t kind = 0; kind < 12; kind++) {
    struct holt_buf body = holt_buf("a record of some length", 2 * (size_t)kind);
    holt_channel_record(&sender, kind);
    holt_channel_write(&sender, body);
    holt_write_u8(&expected, kind);
    holt_write_sized(&expected, body);
    if (kind % 3 == 1) continue;
    holt_channel_seal(&sender, kind);
    holt_write_u64(&expected, kind);
  }
  for (size_t frame_bytes = 1; frame_bytes <= sender.out.len; frame_bytes++) {
    struct holt_channel receiver = {0};
    struct holt_writer seen = {0};
    for (size_t at = 0; at < sender.out.len; at += frame_bytes) {
      struct holt_buf frame = holt_buf(sender.out.data + at, holt_min(frame_bytes, sender.out.len - at));
      assert_true(holt_channel_feed(&receiver, frame, SIZE_MAX, &seen, note_record, note_batch));
    }
    assert_int_equal(seen.len, expected.len);
    assert_memory_equal(seen.data, expected.data, expected.len);
    assert_int_equal(receiver.in.len, 0);
    holt_writer_free(&seen);
    holt_channel_free(&receiver);
  }
  holt_writer_free(&expected);
  holt_channel_free(&sender);
}

static void the_head_of_a_batch_above_the_limit_is_refused(void **state) {
  (void)state;
  const uint8_t head[12] = {101};
  for (size_t first = 0; first < sizeof head; first++) {
    struct holt_channel receiver = {0};
    assert_true(holt_channel_feed(&receiver, holt_buf(head, first), 100, NULL, on_record, NULL));
    struct holt_buf rest = holt_buf(head + first, sizeof head - first);
    assert_false(holt_channel_feed(&receiver, rest, 100, NULL, on_record, NULL));
    holt_channel_free(&receiver);
  }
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
      cmocka_unit_test(only_large_input_reserves_the_size_of_its_batch),
      cmocka_unit_test(batches_are_read_whole_wherever_frames_end),
      cmocka_unit_test(the_head_of_a_batch_above_the_limit_is_refused),
      cmocka_unit_test(only_large_output_reserves_the_size_of_the_last_burst),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
