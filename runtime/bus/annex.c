/* annex.c - how a member offers the subjects of its clients to other nodes.
 *
 * An annex is a word (routes.c) of a node that does not exist: its only neighbour is the member, which takes
 * the calls for it. So every release finds the way, and the distance is that of the clients. (Compare the
 * pseudonodes and extended LSPs of IS-IS, RFC 5311.)
 *
 * - A subject stays in one annex for as long as any client serves it. A change sends only that annex.
 * - An empty annex stays, and is filled again. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "bus/bus_impl.h"

#define ANNEXES_MAX 2048
#define WORD_MAX    4096
#define WORD_HEAD   (8 + 8 + 1 + HOLT_NAME_MAX + 2 + 2 + 8) /* at most, before the subjects */
#define BOOT_MASK   0x616e6e6578000000u                     /* part of the protocol */
#define SUFFIX      "/clients"

struct holt_annex {
  struct holt_list roomy;  /* in annexes->roomy while any subject fits */
  struct holt_list untold; /* in annexes->untold while it has changed */
  struct holt_list pools;
  size_t index, count, bytes;
  uint64_t version;
};

uint64_t holt__annex_boot(uint64_t member, size_t index) {
  return member ^ BOOT_MASK ^ index;
}

bool holt__annex_is_of(uint64_t member, uint64_t boot) {
  return (member ^ BOOT_MASK ^ boot) < ANNEXES_MAX;
}

bool holt__route_is_annex(const struct holt_route *route) {
  return route->neighbour_count == 1 && holt__annex_is_of(route->neighbours[0], route->boot);
}

/* --- Filling -------------------------------------------------------------------------------------- */

static void changed(struct holt_bus *bus, struct holt_annex *annex) {
  struct holt_annexes *annexes = &bus->relay.annexes;
  size_t most = bus->frame_max < WORD_MAX ? bus->frame_max : WORD_MAX;
  if (WORD_HEAD + annex->bytes + 1 + HOLT_SUBJECT_MAX > most)
    holt_list_remove(&annex->roomy);
  else if (holt_list_is_empty(&annex->roomy))
    holt_list_push(&annexes->roomy, &annex->roomy);
  if (holt_list_is_empty(&annex->untold)) holt_list_push(&annexes->untold, &annex->untold);
  holt__routes_annex_changed(bus);
}

static struct holt_annex *annex_new(struct holt_annexes *annexes) {
  struct holt_annex *annex = holt_alloc(sizeof *annex);
  holt_list_init(&annex->roomy);
  holt_list_init(&annex->untold);
  holt_list_init(&annex->pools);
  annex->index = annexes->count++;
  annexes->all = holt_realloc(annexes->all, annexes->count * sizeof(struct holt_annex *));
  annexes->all[annex->index] = annex;
  return annex;
}

bool holt__annex_add(struct holt_bus *bus, struct holt_pool *pool) {
  struct holt_annexes *annexes = &bus->relay.annexes;
  bool has_room = !holt_list_is_empty(&annexes->roomy);
  if (!has_room && annexes->count == ANNEXES_MAX) {
    if (!annexes->has_warned)
      holt_log(HOLT_LOG_WARN,
               "%s: its clients serve the most subjects there may be, so '%s' and further ones get no "
               "requests; let clients share subjects, or add members",
               bus->name, pool->subject);
    annexes->has_warned = true;
    return false;
  }
  pool->annex = has_room ? HOLT_CONTAINER(annexes->roomy.next, struct holt_annex, roomy) : annex_new(annexes);
  holt_list_push(&pool->annex->pools, &pool->annex_node);
  pool->annex->count++;
  pool->annex->bytes += 1 + pool->len;
  changed(bus, pool->annex);
  return true;
}

void holt__annex_remove(struct holt_bus *bus, struct holt_pool *pool) {
  holt_list_remove(&pool->annex_node);
  pool->annex->count--;
  pool->annex->bytes -= 1 + pool->len;
  changed(bus, pool->annex);
}

/* --- Telling -------------------------------------------------------------------------------------- */

uint64_t holt__annex_version(const struct holt_bus *bus, size_t index) {
  const struct holt_annex *annex = bus->relay.annexes.all[index];
  return holt_list_is_empty(&annex->untold) ? annex->version : 0;
}

void holt__annex_write(const struct holt_bus *bus, size_t index, struct holt_writer *out) {
  const struct holt_annex *annex = bus->relay.annexes.all[index];
  struct holt_wire_route wire = {.boot = holt__annex_boot(bus->boot, index),
                                 .version = annex->version,
                                 .neighbour_count = 1,
                                 .subject_count = (uint16_t)annex->count};
  snprintf(wire.name, sizeof wire.name, "%.*s" SUFFIX, (int)(sizeof wire.name - sizeof SUFFIX), bus->name);
  holt_wire_route_write(out, &wire);
  holt_write_u64(out, bus->boot);
  HOLT_LIST_EACH(&annex->pools, node, next)
  holt_write_text8(out, HOLT_CONTAINER(node, struct holt_pool, annex_node)->subject);
}

bool holt__annex_write_news(struct holt_bus *bus, struct holt_writer *out) {
  struct holt_list *node = holt_list_shift(&bus->relay.annexes.untold);
  if (node == NULL) return false;
  struct holt_annex *annex = HOLT_CONTAINER(node, struct holt_annex, untold);
  annex->version++;
  holt__annex_write(bus, annex->index, out);
  return true;
}

void holt__annexes_each(const struct holt_bus *bus, void (*cb)(void *arg, const char *subject), void *arg) {
  for (size_t i = 0; i < bus->relay.annexes.count; i++) {
    HOLT_LIST_EACH(&bus->relay.annexes.all[i]->pools, node, next)
    cb(arg, HOLT_CONTAINER(node, struct holt_pool, annex_node)->subject);
  }
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__annexes_init(struct holt_bus *bus) {
  holt_list_init(&bus->relay.annexes.roomy);
  holt_list_init(&bus->relay.annexes.untold);
}

void holt__annexes_free(struct holt_bus *bus) {
  for (size_t i = 0; i < bus->relay.annexes.count; i++) free(bus->relay.annexes.all[i]);
  free(bus->relay.annexes.all);
}
