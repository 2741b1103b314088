/* gaps.c - reports of lost events.
 *
 * - The gaps of one origin are joined within a message or a tick.
 * - A warning counts the losses that exceed the bounds of summaries, at most once a minute. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/log_limit.h"
#include "base/mem.h"
#include "bus/events/core/core.h"

/* Lost events of which their neighbour cannot be told. */
struct holt_unreported {
  uint64_t count;               /* since the last warning */
  char whom[HOLT_NAME_MAX + 1]; /* the last of these neighbours */
  struct holt_log_limit warning;
  struct holt_timer timer;
};

struct holt_gaps {
  struct holt_unreported unreported;
  struct holt_log_limit unheard_warning; /* see holt_events_warn_of_unheard */
  struct holt_wire_range gap;            /* the origin of lost events that are not reported yet … */
  uint64_t gap_count;                    /* … and how many */
};

void holt_events_tell_gap(struct holt_events *events) {
  uint64_t count = events->gaps->gap_count;
  events->gaps->gap_count = 0;
  if (count > 0 && events->ops->on_gap != NULL)
    events->ops->on_gap(events->arg, events->gaps->gap.origin, events->gaps->gap.boot, count);
}

void holt_events_note_gap(struct holt_events *events, uint64_t boot, struct holt_buf origin, uint64_t count) {
  if (events->gaps->gap.boot != boot) holt_events_tell_gap(events);
  events->gaps->gap = holt_range_of(boot, origin, 0);
  events->gaps->gap_count += count;
  events->stats.lost += count;
  holt__start_ticking(events);
}

void holt_events_warn_of_unheard(struct holt_events *events, const char *origin, uint64_t count) {
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (count == 0 || !holt_log_limit_admits(&events->gaps->unheard_warning, now_ms)) return;
  holt_log(HOLT_LOG_WARN,
           "%s: its subscribers may have missed up to %llu events from node '%s' (all subjects counted); no "
           "'gap' event fires, because nothing had arrived from that node before, so refresh any state that "
           "depends on its events. The same may apply to other nodes; this is logged at most once a minute",
           events->overlay->name, (unsigned long long)count, origin);
}

void holt__unreported_warn(void *arg) {
  struct holt_events *events = arg;
  struct holt_unreported *unreported = &events->gaps->unreported;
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
  struct holt_unreported *unreported = &events->gaps->unreported;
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

void holt__gaps_init(struct holt_events *events) {
  events->gaps = holt_alloc(sizeof *events->gaps);
  holt_timer_init(&events->gaps->unreported.timer, events->env, holt__unreported_warn, events);
}

void holt__gaps_free(struct holt_events *events) {
  holt_timer_stop(&events->gaps->unreported.timer);
  free(events->gaps);
}
