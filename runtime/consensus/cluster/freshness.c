/* freshness.c - see freshness.h. */
#include "consensus/cluster/freshness.h"

#include <stdlib.h>

#include "base/bounds.h"
#include "base/cold.h"
#include "consensus/cluster/requests/requests.h"
#include "net/link/revisions.h"

enum {
  BARRIER_AFTER_MS = 50,
  TICK_GAP_MAX_MS = 60 /* After a longer gap between two ticks, the loop was blocked. */
};

struct holt__freshness {
  bool is_fresh; /* judge() has said HOLT_FRESH, and that still holds. If false, each read judges anew. */
  struct holt_list held[HOLT_INPUT_SOURCES]; /* struct holt_input. Each source keeps its own order. */

  /* A stamp of zeros is always met. */
  struct holt_stamp overdue; /* Its input has waited too long. While it is unmet, no input waits. */
  struct holt_stamp owed;    /* The maximum of the stamps that were let through. Reads fail while unmet. */
  uint64_t too_high;         /* A barrier has ended below this heard revision. */
  uint64_t started_as;       /* The member id under which the start has ended; 0 until then. */

  uint64_t free_ms;     /* A clock that stands still while Lua holds the loop. */
  uint64_t ticked_ms;   /* When the last tick came, by the env's clock. */
  uint64_t led_free_ms; /* When a leader was last known, by `free_ms`. */
};

void holt__freshness_init(struct holt_cluster *c) {
  c->freshness = holt_alloc(sizeof *c->freshness);
  for (int source = 0; source < HOLT_INPUT_SOURCES; source++) holt_list_init(&c->freshness->held[source]);
}

void holt__freshness_free(struct holt_cluster *c) {
  HOLT_ASSERT(holt__freshness_is_idle(c));
  free(c->freshness);
}

bool holt__freshness_is_idle(const struct holt_cluster *c) {
  const struct holt_list *held = c->freshness->held;
  return holt_list_is_empty(&held[HOLT_INPUT_BUS]) && holt_list_is_empty(&held[HOLT_INPUT_OUTSIDE]);
}

/* --- Stamps -------------------------------------------------------------------------------------------- */

static uint64_t needed_revision(const struct holt_cluster *c, enum holt_input_source source) {
  return source == HOLT_INPUT_BUS ? holt_links_revision(c->links, c->cluster_id) : HOLT_REVISION_UNKNOWN;
}

static struct holt_stamp stamp_now(const struct holt_cluster *c, enum holt_input_source source) {
  return (struct holt_stamp){
      .revision = needed_revision(c, source), .tag = c->next_tag, .operation = holt_cluster_next_number(c)};
}

static bool is_met(const struct holt_cluster *c, struct holt_stamp stamp) {
  if (c->machine.applied >= stamp.revision) return true;
  const struct holt__progress *progress = holt__requests_progress(c);
  return progress->barrier_tag > stamp.tag || progress->operation >= stamp.operation;
}

/* The input of this stamp runs now, whether or not the stamp is met. */
static void let_through(struct holt_cluster *c, struct holt_stamp stamp) {
  struct holt__freshness *f = c->freshness;
  if (is_met(c, stamp)) return;
  if (is_met(c, f->owed)) f->owed = stamp;
  f->owed.revision = holt_max(f->owed.revision, stamp.revision);
  f->owed.tag = holt_max(f->owed.tag, stamp.tag);
  f->owed.operation = holt_max(f->owed.operation, stamp.operation);
  f->is_fresh = false;
}

/* --- Reads --------------------------------------------------------------------------------------------- */

static uint64_t limit_ms(const struct holt_cluster *c) {
  return 2 * c->config.election_ms;
}

static bool is_cut_off(const struct holt_cluster *c) {
  const struct holt__freshness *f = c->freshness;
  return f->free_ms - f->led_free_ms >= limit_ms(c) && !holt__requests_have_leader(c);
}

static bool has_passed_barrier(const struct holt_cluster *c) {
  return holt__catch_up_is_done(c) && holt__requests_progress(c)->barrier_as == c->self;
}

static HOLT_NOINLINE enum holt_freshness judge(struct holt_cluster *c) {
  struct holt__freshness *f = c->freshness;
  bool owes = !is_met(c, f->owed);
  if (has_passed_barrier(c) && !owes) f->started_as = c->self;
  bool has_started = has_passed_barrier(c) && f->started_as == c->self;
  bool may_start = c->state != STATE_LEFT && c->state != STATE_FAILED;
  if (!has_started) return may_start ? HOLT_STARTING : HOLT_CUT_OFF;
  if (is_cut_off(c)) return HOLT_CUT_OFF;
  return owes ? HOLT_BEHIND : HOLT_FRESH;
}

enum holt_freshness holt_freshness_of(struct holt_cluster *c) {
  return c->freshness->is_fresh ? HOLT_FRESH : judge(c);
}

/* --- Inputs -------------------------------------------------------------------------------------------- */

static bool do_inputs_wait(const struct holt_cluster *c) {
  if (c->is_closed || !has_passed_barrier(c)) return false;
  return !is_cut_off(c) && is_met(c, c->freshness->overdue);
}

static HOLT_NOINLINE bool admit_unmet(struct holt_cluster *c, enum holt_input_source source) {
  if (!holt_cluster_needs_barrier(c)) return true;
  if (do_inputs_wait(c)) return false;
  let_through(c, stamp_now(c, source));
  return true;
}

bool holt_freshness_admit(struct holt_cluster *c, enum holt_input_source source) {
  if (!holt_list_is_empty(&c->freshness->held[source])) return false;
  return needed_revision(c, source) <= c->machine.applied || admit_unmet(c, source);
}

static void ask_for_barrier(struct holt_cluster *c, struct holt_stamp stamp) {
  if (!is_met(c, stamp)) holt__reads_want_barrier(c, stamp.tag);
}

static bool is_barrier_due(const struct holt_cluster *c, const struct holt_input *input) {
  if (input->stamp.revision == HOLT_REVISION_UNKNOWN) return true;
  if (c->freshness->too_high > c->machine.applied) return true;
  return holt__cluster_now(c) >= input->held_ms + BARRIER_AFTER_MS;
}

void holt_freshness_hold(struct holt_cluster *c, enum holt_input_source source, struct holt_input *input,
                         holt_input_cb release_cb) {
  input->stamp = stamp_now(c, source);
  input->held_ms = holt__cluster_now(c);
  input->held_free_ms = c->freshness->free_ms;
  input->release_cb = release_cb;
  holt_list_push(&c->freshness->held[source], &input->node);
  if (is_barrier_due(c, input)) ask_for_barrier(c, input->stamp);
}

void holt_freshness_cancel(struct holt_input *input) {
  holt_list_remove(&input->node);
}

void holt_freshness_release(struct holt_cluster *c, struct holt_input *input) {
  let_through(c, input->stamp);
  holt_list_remove(&input->node);
  input->release_cb(input);
}

static struct holt_input *oldest_of(struct holt_list *held) {
  return holt_list_is_empty(held) ? NULL : HOLT_CONTAINER(held->next, struct holt_input, node);
}

void holt_freshness_release_all(struct holt_cluster *c) {
  for (int source = 0; source < HOLT_INPUT_SOURCES; source++)
    for (struct holt_input *input; (input = oldest_of(&c->freshness->held[source])) != NULL;)
      holt_freshness_release(c, input);
}

/* Release the inputs whose stamps are met, and see to the oldest one that remains. */
static void advance(struct holt_cluster *c, struct holt_list *held) {
  struct holt__freshness *f = c->freshness;
  struct holt_input *input;
  while ((input = oldest_of(held)) != NULL && is_met(c, input->stamp)) {
    uint64_t revision = input->stamp.revision;
    if (revision > c->machine.applied && revision != HOLT_REVISION_UNKNOWN) f->too_high = revision;
    holt_freshness_release(c, input);
  }
  if (input == NULL) return;
  if (is_barrier_due(c, input)) ask_for_barrier(c, input->stamp);
  if (f->free_ms - input->held_free_ms >= limit_ms(c)) f->overdue = input->stamp;
}

/* --- Turns and ticks ----------------------------------------------------------------------------------- */

void holt__freshness_turn(struct holt_cluster *c) {
  struct holt__freshness *f = c->freshness;
  if (f->is_fresh && holt__freshness_is_idle(c)) return;
  for (int source = 0; source < HOLT_INPUT_SOURCES; source++) advance(c, &f->held[source]);
  if (!do_inputs_wait(c)) holt_freshness_release_all(c);
  /* `overdue` comes first. While it is unmet, each new input raises `owed`, so no barrier could meet that. */
  if (has_passed_barrier(c))
    ask_for_barrier(c, is_met(c, f->overdue) ? f->owed : f->overdue);
  else if (c->is_joined)
    holt__reads_want_barrier(c, 0);
  f->is_fresh = judge(c) == HOLT_FRESH;
}

void holt__freshness_tick(struct holt_cluster *c) {
  struct holt__freshness *f = c->freshness;
  uint64_t now_ms = holt__cluster_now(c);
  if (!holt_env_is_held(c->env)) f->free_ms += holt_min(now_ms - f->ticked_ms, TICK_GAP_MAX_MS);
  f->ticked_ms = now_ms;
  if (holt__requests_have_leader(c)) f->led_free_ms = f->free_ms;
  f->is_fresh = judge(c) == HOLT_FRESH;
}
