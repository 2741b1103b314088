/* script.h - the scheduler of one Lua state: coroutines that wait without blocking the loop.
 *
 * Everything a script runs - its top level, handlers, timers, tasks - runs in a coroutine of its own, taken
 * from a pool. A call that must wait parks its coroutine and is woken by a C callback; only the scheduler
 * resumes it, between turns of the loop, so Lua never runs inside a callback of the env. On the main thread
 * of a foreign state (plain lua5.4, busted) a call that must wait turns the loop itself until it is answered.
 * One script, its state and its env belong to one thread. */
#ifndef HOLT_SCRIPT_SCRIPT_H
#define HOLT_SCRIPT_SCRIPT_H

#include <lauxlib.h>
#include <lua.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/limit.h"
#include "base/list.h"
#include "env/env.h"

struct holt_script;
struct holt_task;

/* --- Life ----------------------------------------------------------------------------------------- */

/* A new Lua state with its standard library, on an allocator that counts. `env` is borrowed and must outlive
 * it. NULL when memory is out. */
struct holt_script *holt_script_new(struct holt_env *env);
/* Cancels every wait, closes the state, frees the script. For a script made by holt_script_new. */
void holt_script_free(struct holt_script *script);
/* The script of a state that somebody else made, created on the first call; it dies with the state. `env` is
 * taken: it is freed after the state's last finaliser. May raise. */
struct holt_script *holt_script_attach(lua_State *L, struct holt_env *env);
/* The script of this state (any of its coroutines), or NULL before holt_script_attach. */
struct holt_script *holt_script_find(lua_State *L);
/* The same where it must exist. */
struct holt_script *holt_script_of(lua_State *L);

struct holt_env *holt_script_env(const struct holt_script *script);
lua_State *holt_script_state(const struct holt_script *script);
/* Whether its events and calls carry trace contexts, and its handlers run in spans. */
bool holt_script_is_traced(const struct holt_script *script);
void holt_script_set_traced(struct holt_script *script, bool is_traced);
/* Push the table of the current trace contexts. The second function pushes the running task's entry, and
 * returns its type. */
void holt_lua_push_trace_contexts(lua_State *L);
int holt_lua_push_trace_context(lua_State *L);
/* A failure is reported after its task's spans have ended. So the running task may note its trace id
 * (copied), which the second function gives while the task's job is told of its end, and else NULL. */
#define HOLT_TRACE_ID_BYTES 16
void holt_script_note_trace_id(struct holt_script *script, const uint8_t *id);
const uint8_t *holt_script_ending_trace_id(const struct holt_script *script);

struct holt_memory {
  size_t bytes;         /* held by the state now */
  size_t peak_bytes;    /* the most it ever held */
  size_t limit_bytes;   /* 0: no limit */
  uint64_t freed_bytes; /* in all */
};
/* What the state's allocator counted; `bytes` only, from the collector, in a foreign state. */
void holt_script_memory(const struct holt_script *script, struct holt_memory *out);
/* From now on an allocation past `limit_bytes` fails ("not enough memory"); 0 lifts the limit. No effect in a
 * foreign state. */
void holt_script_limit_memory(struct holt_script *script, size_t limit_bytes);
/* Whether garbage is collected in steps (script/collector.h). False in the state of a host program. */
bool holt_script_is_collector_incremental(const struct holt_script *script);

/* --- Turning -------------------------------------------------------------------------------------- */

/* Run what is ready now, each thing once: what becomes ready meanwhile waits for the next call. */
void holt_script_run_ready(struct holt_script *script);
bool holt_script_has_ready(const struct holt_script *script);
/* One turn of the loop without Lua, then what is ready. With `wait` it sleeps until there is something to do.
 * Returns false when nothing is left that could ever happen. */
bool holt_script_turn(struct holt_script *script, bool wait);

/* --- Waiting -------------------------------------------------------------------------------------- */

/* Who waits, and how it goes on. Usually embedded in a struct that the C side allocates for one call.
 * Exactly one of `finish` and `cancel` runs, once, and frees that struct. */
struct holt_wait {
  struct holt_script *script;
  struct holt_task *task; /* NULL: the main thread, which turns the loop */
  /* Runs in the coroutine when it goes on: pushes the results and returns their number; may raise. */
  int (*finish)(lua_State *L, struct holt_wait *wait);
  /* Nobody waits any more: stop what would have woken it. The wait may be woken already. No Lua here. */
  void (*cancel)(struct holt_wait *wait);
  /* Optional, set after holt_wait_init: takes the place of `cancel` when the task is canceled, and pushes
   * the `cause` of the error `canceled`. May raise, once it has freed the struct. */
  void (*abandon)(lua_State *L, struct holt_wait *wait);
  bool is_take; /* Optional: any cancel ends it, even once it is answered. Its `abandon` keeps the answer. */
  bool is_parked;
  bool is_woken;
};

/* Call this before doing anything that a later holt_wait_park shall wait for: raises `cannot_block` where Lua
 * cannot yield (inside table.sort, string.gsub, a finaliser), and `canceled` when the task has been canceled
 * meanwhile. */
void holt_wait_check(lua_State *L);
/* Whether Lua can yield here, or the loop be turned: else holt_wait_check raises `cannot_block`. */
bool holt_wait_is_possible(lua_State *L);
/* From now on nothing may wait; each call with true needs one with false, on every way out. */
void holt_wait_forbid(struct holt_script *script, bool is_forbidden);
bool holt_wait_is_forbidden(const struct holt_script *script);
/* Whether holt_wait_check would raise `canceled`: for calls that wait only now and then. */
bool holt_wait_is_canceled(lua_State *L);
/* Call this before taking something that a cancel must not lose, also if the take need not wait: raises a
 * forced cancel. */
void holt_wait_check_take(lua_State *L);
/* Cancel the running task at its next wait. Pops a function, which is called just before that error is
 * raised, and not if the task ends first. */
void holt_wait_cancel_next(lua_State *L);
void holt_wait_init(struct holt_wait *wait, lua_State *L, int (*finish)(lua_State *, struct holt_wait *),
                    void (*cancel)(struct holt_wait *));
/* The last act of a function called by Lua: `return holt_wait_park(L, wait)`. */
int holt_wait_park(lua_State *L, struct holt_wait *wait);
/* The answer is there. From anywhere, callbacks of the env included; again is harmless until `finish` has
 * run. */
void holt_wait_wake(struct holt_wait *wait);
/* The same, also for a wait that is woken already, and its task runs before any other that is ready. */
void holt_wait_wake_first(struct holt_wait *wait);

/* --- Tasks ---------------------------------------------------------------------------------------- */

/* What a coroutine of the pool is to run. All get the `arg` of the task. */
struct holt_job {
  /* Pushes a function and its arguments, in the coroutine; returns the number of arguments. May raise. What
   * was put on holt_task_stack before lies at 2 and up (1 is taken): it may be the function and the
   * arguments. */
  int (*push)(lua_State *L, void *arg);
  /* The task parked for the first time. No Lua here. May be NULL. */
  void (*parked)(void *arg, struct holt_task *task);
  /* The task ended. Success: its `count` results are on top of `co`. Failure: one value is there, a table
   * { value = what was raised, traceback = text }, a plain string when memory was out, nil when it was
   * canceled before its first run or the script closes. Not in a protected call: whatever may raise goes
   * through holt_lua_call. Afterwards the coroutine returns to the pool, unless this calls holt_task_keep. */
  void (*ended)(void *arg, struct holt_task *task, lua_State *co, bool ok, int count);
  /* May be NULL. The function has returned without ever parking, and not `nil, err`; its results are dropped.
   * True, in place of `ended`: `arg` now stands for another task, which begins at once in the same coroutine
   * and so saves a switch. False: `ended` follows. No Lua here. */
  bool (*next)(void *arg);
  bool is_lasting; /* Its tasks go on while an exit waits. */
};

enum holt_task_state {
  HOLT_TASK_NEW,     /* waits for its first run */
  HOLT_TASK_RUNNING, /* now, or about to go on */
  HOLT_TASK_PARKED,
  HOLT_TASK_ENDED
};

/* Make a task that starts with the next holt_script_run_ready. `job` must outlive it. The task is borrowed,
 * valid until its `ended` has returned. NULL when memory is out. */
struct holt_task *holt_task_new(struct holt_script *script, const struct holt_job *job, void *arg);
/* Make one and run it at once; only from the scheduler (a source, or between turns). Returns the state it is
 * in afterwards, or HOLT_ENOMEM when there was no memory. */
int holt_task_run(struct holt_script *script, const struct holt_job *job, void *arg);
/* The task works for the handler of a request, whose caller waits until this time of the loop. A forced
 * cancel ends that. */
void holt_task_set_reply_by(struct holt_task *task, uint64_t reply_by_ms);
/* The time until then; 0 after it, or if none is set. */
uint64_t holt_task_reply_left_ms(const struct holt_task *task);
/* Raise `canceled` in it where it is parked, even if that wait has been answered. A task that is in no wait
 * runs up to its next park or take. The task must not have ended. */
void holt_task_force_cancel(struct holt_task *task);
/* Whether a task that is ready to run has been canceled. */
bool holt_script_has_undelivered_cancel(const struct holt_script *script);
/* If `canceled` ends this task, its failure has an empty traceback. */
void holt_task_expect_cancel(struct holt_task *task);
/* Raise `canceled` in it where it is parked; if that wait has been answered, at the next one. Before its
 * first run it ends without running. */
void holt_task_cancel(struct holt_task *task);
/* The same for callers without a reference to the task: by the serial of its run. False: it has ended. */
uint64_t holt_task_serial(const struct holt_task *task);
bool holt_task_cancel_by_serial(struct holt_script *script, uint64_t serial);
/* Whether the task of that number has not ended. */
bool holt_task_is_live(struct holt_script *script, uint64_t serial);
enum holt_task_state holt_task_state(const struct holt_task *task);
bool holt_task_has_parked(const struct holt_task *task);

/* Wakes `wait` each time that `task` is resumed. The waiting code goes on after that step of the task. */
struct holt_task_observer {
  struct holt_list node;
  const void *task; /* It is only compared, so the task may have ended. */
  struct holt_wait *wait;
};
/* `observer` is borrowed until the caller removes its `node` from the list. */
void holt_task_observe(struct holt_script *script, struct holt_task_observer *observer);

/* The task that runs now, NULL on the main thread. */
struct holt_task *holt_task_current(const struct holt_script *script);
const struct holt_job *holt_task_job(const struct holt_task *task);
void *holt_task_arg(const struct holt_task *task);
/* For an `arg` that must outlive the call that ran the task: set it from within `parked`. */
void holt_task_set_arg(struct holt_task *task, void *arg);
/* The coroutine's stack, to be filled before the first run (see push), or read while it is kept. */
lua_State *holt_task_stack(const struct holt_task *task);
/* From within `ended`: keep the coroutine with its results until holt_task_release. */
void holt_task_keep(struct holt_task *task);
void holt_task_release(struct holt_task *task);
/* The tasks that binding/script/task.c has begun and that have not ended. */
#define HOLT_TASKS_MAX 250000 /* 1.7 KB each */
struct holt_limit *holt_script_tasks(struct holt_script *script);
/* Tasks that have not ended, handlers included. */
size_t holt_script_task_count(const struct holt_script *script);

/* --- The watchdog --------------------------------------------------------------------------------- */

/* A piece of Lua that runs long holds the loop. Once it has for a tick (50 ms, see holt_watch_set), a hook
 * interrupts it and turns the loop without Lua: callbacks run, heartbeats and acknowledgements leave, what is
 * for Lua is queued, nothing is applied (holt_env_turn_held); again at every tick. Not interrupted: a long
 * call of a C function, a finaliser, coroutines resumed by a coroutine.resume that was there before ours.
 * Where the env has no tick (sim), nothing of this happens. */

/* How often, 0 for the default; and after how long it is told that a run (a task, a handler, the main thread
 * between two turns) holds the loop: once a run, as a warning in the log at once, and to the function of
 * holt_watch_on_slow when the run is over. 0: not told. On the main thread of plain Lua the watch begins
 * here, and rests when the loop has nothing left to do. */
void holt_watch_set(struct holt_script *script, uint64_t tick_ms, uint64_t limit_ms);
/* A call of ours that holds the loop once, such as an opening, is over: it is not told, what comes is. */
void holt_watch_excuse(struct holt_script *script);
/* If the running task computes after `deadline_ms` (of holt_env_clock_ns; 0: none), `canceled` is raised in
 * it, and again each second; never within holt's own Lua. Returns whether its former deadline has done so. */
bool holt_watch_limit(struct holt_script *script, uint64_t deadline_ms);
/* Call the Lua function on top of L's stack, which is popped: f(where, seconds), where is "file:line". It
 * must not wait. */
void holt_watch_on_slow(lua_State *L);
/* Pop a function f(where), which is asked at each tick while a task holds the loop, and must not wait. If it
 * returns true, the task ends with `canceled`, even if it catches errors. */
void holt_watch_abort_if(lua_State *L);

struct holt_watch_counts {
  uint64_t slow;       /* runs that were told */
  uint64_t longest_ns; /* the longest of them */
  uint64_t turns;      /* turns of the loop from within a run */
};
void holt_watch_counts(const struct holt_script *script, struct holt_watch_counts *out);

/* Somebody wants the process to end (`why`, a static text such as "SIGTERM"); NULL: it is being dealt with.
 * Code that still blocks the loop a second later is ended by an error (`canceled`), or at once on a second
 * request. Requests within half a second count as one, because timeout(1) sends its signal to a program and
 * to its process group. If the code catches the error, it is raised again at every tick. After five seconds,
 * or on the third request, the process ends with code 1. Call it from anywhere, callbacks of the env
 * included. */
void holt_script_interrupt(struct holt_script *script, const char *why);
/* The process ends, for that reason (static): whatever holds the loop for a second from now on is ended in
 * the same way. */
void holt_script_end(struct holt_script *script, const char *why);
/* Ask the Lua function on top of L's stack, which is popped, before such an error: f(seconds since
 * holt_script_end) returns for how many seconds after that end the running task may compute. The five seconds
 * come that much later, too. It runs in the middle of the task, and must not wait. A second request ends the
 * grace. */
void holt_script_on_grace(lua_State *L);
/* Pop a function. If Lua holds the loop after holt_script_end, it is called once, in the middle of that
 * code. It must not wait. */
void holt_script_on_ending(lua_State *L);
/* Whether such an error has been raised. */
bool holt_script_was_interrupted(const struct holt_script *script);
/* Whether such an error has been raised in the running task since that task last called this. */
bool holt_script_take_interruption(struct holt_script *script);

/* --- Sources of work ------------------------------------------------------------------------------ */

/* Somebody with a queue of its own, such as a node with events for its handlers. The owner keeps the memory,
 * and takes it out of the scheduler before freeing it, but never within `run`. */
struct holt_script_source {
  struct holt_list node;
  /* Do a bounded piece of work (holt_task_run …) between turns. True: there is more, call again next time. */
  bool (*run)(struct holt_script *script, struct holt_script_source *source);
  bool is_midway;  /* The owner sets it while an exit would cut its work in two. It then runs once more. */
  bool is_lasting; /* The owner sets it if the source is to run while an exit waits. */
};
void holt_source_init(struct holt_script_source *source,
                      bool (*run)(struct holt_script *, struct holt_script_source *));
/* There is work. From anywhere, callbacks included; again is harmless. */
void holt_source_ready(struct holt_script *script, struct holt_script_source *source);
void holt_source_remove(struct holt_script_source *source);

/* Call the Lua function on top of L's stack, which is popped, after the first turn that comes `delay_ms` from
 * now or later. It neither wakes the loop nor keeps it alive, and must not wait. A script has one chore: this
 * one replaces the one that is planned. May raise. */
void holt_script_plan_chore(lua_State *L, uint64_t delay_ms);
/* Run the chore now, if one is planned: for a caller that needs what it may free. Not within a callback. */
void holt_script_run_chore(struct holt_script *script);

/* --- Calls and errors ----------------------------------------------------------------------------- */

/* The one door from C to Lua outside tasks: runs `body` protected (it pushes, calls, looks at results; may
 * raise, cannot wait). Returns 0, or HOLT_ESCRIPT with message and traceback in `err` (may be NULL). */
int holt_lua_call(struct holt_script *script, void (*body)(lua_State *L, void *arg), void *arg,
                  struct holt_err *err);

/* Tell the script's error sink of a failure: `co` is a task's coroutine with the failure value of `ended` on
 * top; `what` names what failed ("handler of 'a.b'"), `owner_ref` is a registry reference or LUA_NOREF.
 * Returns whether the failure is unhandled: no listener has heard it, and the work is not tried again. */
bool holt_script_report(struct holt_script *script, lua_State *co, const char *what, int owner_ref);
/* The sink is the Lua function on top of L's stack, which is popped: sink(err, traceback, what, owner). It
 * must not wait, and returns whether the failure is unhandled. Without one the failure becomes a log line. */
void holt_script_set_sink(lua_State *L);
/* Count an unhandled failure that no caller gets. With one, a script that ends by itself has failed. */
void holt_script_count_failure(struct holt_script *script);
/* A counted failure has reached a caller after all, such as a task that joins late. */
void holt_script_uncount_failure(struct holt_script *script);
uint64_t holt_script_failure_count(const struct holt_script *script);

/* The hooks for failures that do not go to the sink are the table on top of L's stack, which is popped:
 * returned(err, what), as_returned(value), for_caller(err), joined(err, traceback, what) and unsendable(err).
 * While it has a string `inner_traceback`, a failed task's traceback continues that. No hook may wait. */
void holt_script_set_failure_hooks(lua_State *L);
/* As holt_script_report, for a task whose failure goes to the task that joins it. */
void holt_script_note_joined(struct holt_script *script, lua_State *co, const char *what);
/* Whether the `count` results on top of `co` begin with `nil, err`. */
static inline bool holt_lua_has_failed(lua_State *co, int count) {
  return count >= 2 && lua_isnil(co, -count) && !lua_isnil(co, 1 - count);
}
/* A function without a caller has returned `nil, err`; its `count` results are on top of `co`. `what` names
 * it; NULL: the record of the task that has just ended does. */
void holt_script_log_failure(struct holt_script *script, lua_State *co, int count, const char *what);
/* A value could not be sent or stored, with the error on top of L's stack, which stays there. It is logged
 * with the script's line if the value is the cause. May raise. */
void holt_lua_note_unsendable(lua_State *L);
/* Replace the error at `at`, which a handler has returned, by the one for its caller. May raise. */
void holt_lua_pass_error(lua_State *L, int at);
/* Whether the raised value on top is the error of a read or lock, which counts as returned by the handler
 * that it ends. If so, its returned form takes its place. May raise. */
bool holt_lua_to_returned(lua_State *L);

/* Push a text for the raised value at `at`: for a table its message and code, or its fields if it has
 * neither. Runs its __tostring in a protected call. Raises only when memory is out. */
void holt_lua_push_text(lua_State *L, int at);
/* Push what was raised and its traceback, two values, for the failure value of `ended` on top of `co`, which
 * stays there. May raise (memory). */
void holt_lua_push_failure(lua_State *L, lua_State *co);
/* Push the error table { code, message } of `err`. May raise (memory). */
void holt_lua_push_err(lua_State *L, const struct holt_err *err);
/* Push nil and the error table; returns 2, so that `return holt_lua_fail(L, &err)` reads well. */
int holt_lua_fail(lua_State *L, const struct holt_err *err);
/* The same from a code alone. */
int holt_lua_fail_code(lua_State *L, int code);
/* Raise an error table (an expected failure where there is no way to return it). */
int holt_lua_raise(lua_State *L, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Set the metatable of error tables on the table on top. */
void holt_lua_mark_err(lua_State *L);
/* Make `finalize` the __gc of the metatable on top. It runs only for a userdata that has this metatable: a
 * script that calls __gc with another value gets an error. May raise (memory). */
void holt_lua_set_finalizer(lua_State *L, lua_CFunction finalize);
/* A finite number of seconds, not negative, as milliseconds (rounded up); raises a misuse error otherwise. */
uint64_t holt_lua_check_seconds(lua_State *L, int index);
/* The same for the time-out of the call `what`: { timeout = seconds }, the seconds alone, or nothing. A table
 * at `index`, which is positive, is replaced by its seconds. */
uint64_t holt_lua_opt_timeout(lua_State *L, int index, const char *what, uint64_t default_ms);

/* --- Ending --------------------------------------------------------------------------------------- */

/* The script asked to end (holt.exit): whoever turns it stops after this turn. */
void holt_script_exit(struct holt_script *script, int code);
/* After holt_script_exit: only lasting tasks begin or go on, even in the present turn. */
void holt_script_halt(struct holt_script *script);
bool holt_script_is_exiting(const struct holt_script *script, int *code);
/* Pop a function, and run it in a lasting task. An exit waits for that task, and only lasting tasks run
 * meanwhile. If the function returns true, an exit code of 0 becomes 1. While there is such a task, a further
 * function is ignored. May raise. */
void holt_script_linger(lua_State *L);
/* Whether an exit waits for that task. holt_script_turn does not return meanwhile. */
bool holt_script_is_lingering(const struct holt_script *script);
/* Pop `count` values, a function and its arguments, and run it in a lasting task. It has no handle, and must
 * call no code of the script. May raise. */
#define HOLT_LASTING_VALUES_MAX 8
void holt_script_go_lasting(lua_State *L, int count);
/* Whether the tasks that Lua starts now are to be lasting ones. The setter returns the former value. */
bool holt_script_starts_lasting(const struct holt_script *script);
bool holt_script_set_starts_lasting(struct holt_script *script, bool starts_lasting);

#endif /* HOLT_SCRIPT_SCRIPT_H */
