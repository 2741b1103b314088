/* bug.h - seeded bugs, which the simulation has to notice. They exist only in test_bus_sim. */
#ifndef HOLT_GRAPH_BUG_H
#define HOLT_GRAPH_BUG_H

enum holt_bus_bug {
  HOLT_BUS_BUG_NO_REPAIR, /* Tests add it to another bug, whose losses a repair would hide. */
  HOLT_BUS_BUG_IGNORE_SMALL_FRAMES,
  HOLT_BUS_BUG_FORGET_ABSENT,
  HOLT_BUS_BUG_NO_CATCH_UP,
  HOLT_BUS_BUG_NO_SUMMARY,
  HOLT_BUS_BUG_LOSE_SUMMARY,
  HOLT_BUS_BUG_JOIN_WITHOUT_COUNTS,
  HOLT_BUS_BUG_GAP_FOR_ALL,
  HOLT_BUS_BUG_CUT_PATTERN,
  HOLT_BUS_BUG_FLUSH_ONE_HOP,
  HOLT_BUS_BUG_SEND_EVERYWHERE,
  HOLT_BUS_BUG_TREE_NO_FLOOD,
  HOLT_BUS_BUG_TREE_SKIP_ABSENT,
  HOLT_BUS_BUG_TREE_TRUST_RELAY,
  HOLT_BUS_BUG_TREE_FORGET_TAKEN,
  HOLT_BUS_BUG_TREE_NEVER,
  HOLT_BUS_BUG_ACCEPT_TWICE, /* from here on a fleet has to notice them */
  HOLT_BUS_BUG_NO_HANDOVER,
  HOLT_BUS_BUG_CLOSE_EARLY,
  HOLT_BUS_BUG_FORGET_HELD,
  HOLT_BUS_BUG_NO_CHECKPOINT,
  HOLT_BUS_BUG_FORGET_CHOICES,
  HOLT_BUS_BUG_NO_DOUBT,
  HOLT_BUS_BUG_NO_ORPHANS,
  HOLT_BUS_BUG_KEEP_NOTHING,
  HOLT_BUS_BUG_NO_INHERITANCE,
  HOLT_BUS_BUG_NO_REPLAY /* No repair hides this bug. It stays last: tests count up to it. */
};

#ifdef HOLT_BUS_BUGS
extern unsigned holt_bus_bugs; /* Bit N switches on the bug with the number N. */
#define HOLT_HAS_BUG(name) ((holt_bus_bugs >> (name)&1) != 0)
#else
#define HOLT_HAS_BUG(name) 0
#endif

#endif /* HOLT_GRAPH_BUG_H */
