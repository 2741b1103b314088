/* client_impl.h - what the files for clients share. A member calls the connection of a client a leaf.
 *
 *   at a client                                   at its member
 *   client.c         its member, and moving on    leaves.c       who is served, and questions
 *   client_write.c   session and operations       leaf_relay.c   operations and barriers
 *   client_follow.c  changes of objects           leaf_feed.c    changes of objects
 *   client_ask.c     questions                    leaf_expiry.c  the end of sessions
 *
 * roster.c has the sessions, which all members hold. */
#ifndef HOLT_CLUSTER_CLIENT_IMPL_H
#define HOLT_CLUSTER_CLIENT_IMPL_H

#include "cluster/channel.h"
#include "cluster/client.h"
#include "cluster/cluster_impl.h"

/* Kinds of records: docs/internals/clients.md has their bodies. A kind that is not known is passed over. */
enum {
  HOLT__C_HELLO = 1, /* from the client */
  HOLT__C_OPEN,
  HOLT__C_OPERATION,
  HOLT__C_BARRIER,
  HOLT__C_ASK,
  HOLT__C_WITHDRAW,
  HOLT__C_FOLLOW,
  HOLT__C_UNFOLLOW,
  HOLT__C_BYE,
  HOLT__M_STATE = 64, /* from the member */
  HOLT__M_REFUSED,
  HOLT__M_WELCOME,
  HOLT__M_INDEX,
  HOLT__M_SESSION,
  HOLT__M_ANSWER,
  HOLT__M_AGAIN,
  HOLT__M_ABOUT,
  HOLT__M_READ,
  HOLT__M_REPLY,
  HOLT__M_FOLLOWING,
  HOLT__M_CHANGE,
};
enum { HOLT__IS_READY = 1, HOLT__IS_CLOSING = 2, HOLT__IS_AILING = 4 }; /* flags of STATE */
enum { HOLT__HAS_OLD = 1, HOLT__HAS_NOW = 2 };                          /* of CHANGE */
enum { HOLT__LIVE = 1, HOLT__BEHIND, HOLT__MISSED };                    /* of FOLLOWING */
enum { HOLT__BACKLOG_MAX = 256 << 20 }; /* bytes for one client, or its connection is cut */

/* --- At a client ---------------------------------------------------------------------------------------- */

/* What the member said last. */
struct holt__view {
  uint64_t cluster_id, member, term, leader;
  uint32_t election_ms;
  uint8_t flags;
  char problem[256];
  uint32_t count;
  struct holt_cluster_member members[HOLT_RAFT_MEMBERS_MAX];
};

/*  no link ──up──> greeted ──WELCOME──> served ──down, or a move──> no link */
struct holt__remote {
  struct holt__channel channel; /* its link is NULL while there is no member */
  struct holt_timer pump;
  struct holt__view view;
  bool is_served, is_broken, is_refused, has_said_bye;
  uint64_t seen;       /* the highest index that a member has told */
  uint64_t unready_ms; /* since when this member is of no use; 0: it is ready */
  uint32_t moves;      /* since a member was ready */
  uint32_t slow_dials; /* that have timed out since a member said WELCOME */
  char refusal[380];   /* of the last member that refused, or could not be reached */
  /* client_write.c */
  uint64_t session;         /* 0: none */
  bool is_opening;          /* this member was asked for one */
  uint64_t paused_ms;       /* no operation is sent until then */
  uint32_t pauses;          /* in a row, without an answer between them */
  struct holt_list opening; /* requests of holt_cluster_await_session */
  struct holt_object about; /* see holt_cluster_describe; its options are ours */
  /* client_ask.c */
  struct holt_list questions, unasked;
  struct holt_map question_by_tag;
  /* client_follow.c */
  struct holt_list follows;
  struct holt_map follow_by_name;
};

/* client.c. The writer of a record for the member, which is sent at the end of the turn. */
struct holt_writer *holt__client_record(struct holt_cluster *c, uint8_t kind);
void holt__client_send_u64(struct holt_cluster *c, uint8_t kind, uint64_t number);
uint64_t holt__client_draw_id(struct holt_cluster *c);

/* Each `record` returns false for a malformed one. `welcome`: a member serves from now on. */
bool holt__writes_record(struct holt_cluster *c, uint8_t kind, struct holt_reader *in);
void holt__writes_welcome(struct holt_cluster *c, bool has_session);
void holt__writes_turn(struct holt_cluster *c);

bool holt__questions_on_reply(struct holt_cluster *c, struct holt_reader *in);
void holt__questions_welcome(struct holt_cluster *c);
void holt__questions_turn(struct holt_cluster *c);
void holt__questions_tick(struct holt_cluster *c);
uint64_t holt__questions_latest_ms(const struct holt_cluster *c); /* the first deadline, with its slack */
void holt__questions_fail(struct holt_cluster *c, int code);

bool holt__follows_record(struct holt_cluster *c, uint8_t kind, struct holt_reader *in);
/* `is_other_cluster`: the revisions that the client knows mean nothing there. */
void holt__follows_welcome(struct holt_cluster *c, bool is_other_cluster);
void holt__follows_lost(struct holt_cluster *c);
void holt__follows_free(struct holt_cluster *c);

/* --- At a member ---------------------------------------------------------------------------------------- */

/*  new ──HELLO──> greeted ──the member has applied `seen`──> served ──> freed with the connection */
struct holt__leaf {
  struct holt_list node;  /* in `greeted` or `served` */
  struct holt_list dirty; /* it has something to send, or is broken */
  struct holt_cluster *cluster;
  struct holt__channel channel;
  uint64_t connection;
  bool has_hello, has_state, is_served, is_broken, has_asked, has_said_bye;
  uint64_t cluster_id, seen; /* as its hello says */
  bool is_held_up;           /* the last flush has left something */
  uint64_t told_index;
  uint64_t session; /* 0: none */
  struct holt_list relays;
  size_t relay_count, relayed_bytes;
  struct holt_map questions; /* the tags without a reply */
  struct holt_map feeds;     /* by their topic */
};

struct holt__leaves {
  struct holt_list greeted, served, dirty;
  struct holt_map by_link, by_connection;
  struct holt_writer state; /* the body of the last STATE */
  struct holt_timer pump;
  bool is_review_due;
  uint64_t connections, index_told_ms;
  uint64_t free_ms;              /* when a tick last found the loop not held by the script */
  uint64_t relayed_bytes;        /* of the operations under way */
  uint64_t backlog_bytes;        /* that the last flush has left, for all clients */
  struct holt_map topics;        /* by the hash of their names: see leaf_feed.c */
  struct holt_list live, behind; /* feeds */
  /* leaf_expiry.c */
  uint64_t closes_seen, period_ms;
  struct holt_map silences;  /* at the leader: a session -> periods without word of it */
  struct holt_writer ending; /* sessions u64 that the next entry closes */
};

/* leaves.c. The writer of a record for the client, which is sent at the end of the turn. */
struct holt_writer *holt__leaf_record(struct holt__leaf *leaf, uint8_t kind);
/* Whether more than `bytes` wait for the client. While much waits for all clients together, less suffices. */
bool holt__leaf_is_behind(const struct holt__leaf *leaf, size_t bytes);
bool holt__leaf_is_choked(const struct holt__leaf *leaf);
/* What a member has for its clients; made when it is first needed. */
struct holt__leaves *holt__leaves_of(struct holt_cluster *c);

bool holt__relay_record(struct holt__leaf *leaf, uint8_t kind, struct holt_reader *in);
/* SESSION: code 0 with the leaf's session; HOLT_EEXPIRED: it has ended; else why there is none. */
void holt__relay_tell_session(struct holt__leaf *leaf, int code, const char *words);
void holt__relays_cancel(struct holt__leaf *leaf);

bool holt__feed_record(struct holt__leaf *leaf, uint8_t kind, struct holt_reader *in);
void holt__feeds_cancel(struct holt__leaf *leaf);
void holt__feeds_catch_up(struct holt_cluster *c);

/* The session ends with the next turn. */
void holt__expiry_close(struct holt_cluster *c, uint64_t session);
void holt__expiry_turn(struct holt_cluster *c);
void holt__expiry_tick(struct holt_cluster *c);
bool holt__expiry_has_absent(const struct holt_cluster *c); /* the leader counts towards a session's end */

#endif /* HOLT_CLUSTER_CLIENT_IMPL_H */
