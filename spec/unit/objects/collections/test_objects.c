/* Objects that end, and the fences and tickets that outlast them. */
#include "objects/collections/fences.h"
#include "objects/collections/machine.h"

static void take_many(struct replica *r, int count) {
  for (int i = 0; i < count; i++) {
    char name[32];
    snprintf(name, sizeof name, "order %d", i);
    take_once(r, name);
  }
}

static void a_million_locks_that_were_taken_once_leave_next_to_nothing(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  take_many(&r, (int)sample_of(1000000, 100000));
  struct holt_frozen *frozen = holt_collections_freeze(r.c);
  assert_int_equal(holt_collections_count(r.c), 0);
  assert_true(holt_frozen_size(frozen) < 100000);
  assert_true(r.c->cap + r.c->by_name.cap + r.c->fences.held.cap + r.c->grave.cap < 100);
  holt_frozen_free(frozen);
  replica_free(&r);
}

static void idle_locks_of_version_2_end_with_version_3_and_held_ones_go_on(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  take_many(&r, 100);
  struct turn holder = acquire(&r, "door", 1000, 0), waiter = acquire(&r, "door", 1000, 1000);
  assert_int_equal(holt_collections_count(r.c), 101);
  holt_collections_set_version(r.c, 3);
  assert_int_equal(holt_collections_count(r.c), 1);
  restart(&r);
  assert_true(with_ticket(&r, HOLT_OP_RELEASE, "door", holder.ticket).is_done);
  assert_true(result_number(with_ticket(&r, HOLT_OP_RENEW, "door", waiter.ticket), 1) > holder.fence);
  replica_pass(&r, 1000); /* a lease that expires ends the lock, too */
  assert_int_equal(holt_collections_count(r.c), 0);
  replica_free(&r);
}

static void a_late_ticket_finds_nothing_in_the_next_life_of_its_name(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  struct turn old = take_once(&r, "door");
  assert_false(with_ticket(&r, HOLT_OP_RELEASE, "door", old.ticket).is_done);
  assert_int_equal(holt_collections_count(r.c), 0);
  restart(&r);
  assert_true(acquire(&r, "door", 1000, 0).fence > old.fence);
  assert_false(with_ticket(&r, HOLT_OP_RENEW, "door", old.ticket).is_done);
  assert_false(with_ticket(&r, HOLT_OP_RELEASE, "door", old.ticket).is_done);
  assert_int_equal(holt_collections_find(r.c, "door")->tree.count, 1);
  replica_free(&r);
}

static void holder_and_stale_holder_stay_apart_however_many_locks_pass(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  struct turn holder = acquire(&r, "long", 1000, 0), stale = take_once(&r, "door");
  assert_true(writes(&r, take_once(&r, "door").fence));
  take_many(&r, 2 * GRANTS_MAX);
  struct turn released = take_once(&r, "other");
  assert_true(writes(&r, take_once(&r, "last").fence));
  for (int life = 0; life < 2; life++) {
    assert_true(writes(&r, holder.fence));
    assert_true(writes(&r, released.fence));
    assert_false(writes(&r, stale.fence));
    restart(&r);
  }
  replica_free(&r);
}

static void locks_that_are_granted_by_one_entry_have_different_fences(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  acquire(&r, "a", 100, 0);
  acquire(&r, "b", 100, 0);
  struct turn a = acquire(&r, "a", 1000, 1000), b = acquire(&r, "b", 1000, 1000);
  replica_pass(&r, 100);
  a.fence = result_number(with_ticket(&r, HOLT_OP_RENEW, "a", a.ticket), 1);
  assert_true(with_ticket(&r, HOLT_OP_RELEASE, "a", a.ticket).is_done);
  assert_true(writes(&r, acquire(&r, "a", 1000, 0).fence));
  assert_false(writes(&r, a.fence));
  assert_true(writes(&r, result_number(with_ticket(&r, HOLT_OP_RENEW, "b", b.ticket), 1)));
  replica_free(&r);
}

static void a_big_object_is_freed_in_pieces_and_a_frozen_state_keeps_it(void **state) {
  (void)state;
  enum { COUNT = 100000 };
  struct replica r = replica_new(3);
  for (uint32_t i = 0; i < COUNT; i++) {
    struct holt_op_args args = {.key = holt_buf(&i, sizeof i), .numbers = {1000}};
    replica_run(&r, HOLT_KIND_MAP, "big", HOLT_OP_SET, &args, HOLT_OP_TOUCH, &args);
  }
  struct holt_frozen *frozen = holt_collections_freeze(r.c);
  assert_true(
      replica_run(&r, HOLT_KIND_MAP, "big", HOLT_OP_DESTROY, &(struct holt_op_args){0}, 0, NULL).is_done);
  assert_true(holt_collections_due_ms(r.c) == UINT64_MAX);
  int pieces = 0;
  while (holt_collections_tidy(r.c)) pieces++;
  assert_true(pieces > 5);
  struct holt_restore *restore = holt_restore_new(MODEL);
  struct holt_collections *before;
  uint8_t piece[4096];
  for (size_t len; (len = holt_frozen_read(frozen, piece, sizeof piece)) > 0;)
    assert_int_equal(holt_restore_feed(restore, holt_buf(piece, len)), 0);
  assert_int_equal(holt_restore_finish(restore, &before), 0);
  assert_int_equal(holt_collections_find(before, "big")->tree.count, COUNT);
  holt_collections_free(before);
  holt_restore_free(restore);
  holt_frozen_free(frozen);
  replica_free(&r);
}

/* Add to a counter on condition that the sum fits. The type of the answer. */
static uint8_t add_if_it_fits(struct replica *r, int64_t amount) {
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, MODEL, &out, false);
  uint8_t counter = holt_command_object(&command, HOLT_KIND_COUNTER, "sum", holt_buf(NULL, 0));
  holt_command_condition(&command, counter, HOLT_IF_FITS, holt_buf(NULL, 0), holt_buf(NULL, 0),
                         (uint64_t)amount);
  holt_command_op_args(&command, counter, HOLT_OP_COUNT_ADD,
                       &(struct holt_op_args){.numbers = {(uint64_t)amount}});
  holt_command_end(&command);
  r->answer.len = 0;
  replica_pass(r, 0);
  holt_collections_apply(r->c, r->revision, holt_buf(out.data, out.len), &r->answer);
  holt_writer_free(&out);
  assert_int_equal(holt_answer_read(&r->read, holt_buf(r->answer.data, r->answer.len)), 0);
  return (uint8_t)r->read.type;
}

static void a_sum_fits_up_to_each_end_of_64_bits(void **state) {
  (void)state;
  static const struct {
    int64_t amount, sum;
    uint8_t answer;
  } STEPS[] = {
      {INT64_MAX, INT64_MAX, HOLT_ANSWER_DONE}, /* the counter does not exist yet */
      {1, INT64_MAX, HOLT_ANSWER_CONFLICT},      {0, INT64_MAX, HOLT_ANSWER_DONE},
      {INT64_MIN, -1, HOLT_ANSWER_DONE},         {INT64_MIN, -1, HOLT_ANSWER_CONFLICT},
      {-INT64_MAX, INT64_MIN, HOLT_ANSWER_DONE}, {-1, INT64_MIN, HOLT_ANSWER_CONFLICT},
  };
  struct replica r = replica_new(4);
  for (size_t i = 0; i < sizeof STEPS / sizeof STEPS[0]; i++) {
    assert_int_equal(add_if_it_fits(&r, STEPS[i].amount), STEPS[i].answer);
    assert_true((int64_t)holt_collections_find(r.c, "sum")->numbers[0] == STEPS[i].sum);
  }
  replica_free(&r);
}

static void the_condition_that_a_sum_fits_is_invalid_before_version_4(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  assert_int_equal(add_if_it_fits(&r, 1), HOLT_ANSWER_ERROR);
  assert_int_equal(r.read.code, HOLT_EINVAL);
  assert_int_equal(r.read.at, 0);
  assert_int_equal(holt_collections_count(r.c), 0);
  holt_collections_set_version(r.c, 4);
  assert_int_equal(add_if_it_fits(&r, 1), HOLT_ANSWER_DONE);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_million_locks_that_were_taken_once_leave_next_to_nothing),
      cmocka_unit_test(idle_locks_of_version_2_end_with_version_3_and_held_ones_go_on),
      cmocka_unit_test(a_late_ticket_finds_nothing_in_the_next_life_of_its_name),
      cmocka_unit_test(holder_and_stale_holder_stay_apart_however_many_locks_pass),
      cmocka_unit_test(locks_that_are_granted_by_one_entry_have_different_fences),
      cmocka_unit_test(a_big_object_is_freed_in_pieces_and_a_frozen_state_keeps_it),
      cmocka_unit_test(a_sum_fits_up_to_each_end_of_64_bits),
      cmocka_unit_test(the_condition_that_a_sum_fits_is_invalid_before_version_4),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
