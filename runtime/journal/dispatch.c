/* dispatch.c - links that come and go, and their messages, handed to the modules of each journal.
 *
 * - A message names its journal. If that is not open here, the message is acknowledged and forgotten: a later
 *   opening asks for everything.
 * - A client speaks first, so a member keeps nothing for one that holds no journal.
 * - A message needs the disk: it is held until a worker has read those entries, and so are all after it.
 * - A read hangs: messages are held, since their handling may look up a hash on the disk. They are not
 *   acknowledged meanwhile, so the window of each link bounds them. */
#include "journal/dispatch.h"

#include <stdlib.h>

#include "base/mem.h"
#include "journal/exchange/exchange.h"
#include "journal/repair/repair.h"
#include "journal/retention/retention.h"
#include "journal/storage/storage.h"
#include "journal/writing/writing.h"
#include "net/link/rights.h"

enum { HOLD_MS = 100, RELEASE_MESSAGES = 256 /* in one turn */ };

struct holt__held_messages {
  struct holt_list list;
  struct holt_timer timer;
};

struct held {
  struct holt_list node;
  struct holt__journal_peer *peer;
  struct holt_link_message message;
  struct holt_journal_page *page; /* Owned, or NULL. The message waits for it. */
  uint8_t body[];
};

static void held_free(struct held *held) {
  holt_list_remove(&held->node);
  holt_journal_page_free(held->page);
  free(held);
}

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
  while ((x = holt__exchange_first(j)) != NULL) {
    holt__exchange_withdraw(j, x);
    close_exchange(j, x);
  }
}

void holt_journals_link_up(struct holt_journals *all, struct holt_link *link) {
  if (all->phase != HOLT__RUNNING || holt_link_is_client(link) || holt__journal_peer_of(all, link) != NULL)
    return;
  struct holt__journal_peer *peer = holt__journal_peer_new(all, link);
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (j->opens > 0) holt__exchange_open(j, peer, false);
  }
}

/* They count as received, so that their credit goes back with that of the others. */
static void drop_held(struct holt_journals *all, struct holt__journal_peer *peer) {
  HOLT_LIST_EACH(&all->held->list, at, next) {
    struct held *held = HOLT_CONTAINER(at, struct held, node);
    if (held->peer != peer) continue;
    holt__journal_peer_received(peer, held->message.number);
    held_free(held);
  }
}

void holt_journals_link_down(struct holt_journals *all, struct holt_link *link) {
  struct holt__journal_peer *peer = holt__journal_peer_of(all, link);
  if (peer == NULL) return;
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    struct holt__exchange *x = holt__exchange_of(j, peer);
    if (x != NULL) close_exchange(j, x);
  }
  drop_held(all, peer);
  holt__journal_peer_detach(all, peer);
}

void holt__journals_disconnect(struct holt_journals *all) {
  const struct holt__journal_peer *peer;
  while ((peer = holt__journal_peer_next(all, NULL)) != NULL) holt_journals_link_down(all, peer->link);
  holt_timer_stop(&all->held->timer);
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

/* A message, taken apart. `journal` is NULL if it is for none that is here. */
struct addressed {
  struct holt_journal *journal;
  uint8_t flags;
  struct holt_buf body;
};

static struct addressed address(struct holt_journals *all, const struct holt_link_message *message) {
  char name[256];
  struct holt_reader in = holt_reader(message->body);
  holt_read_text8(&in, name);
  struct addressed to = {.flags = holt_read_u8(&in)};
  if (in.failed || message->type != HOLT_WIRE_JOURNAL) return to;
  to.body = holt_read_bytes(&in, holt_reader_left(&in));
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (strcmp(j->name, name) == 0) to.journal = j;
  }
  return to;
}

static void deliver(struct holt__journal_peer *peer, uint64_t number, struct addressed to) {
  struct holt_journal *j = to.journal;
  holt__journal_peer_received(peer, number);
  if (j != NULL) {
    if (holt_link_is_client(peer->link) && j->opens > 0 && holt__exchange_of(j, peer) == NULL)
      holt__exchange_open(j, peer, false);
    receive(j, peer, to.flags, to.body);
  }
  holt__journal_peer_consume(peer);
}

static bool can_release(const struct holt_journals *all) {
  if (holt_list_is_empty(&all->held->list) || holt__stall_is_read_slow(all)) return false;
  const struct held *oldest = HOLT_CONTAINER(all->held->list.next, struct held, node);
  return oldest->page == NULL || holt_journal_page_is_done(oldest->page);
}

static void release_held(void *arg) {
  struct holt_journals *all = arg;
  struct holt_list *list = &all->held->list;
  for (int i = 0; i < RELEASE_MESSAGES && can_release(all); i++) {
    struct held *held = HOLT_CONTAINER(holt_list_shift(list), struct held, node);
    deliver(held->peer, held->message.number, address(all, &held->message));
    held_free(held);
  }
  if (!holt_list_is_empty(list)) holt_timer_start(&all->held->timer, can_release(all) ? 0 : HOLD_MS);
}

static void hold(struct holt_journals *all, struct holt__journal_peer *peer,
                 const struct holt_link_message *message, struct holt_journal_page *page) {
  struct held *held = holt_alloc(sizeof *held + message->body.len);
  if (message->body.len > 0) memcpy(held->body, message->body.data, message->body.len);
  held->peer = peer;
  held->page = page;
  held->message = *message;
  held->message.body.data = held->body;
  holt_list_push(&all->held->list, &held->node);
  if (!holt_timer_is_active(&all->held->timer)) holt_timer_start(&all->held->timer, HOLD_MS);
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
  struct addressed to = address(all, message);
  struct holt_journal_page *page = NULL;
  if (to.journal != NULL) page = holt__exchange_prefetch(to.journal, to.flags, to.body, release_held, all);
  if (page == NULL && holt_list_is_empty(&all->held->list) && !holt__stall_is_read_slow(all))
    deliver(peer, message->number, to);
  else
    hold(all, peer, message, page);
}

void holt__dispatch_init(struct holt_journals *all) {
  all->held = holt_alloc(sizeof *all->held);
  holt_list_init(&all->held->list);
  holt_timer_init(&all->held->timer, all->env, release_held, all);
}

void holt__dispatch_free(struct holt_journals *all) {
  free(all->held);
}
