/* The record of what scripts have declared is bounded, and goes through a snapshot. */
#include <stdio.h>

#include "objects/collections/quota.h"
#include "objects/jobs/format/declared.h"
#include "objects/jobs/replica.h"

/* Returns the rate that the queue has afterwards. */
static uint64_t declare(struct replica *r, const char *node, bool is_member, uint64_t rate) {
  uint8_t numbers[HOLT_PAGE_BYTES];
  for (size_t i = 0; i < HOLT_PAGE_NUMBERS; i++)
    holt_put_u64(numbers + 8 * i, i == HOLT_OPTION_RATE ? rate : HOLT_JOB_NONE);
  struct holt_op_args args = {.numbers = {is_member},
                              .texts = {[1] = holt_buf(numbers, sizeof numbers), holt_buf_text(node)}};
  replica_run(r, HOLT_KIND_QUEUE, "q", HOLT_OP_DECLARE, &args, 0, NULL);
  struct holt_queue_options stored;
  holt_queue_options(holt_collections_find(r->c, "q"), &stored);
  return stored.numbers[HOLT_OPTION_RATE];
}

static void a_thousand_clients_take_little_room_and_displace_no_member(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  assert_int_equal(declare(&r, "member", true, 5), 5);
  uint64_t bytes = holt_collections_bytes(r.c);
  for (int i = 0; i < 1000; i++) {
    char name[16];
    snprintf(name, sizeof name, "c%d", i);
    assert_int_equal(declare(&r, name, false, 7), 7);
  }
  assert_true(holt_collections_bytes(r.c) < bytes + 4096);
  struct replica copy = {.c = replica_copy(r.c), .revision = r.revision, .now_ms = r.now_ms};
  holt_collections_stand(copy.c, r.revision, r.now_ms);
  assert_int_equal(declare(&copy, "member", true, 5), 7);
  assert_int_equal(declare(&copy, "member", true, 6), 6);
  replica_free(&copy);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_thousand_clients_take_little_room_and_displace_no_member),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
