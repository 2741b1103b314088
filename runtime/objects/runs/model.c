/* model.c - which policy each object has. */
#include "objects/collections/model.h"

#include "objects/runs/admission.h"
#include "objects/runs/erasure.h"
#include "objects/runs/names.h"
#include "objects/runs/overdraft.h"
#include "objects/runs/reminder.h"
#include "objects/runs/runs.h"
#include "objects/runs/search.h"
#include "objects/runs/suspects.h"
#include "objects/runs/trimming.h"

static void trigger(struct holt_collections *c, struct holt_object *map, struct holt_buf key,
                    enum holt__map_event event) {
  switch (event) {
  case HOLT__KEY_INSERTED:
    holt__suspect_key(c, map, key);
    break;
  case HOLT__VALUE_ADDED:
    holt__ended_index(c, map, key, true);
    holt__erasure_heed(c, map, key);
    break;
  case HOLT__VALUE_ENDING:
    holt__ended_index(c, map, key, false);
    break;
  case HOLT__EXPIRY_ADDED:
    holt__ended_add(c, map, key);
    break;
  case HOLT__EXPIRY_ENDING:
    holt__ended_remove(c, map, key);
    break;
  }
}

static const struct holt__map_policy RUNS = {.trigger = trigger};

/* A run may put a job into any queue, and any queue may have the dead letters of a workflow. */
#define ANY_QUEUE                                                                                            \
  .throttle = holt__overdraft_defer, .result_limit = holt__overdraft_limit, .ended = holt__suspect_job,      \
  .purged = holt__suspect_queue

static const struct holt__queue_policy ORDINARY = {ANY_QUEUE};
static const struct holt__queue_policy OF_WORKFLOW = {ANY_QUEUE, .has_ready_age = true};
static const struct holt__queue_policy REPLIES = {ANY_QUEUE, .has_ready_age = true,
                                                  .lease_may_overdraw = true};
static const struct holt__queue_policy JOBS = {ANY_QUEUE, .has_ready_age = true, .lease_may_overdraw = true,
                                               .scheduler = &holt__admission_scheduler};

static const void *policy_of(uint8_t kind, const char *name) {
  if (kind == HOLT_KIND_MAP) return holt__workflow_name_ends(name, ".runs") ? &RUNS : NULL;
  if (kind != HOLT_KIND_QUEUE) return NULL;
  if (holt__workflow_name_ends(name, ".jobs")) return &JOBS;
  if (holt__workflow_name_ends(name, ".replies")) return &REPLIES;
  return holt__workflow_has_prefix(name) ? &OF_WORKFLOW : &ORDINARY;
}

static void upgrade(struct holt__run *run) {
  holt__suspect_all(run->c);
  holt__reminders_put(run);
}

const struct holt_data_model holt_runs_model = {
    .kinds = {HOLT__PLAIN_KINDS, [HOLT_KIND_QUEUE] = &holt__queue},
    .policy_of = policy_of,
    .check_deferred = holt__reminders_put,
    .compact = holt__ended_trim,
    .upgrade = upgrade,
};
