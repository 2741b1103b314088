/* interest.c - this node's advert.
 *
 * - A new pattern is sent at once, as a delta. So is a neighbour that wants everything, and its end.
 * - The key of an ended subscription stays for one or two sweeps: scripts often subscribe again.
 * - More than KEYS_MAX keys: all patterns are widened to fewer words, until they fit.
 * - A node that closes keeps its keys, so that its neighbours keep events for its next start. */
#include "base/rand.h"
#include "bus/bus_impl.h"

enum {
  KEYS_MAX = HOLT_ADVERT_KEYS_MAX / 2, /* the other half lets sweeps be rare */
  SWEEP_MS = 2000,
  GROUP_MS = 1000, /* for which buses of a group make up for an advert that has not arrived */
  WRITES_MAX = 16,
};

static uint64_t key_of(const struct holt_trie_item *item, unsigned depth) {
  char pattern[HOLT_SUBJECT_MAX + 1];
  return holt_key_of(holt_trie_pattern(item, pattern), depth);
}

/* A timer would keep a program alive that has no links. */
void holt__interest_arm(struct holt_bus *bus, struct holt_timer *timer, uint64_t delay_ms) {
  if (bus->link_count == 0)
    holt_timer_stop(timer);
  else if (!holt_timer_is_active(timer))
    holt_timer_start(timer, delay_ms);
}

/* Empties the map. */
static struct holt_set take_keys(struct holt_map *map) {
  struct holt_set set = {0};
  uint64_t key;
  void *value;
  for (size_t cursor = 0; holt_map_next(map, &cursor, &key, &value);) holt_set_append(&set, key);
  holt_map_free(map);
  holt_set_sort(&set);
  return set;
}

/* --- Sending -------------------------------------------------------------------------------------- */

static struct holt_set neighbour_changes(struct holt_bus *bus) {
  struct holt_set now = {0};
  bool has_any = bus->adverts.is_full;
  HOLT_LIST_EACH(&bus->links, node, next) {
    const struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (HOLT_BUS_BUG(IGNORE_OLD_NODES) && bl->gossip.state == HOLT_PARTNER_OLD) continue;
    if (holt__gossip_is_known(bus, bl) && holt__strays_is_idle(bus, bl)) continue;
    if (holt__gossip_is_known(bus, bl) && now.count + 2 < HOLT_WIRE_NEIGHBOURS_MAX) {
      holt_set_append(&now, bl->gossip.boot);
      if (bl->gossip.former != 0) holt_set_append(&now, bl->gossip.former);
    } else if (holt_link_is_for_us(bl->link)) {
      has_any = true;
    }
  }
  if (has_any) holt_set_append(&now, HOLT_ANY_NODE);
  holt_set_sort(&now);
  struct holt_set changes = holt_set_xor(&now, &bus->interest.own.neighbours);
  holt_set_free(&now);
  return changes;
}

/* Neighbours that go can wait, and so can all while one of them wants everything. */
static bool is_urgent(const struct holt_advert *own, const struct holt_advert *delta) {
  if (own->version == 0 || delta->keys.count > 0 || holt_set_find(&delta->neighbours, HOLT_ANY_NODE) >= 0)
    return true;
  return holt_set_find(&own->neighbours, HOLT_ANY_NODE) < 0 &&
         !holt_set_is_subset(&delta->neighbours, &own->neighbours);
}

static void publish(struct holt_bus *bus, bool may_wait) {
  struct holt_interest *interest = &bus->interest;
  struct holt_advert *own = &interest->own;
  if (bus->is_client) {
    interest->is_due = false;
    holt__uplink_tell(bus);
    return;
  }
  struct holt_advert delta = {.boot = own->boot, .version = own->version + 1, .id = own->id};
  delta.keys = take_keys(&interest->toggled);
  if (interest->has_new_links || !may_wait) delta.neighbours = neighbour_changes(bus);
  interest->is_due = interest->has_new_links = false;
  if (is_urgent(own, &delta) || (delta.neighbours.count > 0 && !may_wait)) {
    struct holt_writer body = {0};
    holt__advert_apply(&bus->adverts, own, &delta);
    holt__advert_write(&body, &delta, true);
    holt__gossip_spread(bus, NULL, holt_buf(body.data, body.len));
    holt_writer_free(&body);
  } else if (delta.neighbours.count > 0) {
    holt__interest_arm(bus, &interest->later, SWEEP_MS);
  }
  if (interest->widened_version > own->version) interest->widened_version = own->version;
  holt_set_free(&delta.keys);
  holt_set_free(&delta.neighbours);
}

void holt__interest_hurry(struct holt_bus *bus) {
  if (bus->interest.is_due) publish(bus, true);
}

static void on_announce(void *arg) {
  holt__interest_hurry(arg);
}

static void on_later(void *arg) {
  struct holt_bus *bus = arg;
  if (!bus->is_closed) publish(bus, false);
}

static void announce_soon(struct holt_bus *bus) {
  struct holt_interest *interest = &bus->interest;
  interest->is_due = true;
  holt_env_post(bus->env, &interest->announce);
  if (interest->group == NULL) return;
  interest->widened_ms = holt_env_now_ms(bus->env);
  interest->widened_version = interest->own.version + 1;
  if (holt_list_is_empty(&interest->widened)) holt_list_push(&interest->group->widened, &interest->widened);
}

void holt_bus_announce(struct holt_bus *bus) {
  struct holt_interest *interest = &bus->interest;
  uint64_t now = holt_env_now_ms(bus->env);
  if (interest->written_ms != now) interest->writes = 0;
  interest->written_ms = now;
  if (!interest->is_due || interest->writes++ >= WRITES_MAX) return;
  publish(bus, true);
  holt_links_flush(bus->node_links);
}

void holt__interest_links_changed(struct holt_bus *bus) {
  holt__branches_reset(bus);
  holt__adverts_tidy_later(bus);
  if (bus->link_count == 0) holt_timer_stop(&bus->interest.later);
  if (bus->link_count == 0 || bus->interest.ended > 0)
    holt__interest_arm(bus, &bus->interest.sweep, SWEEP_MS);
  bus->interest.has_new_links = true;
  announce_soon(bus);
}

/* --- Keys ----------------------------------------------------------------------------------------- */

/* The keys of all subscriptions and topics, with as many words as fit. */
static struct holt_set live_keys(struct holt_bus *bus) {
  struct holt_map keys = {0};
  for (bus->interest.depth = HOLT_KEY_WORDS;; bus->interest.depth--) {
    HOLT_LIST_EACH(&bus->subs.all, node, next) {
      holt_map_set(&keys, key_of(&HOLT_CONTAINER(node, struct holt_sub, node)->item, bus->interest.depth),
                   bus);
      if (keys.count > KEYS_MAX) break;
    }
    HOLT_LIST_EACH(&bus->leaves.topics, node, next) {
      holt_map_set(&keys, key_of(&HOLT_CONTAINER(node, struct holt_topic, node)->item, bus->interest.depth),
                   bus);
      if (keys.count > KEYS_MAX) break;
    }
    if (keys.count <= KEYS_MAX) return take_keys(&keys);
    holt_map_free(&keys);
  }
}

static void sweep(struct holt_bus *bus, bool may_linger) {
  struct holt_interest *interest = &bus->interest;
  struct holt_set keys = live_keys(bus), lingering = take_keys(&interest->lingering);
  interest->ended = may_linger && lingering.count <= KEYS_MAX ? lingering.count : 0;
  for (size_t i = 0; i < interest->ended; i++) holt_set_append(&keys, lingering.items[i]);
  if (interest->ended > 0) holt__interest_arm(bus, &interest->sweep, SWEEP_MS);
  holt_set_sort(&keys);
  struct holt_set changes = holt_set_xor(&keys, &interest->own.keys);
  holt_map_free(&interest->toggled);
  for (size_t i = 0; i < changes.count; i++) holt_map_set(&interest->toggled, changes.items[i], bus);
  holt_set_free(&changes);
  holt_set_free(&lingering);
  holt_set_free(&keys);
  publish(bus, true);
}

/* A sweep looks at every subscription: of very many, a good part has to have ended. */
static bool is_worth_sweeping(const struct holt_bus *bus) {
  const struct holt_interest *interest = &bus->interest;
  return !bus->is_closed &&
         interest->ended > (interest->subscriptions > KEYS_MAX ? interest->subscriptions / 16 : 0);
}

static void on_sweep(void *arg) {
  if (is_worth_sweeping(arg)) sweep(arg, true);
}

void holt__interest_narrow(struct holt_bus *bus) {
  if (is_worth_sweeping(bus)) sweep(bus, false);
}

void holt__interest_add(struct holt_bus *bus, const struct holt_trie_item *item) {
  struct holt_interest *interest = &bus->interest;
  if (bus->is_client) {
    announce_soon(bus);
    return;
  }
  uint64_t key = key_of(item, interest->depth);
  interest->subscriptions++;
  if (holt_set_find(&interest->own.keys, key) >= 0) return;
  holt_map_set(&interest->toggled, key, bus);
  announce_soon(bus);
  if (interest->own.keys.count + interest->toggled.count > HOLT_ADVERT_KEYS_MAX) sweep(bus, false);
}

void holt__interest_remove(struct holt_bus *bus, const struct holt_trie_item *item) {
  struct holt_interest *interest = &bus->interest;
  if (bus->is_client) return;
  interest->subscriptions--;
  interest->ended++;
  holt_map_set(&interest->lingering, key_of(item, interest->depth), bus);
  holt__interest_arm(bus, &interest->sweep, SWEEP_MS);
}

/* --- Groups --------------------------------------------------------------------------------------- */

void holt_bus_join(struct holt_bus *bus, struct holt_bus_group *group) {
  if (group->widened.next == NULL) holt_list_init(&group->widened);
  bus->interest.group = group;
}

bool holt__interest_is_behind(struct holt_bus *bus) {
  if (bus->interest.group == NULL) return false;
  HOLT_LIST_EACH(&bus->interest.group->widened, node, next) {
    const struct holt_interest *other = HOLT_CONTAINER(node, struct holt_interest, widened);
    const struct holt_advert *known = holt_map_get(&bus->adverts.by_boot, other->own.boot);
    if (holt_env_now_ms(bus->env) - other->widened_ms > GROUP_MS)
      holt_list_remove(node);
    else if (known != NULL && known->version < other->widened_version)
      return true;
  }
  return false;
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__interest_init(struct holt_bus *bus) {
  struct holt_interest *interest = &bus->interest;
  interest->own.boot = bus->boot;
  interest->own.id = (uint32_t)holt_hash_bytes(0, bus->name, bus->name_len);
  interest->depth = HOLT_KEY_WORDS;
  holt_list_init(&interest->widened);
  holt_post_init(&interest->announce, on_announce, bus);
  holt_timer_init(&interest->later, bus->env, on_later, bus);
  holt_timer_init(&interest->sweep, bus->env, on_sweep, bus);
}

void holt__interest_free(struct holt_bus *bus) {
  struct holt_interest *interest = &bus->interest;
  holt_list_remove(&interest->widened);
  holt_post_cancel(&interest->announce);
  holt_timer_stop(&interest->later);
  holt_timer_stop(&interest->sweep);
  holt_map_free(&interest->toggled);
  holt_map_free(&interest->lingering);
  holt_set_free(&interest->own.keys);
  holt_set_free(&interest->own.neighbours);
}
