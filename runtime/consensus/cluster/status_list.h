/* status_list.h - the fields of a cluster's status. The list makes both struct holt_cluster_status and the
 * table that scripts get. See docs/internals/recipes.md. */
#ifndef HOLT_CLUSTER_STATUS_LIST_H
#define HOLT_CLUSTER_STATUS_LIST_H

/* FIELD(type, member, key, form) is a member of the struct, with its key and form in the Lua table.
 * TEXT(size, member, key) is an array of so many chars, in the form `text`. The forms are:
 *
 *   integer, boolean   the value
 *   nonzero            an integer, which is absent if 0
 *   hex                16 digits, which are absent if 0
 *   seconds            a number of seconds, from milliseconds
 *   text               a string, which is absent if empty */
#define HOLT_CLUSTER_STATUS_FIELDS(FIELD, TEXT)                                                              \
  TEXT(HOLT_NAME_MAX + 1, name, "name")                                                                      \
  FIELD(uint64_t, cluster_id, "id", hex)    /* 0: none yet */                                                \
  FIELD(uint64_t, member_id, "member", hex) /* 0: none yet */                                                \
  /* "empty", "forming", "joining", "member", "left", "failed"; "connecting", "client" */                    \
  FIELD(const char *, state, "state", text)                                                                  \
  /* "follower", "candidate", "leader", "learner", "none"; "client" */                                       \
  FIELD(const char *, role, "role", text)                                                                    \
  FIELD(const char *, disk, "disk", text) /* "none" (in memory), "ok", "full", "failed" */                   \
  TEXT(400, problem, "problem") /* why it is in no cluster, or who is connected that should not; "" */       \
  TEXT(HOLT_NAME_MAX + 1, leader, "leader") /* "" when none is known */                                      \
  FIELD(uint64_t, term, "term", integer)                                                                     \
  FIELD(uint64_t, commit, "commit", integer)                                                                 \
  FIELD(uint64_t, applied, "applied", integer)                                                               \
  FIELD(uint64_t, first, "first", integer)                                                                   \
  FIELD(uint64_t, last, "last", integer)                                                                     \
  FIELD(uint64_t, snapshot_index, "snapshot", integer)                                                       \
  FIELD(uint64_t, log_bytes, "log_bytes", integer)                                                           \
  FIELD(uint64_t, state_hash, "state_hash", hex)                                                             \
  FIELD(bool, has_quorum, "quorum", boolean)                                                                 \
  FIELD(uint64_t, no_quorum_ms, "no_quorum", seconds)        /* for how long there has been none */          \
  FIELD(size_t, pending, "pending", integer)                 /* operations and reads under way here */       \
  TEXT(HOLT_NAME_MAX + 1, via, "via")                        /* the member that serves this client; "" */    \
  FIELD(uint64_t, session, "session", nonzero)               /* of this client; 0: none */                   \
  FIELD(size_t, clients, "clients", integer)                 /* connected to this member */                  \
  FIELD(size_t, client_sessions, "client_sessions", integer) /* in the whole cluster */

#endif /* HOLT_CLUSTER_STATUS_LIST_H */
