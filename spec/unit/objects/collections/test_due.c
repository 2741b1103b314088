/* Time inside the collections: entries that end, counters, and what members of an older version must not see.
 */
#include "base/rand.h"
#include "replica.h"

struct one {
  uint8_t kind, op;
  const char *key, *value;
  uint64_t number;
  uint64_t ttl_ms; /* then a touch follows */
};

static struct holt_result run(struct replica *b, struct one one) {
  struct holt_op_args args = {.numbers = {one.number}}, touch = {.numbers = {one.ttl_ms, HOLT_TOUCH_WRITTEN}};
  if (one.key) args.key = touch.key = holt_buf_text(one.key);
  if (one.value) args.value = holt_buf_text(one.value);
  return replica_run(b, one.kind, holt_kind_name(one.kind), one.op, &args, one.ttl_ms > 0 ? HOLT_OP_TOUCH : 0,
                     &touch);
}

static bool has(struct replica *b, const char *key) {
  const struct holt_object *map = holt_collections_find(b->c, "map");
  return map && holt_tree_get(&map->tree, holt_buf_text(key));
}

static void set(struct replica *b, const char *key, uint64_t ttl_ms) {
  run(b, (struct one){.kind = HOLT_KIND_MAP, .op = HOLT_OP_SET, .key = key, .value = "v", .ttl_ms = ttl_ms});
}

static void an_entry_ends_at_its_time_and_not_before(void **state) {
  (void)state;
  struct replica b = replica_new(2);
  set(&b, "short", 100);
  set(&b, "long", 300);
  set(&b, "ever", 0);
  assert_int_equal(holt_collections_due_ms(b.c), 1100);
  replica_pass(&b, 99);
  assert_true(has(&b, "short"));
  replica_pass(&b, 1);
  assert_false(has(&b, "short"));
  assert_true(has(&b, "long"));
  replica_pass(&b, 1000000);
  assert_false(has(&b, "long"));
  assert_true(has(&b, "ever"));
  assert_true(holt_collections_due_ms(b.c) == UINT64_MAX);
  replica_free(&b);
}

static void a_later_write_decides_how_long_an_entry_lasts(void **state) {
  (void)state;
  struct replica b = replica_new(2);
  set(&b, "a", 100);
  set(&b, "a", 0);
  set(&b, "b", 100);
  set(&b, "b", 500);
  set(&b, "c", 100);
  run(&b, (struct one){.kind = HOLT_KIND_MAP, .op = HOLT_OP_REMOVE, .key = "c"});
  set(&b, "c", 0);
  struct one refused = {.kind = HOLT_KIND_MAP, .op = HOLT_OP_INSERT, .key = "a", .value = "w", .ttl_ms = 5};
  assert_false(run(&b, refused).is_done);
  replica_pass(&b, 200);
  assert_true(has(&b, "a"));
  assert_true(has(&b, "b"));
  assert_true(has(&b, "c"));
  replica_pass(&b, 300);
  assert_false(has(&b, "b"));
  replica_free(&b);
}

static uint64_t number_of(struct holt_result result) {
  uint64_t value = 0;
  assert_int_equal(result.value.len, 8);
  for (int i = 0; i < 8; i++) value = value << 8 | result.value.data[i];
  return value;
}

static void a_counter_adds_and_refuses_what_does_not_fit(void **state) {
  (void)state;
  struct replica b = replica_new(2);
  struct one add = {.kind = HOLT_KIND_COUNTER, .op = HOLT_OP_COUNT_ADD, .number = 5};
  assert_int_equal(number_of(run(&b, add)), 5);
  add.number = (uint64_t)-7;
  assert_true((int64_t)number_of(run(&b, add)) == -2);
  add.number = (uint64_t)INT64_MIN;
  struct holt_result refused = run(&b, add);
  assert_false(refused.is_done);
  assert_true((int64_t)number_of(refused) == -2);
  replica_free(&b);
}

static void a_cluster_of_an_older_version_takes_nothing_new(void **state) {
  (void)state;
  struct replica b = replica_new(1);
  uint64_t before = holt_collections_hash(b.c);
  run(&b, (struct one){.kind = HOLT_KIND_COUNTER, .op = HOLT_OP_COUNT_ADD, .number = 5});
  assert_int_equal(b.read.type, HOLT_ANSWER_ERROR);
  set(&b, "a", 100);
  assert_int_equal(b.read.type, HOLT_ANSWER_ERROR);
  assert_true(holt_collections_hash(b.c) == before);
  replica_free(&b);
}

static void members_from_log_and_from_snapshot_let_the_same_end(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 30; seed++) {
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    struct replica a = replica_new(2), b = replica_new(2);
    for (int i = 0; i < 400; i++) {
      char key[8];
      snprintf(key, sizeof key, "k%u", (unsigned)holt_rand_below(&rand, 40));
      uint64_t ttl_ms = holt_rand_below(&rand, 3) * holt_rand_below(&rand, 200),
               pause = holt_rand_below(&rand, 20);
      static const uint8_t ops[] = {HOLT_OP_SET, HOLT_OP_SET, HOLT_OP_INSERT, HOLT_OP_REMOVE, HOLT_OP_CLEAR};
      uint8_t op = ops[holt_rand_below(&rand, 50) == 0 ? 4 : holt_rand_below(&rand, 4)];
      struct one one = {.kind = HOLT_KIND_MAP, .op = op, .key = key, .value = "v", .ttl_ms = ttl_ms};
      for (struct replica *at = &a; at; at = at == &a ? &b : NULL) {
        run(at, one);
        replica_pass(at, pause);
      }
      if (holt_rand_below(&rand, 25) == 0) { /* b comes anew, from what a holds */
        holt_collections_free(b.c);
        b.c = replica_copy(a.c);
      }
      assert_true(holt_collections_hash(a.c) == holt_collections_hash(b.c));
      assert_true(holt_collections_due_ms(a.c) == holt_collections_due_ms(b.c));
    }
    replica_free(&a);
    replica_free(&b);
  }
}

static void many_entries_that_end_together_go_a_piece_at_a_time(void **state) {
  (void)state;
  struct replica b = replica_new(2);
  char key[8];
  for (int i = 0; i < 1000; i++) {
    snprintf(key, sizeof key, "%d", i);
    set(&b, key, 100);
  }
  size_t left = 1000;
  while (left > 0) {
    uint32_t passed = holt_collections_advance(b.c, ++b.revision, 2000);
    assert_in_range(passed, 1, 256);
    left -= passed;
    assert_int_equal(holt_collections_find(b.c, "map")->tree.count, left);
    assert_true((holt_collections_due_ms(b.c) == UINT64_MAX) == (left == 0));
  }
  replica_free(&b);
}

/* --- A backlog ----------------------------------------------------------------------------------------- */

/* 2,000 entries are due, and one entry of the log has expired the first 256. */
static struct replica with_backlog(uint8_t version) {
  struct replica b = replica_new(version);
  char key[16];
  for (int i = 0; i < 2000; i++) {
    snprintf(key, sizeof key, "%04d", i);
    set(&b, key, 100);
  }
  b.now_ms += 100;
  assert_int_equal(holt_collections_advance_for(b.c, ++b.revision, b.now_ms, 48), 256);
  return b;
}

static void a_write_expires_little_of_a_backlog_from_version_8_on(void **state) {
  (void)state;
  for (uint8_t version = 7; version <= 8; version++) {
    struct replica b = with_backlog(version);
    struct holt_collections *restored = replica_copy(b.c);
    holt_collections_stand(restored, b.revision++, b.now_ms);
    assert_int_equal(holt_collections_advance_for(b.c, b.revision, b.now_ms, 48),
                     version == 8 ? 2 + 48 / 16 : 256);
    holt_collections_advance_for(restored, b.revision, b.now_ms, 48);
    assert_true(holt_collections_hash(restored) == holt_collections_hash(b.c));
    assert_int_equal(holt_collections_advance(b.c, ++b.revision, b.now_ms), 256);
    holt_collections_free(restored);
    replica_free(&b);
  }
}

/* Apply one operation on the map as a write of 48 bytes, and return how many entries have expired. */
static uint32_t expired_by(struct replica *b, uint8_t op, const char *key, const char *absent_key) {
  const struct holt_buf none = holt_buf(NULL, 0);
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, MODEL, &out, false);
  holt_command_object(&command, HOLT_KIND_MAP, "map", none);
  if (absent_key) holt_command_condition(&command, 0, HOLT_IF_ABSENT, holt_buf_text(absent_key), none, 0);
  holt_command_op(&command, 0, op, key ? holt_buf_text(key) : none, none, none);
  holt_command_end(&command);
  uint32_t count = holt_collections_advance_for(b->c, ++b->revision, b->now_ms, 48);
  b->answer.len = 0;
  holt_collections_apply(b->c, b->revision, holt_buf(out.data, out.len), &b->answer);
  holt_writer_free(&out);
  return count + holt_collections_expired_by_commands(b->c);
}

static void a_write_that_touches_a_backlog_expires_a_whole_piece_in_order(void **state) {
  (void)state;
  for (uint8_t version = 7; version <= 8; version++) {
    struct replica b = with_backlog(version);
    assert_int_equal(expired_by(&b, HOLT_OP_REMOVE, "1999", NULL), 256);
    assert_int_equal(expired_by(&b, HOLT_OP_REMOVE, "other", "1998"), 256);
    assert_false(has(&b, "0767"));
    assert_true(has(&b, "0768"));
    assert_true(has(&b, "1998"));
    assert_int_equal(expired_by(&b, HOLT_OP_REMOVE, "other", NULL), version == 8 ? 5 : 256);
    assert_int_equal(expired_by(&b, HOLT_OP_CLEAR, NULL, NULL), 256);
    replica_free(&b);
  }
}

static void writes_clear_a_backlog_at_full_speed_while_a_lock_waits_behind_it(void **state) {
  (void)state;
  struct replica b = with_backlog(8);
  struct holt_op_args acquire = {.numbers = {50, 0, 1, 7}};
  assert_true(replica_run(&b, HOLT_KIND_SEMAPHORE, "lock", HOLT_OP_ACQUIRE, &acquire, 0, NULL).is_done);
  assert_int_equal(holt_collections_advance_for(b.c, ++b.revision, b.now_ms + 49, 48), 5);
  for (int i = 0; i < 6; i++) {
    assert_non_null(holt_collections_find(b.c, "lock"));
    holt_collections_advance_for(b.c, ++b.revision, b.now_ms + 50, 48);
  }
  assert_null(holt_collections_find(b.c, "lock"));
  assert_false(has(&b, "1999"));
  replica_free(&b);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(an_entry_ends_at_its_time_and_not_before),
      cmocka_unit_test(a_later_write_decides_how_long_an_entry_lasts),
      cmocka_unit_test(a_counter_adds_and_refuses_what_does_not_fit),
      cmocka_unit_test(a_cluster_of_an_older_version_takes_nothing_new),
      cmocka_unit_test(many_entries_that_end_together_go_a_piece_at_a_time),
      cmocka_unit_test(members_from_log_and_from_snapshot_let_the_same_end),
      cmocka_unit_test(a_write_expires_little_of_a_backlog_from_version_8_on),
      cmocka_unit_test(a_write_that_touches_a_backlog_expires_a_whole_piece_in_order),
      cmocka_unit_test(writes_clear_a_backlog_at_full_speed_while_a_lock_waits_behind_it),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
