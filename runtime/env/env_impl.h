/* env_impl.h - what an implementation of the seam provides. Only for env/ itself. */
#ifndef HOLT_ENV_ENV_IMPL_H
#define HOLT_ENV_ENV_IMPL_H

#include "env/env.h"
#include "env/file.h"
#include "env/resolve.h"
#include "env/udp.h"

struct holt_env_ops {
  bool (*turn)(struct holt_env *env, bool wait);
  void (*free)(struct holt_env *env);
  uint64_t (*clock_ns)(struct holt_env *env);
  double (*wall_s)(struct holt_env *env);
  uint64_t (*random)(struct holt_env *env);
  void (*plan_reclaim)(struct holt_env *env, uint64_t delay_ms, holt_timer_cb cb, void *arg); /* or NULL */
  uint64_t (*memory_bytes)(void);                                      /* NULL: that of a simulated host */
  uint64_t (*rest_ms)(struct holt_env *env);                           /* NULL: it never rests */
  size_t (*unsent_bytes)(struct holt_env *env, uint64_t *reply_count); /* NULL: it has none */
  /* The earliest timer may have changed. */
  void (*timers_changed)(struct holt_env *env);
  int (*listen)(struct holt_env *env, const char *address, bool is_shared, holt_accept_cb cb, void *arg,
                struct holt_listener **out, char actual[128], struct holt_err *err);
  void (*listener_flush)(struct holt_listener *listener);
  void (*listener_close)(struct holt_listener *listener);
  struct holt_dial *(*dial)(struct holt_env *env, const char *address, holt_dial_cb cb, void *arg);
  void (*dial_cancel)(struct holt_dial *dial);
  struct holt_resolve *(*resolve)(struct holt_env *env, const char *host, holt_resolve_cb cb, void *arg);
  void (*resolve_cancel)(struct holt_resolve *resolve);
  int (*udp)(struct holt_env *env, const struct holt_udp_options *options, struct holt_udp **out,
             char actual[128], struct holt_err *err);
  int (*spawn)(struct holt_env *env, const struct holt_process_options *options, struct holt_process **out,
               struct holt_stream *pipes[3], struct holt_err *err);
  int (*signal)(struct holt_env *env, int signal_number, void (*cb)(void *arg, int signal_number), void *arg);
  void (*tick)(struct holt_env *env, uint64_t interval_ms); /* NULL: it never comes */
  /* NULL: HOLT_EUNSUPPORTED */
  int (*datagram)(struct holt_env *env, const char *path, struct holt_buf text, struct holt_err *err);
  int (*poll)(struct holt_env *env, int fd, void (*cb)(void *arg), void *arg, struct holt_poll **out);
  int (*stdio)(struct holt_env *env, int number, struct holt_stream **out, struct holt_err *err);
  void (*work)(struct holt_env *env, struct holt_work *work);
  int (*dir_open)(struct holt_env *env, const char *path, struct holt_dir **out, struct holt_err *err);
};

/* First member of each implementation's own struct; so are the next ones of theirs. */
struct holt_env {
  const struct holt_env_ops *ops;
  uint64_t now_ms;
  double skew_s;
  struct holt_heap timers;  /* of struct holt_timer, by due time in ms */
  uint64_t slack_from;      /* timers that were started before this `order` of the heap have no slack */
  uint64_t strict_runs;     /* timers without slack that have run */
  struct holt_list daemons; /* struct holt_daemon */
  bool had_daemons;         /* Until the first one, a turn need not look for them. */
  struct holt_list upkeeps;
  struct holt_list posts;
  struct holt_list unheld_posts; /* They wait for the next call of holt_env_turn. */
  struct holt_list ends;         /* struct holt_env_end */
  struct holt_list dirs;         /* open ones */
  struct holt_list deletion_watches;
  uint64_t dirs_opened; /* until now */
  struct holt_histogram syncs;
  uint64_t free_turns;
  unsigned dials; /* Number of dials that were admitted since the timers last ran. */
  bool is_held;
  holt_tick_cb tick_cb; /* read by a signal handler: set before the tick runs */
  void *tick_arg;
};

struct holt_listener {
  struct holt_env *env;
};

struct holt_dial {
  struct holt_env *env;
  uint64_t tried_since_ms; /* when the last of the addresses was tried; HOLT__NOT_YET: it was not tried */
};
#define HOLT__NOT_YET UINT64_MAX

struct holt_resolve {
  struct holt_env *env;
};

struct holt_udp_ops {
  int (*send)(struct holt_udp *udp, const char *to, const char *near, struct holt_buf data,
              struct holt_err *err);
  void (*keep_alive)(struct holt_udp *udp, bool is_on);
  void (*receive_now)(struct holt_udp *udp); /* May be NULL. */
  uint64_t (*dropped)(struct holt_udp *udp);
  void (*close)(struct holt_udp *udp);
};

struct holt_udp {
  const struct holt_udp_ops *ops;
};

/* --- Directories (file.c) ------------------------------------------------------------------------- */

struct holt_dir_ops {
  int (*list)(struct holt_dir *dir, char ***names, size_t *count, struct holt_err *err);
  int (*size)(struct holt_dir *dir, const char *name, uint64_t *size_bytes, struct holt_err *err);
  int (*run)(struct holt_dir *dir, const struct holt_file_op *ops, size_t count, size_t *failed);
  bool (*lacks)(const struct holt_dir *dir, const char *name); /* May be NULL. */
  /* Run dir->running off the loop, set its status and `failed`, then call holt__dir_job_done on the loop. */
  void (*start)(struct holt_dir *dir);
  /* Release the lock and the memory, which begins at `dir`. No job is under way. */
  void (*free)(struct holt_dir *dir);
};

/* First member of an implementation's own struct. */
struct holt_dir {
  const struct holt_dir_ops *ops;
  struct holt_sim_disk *simulated;
  struct holt_env *env;
  char *path;
  uint64_t number;       /* of the opening, in this env */
  struct holt_list node; /* in the env's list */
  struct holt_list jobs; /* that wait */
  struct holt_file_job *running;
  uint64_t began_ns; /* of that one */
  const char *why;   /* why the last `run` failed, as in holt_file_job */
  bool is_closing;
  void (*closed)(void *arg);
  void *closed_arg;
  struct holt_post post;
};

void holt__dir_init(struct holt_dir *dir, struct holt_env *env, const struct holt_dir_ops *ops,
                    const char *path);
void holt__dir_job_done(struct holt_dir *dir);
/* What holt_dir_list returns, sorted: `texts` has the names one after another, each with its zero. */
char **holt__dir_names(const struct holt_writer *texts, size_t count);
/* The message of a failure: the attempted action (`verb` the folder and, unless NULL, the file), the reason
 * (NULL: the text of `code`), and what to do about it, which is part of `why` for HOLT_ENOSPC. Returns
 * `code`. */
int holt__dir_fail(struct holt_err *err, int code, const char *verb, const char *path, const char *name,
                   const char *why);
/* Without any callback. */
void holt__dir_free(struct holt_dir *dir);

/* --- What both share (env.c) ---------------------------------------------------------------------- */

void holt__env_init(struct holt_env *env, const struct holt_env_ops *ops);
/* Whether every timer that runs is a daemon. */
bool holt__env_has_only_daemons(struct holt_env *env);
/* Run the timers that are due at env->now_ms; returns how many ran. */
unsigned holt__env_run_timers(struct holt_env *env);
/* Run the posts that stood there at the call; returns how many ran. */
unsigned holt__env_run_posts(struct holt_env *env);
/* When the next timer is due, UINT64_MAX when none runs. */
uint64_t holt__env_next_due(const struct holt_env *env);
uint64_t holt__timer_slack_ms(const struct holt_timer *timer);
/* memory.c: holt_env_memory_bytes of the real machine. */
uint64_t holt__process_memory_bytes(void);
/* Tell the owner of a stream that it has ended; callable once per stream. */
void holt__stream_end(struct holt_stream *stream, int status);

#endif /* HOLT_ENV_ENV_IMPL_H */
