/* stall.c - the health of the journals' disk, judged by the meter that judges a member's disk.
 *
 * - The meter gets samples only while work is under way or the disk is stalled: an idle node has no timer.
 * - The disk is stalled: the log says so once, and each journal has that problem. Emits keep waiting.
 * - A compaction may take any time. It counts as a write once it has made no progress for a while.
 * - A read on a worker is judged by its own duration, because writes may go on beside it.
 * - A write makes no progress: a worker tries a read, to learn whether reads hang too.
 * - Sealing and checking count as work, because hanging syncs can occupy all worker threads. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "consensus/cluster/health.h"
#include "journal/storage/storage.h"

/* The unit is twice that of a member, since a commit does more than a sync. */
enum { UNIT_MS = 1000, SAMPLE_MS = UNIT_MS / 4 };
enum { READ_MS = 4 * UNIT_MS };
enum { COMPACT_GRACE_MS = 16000 }; /* One sync of a compaction may cover the whole file. */

struct holt__stall {
  struct holt_health_meter meter;
  struct holt_timer timer;
  unsigned in_flight[HOLT__STALL_WORKS];
  uint64_t computed; /* Number of sealings and checks that have ended. */
  uint64_t counted;  /* The same at the last sample without a write: they do not show that a write moves. */
  uint64_t compact_steps, compact_still_ms; /* The progress of a compaction, and the time without any. */
  uint64_t last_syncs;                      /* Of the last sample. */
  struct holt_kv_read probe;
  bool is_probing;
  struct holt_err error; /* Its code is 0 unless the disk is stalled. */
};

static bool is_compaction_stuck(struct holt_journals *all) {
  struct holt__stall *s = all->stall;
  uint64_t steps = holt_kv_compact_steps(all->kv);
  bool is_still = s->in_flight[HOLT__STALL_COMPACT] > 0 && steps == s->compact_steps;
  s->compact_steps = steps;
  s->compact_still_ms = is_still ? s->compact_still_ms + SAMPLE_MS : 0;
  return s->compact_still_ms >= COMPACT_GRACE_MS;
}

static struct holt_health_sample take_sample(struct holt_journals *all, bool *has_work) {
  struct holt__stall *s = all->stall;
  bool is_computing = s->in_flight[HOLT__STALL_COMPUTE] > 0;
  bool is_committing = s->in_flight[HOLT__STALL_COMMIT] > 0;
  bool is_writing = is_compaction_stuck(all) || holt_kv_is_writing(all->kv);
  if (!is_writing) s->counted = s->computed;
  *has_work = is_writing || is_computing || is_committing || s->in_flight[HOLT__STALL_COMPACT] > 0;
  return (struct holt_health_sample){.now_ms = holt_env_now_ms(all->env),
                                     .syncs = holt_kv_jobs_ended(all->kv) + s->counted,
                                     .is_syncing = is_writing || is_computing};
}

static int read_something(void *arg, struct holt_kv_txn *txn) {
  (void)arg;
  return holt_kv_find_table(txn, "store");
}

static void on_probed(void *arg, int status) {
  struct holt_journals *all = arg;
  (void)status;
  all->stall->is_probing = false;
}

static void probe_reads(struct holt_journals *all, const struct holt_health_sample *sample) {
  struct holt__stall *s = all->stall;
  bool is_still = sample->is_syncing && sample->syncs == s->last_syncs;
  s->last_syncs = sample->syncs;
  if (!is_still || s->is_probing || !holt_kv_reads_can_hang(all->kv)) return;
  s->is_probing = true;
  s->probe = (struct holt_kv_read){.run = read_something, .done = on_probed, .arg = all};
  holt_kv_read(all->kv, &s->probe);
}

bool holt__stall_is_read_slow(const struct holt_journals *all) {
  return all->kv != NULL && holt_kv_read_wait_ms(all->kv) >= SAMPLE_MS;
}

static void on_sample(void *arg) {
  struct holt_journals *all = arg;
  struct holt__stall *s = all->stall;
  bool has_work;
  struct holt_health_sample sample = take_sample(all, &has_work);
  holt_health_update(&s->meter, &sample);
  bool is_write_stalled = s->meter.state.health == HOLT_STALLED;
  bool is_stalled = is_write_stalled || holt_kv_read_wait_ms(all->kv) >= READ_MS;
  if (is_stalled && s->error.code == 0) {
    holt_err_set(&s->error, HOLT_ESTALLED, "the store in '%s' is stalled: %s", all->directory,
                 is_write_stalled ? holt_health_reason(s->meter.state) : "a read does not end");
    holt_log(HOLT_LOG_WARN, "%s: %s; journals wait for it to recover", all->node_name, s->error.message);
  } else if (!is_stalled && s->error.code != 0) {
    s->error.code = 0;
    holt_log(HOLT_LOG_INFO, "%s: the store in '%s' is writable again", all->node_name, all->directory);
  }
  probe_reads(all, &sample);
  if (has_work || holt_kv_is_reading(all->kv) || is_stalled) holt_timer_start(&s->timer, SAMPLE_MS);
}

void holt__stall_init(struct holt_journals *all) {
  all->stall = holt_alloc(sizeof *all->stall);
  holt_health_init(&all->stall->meter, UNIT_MS, holt_env_now_ms(all->env));
  holt_timer_init(&all->stall->timer, all->env, on_sample, all);
}

void holt__stall_stop(struct holt_journals *all) {
  holt_timer_stop(&all->stall->timer);
}

void holt__stall_free(struct holt_journals *all) {
  free(all->stall);
}

void holt__stall_watch(struct holt_journals *all) {
  if (all->directory == NULL || holt_timer_is_active(&all->stall->timer)) return;
  holt_timer_start(&all->stall->timer, SAMPLE_MS);
}

void holt__stall_begin(struct holt_journals *all, enum holt__stall_work work) {
  all->stall->in_flight[work]++;
  holt__stall_watch(all);
}

void holt__stall_progress(struct holt_journals *all) {
  all->stall->computed++;
}

void holt__stall_end(struct holt_journals *all, enum holt__stall_work work) {
  HOLT_ASSERT(all->stall->in_flight[work] > 0);
  all->stall->in_flight[work]--;
  if (work == HOLT__STALL_COMPUTE) holt__stall_progress(all);
}

const struct holt_err *holt__stall_error(const struct holt_journals *all) {
  return all->stall->error.code != 0 ? &all->stall->error : NULL;
}
