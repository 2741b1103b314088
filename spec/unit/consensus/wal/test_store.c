/* The segment log on a simulated disk: what was saved is there after any crash, what was damaged is never
 * taken for something else. */
#include "base/crc32c.h"
#include "wal_lab.h"

/* --- The checksum --------------------------------------------------------------------------------- */

static void crc32c_gives_the_values_of_rfc_3720_on_both_ways(void **state) {
  (void)state;
  uint8_t bytes[32];
  memset(bytes, 0, 32);
  assert_int_equal(holt_crc32c(0, bytes, 32), 0x8a9136aa);
  assert_int_equal(holt_crc32c_portable(0, bytes, 32), 0x8a9136aa);
  memset(bytes, 0xff, 32);
  assert_int_equal(holt_crc32c(0, bytes, 32), 0x62a8ab43);
  for (int i = 0; i < 32; i++) bytes[i] = (uint8_t)i;
  assert_int_equal(holt_crc32c(0, bytes, 32), 0x46dd794e);
  assert_int_equal(holt_crc32c(0, "123456789", 9), 0xe3069283);
  for (size_t len = 0; len < 200; len++) {
    uint32_t whole = holt_crc32c(0, payload + 3, len);
    assert_int_equal(holt_crc32c_portable(0, payload + 3, len), whole);
    assert_int_equal(holt_crc32c(holt_crc32c(0, payload + 3, len / 3), payload + 3 + len / 3, len - len / 3),
                     whole);
  }
}

/* --- Crashes -------------------------------------------------------------------------------------- */

static void after_any_crash_everything_saved_is_there(void **state) {
  (void)state;
  static struct life life;
  unsigned crashes = 0, with_tail = 0;
  uint64_t seeds = cheap_seeds_or(400, 20);
  for (uint64_t seed = first_seed(); seed <= last_seed(seeds); seed++) {
    life_begin(&life, seed);
    for (int i = 0; i < 120; i++) live_once(&life, seed, true);
    crashes += life.crashes;
    with_tail += life.with_tail;
    life_end(&life);
  }
  assert_true(crashes > seeds * 20);
  assert_true(with_tail > seeds); /* both outcomes were seen often */
}

/* --- Damage --------------------------------------------------------------------------------------- */

/* A log of a few batches in several segments, its models after each batch, and where the batches end. */
enum { BATCHES = 14 };

struct recorded {
  struct holt_sim_disk *disk;
  struct model models[BATCHES + 1];
  size_t batches;
};

static void record(struct recorded *r, uint64_t seed, uint64_t most_entries, bool has_snapshot) {
  struct holt_rand rand;
  struct step step;
  int rc;
  memset(r, 0, sizeof *r);
  holt_rand_seed(&rand, seed);
  r->disk = holt_sim_disk_new();
  r->models[0].first = 1;
  struct holt_wal_files files = holt_wal_on_sim_disk(r->disk);
  struct holt_wal *wal = open_log(&files, &rc, NULL);
  assert_int_equal(rc, 0);
  for (r->batches = 0; r->batches < BATCHES; r->batches++) {
    struct model *next = &r->models[r->batches + 1];
    *next = r->models[r->batches];
    if (r->batches == 0) {
      step.persist = (struct holt_raft_persist){.has_vote = true, .term = 3, .vote = 2};
      next->term = 3;
      next->vote = 2;
    } else {
      step.persist = (struct holt_raft_persist){0};
      if (r->batches == 5) {
        step.persist.truncate_from = next->last;
        next->last--;
      }
      if (r->batches == 8 && has_snapshot) {
        next->snapshot_index = next->last - 1;
        next->snapshot_term = next->entries[next->snapshot_index].term;
        step.snapshot = snapshot_of(next->snapshot_index, next->snapshot_term);
        step.persist.snapshot = &step.snapshot;
      }
      for (uint64_t i = 0; i < 1 + r->batches % most_entries; i++) {
        uint64_t index = ++next->last;
        next->entries[index].term = 3;
        next->entries[index].seq = holt_rand_next(&rand) >> 20;
        step.entries[step.persist.count++] = entry_of(index, 3, next->entries[index].seq);
      }
      step.persist.entries = step.entries;
    }
    assert_int_equal(holt_wal_add(wal, &step.persist), 0);
    assert_int_equal(holt_wal_save(wal, &files, NULL), 0);
  }
  holt_wal_free(wal);
}

/* Open what may be damaged. Returns which model it is, or -1 when it was refused. */
static int judge(const struct recorded *r, struct holt_sim_disk *disk) {
  struct holt_wal_files files = holt_wal_on_sim_disk(disk);
  struct holt_err err = {0};
  int rc, found = -1;
  struct holt_wal *wal = open_log(&files, &rc, &err);
  if (rc == 0) {
    for (size_t i = 0; i <= r->batches; i++)
      if (same_log(wal, &files, &r->models[i])) found = (int)i;
    if (found < 0) fail_msg("another history was taken for the recorded one");
  } else if (rc == HOLT_ENOTFOUND) {
    assert_non_null(strstr(err.message, ".wal is missing"));
  } else {
    assert_int_equal(rc, HOLT_ECORRUPT);
    assert_non_null(strstr(err.message, "cannot be vouched for"));
    assert_non_null(strstr(err.message, ".wal, byte "));
  }
  holt_wal_free(wal);
  return found;
}

static const char *last_file(struct holt_sim_disk *disk) {
  size_t i = 0;
  while (holt_sim_disk_name(disk, i + 1) != NULL) i++;
  return holt_sim_disk_name(disk, i);
}

static void a_whole_log_is_taken_whole(void **state) {
  (void)state;
  static struct recorded r;
  record(&r, 3, 6, true);
  struct holt_sim_disk *copy = holt_sim_disk_clone(r.disk);
  assert_int_equal(judge(&r, copy), BATCHES);
  assert_true(holt_sim_disk_name(copy, 1) != NULL); /* more than one segment */
  holt_sim_disk_free(copy);
  holt_sim_disk_free(r.disk);
}

/* How the bytes of a file are from place `at` on, after a crash that had written only those before. */
static void zero_from(struct holt_sim_disk *disk, const char *name, size_t at) {
  struct holt_buf bytes;
  static const uint8_t zeros[64 * 1024];
  assert_int_equal(holt_sim_disk_view(disk, name, &bytes), 0);
  const struct holt_file_op ops[] = {
      {.type = HOLT_FILE_WRITE, .name = name, .offset = at, .data = zeros, .len = bytes.len - at},
      {.type = HOLT_FILE_SYNC, .name = name},
  };
  assert_true(bytes.len - at <= sizeof zeros);
  assert_int_equal(holt_sim_disk_run(disk, ops, 2, NULL), 0);
}

static void a_log_cut_anywhere_is_a_prefix_or_refused(void **state) {
  (void)state;
  static struct recorded r;
  record(&r, 4, 3, true);
  unsigned prefixes = 0, refused = 0, lengths = 0;
  for (size_t f = 0; holt_sim_disk_name(r.disk, f) != NULL; f++) {
    char name[HOLT_FILE_NAME_MAX + 1];
    struct holt_buf bytes;
    snprintf(name, sizeof name, "%s", holt_sim_disk_name(r.disk, f));
    bool is_last = strcmp(name, last_file(r.disk)) == 0;
    assert_int_equal(holt_sim_disk_view(r.disk, name, &bytes), 0);
    size_t used = bytes.len;
    while (used > 0 && bytes.data[used - 1] == 0) used--;
    int before = -1;
    for (size_t at = 0; at < used; at++) {
      struct holt_sim_disk *copy = holt_sim_disk_clone(r.disk);
      zero_from(copy, name, at);
      int found = judge(&r, copy);
      /* Only the last segment may end early, and there never earlier for a later cut. */
      if (!is_last) assert_int_equal(found, -1);
      if (found >= 0) assert_true(found >= before);
      if (found >= 0) before = found;
      prefixes += found >= 0;
      refused += found < 0;
      holt_sim_disk_free(copy);
      if (at % 7 != 0) continue;
      copy = holt_sim_disk_clone(r.disk);
      assert_int_equal(holt_sim_disk_truncate(copy, name, at), 0);
      assert_int_equal(judge(&r, copy), -1); /* a file never becomes shorter by a crash */
      lengths++;
      holt_sim_disk_free(copy);
    }
    if (is_last) assert_int_equal(before, BATCHES - 1);
  }
  assert_true(prefixes > 300 && refused > 1000 && lengths > 200);
  holt_sim_disk_free(r.disk);
}

static void a_log_with_any_bit_flipped_is_refused(void **state) {
  (void)state;
  static struct recorded r;
  record(&r, 5, 2, true);
  uint64_t refused = 0, harmless = 0;
  for (size_t f = 0; holt_sim_disk_name(r.disk, f) != NULL; f++) {
    const char *name = holt_sim_disk_name(r.disk, f);
    struct holt_buf bytes;
    assert_int_equal(holt_sim_disk_view(r.disk, name, &bytes), 0);
    size_t used = bytes.len;
    while (used > 0 && bytes.data[used - 1] == 0) used--;
    for (uint64_t bit = 0; bit < bytes.len * 8; bit += bit / 8 < used ? 1 : 61) {
      holt_sim_disk_flip(r.disk, name, bit);
      struct holt_sim_disk *copy = holt_sim_disk_clone(r.disk);
      int found = judge(&r, copy);
      if (found >= 0) {
        /* Rot behind the end looks like what a torn write leaves; nothing is lost by wiping it. */
        if (found != BATCHES || bit / 8 < used) fail_msg("bit %llu of %s", (unsigned long long)bit, name);
        harmless++;
      }
      refused += found < 0;
      holt_sim_disk_free(copy);
      holt_sim_disk_flip(r.disk, name, bit);
    }
  }
  assert_true(refused > 20000);
  assert_true(harmless > 10);
  holt_sim_disk_free(r.disk);
}

static void a_missing_segment_is_noticed_unless_the_snapshot_makes_up_for_it(void **state) {
  (void)state;
  static struct recorded r;
  for (int has_snapshot = 0; has_snapshot < 2; has_snapshot++) {
    record(&r, 6, 6, has_snapshot);
    size_t count = 0;
    while (holt_sim_disk_name(r.disk, count) != NULL) count++;
    assert_true(count >= 3);
    for (size_t i = 0; i < count; i++) {
      struct holt_sim_disk *copy = holt_sim_disk_clone(r.disk);
      holt_sim_disk_lose(copy, holt_sim_disk_name(copy, i));
      int found = judge(&r, copy);
      if (i > 1 || !has_snapshot) assert_int_equal(found, -1);
      if (i == 0 && has_snapshot) assert_int_equal(found, BATCHES);
      holt_sim_disk_free(copy);
    }
    holt_sim_disk_free(r.disk);
  }
}

/* A vote in `term`, then an entry: two logs of this kind differ, but their batches have the same places. */
static void write_twin(struct life *life, uint64_t term, struct holt_wal_piece *piece) {
  life_begin(life, 1);
  struct holt_raft_entry entry = entry_of(1, 1, 7);
  const struct holt_raft_persist vote = {.has_vote = true, .term = term, .vote = 1};
  assert_int_equal(holt_wal_add(life->wal, &vote), 0);
  assert_int_equal(holt_wal_save(life->wal, &life->files, NULL), 0);
  assert_int_equal(holt_wal_add(life->wal, &(struct holt_raft_persist){.entries = &entry, .count = 1}), 0);
  assert_int_equal(holt_wal_save(life->wal, &life->files, NULL), 0);
  assert_int_equal(holt_wal_locate(life->wal, 1, 1, 4096, piece), 0);
}

static void a_batch_of_another_log_at_the_right_place_is_refused(void **state) {
  (void)state;
  static struct life one, other;
  struct holt_wal_piece piece, same;
  struct holt_buf bytes;
  struct holt_err err = {0};
  int rc;
  write_twin(&one, 3, &piece);
  write_twin(&other, 4, &same);
  assert_int_equal(piece.offset, same.offset);
  assert_int_equal(holt_sim_disk_view(other.disk, piece.name, &bytes), 0);
  const struct holt_file_op ops[] = {
      {.type = HOLT_FILE_WRITE,
       .name = piece.name,
       .offset = piece.offset - 40,
       .data = bytes.data + piece.offset - 40,
       .len = 40 + piece.len + 8},
      {.type = HOLT_FILE_SYNC, .name = piece.name},
  };
  assert_int_equal(holt_sim_disk_run(one.disk, ops, 2, NULL), 0);
  holt_wal_free(one.wal);
  one.wal = open_log(&one.files, &rc, &err);
  assert_int_equal(rc, HOLT_ECORRUPT);
  assert_non_null(strstr(err.message, "does not follow the previous"));
  life_end(&one);
  life_end(&other);
}

static void a_refused_log_is_left_as_it_was_and_tells_what_it_could_read(void **state) {
  (void)state;
  static struct recorded r;
  record(&r, 7, 3, true);
  const char *first = holt_sim_disk_name(r.disk, 0);
  struct holt_buf bytes;
  assert_int_equal(holt_sim_disk_view(r.disk, first, &bytes), 0);
  holt_sim_disk_flip(r.disk, first, 8 * (bytes.len / 2));
  uint64_t hash = holt_sim_disk_hash(r.disk);
  struct holt_wal_files files = holt_wal_on_sim_disk(r.disk);
  struct holt_err err = {0};
  int rc;
  struct holt_wal *wal = open_log(&files, &rc, &err);
  assert_int_equal(rc, HOLT_ECORRUPT);
  assert_int_equal(holt_sim_disk_hash(r.disk), hash);
  assert_int_equal(holt_sim_disk_unsynced(r.disk), 0);
  assert_true(holt_wal_state(wal)->last > 0);
  assert_true(holt_wal_state(wal)->last < r.models[BATCHES].last);
  struct holt_raft_persist persist = {.has_vote = true, .term = 9};
  assert_int_equal(holt_wal_add(wal, &persist), HOLT_ECLOSED);
  holt_wal_free(wal);
  holt_sim_disk_free(r.disk);
}

static void a_log_of_somebody_else_is_refused_in_words(void **state) {
  (void)state;
  static struct recorded r;
  record(&r, 8, 3, true);
  struct holt_wal_files files = holt_wal_on_sim_disk(r.disk);
  const struct holt_wal_config foreign[] = {{.cluster = 78, .self = 5}, {.cluster = 77, .self = 6}};
  for (int i = 0; i < 2; i++) {
    struct holt_err err = {0};
    struct holt_wal *wal = holt_wal_new(&foreign[i]);
    assert_int_equal(holt_wal_open(wal, &files, &err), HOLT_EFOREIGN);
    assert_non_null(strstr(err.message, "000000000000004d"));
    holt_wal_free(wal);
  }
  struct holt_wal *wal = holt_wal_new(&(struct holt_wal_config){0}); /* whoever it is */
  assert_int_equal(holt_wal_open(wal, &files, NULL), 0);
  assert_int_equal(holt_wal_state(wal)->cluster, 77);
  assert_int_equal(holt_wal_state(wal)->self, 5);
  holt_wal_free(wal);
  holt_sim_disk_free(r.disk);
  struct holt_sim_disk *empty = holt_sim_disk_new();
  files = holt_wal_on_sim_disk(empty);
  wal = holt_wal_new(&(struct holt_wal_config){0});
  assert_int_equal(holt_wal_open(wal, &files, NULL), HOLT_EINVAL);
  holt_wal_free(wal);
  holt_sim_disk_free(empty);
}

#define T(name) cmocka_unit_test(name)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(crc32c_gives_the_values_of_rfc_3720_on_both_ways),
      T(after_any_crash_everything_saved_is_there),
      T(a_whole_log_is_taken_whole),
      T(a_log_cut_anywhere_is_a_prefix_or_refused),
      T(a_log_with_any_bit_flipped_is_refused),
      T(a_missing_segment_is_noticed_unless_the_snapshot_makes_up_for_it),
      T(a_batch_of_another_log_at_the_right_place_is_refused),
      T(a_refused_log_is_left_as_it_was_and_tells_what_it_could_read),
      T(a_log_of_somebody_else_is_refused_in_words),
  };
  return cmocka_run_group_tests(tests, setup, NULL);
}
