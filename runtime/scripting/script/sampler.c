/* sampler.c - see sampler.h. */
#include "scripting/script/sampler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "scripting/script/script_impl.h"

enum { FRAMES_MAX = 64, NAME_BYTES = 120, NUMBER_BYTES = 16, FULL_BYTES = 2 << 20, LIMIT_BYTES = 4 << 20 };

struct stack {
  uint64_t samples;
  char text[];
};

struct draft {
  size_t length;
  size_t leaf_length; /* Up to the end of the innermost function. */
  char text[NUMBER_BYTES + FRAMES_MAX * (2 * (1 + NAME_BYTES) + NUMBER_BYTES)];
};

/* A long name keeps its end. No name can contain a separator. */
static void add_name(struct draft *draft, char separator, const char *name) {
  size_t length = strlen(name);
  if (length > NAME_BYTES) name += length - NAME_BYTES;
  draft->text[draft->length++] = separator;
  for (; *name != '\0'; name++)
    draft->text[draft->length++] = (char)(*name == ';' || *name == '\t' ? '?' : *name);
}

static void add_line(struct draft *draft, const char *prefix, int line) {
  draft->length += (size_t)snprintf(draft->text + draft->length, NUMBER_BYTES, "%s%d", prefix, line);
}

static void describe(struct draft *draft, lua_State *L) {
  lua_Debug at;
  for (int level = 0; level < FRAMES_MAX && lua_getstack(L, level, &at); level++) {
    if (!lua_getinfo(L, "Sln", &at) || at.what[0] == 'C') continue;
    if (draft->length == 0) add_line(draft, "", at.currentline);
    add_name(draft, ';', at.name != NULL ? at.name : "");
    add_name(draft, '\t', at.source[0] == '@' ? at.source + 1 : at.short_src);
    add_line(draft, ":", at.linedefined);
    if (draft->leaf_length == 0) draft->leaf_length = draft->length;
  }
  HOLT_ASSERT(draft->length < sizeof draft->text);
}

/* Returns NULL if the stack is new and the sampler has more than `limit_bytes`. */
static struct stack *intern(struct holt__sampler *sampler, const char *text, size_t length,
                            size_t limit_bytes) {
  uint64_t hash = holt_hash_bytes(0, text, length);
  struct stack *stack = holt_map_get(&sampler->stacks, hash);
  if (stack != NULL || sampler->bytes > limit_bytes) return stack;
  stack = holt_alloc(sizeof *stack + length + 1);
  memcpy(stack->text, text, length);
  sampler->bytes += sizeof *stack + length + 1;
  holt_map_set(&sampler->stacks, hash, stack);
  return stack;
}

void holt__sampler_take(struct holt_script *script, lua_State *L) {
  struct holt__sampler *sampler = &script->sampler;
  HOLT_ASSERT(sampler->due_ns != 0);
  uint64_t late_ms = (holt_env_clock_ns(script->env) - sampler->due_ns) / 1000000;
  struct draft draft;
  draft.length = draft.leaf_length = 0;
  draft.text[0] = '\0';
  if (L != NULL) describe(&draft, L);
  struct stack *stack = intern(sampler, draft.text, draft.length, FULL_BYTES);
  if (stack == NULL) stack = intern(sampler, draft.text, draft.leaf_length, LIMIT_BYTES);
  if (stack == NULL) stack = intern(sampler, "", 0, SIZE_MAX);
  stack->samples += 1 + late_ms / HOLT_SAMPLE_MS; /* A long call of C delays the sample. */
  sampler->due_ns = 0;
}

void holt__sampler_hook(lua_State *L, lua_Debug *event) {
  (void)event;
  struct holt_script *script = holt_script_find(L);
  if (script == NULL) return; /* A finaliser has resumed a coroutine while the state closes. */
  lua_State *running = script->watch.running;
  script->watch.running = NULL; /* The tick must not see a hook that is half set. */
  if (lua_gethook(L) == holt__sampler_hook) lua_sethook(L, NULL, 0, 0);
  if (script->sampler.due_ns != 0) holt__sampler_take(script, L);
  if (running != NULL) holt__watch_leave(script, running); /* The tick may have stopped meanwhile. */
}

/* Another hook stays in place. Then the sample is taken by that hook, or when the coroutine stops running. */
bool holt__sampler_tick(struct holt_script *script) {
  struct holt__sampler *sampler = &script->sampler;
  lua_State *L = script->watch.running;
  uint64_t now_ns = holt_env_clock_ns(script->env);
  if (L != NULL) {
    if (sampler->due_ns == 0) sampler->due_ns = now_ns;
    /* After a tail call of C, the caller has no further instruction: only the return shows it. */
    if (lua_gethook(L) == NULL) lua_sethook(L, holt__sampler_hook, LUA_MASKCOUNT | LUA_MASKRET, 1);
  }
  if (now_ns - sampler->watched_ns < script->watch.tick_ms * 1000000) return false;
  sampler->watched_ns = now_ns;
  return true;
}

void holt_sampler_reset(struct holt_script *script, bool is_on) {
  struct holt__sampler *sampler = &script->sampler;
  uint64_t hash;
  void *stack;
  sampler->is_on = false;
  sampler->due_ns = 0;
  for (size_t cursor = 0; holt_map_next(&sampler->stacks, &cursor, &hash, &stack);) free(stack);
  holt_map_free(&sampler->stacks);
  sampler->bytes = 0;
  sampler->is_on = is_on;
  holt__watch_start(script);
}

void holt_sampler_push(lua_State *L) {
  struct holt__sampler *sampler = &holt_script_of(L)->sampler;
  uint64_t hash;
  void *value;
  lua_newtable(L);
  for (size_t cursor = 0; holt_map_next(&sampler->stacks, &cursor, &hash, &value);) {
    const struct stack *stack = value;
    lua_pushinteger(L, (lua_Integer)stack->samples);
    lua_setfield(L, -2, stack->text);
  }
}
