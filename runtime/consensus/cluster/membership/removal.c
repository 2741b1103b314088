/* removal.c - a member is removed, by its own wish or by an operator's.
 *
 * - LEAVE (id u64) asks the leader to remove that member. The sender repeats it until the log has the change.
 * - The leader ignores it while the removal would cost the quorum. A closing member without a data
 *   directory is exempt, because its vote is lost either way.
 * - The removed member may never get that entry: GONE (id u64) tells it.
 * - It then discards its state, and rejoins under a new id unless it wanted to leave. */
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership_impl.h"
#include "consensus/cluster/requests/requests.h"

void holt__membership_answer(struct holt_cluster_request **request, int code) {
  struct holt_cluster_request *ended = *request;
  *request = NULL;
  if (ended) holt_cluster_request_end(ended, code, holt_buf(NULL, 0), 0);
}

/* --- This node ----------------------------------------------------------------------------------------- */

void holt__removal_accept(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  if (c->closing_ms && c->state == STATE_EMPTY) m->has_departed = true;
  if (c->state != STATE_MEMBER && c->state != STATE_JOINING) return;
  if (c->closing_ms && !m->leaving) { /* its next start handles that */
    if (!c->dir && !m->has_departed) holt_cluster_tell(c, HOLT_CLUSTER_LEFT, "", "", 0);
    m->is_out = false;
    m->has_departed = true;
    return;
  }
  holt__removal_finish(c);
}

void holt__removal_finish(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  HOLT_ASSERT(c->raft != NULL);
  if (holt_env_is_held(c->env)) { /* A script may be reading the state. */
    m->is_out = true;
    return;
  }
  bool is_wanted = m->leaving != NULL;
  if (is_wanted)
    holt__requests_fail(c, HOLT_ECLOSED);
  else
    holt__requests_carry_over(c);
  c->identity.was_member = true;
  if (holt__incarnation_renew(c) == 0) holt__cluster_move(c, is_wanted ? STATE_LEFT : STATE_EMPTY);
  m->is_out = false;
  holt_cluster_tell(c, is_wanted ? HOLT_CLUSTER_LEFT : HOLT_CLUSTER_REJOINING, "", "", 0);
  holt__hello_broadcast(c);
  holt__membership_answer(&m->leaving, 0);
}

void holt_cluster_rejoin(struct holt_cluster *c) {
  if (c->is_closed || c->state != STATE_LEFT) return;
  c->config.members = 0; /* it begins none by itself */
  holt__cluster_move(c, STATE_EMPTY);
  holt__hello_broadcast(c);
}

/* A follower that lags takes a new member for a removed one. While our leader is linked and a member, only
 * its word counts: if we are out, it says so too. */
void holt__removal_on_gone(struct holt_cluster *c, const struct holt__neighbour *from,
                           struct holt_reader *in) {
  const struct holt__neighbour *leader = c->leader ? holt__neighbour_by_id(c, c->leader) : NULL;
  uint64_t id = holt_read_u64(in);
  if (in->failed || id != c->self) return;
  if (c->state == STATE_FAILED) { /* It keeps its data, unless it has asked to leave. */
    if (c->raft && c->membership->leaving) holt__removal_finish(c);
    return;
  }
  if (!leader || leader == from || leader->state != STATE_MEMBER) holt__removal_accept(c);
}

/* --- Any member ---------------------------------------------------------------------------------------- */

void holt__removal_ask(struct holt_cluster *c, uint64_t id) {
  /* The leader exempts each closing member, since it cannot know which of them has a data directory. */
  if (c->closing_ms && c->dir && holt__removal_lacks_quorum(c, id)) return;
  struct holt__neighbour *to = holt__neighbour_by_id(c, c->leader);
  if (!to && id == c->self) to = holt__neighbour_find_member(c); /* That member forwards the request. */
  if (to) holt__neighbour_post_id(to, HOLT__LEAVE, id);
}

void holt__removal_on_request(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  struct holt_reader all = *in;
  uint64_t id = holt_read_u64(in);
  if (in->failed || c->state != STATE_MEMBER) return;
  if (!holt_cluster_is_leader(c)) {
    if (from->id == id) holt__neighbour_forward(c, HOLT__LEAVE, &all);
    return;
  }
  bool is_exempt = from->id == id && from->is_closing;
  if (!is_exempt && holt__removal_lacks_quorum(c, id)) return;
  if (holt__change_remove(c, id) != HOLT_ENOTFOUND) return;
  struct holt__neighbour *gone = holt__neighbour_by_id(c, id); /* it is out already and has not heard of it */
  if (gone) holt__neighbour_post_id(gone, HOLT__GONE, id);
}

static bool is_in_any_conf(const struct holt_cluster *c, uint64_t id) {
  return holt_raft_conf_find(&c->machine.conf, id) >= 0 ||
         (c->raft && holt_raft_conf_find(holt_raft_conf(c->raft), id) >= 0);
}

void holt__removal_tell_strays(struct holt_cluster *c) {
  if (c->state != STATE_MEMBER || !c->is_joined || c->leader == 0) return;
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool is_stray =
        holt__neighbour_is_ours(c, next) && next->cluster_id == c->cluster_id && next->state == STATE_MEMBER;
    if (is_stray && !is_in_any_conf(c, next->id)) holt__neighbour_post_id(next, HOLT__GONE, next->id);
  }
}
