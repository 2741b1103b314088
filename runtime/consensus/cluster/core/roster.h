/* roster.h - the sessions of clients: a part of the replicated state.
 *
 * A session is named by the index of the entry that opened it (thesis 6.3). So a request to open that comes
 * late, after the client has gone, opens another one, under which no operation of that client is applied.
 * Pure.
 */
#ifndef HOLT_CLUSTER_CORE_ROSTER_H
#define HOLT_CLUSTER_CORE_ROSTER_H

#include "consensus/cluster/core/model.h"
#include "consensus/raft/sessions.h"
#include "net/link/link.h"
#include "objects/collections/collections.h"

struct holt__enrolled {
  uint64_t session, id;
  bool has_subscribed; /* a command of it has named an emitter first: its subscriptions go with it */
  char name[HOLT_NAME_MAX + 1];
};

/* Zero-initialised is empty. */
struct holt__roster {
  struct holt_sessions sessions;
  struct holt_map by_session, by_id;
  struct holt_tree by_name; /* Its keys are the name, a zero byte and the id u64. */
  uint64_t hash;            /* of the enrolled */
  uint64_t closes;          /* so far, here */
};

void holt__roster_free(struct holt__roster *roster);
/* Open a session for the client `id`, or find the one that it has. HOLT_EINVAL: the id is none, or that of
 * another name; HOLT_ELIMIT. */
int holt__roster_open(struct holt__roster *roster, uint64_t index, uint64_t id, const char *name,
                      uint64_t *session);
/* A command of the session was applied. */
void holt__roster_note(struct holt__roster *roster, uint64_t session, struct holt_buf command);
void holt__roster_close(struct holt__roster *roster, uint64_t session, struct holt_collections *collections,
                        uint64_t index);
/* The same roster gives the same bytes. Decode into an empty one; HOLT_EPROTOCOL: malformed. */
void holt__roster_encode(const struct holt__roster *roster, struct holt_writer *out);
int holt__roster_decode(struct holt__roster *roster, struct holt_reader *in);

#endif /* HOLT_CLUSTER_CORE_ROSTER_H */
