/* Whole nodes under faults, in simulation: thousands of seeds, each a graph, a set of faults and a verdict.
 */
#include "unit.h"

#include "bus/graph/bug.h"
#include "sim/bus_sim.h"

unsigned holt_bus_bugs;

static unsigned seeds(void) {
  return (unsigned)cheap_seeds_or(3000, 20);
}

static void run_or_fail(const struct holt_bus_sim_config *config, struct holt_bus_sim_result *result) {
  char line[300];
  holt_bus_sim_run(config, result);
  if (result->is_ok) return;
  holt_bus_sim_describe(config, line);
  fail_msg("%s: %s", line, result->what);
}

static void every_seed_keeps_the_promises_of_the_bus(void **state) {
  (void)state;
  uint64_t first = first_seed();
  struct holt_bus_sim_result sum = {0};
  for (uint64_t seed = first; seed < first + seeds(); seed++) {
    struct holt_bus_sim_config config = holt_bus_sim_draw(seed);
    struct holt_bus_sim_result result;
    run_or_fail(&config, &result);
    sum.events += result.events;
    sum.emitted += result.emitted;
    sum.handled += result.handled;
    sum.lost += result.lost;
    sum.late += result.late;
    sum.duplicates += result.duplicates;
    sum.connects += result.connects;
  }
  printf("%u seeds, %llu simulated events: %llu emitted, %llu handled, %llu lost and told, %llu late, %llu "
         "duplicates "
         "thrown away, %llu handshakes\n",
         seeds(), (unsigned long long)sum.events, (unsigned long long)sum.emitted,
         (unsigned long long)sum.handled, (unsigned long long)sum.lost, (unsigned long long)sum.late,
         (unsigned long long)sum.duplicates, (unsigned long long)sum.connects);
  /* The faults must have bitten, or the seeds prove nothing. */
  if (seeds() < 100) return;
  assert_true(sum.lost > 0);
  assert_true(sum.duplicates > 0);
  assert_true(sum.late > 0);
}

/* The largest contexts also make events larger than the small windows. */
static void every_seed_keeps_them_with_trace_contexts(void **state) {
  (void)state;
  uint64_t first = first_seed();
  for (uint64_t seed = first; seed <= first + seeds() / 50; seed++) {
    struct holt_bus_sim_config config = holt_bus_sim_draw(seed);
    struct holt_bus_sim_result result;
    config.traced = true;
    config.steady =
        false; /* Its promise to lose nothing holds for events that are smaller than the window. */
    run_or_fail(&config, &result);
  }
}

enum kind { GRAPH, ORDERLY, FAULTS, DEATH, SLOW_STARTS, SLOW_STARTS_UNDER_FAULTS, LONG_START, ABSENT_GROUP };

static void run_fleet(uint64_t seed, enum kind kind, struct holt_bus_sim_result *result) {
  if (kind == DEATH)
    holt_bus_sim_run_death(seed, result);
  else if (kind == LONG_START)
    holt_bus_sim_run_long_start(seed, result);
  else if (kind == ABSENT_GROUP)
    holt_bus_sim_run_absent_group(seed, result);
  else if (kind == SLOW_STARTS || kind == SLOW_STARTS_UNDER_FAULTS)
    holt_bus_sim_run_slow_starts(seed, kind == SLOW_STARTS_UNDER_FAULTS, result);
  else
    holt_bus_sim_run_fleet(seed, kind == FAULTS, result);
}

/* Rare meetings of faults, beyond the seeds of a usual run. Returns how many are of this kind. */
static unsigned run_rare_fleets(enum kind kind) {
  static const struct {
    uint64_t seed;
    enum kind kind;
  } rare[] = {
      {139, FAULTS},      /* the chosen pool of a closing member has had only the origin */
      {5101, FAULTS},     /* a client dies at its next member before its events are handed over */
      {5215, FAULTS},     /* the former member of a client returns during the takeover */
      {525, FAULTS},      /* the same, and its greeting is still on the way */
      {386, ORDERLY},     /* a member stops again while a hole below its last checkpoint is open */
      {209, SLOW_STARTS}, /* a member has started before it knows the topics of clients */
      {718, SLOW_STARTS}, /* it stops again before it knows them */
      {848, SLOW_STARTS_UNDER_FAULTS}, /* a client moves to a member that has just started */
      {50, ABSENT_GROUP},              /* one node of the group knows another whose link is still paused */
      {308, ABSENT_GROUP},             /* the last node is back, and the others have not heard of it yet */
  };
  unsigned count = 0;
  for (size_t i = 0; i < sizeof rare / sizeof rare[0]; i++) {
    if (rare[i].kind != kind) continue;
    struct holt_bus_sim_result result;
    run_fleet(rare[i].seed, kind, &result);
    if (!result.is_ok) fail_msg("seed %llu: %s", (unsigned long long)rare[i].seed, result.what);
    count++;
  }
  return count;
}

/* Each kind has half of HOLT_SEEDS. A seed takes a tenth of a second, so a usual run has few. In a short run
 * the rare seeds count among them. */
static void run_fleets(enum kind kind) {
  unsigned count = (unsigned)(seeds_or(80) + 1) / 2;
  unsigned rare_count = run_rare_fleets(kind);
  if (is_short_run() && !has_first_seed()) count -= rare_count < count ? rare_count : count;
  uint64_t first = first_seed();
  unsigned long long handled = 0, lost = 0, failed = 0;
  for (uint64_t seed = first; seed < first + count; seed++) {
    struct holt_bus_sim_result result;
    run_fleet(seed, kind, &result);
    if (!result.is_ok) printf("seed %llu: %s\n", (unsigned long long)seed, result.what);
    failed += !result.is_ok;
    handled += result.handled;
    lost += result.lost;
  }
  printf("%u seeds: %llu handled, %llu in gaps\n", count, handled, lost);
  assert_int_equal(failed, 0);
  bool has_faults = kind == FAULTS || kind == DEATH || kind == SLOW_STARTS_UNDER_FAULTS;
  if (has_faults && seeds() >= 100) assert_true(lost > 0);
}

static void every_seed_keeps_all_events_of_a_fleet_through_orderly_changes(void **state) {
  (void)state;
  run_fleets(ORDERLY);
}

static void every_seed_keeps_or_reports_the_events_of_a_fleet_under_faults(void **state) {
  (void)state;
  run_fleets(FAULTS);
}

static void every_seed_keeps_or_reports_the_events_of_a_fleet_whose_node_stays_down(void **state) {
  (void)state;
  run_fleets(DEATH);
}

static void every_seed_keeps_all_events_of_a_fleet_through_slow_starts(void **state) {
  (void)state;
  run_fleets(SLOW_STARTS);
}

static void every_seed_keeps_or_reports_the_events_of_a_fleet_with_slow_starts_and_faults(void **state) {
  (void)state;
  run_fleets(SLOW_STARTS_UNDER_FAULTS);
}

static void every_seed_keeps_all_events_of_a_fleet_through_a_long_start_of_its_only_listener(void **state) {
  (void)state;
  run_fleets(LONG_START);
}

static void every_seed_keeps_all_events_of_a_fleet_whose_group_returns_late_to_a_restarted_hub(void **state) {
  (void)state;
  run_fleets(ABSENT_GROUP);
}

/* Rare meetings of faults, beyond the seeds of a usual run. */
static void rare_seeds_keep_them_too(void **state) {
  (void)state;
  static const struct {
    uint64_t seed;
    bool is_throttled;
  } rare[] = {
      {1141, true},   /* a relay restarts before a node beside the tree has heard a number of the origin */
      {5864, false},  /* the same */
      {4282, true},   /* a node's first advert comes within the millisecond in which a link falls */
      {15528, false}, /* the first session with a restarted node breaks at once */
  };
  for (size_t i = 0; i < sizeof rare / sizeof rare[0]; i++) {
    struct holt_bus_sim_config config = holt_bus_sim_draw(rare[i].seed);
    struct holt_bus_sim_result result;
    config.throttled = rare[i].is_throttled;
    run_or_fail(&config, &result);
  }
}

static void two_hundred_nodes_with_flapping_links_converge(void **state) {
  (void)state;
  unsigned count = seeds() / 600 + 1;
  for (uint64_t seed = 1; seed <= count; seed++) {
    struct holt_bus_sim_config config = holt_bus_sim_draw_large(seed);
    struct holt_bus_sim_result result;
    config.nodes = sample_of(config.nodes, 40);
    run_or_fail(&config, &result);
    printf("%u nodes, seed %llu: %llu simulated events, %llu handshakes, %llu handled, %llu lost and told\n",
           config.nodes, (unsigned long long)seed, (unsigned long long)result.events,
           (unsigned long long)result.connects, (unsigned long long)result.handled,
           (unsigned long long)result.lost);
  }
}

/* Where the search for a seeded bug begins. Few seeds show these bugs, so it begins at one that is known to.
 * If a change of the bus gives that seed another run, the search goes on and prints the next one. */
static unsigned first_seed_for(int bug) {
  switch (bug) {
  case HOLT_BUS_BUG_TREE_NEVER:
    return 2;
  case HOLT_BUS_BUG_ACCEPT_TWICE:
    return 4;
  case HOLT_BUS_BUG_CLOSE_EARLY:
    return 547;
  case HOLT_BUS_BUG_NO_DOUBT:
    return 38;
  default:
    return 1;
  }
}

static enum kind kind_for(int bug) {
  if (bug < HOLT_BUS_BUG_ACCEPT_TWICE) return GRAPH;
  if (bug == HOLT_BUS_BUG_KEEP_NOTHING) return SLOW_STARTS;
  if (bug == HOLT_BUS_BUG_NO_INHERITANCE) return LONG_START;
  if (bug == HOLT_BUS_BUG_NO_ORPHANS) return DEATH;
  return bug == HOLT_BUS_BUG_NO_DOUBT ? FAULTS : ORDERLY;
}

static struct holt_bus_sim_result run_without_repair(uint64_t seed, enum kind kind, unsigned bugs) {
  struct holt_bus_sim_config config = holt_bus_sim_draw(seed);
  struct holt_bus_sim_result result;
  holt_bus_bugs = bugs | 1u << HOLT_BUS_BUG_NO_REPAIR;
  if (kind == GRAPH)
    holt_bus_sim_run(&config, &result);
  else
    run_fleet(seed, kind, &result);
  holt_bus_bugs = 0;
  return result;
}

/* A seed counts only if it passes without the bug, since the lack of repair may fail it too. */
static void find_bug(int bug) {
  enum { SEARCH_SEEDS = 1000 };
  for (unsigned seed = first_seed_for(bug); seed < first_seed_for(bug) + SEARCH_SEEDS; seed++) {
    struct holt_bus_sim_result result = run_without_repair(seed, kind_for(bug), 1u << bug);
    if (result.is_ok || !run_without_repair(seed, kind_for(bug), 0).is_ok) continue;
    printf("bug %d, seed %u: %s\n", bug, seed, result.what);
    return;
  }
  fail_msg("bug %d is not noticed", bug);
}

static void every_seeded_bug_of_interest_is_noticed(void **state) {
  (void)state;
  for (int bug = HOLT_BUS_BUG_NO_REPAIR + 1; bug < HOLT_BUS_BUG_ACCEPT_TWICE; bug += (int)sample_step(7))
    find_bug(bug);
}

static void every_seeded_bug_of_stops_and_moves_is_noticed(void **state) {
  (void)state;
  for (int bug = HOLT_BUS_BUG_ACCEPT_TWICE; bug < HOLT_BUS_BUG_NO_REPLAY; bug += (int)sample_step(9)) {
    if (bug == HOLT_BUS_BUG_CLOSE_EARLY && seeds() < 100) continue; /* one seed in hundreds shows it */
    find_bug(bug);
  }
}

static void a_missing_replay_is_noticed_in_spite_of_repairs(void **state) {
  (void)state;
  struct holt_bus_sim_result result;
  holt_bus_bugs = 1u << HOLT_BUS_BUG_NO_REPLAY;
  run_fleet(1, ABSENT_GROUP, &result);
  holt_bus_bugs = 0;
  assert_false(result.is_ok);
  printf("%s\n", result.what);
}

static void one_seed_gives_one_run(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 50 && seed <= seeds_or(50); seed++) {
    struct holt_bus_sim_config config = holt_bus_sim_draw(seed);
    struct holt_bus_sim_result first, second;
    run_or_fail(&config, &first);
    run_or_fail(&config, &second);
    assert_int_equal(first.hash, second.hash);
    assert_int_equal(first.events, second.events);
  }
}

static void two_seeds_give_two_runs(void **state) {
  (void)state;
  struct holt_bus_sim_config config = holt_bus_sim_draw(1);
  struct holt_bus_sim_result first, second;
  run_or_fail(&config, &first);
  config.seed = 2;
  run_or_fail(&config, &second);
  assert_int_not_equal(first.hash, second.hash);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(one_seed_gives_one_run),
      cmocka_unit_test(every_seeded_bug_of_interest_is_noticed),
      cmocka_unit_test(every_seeded_bug_of_stops_and_moves_is_noticed),
      cmocka_unit_test(a_missing_replay_is_noticed_in_spite_of_repairs),
      cmocka_unit_test(two_seeds_give_two_runs),
      cmocka_unit_test(rare_seeds_keep_them_too),
      cmocka_unit_test(two_hundred_nodes_with_flapping_links_converge),
      cmocka_unit_test(every_seed_keeps_the_promises_of_the_bus),
      cmocka_unit_test(every_seed_keeps_them_with_trace_contexts),
      cmocka_unit_test(every_seed_keeps_all_events_of_a_fleet_through_orderly_changes),
      cmocka_unit_test(every_seed_keeps_or_reports_the_events_of_a_fleet_under_faults),
      cmocka_unit_test(every_seed_keeps_or_reports_the_events_of_a_fleet_whose_node_stays_down),
      cmocka_unit_test(every_seed_keeps_all_events_of_a_fleet_through_slow_starts),
      cmocka_unit_test(every_seed_keeps_or_reports_the_events_of_a_fleet_with_slow_starts_and_faults),
      cmocka_unit_test(every_seed_keeps_all_events_of_a_fleet_through_a_long_start_of_its_only_listener),
      cmocka_unit_test(every_seed_keeps_all_events_of_a_fleet_whose_group_returns_late_to_a_restarted_hub),
  };
  cmocka_set_test_filter(getenv("HOLT_ONLY")); /* a pattern; NULL: all */
  return cmocka_run_group_tests(tests, NULL, NULL);
}
