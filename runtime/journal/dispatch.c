/* dispatch.c - links that come and go, and their messages, handed to the modules of each journal.
 *
 * - A message names its journal. If that is not open here, the message is acknowledged and forgotten: a later
 *   opening asks for everything.
 * - A client speaks first, so a member keeps nothing for one that holds no journal. */
#include "journal/dispatch.h"

#include "journal/exchange/exchange.h"
#include "journal/repair/repair.h"
#include "journal/retention/retention.h"
#include "journal/writing/writing.h"
#include "link/rights.h"

/* --- Links ---------------------------------------------------------------------------------------------- */

/* What the replica has confirmed is counted first, since that is forgotten with it. */
static void close_exchange(struct holt_journal *j, struct holt__exchange *x) {
  holt__unconfirmed_look(j);
  holt__exchange_close(j, x);
}

void holt__journal_connect(struct holt_journal *j) {
  struct holt__journal_peer *peer = NULL;
  while ((peer = holt__journal_peer_next(j->all, peer)) != NULL) holt__exchange_open(j, peer, true);
}

void holt__journal_disconnect(struct holt_journal *j) {
  struct holt__exchange *x;
  while ((x = holt__exchange_first(j)) != NULL) close_exchange(j, x);
}

void holt_journals_link_up(struct holt_journals *all, struct holt_link *link) {
  if (all->phase != HOLT__RUNNING || holt_link_is_client(link) || holt__journal_peer_of(all, link) != NULL)
    return;
  struct holt__journal_peer *peer = holt__journal_peer_new(all, link);
  HOLT_LIST_EACH(&all->journals, at, next)
    holt__exchange_open(HOLT_CONTAINER(at, struct holt_journal, node), peer, false);
}

void holt_journals_link_down(struct holt_journals *all, struct holt_link *link) {
  struct holt__journal_peer *peer = holt__journal_peer_of(all, link);
  if (peer == NULL) return;
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    struct holt__exchange *x = holt__exchange_of(j, peer);
    if (x != NULL) close_exchange(j, x);
  }
  holt__journal_peer_detach(all, peer);
}

void holt__journals_disconnect(struct holt_journals *all) {
  const struct holt__journal_peer *peer;
  while ((peer = holt__journal_peer_next(all, NULL)) != NULL) holt_journals_link_down(all, peer->link);
}

void holt_journals_room(struct holt_journals *all) {
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (holt__exchange_first(j) != NULL) holt__journal_stir(j);
  }
}

/* --- Messages ------------------------------------------------------------------------------------------- */

static int hand_on(struct holt_journal *j, struct holt__journal_peer *peer, struct holt__exchange *x,
                   uint8_t flags, struct holt_buf body) {
  struct holt__received received;
  int rc = holt__exchange_receive(j, x, flags, body, &received);
  switch (received.kind) {
  case HOLT__GOT_NOTHING:
    break;
  case HOLT__GOT_RUN:
  case HOLT__GOT_PROOF:
    holt__checking_add(j, holt__inbound_new(peer, body, received.kind == HOLT__GOT_PROOF));
    break;
  case HOLT__GOT_TIPS:
  case HOLT__GOT_FULL_HAVE:
    if (received.kind == HOLT__GOT_FULL_HAVE) holt__damages_ask(j, x);
    holt__retention_confirm(j, holt__exchange_replica(x));
    holt__emit_queue_look(j);
    break;
  case HOLT__GOT_HORIZON:
    rc = holt__writing_take_horizon(j, peer, received.horizon);
    break;
  }
  return rc;
}

static void receive(struct holt_journal *j, struct holt__journal_peer *peer, uint8_t flags,
                    struct holt_buf body) {
  struct holt__exchange *x = holt__exchange_of(j, peer);
  if (x == NULL && !holt__exchange_is_allowed(j, peer)) {
    holt_link_deny(peer->link, HOLT_MAY_SHARE, j->name, strlen(j->name));
    return;
  }
  int rc = x == NULL ? 0 : hand_on(j, peer, x, flags, body);
  if (rc != 0) {
    struct holt_err err;
    holt_err_set(&err, HOLT_EPROTOCOL, "journal '%s': a message of %s was refused: %s", j->name, peer->name,
                 holt_err_text(rc));
    j->counts.refused++;
    holt__journal_tell(j, HOLT_JOURNAL_REFUSED, peer->name, 0, &err);
  }
  holt__journal_stir(j);
}

void holt_journals_message(struct holt_journals *all, struct holt_link *link,
                           const struct holt_link_message *message) {
  struct holt__journal_peer *peer = holt__journal_peer_of(all, link);
  bool is_client = holt_link_is_client(link);
  if (peer == NULL && is_client && all->phase == HOLT__RUNNING) peer = holt__journal_peer_new(all, link);
  if (peer == NULL) { /* we are closing */
    holt_link_consume(link, message->lane, message->number);
    return;
  }
  char name[256];
  struct holt_reader in = holt_reader(message->body);
  holt_read_text8(&in, name);
  uint8_t flags = holt_read_u8(&in);
  holt__journal_peer_received(peer, message->number);
  if (!in.failed && message->type == HOLT_WIRE_JOURNAL)
    HOLT_LIST_EACH(&all->journals, at, next) {
      struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
      if (strcmp(j->name, name) != 0) continue;
      if (is_client && j->opens > 0 && holt__exchange_of(j, peer) == NULL)
        holt__exchange_open(j, peer, false);
      receive(j, peer, flags, holt_read_bytes(&in, holt_reader_left(&in)));
    }
  holt__journal_peer_consume(peer);
}
