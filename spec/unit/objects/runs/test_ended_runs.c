/* Near the quota ended runs are trimmed, alike at all members, whatever bytes their entries have. */
#include <stdio.h>
#include <string.h>

#include "base/rand.h"
#include "objects/collections/quota.h"
#include "objects/runs/ended_run.h"
#include "objects/runs/replica.h"
#include "objects/runs/search.h"

#define KEPT "\xa5value\xd9\x02ok\xa6parent\x81\xa2id\x92\xcd\x01\x01\xc2"
static const char WHOLE[] = "\x84\xa5input\xb4twenty bytes of text" KEPT "\xa5steps\xc4\x03one";
static const char TRIMMED[] = "\xde\x00\x04" KEPT "\xa5steps\xa1\x90\xa7trimmed\xc3";
static const char *const MAPS[] = {"workflow.b.runs", "workflow.a.runs", "workflow.a.b.runs"};

static void end_run(struct replica *r, const char *map, const char *key, uint64_t keep_ms) {
  struct holt_op_args args = {.key = holt_buf_text(key), .value = holt_buf_text(WHOLE), .numbers = {keep_ms}};
  replica_run(r, HOLT_KIND_MAP, map, HOLT_OP_SET, &args, HOLT_OP_TOUCH, &args);
}

static bool is_trimmed(const struct replica *r, const char *map, const char *key) {
  const struct holt_item *entry = holt_tree_get(&holt_collections_find(r->c, map)->tree, holt_buf_text(key));
  assert_non_null(entry);
  return entry->value_len == sizeof TRIMMED - 1 &&
         memcmp(holt_item_value(entry).data, TRIMMED, entry->value_len) == 0;
}

static void only_ended_runs_are_trimmed_and_only_from_version_5_on(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  end_run(&r, MAPS[0], "failed:1", 5000);
  end_run(&r, MAPS[0], "open:2", 5000);
  end_run(&r, MAPS[2], "done:3", 5000);
  holt_collections_set_quota(r.c, (struct holt_quota){.max_bytes = 1000});
  replica_pass(&r, 1);
  assert_false(is_trimmed(&r, MAPS[0], "failed:1"));
  holt_collections_set_version(r.c, 5);
  replica_pass(&r, 1);
  assert_true(is_trimmed(&r, MAPS[0], "failed:1"));
  assert_false(is_trimmed(&r, MAPS[0], "open:2"));
  assert_false(is_trimmed(&r, MAPS[2], "done:3"));
  assert_int_equal(holt_collections_due_ms(r.c), r.now_ms - 2 + 5000);
  replica_free(&r);
}

static void a_member_with_a_snapshot_trims_the_same_runs(void **state) {
  (void)state;
  static const uint8_t OPS[] = {HOLT_OP_REMOVE, HOLT_OP_SET, HOLT_OP_TOUCH};
  const struct holt_quota quota = {.max_bytes = 30000};
  struct replica both[] = {replica_new(5), replica_new(5)};
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  holt_collections_set_quota(both[0].c, quota);
  for (int step = 0; step < 3000; step++) {
    if (step % 20 == 0) {
      holt_collections_free(both[1].c);
      both[1].c = replica_copy(both[0].c);
      holt_collections_stand(both[1].c, both[0].revision, both[0].now_ms);
      holt_collections_set_quota(both[1].c, quota);
    }
    char key[16];
    snprintf(key, sizeof key, "done:%d", (int)holt_rand_below(&rand, 40));
    const char *map = MAPS[holt_rand_below(&rand, 2)];
    uint64_t choice = holt_rand_below(&rand, 10), keep_ms = holt_rand_below(&rand, 300);
    struct holt_op_args args = {
        .key = holt_buf_text(key), .value = holt_buf_text(WHOLE), .numbers = {keep_ms}};
    for (struct replica *r = both; r < both + 2; r++) {
      if (step % 500 == 0) replica_run(r, HOLT_KIND_MAP, map, HOLT_OP_CLEAR, &args, 0, NULL);
      if (choice < sizeof OPS)
        replica_run(r, HOLT_KIND_MAP, map, OPS[choice], &args, 0, NULL);
      else
        end_run(r, map, key, keep_ms);
      replica_pass(r, 1);
    }
    assert_int_equal(holt_collections_hash(both[1].c), holt_collections_hash(both[0].c));
    assert_int_equal(holt_collections_bytes(both[1].c), holt_collections_bytes(both[0].c));
  }
  replica_free(&both[0]);
  replica_free(&both[1]);
}

static const char LISTED[] = "\x85\xa5state\xa4"
                             "done\xa6tenant\xa1t\xa5"
                             "ended\x07\xa5steps\xa1\x90"
                             "\xa6parent\x82\xa2id\xa1p\xa8workflow\xa1w";

static bool count_cb(void *arg, struct holt_buf found) {
  assert_int_equal(found.data[found.len - 1], '1');
  ++*(int *)arg;
  return true;
}

/* In how many of the five lists of LISTED the run "1" is. */
static int count_lists(struct holt_collections *c) {
  const struct holt_object *map = holt_collections_find(c, MAPS[0]);
  int count = 0;
  for (int i = 0; i < 4; i++) {
    struct holt_run_list list = {.tenant = holt_buf_text(i & 1 ? "t" : ""), .is_by_time = i & 2};
    holt_runs_find(map, &list, holt_buf(NULL, 0), count_cb, &count);
  }
  holt_runs_find_children(map, holt_buf_text("w"), holt_buf_text("p"), count_cb, &count);
  return count;
}

static void a_run_stays_listed_through_an_upgrade_a_trim_and_a_snapshot_until_it_expires(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  struct holt_op_args args = {
      .key = holt_buf_text("done:1"), .value = holt_buf_text(LISTED), .numbers = {5000}};
  replica_run(&r, HOLT_KIND_MAP, MAPS[0], HOLT_OP_SET, &args, HOLT_OP_TOUCH, &args);
  assert_int_equal(count_lists(r.c), 5);
  uint64_t before_bytes = holt_collections_bytes(r.c);
  holt_collections_set_version(r.c, 6);
  assert_true(holt_collections_bytes(r.c) > before_bytes);
  holt_collections_set_quota(r.c, (struct holt_quota){.max_bytes = 1000});
  replica_pass(&r, 1);
  const struct holt_object *map = holt_collections_find(r.c, MAPS[0]);
  assert_false(holt__ended_run_is_whole(holt_item_value(holt_tree_first(&map->tree))));
  assert_int_equal(count_lists(r.c), 5);
  struct holt_collections *copy = replica_copy(r.c);
  assert_int_equal(count_lists(copy), 5);
  assert_int_equal(holt_collections_bytes(copy), holt_collections_bytes(r.c));
  holt_collections_free(copy);
  replica_pass(&r, 5000);
  assert_int_equal(map->index.count + map->searched_bytes, 0);
  replica_free(&r);
}

static void any_bytes_can_be_read_for_the_lists(void **state) {
  (void)state;
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  for (int round = 0; round < 50000; round++) {
    size_t len = round % 2 ? strlen(LISTED) : 1 + holt_rand_below(&rand, strlen(LISTED));
    uint8_t *bytes = malloc(len);
    memcpy(bytes, LISTED, len);
    for (int i = 0; i < 2; i++) bytes[holt_rand_below(&rand, len)] = (uint8_t)holt_rand_below(&rand, 256);
    struct holt__ended_run run = holt__ended_run_read(holt_buf(bytes, len));
    assert_true(run.state.len + run.tenant.len + run.parent_workflow.len + run.parent_id.len < len);
    free(bytes);
  }
}

static void damaged_values_are_left_alone_or_trimmed_once(void **state) {
  (void)state;
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  for (int round = 0; round < 100000; round++) {
    size_t len = round % 2 ? strlen(WHOLE) : 1 + holt_rand_below(&rand, strlen(WHOLE));
    uint8_t *bytes = malloc(len);
    memcpy(bytes, WHOLE, len);
    for (int i = 0; i < 2; i++) bytes[holt_rand_below(&rand, len)] = (uint8_t)holt_rand_below(&rand, 256);
    struct holt_writer out = {0};
    if (holt__ended_run_is_whole(holt_buf(bytes, len))) holt__ended_run_trim(holt_buf(bytes, len), &out);
    assert_false(holt__ended_run_is_whole(holt_buf(out.data, out.len)));
    holt_writer_free(&out);
    free(bytes);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(only_ended_runs_are_trimmed_and_only_from_version_5_on),
      cmocka_unit_test(a_member_with_a_snapshot_trims_the_same_runs),
      cmocka_unit_test(a_run_stays_listed_through_an_upgrade_a_trim_and_a_snapshot_until_it_expires),
      cmocka_unit_test(any_bytes_can_be_read_for_the_lists),
      cmocka_unit_test(damaged_values_are_left_alone_or_trimmed_once)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
