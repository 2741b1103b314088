
/* rights.c - what a node whose certificate has rules may do to the cluster.
 *
 * - It may not join this cluster, or is an instance: its hellos are refused, and to this node it does not
 * exist.
 * - It may not write every object: it takes part without a vote, since a member that leads decides for itself
 *   what is written. Over its link come answers, questions, and proposals that are looked at one by one; it
 *   neither removes members nor hands leadership over.
 * - All members hold a copy of all objects: reading is not narrowed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/core/shared_entry.h"
#include "consensus/cluster/peers/peers.h"
#include "net/link/rights.h"
#include "net/link/role.h"
#include "objects/jobs/produce.h"
#include "objects/jobs/reach.h"

#define EVERY_OBJECT ">"
#define HEAD_BYTES   34 /* of a message of the raft: type u8, flags u8, cluster, from, to, term */

bool holt__rights_are_full(const struct holt__neighbour *next) {
  return holt_link_may_all(next->link, HOLT_MAY_WRITE);
}

bool holt__rights_are_own_limited(const struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->bars_us && holt__neighbour_is_ours(c, next)) return true;
  }
  return false;
}

int holt__rights_check_own(const struct holt_cluster *c, struct holt_err *err) {
  if (!holt__rights_are_own_limited(c)) return 0;
  return holt_err_set(err, HOLT_EDENIED,
                      "the certificate of node '%s' does not allow 'write >'; ask at a voter", c->node_name);
}

/* The handshake has refused an instance only if it said there that it is a member. */
static int check_joiner(const struct holt_cluster *c, struct holt_link *link, struct holt_err *err) {
  size_t len = strlen(c->name);
  if (holt_link_may(link, HOLT_MAY_JOIN, c->name, len)) return holt_link_check_member(link, err);
  holt_link_deny(link, HOLT_MAY_JOIN, c->name, len);
  return holt_link_denied_err(link, HOLT_MAY_JOIN, c->name, len, err);
}

bool holt__rights_allow_join(struct holt_cluster *c, struct holt__neighbour *next) {
  struct holt_err err;
  if (check_joiner(c, next->link, &err) == 0) return true;
  next->has_hello = false;
  if (next->is_told) return false;
  next->is_told = true;
  holt__neighbour_refuse(next, &err);
  return false;
}

/* The id and the name in front of `in` are its own: the name of another would take that one's place. */
static bool is_itself(const struct holt__neighbour *next, struct holt_reader *in) {
  char name[256];
  uint64_t id = holt_read_u64(in);
  holt_read_text8(in, name);
  return !in->failed && id == next->id && strcmp(name, holt_link_name(next->link)) == 0;
}

bool holt__rights_allow_message(struct holt__neighbour *next, uint8_t kind, struct holt_reader rest) {
  if (holt__rights_are_full(next)) return true;
  switch (kind) {
  case HOLT__VOID:
  case HOLT__VOIDED:
  case HOLT__REFUSED:
  case HOLT__ASK_TIME:
  case HOLT__TIME: /* only the clocks of voters count */
  case HOLT__HEALTH:
  case HOLT__RECALL: /* recall.c takes only its questions */
  case HOLT__CLAIM:  /* claim.c looks at each one */
    return true;
  case HOLT__JOIN:
    if (is_itself(next, &rest)) return true;
    break;
  case HOLT__LEAVE:
    if (holt_read_u64(&rest) == next->id) return true;
    break;
  case HOLT__HAND_OVER:
  case HOLT__LIFT:
    break;
  default:
    return false; /* what members tell each other, and others tell as well */
  }
  holt_link_deny(next->link, HOLT_MAY_WRITE, EVERY_OBJECT, 1);
  return false;
}

/* --- Proposals ----------------------------------------------------------------------------------------- */

struct look {
  bool is_for_lock; /* The first object of the command is a semaphore. */
  struct holt_link *link;
  struct holt_err *err;
  int code;
  bool is_produced[HOLT_COMMAND_OBJECTS_MAX];
  size_t listed; /* How many objects of the command were checked. */
};

static bool look_at_name(void *arg, struct holt_buf name) {
  struct look *look = arg;
  const char *text = (const char *)name.data;
  if (holt_link_may(look->link, HOLT_MAY_WRITE, text, name.len)) return true;
  holt_link_deny(look->link, HOLT_MAY_WRITE, text, name.len);
  look->code = holt_link_denied_err(look->link, HOLT_MAY_WRITE, text, name.len, look->err);
  return false;
}

/* A node with any write permission needs no rule for the semaphore behind its own `lease = node`. */
static bool is_own_lease(const struct holt_link *link, struct holt_buf name) {
  char own[256];
  snprintf(own, sizeof own, "holt.lease:%.244s", holt_link_name(link));
  return holt_buf_is_equal(name, holt_buf_text(own)) && holt_link_may_any(link, HOLT_MAY_WRITE);
}

static bool look_at_listed(void *arg, struct holt_buf name) {
  struct look *look = arg;
  bool is_lock = look->is_for_lock && look->listed == 0;
  bool is_produced = look->is_produced[look->listed++];
  if (is_lock && is_own_lease(look->link, name)) return true;
  if (is_produced && holt_link_may_put(look->link, (const char *)name.data, name.len)) return true;
  return look_at_name(look, name);
}

int holt__rights_check_command(const struct holt_cluster *c, struct holt_link *link, struct holt_buf command,
                               struct holt_err *err) {
  if (holt_link_may_all(link, HOLT_MAY_WRITE)) return 0;
  struct look look = {.link = link, .err = err};
  look.is_for_lock = holt_command_is_for(HOLT_CLUSTER_MODEL, command, HOLT_KIND_SEMAPHORE);
  holt_command_produces(HOLT_CLUSTER_MODEL, command, look.is_produced);
  if (holt_command_names(HOLT_CLUSTER_MODEL, command, look_at_listed, &look) == HOLT_COMMAND_INVALID)
    return HOLT_EINVAL;
  if (look.code == 0) holt_command_reach(c->machine.collections, command, look_at_name, &look);
  return look.code;
}

static bool is_session_of_another(const struct holt__machine *machine, uint64_t client, uint64_t member) {
  for (size_t i = 0; i < machine->client_count; i++)
    if (machine->clients[i].id == client) return machine->clients[i].member != member;
  return false;
}

/* Its session and its own name are its business; of the rest it may propose operations only. */
static bool allows_alone(const struct holt_cluster *c, const struct holt__neighbour *next,
                         const struct holt_raft_entry *entry) {
  struct holt_reader in = holt_reader(holt_buf(entry->data, entry->len));
  struct holt_err err;
  switch (holt_read_u8(&in)) {
  case HOLT__ENTRY_OPEN:
    holt_read_u64(&in);
    return holt_read_u64(&in) == next->id;
  case HOLT__ENTRY_LABEL:
    return is_itself(next, &in);
  case HOLT__ENTRY_OPERATION:
    return !is_session_of_another(&c->machine, entry->client, next->id) &&
           holt__rights_check_command(c, next->link, holt_buf(in.at, holt_reader_left(&in)), &err) == 0;
  default:
    return false;
  }
}

bool holt__rights_allow_entry(const struct holt_cluster *c, const struct holt__neighbour *next,
                              const struct holt_raft_entry *entry) {
  if (!holt__entry_is_shared(entry)) return allows_alone(c, next, entry);
  struct holt__parts parts = holt__parts_of(entry);
  while (holt__parts_next(&parts))
    if (!allows_alone(c, next, &parts.part)) return false;
  return !parts.rest.failed;
}

static void answer_denied(struct holt_cluster *c, struct holt_link *link,
                          const struct holt_raft_message *asked) {
  struct holt_raft_status status;
  struct holt_writer out = {0};
  holt_raft_status(c->raft, &status);
  struct holt_raft_message reply = {.type = HOLT_RAFT_FORWARD_REPLY,
                                    .code = HOLT_EDENIED,
                                    .cluster = asked->cluster,
                                    .from = c->self,
                                    .to = asked->from,
                                    .term = status.term,
                                    .log_term = status.term,
                                    .tag = asked->tag,
                                    .epoch = asked->epoch,
                                    .hint = asked->count};
  holt_raft_message_encode(&out, &reply);
  (void)holt_link_post(link, HOLT_WIRE_RAFT, holt_buf(out.data, out.len));
  holt_writer_free(&out);
}

static bool takes_proposals(struct holt_cluster *c, const struct holt__neighbour *next,
                            struct holt_buf bytes) {
  struct holt_raft_message message;
  struct holt_raft_snapshot snapshot;
  struct holt_raft_entry *entries = holt_realloc(NULL, HOLT_RAFT_APPEND_ENTRIES_MAX * sizeof *entries);
  int rc = holt_raft_message_decode(bytes, &message, entries, HOLT_RAFT_APPEND_ENTRIES_MAX, &snapshot);
  bool is_allowed = rc == 0;
  for (uint32_t i = 0; is_allowed && i < message.count; i++)
    is_allowed = holt__rights_allow_entry(c, next, &entries[i]);
  if (rc == 0 && !is_allowed) answer_denied(c, next->link, &message);
  free(entries);
  return is_allowed;
}

bool holt__rights_allow_raft(struct holt_cluster *c, struct holt_link *link, struct holt_buf message) {
  const struct holt_identity *identity = holt_link_identity(link);
  if (identity == NULL || identity->rules == NULL) return true;
  const struct holt__neighbour *from = holt__neighbour_by_link(c, link);
  if (!from || !holt__neighbour_is_ours(c, from)) return false;
  if (holt__rights_are_full(from)) return true;
  if (message.len < HEAD_BYTES || holt_get_u64(message.data + 10) != from->id) return false;
  switch (message.data[0]) {
  case HOLT_RAFT_APPEND_REPLY:
  case HOLT_RAFT_HEARTBEAT_REPLY:
  case HOLT_RAFT_SNAPSHOT_REPLY:
  case HOLT_RAFT_VOTE_REPLY: /* until the log has taken its vote */
  case HOLT_RAFT_READ:
    return true;
  case HOLT_RAFT_FORWARD:
    return takes_proposals(c, from, message);
  default:
    return false;
  }
}
