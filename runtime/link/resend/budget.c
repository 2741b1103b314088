/* budget.c - the memory of all resend buffers of a node, and of the log of outage.h. eviction.c has the
 * rules. */
#include <stdlib.h>

#include "base/mem.h"
#include "link/outage.h"
#include "link/resend/resend_impl.h"
#include "link/restart.h"

void holt__budget_init(struct holt_links *links) {
  links->budget = holt_alloc(sizeof *links->budget);
}

void holt__budget_free(struct holt_links *links) {
  holt__ring_free(&links->budget->log);
  free(links->budget);
}

uint64_t holt_links_memory_max(const struct holt_links *links) {
  return links->config.max_link_memory;
}

static uint64_t eighths(const struct holt_links *links, unsigned count) {
  return count == 8 ? holt__links_half_memory(links) : holt__links_half_memory(links) / 8 * count;
}

uint64_t holt__budget_memory(const struct holt_links *links) {
  const struct holt__budget *budget = links->budget;
  uint64_t bytes = budget->load;
  for (size_t i = 0; i < budget->log.count; i++) {
    const struct holt_msg *event = holt__ring_at(&budget->log, i);
    if (event->queued == 0) bytes += sizeof *event + event->len;
  }
  return bytes;
}

bool holt__budget_exceeds(const struct holt_links *links, unsigned count) {
  return links->budget->load > eighths(links, count);
}

bool holt__budget_is_short(struct holt_links *links, bool is_up, size_t len) {
  if (links->budget->load + len <= eighths(links, is_up ? 7 : 6)) return false;
  links->budget->is_short = true;
  return true;
}

void holt__budget_wake_senders(struct holt_links *links) {
  if (!links->budget->is_short) return;
  links->budget->is_short = false;
  holt_env_post(links->env, &links->room);
}

/* Drop the oldest events of the log, down to its limits and to what the buffers leave of five eighths. */
static void trim_log(struct holt_links *links) {
  struct holt_ring *log = &links->budget->log;
  uint64_t room_bytes = holt__budget_exceeds(links, 5) ? 0 : eighths(links, 5) - links->budget->load;
  uint64_t most_bytes = holt__outage_bytes_max(links, links->config.window_bytes);
  while (log->count > 0) {
    bool is_full = log->count > links->config.buffer_max || log->bytes > most_bytes;
    bool is_short = log->bytes + log->count * sizeof(struct holt_msg) > room_bytes;
    if (!is_full && !is_short && !holt__msg_is_expired(links, holt__ring_at(log, 0))) return;
    holt_msg_release(holt__ring_shift(log));
  }
}

void holt__budget_check(struct holt_links *links) {
  if (links->budget->log.count > 0) trim_log(links);
  if (holt__budget_exceeds(links, 6))
    holt_env_post(links->env, &links->eviction);
  else
    holt__budget_wake_senders(links);
}

void holt_links_log_event(struct holt_links *links, struct holt_msg *event) {
  struct holt__budget *budget = links->budget;
  if (budget->outage_count == 0) return;
  holt__ring_push(&budget->log, holt_msg_retain(event));
  budget->logged++;
  holt__budget_check(links);
}

bool holt__budget_has_backlog(const struct holt_links *links) {
  return links->budget->has_backlog;
}

void holt__budget_clear_backlog(struct holt_links *links) {
  links->budget->has_backlog = false;
}
