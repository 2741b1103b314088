/* record.c - counting and measuring the calls of handlers. */
#include "scripting/script/record.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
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

void holt_record_leave_parked(struct holt_script *script, const struct holt_record *record,
                              const void *address) {
  if (record == NULL || record->running == 0) return;
  HOLT_LIST_EACH(&script->live, at, next) {
    struct holt_task *task = HOLT_CONTAINER(at, struct holt_task, live);
    if (task != address) continue;
    if (task->records.depth > 0 && holt_record_of_task(task) == record->id) pop(task);
    return;
  }
}

void holt__record_end(struct holt_task *task) {
  if (task->records.depth > 0)
    task->records.last_id = task->records.calls[task->records.depth - 1].record->id;
  while (task->records.depth > 0) pop(task);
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
