/* requests.c - which holders a repair asks, and when.
 *
 * - A node is asked only if its advert has arrived, and those of all nodes on the route to it.
 * - The origin is asked first. A relay has only the events that somebody wanted, so its history may reach
 *   further back.
 * - One request is open for each holder. The first answer is small, and each further one may be larger, as in
 *   the slow start of TCP. So a slow link never carries much that comes too late. */
#include "bus/events/repair/repair_impl.h"

enum {
  RETRY_MS = 700,
  ROUTES_MS = 500, /* In this time after a link has come up, routes to further holders appear. */
  FIRST_BYTES = 8 * 1024,
  GROWTH = 4,
};

/* --- Holders ----------------------------------------------------------------------------------------- */

bool holt__may_find_holder(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_is_up(el->link)) return true;
  }
  return false;
}

static bool can_ask(const struct holt_vertex *holder) {
  if (holder == NULL || holder->way[HOLT_VIEW_ROUTES].hops == 0) return false;
  for (const struct holt_vertex *hop = holder; hop != NULL; hop = hop->way[HOLT_VIEW_ROUTES].before)
    if (!holt_graph_has_advert(hop)) return false;
  return true;
}

/* The origin comes first, then its neighbours, and then the nodes with many links. */
static size_t rank_of(const struct holt_vertex *relay, uint64_t origin) {
  const struct holt_set *links = &relay->lsa[HOLT_LSA_INTEREST].links;
  if (relay->boot == origin) return SIZE_MAX;
  return holt_set_find(links, origin) >= 0 ? SIZE_MAX - 1 : links->count;
}

static size_t find_holders(const struct holt_repair *repair,
                           const struct holt_vertex *best[HOLT_HOLDERS_MAX + 1]) {
  struct holt_graph *graph = repair->events->graph;
  uint64_t origin = repair->origin->boot;
  size_t count = 0;
  best[0] = holt_graph_route(graph, origin);
  bool can_ask_origin = can_ask(best[0]);
  if (can_ask_origin && !repair->asks_relays) return 1;
  for (const struct holt_vertex *relay = NULL; (relay = holt_graph_next(graph, relay)) != NULL;) {
    bool is_leaf = rank_of(relay, origin) < 2;
    if (!can_ask(relay) || (can_ask_origin && is_leaf)) continue;
    size_t at = count;
    for (; at > 0 && rank_of(best[at - 1], origin) < rank_of(relay, origin); at--) best[at] = best[at - 1];
    best[at] = relay;
    if (count < HOLT_HOLDERS_MAX) count++;
  }
  return count;
}

static struct holt_holder *holder_of(struct holt_repair *repair, uint64_t boot) {
  for (size_t i = 0; i < repair->holder_count; i++)
    if (repair->holders[i].boot == boot) return &repair->holders[i];
  return NULL;
}

static void update_holders(struct holt_repair *repair) {
  struct holt_graph *graph = repair->events->graph;
  const struct holt_vertex *best[HOLT_HOLDERS_MAX + 1];
  struct holt_holder holders[HOLT_HOLDERS_MAX];
  uint64_t changes = holt_graph_changes(graph, HOLT_LSA_ROUTE) + holt_graph_changes(graph, HOLT_LSA_INTEREST);
  if (changes == repair->graph_changes) return;
  size_t count = find_holders(repair, best);
  for (size_t i = 0; i < count; i++) {
    const struct holt_holder *known = holder_of(repair, best[i]->boot);
    holders[i] = (struct holt_holder){.boot = best[i]->boot, .bytes_max = FIRST_BYTES};
    if (known != NULL) holders[i] = *known;
  }
  memcpy(repair->holders, holders, count * sizeof holders[0]);
  repair->holder_count = count;
  repair->graph_changes = changes;
}

/* Whether numbers up to `to` are missing that were certainly meant for this node. */
static bool lacks_own_events(const struct holt_repair *repair, uint64_t to) {
  const struct holt_origin *origin = repair->origin;
  for (size_t at = holt__hole_at(origin, origin->delivered); at < origin->hole_count; at++) {
    const struct holt_hole *hole = &origin->holes[at];
    if (hole->to > to) break;
    if (holt__claims_hole(repair->events, origin, hole) && !holt__hole_is_unsure(origin, hole)) return true;
  }
  return false;
}

static bool expects_further_holder(const struct holt_repair *repair) {
  const struct holt_events *events = repair->events;
  const struct holt_vertex *origin = holt_graph_find(events->graph, repair->origin->boot);
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (repair->holder_count == 0) return true;
  if (holt_graph_route(events->graph, repair->origin->boot) != NULL) return false;
  if (holt__came_with_last_link(events, now_ms, ROUTES_MS)) return true;
  if (origin == NULL || !holt_graph_has_advert(origin)) return false;
  return now_ms < repair->began_ms + ROUTES_MS ||
         lacks_own_events(repair, UINT64_MAX); /* It may be moving. */
}

uint64_t holt__requests_exhausted_to(struct holt_repair *repair) {
  uint64_t number = UINT64_MAX;
  update_holders(repair);
  if (expects_further_holder(repair)) return 0;
  for (size_t i = 0; i < repair->holder_count; i++) number = holt_min(number, repair->holders[i].answered_to);
  return number;
}

/* --- Requests ---------------------------------------------------------------------------------------- */

static void send_request(const struct holt_repair *repair, const struct holt_holder *holder, uint64_t from) {
  const struct holt_origin *origin = repair->origin;
  struct holt_writer spans = {0};
  struct holt_repair_request request = {
      .head = {.token = repair->token, .origin = origin->boot, .holder = holder->boot},
      .bytes_max = holder->bytes_max};
  for (size_t at = holt__hole_at(origin, from); at < origin->hole_count; at++) {
    const struct holt_hole *hole = &origin->holes[at];
    if (spans.len / HOLT_SPAN_BYTES == HOLT_REQUEST_SPANS_MAX) break;
    if (!holt__claims_hole(repair->events, origin, hole)) continue;
    if (holt__hole_is_unsure(origin, hole)) request.unsure_to = hole->to;
    holt_write_u64(&spans, holt_max(hole->from, from));
    holt_write_u64(&spans, hole->to);
  }
  HOLT_ASSERT(spans.len > 0);
  if (request.unsure_to > 0) request.claim_age_ms = holt__claim_age_ms(repair->events, origin);
  request.spans = holt_buf(spans.data, spans.len);
  holt_overlay_hurry_interest(repair->events->overlay); /* The holder filters by the subscriptions. */
  holt__request_send(repair->events, &request);
  holt_writer_free(&spans);
}

static void ask_relays(struct holt_repair *repair) {
  if (!repair->asks_relays) repair->graph_changes = 0;
  repair->asks_relays = true;
}

void holt__requests_send(struct holt_repair *repair) {
  struct holt_events *events = repair->events;
  uint64_t now_ms = holt_env_now_ms(events->env);
  for (size_t i = 0; i < repair->holder_count; i++) {
    struct holt_holder *holder = &repair->holders[i];
    if (now_ms < holder->retry_ms) continue;
    uint64_t from = holt__first_claimed(events, repair->origin, holder->answered_to);
    if (from == UINT64_MAX) continue;
    if (!holt__quota_take(&events->repairs->requests, HOLT_REQUESTS_PER_TICK, now_ms)) return;
    if (holder->retry_ms == 0) {
      holder->asked_ms = now_ms;
    } else {
      holder->bytes_max = FIRST_BYTES;
      ask_relays(repair);
    }
    holder->retry_ms = now_ms + RETRY_MS + (now_ms - holder->asked_ms);
    send_request(repair, holder, from);
  }
}

void holt__requests_note_answer(struct holt_repair *repair, const struct holt_repair_answer *answer) {
  struct holt_holder *holder = holder_of(repair, answer->head.holder);
  if (holder == NULL || answer->answered_to <= holder->answered_to) return;
  holder->answered_to = holt_min(answer->answered_to, repair->origin->highest);
  holder->retry_ms = 0;
  bool was_prompt = holt_env_now_ms(repair->events->env) < holder->asked_ms + RETRY_MS;
  if (was_prompt)
    holder->bytes_max = (uint32_t)holt_min((uint64_t)GROWTH * holder->bytes_max, HOLT_ANSWER_BYTES_MAX);
  if (repair->asks_relays || holder->boot != repair->origin->boot) return;
  if (lacks_own_events(repair, holder->answered_to)) ask_relays(repair);
}
