/* host_names.c - finds all nodes behind a host name.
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
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/dial/dial_impl.h"

enum { ROUND_MIN_MS = 500, ROUND_UNREADY_MS = 2000, ROUND_MAX_MS = 30000 };

/* --- Probes -------------------------------------------------------------------------------------------- */

static struct holt__dial *hidden_dial_new(const struct holt_probe *probe) {
  const struct holt__dial *parent = probe->name->dial;
  struct holt__dial *dial = holt__dial_new(holt__link_new(parent->links, false), probe->address);
  holt__peer_hide(dial->peer);
  dial->is_met = true;
  dial->met_ms = holt_env_now_ms(parent->links->env);
  dial->parent_number = holt_peer_number(parent->peer);
  return dial;
}

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct holt_probe *probe = arg;
  struct holt__dial *dial = probe->name->dial;
  probe->request = NULL;
  if (stream == NULL) {
    probe->last = (struct holt_dial_result){.state = HOLT_SEED_ABSENT, .code = err->code};
    return;
  }
  bool has_failed_before = probe->last.state == HOLT_SEED_SILENT || probe->last.state == HOLT_SEED_REFUSING;
  bool is_free = dial->state == DIAL_WAITING && !holt__link_is_ending(holt__dial_link(dial));
  if (has_failed_before || !is_free) dial = hidden_dial_new(probe);
  HOLT_ASSERT(dial->probe == NULL);
  dial->probe = probe;
  probe->holder = dial;
  holt__dial_on_stream(dial, stream, NULL);
}

/* The link that is up over a connection to this address, or NULL. */
static const struct holt_link *link_at(const struct holt_links *links, const char *address) {
  for (struct holt_link *link = NULL; (link = holt__links_walk(links, link)) != NULL;)
    if (holt_link_is_up(link) && strcmp(holt__conn_stream(holt__link_conn(link))->peer, address) == 0)
      return link;
  return NULL;
}

static void start_probe(struct holt_probe *probe) {
  struct holt_links *links = probe->name->dial->links;
  enum holt_seed_state state = holt__probe_state(probe);
  if (probe->request != NULL || probe->holder != NULL) return;
  if (state == HOLT_SEED_LINKED || state == HOLT_SEED_OWN) return;
  const struct holt_link *link = link_at(links, probe->address);
  if (link != NULL) {
    holt__probe_found(probe, link);
    return;
  }
  probe->found[0] = '\0';
  probe->dialled_ms = holt_env_now_ms(links->env);
  probe->request = links->transport->ops->dial(links->transport, probe->address, on_dialled, probe);
}

static void start_probes(void *arg) {
  struct holt_seed_name *name = arg;
  if (!holt__seeds_use_probes(name)) return;
  HOLT_LIST_EACH(&name->probes, node, next) start_probe(HOLT_CONTAINER(node, struct holt_probe, node));
}

/* --- Rounds -------------------------------------------------------------------------------------------- */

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
    char address[HOLT_PROBE_ADDRESS_BYTES];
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
  holt__probes_free(&former);
  return has_new;
}

static uint64_t pause_ms(const struct holt_seed_name *name) {
  const struct holt_link *link = holt__dial_link(name->dial);
  /* A node that is not in its cluster yet paces its dials, and sets no limit of silence. */
  bool seeks_cluster = holt__link_redial_ms(link) != 0 && holt__link_silence_ms(link) == 0;
  bool was_reached = holt__link_was_up(link) || holt_peer_is_own(name->dial->peer);
  uint64_t most_ms = was_reached && !seeks_cluster ? ROUND_MAX_MS : ROUND_UNREADY_MS;
  uint64_t grown_ms = ROUND_MIN_MS + (holt_env_now_ms(name->dial->links->env) - name->changed_ms) / 4;
  return grown_ms < most_ms ? grown_ms : most_ms;
}

static void on_resolved(void *arg, const struct holt_ips *ips, const struct holt_err *err) {
  struct holt_seed_name *name = arg;
  struct holt__dial *dial = name->dial;
  (void)err; /* The peer's own dial reports it. */
  name->resolve = NULL;
  bool is_numeric = ips != NULL && strcmp(ips->list[0], name->host) == 0;
  if (is_numeric || holt__link_is_ending(holt__dial_link(dial))) {
    holt__seed_name_free(name);
    return;
  }
  bool is_first = name->rounds++ == 0;
  bool has_new = ips != NULL && set_addresses(name, ips);
  if (has_new && !is_first) {
    name->changed_ms = holt_env_now_ms(name->dial->links->env);
    if (!holt__seeds_use_probes(name)) holt_peer_hurry(dial->peer);
  }
  /* The peer's first attempt goes first, so that no probe competes with it for one node. */
  if (!is_first || dial->last.state != HOLT_SEED_PENDING) start_probes(name);
  holt_timer_start(&name->timer, pause_ms(name));
}

static void start_round(void *arg) {
  struct holt_seed_name *name = arg;
  struct holt_links *links = name->dial->links;
  HOLT_ASSERT(name->resolve == NULL);
  if (holt__seeds_want_all(links) || !holt__link_was_up(holt__dial_link(name->dial)))
    name->resolve = holt_env_resolve(links->env, name->host, on_resolved, name);
  else
    holt_timer_start(&name->timer, ROUND_MAX_MS);
}

void holt__host_name_start(struct holt__dial *dial) {
  struct holt_links *links = dial->links;
  if (dial->seed_name != NULL || links->config.is_client) return;
  if (!links->transport->ops->has_host_names || holt_address_is_local(holt_peer_address(dial->peer))) return;
  struct holt_seed_name *name = holt_alloc(sizeof *name);
  if (holt_address_split(holt_peer_address(dial->peer), name->host, &name->port, NULL) != 0) {
    free(name); /* The peer's own dial reports it. */
    return;
  }
  dial->seed_name = name;
  name->dial = dial;
  name->began_ms = name->changed_ms = holt_env_now_ms(name->dial->links->env);
  holt_list_init(&name->probes);
  holt_post_init(&name->first_probes, start_probes, name);
  holt_timer_init(&name->timer, links->env, start_round, name);
  name->timer.slack_ms = HOLT_ANY_SLACK;
  start_round(name);
}
