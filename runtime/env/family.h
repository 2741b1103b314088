/* family.h - a child process and the programs that it has started, as /proc shows them.
 *
 * Children stay in our process group, so that they can use the terminal and get its Ctrl-C. Therefore no
 * single kill(2) reaches a child's descendants; a family finds and remembers them. */
#ifndef HOLT_ENV_FAMILY_H
#define HOLT_ENV_FAMILY_H

#include "base/buf.h"

struct holt_process;

/* The caller owns it. All zeros is an empty family. */
struct holt_family {
  struct holt_writer members; /* of struct member, in family.c */
  uint64_t outputs[2];        /* inodes of the pipes of the child's stdout and stderr; 0: inherited */
};

/* An empty family that knows the pipes of `process` (borrowed). */
void holt_family_init(struct holt_family *family, const struct holt_process *process);
/* `pid` is a child that has not been waited for, so the number is still its own. */
void holt_family_add(struct holt_family *family, int pid);
/* Add the processes whose stdout or stderr is one of the child's pipes: these include descendants whose
 * parent has ended. It looks at every process of the machine. */
void holt_family_add_writers(struct holt_family *family);
/* Add the descendants of all members, and send the signal to the members that run. Returns their number.
 * Signal 0 only counts. */
size_t holt_family_signal(struct holt_family *family, int signal_number);
void holt_family_close(struct holt_family *family);

#endif /* HOLT_ENV_FAMILY_H */
