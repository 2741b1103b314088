/* catch_up.c - a client that returns to a restarted member gets its events from the log of
 * events/send/replay_log.h.
 *
 * That log also has the events from before the member knew the client's topics. recent.c merges the two.
 *
 * - A subscription gets the events that the client lacks, and that were emitted after it was made.
 * - A group gets the events that no other node of the group has had, but only at the only member of a
 *   cluster. Elsewhere the pool of another member may take them. */
#include "consensus/server/broker/broker_impl.h"

/* Which subscriptions of the client cover one event. */
struct coverage {
  const struct holt_catch_up *catch_up;
  uint64_t born_ms;
  bool has_listener;
  uint64_t groups[HOLT_WIRE_CHOICES_MAX];
  size_t group_count;
};

bool holt__catch_up_lacks(const struct holt_catch_up *catch_up, uint64_t boot, uint64_t number) {
  const uint8_t *position = holt_map_get(&catch_up->positions, boot);
  if (boot == holt_link_boot(catch_up->party->link)) return false;
  return position == NULL || holt_get_u64(position) < number;
}

static void consider(void *arg, struct holt_trie_item *item) {
  struct coverage *coverage = arg;
  const struct holt_topic *topic = HOLT_CONTAINER(item, struct holt_topic, item);
  const struct holt_want *want = holt_map_get(&coverage->catch_up->wants, topic->number);
  if (want == NULL) return;
  /* After a reboot of the machine, all times from before it are 0. */
  if (want->since_ms != 0 && coverage->born_ms <= want->since_ms) return;
  if (topic->pool == NULL)
    coverage->has_listener = true;
  else if (coverage->catch_up->serves_groups && coverage->group_count < HOLT_WIRE_CHOICES_MAX)
    coverage->groups[coverage->group_count++] = topic->pool->group;
}

static bool was_served_by_former_start(const struct holt_broker *broker, const struct holt_wire_event *wire) {
  const struct holt_origin *origin = holt_events_find_origin(broker->events, wire->boot);
  return origin != NULL && wire->sequence <= origin->arrived_before;
}

/* Returns the choices that name the client. They lie in `room`. */
static struct holt_buf assign(const struct coverage *coverage, uint64_t position, uint8_t *room) {
  const struct holt_catch_up *catch_up = coverage->catch_up;
  size_t len = 0;
  for (size_t i = 0; i < coverage->group_count; i++) {
    uint64_t client_id = holt_graph_id(holt_link_name(catch_up->party->link));
    if (!holt_events_assign(catch_up->broker->events, position, coverage->groups[i], client_id)) continue;
    holt_wire_choice_put(room, len / HOLT_WIRE_CHOICE_BYTES,
                         (struct holt_wire_choice){coverage->groups[i], client_id});
    len += HOLT_WIRE_CHOICE_BYTES;
  }
  return holt_buf(room, len);
}

static void send_to(const struct holt_party *client, struct holt_msg *msg) {
  if (msg != NULL) holt_events_send(client->edge, msg);
}

static void send_if_wanted(const struct holt_catch_up *catch_up, struct holt_msg *msg, uint64_t position) {
  const struct holt_broker *broker = catch_up->broker;
  struct coverage coverage = {.catch_up = catch_up, .born_ms = msg->born_ms};
  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  struct holt_wire_event wire;
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) != 0) return;
  holt_trie_match(&broker->index, (const char *)wire.subject.data, wire.subject.len, consider, &coverage);
  if (coverage.group_count > 0 && was_served_by_former_start(broker, &wire)) coverage.group_count = 0;
  if (!coverage.has_listener && coverage.group_count == 0) return;
  if (!holt__may_pass(catch_up->party, &wire)) return;
  holt_msg_retain(msg);                             /* An assignment replaces it in the log. */
  wire.choices = assign(&coverage, position, room); /* A client gets no choices but those that name it. */
  if (wire.choices.len > 0) {
    struct holt_msg *copy = holt_event_msg(&wire, msg->born_ms);
    send_to(catch_up->party, copy);
    holt_msg_release(copy);
  } else if (coverage.has_listener) {
    send_to(catch_up->party, holt_events_logged_plain(broker->events, position));
  }
  holt_msg_release(msg);
}

void holt__catch_up_send(struct holt_catch_up *catch_up, uint64_t end) {
  for (; catch_up->next < end; catch_up->next++) {
    struct holt_msg *msg = holt_events_logged_at(catch_up->broker->events, catch_up->next);
    if (msg != NULL && holt__catch_up_lacks(catch_up, msg->tag[0], msg->tag[1]))
      send_if_wanted(catch_up, msg, catch_up->next);
  }
}

bool holt__catch_up_covers(const struct holt_catch_up *catch_up, uint64_t position) {
  return holt__reads_log(catch_up->party) && position >= holt_events_logged(catch_up->broker->events).begin;
}

struct holt_catch_up holt__catch_up_begin(struct holt_broker *broker, struct holt_party *client,
                                          struct holt_reader positions) {
  struct holt_log_span span = holt_events_logged(broker->events);
  struct holt_catch_up catch_up = {.broker = broker,
                                   .party = client,
                                   .next = holt__reads_log(client) ? span.begin : span.end,
                                   .serves_groups = holt__is_only_member(broker)};
  uint64_t number;
  void *value;
  while (holt_reader_left(&positions) >= 16) {
    uint64_t boot = holt_read_u64(&positions);
    holt_map_set(&catch_up.positions, boot, (void *)holt_read_bytes(&positions, 8).data);
  }
  for (size_t cursor = 0; holt_map_next(&client->wants, &cursor, &number, &value);) {
    const struct holt_want *want = value;
    const struct holt_want *other = holt_map_get(&catch_up.wants, want->topic->number);
    if (other == NULL || want->since_ms < other->since_ms)
      holt_map_set(&catch_up.wants, want->topic->number, value);
  }
  return catch_up;
}

void holt__catch_up_end(struct holt_catch_up *catch_up) {
  holt__catch_up_send(catch_up, holt_events_logged(catch_up->broker->events).end);
  holt_map_free(&catch_up->positions);
  holt_map_free(&catch_up->wants);
}
