/* A held cluster's folders keep their format, and get the new one before the log gets the new version. */
#include "base/log.h"
#include "clusters.h"
#include "env/sim_disk.h"

enum { HELD = 7, NEWEST = 8, OLD_LAYOUT = 4, NEW_LAYOUT = 5, SEEDS = 8 };

static struct holt_sim_disk *folder_of(struct room *room, int i) {
  return holt_sim_disk_of(room->sim, room->stations[i].name, "data");
}

static uint32_t layout_of(struct room *room, int i) {
  struct holt_buf identity;
  assert_int_equal(holt_sim_disk_view(folder_of(room, i), "identity", &identity), 0);
  return holt_get_u32(identity.data + 4);
}

static uint8_t version_of(struct room *room, int i) {
  return holt_collections_version(holt_cluster_collections(cluster_of(room, i)));
}

static struct room *begin_held(uint64_t seed) {
  struct room *room = room_new(seed);
  room->is_durable = true;
  room->snapshot_entries = 25;
  room->keep_entries = 5;
  room->stations[seed % 3].holds_version = true;
  for (int i = 0; i < 3; i++) start(room, i, 3);
  for (int i = 0; i < 3; i++) ready(room, i, 20000);
  assert_int_equal(set(room, 0, "before", "1", 10000), 0);
  holt_sim_run(room->sim, 1000);
  for (int i = 0; i < 3; i++) assert_int_equal(version_of(room, i), HELD);
  for (int i = 0; i < 3; i++) assert_int_equal(layout_of(room, i), OLD_LAYOUT);
  return room;
}

static void lift(struct room *room, int i) {
  struct holt_err err;
  for (int tries = 0; tries < 100 && version_of(room, i) != NEWEST; tries++) {
    assert_int_equal(holt_cluster_lift_hold(cluster_of(room, i), &err), 0);
    holt_sim_run(room->sim, 100);
  }
  assert_int_equal(version_of(room, i), NEWEST);
}

static void a_feature_of_the_new_version_is_refused_in_words(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  struct holt_err err;
  for (int i = 0; i < 3; i++) {
    assert_int_equal(holt_cluster_knows(cluster_of(room, i), HELD, &err), 0);
    assert_int_equal(holt_cluster_knows(cluster_of(room, i), NEWEST, &err), HOLT_EVERSION);
    assert_non_null(strstr(err.message, "--hold-version"));
    assert_non_null(strstr(err.message, "holt member lift-hold"));
  }
  lift(room, 0);
  assert_int_equal(holt_cluster_knows(cluster_of(room, 0), NEWEST, &err), 0);
  room_free(room);
}

/* The log has reserved its room, so only the identity cannot be written. Its member may be the leader. */
static void a_log_waits_until_there_is_room_for_the_new_format(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= SEEDS; seed++) {
    struct room *room = begin_held(seed);
    int full = (int)(seed / 2 % 3), other = (full + 1) % 3;
    holt_sim_disk_lack(folder_of(room, full), HOLT_FILE_CREATE, HOLT_ENOSPC, 0);
    struct waiting beside = {0};
    begin_set(room, full, &beside, "beside", "2", 20000);
    lift(room, other);
    assert_int_equal(set(room, other, "after", "3", 10000), 0);
    holt_sim_run(room->sim, 3000);
    struct holt_cluster_status status;
    holt_cluster_status(cluster_of(room, full), &status);
    assert_string_equal(status.disk, "full");
    assert_int_equal(layout_of(room, full), OLD_LAYOUT);
    for (int i = 0; i < 3; i++) {
      holt_cluster_status(cluster_of(room, i), &status);
      for (uint32_t k = 0; k < status.member_count && holt_cluster_is_leader(cluster_of(room, i)); k++)
        if (strcmp(status.members[k].name, room->stations[full].name) == 0)
          assert_true(status.members[k].match < status.commit);
    }
    holt_sim_disk_lack(folder_of(room, full), HOLT_FILE_CREATE, 0, 0);
    holt_sim_run(room->sim, 3000);
    assert_true(wait(room, &beside, 20000));
    assert_int_equal(layout_of(room, full), NEW_LAYOUT);
    kill_one(room, other); /* The next write needs the member that was full. */
    assert_int_equal(set(room, full, "last", "4", 10000), 0);
    assert_string_equal(get(room, full, "after"), "3");
    holt_writer_free(&beside.answer);
    room_free(room);
  }
}

static void a_snapshot_of_the_new_version_raises_the_format_too(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  lift(room, 0);
  for (int i = 0; i < 60; i++) assert_int_equal(set(room, 0, "key", "5", 10000), 0);
  start(room, 3, 0);
  ready(room, 3, 20000);
  assert_int_equal(layout_of(room, 3), NEW_LAYOUT);
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_feature_of_the_new_version_is_refused_in_words),
      cmocka_unit_test(a_log_waits_until_there_is_room_for_the_new_format),
      cmocka_unit_test(a_snapshot_of_the_new_version_raises_the_format_too),
  };
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
