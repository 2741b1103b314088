/* bug.h - seeded bugs, which the simulation has to notice. They exist only in test_bus_sim. */
#ifndef HOLT_BUS_BUG_H
#define HOLT_BUS_BUG_H

enum holt_bus_bug {
  HOLT_BUS_BUG_IGNORE_OLD_NODES = 1,
  HOLT_BUS_BUG_FORGET_ABSENT,
  HOLT_BUS_BUG_NO_CATCH_UP,
  HOLT_BUS_BUG_NO_SUMMARY,
  HOLT_BUS_BUG_LOSE_SUMMARY,
  HOLT_BUS_BUG_JOIN_WITHOUT_COUNTS,
  HOLT_BUS_BUG_GAP_FOR_ALL,
  HOLT_BUS_BUG_CUT_PATTERN,
  HOLT_BUS_BUG_FLUSH_ONE_HOP,
  HOLT_BUS_BUG_SEND_EVERYWHERE,
  HOLT_BUS_BUG_END
};

#ifdef HOLT_BUS_BUGS
extern int holt_bus_bug;
#define HOLT_BUS_BUG(name) (holt_bus_bug == HOLT_BUS_BUG_##name)
#else
#define HOLT_BUS_BUG(name) 0
#endif

#endif /* HOLT_BUS_BUG_H */
