/* membership_impl.h - the state of membership/, and what its files offer to each other. */
#ifndef HOLT_CLUSTER_MEMBERSHIP_MEMBERSHIP_IMPL_H
#define HOLT_CLUSTER_MEMBERSHIP_MEMBERSHIP_IMPL_H

#include "consensus/cluster/membership/membership.h"

/* The member that an operator has named. */
struct holt__target {
  char name[HOLT_NAME_MAX + 2]; /* A name that is cut to this size matches no member. */
  bool needs_lookup;
  uint64_t id;
};

struct holt__membership {
  /* recovery.c */
  struct holt_err damage; /* its code is 0 once the listeners know it */
  bool is_opening;        /* there are no listeners yet */

  /* change.c: the last change that was proposed here, and Raft's answer. */
  uint64_t change_tag;
  int change_code;

  /* join.c */
  uint64_t join_asked_ms, refused_told_ms;
  char refusal[380];
  bool is_name_refused;        /* `refusal` says that another member has this name */
  char invitation[160];        /* why this node asks to join */
  bool is_invitation_doubtful; /* the log warns of it */
  uint64_t invited_to;         /* the cluster that these two are about */
  bool is_change_refused;      /* this member keeps the settings that the log has */

  /* removal.c */
  bool is_out; /* this node was removed, and the next tick acts on that */

  /* operator.c: one request of each kind is under way at most. */
  struct holt_cluster_request *leaving, *transferring, *removing;
  struct holt_list refused;  /* further requests, which the next tick answers */
  uint64_t clients_until_ms; /* Until then a leave waits for the clients to move. */
  struct holt__target to_remove, successor;
  uint64_t transfer_from; /* the leader when the transfer was asked for */
  uint64_t work_asked_ms;

  /* depart.c */
  uint64_t handing_over_ms; /* when the transfer of the lead began; 0: it has not */
  uint64_t keeping_time_ms; /* when the last time stamp was proposed; 0: it was not */
  bool has_departed;        /* the node has left the cluster, or has reported why it cannot */
};

/* --- incarnation.c ------------------------------------------------------------------------------------- */

/* See holt__resume_cb. */
int holt__incarnation_resume(struct holt_cluster *c, uint64_t cluster_id,
                             const struct holt_raft_restore *restore);
/* Forget the raft and all that was replicated. */
void holt__incarnation_discard(struct holt_cluster *c);

/* --- quorum_check.c ------------------------------------------------------------------------------------ */

/* Whether that member is a voter, and too few voters are present to commit its removal. */
bool holt__removal_lacks_quorum(struct holt_cluster *c, uint64_t id);
/* The error of a removal that is in the log, but not committed. */
void holt__removal_explain_pending(struct holt_cluster *c, uint64_t id, struct holt_err *err);
/* The error of a removal that lacks that quorum, which names the absent voters. */
void holt__removal_explain_wait(struct holt_cluster *c, uint64_t id, struct holt_err *err);
/* Sets `err` only if the successor is absent. */
void holt__transfer_explain_wait(struct holt_cluster *c, uint64_t successor, struct holt_err *err);

/* --- change.c ------------------------------------------------------------------------------------------ */

/* At the leader: a node asks to be a member, or a member to have other settings. 0, or why not. */
int holt__change_admit(struct holt_cluster *c, uint64_t id, const char *name, const char *address,
                       bool can_lead, bool is_voter, uint8_t priority, struct holt_err *err);
/* At the leader: take the member out. For a voter, ask holt__removal_lacks_quorum first. */
int holt__change_remove(struct holt_cluster *c, uint64_t id);
/* At the leader: name the founders in the log, and take the vote from members with limited rights. */
void holt__change_tick(struct holt_cluster *c);

/* --- one_off.c ----------------------------------------------------------------------------------------- */

/* It tells a one-off script from a learner with a data folder, whose label can look the same. */
enum { HOLT__ONE_OFF_PRIORITY = 10 };

/* Whether this empty node would join as a one-off script. */
bool holt__one_off_applies(const struct holt_cluster *c);
/* This node is admitted: warn if it is one, or would be one without its certificate. */
void holt__one_off_report(const struct holt_cluster *c);
/* At the leader: remove a one-off script that has fallen silent. */
void holt__one_off_tick(struct holt_cluster *c);

/* --- removal.c ----------------------------------------------------------------------------------------- */

/* Ask the leader to remove that member. */
void holt__removal_ask(struct holt_cluster *c, uint64_t id);
/* This node has learnt that the cluster has removed it. */
void holt__removal_accept(struct holt_cluster *c);
/* Discard this node's membership. It rejoins, unless it was asked to leave. */
void holt__removal_finish(struct holt_cluster *c);
/* Answer `*request`, if there is one, and clear it. */
void holt__membership_answer(struct holt_cluster_request **request, int code);

/* --- operator.c ---------------------------------------------------------------------------------------- */

void holt__operator_refuse(struct holt_cluster *c);
void holt__operator_work(struct holt_cluster *c);
void holt__operator_expire(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_MEMBERSHIP_MEMBERSHIP_IMPL_H */
