/* The turns of updates, and the write that keeps an entry's expiry. */
#include <stdio.h>

#include "objects/collections/turns.h"
#include "replica.h"

static void run(struct replica *r, uint8_t op, const char *key, uint64_t ticket) {
  struct holt_op_args args = {.numbers = {ticket}, .texts = {holt_buf_text(key)}};
  replica_run(r, HOLT_KIND_MAP, "m", op, &args, 0, NULL);
  assert_int_equal(r->read.type, HOLT_ANSWER_DONE);
}

/* -1: the ticket is not queued, or no turn is out. */
static int place(const struct replica *r, const char *key, uint64_t ticket) {
  struct holt_turn turn;
  if (!holt_turn_find(r->c, "m", holt_buf_text(key), r->now_ms, &turn)) return -1;
  return holt_turn_place(&turn, ticket);
}

static bool write_entry(struct replica *r, uint8_t op, const char *value) {
  struct holt_op_args args = {.key = holt_buf_text("k"), .value = holt_buf_text(value)};
  return replica_run(r, HOLT_KIND_MAP, "m", op, &args, 0, NULL).is_done;
}

static void turns_come_in_the_order_of_the_first_requests(void **state) {
  (void)state;
  struct replica r = replica_new(7);
  static const uint64_t TICKETS[] = {30, 10, 20, 10, 40};
  for (size_t i = 0; i < 5; i++) run(&r, HOLT_OP_ASK_TURN, "k", TICKETS[i]);
  run(&r, HOLT_OP_ASK_TURN, "other", 50);
  assert_int_equal(place(&r, "other", 50), 0);
  run(&r, HOLT_OP_END_TURN, "k", 50); /* It is not of this key. */
  run(&r, HOLT_OP_END_TURN, "k", 20); /* A waiter leaves. */
  assert_int_equal(place(&r, "k", 30), 0);
  run(&r, HOLT_OP_END_TURN, "k", 30);
  assert_int_equal(place(&r, "k", 10), 0);
  assert_int_equal(place(&r, "k", 40), 1);
  run(&r, HOLT_OP_END_TURN, "k", 10);
  run(&r, HOLT_OP_END_TURN, "k", 40);
  run(&r, HOLT_OP_END_TURN, "other", 50);
  assert_false(holt_turns_exist(r.c));
  replica_free(&r);
}

static void each_holder_has_its_own_time_and_dead_waiters_lapse_with_it(void **state) {
  (void)state;
  struct replica r = replica_new(7);
  for (uint64_t ticket = 1; ticket <= 3; ticket++) run(&r, HOLT_OP_ASK_TURN, "k", ticket);
  replica_pass(&r, HOLT_TURN_MS - 1);
  run(&r, HOLT_OP_END_TURN, "k", 1);
  replica_pass(&r, HOLT_TURN_MS - 1);
  run(&r, HOLT_OP_ASK_TURN, "k", 2); /* Asking again does not prolong the turn. */
  assert_int_equal(place(&r, "k", 2), 0);
  replica_pass(&r, 1);
  run(&r, HOLT_OP_ASK_TURN, "k", 4);
  assert_int_equal(place(&r, "k", 3), -1);
  assert_int_equal(place(&r, "k", 4), 0);
  replica_free(&r);
}

static void a_turn_makes_no_object_and_changes_none(void **state) {
  (void)state;
  struct replica r = replica_new(7);
  run(&r, HOLT_OP_ASK_TURN, "k", 1);
  assert_null(holt_collections_find(r.c, "m"));
  write_entry(&r, HOLT_OP_SET, "v");
  uint64_t hash = holt_collections_hash(r.c), revision = r.revision;
  run(&r, HOLT_OP_ASK_TURN, "k", 2);
  run(&r, HOLT_OP_END_TURN, "k", 1);
  assert_true(holt_collections_hash(r.c) == hash);
  assert_true(holt_collections_find(r.c, "m")->revision == revision);
  struct holt_collections *copy = replica_copy(r.c);
  assert_true(holt_collections_hash(copy) == hash);
  assert_false(holt_turns_exist(copy));
  holt_collections_free(copy);
  replica_free(&r);
}

static void abandoned_turns_do_not_pile_up(void **state) {
  (void)state;
  struct replica r = replica_new(7);
  for (int i = 0; i < 10000; i++) {
    char key[16];
    snprintf(key, sizeof key, "%d", i);
    run(&r, HOLT_OP_ASK_TURN, key, 1);
  }
  assert_int_equal(place(&r, "0", 1), -1);
  assert_int_equal(place(&r, "9999", 1), 0);
  replica_free(&r);
}

static void an_entry_whose_value_is_updated_expires_when_it_was_to(void **state) {
  (void)state;
  struct replica r = replica_new(7);
  assert_false(write_entry(&r, HOLT_OP_UPDATE_VALUE, "absent"));
  write_entry(&r, HOLT_OP_SET, "old");
  struct holt_op_args touch = {.key = holt_buf_text("k"), .numbers = {100}};
  replica_run(&r, HOLT_KIND_MAP, "m", HOLT_OP_TOUCH, &touch, 0, NULL);
  replica_pass(&r, 99);
  assert_true(write_entry(&r, HOLT_OP_UPDATE_VALUE, "new"));
  replica_pass(&r, 1);
  assert_int_equal(holt_object_size(holt_collections_find(r.c, "m")), 0);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(turns_come_in_the_order_of_the_first_requests),
      cmocka_unit_test(each_holder_has_its_own_time_and_dead_waiters_lapse_with_it),
      cmocka_unit_test(a_turn_makes_no_object_and_changes_none),
      cmocka_unit_test(abandoned_turns_do_not_pile_up),
      cmocka_unit_test(an_entry_whose_value_is_updated_expires_when_it_was_to),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
