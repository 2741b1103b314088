/* startup_impl.h - what the files of startup/ share. */
#ifndef HOLT_EVENTS_STARTUP_STARTUP_IMPL_H
#define HOLT_EVENTS_STARTUP_STARTUP_IMPL_H

#include "bus/events/startup/startup.h"

/* See subscription_counts.c. */
struct holt_subscription_counts {
  struct holt_map counts; /* hash of a pattern -> its number of subscriptions, a uint64_t */
  bool is_taken;          /* the counts are those of this start, and not of the former */
};

/* See previous_boot.c. */
struct holt_previous_boot {
  bool exists;    /* this member has found its state in its data directory */
  bool is_told;   /* a neighbour has told the patterns of the former start */
  bool was_blind; /* a checkpoint or a mark says that these patterns are incomplete */
};

/* The latest record of a node name: the checkpoint of its clean stop, or that a start has used that up. */
struct holt_record {
  struct holt_list node;
  uint64_t id;         /* The hash of the name. */
  uint64_t generation; /* The higher one is newer, and then the higher boot. */
  uint64_t boot;       /* The start that has written the record. */
  bool is_continued;   /* That start had taken the checkpoint of the one before. */
  uint64_t stored_ms;
  uint64_t age_ms;            /* Its age at `stored_ms`. */
  uint64_t serial;            /* Its position in the order of this store. */
  uint64_t source;            /* The boot of the neighbour that has sent it, or 0. */
  uint64_t origin_changes;    /* holt__origins_changes when it was stored. */
  bool follows_checkpoint;    /* An earlier record of its name here had a checkpoint. */
  uint64_t withdrawn_wall_ms; /* The writer's time of day when it used up a checkpoint; 0 if unknown. */
  struct holt_buf checkpoint; /* It is empty while the node runs. */
};

/* See checkpoint_store.c. */
struct holt_record_store {
  struct holt_map by_id;
  struct holt_list records; /* oldest first */
  uint64_t serial;          /* of the newest record */
  size_t bytes;
};

/* See own_record.c. */
struct holt_own_record {
  uint64_t former_boot;  /* The start before this one, as far as the records tell. */
  bool has_had_namesake; /* Another node of this name has closed while this one ran. */
  bool has_begun_work;   /* A handler or client has got an event, or the startup has ended. */
  bool is_borrowing;
  uint64_t borrowed_generation;
  /* These describe the record that this node sends when it closes. */
  bool has_sent;
  bool is_stored;      /* A neighbour has it. */
  bool is_unconfirmed; /* The other hubs may lack it. */
  uint64_t generation;
  uint64_t event_count;   /* The events that had arrived; UINT64_MAX if some were not handled yet. */
  uint64_t wait_ms;       /* The beginning of the wait for its confirmation. */
  uint64_t confirm_by_ms; /* The end of that wait; 0 before it. */
};

enum holt_checkpoint_state { HOLT_CHECKPOINT_NONE, HOLT_CHECKPOINT_INCOMPLETE, HOLT_CHECKPOINT_COMPLETE };

/* See resumption.c. */
struct holt_resumption {
  enum holt_resumed answer;
  enum holt_checkpoint_state checkpoint; /* What this start has got of the last one. */
  bool has_witness;                      /* A witness has vouched for that checkpoint. */
  uint64_t synced_ms;                    /* When the first adverts had been exchanged. */
  bool is_waiting;                       /* They have been, and the wait for the answer has begun. */
  bool is_taken_back;                    /* A gap has told the script that the yes was wrong. */
  bool is_surveying;
  void (*begin_survey)(struct holt_events *events);
  struct holt_list waiters;
  bool may_have_repeated; /* An event of the former start may have come again before the checkpoint. */
  bool was_asked;
  bool has_unfinished_work;
  bool was_unanswered;  /* The script's wait for the answer has timed out, which gave it false. */
  bool is_in_top_level; /* Unlike the startup, this does not end with start_timeout. */
};

struct holt_batch {
  uint64_t number;
  bool is_in_flight;
  bool is_full;
  uint64_t sent_ms;
  uint64_t round_trip_min_ms;
  size_t bytes_max; /* The size of the next one. */
};

/* One session of one link: see checkpoint_exchange.c. The numbers are serials of records. */
struct holt_exchange {
  /* The neighbour's digest tells these. It gets no batch before that. */
  bool has_digest;
  bool is_leaf;
  bool only_dials;    /* It accepts no connections. Release 0.9.0 does not tell. */
  bool has_kept_link; /* It still had the link of an earlier session with this node's name. */
  uint8_t told_role;  /* What the last digest of this node has said about those two. */
  bool is_keeper;
  bool has_checkpoints;  /* It has some, so it has to learn when they are used up. */
  bool is_closing;       /* It has sent its own checkpoint. */
  uint64_t session_from; /* The newest record when the session began. */
  uint64_t sent;         /* The records up to this one are sent or skipped. */
  uint64_t acknowledged;
  uint64_t lacks_from; /* The first checkpoint that it lacks because it was no keeper; UINT64_MAX if none. */
  struct holt_batch batch;
  size_t ahead_bytes; /* Bytes of checkpoints that this session may still send outside the batches. */
  struct {
    uint64_t serial; /* 0: the neighbour awaits no confirmation of its own record. */
    uint64_t generation;
  } unconfirmed;
};

struct holt_startup_link {
  uint64_t kept_before_ms; /* a starting node keeps the events from before this time */
  bool holds_blind_mark;   /* for the next start of the remote */
  struct holt_exchange exchange;
  bool is_in_reach;        /* The link has come up, and survey.c has not noted its end yet. */
  bool has_relayed;        /* In some session, the remote has sent the record of another node. */
  uint64_t lent_boot;      /* The former start of the remote whose checkpoint it was last sent; 0 if none. */
  uint64_t down_ms;        /* When the link last went down. */
  uint64_t unresumed_boot; /* The last start of the remote whose UNRESUMED was passed on; 0 if none. */
  uint64_t unresumed_ms;
};

struct holt_startup_state {
  struct holt_start *start; /* NULL: the node has started */
  uint64_t started_ms;      /* See pending_events.c: when the owner had made its first subscriptions. */
  struct holt_inheritance *inheritance;
  struct holt_subscription_counts subscriptions;
  struct holt_previous_boot former;
  bool has_left_blind_mark; /* with some neighbour */
  struct holt_record_store store;
  bool owes_confirmation;          /* A closing neighbour may wait until the other hubs have its record. */
  uint64_t cut_ms;                 /* When the link to a hub last broke without a goodbye; 0 if none has. */
  struct holt_map unresumed_boots; /* Its keys are the starts whose UNRESUMED has come here. */
  struct holt_list lost_hubs;      /* See survey.c. */
  struct holt_own_record own;
  struct holt_resumption resumption;
  void (*on_checkpoint_used)(void *arg);
  void *checkpoint_arg;
  bool saves_checkpoint; /* in a data directory */
};

/* --- inheritance.c ----------------------------------------------------------------------------------- */

void holt__inheritance_init(struct holt_events *events);
void holt__inheritance_free(struct holt_events *events);
/* `keys` (taken) are the former subscriptions. For `absence_ms`, events of unknown origins may be missed. */
void holt__inheritance_take(struct holt_events *events, struct holt_set keys, uint64_t absence_ms);
/* Whether a summary has come whose sender may not have known the former subscriptions. */
bool holt__inheritance_was_overlooked(const struct holt_events *events);

/* --- subscription_counts.c --------------------------------------------------------------------------- */

uint64_t holt__pattern_hash(const struct holt_sub *sub);
/* A checkpoint says that the former start had `count` subscriptions of this pattern. */
void holt__subscription_counts_hear(struct holt_events *events, uint64_t pattern, uint64_t count);
/* The start is over: its subscriptions replace those of the former start. */
void holt__subscription_counts_take(struct holt_events *events);
/* The patterns that have fewer subscriptions than at the former start. Returned: the caller frees the set. */
struct holt_set holt__subscription_counts_lacking(struct holt_events *events);
void holt__subscription_counts_free(struct holt_events *events);

/* --- previous_boot.c --------------------------------------------------------------------------------- */

bool holt__previous_boot_is_unknown(const struct holt_events *events);
/* Adverts have arrived, perhaps that of the former start. */
void holt__previous_boot_review(struct holt_events *events);
void holt__previous_boot_note_blind(struct holt_events *events);
/* The start ends, so the next one needs nothing that the former has left. */
void holt__previous_boot_forget(struct holt_events *events);

/* --- blind_mark.c ------------------------------------------------------------------------------------ */

/* Whether a start that closes now makes the next one blind. `is_blind` is holt__start_is_blind. */
bool holt__blind_mark_is_due(const struct holt_events *events, bool is_blind);
/* The start has made all its subscriptions. */
void holt__blind_mark_remove(struct holt_events *events);

/* --- checkpoint.c ------------------------------------------------------------------------------------ */

enum { HOLT_COUNT_BOOT = 0 };    /* No node has this boot, so such an entry has a pattern and its count. */
enum { HOLT_BLIND_PATTERN = 0 }; /* The entry of this pattern marks a blind start. */

/* Append the subscription counts, and the entries of the origins that were used last. */
void holt__entries_write(struct holt_events *events, struct holt_writer *body);
/* This start takes the entries (borrowed) of the former one, as far as the neighbour may speak of them. */
void holt__entries_inherit(struct holt_events_link *from, struct holt_buf entries);

/* --- checkpoint_format.c. All bytes are borrowed. ---------------------------------------------------- */

enum {
  HOLT_SUBJECT_KEY_BYTES = 8,
  HOLT_FLOOR_BYTES = 16,
  HOLT_HANDLED_SPAN_BYTES = 2 * HOLT_FLOOR_BYTES,
  HOLT_MARK_BOOT = 0, /* No node has this boot. */
};
enum { HOLT_ENTRY_BYTES = 24, HOLT_ENTRIES_MAX = 4096 };

/* The boot of an origin, its last number that has come with all before it, and the last of these that the
 * handlers are done with. */
struct holt_entry {
  uint64_t boot, arrived, handled;
};

struct holt_entry holt__entry_at(const uint8_t *at);
void holt__entry_put(uint8_t *at, struct holt_entry entry);
void holt__entry_write(struct holt_writer *out, struct holt_entry entry);

struct holt_checkpoint {
  struct holt_buf keys, floors, spans, entries;
  uint64_t unheard_ms; /* For so long before its close, the writer may have missed the unlisted origins. */
  bool has_mark;       /* It says whether it is complete. A hub of 0.9.0 may hold one of 0.8 that does not. */
  bool is_complete;
};

/* False: the bytes are malformed. */
bool holt__checkpoint_parse(struct holt_buf bytes, struct holt_checkpoint *checkpoint);
/* The boots of its entries. Returned: the caller frees the set. */
struct holt_set holt__checkpoint_origins(const struct holt_checkpoint *checkpoint);
/* False, and `copy` stays empty: the checkpoint was not complete. */
bool holt__checkpoint_copy_as_incomplete(struct holt_buf bytes, struct holt_writer *copy);
/* Whether the node of this id listens to the event only in groups, for which other nodes were chosen. */
bool holt__checkpoint_rules_out(const struct holt_events *events, struct holt_buf checkpoint, uint64_t id,
                                const struct holt_wire_event *wire);

/* --- continuation.c ------------------------------------------------------------------------------------- */

void holt__checkpoint_write(struct holt_events *events, struct holt_writer *out);
/* This start continues where the checkpoint of the record ends. A malformed one is ignored. */
enum holt_checkpoint_state holt__checkpoint_continue(struct holt_events_link *from,
                                                     const struct holt_record *record);

/* --- checkpoint_store.c ------------------------------------------------------------------------------ */

enum {
  HOLT_RECORD_BYTES_MAX = 255 * 1024, /* It fits into a gossip message that travels in parts. */
  HOLT_TRANSIT_MS = 1000,             /* A record may seem this much younger than it is. */
};
#define HOLT_GENERATION_MAX (UINT64_MAX - 8) /* The generations of its successors do not overflow. */

static inline struct holt_record *holt__record_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt_record, node);
}

static inline uint64_t holt__id_of(const struct holt_events_link *el) {
  return holt_graph_id(holt_link_name(el->link));
}

/* The time of day; 0 before 1970. */
uint64_t holt__wall_ms(const struct holt_events *events);
uint64_t holt__record_age_ms(const struct holt_events *events, const struct holt_record *record);
bool holt__record_is_expired(const struct holt_events *events, const struct holt_record *record);
/* Returned: NULL, or a record that is valid until the next put or trim. */
const struct holt_record *holt__store_find(const struct holt_events *events, uint64_t id);
/* The record is copied, and replaces that of its name. */
void holt__store_put(struct holt_events *events, const struct holt_record *given);
void holt__store_trim(struct holt_events *events);
/* Two stores with the same checkpoints have the same digest. Without checkpoints it is 0. */
uint64_t holt__store_digest(const struct holt_events *events);
void holt__store_free(struct holt_record_store *store);

/* --- checkpoint_exchange.c --------------------------------------------------------------------------- */

/* Whether the neighbour's certificate limits what it may hear or emit. */
bool holt__has_rules(const struct holt_events_link *el);
/* Send it at once, if the neighbour may have it. */
void holt__record_send(struct holt_events_link *to, const struct holt_record *record);
void holt__record_send_to_all(struct holt_events *events, const struct holt_record *record);
/* The neighbour's own record is stored. `is_spreading`: a second confirmation follows. */
void holt__record_confirm(struct holt_events_link *to, uint64_t generation, bool is_spreading);
void holt__exchange_hear_digest(struct holt_events_link *from, struct holt_reader in);
void holt__exchange_hear_ack(struct holt_events_link *from, uint64_t batch_number);
/* A newer record of this id was stored. Its checkpoint goes at once to the node of that name, and to the hubs
 * that have `ahead_bytes` left. */
void holt__exchange_pass_ahead(struct holt_events *events, uint64_t id);
/* Whether a batch has yet to take some record to a keeper. */
bool holt__exchange_has_unsent(const struct holt_events *events);

/* --- own_record.c, withdrawal.c ------------------------------------------------------------------------- */

/* A new record of this node's name has arrived, which another start has written. */
void holt__own_record_take(struct holt_events_link *from, const struct holt_record *record);
/* Whether this boot is that of the start before this one, as far as the records tell. */
bool holt__own_record_is_former(const struct holt_events *events, uint64_t boot);
void holt__own_record_withdraw(struct holt_events *events, uint64_t generation, bool is_continued);
/* A handler or client gets an event, or the startup ends. */
void holt__own_record_use_up(struct holt_events *events);
/* Let all nodes know that the checkpoint of the former start is no longer complete. */
void holt__own_record_disown(struct holt_events *events);
/* `in` is the body of a STORED. */
void holt__own_record_confirmed(struct holt_events *events, struct holt_reader in);
/* True: it is about another start of this node than the former one, or about this start. */
bool holt__unresumed_hear(struct holt_events_link *from, struct holt_reader in);
/* A record of this id was stored. If it replaces a checkpoint, tell the hubs that no batch has told yet. */
void holt__withdrawal_announce(struct holt_events *events, uint64_t id);
void holt__outdated_hear(struct holt_events *events, struct holt_reader in);
/* Whether one of two records of a name is a checkpoint, and the other is from a start after that stop. */
bool holt__records_show_later_start(const struct holt_record *a, const struct holt_record *b);
/* Two records of one name have met. If one shows that a start has used up a checkpoint, and the other that
 * this checkpoint was outdated, tell that start. True: it is this one. */
bool holt__withdrawal_compare(struct holt_events *events, const struct holt_record *a,
                              const struct holt_record *b);
/* The first digest of a session has come from a hub. */
void holt__withdrawal_meet_hub(struct holt_events_link *to);
/* If the record of this id is a complete checkpoint, flood a copy that is marked as incomplete. */
void holt__withdrawal_note_later_start(struct holt_events *events, uint64_t id);

/* --- witness.c --------------------------------------------------------------------------------------- */

enum { HOLT_TESTIMONY_ITEM_BYTES = 16 };
enum { HOLT_ALL_ORIGINS = 0 }; /* The boot of the item by which a witness says that it was cut off. */

/* Store the checkpoint that the closing neighbour has written. */
void holt__witness_store(struct holt_events_link *from, const struct holt_record *given);
/* The neighbour gets the checkpoint of its former start. A witness appends its testimony to the RECORD. */
void holt__witness_lend(struct holt_events_link *to, const struct holt_record *record,
                        struct holt_writer *out);

/* --- survey.c ---------------------------------------------------------------------------------------- */

void holt__survey_free(struct holt_events *events);

/* --- resumption.c, pending_events.c ------------------------------------------------------------------ */

void holt__resumption_note_checkpoint(struct holt_events *events, enum holt_checkpoint_state state);
/* A checkpoint says that the former start has had events of the origin up to this number. */
void holt__resumption_note_handled(struct holt_events *events, const struct holt_origin *origin,
                                   uint64_t number);
/* `in` stands behind the record of the former start. */
void holt__resumption_hear_testimony(struct holt_events *events, struct holt_reader in);
/* The start has heard of another start, or of a record that is newer than the checkpoint it has taken. */
void holt__resumption_contradict(struct holt_events *events);
/* False if the script may still have to reload its state. */
bool holt__resumption_is_settled(const struct holt_events *events);

/* The answer was given, or the script has asked for it. */
void holt__start_review_overtime(struct holt_events *events);
bool holt__start_has_untold_losses(const struct holt_events *events);
void holt__start_free(struct holt_events *events);

#endif /* HOLT_EVENTS_STARTUP_STARTUP_IMPL_H */
