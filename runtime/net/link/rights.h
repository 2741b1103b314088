/* rights.h - what the node at the other end of a link may do here, by the rules of its certificate. */
#ifndef HOLT_LINK_RIGHTS_H
#define HOLT_LINK_RIGHTS_H

#include "net/access/rules.h"
#include "net/link/link.h"

/* A reference to what the remote has proved, for the caller to release. NULL without keys. */
struct holt_identity *holt_link_retain_identity(const struct holt_link *link);

/* Always true without rules. */
bool holt_link_may(struct holt_link *link, enum holt_right right, const char *name, size_t len);
/* Whether the right to produce lets it put jobs into this queue. The queues inside workflows and schedules
 * are excepted: a job there could stand for the result of a step. */
bool holt_link_may_put(struct holt_link *link, const char *name, size_t len);
/* Whether it may do that with every name. */
bool holt_link_may_all(const struct holt_link *link, enum holt_right right);
/* Whether there may be a name with which it may. */
bool holt_link_may_any(const struct holt_link *link, enum holt_right right);

/* "node 'x' may not emit 'y' (rules of its certificate)". Returns HOLT_EDENIED. */
int holt_link_denied_err(const struct holt_link *link, enum holt_right right, const char *name, size_t len,
                         struct holt_err *err);
/* Something was refused: both sides say so in their logs, for each name once a minute at most. */
void holt_link_deny(struct holt_link *link, enum holt_right right, const char *name, size_t len);
/* The remote has refused something to this node, which is called `self`: the body of a HOLT_WIRE_DENIED. */
void holt_link_on_denied(struct holt_link *link, const char *self, struct holt_buf body);

/* Take what the remote must not get out of the bus lane: an empty message takes the place of each for which
 * `is_withheld` returns true. For on_link_up and on_link_down. */
void holt_link_withhold(struct holt_link *link, bool (*is_withheld)(void *arg, const struct holt_msg *msg),
                        void *arg);

#endif /* HOLT_LINK_RIGHTS_H */
