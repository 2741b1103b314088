/* journals.h - the binding of journals, for the node that assembles it. */
#ifndef HOLT_BINDING_JOURNAL_JOURNALS_H
#define HOLT_BINDING_JOURNAL_JOURNALS_H

#include "scripting/binding/base/node.h"

void holt__journals_init(struct lua_node *node);
/* The journal has entries behind those that were told: the calls that wait for them look again. */
void holt__journals_told(struct lua_node *node, const struct holt_journal *about);
void holt__journals_shut(struct lua_node *node);

/* Pushes a list of the two hashes that prove a fork. */
void holt__push_proof(lua_State *L, const uint8_t proof[2][32]);

#endif /* HOLT_BINDING_JOURNAL_JOURNALS_H */
