/* session.c - this member's session in the log, under which each of its operations is applied once. */
#include <string.h>

#include "consensus/cluster/requests/requests_impl.h"
#include "consensus/cluster/storage/storage.h"

enum { ASKED_AGAIN = 4 }; /* times within the first holt__cluster_repeat_ms, and then once in each */

/* These proposals are repeated until they are applied, and each repeat is an entry that all members are sent.
 */
static bool is_due(uint64_t *asked_ms, const struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c), times = c->requests->repeats < ASKED_AGAIN ? ASKED_AGAIN : 1;
  if (*asked_ms != 0 && now < *asked_ms + holt__cluster_repeat_ms(c) / times) return false;
  c->requests->repeats = *asked_ms == 0 ? 0 : c->requests->repeats + 1;
  *asked_ms = now;
  return true;
}

void holt__session_ask(struct holt_cluster *c) {
  if (!is_due(&c->requests->session_asked_ms, c)) return;
  struct holt_writer data = {0};
  holt_write_u8(&data, HOLT__ENTRY_OPEN);
  holt_write_u64(&data, c->requests->client);
  holt_write_u64(&data, c->self);
  holt_write_u64(&data, holt__disk_boot(c));
  struct holt_raft_entry entry = {.type = HOLT_RAFT_COMMAND, .data = data.data, .len = (uint32_t)data.len};
  struct holt_raft_event event = {
      .type = HOLT_RAFT_EV_PROPOSE, .entries = &entry, .count = 1, .tag = HOLT__SESSION_TAG};
  holt__cluster_step(c, &event);
  holt_writer_free(&data);
}

/* Say how this member is called and reached, until the log has it so. */
void holt__session_ask_label(struct holt_cluster *c) {
  const struct holt__label *label = holt__machine_label(&c->machine, c->self);
  if (label && strcmp(label->name, c->node_name) == 0 && strcmp(label->address, c->address) == 0) return;
  if (!is_due(&c->requests->label_asked_ms, c)) return;
  holt__label_propose(c, c->self, c->node_name, c->address);
}

void holt__session_reset(struct holt_cluster *c) {
  c->requests->client = holt_env_random(c->env) | 1;
  c->requests->is_session_open = false;
}

/* The log has dropped this client's session: open a new one. */
static void renew_session(struct holt_cluster *c) {
  holt__session_reset(c);
  c->requests->session_asked_ms = 0;
  holt__ops_end_sent(c);
  holt_cluster_stir(c);
}

void holt__requests_applied(struct holt_cluster *c, const struct holt_raft_entry *entry,
                            const struct holt__applied *applied) {
  struct holt__requests *r = c->requests;
  if (!r->is_session_open && holt_sessions_has(&c->machine.sessions, r->client)) {
    r->is_session_open = true;
    holt__catch_up_note_own_entry(c);
    holt_cluster_stir(c);
  }
  if (!applied->is_operation || entry->client != r->client) return;
  if (applied->code == HOLT_ECLOSED) {
    renew_session(c);
    return;
  }
  if (entry->seq > r->progress.operation) r->progress.operation = entry->seq;
  struct holt__op *op = holt_map_get(&r->op_by_seq, entry->seq);
  if (!op || op->is_answered) return;
  if (applied->is_postponed) {
    holt__outbox_postpone(c, op);
    return;
  }
  bool is_lost =
      applied->code == HOLT_ETOOLARGE && !op->is_relayed; /* done; its answer was too long to keep */
  holt__op_end(c, op, is_lost ? HOLT_EUNKNOWN : applied->code, applied->answer);
}
