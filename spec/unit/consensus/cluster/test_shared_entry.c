/* Entries that several operations share: which commands may, how runs are cut, and how members apply them. */
#include "consensus/cluster/core/machine.h"
#include "consensus/cluster/core/model.h"
#include "consensus/cluster/core/shared_entry.h"
#include "unit.h"

enum { SESSION = 70, FIRST_SEQ = 5, COUNT_MAX = 300 };

static struct holt__machine machine;
static struct holt__applied applied;
static struct holt_writer put, room;
static struct holt_raft_entry entries[COUNT_MAX];
static uint64_t keys[COUNT_MAX], numbers[FIRST_SEQ + COUNT_MAX], last_index; /* The jobs' numbers, by seq. */
static size_t answers;

/* `ops` ends with 0. */
static void write_command(struct holt_writer *out, const uint8_t *ops, bool has_condition) {
  struct holt_command command;
  struct holt_buf none = {0};
  struct holt_op_args args = {.texts = {holt_buf_text("name")}};
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, out, false);
  holt_command_object(&command, HOLT_KIND_QUEUE, "mail", none);
  if (has_condition) holt_command_condition(&command, 0, HOLT_IF_FENCE, none, none, 1);
  for (; *ops != 0; ops++) holt_command_op_args(&command, 0, *ops, &args);
  holt_command_end(&command);
}

static void on_part(void *arg, const struct holt_raft_entry *part) {
  (void)arg;
  struct holt_answer answer;
  struct holt_result result;
  assert_int_equal(holt_answer_read(&answer, applied.answer), 0);
  assert_int_equal(holt_answer_next(&answer, &result), 0);
  numbers[part->seq] = holt_get_u64(result.value.data);
  answers++;
}

static int set_up(void **state) {
  (void)state;
  holt__machine_init(&machine);
  holt_sessions_open(&machine.sessions, SESSION);
  applied = (struct holt__applied){.on_part = on_part};
  put = room = (struct holt_writer){0};
  answers = last_index = 0;
  holt_write_u8(&put, HOLT__ENTRY_OPERATION);
  write_command(&put, (const uint8_t[]){HOLT_OP_PUT, 0}, false);
  return 0;
}

static int tear_down(void **state) {
  (void)state;
  holt__machine_free(&machine);
  holt_writer_free(&applied.room);
  holt_writer_free(&put);
  holt_writer_free(&room);
  return 0;
}

static void list_puts(uint64_t first_seq, size_t count) {
  room.len = 0;
  for (size_t i = 0; i < count; i++) {
    entries[i] = (struct holt_raft_entry){.type = HOLT_RAFT_COMMAND,
                                          .client = SESSION,
                                          .seq = first_seq + i,
                                          .data = put.data,
                                          .len = (uint32_t)put.len};
    keys[i] = 1;
  }
}

static void apply_shared_puts(uint64_t first_seq, size_t count, uint32_t cut_bytes) {
  list_puts(first_seq, count);
  assert_int_equal(holt__entries_share(entries, keys, count, SIZE_MAX, &room), 1);
  entries[0].index = ++last_index;
  entries[0].len -= cut_bytes;
  holt__machine_apply(&machine, &entries[0], &applied);
  assert_false(applied.is_operation);
}

static uint64_t queue_size(void) {
  const struct holt_object *queue = holt_collections_find(machine.collections, "mail");
  return queue ? holt_object_size(queue) : 0;
}

static enum holt_command_class classify(const uint8_t *ops, bool has_condition) {
  room.len = 0;
  write_command(&room, ops, has_condition);
  return holt_command_classify(HOLT_CLUSTER_MODEL, holt_buf(room.data, room.len));
}

static void only_one_put_or_one_ack_may_share(void **state) {
  (void)state;
  static const uint8_t SHAREABLE[][3] = {{HOLT_OP_PUT},
                                         {HOLT_OP_PUT_UNTIL},
                                         {HOLT_OP_PUT_FOR, HOLT_OP_REPLY_TO},
                                         {HOLT_OP_ACK},
                                         {HOLT_OP_FINISH, HOLT_OP_RESERVE}};
  static const uint8_t PLAIN[][3] = {{HOLT_OP_PUSH},
                                     {HOLT_OP_RESERVE},
                                     {HOLT_OP_NACK},
                                     {HOLT_OP_PUT, HOLT_OP_PUT},
                                     {HOLT_OP_ACK, HOLT_OP_PUT},
                                     {HOLT_OP_PICK, HOLT_OP_RESERVE}};
  for (size_t i = 0; i < sizeof SHAREABLE / sizeof *SHAREABLE; i++) {
    assert_int_equal(classify(SHAREABLE[i], false), HOLT_COMMAND_SHAREABLE);
    assert_int_equal(classify(SHAREABLE[i], true), HOLT_COMMAND_PLAIN);
  }
  for (size_t i = 0; i < sizeof PLAIN / sizeof *PLAIN; i++)
    assert_int_equal(classify(PLAIN[i], false), HOLT_COMMAND_PLAIN);
  assert_int_equal(classify((const uint8_t[]){HOLT_OP_ACK, HOLT_OP_POP, 0}, true), HOLT_COMMAND_POP);
}

static void another_key_ends_a_run(void **state) {
  (void)state;
  static const uint64_t KEYS[] = {1, 1, 0, 0, 1, 2, 2, 2}, FIRSTS[] = {0, 2, 3, 4, 5};
  list_puts(FIRST_SEQ, 8);
  assert_int_equal(holt__entries_share(entries, KEYS, 8, SIZE_MAX, &room), 5);
  for (size_t i = 0; i < 5; i++) {
    assert_int_equal(entries[i].seq, FIRST_SEQ + FIRSTS[i]);
    assert_int_equal(holt__entry_is_shared(&entries[i]), i == 0 || i == 4);
  }
}

static void a_shared_entry_keeps_its_limits(void **state) {
  (void)state;
  size_t three_bytes = 1 + 3 * (2 + put.len);
  list_puts(FIRST_SEQ, 6);
  assert_int_equal(holt__entries_share(entries, keys, 6, three_bytes, &room), 2);
  list_puts(FIRST_SEQ, 6);
  assert_int_equal(holt__entries_share(entries, keys, 6, three_bytes - 1, &room), 3);
  list_puts(FIRST_SEQ, 6);
  assert_int_equal(holt__entries_share(entries, keys, 6, put.len, &room), 6);
  list_puts(FIRST_SEQ, COUNT_MAX);
  assert_int_equal(holt__entries_share(entries, keys, COUNT_MAX, SIZE_MAX, &room), 3); /* 128 in each */
}

static void a_part_is_applied_once_in_whichever_entries_it_comes(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, HOLT__SHARED_VERSION);
  apply_shared_puts(FIRST_SEQ, 3, 0);
  apply_shared_puts(FIRST_SEQ + 1, 4, 0);
  assert_int_equal(answers, 3 + 4);
  assert_int_equal(queue_size(), 5);
  for (uint64_t i = 0; i < 5; i++) assert_int_equal(numbers[FIRST_SEQ + i], numbers[FIRST_SEQ] + i);
}

static void a_malformed_part_ends_the_entry(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, HOLT__SHARED_VERSION);
  apply_shared_puts(FIRST_SEQ, 3, 1);
  assert_int_equal(queue_size(), 2);
}

static void an_earlier_version_ignores_a_shared_entry(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, HOLT__SHARED_VERSION - 1);
  apply_shared_puts(FIRST_SEQ, 3, 0);
  assert_int_equal(queue_size(), 0);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(only_one_put_or_one_ack_may_share, set_up, tear_down),
      cmocka_unit_test_setup_teardown(another_key_ends_a_run, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_shared_entry_keeps_its_limits, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_part_is_applied_once_in_whichever_entries_it_comes, set_up,
                                      tear_down),
      cmocka_unit_test_setup_teardown(a_malformed_part_ends_the_entry, set_up, tear_down),
      cmocka_unit_test_setup_teardown(an_earlier_version_ignores_a_shared_entry, set_up, tear_down),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
