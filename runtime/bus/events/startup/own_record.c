/* own_record.c - the record of this node's name: a start takes the checkpoint, and a clean stop leaves one.
 *
 * - A start first only *borrows* the checkpoint, and all nodes keep it. So a start that fails early costs the
 *   next one nothing. It uses the checkpoint up later (withdrawal.c).
 * - A closing node sends its new checkpoint to its neighbours. It waits briefly until one confirms that,
 *   since a proxy may discard the last bytes of a closed connection.
 * - Two running nodes have one name: neither leaves a checkpoint, since the wrong start could take it. */
#include "base/bounds.h"
#include "bus/events/startup/startup_impl.h"
#include "net/link/metrics.h"

enum {
  CONFIRM_MS = 400,
  SLOW_CONFIRM_MS = 3000, /* The longest wait for a neighbour that is heard, and has not confirmed yet. */
  SPREAD_MS = 100, /* A close waits so much longer for the other hubs, of which some may be slow or frozen. */
  STALE_ROUTES_MS = 2000, /* For so long, routes may still lead to the former starts of this node. */
};

/* --- The start --------------------------------------------------------------------------------------- */

/* A record from after this start is that of a namesake. Its age omits the time in transit, which on a slow
 * link can be seconds. So every record counts as earlier if it precedes the first adverts. */
static bool precedes_this_start(const struct holt_events *events, const struct holt_record *record) {
  if (!holt__origins_have_had_neighbour(events->origins)) return true;
  return record->age_ms + HOLT_TRANSIT_MS >= holt__linked_for_ms(events);
}

void holt__own_record_take(struct holt_events_link *from, const struct holt_record *record) {
  struct holt_events *events = from->events;
  struct holt_own_record *own = &events->startup->own;
  bool is_known_start = record->boot == own->former_boot;
  bool is_of_former_start = is_known_start || precedes_this_start(events, record);
  if (is_of_former_start)
    own->former_boot = record->boot;
  else
    own->has_had_namesake = true;
  holt__store_put(events, record);
  if (record->checkpoint.len == 0 || !is_of_former_start) {
    own->is_borrowing = false;
    holt__resumption_note_checkpoint(events, HOLT_CHECKPOINT_NONE);
    if (record->checkpoint.len > 0) holt__own_record_withdraw(events, record->generation, false);
    return;
  }
  bool is_marked_copy =
      is_known_start && own->is_borrowing && record->generation == own->borrowed_generation + 1;
  if (is_marked_copy)
    holt__resumption_note_checkpoint(events, HOLT_CHECKPOINT_INCOMPLETE);
  else
    holt__resumption_note_checkpoint(events, holt__checkpoint_continue(from, record));
  own->is_borrowing = true;
  own->borrowed_generation = record->generation;
  if (own->has_begun_work || !holt__is_starting(events)) holt__own_record_use_up(events);
}

bool holt__own_record_is_former(const struct holt_events *events, uint64_t boot) {
  return boot == events->startup->own.former_boot;
}

/* --- The stop ---------------------------------------------------------------------------------------- */

static bool has_namesake(struct holt_events *events) {
  const struct holt_own_record *own = &events->startup->own;
  if (own->has_had_namesake) return true;
  if (holt__linked_for_ms(events) < STALE_ROUTES_MS) return false;
  for (const struct holt_vertex *other = NULL; (other = holt_graph_next(events->graph, other)) != NULL;) {
    if (other->boot == own->former_boot || other->way[HOLT_VIEW_ROUTES].hops == 0) continue;
    if (strcmp(other->name, events->overlay->name) == 0) return true;
  }
  return false;
}

/* Whatever changes the checkpoint raises this count. */
static uint64_t event_count(const struct holt_events *events) {
  uint64_t count = events->stats.received + events->stats.repaired + events->stats.lost;
  return count + events->startup->resumption.has_unfinished_work;
}

/* This node may not know the last generation of its name. So the new one is at least the time of day. */
static uint64_t next_generation(const struct holt_events *events) {
  const struct holt_record *former = holt__store_find(events, holt_graph_id(events->overlay->name));
  uint64_t generation = holt__wall_ms(events);
  if (former != NULL) generation = holt_max(generation, former->generation + 2);
  return holt_max(generation, events->startup->own.generation + 2);
}

static bool leaves_record(const struct holt_events *events) {
  return holt__can_repair(events) && holt__has_listened(events) && !events->startup->own.is_borrowing;
}

void holt__own_record_leave(struct holt_events *events) {
  struct holt_own_record *own = &events->startup->own;
  struct holt_writer checkpoint = {0};
  if (own->is_borrowing && !holt__resumption_is_settled(events)) holt__own_record_disown(events);
  if (!leaves_record(events) || (own->has_sent && own->event_count == event_count(events))) return;
  own->has_sent = true;
  own->event_count = holt__has_deliveries(events) ? UINT64_MAX : event_count(events);
  own->generation = next_generation(events);
  struct holt_record record = {.id = holt_graph_id(events->overlay->name),
                               .generation = own->generation,
                               .boot = events->boot,
                               .stored_ms = holt_env_now_ms(events->env)};
  if (!has_namesake(events)) {
    record.is_continued = holt__inheritance_is_taken(events);
    holt__checkpoint_write(events, &checkpoint);
  }
  record.checkpoint = holt_buf(checkpoint.data, checkpoint.len);
  own->is_unconfirmed = true;
  holt__record_send_to_all(events, &record);
  holt_writer_free(&checkpoint);
}

static bool is_keeper(const struct holt_events_link *el) {
  return holt_link_is_up(el->link) && !holt__has_rules(el);
}

static bool has_keeper(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next)
    if (is_keeper(HOLT_CONTAINER(node, struct holt_events_link, node))) return true;
  return false;
}

/* On a slow link the record may queue behind other messages. So each sign of life renews the wait. */
static void prolong_wait(struct holt_events *events) {
  struct holt_own_record *own = &events->startup->own;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (!is_keeper(el)) continue;
    uint64_t until_ms = holt_min(holt_link_heard_ms(el->link) + CONFIRM_MS, own->wait_ms + SLOW_CONFIRM_MS);
    own->confirm_by_ms = holt_max(own->confirm_by_ms, until_ms);
  }
}

bool holt_events_hand_over(struct holt_events *events, uint64_t until_ms) {
  struct holt_own_record *own = &events->startup->own;
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (!holt__can_repair(events) || !has_keeper(events)) return false;
  if (own->confirm_by_ms == 0) {
    own->wait_ms = now_ms;
    own->confirm_by_ms = now_ms + CONFIRM_MS;
  }
  if (leaves_record(events) && !own->has_sent) {
    holt_overlay_seal(events->overlay);
    holt__own_record_leave(events);
  }
  if (own->has_sent && !own->is_stored) prolong_wait(events);
  if (now_ms >= holt_min(own->confirm_by_ms, until_ms)) return false;
  return own->is_unconfirmed || holt__exchange_has_unsent(events);
}

void holt__own_record_confirmed(struct holt_events *events, struct holt_reader in) {
  struct holt_own_record *own = &events->startup->own;
  if (holt_read_u64(&in) != own->generation) return;
  own->is_stored = true;
  bool is_spreading = holt_read_u8(&in) != 0;
  if (is_spreading)
    own->confirm_by_ms = holt_min(own->confirm_by_ms, holt_env_now_ms(events->env) + SPREAD_MS);
  else
    own->is_unconfirmed = false;
}
