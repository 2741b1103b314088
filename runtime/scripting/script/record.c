/* record.c - counting and measuring the calls of handlers. */
#include "scripting/script/record.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/log.h"
#include "base/mem.h"
#include "scripting/script/script_impl.h"

#define EXACT_SLICES 256     /* The first slices of a handler are all measured. */
#define FREQUENT_NS  4000000 /* A handler whose slices follow each other more closely is sampled. */
#define GAP_BITS     6       /* Samples are 1 to 64 slices apart. */

struct holt_record *holt_record_new(lua_Integer id) {
  struct holt_record *record = holt_alloc(sizeof *record);
  record->id = id;
  record->refs = 1;
  holt_list_init(&record->parked);
  return record;
}

static inline void free_if_unused(struct holt_record *record) {
  if (record->refs == 0 && record->running == 0) free(record);
}

void holt_record_assign(struct holt_record **slot, struct holt_record *record) {
  struct holt_record *former = *slot;
  if (record != NULL) record->refs++;
  *slot = record;
  if (former == NULL) return;
  HOLT_ASSERT(former->refs > 0);
  former->refs--;
  free_if_unused(former);
}

/* A state of plain Lua does not use our allocator, so only its growth is known. */
static uint64_t allocated_bytes(const struct holt_script *script) {
  if (!script->owns_env) return script->memory.bytes + script->memory.freed_bytes;
  struct holt_memory memory;
  holt_script_memory(script, &memory);
  return memory.bytes;
}

/* End the measurement under way, and begin one for `call` unless it is NULL. */
static HOLT_NOINLINE void measure(struct holt_script *script, struct holt_record_call *call) {
  struct holt_record_meter *meter = &script->meter;
  uint64_t now_ns = holt_env_clock_ns(script->env), bytes = allocated_bytes(script);
  if (meter->call != NULL) {
    struct holt_record *record = meter->call->record;
    record->busy_ns += (now_ns - meter->since_ns) * meter->call->weight;
    if (bytes > meter->since_bytes) record->bytes += (bytes - meter->since_bytes) * meter->call->weight;
  }
  meter->call = call;
  meter->since_ns = now_ns;
  meter->since_bytes = bytes;
}

/* The gaps come from a hash, so they follow no period of the input and take nothing from the env's chance. */
static HOLT_NOINLINE void sample(struct holt_script *script, struct holt_record_call *call) {
  struct holt_record *record = call->record;
  call->weight = (unsigned)(record->slices - record->last_sample);
  record->last_sample = record->slices;
  record->next_sample = record->slices + 1;
  measure(script, call);
  uint64_t interval_ns = (script->meter.since_ns - record->sampled_ns) / call->weight;
  record->sampled_ns = script->meter.since_ns;
  if (record->slices >= EXACT_SLICES && interval_ns < FREQUENT_NS)
    record->next_sample += (record->slices * record->slices * 0x9e3779b97f4a7c15ULL) >> (64 - GAP_BITS);
}

static HOLT_INLINE void begin_slice(struct holt_script *script, struct holt_record_call *call) {
  call->weight = 0;
  if (++call->record->slices >= call->record->next_sample)
    sample(script, call);
  else if (script->meter.call != NULL)
    measure(script, NULL);
}

void holt__record_switch(struct holt_script *script, struct holt_task *task) {
  if (task != NULL && task->records.depth > 0)
    begin_slice(script, &task->records.calls[task->records.depth - 1]);
  else if (script->meter.call != NULL)
    measure(script, NULL);
}

bool holt_record_enter(struct holt_script *script, struct holt_record *record) {
  struct holt_task *task = script->current;
  if (record == NULL || task == NULL || task->records.depth == HOLT_RECORD_DEPTH) return false;
  struct holt_record_call *call = &task->records.calls[task->records.depth++];
  call->record = record;
  call->has_parked = false;
  record->running++;
  record->calls++;
  begin_slice(script, call);
  return true;
}

static HOLT_INLINE void pop(struct holt_task *task) {
  struct holt_record_call *call = &task->records.calls[--task->records.depth];
  if (task->script->meter.call == call) measure(task->script, NULL);
  if (call->has_parked) holt_list_remove(&call->of_record);
  call->record->running--;
  free_if_unused(call->record);
}

void holt_record_leave(struct holt_script *script, const struct holt_record *record) {
  struct holt_task *task = script->current;
  unsigned depth = task == NULL ? 0 : task->records.depth;
  while (depth > 0 && task->records.calls[depth - 1].record != record) depth--;
  if (depth == 0) return;
  task->records.last_id = holt_record_of_task(task);
  while (task->records.depth >= depth) pop(task);
  if (depth > 1) holt__record_switch(script, task);
}

/* NULL: no task that has not ended is at this address. */
static struct holt_task *find_task(struct holt_script *script, const void *address) {
  if (address == script->current) return script->current;
  HOLT_LIST_EACH(&script->live, at, next) {
    struct holt_task *task = HOLT_CONTAINER(at, struct holt_task, live);
    if (task == address) return task;
  }
  return NULL;
}

void holt_record_leave_parked(struct holt_script *script, const struct holt_record *record,
                              const void *address) {
  if (record == NULL || record->running == 0) return;
  struct holt_task *task = find_task(script, address);
  if (task != NULL && task->records.depth > 0 && holt_record_of_task(task) == record->id) pop(task);
}

static char observer_key; /* The place of the observer in the registry. */

bool holt_record_observe_end(lua_State *L, const void *address) {
  struct holt_task *task = find_task(holt_script_of(L), address);
  if (task == NULL) return luaL_error(L, "internal error: this task has ended") != 0;
  lua_rawsetp(L, LUA_REGISTRYINDEX, &observer_key);
  bool is_in_try = task->records.tries > 0;
  if (is_in_try)
    task->records.is_try_observed = true;
  else
    task->records.is_task_observed = true;
  return is_in_try;
}

struct observed_end {
  struct holt_task *task;
  bool is_try;
  lua_State *failed; /* The failure is on top of it. NULL: the code has returned. */
};

static void call_observer(lua_State *L, void *arg) {
  const struct observed_end *end = arg;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &observer_key);
  lua_pushlightuserdata(L, end->task);
  lua_pushboolean(L, end->is_try);
  if (end->failed == NULL) {
    lua_pushnil(L);
  } else if (lua_istable(end->failed, -1) && lua_checkstack(end->failed, 1)) {
    lua_pushvalue(end->failed, -1);
    lua_xmove(end->failed, L, 1);
  } else { /* For want of memory the failure is only a message. */
    lua_newtable(L);
  }
  lua_call(L, 3, 1);
  if (lua_toboolean(L, -1)) end->task->is_cancel_pending = false;
}

static HOLT_COLD void tell_observer(struct holt_task *task, bool is_try, lua_State *failed) {
  struct observed_end end = {.task = task, .is_try = is_try, .failed = failed};
  struct holt_err err;
  if (is_try)
    task->records.is_try_observed = false;
  else
    task->records.is_task_observed = false;
  if (task->script->is_closing) return;
  if (holt_lua_call(task->script, call_observer, &end, &err) != 0)
    holt_log(HOLT_LOG_ERROR, "%s", err.message);
}

void holt_record_begin_try(struct holt_script *script) {
  if (script->current != NULL) script->current->records.tries++;
}

void holt_record_end_try(struct holt_script *script, lua_State *L, bool ok) {
  struct holt_task *task = script->current;
  if (task == NULL || task->records.tries == 0) return; /* Another task may resume a script's coroutine. */
  task->records.tries--;
  if (task->records.tries == 0 && task->records.is_try_observed) tell_observer(task, true, ok ? NULL : L);
}

void holt__record_end(struct holt_task *task) {
  if (task->records.depth > 0)
    task->records.last_id = task->records.calls[task->records.depth - 1].record->id;
  while (task->records.depth > 0) pop(task);
  task->records.tries = 0;
  lua_State *failed = task->has_failed || task->was_reset ? task->co : NULL;
  if (task->records.is_try_observed) tell_observer(task, true, failed);
  if (task->records.is_task_observed) tell_observer(task, false, failed);
}

void holt__record_park(struct holt_task *task) {
  for (unsigned i = 0; i < task->records.depth; i++) {
    struct holt_record_call *call = &task->records.calls[i];
    if (call->has_parked) continue;
    call->has_parked = true;
    call->parked_ms = holt_env_now_ms(task->script->env);
    holt_list_init(&call->of_record);
    holt_list_push(&call->record->parked, &call->of_record);
  }
}

lua_Integer holt_record_of_task(const struct holt_task *task) {
  if (task == NULL || task->records.depth == 0) return 0;
  return task->records.calls[task->records.depth - 1].record->id;
}

lua_Integer holt_record_of_error(const struct holt_script *script) {
  return script->current != NULL ? script->current->records.last_id : script->meter.ended_id;
}

uint64_t holt_record_oldest_ms(const struct holt_script *script, const struct holt_record *record) {
  if (holt_list_is_empty(&record->parked)) return 0;
  const struct holt_record_call *call =
      HOLT_CONTAINER(record->parked.next, struct holt_record_call, of_record);
  return holt_env_now_ms(script->env) - call->parked_ms;
}
