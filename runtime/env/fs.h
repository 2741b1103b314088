/* fs.h - any file of the real machine, for scripts. (A node's own folders: env/file.h.)
 *
 * A call blocks, so it belongs into a worker job. Only regular files are opened: a pipe or a device could
 * keep the worker for ever. */
#ifndef HOLT_ENV_FS_H
#define HOLT_ENV_FS_H

#include "base/buf.h"

enum holt_fs_op {
  HOLT_FS_OPEN,    /* `path` for reading; like the next two it sets `fd`, and what STAT sets */
  HOLT_FS_CREATE,  /* for writing, emptied */
  HOLT_FS_APPEND,  /* for writing at its end */
  HOLT_FS_READ,    /* up to `size` bytes of `fd` at `offset` into `bytes` */
  HOLT_FS_WRITE,   /* all of `bytes` to `fd` */
  HOLT_FS_SYNC,    /* `fd` */
  HOLT_FS_REPLACE, /* `path` gets `bytes`, whole or not at all, synced; owner and permissions stay */
  HOLT_FS_STAT,    /* sets `kind`, `size` and `modified_s`, and `bytes` to the path behind all links */
  HOLT_FS_LIST,    /* the names in the folder `path` into `bytes`, each with a zero behind it */
  HOLT_FS_MKDIR,
  HOLT_FS_REMOVE, /* a file, or an empty folder */
  HOLT_FS_RENAME  /* `path` becomes `bytes`, which ends with a zero */
};

/* The caller owns all of it, and frees it with holt_fs_call_close. */
struct holt_fs_call {
  enum holt_fs_op op;
  char *path;
  int fd; /* -1: none */
  struct holt_writer bytes;
  uint64_t offset, size;
  uint64_t nonce; /* random: names the temporary file of REPLACE */
  double modified_s;
  const char *kind; /* "file", "folder", "other" */
  int code;         /* 0 or HOLT_E* */
  char why[96];
};

void holt_fs_run(struct holt_fs_call *call);
void holt_fs_call_close(struct holt_fs_call *call);
/* A second descriptor of the same open file, so that a call outlives the first; -1: none is left. */
int holt_fs_share(int fd);
void holt_fs_close(int fd); /* harmless for -1 */

#endif /* HOLT_ENV_FS_H */
