/* An ordered store whose file rots: damage costs what it hits, and writing goes on. */
/* Tags: tsan */
#include "kv_numbers.h"

enum { COUNT = 2000, PAGE = HOLT__KV_PAGE, PER_PAGE = 40, ROOTS = 3 /* pages: schema, stamp, list */ };

/* Returns the pages of its file. */
static uint64_t fill(struct machine *m) {
  assert_int_equal(open_numbers(m), 0);
  assert_int_equal(holt_kv_keep(m->kv, holt_buf_text("key"), &m->err), 0);
  assert_int_equal(put_numbers(m, 0, COUNT), 0);
  uint64_t pages = holt_kv_size_bytes(m->kv) / PAGE;
  close_kv(m);
  return pages;
}

/* As its owner would: read all, start again if something is amiss, put it back. Returns how many were left.
 */
static int64_t recover(struct machine *m) {
  if (open_numbers(m) != 0) fail_msg("%s", m->err.message);
  if (numbers_below(m, COUNT) < COUNT) holt_kv_suspect(m->kv);
  if (holt_kv_is_damaged(m->kv)) {
    close_kv(m);
    assert_int_equal(open_numbers(m), 0);
  }
  int64_t left = numbers_below(m, COUNT);
  assert_int_equal(put_numbers(m, 0, COUNT + 100), 0);
  assert_int_equal(numbers_below(m, COUNT + 100), COUNT + 100);
  end(m);
  return left;
}

static void test_pages_of_noise_cost_their_own_values_also_if_the_rebuild_is_cut_short(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(seeds_or(100)); seed++) {
    struct machine m;
    struct holt_rand rand;
    struct holt_sim_disk *disk = begin_seeded(&m, &rand, seed);
    uint64_t pages = fill(&m);
    for (int hit = 0; hit < 3; hit++) {
      uint64_t page = ROOTS + holt_rand_below(&rand, pages - ROOTS);
      for (int i = 0; i < 8 * PAGE; i++)
        holt_sim_disk_flip(disk, HOLT__KV_FILE, page * 8 * PAGE + holt_rand_below(&rand, 8 * PAGE));
    }
    holt_sim_disk_fade(disk, holt_rand_below(&rand, 4 * pages));
    open_numbers(&m);
    cut_power(&m);
    assert_in_range(recover(&m), COUNT - 3 * PER_PAGE, COUNT - 1);
  }
}

static void test_any_flipped_bit_leaves_a_store_that_works(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(seeds_or(200)); seed++) {
    struct machine m;
    struct holt_rand rand;
    struct holt_sim_disk *disk = begin_seeded(&m, &rand, seed);
    uint64_t pages = fill(&m), page = holt_rand_below(&rand, seed % 4 == 0 ? ROOTS : pages);
    holt_sim_disk_flip(disk, HOLT__KV_FILE,
                       page * 8 * PAGE + holt_rand_below(&rand, 8 * (seed % 3 == 0 ? PAGE : 200)));
    assert_in_range(recover(&m), page < ROOTS ? 0 : COUNT - PER_PAGE, COUNT);
  }
}

static void test_a_file_cut_short_keeps_its_beginning(void **state) {
  (void)state;
  for (uint64_t tenths = 1; tenths < 10; tenths += sample_step(4)) {
    struct machine m;
    struct holt_rand rand;
    struct holt_sim_disk *disk = begin_seeded(&m, &rand, tenths);
    holt_sim_disk_truncate(disk, HOLT__KV_FILE, fill(&m) * PAGE * tenths / 10);
    assert_in_range(recover(&m), COUNT * tenths / 10 - 100, COUNT * tenths / 10 + 100);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(test_pages_of_noise_cost_their_own_values_also_if_the_rebuild_is_cut_short),
      cmocka_unit_test(test_any_flipped_bit_leaves_a_store_that_works),
      cmocka_unit_test(test_a_file_cut_short_keeps_its_beginning),
  };
  return cmocka_run_group_tests_name("kv_damage", tests, NULL, NULL);
}
