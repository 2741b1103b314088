/* leaves.c - the clients of a member: who is served, what they are told of the cluster, and their questions.
 *
 * - A client says HELLO: it gets STATE now and after each change, and WELCOME once this member has the state
 *   and has applied the index that the client has seen.
 * - This member loses the state, or a client breaks the protocol or a bound: its connection is cut, at the
 * end of the turn, and it moves to another member.
 * - What a turn has for a client goes as one batch. An idle client is told the index once a second. */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/client_impl.h"
#include "link/rights.h"

enum { FIRST_VERSION = 3, INDEX_EVERY_MS = 1000 };
enum { BACKLOGS_BYTES = 64 << 20, CROWDED_BYTES = 64 << 10 }; /* of all clients; beyond that, of one */
enum { CHOKED_BYTES = 1 << 20, BATCH_MAX = HOLT_CLUSTER_ENTRY_MAX + (2 << 20) };

void holt_cluster_serve_clients(struct holt_cluster *c, const struct holt_client_ops *ops, void *arg,
                                uint64_t objects_max) {
  c->client_ops = ops;
  c->client_arg = arg;
  c->objects_max = objects_max;
}

/* --- Sending ------------------------------------------------------------------------------------------- */

static void mark_dirty(struct holt__leaf *leaf) {
  if (!holt_list_is_empty(&leaf->dirty)) return;
  holt_list_push(&leaf->cluster->leaves->dirty, &leaf->dirty);
  holt__cluster_stir(leaf->cluster);
}

static void cut(struct holt__leaf *leaf) {
  leaf->is_broken = true;
  mark_dirty(leaf);
}

struct holt_writer *holt__leaf_record(struct holt__leaf *leaf, uint8_t kind) {
  if (holt__channel_backlog(&leaf->channel) > HOLT__BACKLOG_MAX) leaf->is_broken = true;
  if (leaf->is_broken) leaf->channel.out.len = leaf->channel.sealed; /* none of it will be sent */
  mark_dirty(leaf);
  return holt__record_begin(&leaf->channel, kind);
}

bool holt__leaf_is_behind(const struct holt__leaf *leaf, size_t bytes) {
  bool is_crowded = leaf->is_held_up && leaf->cluster->leaves->backlog_bytes > BACKLOGS_BYTES;
  return holt__channel_backlog(&leaf->channel) > (is_crowded ? CROWDED_BYTES : bytes);
}

bool holt__leaf_is_choked(const struct holt__leaf *leaf) {
  return holt__leaf_is_behind(leaf, CHOKED_BYTES);
}

static void flush(void *arg) {
  struct holt_cluster *c = arg;
  struct holt_list turn;
  holt_list_init(&turn);
  holt_list_move(&turn, &c->leaves->dirty);
  c->leaves->backlog_bytes = 0;
  for (struct holt_list *at; (at = holt_list_shift(&turn)) != NULL;) {
    struct holt__leaf *leaf = HOLT_CONTAINER(at, struct holt__leaf, dirty);
    if (leaf->is_broken) {
      holt_link_reset(leaf->channel.link); /* which frees the leaf */
      continue;
    }
    leaf->told_index = leaf->is_served ? c->machine.applied : 0;
    enum holt__flow flow = holt__channel_flush(&leaf->channel, leaf->told_index);
    c->leaves->backlog_bytes += holt__channel_backlog(&leaf->channel);
    leaf->is_held_up = flow != HOLT__FLOW_DONE;
    if (leaf->is_held_up) holt_list_push(&c->leaves->dirty, at);
    if (flow == HOLT__FLOW_MOVING) holt_timer_start(&c->leaves->pump, 1);
  }
}

/* --- The state of the cluster ----------------------------------------------------------------------------
 */

/* The others would not take what this member proposes for clients. */
static bool is_barred(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->bars_us && holt__form_is_ours(c, next)) return true;
  }
  return false;
}

/* False, and why not. */
static bool can_serve(struct holt_cluster *c, char *why, size_t cap) {
  struct holt_err err = {0};
  if (!holt_cluster_has_state(c) || c->state != STATE_MEMBER) {
    holt__words_problem(c, why, cap);
    return false;
  }
  if (holt_cluster_knows(c, FIRST_VERSION, &err) != 0)
    holt_err_prefix(&err, "clients need version %d of shared objects", FIRST_VERSION);
  else if (is_barred(c))
    holt_err_set(&err, HOLT_EDENIED, "the rules of its certificate do not let it write every object");
  snprintf(why, cap, "%.255s", err.message);
  return err.code == 0;
}

/* It applies nothing, though the others may: its script computes for long, or its disk takes no writes. */
static bool is_ailing(const struct holt_cluster *c) {
  return holt__cluster_now(c) > c->leaves->free_ms + c->config.election_ms ||
         strcmp(holt__disk_state(c), "full") == 0 || c->is_disk_failed;
}

static void write_state(struct holt_cluster *c, struct holt_writer *out, const char *problem) {
  const struct holt_raft_conf *conf = &c->machine.conf;
  uint8_t flags = (holt__cluster_is_ready(c) ? HOLT__IS_READY : 0) | (c->closing_ms ? HOLT__IS_CLOSING : 0) |
                  (is_ailing(c) ? HOLT__IS_AILING : 0);
  holt_write_u64(out, c->cluster_id);
  holt_write_u64(out, c->self);
  holt_write_u64(out, c->term);
  holt_write_u64(out, c->leader);
  holt_write_u32(out, (uint32_t)c->config.election_ms);
  holt_write_u8(out, flags);
  holt_write_text8(out, problem);
  uint32_t count = holt_cluster_has_state(c) ? conf->count : 0;
  holt_write_u8(out, (uint8_t)count);
  for (uint32_t i = 0; i < count; i++) {
    const struct holt_raft_member *member = &conf->members[i];
    const struct holt__label *label = holt__member_label(c, member->id);
    const struct holt__neighbour *next = holt__form_by_id(c, member->id);
    const char *address = member->id == c->self ? c->address : next ? next->address : "";
    holt_write_u64(out, member->id);
    holt_write_text8(out, holt_cluster_member_name(c, member->id));
    holt_write_text8(out, label ? label->address : address);
    holt_write_u8(out, member->role);
    holt_write_u8(out, member->can_lead);
    holt_write_u8(out, member->id == c->self || next != NULL);
  }
}

static void tell_state(struct holt__leaf *leaf) {
  const struct holt_writer *state = &leaf->cluster->leaves->state;
  holt_write_bytes(holt__leaf_record(leaf, HOLT__M_STATE), state->data, state->len);
  holt__record_end(&leaf->channel);
}

/* A client of another cluster needs a leader here: else this one may be what a recovery has left behind. */
static void welcome(struct holt__leaf *leaf) {
  struct holt_cluster *c = leaf->cluster;
  bool is_ours = leaf->cluster_id == c->cluster_id;
  if (is_ours && c->machine.applied < leaf->seen) return;
  if (!is_ours && leaf->cluster_id != 0 && !holt__cluster_is_ready(c)) return;
  const struct holt__enrolled *client = holt_map_get(&c->machine.roster.by_session, leaf->session);
  if (!is_ours || !client || strcmp(client->name, holt_link_name(leaf->channel.link)) != 0) leaf->session = 0;
  leaf->is_served = true;
  holt_list_remove(&leaf->node);
  holt_list_push(&c->leaves->served, &leaf->node);
  holt_write_u8(holt__leaf_record(leaf, HOLT__M_WELCOME), leaf->session != 0);
  holt__record_end(&leaf->channel);
}

/* Bring all clients up to date. */
static void review(struct holt_cluster *c) {
  struct holt__leaves *leaves = c->leaves;
  struct holt_writer state = {0};
  char problem[256] = "";
  bool is_able = can_serve(c, problem, sizeof problem);
  write_state(c, &state, problem);
  bool is_news = state.len != leaves->state.len || memcmp(state.data, leaves->state.data, state.len) != 0;
  holt_writer_free(&leaves->state);
  leaves->state = state;
  for (struct holt_list *at = leaves->served.next; at != &leaves->served && (is_news || !is_able);
       at = at->next)
    (is_able ? tell_state : cut)(HOLT_CONTAINER(at, struct holt__leaf, node));
  HOLT_LIST_EACH(&leaves->greeted, at, next) {
    struct holt__leaf *leaf = HOLT_CONTAINER(at, struct holt__leaf, node);
    if (is_news || !leaf->has_state) tell_state(leaf);
    leaf->has_state = true;
    if (is_able) welcome(leaf);
  }
}

/* --- Questions ----------------------------------------------------------------------------------------- */

static void send_reply(struct holt__leaf *leaf, uint64_t tag, int code, struct holt_buf reply) {
  struct holt_writer *out = holt__leaf_record(leaf, HOLT__M_REPLY);
  holt_write_u64(out, tag);
  holt_write_u8(out, (uint8_t)-code);
  if (reply.len > 0) holt_write_bytes(out, reply.data, reply.len);
  holt__record_end(&leaf->channel);
}

static bool on_ask(struct holt__leaf *leaf, struct holt_reader *in) {
  struct holt_cluster *c = leaf->cluster;
  uint64_t tag = holt_read_u64(in);
  if (in->failed || holt_map_get(&leaf->questions, tag)) return false;
  if (!c->client_ops || leaf->questions.count >= HOLT_QUESTIONS_MAX) {
    if (tag != 0) send_reply(leaf, tag, c->client_ops ? HOLT_EBUSY : HOLT_EUNSUPPORTED, holt_buf(NULL, 0));
    return true;
  }
  if (tag != 0) holt_map_set(&leaf->questions, tag, leaf);
  leaf->has_asked = true;
  c->client_ops->on_question(c->client_arg, leaf->connection, tag, holt__read_rest(in));
  return true;
}

static bool on_withdraw(struct holt__leaf *leaf, struct holt_reader *in) {
  struct holt_cluster *c = leaf->cluster;
  uint64_t tag = holt_read_u64(in);
  if (holt_map_remove(&leaf->questions, tag))
    c->client_ops->on_withdrawn(c->client_arg, leaf->connection, tag);
  return !in->failed;
}

static struct holt__leaf *by_connection(const struct holt_cluster *c, uint64_t connection) {
  return c->leaves ? holt_map_get(&c->leaves->by_connection, connection) : NULL;
}

/* Not to a leaf that is cut: a member that has lost the state may have answered from an empty one. */
void holt_cluster_reply(struct holt_cluster *c, uint64_t connection, uint64_t tag, struct holt_buf reply) {
  struct holt__leaf *leaf = by_connection(c, connection);
  if (leaf && !leaf->is_broken && holt_map_remove(&leaf->questions, tag)) send_reply(leaf, tag, 0, reply);
}

bool holt_cluster_is_choked(struct holt_cluster *c, uint64_t connection) {
  const struct holt__leaf *leaf = by_connection(c, connection);
  return leaf && holt__leaf_is_choked(leaf);
}

struct holt_link *holt_cluster_client_link(struct holt_cluster *c, uint64_t connection) {
  const struct holt__leaf *leaf = by_connection(c, connection);
  return leaf ? leaf->channel.link : NULL;
}

/* --- Receiving ----------------------------------------------------------------------------------------- */

static int check_hello(const struct holt__leaf *leaf, const char *cluster, struct holt_err *err) {
  const struct holt_cluster *c = leaf->cluster;
  struct holt_link *link = leaf->channel.link;
  size_t len = strlen(c->name);
  if (strcmp(cluster, c->name) != 0)
    return holt_err_set(err, HOLT_EFOREIGN,
                        "it is a member of the cluster '%s', and the client asks for '%.64s'; give both the "
                        "same cluster.name",
                        c->name, cluster);
  if (holt_link_may(link, HOLT_MAY_USE, c->name, len)) return 0;
  holt_link_deny(link, HOLT_MAY_USE, c->name, len);
  return holt_link_denied_err(link, HOLT_MAY_USE, c->name, len, err);
}

/* An empty name asks for whichever cluster the member is in. */
static bool on_hello(struct holt__leaf *leaf, struct holt_reader *in) {
  char cluster[256];
  struct holt_err err;
  holt_read_text8(in, cluster);
  leaf->cluster_id = holt_read_u64(in);
  leaf->seen = holt_read_u64(in);
  leaf->session = holt_read_u64(in);
  if (in->failed || leaf->has_hello) return false;
  leaf->has_hello = true;
  if (check_hello(leaf, cluster[0] ? cluster : leaf->cluster->name, &err) == 0) {
    holt_list_push(&leaf->cluster->leaves->greeted, &leaf->node);
    leaf->cluster->leaves->is_review_due = true;
    holt__cluster_stir(leaf->cluster);
    return true;
  }
  struct holt_writer *out = holt__leaf_record(leaf, HOLT__M_REFUSED);
  holt_write_text8(out, holt_err_word(err.code));
  holt_write_text8(out, err.message);
  holt__record_end(&leaf->channel);
  return true;
}

static bool on_record(void *arg, uint8_t kind, struct holt_reader *in) {
  struct holt__leaf *leaf = arg;
  if (kind == HOLT__C_HELLO) return on_hello(leaf, in);
  if (!leaf->is_served || leaf->is_broken) return false;
  switch (kind) {
  case HOLT__C_ASK:
    return on_ask(leaf, in);
  case HOLT__C_WITHDRAW:
    return on_withdraw(leaf, in);
  case HOLT__C_FOLLOW:
  case HOLT__C_UNFOLLOW:
    return holt__feed_record(leaf, kind, in);
  default:
    return holt__relay_record(leaf, kind, in);
  }
}

void holt__leaves_message(struct holt_cluster *c, struct holt_link *link, struct holt_buf body) {
  static const struct holt__channel_ops ops = {.record = on_record};
  struct holt__leaf *leaf = c->leaves ? holt_map_get(&c->leaves->by_link, (uintptr_t)link) : NULL;
  if (leaf && !leaf->is_broken && holt__channel_feed(&leaf->channel, body, BATCH_MAX, &ops, leaf) != 0)
    cut(leaf);
}

/* --- Life ---------------------------------------------------------------------------------------------- */

struct holt__leaves *holt__leaves_of(struct holt_cluster *c) {
  if (c->leaves) return c->leaves;
  struct holt__leaves *leaves = c->leaves = holt_alloc(sizeof *leaves);
  holt_list_init(&leaves->greeted);
  holt_list_init(&leaves->served);
  holt_list_init(&leaves->dirty);
  holt_list_init(&leaves->live);
  holt_list_init(&leaves->behind);
  leaves->free_ms = holt__cluster_now(c);
  holt_timer_init(&leaves->pump, c->env, flush, c);
  return leaves;
}

void holt__leaves_link_up(struct holt_cluster *c, struct holt_link *link) {
  struct holt__leaves *leaves = holt__leaves_of(c);
  struct holt__leaf *leaf = holt_alloc(sizeof *leaf);
  leaf->cluster = c;
  leaf->channel.link = link;
  leaf->connection = ++leaves->connections;
  holt_list_init(&leaf->node);
  holt_list_init(&leaf->dirty);
  holt_list_init(&leaf->relays);
  holt_map_set(&leaves->by_link, (uintptr_t)link, leaf);
  holt_map_set(&leaves->by_connection, leaf->connection, leaf);
}

static void leaf_free(struct holt__leaf *leaf) {
  holt__relays_cancel(leaf);
  holt__feeds_cancel(leaf);
  holt_list_remove(&leaf->node);
  holt_list_remove(&leaf->dirty);
  holt_map_free(&leaf->questions);
  holt__channel_free(&leaf->channel);
  free(leaf);
}

bool holt__leaves_link_down(struct holt_cluster *c, struct holt_link *link) {
  struct holt__leaf *leaf = c->leaves ? holt_map_remove(&c->leaves->by_link, (uintptr_t)link) : NULL;
  if (!leaf) return false;
  holt_map_remove(&c->leaves->by_connection, leaf->connection);
  if (leaf->has_asked && !c->is_closed) c->client_ops->on_gone(c->client_arg, leaf->connection);
  leaf_free(leaf);
  return true;
}

void holt__leaves_discard(struct holt_cluster *c) {
  if (!c->leaves) return;
  HOLT_LIST_EACH(&c->leaves->served, at, next) {
    struct holt__leaf *leaf = HOLT_CONTAINER(at, struct holt__leaf, node);
    holt__feeds_cancel(leaf);
    cut(leaf);
  }
  c->leaves->ending.len = 0;
}

size_t holt__leaves_count(const struct holt_cluster *c) {
  return c->leaves ? c->leaves->by_link.count : 0;
}

void holt__leaves_review_soon(struct holt_cluster *c) {
  if (!c->leaves) return;
  c->leaves->is_review_due = true;
  holt__cluster_stir(c);
}

static void tell_index(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->leaves->served, at, next) {
    struct holt__leaf *leaf = HOLT_CONTAINER(at, struct holt__leaf, node);
    if (leaf->told_index == c->machine.applied || !holt_list_is_empty(&leaf->dirty)) continue;
    holt__leaf_record(leaf, HOLT__M_INDEX);
    holt__record_end(&leaf->channel);
  }
}

void holt__leaves_tick(struct holt_cluster *c) {
  holt__expiry_tick(c);
  if (c->leaves && !holt_env_is_held(c->env)) c->leaves->free_ms = holt__cluster_now(c);
  if (holt__leaves_count(c) == 0) return;
  holt__leaves_review_soon(c);
  if (holt__cluster_now(c) < c->leaves->index_told_ms + INDEX_EVERY_MS) return;
  c->leaves->index_told_ms = holt__cluster_now(c);
  tell_index(c);
}

void holt__leaves_turn(struct holt_cluster *c) {
  if (!c->leaves) return;
  if (c->leaves->is_review_due) review(c);
  c->leaves->is_review_due = false;
  holt__feeds_catch_up(c);
  holt__expiry_turn(c);
  flush(c);
}

void holt__leaves_close(struct holt_cluster *c) {
  if (!c->leaves) return;
  size_t cursor = 0;
  uint64_t connection;
  void *leaf;
  while (holt_map_next(&c->leaves->by_connection, &cursor, &connection, &leaf)) leaf_free(leaf);
  holt_timer_stop(&c->leaves->pump);
  holt_map_free(&c->leaves->by_link);
  holt_map_free(&c->leaves->by_connection);
  holt_map_free(&c->leaves->topics);
  holt_map_free(&c->leaves->silences);
  holt_writer_free(&c->leaves->state);
  holt_writer_free(&c->leaves->ending);
  free(c->leaves);
  c->leaves = NULL;
}
