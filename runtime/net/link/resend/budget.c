/* budget.c - the memory of all resend buffers of a node. eviction.c has the rules. */
#include <stdlib.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "net/link/resend/resend_impl.h"
#include "net/link/restart.h"

static uint64_t eighths(const struct holt_links *links, unsigned count) {
  return count == 8 ? holt__links_half_memory(links) : holt__links_half_memory(links) / 8 * count;
}

void holt__budget_init(struct holt_links *links) {
  links->budget = holt_alloc(sizeof *links->budget);
  links->budget->history.load_max = (int64_t)eighths(links, 5);
  links->budget->history.is_enabled = !links->config.is_client && links->config.buffer_max > 0;
}

void holt__budget_free(struct holt_links *links) {
  holt__ring_free(&links->budget->history.events);
  free(links->budget);
}

uint64_t holt_links_memory_max(const struct holt_links *links) {
  return links->config.max_link_memory;
}

uint64_t holt__budget_memory(const struct holt_links *links) {
  return links->budget->load + holt__outage_memory(links);
}

/* Absent remotes share their events, but each has a slot for every one. With many of them, the slots take
 * more memory than the events. */
void holt__budget_count_slots(struct holt__resend *resend, bool is_absent) {
  enum { FREE_SLOTS = 1024 };
  size_t slots = is_absent ? resend->out[HOLT_LANE_BUS].pending.cap : 0;
  resend->links->budget->load -= resend->slot_load;
  resend->slot_load = holt_sub_or_zero(slots, FREE_SLOTS) * sizeof(struct holt_msg *);
  resend->links->budget->load += resend->slot_load;
}

bool holt__budget_has_spare(const struct holt_links *links, size_t len) {
  return links->budget->load + len <= eighths(links, 4);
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

void holt__budget_check(struct holt_links *links) {
  bool is_tight = holt__history_lacks_memory(links->budget);
  if (is_tight) holt__history_trim(links);
  if (is_tight && holt__budget_exceeds(links, 6))
    holt_env_post(links->env, &links->eviction);
  else
    holt__budget_wake_senders(links);
}

bool holt__budget_has_backlog(const struct holt_links *links) {
  return links->budget->has_backlog;
}

void holt__budget_clear_backlog(struct holt_links *links) {
  links->budget->has_backlog = false;
}
