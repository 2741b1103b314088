/* The segment log on a simulated disk that is full or fails: what was saved stays. */
#include "wal_lab.h"

/* One round with a fault armed; tells what the log answered. */
static int live_with_fault(struct life *life, uint64_t seed) {
  struct step step;
  draw_step(&step, &life->added, &life->rand);
  if (holt_wal_add(life->wal, &step.persist) != 0) fail_life(life, seed, "a persist was refused");
  return holt_wal_save(life->wal, &life->files, NULL);
}

static void without_room_nothing_of_a_batch_counts_and_the_log_goes_on_when_there_is_some(void **state) {
  (void)state;
  static struct life life;
  unsigned full = 0, crashes = 0;
  for (uint64_t seed = 1; seed <= 300; seed++) {
    life_begin(&life, seed);
    for (int i = 0; i < 60; i++) {
      /* A file system without reserved room fails any write; any other one only where a segment is made. */
      static const enum holt_file_op_type types[] = {HOLT_FILE_WRITE,  HOLT_FILE_ALLOCATE,
                                                     HOLT_FILE_CREATE, HOLT_FILE_RENAME,
                                                     HOLT_FILE_SYNC,   HOLT_FILE_SYNC_DIR};
      uint64_t dice = holt_rand_below(&life.rand, sizeof types / sizeof *types);
      holt_sim_disk_fail(life.disk, types[dice], (unsigned)holt_rand_below(&life.rand, 3), HOLT_ENOSPC,
                         (size_t)holt_rand_below(&life.rand, 3000));
      int rc = live_with_fault(&life, seed);
      if (rc == 0) {
        life.saved = life.added;
        continue;
      }
      assert_int_equal(rc, HOLT_ENOSPC);
      full++;
      if (!same_log(life.wal, &life.files, &life.saved)) fail_life(&life, seed, "a failed batch counted");
      life.added = life.saved; /* nor does it come back with a crash, now that its failure was told */
      if (holt_rand_below(&life.rand, 2) == 0) {
        holt_sim_disk_fail(life.disk, 0, 0, 0, 0);
        holt_sim_disk_crash(life.disk, &life.rand,
                            (enum holt_sim_loss)holt_rand_below(&life.rand, HOLT_SIM_LOSSES));
        crashes++;
        reopen(&life, seed);
      }
    }
    life_end(&life);
  }
  assert_true(full > 1000 && crashes > 500);
}

/* Every operation of one kind fails for a while, the wiping of what a batch left included: as on a full file
 * system that copies what is written over, or without descriptors. */
static void a_shortage_that_lasts_holds_the_log_up_until_it_ends(void **state) {
  (void)state;
  static const int codes[] = {HOLT_ENOSPC, HOLT_ENOFILES, HOLT_ENOMEM};
  static struct life life;
  static struct model tried;
  unsigned short_of = 0, crashes = 0;
  for (uint64_t seed = 1; seed <= 600; seed++) {
    enum holt_file_op_type type = (enum holt_file_op_type)(seed % (HOLT_FILE_SYNC_DIR + 1)); /* 0: any */
    int code = codes[seed / 2 % 3];
    bool is_open = false; /* whether `tried` may come back with a crash */
    life_begin(&life, seed);
    for (int i = 0; i < 5; i++) live_once(&life, seed, false);
    holt_sim_disk_lack(life.disk, type, code, (size_t)holt_rand_below(&life.rand, 3000));
    for (int i = 0; i < 10; i++) {
      int rc = live_with_fault(&life, seed);
      if (rc == 0) {
        life.saved = life.added;
        is_open = false;
        continue;
      }
      assert_int_equal(rc, code);
      short_of++;
      if (!same_log(life.wal, &life.files, &life.saved) && type != 0 && type != HOLT_FILE_READ)
        fail_life(&life, seed, "a failed batch counted");
      if (!is_open) tried = life.added;
      is_open = true;
      life.added = life.saved;
    }
    holt_sim_disk_lack(life.disk, 0, 0, 0);
    if (seed % 2) {
      if (is_open) life.added = tried;
      holt_sim_disk_crash(life.disk, &life.rand,
                          (enum holt_sim_loss)holt_rand_below(&life.rand, HOLT_SIM_LOSSES));
      crashes++;
      reopen(&life, seed);
    }
    for (int i = 0; i < 10; i++) live_once(&life, seed, false);
    holt_sim_disk_crash(life.disk, &life.rand, HOLT_SIM_LOSS_ALL);
    reopen(&life, seed);
    life_end(&life);
  }
  assert_true(short_of > 1000 && crashes == 300);
}

static void a_full_disk_keeps_what_was_saved_until_room_comes_back(void **state) {
  (void)state;
  static struct life life;
  life_begin(&life, 1);
  for (int i = 0; i < 20; i++) live_once(&life, 1, false);
  holt_sim_disk_limit(life.disk, holt_sim_disk_used(life.disk) + 100);
  int rc = 0;
  for (int i = 0; i < 200 && rc == 0; i++) {
    rc = live_with_fault(&life, 1);
    if (rc == 0) life.saved = life.added;
  }
  assert_int_equal(rc, HOLT_ENOSPC);
  life.added = life.saved;
  for (int i = 0; i < 20; i++) { /* what is small enough may still fit */
    rc = live_with_fault(&life, 1);
    assert_true(rc == 0 || rc == HOLT_ENOSPC);
    if (rc == 0) life.saved = life.added;
    life.added = life.saved;
    assert_true(same_log(life.wal, &life.files, &life.saved));
  }
  holt_sim_disk_limit(life.disk, 0);
  for (int i = 0; i < 20; i++) live_once(&life, 1, false);
  holt_sim_disk_crash(life.disk, &life.rand, HOLT_SIM_LOSS_ALL);
  reopen(&life, 1);
  life_end(&life);
}

static void a_rotation_on_request_that_finds_no_room_fails_no_write(void **state) {
  (void)state;
  static struct life life;
  for (uint64_t seed = 1; seed <= 50; seed++) {
    life_begin(&life, seed);
    for (int i = 0; i < 5; i++) live_once(&life, seed, false);
    uint64_t before = holt_wal_segments(life.wal, 0).newest;
    holt_sim_disk_fail(life.disk, seed % 2 ? HOLT_FILE_ALLOCATE : HOLT_FILE_SYNC_DIR, 0, HOLT_ENOSPC, 0);
    holt_wal_rotate(life.wal);
    assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
    assert_int_equal(holt_wal_segments(life.wal, 0).newest, before);
    holt_wal_rotate(life.wal);
    assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
    assert_int_equal(holt_wal_segments(life.wal, 0).newest, before + 1);
    holt_sim_disk_crash(life.disk, &life.rand, HOLT_SIM_LOSS_ALL);
    reopen(&life, seed);
    life_end(&life);
  }
}

static void after_any_other_failure_the_log_is_never_written_again(void **state) {
  (void)state;
  static struct life life;
  for (uint64_t seed = 1; seed <= 300; seed++) {
    static const enum holt_file_op_type types[] = {HOLT_FILE_WRITE, HOLT_FILE_SYNC, HOLT_FILE_SYNC_DIR, 0};
    life_begin(&life, seed);
    for (int i = 0; i < 10; i++) live_once(&life, seed, false);
    holt_sim_disk_fail(life.disk, types[seed % 4], (unsigned)holt_rand_below(&life.rand, 3), HOLT_EIO,
                       (size_t)holt_rand_below(&life.rand, 600));
    int rc = 0;
    for (int i = 0; i < 200 && rc == 0; i++) {
      rc = live_with_fault(&life, seed);
      if (rc == 0) life.saved = life.added;
    }
    assert_int_equal(rc, HOLT_EIO);
    uint64_t ops = holt_sim_disk_stats(life.disk).ops;
    struct holt_raft_persist persist = {.has_vote = true, .term = life.added.term + 1};
    const struct holt_file_op *list;
    assert_int_equal(holt_wal_add(life.wal, &persist), HOLT_EIO);
    assert_int_equal(holt_wal_flush(life.wal, &list), 0);
    assert_int_equal(holt_sim_disk_stats(life.disk).ops, ops);
    holt_sim_disk_crash(life.disk, &life.rand, (enum holt_sim_loss)(seed / 4 % HOLT_SIM_LOSSES));
    reopen(&life, seed);
    /* what the next process found in the system's memory only is on the disk now */
    holt_sim_disk_crash(life.disk, &life.rand, HOLT_SIM_LOSS_ALL);
    life.added = life.saved;
    reopen(&life, seed);
    life_end(&life);
  }
}

#define T(name) cmocka_unit_test(name)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(without_room_nothing_of_a_batch_counts_and_the_log_goes_on_when_there_is_some),
      T(a_shortage_that_lasts_holds_the_log_up_until_it_ends),
      T(a_full_disk_keeps_what_was_saved_until_room_comes_back),
      T(a_rotation_on_request_that_finds_no_room_fails_no_write),
      T(after_any_other_failure_the_log_is_never_written_again),
  };
  return cmocka_run_group_tests(tests, setup, NULL);
}
