/* sim_file.c - directories of simulated hosts: jobs with a delay, on disks that outlive the host's process.
 *
 * A job's operations happen together when it ends. A host that dies in between has run some of them, in
 * order, as the seed decides; then its disks lose what was not synced. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "env/sim_disk.h"
#include "env/sim_impl.h"

struct sim_dir;

/* A directory of a host, whether somebody has it open or not. */
struct sim_slot {
  struct holt_list node; /* in sim->disks */
  char host[64];
  char *path;
  struct holt_sim_disk *disk;
  struct sim_dir *open;
  bool is_stalled;
  bool is_made; /* a program has opened it */
};

/* The space that the directories of a host share. */
struct sim_volume {
  struct holt_list node; /* in sim->volumes */
  char host[HOLT_SIM_NAME_MAX + 1];
  struct holt_sim_volume volume;
};

struct sim_dir {
  struct holt_dir dir;
  struct sim_host *host;
  struct sim_slot *slot;
  struct sim_io io; /* the job under way */
  bool is_held;     /* it should have ended, but the disk is stalled */
};

static struct sim_slot *find_slot(struct holt_sim *sim, const char *host, const char *path) {
  HOLT_LIST_EACH(&sim->disks, node, next) {
    struct sim_slot *slot = HOLT_CONTAINER(node, struct sim_slot, node);
    if (strcmp(slot->host, host) == 0 && strcmp(slot->path, path) == 0) return slot;
  }
  return NULL;
}

struct holt_sim_volume *holt_sim_volume_of(struct holt_sim *sim, const char *host) {
  HOLT_LIST_EACH(&sim->volumes, node, next) {
    struct sim_volume *v = HOLT_CONTAINER(node, struct sim_volume, node);
    if (strncmp(v->host, host, HOLT_SIM_NAME_MAX) == 0) return &v->volume;
  }
  struct sim_volume *v = holt_alloc(sizeof *v);
  snprintf(v->host, sizeof v->host, "%s", host);
  holt_list_init(&v->volume.disks);
  holt_list_push(&sim->volumes, &v->node);
  return &v->volume;
}

/* `disk` is taken. */
static struct sim_slot *add_slot(struct holt_sim *sim, const char *host, const char *path,
                                 struct holt_sim_disk *disk) {
  struct sim_slot *slot = holt_alloc(sizeof *slot);
  snprintf(slot->host, sizeof slot->host, "%s", host);
  slot->path = holt_strdup(path);
  slot->disk = disk;
  holt_sim_disk_mount(disk, holt_sim_volume_of(sim, host));
  holt_list_push(&sim->disks, &slot->node);
  return slot;
}

static struct sim_slot *need_slot(struct holt_sim *sim, const char *host, const char *path) {
  struct sim_slot *slot = find_slot(sim, host, path);
  return slot != NULL ? slot : add_slot(sim, host, path, holt_sim_disk_new());
}

/* --- Jobs ----------------------------------------------------------------------------------------- */

static int run(struct holt_dir *dir, const struct holt_file_op *ops, size_t count, size_t *failed) {
  const struct sim_dir *d = (struct sim_dir *)dir;
  return holt_sim_disk_run(d->slot->disk, ops, d->host->is_unplugged ? 0 : count, failed);
}

static void job_ends(void *arg) {
  struct sim_dir *d = arg;
  if (d->slot->is_stalled) {
    d->is_held = true;
    return;
  }
  holt__sim_io_stop(&d->io);
  struct holt_file_job *job = d->dir.running;
  job->status = run(&d->dir, job->ops, job->count, &job->failed);
  holt__dir_job_done(&d->dir);
}

static void start(struct holt_dir *dir) {
  struct sim_dir *d = (struct sim_dir *)dir;
  size_t sync_count = 0;
  for (size_t i = 0; i < dir->running->count; i++) {
    enum holt_file_op_type type = dir->running->ops[i].type;
    if (type == HOLT_FILE_SYNC || type == HOLT_FILE_SYNC_DIR) sync_count++;
  }
  holt__sim_io_start(&d->io, sync_count);
}

void holt_sim_disk_stall(struct holt_sim *sim, const char *host, const char *path, bool is_stalled) {
  struct sim_slot *slot = need_slot(sim, host, path);
  slot->is_stalled = is_stalled;
  if (is_stalled || slot->open == NULL || !slot->open->is_held) return;
  slot->open->is_held = false;
  holt__sim_event_at(sim, &slot->open->io.event, sim->now_us);
}

/* --- At once -------------------------------------------------------------------------------------- */

static int size_of(struct holt_dir *dir, const char *name, uint64_t *size_bytes, struct holt_err *err) {
  struct holt_buf bytes;
  int rc = holt_sim_disk_view(((struct sim_dir *)dir)->slot->disk, name, &bytes);
  if (rc != 0) return holt__dir_fail(err, rc, "look at", dir->path, name, NULL);
  *size_bytes = bytes.len;
  return 0;
}

/* The name of `slot` in the folder `path` of that host, NULL when it is none of its folders. */
static const char *name_in(const struct sim_slot *slot, const struct sim_dir *d) {
  size_t len = strlen(d->slot->path);
  bool is_below = strcmp(slot->host, d->slot->host) == 0 && strncmp(slot->path, d->slot->path, len) == 0 &&
                  slot->path[len] == '/' && strchr(slot->path + len + 1, '/') == NULL;
  return is_below && slot->is_made ? slot->path + len + 1 : NULL;
}

static int list(struct holt_dir *dir, char ***names, size_t *count, struct holt_err *err) {
  struct sim_dir *d = (struct sim_dir *)dir;
  struct holt_writer texts = {0};
  const char *name;
  (void)err;
  for (*count = 0; (name = holt_sim_disk_name(d->slot->disk, *count)) != NULL; (*count)++)
    holt_write_bytes(&texts, name, strlen(name) + 1);
  HOLT_LIST_EACH(&d->host->sim->disks, node, next) {
    name = name_in(HOLT_CONTAINER(node, struct sim_slot, node), d);
    if (name == NULL) continue;
    holt_write_bytes(&texts, name, strlen(name) + 1);
    (*count)++;
  }
  *names = holt__dir_names(&texts, *count);
  holt_writer_free(&texts);
  return 0;
}

/* --- Life ----------------------------------------------------------------------------------------- */

static void free_dir(struct holt_dir *dir) {
  struct sim_dir *d = (struct sim_dir *)dir;
  holt__sim_io_stop(&d->io);
  d->slot->open = NULL;
  free(d);
}

static const struct holt_dir_ops dir_ops = {
    .list = list, .size = size_of, .run = run, .start = start, .free = free_dir};

int holt__sim_dir_open(struct holt_env *env, const char *path, struct holt_dir **out, struct holt_err *err) {
  struct sim_host *host = (struct sim_host *)env;
  struct sim_slot *slot = need_slot(host->sim, host->name, path);
  if (slot->open != NULL)
    return holt_err_set(
        err, HOLT_ELOCKED,
        "the folder '%s' is in use by another process; stop that process, or give another folder", path);
  struct sim_dir *d = holt_alloc(sizeof *d);
  d->host = host;
  d->slot = slot;
  slot->open = d;
  slot->is_made = true;
  holt__sim_io_init(&d->io, host, "file", job_ends, d);
  holt__dir_init(&d->dir, env, &dir_ops, path);
  d->dir.simulated = slot->disk;
  *out = &d->dir;
  return 0;
}

void holt__sim_host_disks_fade(struct sim_host *host) {
  HOLT_LIST_EACH(&host->env.dirs, node, next) {
    uint64_t most = UINT64_C(4) << holt_rand_below(&host->sim->rand, 8);
    holt_sim_disk_fade(HOLT_CONTAINER(node, struct holt_dir, node)->simulated,
                       holt_rand_below(&host->sim->rand, most));
  }
}

void holt__sim_host_files_free(struct sim_host *host) {
  struct holt_sim *sim = host->sim;
  HOLT_LIST_EACH(&host->env.dirs, node, next) {
    struct sim_dir *d = (struct sim_dir *)HOLT_CONTAINER(node, struct holt_dir, node);
    const struct holt_file_job *job = d->dir.running;
    if (job != NULL && !d->slot->is_stalled)
      holt_sim_disk_run(d->slot->disk, job->ops, (size_t)holt_rand_below(&sim->rand, job->count + 1), NULL);
    holt__dir_free(&d->dir);
  }
  HOLT_LIST_EACH(&sim->disks, other, after) {
    struct sim_slot *slot = HOLT_CONTAINER(other, struct sim_slot, node);
    if (strcmp(slot->host, host->name) != 0) continue;
    enum holt_sim_loss loss = (enum holt_sim_loss)holt_rand_below(&sim->rand, HOLT_SIM_LOSSES);
    holt_sim_disk_crash(slot->disk, &sim->rand, loss);
  }
}

static void free_slot(struct sim_slot *slot) {
  HOLT_ASSERT(slot->open == NULL);
  holt_list_remove(&slot->node);
  holt_sim_disk_free(slot->disk);
  free(slot->path);
  free(slot);
}

void holt__sim_disks_free(struct holt_sim *sim) {
  HOLT_LIST_EACH(&sim->disks, node, next) free_slot(HOLT_CONTAINER(node, struct sim_slot, node));
  HOLT_LIST_EACH(&sim->volumes, other, after) free(HOLT_CONTAINER(other, struct sim_volume, node));
}

void holt_sim_disk_wipe(struct holt_sim *sim, const char *host) {
  HOLT_LIST_EACH(&sim->disks, node, next) {
    struct sim_slot *slot = HOLT_CONTAINER(node, struct sim_slot, node);
    if (strcmp(slot->host, host) == 0) free_slot(slot);
  }
}

void holt_sim_disk_transfer(struct holt_sim *sim, const char *from, const char *to) {
  HOLT_ASSERT(strcmp(from, to) != 0);
  holt_sim_disk_wipe(sim, to);
  /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): the wipe has taken the freed slots off the list */
  HOLT_LIST_EACH(&sim->disks, node, next) {
    const struct sim_slot *slot = HOLT_CONTAINER(node, struct sim_slot, node);
    if (strcmp(slot->host, from) != 0) continue;
    add_slot(sim, to, slot->path, holt_sim_disk_copy(slot->disk))->is_made = slot->is_made;
  }
}

struct holt_sim_disk *holt_sim_disk_of(struct holt_sim *sim, const char *host, const char *path) {
  return need_slot(sim, host, path)->disk;
}
