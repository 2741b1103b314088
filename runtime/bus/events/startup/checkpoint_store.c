/* checkpoint_store.c - each node keeps the newest checkpoint of each name, so a node finds its own at any
 * hub.
 *
 * - A closing node floods a *record* with its checkpoint (checkpoint.c). It waits briefly until a neighbour
 *   confirms that, since a proxy may discard the last bytes of a closed connection.
 * - A new session begins with the neighbour's own record, ahead of the events, and with a digest of all
 *   checkpoints. If the digests differ, or the neighbour has just started, it gets them all.
 * - The next start of that name floods a record without a checkpoint. So a start after a crash does not fetch
 *   what the crashed one has handled, and the former hub stops waiting for a node that runs elsewhere.
 * - A neighbour with rules gives and gets only its own record.
 *
 * Failures:
 * - A link is down or has no room: it gets the records later, in their order.
 * - A neighbour sends an outdated checkpoint: it gets the newer record back.
 * - Two running nodes have one name: neither leaves a checkpoint, since the wrong start could take it.
 * - The next start runs an older release, and takes nothing: its neighbour withdraws the checkpoint.
 * - A checkpoint is older than buffer_timeout, or the registry is full: it is forgotten, the oldest first. */
#include <stdlib.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "base/rand.h"
#include "bus/events/startup/startup_impl.h"

enum {
  RECORDS_MAX = 4096,
  BYTES_MAX = 1024 * 1024,
  RECORD_BYTES_MAX = 255 * 1024, /* It fits into a gossip message that travels in parts. */
  BATCH_BYTES = 32 * 1024,       /* A link that catches up gets so much in a tick. */
  CONFIRM_MS = 400,
  STALE_ROUTES_MS = 2000, /* For so long, routes may still lead to the former starts of this node. */
  TRANSIT_MS = 1000,      /* A record may seem this much younger than it is. */
};

struct record {
  struct holt_list node;
  uint64_t id;         /* The hash of the name. */
  uint64_t generation; /* The higher one is newer, and then the higher boot. */
  uint64_t boot;       /* The start that has written the record. */
  bool is_continued;   /* That start had taken the checkpoint of the one before. */
  uint64_t stored_ms;
  uint64_t age_ms;            /* Its age at `stored_ms`. */
  uint64_t serial;            /* Its position in the order of this registry. */
  uint64_t source;            /* The boot of the neighbour that has sent it, or 0. */
  struct holt_buf checkpoint; /* It is empty while the node runs. */
};

static struct record *record_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct record, node);
}

static uint64_t id_of(const struct holt_events_link *el) {
  return holt_graph_id(holt_link_name(el->link));
}

static uint64_t age_of(const struct holt_events *events, const struct record *record) {
  return holt_env_now_ms(events->env) - record->stored_ms + record->age_ms;
}

/* --- The store --------------------------------------------------------------------------------------- */

/* A record without a checkpoint has to outlast the buffers that other nodes keep for the former start. */
static bool is_expired(const struct holt_events *events, const struct record *record) {
  uint64_t lifetimes = record->checkpoint.len > 0 ? 1 : 2;
  return age_of(events, record) / lifetimes >= events->buffer_timeout_ms;
}

/* The graph knows a name only by the lower half of its hash. */
static const struct record *find(const struct holt_events *events, uint64_t id) {
  const struct record *record = holt_map_get(&events->startup->registry.by_id, (uint32_t)id);
  return record == NULL || is_expired(events, record) ? NULL : record;
}

static void forget(struct holt_registry *registry, struct record *record) {
  registry->bytes -= record->checkpoint.len;
  holt_map_remove(&registry->by_id, (uint32_t)record->id);
  holt_list_remove(&record->node);
  free(record);
}

static void trim(struct holt_events *events) {
  struct holt_registry *registry = &events->startup->registry;
  HOLT_LIST_EACH(&registry->records, node, next) {
    bool is_overfull = registry->by_id.count > RECORDS_MAX || registry->bytes > BYTES_MAX;
    if (!is_overfull && !is_expired(events, record_at(node))) return;
    forget(registry, record_at(node));
  }
}

static void store(struct holt_events *events, const struct record *given) {
  struct holt_registry *registry = &events->startup->registry;
  struct record *former = holt_map_get(&registry->by_id, (uint32_t)given->id);
  struct record *record = holt_alloc(sizeof *record + given->checkpoint.len);
  *record = *given;
  record->checkpoint.data = memcpy(record + 1, given->checkpoint.data, given->checkpoint.len);
  record->serial = ++registry->serial;
  registry->bytes += record->checkpoint.len;
  holt_list_push(&registry->records, &record->node);
  if (former != NULL) forget(registry, former);
  holt_map_set(&registry->by_id, (uint32_t)record->id, record);
  trim(events);
}

static uint64_t digest_of(const struct holt_events *events) {
  uint64_t digest = 0;
  HOLT_LIST_EACH(&events->startup->registry.records, node, next) {
    const struct record *record = record_at(node);
    if (record->checkpoint.len > 0 && !is_expired(events, record)) digest ^= holt_hash_u64(record->boot);
  }
  return digest;
}

/* --- Sending ----------------------------------------------------------------------------------------- */

static void send_record(struct holt_events_link *to, const struct record *record) {
  struct holt_writer body = {0};
  if (record->id != id_of(to) && !holt_link_may_all(to->link, HOLT_MAY_HEAR)) return;
  holt_write_u8(&body, HOLT_GOSSIP_RECORD);
  holt_write_u64(&body, record->id);
  holt_write_u64(&body, record->generation);
  holt_write_u64(&body, record->boot);
  holt_write_u64(&body, age_of(to->events, record));
  holt_write_u8(&body, record->is_continued);
  holt_write_sized(&body, record->checkpoint);
  holt_edge_gossip(to->edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static bool is_news_to(const struct holt_events_link *el, const struct record *record) {
  if (record->source == holt_link_boot(el->link) || is_expired(el->events, record)) return false;
  return record->checkpoint.len > 0 || record->serial > el->startup->records.session_from;
}

static void send_batch(struct holt_events_link *to) {
  struct holt_list *records = &to->events->startup->registry.records;
  struct holt_list *at = records;
  size_t bytes = 0;
  while (at->prev != records && record_at(at->prev)->serial > to->startup->records.sent) at = at->prev;
  for (; at != records && bytes < BATCH_BYTES; at = at->next) {
    const struct record *record = record_at(at);
    if (is_news_to(to, record)) {
      if (!holt_link_has_spare_room(to->link, record->checkpoint.len)) break;
      send_record(to, record);
      bytes += sizeof *record + record->checkpoint.len;
    }
    to->startup->records.sent = record->serial;
  }
  if (at != records) holt__start_ticking(to->events);
}

void holt__registry_flush(struct holt_events *events) {
  trim(events);
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->can_repair && holt_link_is_up(el->link)) send_batch(el);
  }
}

static void send_all(struct holt_events_link *to) {
  if (to->startup->records.gets_all) return;
  to->startup->records.gets_all = true;
  to->startup->records.sent = 0;
  send_batch(to);
}

void holt__registry_greet(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  if (!holt__can_repair(events)) return;
  if (holt_link_is_resumed(el->link)) {
    if (el->can_repair) send_batch(el);
    return;
  }
  const struct record *own = find(events, id_of(el));
  const struct holt_vertex *vertex = holt_graph_find(events->graph, holt_link_boot(el->link));
  el->can_repair = vertex != NULL && holt_graph_can_repair(vertex);
  el->was_elsewhere = el->can_repair || (own != NULL && own->checkpoint.len > 0);
  el->startup->records = (struct holt_registry_cursor){.sent = events->startup->registry.serial};
  el->startup->records.session_from = el->startup->records.sent;
  holt_edge_say(el->edge, HOLT_GOSSIP_DIGEST, digest_of(events));
  if (own != NULL && own->boot != holt_link_boot(el->link)) send_record(el, own);
  if (vertex == NULL) send_all(el);
}

/* --- This node's record ------------------------------------------------------------------------------ */

static struct record own_record(const struct holt_events *events, uint64_t generation) {
  return (struct record){.id = holt_graph_id(events->overlay->name),
                         .generation = generation,
                         .boot = events->boot,
                         .is_continued = events->life.is_continued,
                         .stored_ms = holt_env_now_ms(events->env),
                         .checkpoint = holt_buf_text("")};
}

static bool has_namesake(struct holt_events *events) {
  if (events->life.has_had_namesake) return true;
  if (holt_env_now_ms(events->env) < events->life.first_link_ms + STALE_ROUTES_MS) return false;
  for (const struct holt_vertex *other = NULL; (other = holt_graph_next(events->graph, other)) != NULL;) {
    if (other->boot == events->life.former_boot || other->way[HOLT_VIEW_ROUTES].hops == 0) continue;
    if (strcmp(other->name, events->overlay->name) == 0) return true;
  }
  return false;
}

static uint64_t event_count(const struct holt_events *events) {
  return events->stats.received + events->stats.repaired;
}

/* This node may not know the last generation of its name. So the new one is at least the time of day. */
void holt__registry_leave(struct holt_events *events) {
  struct holt_writer checkpoint = {0};
  bool is_outdated = !events->startup->registry.has_sent_own ||
                     events->startup->registry.own_event_count != event_count(events);
  if (!holt__can_repair(events) || !holt__has_listened(events) || !is_outdated) return;
  events->startup->registry.has_sent_own = true;
  events->startup->registry.own_event_count = holt__has_deliveries(events) ? UINT64_MAX : event_count(events);
  double wall_s = holt_env_wall_s(events->env);
  struct record record = own_record(events, wall_s > 0 ? (uint64_t)(wall_s * 1000) : 0);
  const struct record *former = find(events, record.id);
  if (former != NULL) record.generation = holt_max(record.generation, former->generation + 1);
  record.generation = holt_max(record.generation, events->startup->registry.own_generation + 1);
  events->startup->registry.own_generation = record.generation;
  if (has_namesake(events))
    record.is_continued = false;
  else
    holt__checkpoint_write(events, &checkpoint);
  record.checkpoint = holt_buf(checkpoint.data, checkpoint.len);
  HOLT_LIST_EACH(&events->links, node, next)
    send_record(HOLT_CONTAINER(node, struct holt_events_link, node), &record);
  holt_writer_free(&checkpoint);
}

static bool has_keeper(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->can_repair && holt_link_is_up(el->link) && el->edge->neighbour.last.hears_all) return true;
  }
  return false;
}

bool holt_events_hand_over(struct holt_events *events) {
  struct holt_registry *registry = &events->startup->registry;
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (!holt__has_listened(events) || !has_keeper(events)) return false;
  if (!registry->has_sent_own) {
    holt_overlay_seal(events->overlay);
    holt__registry_leave(events);
    registry->confirm_by_ms = now_ms + CONFIRM_MS;
  }
  return now_ms < registry->confirm_by_ms;
}

/* Returns the record to store. One from after this start is that of a namesake. */
static struct record take(struct holt_events_link *from, const struct record *record) {
  struct holt_events *events = from->events;
  uint64_t linked_for_ms = holt_env_now_ms(events->env) - events->life.first_link_ms;
  bool is_of_former_start =
      record->boot == events->life.former_boot || record->age_ms + TRANSIT_MS >= linked_for_ms;
  if (is_of_former_start)
    events->life.former_boot = record->boot;
  else
    events->life.has_had_namesake = true;
  if (record->checkpoint.len == 0) return *record;
  if (is_of_former_start) holt__checkpoint_continue(from, record->checkpoint, record->age_ms);
  struct record taken = own_record(events, record->generation + 1);
  taken.is_continued = is_of_former_start;
  return taken;
}

/* --- Hearing ----------------------------------------------------------------------------------------- */

/* Members are always expected back, since each one links with all others. */
static void dismiss_former_link(struct holt_events *events, const struct record *record) {
  if (!record->is_continued) return;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_is_up(el->link) || el->joins_members || el->edge->boot == record->boot) continue;
    if (id_of(el) == record->id) holt_link_note_moved(el->link);
  }
}

static bool read_record(const struct holt_events_link *from, struct holt_reader in, struct record *record) {
  *record = (struct record){.stored_ms = holt_env_now_ms(from->events->env), .source = from->edge->boot};
  record->id = holt_read_u64(&in);
  record->generation = holt_read_u64(&in);
  record->boot = holt_read_u64(&in);
  record->age_ms = holt_read_u64(&in);
  record->is_continued = holt_read_u8(&in) != 0;
  record->checkpoint = holt_read_sized(&in);
  if (in.failed || record->checkpoint.len > RECORD_BYTES_MAX) return false;
  return record->generation < UINT64_MAX && !is_expired(from->events, record);
}

static bool is_newer(const struct record *a, const struct record *b) {
  return a->generation != b->generation ? a->generation > b->generation : a->boot > b->boot;
}

static void on_record(struct holt_events_link *from, struct holt_reader in) {
  struct holt_events *events = from->events;
  struct record record;
  if (!read_record(from, in, &record)) return;
  if (record.id != id_of(from) && !holt_link_may_all(from->link, HOLT_MAY_EMIT)) return;
  if (record.boot == from->edge->boot) holt_edge_say(from->edge, HOLT_GOSSIP_STORED, record.generation);
  const struct record *known = find(events, record.id);
  if (known != NULL && !is_newer(&record, known)) {
    bool is_outdated = record.checkpoint.len > 0 && is_newer(known, &record);
    if (is_outdated && holt_link_has_spare_room(from->link, known->checkpoint.len)) send_record(from, known);
    return;
  }
  bool is_own = record.id == holt_graph_id(events->overlay->name);
  if (is_own && record.boot != events->boot) record = take(from, &record);
  store(events, &record);
  dismiss_former_link(events, &record);
  holt__registry_flush(events);
}

static void on_digest(struct holt_events_link *from, struct holt_reader in) {
  from->can_repair = true;
  if (!from->startup->records.gets_all && holt_read_u64(&in) != digest_of(from->events))
    send_all(from);
  else
    send_batch(from);
}

void holt__registry_link_synced(struct holt_events_link *el) {
  const struct record *known = find(el->events, id_of(el));
  if (el->can_repair || known == NULL || known->checkpoint.len == 0) return;
  struct record withdrawn = own_record(el->events, known->generation + 1);
  withdrawn.id = known->id;
  withdrawn.boot = el->edge->boot;
  withdrawn.is_continued = false;
  store(el->events, &withdrawn);
  holt__registry_flush(el->events);
}

void holt__registry_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in) {
  if (kind == HOLT_GOSSIP_RECORD)
    on_record(from, in);
  else if (kind == HOLT_GOSSIP_DIGEST)
    on_digest(from, in);
  else if (holt_read_u64(&in) == from->events->startup->registry.own_generation)
    from->events->startup->registry.confirm_by_ms = 0;
}

bool holt__registry_rules_out(const struct holt_events *events, const struct holt_vertex *listener,
                              const struct holt_wire_event *wire) {
  const struct record *record = find(events, listener->id);
  if (record == NULL) return false;
  if (record->boot == listener->boot)
    return holt__checkpoint_rules_out(events, record->checkpoint, record->id, wire);
  uint64_t known_for_ms = holt_env_now_ms(events->env) - listener->lsa[HOLT_LSA_INTEREST].first_ms;
  return record->is_continued && known_for_ms > age_of(events, record);
}

void holt__registry_free(struct holt_registry *registry) {
  HOLT_LIST_EACH(&registry->records, node, next) forget(registry, record_at(node));
  holt_map_free(&registry->by_id);
}
