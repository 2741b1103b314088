/* A cluster recovers by itself when an overload ends. In each seeded run the members get more writes than
 * their links carry, small ones and some that take longer than an election time-out. In half of the runs
 * members also die, pause and are cut off. Then the writes and the faults end, and the bandwidth stays as
 * narrow as it was.
 *
 * - Every member writes again, within a time that grows with the bytes that were offered.
 * - Then the cluster is quiet: it keeps its leader, and sends little more than heartbeats.
 * - All members hold the same state. It has each write that was acknowledged, and none that was refused.
 *
 * HOLT_SEED: the first seed; HOLT_SEEDS: how many. */
#include "clusters.h"

enum { WRITES = 48, BURSTS = 4, WRITE_TIMEOUT_MS = 1000 };
enum { LINK_BYTES_PER_S = 65536 }; /* the least for which it is promised: 32 KiB in an election time-out */
enum { QUIET_MS = 2000, QUIET_BYTES_PER_S = 8000 /* of each member */ };

struct run {
  struct room *room;
  struct holt_rand rand;
  struct waiting writes[WRITES];
  unsigned write_count;
  uint64_t offered_bytes;
};

static void broken(const struct run *run, const char *what, uint64_t number) {
  fail_msg("seed %llu, %llu ms, after %llu bytes: %s: %llu", (unsigned long long)run->room->seed,
           (unsigned long long)holt_sim_now_ms(run->room->sim), (unsigned long long)run->offered_bytes, what,
           (unsigned long long)number);
}

static void write_bytes(struct run *run, int station, size_t len) {
  char key[16], *value = calloc(1, len + 1);
  assert_non_null(value);
  memset(value, 'x', len);
  snprintf(key, sizeof key, "k%u", run->write_count);
  begin_set(run->room, station, &run->writes[run->write_count++], key, value, WRITE_TIMEOUT_MS);
  run->offered_bytes += len;
  free(value);
}

/* One to four seconds of the narrowest link, as one value or as many. */
static void burst(struct run *run) {
  int station = (int)holt_rand_below(&run->rand, (uint64_t)run->room->count);
  if (run->room->stations[station].node == NULL || run->room->stations[station].is_paused) return;
  size_t bytes = (size_t)LINK_BYTES_PER_S << holt_rand_below(&run->rand, 3);
  unsigned count = draw_percent(&run->rand, 40) ? 1 : WRITES / BURSTS;
  for (unsigned i = 0; i < count; i++) write_bytes(run, station, bytes / count);
}

static uint64_t bytes_sent(const struct room *room) {
  uint64_t sum = 0;
  for (int a = 0; a < room->count; a++)
    for (int b = 0; b < room->count; b++)
      sum += holt_sim_bytes(room->sim, room->stations[a].name, room->stations[b].name);
  return sum;
}

static uint64_t term_of(struct room *room) {
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, 0), &status);
  return status.term;
}

/* Whether all have answered their operations, and applied the same entries. */
static bool is_drained(struct room *room) {
  struct holt_cluster_status first, other;
  holt_cluster_status(cluster_of(room, 0), &first);
  for (int i = 0; i < room->count; i++) {
    holt_cluster_status(cluster_of(room, i), &other);
    if (other.applied != other.last || other.applied != first.applied) return false;
  }
  return all_joined(room);
}

static bool is_quiet(struct room *room) {
  uint64_t bytes = bytes_sent(room), term = term_of(room);
  holt_sim_run(room->sim, QUIET_MS);
  uint64_t allowed = (uint64_t)room->count * QUIET_BYTES_PER_S * QUIET_MS / 1000;
  return bytes_sent(room) - bytes <= allowed && term_of(room) == term && is_drained(room);
}

/* The bytes go to the leader, and from there to the other members. Four times that time is allowed. */
static void recover(struct run *run) {
  struct room *room = run->room;
  uint64_t passage_ms = 2 * run->offered_bytes * 1000 / LINK_BYTES_PER_S;
  uint64_t limit_ms = 10000 + 4 * passage_ms, end_ms = holt_sim_now_ms(room->sim) + limit_ms;
  for (int i = 0; i < room->count; i++)
    while (set(room, i, "after", "1", 10000) != 0) {
      if (holt_sim_now_ms(room->sim) > end_ms)
        broken(run, "this member does not write again", (uint64_t)i + 1);
      holt_sim_run(room->sim, 100);
    }
  while (!is_quiet(room))
    if (holt_sim_now_ms(room->sim) > end_ms) broken(run, "it is not quiet; its term is", term_of(room));
}

static void check_writes(struct run *run, uint64_t *unknown) {
  for (unsigned i = 0; i < run->write_count; i++) {
    const struct waiting *w = &run->writes[i];
    char key[16];
    snprintf(key, sizeof key, "k%u", i);
    bool is_there = get(run->room, 0, key)[0] == 'x';
    bool is_open = w->code == HOLT_EUNKNOWN || w->code == HOLT_ECLOSED;
    if (!w->is_done) broken(run, "this write has no answer", i);
    if (!is_open && is_there != (w->code == 0))
      broken(run, is_there ? "this write was refused and done" : "this write is lost", i);
    *unknown += is_open;
  }
}

static void run_seed(uint64_t seed, uint64_t *unknown) {
  struct run run = {.room = room_new(seed)};
  struct room *room = run.room;
  holt_rand_seed(&run.rand, seed);
  room->count = draw_percent(&run.rand, 80) ? 3 : 5;
  room->is_durable = draw_percent(&run.rand, 40);
  room->snapshot_entries = draw_percent(&run.rand, 30) ? 10 : 0;
  room->keep_entries = room->snapshot_entries ? 2 : 0;
  for (int i = 0; i < room->count; i++) start(room, i, (uint32_t)room->count);
  for (int i = 0; i < room->count; i++) ready(room, i, 20000);
  throttle(room, (uint64_t)(room->count - 1) * LINK_BYTES_PER_S);
  bool has_faults = draw_percent(&run.rand, 50);
  for (uint64_t left = 1 + holt_rand_below(&run.rand, BURSTS); left > 0; left--) {
    burst(&run);
    holt_sim_run(room->sim, holt_rand_below(&run.rand, 800));
    if (has_faults) draw_fault(room, &run.rand);
  }
  heal(room);
  restart_dead(room);
  recover(&run);
  assert_same_state(room, room->count);
  check_writes(&run, unknown);
  room_free(room);
  for (unsigned i = 0; i < run.write_count; i++) holt_writer_free(&run.writes[i].answer);
}

static void a_cluster_recovers_by_itself_when_an_overload_ends(void **state) {
  (void)state;
  uint64_t seed = first_seed(), count = cheap_seeds_or(100, 10);
  uint64_t unknown = 0;
  for (uint64_t i = 0; i < count; i++) run_seed(seed + i, &unknown);
  printf("%llu seeds, %llu writes outlasted their time-out\n", (unsigned long long)count,
         (unsigned long long)unknown);
  assert_true(count < 10 || unknown > count); /* the links were overloaded */
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_cluster_recovers_by_itself_when_an_overload_ends),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
