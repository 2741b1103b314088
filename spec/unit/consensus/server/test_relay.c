/* Requests of clients: what a member's neighbours hear of them, and messages that no client would send. */

#include "bus/graph/graph_impl.h"
#include "consensus/cluster/clusters.h"

enum { CLIENTS = 200, SUBJECTS = 30 };

static struct {
  struct holt_env *env;
  struct holt_node *node;
} clients[CLIENTS];

static unsigned answers;

static struct holt_calls *calls_of(struct room *room, int i) {
  return holt_node_calls(room->stations[i].node);
}

static struct holt_overlay *overlay_of(struct room *room, int i) {
  return holt_node_overlay(room->stations[i].node);
}

static void on_request(void *arg, struct holt_request *request) {
  (void)arg;
  holt_request_reply(request, 0, request->payload);
}

static void on_answer(void *arg, const struct holt_call_result *result) {
  if (result->err.code != 0) fail_msg("%s", result->err.message);
  if (arg != NULL) assert_string_equal(result->node, holt_node_name(arg));
  answers++;
}

static void serve(int k, const char *subject) {
  assert_non_null(
      holt_calls_serve(holt_node_calls(clients[k].node), subject, strlen(subject), on_request, NULL));
}

/* `responder` may be NULL: any. */
static void call(struct holt_calls *calls, const char *subject, struct holt_node *responder) {
  assert_non_null(holt_calls_call(calls, subject, strlen(subject), 0, holt_buf_text("x"), 5000, false,
                                  on_answer, responder, NULL));
}

static void start_client(struct room *room, int k) {
  static const struct holt_node_ops none = {0};
  struct holt_node_config config = holt_node_defaults();
  struct holt_peer *peer;
  char name[16];
  snprintf(name, sizeof name, "w%d", k);
  clients[k].env = holt_sim_host(room->sim, name);
  config.link.name = name;
  config.insecure = true;
  config.cluster.name = "shop";
  config.cluster.is_client = true;
  assert_int_equal(holt_node_new(clients[k].env, &config, &none, NULL, &clients[k].node, NULL), 0);
  assert_int_equal(holt_node_connect(clients[k].node, "n1:7001", &peer, NULL), 0);
}

static void kill_client(int k) {
  if (clients[k].node == NULL) return;
  holt_node_free(clients[k].node);
  holt_env_free(clients[k].env);
  clients[k].node = NULL;
}

static struct room *start_members(uint64_t seed) {
  struct room *room = room_new(seed);
  answers = 0;
  for (int i = 0; i < 2; i++) start(room, i, 2);
  for (int i = 0; i < 2; i++) ready(room, i, 10000);
  return room;
}

static void end_all(struct room *room) {
  for (int k = 0; k < CLIENTS; k++) kill_client(k);
  room_free(room);
}

static void clients_that_serve_the_same_subject_are_no_news(void **state) {
  (void)state;
  struct room *room = start_members(1);
  start_client(room, 0);
  serve(0, "price");
  holt_sim_run(room->sim, 1000);
  uint64_t changes = holt_graph_changes(overlay_of(room, 1)->graph, HOLT_LSA_ROUTE);
  for (int k = 1; k < CLIENTS; k++) {
    start_client(room, k);
    serve(k, "price");
    holt_sim_run(room->sim, 50);
    kill_client(k - 1);
    holt_sim_run(room->sim, 20);
    call(calls_of(room, 1), "price", clients[k].node);
    holt_sim_run(room->sim, 20);
  }
  assert_int_equal(answers, CLIENTS - 1);
  assert_int_equal(holt_graph_changes(overlay_of(room, 1)->graph, HOLT_LSA_ROUTE), changes);
  assert_int_equal(holt_node_overlay(clients[CLIENTS - 1].node)->graph->by_boot.count, 0);
  end_all(room);
}

static const char *subject_of(int k, int n) {
  static char subject[64];
  snprintf(subject, sizeof subject, "_holt.emitter.%08x%08x", k, n);
  return subject;
}

static void a_client_with_subjects_of_its_own_costs_the_same_among_many(void **state) {
  (void)state;
  struct room *room = start_members(2);
  uint64_t bytes[4] = {0};
  for (int k = 0; k < CLIENTS; k++) {
    uint64_t before = holt_sim_bytes(room->sim, "n1", "n2");
    start_client(room, k);
    for (int n = 0; n < SUBJECTS; n++) serve(k, subject_of(k, n));
    holt_sim_run(room->sim, 110);
    bytes[k * 4 / CLIENTS] += holt_sim_bytes(room->sim, "n1", "n2") - before;
  }
  assert_true(CLIENTS * SUBJECTS > HOLT_WIRE_SUBJECTS_MAX);
  assert_in_range(bytes[3], bytes[0] / 2, bytes[0] * 5 / 4);
  for (int k = 0; k < CLIENTS; k++) {
    for (int n = 0; n < SUBJECTS; n++) call(calls_of(room, 1), subject_of(k, n), clients[k].node);
    holt_sim_run(room->sim, 20);
  }
  assert_int_equal(answers, CLIENTS * SUBJECTS);
  for (int k = 0; k < CLIENTS; k++) kill_client(k);
  holt_sim_run(room->sim, 2000);
  assert_null(overlay_of(room, 0)->graph->offers[HOLT_OFFER_SERVICE].root);
  assert_null(overlay_of(room, 1)->graph->offers[HOLT_OFFER_SERVICE].root);
  end_all(room);
}

/* A well-formed message with boots that mean something to the receiver, of which a few bytes are changed. */
static struct holt_msg *draw_message(struct holt_rand *rand, const uint64_t *boots, size_t count) {
  struct holt_writer out = {0};
  uint64_t first = boots[holt_rand_below(rand, count)], second = boots[holt_rand_below(rand, count)];
  uint8_t type = (uint8_t)(HOLT_WIRE_ROUTE + holt_rand_below(rand, 4));
  struct holt_buf name = holt_buf_text("someone"), text = holt_buf("price\0limit", 11);
  if (type == HOLT_WIRE_CALL) {
    struct holt_wire_call wire = {.origin = first,
                                  .id = holt_rand_below(rand, 50),
                                  .target = second,
                                  .left_ms = (uint32_t)holt_rand_below(rand, 300),
                                  .name = name,
                                  .subject = holt_buf_text("price")};
    holt_wire_call_write(holt_writer_grow(&out, holt_wire_call_size(&wire)), &wire);
  } else if (type == HOLT_WIRE_REPLY) {
    struct holt_wire_reply wire = {.origin = first,
                                   .id = holt_rand_below(rand, 50),
                                   .responder = second,
                                   .status = (uint8_t)holt_rand_below(rand, 5),
                                   .name = name,
                                   .payload = text};
    holt_wire_reply_write(holt_writer_grow(&out, holt_wire_reply_size(&wire)), &wire);
  } else {
    holt_wire_route_write(&out, &(struct holt_wire_route){.boot = first, .name = "w0", .subject_count = 3});
    for (int i = 0; i < 3; i++) holt_write_text8(&out, holt_rand_below(rand, 2) ? "price" : "stock.*");
  }
  for (uint64_t n = holt_rand_below(rand, 3); n > 0; n--)
    out.data[holt_rand_below(rand, out.len)] = (uint8_t)holt_rand_below(rand, 256);
  struct holt_msg *msg =
      holt_msg_new(type, draw_percent(rand, 10) ? holt_rand_below(rand, out.len) : out.len);
  memcpy(msg->data, out.data, msg->len);
  holt_writer_free(&out);
  return msg;
}

static void damaged_messages_between_a_client_and_its_member_harm_no_other(void **state) {
  (void)state;
  struct room *room = start_members(3);
  struct holt_rand rand;
  holt_rand_seed(&rand, 3);
  for (int k = 0; k < 2; k++) start_client(room, k);
  serve(1, "price");
  holt_sim_run(room->sim, 1000);
  struct holt_overlay *member = overlay_of(room, 0), *client = holt_node_overlay(clients[0].node);
  uint64_t boots[] = {client->boot,
                      client->boot,
                      member->boot,
                      overlay_of(room, 1)->boot,
                      HOLT_WIRE_ANY,
                      HOLT_WIRE_ANY_LATER,
                      holt__annex_boot(member->boot, 0)};
  for (int i = 0; i < 20000; i++) {
    struct holt_overlay *from = i % 3 == 0 ? member : client;
    struct holt_msg *msg = draw_message(&rand, boots, sizeof boots / sizeof *boots);
    msg->born_ms = holt_env_now_ms(from->env);
    holt_link_send(from == member ? holt_overlay_client(member, client->boot)->link
                                  : holt_links_first(client->links),
                   HOLT_LANE_CALL, msg);
    holt_msg_release(msg);
    if (i % 20 == 0) holt_sim_run(room->sim, 5);
  }
  holt_sim_run(room->sim, 100);
  kill_client(0);
  holt_sim_run(room->sim, 1000);
  call(calls_of(room, 1), "price", clients[1].node);
  holt_sim_run(room->sim, 100);
  assert_int_equal(answers, 1);
  end_all(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(clients_that_serve_the_same_subject_are_no_news),
      cmocka_unit_test(a_client_with_subjects_of_its_own_costs_the_same_among_many),
      cmocka_unit_test(damaged_messages_between_a_client_and_its_member_harm_no_other)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
