/* Large items are hashed late, or never. The hash of the state must not show that. */
#include "base/rand.h"
#include "objects/collections/machine.h"
#include "replica.h"
#include "seeds.h"

enum { VALUE_BYTES_MAX = 400000, STEPS = 700 };

static uint8_t values[VALUE_BYTES_MAX + STEPS];

static void run(struct replica *replica, const char *map, uint8_t op, uint32_t key, struct holt_buf value) {
  struct holt_op_args args = {.key = holt_buf(&key, sizeof key), .value = value};
  replica_run(replica, HOLT_KIND_MAP, map, op, &args, 0, NULL);
}

static void assert_all_items_count(struct holt_collections *c) {
  const struct holt_object *map;
  for (size_t place = 0; (map = holt_collections_at(c, place)) != NULL; place++) {
    uint64_t sum = 0;
    struct holt_cursor cursor;
    holt_cursor_seek(&cursor, &map->tree, holt_buf(NULL, 0));
    for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
      sum += holt__item_hash(map, -1, item);
    assert_true(map->items_hash == sum);
  }
}

static uint8_t draw_op(struct holt_rand *rand) {
  uint64_t draw = holt_rand_below(rand, 300);
  if (draw == 0) return HOLT_OP_CLEAR;
  if (draw == 1) return HOLT_OP_DESTROY;
  return draw < 30 ? HOLT_OP_REMOVE : HOLT_OP_SET;
}

/* One replica is asked for its hash after each write, and the other only at the end. */
static void compare_replicas(uint64_t seed, uint32_t key_count, size_t value_bytes_max) {
  struct holt_rand rand;
  holt_rand_seed(&rand, seed);
  struct replica asked = replica_new(HOLT_COLLECTIONS_VERSION);
  struct replica quiet = replica_new(HOLT_COLLECTIONS_VERSION);
  for (size_t step = 0; step < STEPS; step++) {
    const char *map = holt_rand_below(&rand, 2) ? "a" : "b";
    uint8_t op = draw_op(&rand);
    uint32_t key = (uint32_t)holt_rand_below(&rand, key_count);
    size_t len = holt_rand_below(&rand, 5) ? value_bytes_max - step % 8 : holt_rand_below(&rand, 2000);
    run(&asked, map, op, key, holt_buf(values + step, len));
    run(&quiet, map, op, key, holt_buf(values + step, len));
    holt_collections_hash(asked.c);
  }
  struct holt_collections *loaded = replica_copy(asked.c);
  assert_true(holt_collections_hash(quiet.c) == holt_collections_hash(asked.c));
  assert_true(holt_collections_hash(loaded) == holt_collections_hash(asked.c));
  assert_all_items_count(quiet.c);
  holt_collections_free(loaded);
  replica_free(&asked);
  replica_free(&quiet);
}

static void the_hash_does_not_depend_on_when_it_is_asked_for(void **state) {
  (void)state;
  for (size_t i = 0; i < sizeof values; i++) values[i] = (uint8_t)holt_hash_u64(i);
  for (uint64_t seed = 1; seed <= sample_of(10, 1); seed++) {
    compare_replicas(seed, 4, HOLT_LARGE_VALUE_BYTES + 3);
    compare_replicas(seed, 1000, HOLT_LARGE_VALUE_BYTES + 10);
    compare_replicas(seed, 40, VALUE_BYTES_MAX);
  }
}

static void a_request_for_the_hash_finds_a_bounded_amount_of_work(void **state) {
  (void)state;
  struct replica replica = replica_new(HOLT_COLLECTIONS_VERSION);
  for (uint32_t key = 0; key < 400; key++) {
    run(&replica, "a", HOLT_OP_SET, key, holt_buf(values, key < 300 ? 20000 : VALUE_BYTES_MAX));
    assert_in_range(replica.c->unhashed_count, 1, 256);
    assert_in_range(replica.c->unhashed_bytes, 1, 16 << 20);
  }
  holt_collections_hash(replica.c);
  assert_int_equal(replica.c->unhashed_bytes, 0);
  assert_all_items_count(replica.c);
  replica_free(&replica);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_hash_does_not_depend_on_when_it_is_asked_for),
      cmocka_unit_test(a_request_for_the_hash_finds_a_bounded_amount_of_work),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
