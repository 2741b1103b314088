/* lifecycle.h - how a job moves between its states, and how it ends. Read state.c and end.c first.
 *
 * It owns the table of moves and the tombstones, and writes the options of a queue. It may use format/ and
 * index/. A file calls only files above it:
 *
 *   tombstone.c       what remains of a job that was removed while it ran
 *   state.c           the table of moves
 *   reply.c           a job reports its end to another queue
 *   tombstone_reap.c  the end of a tombstone
 *   options.c         stores options; the pause and the rate
 *   park.c            dead letters that keep their key
 *   end.c             the end of a job */
#ifndef HOLT_JOBS_LIFECYCLE_LIFECYCLE_H
#define HOLT_JOBS_LIFECYCLE_LIFECYCLE_H

#include "objects/jobs/index/index.h"

/* --- tombstone.c, tombstone_reap.c ---------------------------------------------------------------------- */

struct holt__tombstone {
  uint64_t number, fence, until_ms;
  uint64_t revision; /* of the job's last record */
  struct holt_buf key, tenant;
  struct holt_buf reply, reply_id; /* The queue and id of a reply that waits for the tombstone, or empty. */
};

enum { HOLT__TOMBSTONE_REF_BYTES = 17 };

/* The key of a tombstone's item, in `out`. */
struct holt_buf holt__tombstone_ref(uint8_t out[HOLT__TOMBSTONE_REF_BYTES], uint64_t number, uint64_t fence);
/* The tombstone borrows from the item. False: that is NULL, damaged, or something else. */
bool holt__tombstone_read(const struct holt_item *item, struct holt__tombstone *tombstone);
/* A job is ended by force. It leaves a tombstone if it blocks others. */
void holt__tombstone_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* These end a tombstone, if any: by its deadline's reference, by its lease, or as unreserve.c names it. */
void holt__tombstone_end(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);
void holt__tombstone_release(struct holt__run *run, struct holt_object *queue, uint64_t number,
                             uint64_t fence);
void holt__tombstone_unreserve(struct holt__run *run, struct holt_object *queue, uint64_t revision,
                               uint64_t until_ms);
/* Each running job leaves a tombstone. `index` and `records` are those of the queue before it was cleared. */
void holt__tombstones_begin(struct holt__run *run, struct holt_object *queue, const struct holt_tree *index,
                            const struct holt_tree *records);
/* The queue is about to be destroyed: its tombstones, and those of its running jobs, become orphans. */
void holt__tombstones_orphan(struct holt__run *run, struct holt_object *queue);
/* The queue is about to get a job: it takes over the orphans of its name. */
void holt__tombstones_adopt(struct holt__run *run, struct holt_object *queue);
/* These remove orphans of the queue's name, if there are any. */
void holt__orphan_release(struct holt__run *run, const struct holt_object *queue, struct holt_buf ref);
void holt__orphans_unreserve(struct holt__run *run, const struct holt_object *queue, uint64_t revision,
                             uint64_t until_ms);
/* The queue was cleared: put back the tombstones of `side`, which is what sides[HOLT__MORE] was before. */
void holt__tombstones_keep(struct holt__run *run, struct holt_object *queue, const struct holt_tree *side);
void holt__tombstone_restored(struct holt_collections *c, struct holt_object *queue,
                              const struct holt_item *item);

/* --- state.c -------------------------------------------------------------------------------------------- */

enum holt__move {
  HOLT__MOVE_ADMIT,
  HOLT__MOVE_UNBLOCK,
  HOLT__MOVE_WAKE,
  HOLT__MOVE_WAKE_AGAIN, /* The delay that followed a lease is over. */
  HOLT__MOVE_PROMOTE,
  HOLT__MOVE_DEFER, /* The state has no room for its result: see `throttle` in policy.h. */
  HOLT__MOVE_RESERVE,
  HOLT__MOVE_EXTEND,
  HOLT__MOVE_GIVE_BACK,
  HOLT__MOVE_FAIL,
};

bool holt__job_can_move(const struct holt__job *job, enum holt__move name);
/* Store a loaded job in its next state. The caller has set its other fields, and closes it. */
void holt__job_move(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                    enum holt__move name);
/* Add a new job, after the others of its key. */
void holt__job_admit(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* A job or a tombstone has left the key: move the next job, if it may run now. */
void holt__job_unblock_next(struct holt__run *run, struct holt_object *queue, struct holt_buf key);
/* Add the deadline that the job's state needs; remove the one that it has. */
void holt__job_arm(struct holt_collections *c, struct holt_object *queue, struct holt__job *job);
void holt__job_disarm(struct holt_collections *c, struct holt_object *queue, struct holt__job *job);
/* The invariant of one job, in constant time. Returned: a static text that says what is wrong, or NULL. */
const char *holt__job_fault(const struct holt_object *queue, const struct holt__job *job);

/* --- reply.c -------------------------------------------------------------------------------------------- */

/* For end.c: send them as the reply of a job of the queue with this name, if the job has one. */
void holt__reply_send(struct holt__run *run, const char *queue, const struct holt__job *job,
                      struct holt_job_result result, bool is_revoked, bool may_have_run);
/* Whether a job's body begins like a reply. */
bool holt__is_reply(struct holt_buf body);
/* The queue `name` for the replies of `queue`, which is created if need be. NULL: the name is not usable. */
struct holt_object *holt__replies_open(struct holt__run *run, const char *queue, struct holt_buf name);
/* The worker has stopped: make the reply with this id in the queue `reply` ready. */
void holt__reply_release(struct holt__run *run, const char *queue, struct holt_buf reply, struct holt_buf id);

/* --- options.c ------------------------------------------------------------------------------------------ */

/* Whether a reserve may have the next job, which is then counted for the rate. Otherwise answers REFUSED. */
bool holt__queue_admits(struct holt__run *run, struct holt_object *queue, uint64_t pace, bool has_job);
/* Begin or end a pause. `until_ms`: when it ends by itself; 0: never. */
void holt__queue_pause(struct holt__run *run, struct holt_object *queue, bool is_paused, uint64_t until_ms);
/* Remove everything but the options and pauses, and answer. */
void holt__options_clear_rest(struct holt__run *run, struct holt_object *queue, const struct holt__op *op);
/* An item of sides[HOLT__MORE] was loaded from a snapshot. */
void holt__options_restored(struct holt_collections *c, struct holt_object *queue,
                            const struct holt_item *item);

/* Workers that have jobs of this queue check their leases. */
void holt__queue_tell_revoked(struct holt__run *run, struct holt_object *queue);
holt__op_cb holt__op_configure, holt__op_declare, holt__op_declare_back, holt__op_set_options,
    holt__op_pause_for;

/* --- end.c ---------------------------------------------------------------------------------------------- */

struct holt__end {
  enum {
    HOLT__END_ACK,
    HOLT__END_POP,
    HOLT__END_FAIL,  /* It has become a dead letter. */
    HOLT__END_RETRY, /* A dead letter has gone back. */
    HOLT__END_CANCEL,
    HOLT__END_EXPIRE,
    HOLT__END_PURGE, /* By a clear, an import or a destroy. */
  } how;
  struct holt_buf value, error; /* borrowed */
  const char *purged_queue;     /* borrowed: with HOLT__END_PURGE the name of the job's queue */
};

/* End a loaded job, which the caller closes. With HOLT__END_PURGE `queue` is NULL. */
void holt__job_end(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                   struct holt__end end);
/* The same for a job whose time is over. The queue counts that as a failure. */
void holt__job_expire(struct holt__run *run, struct holt_object *queue, struct holt__job *job);

#endif /* HOLT_JOBS_LIFECYCLE_LIFECYCLE_H */
