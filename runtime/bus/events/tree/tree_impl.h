/* tree_impl.h - what the files of tree/ share. */
#ifndef HOLT_EVENTS_TREE_TREE_IMPL_H
#define HOLT_EVENTS_TREE_TREE_IMPL_H

#include "bus/events/core/wait_queue.h"
#include "bus/events/tree/tree.h"

#define HOLT_TREE_LISTENERS_MAX 64 /* one bit each, in the last bytes of a TREE_EVENT */
#define HOLT_TREE_NO_BIT        64 /* index in a GRAFT that only announces the first event of a boot */

/* Events in the order of their numbers, a reference each. */
struct holt_tree_queue {
  struct holt_msg **slots;
  size_t head, count, cap; /* cap: a power of two, or 0 */
};

/* A link of this node that leads to listeners. */
struct holt_limb {
  struct holt_events_link *el;
  uint64_t mask;
};

struct holt_limbs {
  struct holt_limb *items;
  size_t count, cap;
};

struct holt_listener {
  const struct holt_vertex *vertex;
  struct holt_events_link *first;
  uint64_t bit;
  struct holt_tree_queue unconfirmed;
  uint64_t bytes, bytes_max; /* of these, as frames */
  uint64_t sent, received;   /* last numbers; `sent` is 0 until it is grafted */
  uint64_t silent_ms;        /* since when it owes the receipt of an event */
  uint64_t full_ms;          /* since when its queue has been full and has not moved; 0: it is not */
  struct holt_gate gate;
};

struct holt_own_tree {
  uint64_t first, used_ms;
  uint64_t flooded;                     /* the last number that flooding has */
  uint64_t flooded_ms, flooded_changes; /* the time and the changes of interest when `due` was set */
  uint64_t due, due_ms;                 /* flooding is to reach this number soon; since when it owes one */
  uint64_t route_changes;               /* the changes of routes at its begin */
  bool has_absent;                      /* a link is down */
  struct holt_reach reach;
  struct holt_map by_boot; /* the listeners */
  struct holt_listener *listeners[HOLT_TREE_LISTENERS_MAX];
  size_t listener_count;
  struct holt_limbs limbs;
  /* The listeners of the subject that was asked for last. */
  uint64_t mask, changes;
  bool is_whole;
  size_t len;
  char subject[HOLT_SUBJECT_MAX];
};

/*  OFF <──without_tree── NONE ──an emit──> BEGUN ──the first event of a boot, told to all──> ANNOUNCED
 *                         ^──────────────────┴──────────────────the tree ends────────────────────┘ */
enum holt_tree_state { HOLT_TREE_NONE, HOLT_TREE_BEGUN, HOLT_TREE_ANNOUNCED, HOLT_TREE_OFF };

struct holt_trees {
  enum holt_tree_state state;
  struct holt_own_tree *own; /* NULL: own events are flooded */
  uint64_t rest_until_ms;    /* no tree begins before */
  struct holt_timer watch;
  struct holt_map grafts; /* by the boot of their origin */
  struct holt_list all;   /* of these */
  struct holt_timer confirm;
};

/* --- messages.c -------------------------------------------------------------------------------------- */

/* The head of GRAFT, PRUNE, CONFIRM and CUT. */
struct holt_tree_name {
  uint64_t boot, first;
};

/* The way to one listener. */
struct holt_graft_order {
  struct holt_tree_name tree;
  uint8_t index;        /* of its bit */
  uint32_t batch_bytes; /* it confirms at once after so many */
  struct holt_buf rest; /* the boots behind the receiver, 8 bytes each */
};

/* What a listener says in a CONFIRM. */
struct holt_confirmation {
  uint8_t index;           /* of its bit */
  uint64_t received, done; /* the last number that it has received, and that it has dealt with */
};

/* The caller of these three looks at `in->failed`. The last two read what follows the name. */
struct holt_tree_name holt__tree_name_read(struct holt_reader *in);
struct holt_graft_order holt__graft_read(struct holt_reader *in, struct holt_tree_name tree);
struct holt_confirmation holt__confirmation_read(struct holt_reader *in);

void holt__graft_send(struct holt_events_link *el, const struct holt_graft_order *order);
void holt__graft_prune(struct holt_events_link *el, struct holt_tree_name tree);
void holt__cut_send(struct holt_events_link *parent, struct holt_tree_name tree);
void holt__confirmation_send(struct holt_events_link *parent, struct holt_tree_name tree,
                             struct holt_confirmation confirmation);

/* --- relay.c ----------------------------------------------------------------------------------------- */

struct holt_graft {
  struct holt_list node; /* in trees->all */
  struct holt_tree_name tree;
  struct holt_events_link *parent;
  struct holt_limbs limbs;
  uint64_t bits; /* all that were grafted here */
  /* As a listener. */
  uint64_t own;            /* its bit; 0: it only relays */
  uint64_t from, received; /* first and last number; 0: none */
  struct holt_list open;   /* events that its handlers are not done with, oldest first */
  uint64_t done_bytes, batch_bytes;
  bool has_news;
};

/* The listener of `bit` is behind this link. The caller frees the items. */
void holt__limbs_add(struct holt_limbs *limbs, struct holt_events_link *el, uint64_t bit);
/* A CONFIRM, or with `is_cut` a CUT, is on its way to the origin. */
void holt__graft_pass_up(struct holt_events_link *from, struct holt_tree_name tree, bool is_cut,
                         struct holt_buf body);
void holt__grafts_link_down(struct holt_events_link *el);

#endif /* HOLT_EVENTS_TREE_TREE_IMPL_H */
