/* Messages to bytes and back; what is cut short, too long or out of range is refused. */
#include "net/wire/context.h"
#include "net/wire/wire.h"
#include "unit.h"

static struct holt_hello sample_hello(void) {
  struct holt_hello hello = {.version = HOLT_WIRE_VERSION,
                             .id = 11,
                             .boot = 22,
                             .connection = 33,
                             .last = 44,
                             .timeout_ms = 5000,
                             .frame_max = 1 << 20,
                             .window = 1 << 22};
  strcpy(hello.name, "n1");
  strcpy(hello.channel, "holt");
  return hello;
}

static void a_hello_comes_back_as_it_was(void **state) {
  (void)state;
  struct holt_hello hello = sample_hello(), back;
  struct holt_writer w = {0};
  holt_hello_write(&w, &hello);
  assert_int_equal(holt_hello_read(holt_buf(w.data, w.len), &back, NULL), 0);
  assert_memory_equal(&back, &hello, sizeof back);
  holt_writer_free(&w);
}

static void a_hello_cut_anywhere_or_with_a_byte_more_is_refused(void **state) {
  (void)state;
  struct holt_hello hello = sample_hello(), back;
  struct holt_writer w = {0};
  holt_hello_write(&w, &hello);
  for (size_t len = 0; len < w.len; len++)
    assert_int_not_equal(holt_hello_read(holt_buf(w.data, len), &back, NULL), 0);
  holt_write_u8(&w, 0);
  assert_int_equal(holt_hello_read(holt_buf(w.data, w.len), &back, NULL), HOLT_EPROTOCOL);
  holt_writer_free(&w);
}

static void another_version_is_told_by_number(void **state) {
  (void)state;
  struct holt_hello hello = sample_hello(), back;
  struct holt_writer w = {0};
  struct holt_err err;
  hello.version = 77;
  holt_hello_write(&w, &hello);
  assert_int_equal(holt_hello_read(holt_buf(w.data, w.len), &back, &err), HOLT_EVERSION);
  assert_non_null(strstr(err.message, "77"));
  holt_writer_free(&w);
}

static void a_header_with_an_impossible_field_is_refused(void **state) {
  (void)state;
  const struct holt_frame good = {.len = 10, .type = HOLT_WIRE_EVENT, .lane = HOLT_LANE_BUS, .age_ms = 5};
  struct holt_frame back;
  uint8_t header[HOLT_WIRE_HEADER];
  holt_frame_write(header, &good);
  assert_int_equal(holt_frame_read(header, 10, &back, NULL), 0);
  assert_int_equal(back.age_ms, 5);
  assert_int_equal(holt_frame_read(header, 9, &back, NULL), HOLT_EPROTOCOL); /* longer than allowed */
  for (int at = 4; at < 8; at++) {
    holt_frame_write(header, &good);
    header[at] = 200;
    assert_int_equal(holt_frame_read(header, 10, &back, NULL), HOLT_EPROTOCOL);
  }
}

static void an_event_comes_back_as_it_was(void **state) {
  (void)state;
  const struct holt_wire_event event = {.boot = 1,
                                        .sequence = 2,
                                        .hops = 3,
                                        .codec = 4,
                                        .origin = holt_buf_text("n1"),
                                        .subject = holt_buf_text("order.new"),
                                        .payload = holt_buf("\0\1\2", 3)};
  uint8_t bytes[100];
  struct holt_wire_event back;
  size_t size = holt_wire_event_size(&event);
  holt_wire_event_write(bytes, &event);
  assert_int_equal(holt_wire_event_read(holt_buf(bytes, size), &back, NULL), 0);
  assert_int_equal(back.sequence, 2);
  assert_int_equal(back.hops, 3);
  assert_int_equal(bytes[HOLT_WIRE_EVENT_HOPS], 3);
  assert_int_equal(back.subject.len, 9);
  assert_memory_equal(back.subject.data, "order.new", 9);
  assert_int_equal(back.payload.len, 3);
  for (size_t len = 0; len < size - 3; len++) /* below, only the payload is shorter */
    assert_int_equal(holt_wire_event_read(holt_buf(bytes, len), &back, NULL), HOLT_EPROTOCOL);
}

static void an_event_without_number_or_subject_is_refused(void **state) {
  (void)state;
  struct holt_wire_event event = {
      .boot = 1, .sequence = 0, .origin = holt_buf_text("n1"), .subject = holt_buf_text("s"), .payload = {0}};
  uint8_t bytes[100];
  struct holt_wire_event back;
  holt_wire_event_write(bytes, &event);
  assert_int_equal(holt_wire_event_read(holt_buf(bytes, holt_wire_event_size(&event)), &back, NULL),
                   HOLT_EPROTOCOL);
  event.sequence = 1;
  event.subject = holt_buf_text("");
  holt_wire_event_write(bytes, &event);
  assert_int_equal(holt_wire_event_read(holt_buf(bytes, holt_wire_event_size(&event)), &back, NULL),
                   HOLT_EPROTOCOL);
}

static void choices_lie_between_subject_and_payload(void **state) {
  (void)state;
  struct holt_wire_event back, event = {.boot = 1,
                                        .sequence = 2,
                                        .origin = holt_buf_text("n"),
                                        .subject = holt_buf_text("s"),
                                        .payload = holt_buf_text("p"),
                                        .choices = holt_buf_text("groupidsmemberid")};
  uint8_t bytes[40];
  assert_int_equal(holt_wire_event_size(&event), sizeof bytes);
  holt_wire_event_write(bytes, &event);
  assert_memory_equal(bytes + 18, "\201\001ns\001groupidsmemberidp", 22);
  assert_int_equal(holt_wire_event_read(holt_buf(bytes, sizeof bytes), &back, NULL), 0);
  assert_true(back.origin.len == 1 && back.choices.len == 16 && back.payload.len == 1);
  assert_int_equal(back.payload.data[0], 'p');
  for (size_t len = 0; len < sizeof bytes - 1; len++)
    assert_int_equal(holt_wire_event_read(holt_buf(bytes, len), &back, NULL), HOLT_EPROTOCOL);
  bytes[22] = 0;
  assert_int_equal(holt_wire_event_read(holt_buf(bytes, sizeof bytes), &back, NULL), HOLT_EPROTOCOL);
}

static void a_choice_for_group_0_is_passed_on_unchanged(void **state) {
  (void)state;
  const uint64_t members[] = {0, 1, 255, 256, 257, UINT64_MAX};
  for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
    uint8_t choice[HOLT_WIRE_CHOICE_BYTES] = {0}, sent[40], passed_on[40];
    holt_put_u64(choice + 8, members[i]);
    struct holt_wire_event back, event = {.boot = 1,
                                          .sequence = 2,
                                          .origin = holt_buf_text("n"),
                                          .subject = holt_buf_text("s"),
                                          .payload = holt_buf_text("p"),
                                          .choices = holt_buf(choice, sizeof choice)};
    holt_wire_event_write(sent, &event);
    assert_int_equal(holt_wire_event_read(holt_buf(sent, sizeof sent), &back, NULL), 0);
    assert_int_equal(holt_wire_event_size(&back), sizeof sent);
    holt_wire_event_write(passed_on, &back);
    assert_memory_equal(passed_on, sent, sizeof sent);
  }
}

static void a_context_lies_before_the_payload_of_an_event_and_can_be_removed(void **state) {
  (void)state;
  struct holt_wire_event back, event = {.boot = 1,
                                        .sequence = 2,
                                        .origin = holt_buf_text("n"),
                                        .subject = holt_buf_text("s"),
                                        .payload = holt_buf_text("p"),
                                        .context = holt_buf_text("ctx")};
  uint8_t bytes[31], bare[23];
  struct holt_buf body = holt_buf(bytes, sizeof bytes);
  assert_int_equal(holt_wire_event_size(&event), sizeof bytes);
  holt_wire_event_write(bytes, &event);
  assert_memory_equal(bytes + 18, "\201\001ns\200\003\0\0\0ctxp", 13);
  for (size_t len = 0; len < sizeof bytes - 1; len++)
    assert_int_equal(holt_wire_event_read(holt_buf(bytes, len), &back, NULL), HOLT_EPROTOCOL);
  assert_int_equal(holt_wire_context_bytes(HOLT_WIRE_EVENT, body), sizeof bytes - sizeof bare);
  assert_int_equal(holt_wire_context_bytes(HOLT_WIRE_DROPPED, body), 0);
  holt_wire_strip_context(bare, HOLT_WIRE_EVENT, body);
  assert_memory_equal(bare, bytes, 18);
  assert_memory_equal(bare + 18, "\001\001nsp", 5);
}

static void a_context_lies_before_the_payload_of_a_call_and_can_be_removed(void **state) {
  (void)state;
  struct holt_wire_call back, call = {.origin = 1,
                                      .target = 2,
                                      .name = holt_buf_text("n"),
                                      .subject = holt_buf_text("s"),
                                      .payload = holt_buf_text("p"),
                                      .context = holt_buf_text("ctx")};
  uint8_t bytes[42], bare[35];
  struct holt_buf body = holt_buf(bytes, sizeof bytes);
  assert_int_equal(holt_wire_call_size(&call), sizeof bytes);
  holt_wire_call_write(bytes, &call);
  assert_memory_equal(bytes + 30, "\201\001ns\003\0\0\0ctxp", 12);
  for (size_t len = 0; len < sizeof bytes - 1; len++)
    assert_int_equal(holt_wire_call_read(holt_buf(bytes, len), &back, NULL), HOLT_EPROTOCOL);
  assert_int_equal(holt_wire_context_bytes(HOLT_WIRE_CALL, body), sizeof bytes - sizeof bare);
  holt_wire_strip_context(bare, HOLT_WIRE_CALL, body);
  assert_memory_equal(bare, bytes, 30);
  assert_memory_equal(bare + 30, "\001\001nsp", 5);
}

static void ranges_come_back_one_by_one(void **state) {
  (void)state;
  struct holt_writer w = {0};
  struct holt_wire_range range = {.boot = 9, .from = 4, .to = 7}, back;
  strcpy(range.origin, "n2");
  holt_wire_range_write(&w, &range);
  range.from = range.to = 12;
  holt_wire_range_write(&w, &range);
  struct holt_reader in = holt_reader(holt_buf(w.data, w.len));
  assert_int_equal(holt_wire_range_read(&in, &back, NULL), 1);
  assert_int_equal(back.to, 7);
  assert_string_equal(back.origin, "n2");
  assert_int_equal(holt_wire_range_read(&in, &back, NULL), 1);
  assert_int_equal(back.from, 12);
  assert_int_equal(holt_wire_range_read(&in, &back, NULL), 0);
  in = holt_reader(holt_buf(w.data, w.len - 1));
  assert_int_equal(holt_wire_range_read(&in, &back, NULL), 1);
  assert_int_equal(holt_wire_range_read(&in, &back, NULL), HOLT_EPROTOCOL);
  holt_writer_free(&w);
}

static void a_range_that_runs_backwards_is_refused(void **state) {
  (void)state;
  struct holt_writer w = {0};
  struct holt_wire_range range = {.boot = 9, .from = 8, .to = 7, .origin = "n"}, back;
  holt_wire_range_write(&w, &range);
  struct holt_reader in = holt_reader(holt_buf(w.data, w.len));
  assert_int_equal(holt_wire_range_read(&in, &back, NULL), HOLT_EPROTOCOL);
  holt_writer_free(&w);
}

static void resume_acknowledge_and_reason_come_back(void **state) {
  (void)state;
  struct holt_writer w = {0};
  struct holt_resume resume = {.session = 99, .own = 98}, resume_back;
  resume.received[HOLT_LANE_BUS] = 77;
  holt_resume_write(&w, &resume);
  assert_int_equal(holt_resume_read(holt_buf(w.data, w.len), &resume_back, NULL), 0);
  assert_int_equal(resume_back.session, 99);
  assert_int_equal(resume_back.own, 98);
  assert_int_equal(resume_back.received[HOLT_LANE_BUS], 77);
  assert_int_equal(holt_resume_read(holt_buf(w.data, w.len - 1), &resume_back, NULL), HOLT_EPROTOCOL);
  w.len = 0;
  uint64_t session;
  holt_start_write(&w, 7);
  assert_int_equal(holt_start_read(holt_buf(w.data, w.len), &session, NULL), 0);
  assert_int_equal(session, 7);
  w.data[0] = 0; /* no session is 0 */
  assert_int_equal(holt_start_read(holt_buf(w.data, w.len), &session, NULL), HOLT_EPROTOCOL);
  w.len = 0;
  struct holt_ack ack_back;
  holt_write_u8(&w, HOLT_LANE_BUS);
  holt_write_u64(&w, 5);
  assert_int_equal(holt_ack_read(holt_buf(w.data, w.len), &ack_back, NULL), 0);
  assert_int_equal(ack_back.number, 5);
  w.data[0] = HOLT_LANE_RAFT; /* has no numbers */
  assert_int_equal(holt_ack_read(holt_buf(w.data, w.len), &ack_back, NULL), HOLT_EPROTOCOL);
  w.len = 0;
  struct holt_reason reason = {.word = "wrong_channel", .text = "a and b"}, reason_back;
  holt_reason_write(&w, &reason);
  assert_int_equal(holt_reason_read(holt_buf(w.data, w.len), &reason_back, NULL), 0);
  assert_string_equal(reason_back.text, "a and b");
  holt_writer_free(&w);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_hello_comes_back_as_it_was),
      cmocka_unit_test(a_hello_cut_anywhere_or_with_a_byte_more_is_refused),
      cmocka_unit_test(another_version_is_told_by_number),
      cmocka_unit_test(a_header_with_an_impossible_field_is_refused),
      cmocka_unit_test(an_event_comes_back_as_it_was),
      cmocka_unit_test(an_event_without_number_or_subject_is_refused),
      cmocka_unit_test(choices_lie_between_subject_and_payload),
      cmocka_unit_test(a_choice_for_group_0_is_passed_on_unchanged),
      cmocka_unit_test(a_context_lies_before_the_payload_of_an_event_and_can_be_removed),
      cmocka_unit_test(a_context_lies_before_the_payload_of_a_call_and_can_be_removed),
      cmocka_unit_test(ranges_come_back_one_by_one),
      cmocka_unit_test(a_range_that_runs_backwards_is_refused),
      cmocka_unit_test(resume_acknowledge_and_reason_come_back),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
