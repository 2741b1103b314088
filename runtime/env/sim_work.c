/* sim_work.c - worker jobs of simulated hosts.
 *
 * A work takes as long as a file job; it runs when that time is over, then `done` is called. A host that dies
 * in between has done it or has not, or only some of its writes, as the seed decides. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/sim_impl.h"

struct sim_job {
  struct holt_list node; /* in host->works */
  struct sim_io io;
  struct holt_work *work;
};

static void job_free(struct sim_job *job) {
  holt__sim_io_stop(&job->io);
  holt_list_remove(&job->node);
  free(job);
}

static void job_ends(void *arg) {
  struct sim_job *job = arg;
  struct holt_work *work = job->work;
  job_free(job);
  work->job = NULL;
  work->run(work->arg);
  work->done(work->arg);
}

void holt__sim_work(struct holt_env *env, struct holt_work *work) {
  struct sim_host *host = (struct sim_host *)env;
  struct sim_job *job = holt_alloc(sizeof *job);
  job->work = work;
  work->job = job;
  holt__sim_io_init(&job->io, host, "work", job_ends, job);
  holt_list_push(&host->works, &job->node);
  holt__sim_io_start(&job->io, 1);
}

void holt__sim_host_works_free(struct sim_host *host) {
  HOLT_LIST_EACH(&host->works, node, next) {
    struct sim_job *job = HOLT_CONTAINER(node, struct sim_job, node);
    struct holt_work *work = job->work;
    job_free(job);
    if (holt_rand_below(&host->sim->rand, 2) == 0) continue;
    holt__sim_host_disks_fade(host);
    work->run(work->arg);
  }
}
