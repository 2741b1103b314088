/* relay.c - a member makes calls on behalf of others, as a proxy does.
 *
 * - A client sends each request to its member, which calls under its own boot and the client's name.
 * - The clients that serve one subject are a pool, and take turns. The graph offers the subject to other
 *   nodes in an *annex*; they hear only of the first client that comes and the last that goes.
 * - A request for an annex is relayed in the same way, to one of the member's clients.
 * - The member closes: it tells its clients, and stops naming its annexes, so that no further calls come.
 *   Calls under way may end. It turns the others away, and their callers wait for the client to move.
 * - A client is silent: it gets only the calls that no other responder can take, at any distance. A pool of
 *   silent clients is marked in the graph.
 * - A client wants to move: it gets only the calls that no other client can take, and is released once no
 *   call is under way. Its pools stay for HOLT_MOVE_MS; one without a client turns calls away in the same
 *   way.
 * - Calls of one caller with the same large payload, as an emitter makes them, hold and count it once.
 * - A client may not serve the subject of its emitters: the member offers a *denial* in its place. A call
 *   that finds no responder but a denial fails at once. A client can claim any id, so a denial has its name,
 *   and holds only if the cluster has that name for the id.
 * - A member may not serve such a subject, its own or a client's: its neighbours see that in its certificate,
 *   and fail the call in the same way.
 * - Relayed calls take too much memory: a further one is refused with `limit`. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/log_limit.h"
#include "base/mem.h"
#include "base/rand.h"
#include "consensus/cluster/proxy.h"
#include "consensus/server/relay.h"
#include "net/link/silence.h"
#include "net/wire/direct.h"

#define BYTES_MAX        (256ull * 1024 * 1024)
#define CLIENT_BYTES_MAX (64ull * 1024 * 1024)
#define LOOKS_MAX        (2 * HOLT_CALL_TRIES_MAX) /* clients that one call looks at */
#define SHARED_MIN       512                       /* bytes of a payload from which sharing it pays */
#define DENIALS_MAX      16 /* of one client, which has a new subject after each end of its session */
#define INSPECTION       "_holt.inspect." /* A dashboard serves it unasked; `holt why` names a missing rule. */

struct holt_relay {
  struct holt_overlay *overlay;
  struct holt_calls *calls;
  struct holt_cluster *const *cluster;
  struct holt_list relayed; /* all calls on behalf of others … */
  uint64_t bytes;           /* … and their memory */
  struct holt_map shares;   /* by their key */
  struct holt_trie pools;
  struct holt_list vacated;  /* the seats of clients that have moved … */
  struct holt_timer vacancy; /* … until their next members offer the subjects */
  bool has_warned;           /* that the annexes are full */
  struct holt_log_limit barred_warning;
};

/* What the relay keeps of an edge. */
struct client {
  struct holt_relay *relay;
  struct holt_edge *edge;
  struct holt_list relayed; /* the calls of the client … */
  uint64_t bytes;           /* … and their memory */
  struct holt_list seats;   /* one for each subject that it serves */
  unsigned denials;         /* among its seats */
  enum { STAYING, DRAINING, RELEASED } state;
  bool has_moved; /* holt_relay_forget */
};

/* A payload of relayed calls. */
struct share {
  struct holt_msg *payload;
  const struct client *client; /* as in each of its calls */
  uint64_t key;
  size_t call_count;
};

struct relayed {
  struct holt_relayed base;
  struct holt_list node, of_client; /* in relay->relayed, in client->relayed */
  struct holt_relay *relay;
  struct holt_call *call;
  struct client *client; /* NULL: another node has called an annex */
  struct share *share;   /* NULL: the call has a copy */
};

/* One client in one pool. */
struct seat {
  struct holt_list node, of_client; /* in pool->seats until the client is released, in client->seats */
  struct pool *pool;
  struct client *client;
  bool is_silent;
};

/* The clients that serve one subject. */
struct pool {
  struct holt_trie_item item; /* in relay->pools */
  struct holt_list seats;     /* the first one is asked next */
  size_t count;               /* with the seats of released clients: one at least */
  size_t silent_count;        /* seats whose client is silent */
  uint64_t turn;
  struct holt_offer *service;
};

/* --- Pools ------------------------------------------------------------------------------------------- */

static struct pool *find_pool(const struct holt_relay *relay, struct holt_buf subject) {
  struct holt_trie_item *item = holt_trie_exact(&relay->pools, (const char *)subject.data, subject.len);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct pool, item);
}

static bool is_silent(const struct pool *pool) {
  return pool->silent_count == pool->count;
}

static void mark_if_silent(struct holt_relay *relay, const struct pool *pool) {
  HOLT_ASSERT(pool->silent_count <= pool->count);
  holt_graph_mark(relay->overlay->graph, pool->service, is_silent(pool), 0);
}

static void on_silence(void *relay, struct holt_edge *edge, bool is_client_silent) {
  struct client *client = edge->data[HOLT_LAYER_RELAY];
  HOLT_LIST_EACH(&client->seats, node, next) {
    struct seat *seat = HOLT_CONTAINER(node, struct seat, of_client);
    seat->pool->silent_count -= seat->is_silent;
    seat->is_silent = is_client_silent;
    seat->pool->silent_count += seat->is_silent;
    mark_if_silent(relay, seat->pool);
  }
}

static enum holt_route_state route_state(void *relay, struct holt_buf subject) {
  const struct pool *pool = find_pool(relay, subject);
  if (pool == NULL) return HOLT_ROUTE_NONE;
  return is_silent(pool) ? HOLT_ROUTE_SILENT : HOLT_ROUTE_HEARD;
}

/* NULL: the subject cannot be offered. */
static struct pool *pool_of(struct holt_relay *relay, const char *subject) {
  struct pool *pool = find_pool(relay, holt_buf_text(subject));
  size_t len = strlen(subject);
  struct holt_err err;
  if (pool != NULL) return pool;
  if (holt_subject_check(subject, len, false, &err) != 0) return NULL;
  struct holt_offer *service = holt_graph_serve_for_clients(relay->overlay->graph, holt_buf(subject, len));
  if (service == NULL) {
    if (!relay->has_warned)
      holt_log(HOLT_LOG_WARN,
               "%s: its clients have reached the limit of served subjects, so '%s' and later subjects get no "
               "requests; let clients share subjects, or add members",
               relay->overlay->name, subject);
    relay->has_warned = true;
    return NULL;
  }
  pool = holt_alloc(sizeof *pool);
  pool->service = service;
  holt_list_init(&pool->seats);
  holt_trie_add(&relay->pools, subject, len, &pool->item);
  return pool;
}

/* The id in the subject of a client's emitters; 0 for any other subject. */
static uint64_t client_id_in(struct holt_buf subject) {
  uint64_t id = holt_emitter_subject_id(subject);
  return holt_cluster_is_client_id(id) ? id : 0;
}

/* The subject of the denial, in `room`. */
static const char *denial_of(uint64_t id, const char *name, char room[64]) {
  snprintf(room, 64, "_holt.denied.%016llx%016llx", (unsigned long long)id,
           (unsigned long long)holt_hash_bytes(0, name, strlen(name)));
  return room;
}

static bool has_denial(const struct holt_relay *relay, uint64_t id) {
  char room[64];
  struct holt_buf denial = holt_buf_text(denial_of(id, holt_cluster_member_name(*relay->cluster, id), room));
  return find_pool(relay, denial) != NULL ||
         holt_graph_nearest(relay->overlay->graph, denial, NULL, 0, 0).server != NULL;
}

static bool is_member_barred(const struct holt_relay *relay, uint64_t id, struct holt_buf subject) {
  const char *name = holt_cluster_member_name(*relay->cluster, id);
  HOLT_LIST_EACH(&relay->overlay->edges, node, next) {
    const struct holt_edge *edge = HOLT_CONTAINER(node, struct holt_edge, node);
    if (!edge->is_neighbour || !holt_link_is_up(edge->link)) continue;
    if (strcmp(holt_link_name(edge->link), name) == 0)
      return !holt_link_may(edge->link, HOLT_MAY_SERVE, (const char *)subject.data, subject.len);
  }
  return false;
}

/* Whether a certificate is the reason why the event of an emitter has found no responder. */
static bool is_denied(const struct holt_relay *relay, const struct holt_attempt *attempt) {
  struct holt_buf subject = attempt->wire->subject;
  uint64_t id = holt_emitter_subject_id(subject);
  if (id == 0 || *relay->cluster == NULL || holt_overlay_is_closed(relay->overlay)) return false;
  if (!holt_cluster_is_client_id(id)) return is_member_barred(relay, id, subject);
  if (has_denial(relay, id)) return true;
  return attempt->tried_count == 0 && holt_graph_bars_annex(relay->overlay->graph, subject);
}

/* Whether the event of an emitter is for a client whose session has ended. The id of a session never returns.
 * A member that is still catching up may only not know the session yet. */
static bool is_gone(const struct holt_relay *relay, const struct holt_attempt *attempt) {
  uint64_t id = client_id_in(attempt->wire->subject);
  struct holt_cluster *cluster = *relay->cluster;
  if (id == 0 || !attempt->is_patient || cluster == NULL || holt_overlay_is_closed(relay->overlay))
    return false;
  return holt_cluster_is_ready(cluster) && holt_cluster_member_name(cluster, id)[0] == '\0';
}

static void warn_if_barred(const struct client *client, const char *subject) {
  const struct holt_overlay *overlay = client->relay->overlay;
  uint64_t now_ms = holt_env_now_ms(overlay->env);
  if (client_id_in(holt_buf_text(subject)) == 0) return;
  if (holt_log_limit_wait_ms(&client->relay->barred_warning, now_ms) > 0) return;
  if (holt_overlay_may_serve(overlay, holt_buf_text(subject))) return;
  holt_log_limit_note(&client->relay->barred_warning, now_ms);
  holt_log(HOLT_LOG_WARN,
           "%s: its clients, such as '%s', get no emitter events from other nodes, since this member's "
           "certificate does not allow 'serve _holt.emitter.*'",
           overlay->name, holt_link_name(client->edge->link));
}

static void take_seat(void *arg, const char *subject) {
  struct client *client = arg;
  char room[64];
  bool may_serve = holt_link_may(client->edge->link, HOLT_MAY_SERVE, subject, strlen(subject));
  if (!may_serve) {
    if (strncmp(subject, INSPECTION, strlen(INSPECTION)) == 0) return;
    holt_link_deny(client->edge->link, HOLT_MAY_SERVE, subject, strlen(subject));
    uint64_t id = client_id_in(holt_buf_text(subject));
    if (id == 0 || client->denials++ >= DENIALS_MAX) return;
    subject = denial_of(id, holt_link_name(client->edge->link), room);
  }
  warn_if_barred(client, subject);
  struct pool *pool = pool_of(client->relay, subject);
  if (pool == NULL) return;
  struct seat *seat = holt_alloc(sizeof *seat);
  *seat = (struct seat){.pool = pool, .client = client};
  holt_list_init(&seat->node);
  if (client->state != RELEASED) holt_list_push(&pool->seats, &seat->node);
  holt_list_push(&client->seats, &seat->of_client);
  pool->count++;
  mark_if_silent(client->relay, pool);
}

static void leave_all(struct holt_relay *relay, struct holt_list *seats) {
  for (struct holt_list *node; (node = holt_list_shift(seats)) != NULL;) {
    struct seat *seat = HOLT_CONTAINER(node, struct seat, of_client);
    struct pool *pool = seat->pool;
    holt_list_remove(&seat->node);
    pool->silent_count -= seat->is_silent;
    free(seat);
    if (--pool->count > 0) {
      mark_if_silent(relay, pool);
      continue;
    }
    holt_graph_revoke(relay->overlay->graph, pool->service);
    holt_trie_remove(&relay->pools, &pool->item);
    free(pool);
  }
}

static void end_vacancy(void *arg) {
  struct holt_relay *relay = arg;
  holt_timer_stop(&relay->vacancy);
  leave_all(relay, &relay->vacated);
}

static void pools_leave(struct client *client) {
  if (client->state == RELEASED && !holt_overlay_is_closed(client->relay->overlay)) {
    holt_list_move(&client->relay->vacated, &client->seats);
    holt_timer_start(&client->relay->vacancy, HOLT_MOVE_MS);
  }
  leave_all(client->relay, &client->seats);
  client->state = STAYING;
}

bool holt_relay_release(struct holt_edge *edge, bool wants_to_move) {
  struct client *client = edge->data[HOLT_LAYER_RELAY];
  bool is_idle = holt_list_is_empty(&client->relayed) && !holt_calls_are_bound(edge);
  client->state = !wants_to_move ? STAYING : is_idle || client->state == RELEASED ? RELEASED : DRAINING;
  HOLT_LIST_EACH(&client->seats, node, next) {
    struct seat *seat = HOLT_CONTAINER(node, struct seat, of_client);
    if (client->state == RELEASED)
      holt_list_remove(&seat->node);
    else if (holt_list_is_empty(&seat->node))
      holt_list_push(&seat->pool->seats, &seat->node);
  }
  return client->state == RELEASED;
}

void holt_relay_send_away(struct holt_edge *edge) {
  struct client *client = edge->data[HOLT_LAYER_RELAY];
  client->state = RELEASED;
  holt_relay_release(edge, true);
  holt_calls_tell_closing(edge);
}

void holt_relay_forget(struct holt_edge *edge) {
  struct client *client = edge->data[HOLT_LAYER_RELAY];
  client->has_moved = true;
  if (holt_list_is_empty(&client->seats)) return;
  client->state = RELEASED;
  holt_relay_release(edge, true);
  pools_leave(client);
}

static const char *outage(void *relay, struct holt_buf subject, uint64_t *since_ms) {
  const struct pool *pool = find_pool(relay, subject);
  if (pool == NULL || !holt_list_is_empty(&pool->seats)) return NULL;
  *since_ms = holt_env_now_ms(((struct holt_relay *)relay)->overlay->env);
  return "the client that serves it moves to another member";
}

/* From now on the client serves the subjects of its ROUTE. The new seats come first, so that a subject which
 * stays is no news. */
static void on_gossip(void *relay, struct holt_edge *from, enum holt_gossip_kind kind,
                      struct holt_reader in) {
  struct client *client = from->data[HOLT_LAYER_RELAY];
  struct holt_list old;
  if (kind != HOLT_GOSSIP_SERVICES || !holt_link_is_up(from->link) || client->has_moved) return;
  holt_list_init(&old);
  holt_list_move(&old, &client->seats);
  client->denials = 0;
  if (holt_graph_read_services(holt_buf(in.at, holt_reader_left(&in)), from->boot, take_seat, client))
    leave_all(relay, &old);
  else
    holt_list_move(&client->seats, &old);
}

static bool is_tried(const struct holt_attempt *attempt, uint64_t boot) {
  for (size_t i = 0; i < attempt->tried_count; i++)
    if (attempt->tried[i] == boot) return true;
  return false;
}

/* The client whose turn it is, but none that was tried; if possible one that is heard, stays and
 * has room. Or NULL. */
static struct client *next_client(struct pool *pool, const struct holt_attempt *attempt) {
  struct client *busy = NULL;
  struct client *silent = NULL;
  bool skips_silent = !is_silent(pool);
  for (size_t i = 0, looks = 0; i < pool->count && looks < LOOKS_MAX; i++) {
    struct holt_list *first = holt_list_shift(&pool->seats);
    holt_list_push(&pool->seats, first);
    const struct seat *seat = HOLT_CONTAINER(first, struct seat, node);
    struct client *client = seat->client;
    if (is_tried(attempt, client->edge->boot)) continue;
    if (seat->is_silent && skips_silent) {
      silent = client;
      continue;
    }
    looks++;
    int rc = holt_link_room(client->edge->link, HOLT_LANE_CALL, holt_wire_call_size(attempt->wire));
    if (rc == 0 && client->state == STAYING) return client;
    if (busy == NULL || rc != HOLT_ESTALLED) busy = client;
  }
  return busy != NULL ? busy : silent;
}

/* A direct subject may name a client of this node. */
static void choose_named(const struct holt_relay *relay, uint64_t boot, struct holt_call_way *way) {
  struct holt_edge *edge = holt_overlay_client(relay->overlay, boot);
  if (edge == NULL || !holt_link_is_up(edge->link)) return;
  const struct client *client = edge->data[HOLT_LAYER_RELAY];
  if (!client->has_moved)
    *way = (struct holt_call_way){.edge = edge, .boot = boot, .name = holt_link_name(edge->link)};
}

/* The clients of this node take turns with its neighbours, unless only one side is silent or unfit. */
static bool is_neighbours_turn(const struct holt_relay *relay, struct pool *pool,
                               const struct holt_attempt *attempt, const struct holt_call_way *way) {
  if (way->hops != 1) return false;
  if (way->is_silent != is_silent(pool)) return !way->is_silent;
  if (!way->is_silent && way->is_unfit != holt_graph_self(relay->overlay->graph)->is_unfit)
    return !way->is_unfit;
  pool->turn++;
  uint64_t turn = attempt->is_patient ? attempt->turn : pool->turn;
  return turn % (pool->count + 1) == 0;
}

static void choose(void *arg, const struct holt_attempt *attempt, struct holt_call_way *way) {
  struct holt_relay *relay = arg;
  uint64_t boot = holt_direct_boot(attempt->wire->subject);
  if (boot != 0) {
    if (attempt->tried_count == 0) choose_named(relay, boot, way);
    return;
  }
  struct pool *pool = find_pool(relay, attempt->wire->subject);
  if (pool == NULL && way->edge == NULL) {
    way->is_denied = is_denied(relay, attempt);
    way->is_gone = is_gone(relay, attempt);
  }
  if (pool == NULL || holt_list_is_empty(&pool->seats)) return;
  if (attempt->is_probe) {
    way->edge = NULL;
    return;
  }
  if (is_neighbours_turn(relay, pool, attempt, way)) return;
  struct client *client = next_client(pool, attempt);
  if (client == NULL) return;
  bool has_heard_server = way->edge != NULL && !way->is_silent;
  if (has_heard_server && holt_link_is_silent(client->edge->link)) return;
  *way = (struct holt_call_way){
      .edge = client->edge, .boot = client->edge->boot, .name = holt_link_name(client->edge->link)};
}

static struct holt_link *link_to(void *arg, uint64_t boot) {
  const struct holt_edge *client = holt_overlay_client(((struct holt_relay *)arg)->overlay, boot);
  return client != NULL ? client->link : NULL;
}

/* --- Relayed calls ----------------------------------------------------------------------------------- */

/* NULL: the payload is small, or another one has its key. */
static struct share *share_of(struct holt_relay *relay, const struct client *client,
                              const struct holt_wire_call *wire) {
  struct holt_buf bytes = wire->payload;
  if (bytes.len < SHARED_MIN) return NULL;
  uint64_t key = wire->origin ^ holt_crc32c(0, bytes.data, bytes.len);
  struct share *share = holt_map_get(&relay->shares, key);
  if (share != NULL) {
    if (share->client != client || share->payload->len != bytes.len) return NULL;
    return memcmp(share->payload->data, bytes.data, bytes.len) == 0 ? share : NULL;
  }
  share = holt_alloc(sizeof *share);
  *share = (struct share){.payload = holt_payload_new(bytes), .client = client, .key = key};
  holt_map_set(&relay->shares, key, share);
  return share;
}

static void on_end(struct holt_relayed *base) {
  struct relayed *relayed = HOLT_CONTAINER(base, struct relayed, base);
  struct share *share = relayed->share;
  size_t bytes = relayed->base.bytes;
  if (share != NULL && --share->call_count == 0) {
    bytes += share->payload->len;
    holt_map_remove(&relayed->relay->shares, share->key);
    holt_msg_release(share->payload);
    free(share);
  }
  relayed->relay->bytes -= bytes;
  if (relayed->client != NULL) relayed->client->bytes -= bytes;
  holt_list_remove(&relayed->node);
  holt_list_remove(&relayed->of_client);
  free(relayed);
}

/* A stamp orders the events of an emitter's publisher. A client must not write one: with a false stamp, a
 * subscriber would refuse the events of another publisher. A client of 0.9.0 calls subscribers itself, with a
 * MessagePack array of at most five fields. Any other request to a subscriber may have a stamp. */
static bool may_have_stamp(const struct holt_wire_call *wire) {
  enum { MSGPACK = 1 };                              /* The number of that codec in a CALL. */
  enum { EMPTY_ARRAY = 0x90, ARRAY_OF_FIVE = 0x95 }; /* The first bytes of these in MessagePack. */
  if (wire->payload.len == 0 || holt_emitter_subject_id(wire->subject) == 0) return false;
  uint8_t type = wire->payload.data[0];
  return wire->codec != MSGPACK || type < EMPTY_ARRAY || type > ARRAY_OF_FIVE;
}

static void on_request(void *arg, struct holt_edge *from, const struct holt_wire_call *wire) {
  struct holt_relay *relay = arg;
  struct client *client = from->is_neighbour ? NULL : from->data[HOLT_LAYER_RELAY];
  if (client != NULL && wire->origin != from->boot) return; /* a client forwards nothing */
  bool is_full = relay->bytes >= BYTES_MAX || (client != NULL && client->bytes >= CLIENT_BYTES_MAX);
  struct relayed *relayed = holt_alloc(sizeof *relayed);
  *relayed = (struct relayed){.base = {.origin = wire->origin,
                                       .id = wire->id,
                                       .target = wire->target,
                                       .bytes = sizeof *relayed,
                                       .is_for_annex = client == NULL,
                                       .on_end = on_end},
                              .relay = relay,
                              .client = client};
  struct holt_buf name = client != NULL ? holt_buf_text(holt_link_name(from->link)) : wire->name;
  memcpy(relayed->base.name, name.data, name.len);
  struct share *share = relayed->share = share_of(relay, client, wire);
  relayed->call = holt_calls_relay(relay->calls, &relayed->base, wire, share != NULL ? share->payload : NULL,
                                   client != NULL && wire->target == HOLT_WIRE_ANY_LATER);
  size_t bytes = relayed->base.bytes;
  if (share != NULL && share->call_count++ == 0) bytes += share->payload->len;
  holt_list_push(&relay->relayed, &relayed->node);
  relay->bytes += bytes;
  holt_list_init(&relayed->of_client);
  if (client != NULL) {
    holt_list_push(&client->relayed, &relayed->of_client);
    client->bytes += bytes;
  }
  if (holt_overlay_is_closed(relay->overlay) ||
      (client == NULL && outage(relay, wire->subject, &(uint64_t){0}) != NULL))
    holt_call_abandon(relayed->call);
  else if (client != NULL && may_have_stamp(wire))
    holt_call_fail(relayed->call, HOLT_EDENIED, false, "only members may send this request to a subscriber");
  else if (is_full)
    holt_call_fail(relayed->call, HOLT_ELIMIT, false,
                   "the requests of clients that wait for their answers there have reached their memory "
                   "limit; it did not run, try again later");
  else
    holt_call_begin(relayed->call);
}

bool holt_relay_owes_answers(const struct holt_relay *relay) {
  HOLT_LIST_EACH(&relay->relayed, node, next) {
    const struct client *client = HOLT_CONTAINER(node, struct relayed, node)->client;
    if (client == NULL || holt_link_is_up(client->edge->link)) return true;
  }
  return false;
}

void holt_relay_give_up_answers(struct holt_relay *relay) {
  for (struct holt_list *node; (node = holt_list_shift(&relay->relayed)) != NULL;)
    holt_call_abandon(HOLT_CONTAINER(node, struct relayed, node)->call);
}

/* --- Life -------------------------------------------------------------------------------------------- */

static void on_edge(void *arg, struct holt_edge *edge, enum holt_edge_change change) {
  struct client *client = edge->data[HOLT_LAYER_RELAY];
  if (edge->is_neighbour) return;
  if (change == HOLT_EDGE_ADDED) {
    *client = (struct client){.relay = arg, .edge = edge};
    holt_list_init(&client->relayed);
    holt_list_init(&client->seats);
  }
  if (change == HOLT_EDGE_GREETING) client->has_moved = false;
  bool has_ended = change == HOLT_EDGE_LEAVING ||
                   (change == HOLT_EDGE_GREETING && edge->boot != holt_link_boot(edge->link));
  if (has_ended || change == HOLT_EDGE_DOWN) pools_leave(client);
  for (struct holt_list *node; has_ended && (node = holt_list_shift(&client->relayed)) != NULL;)
    holt_call_cancel(HOLT_CONTAINER(node, struct relayed, of_client)->call);
  if (change == HOLT_EDGE_UP && holt_overlay_is_closed(edge->overlay)) holt_calls_tell_closing(edge);
}

struct holt_relay *holt_relay_new(struct holt_overlay *overlay, struct holt_calls *calls,
                                  struct holt_cluster *const *cluster) {
  static const struct holt_layer_ops layer = {.edge_bytes = sizeof(struct client),
                                              .on_edge = on_edge,
                                              .on_gossip = on_gossip,
                                              .on_silence = on_silence};
  static const struct holt_calls_gateway gateway = {.choose = choose,
                                                    .route_state = route_state,
                                                    .link_to = link_to,
                                                    .outage = outage,
                                                    .on_request = on_request};
  struct holt_relay *relay = holt_alloc(sizeof *relay);
  *relay = (struct holt_relay){.overlay = overlay, .calls = calls, .cluster = cluster, .pools.is_flat = true};
  holt_list_init(&relay->relayed);
  holt_list_init(&relay->vacated);
  holt_timer_init(&relay->vacancy, overlay->env, end_vacancy, relay);
  holt_overlay_attach(overlay, HOLT_LAYER_RELAY, &layer, relay);
  holt_calls_set_gateway(calls, &gateway, relay);
  return relay;
}

void holt_relay_close(struct holt_relay *relay) {
  end_vacancy(relay);
  HOLT_LIST_EACH(&relay->overlay->edges, node, next) {
    struct holt_edge *edge = HOLT_CONTAINER(node, struct holt_edge, node);
    if (!edge->is_neighbour) holt_calls_tell_closing(edge);
  }
}

void holt_relay_free(struct holt_relay *relay) {
  end_vacancy(relay);
  HOLT_ASSERT(relay->bytes == 0);
  HOLT_ASSERT(relay->pools.root == NULL);
  holt_map_free(&relay->shares);
  holt_overlay_attach(relay->overlay, HOLT_LAYER_RELAY, NULL, NULL);
  free(relay);
}
