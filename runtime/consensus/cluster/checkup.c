/* checkup.c - see checkup.h.
 *
 * - Each tick feeds the meter. A new state goes to the log and to the other members.
 * - A member that is not healthy repeats HEALTH (state u8, cause u8, milliseconds of a sync u32), since a
 *   message may be lost. It repeats the news of its recovery a few times. A healthy cluster sends nothing.
 * - Raft gets the health of all members while any of them is sick (raft/health.c).
 * - An idle disk gets a probe: rarely while it is healthy, often while it is sick, and at once when another
 *   member's disk falls sick. So a leader does not take a disk that is only unused for a healthier one. */
#include "consensus/cluster/checkup.h"

#include <stdlib.h>

#include "base/log.h"
#include "consensus/cluster/storage/storage.h"

enum { IDLE_PROBE_UNITS = 20, YIELD_UNITS = 2, RECOVERY_REPORTS = 4 };

struct holt__checkup {
  struct holt_health_meter meter;
  uint64_t free_turns;   /* The value of holt_env_free_turns at the last tick. */
  uint64_t disk_used_ms; /* When the disk last had a job. */
  uint64_t reported_ms;
  uint32_t reports_left;
  bool is_warned;      /* The log has said that this member is sick. */
  bool is_raft_warned; /* Raft has a report about some member. */
};

void holt__checkup_init(struct holt_cluster *c) {
  c->checkup = holt_alloc(sizeof *c->checkup);
  c->checkup->disk_used_ms = holt__cluster_now(c);
  holt_health_init(&c->checkup->meter, c->config.election_ms, holt__cluster_now(c));
}

void holt__checkup_free(struct holt_cluster *c) {
  free(c->checkup);
}

/* --- Questions ----------------------------------------------------------------------------------------- */

/* Lua that asks has returned from its computation, perhaps before the next tick has seen that. */
struct holt_diagnosis holt__checkup_own(const struct holt_cluster *c) {
  struct holt_diagnosis own = c->checkup->meter.state;
  if (own.cause == HOLT_CAUSE_LOOP && !holt_env_is_held(c->env)) own.health = HOLT_SLOW;
  return own;
}

struct holt_diagnosis holt__checkup_of(struct holt_cluster *c, uint64_t id) {
  if (id == c->self) return holt__checkup_own(c);
  const struct holt__neighbour *next = holt__neighbour_by_id(c, id);
  return next ? next->diagnosis : (struct holt_diagnosis){HOLT_HEALTHY, HOLT_CAUSE_NONE};
}

/* Without such a majority each write waits for a slow disk, whichever member takes it. */
static bool has_quick_majority(struct holt_cluster *c) {
  uint32_t voters = 0, quick = 0;
  for (uint32_t i = 0; i < c->machine.conf.count; i++) {
    const struct holt_raft_member *member = &c->machine.conf.members[i];
    if (member->role == HOLT_RAFT_LEARNER) continue;
    const struct holt__neighbour *next = holt__neighbour_by_id(c, member->id);
    voters++;
    if (next && next->diagnosis.health == HOLT_HEALTHY) quick++;
  }
  return quick > voters / 2;
}

bool holt__checkup_is_ailing(struct holt_cluster *c) {
  const struct holt_health_meter *meter = &c->checkup->meter;
  if (meter->state.health >= HOLT_STALLED) return true;
  if (meter->symptom.health == HOLT_HEALTHY) return false;
  return meter->symptom.cause == HOLT_CAUSE_LOOP || has_quick_majority(c);
}

/* The others need one unit to find out that their disks are slow, too. */
uint32_t holt__checkup_yield_ms(const struct holt_cluster *c) {
  return (uint32_t)(YIELD_UNITS * c->checkup->meter.unit_ms);
}

bool holt__checkup_is_idle(const struct holt_cluster *c) {
  const struct holt_health_meter *meter = &c->checkup->meter;
  if (meter->symptom.health >= HOLT_STALLED) return true;
  return meter->state.health == HOLT_HEALTHY && !meter->last.is_syncing;
}

/* --- Samples ------------------------------------------------------------------------------------------- */

static void take_sample(struct holt_cluster *c) {
  struct holt__checkup *k = c->checkup;
  struct holt_health_sample sample = {.now_ms = holt__cluster_now(c)};
  holt__disk_sample(c, &sample);
  sample.has_failed |= c->state == STATE_FAILED;
  sample.is_held = holt_env_is_held(c->env) && k->free_turns == holt_env_free_turns(c->env);
  k->free_turns = holt_env_free_turns(c->env);
  if (holt__catch_up_is_done(c)) {
    sample.applied = c->driver.applied;
    sample.committed = c->driver.is_storing ? c->driver.storing.index : c->driver.apply_to;
  }
  if (sample.is_syncing || sample.syncs != k->meter.last.syncs) k->disk_used_ms = sample.now_ms;
  holt_health_update(&k->meter, &sample);
}

/* A healthy simulated disk gets no probes: they would keep the simulation from skipping idle time. */
static void probe_idle_disk(struct holt_cluster *c) {
  const struct holt_health_meter *meter = &c->checkup->meter;
  bool is_sick = meter->state.cause == HOLT_CAUSE_DISK || meter->sync_ms > 0;
  is_sick |= meter->symptom.cause == HOLT_CAUSE_LAG; /* A received snapshot may wait for the disk. */
  uint64_t pause_ms = meter->unit_ms * (is_sick ? 1 : IDLE_PROBE_UNITS);
  if (!c->dir || holt__cluster_now(c) < c->checkup->disk_used_ms + pause_ms) return;
  if (is_sick || !holt_dir_simulated(c->dir)) holt__disk_probe(c);
}

/* --- Telling ------------------------------------------------------------------------------------------- */

/* The watchdog warns of a short computation, and an error event tells of a shortage or a failure. */
static bool is_told_elsewhere(struct holt_diagnosis own) {
  if (own.cause == HOLT_CAUSE_LOOP) return own.health == HOLT_SLOW;
  return own.cause == HOLT_CAUSE_SHORTAGE || own.cause == HOLT_CAUSE_FAILURE;
}

static void log_state(struct holt_cluster *c) {
  struct holt__checkup *k = c->checkup;
  struct holt_diagnosis own = k->meter.state;
  if (own.health == HOLT_HEALTHY) {
    if (k->is_warned) holt_log(HOLT_LOG_INFO, "%s: this member is healthy again", c->node_name);
    k->is_warned = false;
  } else if (!is_told_elsewhere(own)) {
    holt_log(HOLT_LOG_WARN, "%s: this member is %s: %s (docs/run/failures.md)", c->node_name,
             holt_health_name(own.health), holt_health_reason(own));
    k->is_warned = true;
  }
}

static void report(struct holt_cluster *c) {
  struct holt__checkup *k = c->checkup;
  HOLT_ASSERT(k->reports_left > 0);
  k->reports_left--;
  k->reported_ms = holt__cluster_now(c);
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!holt__neighbour_is_ours(c, next)) continue;
    struct holt_writer body = {0};
    holt_write_u8(&body, HOLT__HEALTH);
    holt_diagnosis_write(&body, k->meter.state);
    holt_write_u32(&body, k->meter.sync_ms);
    holt__neighbour_post(next, &body);
  }
}

void holt__checkup_on_report(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  struct holt_diagnosis diagnosis = holt_diagnosis_read(in);
  uint32_t sync_ms = holt_read_u32(in);
  if (in->failed) return;
  bool is_new = diagnosis.cause != from->diagnosis.cause;
  from->diagnosis = diagnosis;
  from->sync_ms = holt__rights_are_full(from) ? sync_ms : 0; /* It can delay elections. */
  if (is_new && diagnosis.cause == HOLT_CAUSE_DISK && holt__rights_are_full(from)) holt__disk_probe(c);
}

/* A leader yields only for what it suffers from now. A short computation holds up no other member. */
static enum holt_health health_for_raft(const struct holt_cluster *c) {
  const struct holt_health_meter *meter = &c->checkup->meter;
  if (c->role != HOLT_RAFT_LEADER) return meter->state.health;
  bool is_harmless = meter->symptom.cause == HOLT_CAUSE_LOOP && meter->symptom.health == HOLT_SLOW;
  return is_harmless ? HOLT_HEALTHY : meter->symptom.health;
}

static bool is_any_sick(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->diagnosis.health != HOLT_HEALTHY) return true;
  }
  return c->checkup->meter.state.health != HOLT_HEALTHY;
}

/* A vote takes two syncs in a row, so even a healthy disk can be too slow for the election time-out. */
static uint32_t own_sync_for_raft(const struct holt_cluster *c) {
  uint32_t sync_ms = c->checkup->meter.last_sync_ms;
  return sync_ms > c->config.election_ms / 3 ? sync_ms : 0;
}

/* A member that is not linked must not count as the healthier one. */
static void tell_raft(struct holt_cluster *c) {
  bool has_sick = is_any_sick(c);
  bool has_report = has_sick || own_sync_for_raft(c) > 0;
  if (!has_report && !c->checkup->is_raft_warned) return;
  c->checkup->is_raft_warned = has_report;
  for (uint32_t i = 0; c->raft && i < holt_raft_conf(c->raft)->count; i++) {
    struct holt_raft_event event = {.type = HOLT_RAFT_EV_HEALTH,
                                    .id = holt_raft_conf(c->raft)->members[i].id};
    const struct holt__neighbour *next = holt__neighbour_by_id(c, event.id);
    if (event.id == c->self) {
      event.health = health_for_raft(c);
      event.sync_ms = own_sync_for_raft(c);
    } else if (next) {
      event.health = next->diagnosis.health;
      event.sync_ms = next->sync_ms;
    } else if (has_sick) {
      event.health = HOLT_FAILED;
    }
    if (holt__cluster_step(c, &event) != 0) c->checkup->is_raft_warned = true;
  }
}

void holt__checkup_tick(struct holt_cluster *c) {
  struct holt__checkup *k = c->checkup;
  struct holt_diagnosis before = k->meter.state;
  uint32_t sync_before_ms = k->meter.sync_ms;
  take_sample(c);
  probe_idle_disk(c);
  bool has_changed = k->meter.state.health != before.health || k->meter.state.cause != before.cause;
  if (has_changed) log_state(c);
  if (k->meter.state.health != before.health)
    holt_cluster_tell(c, HOLT_CLUSTER_HEALTH, "", "", k->meter.state.health);
  if (k->meter.state.health != HOLT_HEALTHY) k->reports_left = 1 + RECOVERY_REPORTS;
  bool is_news = has_changed || k->meter.sync_ms != sync_before_ms;
  bool is_due = is_news || holt__cluster_now(c) >= k->reported_ms + holt__cluster_repeat_ms(c);
  if (is_due && k->reports_left > 0) report(c);
  tell_raft(c);
}
