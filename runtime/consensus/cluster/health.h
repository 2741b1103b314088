/* health.h - the health of one member: one state with a cause, from what the member sees at each tick.
 *
 * Pure: time comes in as data. Each limit is a multiple of a unit, which is the election time-out, and half a
 * second at least.
 *
 *   cause      slow                    stalled
 *   disk       a sync takes 1 unit     a sync has taken 4 units, and four times as long as the one before
 *   shortage                           at once
 *   loop       held for 1 unit         held for 16 units
 *   lag        2 units behind          10 units behind
 *
 * The state gets worse at once, and better only after a while without the symptom:
 *
 *   HEALTHY <──20 units── SLOW <──4 units, or at once unless the disk had stopped── STALLED        FAILED */
#ifndef HOLT_CLUSTER_HEALTH_H
#define HOLT_CLUSTER_HEALTH_H

#include "consensus/raft/raft.h"

/* Members send these numbers to each other. */
enum holt_health_cause {
  HOLT_CAUSE_NONE,
  HOLT_CAUSE_DISK,     /* Syncs of the log take long, or do not end. */
  HOLT_CAUSE_SHORTAGE, /* The log cannot be written for lack of room, descriptors or memory. */
  HOLT_CAUSE_LOOP,     /* Lua holds the loop. */
  HOLT_CAUSE_LAG,      /* Committed entries wait to be applied. */
  HOLT_CAUSE_FAILURE,  /* The member has stopped for good. */
  HOLT_CAUSES
};

struct holt_diagnosis {
  enum holt_health health;
  enum holt_health_cause cause;
};

/* What a member sees at one tick. */
struct holt_health_sample {
  uint64_t now_ms;
  uint64_t syncs; /* Number of the log's disk jobs that have ended. */
  uint64_t applied, committed;
  bool is_syncing, has_shortage, is_held, has_failed;
};

/* The caller may read the first five fields. */
struct holt_health_meter {
  struct holt_diagnosis state;
  struct holt_diagnosis symptom; /* What the last sample shows by itself. It is never worse than `state`. */
  uint32_t sync_ms;              /* Duration of the last sync if that was slow, else 0. */
  uint32_t last_sync_ms;         /* The same for any sync, as far as the samples show it. */
  uint64_t unit_ms;

  struct holt_health_sample last;
  uint64_t syncing_ms, held_ms, lag_ms; /* How long each has lasted. */
  uint64_t lag_index;                   /* The entry whose wait `lag_ms` measures. */
  uint64_t better_ms;                   /* How long the symptom has been better than the state. */
};

void holt_health_init(struct holt_health_meter *meter, uint64_t election_ms, uint64_t now_ms);
/* `sample` is copied. */
void holt_health_update(struct holt_health_meter *meter, const struct holt_health_sample *sample);

/* Both return static texts. The reason is a clause about "it", the member, and empty for a healthy one. */
const char *holt_health_name(enum holt_health health);
const char *holt_health_reason(struct holt_diagnosis diagnosis);

void holt_diagnosis_write(struct holt_writer *out, struct holt_diagnosis diagnosis);
/* An unknown state fails the reader. An unknown cause, which a later release may send, becomes NONE. */
struct holt_diagnosis holt_diagnosis_read(struct holt_reader *in);

#endif /* HOLT_CLUSTER_HEALTH_H */
