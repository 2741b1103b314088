/* trace.c - the latest steps of events at this node, for `holt why`. */
#include "bus/events/core/core.h"

struct holt_step *holt_trace_add(struct holt_trace *trace, enum holt_step_kind kind, uint64_t boot,
                                 uint64_t sequence, uint64_t at_ns, struct holt_buf text) {
  struct holt_step *step = &trace->steps[trace->count++ % HOLT_TRACE_STEPS];
  *step = (struct holt_step){.boot = boot, .sequence = sequence, .at_ns = at_ns, .kind = (uint8_t)kind};
  memcpy(step->text, text.data, text.len < HOLT_TRACE_TEXT ? text.len : HOLT_TRACE_TEXT - 1);
  return step;
}

void holt_events_trace(struct holt_events *events, struct holt_trace *trace) {
  events->trace = trace;
}

void holt__trace(struct holt_events *events, enum holt_step_kind kind, const struct holt_wire_event *event) {
  if (events->trace == NULL) return;
  holt_trace_add(events->trace, kind, event->boot, event->sequence, holt_env_clock_ns(events->env),
                 kind == HOLT_STEP_UNHEARD ? holt_buf_text("") : event->subject);
}

void holt__trace_link(struct holt_events *events, enum holt_step_kind kind, uint64_t boot, uint64_t sequence,
                      const struct holt_link *link) {
  if (events->trace == NULL) return;
  if (kind == HOLT_STEP_FORWARDED && !holt_link_is_up(link)) kind = HOLT_STEP_KEPT;
  holt_trace_add(events->trace, kind, boot, sequence, holt_env_clock_ns(events->env),
                 holt_buf_text(holt_link_label(link)));
}
