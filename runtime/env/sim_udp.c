/* sim_udp.c - UDP in the machine room.
 *
 * - send: the datagram passes the bottlenecks of its way and takes a delay of its own, so datagrams may
 *   overtake each other. A delayed way holds each back by up to half as much again.
 * - the streams of the way broke within LOSSY_US: a share of them is lost, repeated and held back.
 * - the way is cut, or the queue before a bottleneck is too long: it is lost.
 * - the receiving socket closes, or its host dies, before it arrives: it is lost.
 * - the host runs, but no socket has the port: a connected sender hears of the refusal.
 * - the receiving host is paused: its system keeps BUFFER_BYTES, and drops the rest. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/sim_impl.h"

#define LOSSY_US        5000000
#define LOSSY_JITTER_US 200000
#define LOSSY_ONE_IN    4 /* is lost; and of the others, repeated */
#define QUEUE_US        1000000
#define BUFFER_BYTES    (4u << 20)
#define OVERHEAD_BYTES  512 /* of the buffer, for each datagram */

struct sim_udp {
  struct holt_udp udp;
  struct sim_host *host;
  struct holt_list node;    /* in host->udps */
  struct holt_list inbound; /* of struct datagram */
  size_t inbound_bytes;
  uint64_t dropped;
  uint16_t port;
  char peer[128]; /* of a connected socket, else "" */
  holt_udp_cb cb;
  void *arg;
};

struct datagram {
  struct sim_event event;
  struct holt_list node;
  struct sim_udp *to;
  int status;
  char from[128];
  size_t len;
  uint8_t data[];
};

void holt__sim_udp_disturb(struct holt_sim *sim, const char *a, const char *b) {
  holt__sim_way(sim, a, b)->lossy_until_us = sim->now_us + LOSSY_US;
  holt__sim_way(sim, b, a)->lossy_until_us = sim->now_us + LOSSY_US;
}

static struct sim_udp *find(struct sim_host *host, uint16_t port) {
  HOLT_LIST_EACH(&host->udps, node, next) {
    struct sim_udp *u = HOLT_CONTAINER(node, struct sim_udp, node);
    if (u->port == port) return u;
  }
  return NULL;
}

/* Split an address; those of this machine get the name of `host`. */
static int locate(const struct sim_host *host, const char *address, char name[HOLT_HOST_BYTES],
                  uint16_t *port, struct holt_err *err) {
  int rc = holt_address_split(address, name, port, err);
  if (rc == 0 && holt_address_is_local(address)) snprintf(name, HOLT_HOST_BYTES, "%s", host->name);
  return rc;
}

static void arrive(void *arg) {
  struct datagram *d = arg;
  holt_list_remove(&d->node);
  d->to->inbound_bytes -= d->len + OVERHEAD_BYTES;
  d->to->cb(d->to->arg, d->status, holt_buf(d->data, d->len), d->from, NULL);
  free(d);
}

static void propagate(struct sim_udp *to, int status, const char *from, struct holt_buf data,
                      uint64_t start_us) {
  if (to->host->is_paused && to->inbound_bytes + data.len > BUFFER_BYTES) {
    to->dropped++;
    return;
  }
  struct datagram *d = holt_alloc(sizeof *d + data.len);
  d->to = to;
  d->status = status;
  d->len = data.len;
  snprintf(d->from, sizeof d->from, "%s", from);
  if (data.len > 0) memcpy(d->data, data.data, data.len);
  to->inbound_bytes += data.len + OVERHEAD_BYTES;
  holt_list_push(&to->inbound, &d->node);
  holt__sim_event_init(&d->event, to->host, "datagram", arrive, d);
  holt__sim_event_at(to->host->sim, &d->event, start_us + holt__sim_delay_us(to->host->sim));
}

static bool is_congested(const struct sim_way *way, uint64_t now_us) {
  return way->link.free_us > now_us + QUEUE_US ||
         (way->uplink != NULL && way->uplink->free_us > now_us + QUEUE_US);
}

static int udp_send(struct holt_udp *udp, const char *to, const char *near, struct holt_buf data,
                    struct holt_err *err) {
  struct sim_udp *u = (struct sim_udp *)udp;
  struct holt_sim *sim = u->host->sim;
  char name[HOLT_HOST_BYTES], from[128];
  uint16_t port;
  (void)near; /* a simulated host has one address: its name */
  int rc = locate(u->host, to != NULL ? to : u->peer, name, &port, err);
  if (rc != 0 || u->host->is_unplugged) return rc;
  holt_sim_note(sim, data);
  struct sim_way *way = holt__sim_way(sim, u->host->name, name);
  struct sim_host *target = holt__sim_find_host(sim, name);
  if (target == NULL || way->is_cut || is_congested(way, sim->now_us)) return 0;
  uint64_t start_us = holt__sim_way_occupy(way, sim->now_us, data.len) + way->delay_us;
  bool is_lossy = sim->now_us < way->lossy_until_us;
  if (is_lossy && holt_rand_below(&sim->rand, LOSSY_ONE_IN) == 0) return 0;
  snprintf(from, sizeof from, "%s:%u", u->host->name, u->port);
  struct sim_udp *receiver = find(target, port);
  if (receiver == NULL || (receiver->peer[0] != '\0' && strcmp(receiver->peer, from) != 0)) {
    const struct sim_way *back = holt__sim_way(sim, name, u->host->name);
    if (to == NULL && !back->is_cut)
      propagate(u, HOLT_EREFUSED, "", holt_buf(NULL, 0), start_us + back->delay_us);
    return 0;
  }
  uint64_t jitter_us = way->delay_us / 2 + (is_lossy ? LOSSY_JITTER_US : 0);
  for (int copies = is_lossy && holt_rand_below(&sim->rand, LOSSY_ONE_IN) == 0 ? 2 : 1; copies > 0; copies--)
    propagate(receiver, 0, from, data, start_us + holt_rand_below(&sim->rand, jitter_us + 1));
  return 0;
}

static void udp_keep_alive(struct holt_udp *udp, bool is_on) {
  (void)udp, (void)is_on; /* a simulated host lives until it is freed */
}

static uint64_t udp_dropped(struct holt_udp *udp) {
  return ((struct sim_udp *)udp)->dropped;
}

static void udp_close(struct holt_udp *udp) {
  struct sim_udp *u = (struct sim_udp *)udp;
  HOLT_LIST_EACH(&u->inbound, node, next) {
    struct datagram *d = HOLT_CONTAINER(node, struct datagram, node);
    holt__sim_event_cancel(u->host->sim, &d->event);
    free(d);
  }
  holt_list_remove(&u->node);
  free(u);
}

static const struct holt_udp_ops udp_ops = {
    .send = udp_send, .keep_alive = udp_keep_alive, .dropped = udp_dropped, .close = udp_close};

static uint16_t free_port(struct sim_host *host) {
  for (unsigned tried = 0; tried <= UINT16_MAX; tried++) {
    uint16_t port = host->next_port++;
    if (port != 0 && find(host, port) == NULL) return port;
  }
  return 0;
}

int holt__sim_udp(struct holt_env *env, const struct holt_udp_options *options, struct holt_udp **out,
                  char actual[128], struct holt_err *err) {
  struct sim_host *host = (struct sim_host *)env;
  char name[HOLT_HOST_BYTES];
  uint16_t port;
  int rc = locate(host, options->address, name, &port, err);
  if (rc != 0) return rc;
  uint16_t own = options->is_connected || port == 0 ? free_port(host) : port;
  if (own == 0 || find(host, own) != NULL)
    return holt_err_set(err, HOLT_EINUSE, "cannot listen on UDP %s: another program listens there",
                        options->address);
  struct sim_udp *u = holt_alloc(sizeof *u);
  *u = (struct sim_udp){
      .udp.ops = &udp_ops, .host = host, .port = own, .cb = options->cb, .arg = options->arg};
  if (options->is_connected) snprintf(u->peer, sizeof u->peer, "%.63s:%u", name, port);
  holt_list_init(&u->inbound);
  holt_list_push(&host->udps, &u->node);
  snprintf(actual, 128, "%s:%u", host->name, own);
  *out = &u->udp;
  return 0;
}
