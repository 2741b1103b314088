/* join.c - a node without a cluster asks a member to admit it.
 *
 * - JOIN (id u64; name, address text8; flags, priority u8) goes to a member, which passes it to the leader.
 * - The leader admits the node by an entry of the log, and answers ADMITTED (id, cluster id u64). From
 *   then on the node belongs to that cluster.
 * - The leader answers REFUSED (the error's word and text, text8): the node reports that, and asks again.
 * - A member that starts with other settings asks for them in the same way. */
#include <stdio.h>

#include "base/log.h"
#include "consensus/cluster/agreed.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership_impl.h"

enum { REFUSAL_TOLD_EVERY_MS = 5000 };

/* --- Refusals ------------------------------------------------------------------------------------------ */

void holt__join_set_refusal(struct holt_cluster *c, const char *text) {
  snprintf(c->membership->refusal, sizeof c->membership->refusal, "%.379s", text);
  c->membership->is_name_refused = false;
}

const char *holt__join_refusal(const struct holt_cluster *c) {
  return c->membership->refusal;
}

bool holt__join_is_change_refused(const struct holt_cluster *c) {
  return c->membership->is_change_refused;
}

static void note_refused(struct holt_cluster *c, const char *by, const struct holt_err *why) {
  struct holt__membership *m = c->membership;
  struct holt_err err;
  uint64_t now = holt__cluster_now(c);
  if (m->refused_told_ms != 0 && now < m->refused_told_ms + REFUSAL_TOLD_EVERY_MS) return;
  m->refused_told_ms = now;
  m->is_change_refused = c->is_joined;
  m->is_name_refused = why->code == HOLT_ENAMEINUSE;
  const char *what = c->is_joined ? "did not take its new settings" : "did not admit it";
  snprintf(m->refusal, sizeof m->refusal, "node '%.64s' %s: %.200s", by, what, why->message);
  what = c->is_joined ? "did not take the new settings of this node" : "did not admit this node";
  holt_err_set(&err, why->code, "node '%s' %s: %s", by, what, why->message);
  holt_cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
}

/* Clear a name-in-use refusal once no leader repeats it, since its text promises admission. */
static void expire_refusal(struct holt_cluster *c) {
  const struct holt__membership *m = c->membership;
  if (!m->is_name_refused) return;
  uint64_t due_ms = m->refused_told_ms + REFUSAL_TOLD_EVERY_MS + 3 * holt__cluster_repeat_ms(c);
  if (holt__cluster_now(c) > due_ms) holt__join_set_refusal(c, "");
}

void holt__join_on_refused(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  char word[256], text[256];
  struct holt_err err;
  holt_read_text8(in, word);
  holt_read_text8(in, text);
  if (in->failed) return;
  int code = holt_err_from_word(word);
  holt_err_set(&err, code ? code : HOLT_EINTERNAL, "%s", text);
  note_refused(c, from->name, &err);
}

/* --- The node that asks -------------------------------------------------------------------------------- */

static void send_join(struct holt_cluster *c, struct holt__neighbour *member) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT__JOIN);
  holt_write_u64(&body, c->self);
  holt_write_text8(&body, c->node_name);
  holt_write_text8(&body, c->address);
  holt_write_u8(&body, c->is_one_off ? 0 : holt__hello_flags(c));
  holt_write_u8(&body, c->is_one_off ? HOLT__ONE_OFF_PRIORITY : c->config.priority);
  holt__neighbour_post(member, &body);
}

/* Call this before the first request, because afterwards the cluster knows this node's name. */
static void note_invitation(struct holt_cluster *c, const struct holt__neighbour *member) {
  struct holt__membership *m = c->membership;
  if (m->invited_to == member->cluster_id) return;
  m->invited_to = member->cluster_id;
  bool is_expected = holt__invitation_explain(c, member, m->invitation, sizeof m->invitation);
  m->is_invitation_doubtful = !is_expected && c->config.members == 1;
}

/* A node that was set to begin a cluster alone, and is drawn into another, warns. */
static void report_admission(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  if (m->invited_to == c->cluster_id)
    holt_log(m->is_invitation_doubtful ? HOLT_LOG_WARN : HOLT_LOG_INFO,
             "%s: joins the cluster '%s' with the id %016llx, because %s", c->node_name, c->name,
             (unsigned long long)c->cluster_id, m->invitation);
  m->invited_to = 0;
  holt__one_off_report(c);
}

/* Until the leader has let it in it takes no part, and is free to look for another cluster. */
static void ask_join(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  uint64_t now = holt__cluster_now(c);
  struct holt__neighbour *member = holt__neighbour_find_member(c);
  if (!member || (m->join_asked_ms != 0 && now < m->join_asked_ms + holt__cluster_repeat_ms(c))) return;
  m->join_asked_ms = now;
  if (c->state == STATE_EMPTY) {
    note_invitation(c, member);
    if (holt__one_off_applies(c)) c->is_one_off = true;
  }
  send_join(c, member);
}

static bool has_new_settings(const struct holt_cluster *c) {
  int place = holt_raft_conf_find(&c->machine.conf, c->self);
  if (c->state != STATE_MEMBER || !c->is_joined || c->is_one_off || place < 0) return false;
  const struct holt_raft_member *me = &c->machine.conf.members[place];
  return me->can_lead != c->config.can_lead || me->priority != c->config.priority;
}

/* Other settings than it began with: it asks for them as it once asked to be let in. */
static void ask_change(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  uint64_t now = holt__cluster_now(c);
  if (m->is_change_refused || c->leader == 0 || now < m->join_asked_ms + holt__cluster_repeat_ms(c)) return;
  if (!has_new_settings(c)) return;
  m->join_asked_ms = now;
  struct holt__neighbour *leader = holt__neighbour_by_id(c, c->leader);
  struct holt_err err;
  if (leader)
    send_join(c, leader);
  else if (holt_cluster_is_leader(c) &&
           holt__change_admit(c, c->self, c->node_name, c->address, c->config.can_lead, c->config.is_voter,
                              c->config.priority, &err) == HOLT_EINVAL)
    note_refused(c, c->node_name, &err);
}

void holt__join_tick(struct holt_cluster *c) {
  expire_refusal(c);
  if (c->state == STATE_EMPTY || c->state == STATE_JOINING) ask_join(c);
  if (c->state == STATE_MEMBER) ask_change(c);
}

void holt__join_on_admitted(struct holt_cluster *c, struct holt_reader *in) {
  uint64_t id = holt_read_u64(in), cluster_id = holt_read_u64(in);
  if (in->failed || id != c->self || c->state != STATE_EMPTY ||
      holt__identity_has_voided(&c->identity, cluster_id))
    return;
  holt__incarnation_begin(c, cluster_id, NULL); /* no room for its log: asked and told again */
  if (c->state == STATE_JOINING) report_admission(c);
}

/* --- The member that is asked -------------------------------------------------------------------------- */

static void tell_admitted(struct holt_cluster *c, struct holt__neighbour *to) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT__ADMITTED);
  holt_write_u64(&body, to->id);
  holt_write_u64(&body, c->cluster_id);
  holt__neighbour_post(to, &body);
}

/* The leader may not have met the joiner, and so not know its rules: ask for one without a vote. */
static void pass_join_on(struct holt_cluster *c, const struct holt__neighbour *from,
                         const struct holt_reader *rest, size_t flags_at) {
  struct holt_writer body = {0};
  holt_write_bytes(&body, rest->at, holt_reader_left(rest));
  HOLT_ASSERT(body.data != NULL); /* The caller has read the flags from these bytes. */
  if (!holt__rights_are_full(from)) body.data[flags_at] &= (uint8_t)~HOLT__IS_VOTER;
  struct holt_reader changed = holt_reader(holt_buf(body.data, body.len));
  holt__neighbour_forward(c, HOLT__JOIN, &changed);
  holt_writer_free(&body);
}

void holt__join_on_request(struct holt_cluster *c, const struct holt__neighbour *from,
                           struct holt_reader *in) {
  struct holt_reader all = *in;
  char name[256], address[256];
  struct holt_err err = {0};
  uint64_t id = holt_read_u64(in);
  holt_read_text8(in, name);
  holt_read_text8(in, address);
  uint8_t flags = holt_read_u8(in), priority = holt_read_u8(in);
  if (in->failed || c->state != STATE_MEMBER) return;
  if (!holt_cluster_is_leader(c)) {
    pass_join_on(c, from, &all, (size_t)(in->at - all.at) - 2); /* before the priority */
    return;
  }
  struct holt__neighbour *joiner = holt__neighbour_by_id(c, id);
  bool is_voter = flags & HOLT__IS_VOTER && holt__rights_are_full(joiner ? joiner : from);
  int rc = holt__version_check_joiner(c, joiner, &err);
  if (rc == 0)
    rc = holt__change_admit(c, id, name, address, flags & HOLT__CAN_LEAD, is_voter, priority, &err);
  if (!joiner)
    holt__neighbour_meet(c, name, address); /* it asks again */
  else if (rc == 0)
    tell_admitted(c, joiner);
  else if (rc != HOLT_EBUSY)
    holt__neighbour_refuse(joiner, &err);
}
