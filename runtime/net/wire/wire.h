/* wire.h - what goes over a link: frames, and the messages of the handshake and of the lanes, to bytes and
 * back.
 *
 * docs/internals/protocol.md describes every message. Decoders look at length and range of everything and
 * never read past the bytes they are given; what they return lies in the caller's struct or borrows from
 * those bytes. */
#ifndef HOLT_WIRE_WIRE_H
#define HOLT_WIRE_WIRE_H

#include "base/buf.h"
#include "base/err.h"

#define HOLT_WIRE_VERSION   1
#define HOLT_WIRE_HEADER    12                /* bytes in front of each frame's body */
#define HOLT_WIRE_FRAME_MAX (8 * 1024 * 1024) /* default largest body */
#define HOLT_WIRE_HELLO_MAX 2048              /* largest body before the handshake is finished */
#define HOLT_NAME_MAX       64                /* bytes in a node name or channel */

enum holt_lane {
  HOLT_LANE_CONTROL,
  HOLT_LANE_RAFT,
  HOLT_LANE_CALL,
  HOLT_LANE_BUS,
  HOLT_LANE_JOURNAL,
  HOLT_LANE_SNAPSHOT,
  HOLT_LANE_COUNT
};

/* Whether frames of this lane are numbered, acknowledged and resent. */
static inline bool holt_lane_is_numbered(enum holt_lane lane) {
  return lane == HOLT_LANE_CALL || lane == HOLT_LANE_BUS || lane == HOLT_LANE_JOURNAL;
}

enum holt_wire_type {
  /* control lane */
  HOLT_WIRE_HELLO = 1,
  HOLT_WIRE_RESUME = 2,
  HOLT_WIRE_REFUSE = 3,
  HOLT_WIRE_PING = 4,
  HOLT_WIRE_PONG = 5,
  HOLT_WIRE_ACK = 6,
  HOLT_WIRE_BYE = 7,
  HOLT_WIRE_START = 8,
  HOLT_WIRE_CHALLENGE = 9,
  HOLT_WIRE_PROOF = 10,
  HOLT_WIRE_MARK = 11, /* For this one and the next, see link/connection/flight.h. */
  HOLT_WIRE_ECHO = 12,
  HOLT_WIRE_FORGET = 13,    /* It ends the effect of a CALL_KEEP. */
  HOLT_WIRE_REVISIONS = 24, /* only with HOLT_WIRE_SPEAKS_0_10 */
  /* any lane but control: the next bytes of a frame of that lane */
  HOLT_WIRE_PIECE = 14,
  /* any numbered lane: stands for a message that was dropped after it had got its number */
  HOLT_WIRE_EMPTY = 15,
  /* bus lane */
  HOLT_WIRE_EVENT = 16,
  HOLT_WIRE_DROPPED = 17,
  HOLT_WIRE_LAST = 18,
  HOLT_WIRE_WITHHELD = 19, /* only to nodes with a certificate, as the next one */
  HOLT_WIRE_DENIED = 20,
  HOLT_WIRE_TREE_EVENT =
      21, /* this one and the next two: only to nodes whose SYNCED says that they know them */
  HOLT_WIRE_GRAFT = 22,
  HOLT_WIRE_PRUNE = 23,
  /* call lane */
  HOLT_WIRE_ROUTE = 32,
  HOLT_WIRE_CALL = 33,
  HOLT_WIRE_REPLY = 34,
  HOLT_WIRE_KNOWN = 35,
  HOLT_WIRE_CALL_KEEP = 36, /* For these two, see link/connection/payloads.c. */
  HOLT_WIRE_CALL_SAME = 37,
  /* raft lane: never numbered, never kept */
  HOLT_WIRE_RAFT = 64,
  HOLT_WIRE_CLUSTER = 65,
  HOLT_WIRE_CLIENT = 66, /* only between a client and its member */
  /* journal lane */
  HOLT_WIRE_JOURNAL = 80
};

/* Whether it belongs to the tree of some node's events (events/tree/tree.h). */
static inline bool holt_wire_is_of_tree(uint8_t type) {
  return type >= HOLT_WIRE_TREE_EVENT && type <= HOLT_WIRE_PRUNE;
}

struct holt_frame {
  uint32_t len; /* of the body */
  uint8_t type;
  uint8_t flags;
  uint8_t lane;
  uint32_t age_ms; /* numbered lanes: how old the message is */
};

void holt_frame_write(uint8_t out[HOLT_WIRE_HEADER], const struct holt_frame *frame);
/* The lane that a header names. It may be invalid. */
static inline uint8_t holt_frame_lane(const uint8_t header[HOLT_WIRE_HEADER]) {
  return header[6];
}
/* Reads a header. HOLT_EPROTOCOL with a sentence when lane, type or length cannot be. */
int holt_frame_read(const uint8_t header[HOLT_WIRE_HEADER], uint32_t len_max, struct holt_frame *out,
                    struct holt_err *err);

/* What a node says of itself, as bits in the place of the age of a HELLO's frame. */
#define HOLT_WIRE_TAKES_CHOICES  1u
#define HOLT_WIRE_TAKES_CLIENTS  2u /* it is a member of a cluster */
#define HOLT_WIRE_IS_CLIENT      4u
#define HOLT_WIRE_FALLS_BACK     8u  /* a client that dials again as a plain node if it finds no member */
#define HOLT_WIRE_TAKES_PIECES   16u /* also those of a journal between those of other lanes */
#define HOLT_WIRE_TAKES_CONTEXTS 32u
#define HOLT_WIRE_KEEPS_PAYLOADS 64u
#define HOLT_WIRE_HAS_EXTENSIONS 128u
#define HOLT_WIRE_TAG_SHIFT      8 /* the bits from here on stand for the cluster of a member */

/* Every HELLO has these bits, and one that lacks any of them is refused. They must be sent, because 0.9.0
 * does without each feature whose bit is missing. */
#define HOLT_WIRE_REQUIRED_FEATURES                                                                          \
  (HOLT_WIRE_TAKES_CHOICES | HOLT_WIRE_TAKES_PIECES | HOLT_WIRE_TAKES_CONTEXTS | HOLT_WIRE_KEEPS_PAYLOADS |  \
   HOLT_WIRE_HAS_EXTENSIONS)

/* Extensions are further features: the bits in the place of the age of a RESUME's frame. A node ignores the
 * bits that it does not know. */
#define HOLT_WIRE_TAKES_LARGE_RAFT 1u /* This member's raft lane takes at least HOLT_WIRE_FRAME_MAX. */
#define HOLT_WIRE_SPEAKS_0_10      2u /* This node takes all frames and fields that 0.10 has added. */

/* First message of each side. */
struct holt_hello {
  uint16_t version;
  uint64_t id, boot;
  uint64_t connection; /* names this connection; the dialling side's counts */
  uint64_t last;       /* connection that this side last saw finished with this node, or 0 */
  uint32_t timeout_ms;
  uint32_t frame_max;
  uint32_t window; /* bytes of frames unacknowledged in one lane, at most; the smaller of both sides counts */
  char name[HOLT_NAME_MAX + 1];
  char channel[HOLT_NAME_MAX + 1];
};
void holt_hello_write(struct holt_writer *out, const struct holt_hello *hello);
/* HOLT_EVERSION when it is a hello of another version, HOLT_EPROTOCOL when it is none. */
int holt_hello_read(struct holt_buf body, struct holt_hello *out, struct holt_err *err);

/* "Prove that you know the secret of the cluster." Random bytes, which the proof covers. */
#define HOLT_NONCE_BYTES 32
void holt_challenge_write(struct holt_writer *out, const uint8_t nonce[HOLT_NONCE_BYTES]);
int holt_challenge_read(struct holt_buf body, uint8_t nonce[HOLT_NONCE_BYTES], struct holt_err *err);

/* "I know it." See access/secret.h. */
#define HOLT_PROOF_BYTES 32
struct holt_wire_proof {
  uint8_t nonce[HOLT_NONCE_BYTES]; /* random bytes of the side that sends it */
  uint8_t proof[HOLT_PROOF_BYTES];
};
void holt_proof_write(struct holt_writer *out, const struct holt_wire_proof *proof);
int holt_proof_read(struct holt_buf body, struct holt_wire_proof *out, struct holt_err *err);

/* "I take you": the session of the other side's messages that this side remembers, and up to which numbers it
 * has received them. When it is the session the other side is in, that resumes; else it starts a new one. */
struct holt_resume {
  uint64_t session; /* of the other side's messages; 0: none */
  uint64_t own;     /* the session this side's messages are in, if the other side remembers that; 0: none */
  uint64_t received[HOLT_LANE_COUNT];
};
void holt_resume_write(struct holt_writer *out, const struct holt_resume *resume);
int holt_resume_read(struct holt_buf body, struct holt_resume *out, struct holt_err *err);

/* "My messages are numbered from 1 again, in this session." Goes before the first of them. */
void holt_start_write(struct holt_writer *out, uint64_t session);
int holt_start_read(struct holt_buf body, uint64_t *session, struct holt_err *err);

/* "I do not take you", or "I am leaving" (bye): a stable word and a sentence. */
#define HOLT_WORD_UNLINKED "unlinked" /* in a BYE: the node has closed this peer, and runs on */
#define HOLT_WORD_LEFT     "left"     /* in a BYE: no events need to be kept for the node */
struct holt_reason {
  char word[256];
  char text[256];
};
void holt_reason_write(struct holt_writer *out, const struct holt_reason *reason);
int holt_reason_read(struct holt_buf body, struct holt_reason *out, struct holt_err *err);

struct holt_ack {
  uint8_t lane;
  uint64_t number; /* covers all up to this one */
};
int holt_ack_read(struct holt_buf body, struct holt_ack *out, struct holt_err *err);

/* "Tell me when the bytes up to here have arrived" (MARK), and the answer (ECHO): see
 * link/connection/flight.h. */
#define HOLT_MARK_BYTES 20
struct holt_mark {
  uint64_t position;
  uint32_t in_flight;  /* bytes that were under way with it */
  uint32_t sent_ms;    /* by the sender's clock */
  uint32_t arrived_ms; /* by the receiver's clock; 0 in a MARK */
};
void holt_mark_write(uint8_t out[HOLT_MARK_BYTES], const struct holt_mark *mark);
int holt_mark_read(struct holt_buf body, struct holt_mark *out, struct holt_err *err);

/* "The messages from here on may tell of writes up to these revisions": see link/revisions.h. */
#define HOLT_WIRE_CLUSTERS_MAX   32
#define HOLT_WIRE_REVISION_BYTES 20
struct holt_wire_revision {
  uint64_t cluster; /* 0: the sender knows too many clusters to name all their revisions. */
  uint64_t revision;
  uint32_t age_ms;
};
struct holt_wire_revisions {
  size_t count; /* above 0 */
  struct holt_wire_revision items[HOLT_WIRE_CLUSTERS_MAX + 1];
};
/* `out` has HOLT_WIRE_REVISION_BYTES for each item. */
void holt_revisions_write(uint8_t *out, const struct holt_wire_revisions *revisions);
int holt_revisions_read(struct holt_buf body, struct holt_wire_revisions *out, struct holt_err *err);

/* An event of the bus. Texts borrow from the body and are not NUL-terminated. */
struct holt_wire_event {
  uint64_t boot, sequence;
  uint8_t hops, codec;
  uint8_t flags; /* They mean something only to handlers. */
  struct holt_buf origin, subject, payload;
  struct holt_buf choices; /* for each group its id (8) and that of the member which handles the event (8) */
  struct holt_buf context; /* of its trace, or empty; see context.h */
};
#define HOLT_WIRE_CHOICE_BYTES 16
#define HOLT_WIRE_CHOICES_MAX  64

/* One of the `choices` of an event. */
struct holt_wire_choice {
  uint64_t group, member;
};

static inline size_t holt_wire_choice_count(struct holt_buf choices) {
  return choices.len / HOLT_WIRE_CHOICE_BYTES;
}

static inline struct holt_wire_choice holt_wire_choice_at(struct holt_buf choices, size_t index) {
  const uint8_t *at = choices.data + index * HOLT_WIRE_CHOICE_BYTES;
  return (struct holt_wire_choice){.group = holt_get_u64(at), .member = holt_get_u64(at + 8)};
}

static inline void holt_wire_choice_put(uint8_t *choices, size_t index, struct holt_wire_choice choice) {
  uint8_t *at = choices + index * HOLT_WIRE_CHOICE_BYTES;
  holt_put_u64(at, choice.group);
  holt_put_u64(at + 8, choice.member);
}

#define HOLT_WIRE_EVENT_HOPS 16 /* where the hop count lies in the body */

/* A node on the way changes the body of a valid event in place. */
static inline void holt_wire_event_add_hop(uint8_t *body) {
  body[HOLT_WIRE_EVENT_HOPS]++;
}

size_t holt_wire_event_size(const struct holt_wire_event *event);
void holt_wire_event_write(uint8_t *out, const struct holt_wire_event *event);
int holt_wire_event_read(struct holt_buf body, struct holt_wire_event *out, struct holt_err *err);

/* Ranges of one origin: dropped on the way (DROPPED), or the last number sent (LAST, from == to). */
struct holt_wire_range {
  uint64_t boot, from, to;
  char origin[HOLT_NAME_MAX + 1];
};
#define HOLT_WIRE_NUMBER_MAX                                                                                 \
  ((uint64_t)1 << 62)            /* no origin emits so many events: a larger number is forged */
#define HOLT_WIRE_RANGE_MAX 1024 /* ranges in one message */
/* So many bytes holt_wire_range_write takes. */
static inline size_t holt_wire_range_size(const struct holt_wire_range *range) {
  return 3 * 8 + 1 + strlen(range->origin);
}
void holt_wire_range_write(struct holt_writer *out, const struct holt_wire_range *range);
/* Reads the next range; 1: one was read, 0: no more, or HOLT_EPROTOCOL. */
int holt_wire_range_read(struct holt_reader *in, struct holt_wire_range *out, struct holt_err *err);

/* A request on its way to `target`. Texts and payload borrow from the body. */
struct holt_wire_call {
  uint64_t origin, id; /* boot that calls, and its number for the call */
  uint64_t target;     /* boot that is to answer */
  uint32_t left_ms;    /* until the deadline, when it was sent off */
  uint8_t hops, codec;
  struct holt_buf name, subject, payload; /* name of the caller */
  struct holt_buf context;                /* of its trace, or empty; see context.h */
};
/* The targets of a client: any responder that its member finds; the same, and the member may wait for one. */
#define HOLT_WIRE_ANY       1
#define HOLT_WIRE_ANY_LATER 2
#define HOLT_WIRE_CALL_HOPS 28 /* where the hop count lies in the body */
size_t holt_wire_call_size(const struct holt_wire_call *call);
void holt_wire_call_write(uint8_t *out, const struct holt_wire_call *call);
int holt_wire_call_read(struct holt_buf body, struct holt_wire_call *out, struct holt_err *err);

enum holt_reply_status {
  HOLT_REPLY_OK,
  HOLT_REPLY_RAISED,       /* the handler raised; the payload is its message */
  HOLT_REPLY_UNREACHABLE,  /* it did not get there (or perhaps it did: may_have_run) */
  HOLT_REPLY_NO_RESPONDER, /* it got there, and nobody serves the subject any more */
  HOLT_REPLY_DENIED        /* refused by the rules of the caller's certificate, as the payload says; only to
                            * neighbours with a certificate */
};

struct holt_wire_reply {
  uint64_t origin, id; /* of the call: where the reply goes */
  uint64_t responder;  /* boot that answers */
  uint8_t hops, codec, status, may_have_run;
  struct holt_buf name, payload; /* name of who answers */
};
#define HOLT_WIRE_REPLY_HOPS 24
size_t holt_wire_reply_size(const struct holt_wire_reply *reply);
void holt_wire_reply_write(uint8_t *out, const struct holt_wire_reply *reply);
int holt_wire_reply_read(struct holt_buf body, struct holt_wire_reply *out, struct holt_err *err);

/* What a node says of itself: whom it is linked with and what it serves. */
#define HOLT_WIRE_NEIGHBOURS_MAX 4096
#define HOLT_WIRE_SUBJECTS_MAX   4096
struct holt_wire_route {
  uint64_t boot, version; /* a higher version replaces a lower one */
  char name[HOLT_NAME_MAX + 1];
  uint16_t neighbour_count, subject_count;
};
/* The fixed part; neighbours (boots, 8 bytes each) and subjects (texts) follow, to be written and read by the
 * caller with holt_write_u64, holt_write_text8 and their counterparts. */
void holt_wire_route_write(struct holt_writer *out, const struct holt_wire_route *route);
int holt_wire_route_read(struct holt_reader *in, struct holt_wire_route *out, struct holt_err *err);

#endif /* HOLT_WIRE_WIRE_H */
