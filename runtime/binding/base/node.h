/* node.h - a node and its subscriptions as Lua sees them; for the files that make up its binding
 * only.
 *
 * What the node tells arrives in callbacks of the env and is queued here; the scheduler calls lua_node's
 * source between turns, which runs handlers. Memory: a lua_node is counted by its userdata, its
 * subscriptions, and by emits that wait; a lua_sub by the node's list, by deliveries in the queue and by
 * handlers that run. */
#ifndef HOLT_BINDING_BASE_NODE_H
#define HOLT_BINDING_BASE_NODE_H

#include "base/map.h"
#include "node/node.h"
#include "script/codec.h"
#include "script/script.h"

struct lua_sub;

struct delivery {
  struct lua_sub *sub;
  struct holt_event *event;
};

/* A growing ring. */
struct delivery_queue {
  struct delivery *items;
  size_t cap, first, count;
};

struct subject_rule { /* which codec the events of a subject get */
  char *pattern;
  size_t len;
  uint8_t codec;
};

/* A subject that was found good, and its codec; the others of its slot are looked at again. */
struct known_subject {
  uint8_t len; /* 0: none */
  uint8_t codec;
  char text[62];
};
#define HOLT_KNOWN_SUBJECTS 16 /* power of two */

/* See probe.c. */
struct probe {
  struct holt_histogram events, handlers, commits;
  struct holt_trace *trace; /* owned; NULL: steps are not kept */
};

/* A handler under way: see work.c. */
struct lua_work {
  struct holt_list of_node;
  struct holt_task *task; /* NULL until it has parked */
  const char *subject;    /* borrowed from its subscription or service */
  lua_Integer run;        /* the run of the script whose handler it is; 0: none */
  bool is_request, is_canceled;
};

struct lua_node {
  struct holt_script *script;
  struct holt_node *node; /* NULL once closed for good */
  struct holt_script_source source;
  unsigned refs;
  bool is_closed;                     /* on_closed has run … */
  uint64_t undelivered;               /* … with this many unacknowledged events … */
  char undelivered_to[HOLT_WHOM_MAX]; /* … for this peer, or for others too */
  bool is_tcp;                        /* addresses are host:port, and looked at before they are dialled */
  bool wants_acks;                    /* the script listens to `acknowledge` */
  int self_ref;                       /* the node's Lua table, anchored while the node is open */
  const void *self;                   /* that table's address; NULL while it is not anchored */
  int readers_ref;     /* of a client: the table of the Lua functions that read for it, see hand_over.c */
  int dispatch_ref;    /* the Lua function that takes notices */
  struct probe *probe; /* owned; NULL: nothing is measured */
  struct delivery_queue queue;
  struct holt_list lanes;   /* lanes whose next event may run */
  struct holt_list notices; /* struct notice */
  struct holt_list subs;
  struct holt_list emits;               /* emits that wait for room */
  struct holt_list serves;              /* struct lua_serve */
  struct holt_list requests;            /* struct serving: requests whose handler may begin */
  struct holt_list calls;               /* calls that wait for their answer */
  struct holt_list answered;            /* posted calls whose callback has yet to run */
  struct holt_list cluster_calls;       /* operations and reads that wait for the cluster */
  struct holt_list journals;            /* struct lua_journal, open */
  struct holt_list watching;            /* struct lua_object with listeners */
  struct holt_map watching_by_name;     /* the hash of a name -> the first of those: change.c */
  struct holt_list changes;             /* struct change: what they are to be told */
  struct holt_list questions;           /* of clients: question.c */
  unsigned objects_epoch;               /* how often a snapshot took the place of the state */
  bool wants_commits;                   /* somebody listens to `commit` */
  struct holt_writer answer;            /* of the operation that ended last */
  struct holt_writer parts[3], command; /* scratch: key, value, expected value; the command */
  const lua_State *busy_caller;         /* whose write found no room last; only compared */
  unsigned burst_events;                /* emitted since the loop last had its turn */
  size_t burst_bytes;
  struct holt_limit subscriptions, services;
  struct holt_limit handlers;            /* of events, that have parked */
  bool is_crowded;                       /* events wait until one of these has ended */
  bool has_gap;                          /* a notice tells of one: only so many events of the queue … */
  size_t before_gap;                     /* … are handled before it */
  uint64_t crowded_told_ms;              /* when the log last told so; 0: never */
  uint64_t objects_max, objects_reached; /* of its cluster */
  struct holt_list work;                 /* struct lua_work */
  bool is_held;                          /* no handler of an event begins */
  struct holt_list closes;               /* calls that wait for the end */
  struct holt_writer writer;
  uint8_t codec; /* of events without a rule */
  struct subject_rule *rules;
  size_t rule_count;
  struct known_subject known[HOLT_KNOWN_SUBJECTS]; /* forgotten when the rules change */
  int encode_refs[256], decode_refs[256];          /* Lua functions by codec id; LUA_NOREF */
};

/* What one origin's events wait behind, while handlers of that origin are parked. */
struct lane {
  struct holt_list of_sub;
  struct holt_list runnable; /* in lua_node's `lanes`, or alone */
  struct lua_sub *sub;
  uint64_t boot;
  unsigned active;
  struct delivery_queue waiting;
};

struct lua_sub {
  struct holt_list node_list;
  struct lua_node *node;
  struct holt_sub *sub; /* NULL when off */
  unsigned refs;
  int ref;                    /* the handler */
  struct holt_record *record; /* a reference, or NULL */
  bool is_once;
  unsigned concurrency;  /* 0: no limit */
  lua_Integer run;       /* the run of the script that it ends with; 0: none */
  lua_Integer id;        /* names it for `off`; 0: none */
  lua_Integer off_batch; /* it was taken away in this batch, and is leaving its group; 0: it was not */
  struct holt_list lanes;
  char *place; /* of the handler, owned; NULL until a trace needs it */
  size_t pattern_len;
  char pattern[HOLT_SUBJECT_MAX + 1];
  char group[HOLT_NAME_MAX + 1]; /* "": none */
};

struct lua_node *holt__find_node(lua_State *L, int index); /* NULL: the value is no node */
struct lua_node *holt__check_node(lua_State *L, int index);
struct lua_node *holt__node_of(lua_State *L, int index); /* the same, from any function */
struct lua_node *holt__node_retain(struct lua_node *node);
void holt__node_release(struct lua_node *node);
/* The cluster of an open node; NULL with a sentence (`err` may be NULL) when it is closed or in none. */
struct holt_cluster *holt__open_cluster(const struct lua_node *node, struct holt_err *err);

/* probe.c */
void holt__push_event_id(lua_State *L, uint64_t boot, uint64_t sequence);
/* The time, where the node measures; else 0. */
static inline uint64_t holt__probe_ns(const struct lua_node *node) {
  return node->probe != NULL ? holt_env_clock_ns(holt_script_env(node->script)) : 0;
}

/* delivery.c */
void holt__queue_push(struct delivery_queue *queue, struct delivery delivery);
struct delivery holt__queue_shift(struct delivery_queue *queue); /* which is not empty */
void holt__queue_free(struct delivery_queue *queue);
void holt__sub_release(struct lua_sub *sub);
struct lane *holt__lane_find(struct lua_sub *sub, uint64_t boot); /* or NULL */
void holt__lane_free(struct lane *lane);

/* values.c */
struct holt__origin { /* for messages: "event 'a.b' from 'n1'" */
  const char *kind, *subject, *node;
};
/* The codec of what is sent under a subject. */
uint8_t holt__codec_of(const struct lua_node *node, struct holt_buf subject);
/* The same, for bytes that may be no subject: holt_subject_check's code and `err` then. */
int holt__subject_codec(struct lua_node *node, struct holt_buf subject, uint8_t *codec, struct holt_err *err);
bool holt__codec_is_known(const struct lua_node *node, uint8_t codec);
/* The bytes of the values from stack place `first` on; they stay valid until Lua runs again. 0 or a code with
 * `err`; a codec written in Lua leaves nil and its own error table at `first` and gives 1. Raises for misuse
 * of raw, at the line `level` calls out, the message beginning with `what`. */
int holt__values_encode(lua_State *L, struct lua_node *node, uint8_t codec, int first, const char *what,
                        int level, struct holt_buf *out, struct holt_err *err);
/* Push the values of `bytes`, return their number; raises an error table when they cannot be read. */
int holt__values_push(lua_State *L, const struct lua_node *node, uint8_t codec, struct holt_buf bytes,
                      const struct holt__origin *from);

/* serve.c */
int holt__l_serve(lua_State *L);
int holt__l_subjects(lua_State *L);
int holt__l_unserve(lua_State *L);
int holt__l_reserve(lua_State *L);
int holt__l_cap_timeout(lua_State *L);
bool holt__requests_run(struct lua_node *node); /* true: more is left */
bool holt__request_event(lua_State *L, const struct holt_task *task);
bool holt__handles_request(const struct holt_task *task);
void holt__serves_close(struct lua_node *node);

/* call.c */
int holt__l_call(lua_State *L);
int holt__l_call_patiently(lua_State *L);
int holt__l_post(lua_State *L);
int holt__l_frame_max(lua_State *L);
void holt__answers_run(struct lua_node *node);
void holt__answers_drop(struct lua_node *node);

/* flush.c */
int holt__l_flush(lua_State *L);
void holt__calls_shut(struct lua_node *node);

/* handler.c */
int holt__l_on(lua_State *L);
int holt__l_once(lua_State *L);
int holt__l_off(lua_State *L);
int holt__l_off_batch(lua_State *L);
int holt__l_off_run(lua_State *L);
int holt__l_subscriptions(lua_State *L);
int holt__l_resubscribe(lua_State *L);
int holt__l_event(lua_State *L);
int holt__l_count_backlogs(lua_State *L);
/* Add the requests that wait to the backlogs of their records. */
void holt__requests_count(struct lua_node *node);
bool holt__handles_event(const struct holt_task *task);
bool holt__dispatch(struct lua_node *node); /* true: more is left */
void holt__subs_close(struct lua_node *node);

/* work.c */
int holt__l_work(lua_State *L);
int holt__l_cancel_work(lua_State *L);
int holt__l_hold(lua_State *L);
int holt__l_leave_groups(lua_State *L);
int holt__l_group_lag(lua_State *L);
int holt__l_withdraw(lua_State *L);
int holt__l_is_handler(lua_State *L);

/* emit.c */
int holt__l_emit(lua_State *L);
int holt__l_on_unblockable_send(lua_State *L);
int holt__l_note_send(lua_State *L);
void holt__emits_close(struct lua_node *node);

/* change.c */
void holt__on_change(void *arg, struct holt_object *object, enum holt_change_type type, struct holt_item *old,
                     struct holt_item *now, uint64_t revision);
void holt__on_replaced(void *arg);
void holt__on_missed(void *arg, const char *name);
bool holt__changes_run(struct lua_node *node); /* true: more is left */
void holt__changes_drop(struct lua_node *node);

/* question.c */
void holt__questions_attach(struct lua_node *node);
bool holt__questions_run(struct lua_node *node); /* true: more is left */
void holt__questions_drop(struct lua_node *node);
void holt__binding_questions(lua_State *L); /* with the metatable of nodes on top, which stays */

/* command.c */
void holt__cluster_calls_shut(struct lua_node *node);

/* cluster.c */
/* The cluster's settings from the field `cluster` of the table at 1, if it is there. Texts stay on the stack.
 * May raise. */
void holt__cluster_config(lua_State *L, struct holt_node_config *config);
void holt__binding_cluster(lua_State *L); /* with the metatable of nodes on top, which stays */

/* journal.c */
/* The journal has entries behind those that were told: who waits for them looks again. */
void holt__journals_told(struct lua_node *node, const struct holt_journal *about);
void holt__journals_shut(struct lua_node *node);

/* limits.c */
/* The options max_… of the table at 1. May raise. */
void holt__limits_read(lua_State *L, struct lua_node *node);
void holt__binding_limits(lua_State *L); /* with the metatable of nodes on top, which stays */
/* Whether there may be one more; if not, with words. */
bool holt__subscription_room(struct lua_node *node, struct holt_err *err);
/* Whether one more handler of an event may begin. If not, the node's source is woken once one has ended. */
bool holt__handler_has_room(struct lua_node *node);
void holt__handler_ended(struct lua_node *node);

/* notice.c */
extern const struct holt_node_ops holt__node_ops;
/* Tell of a gap, ahead of the events that come later. `origin` is copied. */
void holt__notice_gap(struct lua_node *node, bool is_repeated, const char *origin, uint64_t count);
void holt__notices_run(struct lua_node *node);
void holt__notices_drop(struct lua_node *node);

#endif /* HOLT_BINDING_BASE_NODE_H */
