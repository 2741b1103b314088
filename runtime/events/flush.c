/* flush.c - a round trip through the graph, behind the adverts (the echo algorithm of Chang, 1982).
 *
 * - A node that is asked for the first time asks its other neighbours, and answers when they all have. Asked
 *   again meanwhile, it answers at once.
 * - A link is asked once its adverts are exchanged. An older holt is not asked: it gets and sends everything.
 * - A member asks its clients in a roll call (fanout.c). A client without a member waits for the next one.
 * - A link breaks before its answer: the wave is incomplete, and the node that began it begins another. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

enum { WAVES_MAX = 4096, RETRY_MS = 20 };

struct holt_wave {
  struct holt_list node;
  uint64_t id;
  struct holt_bus_link *parent;     /* NULL: it is our own, or that link is lost */
  struct holt_map unasked, awaited; /* of links */
  uint64_t roll;                    /* the roll call that it waits for; 0: none */
  bool is_whole;
};

static void send_wave(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind, uint64_t id,
                      bool is_whole) {
  uint8_t body[10] = {(uint8_t)kind, [9] = is_whole};
  holt_put_u64(body + 1, id);
  holt__interest_hurry(bus);
  if (holt_graph_has_groups(bus->graph))
    holt__routes_hurry(bus); /* ROUTEs tell of members, and of the ways to them */
  holt__gossip_send(bus, bl, holt_buf(body, sizeof body));
}

static void end_callers(struct holt_list *callers, int status) {
  for (struct holt_list *node; (node = holt_list_shift(callers)) != NULL;) {
    struct holt_bus_flush *flush = HOLT_CONTAINER(node, struct holt_bus_flush, node);
    flush->cb(flush->arg, status);
  }
}

static void end_if_answered(struct holt_bus *bus, struct holt_wave *wave) {
  struct holt_flushes *flushes = &bus->flushes;
  if (wave->awaited.count > 0 || wave->roll != 0) return;
  holt_list_remove(&wave->node);
  flushes->wave_count--;
  if (wave->parent != NULL) send_wave(bus, wave->parent, HOLT_GOSSIP_FLUSHED, wave->id, wave->is_whole);
  if (wave == flushes->own) {
    if (wave->is_whole) end_callers(&flushes->riding, 0);
    flushes->own = NULL;
    holt_list_move(&flushes->waiting, &flushes->riding);
    if (!holt_list_is_empty(&flushes->waiting))
      holt_timer_start(&flushes->begin, wave->is_whole ? 0 : RETRY_MS);
  }
  holt_map_free(&wave->unasked);
  holt_map_free(&wave->awaited);
  free(wave);
}

static void ask(struct holt_bus *bus, struct holt_wave *wave, struct holt_bus_link *bl) {
  if (bl->neighbour.state == HOLT_SYNC_SYNCED)
    send_wave(bus, bl, HOLT_GOSSIP_FLUSH, wave->id, true);
  else if (bl->neighbour.state == HOLT_SYNC_OLD)
    holt_map_remove(&wave->awaited, (uintptr_t)bl);
  else
    holt_map_set(&wave->unasked, (uintptr_t)bl, bl);
}

static void begin_wave(struct holt_bus *bus, uint64_t id, struct holt_bus_link *parent) {
  struct holt_wave *wave = holt_alloc(sizeof *wave);
  *wave =
      (struct holt_wave){.id = id, .parent = parent, .roll = holt__fanout_call_roll(bus), .is_whole = true};
  holt_list_push(&bus->flushes.waves, &wave->node);
  bus->flushes.wave_count++;
  if (parent == NULL) bus->flushes.own = wave;
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    bool is_absent = !holt_link_is_up(bl->link) && !bus->is_client;
    if (bl == parent || is_absent || (HOLT_BUS_BUG(FLUSH_ONE_HOP) && parent != NULL)) continue;
    holt_map_set(&wave->awaited, (uintptr_t)bl, bl);
    ask(bus, wave, bl);
  }
  end_if_answered(bus, wave);
}

void holt__flush_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                      struct holt_reader *in) {
  uint64_t id = holt_read_u64(in);
  bool is_whole = holt_read_u8(in) != 0;
  struct holt_wave *wave = NULL;
  if (in->failed) return;
  if (kind == HOLT_GOSSIP_FLUSH && bus->is_client) {
    send_wave(bus, bl, HOLT_GOSSIP_FLUSHED, id, true);
    return;
  }
  HOLT_LIST_EACH(&bus->flushes.waves, node, next)
  if (HOLT_CONTAINER(node, struct holt_wave, node)->id == id)
    wave = HOLT_CONTAINER(node, struct holt_wave, node);
  if (kind == HOLT_GOSSIP_FLUSH && wave == NULL && bus->flushes.wave_count < WAVES_MAX) {
    begin_wave(bus, id, bl);
  } else if (kind == HOLT_GOSSIP_FLUSH) {
    send_wave(bus, bl, HOLT_GOSSIP_FLUSHED, id, wave != NULL);
  } else if (wave != NULL && holt_map_remove(&wave->awaited, (uintptr_t)bl) != NULL) {
    wave->is_whole = wave->is_whole && is_whole;
    end_if_answered(bus, wave);
  }
}

void holt__flush_link_ready(struct holt_bus *bus, struct holt_bus_link *bl) {
  HOLT_LIST_EACH(&bus->flushes.waves, node, next) {
    struct holt_wave *wave = HOLT_CONTAINER(node, struct holt_wave, node);
    if (holt_map_remove(&wave->unasked, (uintptr_t)bl) != NULL) ask(bus, wave, bl);
    end_if_answered(bus, wave);
  }
}

bool holt__flush_roll_ended(struct holt_bus *bus, uint64_t roll) {
  bool needs_next = false;
  HOLT_LIST_EACH(&bus->flushes.waves, node, next) {
    struct holt_wave *wave = HOLT_CONTAINER(node, struct holt_wave, node);
    needs_next = needs_next || wave->roll > roll;
    if (wave->roll == 0 || wave->roll > roll) continue;
    wave->roll = 0;
    end_if_answered(bus, wave);
  }
  return needs_next;
}

void holt__flush_link_lost(struct holt_bus *bus, struct holt_bus_link *bl) {
  const struct holt_vertex *vertex = holt_graph_find(bus->graph, bl->neighbour.last.boot);
  const struct holt_lsa *interest = vertex != NULL ? &vertex->lsa[HOLT_LSA_INTEREST] : NULL;
  bool is_leaf = interest != NULL && interest->version != 0 && interest->links.count <= 1;
  HOLT_LIST_EACH(&bus->flushes.waves, node, next) {
    struct holt_wave *wave = HOLT_CONTAINER(node, struct holt_wave, node);
    if (wave->parent == bl) {
      send_wave(bus, bl, HOLT_GOSSIP_FLUSHED, wave->id, false);
      wave->parent = NULL;
    }
    /* Clients may come and go all the time; the wave waits for no other node through them. */
    bool is_spared =
        (holt_map_remove(&wave->unasked, (uintptr_t)bl) != NULL || is_leaf) && !holt_link_is_up(bl->link);
    if (holt_map_remove(&wave->awaited, (uintptr_t)bl) != NULL && !is_spared) wave->is_whole = false;
    end_if_answered(bus, wave);
  }
}

/* --- Callers -------------------------------------------------------------------------------------- */

static void on_begin(void *arg) {
  struct holt_bus *bus = arg;
  struct holt_flushes *flushes = &bus->flushes;
  if (flushes->own != NULL || holt_list_is_empty(&flushes->waiting)) return;
  holt_list_move(&flushes->riding, &flushes->waiting);
  holt_graph_narrow(bus->graph, holt_env_now_ms(bus->env));
  begin_wave(bus, holt_env_random(bus->env), NULL);
}

void holt__flush_add(struct holt_bus *bus, struct holt_bus_flush *flush) {
  holt_list_push(&bus->flushes.waiting, &flush->node);
  if (!holt_timer_is_active(&bus->flushes.begin)) holt_timer_start(&bus->flushes.begin, 0);
}

int holt_bus_flush(struct holt_bus *bus, struct holt_bus_flush *flush) {
  if (bus->is_closed) return HOLT_ECLOSED;
  holt__flush_add(bus, flush);
  return 0;
}

void holt_bus_flush_cancel(struct holt_bus_flush *flush) {
  holt_list_remove(&flush->node);
}

const char *holt_bus_flush_awaited(const struct holt_bus *bus) {
  if (bus->flushes.own == NULL) return NULL;
  HOLT_LIST_EACH(&bus->links, node, next) {
    const struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (holt_map_get(&bus->flushes.own->awaited, (uintptr_t)bl) != NULL) return holt_link_label(bl->link);
  }
  return NULL;
}

void holt__flush_init(struct holt_bus *bus) {
  holt_list_init(&bus->flushes.waves);
  holt_list_init(&bus->flushes.waiting);
  holt_list_init(&bus->flushes.riding);
  holt_timer_init(&bus->flushes.begin, bus->env, on_begin, bus);
}

void holt__flush_close(struct holt_bus *bus) {
  holt_timer_stop(&bus->flushes.begin);
  end_callers(&bus->flushes.riding, HOLT_ECLOSED);
  end_callers(&bus->flushes.waiting, HOLT_ECLOSED);
}
