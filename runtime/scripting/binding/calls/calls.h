/* calls.h - the binding of requests and replies, for the node that assembles it. */
#ifndef HOLT_BINDING_CALLS_CALLS_H
#define HOLT_BINDING_CALLS_CALLS_H

#include "scripting/binding/base/node.h"

/* Each adds the functions of its file to the table on top. */
void holt__binding_calls(lua_State *L);
void holt__binding_services(lua_State *L);

/* call.c */
void holt__calls_init(struct lua_node *node);
void holt__calls_shut(struct lua_node *node);
void holt__answers_run(struct lua_node *node);
void holt__answers_drop(struct lua_node *node);

/* serve.c */
void holt__services_init(struct lua_node *node);
void holt__services_close(struct lua_node *node);
/* Borrowed. The caller sets its maximum. */
struct holt_limit *holt__services_limit(struct lua_node *node);
/* The subjects that this node offers to others, borrowed during each call. */
void holt__services_each(const struct lua_node *node, void (*cb)(void *arg, const char *subject), void *arg);
bool holt__requests_run(struct lua_node *node); /* true: more is left */
/* Add the requests that wait to the backlogs of their records. */
void holt__requests_count(struct lua_node *node);
bool holt__handles_request(const struct holt_task *task);
/* Push the table of holt.event(). False, and nothing is pushed, when `task` handles no request. */
bool holt__request_event(lua_State *L, const struct holt_task *task);

/* Whether a subject is one of holt's diagnostics, which must work at a member that lags. */
bool holt__is_diagnostic(const char *subject);

#endif /* HOLT_BINDING_CALLS_CALLS_H */
