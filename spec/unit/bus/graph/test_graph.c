/* Graphs that talk through a queue in memory, with the time set by hand. */
#include "base/mem.h"
#include "base/rand.h"
#include "bus/graph/graph.h"
#include "unit.h"

enum { NODES = 6, PATTERNS = 64 };

struct host {
  struct holt_graph *graph;
  struct holt_neighbour links[NODES]; /* by the index of the other host */
  uint64_t timer_ms;
  const char *forbidden; /* a subject that the certificates of its neighbours do not allow */
};

struct letter {
  struct holt_list node;
  size_t from, to, len;
  enum holt_graph_message type;
  uint8_t body[];
};

static struct host hosts[NODES];
static struct holt_list mail, delivered;
static struct holt_trie trie;
static struct {
  struct holt_trie_item item;
  struct holt_subscription subscription;
} patterns[PATTERNS];
static size_t pattern_count;
static uint64_t now_ms;

static uint64_t boot_of(size_t index) {
  return (uint64_t)(index + 1) << 12;
}

static void on_send(void *arg, enum holt_graph_message type, struct holt_buf body,
                    struct holt_neighbour *const *to, size_t count) {
  const struct host *host = arg;
  for (size_t i = 0; i < count; i++) {
    struct letter *letter = holt_alloc(sizeof *letter + body.len);
    *letter = (struct letter){
        .from = (size_t)(host - hosts), .to = (size_t)(to[i] - host->links), .len = body.len, .type = type};
    memcpy(letter->body, body.data, body.len);
    holt_list_push(&mail, &letter->node);
  }
}

static void set_timer(void *host, uint64_t due_ms) {
  ((struct host *)host)->timer_ms = due_ms;
}

static void ignore(void *arg) {
  (void)arg;
}

static void ignore_link(void *arg, struct holt_neighbour *neighbour, bool has_ended) {
  (void)arg, (void)neighbour, (void)has_ended;
}

static bool is_expected(void *arg, const struct holt_neighbour *neighbour) {
  (void)arg, (void)neighbour;
  return true;
}

static bool may(void *arg, const struct holt_neighbour *neighbour, enum holt_offer_kind kind,
                struct holt_buf subject, bool is_claim) {
  const char *forbidden = ((struct host *)arg)->forbidden;
  (void)neighbour, (void)kind, (void)is_claim;
  return forbidden == NULL || subject.len != strlen(forbidden) ||
         memcmp(subject.data, forbidden, subject.len) != 0;
}

static void check(const struct host *host) {
  const char *fault = holt_graph_check(host->graph);
  if (fault != NULL) fail_msg("n%d: %s", (int)(host - hosts), fault);
}

static void hear(size_t to, size_t from, enum holt_graph_message type, struct holt_buf body) {
  holt_graph_hear(hosts[to].graph, &hosts[to].links[from], type, body, now_ms);
  check(&hosts[to]);
}

static void run(uint64_t for_ms) {
  for (uint64_t end_ms = now_ms + for_ms; now_ms < end_ms; now_ms += 10) {
    for (struct host *host = hosts; host < hosts + NODES; host++) {
      if (host->timer_ms <= now_ms) {
        host->timer_ms = HOLT_GRAPH_NEVER;
        holt_graph_tick(host->graph, now_ms);
      }
      holt_graph_announce(host->graph);
      check(host);
    }
    for (struct holt_list *node; (node = holt_list_shift(&mail)) != NULL;) {
      const struct letter *letter = HOLT_CONTAINER(node, struct letter, node);
      holt_list_push(&delivered, node);
      if (hosts[letter->to].links[letter->from].is_up)
        hear(letter->to, letter->from, letter->type, holt_buf(letter->body, letter->len));
    }
  }
}

static void open_end(size_t at, size_t to, bool relays_all) {
  struct holt_neighbour *link = &hosts[at].links[to];
  struct holt_handshake handshake = {.boot = boot_of(to),
                                     .frame_max = 1 << 20,
                                     .is_resumed = link->last.boot != 0,
                                     .emits_all = true,
                                     .hears_all = true,
                                     .relays_all = relays_all,
                                     .relays_any = true};
  if (link->node.next == NULL) holt_graph_add(hosts[at].graph, link, now_ms);
  holt_graph_link_up(hosts[at].graph, link, &handshake, now_ms);
}

/* "01 12" links n0 with n1, and n1 with n2. */
static void link_up(const char *pairs) {
  for (size_t at = 0; at < strlen(pairs); at += 3) {
    open_end((size_t)(pairs[at] - '0'), (size_t)(pairs[at + 1] - '0'), true);
    open_end((size_t)(pairs[at + 1] - '0'), (size_t)(pairs[at] - '0'), true);
  }
  run(3000);
}

static void cut(size_t a, size_t b) {
  holt_graph_link_down(hosts[a].graph, &hosts[a].links[b], now_ms);
  holt_graph_link_down(hosts[b].graph, &hosts[b].links[a], now_ms);
  run(1000);
}

static void remove_link(size_t at, size_t to) {
  holt_graph_remove(hosts[at].graph, &hosts[at].links[to], now_ms);
  hosts[at].links[to] = (struct holt_neighbour){0};
}

static struct holt_subscription *subscribe(size_t index, const char *pattern) {
  size_t at = pattern_count++;
  holt_trie_add(&trie, pattern, strlen(pattern), &patterns[at].item);
  holt_graph_subscribe(hosts[index].graph, &patterns[at].subscription, &patterns[at].item);
  return &patterns[at].subscription;
}

/* A bit for each link of n0 that gets the subject. */
static unsigned links_for(const char *subject) {
  const struct holt_targets *targets = holt_graph_match(hosts[0].graph, holt_buf_text(subject));
  unsigned bits = 0;
  for (size_t i = 0; i < targets->count; i++) bits |= 1u << (targets->links[i] - hosts[0].links);
  return bits;
}

static uint64_t nearest(const char *subject, uint64_t tried, uint64_t turn) {
  const struct holt_vertex *server =
      holt_graph_nearest(hosts[0].graph, holt_buf_text(subject), &tried, 1, turn).server;
  return server != NULL ? server->boot : 0;
}

static bool may_relay(void *arg, const struct holt_neighbour *neighbour, enum holt_offer_kind kind,
                      struct holt_buf subject) {
  return may(arg, neighbour, kind, subject, false);
}

static bool may_relay_some(void *arg, const struct holt_neighbour *neighbour, struct holt_buf pattern) {
  return may_relay(arg, neighbour, HOLT_OFFER_MEMBERSHIP, pattern);
}

static void ignore_split(void *arg, const struct holt_neighbour *relay, const char *pattern,
                         const char *rival, const char *hidden) {
  (void)arg, (void)relay, (void)pattern, (void)rival, (void)hidden;
}

static int setup(void **state) {
  static const struct holt_graph_ops ops = {on_send,     set_timer,      ignore,      ignore,    ignore,
                                            ignore_link, is_expected,    may,         may_relay, ignore,
                                            ignore,      may_relay_some, ignore_split};
  (void)state;
  now_ms = 1000;
  holt_list_init(&mail);
  holt_list_init(&delivered);
  for (size_t i = 0; i < NODES; i++) {
    char name[] = {'n', (char)('0' + i), 0};
    hosts[i] = (struct host){.timer_ms = HOLT_GRAPH_NEVER};
    hosts[i].graph = holt_graph_new(boot_of(i), name, 1 << 20, false, &ops, &hosts[i]);
  }
  return 0;
}

static int teardown(void **state) {
  (void)state;
  for (size_t i = 0; i < NODES; i++) {
    for (size_t k = 0; k < NODES; k++)
      if (hosts[i].links[k].node.next != NULL) remove_link(i, k);
    holt_graph_free(hosts[i].graph);
  }
  while (pattern_count > 0) holt_trie_remove(&trie, &patterns[--pattern_count].item);
  holt_list_move(&mail, &delivered);
  HOLT_LIST_EACH(&mail, node, next) free(HOLT_CONTAINER(node, struct letter, node));
  return 0;
}

static void an_event_takes_every_link_into_a_branch_that_wants_it(void **state) {
  (void)state;
  subscribe(3, "a.*");
  struct holt_subscription *b = subscribe(5, "b.>");
  link_up("01 02 13 23 04 45");
  assert_int_equal(links_for("a.x"), 1 << 1 | 1 << 2);
  assert_int_equal(links_for("b.x.y"), 1 << 4);
  assert_int_equal(links_for("c"), 0);
  assert_true(holt_graph_branches(hosts[0].graph)->suits_tree);
  assert_int_equal(hosts[0].links[1].audience->ids.count, 3);
  holt_graph_unsubscribe(hosts[5].graph, b, now_ms);
  run(5000);
  assert_int_equal(links_for("b.x.y"), 0);
}

static void a_flush_reads_no_subscription_that_goes_on(void **state) {
  (void)state;
  struct holt_subscription *kept = subscribe(1, "room.1");
  const struct holt_trie_item *pattern = kept->pattern;
  link_up("01");
  holt_graph_unsubscribe(hosts[1].graph, subscribe(1, "room.1"), now_ms);
  struct holt_subscription *reply = subscribe(1, "reply.1");
  run(10);
  assert_int_equal(links_for("reply.1"), 1 << 1);
  holt_graph_unsubscribe(hosts[1].graph, reply, now_ms);
  kept->pattern = NULL; /* Reading it would crash. */
  holt_graph_narrow(hosts[1].graph, now_ms);
  kept->pattern = pattern;
  run(10);
  assert_int_equal(links_for("reply.1"), 0);
  assert_int_equal(links_for("room.1"), 1 << 1);
}

static void flushes_and_sweeps_leave_exactly_the_open_subscriptions(void **state) {
  (void)state;
  enum { SUBJECTS = 8 };
  static const char *const subjects[SUBJECTS] = {"a", "b", "c", "d", "e", "f", "g", "h"};
  bool is_open[2 * SUBJECTS] = {0}; /* Each subject has two subscriptions. */
  struct holt_rand dice;
  holt_rand_seed(&dice, 1);
  link_up("01");
  for (size_t i = 0; i < 2 * SUBJECTS; i++)
    holt_graph_unsubscribe(hosts[1].graph, subscribe(1, subjects[i / 2]), now_ms);
  for (int step = 0; step < 2000; step++) {
    size_t at = (size_t)holt_rand_below(&dice, 2 * SUBJECTS);
    is_open[at] = !is_open[at];
    if (is_open[at])
      holt_graph_subscribe(hosts[1].graph, &patterns[at].subscription, &patterns[at].item);
    else
      holt_graph_unsubscribe(hosts[1].graph, &patterns[at].subscription, now_ms);
    bool is_flushed = holt_rand_below(&dice, 8) == 0;
    if (is_flushed) holt_graph_narrow(hosts[1].graph, now_ms);
    if (!is_flushed && holt_rand_below(&dice, 2) == 0) continue;
    run(10 + holt_rand_below(&dice, 1500));
    for (size_t i = 0; i < SUBJECTS; i++) {
      bool is_wanted = is_open[2 * i] || is_open[2 * i + 1];
      if (is_wanted || is_flushed) assert_int_equal(links_for(subjects[i]) != 0, is_wanted);
    }
  }
}

static void a_branch_with_a_link_of_small_frames_wants_everything(void **state) {
  (void)state;
  link_up("01 02 23");
  assert_int_equal(links_for("any"), 0);
  struct holt_handshake small = hosts[2].links[3].last;
  small.frame_max = HOLT_GRAPH_FRAME_MIN - 1;
  remove_link(2, 3);
  remove_link(3, 2);
  holt_graph_add(hosts[2].graph, &hosts[2].links[3], now_ms);
  holt_graph_link_up(hosts[2].graph, &hosts[2].links[3], &small, now_ms);
  open_end(3, 2, true);
  run(3000);
  assert_int_equal(hosts[2].links[3].state, HOLT_SYNC_SYNCED);
  assert_int_equal(links_for("any"), 1 << 2);
}

static void an_absent_node_keeps_its_events_and_loses_its_calls(void **state) {
  (void)state;
  subscribe(2, "a");
  holt_graph_serve(hosts[2].graph, holt_buf_text("s"));
  link_up("01 12");
  cut(1, 2);
  subscribe(2, "b");
  assert_int_equal(nearest("s", 0, 0), 0);
  assert_int_not_equal(holt_graph_lost_ms(hosts[0].graph, boot_of(2)), 0);
  run(70000);
  assert_int_equal(links_for("a"), 1 << 1);
  link_up("12");
  assert_int_equal(links_for("b"), 1 << 1);
  assert_int_equal(nearest("s", 0, 0), boot_of(2));
}

static void a_node_that_no_link_leads_to_is_forgotten_after_a_minute(void **state) {
  (void)state;
  link_up("01 12");
  remove_link(1, 2);
  remove_link(2, 1);
  run(55000);
  assert_non_null(holt_graph_find(hosts[0].graph, boot_of(2)));
  run(20000);
  assert_null(holt_graph_find(hosts[0].graph, boot_of(2)));
  for (size_t i = 0; i < NODES; i++) assert_int_equal(hosts[i].timer_ms, HOLT_GRAPH_NEVER);
}

static size_t count_hellos(void) {
  enum { HELLO = 1 }; /* the first byte of that gossip */
  size_t count = 0;
  HOLT_LIST_EACH(&delivered, node, next) {
    const struct letter *letter = HOLT_CONTAINER(node, struct letter, node);
    count += letter->type == HOLT_GRAPH_GOSSIP && letter->body[0] == HELLO;
  }
  return count;
}

/* n2 does not list n3 in its advert, since n3 wants everything. So only routes lead to n3. */
static void the_advert_of_a_node_with_small_frames_lasts_as_long_as_its_route(void **state) {
  (void)state;
  struct holt_handshake small = {.boot = boot_of(3),
                                 .frame_max = HOLT_GRAPH_FRAME_MIN - 1,
                                 .emits_all = true,
                                 .hears_all = true,
                                 .relays_all = true,
                                 .relays_any = true};
  holt_graph_add(hosts[2].graph, &hosts[2].links[3], now_ms);
  holt_graph_link_up(hosts[2].graph, &hosts[2].links[3], &small, now_ms);
  open_end(3, 2, true);
  link_up("12");
  link_up("01");
  size_t hellos = count_hellos();
  run(75000);
  subscribe(3, "a");
  run(3000);
  assert_int_equal(count_hellos(), hellos);
  remove_link(2, 3);
  remove_link(3, 2);
  run(75000);
  assert_null(holt_graph_find(hosts[0].graph, boot_of(3)));
}

static void a_newcomer_hears_of_a_stray_only_when_the_stray_is_back(void **state) {
  (void)state;
  link_up("12 23");
  holt_graph_link_down(hosts[2].graph, &hosts[2].links[3], now_ms); /* n3 does not notice */
  run(1000);
  link_up("01");
  assert_int_equal(holt_graph_lost_ms(hosts[0].graph, boot_of(3)), 1);
  open_end(2, 3, true);
  run(1000);
  assert_non_null(holt_graph_route(hosts[0].graph, boot_of(3)));
}

static void a_route_that_does_not_fit_into_known_still_arrives(void **state) {
  (void)state;
  link_up("01 23 34 45");
  holt_graph_add(hosts[2].graph, &hosts[2].links[1], now_ms);
  struct holt_handshake narrow = {
      .boot = boot_of(1), .frame_max = 48, .relays_all = true, .relays_any = true};
  holt_graph_link_up(hosts[2].graph, &hosts[2].links[1], &narrow, now_ms);
  HOLT_LIST_EACH(&mail, node, next) {
    const struct letter *letter = HOLT_CONTAINER(node, struct letter, node);
    if (letter->type == HOLT_GRAPH_KNOWN) assert_int_equal(letter->len, 48);
  }
  open_end(1, 2, true);
  run(1000);
  assert_non_null(holt_graph_route(hosts[5].graph, boot_of(0)));
  assert_non_null(holt_graph_route(hosts[0].graph, boot_of(5)));
}

static void calls_take_turns_among_the_nearest_servers(void **state) {
  (void)state;
  for (size_t i = 0; i < 4; i++) holt_graph_serve(hosts[i].graph, holt_buf_text("s"));
  link_up("01 02 23");
  assert_int_equal(nearest("s", 0, 0) + nearest("s", 0, 1), boot_of(1) + boot_of(2));
  holt_graph_withdraw(hosts[1].graph);
  run(500);
  assert_int_equal(nearest("s", boot_of(2), 0), boot_of(3));
}

static void a_silent_server_is_called_only_if_no_server_is_heard(void **state) {
  (void)state;
  holt_graph_serve(hosts[1].graph, holt_buf_text("s"));
  holt_graph_serve(hosts[4].graph, holt_buf_text("s"));
  link_up("01 02 23 34");
  holt_graph_set_silent(&hosts[0].links[1], true);
  assert_int_equal(nearest("s", 0, 0), boot_of(4));
  holt_graph_set_silent(&hosts[0].links[2], true);
  assert_int_equal(nearest("s", 0, 0), boot_of(1));
}

static void
a_limited_neighbour_relays_calls_only_as_a_last_resort_and_serves_no_more_than_it_may(void **state) {
  (void)state;
  hosts[0].forbidden = "secret";
  holt_graph_serve(hosts[1].graph, holt_buf_text("secret"));
  holt_graph_serve(hosts[1].graph, holt_buf_text("open"));
  open_end(0, 1, false);
  open_end(1, 0, true);
  link_up("14 02 23 34 05");
  assert_int_equal(holt_graph_route(hosts[0].graph, boot_of(4))->way[HOLT_VIEW_ROUTES].hops, 3);
  cut(3, 4);
  assert_int_equal(holt_graph_route(hosts[0].graph, boot_of(4))->way[HOLT_VIEW_ROUTES].hops, 2);
  assert_int_equal(nearest("secret", 0, 0), 0);
  assert_int_equal(nearest("open", 0, 0), boot_of(1));
}

static void a_tree_avoids_links_that_are_down(void **state) {
  (void)state;
  link_up("01 12 03 34 42");
  cut(1, 2);
  holt_graph_branches(hosts[0].graph);
  free(holt_graph_span(hosts[0].graph).all);
  const struct holt_way *way = &holt_graph_find(hosts[0].graph, boot_of(2))->way[HOLT_VIEW_TREE];
  assert_int_equal(way->hops, 3);
  assert_ptr_equal(way->first, &hosts[0].links[3]);
}

static void the_services_of_clients_are_a_hop_behind_their_member_until_it_closes(void **state) {
  (void)state;
  char subject[32];
  link_up("01");
  for (int i = 0; i < 5000; i++) {
    snprintf(subject, sizeof subject, "client.%d", i);
    assert_non_null(holt_graph_serve_for_clients(hosts[1].graph, holt_buf_text(subject)));
  }
  run(500);
  const struct holt_vertex *annex = holt_graph_route(hosts[0].graph, nearest("client.4999", 0, 0));
  assert_true(holt_graph_is_annex(annex) && holt_graph_is_own_annex(hosts[1].graph, annex->boot));
  assert_string_equal(annex->name, "n1/clients");
  assert_int_equal(annex->way[HOLT_VIEW_ROUTES].hops, 2);
  assert_in_range(annex->route.len, 1, 4096);
  holt_graph_close(hosts[1].graph, now_ms);
  run(100);
  assert_int_equal(nearest("client.4999", 0, 0), 0);
  assert_int_not_equal(holt_graph_annex_lost_ms(hosts[0].graph, holt_buf_text("client.0")), 0);
}

static void origin_and_members_choose_the_same_member_by_weight(void **state) {
  (void)state;
  struct holt_offer *members[3];
  unsigned counts[3] = {0};
  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  for (size_t i = 0; i < 3; i++)
    members[i] = holt_graph_join(hosts[i + 1].graph, 7, holt_buf_text("job.*"), i > 0);
  holt_graph_weigh(hosts[2].graph, members[1], 3, 0); /* the pool of n3 has no clients */
  link_up("01 12 23");
  for (uint64_t number = 1; number <= 4000; number++) {
    struct holt_wire_event event = {.boot = boot_of(0),
                                    .sequence = number,
                                    .origin = holt_buf_text("n0"),
                                    .subject = holt_buf_text("job.x")};
    assert_int_equal(holt_graph_choose(hosts[0].graph, &event, false, room).len, HOLT_WIRE_CHOICE_BYTES);
    for (size_t i = 0; i < 3; i++) counts[i] += holt_get_u64(room + 8) == members[i]->member;
    for (size_t i = 0; i < 2; i++)
      assert_int_equal(holt_graph_is_chosen(hosts[i + 1].graph, &event, members[i]),
                       holt_get_u64(room + 8) == members[i]->member);
  }
  assert_in_range(counts[0], 900, 1100);
  assert_int_equal(counts[0] + counts[1], 4000);
}

static void a_relay_writes_the_vote_of_the_members_only_for_a_winner_ahead(void **state) {
  (void)state;
  struct holt_offer *members[3];
  unsigned wins[3] = {0};
  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  for (size_t i = 0; i < 3; i++)
    members[i] = holt_graph_join(hosts[i + 1].graph, 7, holt_buf_text("job.*"), false);
  link_up("01 12 23");
  holt_graph_set_silent(&hosts[2].links[3], true); /* The members ignore that. */
  for (uint64_t number = 1; number <= 100; number++) {
    struct holt_wire_event event = {.boot = boot_of(0),
                                    .sequence = number,
                                    .origin = holt_buf_text("n0"),
                                    .subject = holt_buf_text("job.x")};
    for (size_t i = 0; i < 3; i++) wins[i] += holt_graph_is_chosen(hosts[i + 1].graph, &event, members[i]);
    struct holt_buf choices = holt_graph_vote(hosts[2].graph, &event, &hosts[2].links[1], room);
    bool is_ahead = holt_graph_is_chosen(hosts[3].graph, &event, members[2]);
    assert_int_equal(holt_wire_choice_count(choices), is_ahead);
    if (is_ahead) assert_int_equal(holt_wire_choice_at(choices, 0).member, members[2]->member);
  }
  for (size_t i = 0; i < 3; i++) assert_in_range(wins[i], 20, 50);
}

/* The bytes are those of docs/internals/protocol.md. */
static void a_group_travels_as_a_subject(void **state) {
  (void)state;
  static const char text[] = "\x15 +00000000000000abx.*";
  holt_graph_join(hosts[0].graph, 0xab, holt_buf_text("x.*"), false);
  run(10);
  const struct holt_writer *route = &holt_graph_self(hosts[0].graph)->route;
  assert_memory_equal(route->data + route->len - strlen(text), text, strlen(text));
}

static void beyond_the_bound_every_event_is_sent_until_there_is_room_again(void **state) {
  (void)state;
  link_up("01 02");
  for (uint64_t boot = 1; links_for("x") == 0; boot++) {
    struct holt_writer advert = {0};
    assert_in_range(boot, 1, 200); /* 8,000 keys each, and room for about 800,000 */
    holt_write_u8(&advert, 3);
    holt_write_u64(&advert, boot);
    holt_write_u64(&advert, 1);
    holt_write_bytes(&advert, "\0\0\0\0\0\0\0", 7); /* id, no delta, no links */
    holt_write_u16(&advert, 8000);
    for (uint64_t key = 0; key < 8000; key++) holt_write_u64(&advert, UINT64_C(1) << 63 | boot << 16 | key);
    hear(0, 1, HOLT_GRAPH_GOSSIP, holt_buf(advert.data, advert.len));
    holt_writer_free(&advert);
    HOLT_LIST_EACH(&mail, node, next) free(HOLT_CONTAINER(node, struct letter, node));
    holt_list_init(&mail);
  }
  assert_int_equal(links_for("x"), 1 << 1 | 1 << 2);
  run(20000);
  assert_int_equal(links_for("x"), 0);
}

static void note_service(void *count, const char *subject) {
  *(size_t *)count += strlen(subject);
}

static void damaged_messages_keep_the_invariant(void **state) {
  (void)state;
  struct holt_rand dice;
  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  size_t count = 0, bytes = 0;
  const struct letter *samples[512];
  for (size_t i = 0; i < 4; i++) {
    subscribe(i, i % 2 == 0 ? "a.*" : "b.>");
    holt_graph_serve(hosts[i].graph, holt_buf_text("s"));
    holt_graph_serve_for_clients(hosts[i].graph, holt_buf_text("c"));
    holt_graph_join(hosts[i].graph, 7, holt_buf_text("a.*"), i % 2 == 0);
  }
  link_up("01 02 12 23");
  HOLT_LIST_EACH(&delivered, node, next)
    if (count < 512) samples[count++] = HOLT_CONTAINER(node, struct letter, node);
  holt_rand_seed(&dice, first_seed());
  for (uint64_t round = 1; round <= 20000; round++) {
    const struct letter *sample = samples[holt_rand_below(&dice, count)];
    size_t len = holt_rand_below(&dice, 8) == 0 ? 1 + holt_rand_below(&dice, sample->len) : sample->len;
    uint8_t *body = memcpy(holt_alloc(len), sample->body, len);
    size_t version_at = sample->type == HOLT_GRAPH_ROUTE ? 8 : 9;
    if (len >= version_at + 8) holt_put_u64(body + version_at, round); /* else most would be duplicates */
    for (uint64_t n = holt_rand_below(&dice, 4); n > 0; n--)
      body[holt_rand_below(&dice, len)] = (uint8_t)holt_rand_below(&dice, n == 1 ? 256 : 6);
    hear(0, 1 + round % 2, sample->type, holt_buf(body, len));
    holt_graph_read_services(holt_buf(body, len), boot_of(1), note_service, &bytes);
    free(body);
    links_for("a.x");
    nearest("s", 0, round);
    free(holt_graph_span(hosts[0].graph).all);
    struct holt_wire_event event = {.boot = 1, .origin = holt_buf_text("o"), .subject = holt_buf_text("a.x")};
    holt_graph_choose(hosts[0].graph, &event, false, room);
    HOLT_LIST_EACH(&mail, node, next) free(HOLT_CONTAINER(node, struct letter, node));
    holt_list_init(&mail);
    if (round % 20 != 0) continue;
    holt_graph_tick(hosts[0].graph, now_ms += 2000);
    holt_graph_services(hosts[0].graph, note_service, &bytes);
  }
  assert_true(bytes > 0);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(an_event_takes_every_link_into_a_branch_that_wants_it),
      T(a_flush_reads_no_subscription_that_goes_on),
      T(flushes_and_sweeps_leave_exactly_the_open_subscriptions),
      T(a_branch_with_a_link_of_small_frames_wants_everything),
      T(an_absent_node_keeps_its_events_and_loses_its_calls),
      T(a_node_that_no_link_leads_to_is_forgotten_after_a_minute),
      T(the_advert_of_a_node_with_small_frames_lasts_as_long_as_its_route),
      T(a_newcomer_hears_of_a_stray_only_when_the_stray_is_back),
      T(a_route_that_does_not_fit_into_known_still_arrives),
      T(calls_take_turns_among_the_nearest_servers),
      T(a_silent_server_is_called_only_if_no_server_is_heard),
      T(a_limited_neighbour_relays_calls_only_as_a_last_resort_and_serves_no_more_than_it_may),
      T(a_tree_avoids_links_that_are_down),
      T(the_services_of_clients_are_a_hop_behind_their_member_until_it_closes),
      T(origin_and_members_choose_the_same_member_by_weight),
      T(a_relay_writes_the_vote_of_the_members_only_for_a_winner_ahead),
      T(a_group_travels_as_a_subject),
      T(beyond_the_bound_every_event_is_sent_until_there_is_room_again),
      T(damaged_messages_keep_the_invariant),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
