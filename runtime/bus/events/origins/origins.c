/* origins.c - what has been seen of each origin: the highest number, and the holes below it.
 *
 * An event is a duplicate when its number is neither above the highest nor in a hole. A hole can be filled
 * for five seconds, or until it is known that its events were dropped; then it closes and is told as a gap,
 * except for the numbers before the first one seen of an origin that has not announced itself. Too many
 * holes: the oldest closes early. A member that its neighbours have forgotten also reports the numbers
 * between its saved checkpoint and the first one seen, since nobody may have kept these events for it.
 *
 * All this is about flooding. What a tree has brought ahead of it is kept beside, and is never a gap. */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/bounds.h"
#include "base/cold.h"
#include "base/mem.h"
#include "base/state.h"
#include "bus/events/origins/origins_impl.h"
#include "bus/graph/bug.h"

static const unsigned MOVES[HOLT_ORIGIN_HEARD + 1] = {[HOLT_ORIGIN_UNHEARD] = HOLT_TO(HOLT_ORIGIN_EXPECTED) |
                                                                              HOLT_TO(HOLT_ORIGIN_HEARD),
                                                      [HOLT_ORIGIN_EXPECTED] = HOLT_TO(HOLT_ORIGIN_HEARD)};

struct holt_origins *holt__origins_new(uint64_t forget_ms, holt_gap_cb on_gap, holt_gap_cb on_unheard,
                                       void *arg) {
  struct holt_origins *origins = holt_alloc(sizeof *origins);
  *origins =
      (struct holt_origins){.forget_ms = forget_ms, .on_gap = on_gap, .on_unheard = on_unheard, .arg = arg};
  holt_list_init(&origins->used);
  holt_list_init(&origins->changed);
  holt_list_init(&origins->holed);
  return origins;
}

static void free_origin(struct holt_origins *origins, struct holt_origin *origin) {
  if (origins->latest == origin) origins->latest = NULL;
  holt_map_remove(&origins->by_boot, origin->boot);
  holt_list_remove(&origin->node);
  holt_list_remove(&origin->changed);
  holt_list_remove(&origin->holed);
  free(origin->data);
  free(origin->holes);
  free(origin->taken);
  free(origin);
}

void holt__origins_free(struct holt_origins *origins) {
  HOLT_LIST_EACH(&origins->used, node, next)
    free_origin(origins, HOLT_CONTAINER(node, struct holt_origin, node));
  holt_map_free(&origins->by_boot);
  free(origins);
}

/* A client that was paused has yet to notice that its member is gone. It needs its origins to resume. */
static void keep_after_pause(struct holt_origins *origins, uint64_t now_ms) {
  enum { LATE_MS = 1000, NOTICE_MS = 30000 };
  bool was_paused = now_ms > origins->looked_ms + origins->forget_ms / 4 + LATE_MS;
  origins->looked_ms = now_ms;
  if (was_paused && origins->kept_until_ms < now_ms + NOTICE_MS) origins->kept_until_ms = now_ms + NOTICE_MS;
}

/* Forget the longest silent: down to HOLT_ORIGINS_KEPT those silent for `forget_ms`, and any until below
 * `limit`. */
static void forget_old(struct holt_origins *origins, size_t limit, uint64_t now_ms) {
  if (origins->is_sparse) keep_after_pause(origins, now_ms);
  HOLT_LIST_EACH(&origins->used, node, next) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, node);
    bool is_recent = now_ms - origin->last_ms < origins->forget_ms || now_ms < origins->kept_until_ms;
    if (origins->by_boot.count <= HOLT_ORIGINS_KEPT || (origins->by_boot.count < limit && is_recent)) return;
    if (origin->repair == NULL) free_origin(origins, origin);
  }
}

bool holt__origins_prune(struct holt_origins *origins, uint64_t now_ms) {
  forget_old(origins, SIZE_MAX, now_ms);
  return origins->by_boot.count > HOLT_ORIGINS_KEPT;
}

static HOLT_COLD struct holt_origin *add_origin(struct holt_origins *origins, uint64_t boot,
                                                uint64_t now_ms) {
  forget_old(origins, HOLT_ORIGINS_MAX, now_ms);
  struct holt_origin *origin = holt_alloc(sizeof *origin);
  origin->boot = boot;
  origin->first_ms = now_ms;
  holt_list_init(&origin->node);
  holt_list_init(&origin->changed);
  holt_list_init(&origin->holed);
  holt_map_set(&origins->by_boot, boot, origin);
  return origin;
}

static HOLT_COLD void set_name(const struct holt_origins *origins, struct holt_origin *origin,
                               struct holt_buf name, uint64_t now_ms) {
  memcpy(origin->name, name.data, name.len < HOLT_NAME_MAX ? name.len : HOLT_NAME_MAX);
  if (name.len == 0 || now_ms >= origins->expects_all.until_ms) return;
  if (strcmp(origin->name, origins->expects_all.except) != 0) origin->is_continued = true;
}

struct holt_origin *holt__origins_get(struct holt_origins *origins, uint64_t boot, struct holt_buf name,
                                      uint64_t now_ms) {
  struct holt_origin *origin = origins->latest;
  if (origin == NULL || origin->boot != boot) origin = holt_map_get(&origins->by_boot, boot);
  if (origin == NULL) origin = add_origin(origins, boot, now_ms);
  if (origin->name[0] == '\0') set_name(origins, origin, name, now_ms);
  if (origins->latest != origin) {
    holt_list_remove(&origin->node);
    holt_list_push(&origins->used, &origin->node);
    origins->latest = origin;
  }
  origin->last_ms = now_ms;
  return origin;
}

void *holt_origin_data(struct holt_origin *origin, size_t size) {
  if (origin->data == NULL) origin->data = holt_alloc(size);
  return origin->data;
}

struct holt_origin *holt__origins_find(const struct holt_origins *origins, uint64_t boot) {
  return holt_map_get(&origins->by_boot, boot);
}

size_t holt__origins_count(const struct holt_origins *origins) {
  return origins->by_boot.count;
}

uint64_t holt__origins_changes(const struct holt_origins *origins) {
  return origins->changes;
}

uint64_t holt__origins_forget_ms(const struct holt_origins *origins) {
  return origins->forget_ms;
}

struct holt_origin *holt__origins_used_before(const struct holt_origins *origins,
                                              const struct holt_origin *origin) {
  const struct holt_list *node = origin != NULL ? origin->node.prev : origins->used.prev;
  return node == &origins->used ? NULL : HOLT_CONTAINER(node, struct holt_origin, node);
}

struct holt_origin *holt__origins_used_after(const struct holt_origins *origins,
                                             const struct holt_origin *origin) {
  const struct holt_list *node = origin != NULL ? origin->node.next : origins->used.next;
  return node == &origins->used ? NULL : HOLT_CONTAINER(node, struct holt_origin, node);
}

struct holt_origin *holt__origins_changed_before(const struct holt_origins *origins,
                                                 const struct holt_origin *origin) {
  const struct holt_list *node = origin != NULL ? origin->changed.prev : origins->changed.prev;
  return node == &origins->changed ? NULL : HOLT_CONTAINER(node, struct holt_origin, changed);
}

struct holt_origin *holt__origins_next_with_holes(const struct holt_origins *origins,
                                                  const struct holt_origin *origin) {
  const struct holt_list *node = origin != NULL ? origin->holed.next : origins->holed.next;
  return node == &origins->holed ? NULL : HOLT_CONTAINER(node, struct holt_origin, holed);
}

void holt__origins_keep_until(struct holt_origins *origins, uint64_t until_ms) {
  origins->kept_until_ms = until_ms;
}

void holt__origins_open_until(struct holt_origins *origins, uint64_t until_ms) {
  origins->open_until_ms = until_ms;
}

void holt__origins_expect_all(struct holt_origins *origins, uint64_t until_ms, const char *except) {
  origins->expects_all.until_ms = until_ms;
  origins->expects_all.except = except;
}

void holt__origins_set_sparse(struct holt_origins *origins, bool is_sparse) {
  origins->is_sparse = is_sparse;
}

void holt__origins_set_forgotten(struct holt_origins *origins, bool is_forgotten) {
  origins->is_forgotten = is_forgotten;
}

void holt__origins_note_neighbour(struct holt_origins *origins) {
  origins->has_had_neighbour = true;
}

bool holt__origins_have_had_neighbour(const struct holt_origins *origins) {
  return origins->has_had_neighbour;
}

/* --- Links, handlers and checkpoints -------------------------------------------------------------------- */

void holt__origin_add_carrier(struct holt_origin *origin, uint64_t slot) {
  origin->carriers |= slot;
}

void holt__origin_note_audience(struct holt_origin *origin) {
  origin->knows_us = true;
}

void holt__origin_note_delivered(struct holt_origin *origin, uint64_t number) {
  origin->delivered = holt_max(origin->delivered, number);
}

void holt__origins_note_begun(struct holt_origins *origins, uint64_t boot, uint64_t number) {
  struct holt_origin *origin = origins->latest;
  if (origin == NULL || origin->boot != boot) origin = holt_map_get(&origins->by_boot, boot);
  if (origin != NULL) origin->begun = holt_max(origin->begun, number);
}

void holt__origin_note_unhandled(struct holt_origin *origin, uint64_t number) {
  origin->delivered = holt_min(origin->delivered, number - 1);
}

void holt__origin_inherit(struct holt_origin *origin, uint64_t arrived, uint64_t handled) {
  origin->arrived_before = holt_max(origin->arrived_before, arrived);
  origin->handled_before = holt_max(origin->handled_before, handled);
}

void holt__origin_restore(struct holt_origin *origin, uint64_t handled) {
  origin->arrived_before = handled;
  origin->handled_before = handled;
  origin->is_saved = true;
}

void holt__origin_continue(struct holt_origin *origin) {
  origin->is_continued = true;
}

/* --- What trees have brought ---------------------------------------------------------------------- */

void holt__origins_expect(struct holt_origins *origins, uint64_t boot, uint64_t now_ms) {
  struct holt_origin *origin = holt__origins_get(origins, boot, holt_buf_text(""), now_ms);
  if (origin->state == HOLT_ORIGIN_UNHEARD) HOLT_MOVE(MOVES, origin->state, HOLT_ORIGIN_EXPECTED);
}

/* The part of the hole that a tree has dealt with. The numbers before its first event for this node were
 * unwanted, unless a summary has said otherwise. */
static struct holt_span taken_of(const struct holt_taken *taken, const struct holt_hole *hole) {
  uint64_t from = hole->told == 0 ? taken->tree_from : taken->from;
  return (struct holt_span){holt_max(from, hole->from), holt_min(taken->to, hole->to)};
}

static uint64_t count_missing(const struct holt_origin *origin, const struct holt_hole *hole) {
  uint64_t count = hole->to - hole->from + 1;
  for (size_t i = 0; i < origin->taken_count; i++) {
    struct holt_span taken = taken_of(&origin->taken[i], hole);
    if (taken.from <= taken.to) count -= taken.to - taken.from + 1;
  }
  return count;
}

bool holt__origin_has_taken(const struct holt_origin *origin, uint64_t number) {
  for (size_t i = 0; i < origin->taken_count; i++)
    if (origin->taken[i].from <= number && number <= origin->taken[i].to) return true;
  return false;
}

enum holt_seen holt__origin_beside_tree(const struct holt_origin *origin, uint64_t number,
                                        enum holt_seen seen) {
  if (holt__origin_has_taken(origin, number) && !HOLT_HAS_BUG(HOLT_BUS_BUG_TREE_FORGET_TAKEN))
    return HOLT_SEEN_DUPLICATE;
  return number < origin->taken[origin->taken_count - 1].to ? HOLT_SEEN_LATE : seen;
}

uint64_t holt_origin_latest(const struct holt_origin *origin) {
  uint64_t taken = origin->taken_count > 0 ? origin->taken[origin->taken_count - 1].to : 0;
  return taken > origin->highest ? taken : origin->highest;
}

/* Whether the hole has the first event that an earlier start has left unhandled for this one. */
static bool has_leftover(const struct holt_origin *origin, const struct holt_hole *hole) {
  uint64_t first = origin->handled_before + 1;
  return first <= origin->arrived_before && hole->from <= first && first <= hole->to;
}

/* An earlier start had the numbers up to this one. Those that it has not handled are lost if they were
 * dropped, or if not even the first of them has come again. */
static uint64_t inherited(const struct holt_origin *origin, const struct holt_hole *hole) {
  bool is_lost = (hole->told & HOLT_REPORT_DROPPED) != 0 || has_leftover(origin, hole);
  return is_lost ? origin->handled_before : origin->arrived_before;
}

uint64_t holt__origin_settled(const struct holt_origin *origin) {
  for (size_t at = 0; at < origin->hole_count; at++) {
    const struct holt_hole *hole = &origin->holes[at];
    bool is_in_repair = origin->repair != NULL && holt__hole_is_repairable(origin, hole);
    bool is_harmless =
        hole->lost_max == 0 || (holt__hole_is_unsure(origin, hole) && !has_leftover(origin, hole));
    if ((is_harmless && !is_in_repair) || hole->to <= inherited(origin, hole)) continue;
    uint64_t settled = hole->from - 1;
    for (size_t i = 0; i < origin->taken_count; i++) {
      struct holt_span taken = taken_of(&origin->taken[i], hole);
      if (taken.from <= settled + 1 && taken.to > settled) settled = taken.to;
    }
    if (settled < hole->to) return settled;
  }
  return holt_origin_latest(origin);
}

/* A span is of no use once flooding has passed it and has left no hole there. */
static void forget_taken(struct holt_origin *origin) {
  uint64_t settled = origin->hole_count > 0 ? origin->holes[0].from - 1 : origin->highest;
  size_t kept = 0;
  for (size_t i = 0; i < origin->taken_count; i++)
    if (origin->taken[i].to > settled) origin->taken[kept++] = origin->taken[i];
  origin->taken_count = kept;
}

bool holt__origin_take(struct holt_origins *origins, struct holt_origin *origin, uint64_t flooded,
                       struct holt_span span, uint64_t now_ms) {
  struct holt_taken *last = origin->taken_count > 0 ? &origin->taken[origin->taken_count - 1] : NULL;
  if (span.to <= origin->highest || (last != NULL && span.to <= last->to)) return false;
  if (last != NULL && last->from == span.from) {
    last->to = span.to;
    return true;
  }
  if (last != NULL && span.from <= last->to) return false;
  if (last == NULL) origin->taken = holt_alloc(HOLT_TAKEN_MAX * sizeof *origin->taken);
  if (last == NULL && origin->highest == 0)
    holt__origin_advance(origins, origin, flooded + 1, flooded, now_ms);
  uint64_t tree_from = holt_max(flooded, last != NULL ? last->to : 0) + 1;
  forget_taken(origin);
  if (origin->taken_count == HOLT_TAKEN_MAX) return false;
  origin->taken[origin->taken_count++] = (struct holt_taken){tree_from, span.from, span.to};
  if (origin->state != HOLT_ORIGIN_HEARD) HOLT_MOVE(MOVES, origin->state, HOLT_ORIGIN_HEARD);
  return true;
}

/* --- Holes ---------------------------------------------------------------------------------------- */

static void remove_hole(struct holt_origin *origin, size_t at) {
  if (--origin->hole_count == 0) holt_list_remove(&origin->holed);
  memmove(origin->holes + at, origin->holes + at + 1, (origin->hole_count - at) * sizeof *origin->holes);
}

static bool is_silent(const struct holt_origins *origins, const struct holt_origin *origin,
                      const struct holt_hole *hole) {
  if (has_leftover(origin, hole) || origin->is_continued) return false;
  return hole->is_silent && !(origin->is_saved && origins->is_forgotten);
}

/* The hole will not be filled any more. */
static void close_hole(struct holt_origins *origins, struct holt_origin *origin, size_t at) {
  struct holt_hole hole = origin->holes[at];
  remove_hole(origin, at);
  uint64_t before = inherited(origin, &hole);
  if (hole.to <= before) return;
  if (hole.from <= before) hole.from = before + 1;
  uint64_t missing = count_missing(origin, &hole);
  uint64_t lost = hole.lost_max < missing ? hole.lost_max : missing;
  holt_gap_cb report = is_silent(origins, origin, &hole) ? origins->on_unheard : origins->on_gap;
  if (report != NULL && lost > 0) report(origins->arg, origin, (struct holt_span){hole.from, hole.to}, lost);
}

static size_t oldest_hole(const struct holt_origin *origin) {
  size_t oldest = 0;
  for (size_t i = 1; i < origin->hole_count; i++)
    if (origin->holes[i].since_ms < origin->holes[oldest].since_ms) oldest = i;
  return oldest;
}

static void insert_hole(struct holt_origins *origins, struct holt_origin *origin, size_t at,
                        struct holt_hole hole) {
  origin->holes = holt_grow(origin->holes, origin->hole_count, &origin->hole_cap, sizeof hole);
  memmove(origin->holes + at + 1, origin->holes + at, (origin->hole_count - at) * sizeof *origin->holes);
  origin->holes[at] = hole;
  if (origin->hole_count++ == 0) holt_list_push(&origins->holed, &origin->holed);
}

/* In the older half: those that are open only for nodes behind this one. On a loop each second event can
 * leave one. */
static void close_unwanted(struct holt_origin *origin) {
  size_t kept = 0;
  for (size_t i = 0; i < origin->hole_count; i++)
    if (i >= origin->hole_count / 2 || origin->holes[i].lost_max > 0)
      origin->holes[kept++] = origin->holes[i];
  origin->hole_count = kept;
}

static void close_surplus_holes(struct holt_origins *origins, struct holt_origin *origin) {
  close_unwanted(origin);
  while (origin->hole_count > HOLT_HOLES_MAX) close_hole(origins, origin, oldest_hole(origin));
}

/* Each event passes this test, so it is kept small enough to be inlined. */
static inline void bound_holes(struct holt_origins *origins, struct holt_origin *origin) {
  if (origin->hole_count > HOLT_HOLES_MAX) close_surplus_holes(origins, origin);
}

size_t holt__hole_at(const struct holt_origin *origin, uint64_t number) {
  size_t low = 0, high = origin->hole_count;
  while (low < high) {
    size_t middle = (low + high) / 2;
    if (origin->holes[middle].to < number)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

static void raise_highest(struct holt_origins *origins, struct holt_origin *origin, uint64_t number) {
  if (origin->state != HOLT_ORIGIN_HEARD) HOLT_MOVE(MOVES, origin->state, HOLT_ORIGIN_HEARD);
  origin->highest = number;
  origin->change = ++origins->changes;
  holt_list_remove(&origin->changed);
  holt_list_push(&origins->changed, &origin->changed);
}

/* Numbers above the highest and below `number` are missing. */
static void miss_below(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                       uint64_t now_ms) {
  if (number <= origin->highest + 1) return;
  if (origin->state == HOLT_ORIGIN_UNHEARD) origin->unheard_to = number - 1;
  insert_hole(origins, origin, origin->hole_count,
              (struct holt_hole){.from = origin->highest + 1,
                                 .to = number - 1,
                                 .since_ms = now_ms,
                                 .lost_max = origins->is_sparse ? 0 : UINT64_MAX,
                                 .is_silent = origin->state == HOLT_ORIGIN_UNHEARD});
}

HOLT_INLINE void holt__origin_advance(struct holt_origins *origins, struct holt_origin *origin, uint64_t from,
                                      uint64_t to, uint64_t now_ms) {
  if (to <= origin->highest) return;
  HOLT_ASSERT(from > origin->highest);
  miss_below(origins, origin, from, now_ms);
  raise_highest(origins, origin, to);
  bound_holes(origins, origin);
}

/* Unlike an event or a summary, a last number does not tell since when the origin has been in reach. */
void holt__origin_hear_last(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                            uint64_t now_ms) {
  uint64_t unheard_to = origin->unheard_to;
  holt__origin_advance(origins, origin, number + 1, number, now_ms);
  origin->unheard_to = unheard_to;
}

/* Cut the hole at `at` in two, of which the second begins at `number`. */
static void split_hole(struct holt_origins *origins, struct holt_origin *origin, size_t at, uint64_t number) {
  insert_hole(origins, origin, at, origin->holes[at]);
  origin->holes[at].to = number - 1;
  origin->holes[at + 1].from = number;
}

enum holt_seen holt__origin_see(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                                uint64_t now_ms) {
  if (number > origin->highest) {
    holt__origin_advance(origins, origin, number, number, now_ms);
    return HOLT_SEEN_NEW;
  }
  size_t at = holt__hole_at(origin, number);
  if (at == origin->hole_count || origin->holes[at].from > number) return HOLT_SEEN_DUPLICATE;
  bool is_repaired = origin->holes[at].repair == HOLT_REPAIR_DONE;
  if (origin->holes[at].from < number) split_hole(origins, origin, at++, number);
  if (origin->holes[at].from++ == origin->holes[at].to) remove_hole(origin, at);
  bound_holes(origins, origin);
  return is_repaired ? HOLT_SEEN_REPAIRED : HOLT_SEEN_LATE;
}

static bool is_reported_by_all(const struct holt_origin *origin, const struct holt_hole *hole) {
  return hole->told != 0 && (origin->carriers & ~hole->reporters) == 0;
}

void holt__origin_report(struct holt_origins *origins, struct holt_origin *origin,
                         const struct holt_report *report, uint64_t now_ms,
                         void (*each)(void *arg, uint64_t from, uint64_t to), void *arg) {
  uint64_t from = report->from, to = report->to;
  if (to > origin->highest) {
    uint64_t begin = from > origin->highest ? from : origin->highest + 1;
    miss_below(origins, origin, begin, now_ms);
    insert_hole(origins, origin, origin->hole_count,
                (struct holt_hole){.from = begin, .to = to, .since_ms = now_ms, .lost_max = UINT64_MAX});
    raise_highest(origins, origin, to);
  }
  for (size_t at = holt__hole_at(origin, from); at < origin->hole_count && origin->holes[at].from <= to;) {
    if (origin->holes[at].from < from) split_hole(origins, origin, at++, from);
    if (origin->holes[at].to > to) split_hole(origins, origin, at, to + 1);
    struct holt_hole *hole = &origin->holes[at];
    bool is_sharper = report->lost_max < hole->lost_max;
    if (is_sharper || (hole->told & report->kind) == 0) each(arg, hole->from, hole->to);
    if (is_sharper) hole->lost_max = report->lost_max;
    hole->told |= (uint8_t)report->kind;
    hole->reporters |= report->slot & ~HOLT_SLOT_SHARED;
    hole->is_silent = false;
    if (is_sharper) hole->is_overlooked = report->is_overlooked;
    bool awaits_repair = report->may_repair && holt__hole_is_repairable(origin, hole);
    if (is_reported_by_all(origin, hole) && !awaits_repair)
      close_hole(origins, origin, at);
    else
      at++;
  }
  bound_holes(origins, origin);
}

void holt__origins_forget_slot(struct holt_origins *origins, uint64_t slot, uint64_t since_ms) {
  if (slot == HOLT_SLOT_SHARED) return;
  for (struct holt_list *node = origins->used.prev; node != &origins->used; node = node->prev) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, node);
    if (origin->last_ms < since_ms) return;
    origin->carriers &= ~slot;
    for (size_t i = 0; i < origin->hole_count; i++) origin->holes[i].reporters &= ~slot;
  }
}

/* Whether the hole is from before this start. If the neighbours have forgotten the former start, they have
 * kept nothing. */
static bool may_be_kept_by_peer(const struct holt_origins *origins, const struct holt_origin *origin,
                                const struct holt_hole *hole) {
  if (hole->to <= inherited(origin, hole) || has_leftover(origin, hole)) return true;
  if (!origins->has_had_neighbour || origin->is_continued) return hole->is_silent;
  return is_silent(origins, origin, hole);
}

static bool is_overdue(const struct holt_origins *origins, const struct holt_origin *origin,
                       const struct holt_hole *hole, uint64_t now_ms) {
  if (now_ms < origins->open_until_ms && may_be_kept_by_peer(origins, origin, hole)) return false;
  return now_ms - hole->since_ms >= (origins->is_sparse ? HOLT_SPARSE_HOLE_MS : HOLT_HOLE_MS);
}

void holt__origins_close_holes(struct holt_origins *origins, uint64_t now_ms) {
  HOLT_LIST_EACH(&origins->holed, node, next) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, holed);
    for (size_t at = origin->hole_count; at-- > 0;)
      if (is_overdue(origins, origin, &origin->holes[at], now_ms)) close_hole(origins, origin, at);
  }
}

/* --- Repairs -------------------------------------------------------------------------------------- */

bool holt__hole_is_unsure(const struct holt_origin *origin, const struct holt_hole *hole) {
  return (hole->is_silent || hole->is_overlooked) && !origin->is_continued;
}

/* What a limit, a stall or a rule has kept from this node is not repaired. */
bool holt__hole_is_repairable(const struct holt_origin *origin, const struct holt_hole *hole) {
  if (hole->repair != HOLT_REPAIR_OPEN || (hole->lost_max == 0 && !hole->is_overlooked)) return false;
  if ((hole->told & (HOLT_REPORT_DROPPED | HOLT_REPORT_WITHHELD)) != 0) return false;
  if (hole->to <= holt_max(origin->delivered, origin->handled_before)) return false;
  return count_missing(origin, hole) > 0;
}

/* Without this, each repaired event would leave a hole of its own. */
static bool join_with_previous(struct holt_origin *origin, size_t at) {
  if (at == 0) return false;
  const struct holt_hole *hole = &origin->holes[at];
  struct holt_hole *previous = &origin->holes[at - 1];
  if (previous->repair != HOLT_REPAIR_DONE || previous->to + 1 != hole->from) return false;
  if (previous->since_ms != hole->since_ms || previous->told != hole->told) return false;
  previous->to = hole->to;
  previous->reporters &= hole->reporters;
  remove_hole(origin, at);
  return true;
}

void holt__origin_mark_repaired(struct holt_origins *origins, struct holt_origin *origin,
                                struct holt_span span) {
  HOLT_ASSERT(span.from <= span.to);
  size_t at = holt__hole_at(origin, span.from);
  while (at < origin->hole_count && origin->holes[at].from <= span.to) {
    if (origin->holes[at].from < span.from) split_hole(origins, origin, at++, span.from);
    if (origin->holes[at].to > span.to) split_hole(origins, origin, at, span.to + 1);
    origin->holes[at].repair = HOLT_REPAIR_DONE;
    origin->holes[at].lost_max = 0;
    if (!join_with_previous(origin, at)) at++;
  }
  bound_holes(origins, origin);
}

void holt__origin_owe_from(struct holt_origin *origin, uint64_t number) {
  for (size_t at = holt__hole_at(origin, number); at < origin->hole_count; at++) {
    struct holt_hole *hole = &origin->holes[at];
    if (!holt__hole_is_unsure(origin, hole) || !holt__hole_is_repairable(origin, hole)) continue;
    hole->is_silent = false;
    hole->is_overlooked = false;
    hole->lost_max = UINT64_MAX;
  }
}

void holt__origin_expect_after(struct holt_origins *origins, struct holt_origin *origin, uint64_t unheard_to,
                               uint64_t now_ms) {
  if (unheard_to == 0) {
    origin->is_continued = true;
  } else if (unheard_to < UINT64_MAX) {
    holt__origin_advance(origins, origin, unheard_to + 1, unheard_to, now_ms);
    origin->knows_us = true;
  }
}

void holt__origin_each_handled(const struct holt_origin *origin,
                               void (*each)(void *arg, const struct holt_origin *origin,
                                            struct holt_span span),
                               void *arg) {
  uint64_t from = holt_max(holt__origin_settled(origin), origin->handled_before) + 1;
  for (size_t at = holt__hole_at(origin, from); at < origin->hole_count; at++) {
    const struct holt_hole *hole = &origin->holes[at];
    if (hole->from > origin->delivered) break;
    if (hole->lost_max == 0) continue;
    if (from < hole->from) each(arg, origin, (struct holt_span){from, hole->from - 1});
    from = hole->to + 1;
  }
  uint64_t to = holt_min(origin->delivered, origin->highest);
  if (from <= to) each(arg, origin, (struct holt_span){from, to});
  for (size_t i = 0; i < origin->taken_count; i++) {
    struct holt_span taken = {origin->taken[i].from, holt_min(origin->taken[i].to, origin->delivered)};
    if (taken.from <= taken.to) each(arg, origin, taken);
  }
}

void holt__origin_inherit_span(struct holt_origins *origins, struct holt_origin *origin,
                               struct holt_span span, uint64_t now_ms) {
  holt__origin_hear_last(origins, origin, span.to, now_ms);
  holt__origin_mark_repaired(origins, origin, span);
}

void holt__origin_give_up(struct holt_origins *origins, struct holt_origin *origin, uint64_t to) {
  size_t at = holt__hole_at(origin, origin->delivered);
  while (at < origin->hole_count && origin->holes[at].to <= to) {
    struct holt_hole *hole = &origin->holes[at];
    bool was_repairable = holt__hole_is_repairable(origin, hole);
    if (was_repairable) hole->repair = HOLT_REPAIR_GIVEN_UP;
    if (was_repairable && is_reported_by_all(origin, hole))
      close_hole(origins, origin, at);
    else
      at++;
  }
}
