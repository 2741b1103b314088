/* proxy.c - see proxy.h. */
#include <stdio.h>
#include <string.h>

#include "consensus/cluster/checkup.h"
#include "consensus/cluster/formation/formation.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/serving.h"
#include "consensus/cluster/stopping.h"

enum { CLOSING_MS = 60000 };

void holt_cluster_set_proxy(struct holt_cluster *c, const struct holt_cluster_proxy *proxy, void *arg) {
  c->proxy = proxy;
  c->proxy_arg = arg;
}

/* --- The view ------------------------------------------------------------------------------------------ */

/* As snprintf with "%s", which is too slow for a view that is made in each turn. */
static void copy_text(char *to, size_t cap, const char *text) {
  size_t len = strnlen(text, cap - 1);
  memcpy(to, text, len);
  to[len] = 0;
}

static bool can_serve(struct holt_cluster *c, char *why, size_t cap) {
  struct holt_err err = {0};
  if (!holt_cluster_has_state(c) || c->state != STATE_MEMBER) {
    holt__diagnose(c, why, cap);
    return false;
  }
  int rc = holt__serving_check(c, &err);
  snprintf(why, cap, "%.255s", err.message);
  return rc == 0;
}

static void view_member(struct holt_cluster *c, const struct holt_raft_member *member,
                        struct holt_cluster_member *out) {
  const struct holt__label *label = holt__label_of(c, member->id);
  const struct holt__neighbour *next = holt__neighbour_by_id(c, member->id);
  const char *address = member->id == c->self ? c->address : next ? next->address : "";
  *out = (struct holt_cluster_member){.id = member->id,
                                      .role = member->role,
                                      .can_lead = member->can_lead,
                                      .diagnosis = holt__checkup_of(c, member->id),
                                      .is_linked = member->id == c->self || next != NULL};
  copy_text(out->name, sizeof out->name, holt_cluster_member_name(c, member->id));
  copy_text(out->address, sizeof out->address, label ? label->address : address);
}

void holt_cluster_view(struct holt_cluster *c, struct holt_cluster_view *out) {
  uint64_t loyalty_ms = c->dir ? c->config.client_timeout_ms : 0;
  out->cluster_id = c->cluster_id;
  out->member = c->self;
  out->term = c->term;
  out->leader = c->leader;
  out->election_ms = (uint32_t)c->config.election_ms;
  out->loyalty_ms = loyalty_ms < UINT32_MAX ? (uint32_t)loyalty_ms : UINT32_MAX;
  out->can_serve = can_serve(c, out->problem, sizeof out->problem);
  out->is_ready = holt_cluster_is_ready(c);
  out->is_closing = c->closing_ms != 0 || holt_cluster_is_leaving(c);
  out->is_ailing = holt__checkup_is_ailing(c);
  out->count = holt_cluster_has_state(c) ? c->machine.conf.count : 0;
  for (uint32_t i = 0; i < out->count; i++) view_member(c, &c->machine.conf.members[i], &out->members[i]);
}

void holt_cluster_count_draining(struct holt_cluster *c, bool is_draining) {
  if (holt__stopping_count_client(c, is_draining)) holt__hello_announce(c);
}

void holt_cluster_deter_clients(struct holt_cluster *c, bool deters) {
  c->deters_clients = deters;
}

bool holt_cluster_clients_of(struct holt_cluster *c, uint64_t member, uint32_t *count) {
  const struct holt__neighbour *next = holt__neighbour_by_id(c, member);
  if (!next || next->load == 0) return false;
  *count = next->load - 1;
  return true;
}

/* --- Sessions ------------------------------------------------------------------------------------------ */

const struct holt_map *holt_cluster_sessions(const struct holt_cluster *c) {
  return &c->machine.roster.by_session;
}

uint64_t holt_cluster_sessions_closed(const struct holt_cluster *c) {
  return c->machine.roster.closes;
}

bool holt_cluster_is_session_of(const struct holt_cluster *c, uint64_t session, const char *name) {
  const struct holt__enrolled *client = holt_map_get(&c->machine.roster.by_session, session);
  return client && strcmp(client->name, name) == 0;
}

const char *holt_cluster_session_name(const struct holt_cluster *c, uint64_t session) {
  const struct holt__enrolled *client = holt_map_get(&c->machine.roster.by_session, session);
  return client ? client->name : NULL;
}

void holt_cluster_open_session(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t id,
                               const char *name, uint64_t timeout_ms) {
  struct holt_writer entry = {0};
  holt_write_u8(&entry, HOLT__ENTRY_CLIENT_OPEN);
  holt_write_u64(&entry, id);
  holt_write_text8(&entry, name);
  holt__op_relay(c, request, holt_buf(entry.data, entry.len), holt_buf(NULL, 0), HOLT_COMMAND_PLAIN,
                 timeout_ms);
  holt_writer_free(&entry);
}

void holt_cluster_close_sessions(struct holt_cluster *c, struct holt_buf sessions) {
  static const uint8_t head = HOLT__ENTRY_CLIENT_CLOSE;
  HOLT_ASSERT(sessions.len <= HOLT_CLUSTER_LIST_BYTES);
  holt__op_relay(c, NULL, holt_buf(&head, 1), sessions, HOLT_COMMAND_PLAIN, CLOSING_MS);
}

void holt_cluster_tell_present(struct holt_cluster *c, struct holt_buf sessions) {
  struct holt__neighbour *leader = holt__neighbour_by_id(c, c->leader);
  struct holt_writer body = {0};
  HOLT_ASSERT(sessions.len <= HOLT_CLUSTER_LIST_BYTES);
  if (!leader) return;
  holt_write_u8(&body, HOLT__PRESENT);
  holt_write_bytes(&body, sessions.data, sessions.len);
  holt__neighbour_post(leader, &body);
}

/* --- Operations ---------------------------------------------------------------------------------------- */

int holt_cluster_check_command(struct holt_cluster *c, struct holt_link *link, struct holt_buf command,
                               struct holt_err *err) {
  if (holt_command_bare_len(command) >= c->config.entry_bytes_max)
    return holt_err_set(err, HOLT_ETOOLARGE,
                        "too large: the member takes %u bytes; split it, or raise the option "
                        "cluster.max_entry_bytes (at most 7 MiB) on all members",
                        c->config.entry_bytes_max);
  return holt__rights_check_command(c, link, command, err) == HOLT_EDENIED ? HOLT_EDENIED : 0;
}

void holt_cluster_relay(struct holt_cluster *c, struct holt_cluster_request *request,
                        const struct holt_cluster_op *op) {
  uint8_t head[HOLT__RELAYED_HEAD] = {HOLT__ENTRY_RELAYED};
  HOLT_ASSERT(op->session != 0);
  holt_put_u64(head + 1, op->session);
  holt_put_u64(head + 9, op->seq);
  holt_put_u64(head + 17, op->low);
  uint64_t seq =
      holt__op_relay(c, request, holt_buf(head, sizeof head), op->command, op->class, op->timeout_ms);
  if (holt_command_has_contexts(op->command)) holt__op_fit_contexts(c, seq, sizeof head);
  if (op->is_claim && holt__claims_fit(c, seq)) holt__claims_add(c, seq);
}
