/* Every history of three members within a bound: elections, entries, crashes, slow disks, doubled messages,
 * in every order.
 *
 * Depth first over states; a state is three members with their disks, and the set of messages under way. One
 * that was seen before (by a hash of all that decides its future) is not entered again. A lost message is one
 * that is never delivered, so losing needs no choice of its own. Time is not looked at: an election time-out
 * may come at any moment (raft_search_bug.h).
 *
 * What must hold in every state: one leader a term; equal (index, term), equal logs (paper, figure 3);
 * nothing committed is ever another entry; what a leader commits is on a majority of disks; and nobody who
 * could be elected from here lacks what was committed, which looks one election ahead.
 *
 * HOLT_SEARCH_PARTS: how many parts of each profile that is too large to be searched whole (default: 400). */

#include "consensus/raft/raft_impl.h"
#include "unit.h"

int holt_search_bug = 0;

enum { NODES = 3, WAITING_MAX = 40, PENDING_MAX = 8, HELD_MAX = 24, LOG_MAX = 16, DEPTH_MAX = 70 };

/* --- Messages: each different one is kept once, for ever -------------------------------------------------
 */

struct message {
  uint64_t hash;
  uint8_t *bytes;
  size_t len;
  uint64_t term;
  uint8_t from, to, type;
  bool is_refusal, is_first_beat;
};

static struct message *messages;
static uint32_t message_count, message_cap;
static uint32_t *message_slots; /* open addressing by hash: place + 1 */
enum { MESSAGE_SLOTS = 1 << 20 };

static uint32_t intern(const struct holt_raft_message *m) {
  struct holt_writer w = {0};
  holt_raft_message_encode(&w, m);
  uint64_t hash = holt_hash_bytes(1, w.data, w.len);
  uint32_t at = (uint32_t)hash & (MESSAGE_SLOTS - 1);
  for (; message_slots[at]; at = (at + 1) & (MESSAGE_SLOTS - 1))
    if (messages[message_slots[at] - 1].hash == hash) {
      holt_writer_free(&w);
      return message_slots[at] - 1;
    }
  if (message_count == message_cap) {
    message_cap = message_cap ? message_cap * 2 : 1024;
    messages = realloc(messages, message_cap * sizeof *messages);
    HOLT_ASSERT(messages);
  }
  HOLT_ASSERT(message_count < MESSAGE_SLOTS / 2);
  messages[message_count] = (struct message){.hash = hash,
                                             .bytes = w.data,
                                             .len = w.len,
                                             .term = m->term,
                                             .from = (uint8_t)m->from,
                                             .to = (uint8_t)m->to,
                                             .type = m->type,
                                             .is_refusal = m->flags & HOLT_RAFT_REJECT,
                                             .is_first_beat = m->round == 1};
  message_slots[at] = ++message_count;
  return message_count - 1;
}

/* --- Members: shared between states, copied before a step ------------------------------------------------
 */

struct persist {
  uint64_t seq, term, vote, truncate_from;
  bool has_vote;
  struct holt_raft_entry entries[LOG_MAX];
  size_t count;
};

struct node {
  int uses;
  struct holt_raft *raft;
  uint64_t hash; /* of all of it */
  /* The disk. Data of entries is never freed: there are few. */
  uint64_t term, vote;
  struct holt_raft_entry disk[LOG_MAX];
  size_t disk_count;
  struct persist pending[PENDING_MAX];
  size_t pending_count;
  struct {
    uint32_t message;
    uint64_t after_seq;
  } held[HELD_MAX];
  size_t held_count;
};

struct budget {
  uint8_t elections, proposals, crashes[NODES], crashes_all, beats, doubles, slow, changes, refusals;
};

struct state {
  struct node *nodes[NODES];
  uint32_t waiting[WAITING_MAX]; /* messages, a set */
  size_t waiting_count;
  struct budget left;
  uint64_t committed_term[LOG_MAX], committed_hash[LOG_MAX];
  uint64_t leader_of[16];
};

static char broken[200]; /* the first invariant found broken */

static void is_broken(const char *what, unsigned id, uint64_t number) {
  if (!broken[0]) snprintf(broken, sizeof broken, "n%u: %s %u", id, what, (unsigned)number);
}

static struct holt_raft_output *spare_out;
static struct holt_raft_done *spare_done;
static size_t spare_out_cap, spare_done_cap;

/* The buffers of effects are of no use between steps: one for all. */
static void lend_buffers(struct holt_raft *r) {
  r->out = spare_out;
  r->out_cap = spare_out_cap;
  r->done = spare_done;
  r->done_cap = spare_done_cap;
}

static void take_buffers(struct holt_raft *r) {
  spare_out = r->out;
  spare_out_cap = r->out_cap;
  spare_done = r->done;
  spare_done_cap = r->done_cap;
  r->out = NULL;
  r->done = NULL;
  r->out_cap = r->done_cap = r->out_count = r->done_count = 0;
}

static struct holt_raft *clone_raft(const struct holt_raft *from) {
  enum { BEFORE = offsetof(struct holt_raft, progress), AFTER = offsetof(struct holt_raft, progress_count) };
  struct holt_raft *r = malloc(sizeof *r);
  HOLT_ASSERT(r);
  memcpy(r, from, BEFORE);
  memcpy((char *)r + AFTER, (const char *)from + AFTER, sizeof *r - AFTER);
  for (size_t i = 0; i < from->progress_count; i++) {
    enum { HEAD = offsetof(struct holt__raft_progress, inflight) };
    memcpy(&r->progress[i], &from->progress[i], HEAD);
    memcpy(r->progress[i].inflight, from->progress[i].inflight, 8 * sizeof r->progress[i].inflight[0]);
  }
  r->log.cap = from->log.count + 16;
  r->log.head = 0;
  HOLT_ASSERT(!from->log.move.entries); /* so short a log grows in place */
  r->log.entries = malloc(r->log.cap * sizeof *r->log.entries);
  r->log.slots = malloc(r->log.cap * sizeof *r->log.slots);
  HOLT_ASSERT(r->log.entries && r->log.slots);
  for (size_t i = 0; i < from->log.count; i++) {
    struct holt_raft_entry e = from->log.entries[from->log.head + i];
    if (e.data) {
      uint8_t *data = malloc(e.len);
      HOLT_ASSERT(data);
      memcpy(data, e.data, e.len);
      e.data = data;
    }
    r->log.entries[i] = e;
    r->log.slots[i] = from->log.slots[from->log.head + i];
  }
  r->copies = NULL;
  r->copy_count = r->copy_next = r->copy_cap = 0;
  r->spare = NULL;
  r->reads = NULL;
  r->read_cap = 0;
  return r;
}

static struct node *clone(const struct node *from) {
  struct node *n = malloc(sizeof *n);
  HOLT_ASSERT(n);
  *n = *from;
  n->uses = 1;
  n->raft = clone_raft(from->raft);
  return n;
}

static void release(struct node *n) {
  if (--n->uses > 0) return;
  holt_raft_free(n->raft);
  free(n);
}

static uint64_t mix(uint64_t hash, uint64_t value) {
  return holt_hash_u64(hash ^ (value + 0x9e3779b97f4a7c15u + (hash << 6)));
}

static uint64_t entry_hash(const struct holt_raft_entry *e) {
  return mix(e->type, e->len > 0 ? holt_hash_bytes(7, e->data, e->len) : 0);
}

static uint64_t hash_core(const struct holt_raft *r) {
  uint64_t hash = 17;
  const uint64_t values[] = {r->term,    r->vote,    r->role,    r->leader,     r->commit,     r->stable,
                             r->matched, r->granted, r->refused, r->term_start, r->transfer_to};
  for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) hash = mix(hash, values[i]);
  for (size_t i = 0; i < r->log.count; i++) {
    const struct holt_raft_entry *e = &r->log.entries[r->log.head + i];
    hash = mix(mix(hash, e->term), entry_hash(e));
    uint64_t seq = r->log.slots[r->log.head + i].seq;
    hash = mix(hash, seq > r->durable_seq ? seq - r->durable_seq : 0);
  }
  if (r->role != HOLT_RAFT_LEADER) return hash;
  hash = mix(hash, r->round);
  for (size_t i = 0; i < r->progress_count; i++) {
    const struct holt__raft_progress *p = &r->progress[i];
    const uint64_t more[] = {p->id,          p->match,      p->next,       p->state,
                             p->commit_sent, p->is_waiting, p->sent_round, p->inflight_count};
    for (size_t k = 0; k < sizeof more / sizeof more[0]; k++) hash = mix(hash, more[k]);
  }
  return hash;
}

static void hash_node(struct node *n) {
  uint64_t hash = hash_core(n->raft);
  hash = mix(mix(hash, n->term), n->vote);
  for (size_t i = 0; i < n->disk_count; i++) hash = mix(mix(hash, n->disk[i].term), entry_hash(&n->disk[i]));
  for (size_t i = 0; i < n->pending_count; i++) {
    const struct persist *p = &n->pending[i];
    hash = mix(mix(mix(hash, p->has_vote ? p->term : 0), p->vote), p->truncate_from);
    for (size_t k = 0; k < p->count; k++)
      hash = mix(mix(hash, p->entries[k].index), entry_hash(&p->entries[k]));
  }
  uint64_t set = 0;
  for (size_t i = 0; i < n->held_count; i++)
    set += mix(messages[n->held[i].message].hash, n->held[i].after_seq - n->raft->durable_seq);
  n->hash = mix(hash, set);
}

/* --- Steps -----------------------------------------------------------------------------------------------
 */

/* Whether it is left out, as lost: its receiver would drop it without a word, now and for ever, or it could
 * only refuse a vote, or tell that a leader is there (the first heartbeat, and the answers to all). */
static bool is_idle(const struct state *s, uint32_t message) {
  const struct message *m = &messages[message];
  const struct holt_raft *r = s->nodes[m->to - 1]->raft;
  if (m->term < r->term) return true;
  if (m->type == HOLT_RAFT_HEARTBEAT) return m->is_first_beat;
  if (m->type == HOLT_RAFT_HEARTBEAT_REPLY) return true;
  if (m->type != HOLT_RAFT_VOTE_REPLY) return false;
  return m->is_refusal || (m->term == r->term && r->role != HOLT_RAFT_CANDIDATE);
}

static void send(struct state *s, uint32_t message) {
  for (size_t i = 0; i < s->waiting_count; i++)
    if (s->waiting[i] == message) return;
  if (s->waiting_count < WAITING_MAX) s->waiting[s->waiting_count++] = message; /* else lost */
}

static void drop_idle(struct state *s) {
  size_t kept = 0;
  for (size_t i = 0; i < s->waiting_count; i++)
    if (!is_idle(s, s->waiting[i])) s->waiting[kept++] = s->waiting[i];
  s->waiting_count = kept;
}

/* Commands and memberships are few: their bytes live on. */
static void keep_entry(const struct holt_raft_entry *e, struct holt_raft_entry *copy) {
  static struct holt_raft_entry known[64];
  static size_t known_count;
  *copy = *e;
  if (e->len == 0) return;
  for (size_t i = 0; i < known_count; i++)
    if (known[i].len == e->len && memcmp(known[i].data, e->data, e->len) == 0) {
      copy->data = known[i].data;
      return;
    }
  uint8_t *data = malloc(e->len);
  HOLT_ASSERT(data);
  HOLT_ASSERT(known_count < 64);
  memcpy(data, e->data, e->len);
  copy->data = data;
  known[known_count++] = *copy;
}

static bool is_on_disk(const struct node *n, uint64_t index, uint64_t term) {
  return index <= n->disk_count && n->disk[index - 1].term == term;
}

/* Whether the members in `bits` are a majority of each half (counted here, not by the core). */
static bool is_majority(const struct holt_raft_conf *conf, unsigned bits) {
  for (int is_new = 0; is_new < 2; is_new++) {
    unsigned all = 0, with = 0;
    for (uint32_t i = 0; i < conf->count; i++) {
      uint8_t role = conf->members[i].role;
      bool is_old = role == HOLT_RAFT_OUTGOING || role == HOLT_RAFT_DEMOTED;
      bool counts = role == HOLT_RAFT_VOTER || (is_new ? role == HOLT_RAFT_INCOMING : is_old);
      all += counts;
      with += counts && (bits >> (conf->members[i].id - 1) & 1);
    }
    if (with * 2 <= all) return false;
  }
  return true;
}

/* `before`: the membership when the step began; it may have ended a joint one after counting. */
static void check_commit(struct state *s, unsigned at, uint64_t from, const struct holt_raft_conf *before) {
  const struct holt_raft *r = s->nodes[at]->raft;
  for (uint64_t i = from + 1; i <= r->commit && i < LOG_MAX; i++) {
    const struct holt_raft_entry *e = holt_raft_entry_at(r, i);
    if (s->committed_term[i] == 0) {
      s->committed_term[i] = e->term;
      s->committed_hash[i] = entry_hash(e);
    } else if (s->committed_term[i] != e->term || s->committed_hash[i] != entry_hash(e)) {
      is_broken("commits another entry than was committed at", at + 1, i);
    }
    unsigned bits = 0;
    for (unsigned k = 0; k < NODES; k++) bits |= (unsigned)is_on_disk(s->nodes[k], i, e->term) << k;
    if (r->role == HOLT_RAFT_LEADER && !is_majority(before, bits) && !is_majority(&r->conf, bits))
      is_broken("commits without a majority of disks", at + 1, i);
  }
}

static void run(struct state *s, unsigned at, struct holt_raft_event event) {
  struct node *n = s->nodes[at];
  struct holt_raft *r = n->raft;
  struct holt_raft_update u;
  struct holt_raft_conf before = r->conf;
  uint64_t commit = r->commit;
  bool was_leader = r->role == HOLT_RAFT_LEADER;
  if (event.now_ms < r->now_ms) event.now_ms = r->now_ms;
  lend_buffers(r);
  int rc = holt_raft_step(r, &event, &u);
  if (u.fatal) is_broken(u.fatal, at + 1, 0);
  HOLT_ASSERT(rc == 0 || rc == HOLT_EINTERNAL);
  for (size_t i = 0; i < u.out_count; i++) {
    const struct holt_raft_output *o = &u.out[i];
    uint32_t message = intern(&o->message);
    if (o->after_seq == 0) {
      send(s, message);
    } else if (n->held_count < HELD_MAX) {
      n->held[n->held_count].message = message;
      n->held[n->held_count++].after_seq = o->after_seq;
    }
  }
  if (u.persist.seq) {
    HOLT_ASSERT(n->pending_count < PENDING_MAX);
    struct persist *p = &n->pending[n->pending_count++];
    *p = (struct persist){.seq = u.persist.seq,
                          .term = u.persist.term,
                          .vote = u.persist.vote,
                          .has_vote = u.persist.has_vote,
                          .truncate_from = u.persist.truncate_from};
    for (size_t i = 0; i < u.persist.count && i < LOG_MAX; i++)
      keep_entry(&u.persist.entries[i], &p->entries[p->count++]);
  }
  if (r->role == HOLT_RAFT_LEADER && !was_leader && r->term < 16) {
    if (s->leader_of[r->term] && s->leader_of[r->term] != at + 1)
      is_broken("is the second leader in term", at + 1, r->term);
    s->leader_of[r->term] = at + 1;
  }
  check_commit(s, at, commit, &before);
  take_buffers(r);
}

static void write_one(struct node *n) {
  const struct persist *p = &n->pending[0];
  if (p->has_vote) {
    n->term = p->term;
    n->vote = p->vote;
  }
  if (p->truncate_from && p->truncate_from - 1 < n->disk_count) n->disk_count = (size_t)p->truncate_from - 1;
  for (size_t i = 0; i < p->count; i++) {
    HOLT_ASSERT(p->entries[i].index == n->disk_count + 1 && n->disk_count < LOG_MAX);
    n->disk[n->disk_count++] = p->entries[i];
  }
  n->pending_count--;
  memmove(n->pending, n->pending + 1, n->pending_count * sizeof n->pending[0]);
}

/* The first `count` writes become durable, and what waited for them leaves. */
static void persist(struct state *s, unsigned at, size_t count) {
  struct node *n = s->nodes[at];
  uint64_t seq = n->pending[count - 1].seq;
  for (size_t i = 0; i < count; i++) write_one(n);
  size_t kept = 0;
  for (size_t i = 0; i < n->held_count; i++) {
    if (n->held[i].after_seq <= seq)
      send(s, n->held[i].message);
    else
      n->held[kept++] = n->held[i];
  }
  n->held_count = kept;
  run(s, at, (struct holt_raft_event){.type = HOLT_RAFT_EV_PERSISTED, .seq = seq});
}

static void restart(struct node *n) {
  struct holt_raft_options o = n->raft->options;
  struct holt_raft_restore restore = {
      .term = n->term, .vote = n->vote, .entries = n->disk, .count = n->disk_count};
  uint64_t now_ms = n->raft->now_ms;
  holt_raft_free(n->raft);
  HOLT_ASSERT(holt_raft_new(&o, &restore, now_ms, &n->raft) == 0);
  n->pending_count = n->held_count = 0;
}

static void deliver(struct state *s, size_t which, bool is_kept) {
  static struct holt_raft_entry entries[LOG_MAX];
  static struct holt_raft_snapshot snapshot;
  uint32_t message = s->waiting[which];
  const struct message *m = &messages[message];
  struct holt_raft_message decoded;
  HOLT_ASSERT(holt_raft_message_decode(holt_buf(m->bytes, m->len), &decoded, entries, LOG_MAX, &snapshot) ==
              0);
  unsigned at = m->to - 1u;
  if (!is_kept) s->waiting[which] = s->waiting[--s->waiting_count];
  run(s, at, (struct holt_raft_event){.type = HOLT_RAFT_EV_RECEIVE, .message = &decoded});
}

/* --- What must hold --------------------------------------------------------------------------------------
 */

static void check_logs(const struct state *s) {
  for (unsigned a = 0; a < NODES; a++)
    for (unsigned b = a + 1; b < NODES; b++) {
      const struct holt_raft *x = s->nodes[a]->raft, *y = s->nodes[b]->raft;
      bool must = false;
      size_t i = x->log.count < y->log.count ? x->log.count : y->log.count;
      for (; i > 0; i--) {
        const struct holt_raft_entry *e = holt_raft_entry_at(x, i), *f = holt_raft_entry_at(y, i);
        if (e->term == f->term) must = true;
        if (must && (e->term != f->term || entry_hash(e) != entry_hash(f)))
          is_broken("and another have different logs at", a + 1, i);
      }
    }
}

/* Whether b would vote for a by what their logs end in. */
static bool would_vote(const struct holt_raft *b, const struct holt_raft *a) {
  uint64_t ta = holt__raft_log_last_term(a), tb = holt__raft_log_last_term(b);
  return ta > tb || (ta == tb && holt__raft_log_last(a) >= holt__raft_log_last(b));
}

/* Who could win an election from here has all that was committed. */
static void check_electable(const struct state *s) {
  for (unsigned a = 0; a < NODES; a++) {
    const struct holt_raft *r = s->nodes[a]->raft;
    if (!holt__raft_may_campaign(r)) continue;
    unsigned bits = 0;
    for (unsigned b = 0; b < NODES; b++) bits |= (unsigned)would_vote(s->nodes[b]->raft, r) << b;
    if (!is_majority(&r->conf, bits)) continue;
    for (uint64_t i = 1; i < LOG_MAX && s->committed_term[i]; i++) {
      const struct holt_raft_entry *e = holt_raft_entry_at(r, i);
      if (!e || e->term != s->committed_term[i])
        is_broken("could be elected without committed entry", a + 1, i);
    }
  }
}

/* --- Choices ---------------------------------------------------------------------------------------------
 */

enum choice_type { DELIVER, DELIVER_AND_KEEP, PERSIST, TIME_OUT, PROPOSE, BEAT, CHANGE, REFUSAL, CRASH };

struct choice {
  uint8_t type, node, arg; /* arg: message; writes; members to remove, as bits */
  bool is_slow;            /* what it writes is not durable at once */
};

static const char *const CHOICE_NAMES[] = {"deliver",   "deliver a copy", "persist",
                                           "time out",  "propose",        "heartbeat",
                                           "change at", "leader gone at", "crash"};

static char path_text[DEPTH_MAX][60];
static size_t path_len;

static uint64_t term_max;
static uint8_t elections; /* in all */

/* All that may happen in `s`. */
static size_t list_choices(const struct state *s, struct choice *out) {
  size_t count = 0;
  for (size_t i = 0; i < s->waiting_count; i++) {
    uint8_t to = (uint8_t)(messages[s->waiting[i]].to - 1);
    out[count++] = (struct choice){.type = DELIVER, .node = to, .arg = (uint8_t)i};
    if (s->left.slow)
      out[count++] = (struct choice){.type = DELIVER, .node = to, .arg = (uint8_t)i, .is_slow = true};
    bool is_append = messages[s->waiting[i]].type == HOLT_RAFT_APPEND;
    if (s->left.doubles && is_append)
      out[count++] = (struct choice){.type = DELIVER_AND_KEEP, .node = to, .arg = (uint8_t)i};
    if (s->left.doubles && is_append && s->left.slow)
      out[count++] =
          (struct choice){.type = DELIVER_AND_KEEP, .node = to, .arg = (uint8_t)i, .is_slow = true};
  }
  for (uint8_t at = 0; at < NODES; at++) {
    const struct node *n = s->nodes[at];
    const struct holt_raft *r = n->raft;
    if (n->pending_count > 0) out[count++] = (struct choice){.type = PERSIST, .node = at, .arg = 1};
    bool may_stand = r->role != HOLT_RAFT_LEADER && s->left.elections && r->term < term_max;
    if (at > 0 && s->left.elections == elections) may_stand = false; /* the first is n1, by symmetry */
    if (may_stand) out[count++] = (struct choice){.type = TIME_OUT, .node = at};
    if (r->role == HOLT_RAFT_LEADER && s->left.proposals)
      out[count++] = (struct choice){.type = PROPOSE, .node = at};
    if (r->role == HOLT_RAFT_LEADER && s->left.proposals && s->left.slow)
      out[count++] = (struct choice){.type = PROPOSE, .node = at, .is_slow = true};
    if (r->role == HOLT_RAFT_LEADER && s->left.beats)
      out[count++] = (struct choice){.type = BEAT, .node = at};
    for (uint8_t bits = 1; r->role == HOLT_RAFT_LEADER && s->left.changes && bits < 7; bits++)
      out[count++] = (struct choice){.type = CHANGE, .node = at, .arg = bits};
    if (r->role == HOLT_RAFT_FOLLOWER && r->leader != 0 && s->left.refusals)
      out[count++] = (struct choice){.type = REFUSAL, .node = at};
    if (s->left.crashes_all && s->left.crashes[at]) out[count++] = (struct choice){.type = CRASH, .node = at};
  }
  return count;
}

/* Take these members out. False: refused. */
static bool change(struct state *s, unsigned at, unsigned bits) {
  struct holt_raft_change changes[NODES];
  size_t count = 0;
  for (unsigned i = 0; i < NODES; i++)
    if (bits >> i & 1) changes[count++] = (struct holt_raft_change){.type = HOLT_RAFT_REMOVE, .id = i + 1};
  const struct holt_raft *r = s->nodes[at]->raft;
  uint64_t last = holt__raft_log_last(r);
  s->left.changes--;
  run(s, at, (struct holt_raft_event){.type = HOLT_RAFT_EV_CHANGE, .changes = changes, .count = count});
  return holt__raft_log_last(r) > last;
}

/* False: nothing came of it that another choice does not give. */
static bool act(struct state *s, struct choice c) {
  struct node *n = s->nodes[c.node];
  size_t pending = n->pending_count;
  switch (c.type) {
  case DELIVER:
    deliver(s, c.arg, false);
    break;
  case DELIVER_AND_KEEP:
    s->left.doubles--;
    deliver(s, c.arg, true);
    break;
  case PERSIST:
    persist(s, c.node, c.arg);
    break;
  case TIME_OUT:
    s->left.elections--;
    run(s, c.node, (struct holt_raft_event){.type = HOLT_RAFT_EV_TIME, .now_ms = n->raft->election_at_ms});
    if (n->raft->role == HOLT_RAFT_FOLLOWER) return false;
    break;
  case CHANGE:
    if (!change(s, c.node, c.arg)) return false;
    break;
  case PROPOSE: {
    char name[2] = {(char)('a' + s->left.proposals), 0};
    struct holt_raft_entry entry = {.type = HOLT_RAFT_COMMAND, .data = (uint8_t *)name, .len = 1};
    s->left.proposals--;
    run(s, c.node, (struct holt_raft_event){.type = HOLT_RAFT_EV_PROPOSE, .entries = &entry, .count = 1});
    break;
  }
  case REFUSAL:
    s->left.refusals--;
    run(s, c.node, (struct holt_raft_event){.type = HOLT_RAFT_EV_LEADER_GONE, .id = n->raft->leader});
    break;
  case BEAT:
    s->left.beats--;
    run(s, c.node, (struct holt_raft_event){.type = HOLT_RAFT_EV_TIME, .now_ms = n->raft->heartbeat_at_ms});
    break;
  default:
    s->left.crashes_all--;
    s->left.crashes[c.node]--;
    restart(n);
    break;
  }
  if (c.is_slow) {
    s->left.slow--;
    return n->pending_count > pending;
  }
  if (c.type == PERSIST || c.type == CRASH) return true;
  /* A disk that owes nothing from before writes at once. */
  if (pending == 0 && n->pending_count == 1) persist(s, c.node, 1);
  return true;
}

static uint64_t hash_state(const struct state *s) {
  uint64_t hash = 3, set = 0;
  for (unsigned i = 0; i < NODES; i++) hash = mix(hash, s->nodes[i]->hash);
  for (size_t i = 0; i < s->waiting_count; i++) set += holt_hash_u64(messages[s->waiting[i]].hash);
  hash = mix(hash, set);
  hash = mix(hash, holt_hash_bytes(5, &s->left, sizeof s->left));
  hash = holt_hash_bytes(hash, s->leader_of, sizeof s->leader_of);
  return holt_hash_bytes(hash, s->committed_term, sizeof s->committed_term);
}

/* --- The search ------------------------------------------------------------------------------------------
 */

static uint64_t *seen; /* open addressing */
static uint64_t seen_mask, states, transitions, states_max, cut_by_depth;

static bool see(uint64_t hash) {
  if (hash == 0) hash = 1;
  for (uint64_t at = hash & seen_mask;; at = (at + 1) & seen_mask) {
    if (seen[at] == hash) return false;
    if (seen[at] != 0) continue;
    seen[at] = hash;
    states++;
    return true;
  }
}

static struct holt_rand order;
static bool is_shuffled;

static const char *const TYPES[] = {"",     "append",     "append-reply", "heartbeat",      "heartbeat-reply",
                                    "vote", "vote-reply", "snapshot",     "snapshot-reply", "timeout-now",
                                    "read", "read-reply", "forward",      "forward-reply"};

static void note(const struct state *s, struct choice c) {
  if (c.type <= DELIVER_AND_KEEP) {
    const struct message *m = &messages[s->waiting[c.arg]];
    snprintf(path_text[path_len], sizeof path_text[0], "%s n%u>n%u %s T%u%s", CHOICE_NAMES[c.type], m->from,
             m->to, TYPES[m->type], (unsigned)m->term, c.is_slow ? ", slow disk" : "");
  } else {
    snprintf(path_text[path_len], sizeof path_text[0], "%s n%u%s", CHOICE_NAMES[c.type], c.node + 1u,
             c.is_slow ? ", slow disk" : "");
  }
}

static void explore(const struct state *s) {
  struct choice choices[WAITING_MAX * 4 + NODES * 13];
  size_t count = list_choices(s, choices);
  for (size_t i = count; is_shuffled && i > 1; i--) { /* in an order of its own at every state */
    size_t k = (size_t)holt_rand_below(&order, i);
    struct choice c = choices[k];
    choices[k] = choices[i - 1];
    choices[i - 1] = c;
  }
  for (size_t i = 0; i < count && !broken[0] && states < states_max; i++) {
    struct state next = *s;
    for (unsigned k = 0; k < NODES; k++) next.nodes[k]->uses++;
    struct node *changed = clone(s->nodes[choices[i].node]);
    release(next.nodes[choices[i].node]);
    next.nodes[choices[i].node] = changed;
    note(s, choices[i]);
    path_len++;
    transitions++;
    bool is_new = act(&next, choices[i]);
    drop_idle(&next);
    hash_node(changed);
    if (is_new && see(hash_state(&next))) {
      check_logs(&next);
      check_electable(&next);
      if (!broken[0] && path_len < DEPTH_MAX)
        explore(&next);
      else if (!broken[0])
        cut_by_depth++;
    }
    for (unsigned k = 0; k < NODES; k++) release(next.nodes[k]);
    if (!broken[0]) path_len--;
  }
}

static void begin(struct state *s, struct budget left) {
  struct holt_raft_options o;
  struct holt_raft_conf conf = {.count = NODES};
  memset(s, 0, sizeof *s);
  s->left = left;
  holt_raft_options_default(&o);
  o.cluster = o.seed = 1;
  o.election_ms = 1000000;
  o.heartbeat_ms = 10;
  for (unsigned i = 0; i < NODES; i++)
    conf.members[i] = (struct holt_raft_member){.id = i + 1, .role = HOLT_RAFT_VOTER, .can_lead = true};
  for (unsigned i = 0; i < NODES; i++) {
    struct node *n = calloc(1, sizeof *n);
    HOLT_ASSERT(n);
    n->uses = 1;
    s->nodes[i] = n;
    o.self = i + 1;
    HOLT_ASSERT(holt_raft_new(&o, NULL, 0, &n->raft) == 0);
    run(s, i, (struct holt_raft_event){.type = HOLT_RAFT_EV_BOOTSTRAP, .conf = &conf});
    persist(s, i, 1);
    hash_node(n);
  }
}

struct profile {
  const char *name;
  struct budget budget;
};

/* Small enough to be searched to the end. */
static const struct profile WHOLE[] = {
    {"two elections, slow disk, crash of n1, beat",
     {.elections = 2, .crashes = {1}, .crashes_all = 1, .beats = 1, .slow = 1}},
    {"two elections, an entry", {.elections = 2, .proposals = 1}},
    {"two elections, a crash", {.elections = 2, .crashes = {1, 1, 1}, .crashes_all = 1}},
    {"two elections, a slow disk", {.elections = 2, .slow = 1}},
    {"two elections, a heartbeat", {.elections = 2, .beats = 1}},
    {"an election, an entry, a copy", {.elections = 1, .proposals = 1, .doubles = 1}},
    {"an election, a change of members", {.elections = 1, .changes = 1}},
    {"two elections, a leader seen to go", {.elections = 2, .refusals = 1}},
    {"two elections", {.elections = 2}},
};

/* Too large for that: many searches, each of a part that chance chooses. */
static const struct profile PARTS[] = {
    {"three elections, two entries", {.elections = 3, .proposals = 2}},
    {"three elections, an entry, crashes",
     {.elections = 3, .proposals = 1, .crashes = {1, 1, 1}, .crashes_all = 3}},
    {"two elections, two entries, copies, beats", {.elections = 2, .proposals = 2, .beats = 2, .doubles = 2}},
    {"three elections, two changes, a crash",
     {.elections = 3, .changes = 2, .crashes = {1, 1, 1}, .crashes_all = 1}},
    {"three elections, an entry, leaders seen to go", {.elections = 3, .proposals = 1, .refusals = 3}},
    {"everything",
     {.elections = 3,
      .proposals = 2,
      .crashes = {1, 1, 1},
      .crashes_all = 3,
      .beats = 1,
      .doubles = 1,
      .slow = 2}},
};

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

enum { PART_STATES = 300, PARTS_FOR_BUGS = 1500, WHOLE_STATES_MAX = 2000000 };

static struct {
  uint64_t states, transitions, searches;
  bool is_whole;
} sum;

/* True: nothing is broken. seed 0: in order. */
static bool search(const struct profile *profile, uint64_t max, uint64_t seed) {
  struct state s;
  broken[0] = 0;
  path_len = 0;
  states = transitions = cut_by_depth = 0;
  states_max = max;
  is_shuffled = seed != 0;
  holt_rand_seed(&order, seed);
  seen_mask = 1;
  while (seen_mask < max * 2) seen_mask *= 2;
  seen = calloc(seen_mask--, sizeof *seen);
  HOLT_ASSERT(seen);
  elections = profile->budget.elections;
  term_max = 1 + elections;
  begin(&s, profile->budget);
  explore(&s);
  for (unsigned i = 0; i < NODES; i++) release(s.nodes[i]);
  free(seen);
  sum.states += states;
  sum.transitions += transitions;
  sum.searches++;
  sum.is_whole = states < states_max && cut_by_depth == 0;
  return broken[0] == 0;
}

static void tell_sum(const char *name) {
  printf("%-44s %8u states %9u steps, %s\n", name, (unsigned)sum.states, (unsigned)sum.transitions,
         sum.is_whole ? "all" : "in parts");
}

static void tell_path(void) {
  for (size_t k = 0; k < path_len; k++) printf("  %s\n", path_text[k]);
}

/* How many parts of each large profile. With any HOLT_SEEDS the program tries a tenth of it all at most. */
static uint64_t parts(void) {
  return variable_or("HOLT_SEARCH_PARTS", has_seed_count() ? sample_of(40, 10) : 400);
}

static void all_within_the_bound_is_well(void **state) {
  (void)state;
  for (size_t i = has_seed_count() ? COUNT(WHOLE) - 1 : 0; i < COUNT(WHOLE); i++) {
    memset(&sum, 0, sizeof sum);
    if (!search(&WHOLE[i], WHOLE_STATES_MAX, 0)) {
      tell_path();
      fail_msg("%s: %s", WHOLE[i].name, broken);
    }
    tell_sum(WHOLE[i].name);
    assert_true(sum.is_whole);
  }
}

static void parts_beyond_it_are_well(void **state) {
  (void)state;
  for (size_t i = 0; i < COUNT(PARTS); i++) {
    memset(&sum, 0, sizeof sum);
    for (uint64_t seed = 1; seed <= parts(); seed++) {
      if (search(&PARTS[i], PART_STATES, seed)) continue;
      tell_path();
      fail_msg("%s: %s", PARTS[i].name, broken);
    }
    sum.is_whole = false;
    tell_sum(PARTS[i].name);
  }
}

static bool is_found_in_parts(void) {
  for (uint64_t seed = 1; seed <= PARTS_FOR_BUGS; seed++)
    for (size_t i = 0; i < COUNT(PARTS); i++)
      if (!search(&PARTS[i], PART_STATES, seed)) return true;
  return false;
}

/* The search has teeth: each of these broken rules is found (raft/bug.h; docs/internals/raft.md has the
 * table). Small parts find all but one, for which everything must be looked at. */
static void broken_rules_are_found(void **state) {
  (void)state;
  static const int BUGS[] = {131, 1, 2, 3, 6, 8, 9, 12, 102, 103, 104, 105, 106, 111, 23, 123};
  unsigned missed = 0;
  for (size_t i = 0; i < COUNT(BUGS); i++) {
    if (has_seed_count() && BUGS[i] != 8 && BUGS[i] != 104) continue;
    memset(&sum, 0, sizeof sum);
    holt_search_bug = BUGS[i];
    bool is_found = BUGS[i] == 131 ? !search(&WHOLE[0], WHOLE_STATES_MAX, 0) : is_found_in_parts();
    holt_search_bug = 0;
    printf("rule %3d broken: %s (%u choices, %u states)\n", BUGS[i], is_found ? broken : "NOT FOUND",
           (unsigned)path_len, (unsigned)sum.states);
    if (getenv("HOLT_SEARCH_PATHS")) tell_path();
    missed += !is_found;
  }
  assert_int_equal(missed, 0);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(all_within_the_bound_is_well),
      cmocka_unit_test(parts_beyond_it_are_well),
      cmocka_unit_test(broken_rules_are_found),
  };
  message_slots = calloc(MESSAGE_SLOTS, sizeof *message_slots);
  HOLT_ASSERT(message_slots);
  int failed = cmocka_run_group_tests_name("every history of three members", tests, NULL, NULL);
  free(message_slots);
  return failed;
}
