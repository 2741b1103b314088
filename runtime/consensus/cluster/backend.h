/* backend.h - a cluster object that is no member: a backend takes its operations and barriers elsewhere.
 *
 * The object keeps what callers wait for, with numbers and deadlines, and tells the events of cluster.h. A
 * member's backend is Raft (cluster.c); a client's backend is its member (clients/). */
#ifndef HOLT_CLUSTER_BACKEND_H
#define HOLT_CLUSTER_BACKEND_H

#include "consensus/cluster/quota.h"

struct holt_cluster_backend {
  void (*tick)(struct holt_cluster *cluster); /* each 20 ms */
  void (*turn)(struct holt_cluster *cluster); /* after a tick, a new request or holt_cluster_stir */
  void (*close)(struct holt_cluster *cluster);
  bool (*is_ready)(struct holt_cluster *cluster);                       /* see holt_cluster_ready */
  void (*problem)(struct holt_cluster *cluster, char *out, size_t cap); /* see holt_cluster_status */
  /* The backend's part of the functions of these names. `claim` follows the submit of that operation. */
  void (*claim)(struct holt_cluster *cluster, uint64_t seq);
  void (*cancel)(struct holt_cluster *cluster, struct holt_cluster_request *request);
  void (*watch)(struct holt_cluster *cluster, const char *name, bool is_wanted);
  void (*announce_stop)(struct holt_cluster *cluster, enum holt_stop_phase phase);
  bool (*hand_over)(struct holt_cluster *cluster);
  bool (*has_state)(const struct holt_cluster *cluster);
  int (*knows)(struct holt_cluster *cluster, uint8_t version, struct holt_err *err);
  const struct holt_object *(*describe)(struct holt_cluster *cluster, const char *name);
  const struct holt_day_clock *(*day_clock)(struct holt_cluster *cluster);
  uint64_t (*member_id)(struct holt_cluster *cluster, const char *name);
  const char *(*member_name)(struct holt_cluster *cluster, uint64_t id);
  struct holt_diagnosis (*health)(const struct holt_cluster *cluster);
  void (*status)(struct holt_cluster *cluster, struct holt_cluster_status *out);
};

/* As holt_cluster_new, without a directory; the name may be "". `backend` and `owner` are borrowed. */
int holt_cluster_new_with(const struct holt_cluster_backend *backend, void *owner, struct holt_env *env,
                          const struct holt_cluster_config *config, const struct holt_cluster_ops *ops,
                          void *arg, struct holt_cluster **out, struct holt_err *err);
void *holt_cluster_owner(const struct holt_cluster *cluster);

/* For the table of a backend that leaves each decision to a member: `is_ready`, `knows` and `claim`.
 * Only the first try is a claim: a later try that is declined would hide what an earlier try has taken. */
bool holt_cluster_has_leader(struct holt_cluster *cluster);
int holt_cluster_knows_any(struct holt_cluster *cluster, uint8_t version, struct holt_err *err);
void holt_cluster_mark_claim(struct holt_cluster *cluster, uint64_t seq);

/* --- What the backend has learnt ----------------------------------------------------------------------- */

void holt_cluster_tell(struct holt_cluster *cluster, enum holt_cluster_event event, const char *text,
                       const char *old, uint64_t number);
void holt_cluster_tell_error(struct holt_cluster *cluster, enum holt_cluster_event event,
                             const struct holt_err *err);
void holt_cluster_tell_change(struct holt_cluster *cluster, struct holt_object *object,
                              enum holt_change_type type, struct holt_item *old, struct holt_item *now,
                              uint64_t revision);
/* First in each `turn`: answer the requests that wait for the state, for a leader or for an outcome. */
void holt_cluster_answer_waiting(struct holt_cluster *cluster);
/* 0 while no operation can be sent. */
void holt_cluster_set_leader(struct holt_cluster *cluster, uint64_t leader);
/* The cluster can be reached, by a new way: all that is open waits to be sent again. */
void holt_cluster_reach(struct holt_cluster *cluster);
/* The node goes on under this id, and without its session: operations with an open try are unknown. */
void holt_cluster_renew(struct holt_cluster *cluster, uint64_t id);
/* The node goes on with a cluster that has another history. That one gives the same tickets and fences to
 * other holders, so unsent operations on a lease end with HOLT_EEXPIRED. */
void holt_cluster_replace(struct holt_cluster *cluster);

/* --- Operations and barriers -----------------------------------------------------------------------------
 */

/* Whether a caller waits for an operation, a barrier or the state. */
bool holt_cluster_has_requests(const struct holt_cluster *cluster);
/* A try of an operation is open from holt_cluster_take_op until the backend says that it went nowhere. */
bool holt_cluster_has_unsent(const struct holt_cluster *cluster);
/* Fill `out`, without a session; its command is borrowed until the loop turns. Set its `low` to 0 before a
 * run of calls. False: no operation waits, or too many are under way. */
bool holt_cluster_take_op(struct holt_cluster *cluster, struct holt_cluster_op *out);
/* The next two return whether the operation was under way. A refusal that the log has not decided says
 * nothing of earlier tries. */
bool holt_cluster_answer_op(struct holt_cluster *cluster, uint64_t seq, int code, bool is_decided,
                            struct holt_buf answer);
/* The operation waits for holt_cluster_line_up, and is then taken again in its order. */
bool holt_cluster_return_op(struct holt_cluster *cluster, uint64_t seq, bool was_tried);
void holt_cluster_line_up(struct holt_cluster *cluster);
void holt_cluster_refuse_unsent(struct holt_cluster *cluster, int code, struct holt_buf words);

/* Send each barrier that waits. One whose `code` is not 0 waits again. */
void holt_cluster_take_barriers(struct holt_cluster *cluster, void (*send)(void *owner, uint64_t tag));
void holt_cluster_answer_barrier(struct holt_cluster *cluster, uint64_t tag, int code);

/* --- Lists of requests of the backend's own --------------------------------------------------------------
 */

/* The request leaves its list, its callback runs, and its memory is the caller's again. */
void holt_cluster_request_end(struct holt_cluster_request *request, int code, struct holt_buf answer,
                              uint64_t number);
void holt_cluster_requests_end(struct holt_list *list, int code);
/* End one request of the list whose deadline has come. False: there is none. */
bool holt_cluster_requests_expire(struct holt_list *list, uint64_t now_ms, int code);

#endif /* HOLT_CLUSTER_BACKEND_H */
