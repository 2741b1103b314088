/* How long the loop stands still when very many entries of a map end in one second.
 *
 *   bench_expire [ENTRIES [SECONDS [FOLDER]]]    1,000,000, 15 seconds after the start, in memory
 *
 * Two processes: a leader fills a map whose entries all end within the second SECONDS after its start; a
 * member joins before that, and so takes a snapshot with their deadlines in. Operations go on meanwhile. Each
 * turn of the loop is timed. With a FOLDER the leader is durable, and is opened again before the entries end.
 * With LEASED=1 in the environment the entries have no times, but one lock as their lease, which expires
 * then.
 */
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/rand.h"
#include "env/uv.h"
#include "node/node.h"
#include "turns.h"

enum { BATCH = 500, FILLING = 4, WORKING = 8, VALUE_BYTES = 64, SNAPSHOT_ENTRIES = 20000 };

struct shared {
  char address[128];
  volatile bool is_filled, has_joined, is_over;
};

struct task {
  struct holt_cluster_request request;
  bool is_busy, is_filling;
};

static struct {
  const char *name, *folder;
  struct shared *shared;
  struct holt_env *env;
  struct holt_node *node;
  struct holt_cluster *cluster;
  uint64_t entries, filled, worked, ends_ns, snapshot;
  uint64_t fence; /* of the lock that is the lease of all entries, or 0 */
  struct task tasks[FILLING + WORKING];
  struct turns turns;
} me;

static void give_up(const char *what) {
  fprintf(stderr, "bench_expire: %s\n", what);
  exit(1);
}

/* --- Operations --------------------------------------------------------------------------------------- */

static void on_end(void *arg, int code, struct holt_buf answer, uint64_t number) {
  struct task *task = arg;
  (void)answer, (void)number;
  if (code != 0 && code != HOLT_EBUSY && code != HOLT_ECLOSED) give_up(holt_err_text(code));
  task->is_busy = false;
}

static void add(struct holt_command *command, uint8_t map, uint64_t number, uint64_t ttl_ms) {
  static const uint8_t value[VALUE_BYTES];
  char key[17];
  snprintf(key, sizeof key, "%016llx", (unsigned long long)holt_hash_u64(number)); /* all over the tree */
  struct holt_op_args args = {.key = holt_buf(key, 16), .value = holt_buf(value, sizeof value)};
  holt_command_op_args(command, map, HOLT_OP_SET, &args);
  args.numbers[0] = me.fence != 0 ? me.fence : ttl_ms;
  if (ttl_ms > 0) holt_command_op_args(command, map, me.fence != 0 ? HOLT_OP_LEASE : HOLT_OP_TOUCH, &args);
}

static void submit(struct task *task) {
  if (task->is_busy || (task->is_filling && me.filled == me.entries)) return;
  struct holt_writer out = {0};
  struct holt_command command;
  uint64_t now_ns = nanoseconds(CLOCK_MONOTONIC);
  uint64_t left_ms = me.ends_ns > now_ns ? (me.ends_ns - now_ns) / 1000000 : 1;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t map =
      holt_command_object(&command, HOLT_KIND_MAP, task->is_filling ? "ends" : "stays", holt_buf_text("o"));
  if (task->is_filling)
    for (int i = 0; i < BATCH && me.filled < me.entries; i++, me.filled++)
      add(&command, map, me.filled, left_ms + me.filled % 1000);
  else
    add(&command, map, me.worked++ % 1000, 0);
  holt_command_end(&command);
  task->is_busy = true;
  task->request.cb = on_end;
  task->request.arg = task;
  holt_cluster_submit(me.cluster, &task->request, holt_buf(out.data, out.len), 600000);
  holt_writer_free(&out);
}

static void turn(bool is_working) {
  for (size_t i = 0; is_working && i < FILLING + WORKING; i++) submit(&me.tasks[i]);
  turns_turn(&me.turns, me.env);
}

static void on_lock(void *arg, int code, struct holt_buf bytes, uint64_t number) {
  (void)arg, (void)number;
  struct holt_answer answer;
  struct holt_result result;
  if (code != 0 || holt_answer_read(&answer, bytes) != 0 || holt_answer_next(&answer, &result) != 0)
    give_up("no lock");
  me.fence = holt_get_u64(result.value.data + 8);
}

static void take_lock(void) {
  static struct holt_cluster_request request = {.cb = on_lock};
  struct holt_writer out = {0};
  struct holt_command command;
  struct holt_op_args args = {.numbers = {(me.ends_ns - nanoseconds(CLOCK_MONOTONIC)) / 1000000 + 100, 0, 1}};
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t lock = holt_command_object(&command, HOLT_KIND_SEMAPHORE, "lock:lease", holt_buf(NULL, 0));
  holt_command_op_args(&command, lock, HOLT_OP_ACQUIRE, &args);
  holt_command_end(&command);
  holt_cluster_submit(me.cluster, &request, holt_buf(out.data, out.len), 600000);
  holt_writer_free(&out);
  while (me.fence == 0) turn(false);
}

static uint64_t left(void) {
  const struct holt_object *map = holt_collections_find(holt_cluster_collections(me.cluster), "ends");
  return map ? map->tree.count : 0;
}

/* --- The two nodes ------------------------------------------------------------------------------------ */

static void on_cluster(void *arg, const struct holt_cluster_notice *notice) {
  (void)arg;
  if (notice->event == HOLT_CLUSTER_SNAPSHOT) me.snapshot = notice->number;
  if (notice->err.code) fprintf(stderr, "%s: %s\n", me.name, notice->err.message);
}

static void on_closed(void *arg) {
  (void)arg;
}

static void open_node(uint32_t members) {
  static const struct holt_node_ops ops = {.on_cluster = on_cluster, .on_closed = on_closed};
  struct holt_err err;
  struct holt_node_config config = holt_node_defaults();
  turns_begin(&me.turns);
  me.env = holt_env_uv_new();
  config.link.name = me.name;
  config.cluster.name = "bench";
  config.cluster.members = members;
  config.cluster.is_voter = config.cluster.can_lead = members == 1;
  config.cluster.snapshot_entries = SNAPSHOT_ENTRIES;
  config.cluster.snapshot_bytes = 0;
  config.cluster.directory = me.folder;
  if (holt_node_new(me.env, &config, &ops, NULL, &me.node, &err) != 0) give_up(err.message);
  me.cluster = holt_node_cluster(me.node);
}

static void lead(void) {
  struct holt_err err;
  open_node(1);
  if (holt_node_listen(me.node, "127.0.0.1:0", me.shared->address, &err) != 0) give_up(err.message);
  while (!holt_cluster_is_leader(me.cluster) ||
         holt_collections_version(holt_cluster_collections(me.cluster)) < HOLT_COLLECTIONS_VERSION)
    turn(false);
  if (getenv("LEASED")) take_lock();
  for (int i = 0; i < FILLING; i++) me.tasks[i].is_filling = true;
  while (left() < me.entries) turn(true);
  for (uint64_t last = me.snapshot; me.snapshot == last;) turn(true);
  turns_end(&me.turns, me.name, "(fills the map)");
  if (me.folder) {
    holt_node_free(me.node);
    for (int i = 0; i < 1000; i++) turn(false);
    memset(me.tasks, 0, sizeof me.tasks);
    open_node(1);
    if (holt_node_listen(me.node, "127.0.0.1:0", me.shared->address, &err) != 0) give_up(err.message);
    while (!holt_cluster_is_leader(me.cluster) || left() < me.entries) turn(false);
    turns_end(&me.turns, me.name, "is opened again");
  }
  me.shared->is_filled = true;
  while (!me.shared->has_joined) turn(true);
  turns_end(&me.turns, me.name, "works, sends a snapshot");
  if (nanoseconds(CLOCK_MONOTONIC) > me.ends_ns) give_up("filling took too long: give more SECONDS");
  while (nanoseconds(CLOCK_MONOTONIC) < me.ends_ns) turn(true);
  turns_begin(&me.turns);
  while (left() > 0) turn(true);
  turns_end(&me.turns, me.name, "works while they end");
  while (!me.shared->is_over) turn(true);
  wait(NULL);
  _exit(0);
}

static void join(void) {
  struct holt_err err;
  struct holt_peer *peer;
  while (!me.shared->is_filled) usleep(1000);
  me.folder = NULL;
  open_node(0);
  if (holt_node_connect(me.node, me.shared->address, &peer, &err) != 0) give_up(err.message);
  while (left() < me.entries) turn(false);
  turns_end(&me.turns, me.name, "joins, takes the snapshot in");
  me.shared->has_joined = true;
  while (nanoseconds(CLOCK_MONOTONIC) < me.ends_ns) turn(false);
  turns_begin(&me.turns);
  while (left() > 0) turn(false);
  turns_end(&me.turns, me.name, "follows while they end");
  me.shared->is_over = true;
  _exit(0);
}

int main(int argc, char **argv) {
  me.shared = mmap(NULL, sizeof *me.shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (me.shared == MAP_FAILED) give_up("no memory");
  me.entries = argc > 1 ? strtoull(argv[1], NULL, 10) : 1000000;
  me.ends_ns = nanoseconds(CLOCK_MONOTONIC) + (argc > 2 ? strtoull(argv[2], NULL, 10) : 15) * 1000000000u;
  me.folder = argc > 3 ? argv[3] : NULL;
  if (me.entries == 0) give_up("ENTRIES above 0");
  pid_t child = fork();
  if (child < 0) give_up("no process");
  me.name = child == 0 ? "joiner" : "leader";
  if (child == 0) prctl(PR_SET_PDEATHSIG, SIGKILL); /* it would wait for ever for a leader that gave up */
  if (child == 0) join();
  lead();
}
