/* health.c - what the core does with the health of members, which its driver reports (HOLT_RAFT_EV_HEALTH).
 *
 * Health only decides when a member stands for election and when a leader hands over. Safety does not rest
 * on it, so a report may be late, lost or wrong. A member without a report counts as healthy. */
#include "consensus/raft/raft_impl.h"

enum { SYNCS_PER_WRITE = 2 }; /* A write waits for the sync under way, and then for its own. */

static const struct holt__raft_report *report_of(const struct holt_raft *r, uint64_t id) {
  static const struct holt__raft_report none = {0};
  for (size_t i = 0; i < r->report_count; i++)
    if (r->reports[i].id == id) return &r->reports[i];
  return &none;
}

void holt__raft_on_health(struct holt_raft *r, const struct holt_raft_event *event) {
  size_t kept = 0;
  for (size_t i = 0; i < r->report_count; i++) {
    uint64_t id = r->reports[i].id;
    if (id != event->id && holt_raft_conf_find(&r->conf, id) >= 0) r->reports[kept++] = r->reports[i];
  }
  r->report_count = kept;
  if (event->health == HOLT_HEALTHY && event->sync_ms == 0) return;
  if (holt_raft_conf_find(&r->conf, event->id) < 0) return;
  HOLT_ASSERT(kept < HOLT_RAFT_MEMBERS_MAX);
  r->reports[r->report_count++] = (struct holt__raft_report){event->id, event->sync_ms, event->health};
}

enum holt_health holt__raft_health(const struct holt_raft *r, uint64_t id) {
  return report_of(r, id)->health;
}

uint64_t holt__raft_write_ms(const struct holt_raft *r, uint64_t id) {
  return SYNCS_PER_WRITE * (uint64_t)report_of(r, id)->sync_ms;
}

bool holt__raft_is_stalled(const struct holt_raft *r) {
  return r->seq > r->durable_seq && holt__raft_health(r, r->options.self) >= HOLT_STALLED;
}

bool holt__raft_has_healthier(const struct holt_raft *r) {
  enum holt_health own = holt__raft_health(r, r->options.self);
  for (uint32_t i = 0; own != HOLT_HEALTHY && i < r->conf.count; i++) {
    const struct holt_raft_member *m = &r->conf.members[i];
    if (!m->can_lead || !holt__raft_member_votes(&r->conf, (int)i)) continue;
    if (holt__raft_health(r, m->id) < own) return true;
  }
  return false;
}

bool holt__raft_awaits_votes(const struct holt_raft *r) {
  if (r->leader != 0) return false;
  for (size_t i = 0; i < r->report_count; i++) {
    /* The disk of a learner delays no election. */
    if (!holt__raft_member_votes(&r->conf, holt_raft_conf_find(&r->conf, r->reports[i].id))) continue;
    if (r->vote_seq > r->durable_seq) return true;
    if (r->now_ms < r->vote_durable_ms + holt__raft_write_ms(r, r->reports[i].id)) return true;
  }
  return false;
}
