/* border.c - events that a neighbour may not hear, by the rules of its certificate.
 *
 * - They are not sent to it. Their numbers are, within a second: it then knows that it does not miss them,
 * and tells no gap.
 * - What waited for an address before it was known who is there is looked at again once the link is up.
 *
 * Bounded: numbers are kept for a node that is away in WITHHELD_MAX ranges, beyond which it is not told the
 * oldest and counts them as lost. */
#include <stdio.h>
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

void holt__border_withhold(struct holt_bus *bus, struct holt_bus_link *bl,
                           const struct holt_wire_range *range) {
  if (bl->withheld == NULL) bl->withheld = holt_alloc(sizeof *bl->withheld);
  struct holt_withheld *withheld = bl->withheld;
  if (grow_last(withheld, range)) return;
  if (withheld->count == WITHHELD_MAX) holt__border_tell(bus, bl);
  if (withheld->count == WITHHELD_MAX)
    memmove(withheld->ranges, withheld->ranges + 1, --withheld->count * sizeof *withheld->ranges);
  withheld->ranges[withheld->count++] = *range;
}

bool holt__border_has_news(const struct holt_bus_link *bl) {
  return bl->withheld != NULL && bl->withheld->count > 0 && holt_link_is_up(bl->link);
}

void holt__border_tell(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (!holt__border_has_news(bl)) return;
  struct holt_writer body = {0};
  for (size_t i = 0; i < bl->withheld->count; i++) holt_wire_range_write(&body, &bl->withheld->ranges[i]);
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_WITHHELD, body.len);
  if (msg != NULL) {
    memcpy(msg->data, body.data, body.len);
    msg->is_quiet = true;
    msg->born_ms = holt_env_now_ms(bus->env);
    holt_link_send(bl->link, HOLT_LANE_BUS, msg);
    holt_msg_release(msg);
    bl->withheld->count = 0;
  }
  holt_writer_free(&body);
}

void holt__border_tell_all(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->links, node, next)
  holt__border_tell(bus, HOLT_CONTAINER(node, struct holt_bus_link, node));
}

struct passing {
  struct holt_bus *bus;
  const struct holt_bus_link *from;
  struct holt_wire_range range;
};

/* It concerns neighbours from which rules keep events, too; to others they are lost. */
static void pass_on(void *arg, uint64_t from, uint64_t to) {
  struct passing *p = arg;
  p->range.from = from;
  p->range.to = to;
  HOLT_LIST_EACH(&p->bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (bl != p->from && holt_link_boot(bl->link) != p->range.boot &&
        !holt_link_may_all(bl->link, HOLT_MAY_HEAR))
      holt__border_withhold(p->bus, bl, &p->range);
  }
}

void holt__border_hear(struct holt_bus *bus, struct holt_bus_link *from,
                       const struct holt_wire_range *range) {
  struct holt_origin *origin = holt__bus_origin_over(bus, from, range->boot, holt_buf_text(range->origin));
  struct holt_report report = {
      .kind = HOLT_REPORT_WITHHELD, .from = range->from, .to = range->to, .slot = from->slot};
  holt__origin_report(&bus->origins, origin, &report, holt_env_now_ms(bus->env), pass_on,
                      &(struct passing){bus, from, *range});
}

struct opening {
  struct holt_bus *bus;
  struct holt_bus_link *bl;
};

static bool is_withheld(void *arg, const struct holt_msg *msg) {
  const struct opening *opening = arg;
  struct holt_wire_event event;
  if (msg->type != HOLT_WIRE_EVENT || holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0)
    return false;
  if (holt_link_may(opening->bl->link, HOLT_MAY_HEAR, (const char *)event.subject.data, event.subject.len))
    return false;
  struct holt_wire_range range = {.boot = event.boot, .from = event.sequence, .to = event.sequence};
  snprintf(range.origin, sizeof range.origin, "%.*s", (int)event.origin.len, (const char *)event.origin.data);
  holt__border_withhold(opening->bus, opening->bl, &range);
  return true;
}

void holt__border_open(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct opening opening = {.bus = bus, .bl = bl};
  if (!holt_link_may_all(bl->link, HOLT_MAY_HEAR)) holt_link_withhold(bl->link, is_withheld, &opening);
}
