/* The hold, and the gate before the version that is served. A hold needs a version above the served one, so
 * the members of a held cluster serve version 7 here. */
#include "base/log.h"
#include "clusters.h"
#include "consensus/cluster/proxy.h"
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
  for (int i = 0; i < NODES_MAX; i++) room->stations[i].served_version = HELD;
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

static void assert_version(struct room *room, uint8_t version) {
  for (int i = 0; i < NODES_MAX; i++)
    if (room->stations[i].node) ready(room, i, 20000);
  holt_sim_run(room->sim, 3000);
  for (int i = 0; i < NODES_MAX; i++) {
    struct holt_cluster_status status;
    if (!room->stations[i].node) continue;
    holt_cluster_status(cluster_of(room, i), &status);
    assert_int_equal(status.version, version);
    assert_int_equal(status.is_version_held, version == HELD);
  }
}

static void restart_all(struct room *room) {
  for (int i = 0; i < 3; i++) kill_one(room, i);
  for (int i = 0; i < 3; i++) start(room, i, 3);
}

static void a_hold_outlasts_its_flag_and_passes_to_a_joiner(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  room->stations[1].holds_version = false;
  restart_all(room);
  start(room, 3, 0);
  assert_version(room, HELD);
  for (int i = 1; i < 3; i++) {
    kill_one(room, i);
    room->stations[i].wiped++;
    start(room, i, 0);
    assert_version(room, HELD);
  }
  room_free(room);
}

static void a_lift_needs_all_members_and_outlasts_the_flag(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  struct holt_err err;
  kill_one(room, 2);
  holt_sim_run(room->sim, 3000);
  assert_int_equal(holt_cluster_lift_hold(cluster_of(room, 0), &err), HOLT_EVERSION);
  assert_non_null(strstr(err.message, "member 'n3' is not connected"));
  start(room, 2, 3);
  assert_version(room, HELD);
  lift(room, (leader_of(room) + 1) % 3);
  holt_sim_run(room->sim, 1000);
  restart_all(room);
  assert_version(room, NEWEST);
  room_free(room);
}

/* --- The gate ------------------------------------------------------------------------------------------ */

static void upgrade(struct room *room, int i) {
  if (room->stations[i].node) kill_one(room, i);
  room->stations[i].served_version = 0;
  start(room, i, 3);
}

static void a_new_cluster_ignores_a_hold_and_applies_no_write_below_the_served_version(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= SEEDS; seed++) {
    struct room *room = room_new(seed);
    struct waiting writes[3] = {0};
    for (int i = 0; i < 3; i++) {
      room->stations[i].holds_version = true;
      start(room, i, 3);
      begin_set(room, i, &writes[i], "early", "1", 20000);
    }
    for (int ms = 0; ms < 5000; ms++) {
      holt_sim_run(room->sim, 1);
      for (int i = 0; i < 3; i++) {
        if (version_of(room, i) == NEWEST) continue;
        assert_false(holt_cluster_has_state(cluster_of(room, i)));
        assert_string_equal(get(room, i, "early"), "(nothing)");
      }
    }
    for (int i = 0; i < 3; i++) {
      assert_true(writes[i].is_done);
      assert_int_equal(writes[i].code, 0);
      holt_writer_free(&writes[i].answer);
    }
    assert_version(room, NEWEST);
    room_free(room);
  }
}

/* The hold is on each disk, and one member has the flag too, unless it is the absent one. */
static void a_leader_drops_an_old_hold_although_a_member_is_absent(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= SEEDS; seed++) {
    struct room *room = begin_held(seed);
    for (int i = 0; i < 3; i++) kill_one(room, i);
    upgrade(room, 0);
    holt_sim_run(room->sim, 5000);
    /* At a served version, a member without a leader would have the state by now. */
    assert_false(holt_cluster_has_state(cluster_of(room, 0)));
    upgrade(room, 1);
    assert_version(room, NEWEST);
    assert_int_equal(set(room, 0, "after", "2", 10000), 0);
    start(room, 2, 3); /* It returns with the previous release and its hold. */
    assert_version(room, NEWEST);
    assert_string_equal(get(room, 2, "before"), "1");
    assert_same_state(room, 3);
    room_free(room);
  }
}

/* Returns a member that is upgraded, and follows a leader that obeys the hold. */
static int begin_gated(struct room *room) {
  int gated = (leader_of(room) + 1) % 3;
  upgrade(room, gated);
  holt_sim_run(room->sim, 3000);
  assert_int_not_equal(leader_of(room), gated);
  return gated;
}

static void a_member_below_the_served_version_takes_entries_and_serves_nobody(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  int gated = begin_gated(room), leader = leader_of(room), third = 3 - gated - leader;
  struct holt_cluster *cluster = cluster_of(room, gated);
  struct waiting calls[4] = {0};
  for (int i = 0; i < 4; i++) prepare(&calls[i]);
  begin_set(room, gated, &calls[0], "waits", "2", 60000);
  holt_cluster_barrier(cluster, &calls[1].request, 60000);
  holt_cluster_await_state(cluster, &calls[2].request, 60000);
  holt_cluster_ready(cluster, &calls[3].request, 60000);
  assert_int_equal(set(room, gated, "late", "3", 1000), HOLT_ENOLEADER);

  kill_one(room, third); /* The next write needs the upgraded member. */
  assert_int_equal(set(room, leader, "beside", "4", 10000), 0);
  start(room, third, 3);
  holt_sim_run(room->sim, 3000);
  for (int i = 0; i < 4; i++) assert_false(calls[i].is_done);
  assert_string_equal(get(room, leader, "waits"), "(nothing)");
  struct holt_cluster_status status;
  holt_cluster_status(cluster, &status);
  assert_int_equal(status.version, HELD);
  assert_false(status.is_version_held);
  assert_non_null(strstr(status.problem, "has version 7"));
  assert_non_null(strstr(status.problem, "`holt member lift-hold` at another member"));
  struct holt_cluster_view view;
  holt_cluster_view(cluster, &view);
  assert_false(view.can_serve);
  assert_string_equal(view.problem, status.problem);

  lift(room, third);
  for (int i = 0; i < 4; i++) {
    assert_true(wait(room, &calls[i], 5000));
    assert_int_equal(calls[i].code, 0);
    holt_writer_free(&calls[i].answer);
  }
  assert_string_equal(get(room, gated, "late"), "(nothing)");
  assert_same_state(room, 3);
  room_free(room);
}

static void a_member_that_has_waited_at_the_gate_can_go_back(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  int gated = begin_gated(room);
  kill_one(room, gated);
  assert_int_equal(layout_of(room, gated), OLD_LAYOUT);
  room->stations[gated].served_version = HELD;
  start(room, gated, 3);
  assert_version(room, HELD);
  room_free(room);
}

static void an_upgraded_member_that_gets_the_lead_drops_the_hold_of_the_others(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  int gated = begin_gated(room);
  struct waiting transfer = {0};
  prepare(&transfer);
  holt_cluster_transfer(cluster_of(room, leader_of(room)), &transfer.request, room->stations[gated].name,
                        5000);
  assert_true(wait(room, &transfer, 6000));
  assert_version(room, NEWEST);
  assert_same_state(room, 3);
  room_free(room);
}

static void a_joiner_takes_an_old_snapshot_and_waits_at_the_gate(void **state) {
  (void)state;
  struct room *room = begin_held(1);
  for (int i = 0; i < 60; i++) assert_int_equal(set(room, 0, "key", "5", 10000), 0);
  room->stations[3].served_version = 0;
  start(room, 3, 0);
  holt_sim_run(room->sim, 5000);
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, 3), &status);
  assert_true(status.snapshot_index > 0);
  assert_int_equal(status.version, HELD);
  assert_false(holt_cluster_has_state(cluster_of(room, 3)));
  lift(room, 0);
  assert_version(room, NEWEST);
  assert_same_state(room, 4);
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_feature_of_the_new_version_is_refused_in_words),
      cmocka_unit_test(a_log_waits_until_there_is_room_for_the_new_format),
      cmocka_unit_test(a_snapshot_of_the_new_version_raises_the_format_too),
      cmocka_unit_test(a_hold_outlasts_its_flag_and_passes_to_a_joiner),
      cmocka_unit_test(a_lift_needs_all_members_and_outlasts_the_flag),
      cmocka_unit_test(a_new_cluster_ignores_a_hold_and_applies_no_write_below_the_served_version),
      cmocka_unit_test(a_leader_drops_an_old_hold_although_a_member_is_absent),
      cmocka_unit_test(a_member_below_the_served_version_takes_entries_and_serves_nobody),
      cmocka_unit_test(a_member_that_has_waited_at_the_gate_can_go_back),
      cmocka_unit_test(an_upgraded_member_that_gets_the_lead_drops_the_hold_of_the_others),
      cmocka_unit_test(a_joiner_takes_an_old_snapshot_and_waits_at_the_gate),
  };
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
