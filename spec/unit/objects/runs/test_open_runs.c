/* The entries that a worker gets with its lease are those of its run, whatever bytes an answer has. */
#include <string.h>

#include "base/rand.h"
#include "objects/runs/open_run.h"
#include "objects/runs/replica.h"

static const char MAP[] = "workflow.a.runs", QUEUE[] = "workflow.a.jobs";

#define BYTES(literal) holt_buf(literal, sizeof(literal) - 1)

static void set(struct replica *r, struct holt_buf key, struct holt_buf value) {
  struct holt_op_args args = {.key = key, .value = value};
  replica_run(r, HOLT_KIND_MAP, MAP, HOLT_OP_SET, &args, HOLT_OP_SET, &args);
}

static void a_run_has_its_head_and_records_and_none_of_its_neighbours(void **state) {
  (void)state;
  static const uint8_t LARGE[HOLT_OPEN_RUN_MAX];
  struct replica r = replica_new(5);
  set(&r, BYTES("open:r\0"), BYTES("head"));
  set(&r, BYTES("open:r\0step"), BYTES("record"));
  set(&r, BYTES("open:r2\0"), BYTES("neighbour"));
  set(&r, BYTES("open:r2\0step"), holt_buf(LARGE, sizeof LARGE));
  set(&r, BYTES("open:s\0step"), BYTES("no head"));
  const struct holt_object *map = holt_collections_find(r.c, MAP);
  struct holt_writer out = {0};
  assert_true(holt_open_run_write(map, BYTES("r"), &out));
  assert_false(holt_open_run_write(map, BYTES("r2"), &out));
  assert_false(holt_open_run_write(map, BYTES("s"), &out));
  assert_false(holt_open_run_write(map, BYTES("t"), &out));
  struct holt_reader in = holt_reader(holt_buf(out.data, out.len));
  for (int i = 0; i < 2; i++) {
    const char *value = i == 0 ? "head" : "record";
    assert_int_equal(holt_read_sized(&in).len, i == 0 ? 7 : 11);
    assert_memory_equal(holt_read_sized(&in).data, value, strlen(value));
    assert_true(holt_read_u64(&in) > 0);
  }
  assert_int_equal(holt_reader_left(&in), 0);
  holt_writer_free(&out);
  replica_free(&r);
}

static void random_results_are_no_leases(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  struct holt_op_args put = {.value = BYTES("job")};
  replica_run(&r, HOLT_KIND_QUEUE, QUEUE, HOLT_OP_PUT, &put, HOLT_OP_PUT, &put);
  set(&r, BYTES("open:r\0"), BYTES("head"));
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  for (int round = 0; round < 100000; round++) {
    size_t len = 1 + holt_rand_below(&rand, 40);
    uint8_t *bytes = malloc(len);
    for (size_t i = 0; i < len; i++) bytes[i] = holt_rand_below(&rand, 8) == 0;
    struct holt_result result = {.is_done = true, .has_value = true, .value = holt_buf(bytes, len)};
    assert_false(holt_leased_run_find(r.c, QUEUE, &result, &(struct holt_leased_run){0}));
    free(bytes);
  }
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_run_has_its_head_and_records_and_none_of_its_neighbours),
      cmocka_unit_test(random_results_are_no_leases)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
