/* recent.c - the latest events of a member's topics.
 *
 * - A client that connects names the last number that it has of each origin. It gets the later events of its
 *   topics that were emitted after it subscribed, in the order in which they reached this member.
 * - An event goes after HOLT_RECENT_MS, or when there are too many. Its topic remembers the numbers of
 *   EVICTED_MAX origins, or of EVICTED_MIN once all topics have MEMBER_EVICTED. A client that lacks them
 *   reports a gap. If it lacks more, the member warns. */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/set.h"
#include "consensus/server/broker/broker_impl.h"

enum {
  COUNT_MAX = 32768,
  MEMBER_BYTES = 16 * 1024 * 1024,
  SWEEP_MS = 1000,
  EVICTED_MIN = 16,
  EVICTED_MAX = HOLT_POSITIONS_MAX,
  MEMBER_EVICTED = 16384,
  LOSSES_BYTES = 16 * 1024, /* of one message */
};

/* Events of one origin that a topic has let go. */
struct holt_evicted {
  struct holt_list node; /* in topic->evicted */
  struct holt_wire_range range;
  uint64_t count;
  uint64_t born_ms, kept_ms; /* of the last */
  uint64_t logged_from;      /* The restart log has had all of them, from this position on; 0: it has not. */
};

/* --- Keeping -------------------------------------------------------------------------------------- */

void holt__sweep_later(struct holt_broker *broker) {
  if (!holt_overlay_is_closed(broker->overlay) && !holt_timer_is_active(&broker->sweep))
    holt_timer_start(&broker->sweep, SWEEP_MS);
}

static void let_go(struct holt_broker *broker, struct holt_recent *recent) {
  broker->recent_count--;
  broker->recent_bytes -= recent->msg->len;
  holt_list_remove(&recent->node);
  holt_list_remove(&recent->of_owner);
  holt_msg_release(recent->msg);
  free(recent);
}

static void displace_oldest(struct holt_broker *broker, struct holt_topic *topic) {
  struct holt_evicted *oldest = HOLT_CONTAINER(holt_list_shift(&topic->evicted), struct holt_evicted, node);
  topic->displaced.boot = oldest->range.boot;
  topic->displaced.number = oldest->range.to;
  topic->displaced.born_ms = oldest->born_ms;
  topic->displaced.count += oldest->count;
  holt_map_remove(&topic->evicted_by_boot, oldest->range.boot);
  broker->evicted_count--;
  free(oldest);
}

static struct holt_evicted *evicted_of(struct holt_broker *broker, struct holt_topic *topic,
                                       const struct holt_msg *msg) {
  struct holt_wire_event event;
  struct holt_evicted *evicted = holt_map_get(&topic->evicted_by_boot, msg->tag[0]);
  if (evicted != NULL) return evicted;
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0) return NULL;
  size_t count_max = broker->evicted_count < MEMBER_EVICTED ? EVICTED_MAX : EVICTED_MIN;
  if (topic->evicted_by_boot.count >= count_max) displace_oldest(broker, topic);
  evicted = holt_alloc(sizeof *evicted);
  evicted->range = holt_range_of(event.boot, event.origin, event.sequence);
  holt_list_push(&topic->evicted, &evicted->node);
  holt_map_set(&topic->evicted_by_boot, event.boot, evicted);
  broker->evicted_count++;
  return evicted;
}

static void evict(struct holt_broker *broker, struct holt_recent *recent) {
  if (recent->is_owed) holt__lose(broker, recent->msg);
  struct holt_evicted *evicted =
      recent->topic != NULL ? evicted_of(broker, recent->topic, recent->msg) : NULL;
  if (evicted != NULL && (evicted->count == 0 || recent->logged_at == 0))
    evicted->logged_from = recent->logged_at;
  if (evicted != NULL && recent->msg->tag[1] >= evicted->range.to) {
    evicted->range.to = recent->msg->tag[1];
    evicted->born_ms = recent->msg->born_ms;
    evicted->kept_ms = recent->kept_ms;
    evicted->count++;
    holt_list_remove(&evicted->node);
    holt_list_push(&recent->topic->evicted, &evicted->node);
  }
  let_go(broker, recent);
}

void holt__recent_trim(struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->recent, node, next) {
    struct holt_recent *recent = HOLT_CONTAINER(node, struct holt_recent, node);
    bool is_old = holt_env_now_ms(broker->env) >= recent->kept_ms + HOLT_RECENT_MS;
    if (!is_old && broker->recent_count <= COUNT_MAX && broker->recent_bytes <= MEMBER_BYTES) return;
    evict(broker, recent);
  }
}

void holt__recent_keep(struct holt_broker *broker, struct holt_recent event) {
  struct holt_recent *recent = holt_alloc(sizeof *recent);
  *recent = event;
  recent->log_end = holt_events_logged(broker->events).end;
  recent->kept_ms = holt_env_now_ms(broker->env);
  holt_list_push(&broker->recent, &recent->node);
  holt_list_push(event.topic != NULL ? &event.topic->recent : &broker->parked, &recent->of_owner);
  broker->recent_count++;
  broker->recent_bytes += holt_msg_retain(event.msg)->len;
  holt__sweep_later(broker);
  holt__recent_trim(broker);
}

void holt__recent_expire(struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->parked, node, next)
    evict(broker, HOLT_CONTAINER(node, struct holt_recent, of_owner));
}

void holt__recent_clear(struct holt_broker *broker, struct holt_list *list) {
  HOLT_LIST_EACH(list, node, next) let_go(broker, HOLT_CONTAINER(node, struct holt_recent, of_owner));
}

void holt__recent_end(struct holt_broker *broker, struct holt_topic *topic) {
  holt__recent_clear(broker, &topic->recent);
  while (topic->evicted_by_boot.count > 0) displace_oldest(broker, topic);
  holt_map_free(&topic->evicted_by_boot);
}

/* --- A client returns ----------------------------------------------------------------------------- */

struct replay {
  struct holt_catch_up client;
  struct holt_set matches; /* an event is kept once for each of its topics, with one match */
  struct holt_map events;  /* by their match */
  struct holt_summaries losses;
};

static bool lacks(const struct replay *replay, uint64_t boot, uint64_t number) {
  return holt__catch_up_lacks(&replay->client, boot, number);
}

/* They are flagged: the client may have had these events from another member. */
static void tell_losses(const struct holt_party *client, struct holt_summaries *losses) {
  while (losses->count > 0) {
    struct holt_writer body = {0};
    holt_summaries_write(
        losses, client->edge->frame_max < LOSSES_BYTES ? client->edge->frame_max : LOSSES_BYTES, &body);
    holt_summaries_flag_backlog(body.data, body.len);
    if (body.len > 0)
      holt_edge_send(client->edge, HOLT_LANE_BUS, HOLT_WIRE_DROPPED, holt_buf(body.data, body.len));
    holt_writer_free(&body);
  }
  holt_summaries_free(losses);
}

/* A client names only its latest origins. If it has later events, it has had the displaced ones. */
static bool lacks_displaced(const struct replay *replay, const struct holt_topic *topic) {
  if (!lacks(replay, topic->displaced.boot, topic->displaced.number)) return false;
  if (replay->client.positions.count < HOLT_POSITIONS_MAX) return true;
  HOLT_LIST_EACH(&topic->evicted, node, next) {
    const struct holt_wire_range *range = &HOLT_CONTAINER(node, struct holt_evicted, node)->range;
    bool is_named = holt_map_get(&replay->client.positions, range->boot) != NULL;
    if (is_named && !lacks(replay, range->boot, range->to)) return false;
  }
  return true;
}

static void warn_of_displaced(const struct replay *replay, const struct holt_topic *topic,
                              struct holt_buf pattern) {
  struct holt_broker *broker = replay->client.broker;
  if (!holt_log_limit_admits(&broker->displaced_warning, holt_env_now_ms(broker->env))) return;
  holt_log(HOLT_LOG_WARN,
           "%s: client '%s' gets no 'gap' for up to %llu events on '%.*s' that it has missed, because this "
           "member remembers only their last %zu publishers; after any 'gap', the client should fetch again "
           "all state that it derives from these events",
           broker->overlay->name, holt_link_name(replay->client.party->link),
           (unsigned long long)topic->displaced.count, (int)pattern.len, (const char *)pattern.data,
           topic->evicted_by_boot.count);
}

static void gather(struct replay *replay, const struct holt_want *want) {
  const struct holt_topic *topic = want->topic;
  struct holt_link *link = replay->client.party->link;
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&topic->item, room);
  bool may_hear = holt_link_may(link, HOLT_MAY_HEAR, (const char *)pattern.data, pattern.len);
  for (struct holt_list *at = topic->evicted.prev; may_hear && at != &topic->evicted; at = at->prev) {
    const struct holt_evicted *evicted = HOLT_CONTAINER(at, struct holt_evicted, node);
    if (evicted->kept_ms <= want->since_ms) break;
    if (holt__catch_up_covers(&replay->client, evicted->logged_from)) continue;
    if (replay->losses.count == HOLT_SUMMARIES_MAX) tell_losses(replay->client.party, &replay->losses);
    if (evicted->born_ms > want->since_ms && lacks(replay, evicted->range.boot, evicted->range.to))
      holt__add_loss(&replay->losses, &evicted->range, evicted->count);
  }
  bool was_wanted = may_hear && topic->displaced.born_ms > want->since_ms;
  if (was_wanted && lacks_displaced(replay, topic)) warn_of_displaced(replay, topic, pattern);
  for (struct holt_list *at = topic->recent.prev; at != &topic->recent; at = at->prev) {
    struct holt_recent *recent = HOLT_CONTAINER(at, struct holt_recent, of_owner);
    struct holt_msg *msg = recent->msg;
    if (recent->kept_ms <= want->since_ms) break;
    if (holt__catch_up_covers(&replay->client, recent->logged_at)) continue;
    if (msg->born_ms > want->since_ms && lacks(replay, msg->tag[0], msg->tag[1]) &&
        holt__may_hear(replay->client.party, msg) &&
        holt_map_set(&replay->events, recent->match, recent) == NULL)
      holt_set_append(&replay->matches, recent->match);
  }
}

static void gather_all(struct replay *replay) {
  uint64_t number;
  void *want;
  for (size_t cursor = 0; holt_map_next(&replay->client.wants, &cursor, &number, &want);)
    gather(replay, want);
}

static void send_parked(struct holt_broker *broker, struct holt_party *party) {
  HOLT_LIST_EACH(&broker->parked, node, next) {
    struct holt_recent *recent = HOLT_CONTAINER(node, struct holt_recent, of_owner);
    if (recent->client != holt_link_boot(party->link)) continue;
    if (holt__may_hear(party, recent->msg)) holt_events_send(party->edge, recent->msg);
    let_go(broker, recent);
  }
}

void holt__recent_replay(struct holt_broker *broker, struct holt_party *party, struct holt_reader in) {
  struct replay replay = {.client = holt__catch_up_begin(broker, party, in)};
  send_parked(broker, party);
  gather_all(&replay);
  tell_losses(party, &replay.losses);
  holt_set_sort(&replay.matches);
  for (size_t i = 0; i < replay.matches.count; i++) {
    const struct holt_recent *recent = holt_map_get(&replay.events, replay.matches.items[i]);
    holt__catch_up_send(&replay.client, recent->log_end);
    holt_events_send(party->edge, recent->msg);
  }
  holt__catch_up_end(&replay.client);
  holt_set_free(&replay.matches);
  holt_map_free(&replay.events);
}
