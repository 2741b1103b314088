/* interest.h - an event goes only over links behind which a node listens to its subject.
 *
 *   interest.c  this node's advert: its neighbours and the keys of its patterns
 *   adverts.c   the adverts of other nodes
 *   strays.c    adverts of nodes that are gone
 *   backlog.c   what a link carries after an outage, and what new subscriptions have missed
 *   gossip.c    how neighbours exchange adverts
 *   branches.c  which nodes are behind which links; the links of a subject
 *   unsent.c    summaries of the events that a link does not carry
 *   flush.c     a round trip through the graph
 *
 * Two rules keep this safe. A node whose advert is missing or may be outdated wants everything. And an advert
 * is sent ahead of whatever is sent after it, so the answer to an event finds a subscription made before. */
#ifndef HOLT_BUS_INTEREST_H
#define HOLT_BUS_INTEREST_H

#include "bus/bug.h"
#include "bus/bus.h"
#include "bus/keys.h"
#include "bus/summary.h"
#include "bus/trie.h"

#define HOLT_ADVERT_KEYS_MAX 8192
#define HOLT_ADVERTS_MAX     4096
#define HOLT_ANY_NODE        0 /* among neighbours: one that wants everything */

struct holt_bus_link;

struct holt_advert {
  struct holt_list node; /* in adverts->all */
  uint64_t boot, version;
  uint32_t id;                /* in audiences */
  struct holt_set neighbours; /* boots, also of those that are away */
  struct holt_set keys;
  uint64_t change;            /* adverts->changes at its last one */
  uint64_t widened;           /* the same at the last one that added a key; 0: none did */
  uint64_t first_change;      /* the one that brought it here */
  uint64_t first_ms;          /* when it was first heard of */
  bool is_stray, is_withheld; /* see strays.c */
  uint64_t lost_ms;           /* since when no link leads to it; 0: one does */
  struct holt_branch *branch; /* NULL: none does */
};

/* --- interest.c ----------------------------------------------------------------------------------- */

struct holt_interest {
  struct holt_advert own;      /* as it was sent last */
  struct holt_map toggled;     /* keys that the next version adds or removes */
  struct holt_map lingering;   /* keys of subscriptions that have ended since the last sweep */
  size_t subscriptions, ended; /* now; and ended ones whose keys may be left */
  unsigned depth;              /* words that a key has at most */
  bool is_due, has_new_links;
  struct holt_post announce;
  struct holt_timer later, sweep;
  struct holt_bus_group *group;
  struct holt_list widened; /* in group->widened */
  uint64_t widened_ms, widened_version;
  uint64_t written_ms; /* see holt_bus_announce */
  unsigned writes;
};

void holt__interest_init(struct holt_bus *bus);
void holt__interest_free(struct holt_bus *bus);
/* The pattern of a subscription, or of a topic of clients. */
void holt__interest_add(struct holt_bus *bus, const struct holt_trie_item *item);
void holt__interest_remove(struct holt_bus *bus, const struct holt_trie_item *item);
/* A link was made, is about to be freed, or may have changed in holt__gossip_is_known. */
void holt__interest_links_changed(struct holt_bus *bus);
/* Start a timer unless it runs; without links, stop it. */
void holt__interest_arm(struct holt_bus *bus, struct holt_timer *timer, uint64_t delay_ms);
/* Send the next version now, if the subjects that this node attracts have changed. */
void holt__interest_hurry(struct holt_bus *bus);
/* Drop the keys of ended subscriptions without the usual delay. */
void holt__interest_narrow(struct holt_bus *bus);
/* Whether another bus of the group has new interest that has not arrived here. */
bool holt__interest_is_behind(struct holt_bus *bus);

/* --- adverts.c ------------------------------------------------------------------------------------ */

struct holt_adverts {
  struct holt_map by_boot;
  struct holt_list all;
  struct holt_key_index index;
  size_t items;     /* keys and neighbours of all */
  uint64_t changes; /* so far, those of the own advert included */
  bool is_full;     /* one was refused: this node passes everything on */
  bool has_withheld;
  struct holt_timer tidy, review;
};

void holt__adverts_init(struct holt_bus *bus);
void holt__adverts_free(struct holt_bus *bus);
/* A delta has what was added or removed since the version before. */
void holt__advert_write(struct holt_writer *out, const struct holt_advert *advert, bool is_delta);
/* The change gets the next number of adverts->changes. */
void holt__advert_apply(struct holt_adverts *adverts, struct holt_advert *advert,
                        const struct holt_advert *delta);
/* 0: it is news. HOLT_ENOTFOUND: a delta to a version that is not here. Any other code: it was ignored. */
int holt__adverts_hear(struct holt_bus *bus, struct holt_bus_link *from, struct holt_reader *in);
/* The graph has changed: look later for adverts that no link leads to. */
void holt__adverts_tidy_later(struct holt_bus *bus);
/* Only one that no link leads to. */
void holt__adverts_forget(struct holt_adverts *adverts, struct holt_advert *advert);

/* --- strays.c ------------------------------------------------------------------------------------- */

/* Whether this is one of many links, and its node is away, has no other link and has never subscribed. */
bool holt__strays_is_idle(const struct holt_bus *bus, const struct holt_bus_link *bl);
/* Bring `is_stray` of all adverts up to date; send those that are back, and forget some that are not. */
void holt__strays_review(struct holt_bus *bus);
void holt__strays_review_soon(struct holt_bus *bus);
/* Some node may lack this advert. */
void holt__strays_withhold(struct holt_bus *bus, struct holt_advert *advert);

/* --- backlog.c ------------------------------------------------------------------------------------ */

/* The last outage of one link. */
struct holt_backlog {
  bool was_down;
  bool has_drops;                /* some from before the link came up are not told yet */
  uint64_t down_ms, down_change; /* when it began, and adverts->changes then */
  struct holt_set widened;       /* ids of the nodes that subscribed during it */
};

void holt__backlog_link_down(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__backlog_link_up(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__backlog_link_gone(struct holt_bus_link *bl);
/* A summary has come; `is_flagged`: see holt_summaries_are_backlog. */
void holt__backlog_hear(struct holt_bus *bus, struct holt_bus_link *from, const struct holt_summary *summary,
                        bool is_flagged);

/* --- gossip.c ------------------------------------------------------------------------------------- */

enum holt_gossip_kind {
  HOLT_GOSSIP_HELLO = 1,
  HOLT_GOSSIP_SYNCED,
  HOLT_GOSSIP_ADVERT,
  HOLT_GOSSIP_FLUSH,
  HOLT_GOSSIP_FLUSHED,
  HOLT_GOSSIP_CONFIRM, /* these two: see tree.h */
  HOLT_GOSSIP_CUT,
  HOLT_GOSSIP_RESET, /* from here on: see leaves.h */
  HOLT_GOSSIP_WANT,
  HOLT_GOSSIP_UNWANT,
  HOLT_GOSSIP_RESUME,
  HOLT_GOSSIP_GAP,
  HOLT_GOSSIP_HANDOVER,
  HOLT_GOSSIP_MOVED,
  HOLT_GOSSIP_DOUBT,
  HOLT_GOSSIP_RELEASED,
  HOLT_GOSSIP_KEEP, /* these two: see checkpoint.c */
  HOLT_GOSSIP_CHECKPOINT
};

/*  NEW ──HELLO──> GREETED ──SYNCED──> SYNCED      a new boot: NEW
 *   └──KNOWN──> OLD                               messages were lost: GREETED */
enum holt_gossip_state { HOLT_PARTNER_NEW, HOLT_PARTNER_OLD, HOLT_PARTNER_GREETED, HOLT_PARTNER_SYNCED };

/* Of one link. */
struct holt_gossip {
  enum holt_gossip_state state;
  uint64_t boot;
  uint64_t former,
      up_ms;          /* the interest of its boot before counts until the new one has been up for a while */
  uint64_t told;      /* adverts->changes when it went away */
  uint32_t frame_max; /* of its last connection */
  bool knows_trees;   /* as its SYNCED has said */
  bool has_lost;      /* a message to it was dropped */
  struct holt_writer in; /* a message that has come in part */
};

void holt__gossip_link_up(struct holt_bus *bus, struct holt_bus_link *bl);
/* Begin the exchange again. */
void holt__gossip_greet(struct holt_bus *bus, struct holt_bus_link *bl);
/* Sees every message of the call lane. True: it was gossip. */
bool holt__gossip_hear(struct holt_bus *bus, struct holt_bus_link *bl,
                       const struct holt_link_message *message);
void holt__gossip_dropped(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_msg *msg);
/* `body` begins with its kind, and is copied. */
void holt__gossip_send(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf body);
void holt__gossip_spread(struct holt_bus *bus, const struct holt_bus_link *except, struct holt_buf body);
/* Whether the adverts here tell what is wanted behind this link. */
bool holt__gossip_is_known(const struct holt_bus *bus, const struct holt_bus_link *bl);

/* --- branches.c ----------------------------------------------------------------------------------- */

/* A part of the graph that stays connected without this node, and the links that lead into it. */
struct holt_branch {
  struct holt_branch *merged;     /* NULL, or the one that stands for it */
  struct holt_bus_link *links;    /* chained by `next_in_branch` */
  struct holt_audience *audience; /* NULL: it wants everything */
  uint64_t match;                 /* number of the last one that chose it */
};

struct holt_targets {
  struct holt_bus_link **links;
  size_t count;
};

struct holt_branches {
  struct holt_branch *all; /* one for each link; NULL: to be computed */
  uint64_t epoch, matches;
  struct holt_targets every, chosen;
  size_t always;   /* so many at the front of `chosen` want everything */
  bool needs_tree; /* the graph is known and has a loop, and own events may follow a tree */
  size_t len;      /* of the subject that `chosen` is for; 0: none */
  char subject[HOLT_SUBJECT_MAX];
};

/* The graph is about to change. Also frees everything. */
void holt__branches_reset(struct holt_bus *bus);
void holt__branches_compute(struct holt_bus *bus);
/* The links for an event. Returned: valid until the next call, or a change of the graph. */
const struct holt_targets *holt__branches_match(struct holt_bus *bus, struct holt_buf subject);
/* Whether the audience includes all nodes behind the other links. */
bool holt__branches_are_within(struct holt_bus *bus, struct holt_bus_link *from,
                               struct holt_audience *audience);

/* --- unsent.c ------------------------------------------------------------------------------------- */

/* Consecutive events of one origin that went through this node. */
struct holt_run {
  struct holt_list node;
  struct holt_wire_range range;
  uint64_t
      accounted[]; /* by the index of a link: the last number that it got or that is in a summary for it */
};

struct holt_runs {
  struct holt_map by_boot;
  struct holt_list all;
  struct holt_run *latest;
};

/* These numbers count as passed over on each link for which holt__unsent_except is not called. */
struct holt_run *holt__unsent_begin(struct holt_bus *bus, uint64_t boot, struct holt_buf origin,
                                    uint64_t from, uint64_t to);
void holt__unsent_except(struct holt_bus *bus, struct holt_run *run, struct holt_bus_link *bl, uint64_t from);
/* End all runs: what they have passed over becomes summaries. */
void holt__unsent_settle(struct holt_bus *bus);
/* Settle, and tell all links. Returns whether there was anything. */
bool holt__unsent_tell_all(struct holt_bus *bus);
/* Put the summaries of a link into its buffer. */
void holt__unsent_tell(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__unsent_dropped(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_msg *msg);
void holt__unsent_hear(struct holt_bus *bus, struct holt_bus_link *from, const struct holt_summary *summary);

/* --- flush.c -------------------------------------------------------------------------------------- */

struct holt_flushes {
  struct holt_list waves;
  size_t wave_count;
  struct holt_wave *own;
  struct holt_list waiting, riding; /* callers: for the next own wave, and of the present one */
  struct holt_timer begin;
};

void holt__flush_init(struct holt_bus *bus);
/* As holt_bus_flush, also on a closed bus. */
void holt__flush_add(struct holt_bus *bus, struct holt_bus_flush *flush);
void holt__flush_close(struct holt_bus *bus);
void holt__flush_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                      struct holt_reader *in);
/* The partner has turned out to be OLD, or is SYNCED. */
void holt__flush_link_ready(struct holt_bus *bus, struct holt_bus_link *bl);
/* The clients have answered that roll call. Returns whether a wave waits for the next. */
bool holt__flush_roll_ended(struct holt_bus *bus, uint64_t roll);
/* No answer can be expected over this link. */
void holt__flush_link_lost(struct holt_bus *bus, struct holt_bus_link *bl);

#endif /* HOLT_BUS_INTEREST_H */
