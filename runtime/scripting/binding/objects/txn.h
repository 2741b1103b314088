/* txn.h - the draft of a transaction as Lua holds it; for txn.c and the files txn_*.c.
 *
 * The userdata owns all memory, so a codec may raise at any point. A codec may also use the draft, so no
 * pointer into its lists is held across one. A value of Lua that belongs to an object, a condition or an
 * operation is its *note*, in a list among the user values. A *place* is the number of an object, from 1.
 *
 * These functions expect the draft at index 1 of the stack, and the metatable of boxes as upvalue 1. Indexes
 * are positive. They may raise, and may leave values on the stack. */
#ifndef HOLT_BINDING_OBJECTS_TXN_H
#define HOLT_BINDING_OBJECTS_TXN_H

#include "scripting/binding/objects/draft.h"

enum notes { HANDLES = 1, CONDITION_NOTES, OP_NOTES };

struct lua_draft {
  const char
      *mark; /* &holt__txn_mark until it is collected. Checking it is cheaper than fetching the metatable. */
  const struct lua_node *node; /* Only compared, never followed. */
  struct draft draft;
  unsigned reset_count;
  bool is_in_body;
  bool is_too_large; /* The body has passed the limit of a command, so nothing of it may be sent. */
  bool has_lease, has_receipts, has_put;
  bool is_remote;           /* Its node is a client, whose reads wait. */
  bool has_noted_condition; /* An expectation is one. */
};

extern const char holt__txn_mark;
extern const luaL_Reg holt__txn_building[];

/* NULL if the value is no draft. */
struct lua_draft *holt__txn_test(lua_State *L, int index);
struct lua_draft *holt__txn_check(lua_State *L);
void holt__txn_push_note(lua_State *L, enum notes notes, size_t id);
/* The key or value at `index` as bytes, valid until the next use of a codec. */
struct holt_buf holt__txn_encode(lua_State *L, const struct lua_draft *self, const struct lua_object *codecs,
                                 int index, bool is_key);

/* Find or add the object of the handle at `index`, and return its number. `kinds` has a bit for each allowed
 * kind. `out` is borrowed from the handle. -1: Lua must check the handle, or the draft is full. */
int holt__txn_enter(lua_State *L, struct lua_draft *self, int index, unsigned kinds, bool is_checked,
                    struct lua_object **out);
/* Set the key at `at` to the value behind it. Returns the key. */
struct draft_span holt__txn_set(lua_State *L, struct lua_draft *self, uint8_t object,
                                const struct lua_object *codecs, int at);
/* Put the item at `at` by an operation of this type, and push the receipt. Returned: the operation, whose
 * arguments the caller fills in; valid until the next one is added. */
struct draft_op *holt__txn_put(lua_State *L, struct lua_draft *self, uint8_t object,
                               const struct lua_object *codecs, int at, lua_Integer type);
/* Require the lease of the job at index `job`. */
void holt__txn_lease(lua_State *L, struct lua_draft *self, uint8_t object, int job, uint64_t number,
                     uint64_t fence);
/* The value at index `note` describes the last condition, for the error if it does not hold. */
void holt__txn_note_condition(lua_State *L, struct lua_draft *self, int note);
/* Remove an entry. `key` is copied. */
void holt__txn_remove(lua_State *L, struct lua_draft *self, uint8_t object, struct holt_buf key);

/* txn_methods.c */
int holt__l_txn_method(lua_State *L);

/* txn_ids.c */
int holt__l_txn_name_puts(lua_State *L);
int holt__l_txn_has_unnamed_put(lua_State *L);
int holt__l_is_key_reusable(lua_State *L);

#endif /* HOLT_BINDING_OBJECTS_TXN_H */
