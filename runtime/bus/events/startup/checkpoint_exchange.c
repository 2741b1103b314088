/* checkpoint_exchange.c - records travel between neighbours, so that a node finds its checkpoint at any hub.
 *
 * - A session begins with a digest of all checkpoints, and with the neighbour's own record. Both are ahead of
 *   the events.
 * - A *keeper* is a neighbour that gets the checkpoints of all nodes. Each one that listens at a port or
 *   relays is a keeper. So are two leaves without rules, which give the checkpoints back if this node
 *   restarts. With more of them, the traffic would grow with the number of leaves.
 * - A keeper also gets the last number of every origin. A listener that returns there learns from these
 *   numbers which events it lacks.
 * - Records and numbers travel in batches, and each batch waits until the one before it is acknowledged. The
 *   size adapts to the link, so that a call never queues behind much.
 * - The batches begin one round trip after the events. But a listener that waits at a restarted hub needs its
 *   checkpoint before its next event. So such a hub gets about 32 KiB of checkpoints at once, *ahead*.
 * - A closing node gets a confirmation of its record at once, and a second one when the other hubs have that
 *   record too. Otherwise its next start could reach one of them first.
 * - A neighbour whose rules limit events gives and gets only its own checkpoint.
 *
 * Failures:
 * - A link is down or has no room: it gets the records later, in their order. */
#include "base/bounds.h"
#include "base/log.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup_impl.h"
#include "net/link/outage.h"
#include "net/link/role.h"
#include "net/link/seeds.h"
#include "net/link/silence.h"

enum {
  KEEPING_LEAVES_MAX = 2,
  RECORD_HEAD_BYTES = 64, /* A record takes about so much of a link, besides its checkpoint. */
  BATCH_BYTES_MIN = 1024,
  BATCH_BYTES_MAX = 1024 * 1024,
  PROMPT_MS = 250, /* A batch should take no more than this beyond the shortest round trip. */
  AHEAD_BYTES_MAX = 32 * 1024,
};

/* The flags of a DIGEST. Release 0.9.0 sends no batches to a node without the first. */
enum { TAKES_BATCHES = 1, HAS_KEPT_LINK = 2, IS_LEAF = 4, ONLY_DIALS = 8 };

static struct holt_events_link *link_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt_events_link, node);
}

bool holt__has_rules(const struct holt_events_link *el) {
  return !holt_link_may_all(el->link, HOLT_MAY_HEAR) || !holt_link_may_all(el->link, HOLT_MAY_EMIT);
}

/* --- Sending ----------------------------------------------------------------------------------------- */

static bool may_have(const struct holt_events_link *el, const struct holt_record *record) {
  if (record->id == holt__id_of(el)) return true;
  return record->checkpoint.len > 0 ? !holt__has_rules(el) : holt_link_may_all(el->link, HOLT_MAY_HEAR);
}

void holt__record_send(struct holt_events_link *to, const struct holt_record *record) {
  struct holt_writer body = {0};
  if (!may_have(to, record)) return;
  holt_write_u8(&body, HOLT_GOSSIP_RECORD);
  holt_write_u64(&body, record->id);
  holt_write_u64(&body, record->generation);
  holt_write_u64(&body, record->boot);
  holt_write_u64(&body, holt__record_age_ms(to->events, record));
  holt_write_u8(&body, record->is_continued);
  holt_write_sized(&body, record->checkpoint);
  if (record->withdrawn_wall_ms > 0) holt_write_u64(&body, record->withdrawn_wall_ms);
  if (record->id == holt__id_of(to) && record->checkpoint.len > 0) holt__witness_lend(to, record, &body);
  holt_edge_gossip(to->edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

void holt__record_send_to_all(struct holt_events *events, const struct holt_record *record) {
  HOLT_LIST_EACH(&events->links, node, next) holt__record_send(link_at(node), record);
}

static bool is_news_to(const struct holt_events_link *el, const struct holt_record *record) {
  const struct holt_exchange *exchange = &el->startup->exchange;
  if (record->source == holt_link_boot(el->link) || !may_have(el, record)) return false;
  if (holt__record_is_expired(el->events, record)) return false;
  if (record->checkpoint.len > 0) return true;
  if (record->serial <= exchange->session_from) return false;
  return !exchange->is_leaf || exchange->has_checkpoints || record->id == holt__id_of(el);
}

/* Returns the bytes that were sent. The last record may exceed `bytes_max`. */
static size_t send_records(struct holt_events_link *to, size_t bytes_max) {
  struct holt_exchange *exchange = &to->startup->exchange;
  struct holt_list *records = &to->events->startup->store.records;
  struct holt_list *at = records;
  size_t bytes = 0;
  while (at->prev != records && holt__record_at(at->prev)->serial > exchange->sent) at = at->prev;
  for (; at != records && bytes < bytes_max; at = at->next) {
    const struct holt_record *record = holt__record_at(at);
    bool is_for_keepers = record->checkpoint.len > 0 && record->id != holt__id_of(to);
    if (is_for_keepers && !exchange->is_keeper) {
      exchange->lacks_from = holt_min(exchange->lacks_from, record->serial);
    } else if (is_news_to(to, record)) {
      if (!holt_link_has_spare_room(to->link, record->checkpoint.len)) break;
      holt__record_send(to, record);
      bytes += RECORD_HEAD_BYTES + record->checkpoint.len;
      if (is_for_keepers) exchange->has_checkpoints = true;
    }
    exchange->sent = record->serial;
  }
  if (at == records) exchange->sent = to->events->startup->store.serial;
  return bytes;
}

static void send_batch(struct holt_events_link *to) {
  struct holt_exchange *exchange = &to->startup->exchange;
  struct holt_batch *batch = &exchange->batch;
  if (!exchange->has_digest || !holt_link_is_up(to->link) || batch->is_in_flight) return;
  size_t bytes = send_records(to, batch->bytes_max);
  bool gets_last_numbers = exchange->is_keeper && exchange->has_checkpoints;
  if (gets_last_numbers && bytes < batch->bytes_max)
    bytes += holt__high_water_marks_catch_up(to, batch->bytes_max - bytes);
  if (bytes > 0) {
    batch->is_in_flight = true;
    batch->is_full = bytes >= batch->bytes_max;
    batch->sent_ms = holt_env_now_ms(to->events->env);
    holt_edge_say(to->edge, HOLT_GOSSIP_BATCH, ++batch->number);
    return;
  }
  exchange->acknowledged = exchange->sent;
  if (exchange->sent < to->events->startup->store.serial) holt__start_ticking(to->events);
}

/* A batch that was not full proves nothing about the link, whose speed may change while it is idle. */
static void on_batch_acknowledged(struct holt_events_link *from, uint64_t number) {
  struct holt_exchange *exchange = &from->startup->exchange;
  struct holt_batch *batch = &exchange->batch;
  if (!batch->is_in_flight || number != batch->number) return;
  uint64_t round_trip_ms = holt_env_now_ms(from->events->env) - batch->sent_ms;
  batch->round_trip_min_ms = holt_min(batch->round_trip_min_ms, round_trip_ms);
  if (batch->is_full && round_trip_ms < batch->round_trip_min_ms + PROMPT_MS)
    batch->bytes_max = holt_min(2 * batch->bytes_max, BATCH_BYTES_MAX);
  else
    batch->bytes_max = holt_max(batch->bytes_max / 2, BATCH_BYTES_MIN);
  batch->is_in_flight = false;
  exchange->acknowledged = exchange->sent;
  send_batch(from);
}

/* --- Ahead of the batches ---------------------------------------------------------------------------- */

static bool is_hub(const struct holt_events_link *el) {
  return el->startup->exchange.is_keeper && !el->startup->exchange.is_leaf;
}

/* This copy is not acknowledged, so a later batch sends the record again. */
static void send_ahead(struct holt_events_link *to, const struct holt_record *record) {
  struct holt_exchange *exchange = &to->startup->exchange;
  if (exchange->ahead_bytes == 0 || record->checkpoint.len == 0 || !is_news_to(to, record)) return;
  if (!holt_link_has_spare_room(to->link, record->checkpoint.len)) return;
  holt__record_send(to, record);
  exchange->ahead_bytes -= holt_min(exchange->ahead_bytes, RECORD_HEAD_BYTES + record->checkpoint.len);
  exchange->has_checkpoints = true;
}

void holt__exchange_pass_ahead(struct holt_events *events, uint64_t id) {
  const struct holt_record *record = holt__store_find(events, id);
  if (record == NULL || record->checkpoint.len == 0) return;
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = link_at(node);
    if (!holt_link_is_up(el->link) || el->startup->exchange.sent >= record->serial) continue;
    if (holt__id_of(el) == id && record->boot != holt_link_boot(el->link))
      holt__record_send(el, record);
    else if (is_hub(el))
      send_ahead(el, record);
  }
}

/* --- Keepers ----------------------------------------------------------------------------------------- */

static void make_keeper(struct holt_events_link *el) {
  struct holt_exchange *exchange = &el->startup->exchange;
  exchange->is_keeper = true;
  exchange->sent = holt_min(exchange->sent, exchange->lacks_from - 1);
  exchange->lacks_from = UINT64_MAX;
}

/* A leaf stays a keeper until its link breaks. That spares copies to ever new leaves. */
static void choose_keeping_leaves(struct holt_events *events) {
  size_t count = 0;
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_exchange *exchange = &link_at(node)->startup->exchange;
    if (!exchange->is_leaf || !exchange->is_keeper) continue;
    exchange->is_keeper = holt_link_is_up(link_at(node)->link);
    if (exchange->is_keeper) count++;
  }
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = link_at(node);
    if (count >= KEEPING_LEAVES_MAX) return;
    if (!el->startup->exchange.is_leaf || el->startup->exchange.is_keeper) continue;
    if (!holt_link_is_up(el->link) || holt__has_rules(el)) continue;
    make_keeper(el);
    count++;
  }
}

static bool is_heard_keeper(const struct holt_events_link *el) {
  return el->startup->exchange.is_keeper && holt_link_is_up(el->link) && !holt_link_is_silent(el->link);
}

bool holt__exchange_has_unsent(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = link_at(node);
    if (is_heard_keeper(el) && el->startup->exchange.sent < events->startup->store.serial) return true;
  }
  return false;
}

void holt__record_confirm(struct holt_events_link *to, uint64_t generation, bool is_spreading) {
  uint8_t body[10] = {HOLT_GOSSIP_STORED};
  holt_put_u64(body + 1, generation);
  body[9] = is_spreading;
  holt_edge_gossip(to->edge, holt_buf(body, sizeof body));
}

static void confirm_records(struct holt_events *events) {
  if (!events->startup->owes_confirmation) return;
  events->startup->owes_confirmation = false;
  uint64_t acknowledged = UINT64_MAX;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_exchange *exchange = &link_at(node)->startup->exchange;
    bool is_awaited = is_heard_keeper(link_at(node)) && !exchange->is_leaf && !exchange->is_closing;
    if (is_awaited) acknowledged = holt_min(acknowledged, exchange->acknowledged);
  }
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_exchange *exchange = &link_at(node)->startup->exchange;
    if (exchange->unconfirmed.serial > acknowledged) {
      events->startup->owes_confirmation = true;
    } else if (exchange->unconfirmed.serial != 0) {
      holt__record_confirm(link_at(node), exchange->unconfirmed.generation, false);
      exchange->unconfirmed.serial = 0;
    }
  }
}

void holt__exchange_hear_ack(struct holt_events_link *from, uint64_t batch_number) {
  on_batch_acknowledged(from, batch_number);
  confirm_records(from->events);
}

/* --- Sessions ---------------------------------------------------------------------------------------- */

/* A link that has been replaced leads nowhere, so a leaf that has moved is still a leaf. */
static uint8_t role_of(const struct holt_events *events) {
  size_t link_count = 0;
  if (holt_links_is_listening(events->overlay->links) || holt_links_is_member(events->overlay->links))
    return 0;
  HOLT_LIST_EACH(&events->links, node, next)
    if (!holt_link_is_replaced(link_at(node)->link)) link_count++;
  return link_count <= 1 ? ONLY_DIALS | IS_LEAF : ONLY_DIALS;
}

static void send_digest(struct holt_events_link *to, bool has_kept_link) {
  uint8_t body[10] = {HOLT_GOSSIP_DIGEST};
  to->startup->exchange.told_role = role_of(to->events);
  holt_put_u64(body + 1, holt__store_digest(to->events));
  body[9] = TAKES_BATCHES | to->startup->exchange.told_role;
  if (has_kept_link) body[9] |= HAS_KEPT_LINK;
  holt_edge_gossip(to->edge, holt_buf(body, sizeof body));
}

void holt__exchange_flush(struct holt_events *events) {
  holt__store_trim(events);
  choose_keeping_leaves(events);
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = link_at(node);
    uint8_t told_role = holt_link_is_up(el->link) ? el->startup->exchange.told_role : 0;
    if (told_role != 0 && (told_role & ~role_of(events)) != 0) send_digest(el, true);
    send_batch(el);
  }
  confirm_records(events);
}

void holt_events_note_listening(struct holt_events *events) {
  holt__exchange_flush(events);
}

void holt__exchange_greet(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  if (!holt__can_repair(events)) return;
  if (holt_link_is_resumed(el->link)) {
    el->startup->exchange.batch.is_in_flight = false; /* Its acknowledgement may have been dropped. */
    holt__exchange_flush(events);
    return;
  }
  const struct holt_record *own = holt__store_find(events, holt__id_of(el));
  const struct holt_vertex *vertex = holt_graph_find(events->graph, holt_link_boot(el->link));
  el->was_elsewhere = holt__is_in_graph(el) || (own != NULL && own->checkpoint.len > 0);
  bool is_dialled = holt_link_is_given(el->link);
  bool is_known_hub = is_dialled || is_hub(el);
  el->startup->exchange = (struct holt_exchange){.sent = events->startup->store.serial,
                                                 .session_from = events->startup->store.serial,
                                                 .lacks_from = UINT64_MAX,
                                                 .batch.round_trip_min_ms = UINT64_MAX};
  send_digest(el, el->edge->boot != 0);
  if (own != NULL && own->boot != holt_link_boot(el->link)) holt__record_send(el, own);
  if (vertex != NULL) return; /* A neighbour that is in the graph has not just started. */
  /* A node that this one dials, or that has relayed, is probably a hub. Others may be slow devices. */
  el->startup->exchange.ahead_bytes =
      is_dialled || el->startup->has_relayed ? AHEAD_BYTES_MAX : BATCH_BYTES_MIN;
  if (!is_known_hub) return;
  HOLT_LIST_EACH(&events->startup->store.records, node, next)
    if (holt__record_at(node) != own) send_ahead(el, holt__record_at(node));
}

/* The handshake cannot tell release 0.8 from a later one, but its DIGEST has no flags. */
static void warn_of_unsupported(const struct holt_events_link *el) {
  holt_log(HOLT_LOG_WARN,
           "%s: peer '%s' runs a release before 0.9.0, which is not supported, so events may be lost or "
           "repeated; upgrade it (docs/run/upgrade.md)",
           el->events->overlay->name, holt_link_name(el->link));
}

void holt__exchange_hear_digest(struct holt_events_link *from, struct holt_reader in) {
  struct holt_exchange *exchange = &from->startup->exchange;
  uint64_t digest = holt_read_u64(&in);
  uint8_t flags = holt_read_u8(&in);
  if (!exchange->has_digest) {
    if (in.failed) warn_of_unsupported(from);
    exchange->has_digest = true;
    exchange->has_kept_link = (flags & HAS_KEPT_LINK) != 0;
    exchange->batch.bytes_max = BATCH_BYTES_MIN;
    if (digest != 0) exchange->has_checkpoints = true;
    if (digest != holt__store_digest(from->events)) exchange->lacks_from = 1;
  }
  exchange->is_leaf = (flags & IS_LEAF) != 0;
  exchange->only_dials = (flags & ONLY_DIALS) != 0;
  if (!exchange->is_leaf && !holt__has_rules(from)) make_keeper(from);
  holt__exchange_flush(from->events);
}
