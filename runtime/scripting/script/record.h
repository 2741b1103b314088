/* record.h - the counters of one handler, and its calls under way. lua/holt/script/records.lua names them.
 *
 * Every call is counted. Time and allocation are measured while its task runs, without the calls inside it.
 * Of a busy handler only a sample of the slices is measured, and each stands for those that were skipped. */
#ifndef HOLT_SCRIPT_RECORD_H
#define HOLT_SCRIPT_RECORD_H

#include "scripting/script/script.h"

#define HOLT_RECORD_DEPTH 3 /* Nested calls in one task. Deeper ones count as part of their caller. */

struct holt_record {
  lua_Integer id;
  unsigned refs;    /* It is freed when it has no references and no call under way. */
  unsigned running; /* Calls under way. */
  uint64_t calls;
  uint64_t slices;                   /* A slice is a part of a call that runs without a wait. */
  uint64_t next_sample, last_sample; /* Values of `slices`. */
  uint64_t sampled_ns;               /* The time of the last sample. */
  uint64_t busy_ns, bytes;
  size_t backlog;          /* Events or requests that wait, as counted for the next reading. */
  struct holt_list parked; /* The calls that have waited, the oldest first. */
};

struct holt_record_call {
  struct holt_record *record;
  unsigned weight; /* The number of slices that its present one stands for; 0: it is not measured. */
  bool has_parked; /* Only then are the following fields valid. */
  uint64_t parked_ms;
  struct holt_list of_record;
};

/* What a task works for. */
struct holt_record_stack {
  unsigned depth;
  lua_Integer last_id; /* The record whose call has ended last; 0: none. */
  struct holt_record_call calls[HOLT_RECORD_DEPTH];
  unsigned tries;        /* The protected calls of handlers that are under way. */
  bool is_task_observed; /* See holt_record_observe_end. */
  bool is_try_observed;
};

/* The measurement under way in a script. */
struct holt_record_meter {
  struct holt_record_call *call; /* NULL: there is none. */
  uint64_t since_ns, since_bytes;
  lua_Integer ended_id; /* The `last_id` of the task that has ended last. */
};

/* The caller has the only reference. */
struct holt_record *holt_record_new(lua_Integer id);
/* Release the reference in `slot`, and put a new one to `record` there. Either may be NULL. */
void holt_record_assign(struct holt_record **slot, struct holt_record *record);
/* The running task begins a call, which ends with holt_record_leave or with the task. False: it is not
 * recorded, because there is no record, no task or no room. */
bool holt_record_enter(struct holt_script *script, struct holt_record *record);
/* End the running task's innermost call of `record`, if it has one, and the calls inside it. */
void holt_record_leave(struct holt_script *script, const struct holt_record *record);
/* End the innermost call of the task at `address`, if there is such a task and the call is of `record`. */
void holt_record_leave_parked(struct holt_script *script, const struct holt_record *record,
                              const void *address);
/* The id of the record that a task works for; 0: none. */
lua_Integer holt_record_of_task(const struct holt_task *task);
/* The id of the record that an error belongs to which is being reported now; 0: none. */
lua_Integer holt_record_of_error(const struct holt_script *script);
uint64_t holt_record_oldest_ms(const struct holt_script *script, const struct holt_record *record);

/* The running task begins a protected call of a handler. */
void holt_record_begin_try(struct holt_script *script);
/* That call has ended. Unless it is `ok`, its failure is on top of `L`. */
void holt_record_end_try(struct holt_script *script, lua_State *L, bool ok);
/* Have the function on top of `L`, which is popped, called once: at the end of the outermost protected call
 * that the task at `address` is in, or else at the end of that task. Returns whether it is in such a call.
 * All tasks share one observer, the latest. Raises an error if there is no such task. */
bool holt_record_observe_end(lua_State *L, const void *address);

/* For the scheduler: measure for this task from now on (it may be NULL); the task parks; it has ended. */
void holt__record_switch(struct holt_script *script, struct holt_task *task);
void holt__record_park(struct holt_task *task);
void holt__record_end(struct holt_task *task);

/* The usual end of a task that has never parked: one call, not measured. False: use holt__record_end. */
static inline bool holt__record_end_quickly(struct holt_record_stack *stack) {
  const struct holt_record_call *call = &stack->calls[0];
  if (stack->depth != 1 || call->weight != 0 || call->record->refs == 0) return false;
  call->record->running--;
  stack->depth = 0;
  return true;
}

#endif /* HOLT_SCRIPT_RECORD_H */
