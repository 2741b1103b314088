/* backlog.c - a link returns after an outage, perhaps with new subscriptions at or behind its far end.
 *
 * - The sender puts the link's extras (link/outage.h) among its events. It cuts the summaries around them, so
 *   that each number of an origin still arrives in its place.
 * - The summaries of the backlog are flagged: they rest on the subscriptions from before the outage.
 * - The receiver knows which nodes have subscribed meanwhile: itself, and those behind it. They count the
 *   events of such a summary as lost. For all other nodes the summary holds.
 * - A summary of a far origin is slow, and may be flagged by no link: for a while those count as old, too. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"
#include "link/outage.h"
#include "link/role.h"

enum { BATCH = 32 };

/* --- Sending -------------------------------------------------------------------------------------- */

struct lifted {
  struct holt_summary summary; /* owns its audience and `wanted` */
  size_t order;
};

/* The summaries of a backlog, by origin and first number. */
struct resending {
  struct holt_bus *bus;
  struct holt_bus_link *bl;
  struct lifted *items;
  size_t count, cap;
  struct holt_map next; /* boot -> its first item that is not sent whole */
};

static void lift(void *arg, const struct holt_summary *summary) {
  struct resending *r = arg;
  if (r->count == r->cap) {
    r->cap = r->cap == 0 ? 16 : r->cap * 2;
    r->items = holt_realloc(r->items, r->cap * sizeof *r->items);
  }
  struct lifted *item = &r->items[r->count];
  *item = (struct lifted){.summary = *summary, .order = r->count++};
  holt_audience_retain(summary->audience);
  if (summary->wanted == NULL) return;
  size_t bytes = summary->audience->ids.count * sizeof *summary->wanted;
  item->summary.wanted = memcpy(holt_alloc(bytes), summary->wanted, bytes);
}

static int compare_summaries(const void *a, const void *b) {
  const struct holt_summary *left = a, *right = b;
  if (left->range.boot != right->range.boot) return left->range.boot < right->range.boot ? -1 : 1;
  return left->range.from < right->range.from ? -1 : left->range.from > right->range.from;
}

static int compare_lifted(const void *a, const void *b) {
  const struct lifted *left = a, *right = b;
  int order = compare_summaries(&left->summary, &right->summary);
  return order != 0 ? order : left->order < right->order ? -1 : 1;
}

static void put(struct resending *r, const struct holt_summary *summary) {
  if (summary->range.from <= summary->range.to) holt_summaries_add(&r->bl->passed, summary);
  if (r->bl->passed.count >= BATCH) holt__unsent_tell(r->bus, r->bl);
}

/* What the summaries say of the numbers below this one. One with drops cannot be cut: it has only counts. */
static void put_before(struct resending *r, uint64_t boot, uint64_t number) {
  struct lifted *item = holt_map_get(&r->next, boot);
  if (item == NULL) return;
  for (; item < r->items + r->count; item++) {
    struct holt_wire_range *range = &item->summary.range;
    if (range->boot != boot || range->from > number) break;
    struct holt_summary part = item->summary;
    if (!part.has_drops && range->to >= number) part.range.to = number - 1;
    put(r, &part);
    range->from = (part.range.to > number ? part.range.to : number) + 1;
    if (range->from <= range->to) break;
  }
  holt_map_set(&r->next, boot, item);
}

static void resend(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_msg **msgs, size_t count) {
  struct resending r = {.bus = bus, .bl = bl};
  for (size_t i = 0; i < count; i++)
    if (msgs[i]->type == HOLT_WIRE_DROPPED)
      holt_summaries_read(holt_buf(msgs[i]->data, msgs[i]->len), lift, &r);
  for (size_t i = 0; i < bl->drops.count; i++) lift(&r, &bl->drops.items[i]);
  holt_summaries_free(&bl->drops);
  if (r.count > 0) qsort(r.items, r.count, sizeof *r.items, compare_lifted);
  for (size_t i = r.count; i-- > 0;) holt_map_set(&r.next, r.items[i].summary.range.boot, &r.items[i]);
  for (size_t i = 0; i < count; i++) {
    if (msgs[i]->type == HOLT_WIRE_EVENT) put_before(&r, msgs[i]->tag[0], msgs[i]->tag[1]);
    holt__unsent_tell(bus, bl);
    if (msgs[i]->type == HOLT_WIRE_LAST)
      bl->told_changes = bl->told_sequence = 0; /* it would pass the summaries: the next one tells all */
    else if (msgs[i]->type != HOLT_WIRE_DROPPED)
      holt_link_send(bl->link, HOLT_LANE_BUS, msgs[i]);
    holt_msg_release(msgs[i]);
  }
  for (size_t i = 0; i < r.count; i++) {
    put(&r, &r.items[i].summary);
    holt_audience_release(r.items[i].summary.audience);
    free(r.items[i].summary.wanted);
  }
  holt__unsent_tell(bus, bl);
  holt_map_free(&r.next);
  free(r.items);
}

/* --- Links ---------------------------------------------------------------------------------------- */

void holt__backlog_link_down(struct holt_bus *bus, struct holt_bus_link *bl) {
  holt__interest_hurry(bus);
  bl->backlog.was_down = true;
  bl->backlog.down_ms = holt_env_now_ms(bus->env);
  bl->backlog.down_change = holt_graph_changes(bus->graph, HOLT_LSA_INTEREST);
  holt_link_begin_outage(bl->link);
}

void holt__backlog_link_up(struct holt_bus *bus, struct holt_bus_link *bl) {
  size_t count;
  holt_set_free(&bl->backlog.widened);
  holt__interest_hurry(bus);
  if (bl->backlog.was_down)
    bl->backlog.widened = holt_graph_widened_since(bus->graph, bl->backlog.down_change);
  if (bl->backlog.was_down) holt__unsent_settle(bus);
  holt__unsent_tell(bus, bl);
  struct holt_msg **msgs = holt_link_take_backlog(bl->link, &count);
  if (msgs != NULL) resend(bus, bl, msgs, count);
  free(msgs);
  holt_link_each_notice(bl->link, holt_summaries_flag_backlog);
  bl->backlog.has_drops = bl->drops.count > 0;
  if (bl->backlog.has_drops) /* a stalled link drops its newest events, an absent one its oldest */
    qsort(bl->drops.items, bl->drops.count, sizeof *bl->drops.items, compare_summaries);
  holt_link_end_outage(bl->link);
}

void holt__backlog_link_gone(struct holt_bus_link *bl) {
  holt_link_end_outage(bl->link);
  holt_set_free(&bl->backlog.widened);
}

/* --- Hearing -------------------------------------------------------------------------------------- */

/* A sender that names this node in a backlog, and has no advert of an earlier start, has forgotten it. */
static bool misses_all(struct holt_bus *bus, const struct holt_bus_link *from,
                       const struct holt_summary *summary, bool is_flagged) {
  const struct holt_vertex *own = holt_graph_self(bus->graph);
  if (from->backlog.was_down) return holt_set_find(&from->backlog.widened, own->id) >= 0;
  holt__interest_hurry(bus);
  if (own->keys.count == 0) return false;
  enum holt_restart start = holt_graph_compare_boots(bus->graph, own);
  return start == HOLT_RESTART_WIDER || (start == HOLT_RESTART_UNKNOWN && is_flagged &&
                                         holt_set_find(&summary->audience->ids, own->id) >= 0);
}

void holt__backlog_hear(struct holt_bus *bus, struct holt_bus_link *from, const struct holt_summary *summary,
                        bool is_flagged) {
  bool is_far = summary->range.boot != holt_link_boot(from->link);
  bool is_slow = is_far && !holt_link_joins_members(from->link); /* members have links of their own */
  bool is_old = is_flagged || (is_slow && holt_env_now_ms(bus->env) < from->neighbour.up_ms + HOLT_HOLE_MS);
  if (!is_old || summary->audience == NULL) {
    holt__unsent_hear(bus, from, summary);
    return;
  }
  const struct holt_set *ids = &summary->audience->ids;
  struct holt_summary revised = *summary;
  uint64_t wanted[HOLT_AUDIENCE_MAX];
  revised.is_outdated = misses_all(bus, from, summary, is_flagged);
  revised.may_follow = is_far && !summary->has_drops && bus->link_count > 1;
  for (size_t i = 0; i < ids->count; i++) {
    wanted[i] = summary->has_drops ? summary->wanted[i] : 0;
    if (ids->items[i] == holt_graph_self(bus->graph)->id
            ? !revised.is_outdated
            : holt_set_find(&from->backlog.widened, ids->items[i]) < 0)
      continue;
    wanted[i] = summary->range.to - summary->range.from + 1;
    revised.wanted = wanted;
    revised.has_drops = true;
  }
  holt__unsent_hear(bus, from, &revised);
}
