/* checkpoint_store.c - the newest record of each node name that this node has heard of.
 *
 * - A record has the checkpoint of a clean stop, or says that a later start has used that checkpoint up.
 * - The records are numbered in the order of their arrival, so that a link can continue where it was.
 * - A checkpoint is older than buffer_timeout, or the store is full: it is forgotten, the oldest first. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "bus/events/startup/startup_impl.h"

enum { RECORDS_MAX = 4096, BYTES_MAX = 32 * 1024 * 1024 };

uint64_t holt__wall_ms(const struct holt_events *events) {
  double wall_s = holt_env_wall_s(events->env);
  return wall_s > 0 ? (uint64_t)(wall_s * 1000) : 0;
}

uint64_t holt__record_age_ms(const struct holt_events *events, const struct holt_record *record) {
  return holt_env_now_ms(events->env) - record->stored_ms + record->age_ms;
}

/* A record without a checkpoint has to outlast the buffers that other nodes keep for the former start. */
bool holt__record_is_expired(const struct holt_events *events, const struct holt_record *record) {
  uint64_t lifetimes = record->checkpoint.len > 0 ? 1 : 2;
  return holt__record_age_ms(events, record) / lifetimes >= events->buffer_timeout_ms;
}

/* The graph knows a name only by the lower half of its hash. */
const struct holt_record *holt__store_find(const struct holt_events *events, uint64_t id) {
  const struct holt_record *record = holt_map_get(&events->startup->store.by_id, (uint32_t)id);
  return record == NULL || holt__record_is_expired(events, record) ? NULL : record;
}

static void forget(struct holt_record_store *store, struct holt_record *record) {
  store->bytes -= record->checkpoint.len;
  holt_map_remove(&store->by_id, (uint32_t)record->id);
  holt_list_remove(&record->node);
  free(record);
}

void holt__store_trim(struct holt_events *events) {
  struct holt_record_store *store = &events->startup->store;
  HOLT_LIST_EACH(&store->records, node, next) {
    bool is_overfull = store->by_id.count > RECORDS_MAX || store->bytes > BYTES_MAX;
    if (!is_overfull && !holt__record_is_expired(events, holt__record_at(node))) return;
    forget(store, holt__record_at(node));
  }
}

void holt__store_put(struct holt_events *events, const struct holt_record *given) {
  struct holt_record_store *store = &events->startup->store;
  struct holt_record *former = holt_map_get(&store->by_id, (uint32_t)given->id);
  struct holt_record *record = holt_alloc(sizeof *record + given->checkpoint.len);
  *record = *given;
  record->checkpoint.data = memcpy(record + 1, given->checkpoint.data, given->checkpoint.len);
  record->serial = ++store->serial;
  record->follows_checkpoint = former != NULL && (former->checkpoint.len > 0 || former->follows_checkpoint);
  record->origin_changes = holt__origins_changes(events->origins);
  store->bytes += record->checkpoint.len;
  holt_list_push(&store->records, &record->node);
  if (former != NULL) forget(store, former);
  holt_map_set(&store->by_id, (uint32_t)record->id, record);
  holt__store_trim(events);
}

uint64_t holt__store_digest(const struct holt_events *events) {
  uint64_t digest = 0;
  HOLT_LIST_EACH(&events->startup->store.records, node, next) {
    const struct holt_record *record = holt__record_at(node);
    if (record->checkpoint.len == 0 || holt__record_is_expired(events, record)) continue;
    digest ^= holt_hash_u64(record->boot);
  }
  return digest;
}

bool holt__store_rules_out(const struct holt_events *events, const struct holt_vertex *listener,
                           const struct holt_wire_event *wire) {
  const struct holt_record *record = holt__store_find(events, listener->id);
  if (record == NULL) return false;
  if (record->boot == listener->boot)
    return holt__checkpoint_rules_out(events, record->checkpoint, record->id, wire);
  uint64_t known_for_ms = holt_env_now_ms(events->env) - listener->lsa[HOLT_LSA_INTEREST].first_ms;
  return record->is_continued && known_for_ms > holt__record_age_ms(events, record);
}

void holt__store_free(struct holt_record_store *store) {
  HOLT_LIST_EACH(&store->records, node, next) forget(store, holt__record_at(node));
  holt_map_free(&store->by_id);
}
