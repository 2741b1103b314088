/* seeds.c - finds all nodes behind a host name, and records how the attempts at each seed have ended.
 *
 * - The peer of a name links to one of its addresses. A node that listens, or is a member, *probes* the other
 *   addresses, so that the nodes behind one name form one graph. Other nodes keep their single link.
 * - A probe is one attempt. Its connection goes to the peer of the name if that has none, and otherwise to a
 *   hidden peer. A hidden peer becomes a peer by hearsay if it finds a node that no other peer leads to, and
 *   otherwise ends without a notice. So a node with two addresses still has one peer.
 * - Each round looks the name up again, and probes the addresses without a link. Rounds get rarer while the
 *   answer stays the same.
 * - The look-up fails: the known addresses stay. An address leaves the name: its link stays.
 * - The peer of the name is closed: so are the peers that its probes have left. */
#include "link/seeds.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "env/resolve.h"
#include "link/link_impl.h"

enum { ROUND_MIN_MS = 500, ROUND_UNREADY_MS = 2000, ROUND_MAX_MS = 30000 };
enum { PROBING_MS = 1000 }; /* See holt_peer_is_probing. */
enum { ADDRESS_BYTES = 80 };

/* One address of a name. */
struct holt_probe {
  struct holt_list node;
  struct holt_seed_name *name;
  char address[ADDRESS_BYTES];
  struct holt_dial_result last;
  char found[HOLT_NAME_MAX + 1]; /* The node that has answered there, or "". */
  struct holt_transport_handle *dial;
  uint64_t dialled_ms;
  struct holt_peer *shaking; /* The peer that has the probe's connection, until the handshake ends. */
};

struct holt_seed_name {
  struct holt_peer *peer;
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  struct holt_list probes;
  unsigned probe_count;
  uint64_t rounds; /* Look-ups that have ended. */
  uint64_t began_ms, changed_ms;
  struct holt_resolve *resolve;
  struct holt_timer timer;
  struct holt_post first_probes;
};

static uint64_t now_ms(const struct holt_seed_name *name) {
  return holt_env_now_ms(name->peer->links->env);
}

static bool wants_all_addresses(const struct holt_links *links) {
  return links->config.takes_clients || !holt_list_is_empty(&links->listeners);
}

static bool uses_probes(const struct holt_seed_name *name) {
  return name->probe_count > 1 && wants_all_addresses(name->peer->links);
}

/* --- States --------------------------------------------------------------------------------------- */

static enum holt_seed_state state_after(int code, bool was_connected) {
  if (!was_connected) return HOLT_SEED_ABSENT;
  switch (code) {
  case HOLT_ESELF:
    return HOLT_SEED_OWN;
  case HOLT_EDUPLICATE: /* The other connection of the two nodes is about to come up. */
    return HOLT_SEED_PENDING;
  case HOLT_ETIMEOUT:
    return HOLT_SEED_SILENT;
  case HOLT_ECHANNEL:
  case HOLT_ENOTHOLT:
    return HOLT_SEED_ABSENT;
  case HOLT_ELIMIT:
    return HOLT_SEED_REFUSING;
  default:
    return holt_refusal_is_lasting(code) ? HOLT_SEED_REFUSING : HOLT_SEED_ABSENT;
  }
}

static enum holt_seed_state state_now(struct holt_dial_result last, const struct holt_link *link,
                                      bool is_shaking) {
  if (link != NULL && holt_link_is_up(link)) return HOLT_SEED_LINKED;
  if (last.state == HOLT_SEED_LINKED) return HOLT_SEED_PENDING;
  if (last.state == HOLT_SEED_ABSENT && is_shaking) return HOLT_SEED_PENDING;
  return last.state;
}

static enum holt_seed_state peer_state(const struct holt_peer *peer) {
  return state_now(peer->last, peer->link, peer->state == HOLT_PEER_SHAKING);
}

static enum holt_seed_state probe_state(const struct holt_probe *probe) {
  const struct holt_links *links = probe->name->peer->links;
  const struct holt_link *link = probe->found[0] != '\0' ? holt__links_find(links, probe->found) : NULL;
  enum holt_seed_state state = state_now(probe->last, link, probe->shaking != NULL);
  bool is_unanswered = probe->dial != NULL && now_ms(probe->name) - probe->dialled_ms >= PROBING_MS;
  return state == HOLT_SEED_PENDING && is_unanswered ? HOLT_SEED_ABSENT : state;
}

/* --- Probes --------------------------------------------------------------------------------------- */

static void note_found(struct holt_probe *probe, const struct holt_link *link) {
  probe->last = (struct holt_dial_result){.state = HOLT_SEED_LINKED};
  memcpy(probe->found, link->name, sizeof probe->found);
  struct holt_peer *parent = probe->name->peer;
  if (parent->link->connects == 0) holt_peer_hurry(parent); /* Events wait for its first link. */
}

static void release_probe(struct holt_peer *peer) {
  HOLT_ASSERT(peer->probe->shaking == peer);
  peer->probe->shaking = NULL;
  peer->probe = NULL;
}

static struct holt_peer *hidden_peer_new(const struct holt_probe *probe) {
  const struct holt_peer *parent = probe->name->peer;
  struct holt_link *link = holt__link_new(parent->links, false);
  struct holt_peer *peer = holt__peer_new(parent->links, link, probe->address);
  peer->is_hidden = peer->is_met = true;
  peer->met_ms = now_ms(probe->name);
  peer->parent_number = parent->number;
  return peer;
}

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct holt_probe *probe = arg;
  struct holt_peer *peer = probe->name->peer;
  probe->dial = NULL;
  if (stream == NULL) {
    probe->last = (struct holt_dial_result){.state = HOLT_SEED_ABSENT, .code = err->code};
    return;
  }
  bool has_failed_before = probe->last.state == HOLT_SEED_SILENT || probe->last.state == HOLT_SEED_REFUSING;
  bool is_free = peer->state == HOLT_PEER_WAITING && !holt__link_is_ending(peer->link);
  if (has_failed_before || !is_free) peer = hidden_peer_new(probe);
  HOLT_ASSERT(peer->probe == NULL);
  peer->probe = probe;
  probe->shaking = peer;
  holt__peer_on_dialled(peer, stream, NULL);
}

/* The link that is up over a connection to this address, or NULL. */
static const struct holt_link *link_at(const struct holt_links *links, const char *address) {
  HOLT_LIST_EACH(&links->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (holt_link_is_up(link) && strcmp(link->conn->stream->peer, address) == 0) return link;
  }
  return NULL;
}

static void start_probe(struct holt_probe *probe) {
  struct holt_links *links = probe->name->peer->links;
  enum holt_seed_state state = probe_state(probe);
  if (probe->dial != NULL || probe->shaking != NULL) return;
  if (state == HOLT_SEED_LINKED || state == HOLT_SEED_OWN) return;
  const struct holt_link *link = link_at(links, probe->address);
  if (link != NULL) {
    note_found(probe, link);
    return;
  }
  probe->found[0] = '\0';
  probe->dialled_ms = now_ms(probe->name);
  probe->dial = links->transport->ops->dial(links->transport, probe->address, on_dialled, probe);
}

static void start_probes(void *arg) {
  struct holt_seed_name *name = arg;
  if (!uses_probes(name)) return;
  HOLT_LIST_EACH(&name->probes, node, next) start_probe(HOLT_CONTAINER(node, struct holt_probe, node));
}

static void free_probes(struct holt_list *probes) {
  for (struct holt_list *node; (node = holt_list_shift(probes)) != NULL;) {
    struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    if (probe->dial != NULL) probe->dial->close(probe->dial);
    if (probe->shaking != NULL) release_probe(probe->shaking);
    free(probe);
  }
}

/* --- Rounds --------------------------------------------------------------------------------------- */

static struct holt_probe *take_probe(struct holt_list *probes, const char *address) {
  HOLT_LIST_EACH(probes, node, next) {
    struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    if (strcmp(probe->address, address) != 0) continue;
    holt_list_remove(&probe->node);
    return probe;
  }
  return NULL;
}

/* Returns whether one of the addresses is new. */
static bool set_addresses(struct holt_seed_name *name, const struct holt_ips *ips) {
  bool has_new = false;
  struct holt_list former;
  holt_list_init(&former);
  holt_list_move(&former, &name->probes);
  for (unsigned i = 0; i < ips->count; i++) {
    char address[ADDRESS_BYTES];
    const char *ip = ips->list[i];
    snprintf(address, sizeof address, strchr(ip, ':') != NULL ? "[%.63s]:%u" : "%.63s:%u", ip, name->port);
    struct holt_probe *probe = take_probe(&former, address);
    if (probe == NULL) {
      probe = holt_alloc(sizeof *probe);
      probe->name = name;
      memcpy(probe->address, address, strlen(address) + 1);
      has_new = true;
    }
    holt_list_push(&name->probes, &probe->node);
  }
  name->probe_count = ips->count;
  free_probes(&former);
  return has_new;
}

static void free_name(struct holt_seed_name *name) {
  name->peer->seed_name = NULL;
  if (name->resolve != NULL) holt_resolve_cancel(name->resolve);
  holt_timer_stop(&name->timer);
  holt_post_cancel(&name->first_probes);
  free_probes(&name->probes);
  free(name);
}

static uint64_t pause_ms(const struct holt_seed_name *name) {
  const struct holt_link *link = name->peer->link;
  /* A node that is not in its cluster yet paces its dials, and sets no limit of silence. */
  bool seeks_cluster = link->redial_ms != 0 && link->silence_ms == 0;
  bool was_reached = link->connects > 0 || holt_peer_is_own(name->peer);
  uint64_t most_ms = was_reached && !seeks_cluster ? ROUND_MAX_MS : ROUND_UNREADY_MS;
  uint64_t grown_ms = ROUND_MIN_MS + (now_ms(name) - name->changed_ms) / 4;
  return grown_ms < most_ms ? grown_ms : most_ms;
}

static void on_resolved(void *arg, const struct holt_ips *ips, const struct holt_err *err) {
  struct holt_seed_name *name = arg;
  struct holt_peer *peer = name->peer;
  (void)err; /* The peer's own dial reports it. */
  name->resolve = NULL;
  bool is_numeric = ips != NULL && strcmp(ips->list[0], name->host) == 0;
  if (is_numeric || holt__link_is_ending(peer->link)) {
    free_name(name);
    return;
  }
  bool is_first = name->rounds++ == 0;
  bool has_new = ips != NULL && set_addresses(name, ips);
  if (has_new && !is_first) {
    name->changed_ms = now_ms(name);
    if (!uses_probes(name)) holt_peer_hurry(peer);
  }
  /* The peer's first attempt goes first, so that no probe competes with it for one node. */
  if (!is_first || peer->last.state != HOLT_SEED_PENDING) start_probes(name);
  holt_timer_start(&name->timer, pause_ms(name));
}

static void start_round(void *arg) {
  struct holt_seed_name *name = arg;
  struct holt_links *links = name->peer->links;
  HOLT_ASSERT(name->resolve == NULL);
  if (wants_all_addresses(links) || name->peer->link->connects == 0)
    name->resolve = holt_env_resolve(links->env, name->host, on_resolved, name);
  else
    holt_timer_start(&name->timer, ROUND_MAX_MS);
}

/* --- What the peers report ------------------------------------------------------------------------ */

void holt__seeds_start(struct holt_peer *peer) {
  struct holt_links *links = peer->links;
  if (peer->seed_name != NULL || links->config.is_client) return;
  if (!links->transport->ops->has_host_names || holt_address_is_local(peer->address)) return;
  struct holt_seed_name *name = holt_alloc(sizeof *name);
  if (holt_address_split(peer->address, name->host, &name->port, NULL) != 0) {
    free(name); /* The peer's own dial reports it. */
    return;
  }
  peer->seed_name = name;
  name->peer = peer;
  name->began_ms = name->changed_ms = now_ms(name);
  holt_list_init(&name->probes);
  holt_post_init(&name->first_probes, start_probes, name);
  holt_timer_init(&name->timer, links->env, start_round, name);
  name->timer.slack_ms = HOLT_ANY_SLACK;
  start_round(name);
}

void holt__seeds_stop(struct holt_peer *peer) {
  if (peer->probe != NULL) release_probe(peer);
  if (peer->seed_name != NULL) free_name(peer->seed_name);
}

static void note_attempt(struct holt_peer *peer, struct holt_dial_result attempt) {
  if (peer->seed_name != NULL && peer->last.state == HOLT_SEED_PENDING)
    holt_env_post(peer->links->env, &peer->seed_name->first_probes);
  peer->last = attempt;
  if (peer->probe == NULL) return;
  if (attempt.state == HOLT_SEED_LINKED || attempt.code == HOLT_EDUPLICATE)
    note_found(peer->probe, peer->link);
  else
    peer->probe->last = attempt;
  release_probe(peer);
}

void holt__seeds_failed(struct holt_peer *peer, int code) {
  enum holt_seed_state state = state_after(code, peer->state == HOLT_PEER_SHAKING);
  note_attempt(peer, (struct holt_dial_result){.state = state, .code = code});
}

void holt__seeds_link_up(struct holt_link *link) {
  bool has_peer = false;
  HOLT_LIST_EACH(&link->peers, node, next)
    has_peer |= !HOLT_CONTAINER(node, struct holt_peer, link_node)->is_hidden;
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    /* A link that comes up over another connection says nothing about the address of the probe. */
    if (peer->probe != NULL && peer->conn != link->conn) release_probe(peer);
    note_attempt(peer, (struct holt_dial_result){.state = HOLT_SEED_LINKED});
    if (!has_peer) peer->is_hidden = false;
    has_peer = true;
    if (peer->is_hidden) holt__peer_detach(peer);
  }
}

/* --- Questions ------------------------------------------------------------------------------------ */

static bool is_ipv6(const struct holt_probe *probe) {
  return probe->address[0] == '[';
}

/* Nodes often listen on only one of the two families of their name. Then the other family has no seeds. */
static void each_address(const struct holt_seed_name *name, holt_seed_cb cb, void *arg) {
  bool is_in_use[2] = {false, false};
  HOLT_LIST_EACH(&name->probes, node, next) {
    const struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    is_in_use[is_ipv6(probe)] |= probe_state(probe) != HOLT_SEED_ABSENT;
  }
  HOLT_LIST_EACH(&name->probes, node, next) {
    const struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    if (!is_in_use[is_ipv6(probe)] && is_in_use[!is_ipv6(probe)]) continue;
    struct holt_seed seed = {
        .address = probe->address, .state = probe_state(probe), .code = probe->last.code};
    cb(arg, &seed);
  }
}

void holt_links_each_seed(struct holt_links *links, holt_seed_cb cb, void *arg) {
  HOLT_ASSERT(!links->config.is_client);
  HOLT_LIST_EACH(&links->peers, node, next) {
    const struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    const struct holt_seed_name *name = peer->seed_name;
    if (peer->address[0] == '\0' || peer->is_hidden) continue;
    if (holt__link_is_ending(peer->link)) continue;
    struct holt_seed seed = {.address = peer->address,
                             .state = peer_state(peer),
                             .code = peer->last.code,
                             .is_hearsay = peer->is_met};
    /* The dial may have found the name before a round has: then its other addresses are still unknown. */
    bool is_unresolved = name != NULL && name->probe_count == 0;
    if (is_unresolved && seed.state != HOLT_SEED_ABSENT) seed.state = HOLT_SEED_PENDING;
    if (name != NULL && uses_probes(name))
      each_address(name, cb, arg);
    else
      cb(arg, &seed);
  }
}

static void note_other_node(void *has_other, const struct holt_seed *seed) {
  if (seed->state != HOLT_SEED_OWN && seed->state != HOLT_SEED_LINKED) *(bool *)has_other = true;
}

/* Whether the peer's name has an address at which a node is still to come. The buffer is kept for that node.
 */
static bool awaits_other_node(const struct holt_peer *peer) {
  bool has_other = false;
  if (peer->seed_name != NULL && uses_probes(peer->seed_name))
    each_address(peer->seed_name, note_other_node, &has_other);
  return has_other;
}

bool holt__seeds_is_vacant(const struct holt_link *link) {
  if (link->name[0] != '\0' || holt_list_is_empty(&link->peers)) return false;
  const struct holt_peer *peer = HOLT_CONTAINER(link->peers.next, struct holt_peer, link_node);
  if (peer->is_hidden) return true;
  return holt_peer_is_own(peer) && !awaits_other_node(peer);
}

bool holt_peer_is_own(const struct holt_peer *peer) {
  return peer_state(peer) == HOLT_SEED_OWN;
}

bool holt_peer_is_probing(const struct holt_peer *peer) {
  const struct holt_seed_name *name = peer->seed_name;
  if (name == NULL || !uses_probes(name)) return false;
  if (now_ms(name) - name->began_ms >= PROBING_MS) return false;
  HOLT_LIST_EACH(&name->probes, node, next)
    if (probe_state(HOLT_CONTAINER(node, struct holt_probe, node)) == HOLT_SEED_PENDING) return true;
  return false;
}

const char *holt_peer_expected_name(const struct holt_peer *peer) {
  return peer->is_met && peer->parent_number == 0 ? peer->met_name : "";
}

const char *holt_link_expected_name(const struct holt_link *link) {
  HOLT_LIST_EACH(&link->peers, node, next) {
    const char *name = holt_peer_expected_name(HOLT_CONTAINER(node, struct holt_peer, link_node));
    if (name[0] != '\0') return name;
  }
  return "";
}

static bool has_found(const struct holt_seed_name *name, const struct holt_link *link) {
  HOLT_LIST_EACH(&name->probes, node, next)
    if (strcmp(HOLT_CONTAINER(node, struct holt_probe, node)->found, link->name) == 0) return true;
  return false;
}

bool holt_link_is_given(const struct holt_link *link) {
  HOLT_LIST_EACH(&link->links->peers, node, next) {
    const struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    if (peer->is_met || peer->address[0] == '\0') continue;
    if (peer->link == link || (peer->seed_name != NULL && has_found(peer->seed_name, link))) return true;
  }
  return false;
}

bool holt_link_is_misdialled(const struct holt_link *link) {
  if (link->conn == NULL || link->conn->peer == NULL) return false;
  const char *expected = holt_peer_expected_name(link->conn->peer);
  return expected[0] != '\0' && strcmp(expected, link->name) != 0;
}

bool holt_link_is_to_member(const struct holt_link *link) {
  return holt_link_is_up(link) && link->conn->takes_clients;
}
