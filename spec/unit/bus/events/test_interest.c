/* Interest: keys against patterns, its messages under random damage, and what it costs in large graphs. */
#include <malloc.h>

#include "base/rand.h"
#include "bus/events/tree/tree_impl.h"
#include "bus/graph/graph_impl.h"
#include "env/sim.h"
#include "node/node.h"
#include "unit.h"

enum { NODES = 50 };

static struct holt_sim *room;
static struct holt_node *nodes[NODES];
static struct holt_rand dice;

static void on_event(void *arg, struct holt_event *event) {
  (void)arg;
  holt_event_done(event);
}

static void start(unsigned count, bool is_mesh) {
  static const struct holt_node_ops ops = {0};
  struct holt_peer *peer;
  char text[32];
  room = holt_sim_new(&(struct holt_sim_config){.seed = 1, .delay_min_us = 100});
  for (unsigned i = 0; i < count; i++) {
    struct holt_node_config config = holt_node_defaults();
    snprintf(text, sizeof text, "n%u", i);
    config.link.name = text;
    config.insecure = true;
    assert_int_equal(holt_node_new(holt_sim_host(room, text), &config, &ops, NULL, &nodes[i], NULL), 0);
    assert_int_equal(holt_node_listen(nodes[i], ":7000", NULL, NULL), 0);
    for (unsigned k = 0; k < i; k++) {
      snprintf(text, sizeof text, "n%u:7000", k);
      if (is_mesh || k + 1 == i || i - k + 1 == count)
        assert_int_equal(holt_node_connect(nodes[i], text, &peer, NULL), 0);
    }
  }
  holt_sim_run(room, 5000);
}

static void stop(unsigned count) {
  for (unsigned i = 0; i < count; i++) holt_node_free(nodes[i]);
  holt_sim_free(room);
}

static void subscribe_thousand_each(unsigned count) {
  char subject[64];
  for (unsigned i = 0; i < count * 1000; i++) {
    int len = snprintf(subject, sizeof subject, "sensor.%u.temperature", i);
    holt_events_subscribe(holt_node_events(nodes[i % count]), subject, (size_t)len, on_event, NULL);
  }
  holt_sim_run(room, 5000);
}

static size_t heap_bytes(void) {
  struct mallinfo2 info = mallinfo2();
  return info.uordblks + info.hblkhd;
}

static void fifty_nodes_with_a_thousand_subjects_take_under_5_mb_each(void **state) {
  (void)state;
  unsigned count = sample_of(NODES, 16);
  for (int is_mesh = 0; is_mesh < 2; is_mesh++) {
    start(count, is_mesh);
    size_t before = heap_bytes();
    subscribe_thousand_each(count);
    size_t each = (heap_bytes() - before) / count;
    printf("%s: %zu bytes a node\n", is_mesh ? "mesh" : "ring", each);
    assert_int_equal(holt_node_overlay(nodes[7])->graph->keys.count, (count - 1) * 1000);
    assert_true(each < 5000000 / NODES * count);
    stop(count);
  }
}

static uint64_t changes_at_all(unsigned node_count, enum holt_lsa_kind kind) {
  uint64_t count = 0;
  for (unsigned i = 0; i < node_count; i++)
    count += holt_graph_changes(holt_node_overlay(nodes[i])->graph, kind);
  return count;
}

static void a_link_that_flaps_changes_routes_and_no_advert(void **state) {
  (void)state;
  unsigned count = sample_of(NODES, 16);
  start(count, false);
  subscribe_thousand_each(count);
  uint64_t routes = changes_at_all(count, HOLT_LSA_ROUTE);
  uint64_t adverts = changes_at_all(count, HOLT_LSA_INTEREST);
  for (int i = 0; i < 20; i++) {
    holt_sim_break(room, "n3", "n4");
    holt_sim_cut(room, "n3", "n4", i % 2 == 0);
    holt_sim_run(room, 3000);
  }
  assert_true(changes_at_all(count, HOLT_LSA_ROUTE) > routes);
  assert_int_equal(changes_at_all(count, HOLT_LSA_INTEREST), adverts);
  stop(count);
}

static struct holt_buf draw_words(char *room_for_it, const char *letters) {
  size_t len = 1 + 2 * holt_rand_below(&dice, 11);
  for (size_t i = 0; i < len; i++)
    room_for_it[i] = (char)(i % 2 == 1 ? '.' : letters[holt_rand_below(&dice, strlen(letters))]);
  return holt_buf(room_for_it, len);
}

static void note(void *is_found, void *owner) {
  *(bool *)is_found = owner == &dice;
}

static void a_key_covers_what_its_pattern_covers_and_more_only_when_widened(void **state) {
  (void)state;
  struct holt_key_index index = {0};
  char p[32], s[32];
  holt_rand_seed(&dice, 1);
  for (unsigned i = 0; i < sample_of(200000, 40000); i++) {
    struct holt_buf pattern = draw_words(p, "aaaab**"), subject = draw_words(s, "aaaab");
    unsigned depth = i % (HOLT_KEY_WORDS + 1);
    bool is_found = false;
    if (i % 2 == 0) p[pattern.len - 1] = '>';
    holt_key_index_toggle(&index, holt_key_of(pattern, depth), &dice);
    holt_key_index_match(&index, subject, note, &is_found);
    holt_key_index_toggle(&index, holt_key_of(pattern, depth), &dice);
    bool is_match = holt_subject_match(p, pattern.len, s, subject.len);
    if (is_match || pattern.len / 2 < depth) assert_int_equal(is_found, is_match);
  }
}

enum { OWNERS = 2000 };

struct owner_list {
  void *items[OWNERS];
  size_t count;
};

static void collect(void *arg, void *owner) {
  struct owner_list *list = arg;
  list->items[list->count++] = owner;
}

static void toggle_in_list(struct owner_list *list, void *owner) {
  size_t kept = 0;
  for (size_t i = 0; i < list->count; i++)
    if (list->items[i] != owner) list->items[kept++] = list->items[i];
  if (kept == list->count) list->items[kept++] = owner;
  list->count = kept;
}

static void the_owners_of_a_key_keep_their_order_and_each_costs_a_few_steps(void **state) {
  (void)state;
  static char owners[OWNERS];
  static struct owner_list expected, found;
  struct holt_key_index index = {0};
  uint64_t key = holt_key_of(holt_buf_text("a.*"), HOLT_KEY_WORDS), toggles = 0;
  holt_rand_seed(&dice, 3);
  for (; toggles < 2 * OWNERS || expected.count > 0; toggles++) {
    void *owner = toggles < 2 * OWNERS ? &owners[holt_rand_below(&dice, OWNERS)]
                                       : expected.items[holt_rand_below(&dice, expected.count)];
    holt_key_index_toggle(&index, key, owner);
    toggle_in_list(&expected, owner);
    found.count = 0;
    holt_key_index_match(&index, holt_buf_text("a.b"), collect, &found);
    assert_int_equal(found.count, expected.count);
    assert_int_equal(memcmp(found.items, expected.items, found.count * sizeof(void *)), 0);
  }
  assert_in_range(index.steps, 1, 5 * toggles);
  assert_null(index.owners.slots);
}

static void damage(struct holt_writer *bytes) {
  for (uint64_t n = holt_rand_below(&dice, 4); n > 0; n--)
    bytes->data[holt_rand_below(&dice, bytes->len)] = (uint8_t)holt_rand_below(&dice, n == 1 ? 256 : 6);
  if (holt_rand_below(&dice, 8) == 0) bytes->len = 1 + holt_rand_below(&dice, bytes->len);
}

static void damaged_adverts_and_summaries_leave_a_node_working(void **state) {
  (void)state;
  start(3, false);
  holt_rand_seed(&dice, 2);
  struct holt_events *bus = holt_node_events(nodes[0]), *other = holt_node_events(nodes[1]);
  struct holt_events_link *bl = HOLT_CONTAINER(bus->links.next, struct holt_events_link, node);
  struct holt_audience *audience = holt_audience_new((struct holt_set){0});
  holt_set_append(&audience->ids, other->graph->self->id);
  holt_events_subscribe(other, "x", 1, on_event, NULL);
  for (uint64_t i = 1; i < sample_of(20000, 4000); i++) {
    struct holt_writer bytes = {0};
    struct holt_summaries list = {0};
    const struct holt_vertex *own = other->graph->self;
    holt__advert_write(&bytes, &(struct holt__update){.boot = 1 + i % 5,
                                                      .version = i / 5,
                                                      .id = own->id,
                                                      .is_delta = i % 3 == 0,
                                                      .links = own->lsa[HOLT_LSA_INTEREST].links,
                                                      .keys = own->keys});
    damage(&bytes);
    holt_edge_gossip(bl->edge, holt_buf(bytes.data, bytes.len));
    bytes.len = 0;
    struct holt_summary summary = {
        .range = {9, i, i + i % 3, "far"}, .audience = audience, .has_drops = i % 2 == 0, .wanted = &i};
    holt_summaries_add(&list, &summary);
    holt_summaries_write(&list, HOLT_SUMMARY_BYTES, &bytes);
    if (i % 3 == 1) holt_summaries_flag_backlog(bytes.data, bytes.len);
    damage(&bytes);
    holt_edge_send(bl->edge, i % 4 == 1 ? HOLT_LANE_CALL : HOLT_LANE_BUS,
                   i % 4 == 1 ? HOLT_WIRE_ROUTE : HOLT_WIRE_DROPPED, holt_buf(bytes.data, bytes.len));
    holt_summaries_free(&list);
    holt_writer_free(&bytes);
    holt_sim_run(room, 50);
  }
  holt_audience_release(audience);
  assert_int_equal(holt_events_emit(bus, "x", 1, 0, holt_buf("", 0), NULL), 0);
  holt_sim_run(room, 80000);
  assert_int_equal(other->stats.delivered, 1);
  assert_int_equal(other->graph->by_boot.count, 2);
  stop(3);
}

static void send_damaged(struct holt_events_link *bl, enum holt_wire_type type, struct holt_writer *bytes) {
  damage(bytes);
  if (type == HOLT_WIRE_ROUTE) {
    holt_edge_gossip(bl->edge, holt_buf(bytes->data, bytes->len));
  } else {
    holt_edge_send(bl->edge, HOLT_LANE_BUS, type, holt_buf(bytes->data, bytes->len));
  }
  holt_writer_free(bytes);
}

static struct holt_writer tree_head(uint8_t kind, uint64_t boot, uint64_t first) {
  struct holt_writer bytes = {0};
  if (kind != 0) holt_write_u8(&bytes, kind);
  holt_write_u64(&bytes, boot);
  holt_write_u64(&bytes, first);
  return bytes;
}

static void damaged_messages_of_trees_leave_a_node_working(void **state) {
  (void)state;
  start(3, true);
  holt_rand_seed(&dice, 3);
  struct holt_events *bus = holt_node_events(nodes[0]), *relay = holt_node_events(nodes[1]),
                     *far = holt_node_events(nodes[2]);
  struct holt_events_link *bl = HOLT_CONTAINER(bus->links.next, struct holt_events_link, node);
  if (bl->edge->neighbour.last.boot != relay->boot)
    bl = HOLT_CONTAINER(bus->links.prev, struct holt_events_link, node);
  holt_events_subscribe(bus, "real", 4, on_event, NULL);
  holt_events_subscribe(far, "x", 1, on_event, NULL);
  holt_sim_run(room, 1000);
  for (uint64_t i = 1; i <= 5000; i++) {
    struct holt_writer bytes = tree_head(0, 9 + i / 8, i / 4 + 1);
    holt_write_u8(&bytes, (uint8_t)(i % 4));
    holt_write_u32(&bytes, 100);
    if (i % 2 == 0) holt_write_u64(&bytes, far->boot);
    send_damaged(bl, i % 7 == 0 ? HOLT_WIRE_PRUNE : HOLT_WIRE_GRAFT, &bytes);
    struct holt_wire_event event = {
        .boot = 9 + i / 8, .sequence = i + 1, .origin = holt_buf_text("o"), .subject = holt_buf_text("x")};
    holt_wire_event_write(holt_writer_grow(&bytes, holt_wire_event_size(&event)), &event);
    holt_write_u64(&bytes, i % 16);
    send_damaged(bl, HOLT_WIRE_TREE_EVENT, &bytes);
    assert_int_equal(holt_events_emit(relay, "real", 4, 0, holt_buf("", 0), NULL), 0);
    bytes = tree_head(i % 500 == 0 ? HOLT_GOSSIP_CUT : HOLT_GOSSIP_CONFIRM, relay->boot, 1);
    holt_write_u8(&bytes, 0);
    holt_write_u64(&bytes, i);
    holt_write_u64(&bytes, i / 2);
    send_damaged(bl, HOLT_WIRE_ROUTE, &bytes);
    holt_sim_run(room, 10);
  }
  holt_sim_run(room, 10000);
  assert_true(far->stats.delivered > 0);
  assert_int_equal(bus->stats.delivered, 5000);
  stop(3);
}

static uint64_t events_received(unsigned count) {
  uint64_t received = 0;
  for (unsigned i = 0; i < count; i++) received += holt_node_events(nodes[i])->stats.received;
  return received;
}

static void an_event_crosses_each_link_of_the_shortest_ways_once(void **state) {
  (void)state;
  for (int is_mesh = 0; is_mesh < 2; is_mesh++) {
    static const unsigned listeners[] = {3, 5, 18};
    start(20, is_mesh);
    for (size_t i = 0; i < 3; i++)
      holt_events_subscribe(holt_node_events(nodes[listeners[i]]), "x", 1, on_event, NULL);
    holt_sim_run(room, 1000);
    assert_int_equal(holt_events_emit(holt_node_events(nodes[0]), "x", 1, 0, holt_buf("", 0), NULL), 0);
    holt_sim_run(room, 70000); /* the tree ends meanwhile */
    assert_null(holt_node_events(nodes[0])->trees->own);
    assert_int_equal(events_received(20), is_mesh ? 3 : 5 + 2);
    for (unsigned i = 0; i < 20; i++) {
      const struct holt_events *bus = holt_node_events(nodes[i]);
      assert_int_equal(bus->stats.delivered, i == 3 || i == 5 || i == 18);
      assert_int_equal(bus->stats.lost + bus->trees->grafts.count, 0);
    }
    stop(20);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_key_covers_what_its_pattern_covers_and_more_only_when_widened),
      cmocka_unit_test(the_owners_of_a_key_keep_their_order_and_each_costs_a_few_steps),
      cmocka_unit_test(damaged_adverts_and_summaries_leave_a_node_working),
      cmocka_unit_test(damaged_messages_of_trees_leave_a_node_working),
      cmocka_unit_test(an_event_crosses_each_link_of_the_shortest_ways_once),
      cmocka_unit_test(fifty_nodes_with_a_thousand_subjects_take_under_5_mb_each),
      cmocka_unit_test(a_link_that_flaps_changes_routes_and_no_advert),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
