/* bus_ledger.h - what was emitted, handled and reported in a run, judged by the three sentences of
 * docs/reference/guarantees.md. It knows nothing of links or of the bus.
 *
 * A node has an index, and a *life* for each start. */
#ifndef HOLT_SPEC_BUS_LEDGER_H
#define HOLT_SPEC_BUS_LEDGER_H

#include <stddef.h>

#include "sim/bus_sim.h"

enum { HOLT_LEDGER_NODES = 12, HOLT_LEDGER_LIVES = 64, HOLT_LEDGER_GROUPS = 2 };
/* A receiver is the listener of a node, by its index, or a group behind these. */
enum { HOLT_LEDGER_RECEIVERS = HOLT_LEDGER_NODES + HOLT_LEDGER_GROUPS };

struct holt_ledger_life {
  const char *name; /* borrowed */
  unsigned node;
  uint64_t boot;
  bool has_ended;
  uint64_t gaps[HOLT_LEDGER_LIVES];                            /* reported here, by the life of the origin */
  uint64_t highest[HOLT_LEDGER_LIVES][1 + HOLT_LEDGER_GROUPS]; /* by origin and handler */
};

struct holt_ledger_event {
  unsigned origin; /* its life */
  uint64_t sequence, emitted_ms;
  uint32_t owed; /* a bit for each receiver */
  uint8_t handled[HOLT_LEDGER_RECEIVERS];
};

struct holt_ledger {
  struct holt_bus_sim_result *result; /* borrowed */
  bool is_orderly;                    /* sentence 2 applies */
  bool has_broken_start; /* a node was stopped while it started: from then on gaps may report losses */
  struct holt_ledger_life lives[HOLT_LEDGER_LIVES];
  unsigned life_count;
  struct holt_ledger_event *events;
  size_t event_count, event_cap;
};

/* Returns the number of the life. */
unsigned holt_ledger_start(struct holt_ledger *ledger, unsigned node, const char *name, uint64_t boot);
/* The event has the id `event_count` had before. */
void holt_ledger_emit(struct holt_ledger *ledger, const struct holt_ledger_event *event);
/* `handler` is 0 for the listener, else 1 + the group. */
void holt_ledger_handle(struct holt_ledger *ledger, unsigned life, unsigned handler, size_t id, bool is_late);
void holt_ledger_gap(struct holt_ledger *ledger, unsigned life, uint64_t boot, uint64_t count);
/* The events since that time are not owed to the receiver. */
void holt_ledger_excuse(struct holt_ledger *ledger, unsigned receiver, uint64_t since_ms);
/* When all has settled. Frees the events. */
void holt_ledger_close(struct holt_ledger *ledger);

#endif /* HOLT_SPEC_BUS_LEDGER_H */
