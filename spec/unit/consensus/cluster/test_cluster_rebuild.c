/* A new cluster out of a survivor's folder, or out of a copy: whatever fails on the disk meanwhile, and when
 * the process dies then, the folder holds the old member or the new one, each with all that was acknowledged.
 */
#include "base/log.h"
#include "clusters.h"
#include "env/sim_disk.h"

enum { WRITES = 60 };

static void key_of(char key[16], int i) {
  snprintf(key, 16, "k%d", i);
}

static struct room *room_with_writes(uint64_t seed) {
  char key[16];
  struct room *room = room_new(seed);
  room->is_durable = true;
  room->snapshot_entries = 25;
  for (int i = 0; i < 3; i++) start(room, i, 3);
  for (int i = 0; i < 3; i++) ready(room, i, 20000);
  for (int k = 0; k < WRITES; k++) {
    key_of(key, k);
    assert_int_equal(set(room, k % 3, key, "v", 10000), 0);
  }
  holt_sim_run(room->sim, 500);
  return room;
}

static void assert_has_all(struct holt_collections *collections) {
  char key[16];
  struct holt_object *m = holt_collections_find(collections, "m");
  assert_non_null(m);
  for (int k = 0; k < WRITES; k++) {
    key_of(key, k);
    assert_non_null(holt_tree_get(&m->tree, holt_buf_text(key)));
  }
}

/* The rest of the cluster comes back with nothing, and joins. */
static void assert_goes_on(struct room *room, uint64_t old_cluster) {
  struct holt_cluster_status status;
  start(room, 0, 3);
  ready(room, 0, 20000);
  for (int i = 1; i < 3; i++) {
    room->stations[i].wiped++;
    start(room, i, 3);
    ready(room, i, 20000);
  }
  holt_sim_run(room->sim, 1000);
  holt_cluster_status(cluster_of(room, 2), &status);
  assert_int_equal(status.member_count, 3);
  assert_true(status.cluster_id != old_cluster);
  assert_has_all(holt_cluster_collections(cluster_of(room, 2)));
  assert_same_state(room, 3);
}

/* One process that does it, and ends; the operation `fault` on its folder fails. */
static int recover(struct room *room, unsigned fault, int code) {
  struct holt_err err = {0};
  struct holt_env *env = holt_sim_host(room->sim, "n1");
  struct holt_sim_disk *disk = holt_sim_disk_of(room->sim, "n1", "data");
  struct holt_cluster_state *state = holt_cluster_state_new(env);
  if (holt_cluster_state_load(state, "data", &err) != 0) fail_msg("fault %u: %s", fault, err.message);
  assert_has_all(holt_cluster_state_collections(state));
  holt_sim_disk_fail(disk, 0, fault, code, 3);
  int rc = holt_cluster_state_settle(state, "data", "shop", false, &err);
  holt_sim_disk_fail(disk, 0, 0, 0, 0);
  holt_cluster_state_free(state);
  holt_env_free(env);
  return rc;
}

static void a_survivor_is_never_without_its_state(void **unused) {
  (void)unused;
  for (uint64_t seed = 1; seed <= sample_of(6, 1); seed++) {
    struct holt_cluster_status before;
    struct room *room = room_with_writes(seed);
    holt_cluster_status(cluster_of(room, 0), &before);
    for (int i = 0; i < 3; i++) kill_one(room, i);
    unsigned fault = 0;
    while (recover(room, fault, seed % 2 ? HOLT_EIO : HOLT_ENOSPC) != 0) fault++;
    assert_true(fault > 10);
    assert_goes_on(room, before.cluster_id);
    room_free(room);
  }
}

static void a_copy_cut_into_any_pieces_begins_a_new_cluster(void **unused) {
  (void)unused;
  struct holt_err err = {0};
  struct holt_cluster_status before;
  struct holt_writer bytes = {0};
  struct room *room = room_with_writes(7);
  holt_cluster_status(cluster_of(room, 1), &before);
  struct holt_cluster_copy *copy = holt_cluster_copy_new(cluster_of(room, 1), 1);
  assert_int_equal(set(room, 0, "later", "v", 10000), 0); /* is not in it */
  uint8_t piece[97];
  for (size_t len; (len = holt_cluster_copy_read(copy, piece, sizeof piece)) > 0;)
    holt_write_bytes(&bytes, piece, len);
  assert_int_equal(bytes.len, holt_cluster_copy_size(copy));
  holt_cluster_copy_free(copy, cluster_of(room, 1));
  for (int i = 0; i < 3; i++) kill_one(room, i);

  struct holt_env *env = holt_sim_host(room->sim, "n1");
  struct holt_cluster_state *state = holt_cluster_state_new(env);
  for (size_t at = 0, len; at < bytes.len; at += len) {
    len = 1 + at % 41 < bytes.len - at ? 1 + at % 41 : bytes.len - at;
    assert_int_equal(holt_cluster_state_feed(state, holt_buf(bytes.data + at, len), &err), 0);
  }
  assert_int_equal(holt_cluster_state_finish(state, &err), 0);
  assert_int_equal(holt_cluster_state_settle(state, "data", "shop", false, &err), HOLT_EEXISTS);
  holt_cluster_state_free(state);

  state = holt_cluster_state_new(env);
  assert_int_equal(holt_cluster_state_feed(state, holt_buf(bytes.data, bytes.len), &err), 0);
  assert_int_equal(holt_cluster_state_finish(state, &err), 0);
  assert_int_equal(holt_cluster_state_settle(state, "data", "shop", true, &err), 0);
  holt_cluster_state_free(state);
  holt_env_free(env);
  holt_writer_free(&bytes);
  assert_goes_on(room, before.cluster_id);
  assert_string_equal(get(room, 0, "later"), "(nothing)");
  room_free(room);
}

/* Recover on a machine whose clock is off by so much. */
static struct holt_cluster_found recover_skewed(struct room *room, double skew_s) {
  struct holt_err err = {0};
  struct holt_env *env = holt_sim_host(room->sim, "n1");
  holt_sim_skew(env, skew_s);
  struct holt_cluster_state *state = holt_cluster_state_new(env);
  assert_int_equal(holt_cluster_state_load(state, "data", &err), 0);
  assert_int_equal(holt_cluster_state_settle(state, "data", "shop", false, &err), 0);
  struct holt_cluster_found found = *holt_cluster_state_found(state);
  holt_cluster_state_free(state);
  holt_env_free(env);
  return found;
}

static void epochs_rise_also_when_the_clock_is_wrong(void **unused) {
  (void)unused;
  struct holt_cluster_status before;
  struct room *room = room_with_writes(8);
  holt_cluster_status(cluster_of(room, 0), &before);
  for (int i = 0; i < 3; i++) kill_one(room, i);
  struct holt_cluster_found last = recover_skewed(room, 0);
  assert_false(last.is_epoch_guessed);
  const double skews_s[] = {-3600, -1.6e9, 1e11}; /* an hour behind, in 1970, beyond 2^53 microseconds */
  for (size_t i = 0; i < sizeof skews_s / sizeof skews_s[0]; i++) {
    struct holt_cluster_found next = recover_skewed(room, skews_s[i]);
    assert_true(next.is_epoch_guessed);
    assert_in_range(next.epoch, last.epoch + UINT32_MAX, UINT64_C(1) << 53);
    last = next;
  }
  assert_goes_on(room, before.cluster_id);
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_survivor_is_never_without_its_state),
      cmocka_unit_test(a_copy_cut_into_any_pieces_begins_a_new_cluster),
      cmocka_unit_test(epochs_rise_also_when_the_clock_is_wrong),
  };
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
