/* answers.c - what a holder answers: the requested events of its history, in the order of their numbers.
 *
 * - For an event that the asking node does not listen to, it sends only the number.
 * - A relay was never sent the events that nobody behind it wanted. So it remembers its latest summaries, and
 *   answers with the numbers of those whose audience has the asking node.
 * - An answer that is full says how far it has come, and the asking node requests the rest. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/repair/repair_impl.h"
#include "net/link/history.h"

enum {
  EXCHANGE_MS = 500, /* In this time a new link tells of the nodes behind it. */
  UNWANTED_MAX = 4096,
  IDS_MAX = 16 * 1024, /* The audiences of these entries name so many nodes together. */
};

/* No node of the audience has wanted these events of the origin. */
struct holt_unwanted {
  uint64_t origin;
  struct holt_span span;
  struct holt_audience *audience;
  bool is_last_of_audience; /* No later entry shares it. */
};

struct finding {
  struct holt_span span;
  const struct holt_msg *event; /* NULL for unwanted numbers. */
};

struct search {
  struct holt_events *events;
  const struct holt_repair_request *request;
  const struct holt_vertex *asker; /* NULL if its subscriptions are unknown. */
  uint64_t claim_ms;               /* The asking node is entitled to the events from this time on. */
  bool has_earlier_event;
  struct finding *findings;
  size_t count, cap;
};

/* --- Summaries --------------------------------------------------------------------------------------- */

static struct holt_unwanted *unwanted_at(const struct holt_repairs *repairs, uint64_t position) {
  return &repairs->unwanted.entries[position % UNWANTED_MAX];
}

static void forget_oldest(struct holt_repairs *repairs) {
  const struct holt_unwanted *entry = unwanted_at(repairs, repairs->unwanted.begin++);
  if (entry->is_last_of_audience) repairs->unwanted.id_count -= entry->audience->ids.count;
  holt_audience_release(entry->audience);
}

/* The latest entry of the origin, if it has the same audience as the summary; else NULL. */
static struct holt_unwanted *similar_entry(const struct holt_repairs *repairs,
                                           const struct holt_origin *origin,
                                           const struct holt_summary *summary) {
  if (origin->unwanted_end <= repairs->unwanted.begin) return NULL;
  struct holt_unwanted *entry = unwanted_at(repairs, origin->unwanted_end - 1);
  return holt_audience_is_equal(entry->audience, summary->audience) ? entry : NULL;
}

static void append(struct holt_repairs *repairs, struct holt_unwanted entry) {
  if (repairs->unwanted.entries == NULL) repairs->unwanted.entries = holt_alloc(UNWANTED_MAX * sizeof entry);
  holt_audience_retain(entry.audience);
  if (repairs->unwanted.end - repairs->unwanted.begin == UNWANTED_MAX) forget_oldest(repairs);
  *unwanted_at(repairs, repairs->unwanted.end++) = entry;
  while (repairs->unwanted.id_count > IDS_MAX) forget_oldest(repairs);
}

void holt__repairs_note_summary(struct holt_events *events, const struct holt_summary *summary) {
  struct holt_repairs *repairs = events->repairs;
  const struct holt_wire_range *range = &summary->range;
  if (summary->has_drops || summary->audience == NULL || summary->audience->ids.count < 2) return;
  struct holt_origin *origin = holt_events_origin(events, range->boot, holt_buf_text(range->origin));
  struct holt_unwanted *similar = similar_entry(repairs, origin, summary);
  struct holt_unwanted entry = {.origin = range->boot,
                                .span = {range->from, range->to},
                                .audience = summary->audience,
                                .is_last_of_audience = true};
  if (similar == NULL) {
    repairs->unwanted.id_count += entry.audience->ids.count;
  } else if (range->from >= similar->span.from && range->from <= similar->span.to + 1) {
    similar->span.to = holt_max(similar->span.to, range->to);
    return;
  } else {
    entry.audience = similar->audience;
    similar->is_last_of_audience = false;
  }
  append(repairs, entry);
  origin->unwanted_end = repairs->unwanted.end;
}

void holt__unwanted_free(struct holt_repairs *repairs) {
  while (repairs->unwanted.begin < repairs->unwanted.end) forget_oldest(repairs);
  free(repairs->unwanted.entries);
}

/* --- Searching --------------------------------------------------------------------------------------- */

static bool overlaps(struct holt_buf spans, struct holt_span span) {
  for (size_t i = 0; i < holt__span_count(spans); i++) {
    struct holt_span requested = holt__span_at(spans, i);
    if (span.from <= requested.to) return span.to >= requested.from;
  }
  return false;
}

static void add_if_requested(struct search *search, struct finding finding) {
  if (!overlaps(search->request->spans, finding.span)) return;
  search->findings = holt_grow(search->findings, search->count, &search->cap, sizeof finding);
  search->findings[search->count++] = finding;
}

static void consider_event(void *arg, const struct holt_msg *event) {
  struct search *search = arg;
  uint64_t number = event->tag[1];
  bool is_earlier = event->born_ms < search->claim_ms;
  if (is_earlier) search->has_earlier_event = true;
  if (is_earlier && number <= search->request->unsure_to) return;
  add_if_requested(search, (struct finding){{number, number}, event});
}

static void consider_summaries(struct search *search) {
  const struct holt_repairs *repairs = search->events->repairs;
  for (uint64_t at = repairs->unwanted.begin; at < repairs->unwanted.end; at++) {
    const struct holt_unwanted *entry = unwanted_at(repairs, at);
    if (entry->origin != search->request->head.origin) continue;
    if (holt_set_find(&entry->audience->ids, search->asker->id) >= 0)
      add_if_requested(search, (struct finding){.span = entry->span});
  }
}

static int by_number(const void *left, const void *right) {
  const struct finding *a = left;
  const struct finding *b = right;
  return (a->span.from > b->span.from) - (a->span.from < b->span.from);
}

/* The events that have waited for the first link were meant for all nodes that were behind it. */
static uint64_t known_since_ms(const struct holt_events *events, const struct holt_vertex *asker) {
  uint64_t first_ms = asker->lsa[HOLT_LSA_INTEREST].first_ms;
  return holt__came_with_first_link(events, first_ms, EXCHANGE_MS) ? holt__first_dial_ms(events) : first_ms;
}

/* The claim reaches back at least to the time when this holder first knew the asking node. */
static struct search run_search(struct holt_events *events, const struct holt_repair_request *request) {
  struct search search = {.events = events, .request = request};
  const struct holt_vertex *asker = holt_graph_find(events->graph, holt_get_u64(request->head.path.data));
  search.claim_ms = holt_sub_or_zero(holt_env_now_ms(events->env), request->claim_age_ms);
  if (asker != NULL && asker->lsa[HOLT_LSA_INTEREST].version != 0) {
    search.asker = asker;
    search.claim_ms = holt_min(search.claim_ms, known_since_ms(events, asker));
    consider_summaries(&search);
  }
  holt_links_each_kept(events->overlay->links, request->head.origin, consider_event, &search);
  if (search.count > 1) qsort(search.findings, search.count, sizeof *search.findings, by_number);
  return search;
}

/* --- Answering --------------------------------------------------------------------------------------- */

struct listener_search {
  uint32_t id;
  bool is_found;
};

static void consider_listener(void *arg, void *vertex) {
  struct listener_search *search = arg;
  if (((const struct holt_vertex *)vertex)->id == search->id) search->is_found = true;
}

/* A former boot of the asking node counts too, since its script may be about to subscribe again. */
static bool is_wanted(const struct search *search, const struct holt_msg *event) {
  if (search->asker == NULL) return true;
  struct listener_search listener = {.id = search->asker->id};
  holt_graph_listeners(search->events->graph, holt__event_read(event).subject, consider_listener, &listener);
  return listener.is_found;
}

static struct holt_repair_item item_of(const struct search *search, const struct finding *finding) {
  struct holt_repair_item item = {.span = finding->span};
  if (finding->event == NULL || !is_wanted(search, finding->event)) return item;
  item.event = holt__event_body(finding->event);
  item.age_ms = holt_sub_or_zero(holt_env_now_ms(search->events->env), finding->event->born_ms);
  return item;
}

/* Returns the number up to which the items are complete. Adjacent unwanted numbers become one item. */
static uint64_t write_items(const struct search *search, struct holt_writer *out) {
  const struct holt_repair_request *request = search->request;
  uint64_t bytes_max = holt_min(request->bytes_max, HOLT_ANSWER_BYTES_MAX);
  struct holt_repair_item last = {0};
  size_t last_at = 0;
  for (size_t i = 0; i < search->count; i++) {
    struct holt_repair_item item = item_of(search, &search->findings[i]);
    bool are_both_unwanted = i > 0 && last.event.len == 0 && item.event.len == 0;
    if (are_both_unwanted && item.span.from <= last.span.to + 1) {
      item.span = (struct holt_span){last.span.from, holt_max(last.span.to, item.span.to)};
      out->len = last_at;
    } else if (i > 0 && out->len + item.event.len > bytes_max) {
      return item.span.from - 1;
    }
    last = item;
    last_at = out->len;
    holt__item_write(out, &item);
  }
  return holt__span_at(request->spans, holt__span_count(request->spans) - 1).to;
}

void holt__request_serve(struct holt_events *events, const struct holt_repair_request *request) {
  struct search search = run_search(events, request);
  struct holt_repair_answer answer = {.head = request->head};
  struct holt_writer items = {0};
  bool has_evicted = holt_links_horizon_ms(events->overlay->links) > search.claim_ms;
  answer.is_truncated = has_evicted && !search.has_earlier_event;
  answer.answered_to = write_items(&search, &items);
  answer.items = items.len > 0 ? holt_buf(items.data, items.len) : holt_buf_text("");
  holt__answer_send(events, NULL, &answer);
  holt_writer_free(&items);
  free(search.findings);
}
