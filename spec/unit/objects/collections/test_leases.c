/* Entries of maps that end with the hold of a lock. */
#include "base/rand.h"
#include "objects/collections/quota.h"
#include "replica.h"

enum { PIECE = 256 };

/* The result is both the ticket and the fence. */
static uint64_t acquire(struct replica *r, uint64_t ttl_ms) {
  struct holt_op_args args = {.numbers = {ttl_ms, 0, 1000}};
  return result_number(replica_run(r, HOLT_KIND_SEMAPHORE, "lock", HOLT_OP_ACQUIRE, &args, 0, NULL), 1);
}

static void change(struct replica *r, uint8_t kind, const char *name, uint8_t op, uint64_t number) {
  replica_run(r, kind, name, op, &(struct holt_op_args){.numbers = {number}}, 0, NULL);
}

static void set(struct replica *r, const char *map, uint64_t key, uint8_t then, uint64_t number) {
  struct holt_op_args args = {.key = holt_buf(&key, sizeof key), .numbers = {number, HOLT_TOUCH_WRITTEN}};
  replica_run(r, HOLT_KIND_MAP, map, HOLT_OP_SET, &args, then, &args);
}

static void restart(struct replica *r) {
  struct holt_collections *copy = replica_copy(r->c);
  holt_collections_stand(copy, r->revision, r->now_ms);
  holt_collections_free(r->c);
  r->c = copy;
}

static uint64_t bytes_written_by_last_command(struct replica *r) {
  uint64_t bytes = 0;
  const struct holt_object *object;
  for (size_t i = 0; (object = holt_collections_at(r->c, i)) != NULL; i++)
    for (int side = -1; side < HOLT_SIDES; side++) {
      struct holt_cursor cursor;
      holt_cursor_seek(&cursor, side < 0 ? &object->tree : &object->sides[side], holt_buf(NULL, 0));
      for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
        if (item->revision == r->revision) bytes += item->key_len + item->value_len;
    }
  return bytes;
}

static void no_step_grows_with_the_entries_of_a_lease(void **state) {
  (void)state;
  enum { COUNT = 10 * PIECE };
  struct replica r = replica_new(8);
  uint64_t fence = acquire(&r, 1000);
  set(&r, "map", 0, HOLT_OP_LEASE, fence);
  uint64_t first_bytes = bytes_written_by_last_command(&r);
  for (uint64_t key = 1; key < COUNT; key++) set(&r, "map", key, HOLT_OP_LEASE, fence);
  assert_int_equal(bytes_written_by_last_command(&r), first_bytes);
  change(&r, HOLT_KIND_SEMAPHORE, "lock", HOLT_OP_RELEASE, fence);
  assert_int_equal(bytes_written_by_last_command(&r), 0);
  for (size_t left = COUNT; left > 0; left -= PIECE) {
    restart(&r);
    assert_int_equal(holt_collections_find(r.c, "map")->tree.count, left);
    assert_int_equal(holt_collections_advance(r.c, ++r.revision, r.now_ms), PIECE);
  }
  assert_int_equal(holt_object_bytes(holt_collections_find(r.c, "map")), 0);
  assert_true(holt_collections_due_ms(r.c) == UINT64_MAX);
  replica_free(&r);
}

static void the_quota_counts_a_lease_and_admits_its_replacement(void **state) {
  (void)state;
  struct replica r = replica_new(8);
  uint64_t fence = acquire(&r, 1000);
  set(&r, "map", 1, HOLT_OP_LEASE, fence);
  set(&r, "map", 2, 0, 0);
  holt_collections_set_quota(r.c, (struct holt_quota){.max_bytes = holt_collections_bytes(r.c)});
  set(&r, "map", 1, HOLT_OP_LEASE, fence);
  assert_int_equal(r.read.type, HOLT_ANSWER_DONE);
  set(&r, "map", 2, HOLT_OP_LEASE, fence);
  assert_int_equal(r.read.code, HOLT_EQUOTA);
  replica_free(&r);
}

static void take_step(struct replica *r, uint64_t seed, uint64_t fences[3]) {
  struct holt_rand rand;
  holt_rand_seed(&rand, seed);
  uint64_t *fence = &fences[holt_rand_below(&rand, 3)];
  uint64_t key = holt_rand_below(&rand, 20);
  uint64_t draw = holt_rand_below(&rand, 50);
  const char *map = holt_rand_below(&rand, 2) ? "one" : "two";
  if (draw < 2)
    change(r, HOLT_KIND_MAP, map, draw == 0 ? HOLT_OP_CLEAR : HOLT_OP_DESTROY, 0);
  else if (draw < 6)
    change(r, HOLT_KIND_SEMAPHORE, "lock", draw == 2 ? HOLT_OP_DESTROY : HOLT_OP_RELEASE, *fence);
  else if (draw < 14)
    *fence = acquire(r, 100);
  else if (draw < 18)
    replica_pass(r, 30);
  else if (draw < 26)
    set(r, map, key, HOLT_OP_TOUCH, draw % 2 * 50);
  else
    set(r, map, key, HOLT_OP_LEASE, *fence);
}

static void members_from_the_log_and_from_snapshots_agree(void **state) {
  (void)state;
  struct replica a = replica_new(8), b = replica_new(8);
  uint64_t fences_a[3] = {0}, fences_b[3] = {0};
  for (uint64_t seed = 1; seed <= 2000; seed++) {
    take_step(&a, seed, fences_a);
    take_step(&b, seed, fences_b);
    if (seed % 3 == 0) restart(&b);
    assert_true(holt_collections_hash(a.c) == holt_collections_hash(b.c));
    assert_true(holt_collections_due_ms(a.c) == holt_collections_due_ms(b.c));
    assert_true(holt_collections_bytes(a.c) == holt_collections_bytes(b.c));
  }
  replica_free(&a);
  replica_free(&b);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(no_step_grows_with_the_entries_of_a_lease),
      cmocka_unit_test(the_quota_counts_a_lease_and_admits_its_replacement),
      cmocka_unit_test(members_from_the_log_and_from_snapshots_agree),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
