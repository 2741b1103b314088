/* Ends that take time: the replies of a purge, the holds of running jobs, and letters from before an upgrade.
 */
#include <stdio.h>

#include "objects/collections/floors.h"
#include "objects/collections/quota.h"
#include "objects/jobs/replica.h"

#define ARGS(...) (&(struct holt_op_args){__VA_ARGS__})
#define TEXT      holt_buf_text

enum { LEASE_MS = 500, REPLIES_AT_ONCE = 256 };

static const struct holt_op_args NO_ARGS;

static struct holt_result run(struct replica *r, uint8_t op, const struct holt_op_args *args) {
  struct holt_result result = replica_run(r, HOLT_KIND_QUEUE, "q", op, args, 0, NULL);
  replica_check(r);
  return result;
}

static struct holt_result reserve(struct replica *r) {
  return run(r, HOLT_OP_RESERVE, ARGS(.numbers = {LEASE_MS, 1}, .texts = {TEXT("dead")}));
}

static void put_with_reply(struct replica *r) {
  replica_run(r, HOLT_KIND_QUEUE, "q", HOLT_OP_PUT, &NO_ARGS, HOLT_OP_REPLY_TO, ARGS(.texts = {TEXT("r")}));
}

static size_t reply_count(struct replica *r) {
  const struct holt_object *replies = holt_collections_find(r->c, "r");
  return replies ? replies->tree.count : 0;
}

static void restart(struct replica *r) {
  struct holt_collections *copy = replica_copy(r->c);
  assert_int_equal(holt_collections_bytes(copy), holt_collections_bytes(r->c));
  holt_collections_stand(copy, r->revision, r->now_ms);
  holt_collections_free(r->c);
  r->c = copy;
}

static void a_purge_sends_its_replies_in_steps_that_outlast_snapshots(void **state) {
  (void)state;
  static const uint8_t PURGES[] = {HOLT_OP_CLEAR, HOLT_OP_DESTROY};
  for (size_t purge = 0; purge < sizeof PURGES; purge++) {
    struct replica r = replica_new(5);
    for (int i = 0; i < 1000; i++) put_with_reply(&r);
    run(&r, PURGES[purge], &NO_ARGS);
    for (size_t sent = REPLIES_AT_ONCE; sent < 1000; sent += REPLIES_AT_ONCE) {
      assert_int_equal(reply_count(&r), sent);
      restart(&r);
      assert_int_equal(holt_collections_due_ms(r.c), r.now_ms);
      replica_pass(&r, 0);
    }
    assert_int_equal(reply_count(&r), 1000);
    run(&r, HOLT_OP_DESTROY, &NO_ARGS);
    replica_run(&r, HOLT_KIND_QUEUE, "r", HOLT_OP_DESTROY, &NO_ARGS, 0, NULL);
    assert_int_equal(holt_collections_bytes(r.c), 0);
    assert_int_equal(holt_collections_due_ms(r.c), UINT64_MAX);
    replica_free(&r);
  }
}

static void an_import_holds_replies_back_while_its_jobs_arrive(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  put_with_reply(&r);
  run(&r, HOLT_OP_REPLACE, ARGS(.numbers = {100}));
  replica_pass(&r, 99);
  run(&r, HOLT_OP_IDENTIFY, ARGS(.numbers = {7, 1, HOLT_JOB_NONE, 100}));
  restart(&r);
  replica_pass(&r, 99);
  assert_int_equal(reply_count(&r), 0);
  replica_pass(&r, 1);
  assert_int_equal(reply_count(&r), 1);
  replica_free(&r);
}

static void numbers_outlast_more_destroys_than_the_table_of_floors_holds(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  for (uint64_t life = 0; life < 2; life++) {
    for (int i = 0; i <= HOLT__FLOORS_MAX; i++) {
      char name[16];
      snprintf(name, sizeof name, "q%d", i);
      assert_int_equal(
          result_number(replica_run(&r, HOLT_KIND_QUEUE, name, HOLT_OP_PUT, &NO_ARGS, 0, NULL), 0), life);
      replica_run(&r, HOLT_KIND_QUEUE, name, HOLT_OP_DESTROY, &NO_ARGS, 0, NULL);
    }
    restart(&r);
  }
  replica_free(&r);
}

static void a_restored_state_of_version_4_numbers_from_its_epoch_after_the_upgrade(void **state) {
  (void)state;
  const uint64_t epoch = UINT64_C(1700000000000000);
  struct replica r = replica_new(4);
  r.revision = epoch;
  restart(&r);
  holt_collections_set_version(r.c, 5);
  assert_int_equal(result_number(run(&r, HOLT_OP_PUT, &NO_ARGS), 0), epoch);
  replica_free(&r);
}

static void a_hold_outlasts_clears_and_ends_with_its_lease_or_an_unreserve(void **state) {
  (void)state;
  for (int is_unreserved = 0; is_unreserved < 2; is_unreserved++) {
    struct replica r = replica_new(5);
    const struct holt_op_args *put = ARGS(.texts = {TEXT("key"), TEXT(""), TEXT("tenant")});
    run(&r, HOLT_OP_CONFIGURE, ARGS(.numbers = {HOLT_OPTION_TENANT_WORKERS, 1}));
    run(&r, HOLT_OP_PUT_FOR, put);
    uint64_t fence = result_number(reserve(&r), 1);
    const struct holt_op_args *unreserve = ARGS(.numbers = {r.revision, r.now_ms + LEASE_MS});
    assert_true(run(&r, HOLT_OP_CANCEL, &NO_ARGS).is_done);
    run(&r, HOLT_OP_CLEAR, &NO_ARGS);
    run(&r, HOLT_OP_PUT_FOR, put);
    restart(&r);
    assert_false(run(&r, HOLT_OP_EXTEND, ARGS(.numbers = {0, fence, 9000})).is_done);
    assert_false(run(&r, HOLT_OP_ACK, ARGS(.numbers = {0, fence + 1})).is_done);
    replica_pass(&r, LEASE_MS - 1);
    assert_false(reserve(&r).is_done);
    if (is_unreserved)
      assert_false(run(&r, HOLT_OP_UNRESERVE, unreserve).is_done);
    else
      replica_pass(&r, 1);
    assert_true(reserve(&r).is_done);
    replica_free(&r);
  }
}

/* Such a letter does not know the number of its job. */
static void a_letter_of_version_4_comes_back_with_a_new_number_that_it_then_keeps(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  run(&r, HOLT_OP_PUT, &NO_ARGS);
  reserve(&r);
  for (int round = 0; round < 3; round++) {
    replica_pass(&r, LEASE_MS);
    holt_collections_set_version(r.c, 5);
    restart(&r);
    assert_true(
        replica_run(&r, HOLT_KIND_QUEUE, "dead", HOLT_OP_RETRY, ARGS(.numbers = {1}), 0, NULL).is_done);
    assert_int_equal(result_number(reserve(&r), 0), 1);
  }
  replica_free(&r);
}

static void the_check_finds_a_damaged_queue(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  run(&r, HOLT_OP_PUT, ARGS(.texts = {TEXT("key")}));
  reserve(&r);
  struct holt_object *queue = holt_collections_find(r.c, "q");
  struct holt_tree *trees[] = {&queue->sides[0], &queue->sides[1], &queue->due, &queue->index};
  for (size_t i = 0; i < sizeof trees / sizeof trees[0]; i++) {
    struct holt_tree intact = *trees[i];
    *trees[i] = (struct holt_tree){0};
    assert_non_null(holt_queue_check(queue));
    *trees[i] = intact;
  }
  replica_free(&r);
}

static void a_hold_outlasts_destroys_and_snapshots_and_leaves_nothing_behind(void **state) {
  (void)state;
  const struct holt_op_args keyed = {.texts = {TEXT("k")}};
  struct replica r = replica_new(5);
  uint64_t bytes = holt_collections_bytes(r.c);
  run(&r, HOLT_OP_PUT, &keyed);
  reserve(&r);
  for (int round = 0; round < 2; round++) {
    run(&r, HOLT_OP_DESTROY, &NO_ARGS);
    restart(&r);
    run(&r, HOLT_OP_REPLACE, &NO_ARGS);
    run(&r, HOLT_OP_DESTROY, &NO_ARGS);
    reserve(&r);
    assert_null(holt_collections_find(r.c, "q"));
    run(&r, HOLT_OP_PUT, &keyed);
    assert_int_equal(holt_collections_find(r.c, "q")->tree.count, 0);
  }
  run(&r, HOLT_OP_DESTROY, &NO_ARGS);
  r.now_ms += LEASE_MS;
  holt_collections_advance(r.c, ++r.revision, r.now_ms);
  assert_int_equal(holt_collections_bytes(r.c), bytes);
  assert_int_equal(holt_collections_due_ms(r.c), UINT64_MAX);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_purge_sends_its_replies_in_steps_that_outlast_snapshots),
      cmocka_unit_test(numbers_outlast_more_destroys_than_the_table_of_floors_holds),
      cmocka_unit_test(a_restored_state_of_version_4_numbers_from_its_epoch_after_the_upgrade),
      cmocka_unit_test(an_import_holds_replies_back_while_its_jobs_arrive),
      cmocka_unit_test(a_hold_outlasts_clears_and_ends_with_its_lease_or_an_unreserve),
      cmocka_unit_test(a_hold_outlasts_destroys_and_snapshots_and_leaves_nothing_behind),
      cmocka_unit_test(a_letter_of_version_4_comes_back_with_a_new_number_that_it_then_keeps),
      cmocka_unit_test(the_check_finds_a_damaged_queue),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
