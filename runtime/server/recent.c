/* recent.c - the latest events of a member's topics, and the latest own events of a client.
 *
 * - A client that connects names the last number that it has of each origin. It gets the later events of its
 *   topics that were emitted after it subscribed, in the order in which they reached this member.
 * - An event goes after HOLT_RECENT_MS, or when there are too many. Its topic remembers the numbers of
 *   EVICTED_MAX origins; a client that lacks them reports a gap.
 * - A member may die with events of a client that it has acknowledged and not passed on. So the next member
 *   gets them again, and drops those that it has seen or that are older than its own start. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

enum {
  COUNT_MAX = 32768,
  MEMBER_BYTES = 16 * 1024 * 1024,
  CLIENT_BYTES = 2 * 1024 * 1024,
  EVICTED_MAX = 16,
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

static void let_go(struct holt_leaves *leaves, struct recent *recent) {
  leaves->recent_count--;
  leaves->recent_bytes -= recent->msg->len;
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
      (struct holt_evicted){.range = holt__bus_range(event.boot, event.origin, event.sequence)};
  return &topic->evicted[at];
}

static void evict(struct holt_bus *bus, struct recent *recent) {
  if (recent->is_owed) holt__handover_lose(bus, recent->msg);
  struct holt_evicted *evicted = recent->topic != NULL ? evicted_of(recent->topic, recent->msg) : NULL;
  if (evicted != NULL && recent->msg->tag[1] >= evicted->range.to) {
    evicted->range.to = recent->msg->tag[1];
    evicted->born_ms = recent->msg->born_ms;
    evicted->count++;
  }
  let_go(&bus->leaves, recent);
}

void holt__recent_trim(struct holt_bus *bus) {
  struct holt_leaves *leaves = &bus->leaves;
  size_t bytes_max = bus->is_client ? CLIENT_BYTES : MEMBER_BYTES;
  HOLT_LIST_EACH(&leaves->recent, node, next) {
    struct recent *recent = HOLT_CONTAINER(node, struct recent, node);
    bool is_old = holt_env_now_ms(bus->env) >= recent->kept_ms + HOLT_RECENT_MS;
    if (!is_old && leaves->recent_count <= COUNT_MAX && leaves->recent_bytes <= bytes_max) return;
    evict(bus, recent);
  }
}

static struct recent *keep(struct holt_bus *bus, struct holt_topic *topic, struct holt_msg *msg) {
  struct holt_leaves *leaves = &bus->leaves;
  struct recent *recent = holt_alloc(sizeof *recent);
  *recent = (struct recent){.topic = topic,
                            .msg = holt_msg_retain(msg),
                            .order = ++leaves->recent_made,
                            .kept_ms = holt_env_now_ms(bus->env)};
  holt_list_init(&recent->of_topic);
  if (topic != NULL) holt_list_push(&topic->recent, &recent->of_topic);
  holt_list_push(&leaves->recent, &recent->node);
  leaves->recent_count++;
  leaves->recent_bytes += msg->len;
  holt__fanout_sweep_later(bus);
  return recent;
}

void holt__recent_add(struct holt_bus *bus, struct holt_topic *topic, struct holt_msg *msg) {
  keep(bus, topic, msg);
  holt__recent_trim(bus);
}

void holt__recent_park(struct holt_bus *bus, uint64_t boot, struct holt_msg *msg, bool is_owed) {
  struct recent *recent = keep(bus, NULL, msg);
  recent->client = boot;
  recent->is_owed = is_owed;
  holt_list_push(&bus->leaves.parked, &recent->of_topic);
  holt__recent_trim(bus);
}

void holt__recent_greet(struct holt_bus *bus, struct holt_bus_link *bl) {
  HOLT_LIST_EACH(&bus->leaves.parked, node, next) {
    const struct recent *recent = HOLT_CONTAINER(node, struct recent, of_topic);
    if (recent->is_owed) holt__handover_tell(bus, bl, recent->client, recent->msg);
  }
}

void holt__recent_acquit(struct holt_bus *bus, uint64_t boot) {
  HOLT_LIST_EACH(&bus->leaves.parked, node, next) {
    struct recent *recent = HOLT_CONTAINER(node, struct recent, of_topic);
    if (recent->client == boot) recent->is_owed = false;
  }
}

bool holt__recent_owes(const struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.parked, node, next)
  if (HOLT_CONTAINER(node, struct recent, of_topic)->is_owed) return true;
  return false;
}

void holt__recent_expire(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->leaves.parked, node, next)
  evict(bus, HOLT_CONTAINER(node, struct recent, of_topic));
}

void holt__recent_clear(struct holt_bus *bus, struct holt_topic *topic) {
  struct holt_leaves *leaves = &bus->leaves;
  if (topic != NULL) {
    HOLT_LIST_EACH(&topic->recent, node, next) let_go(leaves, HOLT_CONTAINER(node, struct recent, of_topic));
  } else {
    HOLT_LIST_EACH(&leaves->recent, node, next) let_go(leaves, HOLT_CONTAINER(node, struct recent, node));
  }
}

/* --- A client returns ----------------------------------------------------------------------------- */

struct replay {
  struct holt_bus_link *bl;
  struct holt_map positions; /* boot -> where its last number lies in the RESUME */
  struct holt_pointers events;
};

static bool lacks(const struct replay *replay, uint64_t boot, uint64_t number) {
  const uint8_t *position = holt_map_get(&replay->positions, boot);
  return boot != holt_link_boot(replay->bl->link) && (position == NULL || holt_get_u64(position) < number);
}

static void gather(struct replay *replay, const struct holt_want *want) {
  const struct holt_topic *topic = want->topic;
  struct holt_link *link = replay->bl->link;
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&topic->item, room);
  for (size_t i = 0; i < topic->evicted_count; i++) {
    const struct holt_evicted *evicted = &topic->evicted[i];
    if (evicted->born_ms > want->since_ms && lacks(replay, evicted->range.boot, evicted->range.to) &&
        holt_link_may(link, HOLT_MAY_HEAR, (const char *)pattern.data, pattern.len))
      holt__fanout_add_loss(&replay->bl->passed, &evicted->range, evicted->count);
  }
  for (struct holt_list *at = topic->recent.prev; at != &topic->recent; at = at->prev) {
    struct recent *recent = HOLT_CONTAINER(at, struct recent, of_topic);
    const struct holt_msg *msg = recent->msg;
    if (recent->kept_ms <= want->since_ms) break;
    if (msg->born_ms > want->since_ms && lacks(replay, msg->tag[0], msg->tag[1]) &&
        holt__fanout_may_hear(replay->bl, msg))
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
static void gather_all(struct holt_leaves *leaves, struct replay *replay) {
  struct holt_pointers wants = {0};
  uint64_t number;
  void *value;
  for (size_t cursor = 0; holt_map_next(&replay->bl->leaf.wants, &cursor, &number, &value);)
    holt__pointers_add(&wants, value);
  if (wants.count > 0) qsort(wants.items, wants.count, sizeof *wants.items, compare_ages);
  leaves->replays++;
  for (size_t i = 0; i < wants.count; i++) {
    const struct holt_want *want = wants.items[i];
    if (want->topic->replay != leaves->replays) gather(replay, want);
    want->topic->replay = leaves->replays;
  }
  free(wants.items);
}

static void send_parked(struct holt_bus *bus, struct holt_bus_link *bl) {
  HOLT_LIST_EACH(&bus->leaves.parked, node, next) {
    struct recent *recent = HOLT_CONTAINER(node, struct recent, of_topic);
    if (recent->client != holt_link_boot(bl->link)) continue;
    if (holt__fanout_may_hear(bl, recent->msg)) holt__bus_send(bus, bl, recent->msg);
    let_go(&bus->leaves, recent);
  }
}

void holt__recent_replay(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_reader *in) {
  struct replay replay = {.bl = bl};
  while (holt_reader_left(in) >= 16) {
    uint64_t boot = holt_read_u64(in);
    holt_map_set(&replay.positions, boot, (void *)holt_read_bytes(in, 8).data);
  }
  send_parked(bus, bl); /* first: to an older client a copy without choices would make them duplicates */
  gather_all(&bus->leaves, &replay);
  holt__unsent_tell(bus, bl);
  struct holt_pointers *events = &replay.events;
  if (events->count > 0) qsort(events->items, events->count, sizeof *events->items, compare_orders);
  const struct holt_msg *last = NULL; /* an event is kept once for each of its topics */
  for (size_t i = 0; i < events->count; i++) {
    struct holt_msg *msg = ((struct recent *)events->items[i])->msg;
    if (msg != last) holt__bus_send(bus, bl, msg);
    last = msg;
  }
  free(events->items);
  holt_map_free(&replay.positions);
}

/* --- A client has a new member -------------------------------------------------------------------- */

static bool take_out(void *list, const struct holt_msg *msg) {
  if (msg->type != HOLT_WIRE_EVENT && msg->type != HOLT_WIRE_LAST) return false;
  if (msg->type == HOLT_WIRE_EVENT) holt__pointers_add(list, holt_msg_retain((struct holt_msg *)msg));
  return true;
}

uint64_t holt__recent_resend(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_pointers buffered = {0};
  holt_link_withhold(bl->link, take_out, &buffered);
  uint64_t first = buffered.count > 0 ? ((struct holt_msg *)buffered.items[0])->tag[1] : bus->sequence + 1;
  HOLT_LIST_EACH(&bus->leaves.recent, node, next) {
    struct holt_msg *msg = HOLT_CONTAINER(node, struct recent, node)->msg;
    bool is_fresh = holt_env_now_ms(bus->env) - msg->born_ms < bus->buffer_timeout_ms / 2;
    if (msg->tag[1] < first && is_fresh) holt_link_send(bl->link, HOLT_LANE_BUS, msg);
  }
  for (size_t i = 0; i < buffered.count; i++) {
    holt_link_send(bl->link, HOLT_LANE_BUS, buffered.items[i]);
    holt_msg_release(buffered.items[i]);
  }
  free(buffered.items);
  return first - 1;
}
