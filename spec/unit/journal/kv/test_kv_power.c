/* The power fails at any operation of an ordered store on a simulated disk: while it is made, commits,
 * checkpoints or compacts. What was not synced is lost, torn, or there in any sectors. */
#include "kv_numbers.h"

enum { CUTS = 8 };

/* Until the disk is dead. Numbers below `*told` were acknowledged; returns the end of those that were tried.
 */
static int64_t write_until_cut(struct machine *m, struct holt_sim_disk *disk, struct holt_rand *rand,
                               int64_t *told) {
  for (;;) {
    struct script compaction = {.m = m};
    int64_t tried = *told + 1 + (int64_t)holt_rand_below(rand, 30);
    if (holt_rand_below(rand, 50) == 0)
      holt_sim_disk_fail(disk, holt_rand_below(rand, 2) ? HOLT_FILE_SYNC : HOLT_FILE_WRITE,
                         (unsigned)holt_rand_below(rand, 3), HOLT_ENOSPC, 700);
    int rc = put_numbers(m, *told, tried);
    if (rc == HOLT_ENOSPC) rc = put_numbers(m, *told, tried);
    if (rc != 0) return tried;
    *told = tried;
    if (holt_rand_below(rand, 400) != 0) continue;
    assert_int_equal(holt_kv_compact(m->kv, on_done, &compaction), 0);
    while (compaction.told == 0) holt_env_turn(m->env, true);
  }
}

/* Ten seeds may not show both outcomes of a cut: an unconfirmed write that is kept, and one that is lost. */
static bool needs_more_seeds(uint64_t seed, unsigned kept, unsigned lost) {
  if (is_short_run()) return false;
  return seed <= last_seed(100) && (kept == 0 || lost == 0);
}

static void test_what_was_told_outlives_the_power(void **state) {
  unsigned kept = 0, lost = 0;
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(seeds_or(100)) || needs_more_seeds(seed, kept, lost);
       seed++) {
    struct machine m;
    struct holt_rand rand;
    struct holt_sim_disk *disk = begin_seeded(&m, &rand, seed);
    int64_t told = 0;
    for (int cut = 0; cut < CUTS; cut++) {
      holt_sim_disk_fade(disk, holt_rand_below(&rand, cut % 3 == 0 ? 60 : 8000));
      int64_t tried = cut > 0 || open_numbers(&m) == 0 ? write_until_cut(&m, disk, &rand, &told) : told;
      holt_sim_disk_fail(disk, 0, 0, 0, 0);
      cut_power(&m);
      if (open_numbers(&m) != 0) fail_msg("seed %d: %s", (int)seed, m.err.message);
      int64_t found = numbers_below(&m, tried);
      if (holt_kv_rebuilds(m.kv) != 0 || (found != told && found != tried))
        fail_msg("seed %d, cut %d: %d were told, %d tried, %d found", (int)seed, cut, (int)told, (int)tried,
                 (int)found);
      kept += found > told;
      lost += found < tried;
      told = found;
    }
    end(&m);
  }
  assert_true(is_short_run() || (kept > 0 && lost > 0));
}

static void test_what_was_refused_does_not_come_back(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 30; seed++) {
    struct machine m;
    struct holt_rand rand;
    struct holt_sim_disk *disk = begin_seeded(&m, &rand, seed);
    assert_int_equal(open_numbers(&m), 0);
    holt_sim_disk_fail(disk, HOLT_FILE_SYNC, 0, seed % 2 == 0 ? HOLT_ENOSPC : HOLT_EIO, 0);
    assert_int_not_equal(put_numbers(&m, 0, 10), 0);
    cut_power(&m);
    assert_int_equal(open_numbers(&m), 0);
    assert_int_equal(numbers_below(&m, 10), 0);
    end(&m);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {cmocka_unit_test(test_what_was_told_outlives_the_power),
                                     cmocka_unit_test(test_what_was_refused_does_not_come_back)};
  return cmocka_run_group_tests_name("kv_power", tests, NULL, NULL);
}
