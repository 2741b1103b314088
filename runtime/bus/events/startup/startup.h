/* startup.h - what a boot inherits from the previous boot of its node, and what it leaves to the next.
 *
 * While the script starts, events wait for its subscriptions. At a clean stop, a *checkpoint* records the
 * subscriptions, and how far the events of each origin have arrived and are handled. Other nodes keep it, so
 * that the next boot handles no event twice. That boot learns whether it has *resumed*, which means that it
 * can account for every event since the stop.
 *
 * Owns: the events that wait for the first subscriptions, what is known of the previous boot, and the
 *   checkpoints of all nodes.
 * Uses: origins/, core/, delivery/ and send/.
 *
 *   startup.c               creates and frees the state
 *   checkpoint_receiver.c   a record of a checkpoint arrives
 *   own_record.c            a start takes the checkpoint of its name, and a stop leaves one
 *   continuation.c          what a stop writes into it, and how a start continues it
 *   checkpoint.c            its entries for the origins, and the copy of a member on disk
 *   resumption.c            whether this start has resumed
 *   survey.c                the hubs tell a start whether another one has run
 *   pending_events.c        events that wait for the first subscriptions
 *   withdrawal.c            a checkpoint is used up, or marked as incomplete
 *   checkpoint_exchange.c   which neighbours get the checkpoints, and how fast
 *   witness.c               what a neighbour adds to a checkpoint
 *   blind_mark.c            the neighbours remember that a start did not know the former one
 *   checkpoint_store.c      the newest checkpoint of each node name
 *   checkpoint_format.c     the bytes of such a checkpoint
 *   inheritance.c           what this start has taken from a checkpoint, and when
 *   subscription_counts.c   how many subscriptions a start has made for each pattern
 *   previous_boot.c         whether a member knows what its former start listened to */
#ifndef HOLT_EVENTS_STARTUP_STARTUP_H
#define HOLT_EVENTS_STARTUP_STARTUP_H

#include "bus/events/delivery/delivery.h"

void holt__startup_init(struct holt_events *events);
void holt__startup_free(struct holt_events *events);
/* The size of `el->startup`. The caller provides that memory, zeroed. */
size_t holt__startup_link_bytes(void);

/* --- Events that wait -------------------------------------------------------------------------------- */

/* These two need holt__is_starting. An event has arrived: returns what holt__match does, once these
 * subscriptions have had the earlier events. */
const struct holt_match *holt__start_arrival(struct holt_events *events, const struct holt_wire_event *wire);
/* The event has been handed to the subscriptions of `match`, and the caller still owes it. */
void holt__start_keep(struct holt_events *events, struct holt_delivery *e, const struct holt_match *match);
void holt__start_link_up(struct holt_events_link *el);
/* If the node is starting, it attracts and keeps all events until its start ends. */
void holt__start_keep_all(struct holt_events *events);
/* Whether the node is starting, and keeps all events since it does not know its former start. */
bool holt__start_is_blind(const struct holt_events *events);
/* A neighbour may have told the node about its former start. */
void holt__start_review(struct holt_events *events);
/* Whether a subscription that was made at `at_ms` belongs to the startup: at that time the startup had not
 * ended, or no link had been up. */
bool holt__start_includes(const struct holt_events *events, uint64_t at_ms);
void holt__start_part(struct holt_events *events);
/* The kept events (borrowed) that no subscription has had, if the node does not know which it expects. */
void holt__start_each_unclaimed(struct holt_events *events,
                                void (*each)(void *arg, const struct holt_msg *msg), void *arg);

/* --- The mark of a blind start ----------------------------------------------------------------------- */

/* A blind start has exchanged its adverts with this neighbour. */
void holt__blind_mark_leave(struct holt_events_link *el);
/* The links are about to close. `is_blind` is holt__start_is_blind. */
void holt__blind_mark_part(struct holt_events *events, bool is_blind);
/* `in` is the body of a KEEP. */
void holt__blind_mark_keep(struct holt_events_link *from, struct holt_reader in);
/* The link is up, and has sent nothing yet. */
void holt__blind_mark_greet(struct holt_events_link *el);
/* `in` is the body of a CHECKPOINT. Call holt__start_review afterwards. */
void holt__blind_mark_hear(struct holt_events *events, struct holt_reader in);

/* --- Checkpoints ------------------------------------------------------------------------------------- */

/* Whether this member also keeps a checkpoint in a data directory. */
bool holt__saves_checkpoint(const struct holt_events *events);
/* The links are about to close, and all gaps are counted. */
void holt__own_record_leave(struct holt_events *events);
/* The link is up, and has sent nothing yet. */
void holt__exchange_greet(struct holt_events_link *el);
/* Gossip has arrived from a neighbour. Kinds that do not concern records are ignored. */
void holt__exchange_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in);
/* Send each link the next records that it lacks. */
void holt__exchange_flush(struct holt_events *events);
void holt__witness_link_down(struct holt_events_link *el);
void holt__withdrawal_link_up(struct holt_events_link *to);
void holt__withdrawal_link_down(struct holt_events_link *el);
/* Whether an absent listener does not miss the event: a later start has continued its checkpoint, or other
 * nodes of its groups were chosen. */
bool holt__store_rules_out(const struct holt_events *events, const struct holt_vertex *listener,
                           const struct holt_wire_event *wire);

/* --- What this start has inherited ------------------------------------------------------------------- */

/* Whether this start has taken the checkpoint of the start right before it. */
bool holt__inheritance_is_taken(const struct holt_events *events);
/* Whether it has taken that checkpoint less than HOLT_HOLE_MS ago. */
bool holt__inheritance_is_recent(const struct holt_events *events);
/* Whether a subscription in that checkpoint covers a valid subject. */
bool holt__inheritance_covers(const struct holt_events *events, struct holt_buf subject);
/* Whether this start may lack events that the origin has emitted while the node was down. That is so if it
 * first heard of the origin soon after it took the checkpoint, or earlier. */
bool holt__inheritance_may_lack(const struct holt_events *events, const struct holt_origin *origin);
/* The time since the former start may have begun to miss events. The checkpoint must have been taken. */
uint64_t holt__inheritance_age_ms(const struct holt_events *events);
/* A summary has come that was made while its link was up. */
void holt__inheritance_note_summary(struct holt_events *events);
/* Whether the sender of a summary that comes now may not have known the former subscriptions, because this
 * start announced its own before the checkpoint arrived. */
bool holt__inheritance_may_be_overlooked(const struct holt_events *events);

/* --- Whether this start has resumed ------------------------------------------------------------------ */

/* Adverts have been exchanged over a link, or time has passed. */
void holt__resumption_review(struct holt_events *events);
/* End all waits for the answer. */
void holt__resumption_wake(struct holt_events *events);
/* Whether a witness has vouched for the checkpoint, and the answer is yes or may still become so. */
bool holt__resumption_is_vouched(const struct holt_events *events);

enum holt_survey_result { HOLT_SURVEY_BROKEN, HOLT_SURVEY_WHOLE, HOLT_SURVEY_LACKS_HUB };

/* `begin` starts the round trip of a survey. holt__resumption_end_survey follows, perhaps from within it. */
void holt__resumption_set_survey(struct holt_events *events, void (*begin)(struct holt_events *events));
void holt__resumption_end_survey(struct holt_events *events, enum holt_survey_result result);
void holt__survey_link_up(struct holt_events_link *el);
/* The link is down, or is removed while it is up. */
void holt__survey_link_down(struct holt_events_link *el);
/* Whether a survey is passed on to this neighbour. */
bool holt__survey_asks(const struct holt_events_link *el);
/* Whether this node is cut off from a hub. `id` is the hash of the name of the start that asks. */
bool holt__survey_lacks_hub(struct holt_events *events, uint64_t id);
/* The neighbour is about to get the answer. It gets the record of `id` first, if it may lack that. */
void holt__survey_send_record(struct holt_events_link *to, uint64_t id);

#endif /* HOLT_EVENTS_STARTUP_STARTUP_H */
