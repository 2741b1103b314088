/* reminder.h - the job that makes a worker search for runs which have lost their jobs. */
#ifndef HOLT_JOBS_REMINDER_H
#define HOLT_JOBS_REMINDER_H

#include "collections/kind.h"

/* Judge and remove all suspects (collections/suspects.h). */
void holt__reminders_put(struct holt__run *run);

#endif /* HOLT_JOBS_REMINDER_H */
