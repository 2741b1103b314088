/* script_impl.h - the inside of a script, for the files of this folder only. */
#ifndef HOLT_SCRIPT_SCRIPT_IMPL_H
#define HOLT_SCRIPT_SCRIPT_IMPL_H

#include "scripting/script/blocks.h"
#include "scripting/script/collector.h"
#include "scripting/script/hooks.h"
#include "scripting/script/reclaim.h"
#include "scripting/script/record.h"
#include "scripting/script/sampler.h"
#include "scripting/script/script.h"

struct holt_task {
  struct holt_list ready;   /* in script->ready or alone */
  struct holt_list live;    /* in script->live while it has not ended */
  struct holt_task *pooled; /* the next idle one */
  struct holt_script *script;
  lua_State *co;
  lua_State *outer; /* while `co` runs: what ran before it */
  int ref;          /* anchors `co` in the registry */
  const struct holt_job *job;
  void *arg;
  uint64_t serial; /* unique for each run of a task, because the struct is reused */
  uint64_t began_ms;
  uint64_t deadline_ms;   /* see holt_watch_limit; 0: none */
  uint64_t reply_by_ms;   /* see holt_task_set_reply_by */
  struct holt_wait *wait; /* the innermost wait while parked */
  struct holt__hook hook; /* its copy of the shared hook */
  enum holt_task_state state;
  bool is_cancel_pending;
  bool is_cancel_forced; /* See holt_task_force_cancel. */
  bool expects_cancel;   /* See holt_task_expect_cancel. */
  bool has_parked;
  bool has_failed; /* the body raised; its failure value is the result */
  bool is_kept;
  bool was_reset;       /* `co` is not used again */
  bool is_overdue;      /* its deadline has raised an error */
  bool was_interrupted; /* See holt_script_take_interruption. */
  struct holt_record_stack records;
  uint64_t traced_serial; /* `trace_id` is that of the run with this serial. */
  uint8_t trace_id[HOLT_TRACE_ID_BYTES];
};

/* How much of one long run is the script's doing. */
struct holt__blame {
  uint64_t since_ns;      /* The start of that run. */
  uint64_t held_ns;       /* Its length at the last look. */
  uint64_t script_ns;     /* The same without the time in which holt has set things up. */
  uint64_t warn_again_ns; /* Its length at which the next warning is due. */
  bool was_setup;         /* At the last look holt was setting things up. */
};

/* See watch.c. What the tick looks at is volatile: it comes between any two instructions. */
struct holt__watch {
  lua_State *volatile running; /* the innermost Lua that runs, NULL: none does */
  volatile unsigned turns;     /* of the loop */
  volatile unsigned runs;      /* pieces of Lua begun by the scheduler */
  volatile bool is_ticking;
  volatile bool is_hot; /* whoever ends the present run shall call holt__watch_over */
  unsigned seen_turns, seen_runs;
  volatile uint64_t since_ns; /* when the tick first saw the present run */
  lua_Hook before;            /* what the armed coroutine had as its hook */
  int before_mask, before_count;
  lua_State *volatile armed;
  lua_Hook host_hook; /* the main thread's, taken from it until it runs again: Ctrl-C of plain lua5.4 */
  uint64_t tick_ms, limit_ms;
  unsigned calls; /* holt_lua_call from within Lua: C code below may be in the middle of something */
  char where[128];
  int sink_ref;
  struct holt_script_source source;
  uint64_t told_ns; /* to be told: how long it took */
  struct holt_watch_counts counts;
  const char *why;    /* the process was asked to end */
  const char *ending; /* the same, also once the script has been told: the process is ending */
  unsigned asked;     /* how many times */
  uint64_t asked_ns, latest_ns, end_ns; /* first and last request, without repeated signals */
  bool was_interrupted;
  bool is_asking;  /* The watchdog runs Lua of its own, which no hook of the script shall see. */
  bool is_hurried; /* it was asked twice */
  int grace_ref, ending_ref, abort_ref;
  uint64_t aborted; /* The serial of the task that is being aborted. */
  struct holt__blame blame;
  struct holt_list urgent; /* of struct holt_urgent */
  uint64_t turned_ns;      /* when the hook last turned the loop */
};

struct holt_script {
  lua_State *L; /* the main thread */
  struct holt_env *env;
  bool owns_env;
  bool is_closing;
  bool is_traced;
  struct holt_list ready;     /* tasks to go on with */
  struct holt_list first;     /* tasks that run before those of `ready` */
  uint64_t chore_due_ms;      /* 0: no chore is planned */
  struct holt_list sources;   /* sources that have work */
  struct holt_list observers; /* struct holt_task_observer */
  struct holt_list live;
  size_t live_count;
  struct holt_limit tasks;
  struct holt_task *pool;
  size_t pool_count;
  struct holt_task *current;
  const struct holt_task *ending; /* Its job is being told that it has ended. */
  uint64_t task_serial;           /* of the newest task */
  struct holt_wait *parked;       /* set by a park just before its mark travels outwards */
  uint64_t observed_serial;       /* The task of holt_wait_cancel_next; 0: none. */
  unsigned no_block;              /* above 0: a park mark could not pass the C frames below */
  bool is_running;                /* within holt_script_run_ready or holt_task_run */
  int sink_ref;
  uint64_t failure_count; /* see holt_script_count_failure */
  struct holt_memory memory;
  struct holt_blocks blocks;  /* of a state of our own */
  struct holt_shapes *shapes; /* the state's */
  struct holt_texts *texts;
  bool is_exiting;
  bool is_halted;       /* See holt_script_halt. */
  bool has_linger_task; /* The function of holt_script_linger has not returned. */
  bool starts_lasting;  /* See holt_script_starts_lasting. */
  int exit_code;
  struct holt__hooks hooks;
  struct holt__watch watch;
  struct holt__collector collector;
  struct holt_record_meter meter;
  struct holt__reclaim reclaim;
  struct holt__sampler sampler;
};

/* --- linger.c ------------------------------------------------------------------------------------- */

static inline bool holt__is_lingering(const struct holt_script *script) {
  return script->is_exiting && script->has_linger_task;
}
bool holt__is_lasting(const struct holt_task *task);
/* Forget all that is ready, except the lasting tasks and sources. */
void holt__linger_drop_work(struct holt_script *script);
/* Turn the loop for as long as the script lingers. */
void holt__linger(struct holt_script *script);

/* --- watch.c -------------------------------------------------------------------------------------- */

/* Pop a value, and make it the running task's trace context. */
void holt__pop_trace_context(lua_State *L);

void holt__watch_init(struct holt_script *script);
void holt__watch_close(struct holt_script *script);
void holt__watch_start(struct holt_script *script);
void holt__watch_give_back(struct holt_script *script); /* host_hook */
/* A coroutine has failed. If it was aborted, so is the one that resumed it. */
void holt__watch_pass_abort(lua_State *failed, lua_State *resumer);
/* Do what the tick has armed `L` for. Only a hook of `L` calls this. May raise. */
void holt__watch_look(struct holt_script *script, lua_State *L);
/* The run that was slow is over. */
void holt__watch_over(struct holt_script *script);

/* From here on `L` runs; returns what ran before, for holt__watch_leave. */
static inline lua_State *holt__watch_enter(struct holt_script *script, lua_State *L) {
  struct holt__watch *watch = &script->watch;
  lua_State *before = watch->running;
  if (before == NULL) watch->runs++;
  watch->running = L;
  if (!watch->is_ticking) holt__watch_start(script);
  return before;
}

static inline void holt__watch_leave(struct holt_script *script, lua_State *before) {
  struct holt__watch *watch = &script->watch;
  lua_State *left = watch->running;
  watch->running = before;
  if (script->sampler.due_ns != 0) holt__sampler_take(script, left);
  if (before == NULL) {
    if (watch->is_hot) holt__watch_over(script);
  } else if (!watch->is_ticking) {
    holt__watch_start(script);
  }
}

/* What a parking coroutine yields: nobody else can make this pointer. */
extern char holt__park_mark;
static inline bool holt__is_mark(lua_State *co) {
  return lua_type(co, -1) == LUA_TLIGHTUSERDATA && lua_touserdata(co, -1) == &holt__park_mark;
}
/* Turn the loop until `wait` is answered. Raises (after cancelling it) when nothing could ever answer it. */
void holt__wait_block(lua_State *L, struct holt_wait *wait);
/* Put a task where the next run finds it. */
void holt__task_ready(struct holt_task *task);
/* The same, ahead of all tasks that are ready. */
void holt__task_ready_first(struct holt_task *task);
/* Whether the coroutine at `index` runs a task, or did: only the scheduler may resume and close such a one.
 */
bool holt__is_task_coroutine(lua_State *L, int index);
/* Replace coroutine.resume, wrap and close by those that pass a park on. */
void holt__coroutine_install(lua_State *L);
/* Only for a state of our own: a host has its own function for warnings. May raise. */
void holt__warnings_install(lua_State *L);
/* Free the idle coroutines. */
void holt__tasks_free_pool(struct holt_script *script);
/* Cancel the wait of every parked task and free all tasks. */
void holt__tasks_close(struct holt_script *script);
/* Whether a table has the metatable of our errors. */
bool holt__is_err(lua_State *L, int at);
/* Push the fields of an error table without a message, except those that are shown separately. */
void holt__push_error_fields(lua_State *L, int at);
/* The message handler of every task: the value becomes { value, traceback }. */
int holt__failure(lua_State *L);

#endif /* HOLT_SCRIPT_SCRIPT_IMPL_H */
