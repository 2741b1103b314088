/* recent.c - the latest events of a member's topics.
 *
 * - A client that connects names the last number that it has of each origin. It gets the later events of its
 *   topics that were emitted after it subscribed, in the order in which they reached this member.
 * - An event goes after HOLT_RECENT_MS, or when there are too many. Its topic remembers the numbers of
 *   EVICTED_MAX origins; a client that lacks them reports a gap.
 * - A member may die with events of a client that it has acknowledged and not passed on. So the next member
 *   gets them again, and drops those that it has seen or that are older than its own start. */
#include <stdlib.h>

#include "base/mem.h"
#include "server/broker_impl.h"

enum {
  COUNT_MAX = 32768,
  MEMBER_BYTES = 16 * 1024 * 1024,

  EVICTED_MAX = 16,
  LOSSES_BYTES = 16 * 1024, /* of one message */
};

struct recent {
  struct holt_list node, of_topic;
  struct holt_topic *topic;
  struct holt_msg *msg;
  uint64_t order, kept_ms;
  uint64_t client; /* the boot that a parked one is for */
  bool is_owed;
};

/* Events of one origin that a topic has let go. */
struct holt_evicted {
  struct holt_wire_range range;
  uint64_t count, born_ms; /* of the last */
};

/* --- Keeping -------------------------------------------------------------------------------------- */

static void let_go(struct holt_broker *broker, struct recent *recent) {
  broker->recent_count--;
  broker->recent_bytes -= recent->msg->len;
  holt_list_remove(&recent->node);
  holt_list_remove(&recent->of_topic);
  holt_msg_release(recent->msg);
  free(recent);
}

static struct holt_evicted *evicted_of(struct holt_topic *topic, const struct holt_msg *msg) {
  struct holt_wire_event event;
  size_t at = 0;
  for (size_t i = 0; i < topic->evicted_count; i++) {
    if (topic->evicted[i].range.boot == msg->tag[0]) return &topic->evicted[i];
    if (topic->evicted[i].born_ms < topic->evicted[at].born_ms) at = i;
  }
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0) return NULL;
  if (topic->evicted_count < EVICTED_MAX) {
    at = topic->evicted_count++;
    topic->evicted = holt_realloc(topic->evicted, topic->evicted_count * sizeof *topic->evicted);
  }
  topic->evicted[at] =
      (struct holt_evicted){.range = holt_range_of(event.boot, event.origin, event.sequence)};
  return &topic->evicted[at];
}

static void evict(struct holt_broker *broker, struct recent *recent) {
  if (recent->is_owed) holt__lose(broker, recent->msg);
  struct holt_evicted *evicted = recent->topic != NULL ? evicted_of(recent->topic, recent->msg) : NULL;
  if (evicted != NULL && recent->msg->tag[1] >= evicted->range.to) {
    evicted->range.to = recent->msg->tag[1];
    evicted->born_ms = recent->msg->born_ms;
    evicted->count++;
  }
  let_go(broker, recent);
}

void holt__recent_trim(struct holt_broker *broker) {

  HOLT_LIST_EACH(&broker->recent, node, next) {
    struct recent *recent = HOLT_CONTAINER(node, struct recent, node);
    bool is_old = holt_env_now_ms(broker->env) >= recent->kept_ms + HOLT_RECENT_MS;
    if (!is_old && broker->recent_count <= COUNT_MAX && broker->recent_bytes <= MEMBER_BYTES) return;
    evict(broker, recent);
  }
}

static struct recent *keep(struct holt_broker *broker, struct holt_topic *topic, struct holt_msg *msg) {
  struct recent *recent = holt_alloc(sizeof *recent);
  *recent = (struct recent){.topic = topic,
                            .msg = holt_msg_retain(msg),
                            .order = ++broker->recent_made,
                            .kept_ms = holt_env_now_ms(broker->env)};
  holt_list_init(&recent->of_topic);
  if (topic != NULL) holt_list_push(&topic->recent, &recent->of_topic);
  holt_list_push(&broker->recent, &recent->node);
  broker->recent_count++;
  broker->recent_bytes += msg->len;
  holt__sweep_later(broker);
  return recent;
}

void holt__recent_add(struct holt_broker *broker, struct holt_topic *topic, struct holt_msg *msg) {
  keep(broker, topic, msg);
  holt__recent_trim(broker);
}

void holt__recent_park(struct holt_broker *broker, uint64_t boot, struct holt_msg *msg, bool is_owed) {
  struct recent *recent = keep(broker, NULL, msg);
  recent->client = boot;
  recent->is_owed = is_owed;
  holt_list_push(&broker->parked, &recent->of_topic);
  holt__recent_trim(broker);
}

void holt__recent_greet(struct holt_broker *broker, struct holt_party *party) {
  HOLT_LIST_EACH(&broker->parked, node, next) {
    const struct recent *recent = HOLT_CONTAINER(node, struct recent, of_topic);
    if (recent->is_owed) holt__tell_handover(broker, party, recent->client, recent->msg);
  }
}

void holt__recent_acquit(struct holt_broker *broker, uint64_t boot) {
  HOLT_LIST_EACH(&broker->parked, node, next) {
    struct recent *recent = HOLT_CONTAINER(node, struct recent, of_topic);
    if (recent->client == boot) recent->is_owed = false;
  }
}

bool holt__recent_owes(const struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->parked, node, next)
  if (HOLT_CONTAINER(node, struct recent, of_topic)->is_owed) return true;
  return false;
}

void holt__recent_expire(struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->parked, node, next)
  evict(broker, HOLT_CONTAINER(node, struct recent, of_topic));
}

void holt__recent_clear(struct holt_broker *broker, struct holt_topic *topic) {
  if (topic != NULL) {
    HOLT_LIST_EACH(&topic->recent, node, next) let_go(broker, HOLT_CONTAINER(node, struct recent, of_topic));
  } else {
    HOLT_LIST_EACH(&broker->recent, node, next) let_go(broker, HOLT_CONTAINER(node, struct recent, node));
  }
}

/* --- A client returns ----------------------------------------------------------------------------- */

struct replay {
  struct holt_party *party;
  struct holt_map positions; /* boot -> where its last number lies in the RESUME */
  struct holt_pointers events;
  struct holt_summaries losses;
};

static bool lacks(const struct replay *replay, uint64_t boot, uint64_t number) {
  const uint8_t *position = holt_map_get(&replay->positions, boot);
  return boot != holt_link_boot(replay->party->link) && (position == NULL || holt_get_u64(position) < number);
}

static void gather(struct replay *replay, const struct holt_want *want) {
  const struct holt_topic *topic = want->topic;
  struct holt_link *link = replay->party->link;
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&topic->item, room);
  for (size_t i = 0; i < topic->evicted_count; i++) {
    const struct holt_evicted *evicted = &topic->evicted[i];
    if (evicted->born_ms > want->since_ms && lacks(replay, evicted->range.boot, evicted->range.to) &&
        holt_link_may(link, HOLT_MAY_HEAR, (const char *)pattern.data, pattern.len))
      holt__add_loss(&replay->losses, &evicted->range, evicted->count);
  }
  for (struct holt_list *at = topic->recent.prev; at != &topic->recent; at = at->prev) {
    struct recent *recent = HOLT_CONTAINER(at, struct recent, of_topic);
    const struct holt_msg *msg = recent->msg;
    if (recent->kept_ms <= want->since_ms) break;
    if (msg->born_ms > want->since_ms && lacks(replay, msg->tag[0], msg->tag[1]) &&
        holt__may_hear(replay->party, msg))
      holt__pointers_add(&replay->events, recent);
  }
}

static int compare_orders(const void *a, const void *b) {
  const struct recent *left = *(void *const *)a, *right = *(void *const *)b;
  return left->order < right->order ? -1 : left->order > right->order;
}

static int compare_ages(const void *a, const void *b) {
  const struct holt_want *left = *(void *const *)a, *right = *(void *const *)b;
  return left->since_ms < right->since_ms ? -1 : left->since_ms > right->since_ms;
}

/* Of several subscriptions with one pattern the oldest counts. */
static void gather_all(struct holt_broker *broker, struct replay *replay) {
  struct holt_pointers wants = {0};
  uint64_t number;
  void *value;
  for (size_t cursor = 0; holt_map_next(&replay->party->wants, &cursor, &number, &value);)
    holt__pointers_add(&wants, value);
  if (wants.count > 0) qsort(wants.items, wants.count, sizeof *wants.items, compare_ages);
  broker->replays++;
  for (size_t i = 0; i < wants.count; i++) {
    const struct holt_want *want = wants.items[i];
    if (want->topic->replay != broker->replays) gather(replay, want);
    want->topic->replay = broker->replays;
  }
  free(wants.items);
}

static void send_parked(struct holt_broker *broker, struct holt_party *party) {
  HOLT_LIST_EACH(&broker->parked, node, next) {
    struct recent *recent = HOLT_CONTAINER(node, struct recent, of_topic);
    if (recent->client != holt_link_boot(party->link)) continue;
    if (holt__may_hear(party, recent->msg)) holt_events_send(party->edge, recent->msg);
    let_go(broker, recent);
  }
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

void holt__recent_replay(struct holt_broker *broker, struct holt_party *party, struct holt_reader *in) {
  struct replay replay = {.party = party};
  while (holt_reader_left(in) >= 16) {
    uint64_t boot = holt_read_u64(in);
    holt_map_set(&replay.positions, boot, (void *)holt_read_bytes(in, 8).data);
  }
  send_parked(broker,
              party); /* first: to an older client a copy without choices would make them duplicates */
  gather_all(broker, &replay);
  tell_losses(party, &replay.losses);
  struct holt_pointers *events = &replay.events;
  if (events->count > 0) qsort(events->items, events->count, sizeof *events->items, compare_orders);
  const struct holt_msg *last = NULL; /* an event is kept once for each of its topics */
  for (size_t i = 0; i < events->count; i++) {
    struct holt_msg *msg = ((struct recent *)events->items[i])->msg;
    if (msg != last) holt_events_send(party->edge, msg);
    last = msg;
  }
  free(events->items);
  holt_map_free(&replay.positions);
}
