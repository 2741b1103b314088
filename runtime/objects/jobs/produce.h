/* produce.h - which objects of a command it uses as a producer does. */
#ifndef HOLT_JOBS_PRODUCE_H
#define HOLT_JOBS_PRODUCE_H

#include "objects/collections/collections.h"

/* Whether an operation of a queue adds a new job: a push, or a put of any form. */
bool holt_op_adds_job(uint8_t op);

/* For each object, in the order of the command: whether it is a queue that the command only adds jobs to.
 * All are false for bytes that are no command. */
void holt_command_produces(const struct holt_data_model *model, struct holt_buf command,
                           bool is_produced[HOLT_COMMAND_OBJECTS_MAX]);

#endif /* HOLT_JOBS_PRODUCE_H */
