/* history.c - see link/history.h. */
#include "net/link/history.h"

#include "base/cold.h"
#include "net/link/resend/resend_impl.h"

enum { BYTES_MAX = 2 * 1024 * 1024 };

static int64_t memory_of(const struct holt_msg *event) {
  return (int64_t)(sizeof *event + event->len);
}

static void evict_oldest(struct holt__history *history) {
  struct holt_msg *event = holt__ring_shift(&history->events);
  history->horizon_ms = event->born_ms;
  history->load_max += memory_of(event);
  holt_msg_release(event);
}

/* A large buffer_max allows more extras than a repair needs. */
static bool is_too_large(const struct holt_links *links) {
  const struct holt__history *history = &links->budget->history;
  if (history->events.count == 0) return false;
  if (history->events.bytes > BYTES_MAX || holt__history_lacks_memory(links->budget)) return true;
  if (history->events.count <= HOLT_HISTORY_COUNT) return false;
  return history->outage_count == 0 || history->events.count > holt__extras_max(links);
}

HOLT_COLD void holt__history_trim(struct holt_links *links) {
  struct holt__history *history = &links->budget->history;
  while (history->events.count > 0) {
    bool is_expired = holt__msg_is_expired(links, holt__ring_at(&history->events, 0));
    if (!is_expired && !is_too_large(links)) return;
    evict_oldest(history);
  }
}

static HOLT_NOINLINE void append(struct holt_links *links, struct holt_msg *event) {
  struct holt__history *history = &links->budget->history;
  if (!history->is_enabled) return;
  holt__ring_push(&history->events, holt_msg_retain(event));
  history->end++;
  history->load_max -= memory_of(event);
  while (is_too_large(links)) evict_oldest(history);
}

/* Usually the ring is full, and the event takes the place of the oldest one. */
void holt_links_keep_event(struct holt_links *links, struct holt_msg *event) {
  struct holt__history *history = &links->budget->history;
  struct holt_ring *ring = &history->events;
  if (ring->count != HOLT_HISTORY_COUNT || history->outage_count > 0) {
    append(links, event);
    return;
  }
  struct holt_msg *oldest = holt__ring_rotate(ring, holt_msg_retain(event));
  int64_t growth = (int64_t)event->len - oldest->len;
  history->end++;
  history->load_max -= growth;
  history->horizon_ms = oldest->born_ms;
  holt_msg_release(oldest);
  if (growth > 0 && is_too_large(links)) holt__history_trim(links);
}

void holt_links_each_kept(struct holt_links *links, uint64_t boot,
                          void (*each)(void *arg, const struct holt_msg *event), void *arg) {
  const struct holt_ring *events = &links->budget->history.events;
  holt__history_trim(links);
  for (size_t i = 0; i < events->count; i++) {
    const struct holt_msg *event = holt__ring_at(events, i);
    if (event->tag[0] == boot && !holt__msg_is_expired(links, event)) each(arg, event);
  }
}

uint64_t holt_links_horizon_ms(const struct holt_links *links) {
  return links->budget->history.horizon_ms;
}
