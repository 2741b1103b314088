/* gaps.c - what this node notes and reports about events: their origins, gaps, slow receivers, and steps.
 *
 * - The gaps of one origin are joined within a message or a tick.
 * - A warning counts the losses that exceed the bounds of summaries, at most once a minute.
 * - A receiver is slow when an event finds no room for it, and it is stalled or has not dealt with an event
 * of LAG_MS ago. The log says so once a minute. Bounded: the SLOW_MAX that were slow last. */
#include <stdio.h>

#include "base/log.h"
#include "base/log_limit.h"
#include "base/mem.h"
#include "bus/events/events_impl.h"

/* --- Origins and gaps -------------------------------------------------------------------------------- */

struct holt_origin *holt_events_find_origin(const struct holt_events *events, uint64_t boot) {
  return holt__origins_find(events->origins, boot);
}

struct holt_origin *holt_events_origin(struct holt_events *events, uint64_t boot, struct holt_buf name) {
  return holt__origins_get(events->origins, boot, name, holt_env_now_ms(events->env));
}

struct holt_origin *holt_events_next_origin(const struct holt_events *events,
                                            const struct holt_origin *origin) {
  return holt__origins_used_before(events->origins, origin);
}

void holt_events_keep_origins(struct holt_events *events, uint64_t until_ms) {
  holt__origins_keep_until(events->origins, until_ms);
}

struct holt_origin *holt__origin_over(struct holt_events_link *el, uint64_t boot, struct holt_buf name) {
  struct holt_origin *origin = holt_events_origin(el->events, boot, name);
  holt__origin_add_carrier(origin, el->slot);
  holt__start_ticking(el->events);
  return origin;
}

void holt_events_tell_gap(struct holt_events *events) {
  uint64_t count = events->gap_count;
  events->gap_count = 0;
  if (count > 0 && events->ops->on_gap != NULL)
    events->ops->on_gap(events->arg, events->gap.origin, events->gap.boot, count);
}

void holt_events_note_gap(struct holt_events *events, uint64_t boot, struct holt_buf origin, uint64_t count) {
  if (events->gap.boot != boot) holt_events_tell_gap(events);
  events->gap = holt_range_of(boot, origin, 0);
  events->gap_count += count;
  events->stats.lost += count;
  holt__start_ticking(events);
}

void holt_events_warn_of_unheard(struct holt_events *events, const char *origin, uint64_t count) {
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (count == 0 || !holt_log_limit_admits(&events->unheard_warning, now_ms)) return;
  holt_log(HOLT_LOG_WARN,
           "%s: its subscribers may have missed up to %llu events from node '%s' (all subjects counted); no "
           "'gap' event fires, because nothing had arrived from that node before, so refresh any state that "
           "depends on its events. The same may apply to other nodes; this is logged at most once a minute",
           events->overlay->name, (unsigned long long)count, origin);
}

void holt__unreported_warn(void *arg) {
  struct holt_events *events = arg;
  struct holt_unreported *unreported = &events->unreported;
  holt_timer_stop(&unreported->timer);
  if (unreported->count == 0) return;
  holt_log(
      HOLT_LOG_WARN,
      "%s: %llu dropped event%s cannot be reported, because too many peers or publishers have come and "
      "gone; '%s' and other absent peers may get no 'gap' for them, so refresh their state if they return",
      events->overlay->name, (unsigned long long)unreported->count, unreported->count == 1 ? "" : "s",
      unreported->whom);
  unreported->count = 0;
  holt_log_limit_note(&unreported->warning, holt_env_now_ms(events->env));
}

void holt__unreported_note(struct holt_events *events, const char *name, uint64_t count) {
  struct holt_unreported *unreported = &events->unreported;
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (count == 0) return;
  unreported->count += count;
  snprintf(unreported->whom, sizeof unreported->whom, "%s", name);
  uint64_t wait_ms = holt_log_limit_wait_ms(&unreported->warning, now_ms);
  if (wait_ms == 0)
    holt__unreported_warn(events);
  else
    holt_timer_start(&unreported->timer, wait_ms);
}

/* --- Slow receivers ---------------------------------------------------------------------------------- */

enum { SLOW_MAX = 64, LAG_MS = 2000, RECENT_MS = 5000 };

struct holt_slow {
  char name[HOLT_NAME_MAX + 1];
  uint64_t boot, lag_ms, noted_ms;
  struct holt_log_limit warning;
};

static struct holt_slow *entry_of(struct holt_events *events, const char *name) {
  if (events->slow == NULL) events->slow = holt_alloc(SLOW_MAX * sizeof *events->slow);
  struct holt_slow *oldest = events->slow;
  for (struct holt_slow *slow = events->slow; slow < events->slow + SLOW_MAX; slow++) {
    if (strcmp(slow->name, name) == 0) return slow;
    if (slow->noted_ms < oldest->noted_ms) oldest = slow;
  }
  /* The place stays quiet, or more than SLOW_MAX receivers would replace each other and flood the log. */
  *oldest = (struct holt_slow){.warning = oldest->warning};
  snprintf(oldest->name, sizeof oldest->name, "%s", name);
  return oldest;
}

/* 0 when no way leads to a node of this name. */
static uint64_t boot_of(struct holt_events *events, const char *name) {
  for (struct holt_link *l = holt_links_first(events->overlay->links); l != NULL;
       l = holt_links_next(events->overlay->links, l))
    if (holt_link_is_up(l) && strcmp(holt_link_name(l), name) == 0) return holt_link_boot(l);
  for (const struct holt_vertex *vertex = NULL; (vertex = holt_graph_next(events->graph, vertex)) != NULL;)
    if (strcmp(vertex->name, name) == 0 && vertex->way[HOLT_VIEW_ROUTES].hops > 0) return vertex->boot;
  return 0;
}

void holt__slow_note(struct holt_events *events, const char *name, uint64_t lag_ms, bool is_stalled) {
  if (lag_ms < LAG_MS && !is_stalled) return;
  struct holt_slow *slow = entry_of(events, name);
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (slow->noted_ms != now_ms) slow->boot = boot_of(events, name); /* not for each event of a burst */
  slow->lag_ms = lag_ms;
  slow->noted_ms = now_ms;
  if (is_stalled) return; /* `dropped` reports a stalled one */
  if (!holt_log_limit_admits(&slow->warning, now_ms)) return;
  holt_log(HOLT_LOG_WARN,
           "node '%s' is slow: it is %.1f s behind, and events for it wait at '%s'; look at its handlers and "
           "its link",
           name, (double)lag_ms / 1000, events->overlay->name);
}

void holt_events_slow(struct holt_events *events, void (*each)(void *arg, const char *name, uint64_t lag_ms),
                      void *arg) {
  for (size_t i = 0; events->slow != NULL && i < SLOW_MAX; i++) {
    const struct holt_slow *slow = &events->slow[i];
    bool is_recent = holt_env_now_ms(events->env) < slow->noted_ms + RECENT_MS;
    if (is_recent && slow->boot != 0 && slow->boot == boot_of(events, slow->name))
      each(arg, slow->name, slow->lag_ms);
  }
}

/* --- Steps ------------------------------------------------------------------------------------------- */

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
