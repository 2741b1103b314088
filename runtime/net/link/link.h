/* link.h - links to other nodes: handshake, numbering, acknowledgement, resend buffer, reconnect with
 * back-off.
 *
 * `struct holt_links` is all that one node has to do with its neighbours. A *link* is one remote node by
 * name, with the messages it has not acknowledged; it outlives its connections. A *peer* is the handle a
 * person holds: an address that is dialled for ever, or for as long as somebody says that a node is there, or
 * a node that dialled us. Several peers may lead to one link. Call from the loop's thread only. Durations are
 * milliseconds. */
#ifndef HOLT_LINK_LINK_H
#define HOLT_LINK_LINK_H

#include "base/buf.h"
#include "base/limit.h"
#include "env/env.h"
#include "net/access/identity.h"
#include "net/access/secret.h"
#include "net/transport/transport.h"
#include "net/wire/wire.h"

#define HOLT_LINK_MEMORY (256ull * 1024 * 1024) /* default of max_link_memory */
#define HOLT_STALLED_MS  1000                   /* without credit for so long a present peer is stalled */
#define HOLT_ANY_COUNT   UINT32_MAX             /* a buffer_max that leaves the bound to buffer_bytes */
#define HOLT_MEET_MS     60000                  /* holt_links_meet is good for so long */

struct holt_links;
struct holt_link;
struct holt_peer;

enum holt_overflow { HOLT_OVERFLOW_DROP_OLDEST, HOLT_OVERFLOW_WAIT, HOLT_OVERFLOW_ERROR };

struct holt_links_config {
  struct holt_transport *transport; /* borrowed; outlives the links */
  const char *name;                 /* of this node; copied */
  const char *channel;              /* only nodes of the same channel talk; copied */
  const struct holt_secret *secret; /* that every neighbour has to prove; copied; NULL: none */
  uint64_t id;                      /* of this node, not 0 */
  uint64_t boot;                    /* new at each start, not 0 */
  uint64_t timeout_ms;              /* silence after which a connection is given up; also for the handshake */
  uint64_t ack_interval_ms;         /* acknowledge at least this often */
  uint64_t buffer_timeout_ms;       /* what is older is dropped; an absent node is remembered this long */
  uint32_t buffer_max;              /* messages added while the peer is away */
  uint64_t buffer_bytes;            /* and the memory that they take */
  uint64_t window_bytes;            /* of frames unacknowledged in one lane, at most; the smaller of both
                                     * sides counts */
  uint32_t frame_max;               /* largest frame body in bytes */
  uint32_t max_peers;               /* most links that are up; a further node that dials is refused */
  uint32_t max_away; /* most nodes that are away and that this node does not dial; beyond that, the one that
                      * has been away longest is forgotten, and its events are dropped */
  uint32_t max_clients; /* most clients that are linked; they count for neither of the two */
  uint64_t backoff_min_ms, backoff_max_ms;
  enum holt_overflow overflow;
  bool is_client;     /* it has one link, to one member at a time: see failover.h */
  bool takes_clients; /* it is a member */
  /* Limits for incoming connections, see HOLT_LIMITS. */
  uint32_t max_connections;          /* 0: max_peers, max_handshakes and, at a member, max_clients together */
  uint32_t max_connections_per_host; /* 0: as many as in all */
  uint32_t max_handshakes, max_handshakes_per_host;
  uint32_t handshake_rate, handshake_rate_per_host; /* a second */
  uint32_t flood_rate;                              /* a second, of one peer: see connection/throttle.c */
  uint64_t handshake_timeout_ms;                    /* of connections that came in; `timeout_ms` if smaller */
  uint64_t max_link_memory; /* bytes, raised by large frame_max and buffer_bytes: see eviction.c */
};
/* The defaults of every field but transport, name, id and boot. */
struct holt_links_config holt_links_defaults(void);
/* Raise the limits for incoming connections to those of a member, which may get all clients of another. */
void holt_links_widen_door(struct holt_links_config *config);

/* X(limit, option): what a node does not let others take from it. Each has a counter, and those
 * that nothing else reports a notice once a minute at most (on_refused, HOLT_ELIMIT). */
#define HOLT_LIMITS(X)                                                                                       \
  X(HOLT_LIMIT_CONNECTIONS, "max_connections")               /* open connections that others made */         \
  X(HOLT_LIMIT_HOST_CONNECTIONS, "max_connections_per_host") /* those from one address */                    \
  X(HOLT_LIMIT_HANDSHAKES, "max_handshakes")                 /* those whose handshake is not finished … */ \
  X(HOLT_LIMIT_HOST_HANDSHAKES, "max_handshakes_per_host")   /* … and come from one address */             \
  X(HOLT_LIMIT_RATE, "handshake_rate")                       /* connections that come in a second … */     \
  X(HOLT_LIMIT_HOST_RATE, "handshake_rate_per_host")         /* … from one address */                      \
  X(HOLT_LIMIT_HANDSHAKE_TIME, "handshake_timeout")          /* handshakes that took too long */             \
  X(HOLT_LIMIT_BUFFER, "buffer_max") /* events dropped: more than buffer_max or buffer_bytes for one peer */ \
  X(HOLT_LIMIT_PEERS, "max_peers")   /* links that were refused */                                           \
  X(HOLT_LIMIT_CLIENTS, "max_clients")    /* clients that were refused */                                    \
  X(HOLT_LIMIT_FRAME, "frame_max")        /* frames that were too large */                                   \
  X(HOLT_LIMIT_FLOOD, "flood_rate")       /* pauses for peers that flood */                                  \
  X(HOLT_LIMIT_MEMORY, "max_link_memory") /* events dropped, connections cut */

enum holt_link_limit {
#define X(name, option) name,
  HOLT_LIMITS(X)
#undef X
      HOLT_LIMIT_COUNT
};
/* The option that sets it. */
const char *holt_link_limit_option(enum holt_link_limit limit);

/* A message in the resend buffers: counted, immutable, shared by the links it goes to. */
struct holt_msg {
  uint32_t refs;
  uint8_t type; /* enum holt_wire_type */
  uint8_t flags;
  bool is_quiet;    /* housekeeping: it displaces no other; only on_dropped tells of its loss */
  bool is_reported; /* for the owner, who may set it later: a gap of this node has counted the event */
  uint64_t born_ms; /* loop time at which it was (or seems to have been) emitted */
  union {
    uint64_t tag[2]; /* for the owner: the bus keeps origin boot and sequence here */
    struct {
      uint32_t held_calls;   /* These wait at a forwarding node. */
      uint32_t unsent_calls; /* These have yet to find a link with room. */
      uint32_t connections;  /* Their other side keeps the payload. Each has one reference. */
    } users;                 /* Only a shared payload has these. */
  };
  uint32_t queued;         /* for link/: how many rings hold it */
  uint32_t len;            /* of the whole body */
  struct holt_msg *shared; /* The end of the body, which other calls have too (one reference); or NULL. */
  uint8_t data[];
};
/* The bytes in `data`: the body without its shared end. */
static inline struct holt_buf holt_msg_head(const struct holt_msg *msg) {
  return holt_buf(msg->data, msg->len - (msg->shared != NULL ? msg->shared->len : 0));
}
/* A message with room for `len` bytes, or NULL when memory is out. One reference. */
struct holt_msg *holt_msg_new(uint8_t type, size_t len);
/* The length of its body without a trace context, which is what limits of size apply to. */
size_t holt_msg_bare_len(const struct holt_msg *msg);
/* A copy of a message that has a trace context, without that. One reference; never NULL. */
struct holt_msg *holt_msg_bare_copy(const struct holt_msg *msg);
/* As holt_msg_new, with `tail` more bytes behind the body, for the maker's own use: they are not sent. */
struct holt_msg *holt_msg_new_with_tail(uint8_t type, size_t len, size_t tail);
struct holt_msg *holt_msg_retain(struct holt_msg *msg);
void holt_msg_release(struct holt_msg *msg);

/* A numbered message that came in. */
struct holt_link_message {
  uint8_t type;
  uint8_t flags;
  enum holt_lane lane;
  uint64_t age_ms;      /* told by the sender */
  uint64_t number;      /* pass to holt_link_consume when it is dealt with */
  struct holt_buf body; /* borrowed until return */
};

enum holt_peer_event {
  HOLT_PEER_CONNECT,     /* the transport stands (dialling side) */
  HOLT_PEER_SILENT,      /* and the other side has not said anything for five seconds; `err` */
  HOLT_PEER_PEERID,      /* the other side named itself */
  HOLT_PEER_INITIALIZED, /* handshake complete */
  HOLT_PEER_ADOPTED,     /* its node is linked already, and the peer has joined that link */
  HOLT_PEER_ACKNOWLEDGE, /* `number`: last message covered */
  HOLT_PEER_DISCONNECT,  /* the connection is gone; `err`, and `number`: ms since its last sign of life */
  HOLT_PEER_NAMESAKE,    /* another client of its name was refused; the message of `err` is its address */
  HOLT_PEER_BACKOFF,     /* an attempt failed or the link was lost: `attempt`, `delay_ms`, `err` */
  HOLT_PEER_RECONNECT,   /* the wait is over, dialling: `attempt`, `delay_ms` */
  HOLT_PEER_DROPPED,     /* `number` messages for this peer were dropped from its buffer; `err` says why */
  HOLT_PEER_CLOSE        /* the peer is gone for good; last event, `peer` must not be used after it */
};

struct holt_peer_notice {
  enum holt_peer_event event;
  uint64_t number;
  uint32_t attempt;
  uint64_t delay_ms;
  struct holt_err err; /* code 0 when there is none */
};

/* All run inside the loop; none may free the links. Any may be NULL. */
struct holt_links_ops {
  void (*on_peer)(void *arg, struct holt_peer *peer, const struct holt_peer_notice *notice);
  /* A link was made, and has no name yet; it is up; down; about to be freed. */
  void (*on_link_new)(void *arg, struct holt_link *link);
  void (*on_link_up)(void *arg, struct holt_link *link);
  void (*on_link_down)(void *arg, struct holt_link *link); /* it lost its connection */
  void (*on_link_gone)(void *arg, struct holt_link *link);
  void (*on_message)(void *arg, struct holt_link *link, const struct holt_link_message *message);
  /* `msg` left the buffer (age, overflow). In the bus lane a notice takes its place: when that is due to be
   * sent, on_notice writes its body (type HOLT_WIRE_DROPPED), at most `len_max` bytes, and returns whether
   * there is more to tell. `was_sent`: it may have arrived all the same.
   * What was sent in the call lane is not sent again to a new boot: it is dropped too. */
  void (*on_dropped)(void *arg, struct holt_link *link, struct holt_msg *msg, bool was_sent);
  bool (*on_notice)(void *arg, struct holt_link *link, size_t len_max, struct holt_writer *out);
  /* Room came back somewhere: whoever waits to send may try again. */
  void (*on_room)(void *arg);
  /* What waited for an address was added to `link`, which is up: its node was found there. */
  void (*on_merged)(void *arg, struct holt_link *link);
  /* A present peer has acknowledged so many bytes of the bus lane. */
  void (*on_credit)(void *arg, struct holt_link *link, uint64_t bytes);
  /* A present peer, or a node `hops` links behind it, is receiving or handling messages of the bus lane. */
  void (*on_progress)(void *arg, struct holt_link *link, unsigned hops);
  /* holt_link_is_silent has changed, and the link is up. */
  void (*on_silence)(void *arg, struct holt_link *link);
  /* An incoming connection was refused, or refused us, before any peer could be named. */
  void (*on_refused)(void *arg, const char *where, const struct holt_err *err);
};

struct holt_links *holt_links_new(struct holt_env *env, const struct holt_links_config *config,
                                  const struct holt_links_ops *ops, void *arg);
void holt_links_free(struct holt_links *links);
/* Say goodbye to every neighbour, close every listener and peer (each reports HOLT_PEER_CLOSE). With
 * `for_good` the goodbye says that no events need to be kept for this node: neighbours forget it at once. */
void holt_links_close(struct holt_links *links, bool for_good);
/* The node is about to close: ask every neighbour to acknowledge at once instead of after its interval, and
 * soon dial the nodes that this one waits for. */
void holt_links_hurry(struct holt_links *links);
/* Whether events wait for a node that may connect soon: it has been away, or its address has been dialled
 * without success, for less than `patience_ms`, and it has neither said goodbye nor refused this node for
 * good. */
bool holt_links_await(struct holt_links *links, uint64_t patience_ms);
/* Give up events that nodes have not acknowledged: HOLT_PEER_DROPPED reports them to the peers. Returns how
 * many, counted once for each node, and writes the names of those nodes to `whom`, for messages. */
#define HOLT_WHOM_MAX 160
uint64_t holt_links_give_up(struct holt_links *links, char whom[HOLT_WHOM_MAX]);
/* Whether this node has never listened nor dialled, and so is alone on purpose. */
bool holt_links_is_alone(const struct holt_links *links);
/* Whether no other node is reached through this one: it does not listen, and has at most one link. */
bool holt_links_is_leaf(const struct holt_links *links);
/* Cut every connection; those that we dial are closed for good, listeners stay. */
void holt_links_disconnect(struct holt_links *links);
/* Write what waits for the end of the turn. Not from a callback of the links. */
void holt_links_flush(struct holt_links *links);
/* Whether neighbours have to prove a secret. */
bool holt_links_has_secret(const struct holt_links *links);
/* The value of a limit and how often it was reached. Returns whether `used` has a meaning for it. */
bool holt_links_limit(const struct holt_links *links, enum holt_link_limit limit, struct holt_limit *out);
/* Without it, the value of HOLT_LIMIT_BUFFER is buffer_bytes. */
bool holt_links_has_buffer_max(const struct holt_links *links);
/* Something of this node itself did not fit into a frame. */
void holt_links_note_too_large(struct holt_links *links);
/* Bytes that all links take together: messages in their buffers, counted once, frames that have come in part,
 * and what waits to be sent. */
uint64_t holt_links_memory(const struct holt_links *links);
uint32_t holt_links_frame_max(const struct holt_links *links);
/* Messages not yet acknowledged over links that are up, silent clients left out: 0 when everything has
 * arrived. */
uint64_t holt_links_unacknowledged(const struct holt_links *links);
/* The sum of `dropped` of all links so far, forgotten ones included. Links to clients do not count. */
uint64_t holt_links_dropped(const struct holt_links *links);

int holt_links_listen(struct holt_links *links, const char *address, char actual[128], struct holt_err *err);
/* Take a connection that has come in elsewhere, as if a listener had accepted it. Not after a close. */
void holt_links_accept(struct holt_links *links, struct holt_stream *stream);
/* Dial for ever. The same address gives the same peer, and at a client each address does. The peer is valid
 * until its HOLT_PEER_CLOSE. */
int holt_links_connect(struct holt_links *links, const char *address, struct holt_peer **out,
                       struct holt_err *err);
/* The node `name` (copied) is said to be at `address`: dial until no node has been there, and this call has
 * not been repeated, for HOLT_MEET_MS. The peer ends then (HOLT_PEER_CLOSE); a link with a name keeps what
 * waits for its node, as that of any absent node. Without effect on an address that is dialled for ever. */
void holt_links_meet(struct holt_links *links, const char *name, const char *address);

/* A client ends its connection, and dials another member. Not from a callback of the links. */
void holt_links_move(struct holt_links *links);
/* Whether that has ended the last connection. */
bool holt_links_has_moved(const struct holt_links *links);

/* The peer with this holt_peer_number, or NULL. */
struct holt_peer *holt_links_find_peer(const struct holt_links *links, uint64_t number);
/* Links and peers of clients come last: a walk that does not need them ends at the first. */
struct holt_link *holt_links_first(struct holt_links *links);
struct holt_link *holt_links_next(struct holt_links *links, struct holt_link *link);
struct holt_peer *holt_links_first_peer(struct holt_links *links);
struct holt_peer *holt_links_next_peer(struct holt_links *links, struct holt_peer *peer);

/* --- One peer ------------------------------------------------------------------------------------- */

uint64_t holt_peer_number(const struct holt_peer *peer);     /* unique within the process */
const char *holt_peer_address(const struct holt_peer *peer); /* dialled address, "" for incoming */
/* The address of the other end, for messages; "" without a connection. Borrowed until the loop turns. */
const char *holt_peer_place(const struct holt_peer *peer);
/* NULL once it was closed. */
struct holt_link *holt_peer_link(const struct holt_peer *peer);
/* If it waits for its next attempt to dial, that begins on the next turn. */
void holt_peer_hurry(struct holt_peer *peer);
/* Stop dialling, close the link, forget its buffer. HOLT_PEER_CLOSE follows on a later turn. */
void holt_peer_close(struct holt_peer *peer);

/* --- One link ------------------------------------------------------------------------------------- */

struct holt_link_status {
  const char *name;  /* "" while unknown */
  uint64_t id, boot; /* of the remote, 0 while unknown */
  bool is_up;
  uint64_t buffered; /* messages not yet acknowledged */
  uint64_t buffered_bytes;
  uint64_t acknowledged; /* number of the last message acknowledged by the remote */
  uint64_t received;     /* number of the last message received */
  uint64_t dropped;      /* messages dropped from its buffer so far */
  uint32_t attempts;     /* failed attempts to connect since it was last up */
  uint64_t connects;     /* handshakes finished so far */
};
void holt_link_status(const struct holt_link *link, struct holt_link_status *out);
bool holt_link_is_up(const struct holt_link *link);
/* Whether the remote is a client. That does not change while the link lives. */
bool holt_link_is_client(const struct holt_link *link);
/* Whether the address leads to a node of this bus, as far as is known: not to this node itself, nor to one of
 * another channel or version, and it was not only learned from other nodes, nor dismissed. */
bool holt_link_is_for_us(const struct holt_link *link);
/* The absent node is not expected back. Until it does return, its buffer holds up no emit and no close, and
 * this node reports no drops of it. The node still gets the kept events, and a gap for the others. */
void holt_link_dismiss(struct holt_link *link);
/* The absent node has restarted at another hub. The link is dismissed, unless this node dials it. */
void holt_link_note_moved(struct holt_link *link);
/* Whether the call lane takes `len` bytes of optional traffic, and still has room for calls. */
bool holt_link_has_spare_room(const struct holt_link *link, size_t len);
/* Its node has said goodbye, and that no events need to be kept for it. */
bool holt_link_is_left(const struct holt_link *link);
/* Its node has said goodbye, with or without that. */
bool holt_link_has_parted(const struct holt_link *link);
/* Send a notice with the content from on_notice, before any other message. */
void holt_link_notice(struct holt_link *link);
const char *holt_link_name(const struct holt_link *link);
/* The name, or while that is unknown the address that is dialled: for messages to people. */
const char *holt_link_label(const struct holt_link *link);
uint64_t holt_link_boot(const struct holt_link *link);
/* What the remote has proved with its last connection; NULL: nothing, or it has not been up. */
const struct holt_identity *holt_link_identity(const struct holt_link *link);
/* The local IP address of the link; "" while it is down, or when it has none. */
void holt_link_near_host(const struct holt_link *link, char host[64]);
/* Whether the remote went on where the last connection ended: what it was sent then it has, or gets. */
bool holt_link_is_resumed(const struct holt_link *link);
/* Whether the link is up, and the remote takes the frames and fields that 0.10 has added. The next connection
 * may lead to another release. */
bool holt_link_speaks_0_10(const struct holt_link *link);
/* Largest body that the remote accepts; 0 while it is absent. */
uint32_t holt_link_frame_max(const struct holt_link *link);
/* For the bus: one pointer of its own on each link. */
void holt_link_set_data(struct holt_link *link, void *data);
void *holt_link_data(const struct holt_link *link);

/* Whether one more message of `len` bytes may be added now:
 * 0 yes; HOLT_EAGAIN wait for on_room (present peer without credit, or absent with overflow "wait");
 * HOLT_ESTALLED a present peer that has given no credit for a second: drop it (holt_link_drop);
 * HOLT_EFULL absent with overflow "error". */
int holt_link_room(struct holt_link *link, enum holt_lane lane, size_t len);
/* Whether the lane holds so little that a peer which has handled all of it need not have acknowledged it,
 * and there is memory for `len` more bytes. A message that has no room then is no sign of an overload. */
bool holt_link_is_nearly_empty(struct holt_link *link, enum holt_lane lane, size_t len);
/* Whether the acknowledgement of a call is a second overdue, while all buffers take much memory. Calls
 * that can wait then do, so that silent peers leave the rest of the memory to events. */
bool holt_link_hoards_calls(struct holt_link *link);
/* Queue `msg` (retained); it is resent after each reconnect until acknowledged. Never refuses: call
 * holt_link_room first where waiting is possible. With an absent peer the oldest may be dropped for it.
 * A closed link ignores events. They would count as dropped with its buffer, although a new link has them. */
void holt_link_send(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg);
/* Send `body` (copied) in the raft lane, ahead of everything numbered: at once or never. HOLT_EUNREACHABLE:
 * not up; HOLT_ETOOLARGE; HOLT_EFULL: more than HOLT_POST_MAX bytes wait for the connection already. It
 * arrives by on_message with number 0, which is not to be consumed. */
#define HOLT_POST_MAX (32 * 1024 * 1024)
int holt_link_post(struct holt_link *link, enum holt_wire_type type, struct holt_buf body);
/* The largest body that holt_link_post takes, and the bytes that wait for the connection; 0 while absent. */
size_t holt_link_post_max(const struct holt_link *link);
size_t holt_link_posted(const struct holt_link *link);
/* As holt_link_post, for a message of Raft that may be large. Such messages keep their order, and take turns
 * with the numbered lanes; holt_link_post passes them. Also HOLT_ENOMEM. */
int holt_link_post_in_turn(struct holt_link *link, struct holt_buf body);
/* As the last one, but it waits one turn of the loop, to share a write with what the script sends then. */
int holt_link_post_with_next(struct holt_link *link, struct holt_buf body);
/* Whether a message of those two still waits, so that holt_link_post would pass it. */
bool holt_link_has_backlog(const struct holt_link *link);
/* For `valid_ms`, repeat this message of Raft (copied) between messages that pile up on their way. */
#define HOLT_PULSE_MAX 64
void holt_link_pulse(struct holt_link *link, struct holt_buf body, uint64_t valid_ms);
/* The remote takes pieces. Until this connection ends, large messages of all lanes go in pieces, and no more
 * is written than keeps the queues on the way at about `target_ms`. */
void holt_link_use_pieces(struct holt_link *link, uint32_t target_ms);
/* As holt_link_use_pieces, for a path that may be very narrow. Posts then wait their turn, too. A client's
 * connection begins so. It does nothing between two members. */
void holt_link_adapt(struct holt_link *link);
/* How many bytes the next message of a journal's backlog should have, at the measured speed of the link.
 * SIZE_MAX: it is not measured. 0: enough waits already, and on_room follows. */
size_t holt_link_portion(struct holt_link *link);
/* Entries of a journal have come over the link: see holt_link_traffic in failover.h. */
void holt_link_count_entries(struct holt_link *link);
/* True while the lane of a present peer holds more than its window; on_room follows when that has gone down,
 * and when it has lasted for a second. */
bool holt_link_is_choked(struct holt_link *link, enum holt_lane lane);
/* True once a present peer has given no credit in the lane and reported no progress for a second. */
bool holt_link_is_stalled(const struct holt_link *link, enum holt_lane lane);
/* For how long the bus lane has been without credit and without an acknowledgement. 0: it has credit, or it
 * is stalled. */
uint64_t holt_link_choked_ms(const struct holt_link *link);
/* The oldest message that a present peer has sent in the bus lane, and that is not consumed. 0: none. */
uint64_t holt_link_oldest_open(const struct holt_link *link);
/* Whether a present peer may be waiting for this node to consume that message. */
bool holt_link_is_held_up(const struct holt_link *link);
/* Tell a present peer that its events move, here or `hops` links further on. It gets on_progress. */
void holt_link_report_progress(struct holt_link *link, unsigned hops);
/* Drop `msg` for this link instead of sending it: counted, and told to the remote by a notice. */
void holt_link_drop(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg);
/* The remote has acknowledged `count` events that are lost all the same. HOLT_PEER_DROPPED reports them to
 * the peers, with `why` (copied). */
void holt_link_report_loss(struct holt_link *link, uint64_t count, const struct holt_err *why);
/* The message with this number has been dealt with; it will be acknowledged with all before it. */
void holt_link_consume(struct holt_link *link, enum holt_lane lane, uint64_t number);
/* Go faster than the configuration says, as between members of a cluster: an attempt to connect that takes
 * longer than `redial_ms` (and its handshake as long again) is given up, the next one begins within as much,
 * and who is silent for `silence_ms` is gone. 0: as the configuration says. Holds until it is set anew. */
void holt_link_pace(struct holt_link *link, uint64_t redial_ms, uint64_t silence_ms);
/* Cut the connection, as a fault would; it is dialled anew. For tests and chaos. */
void holt_link_reset(struct holt_link *link);

#endif /* HOLT_LINK_LINK_H */
