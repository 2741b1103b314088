/* overlay.c - see overlay.h. */
#include "bus/overlay/overlay.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "net/link/silence.h"

enum {
  PART_HEAD = 16, /* zero boot, length of the message, offset of this part */
  MESSAGE_MAX = 256 * 1024,
  GROUP_MS = 1000, /* for which overlays of a group make up for interest that has not arrived */
  WRITES_MAX = 16,
};

static void tell_edge(struct holt_edge *edge, enum holt_edge_change change) {
  const struct holt_overlay *overlay = edge->overlay;
  for (size_t n = 0; n < HOLT_LAYERS; n++) {
    size_t i = change >= HOLT_EDGE_DOWN ? HOLT_LAYERS - 1 - n : n;
    if (overlay->layers[i].ops != NULL) overlay->layers[i].ops->on_edge(overlay->layers[i].arg, edge, change);
  }
}

static void tell(const struct holt_overlay *overlay, enum holt_overlay_change change) {
  for (size_t i = 0; i < HOLT_LAYERS; i++) {
    const struct holt_layer_ops *ops = overlay->layers[i].ops;
    if (ops != NULL && ops->on_change != NULL) ops->on_change(overlay->layers[i].arg, change);
  }
}

/* --- Sending ----------------------------------------------------------------------------------------- */

/* Never NULL. The caller writes the first `head` bytes. */
static struct holt_msg *quiet_msg(const struct holt_overlay *overlay, enum holt_wire_type type, size_t head,
                                  struct holt_buf body) {
  struct holt_msg *msg = holt_realloc(NULL, sizeof *msg + head + body.len);
  *msg = (struct holt_msg){.refs = 1,
                           .type = (uint8_t)type,
                           .is_quiet = true,
                           .born_ms = holt_env_now_ms(overlay->env),
                           .len = (uint32_t)(head + body.len)};
  memcpy(msg->data + head, body.data, body.len);
  return msg;
}

static struct holt_msg *part_msg(const struct holt_overlay *overlay, struct holt_buf body, size_t at,
                                 size_t len) {
  struct holt_msg *msg = quiet_msg(overlay, HOLT_WIRE_ROUTE, PART_HEAD, holt_buf(body.data + at, len));
  holt_put_u64(msg->data, 0);
  holt_put_u32(msg->data + 8, (uint32_t)body.len);
  holt_put_u32(msg->data + 12, (uint32_t)at);
  return msg;
}

void holt_edge_send(struct holt_edge *edge, enum holt_lane lane, enum holt_wire_type type,
                    struct holt_buf body) {
  struct holt_msg *msg = quiet_msg(edge->overlay, type, 0, body);
  holt_link_send(edge->link, lane, msg);
  holt_msg_release(msg);
}

void holt_edge_gossip(struct holt_edge *edge, struct holt_buf body) {
  if (holt_link_frame_max(edge->link) <= PART_HEAD) return;
  size_t room = holt_link_frame_max(edge->link) - PART_HEAD;
  for (size_t at = 0; at < body.len; at += room) {
    struct holt_msg *msg = part_msg(edge->overlay, body, at, body.len - at < room ? body.len - at : room);
    holt_link_send(edge->link, HOLT_LANE_CALL, msg);
    holt_msg_release(msg);
  }
}

void holt_edge_say(struct holt_edge *edge, enum holt_gossip_kind kind, uint64_t number) {
  uint8_t body[9] = {(uint8_t)kind};
  holt_put_u64(body + 1, number);
  holt_edge_gossip(edge, holt_buf(body, sizeof body));
}

static void on_send(void *overlay, enum holt_graph_message type, struct holt_buf body,
                    struct holt_neighbour *const *to, size_t count) {
  struct holt_msg *whole =
      type == HOLT_GRAPH_GOSSIP
          ? part_msg(overlay, body, 0, body.len)
          : quiet_msg(overlay, type == HOLT_GRAPH_KNOWN ? HOLT_WIRE_KNOWN : HOLT_WIRE_ROUTE, 0, body);
  for (size_t i = 0; i < count; i++) {
    struct holt_edge *edge = holt_edge_of(to[i]);
    if (type == HOLT_GRAPH_GOSSIP && whole->len > holt_link_frame_max(edge->link))
      holt_edge_gossip(edge, body);
    else if (holt_link_is_up(edge->link))
      holt_link_send(edge->link, HOLT_LANE_CALL, whole);
  }
  holt_msg_release(whole);
}

/* --- News of this node ---------------------------------------------------------------------------- */

void holt_overlay_hurry_interest(struct holt_overlay *overlay) {
  if (!overlay->has_news) return;
  overlay->has_news = false;
  holt_graph_announce(overlay->graph);
  tell(overlay, HOLT_OVERLAY_ANNOUNCED);
}

void holt_overlay_hurry(struct holt_overlay *overlay) {
  holt_overlay_hurry_interest(overlay);
  holt_graph_hurry(overlay->graph, holt_env_now_ms(overlay->env));
}

static void on_announce(void *overlay) {
  holt_overlay_hurry_interest(overlay);
}

static void on_news(void *arg) {
  struct holt_overlay *overlay = arg;
  overlay->has_news = true;
  holt_env_post(overlay->env, &overlay->announce);
  if (overlay->group == NULL) return;
  overlay->widened_ms = holt_env_now_ms(overlay->env);
  if (holt_list_is_empty(&overlay->widened)) holt_list_push(overlay->group, &overlay->widened);
}

void holt_overlay_announce(struct holt_overlay *overlay) {
  uint64_t now = holt_env_now_ms(overlay->env);
  if (overlay->written_ms != now) overlay->writes = 0;
  overlay->written_ms = now;
  if (!overlay->has_news || overlay->writes++ >= WRITES_MAX) return;
  holt_overlay_hurry_interest(overlay);
  holt_links_flush(overlay->links);
}

void holt_overlay_join(struct holt_overlay *overlay, struct holt_list *group) {
  overlay->group = group;
}

bool holt_overlay_is_behind(struct holt_overlay *overlay) {
  if (overlay->group == NULL) return false;
  HOLT_LIST_EACH(overlay->group, node, next) {
    const struct holt_overlay *other = HOLT_CONTAINER(node, struct holt_overlay, widened);
    if (holt_env_now_ms(overlay->env) - other->widened_ms > GROUP_MS)
      holt_list_remove(node);
    else if (holt_graph_lags(overlay->graph, other->graph))
      return true;
  }
  return false;
}

const struct holt_targets *holt_overlay_match(struct holt_overlay *overlay, struct holt_buf subject) {
  holt_overlay_hurry_interest(overlay);
  const struct holt_targets *targets = holt_graph_match(overlay->graph, subject);
  if (targets->count == overlay->neighbour_count || !holt_overlay_is_behind(overlay)) return targets;
  return &holt_graph_branches(overlay->graph)->every;
}

/* --- Edges ------------------------------------------------------------------------------------------- */

struct holt_edge *holt_overlay_edge(struct holt_overlay *overlay, struct holt_link *link) {
  struct holt_edge *edge = holt_link_data(link);
  if (edge != NULL) return edge;
  edge = holt_alloc(sizeof *edge);
  *edge = (struct holt_edge){
      .link = link, .overlay = overlay, .refs = 1, .is_neighbour = !holt_link_is_client(link)};
  for (size_t i = 0; i < HOLT_LAYERS; i++)
    if (overlay->layers[i].ops != NULL && overlay->layers[i].ops->edge_bytes > 0)
      edge->data[i] = holt_alloc(overlay->layers[i].ops->edge_bytes);
  if (edge->is_neighbour) holt_graph_add(overlay->graph, &edge->neighbour, holt_env_now_ms(overlay->env));
  overlay->neighbour_count += edge->is_neighbour;
  holt_list_push(&overlay->edges, &edge->node);
  holt_link_set_data(link, edge);
  tell_edge(edge, HOLT_EDGE_ADDED);
  return edge;
}

struct holt_edge *holt_edge_retain(struct holt_edge *edge) {
  edge->refs++;
  return edge;
}

void holt_edge_release(struct holt_edge *edge) {
  if (--edge->refs > 0) return;
  HOLT_ASSERT(edge->link == NULL);
  holt_writer_free(&edge->parts);
  free(edge);
}

void holt_edge_deny(struct holt_edge *edge, enum holt_right right, struct holt_buf subject) {
  edge->overlay->denied++;
  holt_link_deny(edge->link, right, (const char *)subject.data, subject.len);
}

bool holt_edge_would_refuse(const struct holt_edge *edge, struct holt_buf subject) {
  const struct holt_rules *rules = edge->overlay->rules;
  if (rules == NULL || !edge->neighbour.last.has_certificate) return false;
  return !holt_rules_allow(rules, HOLT_MAY_EMIT, (const char *)subject.data, subject.len);
}

bool holt_edge_may_speak_of(const struct holt_edge *edge, uint64_t boot) {
  return boot == holt_link_boot(edge->link) ||
         (edge->is_neighbour && holt_link_may_all(edge->link, HOLT_MAY_EMIT));
}

struct holt_edge *holt_overlay_client(const struct holt_overlay *overlay, uint64_t boot) {
  return holt_map_get(&overlay->clients, boot);
}

static void forget_boot(const struct holt_edge *edge) {
  if (holt_overlay_client(edge->overlay, edge->boot) == edge)
    holt_map_remove(&edge->overlay->clients, edge->boot);
}

void holt_overlay_link_unnamed(struct holt_overlay *overlay, struct holt_link *link) {
  if (holt_overlay_edge(overlay, link)->is_neighbour)
    holt_graph_links_changed(overlay->graph, holt_env_now_ms(overlay->env));
}

void holt_overlay_link_up(struct holt_overlay *overlay, struct holt_link *link) {
  if (holt_overlay_edge(overlay, link)->is_neighbour == holt_link_is_client(link))
    holt_overlay_link_gone(link); /* a node of the other kind has taken the name */
  struct holt_edge *edge = holt_overlay_edge(overlay, link);
  edge->frame_max = holt_link_frame_max(link);
  struct holt_handshake handshake = {
      .boot = holt_link_boot(link),
      .frame_max = edge->frame_max,
      .is_resumed = holt_link_is_resumed(link),
      .has_certificate = holt_link_identity(link) != NULL,
      .emits_all = holt_link_may_all(link, HOLT_MAY_EMIT),
      .hears_all = holt_link_may_all(link, HOLT_MAY_HEAR),
      .relays_all = holt_link_may_all(link, HOLT_MAY_CALL) && holt_link_may_all(link, HOLT_MAY_SERVE),
      .relays_any = holt_link_may_any(link, HOLT_MAY_CALL) || holt_link_may_any(link, HOLT_MAY_SERVE)};
  forget_boot(edge);
  tell_edge(edge, HOLT_EDGE_GREETING);
  edge->boot = handshake.boot;
  if (edge->is_neighbour)
    holt_graph_link_up(overlay->graph, &edge->neighbour, &handshake, holt_env_now_ms(overlay->env));
  else
    holt_map_set(&overlay->clients, edge->boot, edge);
  tell_edge(edge, HOLT_EDGE_UP);
}

void holt_overlay_link_down(struct holt_overlay *overlay, struct holt_link *link) {
  struct holt_edge *edge = holt_overlay_edge(overlay, link);
  if (edge->is_neighbour)
    holt_graph_link_down(overlay->graph, &edge->neighbour, holt_env_now_ms(overlay->env));
  tell_edge(edge, HOLT_EDGE_DOWN);
}

void holt_overlay_link_silence(struct holt_overlay *overlay, struct holt_link *link) {
  struct holt_edge *edge = holt_overlay_edge(overlay, link);
  bool is_silent = holt_link_is_silent(link);
  if (edge->is_neighbour) {
    holt_graph_set_silent(&edge->neighbour, is_silent);
    return;
  }
  for (size_t i = 0; i < HOLT_LAYERS; i++) {
    const struct holt_layer_ops *ops = overlay->layers[i].ops;
    if (ops != NULL && ops->on_silence != NULL) ops->on_silence(overlay->layers[i].arg, edge, is_silent);
  }
}

void holt_overlay_link_gone(struct holt_link *link) {
  struct holt_edge *edge = holt_link_data(link);
  if (edge == NULL) return;
  struct holt_overlay *overlay = edge->overlay;
  forget_boot(edge);
  tell_edge(edge, HOLT_EDGE_LEAVING);
  if (edge->is_neighbour) holt_graph_remove(overlay->graph, &edge->neighbour, holt_env_now_ms(overlay->env));
  overlay->neighbour_count -= edge->is_neighbour;
  tell_edge(edge, HOLT_EDGE_REMOVED);
  for (size_t i = 0; i < HOLT_LAYERS; i++) free(edge->data[i]);
  holt_link_set_data(link, NULL);
  edge->link = NULL;
  holt_list_remove(&edge->node);
  holt_edge_release(edge);
}

/* --- Hearing ----------------------------------------------------------------------------------------- */

static bool is_gossip(uint8_t type, struct holt_buf body) {
  return type == HOLT_WIRE_ROUTE && body.len > PART_HEAD && holt_get_u64(body.data) == 0;
}

void holt_overlay_link_dropped(struct holt_overlay *overlay, struct holt_link *link, struct holt_msg *msg,
                               bool was_sent) {
  struct holt_edge *edge = holt_overlay_edge(overlay, link);
  if (edge->is_neighbour && is_gossip(msg->type, holt_buf(msg->data, msg->len)))
    holt_graph_dropped(overlay->graph, &edge->neighbour, holt_env_now_ms(overlay->env));
  for (size_t i = 0; i < HOLT_LAYERS; i++) {
    const struct holt_layer_ops *ops = overlay->layers[i].ops;
    if (ops != NULL && ops->on_dropped != NULL) ops->on_dropped(overlay->layers[i].arg, edge, msg, was_sent);
  }
}

static void tell_gossip(struct holt_edge *from, enum holt_gossip_kind kind, struct holt_buf rest) {
  for (size_t i = 0; i < HOLT_LAYERS; i++) {
    const struct holt_layer_ops *ops = from->overlay->layers[i].ops;
    if (ops != NULL && ops->on_gossip != NULL)
      ops->on_gossip(from->overlay->layers[i].arg, from, kind, holt_reader(rest));
  }
}

static void on_part(struct holt_overlay *overlay, struct holt_edge *edge, struct holt_buf body) {
  struct holt_writer *parts = &edge->parts;
  struct holt_buf part = holt_buf(body.data + PART_HEAD, body.len - PART_HEAD);
  size_t len = holt_get_u32(body.data + 8), at = holt_get_u32(body.data + 12);
  if (at == 0) parts->len = 0;
  bool is_whole_answer = part.len == len && part.data[0] == HOLT_GOSSIP_ANSWER; /* One event may be larger. */
  if (len > MESSAGE_MAX && !is_whole_answer) return;
  if (at != parts->len || at + part.len > len) return;
  holt_write_bytes(parts, part.data, part.len);
  if (parts->len < len) return;
  if (parts->data[0] > HOLT_GRAPH_GOSSIP_LAST)
    tell_gossip(edge, (enum holt_gossip_kind)parts->data[0], holt_buf(parts->data + 1, len - 1));
  else if (edge->is_neighbour)
    holt_graph_hear(overlay->graph, &edge->neighbour, HOLT_GRAPH_GOSSIP, holt_buf(parts->data, len),
                    holt_env_now_ms(overlay->env));
  holt_writer_free(parts);
}

bool holt_overlay_hear(struct holt_edge *from, const struct holt_link_message *message) {
  struct holt_overlay *overlay = from->overlay;
  bool is_route = message->type == HOLT_WIRE_ROUTE;
  if (!is_route && message->type != HOLT_WIRE_KNOWN) return false;
  if (is_gossip(message->type, message->body))
    on_part(overlay, from, message->body);
  else if (from->is_neighbour)
    holt_graph_hear(overlay->graph, &from->neighbour, is_route ? HOLT_GRAPH_ROUTE : HOLT_GRAPH_KNOWN,
                    message->body, holt_env_now_ms(overlay->env));
  else if (is_route)
    tell_gossip(from, HOLT_GOSSIP_SERVICES, message->body);
  holt_link_consume(from->link, HOLT_LANE_CALL, message->number);
  return true;
}

/* --- What the graph tells and asks ------------------------------------------------------------------- */

static void on_timer(void *arg) {
  struct holt_overlay *overlay = arg;
  holt_graph_tick(overlay->graph, holt_env_now_ms(overlay->env));
}

static void set_timer(void *arg, uint64_t due_ms) {
  struct holt_overlay *overlay = arg;
  uint64_t now = holt_env_now_ms(overlay->env);
  if (due_ms == HOLT_GRAPH_NEVER)
    holt_timer_stop(&overlay->timer);
  else
    holt_timer_start(&overlay->timer, due_ms > now ? due_ms - now : 0);
}

static void on_reshape(void *overlay) {
  tell(overlay, HOLT_OVERLAY_RESHAPE);
}

static void on_routes(void *overlay) {
  tell(overlay, HOLT_OVERLAY_ROUTES);
}

static void on_sync(void *overlay, struct holt_neighbour *neighbour, bool has_ended) {
  (void)overlay;
  tell_edge(holt_edge_of(neighbour), has_ended ? HOLT_EDGE_SYNCED : HOLT_EDGE_RESYNC);
}

static bool is_expected(void *overlay, const struct holt_neighbour *neighbour) {
  (void)overlay;
  return holt_link_is_for_us(holt_edge_of(neighbour)->link);
}

static bool may(void *overlay, const struct holt_neighbour *neighbour, enum holt_offer_kind kind,
                struct holt_buf subject, bool is_claim) {
  struct holt_link *link = holt_edge_of(neighbour)->link;
  enum holt_right right = kind == HOLT_OFFER_MEMBERSHIP ? HOLT_MAY_HEAR : HOLT_MAY_SERVE;
  bool is_allowed = holt_link_may(link, right, (const char *)subject.data, subject.len);
  (void)overlay;
  if (is_claim && !is_allowed) holt_link_deny(link, right, (const char *)subject.data, subject.len);
  return is_allowed;
}

static bool may_relay(void *overlay, const struct holt_neighbour *neighbour, enum holt_offer_kind kind,
                      struct holt_buf subject) {
  enum holt_right right = kind == HOLT_OFFER_MEMBERSHIP ? HOLT_MAY_EMIT : HOLT_MAY_CALL;
  return may(overlay, neighbour, kind, subject, false) &&
         holt_link_may(holt_edge_of(neighbour)->link, right, (const char *)subject.data, subject.len);
}

static bool may_relay_some(void *overlay, const struct holt_neighbour *neighbour, struct holt_buf pattern) {
  const struct holt_identity *identity = holt_link_identity(holt_edge_of(neighbour)->link);
  const struct holt_rules *rules = identity != NULL ? identity->rules : NULL;
  (void)overlay;
  return holt_rules_allow_some(rules, HOLT_MAY_HEAR, pattern) &&
         holt_rules_allow_some(rules, HOLT_MAY_EMIT, pattern);
}

static void on_split_group(void *arg, const struct holt_neighbour *relay, const char *pattern,
                           const char *rival, const char *hidden) {
  const struct holt_overlay *overlay = arg;
  const char *name = holt_link_name(holt_edge_of(relay)->link);
  holt_log(HOLT_LOG_WARN,
           "%s: '%s' and '%s' are in one group for '%s', but the rules of '%s' do not let it announce "
           "groups, so each node of that group handles every event that comes through it, or gets none; let "
           "it call or "
           "serve one subject, which may be unused: add --allow \"serve routes\" to its other rules "
           "(docs/reference/permissions.md)",
           overlay->name, rival, hidden, pattern, name);
}

static void on_duplicate(void *arg) {
  const struct holt_overlay *overlay = arg;
  holt_log(HOLT_LOG_WARN,
           "two nodes of one group are named '%s', so both handle the same events; give each node a name of "
           "its own",
           overlay->name);
}

static void on_surplus_offers(void *arg) {
  const struct holt_overlay *overlay = arg;
  holt_log(HOLT_LOG_WARN,
           "%s: it has more than %d services and group handlers, and other nodes do not learn of the rest, "
           "so a group can handle an event twice; spread them over more nodes",
           overlay->name, (int)HOLT_WIRE_SUBJECTS_MAX);
}

void holt_overlay_set_rules(struct holt_overlay *overlay, const struct holt_rules *rules) {
  unsigned limits = 0;
  if (!holt_rules_allow_all(rules, HOLT_MAY_EMIT) || !holt_rules_allow_all(rules, HOLT_MAY_HEAR))
    limits |= HOLT_LIMITS_EVENTS;
  if (!holt_rules_allow_all(rules, HOLT_MAY_CALL) || !holt_rules_allow_all(rules, HOLT_MAY_SERVE))
    limits |= HOLT_LIMITS_CALLS;
  overlay->rules = rules;
  holt_graph_set_limits(overlay->graph, limits);
}

bool holt_overlay_may_emit(const struct holt_overlay *overlay, struct holt_buf subject) {
  return holt_rules_allow(overlay->rules, HOLT_MAY_EMIT, (const char *)subject.data, subject.len);
}

bool holt_overlay_may_serve(const struct holt_overlay *overlay, struct holt_buf subject) {
  return holt_rules_allow(overlay->rules, HOLT_MAY_SERVE, (const char *)subject.data, subject.len);
}

/* --- Life -------------------------------------------------------------------------------------------- */

struct holt_overlay *holt_overlay_new(struct holt_env *env, struct holt_links *links,
                                      const struct holt_links_config *config) {
  static const struct holt_graph_ops ops = {
      on_send, set_timer, on_news,      on_reshape,        on_routes,      on_sync,       is_expected,
      may,     may_relay, on_duplicate, on_surplus_offers, may_relay_some, on_split_group};
  struct holt_overlay *overlay = holt_alloc(sizeof *overlay);
  *overlay = (struct holt_overlay){.env = env,
                                   .links = links,
                                   .boot = config->boot,
                                   .started_ms = holt_env_now_ms(env),
                                   .buffer_timeout_ms = config->buffer_timeout_ms,
                                   .frame_max = holt_links_frame_max(links)};
  snprintf(overlay->name, sizeof overlay->name, "%s", config->name);
  holt_list_init(&overlay->edges);
  holt_list_init(&overlay->widened);
  holt_post_init(&overlay->announce, on_announce, overlay);
  holt_timer_init(&overlay->timer, env, on_timer, overlay);
  overlay->graph =
      holt_graph_new(config->boot, overlay->name, overlay->frame_max, config->is_client, &ops, overlay);
  return overlay;
}

void holt_overlay_attach(struct holt_overlay *overlay, enum holt_layer layer,
                         const struct holt_layer_ops *ops, void *arg) {
  HOLT_ASSERT(ops == NULL || holt_list_is_empty(&overlay->edges));
  overlay->layers[layer].ops = ops;
  overlay->layers[layer].arg = arg;
}

void holt_overlay_set_unfit(struct holt_overlay *overlay, bool is_unfit) {
  holt_graph_set_unfit(overlay->graph, is_unfit);
}

void holt_overlay_withdraw(struct holt_overlay *overlay) {
  if (overlay->phase == HOLT_PHASE_OPEN) overlay->phase = HOLT_PHASE_WITHDRAWN;
  tell(overlay, HOLT_OVERLAY_WITHDRAWING);
  holt_graph_withdraw(overlay->graph);
}

void holt_overlay_close(struct holt_overlay *overlay) {
  HOLT_ASSERT(!holt_overlay_is_closed(overlay));
  overlay->phase = HOLT_PHASE_CLOSED;
  tell(overlay, HOLT_OVERLAY_CLOSING);
  holt_graph_close(overlay->graph, holt_env_now_ms(overlay->env));
}

void holt_overlay_seal(struct holt_overlay *overlay) {
  HOLT_ASSERT(holt_overlay_is_closed(overlay));
  overlay->phase = HOLT_PHASE_SEALED;
}

void holt_overlay_clear(struct holt_overlay *overlay) {
  overlay->phase = HOLT_PHASE_SEALED;
  HOLT_LIST_EACH(&overlay->edges, node, next)
    holt_overlay_link_gone(HOLT_CONTAINER(node, struct holt_edge, node)->link);
}

void holt_overlay_free(struct holt_overlay *overlay) {
  for (size_t i = 0; i < HOLT_LAYERS; i++) HOLT_ASSERT(overlay->layers[i].ops == NULL);
  holt_graph_free(overlay->graph);
  holt_map_free(&overlay->clients);
  holt_list_remove(&overlay->widened);
  holt_post_cancel(&overlay->announce);
  holt_timer_stop(&overlay->timer);
  free(overlay);
}
