/* What members apply: clients whose operations happen once, and the marks of leaders. */
#include "consensus/cluster/core/machine.h"
#include "seeds.h"
#include "unit.h"

static struct holt__machine machine;
static struct holt__applied applied;
static uint64_t last_index, term;

static void apply(enum holt_raft_entry_type type, struct holt_buf data) {
  struct holt_raft_entry entry = {.index = ++last_index,
                                  .term = term,
                                  .type = type,
                                  .data = (uint8_t *)(uintptr_t)data.data,
                                  .len = (uint32_t)data.len};
  holt__machine_apply(&machine, &entry, &applied);
}

static void apply_conf(const uint64_t *ids, uint32_t count) {
  struct holt_raft_conf conf = {.count = count};
  uint8_t bytes[HOLT_RAFT_CONF_BYTES];
  for (uint32_t i = 0; i < count; i++)
    conf.members[i] = (struct holt_raft_member){.id = ids[i], .role = HOLT_RAFT_VOTER, .can_lead = true};
  size_t len = holt_raft_conf_encode(bytes, &conf);
  apply(HOLT_RAFT_CONF, holt_buf(bytes, len));
}

static void apply_open(uint64_t client, uint64_t member, uint64_t boot) {
  struct holt_writer bytes = {0};
  holt_write_u8(&bytes, HOLT__ENTRY_OPEN);
  holt_write_u64(&bytes, client);
  holt_write_u64(&bytes, member);
  holt_write_u64(&bytes, boot);
  apply(HOLT_RAFT_COMMAND, holt_buf(bytes.data, bytes.len));
  holt_writer_free(&bytes);
}

static int set_up(void **state) {
  (void)state;
  last_index = 0;
  term = 1;
  memset(&applied, 0, sizeof applied);
  holt__machine_init(&machine);
  apply_conf((const uint64_t[]){1, 2}, 2);
  return 0;
}

static int tear_down(void **state) {
  (void)state;
  holt__machine_free(&machine);
  holt_writer_free(&applied.room);
  return 0;
}

static void a_member_opens_its_client(void **state) {
  (void)state;
  apply_open(70, 2, 1);
  assert_true(holt_sessions_has(&machine.sessions, 70));
}

static void a_request_of_an_earlier_start_opens_nothing(void **state) {
  (void)state;
  apply_open(70, 2, 1);
  apply_open(71, 2, 2);
  assert_false(holt_sessions_has(&machine.sessions, 70));
  apply_open(70, 2, 1);
  assert_false(holt_sessions_has(&machine.sessions, 70));
  assert_true(holt_sessions_has(&machine.sessions, 71));
}

static void a_request_of_a_member_that_is_gone_opens_nothing(void **state) {
  (void)state;
  apply_open(70, 2, 1);
  apply_conf((const uint64_t[]){1}, 1);
  assert_false(holt_sessions_has(&machine.sessions, 70));
  apply_open(70, 2, 1); /* comes late: what it did before could be done twice */
  assert_false(holt_sessions_has(&machine.sessions, 70));
  apply_open(80, 3, 1); /* nor one that never was a member */
  assert_false(holt_sessions_has(&machine.sessions, 80));
}

/* --- Marks --------------------------------------------------------------------------------------------- */

static void apply_clock(void) {
  apply(HOLT_RAFT_COMMAND, holt_buf((const uint8_t[]){HOLT__ENTRY_CLOCK}, 1));
}

static void apply_mark(uint64_t mark) {
  uint8_t bytes[9] = {HOLT__ENTRY_MARK};
  holt_put_u64(bytes + 1, mark);
  apply(HOLT_RAFT_COMMAND, holt_buf(bytes, sizeof bytes));
}

static void load_from_snapshot(void) {
  struct holt_raft_snapshot meta = {.index = last_index, .term = term, .conf = machine.conf};
  struct holt__freeze freeze;
  struct holt__thaw thaw;
  uint8_t piece[1000];
  holt__machine_freeze(&machine, &freeze);
  holt__thaw_init(&thaw);
  for (size_t len; (len = holt__freeze_read(&freeze, piece, sizeof piece)) > 0;)
    assert_int_equal(holt__thaw_feed(&thaw, holt_buf(piece, len)), 0);
  holt__freeze_close(&freeze);
  holt__machine_free(&machine);
  assert_int_equal(holt__thaw_finish(&thaw, &machine), 0);
  holt_collections_free(holt__thaw_close(&thaw));
  holt__machine_stand(&machine, &meta);
}

static void a_snapshot_with_the_longest_head_waits_for_the_rest(void **state) {
  (void)state;
  const uint8_t start[64] = {0xff, 0xff, 0xff, 0xff};
  struct holt__thaw thaw;
  holt__thaw_init(&thaw);
  assert_int_equal(holt__thaw_feed(&thaw, holt_buf(start, sizeof start)), 0);
  assert_false(thaw.has_head);
  holt_collections_free(holt__thaw_close(&thaw));
}

static void a_mark_vouches_up_to_the_end_of_its_term(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, HOLT__MARKS_VERSION);
  apply_mark(77);
  apply_clock();
  uint64_t copied = last_index;
  load_from_snapshot();
  assert_int_equal(holt__marks_present(&machine.marks), 77);
  term++;
  apply_clock();
  assert_int_equal(holt__marks_present(&machine.marks), 0);
  apply_mark(88);
  assert_int_equal(holt__marks_judge(&machine.marks, 77, copied), HOLT_HISTORY_SAME);
  assert_int_equal(holt__marks_judge(&machine.marks, 77, copied + 1), HOLT_HISTORY_OTHER);
  assert_int_equal(holt__marks_judge(&machine.marks, 88, last_index), HOLT_HISTORY_SAME);
  assert_int_equal(holt__marks_judge(&machine.marks, 99, copied), HOLT_HISTORY_OTHER);
}

static void only_the_latest_marks_are_kept(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, HOLT__MARKS_VERSION);
  uint64_t before = last_index;
  for (uint64_t mark = 1; mark <= HOLT__MARKS_MAX + 1; mark++) {
    term++;
    apply_mark(mark);
  }
  uint64_t hash = holt__machine_hash(&machine);
  load_from_snapshot();
  assert_int_equal(holt__machine_hash(&machine), hash);
  assert_int_equal(holt__marks_judge(&machine.marks, 1, before + 1), HOLT_HISTORY_UNKNOWN);
  assert_int_equal(holt__marks_judge(&machine.marks, 2, before + 2), HOLT_HISTORY_SAME);
  assert_int_equal(holt__marks_judge(&machine.marks, 9999, last_index), HOLT_HISTORY_OTHER);
}

static void an_earlier_version_keeps_no_mark(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, HOLT__MARKS_VERSION - 1);
  apply_mark(77);
  assert_int_equal(holt__marks_present(&machine.marks), 0);
}

/* --- Kept answers -------------------------------------------------------------------------------------- */

enum { MIB = 1 << 20, VALUE_BYTES_MAX = 900000, MEMBER_SESSION = 70, SESSIONS = 6, WRITES = 120 };

/* One write of the same key, and what a plain model expects of its session. */
struct write {
  uint64_t session, seq, low;
  uint8_t op;
  bool omits_old, is_released;
  size_t value_bytes, kept_bytes;
};

static void apply_write(const struct write *write) {
  static uint8_t value[VALUE_BYTES_MAX];
  memset(value, (uint8_t)write->seq, write->value_bytes);
  struct holt_writer out = {0};
  holt_write_u8(&out, write->session == MEMBER_SESSION ? HOLT__ENTRY_OPERATION : HOLT__ENTRY_RELAYED);
  if (write->session != MEMBER_SESSION) {
    holt_write_u64(&out, write->session);
    holt_write_u64(&out, write->seq);
    holt_write_u64(&out, write->low);
  }
  size_t head_len = out.len;
  struct holt_command command;
  holt_command_begin(&command, &holt_plain_model, &out, false);
  holt_command_object(&command, HOLT_KIND_MAP, "m", holt_buf(NULL, 0));
  holt_command_op(&command, 0, write->op, holt_buf_text("k"), holt_buf(value, write->value_bytes),
                  holt_buf(NULL, 0));
  holt_command_set_omit_old(out.data + head_len, out.len - head_len, write->omits_old);
  struct holt_raft_entry entry = {.index = ++last_index,
                                  .term = term,
                                  .type = HOLT_RAFT_COMMAND,
                                  .client = MEMBER_SESSION,
                                  .seq = write->seq,
                                  .low = write->low,
                                  .data = out.data,
                                  .len = (uint32_t)out.len};
  holt__machine_apply(&machine, &entry, &applied);
  holt_writer_free(&out);
}

static void apply_quota(uint64_t max_bytes) {
  uint8_t bytes[10] = {HOLT__ENTRY_QUOTA, HOLT__QUOTA_SET};
  holt_put_u64(bytes + 2, max_bytes);
  apply(HOLT_RAFT_COMMAND, holt_buf(bytes, sizeof bytes));
}

/* Only the newest large answers of sets that fit into `bytes_max` stay. */
static void evict_in_model(struct write *writes, size_t count, uint64_t bytes_max) {
  uint64_t bytes = 0;
  while (count-- > 0) {
    struct write *write = &writes[count];
    if (write->is_released || write->op != HOLT_OP_SET || write->kept_bytes < 256) continue;
    bytes += write->kept_bytes;
    if (bytes > bytes_max) write->kept_bytes = 0;
  }
}

static void draw_write(struct holt_rand *rand, struct write *writes, size_t at) {
  struct write *write = &writes[at];
  *write = (struct write){.session = MEMBER_SESSION + holt_rand_below(rand, SESSIONS), .seq = at + 1};
  write->op = holt_rand_below(rand, 15) == 0 ? HOLT_OP_REMOVE : HOLT_OP_SET;
  write->value_bytes = (size_t)holt_rand_below(rand, VALUE_BYTES_MAX);
  if (at > WRITES / 3 || holt_rand_below(rand, 10) != 0) return;
  write->low = write->seq;
  for (size_t i = 0; i < at; i++)
    if (writes[i].session == write->session) writes[i].is_released = true;
}

/* Repeat each write, which must change nothing. Returns how many answers are lost. */
static size_t expect_repeats(const struct write *writes) {
  uint64_t hash = holt__machine_hash(&machine);
  size_t lost = 0;
  for (size_t i = 0; i < WRITES; i++) {
    if (writes[i].is_released) continue;
    apply_write(&writes[i]);
    assert_int_equal(applied.answer.len, writes[i].kept_bytes);
    assert_int_equal(applied.code, writes[i].kept_bytes == 0 ? HOLT_ETOOLARGE : 0);
    lost += applied.code != 0;
  }
  assert_true(holt__machine_hash(&machine) == hash);
  return lost;
}

static size_t count_lost_answers(uint8_t version, uint64_t seed) {
  struct write writes[WRITES];
  struct holt_rand rand;
  holt_rand_seed(&rand, seed);
  set_up(NULL);
  holt_collections_set_version(machine.collections, version);
  apply_open(MEMBER_SESSION, 1, 1);
  for (uint64_t i = 1, session; i < SESSIONS; i++)
    assert_int_equal(holt__roster_open(&machine.roster, MEMBER_SESSION + i, 2 * i, "c", &session), 0);
  bool has_large_quota = seed % 2 == 0;
  apply_quota(has_large_quota ? 80 * MIB : 8 * MIB);
  size_t snapshot_at = WRITES - 1 - (size_t)holt_rand_below(&rand, WRITES / 4);
  for (size_t i = 0; i < WRITES; i++) {
    if (i == snapshot_at) {
      uint64_t hash = holt__machine_hash(&machine);
      load_from_snapshot();
      assert_true(holt__machine_hash(&machine) == hash);
    }
    draw_write(&rand, writes, i);
    apply_write(&writes[i]);
    assert_int_equal(applied.code, 0);
    writes[i].kept_bytes = applied.answer.len;
    if (version >= 8) evict_in_model(writes, i + 1, has_large_quota ? 20 * MIB : 16 * MIB);
  }
  size_t lost = expect_repeats(writes);
  apply(HOLT_RAFT_COMMAND, holt_buf((const uint8_t[]){HOLT__ENTRY_SCRUB}, 1));
  assert_int_equal(machine.sessions.evictable_bytes + machine.roster.sessions.evictable_bytes, 0);
  tear_down(NULL);
  return lost;
}

static void the_oldest_answers_of_sets_are_evicted_also_after_a_snapshot(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= sample_of(10, 2); seed++) assert_true(count_lost_answers(8, seed) > 0);
  assert_int_equal(count_lost_answers(7, 1), 0);
}

/* A session holds the old entry in place of its value. Each way to the answer must put it together. */
static void a_repeat_gets_a_large_old_value_that_the_map_has_lost(void **state) {
  (void)state;
  enum { PLAIN, HASHED, LOADED, WAYS };
  uint64_t hashes[WAYS];
  for (int way = PLAIN; way < WAYS; way++) {
    set_up(NULL);
    holt_collections_set_version(machine.collections, 8);
    apply_open(MEMBER_SESSION, 1, 1);
    struct write write = {.session = MEMBER_SESSION, .seq = 1, .op = HOLT_OP_SET, .value_bytes = 100000};
    apply_write(&write);
    write.seq = 2;
    apply_write(&write);
    struct holt_writer first = {0};
    holt_write_bytes(&first, applied.answer.data, applied.answer.len);
    assert_int_equal(applied.answer.data[first.len / 2], 1);
    apply_write(&(struct write){.session = MEMBER_SESSION, .seq = 3, .op = HOLT_OP_CLEAR});
    if (way == HASHED) holt__machine_hash(&machine);
    if (way == LOADED) load_from_snapshot();
    apply_write(&write);
    assert_int_equal(applied.answer.len, first.len);
    assert_memory_equal(applied.answer.data, first.data, first.len);
    hashes[way] = holt__machine_hash(&machine);
    assert_true(hashes[way] == hashes[PLAIN]);
    holt_writer_free(&first);
    tear_down(NULL);
  }
}

static void a_command_can_omit_old_values(void **state) {
  (void)state;
  holt_collections_set_version(machine.collections, 8);
  apply_open(MEMBER_SESSION, 1, 1);
  for (uint64_t seq = 1; seq <= 3; seq++) {
    uint8_t op = seq < 3 ? HOLT_OP_SET : HOLT_OP_REMOVE;
    apply_write(&(struct write){
        .session = MEMBER_SESSION, .seq = seq, .op = op, .omits_old = true, .value_bytes = 1000});
    assert_int_equal(applied.answer.data[0], HOLT_ANSWER_DONE);
    assert_true(applied.answer.len < 1000);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(a_member_opens_its_client, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_request_of_an_earlier_start_opens_nothing, set_up, tear_down),
      cmocka_unit_test_setup_teardown(a_request_of_a_member_that_is_gone_opens_nothing, set_up, tear_down),
      cmocka_unit_test(a_snapshot_with_the_longest_head_waits_for_the_rest),
      cmocka_unit_test_setup_teardown(a_mark_vouches_up_to_the_end_of_its_term, set_up, tear_down),
      cmocka_unit_test_setup_teardown(only_the_latest_marks_are_kept, set_up, tear_down),
      cmocka_unit_test_setup_teardown(an_earlier_version_keeps_no_mark, set_up, tear_down),
      cmocka_unit_test(the_oldest_answers_of_sets_are_evicted_also_after_a_snapshot),
      cmocka_unit_test(a_repeat_gets_a_large_old_value_that_the_map_has_lost),
      cmocka_unit_test_setup_teardown(a_command_can_omit_old_values, set_up, tear_down),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
