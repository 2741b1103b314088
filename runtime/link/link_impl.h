/* link_impl.h - how the files of link/ share their work:
 *
 *   links.c      all of one node: listeners, names, what is to be flushed
 *   link.c       one remote node: its buffers, up and down, ageing
 *   conn.c       one connection: frames in and out, pings, silence
 *   bulk.c       what it sends next: posts, turns of the lanes, pieces; flight.c has its window
 *   pieces.c     pieces and marks that come in
 *   handshake.c  who takes whom, and from which number on
 *   proof.c      both sides prove the secret first, when there is one
 *   peer.c       one address that is dialled, with back-off
 *   seeds.c      all addresses of a host name; what was found at each address
 *   limit.c      who is turned away, how often, and how that is told
 *   throttle.c   peers that flood are read less often
 *   shed.c       what goes first when all links together take too much memory
 *   away.c       disconnected nodes: how long they are kept and waited for
 *   names.c      links by name
 *   clients.c    the links of a member's clients: how many, and how long they are kept
 *   roam.c       a client's one link, from member to member
 *   idle.c       how much time a simulation may skip
 *   rights.c     what the remote may do here
 */
#ifndef HOLT_LINK_LINK_IMPL_H
#define HOLT_LINK_LINK_IMPL_H

#include "link/connection/bulk.h"
#include "link/core/ingress.h"
#include "link/failover.h"
#include "link/link.h"
#include "link/resend/msg.h"
#include "link/seeds.h"

#define HOLT_CONTROL_MAX (64 * 1024)  /* control bytes kept for a peer that reads nothing */
#define HOLT_OUT_BATCH   (128 * 1024) /* bytes gathered for one write */

struct holt_conn;

/*  HELLO: waiting for the other side's hello     PROVING: its hello is here, the proof of the secret is not
 *  JUDGING: we probe the present connection      RESUME: we took it, waiting for its resume
 *  UP: both took each other
 *
 *     HELLO ──hello──> RESUME ──resume──> UP         any state ──error, refusal, silence──> closed
 *       ├──hello──> JUDGING ──────┤
 *       └──hello──> PROVING ──proof──> JUDGING or RESUME
 */
enum holt_conn_state {
  HOLT_CONN_HELLO,
  HOLT_CONN_PROVING,
  HOLT_CONN_JUDGING,
  HOLT_CONN_RESUME,
  HOLT_CONN_UP,
  HOLT_CONN_CLOSED
};

/* What the proofs of a connection cover. */
struct holt_proving {
  struct holt_secret_talk talk;
  struct holt_writer hello[2]; /* by enum holt_secret_role */
  bool is_challenged;          /* the listener's random bytes are known */
};

/* See throttle.c. */
struct holt_throttle {
  uint64_t bytes[HOLT_LANE_COUNT],
      windows[HOLT_LANE_COUNT]; /* received since the peer showed that it reads */
  uint64_t since_ms;
  uint64_t idle, messages; /* since then: frames and reads that carried nothing; messages in and out */
  struct holt_timer pause; /* runs while the stream is held */
};

struct holt_conn {
  struct holt_links *links;
  struct holt_list node;   /* in links->conns */
  struct holt_list dirty;  /* in links->dirty */
  struct holt_list judged; /* in links->judged */
  struct holt_stream *stream;
  enum holt_conn_state state;
  struct holt_peer *peer;  /* that dialled it, or NULL when it came in */
  struct holt_link *link;  /* from RESUME on */
  uint64_t number;         /* names the connection: the dialling side's draw */
  struct holt_hello hello; /* of the other side */
  struct holt_resume resume;
  struct holt_proving *proving; /* while the secret is not proven; NULL: there is none */
  bool has_answered, has_hello, has_resume, has_sent_hello;
  bool has_answered_tls; /* The other side has begun its part of the TLS handshake. */
  bool takes_choices, takes_clients, is_client, falls_back; /* as its hello has said */
  bool is_blocked;                                          /* a write waits for on_writable */
  struct holt_writer in;                                    /* a frame that has come in part */
  struct holt_writer control;                               /* control frames to be written first */
  struct holt_timer timer;                                  /* silence and pings; JUDGING: the probe's end */
  struct holt_door_pass pass;                               /* of one that came in */
  uint64_t buffers;                                         /* what it has taken of links->buffers */
  size_t unsent;           /* bytes that the stream has copied and not sent */
  struct holt_post linger; /* holt_link_post_with_next */
  bool has_lingered;
  uint32_t tag; /* of its hello, see roam.h */
  bool is_held; /* holt_link_hold */
  struct holt_bulk bulk;
  struct holt_throttle throttle;
  bool is_idle;      /* holt_link_set_idle */
  uint64_t woken_ms; /* When it ceased to be idle. Earlier silence does not count. */
  uint64_t began_ms, heard_ms, said_ms;
  uint64_t pinged_ms; /* by the timer */
  uint64_t grace_ms;  /* a client bears so much more silence until its first pong */
  uint64_t watch_ms;  /* when the timer is due */
  uint64_t probe_ms;  /* when the present connection was pinged for a newcomer, 0: not */
};

/*  AWAY <──handshake, loss──> UP <──handshake, goodbye──> PARTED
 *
 *  AWAY, PARTED ──no events need to be kept──> LEFT
 *  AWAY, UP, PARTED ──closed by its owner, or its name is taken──> DOOMED
 *
 * A link that is LEFT or DOOMED is freed on a later turn; a DOOMED link keeps its connection until then. */
enum holt_link_state { HOLT_LINK_AWAY, HOLT_LINK_UP, HOLT_LINK_PARTED, HOLT_LINK_LEFT, HOLT_LINK_DOOMED };

struct holt_link {
  struct holt_links *links;
  struct holt_list node;                   /* in links->links or links->clients */
  struct holt_list of_doomed, of_dropping; /* in those lists of the links, or alone */
  struct holt_link *same_hash;             /* see names.c */
  char name[HOLT_NAME_MAX + 1];            /* "" while unknown */
  uint64_t id, boot;                       /* of the remote; boot 0: nothing remembered of it */
  struct holt_conn *conn;                  /* RESUME or UP */
  struct holt_identity *identity;          /* what the remote has proved with its last connection, or NULL */
  struct holt_rights *rights;              /* what that lets it do, as it was asked; NULL: never */
  uint64_t window;      /* bytes of frames that may be unacknowledged in a lane, in either direction */
  uint64_t out_session; /* of our numbers; 0: none that the remote could know */
  uint64_t in_session;  /* of the remote's numbers, as it told us with START */
  bool is_resumed;      /* the present connection went on in out_session */
  bool is_client;       /* the remote is one */
  enum holt_link_state state;
  int refused_why;          /* why the last attempt to dial it failed; 0: it has been up since */
  uint64_t last_connection; /* number of the last connection that finished its handshake */
  struct holt_list peers;
  struct holt_lane_out out[HOLT_LANE_COUNT];
  struct holt_lane_in in[HOLT_LANE_COUNT];
  struct holt_timer ack_timer;
  struct holt_timer age_timer; /* while absent */
  uint64_t absent_since_ms;
  uint64_t earlier_count,
      earlier_bytes;              /* of events from before that: room beyond the limits of its buffer */
  bool is_in_outage;              /* it has extras, see outage.h … */
  uint64_t outage_from;           /* … among the events logged after so many */
  uint64_t redial_ms, silence_ms; /* holt_link_pace */
  unsigned waiting;               /* a bit for each lane: holt_link_room returned HOLT_EAGAIN */
  uint64_t choked_since_ms[HOLT_LANE_COUNT]; /* 0: the lane has credit */
  uint64_t patience_ms;                      /* after so long without credit it is stalled */
  bool has_acknowledged;                     /* it has ever given credit */
  struct holt_timer stall_timer;
  uint64_t dropped, connects;
  uint64_t dropped_untold; /* and why the last of them was */
  int dropped_why;
  void *data;
};

static inline bool holt__link_is_ending(const struct holt_link *link) {
  return link->state == HOLT_LINK_LEFT || link->state == HOLT_LINK_DOOMED;
}

enum holt_peer_state {
  HOLT_PEER_DIALLING,
  HOLT_PEER_SHAKING, /* conn is set */
  HOLT_PEER_WAITING, /* for the next attempt */
  HOLT_PEER_RESTING, /* nothing to do: its link is up, or it is an incoming one */
  HOLT_PEER_ENDED    /* CLOSE is to be told */
};

/* How an attempt to link has ended. */
struct holt_dial_result {
  enum holt_seed_state state;
  int code;
};

struct holt_peer {
  struct holt_links *links;
  struct holt_list node;      /* in links->peers, links->client_peers or links->ended */
  struct holt_list link_node; /* in link->peers */
  struct holt_link *link;
  uint64_t number;
  char *address; /* "" for an incoming one */
  enum holt_peer_state state;
  struct holt_transport_handle *dial;
  struct holt_conn *conn;
  struct holt_timer timer;
  uint32_t attempts;
  uint64_t delay_ms;
  bool is_met;                      /* by hearsay (holt_links_meet), else dialled for ever */
  uint64_t met_ms;                  /* when it was last heard of */
  char met_name[HOLT_NAME_MAX + 1]; /* the node that was said to be there then */
  struct {
    uint64_t since_ms; /* Every attempt since then was refused for the keys; 0 if the last one was not. */
    uint64_t until_ms; /* The end of a wait beyond backoff_max, or 0. */
    double offset_s;   /* Of the wall clock, when that wait began. */
  } refused;

  /* See seeds.c. */
  struct holt_dial_result last;
  struct holt_seed_name *seed_name; /* NULL unless the address has a host name. */
  struct holt_probe *probe;         /* The probe that has made `conn`, or NULL. */
  uint64_t parent_number;           /* The peer of the name that has led to this one, or 0. */
  bool is_hidden;                   /* The owner of the links does not know of it. */
};

/* How often a limit was reached, and what has not been told of that. */
struct holt_limited {
  uint64_t count, untold;
  uint64_t told_ms; /* 0: never */
  char where[64];   /* the last one */
};

/* Refused connections that were told and those that were not, since a time. */
#define HOLT_REFUSALS_KEPT 32
struct holt_refusals {
  uint64_t since_ms, untold;
  uint64_t keys[HOLT_REFUSALS_KEPT]; /* of address and sentence: the same one is told once */
  unsigned told;
};

/* The latest events, while any link is in an outage. */
struct holt_outage {
  struct holt_ring log;
  uint64_t logged; /* so far */
  size_t link_count;
};

/* See roam.h. */
struct holt_roam {
  const struct holt_dialer_ops *dialer; /* NULL: this node is no client */
  void *arg;
  uint32_t tag;    /* of a member */
  bool has_others; /* see holt_dialer_ops */
  bool has_moved;  /* the client has ended its last connection itself */
};

struct holt_links {
  struct holt_env *env;
  struct holt_transport *transport;
  struct holt_links_config config;
  struct holt_secret secret; /* config.secret leads here */
  const struct holt_links_ops *ops;
  void *arg;
  struct holt_list links, peers;          /* without those of clients */
  struct holt_list clients, client_peers; /* so that clients cost the other links nothing */
  uint32_t client_count;                  /* clients with a connection */
  struct holt_map by_name;                /* see names.c */
  struct holt_map peer_by_number;
  struct holt_list conns, dirty;
  struct holt_list judged;           /* connections in HOLT_CONN_JUDGING */
  struct holt_list doomed, dropping; /* links that wait for `doom`, and for `drops` */
  struct holt_list ended;            /* peers that wait for `farewell` */
  struct holt_list listeners;
  struct holt_upkeep upkeep;
  struct holt_post flush;
  struct holt_post farewell; /* tells HOLT_PEER_CLOSE of ended peers */
  struct holt_post room;
  struct holt_list dead; /* connections to be freed */
  struct holt_post bury;
  struct holt_post doom;  /* frees the links that were closed */
  struct holt_post drops; /* tells HOLT_PEER_DROPPED, once a turn */
  struct holt_post away;  /* forgets nodes beyond max_away */
  struct holt_writer out; /* one batch */
  struct holt_door door;
  struct holt_roam roam;
  struct holt_outage outage;
  struct holt_limited limited[HOLT_LIMIT_COUNT];
  struct holt_refusals refusals;
  struct holt_timer limit_timer; /* tells what has not been told */
  uint64_t load, buffers;        /* bytes of messages, and of connections: see shed.c */
  struct holt_post shed;         /* brings it below max_link_memory */
  uint64_t newcomer_stalled_ms;  /* when a peer stalled that had never given credit; 0: none has */
  uint64_t hurried_ms;           /* when holt_links_hurry was first called; 0: never */
  bool has_away_events;          /* something may wait for a peer that is away */
  bool is_short;                 /* holt_link_room has refused for lack of that */
  bool has_met;                  /* it has listened or dialled */
  bool has_joined;               /* it has had two links: events may have gone from one to the other */
  bool is_closed;
  bool falls_back; /* see holt_links_fall_back */
};

/* roam.c */
/* Let the dialer begin a dial, and set the peer's timer for the next. Returns whether it has begun one. */
bool holt__roam_dial(struct holt_peer *peer);
/* The attempt or the link has ended. Returns how long to wait before the next attempt. */
uint64_t holt__roam_ended(struct holt_peer *peer, const struct holt_err *err);
void holt__roam_forget(struct holt_links *links); /* harmless at a node that is no client */

/* names.c */
struct holt_link *holt__links_find(const struct holt_links *links, const char *name);
/* Enter the link under this name, in place of its former one; "": under none. */
void holt__link_set_name(struct holt_link *link, const char *name);

/* clients.c */
#define HOLT_CLIENT_AWAY_MS 3000 /* a member keeps the link of a client for so long after its connection */
/* What speaks against the client of this connection; `known` is the link of its name, or NULL. */
int holt__clients_check(const struct holt_conn *conn, const struct holt_link *known, struct holt_err *err);
/* Messages whose acknowledgement a closing member awaits from this client: none if it is silent or away. */
uint64_t holt__clients_owed(const struct holt_link *link);

/* links.c */
/* The peer that dials this address; at a client, its only peer. NULL: none. */
struct holt_peer *holt__links_find_address(struct holt_links *links, const char *address);
void holt__links_tell(struct holt_peer *peer, const struct holt_peer_notice *notice);

/* conn.c */
struct holt_conn *holt__conn_new(struct holt_links *links, struct holt_stream *stream,
                                 struct holt_peer *peer);
/* Close, and free on a later turn. `err` is told to link or peer. With `is_polite` what is queued
 * is still sent. Harmless on a closed one. */
void holt__conn_close(struct holt_conn *conn, const struct holt_err *err, bool is_polite);
void holt__conn_free(struct holt_conn *conn);
void holt__put_frame(struct holt_writer *out, enum holt_wire_type type, enum holt_lane lane, uint64_t age_ms,
                     const void *body, size_t len);
/* Memory for the whole frame, once an eighth of it is in `in`: a header alone claims none. */
void holt__reserve_frame(struct holt_writer *in, size_t whole);
void holt__conn_control(struct holt_conn *conn, enum holt_wire_type type, const struct holt_writer *body);
void holt__conn_dirty(struct holt_conn *conn);
void holt__conn_flush(struct holt_conn *conn);
void holt__conn_ping(struct holt_conn *conn);
/* Write what waits and, if the link is up, acknowledge and queue a goodbye. A polite close has to follow. */
void holt__conn_say_bye(struct holt_conn *conn, const char *word, const char *why);
/* Silence after which the connection is given up. */
uint64_t holt__conn_limit_ms(const struct holt_conn *conn);
void holt__conn_watch(struct holt_conn *conn); /* set the timer for pings and silence */

/* idle.c */
void holt__links_idle_init(struct holt_links *links);

/* stranger.c: checks the first bytes of an answer. HOLT_ENOTHOLT, with a message that names the other
 * program, if no holt node begins like that; else 0. */
int holt__stranger_check(struct holt_buf begun, struct holt_buf more, struct holt_err *err);

/* handshake.c */
void holt__conn_say_hello(struct holt_conn *conn);
/* Say why, and close. */
void holt__conn_refuse(struct holt_conn *conn, const struct holt_err *err);
/* The other side has said hello, and proved the secret if there is one: take it or refuse it. */
void holt__conn_greet(struct holt_conn *conn);
void holt__conn_on_control(struct holt_conn *conn, const struct holt_frame *frame, struct holt_buf body);
/* The connection that stood in the way of newcomers is gone, or has answered. */
void holt__link_judge_again(struct holt_link *link, bool is_present_alive);

/* The probe for this newcomer was not answered in time. */
void holt__conn_probe_over(struct holt_conn *newcomer);

/* proof.c: see HOLT_CONN_PROVING */
void holt__conn_note_hello(struct holt_conn *conn, bool is_own, struct holt_buf body); /* copied */
void holt__conn_challenge(struct holt_conn *conn);
void holt__conn_on_challenge(struct holt_conn *conn, struct holt_buf body);
void holt__conn_on_proof(struct holt_conn *conn, struct holt_buf body);
/* The other side goes on without a proof: why that is refused. */
void holt__conn_unproven(const struct holt_conn *conn, struct holt_err *err);
void holt__conn_end_proving(struct holt_conn *conn); /* harmless when there is nothing to prove */

/* link.c */
struct holt_link *holt__link_new(struct holt_links *links, bool is_client);
void holt__link_enter(struct holt_link *link, enum holt_link_state state);
void holt__link_free(struct holt_link *link);
void holt__rights_free(struct holt_rights *rights); /* harmless for NULL */
/* The remote numbers its messages anew. */
void holt__link_on_start(struct holt_link *link, uint64_t session);
void holt__link_up(struct holt_link *link);
void holt__link_down(struct holt_link *link, const struct holt_err *err);
/* Tell the peers what was dropped since the last time. */
void holt__link_tell_drops(struct holt_link *link);
/* Drop what was emitted up to then; returns how many messages. */
size_t holt__link_drop_until(struct holt_link *link, uint64_t born_ms, int why);
/* When the oldest message in its buffers was emitted; UINT64_MAX: there is none. */
uint64_t holt__link_oldest_ms(struct holt_link *link);
/* Drop everything that waits for the remote; HOLT_PEER_DROPPED reports `why`. */
void holt__link_drop_all(struct holt_link *link, int why);
/* Acknowledge with the next flush whatever has been dealt with. */
void holt__link_ack_now(struct holt_link *link);
/* Counts a numbered message that came and sets the number to consume it by. HOLT_EPROTOCOL with a sentence
 * when the remote has sent more than the window allows: then it is not counted. */
int holt__link_receive(struct holt_link *link, enum holt_lane lane, size_t len, uint64_t *number,
                       struct holt_err *err);
void holt__link_on_ack(struct holt_link *link, const struct holt_ack *ack);
void holt__link_room_changed(struct holt_link *link);
/* The next message of the lane that may be sent now, or NULL. It stays the link's. */
struct holt_msg *holt__link_next_msg(struct holt_link *link, enum holt_lane lane);
void holt__link_tell(struct holt_link *link, const struct holt_peer_notice *notice);
/* Hand everything that waits in `from` to `to`, and `from`'s peers; `from` is freed. */
void holt__link_merge(struct holt_link *to, struct holt_link *from);

/* limit.c: an event was dropped, for its peer is away and has all that may be kept. */
void holt__link_overflowed(struct holt_link *link);

/* away.c */
/* Free the link on a later turn: a caller further up the stack may still use it. */
void holt__link_doom(struct holt_link *link);
/* Its node said that it needs no events kept: forget it on a later turn, unless this node dials it. */
void holt__link_part(struct holt_link *link);
/* Drop everything that waits for the remote, report that, and free the link. */
void holt__link_forget(struct holt_link *link, int why);
/* Whether this node dials it. */
bool holt__link_is_dialled(const struct holt_link *link);
void holt__links_bound_away(void *links);
/* How many links are up or about to be, without those of clients. */
uint32_t holt__links_live(const struct holt_links *links);

/* limit.c */
void holt__links_open_door(struct holt_links *links);
/* A connection came in. False: it was turned away, and the stream is closed. */
bool holt__links_admit(struct holt_links *links, struct holt_stream *stream, struct holt_door_pass *pass);
/* The limit was reached `count` times more, the last time by `where`. */
void holt__links_limited(struct holt_links *links, enum holt_link_limit limit, uint64_t count,
                         const char *where);

/* A connection that came in was refused, or refused us. */
void holt__links_refused(struct holt_links *links, const char *where, const struct holt_err *err);

/* outage.c */
/* Drop the oldest events of the log, down to its limits and to `room_bytes` of memory. */
void holt__outage_trim(struct holt_links *links, uint64_t room_bytes);
/* Bytes of the events that only the log holds. */
uint64_t holt__outage_memory(const struct holt_links *links);
/* Add the extras of the link to `buffered` and `buffered_bytes`. */
void holt__outage_count(const struct holt_link *link, struct holt_link_status *status);

/* throttle.c */
void holt__throttle_init(struct holt_conn *conn);
/* The peer has shown that it reads; with that it has acknowledged or sent so many messages. */
void holt__throttle_answered(struct holt_conn *conn, uint64_t messages);
void holt__throttle_received(struct holt_conn *conn, enum holt_lane lane, size_t len);
/* After each read of a connection that is up: pause it if its peer floods. */
void holt__throttle_judge(struct holt_conn *conn, size_t read_bytes);

/* shed.c */
/* links->load has changed: shed something, or tell those who wait that there is room. */
void holt__links_weigh(struct holt_links *links);
/* Whether there is no memory for a message to a peer that is up, or away; on_room follows when there is. */
bool holt__links_are_short(struct holt_links *links, bool is_up, size_t len);
/* The buffers of the connection have changed. */
void holt__conn_weigh(struct holt_conn *conn);
void holt__links_shed(void *links);

/* peer.c */
struct holt_peer *holt__peer_new(struct holt_links *links, struct holt_link *link, const char *address);
/* The link has another pace: a wait that is longer now ends sooner. */
void holt__peer_pace(struct holt_peer *peer);
void holt__peer_dial(struct holt_peer *peer);
void holt__peer_on_dialled(void *peer, struct holt_stream *stream, const struct holt_err *err);
void holt__peer_rest(struct holt_peer *peer);
/* The attempt or the link ended: wait, then dial again. */
void holt__peer_retry(struct holt_peer *peer, const struct holt_err *err);
void holt__peer_end(struct holt_peer *peer);
/* End the peer, and keep its link. */
void holt__peer_detach(struct holt_peer *peer);

/* seeds.c */
void holt__seeds_start(struct holt_peer *peer);
void holt__seeds_stop(struct holt_peer *peer);
/* The peer's attempt or link has ended, and its state is still that of the attempt. */
void holt__seeds_failed(struct holt_peer *peer, int code);
/* Whether the link stands for no other node: it is that of a probe, or of this node's own address. Its buffer
 * holds up no emit, and what it drops is no loss. */
bool holt__seeds_is_vacant(const struct holt_link *link);
/* Afterwards the link has no hidden peer. */
void holt__seeds_link_up(struct holt_link *link);

#endif /* HOLT_LINK_LINK_IMPL_H */
