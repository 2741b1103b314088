/* tenant.h - tenants (tenant.c) and their lines (turn.c), for the other files of a queue. */
#ifndef HOLT_JOBS_INDEX_TENANT_H
#define HOLT_JOBS_INDEX_TENANT_H

#include "objects/jobs/index/index.h"

/* The first byte of a key in sides[HOLT__MORE], and of the deadline of that item. */
enum { HOLT__FRONT_ROTATION = 'b', HOLT__TENANT_PAUSE = 'p', HOLT__TENANT = 't', HOLT__ROTATION = 'u' };

/* --- turn.c ---------------------------------------------------------------------------------------- */

/* The place of a line in the rotation. */
struct holt__turn {
  uint64_t number; /* 0: none */
  uint8_t rank;
};

/* A job is about to enter the queue's tree, or has left it. `tenant` is empty for a plain job. */
void holt__turn_join(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                     struct holt_buf ready_key);
void holt__turn_leave(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                      struct holt_buf ready_key, bool is_served);
/* That of the tenant's line with the highest priority. */
struct holt__turn holt__turn_of(const struct holt_object *queue, struct holt_buf tenant);
/* Put a tenant into the rotation at that place, or take it out. */
void holt__turn_rotate(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                       struct holt__turn turn, bool is_in);
/* Whether any tenant has a ready job. */
bool holt__turn_has_rounds(const struct holt_object *queue);
/* The ready item that a reserve gets, borrowed; NULL: none. */
struct holt_item *holt__turn_next(const struct holt_object *queue);
/* The same among the jobs at HOLT__FRONT. It needs `note_front` after each change of a tenant. */
struct holt_item *holt__turn_next_front(const struct holt_object *queue);
void holt__turn_note_front(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                           struct holt__turn before, struct holt__turn now);

/* --- tenant.c -------------------------------------------------------------------------------------- */

/* The record of a tenant's job changes from `before`, which is NULL for a new job, to `after`, which is NULL
 * for a job that leaves. The job is not in the queue's tree, unless it is ready in both. */
void holt__tenant_note(struct holt__run *run, struct holt_object *queue, const struct holt_item *before,
                       const struct holt__job *after);
/* A tombstone takes a place in the tenant's limit of workers (`step` 1), or frees it (-1). */
void holt__tenant_count_tombstone(struct holt__run *run, struct holt_object *queue, struct holt_buf name,
                                  int step);
/* Whether its pause and limits would let a further job of the tenant begin now. */
bool holt__tenant_has_room(const struct holt_object *queue, struct holt_buf name, uint64_t now_ms);
/* A lease or its tombstone has ended. If jobs have waited for that place, this wakes the workers. */
void holt__queue_note_free_place(struct holt__run *run, struct holt_object *queue);
/* The stored limits of tenants have changed. */
void holt__tenants_review(struct holt__run *run, struct holt_object *queue);
/* The queue was cleared: put back the pauses of `side`, which is what sides[HOLT__MORE] was before. */
void holt__tenants_keep_pauses(struct holt__run *run, struct holt_object *queue,
                               const struct holt_tree *side);
/* What a new job adds for its tenant at most, if an item costs so much beside its bytes. `queue` may be NULL.
 */
uint64_t holt__tenant_growth(const struct holt_object *queue, struct holt_buf tenant, uint64_t item_bytes);
/* The handlers of the kind. False: the deadline is not of this file. */
bool holt__tenant_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);
void holt__tenant_restored(struct holt_collections *c, struct holt_object *queue,
                           const struct holt_item *item);
holt__op_cb holt__op_pause_tenant;

#endif /* HOLT_JOBS_INDEX_TENANT_H */
