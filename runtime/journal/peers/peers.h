/* peers.h - the linked nodes, which all journals share, and the flow control of what they send.
 *
 * The credit of a message goes back when it and all before it are dealt with. So a peer cannot have more in
 * flight than the lane's window, however slow the disk is. */
#ifndef HOLT_JOURNAL_PEERS_PEERS_H
#define HOLT_JOURNAL_PEERS_PEERS_H

#include "journal/core/core.h"

/* Other modules only read it, but for `is_in_memory`. It lives until its link is down and its last message is
 * dealt with. */
struct holt__journal_peer {
  struct holt_link *link;         /* NULL: the link is down. */
  uint64_t source;                /* Names it in the indexes. */
  struct holt_identity *identity; /* One reference; NULL without keys. */
  char name[HOLT_NAME_MAX + 1];
  bool is_in_memory; /* It has said that it has no data directory. */
};

/* A received run. It belongs to the caller from holt__inbound_new to holt__inbound_done. */
struct holt__inbound {
  struct holt_list node; /* For the caller's lists. */
  struct holt__journal_peer *peer;
  bool is_proof; /* It is no run, but a proof that keeps its place behind the opening. */
  enum holt_dag_reason reason;
  struct holt_dag_run run;
  size_t len;
  const uint8_t *message;
};

void holt__journal_peers_init(struct holt_journals *all);
void holt__journal_peers_free(struct holt_journals *all);

struct holt__journal_peer *holt__journal_peer_new(struct holt_journals *all, struct holt_link *link);
/* NULL: there is none. */
struct holt__journal_peer *holt__journal_peer_of(const struct holt_journals *all,
                                                 const struct holt_link *link);
/* The next peer whose link is not down; after NULL, the first. */
struct holt__journal_peer *holt__journal_peer_next(const struct holt_journals *all,
                                                   const struct holt__journal_peer *peer);
/* Take the certificate that the link has now. */
void holt__journal_peer_refresh(struct holt__journal_peer *peer);
/* The link is down. This may free the peer. */
void holt__journal_peer_detach(struct holt_journals *all, struct holt__journal_peer *peer);

/* A message has arrived. Call holt__journal_peer_consume once it is handed on. */
void holt__journal_peer_received(struct holt__journal_peer *peer, uint64_t number);
/* Return the credit that is due. This may free the peer. */
void holt__journal_peer_consume(struct holt__journal_peer *peer);

/* Hold back the credit of the message that has just arrived. `body` is copied. */
struct holt__inbound *holt__inbound_new(struct holt__journal_peer *peer, struct holt_buf body, bool is_proof);
/* It is freed when the messages before it are done too. */
void holt__inbound_done(struct holt__inbound *inbound);

#endif /* HOLT_JOURNAL_PEERS_PEERS_H */
