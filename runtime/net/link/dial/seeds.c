/* seeds.c - records how the attempts at each address have ended, and answers the questions of
 * link/seeds.h. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "net/link/dial/dial_impl.h"

enum { PROBING_MS = 1000 }; /* See holt_peer_is_probing. */

bool holt__seeds_want_all(const struct holt_links *links) {
  return links->config.takes_clients || links->is_listening;
}

bool holt__seeds_use_probes(const struct holt_seed_name *name) {
  return name->probe_count > 1 && holt__seeds_want_all(name->dial->links);
}

/* --- States -------------------------------------------------------------------------------------------- */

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
                                      bool is_handshaking) {
  if (link != NULL && holt_link_is_up(link)) return HOLT_SEED_LINKED;
  if (last.state == HOLT_SEED_LINKED) return HOLT_SEED_PENDING;
  if (last.state == HOLT_SEED_ABSENT && is_handshaking) return HOLT_SEED_PENDING;
  return last.state;
}

static enum holt_seed_state dial_state(const struct holt__dial *dial) {
  return state_now(dial->last, holt__dial_link(dial), dial->state == DIAL_HANDSHAKING);
}

enum holt_seed_state holt__probe_state(const struct holt_probe *probe) {
  const struct holt_links *links = probe->name->dial->links;
  const struct holt_link *link = probe->found[0] != '\0' ? holt__links_find(links, probe->found) : NULL;
  enum holt_seed_state state = state_now(probe->last, link, probe->holder != NULL);
  bool is_unanswered =
      probe->request != NULL && holt_env_now_ms(links->env) - probe->dialled_ms >= PROBING_MS;
  return state == HOLT_SEED_PENDING && is_unanswered ? HOLT_SEED_ABSENT : state;
}

/* --- What the dials report ----------------------------------------------------------------------------- */

void holt__probe_found(struct holt_probe *probe, const struct holt_link *link) {
  probe->last = (struct holt_dial_result){.state = HOLT_SEED_LINKED};
  snprintf(probe->found, sizeof probe->found, "%s", holt_link_name(link));
  struct holt__dial *parent = probe->name->dial;
  if (!holt__link_was_up(holt__dial_link(parent)))
    holt_peer_hurry(parent->peer); /* Events wait for its first link. */
}

static void release_probe(struct holt__dial *dial) {
  HOLT_ASSERT(dial->probe->holder == dial);
  dial->probe->holder = NULL;
  dial->probe = NULL;
}

void holt__probes_free(struct holt_list *probes) {
  for (struct holt_list *node; (node = holt_list_shift(probes)) != NULL;) {
    struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    if (probe->request != NULL) probe->request->close(probe->request);
    if (probe->holder != NULL) release_probe(probe->holder);
    free(probe);
  }
}

void holt__seed_name_free(struct holt_seed_name *name) {
  name->dial->seed_name = NULL;
  if (name->resolve != NULL) holt_resolve_cancel(name->resolve);
  holt_timer_stop(&name->timer);
  holt_post_cancel(&name->first_probes);
  holt__probes_free(&name->probes);
  free(name);
}

void holt__seeds_stop(struct holt__dial *dial) {
  if (dial->probe != NULL) release_probe(dial);
  if (dial->seed_name != NULL) holt__seed_name_free(dial->seed_name);
}

static void note_attempt(struct holt__dial *dial, struct holt_dial_result attempt) {
  if (dial->seed_name != NULL && dial->last.state == HOLT_SEED_PENDING)
    holt_env_post(dial->links->env, &dial->seed_name->first_probes);
  dial->last = attempt;
  if (dial->probe == NULL) return;
  if (attempt.state == HOLT_SEED_LINKED || attempt.code == HOLT_EDUPLICATE)
    holt__probe_found(dial->probe, holt__dial_link(dial));
  else
    dial->probe->last = attempt;
  release_probe(dial);
}

void holt__seeds_failed(struct holt__dial *dial, int code) {
  enum holt_seed_state state = state_after(code, dial->state == DIAL_HANDSHAKING);
  note_attempt(dial, (struct holt_dial_result){.state = state, .code = code});
}

void holt__seeds_found(void *arg) {
  struct holt__dial *dial = arg;
  /* A link that comes up over another connection says nothing about the address of the probe. */
  if (dial->probe != NULL && holt__dial_conn(dial) != holt__link_conn(holt__dial_link(dial)))
    release_probe(dial);
  note_attempt(dial, (struct holt_dial_result){.state = HOLT_SEED_LINKED});
}

/* --- Questions ----------------------------------------------------------------------------------------- */

static bool is_ipv6(const struct holt_probe *probe) {
  return probe->address[0] == '[';
}

/* Nodes often listen on only one of the two families of their name. Then the other family has no seeds. */
static void each_address(const struct holt_seed_name *name, holt_seed_cb cb, void *arg) {
  bool is_in_use[2] = {false, false};
  HOLT_LIST_EACH(&name->probes, node, next) {
    const struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    is_in_use[is_ipv6(probe)] |= holt__probe_state(probe) != HOLT_SEED_ABSENT;
  }
  HOLT_LIST_EACH(&name->probes, node, next) {
    const struct holt_probe *probe = HOLT_CONTAINER(node, struct holt_probe, node);
    if (!is_in_use[is_ipv6(probe)] && is_in_use[!is_ipv6(probe)]) continue;
    struct holt_seed seed = {
        .address = probe->address, .state = holt__probe_state(probe), .code = probe->last.code};
    cb(arg, &seed);
  }
}

void holt_links_each_seed(struct holt_links *links, holt_seed_cb cb, void *arg) {
  HOLT_ASSERT(!links->config.is_client);
  HOLT_LIST_EACH(&links->dials->all, node, next) {
    const struct holt__dial *dial = HOLT_CONTAINER(node, struct holt__dial, node);
    const struct holt_seed_name *name = dial->seed_name;
    if (holt_peer_address(dial->peer)[0] == '\0' || holt__peer_is_hidden(dial->peer)) continue;
    if (holt__link_is_ending(holt__dial_link(dial))) continue;
    struct holt_seed seed = {.address = holt_peer_address(dial->peer),
                             .state = dial_state(dial),
                             .code = dial->last.code,
                             .is_hearsay = dial->is_met};
    /* The dial may have found the name before a round has: then its other addresses are still unknown. */
    bool is_unresolved = name != NULL && name->probe_count == 0;
    if (is_unresolved && seed.state != HOLT_SEED_ABSENT) seed.state = HOLT_SEED_PENDING;
    if (name != NULL && holt__seeds_use_probes(name))
      each_address(name, cb, arg);
    else
      cb(arg, &seed);
  }
}

static void note_other_node(void *has_other, const struct holt_seed *seed) {
  if (seed->state != HOLT_SEED_OWN && seed->state != HOLT_SEED_LINKED) *(bool *)has_other = true;
}

/* Whether the name has an address at which a node is still to come. The buffer is kept for that node. */
static bool awaits_other_node(const struct holt__dial *dial) {
  bool has_other = false;
  if (dial->seed_name != NULL && holt__seeds_use_probes(dial->seed_name))
    each_address(dial->seed_name, note_other_node, &has_other);
  return has_other;
}

bool holt__seeds_are_own(const void *dial) {
  return dial_state(dial) == HOLT_SEED_OWN && !awaits_other_node(dial);
}

bool holt_peer_is_own(const struct holt_peer *peer) {
  const struct holt__dial *dial = holt__peer_owner(peer);
  return dial != NULL && dial_state(dial) == HOLT_SEED_OWN;
}

bool holt_peer_is_probing(const struct holt_peer *peer) {
  const struct holt__dial *dial = holt__peer_owner(peer);
  const struct holt_seed_name *name = dial != NULL ? dial->seed_name : NULL;
  if (name == NULL || !holt__seeds_use_probes(name)) return false;
  if (holt_env_now_ms(dial->links->env) - name->began_ms >= PROBING_MS) return false;
  HOLT_LIST_EACH(&name->probes, node, next)
    if (holt__probe_state(HOLT_CONTAINER(node, struct holt_probe, node)) == HOLT_SEED_PENDING) return true;
  return false;
}

static bool is_met(const struct holt_peer *peer) {
  const struct holt__dial *dial = holt__peer_owner(peer);
  return dial != NULL && dial->is_met;
}

const char *holt_peer_expected_name(const struct holt_peer *peer) {
  const struct holt__dial *dial = holt__peer_owner(peer);
  return is_met(peer) && dial->parent_number == 0 ? dial->met_name : "";
}

const char *holt_link_expected_name(const struct holt_link *link) {
  for (struct holt_peer *peer = NULL; (peer = holt__link_next_peer(link, peer)) != NULL;) {
    const char *name = holt_peer_expected_name(peer);
    if (name[0] != '\0') return name;
  }
  return "";
}

static bool has_found(const struct holt_seed_name *name, const struct holt_link *link) {
  HOLT_LIST_EACH(&name->probes, node, next)
    if (strcmp(HOLT_CONTAINER(node, struct holt_probe, node)->found, holt_link_name(link)) == 0) return true;
  return false;
}

bool holt_link_is_given(const struct holt_link *link) {
  HOLT_LIST_EACH(&holt__links_of(link)->dials->all, node, next) {
    const struct holt__dial *dial = HOLT_CONTAINER(node, struct holt__dial, node);
    if (dial->is_met || holt_peer_address(dial->peer)[0] == '\0') continue;
    if (holt__dial_link(dial) == link || (dial->seed_name != NULL && has_found(dial->seed_name, link)))
      return true;
  }
  return false;
}

bool holt_link_is_misdialled(const struct holt_link *link) {
  const struct holt_conn *conn = holt__link_conn(link);
  if (conn == NULL) return false;
  for (struct holt_peer *peer = NULL; (peer = holt__link_next_peer(link, peer)) != NULL;) {
    const char *expected = holt_peer_expected_name(peer);
    if (expected[0] != '\0' && holt__dial_conn(holt__peer_owner(peer)) == conn)
      return strcmp(expected, holt_link_name(link)) != 0;
  }
  return false;
}

bool holt_link_is_for_us(const struct holt_link *link) {
  if (holt_link_name(link)[0] != '\0') return !holt__link_is_dismissed(link);
  switch (holt__link_refusal(link)) {
  case HOLT_ESELF:
  case HOLT_ECHANNEL:
  case HOLT_EVERSION:
  case HOLT_ESECRET:
    return false;
  default:
    break;
  }
  for (struct holt_peer *peer = NULL; (peer = holt__link_next_peer(link, peer)) != NULL;)
    if (!is_met(peer)) return true;
  return false;
}
