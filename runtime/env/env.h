/* env.h - the seam: clock, timers, chance, byte streams, child processes, signals. Files: env/file.h.
 *
 * Links, bus, cluster and journals reach the outside world through one `struct holt_env`. Two
 * implementations: `uv` (env/uv.h, the real machine, on libuv) and `sim` (env/sim.h, a virtual machine room
 * from one seed). An env belongs to one thread; a callback never runs inside the call that registered it.
 * Durations are milliseconds. */
#ifndef HOLT_ENV_ENV_H
#define HOLT_ENV_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/heap.h"
#include "base/histogram.h"
#include "base/list.h"

struct holt_env; /* see env/env_impl.h for what an implementation provides */

/* --- Life ----------------------------------------------------------------------------------------- */

/* Run one turn: due timers, posts, input and output. With `wait` it sleeps until there is something to do;
 * without, it only looks. Returns false when nothing is left that could ever happen. */
bool holt_env_turn(struct holt_env *env, bool wait);
/* The same without sleeping, while whoever uses the loop is in the middle of something (a script that holds
 * it for long): callbacks run, but what would change the state that script looks at is to wait. Signals are
 * heard even when nothing else is left that could happen. Never from within a callback. */
bool holt_env_turn_held(struct holt_env *env);
/* Within holt_env_turn_held: work that changes what a script sees is put off to a later turn. */
bool holt_env_is_held(const struct holt_env *env);
/* The number of calls of holt_env_turn. It stands still while a script holds the loop. */
uint64_t holt_env_free_turns(const struct holt_env *env);
/* Take one of the few dials that all clients of this loop may begin in one turn. False: ask again from a
 * timer. A turn with the handshakes of a whole fleet would outlast their time-outs, and so would each retry.
 */
bool holt_env_admit_dial(struct holt_env *env);
/* Close what is still open (without calling back) and free the env. */
void holt_env_free(struct holt_env *env);

/* For whoever lent memory to a worker job whose `done` will not come any more: `cb` runs once holt_env_free
 * has ended, on its thread. The caller owns the memory; take it out (holt_env_end_cancel) before letting that
 * go. */
struct holt_env_end {
  struct holt_list node;
  void (*cb)(void *arg);
  void *arg;
};
void holt_env_at_end(struct holt_env *env, struct holt_env_end *end);
void holt_env_end_cancel(struct holt_env_end *end);

/* --- Time and chance ------------------------------------------------------------------------------ */

/* Monotonic milliseconds, taken once per turn. */
uint64_t holt_env_now_ms(struct holt_env *env);
/* Monotonic nanoseconds, read now: for measuring, never for deciding. */
uint64_t holt_env_clock_ns(struct holt_env *env);
/* Seconds since 1970: for people and stamps only. */
double holt_env_wall_s(struct holt_env *env);
/* For tests on real processes: from now on that clock is so far ahead of the machine's. */
void holt_env_skew(struct holt_env *env, double seconds);
/* 64 random bits; unpredictable in uv, from the seed in sim. */
uint64_t holt_env_random(struct holt_env *env);

/* How long writes took until they were synced. Borrowed; each store adds its own, on the loop. */
struct holt_histogram *holt_env_syncs(struct holt_env *env);

/* --- Timers --------------------------------------------------------------------------------------- */

typedef void (*holt_timer_cb)(void *arg);

/* One-shot. The caller owns the memory and must stop it before letting that memory go. */
struct holt_timer {
  struct holt_heap_node node;
  struct holt_env *env;
  holt_timer_cb cb;
  void *arg;
  uint64_t slack_ms; /* a simulation may run it so much later (see Upkeep); 0 until the owner sets it */
  const char
      *name; /* for a simulation that it keeps from skipping time; static, NULL until the owner sets it */
};

void holt_timer_init(struct holt_timer *timer, struct holt_env *env, holt_timer_cb cb, void *arg);
/* Runs `cb` once after `delay_ms`; a running timer is set anew. */
void holt_timer_start(struct holt_timer *timer, uint64_t delay_ms);
/* Harmless when it does not run. */
void holt_timer_stop(struct holt_timer *timer);
bool holt_timer_is_active(const struct holt_timer *timer);
/* Timers that run now, of everybody: what a test must find unchanged at its end. */
size_t holt_env_timer_count(const struct holt_env *env);

/* A call put off to the end of the present turn (or of the next one, when made between turns).
 * The caller owns the memory; posting twice is one call; cancel before letting the memory go. */
struct holt_post {
  struct holt_list node;
  void (*cb)(void *arg);
  void *arg;
};

void holt_post_init(struct holt_post *post, void (*cb)(void *arg), void *arg);
void holt_env_post(struct holt_env *env, struct holt_post *post);
/* The same, but not before the next holt_env_turn: a held turn does not run it. */
void holt_env_post_unheld(struct holt_env *env, struct holt_post *post);
void holt_post_cancel(struct holt_post *post);

/* --- Upkeep --------------------------------------------------------------------------------------- */

/* Upkeep is periodic work that finds nothing to do while nothing changes: heartbeats, pings, dials of a node
 * that is down. Its timers have slack, and a simulation skips the time in which only upkeep would run
 * (holt_sim_skip). Every clock moves in a skip. The real machine ignores slack, and calls no holt_upkeep. */
#define HOLT_ANY_SLACK  UINT64_MAX
#define HOLT_STRETCH_MS 1000 /* A skip begins within this time after `stretch`, or not at all. */

/* For upkeep that polls deadlines or measures silence. The caller owns the memory, and stops it first. */
struct holt_upkeep {
  struct holt_list node;
  /* The time until its next deadline; 0 while it has work. The last fault was `calm_ms` ago. */
  uint64_t (*idle_ms)(void *arg, uint64_t calm_ms);
  /* The clock has jumped: no peer was silent in that time. May be NULL. */
  void (*skipped)(void *arg, uint64_t skipped_ms);
  /* NULL unless it holds a lease. A skip of up to `span_ms` may come: renew the lease for so much longer, and
   * shorten it again after HOLT_STRETCH_MS. Returns whether it will. */
  bool (*stretch)(void *arg, uint64_t span_ms);
  void *arg;
  const char *name; /* Its work, for a simulation that cannot skip time; static. */
};

void holt_upkeep_start(struct holt_upkeep *upkeep, struct holt_env *env);
void holt_upkeep_stop(struct holt_upkeep *upkeep);
/* For how long a simulation has been at rest: in a long wait, without faults and timers that lack slack. It
 * is 0 on the real machine. */
uint64_t holt_env_rest_ms(struct holt_env *env);

/* --- Worker jobs ---------------------------------------------------------------------------------- */

/* Work that would hold the loop up: hashing, signing, a commit of a database. The caller owns the memory, of
 * the job and of all that `arg` leads to, until `done` has begun; it may be used again from then on. Works of
 * one env may run at the same time: whoever needs an order submits the next one when `done` of the last runs.
 */
struct holt_work {
  void (*run)(void *arg);  /* on a worker's thread; touches nothing that the loop touches meanwhile */
  void (*done)(void *arg); /* exactly once, on the loop, never inside holt_env_work() */
  void *arg;
  const char *path; /* The folder that `run` writes to, or NULL. Borrowed until `done`. */
  void *job;        /* the env's */
};

/* Begin the work. It cannot be taken back. holt_env_free() waits for what is running and calls no `done`; on
 * a simulated host, whose death that is, the seed decides whether `run` has still happened. */
void holt_env_work(struct holt_env *env, struct holt_work *work);

/* --- A tick that interrupts ----------------------------------------------------------------------- */

/* Runs inside a signal handler, on the thread that started the tick, in the middle of whatever it does there:
 * it may look at volatile fields, set them, stop the tick, and do nothing else but what signal-safety(7)
 * allows. */
typedef void (*holt_tick_cb)(void *arg);

/* Call `cb` every `interval_ms` of real time, beginning one interval from now; 0 stops it, and only that may
 * be called from `cb`. One tick an env. System calls it interrupts are restarted where the system can do
 * that; sleep, poll and their like end early. In sim, and where the system has no such timer, it never comes.
 * From the thread that turns the env. */
void holt_env_tick(struct holt_env *env, uint64_t interval_ms, holt_tick_cb cb, void *arg);

/* --- Byte streams --------------------------------------------------------------------------------- */

/* A two-way stream of bytes. Made by env (TCP, Unix sockets, pipes of children), by transport/ (memory) and
 * others: whoever fills `ops`. The owner sets the callbacks before anything can arrive, that is, in the
 * callback that hands the stream over. */
struct holt_stream;
struct holt_identity; /* access/identity.h */

struct holt_peer_process {
  int64_t pid, uid;
};

struct holt_stream_ops {
  /* See holt_stream_write and holt_stream_close. */
  int (*write)(struct holt_stream *stream, const void *data, size_t len);
  void (*close)(struct holt_stream *stream, bool abort);
  bool (*shun)(struct holt_stream *stream); /* NULL: the address has no alternatives */
  /* See holt_stream_hold; NULL: it cannot be held. */
  void (*hold)(struct holt_stream *stream, bool is_held);
  /* The local IP address of the stream, "" when it has none. NULL: never has one. */
  void (*near_host)(const struct holt_stream *stream, char host[64]);
  /* Its local port, 0 when it has none. NULL: never has one. */
  uint16_t (*near_port)(const struct holt_stream *stream);
  /* Whether the other side's system has yet to confirm bytes that were written. NULL: it is never known. */
  bool (*is_delivering)(const struct holt_stream *stream);
  /* See holt_stream_shutdown, holt_stream_ref and holt_stream_tune; NULL: it cannot. */
  int (*shutdown)(struct holt_stream *stream);
  void (*ref)(struct holt_stream *stream, bool is_referenced);
  void (*tune)(struct holt_stream *stream, int keepalive_s);
  /* See holt_stream_peer_process; NULL: it is never known. */
  struct holt_peer_process (*peer_process)(const struct holt_stream *stream);
};

struct holt_stream {
  const struct holt_stream_ops *ops;
  char peer[128]; /* where the other end is, for people */
  /* Which node the other end has proved to be; set before the first on_data, and the stream's. NULL: it has
   * proved nothing. */
  struct holt_identity *identity;
  /* The other end may not be linked with, for this reason (HOLT_E*, `why` says more), and can be told so: it
   * came without encryption where that is asked for. 0: it may. */
  int refusal;
  bool is_patient; /* Set by the owner, for holt_stream_close. */
  const char *why; /* once on_end runs: a sentence that says more than its status, or NULL */
  /* Set by the owner. `on_data`: borrowed until return. `on_end`: the stream is broken (HOLT_E*) or ended by
   * the other side (HOLT_EEOF); once, and no data follows; the owner must still close. After HOLT_EEOF it may
   * write on: the other side perhaps ended its own half only. `on_writable`: see write.
   * A stream of a link that wraps another one calls `on_data` with no bytes when bytes have come that yield
   * none yet, such as half a TLS record: they are a sign of life. */
  void (*on_data)(void *arg, const uint8_t *data, size_t len);
  void (*on_end)(void *arg, int status);
  void (*on_writable)(void *arg);
  void *arg;
};

/* Send `len` bytes, all of them; what the system does not take at once is copied.
 * Returns 0: taken, write on; 1: taken, but wait for on_writable before the next write; or HOLT_E*: broken,
 * and on_end follows unless it came before. A stream that is not held first delivers what has arrived. */
int holt_stream_write(struct holt_stream *stream, const void *data, size_t len);
/* Let go. The stream must not be used any more, no callback follows. With `abort` what is still
 * to be sent is thrown away (TCP: reset); without it is sent first, in the background, for at most five
 * seconds. On a socket that `is_patient` they count from its last progress, up to a minute in all, and a
 * loss resets TCP. The input of a child has no limit until holt_process_close. */
void holt_stream_close(struct holt_stream *stream, bool abort);

/* While a stream is held it delivers no data, so that the sender has to wait (back-pressure). What TLS has
 * read already is still delivered. Streams in memory ignore this. */
void holt_stream_hold(struct holt_stream *stream, bool is_held);
/* Half-close: the other side reads what was written, then the end; data still arrives. Call it once, and
 * write nothing afterwards. Errors: HOLT_EUNSUPPORTED, or the stream is broken. */
int holt_stream_shutdown(struct holt_stream *stream);
/* Whether waiting for data keeps the loop alive; at first it does. Data that waits to be sent always does. */
void holt_stream_ref(struct holt_stream *stream, bool is_referenced);
/* For a socket whose protocol may have neither pings nor a farewell.
 * - After `keepalive_s` of silence (0: never) TCP probes the other side, and gives up after as long again.
 * - A polite close discards what arrives until the other side has all that was written, or its time is over.
 * - When a write fails, what the system has received is delivered before the end, also while it is held. */
void holt_stream_tune(struct holt_stream *stream, int keepalive_s);
/* Roughly the bytes of patient or tuned streams, open or closing, that an exit would put at risk. Bytes that
 * only lack their acknowledgement do not count, and neither does the input of a child.
 * `reply_count` gets how often the peers of those that are closing have sent data since the close. */
size_t holt_env_unsent_bytes(struct holt_env *env, uint64_t *reply_count);
/* The process at the other end of a Unix socket, as the system tells it; else both ids are -1. */
struct holt_peer_process holt_stream_peer_process(const struct holt_stream *stream);

#define HOLT_HOST_BYTES    254 /* a host name (253 at most, RFC 1035) and its zero */
#define HOLT_ADDRESS_BYTES 272 /* "host:port" with the longest of them */

/* The program at the other end is not the one that the caller wanted: for two minutes, later dials of that
 * address try the other addresses of its name first. Returns whether one of them did not fail lately. */
bool holt_stream_shun(struct holt_stream *stream);

/* An address in the three forms env understands: "host:port" ("[::1]:80"), ":port" for this machine,
 * "unix:PATH". Port 0 asks for a free one when listening. */
struct holt_listener;
/* Takes over `stream`: set its callbacks now or close it. */
typedef void (*holt_accept_cb)(void *arg, struct holt_stream *stream);

/* Listen on `address`. "localhost" and other names listen on every address that they have on this machine,
 * under one port; ":port" is 127.0.0.1. `actual` (may be NULL) receives the first of them with the real port.
 * A name is looked up before this returns, which takes five seconds at most. While the process has no file
 * descriptors left, new connections wait or are refused, and a warning says so once a minute at most.
 * Errors, with a sentence in `err`: HOLT_EADDRESS, HOLT_EHOST, HOLT_EINUSE, HOLT_EPERMISSION, HOLT_EIO. */
int holt_env_listen(struct holt_env *env, const char *address, holt_accept_cb cb, void *arg,
                    struct holt_listener **out, char actual[128], struct holt_err *err);
/* The same on a TCP port that other listeners of this user may share, if all of them ask for it. The system
 * gives each new connection to one of them (SO_REUSEPORT). */
int holt_env_listen_shared(struct holt_env *env, const char *address, holt_accept_cb cb, void *arg,
                           struct holt_listener **out, char actual[128], struct holt_err *err);
/* Hand over the connections that wait in the system's queue, which a close would reset. `cb` runs inside this
 * call, and must not close the listener. */
void holt_listener_flush(struct holt_listener *listener);
void holt_listener_close(struct holt_listener *listener);

struct holt_dial;
/* status 0: takes over `stream`; else `stream` is NULL and `err` says what happened. `dial` is gone. */
typedef void (*holt_dial_cb)(void *arg, struct holt_stream *stream, const struct holt_err *err);

/* Connect to `address`; every failure arrives in `cb`.
 * A host name is looked up for five seconds at most; the look-up continues after that, and its result serves
 * the next attempt. All addresses of a name are tried, a new one each 250 ms, and the first that answers is
 * used; five seconds after the last attempt was started all are given up. Numeric addresses are not looked
 * up, nor are ":port" and "localhost:port", which try 127.0.0.1 and ::1. */
struct holt_dial *holt_env_dial(struct holt_env *env, const char *address, holt_dial_cb cb, void *arg);
/* The time since the last address of the name was tried: 0 while the name is looked up, and while there are
 * untried addresses. For a caller with its own time limit, which should start after that. */
uint64_t holt_dial_tried_ms(const struct holt_dial *dial);
/* Give up; `cb` does not run. Only before `cb` ran. */
void holt_dial_cancel(struct holt_dial *dial);

/* Whether `address` can only be reached from this machine: loopback numbers, "localhost", unix sockets. */
bool holt_address_is_local(const char *address);
/* Split "host:port". An empty host becomes 127.0.0.1. HOLT_EADDRESS with a sentence when it is not one. */
int holt_address_split(const char *address, char host[HOLT_HOST_BYTES], uint16_t *port, struct holt_err *err);

/* --- Child processes, signals, files (uv only; sim answers HOLT_EUNSUPPORTED) --------------------- */

struct holt_process;
typedef void (*holt_exit_cb)(void *arg, int exit_code, int signal_number);

struct holt_process_options {
  const char *file;                          /* searched in PATH */
  const char *const *args;                   /* NULL-terminated, args[0] included */
  const char *const *env;                    /* NULL-terminated "NAME=value"; NULL: the present environment */
  const char *directory;                     /* NULL: the present one */
  bool die_with_parent;                      /* the child gets SIGKILL should this process die */
  bool pipe_stdin, pipe_stdout, pipe_stderr; /* else inherited */
  holt_exit_cb exit_cb;                      /* once, unless the process is closed before */
  void *arg;
};

/* Start a program. The pipes asked for come back as streams that the caller owns. */
int holt_env_spawn(struct holt_env *env, const struct holt_process_options *options,
                   struct holt_process **out, struct holt_stream *pipes[3], struct holt_err *err);
int holt_process_pid(const struct holt_process *process);
int holt_process_kill(struct holt_process *process, int signal_number);
/* Let go; the child lives on when it still runs. */
void holt_process_close(struct holt_process *process);

/* Runs `cb` on a later turn each time the signal arrives; NULL takes the handler away. */
int holt_env_signal(struct holt_env *env, int signal_number, void (*cb)(void *arg, int signal_number),
                    void *arg);

/* Send `text` (borrowed) as one datagram to the Unix socket at `path`; "@NAME" is the abstract socket NAME.
 * It never waits: a receiver whose queue is full is HOLT_EAGAIN. Other errors, with a sentence in `err`:
 * HOLT_EADDRESS, HOLT_ENOTFOUND, HOLT_EREFUSED, HOLT_EPERMISSION, HOLT_EIO. */
int holt_env_datagram(struct holt_env *env, const char *path, struct holt_buf text, struct holt_err *err);

/* The descriptor of a library; it is borrowed until holt_poll_close. While it is watched, `cb` runs on each
 * turn in which it is readable, and the loop stays alive. */
struct holt_poll;
int holt_env_poll(struct holt_env *env, int fd, void (*cb)(void *arg), void *arg, struct holt_poll **out);
void holt_poll_watch(struct holt_poll *poll, bool is_on);
void holt_poll_close(struct holt_poll *poll);

/* Standard input, output or error (0, 1, 2) of this process as a stream that the caller owns: a terminal, a
 * pipe, a socket, a file or a device. */
int holt_env_stdio(struct holt_env *env, int number, struct holt_stream **out, struct holt_err *err);

#endif /* HOLT_ENV_ENV_H */
