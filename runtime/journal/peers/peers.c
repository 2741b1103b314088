/* peers.c - the linked nodes, and the credit of their messages. */
#include "journal/peers/peers.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "net/link/rights.h"

struct holt__journal_peers {
  struct holt_list sessions;
  struct holt_map by_link;
  uint64_t last_source;
};

/* A peer, with the private part. */
struct session {
  struct holt__journal_peer peer;
  struct holt_list node;
  uint64_t received;         /* The number of the last message. */
  uint64_t consumed;         /* Credit has gone back up to this number. */
  struct holt_list messages; /* Those whose credit is held back, by number. */
};

struct message {
  struct holt__inbound inbound;
  struct holt_list node;
  uint64_t number;
  bool is_done;
  uint8_t bytes[];
};

static struct session *session_of(const struct holt__journal_peer *peer) {
  return HOLT_CONTAINER(peer, struct session, peer);
}

static void message_free(struct message *message) {
  holt_list_remove(&message->node);
  holt_dag_run_free(&message->inbound.run);
  free(message);
}

static void session_free(struct session *s) {
  HOLT_LIST_EACH(&s->messages, at, next) message_free(HOLT_CONTAINER(at, struct message, node));
  holt_list_remove(&s->node);
  holt_identity_release(s->peer.identity);
  free(s);
}

static void free_if_unused(struct session *s) {
  if (s->peer.link == NULL && holt_list_is_empty(&s->messages)) session_free(s);
}

void holt__journal_peers_init(struct holt_journals *all) {
  all->peers = holt_alloc(sizeof *all->peers);
  holt_list_init(&all->peers->sessions);
}

void holt__journal_peers_free(struct holt_journals *all) {
  HOLT_LIST_EACH(&all->peers->sessions, at, next) session_free(HOLT_CONTAINER(at, struct session, node));
  holt_map_free(&all->peers->by_link);
  free(all->peers);
}

/* --- Peers ---------------------------------------------------------------------------------------------- */

struct holt__journal_peer *holt__journal_peer_new(struct holt_journals *all, struct holt_link *link) {
  struct session *s = holt_alloc(sizeof *s);
  s->peer.link = link;
  s->peer.identity = holt_link_retain_identity(link);
  s->peer.source = ++all->peers->last_source;
  snprintf(s->peer.name, sizeof s->peer.name, "%s", holt_link_name(link));
  holt_list_init(&s->messages);
  holt_list_push(&all->peers->sessions, &s->node);
  holt_map_set(&all->peers->by_link, (uintptr_t)link, &s->peer);
  return &s->peer;
}

struct holt__journal_peer *holt__journal_peer_of(const struct holt_journals *all,
                                                 const struct holt_link *link) {
  return holt_map_get(&all->peers->by_link, (uintptr_t)link);
}

struct holt__journal_peer *holt__journal_peer_next(const struct holt_journals *all,
                                                   const struct holt__journal_peer *peer) {
  const struct holt_list *head = &all->peers->sessions;
  for (struct holt_list *at = peer == NULL ? head->next : session_of(peer)->node.next; at != head;
       at = at->next) {
    struct session *s = HOLT_CONTAINER(at, struct session, node);
    if (s->peer.link != NULL) return &s->peer;
  }
  return NULL;
}

/* The peer keeps the certificate for runs that outlast the link. */
void holt__journal_peer_refresh(struct holt__journal_peer *peer) {
  if (peer->link == NULL) return;
  holt_identity_release(peer->identity);
  peer->identity = holt_link_retain_identity(peer->link);
}

/* What it sent is still dealt with. Its credit is given back now: the link may go on with its numbers, and
 * the next connection begins with what each side has, whatever was acknowledged. */
void holt__journal_peer_detach(struct holt_journals *all, struct holt__journal_peer *peer) {
  struct session *s = session_of(peer);
  holt_map_remove(&all->peers->by_link, (uintptr_t)peer->link);
  while (s->consumed < s->received) holt_link_consume(peer->link, HOLT_LANE_JOURNAL, ++s->consumed);
  peer->link = NULL;
  free_if_unused(s);
}

/* --- Credit --------------------------------------------------------------------------------------------- */

void holt__journal_peer_received(struct holt__journal_peer *peer, uint64_t number) {
  struct session *s = session_of(peer);
  s->received = number;
  if (s->consumed == 0) s->consumed = number - 1; /* It is the first of this connection. */
}

void holt__journal_peer_consume(struct holt__journal_peer *peer) {
  struct session *s = session_of(peer);
  uint64_t upto = 0;
  HOLT_LIST_EACH(&s->messages, at, next) {
    struct message *oldest = HOLT_CONTAINER(at, struct message, node);
    if (!oldest->is_done) break;
    upto = oldest->number;
    message_free(oldest);
  }
  if (holt_list_is_empty(&s->messages)) upto = s->received;
  /* Each is consumed by itself: one that is left out keeps its credit for ever. */
  if (peer->link != NULL && holt_link_is_up(peer->link))
    while (s->consumed < upto) holt_link_consume(peer->link, HOLT_LANE_JOURNAL, ++s->consumed);
  free_if_unused(s);
}

struct holt__inbound *holt__inbound_new(struct holt__journal_peer *peer, struct holt_buf body,
                                        bool is_proof) {
  struct session *s = session_of(peer);
  struct message *message = holt_alloc(sizeof *message + body.len);
  message->number = s->received;
  memcpy(message->bytes, body.data, body.len);
  holt_list_push(&s->messages, &message->node);
  struct holt__inbound *inbound = &message->inbound;
  inbound->peer = peer;
  inbound->is_proof = is_proof;
  inbound->message = message->bytes;
  inbound->len = body.len;
  holt_list_init(&inbound->node);
  return inbound;
}

void holt__inbound_done(struct holt__inbound *inbound) {
  HOLT_CONTAINER(inbound, struct message, inbound)->is_done = true;
  holt__journal_peer_consume(inbound->peer);
}
