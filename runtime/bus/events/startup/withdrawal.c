/* withdrawal.c - all nodes learn that a checkpoint no longer tells where its listener stands.
 *
 * A start *uses up* its checkpoint when a handler or a client gets an event, or when its startup ends. It
 * then floods a record without a checkpoint. So a start after a crash does not fetch what the crashed one has
 * handled, and the former hub stops waiting for a node that runs elsewhere.
 *
 * A checkpoint stops being complete when a later start may have acted without using it up. The first node
 * that learns of this floods a copy that is marked as incomplete. Its numbers stay, and still serve a repair.
 *
 * - The start has been told that it has not resumed, and says so by UNRESUMED. Each hub passes that on,
 *   since another may have a newer checkpoint. The start's neighbour repeats it to a hub that was cut off.
 * - The start has used up an older checkpoint, because the newest had not reached its hub.
 * - The link of a start that has borrowed the checkpoint breaks without a goodbye. A handler may have run.
 *
 * A hub that holds a checkpoint vouches for it (witness.c). On a slow link, the next record may wait long
 * for a batch. So a node that replaces a checkpoint says OUTDATED ahead of the batches, and again when a
 * link returns.
 *
 * Word of a start may come after the next one has used up the same checkpoint, or an older one. A node that
 * notices this says UNRESUMED for that next start, whose neighbour passes it on (resumption.c). */
#include "bus/events/startup/startup_impl.h"

/* At this size the set of boots is cleared. Far fewer are in transit, so no UNRESUMED circles. */
enum { UNRESUMED_BOOTS_MAX = 16384 };
enum { RETOLD_RECORDS_MAX = 64 }; /* They take half a second of a link of 64 kbit/s. */

/* --- Hubs that lag behind ---------------------------------------------------------------------------- */

/* Whether the neighbour may still vouch for a checkpoint that this record has replaced. */
static bool may_vouch_for_former(const struct holt_events_link *el, const struct holt_record *record) {
  const struct holt_exchange *exchange = &el->startup->exchange;
  if (!holt_link_is_up(el->link) || exchange->is_leaf || holt__has_rules(el)) return false;
  if (holt__id_of(el) == record->id || holt_link_boot(el->link) == record->source) return false;
  return exchange->has_checkpoints && record->follows_checkpoint;
}

static void send_outdated(const struct holt_events_link *to, const struct holt_record *successor) {
  uint8_t body[17] = {HOLT_GOSSIP_OUTDATED};
  holt_put_u64(body + 1, successor->id);
  holt_put_u64(body + 9, successor->generation);
  holt_edge_gossip(to->edge, holt_buf(body, sizeof body));
}

/* A record without a checkpoint is small, so it is sent instead of an OUTDATED. */
static void announce(struct holt_events_link *to, const struct holt_record *successor) {
  if (!may_vouch_for_former(to, successor)) return;
  if (successor->checkpoint.len == 0)
    holt__record_send(to, successor);
  else
    send_outdated(to, successor);
}

void holt__withdrawal_announce(struct holt_events *events, uint64_t id) {
  const struct holt_record *successor = holt__store_find(events, id);
  if (successor == NULL) return;
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->startup->exchange.sent < successor->serial) announce(el, successor);
  }
}

/* --- Checkpoints that are used up ----------------------------------------------------------------------- */

/* It goes outside the batches, since a handler is about to run, and may end the process. The generation
 * between the two records is left to the copy that is marked as incomplete. */
void holt__own_record_withdraw(struct holt_events *events, uint64_t generation, bool is_continued) {
  struct holt_record record = {.id = holt_graph_id(events->overlay->name),
                               .generation = generation + 2,
                               .boot = events->boot,
                               .is_continued = is_continued,
                               .stored_ms = holt_env_now_ms(events->env),
                               .withdrawn_wall_ms = holt__wall_ms(events),
                               .checkpoint = holt_buf_text("")};
  holt__store_put(events, &record);
  holt__record_send_to_all(events, &record);
}

void holt__own_record_use_up(struct holt_events *events) {
  struct holt_own_record *own = &events->startup->own;
  const struct holt_resumption *resumption = &events->startup->resumption;
  bool awaits_checkpoint = resumption->is_surveying && resumption->checkpoint == HOLT_CHECKPOINT_NONE;
  /* A handler may end the process before the survey has its answer. */
  if (awaits_checkpoint && !own->has_begun_work) holt__own_record_disown(events);
  own->has_begun_work = true;
  if (!own->is_borrowing) return;
  own->is_borrowing = false;
  holt__own_record_withdraw(events, own->borrowed_generation, true);
}

/* --- Checkpoints that are no longer complete --------------------------------------------------------- */

/* If its checkpoint is complete, replace the record by a marked copy, and flood that. */
static void mark_incomplete(struct holt_events *events, const struct holt_record *known) {
  struct holt_writer copy = {0};
  struct holt_record record = *known;
  if (!holt__checkpoint_copy_as_incomplete(known->checkpoint, &copy)) return;
  record.generation++;
  record.source = 0;
  record.checkpoint = holt_buf(copy.data, copy.len);
  holt__store_put(events, &record);
  holt_writer_free(&copy);
  holt__exchange_flush(events);
  holt__withdrawal_announce(events, record.id);
}

/* Any neighbour may send an OUTDATED, because a false one only makes a listener reload its state. */
void holt__outdated_hear(struct holt_events *events, struct holt_reader in) {
  const struct holt_record *known = holt__store_find(events, holt_read_u64(&in));
  uint64_t generation = holt_read_u64(&in);
  if (in.failed || known == NULL || known->checkpoint.len == 0) return;
  if (known->generation < generation) mark_incomplete(events, known);
}

/* A start that has missed the newest checkpoint withdraws a lower generation, so only the time of day shows
 * that it ran later. Ages cannot show it, because they omit the time in transit. */
static bool was_withdrawn_after(const struct holt_record *record, const struct holt_record *stop) {
  if (stop->checkpoint.len == 0 || record->boot == stop->boot) return false;
  return record->withdrawn_wall_ms > stop->generation;
}

bool holt__records_show_later_start(const struct holt_record *a, const struct holt_record *b) {
  return was_withdrawn_after(a, b) || was_withdrawn_after(b, a);
}

void holt__withdrawal_note_later_start(struct holt_events *events, uint64_t id) {
  const struct holt_record *known = holt__store_find(events, id);
  if (known != NULL && known->checkpoint.len > 0) mark_incomplete(events, known);
}

void holt__withdrawal_link_down(struct holt_events_link *el) {
  const struct holt_record *known = holt__store_find(el->events, holt__id_of(el));
  el->startup->down_ms = holt_env_now_ms(el->events->env);
  if (known == NULL || known->boot != el->startup->lent_boot || holt_link_has_parted(el->link)) return;
  mark_incomplete(el->events, known);
}

static void send_unresumed(const struct holt_events_link *to, uint64_t id, uint64_t boot) {
  uint8_t body[17] = {HOLT_GOSSIP_UNRESUMED};
  holt_put_u64(body + 1, id);
  holt_put_u64(body + 9, boot);
  holt_edge_gossip(to->edge, holt_buf(body, sizeof body));
}

void holt__own_record_disown(struct holt_events *events) {
  uint64_t id = holt_graph_id(events->overlay->name);
  const struct holt_record *known = holt__store_find(events, id);
  if (events->startup->own.is_borrowing && known != NULL) mark_incomplete(events, known);
  HOLT_LIST_EACH(&events->links, node, next)
    send_unresumed(HOLT_CONTAINER(node, struct holt_events_link, node), id, events->boot);
}

/* False: this start has been noted before. */
static bool note_unresumed(struct holt_events *events, uint64_t boot) {
  struct holt_map *boots = &events->startup->unresumed_boots;
  if (holt_map_get(boots, boot) != NULL) return false;
  if (boots->count == UNRESUMED_BOOTS_MAX) holt_map_free(boots);
  holt_map_set(boots, boot, events);
  return true;
}

/* A neighbour of that name gets it too, whichever start it is, unless it has said it. `from` may be NULL. */
static void spread_unresumed(struct holt_events *events, const struct holt_events_link *from, uint64_t id,
                             uint64_t boot) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el != from && (holt__id_of(el) == id || !el->startup->exchange.is_leaf)) send_unresumed(el, id, boot);
  }
}

/* Whether `use` has used up a checkpoint, after which another start has written or marked `other`. */
static bool is_contradicted(const struct holt_record *use, const struct holt_record *other) {
  if (use->checkpoint.len > 0 || !use->is_continued || use->boot == other->boot) return false;
  if (other->generation > use->generation) return false; /* That record reaches the start by itself. */
  return other->generation + 2 > use->generation || other->withdrawn_wall_ms + 2 > use->generation;
}

bool holt__withdrawal_compare(struct holt_events *events, const struct holt_record *a,
                              const struct holt_record *b) {
  const struct holt_record *use = is_contradicted(a, b) ? a : b;
  const struct holt_record *other = use == a ? b : a;
  if (!is_contradicted(use, other)) return false;
  if (note_unresumed(events, use->boot)) spread_unresumed(events, NULL, use->id, use->boot);
  return use->boot == events->boot || other->boot == events->boot;
}

/* Any neighbour may say it, because a false claim only makes a listener reload its state. */
bool holt__unresumed_hear(struct holt_events_link *from, struct holt_reader in) {
  struct holt_events *events = from->events;
  uint64_t id = holt_read_u64(&in);
  uint64_t boot = holt_read_u64(&in);
  if (in.failed) return false;
  bool is_from_start = id == holt__id_of(from);
  if (!note_unresumed(events, boot) && !is_from_start) return false;
  const struct holt_record *known = holt__store_find(events, id);
  if (known != NULL && known->boot != boot) holt__withdrawal_note_later_start(events, id);
  if (is_from_start) {
    from->startup->unresumed_boot = boot;
    from->startup->unresumed_ms = holt_env_now_ms(events->env);
  }
  spread_unresumed(events, from, id, boot);
  return id == holt_graph_id(events->overlay->name) && boot != events->startup->own.former_boot;
}

/* Whether the neighbour's last start has not resumed, and has left neither a checkpoint nor a successor. */
static bool has_ended_unresumed(const struct holt_events_link *el) {
  if (holt_link_is_up(el->link) || el->startup->exchange.is_closing) return false;
  if (el->startup->unresumed_boot == 0 || el->startup->unresumed_boot != el->edge->boot) return false;
  const struct holt_record *known = holt__store_find(el->events, holt__id_of(el));
  return known == NULL || known->stored_ms <= el->startup->down_ms;
}

/* The hub may have run apart from this one. The batches bring it the checkpoints, but no word of the starts
 * that have left none. */
void holt__withdrawal_meet_hub(struct holt_events_link *to) {
  const struct holt_list *records = &to->events->startup->store.records;
  size_t count = 0;
  for (const struct holt_list *at = records->prev; at != records && count < RETOLD_RECORDS_MAX;
       at = at->prev) {
    const struct holt_record *record = holt__record_at(at);
    if (record->checkpoint.len > 0 || !record->is_continued || record->id == holt__id_of(to)) continue;
    holt__record_send(to, record);
    count++;
  }
  HOLT_LIST_EACH(&to->events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (has_ended_unresumed(el)) send_unresumed(to, holt__id_of(el), el->startup->unresumed_boot);
  }
}

/* Gossip is not kept for a link that is down. A neighbour that has restarted is no witness, and needs none.
 */
void holt__withdrawal_link_up(struct holt_events_link *to) {
  if (!holt_link_is_resumed(to->link) || to->startup->exchange.is_leaf) return;
  HOLT_LIST_EACH(&to->events->startup->store.records, node, next)
    if (holt__record_at(node)->serial > to->startup->exchange.acknowledged)
      announce(to, holt__record_at(node));
  HOLT_LIST_EACH(&to->events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    bool was_missed = el->startup->unresumed_boot != 0 && el->startup->unresumed_ms >= to->startup->down_ms;
    if (el != to && was_missed) send_unresumed(to, holt__id_of(el), el->startup->unresumed_boot);
  }
}
