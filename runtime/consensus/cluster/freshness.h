/* freshness.h - lets a member's script read locally, and still see each write that it has heard of.
 *
 * A read never waits, because other tasks would run in the middle of an expression. The script's *inputs*
 * wait instead: events, gaps, calls, replies and journal entries.
 *
 * - Each input gets a *stamp*: the highest revision that the links have heard of (net/link/revisions.h).
 *   Inputs are released in order, once that revision is applied.
 * - A barrier that began after the stamp does as well, and so does a write of this member. That bounds the
 *   wait for a revision that is unknown or too high, as after a restore. The barrier begins after 50 ms, or
 *   at once if the revision is known to be of no use.
 * - A request from outside the bus, such as one of HTTP, has no revision, and always waits for a barrier.
 * - A member that cannot catch up still serves. After two election timeouts, not counting time in which Lua
 *   holds the loop, the input is *let through*. So are all others, until its stamp is met, and while there
 *   is no quorum. Reads fail until every stamp that was let through is met.
 * - A starting member lets inputs through until its first barrier has ended. Its reads wait meanwhile.
 *
 * Each `member` is the cluster object of a member, never that of a client. */
#ifndef HOLT_CLUSTER_FRESHNESS_H
#define HOLT_CLUSTER_FRESHNESS_H

#include "consensus/cluster/cluster.h"

enum holt_input_source { HOLT_INPUT_BUS, HOLT_INPUT_OUTSIDE, HOLT_INPUT_SOURCES };

/* A stamp is *met* once the member has applied `revision`, or has passed a barrier with a higher tag than
 * `tag`, or has applied an own operation whose number is at least `operation`. */
struct holt_stamp {
  uint64_t revision, tag, operation;
};

/* The caller owns the memory, and keeps it while the input is held. The fields are private. */
struct holt_input;
typedef void (*holt_input_cb)(struct holt_input *input);
struct holt_input {
  struct holt_list node;
  struct holt_stamp stamp;
  uint64_t held_ms, held_free_ms;
  holt_input_cb release_cb;
};

/* Whether an input that arrives now may run at once. If not, the caller holds it. */
bool holt_freshness_admit(struct holt_cluster *member, enum holt_input_source source);
/* `release_cb` runs once, inside the loop or inside one of the next two functions. It must not run Lua. */
void holt_freshness_hold(struct holt_cluster *member, enum holt_input_source source, struct holt_input *input,
                         holt_input_cb release_cb);
/* Let a held input through, out of its order. */
void holt_freshness_release(struct holt_cluster *member, struct holt_input *input);
/* Let all held inputs through. Call it before their owners close. */
void holt_freshness_release_all(struct holt_cluster *member);
/* Forget a held input. Its callback does not run. */
void holt_freshness_cancel(struct holt_input *input);

enum holt_freshness {
  HOLT_FRESH,
  HOLT_STARTING, /* A read waits, by holt_cluster_ready. */
  HOLT_CUT_OFF,  /* It has had no leader for two election timeouts. */
  HOLT_BEHIND    /* It has let an input through, and may lack a write that this told of. */
};
/* Whether the script may read this member's state now. */
enum holt_freshness holt_freshness_of(struct holt_cluster *member);

/* --- For this folder ----------------------------------------------------------------------------------- */

void holt__freshness_init(struct holt_cluster *c);
void holt__freshness_free(struct holt_cluster *c);
void holt__freshness_tick(struct holt_cluster *c);
/* Entries may have been applied, or barriers have ended. */
void holt__freshness_turn(struct holt_cluster *c);
bool holt__freshness_is_idle(const struct holt_cluster *c);

#endif /* HOLT_CLUSTER_FRESHNESS_H */
