/* control.h - the control socket: newline-delimited requests from this user's other programs, and their
 * answers.
 *
 * A Unix socket, mode 0600, in a folder where no other user can replace it with theirs. When something
 * removes it, it is recreated within HOLT_CONTROL_LOOK_MS. It splits what arrives into lines and hands each
 * to the owner; what a line means is not its business. Any number of clients. A client has at most
 * HOLT_CONTROL_IN_FLIGHT requests unanswered and gets no further line handed out while it does not read its
 * answers; what it sends meanwhile is kept up to HOLT_CONTROL_LINE_MAX and beyond that the client is cut.
 * Call from the loop's thread only. */
#ifndef HOLT_ADMIN_CONTROL_H
#define HOLT_ADMIN_CONTROL_H

#include "base/buf.h"
#include "base/err.h"
#include "env/env.h"

#define HOLT_CONTROL_LINE_MAX    (64u * 1024 * 1024) /* bytes in one request */
#define HOLT_CONTROL_IN_FLIGHT   64
#define HOLT_CONTROL_PATH_MAX    107 /* bytes a Unix socket's path may have */
#define HOLT_CONTROL_LOOK_MS     2000
#define HOLT_CONTROL_FOLDERS_MAX 32 /* folders searched for sockets */

struct holt_control;

/* One request without its newline, borrowed until return. The owner owes one holt_control_answer for it. */
typedef void (*holt_control_line_cb)(void *arg, uint64_t client, struct holt_buf line);

/* The default path of the control socket of node `name`: NAME.sock in the first of the
 * default folders that this user can write to: $XDG_RUNTIME_DIR/holt if this user owns it, $TMPDIR/holt-UID,
 * /tmp/holt-UID, /run/user/UID/holt. A missing folder is created. HOLT_EINVAL when `name` has a '/';
 * when no folder can be used, the error of the first one. $HOLT_SOCKETS takes the place of all of them. */
int holt_control_default_path(const char *name, char out[HOLT_CONTROL_PATH_MAX + 1], struct holt_err *err);

/* `name` and `path` are borrowed until return. */
typedef void (*holt_control_found_cb)(void *arg, const char *name, const char *path);
/* Every socket of a node called `name` (NULL: of any node) in the default folders, including dead sockets.
 * Sockets in folders derived from another XDG_RUNTIME_DIR or TMPDIR are found if a node listens there. Under
 * sudo, root also finds the sockets of the calling user. Folders in which another user can put a socket are
 * left out. With `only` (may be NULL) or else $HOLT_SOCKETS, only that folder is searched. */
void holt_control_find_in(const char *only, const char *name, holt_control_found_cb cb, void *arg);
/* The process that listens at `path`, or 0 if that is unknown. The system answers, so the process may be
 * frozen. */
int holt_control_pid(const char *path);

/* Open the socket at `path` (copied). Its folder is made (0700) when missing; a socket nobody listens at any
 * more is replaced. Errors, each with a sentence: HOLT_EINVAL (path), HOLT_EPERMISSION (others could replace
 * the socket there, or we may not write), HOLT_EINUSE (another node listens there), HOLT_EIO. */
int holt_control_open(struct holt_env *env, const char *path, holt_control_line_cb cb, void *arg,
                      struct holt_control **out, struct holt_err *err);
/* Answer a request: `text` (copied) and a newline are sent. HOLT_ECLOSED when that client is gone. */
int holt_control_answer(struct holt_control *control, uint64_t client, struct holt_buf text);
/* Whether this client is there and may still send: false once it has ended its side. */
bool holt_control_is_there(const struct holt_control *control, uint64_t client);
/* The user id of this client's process, as the system tells it; -1 if it is unknown, or the client is gone.
 */
int64_t holt_control_uid(const struct holt_control *control, uint64_t client);
/* Hang up, remove the socket. What the streams have taken is still sent; what waits for a client that does
 * not read is not. No callback follows. */
void holt_control_close(struct holt_control *control);

#endif /* HOLT_ADMIN_CONTROL_H */
