/* Seeded damage to the messages that carry health: between members, and from a member to its clients. */
#include "base/log.h"
#include "clusters.h"
#include "consensus/clients/channel.h"
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/requests/requests.h"

enum { ROUNDS = 3000, BYTES_MAX = 60 };

/* Small numbers are the likeliest to mean something. */
static void append_noise(struct holt_rand *rand, struct holt_writer *out) {
  for (uint64_t left = 1 + holt_rand_below(rand, BYTES_MAX); left > 0; left--)
    holt_write_u8(out, (uint8_t)holt_rand_below(rand, draw_percent(rand, 80) ? 4 : 256));
}

static void members_write_on_after_damaged_reports_and_recalls(void **state) {
  (void)state;
  struct room *room = room_new(1);
  struct holt_writer body = {0};
  for (int i = 0; i < 3; i++) start(room, i, 3);
  for (int i = 0; i < 3; i++) ready(room, i, 10000);
  for (int round = 0; round < ROUNDS; round++) {
    struct holt_cluster *c = cluster_of(room, round % 3);
    body.len = 0;
    append_noise(holt_sim_rand(room->sim), &body);
    struct holt_reader report = holt_reader(holt_buf(body.data, body.len)), recall = report;
    holt__checkup_on_report(c, holt__neighbour_after(c, NULL), &report);
    holt__recall_on_message(c, holt__neighbour_after(c, NULL), &recall);
    if (round % 50 == 0) assert_int_equal(set(room, round % 3, "k", "v", 5000), 0);
  }
  assert_same_state(room, 3);
  holt_writer_free(&body);
  room_free(room);
}

static void a_damaged_view_is_refused_or_has_only_known_states(void **state) {
  (void)state;
  static const struct holt_cluster_view sent = {.count = 3, .election_ms = 500};
  static struct holt_cluster_view view;
  struct holt_writer bytes = {0};
  struct holt_rand rand;
  int taken = 0;
  holt_rand_seed(&rand, 2);
  for (int round = 0; round < ROUNDS; round++) {
    bytes.len = 0;
    holt_channel_write_view(&bytes, &sent);
    append_noise(&rand, &bytes);
    struct holt_reader in = holt_reader(holt_buf(bytes.data, bytes.len));
    if (!holt_channel_read_view(&view, &in)) continue;
    taken++;
    assert_int_equal(view.count, sent.count);
    for (uint32_t i = 0; i < view.count; i++) assert_true(view.members[i].diagnosis.health <= HOLT_FAILED);
  }
  assert_in_range(taken, 1, ROUNDS - 1);
  holt_writer_free(&bytes);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(members_write_on_after_damaged_reports_and_recalls),
      cmocka_unit_test(a_damaged_view_is_refused_or_has_only_known_states),
  };
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
