/* missed.c - events that were dropped for forgotten neighbours, by the neighbour's name. If a neighbour comes
 * back, it is told which events it missed (`gap` there).
 *
 * Bounded: the last HOLT_MISSED_RANGES ranges of each, of the HOLT_MISSED_MAX neighbours forgotten last. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

struct missed {
  struct holt_list node; /* in bus->missed, the one forgotten last at the end */
  char name[HOLT_NAME_MAX + 1];
  struct holt_summaries summaries;
};

static void let_go(struct holt_bus *bus, struct missed *missed) {
  bus->missed_count--;
  holt_list_remove(&missed->node);
  holt_summaries_free(&missed->summaries);
  free(missed);
}

static struct missed *find(const struct holt_bus *bus, const char *name) {
  HOLT_LIST_EACH(&bus->missed, node, next) {
    struct missed *missed = HOLT_CONTAINER(node, struct missed, node);
    if (strcmp(missed->name, name) == 0) return missed;
  }
  return NULL;
}

void holt__missed_keep(struct holt_bus *bus, struct holt_bus_link *bl) {
  const char *name = holt_link_name(bl->link);
  holt_summaries_move(&bl->drops, &bl->passed);
  if (bl->drops.count == 0 || *name == '\0' || bus->is_closed || holt_link_is_left(bl->link)) return;
  struct missed *old = find(bus, name);
  if (old != NULL) let_go(bus, old);
  struct missed *missed = holt_alloc(sizeof *missed);
  snprintf(missed->name, sizeof missed->name, "%s", name);
  holt_summaries_shrink(&bl->drops, HOLT_MISSED_RANGES);
  holt_summaries_move(&missed->summaries, &bl->drops);
  holt_list_push(&bus->missed, &missed->node);
  if (++bus->missed_count > HOLT_MISSED_MAX)
    let_go(bus, HOLT_CONTAINER(bus->missed.next, struct missed, node));
}

void holt__missed_tell(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct missed *missed = bus->missed_count == 0 ? NULL : find(bus, holt_link_name(bl->link));
  if (missed == NULL) return;
  holt_summaries_move(&bl->drops, &missed->summaries);
  let_go(bus, missed);
  holt_link_notice(bl->link);
}

void holt__missed_free(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->missed, node, next) let_go(bus, HOLT_CONTAINER(node, struct missed, node));
}
