/* inheritance.c - what this start has taken from the checkpoint of the one before it, and when.
 *
 * That decides which missed events it may fetch (repair/claims.c), and which summaries it can trust. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/startup/startup_impl.h"
#include "bus/graph/keys.h"

enum { RETURN_MS = 120000 }; /* In this time a restarted node hears of the origins from its absence. */

struct holt_inheritance {
  bool is_taken;
  bool was_taken_late; /* This start had announced its subscriptions by then, without the former ones. */
  bool has_had_late_summary; /* A summary has come that was made while its link was up. */
  uint64_t taken_ms;
  uint64_t absence_ms;  /* For how long before that it may have missed the events of unknown origins. */
  struct holt_set keys; /* The subscriptions in the checkpoint. */
};

static struct holt_inheritance *inheritance_of(const struct holt_events *events) {
  return events->startup->inheritance;
}

void holt__inheritance_init(struct holt_events *events) {
  events->startup->inheritance = holt_alloc(sizeof *events->startup->inheritance);
}

void holt__inheritance_free(struct holt_events *events) {
  holt_set_free(&inheritance_of(events)->keys);
  free(inheritance_of(events));
}

void holt__inheritance_take(struct holt_events *events, struct holt_set keys, uint64_t absence_ms) {
  struct holt_inheritance *inheritance = inheritance_of(events);
  inheritance->is_taken = true;
  inheritance->was_taken_late = holt__origins_have_had_neighbour(events->origins);
  inheritance->taken_ms = holt_env_now_ms(events->env);
  inheritance->absence_ms = absence_ms;
  holt_set_free(&inheritance->keys);
  inheritance->keys = keys;
}

void holt__inheritance_note_summary(struct holt_events *events) {
  inheritance_of(events)->has_had_late_summary = true;
}

bool holt__inheritance_is_taken(const struct holt_events *events) {
  return inheritance_of(events)->is_taken;
}

bool holt__inheritance_is_recent(const struct holt_events *events) {
  const struct holt_inheritance *inheritance = inheritance_of(events);
  return inheritance->is_taken && holt_env_now_ms(events->env) < inheritance->taken_ms + HOLT_HOLE_MS;
}

bool holt__inheritance_may_be_overlooked(const struct holt_events *events) {
  return inheritance_of(events)->was_taken_late && holt__inheritance_is_recent(events);
}

bool holt__inheritance_was_overlooked(const struct holt_events *events) {
  return inheritance_of(events)->was_taken_late && inheritance_of(events)->has_had_late_summary;
}

bool holt__inheritance_covers(const struct holt_events *events, struct holt_buf subject) {
  return holt_keys_cover(&inheritance_of(events)->keys, subject);
}

bool holt__inheritance_may_lack(const struct holt_events *events, const struct holt_origin *origin) {
  const struct holt_inheritance *inheritance = inheritance_of(events);
  return inheritance->is_taken && origin->first_ms < inheritance->taken_ms + RETURN_MS;
}

uint64_t holt__inheritance_age_ms(const struct holt_events *events) {
  const struct holt_inheritance *inheritance = inheritance_of(events);
  HOLT_ASSERT(inheritance->is_taken);
  return holt_env_now_ms(events->env) - inheritance->taken_ms + inheritance->absence_ms;
}
