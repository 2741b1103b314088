/* membership.h - how this node becomes a member and ceases to be one, and how the leader changes the members.
 *
 * In the handlers of messages, `in` stands behind the kind of the message. */
#ifndef HOLT_CLUSTER_MEMBERSHIP_MEMBERSHIP_H
#define HOLT_CLUSTER_MEMBERSHIP_MEMBERSHIP_H

#include "consensus/cluster/peers/peers.h"

void holt__membership_init(struct holt_cluster *c);
void holt__membership_free(struct holt_cluster *c);
void holt__membership_tick(struct holt_cluster *c);
/* An entry or a snapshot has changed the members. */
void holt__membership_applied(struct holt_cluster *c);

/* --- incarnation.c ------------------------------------------------------------------------------------- */

/* Begin an empty log of that cluster. A founder gives the first members in `conf`; with NULL the leader sends
 * the log. Without room on the disk nothing happens: call again. */
void holt__incarnation_begin(struct holt_cluster *c, uint64_t cluster_id, const struct holt_raft_conf *conf);
/* Forget the log and the state, and take a new id. Not 0: that id could not be saved, and the node has
 * failed. */
int holt__incarnation_renew(struct holt_cluster *c);

/* --- recovery.c ---------------------------------------------------------------------------------------- */

/* Open the data folder, and continue with what it holds. Errors: see holt_cluster_new. */
int holt__recovery_open(struct holt_cluster *c, struct holt_err *err);
/* Raft has stopped for good. */
void holt__recovery_on_fatal(struct holt_cluster *c);
/* Report the damage that the start has found. */
void holt__recovery_tick(struct holt_cluster *c);
/* The last damage in words; borrowed. */
const char *holt__recovery_damage(const struct holt_cluster *c);

/* --- change.c, leadership.c ---------------------------------------------------------------------------- */

void holt__change_done(struct holt_cluster *c, const struct holt_raft_done *done);
/* Hand the lead to that member, or ask the leader to do so. With 0 Raft chooses the successor. */
void holt__leadership_transfer(struct holt_cluster *c, uint64_t successor);
void holt__leadership_on_request(struct holt_cluster *c, struct holt_reader *in);

/* --- join.c -------------------------------------------------------------------------------------------- */

/* Ask to be admitted, or for this member's new settings, when that is due. */
void holt__join_tick(struct holt_cluster *c);
void holt__join_on_request(struct holt_cluster *c, const struct holt__neighbour *from,
                           struct holt_reader *in);
void holt__join_on_admitted(struct holt_cluster *c, struct holt_reader *in);
void holt__join_on_refused(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);
/* Why this node, or its new settings, were refused last; "": they were not. The text is copied; borrowed. */
void holt__join_set_refusal(struct holt_cluster *c, const char *text);
const char *holt__join_refusal(const struct holt_cluster *c);
bool holt__join_is_change_refused(const struct holt_cluster *c);

/* --- removal.c ----------------------------------------------------------------------------------------- */

void holt__removal_on_request(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);
void holt__removal_on_gone(struct holt_cluster *c, const struct holt__neighbour *from,
                           struct holt_reader *in);
/* Tell the neighbours that take themselves for members, and are none. */
void holt__removal_tell_strays(struct holt_cluster *c);

/* --- operator.c, depart.c ------------------------------------------------------------------------------ */

void holt__operator_cancel(struct holt_cluster *c, struct holt_cluster_request *request);
bool holt__operator_is_idle(const struct holt_cluster *c);
/* A member's holt_cluster_hand_over. */
bool holt__depart(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_MEMBERSHIP_MEMBERSHIP_H */
