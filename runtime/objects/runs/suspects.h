/* suspects.h - the changes of one command that may have left a run of a workflow without its job or reply.
 *
 * A later operation of the command may make up for such a change. So it is only noted here, and
 * reminder.c judges it after the command. No suspect outlasts its entry of the log. */
#ifndef HOLT_RUNS_SUSPECTS_H
#define HOLT_RUNS_SUSPECTS_H

#include "objects/jobs/lifecycle/lifecycle.h"

enum holt__suspicion {
  HOLT__SUSPECT_JOB,     /* A job or its dead letter has ended. */
  HOLT__SUSPECT_QUEUE,   /* A queue has lost all its jobs, or all its dead letters. */
  HOLT__SUSPECT_HEAD,    /* A map has got the head of an open run. */
  HOLT__SUSPECT_UPGRADE, /* The map comes from a version that has noted no suspects. */
};

struct holt__suspect {
  enum holt__suspicion why;
  struct holt_item *item; /* The caller drops it. The fields below point into it. */
  struct holt_buf base;   /* The start of the object's name: "workflow." NAME. */
  const char *suffix;     /* The rest of it, such as ".jobs". */
  struct holt_buf id;
};

/* These ignore what concerns no workflow, and do nothing before version 5. Their arguments are borrowed. */

/* A key is new in the map of a workflow's runs. */
void holt__suspect_key(struct holt_collections *c, const struct holt_object *map, struct holt_buf key);
/* The functions `ended` and `purged` of jobs/policy.h. */
void holt__suspect_job(struct holt_collections *c, const struct holt_object *queue,
                       const struct holt__job *job, bool is_ack);
void holt__suspect_queue(struct holt_collections *c, struct holt_buf name);
/* Suspect every workflow, at the upgrade to version 5. */
void holt__suspect_all(struct holt_collections *c);
/* Remove one suspect. False: there is none. */
bool holt__suspect_take(struct holt_collections *c, struct holt__suspect *out);

#endif /* HOLT_RUNS_SUSPECTS_H */
