/* reports.c - compares the cluster with what listeners were told last, and tells them the difference. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/core/core.h"

enum { WAITING_FIRST_MS = 10000, WAITING_EVERY_MS = 60000 }; /* HOLT_CLUSTER_WAITING */

/* What holt_cluster_watch_status compares. */
struct summary {
  uint64_t quota_bytes, set_bytes;
  int health;
  int knows_newest; /* the answer of holt_cluster_knows */
  uint8_t version;
  bool has_state, has_time, is_closing;
};

struct holt__reports {
  struct holt_raft_conf conf_told;
  char names_told[HOLT_RAFT_MEMBERS_MAX][HOLT_NAME_MAX + 1]; /* in the order of conf_told */
  char addresses_told[HOLT_RAFT_MEMBERS_MAX][128];
  bool has_nameless;         /* a member is not reported before the log has its name */
  uint64_t silent, unsynced; /* a bit for each peer of the leader that was reported so */
  uint64_t commit_told;
  struct summary status_told;
  bool is_status_watched;
  bool had_state; /* at any time in this process */
  bool has_quorum;
  uint64_t leader_seen_ms;  /* when a leader was last known; at first, the time of the start */
  uint64_t leader_gone_ms;  /* see holt__quorum_leader_gone */
  uint64_t dialled_ms;      /* The last time at which the first dials of this start were in progress. */
  bool is_dialling;         /* They have not ended yet. */
  uint64_t waiting_told_ms; /* when HOLT_CLUSTER_WAITING is told next */
};

bool holt_cluster_is_returning(const struct holt_cluster *c) {
  return c->reports->had_state && !holt_cluster_has_state(c);
}

void holt__reports_init(struct holt_cluster *c) {
  c->reports = holt_alloc(sizeof *c->reports);
  c->reports->waiting_told_ms = holt__cluster_now(c) + WAITING_FIRST_MS;
}

void holt__reports_free(struct holt_cluster *c) {
  free(c->reports);
}

/* The listeners of a node that rejoins keep the members that they know, and later get the difference. */
void holt__reports_reset(struct holt_cluster *c) {
  c->reports->commit_told = 0;
  if (!holt_cluster_is_returning(c)) c->reports->conf_told.count = 0;
}

/* --- Members ------------------------------------------------------------------------------------------- */

/* Learners on their way to vote are told of once they do. */
static bool is_to_be_told(struct holt_cluster *c, const struct holt_raft_member *member) {
  if (member->role == HOLT_RAFT_LEARNER && member->will_vote) return false;
  return *holt_cluster_member_name(c, member->id) != 0;
}

static void tell_joined(struct holt_cluster *c, const struct holt_raft_conf *now) {
  for (uint32_t i = 0; i < now->count; i++) {
    uint64_t id = now->members[i].id;
    if (holt_raft_conf_find(&c->reports->conf_told, id) < 0 && is_to_be_told(c, &now->members[i]))
      holt_cluster_tell(c, HOLT_CLUSTER_MEMBER_JOINED, holt_cluster_member_name(c, id), "", id);
  }
}

/* A removed member is not expected back, unless a new member has its name. But one without a data directory
 * leaves the cluster at each stop, so after a goodbye its events may well be wanted. */
static void dismiss(struct holt_cluster *c, const struct holt_raft_conf *now, const char *name) {
  for (uint32_t i = 0; i < now->count; i++)
    if (strcmp(holt_cluster_member_name(c, now->members[i].id), name) == 0) return;
  for (struct holt_link *link = holt_links_first(c->links); link != NULL;
       link = holt_links_next(c->links, link)) {
    if (holt_link_is_up(link) || strcmp(holt_link_name(link), name) != 0) continue;
    if (c->dir != NULL || !holt_link_has_parted(link)) holt_link_dismiss(link);
  }
}

static void tell_left(struct holt_cluster *c, const struct holt_raft_conf *now) {
  struct holt__reports *r = c->reports;
  for (uint32_t i = 0; i < r->conf_told.count; i++) {
    if (holt_raft_conf_find(now, r->conf_told.members[i].id) >= 0) continue;
    if (r->names_told[i][0] != '\0') dismiss(c, now, r->names_told[i]);
    holt_cluster_tell(c, HOLT_CLUSTER_MEMBER_LEFT, r->names_told[i], r->addresses_told[i],
                      r->conf_told.members[i].id);
  }
}

static void remember(struct holt_cluster *c, const struct holt_raft_conf *now) {
  struct holt__reports *r = c->reports;
  struct holt_raft_conf before = r->conf_told;
  memset(&r->conf_told, 0, sizeof r->conf_told);
  r->has_nameless = false;
  for (uint32_t i = 0; i < now->count; i++) {
    const struct holt_raft_member *member = &now->members[i];
    if (*holt_cluster_member_name(c, member->id) == 0) r->has_nameless = true;
    if (holt_raft_conf_find(&before, member->id) < 0 && !is_to_be_told(c, member)) continue;
    snprintf(r->names_told[r->conf_told.count], sizeof r->names_told[0], "%s",
             holt_cluster_member_name(c, member->id));
    const struct holt__label *label = holt__label_of(c, member->id);
    snprintf(r->addresses_told[r->conf_told.count], sizeof r->addresses_told[0], "%s",
             label ? label->address : "");
    r->conf_told.members[r->conf_told.count++] = *member;
  }
}

void holt__members_report(struct holt_cluster *c) {
  const struct holt_raft_conf *now = &c->machine.conf;
  if (holt_cluster_is_returning(c)) return; /* Listeners know the changes in old entries. */
  tell_joined(c, now);
  tell_left(c, now);
  remember(c, now);
}

void holt__members_report_named(struct holt_cluster *c) {
  if (c->reports->has_nameless) holt__members_report(c);
}

/* The leader tells of members it has not heard for an election time-out, once a silence. */
void holt__members_report_silent(struct holt_cluster *c) {
  struct holt__reports *r = c->reports;
  struct holt_raft_status status;
  if (!holt_cluster_is_leader(c)) {
    r->silent = 0;
    return;
  }
  holt_raft_status(c->raft, &status);
  for (size_t i = 0; i < status.peer_count; i++) {
    uint64_t bit = (uint64_t)1 << i;
    bool is_silent = holt__cluster_now(c) >= status.peers[i].heard_ms + c->config.election_ms;
    if (is_silent && !(r->silent & bit))
      holt_cluster_tell(c, HOLT_CLUSTER_NO_HEARTBEAT, holt_cluster_member_name(c, status.peers[i].id), "",
                        status.peers[i].id);
    r->silent = is_silent ? r->silent | bit : r->silent & ~bit;
    bool is_unsynced = status.peers[i].state == 2;
    if (is_unsynced && !(r->unsynced & bit))
      holt_cluster_tell(c, HOLT_CLUSTER_UNSYNCED, holt_cluster_member_name(c, status.peers[i].id), "",
                        status.peers[i].id);
    r->unsynced = is_unsynced ? r->unsynced | bit : r->unsynced & ~bit;
  }
}

/* --- This node ----------------------------------------------------------------------------------------- */

void holt__report_joined(struct holt_cluster *c, uint64_t id) {
  HOLT_ASSERT(!c->is_joined);
  c->is_joined = c->reports->has_quorum = true;
  holt_cluster_tell(c, HOLT_CLUSTER_JOINED, "", "", id);
}

void holt__report_state(struct holt_cluster *c) {
  bool is_back = c->reports->had_state;
  c->reports->had_state = true;
  if (!is_back) return;
  holt__members_report(c);
  if (c->ops->on_replaced) c->ops->on_replaced(c->arg);
}

bool holt__report_is_commit_due(const struct holt_cluster *c) {
  return c->machine.applied != c->reports->commit_told;
}

void holt__report_commit(struct holt_cluster *c) {
  if (!holt__report_is_commit_due(c)) return;
  c->reports->commit_told = c->machine.applied;
  holt_cluster_set_leader(c, c->leader); /* An entry may have brought its name. */
  holt_cluster_tell(c, HOLT_CLUSTER_COMMIT, "", "", c->machine.applied);
}

/* --- The status ---------------------------------------------------------------------------------------- */

static struct summary summarize(struct holt_cluster *c) {
  const struct holt_cluster_backend *backend = c->backend;
  return (struct summary){.quota_bytes = holt_collections_quota(c->machine.collections).max_bytes,
                          .set_bytes = c->machine.set_bytes,
                          .health = (int)backend->health(c).health,
                          .knows_newest = backend->knows(c, HOLT_COLLECTIONS_VERSION, NULL),
                          .version = holt_collections_version(c->machine.collections),
                          .has_state = backend->has_state(c),
                          .has_time = backend->day_clock(c)->present.state != HOLT_TIME_UNKNOWN,
                          .is_closing = c->closing_ms != 0};
}

static bool is_same(const struct summary *a, const struct summary *b) {
  if (a->health != b->health || a->has_time != b->has_time || a->is_closing != b->is_closing) return false;
  if (a->has_state != b->has_state) return false;
  if (a->quota_bytes != b->quota_bytes || a->set_bytes != b->set_bytes) return false;
  return a->version == b->version && a->knows_newest == b->knows_newest;
}

void holt__report_status(struct holt_cluster *c) {
  struct holt__reports *r = c->reports;
  if (!r->is_status_watched || c->is_closed) return;
  struct summary now = summarize(c);
  if (is_same(&now, &r->status_told)) return;
  r->status_told = now;
  holt_cluster_tell(c, HOLT_CLUSTER_STATUS, "", "", 0);
}

void holt_cluster_watch_status(struct holt_cluster *c, bool is_watched) {
  struct holt__reports *r = c->reports;
  if (is_watched && r->is_status_watched)
    holt__report_status(c);
  else if (is_watched)
    r->status_told = summarize(c);
  r->is_status_watched = is_watched;
}

/* --- The quorum ---------------------------------------------------------------------------------------- */

void holt__quorum_restart(struct holt_cluster *c) {
  c->reports->leader_seen_ms = holt__cluster_now(c);
}

void holt__quorum_leader_gone(struct holt_cluster *c) {
  c->reports->leader_gone_ms = holt__cluster_now(c) + c->config.election_ms;
}

void holt__quorum_set_dialling(struct holt_cluster *c, bool is_dialling) {
  c->reports->is_dialling = is_dialling;
  c->reports->dialled_ms = holt__cluster_now(c);
}

bool holt__quorum_is_dialling(const struct holt_cluster *c) {
  return c->reports->is_dialling;
}

bool holt__quorum_is_there(const struct holt_cluster *c) {
  return c->reports->has_quorum && c->leader != 0;
}

uint64_t holt__quorum_missing_ms(const struct holt_cluster *c) {
  return holt__quorum_is_there(c) ? 0 : holt__cluster_now(c) - c->reports->leader_seen_ms;
}

static void watch_quorum(struct holt_cluster *c) {
  struct holt__reports *r = c->reports;
  uint64_t now = holt__cluster_now(c);
  uint64_t missing_ms = r->leader_seen_ms;
  if (r->leader_gone_ms > missing_ms) missing_ms = r->leader_gone_ms;
  if (r->dialled_ms > missing_ms) missing_ms = r->dialled_ms;
  if (c->leader != 0) {
    r->leader_seen_ms = now;
    if (!r->has_quorum && c->is_joined) {
      r->has_quorum = true;
      holt_cluster_tell(c, HOLT_CLUSTER_QUORUM_REGAINED, "", "", 0);
    }
  } else if (r->has_quorum && now >= missing_ms + 2 * c->config.election_ms) {
    r->has_quorum = false;
    holt_cluster_tell(c, HOLT_CLUSTER_QUORUM_LOST, "", "", 0);
  }
}

static void watch_joining(struct holt_cluster *c) {
  struct holt__reports *r = c->reports;
  uint64_t now = holt__cluster_now(c);
  if (c->is_joined || c->closing_ms || c->state == STATE_LEFT || c->state == STATE_FAILED) {
    r->waiting_told_ms = now + WAITING_FIRST_MS;
    return;
  }
  if (now < r->waiting_told_ms) return;
  struct holt_err err = {.code = HOLT_ENOLEADER};
  r->waiting_told_ms = now + WAITING_EVERY_MS;
  c->backend->problem(c, err.message, sizeof err.message);
  if (err.message[0] != '\0') holt_cluster_tell_error(c, HOLT_CLUSTER_WAITING, &err);
}

void holt__reports_tick(struct holt_cluster *c) {
  watch_quorum(c);
  watch_joining(c);
}
