/* bus_ledger.c - see bus_ledger.h.
 *
 * 1. While its origin lives, an event is handled by each listener, and by one node of each group, or a gap
 *    reports it.
 * 2. While nodes only start, stop in good order, reload and move, one at a time, no event is lost or handled
 *    twice, and there is no gap.
 * 3. A handler gets the events of one origin in order, or marked late. */
#include "sim/bus_ledger.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

static const char *name_of(const struct holt_ledger *ledger, unsigned receiver) {
  for (unsigned i = 0; i < ledger->life_count; i++)
    if (ledger->lives[i].node == receiver) return ledger->lives[i].name;
  return receiver == HOLT_LEDGER_NODES ? "group 0" : "group 1";
}

unsigned holt_ledger_start(struct holt_ledger *ledger, unsigned node, const char *name, uint64_t boot) {
  HOLT_ASSERT(ledger->life_count < HOLT_LEDGER_LIVES);
  ledger->lives[ledger->life_count] = (struct holt_ledger_life){.name = name, .node = node, .boot = boot};
  return ledger->life_count++;
}

void holt_ledger_emit(struct holt_ledger *ledger, const struct holt_ledger_event *event) {
  if (ledger->event_count == ledger->event_cap) {
    ledger->event_cap = 2 * ledger->event_cap + 1024;
    ledger->events = holt_realloc(ledger->events, ledger->event_cap * sizeof *event);
  }
  ledger->events[ledger->event_count++] = *event;
  ledger->result->emitted++;
}

void holt_ledger_handle(struct holt_ledger *ledger, unsigned life, unsigned handler, size_t id,
                        bool is_late) {
  HOLT_ASSERT(id < ledger->event_count);
  struct holt_ledger_life *at = &ledger->lives[life];
  struct holt_ledger_event *event = &ledger->events[id];
  const char *origin = ledger->lives[event->origin].name;
  unsigned receiver = handler == 0 ? at->node : HOLT_LEDGER_NODES + handler - 1;
  uint64_t *highest = &at->highest[event->origin][handler];
  unsigned long long number = event->sequence;
  if (event->sequence <= *highest && !is_late)
    holt_bus_sim_fail(ledger->result, "sentence 3: %s handled event %llu of %s after %llu, not marked late",
                      at->name, number, origin, (unsigned long long)*highest);
  if (event->sequence > *highest) *highest = event->sequence;
  if (++event->handled[receiver] > 1 && ledger->is_orderly)
    holt_bus_sim_fail(ledger->result, "sentence 2: %s handled event %llu of %s (%llu ms) twice, now at %s",
                      name_of(ledger, receiver), number, origin, (unsigned long long)event->emitted_ms,
                      at->name);
  ledger->result->handled++;
  ledger->result->late += is_late;
}

void holt_ledger_gap(struct holt_ledger *ledger, unsigned life, uint64_t boot, uint64_t count) {
  unsigned origin = 0;
  while (origin < ledger->life_count && ledger->lives[origin].boot != boot) origin++;
  HOLT_ASSERT(origin < ledger->life_count);
  ledger->lives[life].gaps[origin] += count;
  ledger->result->lost += count;
  if (ledger->is_orderly && !ledger->has_broken_start)
    holt_bus_sim_fail(ledger->result, "sentence 2: %s reported a gap of %llu events of %s",
                      ledger->lives[life].name, (unsigned long long)count, ledger->lives[origin].name);
}

void holt_ledger_excuse(struct holt_ledger *ledger, unsigned receiver, uint64_t since_ms) {
  for (size_t i = ledger->event_count; i-- > 0 && ledger->events[i].emitted_ms >= since_ms;)
    ledger->events[i].owed &= ~(1u << receiver);
}

/* A listener reports its own losses. Any node may report those of a group. */
static uint64_t count_reported(const struct holt_ledger *ledger, unsigned origin, unsigned receiver) {
  uint64_t count = 0;
  for (unsigned i = 0; i < ledger->life_count; i++)
    if (receiver >= HOLT_LEDGER_NODES || ledger->lives[i].node == receiver)
      count += ledger->lives[i].gaps[origin];
  return count;
}

static void judge(struct holt_ledger *ledger, unsigned origin, unsigned receiver) {
  const struct holt_ledger_event *first = NULL;
  uint64_t lost = 0, reported = count_reported(ledger, origin, receiver);
  for (size_t i = 0; i < ledger->event_count; i++) {
    const struct holt_ledger_event *event = &ledger->events[i];
    if (event->origin != origin || (event->owed >> receiver & 1) == 0 || event->handled[receiver] > 0)
      continue;
    if (lost++ == 0) first = event;
  }
  if (first == NULL || lost <= reported) return;
  holt_bus_sim_fail(ledger->result,
                    "sentence %d: %s lacks %llu events of %s, from %llu (%llu ms), and gaps report %llu",
                    ledger->is_orderly ? 2 : 1, name_of(ledger, receiver), (unsigned long long)lost,
                    ledger->lives[origin].name, (unsigned long long)first->sequence,
                    (unsigned long long)first->emitted_ms, (unsigned long long)reported);
}

void holt_ledger_close(struct holt_ledger *ledger) {
  for (unsigned origin = 0; origin < ledger->life_count; origin++) {
    if (!ledger->is_orderly && ledger->lives[origin].has_ended) continue;
    for (unsigned receiver = 0; receiver < HOLT_LEDGER_RECEIVERS; receiver++) judge(ledger, origin, receiver);
  }
  free(ledger->events);
}
