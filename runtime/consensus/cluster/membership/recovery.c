/* recovery.c - what a member does when its data cannot be trusted.
 *
 * - A file is damaged: it stays in place. The node takes a new id and rejoins; it never begins a cluster
 *   again.
 * - This member lacks entries that it has acknowledged, so its data is an older copy: it rejoins, too.
 * - A leader tells it to drop committed entries, so the leader's data is an older copy: this member stops for
 *   good, and keeps its files (docs/run/backup.md).
 * - An invariant of Raft is broken: the member stops taking part. Its process goes on, and so do local
 *   reads. */
#include "base/log.h"
#include "consensus/cluster/membership/membership_impl.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/storage/storage.h"

void holt__recovery_tick(struct holt_cluster *c) {
  struct holt_err *damage = &c->membership->damage;
  if (damage->code == 0) return;
  holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, damage);
  damage->code = 0;
}

const char *holt__recovery_damage(const struct holt_cluster *c) {
  return c->membership->damage.message;
}

/* At the start there are no listeners yet: the event follows on the first tick. */
static void tell_damage(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  holt_log(HOLT_LOG_ERROR, "%s: %s [%s]", c->node_name, m->damage.message, holt_err_word(m->damage.code));
  if (!m->is_opening) holt__recovery_tick(c);
}

static void fail_overruled(struct holt_cluster *c) {
  holt_err_set(
      &c->membership->damage, HOLT_EROLLEDBACK,
      "the cluster has gone on without entries that this member knows to be committed: another member "
      "came back with an older copy of its data. This member has stopped and keeps everything, so that "
      "what the others lost can be read here; docs/run/backup.md says how to continue (rolled_back)");
  tell_damage(c);
  holt__cluster_move(c, STATE_FAILED);
  holt__requests_fail(c, HOLT_EROLLEDBACK);
  holt_cluster_stir(c);
}

/* Rejoin as after damaged files. The others admit a new member of this name once they miss the old one. */
static void fail_outdated(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  if (m->is_out) return;
  holt_err_set(
      &m->damage, HOLT_EROLLEDBACK,
      "%s is an older copy: this member had acknowledged more than it holds. It goes on as a new "
      "member and gets its data from the others; what was here stays in its folder and can be removed",
      c->dir ? holt_dir_path(c->dir) : "its data");
  tell_damage(c);
  m->is_out = true;
  m->join_asked_ms = holt__cluster_now(c) + c->config.election_ms;
}

void holt__recovery_on_fatal(struct holt_cluster *c) {
  struct holt_err err;
  if (c->state == STATE_FAILED) return;
  if (c->driver.end == HOLT_RAFT_END_OVERRULED) {
    fail_overruled(c);
    return;
  }
  if (c->driver.end == HOLT_RAFT_END_OUTDATED) {
    fail_outdated(c);
    return;
  }
  holt__cluster_move(c, STATE_FAILED);
  holt_err_set(&err, HOLT_EINTERNAL, "this member stopped taking part: %s", c->driver.fatal);
  holt_cluster_tell_error(c, HOLT_CLUSTER_ERROR, &err);
  holt__requests_fail(c, HOLT_EINTERNAL);
}

int holt__recovery_open(struct holt_cluster *c, struct holt_err *err) {
  struct holt__membership *m = c->membership;
  m->is_opening = true;
  int rc = holt__storage_open(c, err, holt__incarnation_resume);
  m->is_opening = false;
  if (rc != HOLT_ECORRUPT) return rc;
  holt_err_set(&m->damage, HOLT_ECORRUPT,
               "%s. This node goes on as a new member and gets its data from the others; what was here "
               "stays in its folder and can be removed",
               err->message);
  holt__incarnation_discard(c);
  c->identity.was_member = true; /* The damaged file may have said so. */
  return holt__disk_renew(c, err);
}
