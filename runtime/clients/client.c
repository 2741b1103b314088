/* client.c - a client and its member: the greeting, what the member tells of the cluster, and moving on.
 *
 * - The link is up: HELLO says which index the client has seen. The member answers WELCOME once it has
 * applied that, so no read goes back, and whatever is open is sent to it.
 * - The link falls, or is silent for two election time-outs: link/roam.c dials the next member.
 * - The member is closing, or for two election time-outs it refuses, has no leader or applies nothing: the
 * client moves on. That time doubles after each round through all members, since a move does not mend a lost
 * majority.
 * - The member is of a cluster with another id, as after a restore: the session and all revisions are void.
 */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/client_impl.h"

enum { BATCH_BYTES = 1 << 20, DOUBLINGS_MAX = 3 };
enum { LINGER_MS = 1000 }; /* at a member that closes, for calls and requests under way */

bool holt_cluster_is_client(const struct holt_cluster *c) {
  return c->remote != NULL;
}

/* --- Sending ------------------------------------------------------------------------------------------- */

struct holt_writer *holt__client_record(struct holt_cluster *c, uint8_t kind) {
  struct holt__channel *channel = &c->remote->channel;
  if (channel->out.len - channel->sealed >= BATCH_BYTES) holt__channel_seal(channel, 0);
  holt__cluster_stir(c);
  return holt__record_begin(channel, kind);
}

void holt__client_send_u64(struct holt_cluster *c, uint8_t kind, uint64_t number) {
  holt_write_u64(holt__client_record(c, kind), number);
  holt__record_end(&c->remote->channel);
}

static void flush(void *arg) {
  struct holt__remote *remote = ((struct holt_cluster *)arg)->remote;
  if (remote->channel.link && holt__channel_flush(&remote->channel, 0) == HOLT__FLOW_MOVING)
    holt_timer_start(&remote->pump, 1);
}

/* --- What the member tells ------------------------------------------------------------------------------ */

static const struct holt_cluster_member *find(const struct holt__view *view, uint64_t id) {
  for (uint32_t i = 0; i < view->count; i++)
    if (view->members[i].id == id) return &view->members[i];
  return NULL;
}

const char *holt__client_member_name(const struct holt_cluster *c, uint64_t id) {
  const struct holt_cluster_member *member = find(&c->remote->view, id);
  return member ? member->name : "";
}

uint64_t holt__client_member_id(const struct holt_cluster *c, const char *name) {
  const struct holt__view *view = &c->remote->view;
  for (uint32_t i = view->count; i-- > 0;)
    if (strcmp(view->members[i].name, name) == 0) return view->members[i].id;
  return strcmp(name, c->node_name) == 0 ? c->self : 0;
}

bool holt__client_is_served(const struct holt_cluster *c) {
  return c->remote->is_served;
}

static uint64_t election_ms(const struct holt_cluster *c) {
  uint64_t told_ms = c->remote->view.election_ms;
  return told_ms > c->config.election_ms ? told_ms : c->config.election_ms;
}

/* Silence and a dial get two election time-outs. From the second time-out in a row a dial gets twice as long,
 * then four times: the members are far away, or busy with the handshakes of a crowd. */
static void pace(struct holt_cluster *c, struct holt_link *link) {
  uint32_t slow_dials = c->remote->slow_dials;
  uint64_t silence_ms = 2 * election_ms(c);
  holt_link_pace(link, silence_ms * (slow_dials < 2 ? 1 : slow_dials == 2 ? 2 : 4), silence_ms);
}

/* `c->leader` is not 0 while operations can be sent. */
static void look_at_leader(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  bool is_ready = remote->is_served && remote->view.flags & HOLT__IS_READY;
  bool is_well = is_ready && !(remote->view.flags & (HOLT__IS_CLOSING | HOLT__IS_AILING));
  if (is_well) remote->unready_ms = remote->moves = 0;
  if (!is_well && remote->unready_ms == 0) remote->unready_ms = holt__cluster_now(c) | 1;
  holt__cluster_set_leader(c, is_ready ? remote->view.leader : 0);
  holt__cluster_stir(c);
}

static bool read_view(struct holt__view *view, struct holt_reader *in) {
  view->cluster_id = holt_read_u64(in);
  view->member = holt_read_u64(in);
  view->term = holt_read_u64(in);
  view->leader = holt_read_u64(in);
  view->election_ms = holt_read_u32(in);
  view->flags = holt_read_u8(in);
  holt_read_text8(in, view->problem);
  view->count = holt_read_u8(in);
  if (view->count > HOLT_RAFT_MEMBERS_MAX) return false;
  for (uint32_t i = 0; i < view->count; i++) {
    struct holt_cluster_member *member = &view->members[i];
    struct holt__label label;
    if (!holt__label_read(&label, in)) return false;
    *member = (struct holt_cluster_member){.id = label.id, .is_leader = label.id == view->leader};
    memcpy(member->name, label.name, sizeof member->name);
    memcpy(member->address, label.address, sizeof member->address);
    member->role = holt_read_u8(in);
    member->can_lead = holt_read_u8(in) != 0;
    member->is_linked = holt_read_u8(in) != 0;
  }
  return !in->failed;
}

/* Tell of each member of `view` that `other` does not have. */
static void tell_members(struct holt_cluster *c, enum holt_cluster_event event, const struct holt__view *view,
                         const struct holt__view *other) {
  for (uint32_t i = 0; i < view->count; i++)
    if (!find(other, view->members[i].id))
      holt__cluster_tell(c, event, view->members[i].name, "", view->members[i].id);
}

static void learn_members(struct holt_cluster *c, const struct holt__view *before) {
  const struct holt__view *view = &c->remote->view;
  const char *addresses[HOLT_RAFT_MEMBERS_MAX];
  size_t count = 0;
  for (uint32_t i = 0; i < view->count; i++)
    if (view->members[i].address[0] != '\0') addresses[count++] = view->members[i].address;
  const struct holt_cluster_member *present = find(view, view->member);
  holt_links_learn(c->links, addresses, count, present ? present->address : "");
  if (before->count == 0) return;
  tell_members(c, HOLT_CLUSTER_MEMBER_LEFT, before, view);
  tell_members(c, HOLT_CLUSTER_MEMBER_JOINED, view, before);
}

static bool on_state(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__remote *remote = c->remote;
  struct holt__view told, before = remote->view;
  if (!read_view(&told, in)) return false;
  if (told.count == 0) { /* it does not know the members: keep ours */
    told.count = before.count;
    memcpy(told.members, before.members, sizeof told.members);
  }
  remote->view = told;
  if (told.cluster_id != 0) learn_members(c, &before);
  pace(c, remote->channel.link);
  if (told.term != before.term && told.term != 0) holt__cluster_tell(c, HOLT_CLUSTER_TERM, "", "", told.term);
  look_at_leader(c);
  return true;
}

static bool on_welcome(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__remote *remote = c->remote;
  bool has_session = holt_read_u8(in) != 0;
  if (in->failed || remote->is_served) return false;
  bool is_other = c->cluster_id != 0 && c->cluster_id != remote->view.cluster_id;
  if (is_other) {
    struct holt_err err;
    holt_err_set(
        &err, HOLT_EFOREIGN,
        "member '%s' is of a new cluster '%s', which was restored or has lost its state; this client "
        "goes on with it",
        holt_link_name(remote->channel.link), c->name);
    holt__cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
    remote->seen = 0;
  }
  c->cluster_id = remote->view.cluster_id;
  remote->is_served = true;
  remote->refusal[0] = '\0';
  remote->slow_dials = 0;
  pace(c, remote->channel.link);
  if (!c->is_joined) {
    c->is_joined = c->has_quorum = true;
    holt__cluster_tell(c, HOLT_CLUSTER_JOINED, "", "", 0);
  }
  holt__follows_welcome(c, is_other); /* first, so that it hears of its own operations */
  holt__writes_welcome(c, has_session);
  holt__questions_welcome(c);
  look_at_leader(c);
  return true;
}

static bool on_refused(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__remote *remote = c->remote;
  char word[256], text[256];
  struct holt_err err;
  holt_read_text8(in, word);
  holt_read_text8(in, text);
  if (in->failed) return false;
  int code = holt_err_from_word(word);
  holt_err_set(&err, code ? code : HOLT_EINTERNAL, "node '%s' does not serve this client: %s",
               holt_link_name(remote->channel.link), text);
  if (remote->refusal[0] == '\0') holt__cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
  snprintf(remote->refusal, sizeof remote->refusal, "%.379s", err.message);
  remote->is_refused = true;
  return true;
}

static bool on_record(void *arg, uint8_t kind, struct holt_reader *in) {
  struct holt_cluster *c = arg;
  switch (kind) {
  case HOLT__M_STATE:
    return on_state(c, in);
  case HOLT__M_REFUSED:
    return on_refused(c, in);
  case HOLT__M_WELCOME:
    return on_welcome(c, in);
  case HOLT__M_REPLY:
    return holt__questions_on_reply(c, in);
  case HOLT__M_FOLLOWING:
  case HOLT__M_CHANGE:
    return holt__follows_record(c, kind, in);
  default:
    return holt__writes_record(c, kind, in);
  }
}

static void on_batch(void *arg, uint64_t index) {
  struct holt__remote *remote = ((struct holt_cluster *)arg)->remote;
  if (remote->is_served && index > remote->seen) remote->seen = index;
}

void holt__client_message(struct holt_cluster *c, struct holt_buf body) {
  static const struct holt__channel_ops ops = {.record = on_record, .batch = on_batch};
  struct holt__remote *remote = c->remote;
  if (!remote->channel.link || remote->is_broken) return;
  remote->is_broken = holt__channel_feed(&remote->channel, body, 2 * (size_t)HOLT__BACKLOG_MAX, &ops, c) != 0;
}

/* --- The link ------------------------------------------------------------------------------------------ */

void holt__client_link_up(struct holt_cluster *c, struct holt_link *link) {
  struct holt__remote *remote = c->remote;
  remote->channel.link = link;
  remote->unready_ms = holt__cluster_now(c) | 1;
  pace(c, link);
  struct holt_writer *out = holt__client_record(c, HOLT__C_HELLO);
  holt_write_text8(out, c->name);
  holt_write_u64(out, c->cluster_id);
  holt_write_u64(out, remote->seen);
  holt_write_u64(out, remote->session);
  holt__record_end(&remote->channel);
}

void holt__client_link_down(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  if (remote->is_served) holt__follows_lost(c);
  holt__channel_free(&remote->channel);
  remote->is_served = remote->is_broken = remote->is_refused = false;
  remote->view.flags = 0;
  remote->view.problem[0] = '\0';
  if (!c->is_closed) look_at_leader(c);
}

static bool should_move(const struct holt_cluster *c) {
  const struct holt__remote *remote = c->remote;
  if (remote->is_broken) return true;
  size_t choices = holt_links_choices(c->links);
  if (choices < 2 && !remote->is_refused) return false;
  if (remote->view.flags & HOLT__IS_CLOSING && remote->moves < choices)
    return holt__cluster_now(c) >= remote->unready_ms + LINGER_MS || !c->ops->needs_member(c->arg);
  uint32_t rounds = choices > 0 ? remote->moves / (uint32_t)choices : 0;
  uint64_t patience_ms = 2 * election_ms(c) << (rounds < DOUBLINGS_MAX ? rounds : DOUBLINGS_MAX);
  return remote->unready_ms != 0 && holt__cluster_now(c) >= remote->unready_ms + patience_ms;
}

void holt__client_tick(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  struct holt_link *link = holt_links_first(c->links);
  if (link && !remote->channel.link) pace(c, link);
  holt__questions_tick(c);
  while (holt__requests_expire(&remote->opening, holt__cluster_now(c),
                               c->leader ? HOLT_ETIMEOUT : HOLT_ENOLEADER))
    continue;
  if (!remote->channel.link || c->closing_ms || !should_move(c)) return;
  remote->moves++;
  holt_links_move(c->links);
}

void holt__client_turn(struct holt_cluster *c) {
  if (c->remote->is_served && !c->remote->has_said_bye) {
    holt__writes_turn(c);
    holt__questions_turn(c);
  }
  flush(c);
}

/* --- Life ---------------------------------------------------------------------------------------------- */

uint64_t holt__client_draw_id(struct holt_cluster *c) {
  return (holt_env_random(c->env) | 2) & ~UINT64_C(1);
}

void holt__client_init(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote = holt_alloc(sizeof *remote);
  c->self = holt__client_draw_id(c);
  holt_timer_init(&remote->pump, c->env, flush, c);
  holt_list_init(&remote->opening);
  holt_list_init(&remote->questions);
  holt_list_init(&remote->unasked);
  holt_list_init(&remote->follows);
}

bool holt__client_depart(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  if (c->closing_ms == 0) c->closing_ms = holt__cluster_now(c) | 1;
  if (!remote->is_served) return false;
  if (!remote->has_said_bye) {
    holt__writes_turn(c);
    holt__record_empty(&remote->channel, HOLT__C_BYE);
    remote->has_said_bye = true;
  }
  flush(c);
  return holt__channel_backlog(&remote->channel) > 0;
}

void holt__client_close(struct holt_cluster *c) {
  holt__client_depart(c);
  holt__questions_fail(c, HOLT_ECLOSED);
  holt__requests_end_all(&c->remote->opening, HOLT_ECLOSED);
  holt_timer_stop(&c->remote->pump);
}

void holt__client_free(struct holt_cluster *c) {
  holt__follows_free(c);
  holt__channel_free(&c->remote->channel);
  holt_map_free(&c->remote->question_by_tag);
  free((void *)(uintptr_t)c->remote->about.options.data);
  free(c->remote);
}

/* --- Looking ------------------------------------------------------------------------------------------- */

void holt__client_dial_failed(struct holt_cluster *c, const struct holt_err *err) {
  if (err->code == HOLT_ETIMEOUT) c->remote->slow_dials++;
  if (!c->remote->is_served && err->code != 0 && err->code != HOLT_ECLOSED)
    snprintf(c->remote->refusal, sizeof c->remote->refusal, "%.379s", err->message);
}

void holt__client_problem(const struct holt_cluster *c, char *out, size_t cap) {
  const struct holt__remote *remote = c->remote;
  const struct holt_link *link = remote->channel.link;
  if (remote->is_served)
    out[0] = '\0';
  else if (link && !remote->is_refused)
    snprintf(out, cap, "member '%s' cannot serve it yet: %s", holt_link_name(link),
             remote->view.problem[0] ? remote->view.problem : "it is catching up");
  else if (remote->refusal[0] != '\0')
    snprintf(out, cap, "%s", remote->refusal);
  else
    snprintf(out, cap, "%s",
             holt_links_choices(c->links) > 0 ? "no member has answered yet"
                                              : "it knows no member: give it one with connect");
}

void holt__client_status(const struct holt_cluster *c, struct holt_cluster_status *out) {
  const struct holt__remote *remote = c->remote;
  out->state = remote->is_served ? "client" : "connecting";
  out->role = "client";
  out->term = remote->view.term;
  out->commit = out->applied = out->last = remote->seen;
  out->state_hash = 0;
  out->session = remote->session;
  if (remote->is_served) snprintf(out->via, sizeof out->via, "%s", holt_link_name(remote->channel.link));
  out->member_count = remote->view.count;
  memcpy(out->members, remote->view.members, sizeof out->members);
  for (uint32_t i = 0; i < out->member_count && !remote->is_served; i++)
    out->members[i].is_linked = out->members[i].is_leader = false;
}
