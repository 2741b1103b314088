/* state.c - the states of a dial, and the ways to shorten its wait. */
#include "base/state.h"
#include "net/link/dial/dial_impl.h"

#define TO(state) HOLT_TO(DIAL_##state)
static const unsigned MOVES[] = {
    [DIAL_RESTING] = TO(RESTING) | TO(CONNECTING) | TO(HANDSHAKING) | TO(WAITING) | TO(ENDED),
    [DIAL_CONNECTING] = TO(RESTING) | TO(HANDSHAKING) | TO(WAITING) | TO(ENDED),
    [DIAL_HANDSHAKING] = TO(RESTING) | TO(WAITING) | TO(ENDED),
    [DIAL_WAITING] = TO(RESTING) | TO(CONNECTING) | TO(HANDSHAKING) | TO(WAITING) | TO(ENDED),
    [DIAL_ENDED] = 0,
};

/* The request or the handshake of a new state is made after the move. */
void holt__dial_move(struct holt__dial *dial, enum holt__dial_state to) {
  HOLT_MOVE(MOVES, dial->state, to);
  HOLT_ASSERT(dial->request == NULL);
  HOLT_ASSERT(dial->handshake == NULL || to == DIAL_RESTING);
  HOLT_ASSERT((holt__dial_link(dial) == NULL) == (to == DIAL_ENDED));
}

void holt__dial_stop_attempt(struct holt__dial *dial) {
  holt_timer_stop(&dial->timer);
  dial->refused.until_ms = 0;
  if (dial->request != NULL) dial->request->close(dial->request);
  dial->request = NULL;
}

void holt__dial_stop(struct holt__dial *dial) {
  holt__dial_stop_attempt(dial);
  if (dial->overdue != NULL) dial->overdue->close(dial->overdue);
  dial->overdue = NULL;
}

struct holt__dial *holt__dial_find(struct holt_links *links, const char *address) {
  HOLT_LIST_EACH(&links->dials->all, node, next) {
    struct holt__dial *dial = HOLT_CONTAINER(node, struct holt__dial, node);
    if (holt__peer_is_hidden(dial->peer) || holt_peer_link(dial->peer) == NULL) continue;
    if (links->config.is_client || strcmp(holt_peer_address(dial->peer), address) == 0) return dial;
  }
  return NULL;
}

/* The dial of a peer that waits for its next attempt, or NULL. */
static struct holt__dial *waiting_dial(const struct holt_peer *peer) {
  struct holt__dial *dial = holt__peer_owner(peer);
  return dial != NULL && dial->state == DIAL_WAITING ? dial : NULL;
}

void holt_peer_hurry(struct holt_peer *peer) {
  struct holt__dial *dial = waiting_dial(peer);
  if (dial == NULL) return;
  dial->delay_ms = dial->refused.until_ms = 0;
  holt_timer_start(&dial->timer, 0);
}

void holt__dial_shorten_wait(struct holt_peer *peer, uint64_t wait_ms) {
  struct holt__dial *dial = waiting_dial(peer);
  if (dial == NULL || dial->delay_ms <= wait_ms) return;
  dial->delay_ms = wait_ms;
  holt_timer_start(&dial->timer, wait_ms);
}
