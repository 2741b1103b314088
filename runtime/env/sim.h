/* sim.h - the seam as a virtual machine room: hosts, a clock, a network, all from one seed.
 *
 * Time passes only between events, so a minute costs what its events cost. One seed gives one run, bit for
 * bit; holt_sim_hash tells whether two runs were the same. Streams keep order and lose nothing unless they
 * break, as TCP does; delays, chunk sizes and breaks are drawn from the seed. Hosts are addressed by name:
 * "n1:7001". */
#ifndef HOLT_ENV_SIM_H
#define HOLT_ENV_SIM_H

#include "env/env.h"

#define HOLT_SIM_NAME_MAX   63
#define HOLT_SIM_DISK_HANGS UINT64_MAX

struct holt_sim;

struct holt_sim_config {
  uint64_t seed;
  uint32_t delay_min_us, delay_max_us; /* one way; drawn for each write */
  uint32_t chunk_max;                  /* largest piece that arrives at once, 0: whole writes */
  uint32_t send_buffer;                /* bytes in flight before a writer must wait; 0: 256 KiB */
  uint32_t disk_min_us, disk_max_us;   /* how long a file job or a work takes; drawn for each */
  uint32_t turn_us; /* until a host that has work left goes on; so time passes for one that never rests */
};

struct holt_sim *holt_sim_new(const struct holt_sim_config *config);
/* Frees the room and every host still in it. */
void holt_sim_free(struct holt_sim *sim);
/* A new host. holt_env_free() on it is its death: streams break, listeners vanish, its disks lose what was
 * not synced (or part of it); the name can be used again. `name` is copied. */
struct holt_env *holt_sim_host(struct holt_sim *sim, const char *name);

/* Call `cb` after each event of the host, when its posts have run. `cb` only looks. */
void holt_sim_watch(struct holt_env *host, void (*cb)(void *arg), void *arg);

/* Run one event; false when there is none. */
bool holt_sim_step(struct holt_sim *sim);
/* Run everything that happens in the next `duration_ms`, and let that much time pass. */
void holt_sim_run(struct holt_sim *sim, uint64_t duration_ms);
/* The host and the kind of the event that holt_sim_step runs next. NULL: there is none up to `until_us`, and
 * that time has come. */
struct holt_env *holt_sim_next(struct holt_sim *sim, uint64_t until_us, const char **kind);
/* Before and after code runs on a host between two steps: sets its clock, and lets it wake for new posts. */
void holt_sim_touch(struct holt_env *host);
/* A script begins or ends to run on a host: what it sends or writes is no upkeep. */
void holt_sim_script(struct holt_env *host, bool is_running);
/* Who can reach whom, or a clock, has changed. The faults of this header say so themselves. */
void holt_sim_disturb(struct holt_sim *sim);
/* If the room has done nothing but upkeep for a while, move its clock to shortly before the next deadline or
 * `until_us`; `is_stepwise`: only a part of the way, and the next call goes on. Returns the time by which
 * upkeep will have caught up, before which no fault should come; 0: no time was skipped, and no lease was
 * stretched for a skip. */
uint64_t holt_sim_skip(struct holt_sim *sim, uint64_t until_us, bool is_stepwise);

/* Something that keeps time from being skipped now. The pointers are borrowed until the next event. */
struct holt_sim_blocker {
  const struct holt_env *host;    /* NULL: it is about the whole room */
  const struct holt_timer *timer; /* NULL: it is no timer */
  const char *name;               /* NULL for a timer without a name */
};
/* The most likely one: a recent fault, else the nearest deadline if it is near, else traffic. */
struct holt_sim_blocker holt_sim_blocker(struct holt_sim *sim);
uint64_t holt_sim_now_ms(const struct holt_sim *sim);
uint64_t holt_sim_now_us(const struct holt_sim *sim);
/* Make these bytes a part of the hash. */
void holt_sim_note(struct holt_sim *sim, struct holt_buf bytes);
/* Events run so far, and the hash over all of them: time, host, kind, bytes. */
uint64_t holt_sim_events(const struct holt_sim *sim);
uint64_t holt_sim_hash(const struct holt_sim *sim);
/* Chance of the run itself, for tests that draw their faults. */
struct holt_rand *holt_sim_rand(struct holt_sim *sim);

/* Cut or heal the way from one host to another (one direction). While cut nothing passes: data waits as TCP
 * would resend it, resets are lost, dials time out after five seconds. */
void holt_sim_cut(struct holt_sim *sim, const char *from, const char *to, bool is_cut);
/* What is written on that way from now on takes so much longer. */
void holt_sim_delay(struct holt_sim *sim, const char *from, const char *to, uint64_t delay_us);
/* At most so many bytes a second pass that way; 0 ends the limit. With `to` NULL it limits the uplink, which
 * all ways from that host share. Streams share a limit evenly. Their send buffers then follow bandwidth and
 * delay, from 64 KiB to 4 MiB, in place of `send_buffer`. */
void holt_sim_throttle(struct holt_sim *sim, const char *from, const char *to, uint64_t bytes_per_s);
/* Bytes that the streams of that way have taken from their writers so far. */
uint64_t holt_sim_bytes(struct holt_sim *sim, const char *from, const char *to);
/* Set the wall clock of a host off. */
void holt_sim_skew(struct holt_env *host, double seconds);
/* A host is about to be freed as in a crash: it sends and saves nothing any more, and its streams end by
 * resets. */
void holt_sim_unplug(struct holt_env *host);
/* Break every stream between two hosts: what was under way is lost, both sides hear of a reset. For five
 * seconds, datagrams between them are lost, repeated and reordered. */
void holt_sim_break(struct holt_sim *sim, const char *a, const char *b);
/* Stop and continue a host, as SIGSTOP does: its sockets go on accepting, its code does not run. */
void holt_sim_pause(struct holt_sim *sim, const char *name, bool is_paused);
/* The disk behind a directory of a host (env/sim_disk.h), for faults and for looking at: made when it is not
 * there, kept until the room is freed, however often the host dies. */
struct holt_sim_disk *holt_sim_disk_of(struct holt_sim *sim, const char *host, const char *path);
/* While stalled no file job of that directory ends, nor does anything of it happen. */
void holt_sim_disk_stall(struct holt_sim *sim, const char *host, const char *path, bool is_stalled);
/* Each sync of a file job, and each work, of this process takes so much longer, also those under way. With
 * HOLT_SIM_DISK_HANGS no job or work ends; 0 heals the disks. holt_dir_run() never takes time. */
void holt_sim_disk_delay(struct holt_env *env, uint64_t delay_us);
/* Give a host that does not run empty disks. Earlier results of holt_sim_disk_of() for it become invalid. */
void holt_sim_disk_wipe(struct holt_sim *sim, const char *host);
/* Replace the disks of `to`, a host that does not run, by copies of those of `from` as its programs read them
 * now. Either name may be one under which no host ever runs. */
void holt_sim_disk_transfer(struct holt_sim *sim, const char *from, const char *to);
/* The volume that holds all disks of a host (env/sim_disk.h). Returned, valid until the room is freed. */
struct holt_sim_volume *holt_sim_volume_of(struct holt_sim *sim, const char *host);
/* Stream ends that are open in the whole room. */
unsigned holt_sim_open_streams(const struct holt_sim *sim);

#endif /* HOLT_ENV_SIM_H */
