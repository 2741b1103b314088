/* state.c - the states of a handshake, and its refusal. */
#include "base/state.h"
#include "net/link/handshake/handshake_impl.h"

#define TO(state) HOLT_TO(HANDSHAKE_##state)
static const unsigned MOVES[] = {
    [HANDSHAKE_HELLO] = TO(AUTHENTICATING) | TO(PROBING) | TO(RESUME) | TO(CLOSED),
    [HANDSHAKE_AUTHENTICATING] = TO(PROBING) | TO(RESUME) | TO(CLOSED),
    [HANDSHAKE_PROBING] = TO(RESUME) | TO(CLOSED),
    [HANDSHAKE_RESUME] = TO(DONE) | TO(CLOSED),
    [HANDSHAKE_DONE] = TO(CLOSED),
    [HANDSHAKE_CLOSED] = 0,
};

static void check(const struct holt__handshake *handshake) {
  enum holt__handshake_state state = handshake->state;
  bool has_link = state == HANDSHAKE_RESUME || state == HANDSHAKE_DONE;
  HOLT_ASSERT((handshake->link != NULL) == has_link);
  if (state == HANDSHAKE_CLOSED) return;
  HOLT_ASSERT(holt__conn_has_greeting(handshake->conn));
  HOLT_ASSERT((handshake->auth != NULL) == (state == HANDSHAKE_AUTHENTICATING));
  if (has_link) HOLT_ASSERT(holt__link_conn(handshake->link) == handshake->conn);
  if (state == HANDSHAKE_DONE) HOLT_ASSERT(handshake->has_resume);
}

void holt__handshake_move(struct holt__handshake *handshake, enum holt__handshake_state to) {
  HOLT_MOVE(MOVES, handshake->state, to);
  if (to == HANDSHAKE_PROBING) {
    holt_list_push(&handshake->links->handshakes->probing, &handshake->probing);
  } else {
    holt_list_remove(&handshake->probing);
    holt_timer_stop(&handshake->probe_timer);
  }
  check(handshake);
}

void holt__handshake_on_duplicate(struct holt__handshake *handshake) {
  if (handshake->peer == NULL || !holt__conn_has_greeting(handshake->conn)) return;
  struct holt_link *link = holt__links_find(handshake->links, handshake->greeting->hello.name);
  if (link != NULL) holt__link_adopt(link, handshake->peer);
}

void holt__handshake_refuse(struct holt__handshake *handshake, const struct holt_err *err) {
  if (err->code == HOLT_EDUPLICATE) holt__handshake_on_duplicate(handshake);
  if (err->code == HOLT_EMAXPEERS) holt__limit_count(handshake->links, HOLT_LIMIT_PEERS);
  holt__conn_refuse(handshake->conn, err);
}
