/* witness.c - what a neighbour does so that the next start of a listener can account for every event.
 *
 * A listener notices a loss by the numbers of an origin. Of an origin that its checkpoint does not list, it
 * cannot tell which numbers are from its absence. Two neighbours close that hole:
 *
 * - The one that gets the checkpoint from the closing listener adds the origins that it lacks. So an origin
 *   that is still unlisted has appeared after the stop.
 * - A *witness* has run, and has held the checkpoint, ever since that stop. When it hands the checkpoint to
 *   the next start, it adds a *testimony*, which names the origins that have appeared since.
 * - A witness that was cut off from another hub may not know them all, and says so. The listener then expects
 *   each origin that is new to it from its first event on. */
#include <stdlib.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup_impl.h"
#include "net/link/silence.h"

enum {
  ADDED_ORIGINS_MAX = 1024,
  LEAD_MS = HOLT_HOLE_MS + HOLT_TRANSIT_MS, /* A witness may hear of an origin so long before other hubs. */
};

/* No node hears its own events, so the starts of the listener do not concern it as origins. */
static bool is_unlisted(const struct holt_events_link *listener, const struct holt_set *listed,
                        const struct holt_origin *origin) {
  if (holt_origin_latest(origin) == 0 || holt_set_find(listed, origin->boot) >= 0) return false;
  return strcmp(origin->name, holt_link_name(listener->link)) != 0;
}

static bool is_own_boot_unlisted(const struct holt_events *events, const struct holt_set *listed) {
  return events->sequence > 0 && holt_set_find(listed, events->boot) < 0;
}

/* --- The stop ---------------------------------------------------------------------------------------- */

/* The origins to add. For each, the listener needs no event up to its number. */
struct additions {
  struct holt_map by_boot; /* It points into `numbers`. */
  uint64_t boots[ADDED_ORIGINS_MAX];
  uint64_t numbers[ADDED_ORIGINS_MAX];
  size_t count;
};

static void add_origin(struct additions *additions, uint64_t boot, uint64_t number) {
  additions->boots[additions->count] = boot;
  additions->numbers[additions->count] = number;
  holt_map_set(&additions->by_boot, boot, &additions->numbers[additions->count++]);
}

static void lower_to_owed(void *arg, uint64_t boot, uint64_t number) {
  struct additions *additions = arg;
  uint64_t *lacks_nothing_to = holt_map_get(&additions->by_boot, boot);
  if (lacks_nothing_to != NULL) *lacks_nothing_to = holt_min(*lacks_nothing_to, number - 1);
}

static void append_unlisted(struct holt_events_link *from, const struct holt_checkpoint *checkpoint,
                            struct holt_writer *out) {
  struct holt_events *events = from->events;
  struct holt_set listed = holt__checkpoint_origins(checkpoint);
  struct additions *additions = holt_alloc(sizeof *additions);
  if (is_own_boot_unlisted(events, &listed)) add_origin(additions, events->boot, events->sequence);
  for (const struct holt_origin *origin = NULL; (origin = holt_events_next_origin(events, origin)) != NULL;) {
    if (additions->count == ADDED_ORIGINS_MAX) break;
    if (!is_unlisted(from, &listed, origin)) continue;
    add_origin(additions, origin->boot, holt_min(holt__origin_settled(origin), origin->highest));
  }
  if (additions->count > 0) holt__each_owed(from, lower_to_owed, additions);
  for (size_t i = 0; i < additions->count; i++) {
    uint64_t number = additions->numbers[i];
    holt__entry_write(out, (struct holt_entry){additions->boots[i], .arrived = number, .handled = number});
  }
  holt_map_free(&additions->by_boot);
  free(additions);
  holt_set_free(&listed);
}

void holt__witness_store(struct holt_events_link *from, const struct holt_record *given) {
  struct holt_record record = *given;
  struct holt_checkpoint checkpoint;
  struct holt_writer extended = {0};
  if (holt__checkpoint_parse(given->checkpoint, &checkpoint) && checkpoint.is_complete) {
    holt_write_bytes(&extended, given->checkpoint.data, given->checkpoint.len);
    append_unlisted(from, &checkpoint, &extended);
    if (extended.len <= HOLT_RECORD_BYTES_MAX) record.checkpoint = holt_buf(extended.data, extended.len);
  }
  holt__store_put(from->events, &record);
  holt_writer_free(&extended);
}

/* --- The return -------------------------------------------------------------------------------------- */

static bool has_held_since_stop(const struct holt_events *events, const struct holt_record *record) {
  if (holt__linked_for_ms(events) < holt__record_age_ms(events, record)) return false;
  return record->age_ms <= HOLT_HOLE_MS;
}

static bool may_lead_to_publishers(const struct holt_events_link *el) {
  return el->edge->boot != 0 && !el->startup->exchange.is_leaf && !holt_link_has_parted(el->link);
}

static bool was_cut_off(const struct holt_events_link *listener, uint64_t since_ms) {
  const struct holt_events *events = listener->events;
  if (events->startup->cut_ms > since_ms) return true;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    bool is_heard = holt_link_is_up(el->link) && !holt_link_is_silent(el->link);
    if (el != listener && !is_heard && may_lead_to_publishers(el)) return true;
  }
  return false;
}

static void write_item(struct holt_writer *out, uint64_t boot, uint64_t unheard_to) {
  holt_write_u64(out, boot);
  holt_write_u64(out, unheard_to);
}

/* An item is the boot of an origin, and the number up to which its events are from before anyone here knew
 * it. False: an unlisted origin was known before the stop and has emitted since, from an unknown number on.
 */
static bool write_testimony(const struct holt_events_link *to, const struct holt_record *record,
                            const struct holt_checkpoint *checkpoint, struct holt_writer *out) {
  const struct holt_events *events = to->events;
  struct holt_set listed = holt__checkpoint_origins(checkpoint);
  uint64_t since_ms =
      holt_sub_or_zero(holt_env_now_ms(events->env), holt__record_age_ms(events, record) + LEAD_MS);
  bool knows_all = true;
  bool is_unsure = was_cut_off(to, since_ms);
  if (is_unsure) write_item(out, HOLT_ALL_ORIGINS, 0);
  if (is_own_boot_unlisted(events, &listed)) write_item(out, events->boot, 0);
  for (const struct holt_origin *origin = NULL; (origin = holt_events_next_origin(events, origin)) != NULL;) {
    if (!is_unlisted(to, &listed, origin)) continue;
    if (origin->first_ms >= since_ms)
      write_item(out, origin->boot, is_unsure ? 0 : origin->unheard_to);
    else if (origin->change > record->origin_changes)
      knows_all = false;
  }
  holt_set_free(&listed);
  return knows_all;
}

void holt__witness_lend(struct holt_events_link *to, const struct holt_record *record,
                        struct holt_writer *out) {
  struct holt_checkpoint checkpoint;
  struct holt_writer testimony = {0};
  to->startup->lent_boot = record->boot;
  if (!has_held_since_stop(to->events, record)) return;
  if (!holt__checkpoint_parse(record->checkpoint, &checkpoint) || !checkpoint.is_complete) return;
  bool knows_all = write_testimony(to, record, &checkpoint, &testimony);
  if (knows_all && record->checkpoint.len + testimony.len <= HOLT_RECORD_BYTES_MAX)
    holt_write_sized(out, holt_buf(testimony.data, testimony.len));
  holt_writer_free(&testimony);
}

void holt__witness_link_down(struct holt_events_link *el) {
  if (may_lead_to_publishers(el)) el->events->startup->cut_ms = holt_env_now_ms(el->events->env);
}
