#include "events/trace.h"

#include "events/events_impl.h"

struct holt_step *holt_trace_add(struct holt_trace *trace, enum holt_step_kind kind, uint64_t boot,
                                 uint64_t sequence, uint64_t at_ns, struct holt_buf text) {
  struct holt_step *step = &trace->steps[trace->count++ % HOLT_TRACE_STEPS];
  size_t len = text.len < HOLT_TRACE_TEXT ? text.len : HOLT_TRACE_TEXT - 1;
  step->boot = boot;
  step->sequence = sequence;
  step->at_ns = at_ns;
  step->took_ns = 0;
  step->kind = (uint8_t)kind;
  memcpy(step->text, text.data, len);
  step->text[len] = '\0';
  return step;
}

void holt_bus_trace(struct holt_bus *bus, struct holt_trace *trace) {
  bus->trace = trace;
}
