/* Semaphores: never more holders than the limit, turns in order, fences that rise; and writes that a fence
 * keeps out. */
#include "base/rand.h"
#include "replica.h"

struct turn {
  bool is_held;
  uint64_t ticket, fence, ends_ms;
};

static struct turn read_turn(struct holt_result result) {
  struct holt_reader in = holt_reader(result.value);
  struct turn turn = {.is_held = result.is_done};
  turn.ticket = holt_read_u64(&in);
  turn.fence = holt_read_u64(&in);
  turn.ends_ms = holt_read_u64(&in);
  assert_false(in.failed);
  return turn;
}

static struct holt_result ask(struct replica *r, uint8_t op, uint64_t a, uint64_t b, uint64_t c) {
  struct holt_op_args args = {.numbers = {a, b, c, 1}, .texts = {holt_buf_text("n1")}};
  return replica_run(r, HOLT_KIND_SEMAPHORE, "door", op, &args, 0, NULL);
}

static struct turn acquire(struct replica *r, uint64_t ttl_ms, uint64_t wait_ms, uint64_t limit) {
  return read_turn(ask(r, HOLT_OP_ACQUIRE, ttl_ms, wait_ms, limit));
}

/* Wait for a minute, with a lease. `ticket` 0: at the end of the queue. */
static struct turn wait_leased(struct replica *r, uint64_t ttl_ms, uint64_t limit, uint64_t ticket) {
  struct holt_op_args args = {.numbers = {ttl_ms, 60000, limit, 1, ticket}, .texts = {holt_buf_text("n1")}};
  return read_turn(replica_run(r, HOLT_KIND_SEMAPHORE, "door", HOLT_OP_WAIT, &args, 0, NULL));
}

static void the_next_in_line_gets_its_turn_when_the_holder_is_gone(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct turn first = acquire(&r, 100, 0, 1);
  assert_true(first.is_held);
  assert_false(acquire(&r, 100, 0, 1).is_held);
  struct turn second = acquire(&r, 100, 1000, 1), third = acquire(&r, 100, 1000, 1);
  assert_false(second.is_held);
  assert_int_equal(second.fence, 0);
  assert_true(ask(&r, HOLT_OP_RELEASE, first.ticket, 0, 0).is_done);
  struct turn renewed = read_turn(ask(&r, HOLT_OP_RENEW, second.ticket, 100, 0));
  assert_true(renewed.is_held);
  assert_true(renewed.fence > first.fence);
  replica_pass(&r, 100); /* it said nothing: its time is over */
  assert_false(ask(&r, HOLT_OP_RENEW, second.ticket, 100, 0).is_done);
  assert_true(read_turn(ask(&r, HOLT_OP_RENEW, third.ticket, 100, 0)).fence > renewed.fence);
  replica_free(&r);
}

static void a_higher_limit_lets_others_in_also_when_who_brings_it_is_refused(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  assert_true(acquire(&r, 1000, 0, 1).is_held);
  struct turn second = acquire(&r, 1000, 1000, 1);
  assert_false(second.is_held);
  assert_false(acquire(&r, 1000, 0, 2).is_held); /* others wait already */
  assert_true(ask(&r, HOLT_OP_RENEW, second.ticket, 1000, 0).is_done);
  replica_free(&r);
}

static void there_are_never_more_holders_than_the_limit(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 40; seed++) {
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    bool has_leases = seed % 2 == 0;
    struct replica r = replica_new(has_leases ? 6 : 2);
    uint64_t tickets[2000] = {0}, limit = 1 + seed % 3, fence = 0;
    int count = 0;
    for (int step = 0; step < 2000; step++) {
      uint64_t dice = holt_rand_below(&rand, has_leases ? 14 : 10);
      uint64_t ticket = count > 0 ? tickets[holt_rand_below(&rand, (uint64_t)count)] : 0;
      if (dice < 4) {
        struct turn turn = acquire(&r, 1 + holt_rand_below(&rand, 50), holt_rand_below(&rand, 60), limit);
        if (turn.ticket != 0) tickets[count++] = turn.ticket;
        if (turn.is_held) assert_true(turn.fence > fence);
        if (turn.is_held) fence = turn.fence;
      } else if (dice < 7) {
        ask(&r, HOLT_OP_RELEASE, ticket, 0, 0);
      } else if (dice < 8) {
        ask(&r, HOLT_OP_RENEW, ticket, 30, 0);
      } else if (dice < 10) {
        replica_pass(&r, holt_rand_below(&rand, 40));
      } else if (dice < 13) {
        struct turn turn = wait_leased(&r, 1 + holt_rand_below(&rand, 50), limit, dice == 10 ? 0 : ticket);
        if (turn.ticket != ticket) tickets[count++] = turn.ticket;
      } else {
        ask(&r, HOLT_OP_KEEP_WAITING, ticket, 30, 0);
      }
      const struct holt_object *door = holt_collections_find(r.c, "door");
      if (!door) continue;
      assert_true(door->tree.count <= limit);
      assert_true(door->tree.count == limit || door->sides[0].count == 0); /* nobody waits for nothing */
    }
    struct holt_collections *copy = replica_copy(r.c); /* goes on as the original would */
    assert_true(holt_collections_due_ms(copy) == holt_collections_due_ms(r.c));
    holt_collections_free(r.c);
    r.c = copy;
    replica_pass(&r, 1000);
    replica_pass(&r, 1000);
    assert_true(holt_collections_due_ms(r.c) == UINT64_MAX);
    replica_free(&r);
  }
}

static bool keeps_waiting(struct replica *r, struct turn turn) {
  return ask(r, HOLT_OP_KEEP_WAITING, turn.ticket, 100, 0).is_done;
}

static struct turn claim(struct replica *r, struct turn turn) {
  return read_turn(ask(r, HOLT_OP_RENEW, turn.ticket, 100, 0));
}

static void all_dead_waiters_are_gone_after_one_lease(void **state) {
  (void)state;
  struct replica r = replica_new(6);
  struct turn holder = wait_leased(&r, 100, 1, 0);
  replica_pass(&r, 30);
  for (int i = 0; i < 50; i++) assert_false(wait_leased(&r, 100, 1, 0).is_held);
  struct turn live = wait_leased(&r, 100, 1, 0);
  replica_pass(&r, 70); /* The first dead waiter gets the place. */
  assert_true(keeps_waiting(&r, live));
  replica_pass(&r, 29);
  assert_false(claim(&r, live).is_held);
  replica_pass(&r, 1);
  assert_true(claim(&r, live).fence > holder.fence);
  replica_free(&r);
}

static void a_slow_waiter_returns_to_its_position(void **state) {
  (void)state;
  struct replica r = replica_new(6);
  struct turn holder = acquire(&r, 10000, 0, 1), slow = wait_leased(&r, 100, 1, 0);
  struct turn later = acquire(&r, 100, 60000, 1); /* It has no lease, as a waiter of 0.4.0. */
  replica_pass(&r, 5000);
  assert_false(keeps_waiting(&r, slow));
  assert_false(keeps_waiting(&r, later));
  assert_true(wait_leased(&r, 100, 1, slow.ticket).ticket == slow.ticket);
  assert_true(ask(&r, HOLT_OP_RELEASE, holder.ticket, 0, 0).is_done);
  assert_true(claim(&r, slow).is_held);
  assert_true(ask(&r, HOLT_OP_RELEASE, slow.ticket, 0, 0).is_done);
  assert_true(claim(&r, later).is_held);
  assert_int_equal(wait_leased(&r, 100, 1, later.ticket + 1000).ticket, 0); /* It was never given. */
  replica_free(&r);
}

static void a_waiter_that_never_claims_its_place_has_it_for_one_lease(void **state) {
  (void)state;
  struct replica r = replica_new(6);
  struct turn holder = acquire(&r, 100, 0, 1), hung = wait_leased(&r, 100, 1, 0);
  assert_true(ask(&r, HOLT_OP_RELEASE, holder.ticket, 0, 0).is_done);
  replica_pass(&r, 99);
  assert_true(keeps_waiting(&r, hung));
  replica_pass(&r, 1);
  assert_null(holt_collections_find(r.c, "door"));
  assert_true(wait_leased(&r, 100, 1, hung.ticket).is_held);
  replica_free(&r);
}

static void late_requests_of_a_waiter_do_not_shorten_its_lease_as_a_holder(void **state) {
  (void)state;
  struct replica r = replica_new(6);
  struct turn holder = acquire(&r, 100, 0, 1), next = wait_leased(&r, 100, 1, 0);
  assert_true(ask(&r, HOLT_OP_RELEASE, holder.ticket, 0, 0).is_done);
  uint64_t fence = read_turn(ask(&r, HOLT_OP_RENEW, next.ticket, 1000, 0)).fence;
  assert_false(keeps_waiting(&r, next));
  assert_true(wait_leased(&r, 100, 1, next.ticket).fence == fence);
  replica_pass(&r, 999);
  assert_true(claim(&r, next).fence == fence);
  replica_free(&r);
}

static void the_leases_of_waiters_are_in_a_snapshot(void **state) {
  (void)state;
  struct replica r = replica_new(6);
  acquire(&r, 10000, 0, 1);
  struct turn dead = wait_leased(&r, 100, 1, 0);
  struct holt_collections *copy = replica_copy(r.c);
  holt_collections_free(r.c);
  r.c = copy;
  replica_pass(&r, 99);
  assert_true(claim(&r, dead).ticket == dead.ticket);
  replica_pass(&r, 1);
  assert_int_equal(claim(&r, dead).ticket, 0);
  replica_free(&r);
}

static uint8_t fenced_set(struct replica *r, uint64_t token) {
  struct holt_writer out = {0};
  struct holt_command command;
  struct holt_op_args args = {.numbers = {token}, .key = holt_buf_text("k"), .value = holt_buf_text("v")};
  holt_command_begin(&command, MODEL, &out, false);
  uint8_t map = holt_command_object(&command, HOLT_KIND_MAP, "map", holt_buf(NULL, 0));
  holt_command_condition(&command, map, HOLT_IF_FENCE, holt_buf(NULL, 0), holt_buf(NULL, 0), token);
  holt_command_op_args(&command, map, HOLT_OP_FENCE, &args);
  holt_command_op_args(&command, map, HOLT_OP_SET, &args);
  holt_command_end(&command);
  r->answer.len = 0;
  holt_collections_apply(r->c, ++r->revision, holt_buf(out.data, out.len), &r->answer);
  holt_writer_free(&out);
  assert_int_equal(holt_answer_read(&r->read, holt_buf(r->answer.data, r->answer.len)), 0);
  return r->read.type;
}

static void a_write_with_an_older_fence_is_kept_out(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  assert_int_equal(fenced_set(&r, 10), HOLT_ANSWER_DONE);
  assert_int_equal(fenced_set(&r, 10), HOLT_ANSWER_DONE);
  assert_int_equal(fenced_set(&r, 12), HOLT_ANSWER_DONE);
  assert_int_equal(fenced_set(&r, 11), HOLT_ANSWER_CONFLICT);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_next_in_line_gets_its_turn_when_the_holder_is_gone),
      cmocka_unit_test(a_higher_limit_lets_others_in_also_when_who_brings_it_is_refused),
      cmocka_unit_test(there_are_never_more_holders_than_the_limit),
      cmocka_unit_test(all_dead_waiters_are_gone_after_one_lease),
      cmocka_unit_test(a_slow_waiter_returns_to_its_position),
      cmocka_unit_test(a_waiter_that_never_claims_its_place_has_it_for_one_lease),
      cmocka_unit_test(late_requests_of_a_waiter_do_not_shorten_its_lease_as_a_holder),
      cmocka_unit_test(the_leases_of_waiters_are_in_a_snapshot),
      cmocka_unit_test(a_write_with_an_older_fence_is_kept_out),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
