/* stall.c - the health of the journals' disk, judged by the meter that judges a member's disk.
 *
 * - The meter gets samples only while work is under way or the disk is stalled: an idle node has no timer.
 * - The disk is stalled: the log says so once, and each journal has that problem. Emits keep waiting.
 * - A compaction may take any time. It counts as a write once it has made no progress for a while.
 * - Sealing and checking count as work, because hanging syncs can occupy all worker threads. */
#include "base/log.h"
#include "journal/core/core.h"

/* The unit is twice that of a member, since a commit does more than a sync. */
enum { UNIT_MS = 1000, SAMPLE_MS = UNIT_MS / 4 };
enum { COMPACT_GRACE_MS = 16000 }; /* One sync of a compaction may cover the whole file. */

static bool is_compaction_stuck(struct holt_journals *all) {
  struct holt__journal_checkup *k = &all->checkup;
  uint64_t steps = holt_kv_compact_steps(all->kv);
  bool is_still = all->is_compacting && steps == k->compact_steps;
  k->compact_steps = steps;
  k->compact_still_ms = is_still ? k->compact_still_ms + SAMPLE_MS : 0;
  return k->compact_still_ms >= COMPACT_GRACE_MS;
}

static struct holt_health_sample take_sample(struct holt_journals *all, bool *has_work) {
  struct holt__journal_checkup *k = &all->checkup;
  bool is_computing = false, is_committing = false;
  HOLT_LIST_EACH(&all->journals, at, next) {
    const struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    is_computing |= j->sealing.is_busy || j->checking.is_busy;
    is_committing |= j->commit.is_busy;
  }
  bool is_writing = is_compaction_stuck(all) || holt_kv_is_writing(all->kv);
  if (!is_writing) k->counted = k->computed;
  *has_work = is_writing || is_computing || is_committing || all->is_compacting;
  return (struct holt_health_sample){.now_ms = holt_env_now_ms(all->env),
                                     .syncs = holt_kv_jobs_ended(all->kv) + k->counted,
                                     .is_syncing = is_writing || is_computing};
}

static void on_sample(void *arg) {
  struct holt_journals *all = arg;
  struct holt__journal_checkup *k = &all->checkup;
  bool has_work;
  struct holt_health_sample sample = take_sample(all, &has_work);
  holt_health_update(&k->meter, &sample);
  bool is_stalled = k->meter.state.health == HOLT_STALLED;
  if (is_stalled && k->stall.code == 0) {
    holt_err_set(&k->stall, HOLT_ESTALLED, "the store in '%s' is stalled: %s", all->directory,
                 holt_health_reason(k->meter.state));
    holt_log(HOLT_LOG_WARN, "%s: %s; journals wait for it", all->node_name, k->stall.message);
  } else if (!is_stalled && k->stall.code != 0) {
    k->stall.code = 0;
    holt_log(HOLT_LOG_INFO, "%s: the store in '%s' writes again", all->node_name, all->directory);
  }
  if (has_work || is_stalled) holt_timer_start(&k->timer, SAMPLE_MS);
}

void holt__journals_checkup_init(struct holt_journals *all) {
  holt_health_init(&all->checkup.meter, UNIT_MS, holt_env_now_ms(all->env));
  holt_timer_init(&all->checkup.timer, all->env, on_sample, all);
}

void holt__journals_checkup_start(struct holt_journals *all) {
  if (all->directory == NULL || holt_timer_is_active(&all->checkup.timer)) return;
  holt_timer_start(&all->checkup.timer, SAMPLE_MS);
}
