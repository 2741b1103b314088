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

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "consensus/server/broker/broker_impl.h"

enum { ENDED_MS = 2000, LOST_MS = 300000, ORPHAN_MS = 5000, WANTS_MAX = 131072, IDLE_MAX = 4096 };

/* --- Telling -------------------------------------------------------------------------------------- */

static void tell(struct holt_party *party, const struct holt_topic *topic) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_want_order order = {.number = topic->number, .pattern = holt_trie_pattern(&topic->item, room)};
  if (topic->is_told)
    holt_want_send(party->edge, &order);
  else
    holt_edge_say(party->edge, HOLT_GOSSIP_UNWANT, topic->number);
}

static void set_told(struct holt_broker *broker, struct holt_topic *topic, bool is_told) {
  if (topic->is_told == is_told || topic->pool != NULL) return;
  topic->is_told = is_told;
  HOLT_LIST_EACH(&broker->peers, node, next) {
    struct holt_party *party = HOLT_CONTAINER(node, struct holt_party, node);
    if (holt_link_joins_members(party->link)) tell(party, topic);
  }
}

void holt__topics_greet(struct holt_broker *broker, struct holt_party *party) {
  if (!holt_link_joins_members(party->link)) return;
  holt_edge_say(party->edge, HOLT_GOSSIP_RESET, HOLT_RESET_OF_MEMBER);
  HOLT_LIST_EACH(&broker->topics, node, next) {
    const struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->is_told) tell(party, topic);
  }
}

/* --- Topics --------------------------------------------------------------------------------------- */

static struct holt_topic *topic_for(struct holt_broker *broker, const struct holt_want_order *order) {
  const char *pattern = (const char *)order->pattern.data;
  bool is_group = (order->flags & HOLT_WANT_GROUP) != 0;
  for (struct holt_trie_item *item = holt_trie_exact(&broker->index, pattern, order->pattern.len);
       item != NULL; item = holt_trie_next(item)) {
    struct holt_topic *topic = HOLT_CONTAINER(item, struct holt_topic, item);
    if (topic->pool == NULL ? !is_group : is_group && topic->pool->group == order->group) return topic;
  }
  struct holt_topic *topic = holt_alloc(sizeof *topic);
  topic->number = ++broker->made;
  topic->made_ms = holt_env_now_ms(broker->env);
  holt_list_init(&topic->idle);
  holt_list_init(&topic->wants);
  holt_list_init(&topic->recent);
  holt_list_init(&topic->evicted);
  holt_list_push(&broker->topics, &topic->node);
  holt_trie_add(&broker->index, pattern, order->pattern.len, &topic->item);
  holt_events_tap(broker->events, &topic->subscription, &topic->item);
  if (is_group) topic->pool = holt_graph_join(broker->overlay->graph, order->group, order->pattern, true);
  return topic;
}

static void set_idle(struct holt_broker *broker, struct holt_topic *topic, bool is_idle) {
  if (is_idle != holt_list_is_empty(&topic->idle)) return;
  if (is_idle) {
    holt_list_push(&broker->idle, &topic->idle);
    broker->idle_count++;
    holt__sweep_later(broker);
  } else {
    holt_list_remove(&topic->idle);
    broker->idle_count--;
  }
}

static void end_topic(struct holt_broker *broker, struct holt_topic *topic) {
  set_idle(broker, topic, false);
  if (topic->pool != NULL) holt_graph_revoke(broker->overlay->graph, topic->pool);
  holt__recent_end(broker, topic);
  holt_events_untap(broker->events, &topic->subscription);
  holt_trie_remove(&broker->index, &topic->item);
  holt_list_remove(&topic->node);
  free(topic);
}

void holt__topics_sweep(struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->idle, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, idle);
    if (holt_env_now_ms(broker->env) < topic->until_ms && broker->idle_count <= IDLE_MAX) continue;
    set_told(broker, topic, false);
    set_idle(broker, topic, false);
    if (topic->standbys == 0) end_topic(broker, topic);
  }
}

void holt__topics_end(struct holt_broker *broker, bool only_pools) {
  HOLT_LIST_EACH(&broker->topics, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->pool != NULL || !only_pools) end_topic(broker, topic);
  }
}

/* --- Wants ---------------------------------------------------------------------------------------- */

/* The boot of the only client that the pool can choose; 0: it has none, or several. While the clients of a
 * closing member move, no other pool may be known yet, so its heirs count too. */
static uint64_t sole_of(const struct holt_broker *broker, const struct holt_topic *topic) {
  if (holt_overlay_is_closed(broker->overlay) && holt_env_now_ms(broker->env) < topic->until_ms) return 0;
  bool has_one = topic->wants.next == topic->wants.prev;
  if (!has_one && topic->staying != 1) return 0;
  HOLT_LIST_EACH(&topic->wants, node, next) {
    const struct holt_want *want = HOLT_CONTAINER(node, struct holt_want, node);
    if (has_one || !want->is_leaving) return holt_link_boot(want->party->link);
  }
  return 0;
}

/* The boot of the pool's only staying client that is heard while others are silent; else 0. */
static uint64_t sole_heard_of(const struct holt_topic *topic) {
  if (topic->silent == 0 || topic->silent + 1 != topic->staying) return 0;
  HOLT_LIST_EACH(&topic->wants, node, next) {
    const struct holt_want *want = HOLT_CONTAINER(node, struct holt_want, node);
    if (!want->is_leaving && !want->is_silent) return holt_link_boot(want->party->link);
  }
  return 0;
}

static void mark_if_silent(struct holt_broker *broker, const struct holt_topic *topic) {
  HOLT_ASSERT(topic->silent <= topic->staying);
  bool is_silent = topic->silent > 0 && topic->silent == topic->staying;
  holt_graph_mark(broker->overlay->graph, topic->pool, is_silent, sole_heard_of(topic));
}

void holt__topics_on_silence(void *broker, struct holt_edge *client, bool is_silent) {
  uint64_t number;
  void *value;
  for (size_t cursor = 0; holt_map_next(&holt__party_of(client)->wants, &cursor, &number, &value);) {
    struct holt_want *want = value;
    if (want->topic->pool == NULL || want->is_leaving) continue;
    want->topic->silent -= want->is_silent;
    want->is_silent = is_silent;
    want->topic->silent += want->is_silent;
    mark_if_silent(broker, want->topic);
  }
}

/* The wants of the topic have changed. */
static void review(struct holt_broker *broker, struct holt_topic *topic) {
  bool is_empty = holt_list_is_empty(&topic->wants);
  set_idle(broker, topic, is_empty);
  if (topic->pool == NULL) return;
  if (is_empty && topic->until_ms <= holt_env_now_ms(broker->env)) {
    end_topic(broker, topic);
    return;
  }
  holt_graph_weigh(broker->overlay->graph, topic->pool, topic->staying, sole_of(broker, topic));
  mark_if_silent(broker, topic);
}

static void end_want(struct holt_broker *broker, struct holt_want *want, uint64_t linger_ms) {
  if (want == NULL) return;
  struct holt_topic *topic = want->topic;
  uint64_t until_ms = holt_env_now_ms(broker->env) + linger_ms;
  if (!want->party->is_client)
    topic->standbys--;
  else if (!want->is_leaving)
    topic->staying--;
  topic->silent -= want->is_silent;
  holt_list_remove(&want->node);
  free(want);
  if (until_ms > topic->until_ms && topic->pool == NULL) topic->until_ms = until_ms;
  review(broker, topic);
}

static void add_heir(struct holt_broker *broker, struct holt_topic *topic, const struct holt_link *client) {
  uint64_t now = holt_env_now_ms(broker->env), boot = holt_link_boot(client);
  if (topic->heirs[0].boot != boot)
    topic->heirs[1] = now < topic->until_ms ? topic->heirs[0] : (struct holt_heir){0};
  topic->heirs[0] = (struct holt_heir){.boot = boot, .id = holt_graph_id(holt_link_name(client))};
  topic->until_ms = now + ORPHAN_MS;
}

void holt__topics_drop(struct holt_broker *broker, struct holt_party *party, bool is_lost) {
  uint64_t number, timeout_ms = broker->overlay->buffer_timeout_ms;
  uint64_t lost_ms = timeout_ms < LOST_MS ? timeout_ms : LOST_MS;
  void *value;
  for (size_t cursor = 0; holt_map_next(&party->wants, &cursor, &number, &value);) {
    struct holt_want *want = value;
    if (is_lost && want->topic->pool != NULL) add_heir(broker, want->topic, party->link);
    end_want(broker, want, is_lost ? lost_ms : ENDED_MS);
  }
  holt_map_free(&party->wants);
  party->is_live = false;
}

static bool may_want(struct holt_party *party, const struct holt_want_order *order) {
  const char *pattern = (const char *)order->pattern.data;
  size_t len = order->pattern.len;
  struct holt_err err;
  if (holt_subject_check(pattern, len, true, &err) != 0) return false;
  if ((order->flags & HOLT_WANT_GROUP) == 0) return true; /* the rules apply to each event */
  if (!party->is_client || len > HOLT_GROUP_PATTERN_MAX) return false;
  if (holt_link_may(party->link, HOLT_MAY_HEAR, pattern, len)) return true;
  holt_link_deny(party->link, HOLT_MAY_HEAR, pattern, len);
  return false;
}

static struct holt_want *want_new(struct holt_broker *broker, struct holt_party *party,
                                  const struct holt_want_order *order) {
  uint64_t now = holt_env_now_ms(broker->env);
  struct holt_topic *topic = topic_for(broker, order);
  struct holt_want *want = holt_alloc(sizeof *want);
  *want = (struct holt_want){.topic = topic,
                             .party = party,
                             .since_ms = now > order->age_ms ? now - order->age_ms : 0,
                             .is_leaving = (order->flags & HOLT_WANT_LEAVING) != 0};
  holt_list_init(&want->node);
  if (!party->is_client) {
    topic->standbys++;
    return want;
  }
  holt_list_push(&topic->wants, &want->node);
  topic->staying += !want->is_leaving;
  set_told(broker, topic, true);
  review(broker, topic);
  return want;
}

static void on_want(struct holt_broker *broker, struct holt_party *party, struct holt_reader *in) {
  struct holt_want_order order = {.number = holt_read_u64(in)};
  order.age_ms = holt_read_u64(in);
  order.flags = holt_read_u8(in);
  order.group = holt_read_u64(in);
  order.pattern = holt_read_bytes(in, holt_reader_left(in));
  if (in->failed || !may_want(party, &order)) return;
  bool is_counted = party->is_client && holt_map_get(&party->wants, order.number) == NULL;
  if (is_counted && party->wants.count >= WANTS_MAX) return;
  bool is_last = is_counted && party->wants.count == WANTS_MAX - 1;
  if (is_last && holt_log_limit_admits(&party->subscriptions_warning, holt_env_now_ms(broker->env)))
    holt_log(HOLT_LOG_WARN, "client '%s' has %d subscriptions, and further ones get no events; use wildcards",
             holt_link_name(party->link), WANTS_MAX);
  end_want(broker, holt_map_set(&party->wants, order.number, want_new(broker, party, &order)), 0);
}

void holt__topics_hear(struct holt_broker *broker, struct holt_party *party, enum holt_gossip_kind kind,
                       struct holt_reader *in) {
  if (!party->is_client && !holt_link_joins_members(party->link)) return;
  uint64_t linger_ms = party->is_client ? ENDED_MS : 0;
  if (kind == HOLT_GOSSIP_RESET) {
    holt__topics_drop(broker, party, false);
    party->has_greeted = !party->is_client;
  }
  if (kind == HOLT_GOSSIP_WANT) on_want(broker, party, in);
  if (kind == HOLT_GOSSIP_UNWANT)
    end_want(broker, holt_map_remove(&party->wants, holt_read_u64(in)), linger_ms);
}
