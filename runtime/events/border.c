/* border.c - events that a neighbour may not hear, by the rules of its certificate.
 *
 * - They are not sent to it. Their numbers are, within a second: it then knows that it does not miss them,
 * and tells no gap.
 * - What waited for an address before it was known who is there is looked at again once the link is up.
 *
 * Bounded: numbers are kept for a node that is away in WITHHELD_MAX ranges, beyond which it is not told the
 * oldest and counts them as lost. */

#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

#define WITHHELD_MAX 256

struct holt_withheld {
  size_t count;
  struct holt_wire_range ranges[WITHHELD_MAX];
};

static bool grow_last(struct holt_withheld *withheld, const struct holt_wire_range *range) {
  for (size_t i = withheld->count; i-- > 0 && i + 8 >= withheld->count;) {
    struct holt_wire_range *last = &withheld->ranges[i];
    if (last->boot != range->boot || last->to + 1 != range->from) continue;
    last->to = range->to;
    return true;
  }
  return false;
}

void holt__border_withhold(struct holt_events_link *el, const struct holt_wire_range *range) {
  if (el->withheld == NULL) el->withheld = holt_alloc(sizeof *el->withheld);
  struct holt_withheld *withheld = el->withheld;
  if (grow_last(withheld, range)) return;
  if (withheld->count == WITHHELD_MAX) holt__border_tell(el);
  if (withheld->count == WITHHELD_MAX)
    memmove(withheld->ranges, withheld->ranges + 1, --withheld->count * sizeof *withheld->ranges);
  withheld->ranges[withheld->count++] = *range;
}

bool holt__border_has_news(const struct holt_events_link *el) {
  return el->withheld != NULL && el->withheld->count > 0 && holt_link_is_up(el->link);
}

void holt__border_tell(struct holt_events_link *el) {
  if (!holt__border_has_news(el)) return;
  struct holt_writer body = {0};
  for (size_t i = 0; i < el->withheld->count; i++) holt_wire_range_write(&body, &el->withheld->ranges[i]);
  holt_edge_send(el->edge, HOLT_LANE_BUS, HOLT_WIRE_WITHHELD, holt_buf(body.data, body.len));
  el->withheld->count = 0;
  holt_writer_free(&body);
}

void holt__border_tell_all(struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next)
  holt__border_tell(HOLT_CONTAINER(node, struct holt_events_link, node));
}

struct passing {
  struct holt_events *events;
  const struct holt_events_link *from;
  struct holt_wire_range range;
};

/* It concerns neighbours from which rules keep events, too; to others they are lost. */
static void pass_on(void *arg, uint64_t from, uint64_t to) {
  struct passing *p = arg;
  p->range.from = from;
  p->range.to = to;
  HOLT_LIST_EACH(&p->events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el != p->from && holt_link_boot(el->link) != p->range.boot &&
        !holt_link_may_all(el->link, HOLT_MAY_HEAR))
      holt__border_withhold(el, &p->range);
  }
}

void holt__border_hear(struct holt_events *events, struct holt_events_link *from,
                       const struct holt_wire_range *range) {
  struct holt_origin *origin = holt__origin_over(events, from, range->boot, holt_buf_text(range->origin));
  struct holt_report report = {
      .kind = HOLT_REPORT_WITHHELD, .from = range->from, .to = range->to, .slot = from->slot};
  holt__origin_report(&events->origins, origin, &report, holt_env_now_ms(events->env), pass_on,
                      &(struct passing){events, from, *range});
}

static bool is_withheld(void *arg, const struct holt_msg *msg) {
  struct holt_events_link *el = arg;
  struct holt_wire_event event;
  if (msg->type != HOLT_WIRE_EVENT || holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0)
    return false;
  if (holt_link_may(el->link, HOLT_MAY_HEAR, (const char *)event.subject.data, event.subject.len))
    return false;
  struct holt_wire_range range = holt_range_of(event.boot, event.origin, event.sequence);
  holt__border_withhold(el, &range);
  return true;
}

void holt__border_open(struct holt_events_link *el) {

  if (!holt_link_may_all(el->link, HOLT_MAY_HEAR)) holt_link_withhold(el->link, is_withheld, el);
}
