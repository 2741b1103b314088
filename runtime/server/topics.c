/* topics.c - the subscriptions of a member's clients, counted by pattern and group.
 *
 * - The first want of a pattern makes a topic, whose key joins the member's advert. Further ones cost the
 *   graph nothing.
 * - A member tells its topics to its neighbours that are members, as a client tells its subscriptions. They
 *   stand by: they keep the events of these topics, and do not pass the wants on.
 * - A topic outlives its last want for a moment, and for minutes if a link broke: the client may return here.
 *   Beyond IDLE_MAX the oldest ends early.
 * - No member stands by for a topic of a group. It ends with its last want, or ORPHAN_MS after a link broke.
 */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "events/events_impl.h"
#include "link/role.h"

enum { ENDED_MS = 2000, LOST_MS = 300000, ORPHAN_MS = 5000, WANTS_MAX = 131072, IDLE_MAX = 4096 };
enum { RESET_RELEASES = 1 }; /* a flag in the RESET of a member: it knows RELEASED */

/* --- Telling -------------------------------------------------------------------------------------- */

void holt__want_send(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_want_order *order) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_WANT);
  holt_write_u64(&body, order->number);
  holt_write_u64(&body, order->age_ms);
  holt_write_u8(&body, order->flags);
  holt_write_u64(&body, order->group);
  holt_write_bytes(&body, order->pattern.data, order->pattern.len);
  holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

void holt__fanout_say(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                      uint64_t number) {
  uint8_t body[10] = {(uint8_t)kind, [9] = 1};
  holt_put_u64(body + 1, number);
  holt__gossip_send(bus, bl, holt_buf(body, kind == HOLT_GOSSIP_FLUSH ? 10 : 9));
}

static void tell(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_topic *topic) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_want_order order = {.number = topic->number, .pattern = holt_trie_pattern(&topic->item, room)};
  if (topic->is_told)
    holt__want_send(bus, bl, &order);
  else
    holt__fanout_say(bus, bl, HOLT_GOSSIP_UNWANT, topic->number);
}

static void set_told(struct holt_bus *bus, struct holt_topic *topic, bool is_told) {
  if (topic->is_told == is_told || topic->pool != NULL) return;
  topic->is_told = is_told;
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (holt_link_joins_members(bl->link)) tell(bus, bl, topic);
  }
}

void holt__topics_greet(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (!holt_link_joins_members(bl->link)) return;
  holt__fanout_say(bus, bl, HOLT_GOSSIP_RESET, RESET_RELEASES);
  HOLT_LIST_EACH(&bus->leaves.topics, node, next) {
    const struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->is_told) tell(bus, bl, topic);
  }
}

/* --- Topics --------------------------------------------------------------------------------------- */

static struct holt_topic *topic_for(struct holt_bus *bus, const struct holt_want_order *order) {
  struct holt_leaves *leaves = &bus->leaves;
  const char *pattern = (const char *)order->pattern.data;
  bool is_group = (order->flags & HOLT_WANT_GROUP) != 0;
  for (struct holt_trie_item *item = holt_trie_exact(&leaves->index, pattern, order->pattern.len);
       item != NULL; item = holt_trie_next(item)) {
    struct holt_topic *topic = HOLT_CONTAINER(item, struct holt_topic, item);
    if (topic->pool == NULL ? !is_group : is_group && topic->pool->group == order->group) return topic;
  }
  struct holt_topic *topic = holt_alloc(sizeof *topic);
  topic->number = ++leaves->made;
  topic->made_ms = holt_env_now_ms(bus->env);
  holt_list_init(&topic->idle);
  holt_list_init(&topic->wants);
  holt_list_init(&topic->recent);
  holt_list_push(&leaves->topics, &topic->node);
  holt_trie_add(&leaves->index, pattern, order->pattern.len, &topic->item);
  leaves->topic_count++;
  bus->was_heard = true;
  holt_graph_subscribe(bus->graph, &topic->subscription, &topic->item);
  if (is_group) topic->pool = holt_graph_join(bus->graph, order->group, order->pattern, true);
  bus->groups.pool_count += is_group;
  return topic;
}

static void set_idle(struct holt_bus *bus, struct holt_topic *topic, bool is_idle) {
  if (is_idle != holt_list_is_empty(&topic->idle)) return;
  if (is_idle) {
    holt_list_push(&bus->leaves.idle, &topic->idle);
    bus->leaves.idle_count++;
    holt__fanout_sweep_later(bus);
  } else {
    holt_list_remove(&topic->idle);
    bus->leaves.idle_count--;
  }
}

static void end_topic(struct holt_bus *bus, struct holt_topic *topic) {
  set_idle(bus, topic, false);
  if (topic->pool != NULL) holt_graph_quit(bus->graph, topic->pool);
  bus->groups.pool_count -= topic->pool != NULL;
  holt__recent_clear(bus, topic);
  holt_graph_unsubscribe(bus->graph, &topic->subscription, holt_env_now_ms(bus->env));
  holt_trie_remove(&bus->leaves.index, &topic->item);
  holt_list_remove(&topic->node);
  bus->leaves.topic_count--;
  free(topic->evicted);
  free(topic);
}

void holt__topics_sweep(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.idle, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, idle);
    if (holt_env_now_ms(bus->env) < topic->until_ms && bus->leaves.idle_count <= IDLE_MAX) continue;
    set_told(bus, topic, false);
    set_idle(bus, topic, false);
    if (topic->standbys == 0) end_topic(bus, topic);
  }
}

void holt__topics_end_pools(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.topics, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->pool != NULL) end_topic(bus, topic);
  }
}

void holt__topics_free(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.topics, node, next)
  end_topic(bus, HOLT_CONTAINER(node, struct holt_topic, node));
}

/* --- Wants ---------------------------------------------------------------------------------------- */

/* The boot of the only client that the pool can choose; 0: it has none, or several. While the clients of a
 * closing member move, no other pool may be known yet, so its heirs count too. */
static uint64_t sole_of(const struct holt_bus *bus, const struct holt_topic *topic) {
  if (bus->is_closed && holt_env_now_ms(bus->env) < topic->until_ms) return 0;
  bool has_one = topic->wants.next == topic->wants.prev;
  if (!has_one && topic->staying != 1) return 0;
  HOLT_LIST_EACH(&topic->wants, node, next) {
    const struct holt_want *want = HOLT_CONTAINER(node, struct holt_want, node);
    if (has_one || !want->is_leaving) return holt_link_boot(want->bl->link);
  }
  return 0;
}

static void end_want(struct holt_bus *bus, struct holt_want *want, uint64_t linger_ms) {
  if (want == NULL) return;
  struct holt_topic *topic = want->topic;
  uint64_t until_ms = holt_env_now_ms(bus->env) + linger_ms;
  if (!want->bl->is_leaf)
    topic->standbys--;
  else if (!want->is_leaving)
    topic->staying--;
  holt_list_remove(&want->node);
  free(want);
  if (until_ms > topic->until_ms && topic->pool == NULL) topic->until_ms = until_ms;
  bool is_empty = holt_list_is_empty(&topic->wants);
  if (topic->pool != NULL && is_empty && topic->until_ms <= holt_env_now_ms(bus->env)) {
    end_topic(bus, topic);
    return;
  }
  set_idle(bus, topic, is_empty);
  if (topic->pool != NULL) holt_graph_weigh(bus->graph, topic->pool, topic->staying, sole_of(bus, topic));
}

static void end_wants(struct holt_bus *bus, struct holt_bus_link *bl, uint64_t linger_ms) {
  uint64_t number;
  void *want;
  for (size_t cursor = 0; holt_map_next(&bl->leaf.wants, &cursor, &number, &want);)
    end_want(bus, want, linger_ms);
  holt_map_free(&bl->leaf.wants);
  bl->leaf.is_live = false;
}

void holt__topics_link_lost(struct holt_bus *bus, struct holt_bus_link *bl) {
  uint64_t number;
  void *want;
  for (size_t cursor = 0; holt_map_next(&bl->leaf.wants, &cursor, &number, &want);) {
    struct holt_topic *topic = ((struct holt_want *)want)->topic;
    if (topic->pool == NULL) continue;
    if (topic->heirs[0].boot != holt_link_boot(bl->link))
      topic->heirs[1] = holt_env_now_ms(bus->env) < topic->until_ms ? topic->heirs[0] : (struct holt_heir){0};
    topic->heirs[0] =
        (struct holt_heir){.boot = holt_link_boot(bl->link), .id = holt_graph_id(holt_link_name(bl->link))};
    topic->until_ms = holt_env_now_ms(bus->env) + ORPHAN_MS;
  }
  end_wants(bus, bl, bus->buffer_timeout_ms < LOST_MS ? bus->buffer_timeout_ms : LOST_MS);
}

static bool may_want(struct holt_bus_link *bl, const struct holt_want_order *order) {
  const char *pattern = (const char *)order->pattern.data;
  size_t len = order->pattern.len;
  struct holt_err err;
  if (holt_subject_check(pattern, len, true, &err) != 0) return false;
  if ((order->flags & HOLT_WANT_GROUP) == 0) return true; /* the rules apply to each event */
  if (!bl->is_leaf || len > HOLT_GROUP_PATTERN_MAX) return false;
  if (holt_link_may(bl->link, HOLT_MAY_HEAR, pattern, len)) return true;
  holt_link_deny(bl->link, HOLT_MAY_HEAR, pattern, len);
  return false;
}

static struct holt_want *want_new(struct holt_bus *bus, struct holt_bus_link *bl,
                                  const struct holt_want_order *order) {
  uint64_t now = holt_env_now_ms(bus->env);
  struct holt_topic *topic = topic_for(bus, order);
  struct holt_want *want = holt_alloc(sizeof *want);
  *want = (struct holt_want){.topic = topic,
                             .bl = bl,
                             .since_ms = now > order->age_ms ? now - order->age_ms : 0,
                             .is_leaving = (order->flags & HOLT_WANT_LEAVING) != 0};
  holt_list_init(&want->node);
  if (!bl->is_leaf) {
    topic->standbys++;
    return want;
  }
  holt_list_push(&topic->wants, &want->node);
  topic->staying += !want->is_leaving;
  set_idle(bus, topic, false);
  set_told(bus, topic, true);
  if (topic->pool != NULL) holt_graph_weigh(bus->graph, topic->pool, topic->staying, sole_of(bus, topic));
  return want;
}

static void on_want(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_reader *in) {
  struct holt_want_order order = {.number = holt_read_u64(in)};
  order.age_ms = holt_read_u64(in);
  order.flags = holt_read_u8(in);
  order.group = holt_read_u64(in);
  order.pattern = holt_read_bytes(in, holt_reader_left(in));
  if (in->failed || !may_want(bl, &order)) return;
  bool is_new = holt_map_get(&bl->leaf.wants, order.number) == NULL;
  if (is_new && bl->is_leaf && bl->leaf.wants.count >= WANTS_MAX) return;
  if (is_new && bl->is_leaf && bl->leaf.wants.count == WANTS_MAX - 1)
    holt_log(HOLT_LOG_WARN, "client '%s' has %d subscriptions, and further ones get no events; use wildcards",
             holt_link_name(bl->link), WANTS_MAX);
  end_want(bus, holt_map_set(&bl->leaf.wants, order.number, want_new(bus, bl, &order)), 0);
}

void holt__topics_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                       struct holt_reader *in) {
  if (!bl->is_leaf && !holt_link_joins_members(bl->link)) return;
  uint64_t linger_ms = bl->is_leaf ? ENDED_MS : 0;
  if (kind == HOLT_GOSSIP_RESET) {
    end_wants(bus, bl, ENDED_MS);
    bl->leaf.releases = (holt_read_u64(in) & RESET_RELEASES) != 0;
  }
  if (kind == HOLT_GOSSIP_WANT) on_want(bus, bl, in);
  if (kind == HOLT_GOSSIP_UNWANT)
    end_want(bus, holt_map_remove(&bl->leaf.wants, holt_read_u64(in)), linger_ms);
}
