/* pool.c - which of a member's clients serve a subject. They take turns, and other nodes hear only of the
 * first one that comes and the last one that goes. */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "events/events_impl.h"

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
  struct holt_service *service = holt_graph_serve_for_clients(bus->graph, holt_buf(subject, len));
  if (service == NULL) {
    if (!bus->relay.has_warned)
      holt_log(HOLT_LOG_WARN,
               "%s: its clients serve the most subjects there may be, so '%s' and further ones get no "
               "requests; let clients share subjects, or add members",
               bus->name, subject);
    bus->relay.has_warned = true;
    return NULL;
  }
  pool = holt_alloc(sizeof *pool);
  pool->service = service;
  holt_list_init(&pool->seats);
  holt_trie_add(&bus->relay.pools, subject, len, &pool->item);
  return pool;
}

static void take_seat(void *arg, const char *subject) {
  struct holt_relay_link *client = arg;
  bool may_serve = holt_link_may(client->link, HOLT_MAY_SERVE, subject, strlen(subject));
  if (!may_serve) holt_link_deny(client->link, HOLT_MAY_SERVE, subject, strlen(subject));
  struct holt_pool *pool = may_serve ? pool_of(client->bus, subject) : NULL;
  if (pool == NULL) return;
  struct holt_seat *seat = holt_alloc(sizeof *seat);
  *seat = (struct holt_seat){.pool = pool, .client = client};
  holt_list_push(&pool->seats, &seat->node);
  holt_list_push(&client->seats, &seat->of_client);
  pool->count++;
}

static void leave_all(struct holt_bus *bus, struct holt_list *seats) {
  for (struct holt_list *node; (node = holt_list_shift(seats)) != NULL;) {
    struct holt_seat *seat = HOLT_CONTAINER(node, struct holt_seat, of_client);
    struct holt_pool *pool = seat->pool;
    holt_list_remove(&seat->node);
    free(seat);
    if (--pool->count > 0) continue;
    holt_graph_unserve(bus->graph, pool->service);
    holt_trie_remove(&bus->relay.pools, &pool->item);
    free(pool);
  }
}

void holt__pools_leave(struct holt_relay_link *client) {
  leave_all(client->bus, &client->seats);
}

/* The new seats come first, so that a subject which stays is no news. */
void holt__pools_hear(struct holt_relay_link *client, struct holt_buf route) {
  struct holt_list old;
  holt_list_init(&old);
  holt_list_move(&old, &client->seats);
  if (holt_graph_read_services(route, client->boot, take_seat, client))
    leave_all(client->bus, &old);
  else
    holt_list_move(&client->seats, &old);
}

static bool is_tried(uint64_t boot, const uint64_t *tried, size_t count) {
  for (size_t i = 0; i < count; i++)
    if (tried[i] == boot) return true;
  return false;
}

struct holt_relay_link *holt__pool_next(struct holt_pool *pool, size_t size, const uint64_t *tried,
                                        size_t tried_count) {
  struct holt_relay_link *busy = NULL;
  for (size_t i = 0; i < pool->count && i < LOOKS_MAX; i++) {
    struct holt_list *first = holt_list_shift(&pool->seats);
    holt_list_push(&pool->seats, first);
    struct holt_relay_link *client = HOLT_CONTAINER(first, struct holt_seat, node)->client;
    if (is_tried(client->boot, tried, tried_count)) continue;
    int rc = holt_link_room(client->link, HOLT_LANE_CALL, size);
    if (rc == 0) return client;
    if (busy == NULL || rc != HOLT_ESTALLED) busy = client;
  }
  return busy;
}
