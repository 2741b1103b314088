/* checkpoint_receiver.c - a record arrives from a neighbour, and is stored, or taken by this start.
 *
 * - It is outdated and has a checkpoint: the neighbour gets the newer record back.
 * - It is a checkpoint, and the stored record is of a start that ran later, or the reverse: the checkpoint is
 *   marked as incomplete (withdrawal.c).
 * - It shows that a start has continued an outdated checkpoint: that start is told (withdrawal.c).
 * - Its writer has sent it, and is closing: it is confirmed (checkpoint_exchange.c). */
#include "bus/events/startup/startup_impl.h"

/* Members are always expected back, since each one links with all others. */
static void dismiss_former_link(struct holt_events *events, const struct holt_record *record) {
  if (!record->is_continued) return;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_is_up(el->link) || el->joins_members || el->edge->boot == record->boot) continue;
    if (holt__id_of(el) == record->id) holt_link_note_moved(el->link);
  }
}

static bool read_record(const struct holt_events_link *from, struct holt_reader *in,
                        struct holt_record *record) {
  *record = (struct holt_record){.stored_ms = holt_env_now_ms(from->events->env), .source = from->edge->boot};
  record->id = holt_read_u64(in);
  record->generation = holt_read_u64(in);
  record->boot = holt_read_u64(in);
  record->age_ms = holt_read_u64(in);
  record->is_continued = holt_read_u8(in) != 0;
  record->checkpoint = holt_read_sized(in);
  if (record->checkpoint.len == 0 && holt_reader_left(in) > 0) record->withdrawn_wall_ms = holt_read_u64(in);
  if (in->failed || record->checkpoint.len > HOLT_RECORD_BYTES_MAX) return false;
  return record->generation <= HOLT_GENERATION_MAX && !holt__record_is_expired(from->events, record);
}

static bool is_newer(const struct holt_record *a, const struct holt_record *b) {
  return a->generation != b->generation ? a->generation > b->generation : a->boot > b->boot;
}

static void on_record(struct holt_events_link *from, struct holt_reader in) {
  struct holt_events *events = from->events;
  struct holt_exchange *exchange = &from->startup->exchange;
  struct holt_record record;
  if (!read_record(from, &in, &record)) return;
  if (record.id != holt__id_of(from) && !holt_link_may_all(from->link, HOLT_MAY_EMIT)) return;
  bool is_from_writer = record.boot == from->edge->boot && record.checkpoint.len > 0;
  bool is_for_us = record.id == holt_graph_id(events->overlay->name) && record.boot != events->boot;
  bool is_passing = false;
  const struct holt_record *known = holt__store_find(events, record.id);
  bool has_later_start = known != NULL && holt__records_show_later_start(&record, known);
  if (known != NULL && holt__withdrawal_compare(events, &record, known)) holt__resumption_contradict(events);
  if (known != NULL && !is_newer(&record, known)) {
    if (is_for_us && has_later_start && known->checkpoint.len > 0) holt__resumption_contradict(events);
    bool is_outdated = record.checkpoint.len > 0 && is_newer(known, &record);
    if (is_outdated && holt_link_has_spare_room(from->link, known->checkpoint.len))
      holt__record_send(from, known);
  } else if (is_for_us) {
    holt__own_record_take(from, &record);
  } else {
    if (is_from_writer)
      holt__witness_store(from, &record);
    else
      holt__store_put(events, &record);
    dismiss_former_link(events, &record);
    is_passing = true;
  }
  if (has_later_start) holt__withdrawal_note_later_start(events, record.id);
  bool is_of_former_start = is_for_us && holt__own_record_is_former(events, record.boot);
  if (is_of_former_start && !holt__has_rules(from)) holt__resumption_hear_testimony(events, in);
  if (record.id != holt__id_of(from) && !is_for_us) from->startup->has_relayed = true;
  if (record.checkpoint.len > 0 && record.id != holt__id_of(from)) exchange->has_checkpoints = true;
  if (record.boot == from->edge->boot) holt__record_confirm(from, record.generation, is_from_writer);
  if (is_from_writer) {
    exchange->is_closing = true;
    exchange->unconfirmed.serial = events->startup->store.serial;
    exchange->unconfirmed.generation = record.generation;
    events->startup->owes_confirmation = true;
  }
  holt__exchange_flush(events);
  if (!is_passing) return;
  holt__withdrawal_announce(events, record.id);
  holt__exchange_pass_ahead(events, record.id);
}

static void on_digest(struct holt_events_link *from, struct holt_reader in) {
  bool is_first = !from->startup->exchange.has_digest;
  holt__exchange_hear_digest(from, in);
  if (is_first && !from->startup->exchange.is_leaf) holt__withdrawal_meet_hub(from);
}

void holt__exchange_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in) {
  if (kind == HOLT_GOSSIP_RECORD) on_record(from, in);
  if (kind == HOLT_GOSSIP_DIGEST) on_digest(from, in);
  if (kind == HOLT_GOSSIP_STORED) holt__own_record_confirmed(from->events, in);
  if (kind == HOLT_GOSSIP_BATCH) holt_edge_say(from->edge, HOLT_GOSSIP_BATCH_ACK, holt_read_u64(&in));
  if (kind == HOLT_GOSSIP_BATCH_ACK) holt__exchange_hear_ack(from, holt_read_u64(&in));
  if (kind == HOLT_GOSSIP_UNRESUMED && holt__unresumed_hear(from, in))
    holt__resumption_contradict(from->events);
  if (kind == HOLT_GOSSIP_OUTDATED) holt__outdated_hear(from->events, in);
}
