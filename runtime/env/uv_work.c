/* uv_work.c - worker jobs on the thread pool of libuv. */
#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "env/memory.h"
#include "env/uv_impl.h"

#define TRIM_EVERY_NS UINT64_C(5000000000)

struct uv_job {
  uv_work_t request;
  struct holt_uv *uv;
  struct holt_work *work;
  struct holt_list node; /* in uv->works */
  const char *path;
  atomic_bool has_run;
};

/* Each thread has its own heap, which the loop's trim does not reach. The jobs of one journal run on all
 * threads in turn, so without this each thread would come to keep as much as all jobs need together. */
static void trim_now_and_then(void) {
  static _Thread_local uint64_t next_ns;
  uint64_t now_ns = uv_hrtime();
  if (now_ns < next_ns) return;
  next_ns = now_ns + TRIM_EVERY_NS;
  holt_memory_trim_thread();
}

static void run(uv_work_t *request) {
  struct uv_job *job = request->data;
  job->work->run(job->work->arg);
  job->has_run = true;
  trim_now_and_then();
}

static void after(uv_work_t *request, int status) {
  struct uv_job *job = request->data;
  struct holt_work *work = job->work;
  bool is_silent = job->uv->is_closing;
  (void)status; /* it is never canceled */
  holt__uv_refresh_now(job->uv);
  holt_list_remove(&job->node);
  free(job);
  if (is_silent) return;
  work->job = NULL;
  work->done(work->arg);
}

void holt__uv_work(struct holt_env *env, struct holt_work *work) {
  struct holt_uv *uv = (struct holt_uv *)env;
  struct uv_job *job = holt_alloc(sizeof *job);
  HOLT_ASSERT(!uv->is_closing);
  job->uv = uv;
  job->work = work;
  job->request.data = job;
  job->path = work->path;
  holt_list_push(&uv->works, &job->node);
  work->job = job;
  int rc = uv_queue_work(&uv->loop, &job->request, run, after);
  HOLT_ASSERT(rc == 0); /* fails without a work function only */
}

const char *holt__uv_await_works(struct holt_uv *uv, uint64_t deadline_ns) {
  HOLT_LIST_EACH(&uv->works, node, next) {
    const struct uv_job *job = HOLT_CONTAINER(node, struct uv_job, node);
    while (job->path != NULL && !job->has_run) {
      if (uv_hrtime() >= deadline_ns) return job->path;
      uv_sleep(1);
    }
  }
  return NULL;
}
