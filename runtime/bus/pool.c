/* pool.c - which of a member's clients serve a subject. They take turns, and other nodes hear only of the
 * first one that comes and the last one that goes. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/bus_impl.h"

#define LOOKS_MAX (2 * HOLT_CALL_TRIES_MAX) /* clients that one call looks at */

struct holt_pool *holt__pools_find(const struct holt_bus *bus, struct holt_buf subject) {
  struct holt_trie_item *item = holt_trie_exact(&bus->relay.pools, (const char *)subject.data, subject.len);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct holt_pool, item);
}

/* NULL: the subject cannot be offered. */
static struct holt_pool *pool_of(struct holt_bus *bus, const char *subject) {
  struct holt_pool *pool = holt__pools_find(bus, holt_buf_text(subject));
  size_t len = strlen(subject);
  struct holt_err err;
  if (pool != NULL) return pool;
  if (holt_subject_check(subject, len, false, &err) != 0) return NULL;
  pool = holt_alloc(sizeof *pool + len + 1);
  holt_list_init(&pool->seats);
  pool->len = len;
  memcpy(pool->subject, subject, len + 1);
  if (!holt__annex_add(bus, pool)) {
    free(pool);
    return NULL;
  }
  holt_trie_add(&bus->relay.pools, subject, len, &pool->item);
  return pool;
}

static void leave(struct holt_bus *bus, struct holt_seat *seat) {
  struct holt_pool *pool = seat->pool;
  holt_list_remove(&seat->node);
  if (--pool->count > 0) return;
  holt__annex_remove(bus, pool);
  holt_trie_remove(&bus->relay.pools, &pool->item);
  free(pool);
}

/* The new seats come first, so that a subject which stays is no news. */
void holt__pools_set(struct holt_relay_link *client, char *const *subjects, size_t count) {
  struct holt_seat *seats = count == 0 ? NULL : holt_alloc(count * sizeof *seats);
  size_t taken = 0;
  for (size_t i = 0; i < count; i++) {
    struct holt_pool *pool = pool_of(client->bus, subjects[i]);
    if (pool == NULL) continue;
    seats[taken] = (struct holt_seat){.pool = pool, .client = client};
    holt_list_push(&pool->seats, &seats[taken++].node);
    pool->count++;
  }
  for (size_t i = 0; i < client->seat_count; i++) leave(client->bus, &client->seats[i]);
  free(client->seats);
  client->seats = seats;
  client->seat_count = taken;
}

struct holt_relay_link *holt__pool_next(struct holt_pool *pool, size_t size, const uint64_t *tried,
                                        size_t tried_count) {
  struct holt_relay_link *busy = NULL;
  for (size_t i = 0; i < pool->count && i < LOOKS_MAX; i++) {
    struct holt_list *first = holt_list_shift(&pool->seats);
    holt_list_push(&pool->seats, first);
    struct holt_relay_link *client = HOLT_CONTAINER(first, struct holt_seat, node)->client;
    if (holt__is_tried(client->boot, tried, tried_count)) continue;
    int rc = holt_link_room(client->link, HOLT_LANE_CALL, size);
    if (rc == 0) return client;
    if (busy == NULL || rc != HOLT_ESTALLED) busy = client;
  }
  return busy;
}
