/* reminder.h - the job that makes a worker search for runs which have lost their jobs. */
#ifndef HOLT_RUNS_REMINDER_H
#define HOLT_RUNS_REMINDER_H

#include "objects/collections/kind.h"

/* Judge and remove all suspects (runs/suspects.h). */
void holt__reminders_put(struct holt__run *run);

#endif /* HOLT_RUNS_REMINDER_H */
