/* health.c - see health.h. */
#include "consensus/cluster/health.h"

#include "base/assert.h"
#include "base/bounds.h"

enum { UNIT_LEAST_MS = 500 };
enum { /* These limits are in units. */
       DISK_SLOW = 1,
       DISK_STALLED = 4,
       SYNC_MOST = 20,
       LOOP_SLOW = 1,
       LOOP_STALLED = 16,
       LAG_SLOW = 2,
       LAG_STALLED = 10,
       STALLED_LASTS = 4,
       SLOW_LASTS = 20
};
enum { SYNCS_PER_JOB = 4 }; /* The job that begins a segment of the log has three syncs. */

void holt_health_init(struct holt_health_meter *meter, uint64_t election_ms, uint64_t now_ms) {
  *meter = (struct holt_health_meter){.unit_ms = election_ms > UNIT_LEAST_MS ? election_ms : UNIT_LEAST_MS,
                                      .last.now_ms = now_ms};
}

/* --- Measuring ----------------------------------------------------------------------------------------- */

static void measure_disk(struct holt_health_meter *m, const struct holt_health_sample *sample,
                         uint64_t step_ms) {
  if (m->last.is_syncing) m->syncing_ms += step_ms;
  if (sample->syncs != m->last.syncs) {
    bool was_slow = m->syncing_ms >= DISK_SLOW * m->unit_ms;
    m->last_sync_ms = (uint32_t)holt_min(m->syncing_ms, SYNC_MOST * m->unit_ms);
    m->sync_ms = was_slow ? m->last_sync_ms : 0;
    m->syncing_ms = 0;
  }
  if (!sample->is_syncing) m->syncing_ms = 0;
}

/* Entries that wait for a held loop are a symptom of the loop. */
static void measure_lag(struct holt_health_meter *m, const struct holt_health_sample *sample,
                        uint64_t step_ms) {
  m->lag_ms += step_ms;
  if (sample->applied < holt_min(m->lag_index, sample->committed) && !sample->is_held) return;
  m->lag_index = sample->committed;
  m->lag_ms = 0;
}

/* --- Judging ------------------------------------------------------------------------------------------- */

static enum holt_health grade(uint64_t units, uint64_t slow, uint64_t stalled) {
  if (units >= stalled) return HOLT_STALLED;
  return units >= slow ? HOLT_SLOW : HOLT_HEALTHY;
}

static enum holt_health grade_disk(const struct holt_health_meter *m) {
  uint64_t expected_ms = holt_min(SYNCS_PER_JOB * (uint64_t)m->sync_ms, SYNC_MOST * m->unit_ms);
  if (m->syncing_ms < expected_ms) return HOLT_SLOW;
  return grade(m->syncing_ms / m->unit_ms, DISK_SLOW, DISK_STALLED);
}

static struct holt_diagnosis worst_symptom(const struct holt_health_meter *m) {
  if (m->last.has_failed) return (struct holt_diagnosis){HOLT_FAILED, HOLT_CAUSE_FAILURE};
  if (m->last.has_shortage) return (struct holt_diagnosis){HOLT_STALLED, HOLT_CAUSE_SHORTAGE};
  const struct holt_diagnosis symptoms[] = {
      {grade_disk(m), HOLT_CAUSE_DISK},
      {grade(m->held_ms / m->unit_ms, LOOP_SLOW, LOOP_STALLED), HOLT_CAUSE_LOOP},
      {grade(m->lag_ms / m->unit_ms, LAG_SLOW, LAG_STALLED), HOLT_CAUSE_LAG}};
  struct holt_diagnosis worst = {HOLT_HEALTHY, HOLT_CAUSE_NONE};
  for (size_t i = 0; i < sizeof symptoms / sizeof symptoms[0]; i++)
    if (symptoms[i].health > worst.health) worst = symptoms[i];
  return worst;
}

/* The end of a shortage is a fact. The other symptoms are measurements, and often come back. */
static void recover(struct holt_health_meter *m) {
  if (m->state.cause == HOLT_CAUSE_SHORTAGE || m->state.cause == HOLT_CAUSE_FAILURE) {
    m->state = m->symptom;
  } else if (m->state.health == HOLT_SLOW) {
    if (m->better_ms >= SLOW_LASTS * m->unit_ms) m->state = m->symptom;
  } else if (m->state.cause != HOLT_CAUSE_DISK || m->better_ms >= STALLED_LASTS * m->unit_ms) {
    m->state.health = HOLT_SLOW;
    m->better_ms = 0;
  }
}

void holt_health_update(struct holt_health_meter *m, const struct holt_health_sample *sample) {
  HOLT_ASSERT(sample->now_ms >= m->last.now_ms);
  uint64_t gap_ms = sample->now_ms - m->last.now_ms;
  /* A process that was frozen has not seen its disk answer, so a long gap counts as a short one. */
  uint64_t step_ms = holt_min(gap_ms, m->unit_ms / 4);
  measure_disk(m, sample, step_ms);
  measure_lag(m, sample, step_ms);
  m->held_ms = sample->is_held && m->last.is_held ? m->held_ms + gap_ms : 0;
  m->last = *sample;
  m->symptom = worst_symptom(m);
  if (m->symptom.health >= m->state.health) {
    m->state = m->symptom;
    m->better_ms = 0;
  } else {
    m->better_ms += gap_ms;
    recover(m);
  }
  HOLT_ASSERT(m->state.health >= m->symptom.health);
  HOLT_ASSERT((m->state.health == HOLT_HEALTHY) == (m->state.cause == HOLT_CAUSE_NONE));
}

/* --- Words and bytes ----------------------------------------------------------------------------------- */

const char *holt_health_name(enum holt_health health) {
  static const char *const NAMES[] = {"healthy", "slow", "stalled", "failed"};
  HOLT_ASSERT(health <= HOLT_FAILED);
  return NAMES[health];
}

const char *holt_health_reason(struct holt_diagnosis diagnosis) {
  bool is_slow = diagnosis.health == HOLT_SLOW;
  if (diagnosis.health == HOLT_HEALTHY) return "";
  switch (diagnosis.cause) {
  case HOLT_CAUSE_DISK:
    return is_slow ? "its disk takes long to sync" : "its disk does not finish a sync";
  case HOLT_CAUSE_SHORTAGE:
    return "its disk is full, or it lacks descriptors or memory to write its log";
  case HOLT_CAUSE_LOOP:
    return is_slow ? "its script computes for long without a pause"
                   : "its script computes and does not return";
  case HOLT_CAUSE_LAG:
    return "it is behind in applying committed writes";
  case HOLT_CAUSE_FAILURE:
    return "it has stopped taking part, and its log says why";
  default:
    return "its log says why";
  }
}

void holt_diagnosis_write(struct holt_writer *out, struct holt_diagnosis diagnosis) {
  holt_write_u8(out, (uint8_t)diagnosis.health);
  holt_write_u8(out, (uint8_t)diagnosis.cause);
}

struct holt_diagnosis holt_diagnosis_read(struct holt_reader *in) {
  uint8_t health = holt_read_u8(in);
  uint8_t cause = holt_read_u8(in);
  if (health > HOLT_FAILED) in->failed = true;
  if (in->failed) return (struct holt_diagnosis){HOLT_HEALTHY, HOLT_CAUSE_NONE};
  if (cause >= HOLT_CAUSES) cause = HOLT_CAUSE_NONE;
  return (struct holt_diagnosis){(enum holt_health)health, (enum holt_health_cause)cause};
}
