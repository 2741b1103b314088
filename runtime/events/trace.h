/* trace.h - the latest steps of events at one node, for `holt why`. A ring: the oldest step goes first. */
#ifndef HOLT_BUS_TRACE_H
#define HOLT_BUS_TRACE_H

#include "events/events.h"

enum { HOLT_TRACE_STEPS = 32768, HOLT_TRACE_TEXT = 95 };

/* X(kind, word), and what the text of such a step is */
#define HOLT_STEPS(X)                                                                                        \
  X(EMITTED, "emitted")     /* the subject */                                                                \
  X(RECEIVED, "received")   /* the subject */                                                                \
  X(DUPLICATE, "duplicate") /* the peer that sent it again */                                                \
  X(FORWARDED, "forwarded") /* the peer */                                                                   \
  X(KEPT, "kept")           /* the peer, which is away */                                                    \
  X(DROPPED, "dropped")     /* the peer */                                                                   \
  X(WITHHELD, "withheld")   /* the peer */                                                                   \
  X(UNWANTED, "unwanted")   /* the peer */                                                                   \
  X(UNHEARD, "unheard")     /* nothing: no handler matches */                                                \
  X(WAITING, "waiting")     /* the place of the handler, as for the next two */                              \
  X(HANDLED, "handled")                                                                                      \
  X(RAISED, "raised")

enum holt_step_kind {
#define X(kind, word) HOLT_STEP_##kind,
  HOLT_STEPS(X)
#undef X
};

struct holt_step {
  uint64_t boot, sequence; /* of the event */
  uint64_t at_ns, took_ns;
  uint8_t kind;
  char text[HOLT_TRACE_TEXT]; /* cut to fit */
};

struct holt_trace {
  uint64_t count; /* ever added; step i is at i % HOLT_TRACE_STEPS */
  struct holt_step steps[HOLT_TRACE_STEPS];
};

/* Returned: the step, valid until the next one is added. `text` is copied. */
struct holt_step *holt_trace_add(struct holt_trace *trace, enum holt_step_kind kind, uint64_t boot,
                                 uint64_t sequence, uint64_t at_ns, struct holt_buf text);
/* The bus adds its steps from now on. `trace` is borrowed until the bus is freed. */
void holt_bus_trace(struct holt_bus *bus, struct holt_trace *trace);

#endif /* HOLT_BUS_TRACE_H */
