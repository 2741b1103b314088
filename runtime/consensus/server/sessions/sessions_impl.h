/* sessions_impl.h - what the files of a member's server share. sessions.h lists them. */
#ifndef HOLT_SERVER_SESSIONS_SESSIONS_IMPL_H
#define HOLT_SERVER_SESSIONS_SESSIONS_IMPL_H

#include "consensus/clients/channel.h"
#include "consensus/server/sessions/sessions.h"

/*        HELLO             see welcome.c
 *  NEW ─────────> GREETED ───────────────────────────────> WELCOMED
 *   └──> DENIED          any state ──> CUT: the link is reset at the end of the turn */
enum holt__connection_state { HOLT__NEW, HOLT__DENIED, HOLT__GREETED, HOLT__WELCOMED, HOLT__CUT };

struct holt__connection {
  struct holt_list node;  /* in `waiting` or `served` */
  struct holt_list dirty; /* it has something to send, or is cut */
  struct holt_server *server;
  struct holt_channel channel;
  uint64_t number;
  enum holt__connection_state state;
  uint64_t cluster_id, seen, mark, marked; /* as its hello says */
  struct holt_cluster_request barrier;
  enum { HOLT__BARRIER_NONE, HOLT__BARRIER_ASKED, HOLT__BARRIER_PASSED } barrier_state;
  bool has_asked, has_said_bye;
  bool is_held_up;   /* the last flush has left something */
  bool is_idle;      /* The client wants no INDEX. */
  bool is_sent_away; /* It makes no new call on this connection, because this member has begun to leave. */
  bool is_draining;  /* The client stops, and has not finished its work. */
  uint64_t told_index, told_mark;
  uint64_t referral_ms; /* The client gets no REFERRAL before this time. */
  uint64_t session;     /* 0: none */
  struct holt_list relays;
  size_t relayed_bytes;
  struct holt_map questions; /* the tags without a reply */
  struct holt_map held;      /* The questions that wait for a barrier, by their tag. */
  size_t held_bytes;
  struct holt_map feeds; /* by their topic */
};

struct holt_server {
  struct holt_clients_end end;
  struct holt_env *env;
  struct holt_links *links;
  char name[HOLT_NAME_MAX + 1]; /* of the cluster */
  const struct holt_member_ops *member_ops;
  void *member_arg;
  const struct holt_server_ops *ops;
  void *arg;
  uint64_t objects_max;
  struct holt_list waiting, served, dirty;
  struct holt_map by_link, by_number;
  struct holt_cluster_view view; /* of the last review */
  struct holt_writer state;      /* that view as the body of STATE */
  struct holt_writer run;        /* Room for the body of a RUN. */
  struct holt_clock_report told_time;
  struct holt_timer pump;
  struct holt_upkeep upkeep;
  bool was_leaving; /* At the last review. */
  bool is_review_due;
  uint64_t connections, second_ms;
  uint64_t relayed_bytes;   /* of the operations under way */
  uint64_t backlog_bytes;   /* that the last flush has left, for all clients */
  struct holt_map topics;   /* see feeds.c */
  struct holt_list behind;  /* feeds */
  uint32_t crowded_periods; /* see balance.c */
  /* expiry.c */
  uint64_t timeout_ms, closes_seen, period_ms;
  struct holt_map silences; /* at the leader: a session -> periods without word of it */
  struct holt_map surveyed; /* at the leader: the sessions that the last survey of names found present */
  uint64_t survey_ms;       /* when the next survey is due */
};

void holt__connection_enter(struct holt__connection *conn, enum holt__connection_state state);
void holt__connection_cut(struct holt__connection *conn); /* harmless if it is cut */
/* A client that is not idle (clients/idle.c) owes pings. */
void holt__connection_set_idle(struct holt__connection *conn, bool is_idle);
/* The writer of a record for the client, which is sent at the end of the turn. */
struct holt_writer *holt__to_client(struct holt__connection *conn, uint8_t kind);
/* The same for an answer, which begins with the number of what it answers and one byte. */
struct holt_writer *holt__answer(struct holt__connection *conn, uint8_t kind, uint64_t number, int byte);
/* The same for the reply to a question. Returns NULL if nobody waits for it. `conn` may be NULL. */
struct holt_writer *holt__connection_reply(struct holt__connection *conn, uint64_t tag);
/* Whether more than `bytes` wait for the client. While much waits for all clients together, less suffices. */
bool holt__connection_is_behind(const struct holt__connection *conn, size_t bytes);
bool holt__connection_is_choked(const struct holt__connection *conn);
void holt__connections_flush(void *server);

/* Each `record` returns false for a malformed one. */
bool holt__feeds_record(struct holt__connection *conn, uint8_t kind, struct holt_reader *in);
void holt__feeds_cancel(struct holt__connection *conn);
void holt__feeds_catch_up(struct holt_server *s);
/* Whether another member could tell the client each change that it misses in a move. */
bool holt__feeds_survive_move(const struct holt__connection *conn);
void holt__feeds_on_change(void *server, struct holt_object *object, enum holt_change_type type,
                           struct holt_item *old, struct holt_item *now, uint64_t revision);
void holt__feeds_on_snapshot(void *server, uint64_t applied_before);

bool holt__asks_record(struct holt__connection *conn, uint8_t kind, struct holt_reader *in);
void holt__asks_cancel(struct holt__connection *conn);

bool holt__proposals_record(struct holt__connection *conn, uint8_t kind, struct holt_reader *in);
void holt__proposals_cancel(struct holt__connection *conn);

/* Serve a waiting client if its time has come. The member must be able to serve. */
void holt__welcome_review(struct holt__connection *conn);
void holt__welcome_cancel(struct holt__connection *conn);

void holt__expiry_tick(struct holt_server *s);
void holt__expiry_on_snapshot(struct holt_server *s);
void holt__expiry_on_present(void *server, struct holt_buf sessions);
uint64_t holt__expiry_idle_ms(void *server, uint64_t calm_ms); /* see holt_upkeep */

void holt__balance(struct holt_server *s); /* once a second */

/* Only the leader calls this, after it has counted the silences. */
void holt__duplicates_survey(struct holt_server *s, uint64_t now_ms);

#endif /* HOLT_SERVER_SESSIONS_SESSIONS_IMPL_H */
