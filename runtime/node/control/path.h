/* path.h - the place of a control socket: is its folder ours alone, does somebody listen there already? */
#ifndef HOLT_ADMIN_PATH_H
#define HOLT_ADMIN_PATH_H

#include <stdbool.h>

#include "base/err.h"
#include "node/control/control.h"

/* Its length: HOLT_EINVAL. */
int holt__control_path_check(const char *path, struct holt_err *err);
/* Prepare `path`, which was checked, for the control socket: its folder must be safe (a missing one is
 * created) and must hold no live socket of that name; a dead one is removed. Errors as holt_control_open. */
int holt__control_path_prepare(const char *path, struct holt_err *err);
/* Append advice to the error of a failure to listen; returns its code. */
int holt__control_path_advise(struct holt_err *err);
/* Move `path` from one default folder to the first default folder that is writable, under the same name.
 * False, and `path` is unchanged, when it is in no default folder or no other folder can be used. */
bool holt__control_path_move(char path[HOLT_CONTROL_PATH_MAX + 1]);

#endif /* HOLT_ADMIN_PATH_H */
