/* Giving back the jobs of a reserve from a digest. spec/cluster/health_spec.lua shows it in a cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/rand.h"
#include "objects/collections/collections.h"
#include "objects/jobs/give_back.h"
#include "objects/jobs/jobs.h"

static struct holt_buf bytes_of(const struct holt_writer *writer) {
  return holt_buf(writer->data, writer->len);
}

/* The operation `first`, and then two reserves of 700 ms. */
static struct holt_writer command_with(uint8_t first) {
  struct holt_writer out = {0};
  struct holt_command command;
  struct holt_op_args args = {.numbers = {700}};
  holt_command_begin(&command, &holt_jobs_model, &out, false);
  holt_command_object(&command, HOLT_KIND_QUEUE, "mail", holt_buf(NULL, 0));
  holt_command_op_args(&command, 0, first, &args);
  for (int i = 0; i < 2; i++) holt_command_op_args(&command, 0, HOLT_OP_RESERVE, &args);
  holt_command_end(&command);
  return out;
}

static void only_a_reserve_with_at_most_an_ack_is_given_back(void **state) {
  (void)state;
  struct holt_writer with_ack = command_with(HOLT_OP_ACK), with_put = command_with(HOLT_OP_PUT);
  assert_int_equal(holt_reserve_lease_ms(&holt_jobs_model, bytes_of(&with_ack)), 700);
  assert_int_equal(holt_reserve_lease_ms(&holt_jobs_model, bytes_of(&with_put)), 0);
  holt_writer_free(&with_ack);
  holt_writer_free(&with_put);
}

static void check_answer(const struct holt_give_back *back, bool is_acknowledged) {
  struct holt_answer answer;
  struct holt_result result;
  assert_int_equal(holt_answer_read(&answer, bytes_of(&back->answer)), 0);
  for (int i = 0; i < 3; i++) {
    assert_int_equal(holt_answer_next(&answer, &result), 0);
    assert_int_equal(result.is_done, i == 0 && is_acknowledged);
  }
}

static void a_random_digest_is_refused_or_leaves_the_caller_no_job(void **state) {
  (void)state;
  struct holt_writer reserve = command_with(HOLT_OP_ACK);
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  for (int round = 0; round < 20000; round++) {
    uint8_t digest[70];
    struct holt_give_back back;
    for (size_t i = 0; i < sizeof digest; i++) digest[i] = (uint8_t)(holt_rand_below(&rand, 3) * 127);
    size_t len = 1 + holt_rand_below(&rand, sizeof digest);
    int rc = holt_reserve_give_back(&holt_jobs_model, bytes_of(&reserve), holt_buf(digest, len), &back);
    assert_int_equal(rc, len == 51 ? 0 : HOLT_EPROTOCOL);
    if (rc != 0) continue;
    assert_int_equal(back.command.len > 0, digest[17] != 0 || digest[34] != 0);
    check_answer(&back, digest[0] != 0);
    holt_writer_free(&back.command);
    holt_writer_free(&back.answer);
  }
  holt_writer_free(&reserve);
}

static void each_job_of_a_batch_is_given_back(void **state) {
  (void)state;
  enum { RESULT_BYTES = 17, NACK_BYTES = 2 + 4 * 8 + 2 * 2 };
  struct holt_writer reserve = {0};
  struct holt_command command;
  struct holt_op_args three = {.numbers = {700, UINT64_C(2) << HOLT_RESERVE_MORE_SHIFT}};
  holt_command_begin(&command, &holt_jobs_model, &reserve, false);
  holt_command_object(&command, HOLT_KIND_QUEUE, "mail", holt_buf(NULL, 0));
  holt_command_end(&command);
  size_t head_bytes = reserve.len;
  holt_command_op_args(&command, 0, HOLT_OP_RESERVE, &three);
  uint8_t digest[4 * RESULT_BYTES] = {0};
  for (size_t count = 1; count <= 4; count++) {
    struct holt_give_back back;
    digest[(count - 1) * RESULT_BYTES] = 1;
    int rc = holt_reserve_give_back(&holt_jobs_model, bytes_of(&reserve),
                                    holt_buf(digest, count * RESULT_BYTES), &back);
    assert_int_equal(rc, count <= 3 ? 0 : HOLT_EPROTOCOL);
    if (rc == 0) assert_int_equal(back.command.len, head_bytes + count * NACK_BYTES);
    holt_writer_free(&back.command);
    holt_writer_free(&back.answer);
  }
  holt_writer_free(&reserve);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(only_a_reserve_with_at_most_an_ack_is_given_back),
      cmocka_unit_test(a_random_digest_is_refused_or_leaves_the_caller_no_job),
      cmocka_unit_test(each_job_of_a_batch_is_given_back),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
