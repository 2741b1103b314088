/* dial.c - the set of dials: how an address comes to be dialled. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/dial/dial_impl.h"

void holt__dials_init(struct holt_links *links) {
  links->dials = holt_alloc(sizeof *links->dials);
  holt_list_init(&links->dials->all);
}

void holt__dials_free(struct holt_links *links) {
  free(links->dials);
}

static struct holt__dial *start(struct holt_links *links, const char *address) {
  links->has_met = true;
  struct holt_link *kept = links->config.is_client ? holt_links_first(links) : NULL; /* it has one link */
  struct holt__dial *dial = holt__dial_new(kept != NULL ? kept : holt__link_new(links, false), address);
  if (links->config.is_client)
    holt__failover_dial(dial);
  else
    holt__dial_connect(dial);
  return dial;
}

int holt_links_connect(struct holt_links *links, const char *address, struct holt_peer **out,
                       struct holt_err *err) {
  if (links->is_closed) return holt_err_code(err, HOLT_ECLOSED);
  bool is_new_choice =
      links->config.is_client && links->dials->dialer->add(links->dials->dialer_arg, address);
  struct holt__dial *dial = holt__dial_find(links, address);
  if (dial == NULL)
    dial = start(links, address);
  else if (is_new_choice && dial->delay_ms > 0)
    holt_peer_hurry(dial->peer);
  dial->is_met = false;
  holt__host_name_start(dial);
  *out = dial->peer;
  return 0;
}

void holt_links_meet(struct holt_links *links, const char *name, const char *address) {
  if (links->is_closed) return;
  struct holt__dial *dial = holt__dial_find(links, address);
  if (dial == NULL) {
    dial = start(links, address);
    dial->is_met = true;
  }
  snprintf(dial->met_name, sizeof dial->met_name, "%s", name);
  dial->met_ms = holt_env_now_ms(links->env);
}

void holt_links_dialled(struct holt_links *links, const char *address, struct holt_stream *stream,
                        const struct holt_err *err) {
  struct holt__dial *dial = holt__dial_find(links, address);
  HOLT_ASSERT(dial != NULL);
  HOLT_ASSERT(dial->state == DIAL_WAITING);
  holt__peer_set_address(dial->peer, address);
  links->dials->has_others = false;
  holt__dial_on_stream(dial, stream, err);
}

void holt_links_dial_now(struct holt_links *links) {
  HOLT_LIST_EACH(&links->dials->all, node, next)
    holt_peer_hurry(HOLT_CONTAINER(node, struct holt__dial, node)->peer);
}

void holt__dials_end(struct holt_links *links) {
  HOLT_LIST_EACH(&links->dials->all, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt__dial, node)->peer;
    if (holt_peer_address(peer)[0] != '\0') holt__peer_end(peer);
  }
  holt__dials_forget_members(links);
}

uint32_t holt__dial_attempts(const struct holt_link *link) {
  uint32_t most = 0;
  for (struct holt_peer *peer = NULL; (peer = holt__link_next_peer(link, peer)) != NULL;) {
    const struct holt__dial *dial = holt__peer_owner(peer);
    if (dial != NULL && dial->attempts > most) most = dial->attempts;
  }
  return most;
}
