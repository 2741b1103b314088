/* client.c - a client and its member: the greeting, which cluster the client accepts, and when it moves.
 *
 * - The link is up: HELLO says which index the client has seen. The member answers WELCOME once it has
 *   applied that, so no read goes back, and whatever is open is sent to it.
 * - The link falls, or is silent for two election time-outs (see idle.c): the dialer finds the next member.
 * - The member is closing, or it refuses, has no state, no leader or is ailing: the client moves on.
 * - The home cluster is back: the client moves once a probe has reached it.
 * - The member has too many clients: a probe reaches the new address, then the client says MOVING until the
 *   member has released it from its calls. If that takes too long, the client stays.
 * - The member cannot write a journal of the client: the same. The new address may lead back to that member,
 *   so the pause between such moves doubles.
 * - The client accepts a cluster with another id: the session and all revisions are void.
 * - The cluster has gone back, under the same id: the same, see history.c. */
#include <stdio.h>
#include <stdlib.h>

#include "consensus/clients/client_impl.h"
#include "net/link/failover.h"

enum { ELECTION_FACTOR = 3, DOUBLINGS_MAX = 3 };
enum { LINGER_MS = 1000 }; /* at a member that closes, for calls and requests under way */
enum { PROBE_LEAST_MS = 500, PROBE_MOST_MS = 30000 };
enum { REFERRAL_LEAST_MS = 2000, REFERRAL_MOST_MS = 300000 };

static uint64_t now_ms(const struct holt_client *c) {
  return holt_env_now_ms(c->env);
}

/* --- States -------------------------------------------------------------------------------------------- */

#define TO(state) HOLT_TO(HOLT__##state)
static const unsigned MOVES[] = {
    [HOLT__DIALLING] = TO(GREETING),
    [HOLT__GREETING] = TO(DIALLING) | TO(LEAVING) | TO(WAITING),
    [HOLT__WAITING] = TO(DIALLING) | TO(LEAVING) | TO(SERVED),
    [HOLT__SERVED] = TO(DIALLING) | TO(LEAVING) | TO(PARTING),
    [HOLT__PARTING] = TO(DIALLING) | TO(LEAVING),
    [HOLT__LEAVING] = TO(DIALLING),
};

static void check(const struct holt_client *c) {
  HOLT_ASSERT((c->state == HOLT__DIALLING) == (c->channel.link == NULL));
  HOLT_ASSERT(!holt__is_served(c) || (c->cluster_id != 0 && c->cluster_id == c->view.cluster_id));
  HOLT_ASSERT(holt__is_served(c) || c->leader == 0);
  HOLT_ASSERT(c->state != HOLT__PARTING || c->life != HOLT__RUNNING);
  HOLT_ASSERT(c->home_id == 0 || c->home_id != c->cluster_id);
}

static void look_at_leader(struct holt_client *c) {
  bool is_ready = holt__is_served(c) && c->view.is_ready;
  if (is_ready && !c->view.is_closing && !c->view.is_ailing)
    c->unwell_ms = c->moves = 0;
  else if (c->unwell_ms == 0)
    c->unwell_ms = now_ms(c) | 1;
  c->leader = is_ready ? c->view.leader : 0;
  holt__trackers_check(c);
  if (c->life != HOLT__CLOSED) holt_cluster_set_leader(c->end.cluster, c->leader);
  holt_cluster_stir(c->end.cluster);
}

static void note_answer(struct holt_client *c) {
  if ((c->state != HOLT__WAITING && !holt__is_served(c)) || c->view.cluster_id != c->cluster_id) return;
  c->answered_ms = now_ms(c) | 1;
  if (c->view.is_ready) c->led_ms = c->answered_ms;
}

static void enter(struct holt_client *c, enum holt__client_state state) {
  note_answer(c);
  if (holt__is_served(c) && state != HOLT__PARTING) holt__follows_lost(c);
  HOLT_MOVE(MOVES, c->state, state);
  look_at_leader(c);
  check(c);
}

/* --- Its cluster --------------------------------------------------------------------------------------- */

const char *holt_client_cluster_name(const struct holt_client *client) {
  return client->told_name;
}

/* A restored or recovered cluster waits for a round in which the client's own has had no leader: it may be a
 * copy. A foreign one needs a given address, and a round without any member of the client's own. */
static bool accepts(const struct holt_client *c, uint64_t id) {
  const struct holt__dialer *dialer = &c->dialer;
  if (id == 0 || id == c->cluster_id || !dialer->has_served) return true;
  if (holt_cluster_ids_are_related(id, c->cluster_id))
    return holt__dialer_has_failed_since(dialer, c->led_ms);
  if (c->home_id != 0 && holt_cluster_ids_are_related(id, c->home_id)) return true;
  return dialer->present != NULL && dialer->present->is_given &&
         now_ms(c) >= c->answered_ms + c->loyalty_ms && holt__dialer_has_failed_since(dialer, c->answered_ms);
}

static void change_cluster(struct holt_client *c, uint64_t id) {
  struct holt_err err;
  bool is_back = c->home_id != 0 && holt_cluster_ids_are_related(id, c->home_id);
  bool is_foreign = c->dialer.has_served && !holt_cluster_ids_are_related(id, c->cluster_id);
  holt_err_set(
      &err, HOLT_EFOREIGN,
      is_back ? "member '%s' is of the cluster '%s' that this client had lost; the client returns to it"
              : "member '%s' is of a new cluster '%s', which was restored or has lost its state; this client "
                "goes on with it",
      holt_link_name(c->channel.link), c->told_name);
  holt_cluster_tell_error(c->end.cluster, HOLT_CLUSTER_ERROR, &err);
  holt__history_forget(c);
  if (holt_cluster_ids_are_related(id, c->cluster_id))
    holt__questions_end_passive(c, HOLT_EBUSY); /* A watch must not wait on at a revision from before. */
  else
    holt__history_begin_era(c);
  if (!is_back && (!is_foreign || c->home_id != 0)) return;
  c->home_id = is_back ? 0 : c->cluster_id;
  holt__dialer_mark_home(&c->dialer, !is_back);
}

/* The longer the client has been away, the more rarely it looks. */
static void look_for_home(struct holt_client *c) {
  if (c->home_id == 0 || now_ms(c) < c->probe_ms) return;
  uint64_t wait_ms = PROBE_LEAST_MS + (now_ms(c) - c->dialer.up_ms) / 16;
  c->probe_ms = now_ms(c) + (wait_ms < PROBE_MOST_MS ? wait_ms : PROBE_MOST_MS);
  holt__dialer_probe(&c->dialer, NULL);
}

/* --- What the member tells ----------------------------------------------------------------------------- */

static const struct holt_cluster_member *find(const struct holt_cluster_view *view, uint64_t id) {
  for (uint32_t i = 0; i < view->count; i++)
    if (view->members[i].id == id) return &view->members[i];
  return NULL;
}

/* Tell of each member of `view` that `other` does not have. */
static void tell_members(struct holt_client *c, enum holt_cluster_event event,
                         const struct holt_cluster_view *view, const struct holt_cluster_view *other) {
  for (uint32_t i = 0; i < view->count && other->count > 0; i++)
    if (!find(other, view->members[i].id))
      holt_cluster_tell(c->end.cluster, event, view->members[i].name, "", view->members[i].id);
}

static bool on_state(struct holt_client *c, struct holt_reader *in) {
  struct holt_cluster_view told, before = c->view;
  if (!holt_channel_read_view(&told, in)) return false;
  if (holt__is_served(c) && told.cluster_id != c->cluster_id) return false;
  if (!accepts(c, told.cluster_id)) {
    holt_err_set(&c->why, HOLT_EFOREIGN,
                 "node '%s' is of another cluster of the same name; this client keeps to its own",
                 holt_link_name(c->channel.link));
    enter(c, HOLT__LEAVING);
    return true;
  }
  note_answer(c);
  if (told.count == 0) { /* it does not know the members: keep ours */
    told.count = before.count;
    memcpy(told.members, before.members, sizeof told.members);
  }
  c->view = told;
  c->dialer.silence_ms = 2 * (told.election_ms > c->election_ms ? told.election_ms : c->election_ms);
  if (c->state == HOLT__GREETING) {
    c->unwell_ms = 0;
    enter(c, HOLT__WAITING);
  }
  if (told.cluster_id != 0 && (told.cluster_id == c->cluster_id || c->cluster_id == 0)) {
    holt_link_hold(c->channel.link, false);
    holt__dialer_learn(&c->dialer, &told, holt__is_served(c));
  }
  tell_members(c, HOLT_CLUSTER_MEMBER_LEFT, &before, &told);
  tell_members(c, HOLT_CLUSTER_MEMBER_JOINED, &told, &before);
  if (told.term != before.term && told.term != 0)
    holt_cluster_tell(c->end.cluster, HOLT_CLUSTER_TERM, "", "", told.term);
  look_at_leader(c);
  return true;
}

static void tell_stop_phase(struct holt_client *c) {
  if (c->state != HOLT__SERVED) return;
  holt_write_u8(holt__to_member(c, HOLT__C_DRAINING), c->stop_phase == HOLT_STOP_DRAINING);
}

static bool on_welcome(struct holt_client *c, struct holt_reader *in) {
  bool has_session = holt_read_u8(in) != 0,
       is_other = c->cluster_id != 0 && c->cluster_id != c->view.cluster_id;
  holt_read_text8(in, c->told_name);
  uint8_t history = holt_reader_left(in) > 0 ? holt_read_u8(in) : HOLT_HISTORY_SAME;
  if (in->failed || c->state != HOLT__WAITING || c->view.cluster_id == 0) return false;
  if (is_other) change_cluster(c, c->view.cluster_id);
  if (history != HOLT_HISTORY_SAME) {
    holt__history_go_back(c, history);
    is_other = true;
  }
  c->cluster_id = c->view.cluster_id;
  c->loyalty_ms = c->view.loyalty_ms;
  holt_link_hold(c->channel.link, false);
  holt__dialer_learn(&c->dialer, &c->view, true);
  holt__follows_welcome(c, is_other); /* first, so that it hears of its own operations */
  holt__writes_welcome(c, has_session);
  holt__questions_welcome(c);
  holt__leased_runs_drop(c);
  c->was_active = true;
  enter(c, HOLT__SERVED);
  if (c->stop_phase == HOLT_STOP_DRAINING) tell_stop_phase(c);
  return true;
}

/* The client goes on GREETING until it is tired of this node. */
static bool on_refused(struct holt_client *c, struct holt_reader *in) {
  char word[256], text[256];
  struct holt_err err;
  holt_read_text8(in, word);
  holt_read_text8(in, text);
  if (in->failed || c->state != HOLT__GREETING) return false;
  c->is_refused = true;
  int code = holt_err_from_word(word);
  holt_err_set(&err, code ? code : HOLT_EINTERNAL, "node '%s' does not serve this client: %s",
               holt_link_name(c->channel.link), text);
  if (c->dialer.problem[0] == '\0') holt_cluster_tell_error(c->end.cluster, HOLT_CLUSTER_ERROR, &err);
  snprintf(c->dialer.problem, sizeof c->dialer.problem, "%.379s", err.message);
  return true;
}

/* MOVE or REFERRAL. */
static bool on_advice(struct holt_client *c, uint8_t kind, struct holt_reader *in) {
  char journal[sizeof c->unwritable] = "";
  const struct holt_cluster_member *target = find(&c->view, holt_read_u64(in));
  if (kind == HOLT__M_REFERRAL) holt_read_text8(in, journal);
  if (in->failed) return false;
  if (target == NULL || c->state != HOLT__SERVED) return true;
  if (c->ops->is_confirmer(c->arg, holt_link_name(c->channel.link))) return true;
  memcpy(c->unwritable, journal, sizeof journal);
  if (kind == HOLT__M_MOVE)
    holt__dialer_probe(&c->dialer, target->address);
  else if (now_ms(c) >= c->referred_ms + c->referral_pause_ms)
    holt__dialer_probe_toward(&c->dialer, target->address);
  return true;
}

static bool on_record(void *arg, uint8_t kind, struct holt_reader *in) {
  struct holt_client *c = arg;
  if (c->state == HOLT__LEAVING) return false;
  if (kind == HOLT__M_STATE) return on_state(c, in);
  if (kind == HOLT__M_REFUSED) return on_refused(c, in);
  if (kind == HOLT__M_WELCOME) return on_welcome(c, in);
  if (kind == HOLT__M_REPLY) return holt__questions_record(c, in);
  if (kind == HOLT__M_CHANGE) c->was_active = true;
  if (kind == HOLT__M_FOLLOWING || kind == HOLT__M_CHANGE) return holt__follows_record(c, kind, in);
  if (kind == HOLT__M_TIME) return holt__client_clock_record(c, in);
  if (kind == HOLT__M_MARK) return holt__history_record(c, in);
  if (kind == HOLT__M_RELEASED) c->released = holt_read_u64(in);
  if (kind == HOLT__M_MOVE || kind == HOLT__M_REFERRAL) return on_advice(c, kind, in);
  if (kind == HOLT__M_RUN) return holt__leased_runs_record(c, in);
  return holt__writes_record(c, kind, in);
}

static void on_batch(void *arg, uint64_t index) {
  struct holt_client *c = arg;
  if (holt__is_served(c)) holt__history_advance(c, index);
}

/* --- The link ------------------------------------------------------------------------------------------ */

static void message(struct holt_clients_end *end, struct holt_link *link,
                    const struct holt_link_message *frame) {
  struct holt_client *c = end->client;
  if (frame->type != HOLT_WIRE_CLIENT || link != c->channel.link || c->state == HOLT__LEAVING) return;
  bool is_sound =
      holt_channel_feed(&c->channel, frame->body, 2 * (size_t)HOLT__BACKLOG_MAX, c, on_record, on_batch);
  if (is_sound || c->state == HOLT__LEAVING) return;
  holt_err_set(&c->why, HOLT_ERESET, "member '%s' has sent a malformed record", holt_link_name(link));
  enter(c, HOLT__LEAVING);
}

/* At a node of another cluster, or of none, events, calls and journals wait until the client accepts it. */
static void link_up(struct holt_clients_end *end, struct holt_link *link) {
  struct holt_client *c = end->client;
  c->channel.link = link;
  c->dialer.up_ms = now_ms(c);
  c->unwell_ms = c->attempt = 0;
  uint32_t tag = holt_link_tag(link);
  holt_link_hold(link, c->cluster_id != 0 && tag != 0 && tag != holt_tag_of(c->cluster_id));
  enter(c, HOLT__GREETING);
  struct holt_writer *out = holt__to_member(c, HOLT__C_HELLO);
  /* A client without a name keeps to that of its first cluster, so the members of any other refuse it. */
  holt_write_text8(out, c->name[0] != '\0' ? c->name : c->told_name);
  holt_write_u64(out, c->cluster_id);
  holt_write_u64(out, c->seen);
  holt_write_u64(out, c->session);
  holt_write_u8(out, HOLT__CLIENT_FEATURES);
  holt__client_clock_greet(c, out);
  holt__history_greet(c, out);
}

static void link_down(struct holt_clients_end *end, struct holt_link *link) {
  struct holt_client *c = end->client;
  if (link != c->channel.link) return;
  holt_channel_free(&c->channel);
  c->is_refused = false;
  enter(c, HOLT__DIALLING);
}

/* Whether the member lacks only a leader, and is linked to enough voters to elect one. */
static bool is_electing(const struct holt_cluster_view *view) {
  uint32_t voters = 0, linked = 0;
  if (view->is_ready || view->is_closing || view->is_ailing) return false;
  for (uint32_t i = 0; i < view->count; i++) {
    if (view->members[i].role == HOLT_RAFT_LEARNER) continue;
    voters++;
    linked += view->members[i].is_linked;
  }
  return linked > voters / 2;
}

/* A client soon leaves a node that is catching up with the cluster, if another address is left to try.
 * Otherwise its patience doubles after each round through all addresses, since a move does not mend a lost
 * majority. */
static bool is_tired(const struct holt_client *c) {
  uint32_t choices = c->dialer.count, rounds = choices > 0 ? c->moves / choices : 0;
  uint64_t patience_ms = c->dialer.silence_ms << (rounds < DOUBLINGS_MAX ? rounds : DOUBLINGS_MAX);
  if (c->unwell_ms == 0 || (holt__is_served(c) && (choices < 2 || c->life != HOLT__RUNNING))) return false;
  /* No other member has a leader either, and a fleet that moved would slow the election down. */
  if (rounds == 0 && holt__is_served(c) && is_electing(&c->view)) patience_ms *= ELECTION_FACTOR;
  if (choices < 2 && patience_ms < LINGER_MS) patience_ms = LINGER_MS;
  if (c->state == HOLT__WAITING && c->cluster_id != 0 && c->moves + 1 < choices) patience_ms /= 8;
  uint64_t answer_ms = holt_link_answer_ms(c->channel.link);
  if (!holt__is_served(c) && patience_ms < answer_ms) patience_ms = answer_ms;
  if (c->state == HOLT__SERVED && c->view.is_closing && rounds == 0)
    patience_ms = c->ops->needs_member(c->arg) ? LINGER_MS : 0;
  if (c->is_refused && patience_ms < c->dialer.idle_pause_ms) patience_ms = c->dialer.idle_pause_ms;
  return now_ms(c) + 1 >= c->unwell_ms + patience_ms;
}

/* Tell the member whether the client wants to move. True: the move cuts off no call. */
static bool is_released(struct holt_client *c) {
  bool wants_to_move = c->dialer.reached && c->unwell_ms == 0 && c->pins == 0;
  if (!wants_to_move && c->attempt == 0) return false;
  c->attempt = !wants_to_move ? 0 : c->attempt != 0 ? c->attempt : now_ms(c) | 1;
  if (wants_to_move && c->released == c->attempt) return c->ops->is_at_rest(c->arg);
  holt_write_u64(holt__to_member(c, HOLT__C_MOVING), c->attempt);
  return false;
}

static void note_referral(struct holt_client *c) {
  bool is_first = c->referred_ms == 0 || now_ms(c) > c->referred_ms + 2 * (uint64_t)REFERRAL_MOST_MS;
  c->referral_pause_ms = is_first ? REFERRAL_LEAST_MS : 2 * c->referral_pause_ms;
  if (c->referral_pause_ms > REFERRAL_MOST_MS) c->referral_pause_ms = REFERRAL_MOST_MS;
  c->referred_ms = now_ms(c);
  holt_err_set(&c->why, HOLT_ECLOSED, "its member could not write the journal '%s'", c->unwritable);
}

static void look_at_moving(struct holt_client *c) {
  bool is_home = c->dialer.reached && c->dialer.reached->is_home;
  if (c->state == HOLT__SERVED && (is_home || is_released(c))) {
    holt_err_set(&c->why, HOLT_ECLOSED,
                 is_home ? "the cluster that it has lost may be back"
                         : "its member had more than its share of clients");
    if (!is_home && c->unwritable[0] != '\0') note_referral(c);
    enter(c, HOLT__LEAVING);
  } else if (c->state != HOLT__DIALLING && c->state != HOLT__LEAVING && is_tired(c)) {
    c->moves++;
    if (!c->view.is_closing) c->dialer.is_proven = false;
    holt_links_move(c->dialer.links);
  }
}

/* --- The backend of the cluster object ------------------------------------------------------------------ */

static void flush(void *arg) {
  struct holt_client *c = arg;
  if (c->channel.link && holt_channel_flush(&c->channel, 0) == HOLT__FLOW_MOVING)
    holt_timer_start(&c->pump, 1);
}

static void tick(struct holt_cluster *cluster) {
  struct holt_client *c = holt_cluster_owner(cluster);
  holt__client_idle_tick(c);
  holt__dialer_tick(&c->dialer);
  holt__client_clock_tick(c);
  holt__trackers_check(c);
  holt__questions_end(c, now_ms(c), holt__is_served(c) ? HOLT_ETIMEOUT : HOLT_ENOLEADER);
  while (holt_cluster_requests_expire(&c->opening, now_ms(c), c->leader ? HOLT_ETIMEOUT : HOLT_ENOLEADER))
    continue;
  if (c->state == HOLT__SERVED) look_for_home(c);
  look_at_moving(c);
  if (c->state == HOLT__LEAVING) holt_links_leave(c->dialer.links, &c->why);
}

static void turn(struct holt_cluster *cluster) {
  struct holt_client *c = holt_cluster_owner(cluster);
  holt_cluster_answer_waiting(cluster);
  if (c->state == HOLT__SERVED) {
    holt__writes_turn(c);
    holt__questions_turn(c);
  }
  flush(c);
}

static void announce_stop(struct holt_cluster *cluster, enum holt_stop_phase phase) {
  struct holt_client *c = holt_cluster_owner(cluster);
  if (phase <= c->stop_phase) return;
  c->stop_phase = phase;
  tell_stop_phase(c);
}

/* Send what waits, and end the session. True while the link does not have all of that. */
static bool hand_over(struct holt_cluster *cluster) {
  struct holt_client *c = holt_cluster_owner(cluster);
  c->life = HOLT__CLOSING;
  if (c->state == HOLT__SERVED) {
    holt_cluster_hold_from(cluster, 0);
    holt__writes_turn(c);
    holt__to_member(c, HOLT__C_BYE);
    enter(c, HOLT__PARTING);
  }
  flush(c);
  return c->state == HOLT__PARTING && holt_channel_backlog(&c->channel) > 0;
}

static void close_client(struct holt_cluster *cluster) {
  struct holt_client *c = holt_cluster_owner(cluster);
  hand_over(cluster);
  c->life = HOLT__CLOSED;
  holt__questions_end(c, UINT64_MAX, HOLT_ECLOSED);
  holt_cluster_requests_end(&c->opening, HOLT_ECLOSED);
  holt_timer_stop(&c->pump);
  holt_upkeep_stop(&c->upkeep);
}

static bool has_state(const struct holt_cluster *cluster) {
  return holt__is_served(holt_cluster_owner(cluster));
}

static const struct holt_object *describe(struct holt_cluster *cluster, const char *name) {
  const struct holt_client *c = holt_cluster_owner(cluster);
  return strcmp(c->about.name, name) == 0 ? &c->about : NULL;
}

static const char *member_name(struct holt_cluster *cluster, uint64_t id) {
  const struct holt_cluster_member *member =
      find(&((struct holt_client *)holt_cluster_owner(cluster))->view, id);
  return member ? member->name : "";
}

static uint64_t member_id(struct holt_cluster *cluster, const char *name) {
  const struct holt_client *c = holt_cluster_owner(cluster);
  for (uint32_t i = c->view.count; i-- > 0;)
    if (strcmp(c->view.members[i].name, name) == 0) return c->view.members[i].id;
  return strcmp(name, holt_links_config(c->dialer.links)->name) == 0 ? holt_cluster_self(cluster) : 0;
}

static void problem(struct holt_cluster *cluster, char *out, size_t cap) {
  const struct holt_client *c = holt_cluster_owner(cluster);
  const char *text = c->dialer.problem;
  bool has_left_unready = c->view.count > 0 && !c->view.is_ready;
  if (*text == '\0' && has_left_unready)
    text = "no member has answered yet that can serve it; the cluster may lack a quorum";
  if (*text == '\0')
    text =
        c->dialer.count > 0 ? "no member has answered yet" : "it knows no member: give it one with connect";
  if (c->state == HOLT__WAITING)
    snprintf(out, cap, "member '%s' cannot serve it yet: %s", holt_link_name(c->channel.link),
             c->view.problem[0] ? c->view.problem : "it is catching up");
  else
    snprintf(out, cap, "%s", holt__is_served(c) ? "" : text);
}

static struct holt_diagnosis health(const struct holt_cluster *cluster) {
  const struct holt_client *c = holt_cluster_owner(cluster);
  const struct holt_cluster_member *member = holt__is_served(c) ? find(&c->view, c->view.member) : NULL;
  return member ? member->diagnosis : (struct holt_diagnosis){HOLT_HEALTHY, HOLT_CAUSE_NONE};
}

static void status(struct holt_cluster *cluster, struct holt_cluster_status *out) {
  const struct holt_client *c = holt_cluster_owner(cluster);
  out->cluster_id = c->cluster_id;
  out->state = holt__is_served(c) ? "client" : "connecting";
  out->role = "client";
  out->term = c->view.term;
  out->commit = out->applied = out->last = c->seen;
  out->session = c->session;
  if (holt__is_served(c)) snprintf(out->via, sizeof out->via, "%s", holt_link_name(c->channel.link));
  out->member_count = c->view.count;
  memcpy(out->members, c->view.members, sizeof out->members);
  for (uint32_t i = 0; i < out->member_count && !holt__is_served(c); i++)
    out->members[i].is_linked = out->members[i].is_leader = false;
}

/* --- Life ---------------------------------------------------------------------------------------------- */

/* For a simulation: the tick has any slack, so its deadlines are named here. */
static uint64_t idle_ms(void *arg, uint64_t calm_ms) {
  const struct holt_client *c = arg;
  uint64_t due_ms = holt__questions_latest_ms(c);
  (void)calm_ms;
  return holt_list_is_empty(&c->opening) && !c->dialer.reached && due_ms > now_ms(c) ? due_ms - now_ms(c) : 0;
}

static void free_client(struct holt_clients_end *end) {
  struct holt_client *c = end->client;
  holt_cluster_free(end->cluster);
  holt__follows_free(c);
  holt__trackers_free(c);
  holt__leased_runs_drop(c);
  holt_channel_free(&c->channel);
  holt_map_free(&c->question_by_tag);
  free((void *)(uintptr_t)c->about.options.data);
  free(c);
}

int holt_client_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                    const struct holt_client_ops *ops, void *arg, struct holt_clients_end **out,
                    struct holt_err *err) {
  static const struct holt_cluster_backend backend = {.tick = tick,
                                                      .turn = turn,
                                                      .close = close_client,
                                                      .is_ready = holt_cluster_has_leader,
                                                      .problem = problem,
                                                      .claim = holt_cluster_mark_claim,
                                                      .cancel = holt__questions_cancel,
                                                      .watch = holt__follows_watch,
                                                      .announce_stop = announce_stop,
                                                      .hand_over = hand_over,
                                                      .has_state = has_state,
                                                      .knows = holt_cluster_knows_any,
                                                      .describe = describe,
                                                      .day_clock = holt__client_clock,
                                                      .member_id = member_id,
                                                      .member_name = member_name,
                                                      .health = health,
                                                      .status = status};
  struct holt_client *c = holt_alloc(sizeof *c);
  c->end = (struct holt_clients_end){
      .client = c, .link_up = link_up, .link_down = link_down, .message = message, .free = free_client};
  int rc = holt_cluster_new_with(&backend, c, env, config, &ops->cluster, arg, &c->end.cluster, err);
  if (rc != 0) {
    free(c);
    return rc;
  }
  c->env = env;
  c->active_ms = c->served_ms = now_ms(c);
  c->ops = ops;
  c->arg = arg;
  snprintf(c->name, sizeof c->name, "%s", config->name);
  c->election_ms = config->election_ms;
  c->has_slow_heartbeat = config->has_slow_heartbeat;
  c->dialer.silence_ms = 2 * c->election_ms;
  holt__dialer_init(&c->dialer, env, links);
  holt_timer_init(&c->pump, env, flush, c);
  c->upkeep = (struct holt_upkeep){.idle_ms = idle_ms, .arg = c, .name = "a request of a client"};
  holt_upkeep_start(&c->upkeep, env);
  holt_list_init(&c->opening);
  holt_list_init(&c->questions);
  holt_list_init(&c->unasked);
  holt_list_init(&c->follows);
  holt_list_init(&c->trackers);
  holt__writes_renew(c);
  *out = &c->end;
  return 0;
}

struct holt_link *holt_client_member(const struct holt_client *c) {
  return c->state == HOLT__SERVED && !c->view.is_closing ? c->channel.link : NULL;
}

void holt_client_pin(struct holt_client *c, bool is_pinned) {
  if (is_pinned || c->pins > 0) c->pins = is_pinned ? c->pins + 1 : c->pins - 1;
}
