/* kv_convert.c - a store of format 1 or 2 becomes a database. The program of legacy/ reads it.
 *
 * The old store counts until its file data.mdb is replaced by a stub, and a conversion that was cut short
 * before that begins again. */
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "base/part.h"
#include "journal/kv/kv_impl.h"
#include "journal/legacy/change.h"

#define OLD    "data.mdb"
#define CANNOT "cannot convert the store in '%s' from an older holt; it stays as it is: "

enum { MB = 1 << 20 };

/* To older releases a file of an unknown version. Without it they would take the journals for lost. */
static const char STUB[256] =
    "\0\0\0\0\0\0\0\0\0\0\x08\0\0\0\0\0\xde\xc0\xef\xbe\x03\0\0\0"
    "\nThe journals are in " HOLT__KV_FILE ". This file keeps an older holt out of the folder.\n";

static int check_room(struct holt_kv *kv, struct holt_err *err) {
  char path[PATH_MAX];
  struct statvfs disk;
  struct stat file;
  if (stat(holt__kv_file(kv, OLD, path), &file) != 0 || statvfs(path, &disk) != 0 || disk.f_blocks == 0)
    return 0;
  unsigned long long needed = (unsigned long long)file.st_blocks * 512 / 10 * 11 / MB + 2;
  unsigned long long left = (unsigned long long)disk.f_bavail * disk.f_frsize / MB;
  return left >= needed
             ? 0
             : holt_err_set(err, HOLT_ENOSPC,
                            CANNOT "that needs %llu MiB for a moment, and the disk has %llu; make room",
                            kv->path, needed, left);
}

int holt__kv_find_old(struct holt_kv *kv, struct holt_err *err) {
  int64_t size = holt__kv_size_of(kv, OLD);
  if (kv->vfs != NULL || size == sizeof STUB || (size <= 0 && holt__kv_size_of(kv, "redo") < 0))
    return HOLT_ENOTFOUND;
  if (holt__kv_size_of(kv, HOLT__KV_FILE) < 0) return check_room(kv, err);
  if (size < HOLT__KV_PAGE) return HOLT_ENOTFOUND;
  return holt_err_set(
      err, HOLT_EFOREIGN,
      "the folder '%s' holds two stores, as after a backup was copied into it: take out either " HOLT__KV_FILE
      "*, or the older " OLD " and redo",
      kv->path);
}

int holt__kv_retire_old(struct holt_kv *kv) {
  static const char *const others[] = {"redo", "redo.new", "lock.mdb", "compact.mdb"};
  int rc = holt_dir_replace(kv->dir, OLD, holt_buf(STUB, sizeof STUB), NULL);
  for (size_t i = 0; i < sizeof others / sizeof others[0] && rc == 0; i++)
    rc = holt__kv_file_op(kv, HOLT_FILE_UNLINK, others[i], NULL);
  return rc;
}

struct conversion {
  struct holt_kv *kv;
  const struct holt_kv_options *options;
  char name[256]; /* of `table` */
  uint32_t table;
  bool has_lost;
};

static int apply(struct conversion *c, const struct holt_legacy_change *change) {
  struct holt_kv_txn *txn = &c->kv->writer;
  const char *last = strrchr(change->table, '/');
  if (strcmp(change->table, ".holt") == 0) {
    if (change->key.len == 8 && memcmp(change->key.data, "rebuilds", 8) == 0 && change->value.len == 4)
      c->kv->rebuilds = holt_get_u32(change->value.data);
    return 0;
  }
  bool is_whole = change->type != HOLT_LEGACY_PUT || c->options->is_whole == NULL ||
                  c->options->is_whole(change->table, change->key, change->value);
  if (change->type == HOLT_LEGACY_LOST || !is_whole || strlen(change->table) > HOLT__KV_NAME_MAX) {
    c->has_lost = true;
    return 0;
  }
  if (strcmp(c->name, change->table) != 0) {
    int rc = holt__kv_next_table(c->kv, change->table,
                                 last != NULL && (strcmp(last, "/log") == 0 || strcmp(last, "/hash") == 0),
                                 &c->table);
    if (rc != 0) return rc;
    memcpy(c->name, change->table, sizeof c->name);
  }
  if (change->type == HOLT_LEGACY_PUT) return holt_kv_put(txn, c->table, change->key, change->value);
  int rc = change->type == HOLT_LEGACY_DELETE ? holt_kv_delete(txn, c->table, change->key) : 0;
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

static int apply_all(struct conversion *c, FILE *in, struct holt_err *err) {
  struct holt_writer bytes = {0};
  struct holt_legacy_change change = {0};
  int rc = 0;
  while (rc == 0 && change.type != HOLT_LEGACY_END) {
    if (!holt_legacy_read(in, &bytes, &change))
      rc =
          holt_err_set(err, HOLT_EIO,
                       CANNOT HOLT_LEGACY_PROGRAM " ended early; it needs the package liblmdb0", c->kv->path);
    else if (change.type != HOLT_LEGACY_END)
      rc = apply(c, &change);
    else if (change.value.len > 0)
      rc = holt_err_set(err, HOLT_EIO, CANNOT "%.*s", c->kv->path, (int)change.value.len, change.value.data);
  }
  holt_writer_free(&bytes);
  return rc;
}

/* Its output, or NULL. */
static FILE *start(char *program, char *folder, pid_t *child) {
  posix_spawn_file_actions_t actions;
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return NULL;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
  int error = posix_spawn(child, program, &actions, NULL, (char *[]){program, folder, NULL}, environ);
  posix_spawn_file_actions_destroy(&actions);
  close(ends[1]);
  FILE *in = error == 0 ? fdopen(ends[0], "r") : NULL;
  if (in == NULL) close(ends[0]);
  return in;
}

int holt__kv_convert(struct holt_kv *kv, const struct holt_kv_options *options, struct holt_err *err) {
  struct conversion c = {.kv = kv, .options = options, .has_lost = holt__kv_size_of(kv, HOLT__KV_MARK) >= 0};
  struct holt_part part;
  pid_t child;
  bool has_reader = holt_part_find(HOLT_LEGACY_PROGRAM, &part);
  if (!has_reader && part.advice[0] != '\0')
    return holt_err_set(err, HOLT_EUNSUPPORTED, CANNOT "%s", kv->path, part.advice);
  if (!has_reader)
    return holt_err_set(err, HOLT_EUNSUPPORTED, CANNOT "a part of holt was not found as: %s", kv->path,
                        part.tried);
  holt_log(HOLT_LOG_INFO, "converting the store in '%s' to SQLite", kv->path);
  FILE *in = start(part.path, kv->path, &child);
  if (in == NULL) return holt_err_set(err, HOLT_EIO, CANNOT "%s cannot be run", kv->path, part.path);
  int rc = apply_all(&c, in, err);
  fclose(in);
  waitpid(child, NULL, 0);
  if (rc != 0 || !c.has_lost) return rc;
  holt_log(HOLT_LOG_WARN, "the store in '%s' is damaged, and is rebuilt from what could be read", kv->path);
  kv->rebuilds = (uint32_t)holt_env_random(kv->env) | 1;
  if (holt__kv_link_aside(kv, OLD) && holt__kv_link_aside(kv, "redo")) return 0;
  return holt_err_set(
      err, HOLT_ECORRUPT,
      CANNOT "it is damaged, and no folder beside it can take the old files; convert a copy elsewhere",
      kv->path);
}
