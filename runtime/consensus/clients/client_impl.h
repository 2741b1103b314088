/* client_impl.h - what the files of a client share. Each file uses only those below it:
 *
 *   client.c     its states, its member, and when it moves; the backend of its cluster object
 *   idle.c       whether it is idle, and so pings and dials rarely
 *   history.c    which history of the cluster it has seen
 *   writes.c     its session, operations and barriers
 *   questions.c  reads and waits
 *   leased_runs.c  the entries of runs that came with their leases
 *   follows.c    changes of objects
 *   tracker.c    what offline copies need to know
 *   clock.c      the cluster's time of day
 *   dialer.c     addresses and dials */
#ifndef HOLT_CLIENTS_CLIENT_IMPL_H
#define HOLT_CLIENTS_CLIENT_IMPL_H

#include "consensus/clients/channel.h"
#include "consensus/clients/clients.h"
#include "consensus/clients/dialer.h"
#include "consensus/cluster/backend.h"

/*            link up              STATE             WELCOME            the node closes
 *  DIALLING ─────────> GREETING ─────────> WAITING ─────────> SERVED ─────────────────> PARTING
 *      ^
 *      └── link down, from any state; LEAVING, which follows any state with a link, ends the link at once */
enum holt__client_state {
  HOLT__DIALLING,
  HOLT__GREETING,
  HOLT__WAITING,
  HOLT__SERVED,
  HOLT__PARTING,
  HOLT__LEAVING
};

enum { HOLT__IDLE_AFTER_MS = 3000 };

struct holt_client {
  struct holt_clients_end end;
  struct holt_env *env;
  const struct holt_client_ops *ops;
  void *arg;
  char name[HOLT_NAME_MAX + 1]; /* of the cluster */
  uint64_t election_ms;         /* of its own settings */
  enum holt__client_state state;
  enum { HOLT__RUNNING, HOLT__CLOSING, HOLT__CLOSED } life;
  struct holt__dialer dialer;
  struct holt_channel channel; /* has a link unless the client is DIALLING */
  struct holt_timer pump;
  struct holt_upkeep upkeep;
  struct holt_cluster_view view; /* what a member that the client accepts has said last */
  struct holt_err why;           /* it is LEAVING */
  uint64_t leader;               /* not 0 while operations can be sent */
  uint64_t seen;                 /* the highest index that a member has told */
  uint64_t unwell_ms;            /* since when this member is of no use; 0: it is of use */
  uint32_t moves;                /* since a member was of use */
  uint32_t pins;
  uint64_t attempt;     /* when it began to say MOVING; 0: it stays */
  uint64_t released;    /* the last attempt that a member has answered */
  char unwritable[256]; /* The journal of the last advice to move; "" if that was a MOVE. */
  uint64_t referred_ms; /* When it last followed a REFERRAL. */
  uint64_t referral_pause_ms;
  /* Its cluster. */
  char told_name[256];          /* Its name as a member has told it, or "". */
  uint64_t cluster_id, home_id; /* home_id: the cluster that it has left for a foreign one; 0: none */
  uint64_t answered_ms, led_ms; /* when it last had a member of its cluster; one with a leader */
  uint64_t loyalty_ms, probe_ms;
  /* idle.c */
  bool is_idle;
  bool has_slow_heartbeat;       /* Of its settings. */
  bool is_refused;               /* The present node has said REFUSED. */
  bool was_active;               /* An answer or a change has come since the last tick. */
  uint32_t stakes;               /* Number of leases, and of questions that are not passive. */
  uint64_t traffic;              /* holt_link_traffic at the last tick. */
  uint64_t journal_traffic;      /* holt_link_journal_traffic at the last tick. */
  uint64_t journal_ms;           /* When that last changed. */
  uint64_t active_ms, served_ms; /* When it was last active, and last served. */
  /* history.c */
  uint64_t mark, marked; /* The latest mark, or 0, and the highest index for which it vouches. */
  bool is_marked;        /* That mark also vouches for the next batch of this connection. */
  uint32_t era;
  /* writes.c */
  uint64_t session; /* 0: none */
  bool is_opening;  /* this member was asked for one */
  enum holt_stop_phase stop_phase;
  uint64_t paused_ms;       /* no operation is sent until then */
  uint32_t pauses;          /* in a row, without an answer between them */
  struct holt_list opening; /* requests of holt_client_await_session */
  struct holt_object about; /* see holt_cluster_describe; its options are ours */
  /* questions.c */
  struct holt_list questions, unasked;
  struct holt_map question_by_tag;
  uint64_t last_tag;
  /* leased_runs.c */
  struct holt_map leased_runs; /* By fence: an item whose value is the entries. */
  size_t leased_run_bytes;
  /* follows.c */
  struct holt_list follows;
  struct holt_map follow_by_name;
  void (*on_missed)(void *arg, const char *name);
  void *missed_arg;
  /* tracker.c */
  struct holt_list trackers;
  bool has_contact;
  /* clock.c */
  struct holt_day_clock clock;
  struct holt_remote_clock member_clock;
};

static inline bool holt__is_served(const struct holt_client *c) {
  return c->state == HOLT__SERVED || c->state == HOLT__PARTING;
}

/* The writer of a record for the member, which is sent at the end of the turn. */
static inline struct holt_writer *holt__to_member(struct holt_client *c, uint8_t kind) {
  enum { BATCH_BYTES = 64 << 10 }; /* The member buffers a batch until it is whole. */
  if (c->channel.out.len - c->channel.sealed >= BATCH_BYTES) holt_channel_seal(&c->channel, 0);
  holt_cluster_stir(c->end.cluster);
  return holt_channel_record(&c->channel, kind);
}

void holt__client_idle_tick(struct holt_client *c);

/* Append the mark to the HELLO of a new connection. */
void holt__history_greet(struct holt_client *c, struct holt_writer *hello);
bool holt__history_record(struct holt_client *c, struct holt_reader *in);
void holt__history_advance(struct holt_client *c, uint64_t index); /* A batch has ended. */
void holt__history_forget(struct holt_client *c);
void holt__history_begin_era(struct holt_client *c);
/* WELCOME has said that the cluster lacks the client's history: log that, and begin an era. */
void holt__history_go_back(struct holt_client *c, enum holt_history history);

/* Each `record` returns false for a malformed one. `welcome`: a member serves from now on. */
bool holt__writes_record(struct holt_client *c, uint8_t kind, struct holt_reader *in);
void holt__writes_renew(struct holt_client *c); /* go on without a session, under a new id */
void holt__writes_welcome(struct holt_client *c, bool has_session);
void holt__writes_turn(struct holt_client *c);

bool holt__questions_record(struct holt_client *c, struct holt_reader *in);
void holt__questions_welcome(struct holt_client *c);
void holt__questions_turn(struct holt_client *c);
/* End those with a deadline up to `due_ms`. */
void holt__questions_end(struct holt_client *c, uint64_t due_ms, int code);
void holt__questions_end_passive(struct holt_client *c, int code);
uint64_t holt__questions_latest_ms(const struct holt_client *c); /* the first deadline, with its slack */
void holt__questions_cancel(struct holt_cluster *cluster, struct holt_cluster_request *request);

bool holt__leased_runs_record(struct holt_client *c, struct holt_reader *in);
void holt__leased_runs_drop(struct holt_client *c);

bool holt__follows_record(struct holt_client *c, uint8_t kind, struct holt_reader *in);
void holt__follows_watch(struct holt_cluster *cluster, const char *name, bool is_wanted);
/* `is_other_cluster`: the revisions that the client knows mean nothing there. */
void holt__follows_welcome(struct holt_client *c, bool is_other_cluster);
void holt__follows_lost(struct holt_client *c);
void holt__follows_free(struct holt_client *c);

void holt__trackers_check(struct holt_client *c); /* At each tick, and when `leader` changes. */
void holt__trackers_sent(struct holt_client *c, const struct holt_cluster_op *op);
void holt__trackers_answered(struct holt_client *c, uint64_t number, struct holt_buf bytes);
void holt__trackers_free(struct holt_client *c);

/* Append the request for the time to the HELLO of a new connection. */
void holt__client_clock_greet(struct holt_client *c, struct holt_writer *hello);
bool holt__client_clock_record(struct holt_client *c, struct holt_reader *in);
void holt__client_clock_tick(struct holt_client *c);
const struct holt_day_clock *holt__client_clock(struct holt_cluster *cluster);

#endif /* HOLT_CLIENTS_CLIENT_IMPL_H */
