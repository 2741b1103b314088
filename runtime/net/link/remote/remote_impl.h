/* remote_impl.h - the state of the links. Only the files of remote/ include it; peer.c has that of the
 * peers. */
#ifndef HOLT_LINK_REMOTE_REMOTE_IMPL_H
#define HOLT_LINK_REMOTE_REMOTE_IMPL_H

#include "base/map.h"
#include "net/link/remote/remote.h"

#define HOLT_CLIENT_AWAY_MS 3000 /* a member keeps the link of a client for so long after its connection */

/* link.c has the table of moves.
 *
 *  AWAY <──handshake, loss──> UP <──handshake, goodbye──> PARTED
 *
 *  AWAY, PARTED ──no events need to be kept──> LEFT
 *  AWAY, UP, PARTED ──closed by its owner, or its name is taken──> DOOMED
 *
 * A link that is LEFT or DOOMED is freed on a later turn; a DOOMED link keeps its connection until then. */
enum holt_link_state { HOLT_LINK_AWAY, HOLT_LINK_UP, HOLT_LINK_PARTED, HOLT_LINK_LEFT, HOLT_LINK_DOOMED };

struct holt_link {
  struct holt_links *links;
  struct holt_list node;                   /* in `links` or `clients` */
  struct holt_list of_doomed, of_dropping; /* in those lists, or alone */
  struct holt_link *same_hash;             /* see names.c */
  enum holt_link_state state;              /* Only holt__link_move changes it. */
  char name[HOLT_NAME_MAX + 1];            /* "" while unknown */
  uint64_t id, boot;                       /* of the remote; boot 0: nothing remembered of it */
  bool is_client;                          /* the remote is one */
  bool is_unlinked;                        /* its last goodbye was that of a closed peer */
  struct holt_identity *identity;          /* what the remote has proved with its last connection, or NULL */
  struct holt_rights *rights;              /* what that lets it do, as it was asked; NULL: never */
  struct holt__resend *resend;
  struct holt_list peers;
  void *data;

  struct holt_conn *conn;
  bool is_dismissed; /* holt_link_dismiss */
  bool is_redundant; /* holt_link_note_redundant */
  bool is_replaced;  /* Another node answers at its address. */
  bool is_resumed;   /* The present connection has resumed the session of the last one. */
  bool is_returning; /* holt_link_is_returning */
  int refusal;
  uint64_t last_connection, connects;
  uint64_t redial_ms, silence_ms; /* holt_link_pace */
  uint64_t entry_messages;        /* holt_link_count_entries */
  uint64_t absent_since_ms;
  uint64_t watched_ms;         /* holt_link_watched_ms, of the last connection */
  struct holt_timer age_timer; /* while absent */

  /* See flow.c. */
  struct holt_timer ack_timer, stall_timer;
  unsigned waiting;                          /* a bit for each lane: holt_link_room returned HOLT_EAGAIN */
  uint64_t choked_since_ms[HOLT_LANE_COUNT]; /* 0: the lane has credit */
  uint64_t stall_ms;                         /* after so long without credit it is stalled */
  uint64_t bus_choked_ms;                    /* when the bus lane was choked; no report changes this */
  uint64_t reported_ms;                      /* of the last holt_link_report_progress */
  bool has_acknowledged;

  /* See drops.c. */
  uint64_t dropped, dropped_untold;
  int dropped_why; /* of the last one */
};

struct holt__remotes {
  struct holt_list links, clients;   /* apart, so that clients cost the other links nothing */
  uint32_t client_count;             /* clients with a connection */
  struct holt_map by_name;           /* see names.c */
  struct holt_list doomed, dropping; /* links that wait for `doom`, and for `drops` */
  struct holt_post doom;             /* frees the links that are ending */
  struct holt_post drops;            /* tells HOLT_PEER_DROPPED, once a turn */
  struct holt_post away;             /* forgets nodes beyond max_away */
  uint64_t dropped;                  /* See holt_links_dropped. */
  uint64_t newcomer_stalled_ms;      /* when a peer stalled that had never given credit; 0: none has */
  bool has_joined;                   /* it has had two links: events may have gone from one to the other */
  bool has_moved;                    /* this client has ended its last connection itself */
};

/* link.c */
/* Assert that the move is allowed, make it, and check the invariant. */
void holt__link_move(struct holt_link *link, enum holt_link_state to);
void holt__link_lose_connection(struct holt_link *link);

/* names.c: enter the link under this name, in place of its former one; "": under none. */
void holt__link_set_name(struct holt_link *link, const char *name);

/* peer.c */
void holt__link_tell(struct holt_link *link, const struct holt_peer_notice *notice);
/* Tell the peers and their owners that the link is up. It gets a peer if it has none. */
void holt__peers_link_up(struct holt_link *link);
void holt__peers_link_down(struct holt_link *link, const struct holt_err *err);
void holt__peer_move(struct holt_peer *peer, struct holt_link *to);
/* Whether the link stands for no other node: its peer is hidden, or dials this node's own address. Its buffer
 * holds up no emit, and what it drops is no loss. */
bool holt__link_is_vacant(const struct holt_link *link);

/* drops.c */
/* The on_drop of the link's resend buffer. */
void holt__link_on_drop(void *link, enum holt_lane lane, struct holt_msg *msg, int why, bool was_sent);
/* Tell the peers what was dropped since the last time. */
void holt__link_tell_drops(struct holt_link *link);

/* flow.c */
void holt__flow_init(struct holt_link *link);
void holt__link_on_ack(struct holt_link *link, const struct holt_ack *ack);
void holt__link_on_progress(struct holt_link *link, unsigned lanes, unsigned hops);
void holt__link_room_changed(struct holt_link *link);
/* Others have waited for the link, or its connection ends while they do. */
void holt__link_note_stall(struct holt_link *link);

/* outage.c: add the extras of the link to `buffered` and `buffered_bytes`. */
void holt__link_count_extras(const struct holt_link *link, struct holt_link_status *status);

/* rights.c */
void holt__rights_free(struct holt_rights *rights); /* harmless for NULL */

#endif /* HOLT_LINK_REMOTE_REMOTE_IMPL_H */
