/* operator.c - the changes that callers ask for at this node: leave, remove a member, transfer the lead.
 *
 * Each is tried again until it has happened, or its deadline has come. A leader that leaves hands over first.
 */
#include "cluster/membership/membership_impl.h"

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

void holt__operator_cancel(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct holt__membership *m = c->membership;
  if (m->leaving == request) m->leaving = NULL;
  if (m->transferring == request) m->transferring = NULL;
  if (m->removing == request) m->removing = NULL;
}

void holt_cluster_leave(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  take_place(c, &c->membership->leaving, request, timeout_ms);
}

void holt_cluster_transfer(struct holt_cluster *c, struct holt_cluster_request *request, const char *name,
                           uint64_t timeout_ms) {
  struct holt__membership *m = c->membership;
  if (!take_place(c, &m->transferring, request, timeout_ms)) return;
  m->transferring_id = name ? holt_cluster_member_id(c, name) : 0;
  m->is_transfer_bad = name && m->transferring_id == 0;
  m->transfer_from = c->leader;
}

void holt_cluster_remove(struct holt_cluster *c, struct holt_cluster_request *request, const char *name,
                         uint64_t timeout_ms) {
  if (!take_place(c, &c->membership->removing, request, timeout_ms)) return;
  c->membership->removing_id = holt_cluster_member_id(c, name);
}

static bool has_others(const struct holt_cluster *c) {
  for (uint32_t i = 0; i < c->machine.conf.count; i++) {
    const struct holt_raft_member *member = &c->machine.conf.members[i];
    if (member->role == HOLT_RAFT_VOTER && member->id != c->self) return true;
  }
  return false;
}

static void work_on_leaving(struct holt_cluster *c) {
  if (!c->raft) {
    holt__cluster_move(c, STATE_LEFT);
    holt__membership_answer(&c->membership->leaving, 0);
  } else if (c->state != STATE_MEMBER || !has_others(c)) { /* There is no member to ask. */
    holt__removal_finish(c);
  } else if (holt_cluster_is_leader(c)) {
    holt__leadership_transfer(c, 0);
  } else {
    holt__removal_ask(c, c->self);
  }
}

static void work_on_transfer(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  bool is_done =
      m->transferring_id ? c->leader == m->transferring_id : c->leader && c->leader != m->transfer_from;
  if (is_done || m->is_transfer_bad) {
    holt__membership_answer(&m->transferring, is_done ? 0 : HOLT_ENOTFOUND);
    return;
  }
  holt__leadership_transfer(c, m->transferring_id);
}

static void work_on_removal(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  if (m->removing_id == 0) {
    holt__membership_answer(&m->removing, HOLT_ENOTFOUND);
  } else if (holt__conf_place(&c->machine.conf, m->removing_id) < 0) {
    holt__membership_answer(&m->removing, 0);
  } else if (holt_cluster_is_leader(c)) {
    holt__change_remove(c, m->removing_id);
  } else {
    holt__removal_ask(c, m->removing_id);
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

static void expire(struct holt_cluster *c, struct holt_cluster_request **request) {
  if (*request && holt__cluster_now(c) >= (*request)->deadline_ms)
    holt__membership_answer(request, c->leader ? HOLT_ETIMEOUT : HOLT_ENOLEADER);
}

void holt__operator_expire(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  expire(c, &m->leaving);
  expire(c, &m->transferring);
  expire(c, &m->removing);
}

bool holt__operator_is_idle(const struct holt_cluster *c) {
  const struct holt__membership *m = c->membership;
  return !m->leaving && !m->transferring && !m->removing;
}
