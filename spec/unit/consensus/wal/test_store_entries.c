/* What the segment log takes, keeps and drops: contradictions, commits, older versions, large entries. */
#include "base/crc32c.h"
#include "wal_lab.h"

/* --- What does not fit ---------------------------------------------------------------------------- */

static void what_contradicts_the_log_is_refused_and_changes_nothing(void **state) {
  (void)state;
  static struct life life;
  life_begin(&life, 1);
  struct holt_raft_entry good[] = {entry_of(1, 2, 1), entry_of(2, 2, 2), entry_of(3, 3, 3)};
  struct holt_raft_snapshot at2 = snapshot_of(2, 2), at3 = snapshot_of(3, 3), wrong_term = snapshot_of(3, 2);
  struct holt_raft_snapshot beyond = snapshot_of(9, 3), at1 = snapshot_of(1, 2);
  const struct holt_raft_persist fine = {
      .has_vote = true, .term = 3, .vote = 1, .snapshot = NULL, .entries = good, .count = 3};
  assert_int_equal(holt_wal_add(life.wal, &fine), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.snapshot = &at2}), 0);
  struct holt_raft_entry gap = entry_of(5, 3, 5), again = entry_of(3, 3, 5), old_term = entry_of(4, 2, 5);
  const struct holt_raft_persist bad[] = {
      {.has_vote = true, .term = 2, .vote = 1},
      {.has_vote = true, .term = 3, .vote = 2},
      {.entries = &gap, .count = 1},
      {.entries = &again, .count = 1},
      {.entries = &old_term, .count = 1},
      {.truncate_from = 2},
      {.truncate_from = 5},
      {.snapshot = &wrong_term},
      {.snapshot = &beyond},
      {.snapshot = &at1},
      {.snapshot = &at1, .is_reset = true},
  };
  for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
    if (holt_wal_add(life.wal, &bad[i]) != HOLT_EINVAL) fail_msg("number %zu was accepted", i);
  }
  assert_int_equal(holt_wal_drop(life.wal, 2), HOLT_EINVAL); /* the snapshot is not durable yet */
  assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.snapshot = &at3}), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  assert_int_equal(holt_wal_saved(life.wal), 3);
  assert_int_equal(holt_wal_drop(life.wal, 3), 0);
  assert_int_equal(holt_wal_state(life.wal)->snapshot.index, 3);
  assert_int_equal(holt_wal_state(life.wal)->last, 3);
  life_end(&life);
}

static void segments_behind_the_snapshot_go_and_the_rest_can_be_restored(void **state) {
  (void)state;
  static struct life life;
  life_begin(&life, 2);
  struct step step;
  for (int i = 0; i < 100; i++) {
    memset(&step.persist, 0, sizeof step.persist);
    draw_entries(&step, &life.added, &life.rand, 12);
    assert_int_equal(holt_wal_add(life.wal, &step.persist), 0);
    assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  }
  life.saved = life.added;
  uint64_t before = holt_sim_disk_used(life.disk), index = life.saved.last - 30;
  struct holt_raft_snapshot snapshot = snapshot_of(index, life.saved.entries[index].term);
  life.saved.snapshot_index = index;
  life.saved.snapshot_term = snapshot.term;
  assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.snapshot = &snapshot}), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  assert_int_equal(holt_wal_drop(life.wal, index), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  assert_true(holt_sim_disk_used(life.disk) < before / 2);
  assert_true(holt_wal_state(life.wal)->first > 1);
  assert_true(same_log(life.wal, &life.files, &life.saved));
  life.added = life.saved;
  holt_sim_disk_crash(life.disk, &life.rand, HOLT_SIM_LOSS_ALL);
  reopen(&life, 2);
  struct holt_wal_restored restored;
  assert_int_equal(holt_wal_restore(life.wal, &life.files, &restored, NULL), 0);
  assert_int_equal(restored.restore.count, 30);
  assert_int_equal(restored.restore.snapshot->index, index);
  for (uint64_t i = 0; i < 30; i++) {
    uint64_t at = index + 1 + i;
    struct holt_raft_entry expected = entry_of(at, life.saved.entries[at].term, life.saved.entries[at].seq);
    assert_true(same_entry(&restored.restore.entries[i], &expected));
  }
  holt_wal_restored_free(&restored);
  life_end(&life);
}

/* --- What is committed ---------------------------------------------------------------------------- */

static int add_entries(struct life *life, uint64_t first, uint64_t last) {
  struct holt_raft_entry entries[24];
  for (uint64_t i = first; i <= last; i++) entries[i - first] = entry_of(i, 1, i);
  const struct holt_raft_persist persist = {.entries = entries, .count = (size_t)(last - first + 1)};
  int rc = holt_wal_add(life->wal, &persist);
  return rc != 0 ? rc : holt_wal_save(life->wal, &life->files, NULL);
}

static void restart(struct life *life) {
  struct holt_err err = {0};
  int rc;
  holt_wal_free(life->wal);
  life->wal = open_log(&life->files, &rc, &err);
  if (rc != 0) fail_msg("%s", err.message);
}

static void what_is_committed_is_never_dropped_after_a_restart_either(void **state) {
  (void)state;
  static struct life life;
  life_begin(&life, 1);
  assert_int_equal(add_entries(&life, 1, 5), 0);
  holt_wal_commit(life.wal, 3);
  uint64_t syncs = holt_sim_disk_stats(life.disk).syncs;
  assert_int_equal(add_entries(&life, 6, 6), 0);
  assert_int_equal(holt_sim_disk_stats(life.disk).syncs, syncs + 1); /* it went along */
  for (int i = 0; i < 2; i++) {
    const struct holt_raft_snapshot at2 = snapshot_of(2, 1);
    const struct holt_raft_persist bad[] = {{.truncate_from = 3}, {.snapshot = &at2, .is_reset = true}};
    for (int k = 0; k < 2; k++) assert_int_equal(holt_wal_add(life.wal, &bad[k]), HOLT_EROLLEDBACK);
    restart(&life);
    assert_int_equal(holt_wal_state(life.wal)->commit, 3);
  }
  assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.truncate_from = 4}), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  assert_false(holt_wal_note(life.wal)); /* nothing new */
  holt_wal_commit(life.wal, 3);
  assert_false(holt_wal_note(life.wal));
  assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.rolled_back = 2}), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  restart(&life);
  struct holt_wal_restored restored;
  assert_int_equal(holt_wal_restore(life.wal, &life.files, &restored, NULL), 0);
  assert_int_equal(restored.restore.commit, 3);
  assert_int_equal(restored.restore.rolled_back, 2);
  holt_wal_restored_free(&restored);
  life_end(&life);
}

/* The only segment as an earlier version wrote it. The first had no place for what is committed, here zeros.
 */
static void make_version(struct life *life, uint32_t version) {
  const char *name = holt_sim_disk_name(life->disk, 0);
  struct holt_buf bytes;
  uint8_t header[256];
  assert_null(holt_sim_disk_name(life->disk, 1));
  assert_int_equal(holt_sim_disk_view(life->disk, name, &bytes), 0);
  uint32_t size = holt_get_u32(bytes.data + 12);
  assert_true(size <= sizeof header);
  memcpy(header, bytes.data, size);
  holt_put_u32(header + 8, version);
  holt_put_u32(header + 124, holt_crc32c(holt_crc32c(0, header, 124), header + 128, size - 128));
  const struct holt_file_op ops[] = {{.type = HOLT_FILE_WRITE, .name = name, .data = header, .len = size},
                                     {.type = HOLT_FILE_SYNC, .name = name}};
  assert_int_equal(holt_sim_disk_run(life->disk, ops, 2, NULL), 0);
}

static void a_log_of_the_first_version_goes_on_in_a_segment_of_the_second(void **state) {
  (void)state;
  static struct life life;
  for (int is_full = 0; is_full < 2; is_full++) {
    life_begin(&life, 1);
    assert_int_equal(add_entries(&life, 1, 5), 0);
    make_version(&life, 1);
    restart(&life);
    assert_int_equal(holt_wal_state(life.wal)->last, 5);
    assert_int_equal(add_entries(&life, 6, 6), 0);
    assert_null(holt_sim_disk_name(life.disk, 1)); /* the version before still reads all of it */
    if (is_full) holt_sim_disk_limit(life.disk, 1);
    holt_wal_commit(life.wal, 4);
    assert_int_equal(add_entries(&life, 7, 7), 0); /* a full disk is no reason to refuse it */
    if (is_full) assert_null(holt_sim_disk_name(life.disk, 1));
    if (!is_full) assert_non_null(holt_sim_disk_name(life.disk, 1));
    holt_sim_disk_limit(life.disk, 0);
    restart(&life);
    assert_int_equal(holt_wal_state(life.wal)->last, 7);
    assert_int_equal(holt_wal_state(life.wal)->commit, is_full ? 0 : 4);
    life_end(&life);
  }
}

static void a_log_of_the_second_version_goes_on_in_a_new_segment_if_there_is_room(void **state) {
  (void)state;
  static struct life life;
  for (int is_full = 0; is_full < 2; is_full++) {
    life_begin(&life, 1);
    assert_int_equal(add_entries(&life, 1, 5), 0);
    make_version(&life, 2);
    if (is_full) holt_sim_disk_limit(life.disk, 1);
    restart(&life);
    assert_int_equal(add_entries(&life, 6, 6), 0);
    assert_int_equal(holt_sim_disk_name(life.disk, 1) == NULL, is_full);
    holt_wal_commit(life.wal, 4);
    assert_true(holt_wal_note(life.wal));
    assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
    holt_sim_disk_limit(life.disk, 0);
    restart(&life);
    assert_int_equal(holt_wal_state(life.wal)->last, 6);
    assert_int_equal(holt_wal_state(life.wal)->commit, 4);
    life_end(&life);
  }
}

static void an_entry_that_rots_is_not_read_back(void **state) {
  (void)state;
  static struct life life;
  life_begin(&life, 3);
  struct holt_raft_entry entry = entry_of(1, 1, 1), back;
  entry.len = 200;
  assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.entries = &entry, .count = 1}), 0);
  assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  struct holt_wal_piece piece;
  assert_int_equal(holt_wal_locate(life.wal, 1, 1, 4096, &piece), 0);
  assert_int_equal(holt_wal_locate(life.wal, 2, 2, 4096, &piece), HOLT_ENOTFOUND);
  holt_sim_disk_flip(life.disk, piece.name, (piece.offset + 100) * 8);
  struct holt_writer bytes = {0};
  struct holt_err err = {0};
  uint32_t count;
  assert_int_equal(holt_wal_read(life.wal, &life.files, 1, 1, 4096, &bytes, &back, &count, 1, &err),
                   HOLT_ECORRUPT);
  assert_non_null(strstr(err.message, piece.name));
  holt_writer_free(&bytes);
  life_end(&life);
}

static void an_entry_larger_than_a_segment_gets_a_larger_one(void **state) {
  (void)state;
  static struct life life;
  life_begin(&life, 4);
  struct holt_raft_entry entries[] = {entry_of(1, 1, 0), entry_of(2, 1, 0)};
  for (int i = 0; i < 2; i++) {
    entries[i].data = payload;
    entries[i].len = 60000;
    assert_int_equal(holt_wal_add(life.wal, &(struct holt_raft_persist){.entries = &entries[i], .count = 1}),
                     0);
    assert_int_equal(holt_wal_save(life.wal, &life.files, NULL), 0);
  }
  holt_sim_disk_crash(life.disk, &life.rand, HOLT_SIM_LOSS_ALL);
  holt_wal_free(life.wal);
  int rc;
  life.wal = open_log(&life.files, &rc, NULL);
  assert_int_equal(rc, 0);
  struct holt_wal_restored restored;
  assert_int_equal(holt_wal_restore(life.wal, &life.files, &restored, NULL), 0);
  assert_int_equal(restored.restore.count, 2);
  for (int i = 0; i < 2; i++) assert_true(same_entry(&restored.restore.entries[i], &entries[i]));
  holt_wal_restored_free(&restored);
  life_end(&life);
}

#define T(name) cmocka_unit_test(name)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(what_contradicts_the_log_is_refused_and_changes_nothing),
      T(segments_behind_the_snapshot_go_and_the_rest_can_be_restored),
      T(what_is_committed_is_never_dropped_after_a_restart_either),
      T(a_log_of_the_first_version_goes_on_in_a_segment_of_the_second),
      T(a_log_of_the_second_version_goes_on_in_a_new_segment_if_there_is_room),
      T(an_entry_that_rots_is_not_read_back),
      T(an_entry_larger_than_a_segment_gets_a_larger_one),
  };
  return cmocka_run_group_tests(tests, setup, NULL);
}
