/* state.h - moves between named states. A table has, for each state, the bits of those that may follow. */
#ifndef HOLT_BASE_STATE_H
#define HOLT_BASE_STATE_H

#include "base/assert.h"

#define HOLT_TO(state) (1u << (state))
/* Assign `next` to the variable `state`. Both are evaluated twice. */
#define HOLT_MOVE(moves, state, next) (HOLT_ASSERT((moves)[state] & HOLT_TO(next)), (void)((state) = (next)))

#endif /* HOLT_BASE_STATE_H */
