/* operator.c - the changes that callers ask for at this node: leave, remove a member, transfer the lead.
 *
 * Each is tried again until it has happened, or its deadline has come. A leader that leaves hands over first.
 * After a restart the applied membership is older than that of the log, so it alone decides nothing. */
#include <stdio.h>

#include "base/bounds.h"
#include "consensus/cluster/membership/membership_impl.h"

enum { CLIENTS_GRACE_MS = 1500 }; /* A client stays for up to a second at a member that closes. */

static bool take_place(struct holt_cluster *c, struct holt_cluster_request **place,
                       struct holt_cluster_request *request, uint64_t timeout_ms) {
  holt_list_init(&request->node);
  request->deadline_ms = holt__cluster_now(c) + timeout_ms;
  request->number = 0;
  if (*place) {
    holt_list_push(&c->membership->refused, &request->node); /* answered on the next tick */
    return false;
  }
  *place = request;
  c->membership->work_asked_ms = 0;
  return true;
}

static bool knows_members(const struct holt_cluster *c) {
  struct holt_raft_status status;
  if (!c->raft || c->state == STATE_FAILED) return true; /* It will learn no more. */
  if (!holt_cluster_has_state(c)) return false;
  holt_raft_status(c->raft, &status);
  return holt_cluster_is_ready(c) || c->machine.applied >= status.conf_index;
}

/* Errors: HOLT_EAGAIN while the members are not known; HOLT_ENOTFOUND. */
static int look_up(struct holt_cluster *c, struct holt__target *target) {
  if (!target->needs_lookup) return 0;
  if (!knows_members(c)) return HOLT_EAGAIN;
  target->id = holt_cluster_member_id(c, target->name);
  target->needs_lookup = target->id == 0;
  return target->id == 0 ? HOLT_ENOTFOUND : 0;
}

static void set_target(struct holt_cluster *c, struct holt__target *target, const char *name) {
  *target = (struct holt__target){.needs_lookup = name != NULL};
  if (name) snprintf(target->name, sizeof target->name, "%s", name);
  (void)look_up(c, target); /* The next tick repeats a lookup that fails. */
}

void holt__operator_cancel(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct holt__membership *m = c->membership;
  if (m->leaving == request) m->leaving = NULL;
  if (m->transferring == request) m->transferring = NULL;
  if (m->removing == request) m->removing = NULL;
}

void holt_cluster_leave(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  if (!take_place(c, &c->membership->leaving, request, timeout_ms)) return;
  c->membership->clients_until_ms = holt__cluster_now(c) + holt_min(CLIENTS_GRACE_MS, timeout_ms / 2);
  if (c->proxy) c->proxy->on_news(c->proxy_arg);
}

bool holt_cluster_is_leaving(const struct holt_cluster *c) {
  return c->membership->leaving != NULL;
}

void holt_cluster_transfer(struct holt_cluster *c, struct holt_cluster_request *request, const char *name,
                           uint64_t timeout_ms) {
  struct holt__membership *m = c->membership;
  if (!take_place(c, &m->transferring, request, timeout_ms)) return;
  set_target(c, &m->successor, name);
  m->transfer_from = c->leader;
}

void holt_cluster_remove(struct holt_cluster *c, struct holt_cluster_request *request, const char *name,
                         uint64_t timeout_ms) {
  if (!take_place(c, &c->membership->removing, request, timeout_ms)) return;
  set_target(c, &c->membership->to_remove, name);
}

static bool has_other_voter(const struct holt_cluster *c, const struct holt_raft_conf *conf) {
  for (uint32_t i = 0; i < conf->count; i++)
    if (conf->members[i].role != HOLT_RAFT_LEARNER && conf->members[i].id != c->self) return true;
  return false;
}

/* Whether other voters may count on this node, so that it must not discard its state on its own. */
static bool needs_consent(const struct holt_cluster *c) {
  const struct holt_raft_conf *latest = holt_raft_conf(c->raft);
  if (c->state == STATE_JOINING) return holt_raft_conf_find(latest, c->self) >= 0;
  return has_other_voter(c, latest) || has_other_voter(c, &c->machine.conf);
}

/* The leave cuts the links of the clients, so they first get time to finish their calls and move. */
static bool awaits_clients(const struct holt_cluster *c) {
  struct holt_limit clients;
  holt_links_limit(c->links, HOLT_LIMIT_CLIENTS, &clients);
  return clients.used > 0 && c->state == STATE_MEMBER &&
         holt__cluster_now(c) < c->membership->clients_until_ms;
}

static void work_on_leaving(struct holt_cluster *c) {
  if (awaits_clients(c)) return;
  if (!c->raft) {
    holt__cluster_move(c, STATE_LEFT);
    holt__membership_answer(&c->membership->leaving, 0);
  } else if (!needs_consent(c)) {
    holt__removal_finish(c);
  } else if (c->state == STATE_MEMBER && holt_cluster_is_leader(c)) {
    if (!holt__removal_lacks_quorum(c, c->self)) holt__leadership_transfer(c, 0);
  } else {
    holt__removal_ask(c, c->self);
  }
}

static void work_on_transfer(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  int rc = look_up(c, &m->successor);
  if (rc == HOLT_EAGAIN) return;
  bool is_done = m->successor.id ? c->leader == m->successor.id : c->leader && c->leader != m->transfer_from;
  if (is_done || rc != 0) {
    holt__membership_answer(&m->transferring, rc);
  } else if (holt__rights_are_own_limited(c)) {
    holt__membership_answer(&m->transferring, HOLT_EDENIED);
  } else {
    holt__leadership_transfer(c, m->successor.id);
  }
}

static void work_on_removal(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  int rc = look_up(c, &m->to_remove);
  if (rc == HOLT_EAGAIN) return;
  if (rc != 0 || holt_raft_conf_find(&c->machine.conf, m->to_remove.id) < 0) {
    holt__membership_answer(&m->removing, rc);
  } else if (holt_cluster_is_leader(c)) {
    if (!holt__removal_lacks_quorum(c, m->to_remove.id)) holt__change_remove(c, m->to_remove.id);
  } else if (m->to_remove.id != c->self && holt__rights_are_own_limited(c)) {
    holt__membership_answer(&m->removing, HOLT_EDENIED);
  } else {
    holt__removal_ask(c, m->to_remove.id);
  }
}

void holt__operator_work(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  if (m->transferring) work_on_transfer(c);
  if (m->removing) work_on_removal(c);
  if (m->leaving) work_on_leaving(c);
}

void holt__operator_refuse(struct holt_cluster *c) {
  holt_cluster_requests_end(&c->membership->refused, HOLT_EBUSY);
}

static bool is_being_removed(const struct holt_cluster *c, uint64_t id) {
  if (!c->raft) return false;
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  int place = holt_raft_conf_find(conf, id);
  return place >= 0 && conf->members[place].role == HOLT_RAFT_OUTGOING;
}

/* `removed` is the member that the request removes, or 0. */
static void expire(struct holt_cluster *c, struct holt_cluster_request **place, uint64_t removed) {
  struct holt_cluster_request *request = *place;
  if (!request || holt__cluster_now(c) < request->deadline_ms) return;
  struct holt_err err = {.code = c->leader ? HOLT_ETIMEOUT : HOLT_ENOLEADER};
  if (is_being_removed(c, removed))
    holt__removal_explain_pending(c, removed, &err);
  else if (c->leader && holt__removal_lacks_quorum(c, removed))
    holt__removal_explain_wait(c, removed, &err);
  else if (c->leader && request == c->membership->transferring)
    holt__transfer_explain_wait(c, c->membership->successor.id, &err);
  *place = NULL;
  holt_cluster_request_end(request, err.code, holt_buf_text(err.message), 0);
}

void holt__operator_expire(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  expire(c, &m->leaving, c->self);
  expire(c, &m->transferring, 0);
  expire(c, &m->removing, m->to_remove.id);
}

bool holt__operator_is_idle(const struct holt_cluster *c) {
  const struct holt__membership *m = c->membership;
  return !m->leaving && !m->transferring && !m->removing;
}
