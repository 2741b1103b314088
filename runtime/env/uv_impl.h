/* uv_impl.h - shared by the files of the libuv implementation. */
#ifndef HOLT_ENV_UV_IMPL_H
#define HOLT_ENV_UV_IMPL_H

#include <time.h>
#include <uv.h>

#include "base/log_limit.h"
#include "env/env_impl.h"
#include "env/uv.h"

#define HOLT_UV_READ_BYTES (256 * 1024)
#define HOLT_UV_SIGNALS    65

#define HOLT_UV_ADDRESSES 32   /* of one name; further ones are not tried */
#define HOLT_UV_LOOKUP_MS 5000 /* how long one attempt waits for a name */

union holt_uv_address {
  struct sockaddr any;
  struct sockaddr_in v4;
  struct sockaddr_in6 v6;
};

struct holt_uv_addresses {
  unsigned count;
  union holt_uv_address list[HOLT_UV_ADDRESSES];
};

struct holt_uv_names; /* uv_names.c */

struct holt_uv_signal {
  uv_signal_t handle;
  void (*cb)(void *arg, int signal_number);
  void *arg;
};

struct holt_uv {
  struct holt_env env;
  uv_loop_t loop;
  uv_timer_t timer; /* stands for the earliest of env.timers */
  uv_idle_t look;   /* runs within a held turn: makes the loop poll though nothing keeps it alive */
  struct holt_uv_signal *signals[HOLT_UV_SIGNALS];
  timer_t tick; /* while has_tick is set */
  bool has_tick;
  uv_timer_t reclaim; /* zeroed until holt_env_plan_reclaim */
  holt_timer_cb reclaim_cb;
  void *reclaim_arg;
  struct holt_list node;  /* in the list of all that are not freed */
  struct holt_list works; /* Worker jobs whose `done` is still to come. */
  struct holt_list streams, listeners, dials;
  struct holt_uv_names *names; /* NULL until the first name is looked up */
  uv_async_t names_wake;       /* of `names` */
  struct holt_list routes;     /* uv_route.c; zeroed until the first route */
  struct holt_list children;   /* uv_process.c; zeroed until the first child */
  uv_signal_t child_signal;    /* of `children` */
  struct holt_env_uv_open open;
  bool is_closing;
  uint64_t turns;
  struct holt_log_limit loss_warning; /* for closes that leave bytes unsent */
  size_t unreported_bytes;            /* The unsent bytes of the closes that this limit kept from the log. */
  uint64_t loaded_ms;                 /* when a stream last had much to read */
  uint8_t read_buffer[HOLT_UV_READ_BYTES]; /* shared: callbacks borrow what was read */
};

/* A stream over any libuv stream handle. Freed once closed and libuv has let go. */
struct holt_uv_stream {
  struct holt_stream stream;
  struct holt_uv *uv;
  struct holt_list node;
  union {
    uv_handle_t handle;
    uv_stream_t stream;
    uv_tcp_t tcp;
    uv_pipe_t pipe;
    uv_tty_t tty;
  } h;
  uv_write_t write; /* in use while `pending` is set */
  uint8_t *pending; /* bytes that the system did not take at once */
  uv_shutdown_t shutdown;
  uv_timer_t linger;        /* bounds a close that still sends */
  uint64_t closed_ms;       /* when the close began */
  uint64_t progress_ms;     /* when the close began, `unsent` last changed, or the peer sent data */
  uint64_t reply_count;     /* how often the peer has sent data since the close */
  uint64_t needed_until_ms; /* Until then, the close of a tuned stream keeps the loop alive. */
  size_t unsent;
  struct holt_uv_stream **child_input; /* the field of the running child that reads this stream, or NULL */
  unsigned handles_open;
  char *dialled;      /* the address that led here, when its name has others; else NULL */
  uint64_t full_turn; /* the turn that filled the read buffer last */
  bool is_closing;    /* holt_stream_close was called */
  bool is_shutting;   /* `shutdown` is in use */
  bool is_shut;       /* The system has been given the end of the stream. */
  bool is_looking;    /* `linger` asks whether all has arrived */
  bool is_handle_closing;
  bool is_reading;
  bool is_tuned; /* see holt_stream_tune */
  bool is_held;  /* reading is paused by holt_stream_hold */
  bool is_file;  /* never blocks, and cannot be polled */
};

/* A callback has run: this turn must not sleep any more. First thing in callbacks that may come before the
 * poll. */
void holt__uv_end_turn(struct holt_uv *uv);
/* Update the loop's time, because the loop may have slept since the turn began: new timers then count from
 * the present. Callbacks of the poll call this first. */
static inline void holt__uv_refresh_now(struct holt_uv *uv) {
  uint64_t now = uv_now(&uv->loop);
  if (now > uv->env.now_ms) uv->env.now_ms = now;
}
/* A code of libuv as one of ours. */
int holt__uv_code(int uv_code);
/* The text of the code, static: libuv's text, except where that does not mention that the error is about a
 * name. */
const char *holt__uv_words(int uv_code);
/* The handle is not initialised yet; on a failed init free() the result. */
struct holt_uv_stream *holt__uv_stream_new(struct holt_uv *uv);
/* Count it as open from here on; begins to read after the callback that hands it over. */
void holt__uv_stream_open(struct holt_uv_stream *s);
/* For a stream nobody has been given yet. */
void holt__uv_stream_discard(struct holt_uv_stream *s);
/* Close it now, also when it is lingering to send the rest. */
void holt__uv_stream_cut(struct holt_uv_stream *s);
/* The bytes of a patient or tuned TCP stream that the system has taken, but not sent. Others have 0. */
size_t holt__uv_stream_unsent_in_system(const struct holt_uv_stream *s);
/* Log `unreported_bytes`, if there are any. */
void holt__uv_warn_of_unreported(struct holt_uv *uv);
size_t holt__uv_unsent_bytes(struct holt_env *env, uint64_t *reply_count);

int holt__uv_listen(struct holt_env *env, const char *address, bool is_shared, holt_accept_cb cb, void *arg,
                    struct holt_listener **out, char actual[128], struct holt_err *err);
void holt__uv_listener_flush(struct holt_listener *listener);
void holt__uv_listener_close(struct holt_listener *listener);
struct holt_dial *holt__uv_dial(struct holt_env *env, const char *address, holt_dial_cb cb, void *arg);
void holt__uv_dial_cancel(struct holt_dial *dial);
struct holt_resolve *holt__uv_resolve(struct holt_env *env, const char *host, holt_resolve_cb cb, void *arg);
void holt__uv_resolve_cancel(struct holt_resolve *resolve);
int holt__uv_udp(struct holt_env *env, const struct holt_udp_options *options, struct holt_udp **out,
                 char actual[128], struct holt_err *err);
void holt__uv_dials_free(struct holt_uv *uv);
/* Close every listener and give up every dial, without calling back. */
void holt__uv_close_sockets(struct holt_uv *uv);
/* "127.0.0.1", "::1", "fe80::1%eth0" */
void holt__uv_ip_text(const union holt_uv_address *address, char out[64]);
/* "127.0.0.1:7001", "[::1]:7001" */
void holt__uv_address_text(const struct sockaddr *address, char out[128]);
/* Set TCP_NODELAY, and the readable address of the other end. */
void holt__uv_tcp_ready(struct holt_uv_stream *s);
/* HOLT_EADDRESS if the path is too long for a Unix socket: the system would cut it. */
int holt__uv_path_check(const char *path, struct holt_err *err);

/* --- Order of the addresses of a name (uv_route.c) ------------------------------------------------ */

/* `found` has the addresses of `dialled`; those from index `from` on are new. Move recently failed ones to
 * the end. */
void holt__uv_route_sort(struct holt_uv *uv, const char *dialled, struct holt_uv_addresses *found,
                         unsigned from);
void holt__uv_route_failed(struct holt_uv *uv, const char *dialled, const union holt_uv_address *address);
/* holt_stream_shun */
bool holt__uv_shun(struct holt_stream *stream);
void holt__uv_routes_free(struct holt_uv *uv);

/* --- Names (uv_names.c) --------------------------------------------------------------------------- */

/* One caller that waits for the addresses of a name. The caller keeps this memory until `cb` runs, which
 * happens once, on the loop, or until it cancels. `status`: 0 or a code of libuv; `found`: borrowed. */
struct holt_uv_lookup {
  struct holt_list node;
  void (*cb)(void *arg, int status, const struct holt_uv_addresses *found);
  void *arg;
};

/* The addresses of a host that needs no look-up: a numeric address, "localhost". False for a name. */
bool holt__uv_address_known(const char *host, struct holt_uv_addresses *out);
/* Compares without the ports. */
bool holt__uv_address_is_same(const union holt_uv_address *a, const union holt_uv_address *b);
/* Add those of `more` that are not in `to`, with this port. */
void holt__uv_addresses_add(struct holt_uv_addresses *to, const struct holt_uv_addresses *more,
                            uint16_t port);
/* Look up the addresses of a name. The look-up has no time limit, and continues when the caller gives up. */
void holt__uv_look_up(struct holt_uv *uv, const char *host, struct holt_uv_lookup *lookup);
void holt__uv_look_up_cancel(struct holt_uv_lookup *lookup);
/* Wait for them, for HOLT_UV_LOOKUP_MS at most. 0 or a code of libuv. */
int holt__uv_look_up_now(struct holt_uv *uv, const char *host, struct holt_uv_addresses *out);
/* The last answer for this name, if at most ten minutes old; else NULL. Borrowed until the loop turns. */
const struct holt_uv_addresses *holt__uv_kept_addresses(struct holt_uv *uv, const char *host);
/* Detach from the look-ups under way: they finish by themselves. */
void holt__uv_names_free(struct holt_uv *uv);

/* Run `run(arg)` in a separate thread with all signals blocked. The thread ends by itself and may outlive the
 * env, so it must not use the env. 0 or a code of libuv: then it does not run. */
int holt__uv_start_thread(void *(*run)(void *arg), void *arg);

int holt__uv_spawn(struct holt_env *env, const struct holt_process_options *options,
                   struct holt_process **out, struct holt_stream *pipes[3], struct holt_err *err);
int holt__uv_signal(struct holt_env *env, int signal_number, void (*cb)(void *arg, int signal_number),
                    void *arg);
void holt__uv_tick(struct holt_env *env, uint64_t interval_ms);
/* No tick comes from now on. */
void holt__uv_tick_free(struct holt_uv *uv);
int holt__uv_datagram(struct holt_env *env, const char *path, struct holt_buf text, struct holt_err *err);
int holt__uv_poll(struct holt_env *env, int fd, void (*cb)(void *arg), void *arg, struct holt_poll **out);
int holt__uv_stdio(struct holt_env *env, int number, struct holt_stream **out, struct holt_err *err);

void holt__uv_work(struct holt_env *env, struct holt_work *work);
/* Wait for the jobs that write to a folder. Returns the folder of one that misses the deadline, or NULL. */
const char *holt__uv_await_works(struct holt_uv *uv, uint64_t deadline_ns);

int holt__uv_dir_open(struct holt_env *env, const char *path, struct holt_dir **out, struct holt_err *err);
/* Close every directory without calling back, once the job under way has ended. */
void holt__uv_close_dirs(struct holt_uv *uv);

#endif /* HOLT_ENV_UV_IMPL_H */
