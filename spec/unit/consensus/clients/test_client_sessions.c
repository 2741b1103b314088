/* Clients of three members: their sessions, what they have seen, and their records. */
#include "../cluster/clusters.h"
#include "consensus/clients/client_impl.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/server/sessions/sessions_impl.h"

enum { MEMBERS = 3, CLIENTS = 3, FIRST = MEMBERS }; /* the clients are the stations after the members */

/* What the first client was told of changes. */
static struct { uint64_t count, revision, missed; } told;

static void on_change(void *arg, struct holt_object *object, enum holt_change_type type,
                      struct holt_item *old, struct holt_item *now, uint64_t revision) {
  (void)arg, (void)object, (void)type, (void)old, (void)now;
  told.count += revision > told.revision; /* so a change that comes twice or late is missing */
  told.revision = revision;
}

static void on_missed(void *arg, const char *name) {
  (void)arg, (void)name;
  told.missed++;
}

static struct holt_client *client_of(struct room *room, int i) {
  return holt_node_client(room->stations[i].node);
}

static void start_client(struct room *room, int i, const char *address) {
  static const struct holt_node_ops ops = {
      .on_closed = note_closed, .on_cluster = on_notice, .on_change = on_change};
  struct station *s = &room->stations[i];
  struct holt_node_config config = holt_node_defaults();
  struct holt_peer *peer;
  *s = (struct station){.room = room};
  snprintf(s->name, sizeof s->name, "n%d", i + 1);
  s->env = holt_sim_host(room->sim, s->name);
  config.link.name = s->name;
  config.insecure = true;
  config.cluster.name = "shop";
  config.cluster.is_client = true;
  assert_int_equal(holt_node_new(s->env, &config, &ops, s, &s->node, NULL), 0);
  holt_client_attach(holt_node_client(s->node), on_missed, NULL);
  assert_int_equal(holt_node_connect(s->node, address, &peer, NULL), 0);
}

static struct room *start_all(uint64_t seed, int clients) {
  struct room *room = room_new(seed);
  room->is_durable = true;
  room->count = MEMBERS;
  room->snapshot_entries = 50;
  room->keep_entries = 5;
  memset(&told, 0, sizeof told);
  for (int i = 0; i < MEMBERS; i++) start(room, i, MEMBERS);
  for (int i = 0; i < MEMBERS; i++) ready(room, i, 10000);
  for (int i = 0; i < clients; i++) start_client(room, FIRST + i, "n1:7001");
  for (int i = 0; i < clients; i++) ready(room, FIRST + i, 10000);
  return room;
}

static struct holt_cluster_status status_of(struct room *room, int i) {
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, i), &status);
  return status;
}

static int member_of(struct room *room, int i) {
  struct holt_cluster_status status = status_of(room, i);
  return status.via[0] ? status.via[1] - '1' : -1;
}

static void begin_op(struct room *room, int i, struct waiting *w, uint8_t op, const char *item) {
  struct holt_writer out = {0};
  command(&out, HOLT_KIND_QUEUE, op, "", item);
  prepare(w);
  (op == HOLT_OP_POP ? holt_cluster_claim : holt_cluster_submit)(cluster_of(room, i), &w->request,
                                                                 holt_buf(out.data, out.len), 600000);
  holt_writer_free(&out);
}

/* The number that a pop has taken; -1: none. */
static int taken(const struct waiting *w) {
  struct holt_answer answer;
  struct holt_result result;
  assert_int_equal(w->code, 0);
  assert_int_equal(holt_answer_read(&answer, holt_buf(w->answer.data, w->answer.len)), 0);
  assert_int_equal(holt_answer_next(&answer, &result), 0);
  if (!result.has_value) return -1;
  char text[16];
  snprintf(text, sizeof text, "%.*s", (int)result.value.len, (const char *)result.value.data);
  return (int)strtol(text, NULL, 10);
}

enum { ITEMS = 150 };

/* The first client pushes, and the others claim. Returns how many items were taken in this step. */
static int step(struct room *room, struct waiting *calls, int *pushed, bool *is_taken) {
  int count = 0;
  for (int k = 0; k < CLIENTS; k++) {
    char item[16];
    if (!calls[k].is_done || (k == 0 && *pushed == ITEMS)) continue;
    int number = calls[k].request.cb ? taken(&calls[k]) : -1;
    if (number >= 0) {
      if (is_taken[number]) fail_msg("seed %llu: item %d twice", (unsigned long long)room->seed, number);
      is_taken[number] = true;
      count++;
    }
    snprintf(item, sizeof item, "%d", k == 0 ? (*pushed)++ : 0);
    begin_op(room, FIRST + k, &calls[k], k == 0 ? HOLT_OP_PUSH : HOLT_OP_POP, item);
  }
  holt_sim_run(room->sim, 3);
  return count;
}

static void each_item_is_pushed_once_and_taken_once_under_faults(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(seeds_or(12)); seed++) {
    struct room *room = start_all(seed, CLIENTS);
    struct holt_rand rand;
    struct waiting calls[CLIENTS] = {{.is_done = true}, {.is_done = true}, {.is_done = true}};
    bool is_taken[ITEMS] = {0};
    int pushed = 0, count = 0;
    holt_rand_seed(&rand, seed);
    for (int i = 0; i < 30000 && count < ITEMS; i++) {
      struct holt_link *link = holt_links_first(client_of(room, FIRST + i % CLIENTS)->dialer.links);
      if (i < 6000 && holt_rand_below(&rand, 12) == 0) holt_link_reset(link);
      if (i < 6000 && holt_rand_below(&rand, 100) == 0) draw_fault(room, &rand);
      if (i % 2000 == 0) heal(room);
      if (i % 2000 == 0) restart_dead(room);
      count += step(room, calls, &pushed, is_taken);
    }
    if (count != ITEMS) fail_msg("seed %llu: %d of %d items", (unsigned long long)seed, count, ITEMS);
    heal(room);
    restart_dead(room);
    holt_sim_run(room->sim, 5000);
    assert_same_state(room, MEMBERS);
    assert_null(holt_object_peek(holt_collections_find(holt_cluster_collections(cluster_of(room, 0)), "q")));
    room_free(room);
    for (int k = 0; k < CLIENTS; k++) holt_writer_free(&calls[k].answer);
  }
}

static void a_session_lasts_without_entries_and_ends_after_silence(void **state) {
  (void)state;
  struct room *room = start_all(1, 2);
  for (int k = 0; k < 2; k++) assert_int_equal(set(room, FIRST + k, "k", "first", 3000), 0);
  holt_sim_run(room->sim, 1000);
  uint64_t applied = status_of(room, 0).applied, id = holt_cluster_self(cluster_of(room, FIRST));
  holt_sim_run(room->sim, 120000);
  assert_int_equal(status_of(room, 0).applied, applied);
  pause_one(room, FIRST, true);
  holt_sim_run(room->sim, 29000);
  assert_int_equal(status_of(room, 0).client_sessions, 2);
  holt_sim_run(room->sim, 70000); /* its member gives the link up, and then the leader the session */
  assert_int_equal(status_of(room, 0).client_sessions, 1);
  assert_string_equal(holt_cluster_member_name(cluster_of(room, 0), id), "");
  pause_one(room, FIRST, false);
  holt_sim_run(room->sim, 3000);
  assert_int_equal(set(room, FIRST, "k", "again", 3000), 0);
  assert_int_not_equal(holt_cluster_self(cluster_of(room, FIRST)), id);
  assert_same_state(room, MEMBERS);
  room_free(room);
}

static void a_member_that_lags_does_not_serve_a_client_that_has_seen_more(void **state) {
  (void)state;
  struct room *room = start_all(2, 1);
  int lagging = leader_of(room) == 1 ? 2 : 1;
  for (int i = 0; i < MEMBERS; i++)
    if (i != lagging) cut_between(room, i, lagging, true, false);
  assert_int_equal(set(room, FIRST, "k", "new", 3000), 0);
  for (int i = 0; i < MEMBERS; i++)
    if (i != lagging) cut_between(room, i, FIRST, true, false);
  holt_sim_run(room->sim, 1500);
  bool has_met = false;
  for (int i = 0; i < 200; i++) {
    holt_sim_run(room->sim, 50);
    assert_int_equal(member_of(room, FIRST), -1);
    has_met = has_met || strstr(status_of(room, FIRST).problem, "catching up") != NULL;
  }
  assert_true(has_met);
  heal(room);
  ready(room, FIRST, 20000);
  assert_int_equal(member_of(room, FIRST), lagging);
  assert_string_equal(get(room, lagging, "k"), "new");
  room_free(room);
}

static void a_client_changes_over_only_to_a_cluster_with_a_leader(void **state) {
  (void)state;
  struct room *room = start_all(12, 1);
  struct holt_client *client = client_of(room, FIRST);
  for (int i = 1; i < MEMBERS; i++) pause_one(room, i, true);
  holt_sim_run(room->sim, 3000);
  holt_links_move(client->dialer.links);
  client->cluster_id += 2; /* it was at the cluster that a recovery has made of this one */
  for (int i = 0; i < 200; i++) {
    holt_sim_run(room->sim, 50);
    assert_int_equal(member_of(room, FIRST), -1);
  }
  heal(room);
  ready(room, FIRST, 20000);
  room_free(room);
}

static void set_many(struct room *room, int i, int count, size_t bytes) {
  char *value = calloc(1, bytes + 1);
  memset(value, 'x', bytes);
  for (int k = 0; k < count; k++) {
    snprintf(value, bytes, "%07d", k);
    value[7] = 'x';
    assert_int_equal(set(room, i, "k", value, 5000), 0);
  }
  free(value);
}

static void a_client_that_was_stalled_gets_all_changes_or_is_told(void **state) {
  (void)state;
  const struct {
    int count;
    bool is_retained;
  } cases[] = {{100, true}, {600, false}}; /* of 100 kB with the old value; a member retains 16 MiB */
  for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
    struct room *room = start_all(3, 1);
    holt_cluster_watch(cluster_of(room, FIRST), "m", true);
    holt_sim_run(room->sim, 100);
    pause_one(room, FIRST, true);
    set_many(room, 0, cases[i].count, 50000);
    const struct holt_server *server = holt_node_server(room->stations[0].node);
    const struct holt__connection *conn = HOLT_CONTAINER(server->served.next, struct holt__connection, node);
    assert_false(holt_list_is_empty(&server->behind));
    assert_true(holt_channel_backlog(&conn->channel) < 2 << 20);
    pause_one(room, FIRST, false);
    holt_sim_run(room->sim, 10000);
    assert_int_equal(told.missed, !cases[i].is_retained);
    if (cases[i].is_retained) assert_int_equal(told.count, cases[i].count);
    uint64_t before = told.count;
    set_many(room, 0, 1, 10);
    holt_sim_run(room->sim, 100);
    assert_int_equal(told.count, before + 1);
    room_free(room);
  }
}

static void a_client_keeps_a_member_that_is_far_or_behind_a_narrow_link(void **state) {
  (void)state;
  enum { BYTES = 600000 };
  struct room *room = start_all(7, 0);
  char *value = calloc(1, BYTES + 1);
  memset(value, 'x', BYTES);
  start_client(room, FIRST, "n1:7001");
  for (int i = 0; i < MEMBERS; i++) {
    holt_sim_delay(room->sim, "n4", room->stations[i].name, 400000);
    holt_sim_delay(room->sim, room->stations[i].name, "n4", 400000);
  }
  ready(room, FIRST, 20000);
  holt_sim_throttle(room->sim, "n4", NULL, 30000);
  assert_int_equal(set(room, FIRST, "k", value, 30000), 0);
  struct holt_link_status link;
  holt_link_status(holt_links_first(client_of(room, FIRST)->dialer.links), &link);
  assert_int_equal(link.connects, 1);
  free(value);
  room_free(room);
}

static void a_write_whose_long_answer_is_lost_is_not_called_failed(void **state) {
  (void)state;
  struct room *room = start_all(8, 1);
  struct waiting w = {0};
  set_many(room, FIRST, 1, HOLT_SESSION_RESULT_MAX + 100);
  holt_sim_cut(room->sim, "n1", "n4", true); /* the answer, with the old value, does not arrive */
  begin_set(room, FIRST, &w, "k", "short", 20000);
  assert_true(wait(room, &w, 10000));
  assert_string_equal(get(room, 1, "k"), "short");
  assert_int_equal(w.code, HOLT_EUNKNOWN);
  holt_writer_free(&w.answer);
  room_free(room);
}

static void a_member_that_rejoins_drops_what_it_holds_for_clients(void **state) {
  (void)state;
  struct room *room = start_all(9, 1);
  struct holt_cluster *member = cluster_of(room, 0);
  assert_int_equal(set(room, FIRST, "k", "v", 3000), 0);
  uint8_t session[8];
  holt_put_u64(session, client_of(room, FIRST)->session);
  holt_cluster_close_sessions(member, holt_buf(session, sizeof session));
  assert_int_equal(status_of(room, 0).pending, 1);
  holt__requests_carry_over(member);
  assert_int_equal(status_of(room, 0).pending, 0);
  room_free(room);
}

/* Without a majority nothing is applied, and for an election time-out the clients do not know it. */
static void a_flood_of_some_clients_is_bounded_and_leaves_room_for_another(void **state) {
  (void)state;
  enum { FLOOD = 24000, FLOODERS = 3, QUIET = FIRST + FLOODERS };
  struct room *room = start_all(10, FLOODERS + 1);
  struct waiting *calls = calloc((size_t)FLOODERS * FLOOD + 1, sizeof *calls), *call = calls;
  for (int i = FIRST; i <= QUIET; i++) assert_int_equal(set(room, i, "k", "v", 3000), 0);
  for (int i = 1; i < MEMBERS; i++) pause_one(room, i, true);
  for (int k = 0; k < FLOODERS * FLOOD; k++) begin_set(room, FIRST + k / FLOOD, call++, "k", "v", 5000);
  holt_sim_run(room->sim, 120);
  size_t pending = status_of(room, 0).pending;
  assert_in_range(pending, 50000, 65536);
  begin_set(room, QUIET, call, "k", "quiet", 5000);
  holt_sim_run(room->sim, 20);
  assert_int_equal(status_of(room, 0).pending, pending + 1);
  room_free(room);
  free(calls);
}

static void what_waits_for_stalled_clients_is_bounded_for_all_together(void **state) {
  (void)state;
  struct room *room = start_all(11, 2);
  struct holt_server *server = holt_node_server(room->stations[0].node);
  struct holt__connection *stalled = HOLT_CONTAINER(server->served.next, struct holt__connection, node);
  struct holt__connection *hoarder = HOLT_CONTAINER(server->served.prev, struct holt__connection, node);
  for (int i = 0; i < 2; i++) pause_one(room, FIRST + i, true);
  while (holt_channel_backlog(&stalled->channel) == 0) {
    memset(holt_writer_grow(holt__to_client(stalled, 255), 200000), 0, 200000);
    holt_sim_run(room->sim, 30);
  }
  memset(holt_writer_grow(holt__to_client(stalled, 255), 200000), 0, 200000);
  assert_false(holt__connection_is_choked(stalled));
  memset(holt_writer_grow(holt__to_client(hoarder, 255), 80 << 20), 0, 80 << 20); /* as many of them would */
  holt_sim_run(room->sim, 30);
  assert_true(holt__connection_is_choked(stalled));
  room_free(room);
}

static void a_client_cannot_take_the_session_of_another_name(void **state) {
  (void)state;
  struct room *room = start_all(4, 2);
  struct holt_client *owner = client_of(room, FIRST), *other = client_of(room, FIRST + 1);
  assert_int_equal(set(room, FIRST, "k", "owner", 3000), 0);
  other->session = owner->session;
  assert_int_equal(set(room, FIRST + 1, "k", "other", 500), HOLT_EBUSY);
  holt_links_move(other->dialer.links);
  ready(room, FIRST + 1, 5000);
  assert_int_equal(other->session, 0);
  other->end.cluster->self = owner->end.cluster->self;
  assert_int_equal(set(room, FIRST + 1, "k", "other", 3000), HOLT_EINVAL);
  assert_string_equal(get(room, 0, "k"), "owner");
  room_free(room);
}

/* A record of any kind: small numbers and short texts, which get past more checks than noise does. */
static void write_noise(struct holt_writer *out, struct holt_rand *rand, uint64_t session) {
  for (uint64_t left = holt_rand_below(rand, 14); left > 0; left--) {
    uint64_t small = holt_rand_below(rand, 5), choice = holt_rand_below(rand, 9);
    if (choice == 0) holt_write_u8(out, (uint8_t)holt_rand_below(rand, 256));
    if (choice == 1 || choice == 2) holt_write_u8(out, (uint8_t)small);
    if (choice == 3) holt_write_u32(out, (uint32_t)small);
    if (choice == 4 || choice == 5) holt_write_u64(out, small);
    if (choice == 6) holt_write_u64(out, session);
    if (choice == 7) holt_write_text8(out, "m");
    if (choice == 8) command(out, HOLT_KIND_MAP, HOLT_OP_SET, "k", "noise");
  }
}

static void damaged_records_do_no_harm_at_either_end(void **state) {
  (void)state;
  struct room *room = start_all(5, 2);
  struct holt_client *client = client_of(room, FIRST);
  struct holt_rand rand;
  holt_rand_seed(&rand, 5);
  holt_cluster_watch(client->end.cluster, "m", true);
  assert_int_equal(set(room, FIRST, "k", "first", 3000), 0);
  unsigned rounds = sample_of(6000, 1500);
  for (unsigned round = 0; round < rounds; round++) {
    struct holt_channel forged = {0};
    bool is_to_member = round < rounds / 2;
    int at = member_of(room, FIRST);
    uint8_t kind = (uint8_t)(holt_rand_below(&rand, 15) + (is_to_member ? HOLT__C_HELLO : HOLT__M_STATE));
    write_noise(holt_channel_record(&forged, kind), &rand, client->session);
    holt_channel_seal(&forged, 0);
    if (draw_percent(&rand, 5)) forged.out.data[holt_rand_below(&rand, forged.out.len)] ^= 4;
    struct holt_buf bytes = holt_buf(forged.out.data, forged.out.len);
    if (is_to_member && at >= 0) (void)holt_link_post(client->channel.link, HOLT_WIRE_CLIENT, bytes);
    struct holt_link_message frame = {.type = HOLT_WIRE_CLIENT, .body = bytes};
    if (!is_to_member && client->channel.link)
      client->end.message(&client->end, client->channel.link, &frame);
    holt_channel_free(&forged);
    holt_sim_run(room->sim, 30);
  }
  assert_int_equal(set(room, FIRST + 1, "k", "last", 3000), 0);
  assert_same_state(room, MEMBERS);
  room_free(room);
}

static void a_damaged_roster_is_refused_or_whole(void **state) {
  (void)state;
  struct holt__roster roster = {0};
  struct holt_writer bytes = {0};
  struct holt_rand rand;
  uint64_t session;
  holt_rand_seed(&rand, 6);
  for (uint64_t i = 1; i <= 4; i++) assert_int_equal(holt__roster_open(&roster, i, 2 * i, "c", &session), 0);
  for (int round = 0; round < 5000; round++) {
    struct holt__roster read = {0};
    bytes.len = 0;
    holt__roster_encode(&roster, &bytes);
    if (round > 0) bytes.data[holt_rand_below(&rand, bytes.len)] = (uint8_t)holt_rand_below(&rand, 6);
    struct holt_reader in = holt_reader(holt_buf(bytes.data, bytes.len - (size_t)round % 3 / 2));
    int rc = holt__roster_decode(&read, &in);
    if (round == 0) assert_int_equal(read.hash, roster.hash);
    if (rc == 0) assert_int_equal(read.by_id.count, holt_sessions_count(&read.sessions));
    holt__roster_free(&read);
  }
  holt__roster_free(&roster);
  holt_writer_free(&bytes);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(each_item_is_pushed_once_and_taken_once_under_faults),
      cmocka_unit_test(a_session_lasts_without_entries_and_ends_after_silence),
      cmocka_unit_test(a_member_that_lags_does_not_serve_a_client_that_has_seen_more),
      cmocka_unit_test(a_client_changes_over_only_to_a_cluster_with_a_leader),
      cmocka_unit_test(a_client_that_was_stalled_gets_all_changes_or_is_told),
      cmocka_unit_test(a_client_keeps_a_member_that_is_far_or_behind_a_narrow_link),
      cmocka_unit_test(a_write_whose_long_answer_is_lost_is_not_called_failed),
      cmocka_unit_test(a_member_that_rejoins_drops_what_it_holds_for_clients),
      cmocka_unit_test(a_flood_of_some_clients_is_bounded_and_leaves_room_for_another),
      cmocka_unit_test(what_waits_for_stalled_clients_is_bounded_for_all_together),
      cmocka_unit_test(a_client_cannot_take_the_session_of_another_name),
      cmocka_unit_test(damaged_records_do_no_harm_at_either_end),
      cmocka_unit_test(a_damaged_roster_is_refused_or_whole),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
