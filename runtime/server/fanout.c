/* fanout.c - which clients of a member get an event. leaves.h has the whole picture.
 *
 * - An event goes to each client with a matching subscription, and to one client of each pool that its origin
 *   has chosen: the one whose turn is oldest. That client gets a copy whose choices name it.
 * - An event that was chosen for a pool, and finds no client, is a gap of the member.
 * - A client without credit holds events up as a peer does. Once it is stalled they are dropped, and counted.
 * - Events that have not reached the member: its clients are told, and report them if they know the origin.
 * - Flushes share a roll call, one round trip to all clients. It waits ROLL_MS for a silent one, and later
 *   roll calls leave that one out until it has answered. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"
#include "link/role.h"

enum { SWEEP_MS = 1000, ROLL_MS = 2000 };

void holt__pointers_add(struct holt_pointers *list, void *item) {
  if (list->count == list->cap) {
    list->cap = list->cap == 0 ? 16 : 2 * list->cap;
    list->items = holt_realloc(list->items, list->cap * sizeof *list->items);
  }
  list->items[list->count++] = item;
}

/* --- Matching ------------------------------------------------------------------------------------- */

struct matching {
  struct holt_bus *bus;
  const struct holt_wire_event *wire;
};

bool holt__fanout_may_pass(const struct holt_bus_link *bl, const struct holt_wire_event *wire) {
  return holt_link_boot(bl->link) != wire->boot &&
         holt_link_may(bl->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len);
}

static bool may_take(const struct holt_bus_link *bl, const struct holt_wire_event *wire) {
  return bl->leaf.is_live && holt__fanout_may_pass(bl, wire);
}

bool holt__fanout_may_hear(const struct holt_bus_link *bl, const struct holt_msg *event) {
  struct holt_wire_event wire;
  return holt_link_may_all(bl->link, HOLT_MAY_HEAR) ||
         (holt_wire_event_read(holt_buf(event->data, event->len), &wire, NULL) == 0 && may_take(bl, &wire));
}

static void add_taker(struct holt_leaves *leaves, struct holt_bus_link *bl) {
  if (bl->leaf.match == leaves->matches) return;
  bl->leaf.match = leaves->matches;
  bl->leaf.is_picked = false;
  holt__pointers_add(&leaves->takers, bl);
}

/* 0 is best. */
static int rank_of(const struct holt_want *want) {
  return 2 * holt_link_is_stalled(want->bl->link, HOLT_LANE_BUS) + want->is_leaving;
}

static bool is_better(const struct holt_want *want, const struct holt_want *other) {
  if (other == NULL) return true;
  return rank_of(want) != rank_of(other) ? rank_of(want) < rank_of(other) : want->turn < other->turn;
}

static struct holt_pick *pick_of(struct holt_leaves *leaves, uint64_t group) {
  for (size_t i = 0; i < leaves->pick_count; i++)
    if (leaves->picks[i].topic->pool->group == group) return &leaves->picks[i];
  return NULL;
}

static void pick(struct holt_bus *bus, struct holt_topic *topic, const struct holt_wire_event *wire) {
  struct holt_leaves *leaves = &bus->leaves;
  struct holt_pick *known = pick_of(leaves, topic->pool->group);
  struct holt_pick best = known != NULL ? *known : (struct holt_pick){topic, NULL};
  HOLT_LIST_EACH(&topic->wants, node, next) {
    struct holt_want *want = HOLT_CONTAINER(node, struct holt_want, node);
    if (!may_take(want->bl, wire)) continue;
    if (is_better(want, best.want)) best = (struct holt_pick){topic, want};
    if (rank_of(want) == 0) break;
  }
  /* Without a choice, an heir steps in only for the origin, which has made the pool seem useless. */
  bool is_alone = topic->pool->sole == wire->boot && holt_env_now_ms(bus->env) < topic->until_ms;
  bool has_heir = topic->heirs[0].boot != 0 && (wire->choices.len > 0 || is_alone);
  if (known != NULL)
    *known = best;
  else if ((best.want != NULL || has_heir) && leaves->pick_count < HOLT_WIRE_CHOICES_MAX)
    leaves->picks[leaves->pick_count++] = best;
}

static void consider(void *arg, struct holt_trie_item *item) {
  const struct matching *m = arg;
  struct holt_leaves *leaves = &m->bus->leaves;
  struct holt_topic *topic = HOLT_CONTAINER(item, struct holt_topic, item);
  if (topic->pool != NULL) {
    if (!leaves->is_inherited && holt_graph_is_chosen(m->bus->graph, m->wire, topic->pool))
      pick(m->bus, topic, m->wire);
    return;
  }
  holt__pointers_add(&leaves->matched, topic);
  HOLT_LIST_EACH(&topic->wants, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_want, node)->bl;
    if (may_take(bl, m->wire)) add_taker(leaves, bl);
  }
}

bool holt__fanout_is_needed(const struct holt_bus *bus, const struct holt_wire_event *wire) {
  return bus->leaves.topic_count > 0 || (wire->choices.len > 0 && holt_links_is_member(bus->node_links));
}

void holt__fanout_match(struct holt_bus *bus, const struct holt_wire_event *wire) {
  struct holt_leaves *leaves = &bus->leaves;
  leaves->matches++;
  leaves->takers.count = leaves->matched.count = leaves->pick_count = 0;
  const struct holt_origin *origin = holt_map_get(&bus->origins.by_boot, wire->boot);
  leaves->is_inherited = origin != NULL && wire->sequence <= origin->before.arrived;
  holt_trie_match(&leaves->index, (const char *)wire->subject.data, wire->subject.len, consider,
                  &(struct matching){bus, wire});
  for (size_t i = 0; i < leaves->pick_count; i++) {
    if (leaves->picks[i].want == NULL) continue;
    add_taker(leaves, leaves->picks[i].want->bl);
    leaves->picks[i].want->bl->leaf.is_picked = true;
  }
}

/* --- Sending -------------------------------------------------------------------------------------- */

/* The event with the choices that name this client. NULL when memory is out. */
static struct holt_msg *copy_for(struct holt_leaves *leaves, const struct holt_bus_link *bl,
                                 struct holt_wire_event wire, uint64_t born_ms) {
  uint8_t choices[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  wire.choices = holt_buf(choices, 0);
  for (size_t i = 0; i < leaves->pick_count; i++) {
    struct holt_want *want = leaves->picks[i].want;
    if (want == NULL || want->bl != bl) continue;
    holt_put_u64(choices + wire.choices.len, want->topic->pool->group);
    holt_put_u64(choices + wire.choices.len + 8, holt_graph_id(holt_link_name(bl->link)));
    wire.choices.len += HOLT_WIRE_CHOICE_BYTES;
    want->turn = ++leaves->turns;
    holt_list_remove(&want->node);
    holt_list_push(&want->topic->wants, &want->node);
  }
  return holt__bus_event_msg(&wire, born_ms);
}

static void send_to_heir(struct holt_bus *bus, const struct holt_topic *topic, struct holt_wire_event wire,
                         uint64_t born_ms) {
  const struct holt_heir *heir = &topic->heirs[topic->heirs[0].boot == wire.boot];
  uint8_t choice[HOLT_WIRE_CHOICE_BYTES];
  if (heir->boot == 0) return; /* the origin was alone in the pool */
  holt_put_u64(choice, topic->pool->group);
  holt_put_u64(choice + 8, heir->id);
  wire.choices = holt_buf(choice, sizeof choice);
  struct holt_msg *msg = holt__bus_event_msg(&wire, born_ms);
  if (msg != NULL) holt__handover_send(bus, heir->boot, msg, heir->member != 0);
  holt_msg_release(msg);
}

/* Whether a choice names a pool that has ended, perhaps with an earlier start of this member. */
static bool is_stranded(struct holt_bus *bus, const struct holt_wire_event *wire) {
  for (size_t at = 0; at < wire->choices.len && !bus->leaves.is_inherited; at += HOLT_WIRE_CHOICE_BYTES)
    if (holt_get_u64(wire->choices.data + at + 8) == holt_graph_id(bus->name) + 1 &&
        pick_of(&bus->leaves, holt_get_u64(wire->choices.data + at)) == NULL)
      return true;
  return false;
}

void holt__fanout_send(struct holt_bus *bus, const struct holt_wire_event *wire, struct holt_bus_event *e) {
  struct holt_leaves *leaves = &bus->leaves;
  bool is_lost = is_stranded(bus, wire);
  if (!is_lost && leaves->matched.count == 0 && leaves->pick_count == 0) return;
  uint64_t born_ms = e != NULL ? e->msg->born_ms : holt_env_now_ms(bus->env);
  struct holt_wire_event plain = *wire;
  plain.choices.len = 0;
  if (e != NULL) plain.hops++;
  struct holt_msg *shared = holt__bus_event_msg(&plain, born_ms);
  if (shared == NULL) return;
  if (is_lost) holt__handover_lose(bus, shared);
  for (size_t i = 0; i < leaves->pick_count; i++)
    if (leaves->picks[i].want == NULL) send_to_heir(bus, leaves->picks[i].topic, plain, born_ms);
  for (size_t i = 0; i < leaves->matched.count; i++) holt__recent_add(bus, leaves->matched.items[i], shared);
  for (size_t i = 0; i < leaves->takers.count; i++) {
    struct holt_bus_link *bl = leaves->takers.items[i];
    struct holt_msg *msg =
        bl->leaf.is_picked ? copy_for(leaves, bl, plain, born_ms) : holt_msg_retain(shared);
    if (msg != NULL && e != NULL)
      holt__bus_pass_as(bus, bl, e, msg);
    else if (msg != NULL)
      holt__bus_send_own(bus, bl, msg, true);
    holt_msg_release(msg);
  }
  holt_msg_release(shared);
}

/* --- Losses --------------------------------------------------------------------------------------- */

void holt__fanout_add_loss(struct holt_summaries *list, const struct holt_wire_range *range, uint64_t count) {
  struct holt_set client = {0};
  holt_set_append(&client, 0);
  struct holt_summary summary = {
      .range = *range, .audience = holt_audience_new(client), .has_drops = true, .wanted = &count};
  holt_summaries_add(list, &summary);
  holt_audience_release(summary.audience);
}

void holt__fanout_dropped(struct holt_bus_link *bl, const struct holt_msg *msg) {
  struct holt_wire_event event;
  if (msg->type != HOLT_WIRE_EVENT || holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0)
    return;
  for (size_t i = bl->drops.count; i-- > 0;) {
    struct holt_summary *last = &bl->drops.items[i];
    if (last->range.boot != event.boot || last->range.to >= event.sequence) continue;
    last->range.to = event.sequence;
    last->wanted[0]++;
    return;
  }
  struct holt_wire_range range = holt__bus_range(event.boot, event.origin, event.sequence);
  holt__fanout_add_loss(&bl->drops, &range, 1);
}

void holt__fanout_gap(struct holt_bus *bus, const struct holt_wire_range *range, uint64_t count) {
  if (bus->leaves.topic_count == 0) return;
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_GAP);
  holt_write_u64(&body, count);
  holt_wire_range_write(&body, range);
  HOLT_LIST_EACH(&bus->leaves.links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (bl->leaf.is_live && bl->leaf.wants.count > 0)
      holt__gossip_send(bus, bl, holt_buf(body.data, body.len));
  }
  holt_writer_free(&body);
}

/* --- The roll call -------------------------------------------------------------------------------- */

static void on_roll_timer(void *arg) {
  struct holt_bus *bus = arg;
  struct holt_leaves *leaves = &bus->leaves;
  leaves->silent = 0;
  if (!holt__flush_roll_ended(bus, leaves->roll)) return;
  leaves->roll++;
  HOLT_LIST_EACH(&leaves->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (!holt_link_is_up(bl->link) || bl->leaf.roll != 0) continue;
    bl->leaf.roll = leaves->roll;
    leaves->silent++;
    holt__fanout_say(bus, bl, HOLT_GOSSIP_FLUSH, leaves->roll);
  }
  holt_timer_start(&leaves->roll_timer, leaves->silent > 0 ? ROLL_MS : 0);
}

uint64_t holt__fanout_call_roll(struct holt_bus *bus) {
  struct holt_leaves *leaves = &bus->leaves;
  if (holt_list_is_empty(&leaves->links) || bus->is_closed) return 0;
  if (!holt_timer_is_active(&leaves->roll_timer)) holt_timer_start(&leaves->roll_timer, 0);
  return leaves->roll + 1;
}

static void excuse(struct holt_leaves *leaves, struct holt_bus_link *bl) {
  if (bl->leaf.roll == leaves->roll && leaves->silent > 0 && --leaves->silent == 0)
    holt_timer_start(&leaves->roll_timer, 0);
  bl->leaf.roll = 0;
}

/* --- Links ---------------------------------------------------------------------------------------- */

static void on_resume(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_reader *in) {
  bl->leaf.connection = holt_read_u64(in);
  holt_read_u64(in); /* for older members */
  bl->leaf.offered = holt_read_u64(in);
  uint64_t now = holt_env_now_ms(bus->env), away_ms = holt_read_u64(in);
  struct holt_absence absence = {.since_ms = now > away_ms ? now - away_ms : 0, .former = holt_read_u64(in)};
  if (in->failed) return;
  struct holt_buf positions = holt_read_bytes(in, holt_reader_left(in) / 16 * 16);
  absence.sent = holt_reader_left(in) == 8 ? holt_read_u64(in) : bl->leaf.offered;
  struct holt_reader replayed = holt_reader(positions);
  bl->leaf.is_live = true;
  holt__recent_replay(bus, bl, &replayed);
  holt__takeover_begin(bus, bl, &absence, positions);
}

bool holt__clients_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                        struct holt_reader *in) {
  switch (kind) {
  case HOLT_GOSSIP_RESET:
  case HOLT_GOSSIP_WANT:
  case HOLT_GOSSIP_UNWANT:
    holt__topics_hear(bus, bl, kind, in);
    return true;
  case HOLT_GOSSIP_HANDOVER:
  case HOLT_GOSSIP_MOVED:
  case HOLT_GOSSIP_RELEASED:
    holt__handover_hear(bus, bl, kind, in);
    return true;
  default:
    break;
  }
  if (bus->is_client && kind == HOLT_GOSSIP_GAP) holt__uplink_hear_gap(bus, in);
  if (bus->is_client && kind == HOLT_GOSSIP_DOUBT) holt__doubt_hear(bus);
  if (!bl->is_leaf) return false;
  if (kind == HOLT_GOSSIP_RESUME && !bl->leaf.is_live) on_resume(bus, bl, in);
  if (kind == HOLT_GOSSIP_FLUSH) holt__flush_hear(bus, bl, kind, in);
  if (kind == HOLT_GOSSIP_FLUSHED && holt_read_u64(in) == bl->leaf.roll) excuse(&bus->leaves, bl);
  return true;
}

static bool take_out(void *chosen, const struct holt_msg *msg) {
  struct holt_wire_event wire;
  if (msg->type == HOLT_WIRE_EVENT && holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) == 0 &&
      wire.choices.len > 0)
    holt__pointers_add(chosen, holt_msg_retain((struct holt_msg *)msg));
  return msg->type == HOLT_WIRE_EVENT || msg->type == HOLT_WIRE_DROPPED || msg->type == HOLT_WIRE_LAST;
}

void holt__fanout_link_down(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_pointers chosen = {0};
  bool was_live = bl->leaf.is_live;
  bl->leaf.offered = bl->leaf.contested = bl->leaf.handed_by = 0;
  holt__topics_link_lost(bus, bl);
  excuse(&bus->leaves, bl);
  holt_link_withhold(bl->link, take_out, &chosen);
  holt_summaries_free(&bl->drops);
  for (size_t i = 0; i < chosen.count; i++) {
    if (was_live)
      holt__handover_send(bus, holt_link_boot(bl->link), chosen.items[i], false);
    else
      holt__handover_lose(bus, chosen.items[i]);
    holt_msg_release(chosen.items[i]);
  }
  free(chosen.items);
  if (!bus->is_closed || !was_live || !holt_graph_has_groups(bus->graph)) return;
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *member = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (member->leaf.releases) holt__takeover_release(bus, member, holt_link_boot(bl->link), 0);
  }
}

void holt__fanout_peer_down(struct holt_bus *bus, struct holt_bus_link *bl) {
  bl->leaf.releases = false;
  holt__topics_link_lost(bus, bl);
  holt__handover_peer_down(bus, bl);
  holt__takeover_answered(bus, bl, NULL);
}

/* --- Life ----------------------------------------------------------------------------------------- */

/* A timer would keep a program alive that has no links, and waits for none. */
void holt__fanout_sweep_later(struct holt_bus *bus) {
  bool has_company = bus->link_count > 0 || holt_links_is_member(bus->node_links);
  if (has_company && !bus->is_closed && !holt_timer_is_active(&bus->leaves.sweep))
    holt_timer_start(&bus->leaves.sweep, SWEEP_MS);
}

static void sweep(void *arg) {
  struct holt_bus *bus = arg;
  holt__topics_sweep(bus);
  holt__recent_trim(bus);
  bool has_origins = holt__origins_prune(&bus->origins, holt_env_now_ms(bus->env));
  if (has_origins || bus->leaves.idle_count > 0 || bus->leaves.recent_count > 0)
    holt__fanout_sweep_later(bus);
}

void holt__fanout_init(struct holt_bus *bus) {
  struct holt_leaves *leaves = &bus->leaves;
  holt_list_init(&leaves->links);
  holt_list_init(&leaves->takeovers);
  holt_list_init(&leaves->round.node);
  holt_list_init(&leaves->topics);
  holt_list_init(&leaves->idle);
  holt_list_init(&leaves->recent);
  holt_list_init(&leaves->parked);
  holt_timer_init(&leaves->sweep, bus->env, sweep, bus);
  holt_timer_init(&leaves->roll_timer, bus->env, on_roll_timer, bus);
}

void holt__fanout_close(struct holt_bus *bus) {
  bus->leaves.closed_ms = holt_env_now_ms(bus->env);
  holt_timer_stop(&bus->leaves.sweep);
}

void holt__fanout_free(struct holt_bus *bus) {
  holt__topics_free(bus);
  holt__recent_clear(bus, NULL);
  holt_timer_stop(&bus->leaves.sweep);
  holt_timer_stop(&bus->leaves.roll_timer);
  free(bus->leaves.takers.items);
  free(bus->leaves.matched.items);
  holt__uplink_free(bus);
}
