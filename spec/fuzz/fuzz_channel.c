/* A client and its member in a simulated room; one of them sends arbitrary records over their channel. Both
 * must live on, and the member must serve another client afterwards.
 *
 * The first byte has the flags. Each record of the input is its kind, the number of its tokens, and the
 * tokens. Most tokens stand for themselves; see write_token. */
/* Inputs: 600 */
#include "base/assert.h"
#include "base/log.h"
#include "consensus/clients/client_impl.h"
#include "consensus/clients/lookup.h"
#include "consensus/server/sessions/sessions_impl.h"
#include "env/sim.h"
#include "node/node.h"
#include "objects/runs/open_run.h"

enum {
  FROM_MEMBER = 1,
  IS_UNGREETED = 2, /* The receiver takes the connection for a new one. */
  IS_RAW = 4,       /* The rest of the input is the stream itself. */
};
enum { CLUSTER_ID = 0xdd, MEMBER_ID, SESSION, SMALL_U32, SMALL_U64 = 0xf0 };

struct request {
  struct holt_cluster_request request;
  int code; /* 1 until it has ended. */
};

static void on_end(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)answer, (void)number;
  ((struct request *)arg)->code = code;
}

static struct holt_cluster_request *prepare(struct request *r) {
  *r = (struct request){.request = {.cb = on_end, .arg = r}, .code = 1};
  return &r->request;
}

static void write_key(struct holt_node *node, struct request *r) {
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t map = holt_command_object(&command, HOLT_KIND_MAP, "m", holt_buf_text("o"));
  holt_command_op(&command, map, HOLT_OP_SET, holt_buf_text("k"), holt_buf_text("v"), holt_buf(NULL, 0));
  holt_command_end(&command);
  holt_cluster_submit(holt_node_cluster(node), prepare(r), holt_buf(out.data, out.len), 5000);
  holt_writer_free(&out);
}

static void await(struct holt_sim *room, const struct request *r) {
  while (r->code == 1) holt_sim_run(room, 10);
}

static struct holt_node *start(struct holt_sim *room, const char *name, bool is_client) {
  static const struct holt_node_ops ops = {0};
  struct holt_node_config config = holt_node_defaults();
  struct holt_node *node;
  struct holt_peer *peer;
  config.link.name = name;
  config.insecure = true;
  config.cluster.name = "shop";
  config.cluster.members = is_client ? 0 : 1;
  config.cluster.is_client = is_client;
  int rc = holt_node_new(holt_sim_host(room, name), &config, &ops, NULL, &node, NULL);
  HOLT_ASSERT(rc == 0);
  rc = is_client ? holt_node_connect(node, "n0:7000", &peer, NULL)
                 : holt_node_listen(node, ":7000", NULL, NULL);
  HOLT_ASSERT(rc == 0);
  return node;
}

static struct holt_node *start_writer(struct holt_sim *room, const char *name) {
  struct request write;
  struct holt_node *node = start(room, name, true);
  holt_cluster_watch(holt_node_cluster(node), "m", true);
  write_key(node, &write);
  await(room, &write);
  HOLT_ASSERT(write.code == 0);
  return node;
}

/* A fuzzer would not find the ids, nor soon the zeros of a small number. */
static void write_token(struct holt_writer *out, const struct holt_client *client, uint8_t token) {
  if (token >= SMALL_U64)
    holt_write_u64(out, token == UINT8_MAX ? UINT64_MAX : (uint64_t)(token - SMALL_U64));
  else if (token >= SMALL_U32)
    holt_write_u32(out, (uint32_t)(token - SMALL_U32));
  else if (token == SESSION)
    holt_write_u64(out, client->session);
  else if (token == MEMBER_ID)
    holt_write_u64(out, client->view.member);
  else if (token == CLUSTER_ID)
    holt_write_u64(out, client->cluster_id);
  else
    holt_write_u8(out, token);
}

/* The caller frees `channel`, whose `out` is then one batch. */
static void write_batch(struct holt_channel *channel, const struct holt_client *client,
                        struct holt_reader *in) {
  while (holt_reader_left(in) >= 2) {
    struct holt_writer *out = holt_channel_record(channel, holt_read_u8(in));
    for (int left = holt_read_u8(in); left > 0 && holt_reader_left(in) > 0; left--)
      write_token(out, client, holt_read_u8(in));
  }
  holt_channel_seal(channel, client->seen);
}

/* The stream arrives in two frames. */
static void deliver(struct holt_clients_end *end, struct holt_link *link, struct holt_buf stream) {
  if (stream.len == 0) return;
  size_t half = stream.len / 2;
  struct holt_link_message frame = {.type = HOLT_WIRE_CLIENT, .body = holt_buf(stream.data, half)};
  end->message(end, link, &frame);
  frame.body = holt_buf(stream.data + half, stream.len - half);
  end->message(end, link, &frame);
}

/* Read the runs with odd fences as their workers would. The client must free the others. */
static void take_runs(struct holt_client *client) {
  for (uint64_t fence = 1; fence < UINT8_MAX - SMALL_U64; fence += 2) {
    struct holt_item *sent = holt_client_take_run(client, fence);
    if (sent == NULL) continue;
    struct holt_reader in = holt_reader(holt_item_value(sent));
    for (struct holt_run_entry entry; holt_open_run_read(&in, &entry);)
      HOLT_ASSERT(entry.key.len + entry.value.len < sent->value_len);
    holt_item_drop(sent);
  }
  HOLT_ASSERT((client->leased_runs.count == 0) == (client->leased_run_bytes == 0));
}

static void on_question(void *server, uint64_t connection, uint64_t tag, struct holt_buf question) {
  if (tag != 0 && holt_is_lookup(question)) holt_server_look_up(server, connection, tag, question);
}

static void on_withdrawn(void *server, uint64_t connection, uint64_t tag) {
  (void)server, (void)connection, (void)tag;
}

static void on_gone(void *server, uint64_t connection) {
  (void)server, (void)connection;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size == 0) return 0;
  holt_log_set_level(HOLT_LOG_SILENT);
  struct holt_sim_config config = {.seed = 1, .delay_min_us = 1000, .delay_max_us = 1000};
  struct holt_sim *room = holt_sim_new(&config);
  struct holt_node *member = start(room, "n0", false), *node = start_writer(room, "c0");
  struct holt_client *client = holt_node_client(node);
  static const struct holt_server_ops ops = {
      .on_question = on_question, .on_withdrawn = on_withdrawn, .on_gone = on_gone};
  holt_server_attach(holt_node_server(member), &ops, holt_node_server(member), UINT64_MAX);
  struct request write, question;
  write_key(node, &write);
  holt_client_ask(client, prepare(&question), holt_buf_text("?"),
                  (struct holt_ask_options){.timeout_ms = 5000});
  holt_sim_run(room, 1); /* Both are sent, and not answered. */

  struct holt_reader in = holt_reader(holt_buf(data + 1, size - 1));
  struct holt_channel batch = {0};
  if ((data[0] & IS_RAW) == 0) write_batch(&batch, client, &in);
  struct holt_clients_end *end = data[0] & FROM_MEMBER ? &client->end : &holt_node_server(member)->end;
  struct holt_link *link = holt_links_first(holt_node_links(data[0] & FROM_MEMBER ? node : member));
  if (data[0] & IS_UNGREETED) {
    end->link_down(end, link);
    end->link_up(end, link);
  }
  deliver(end, link, data[0] & IS_RAW ? holt_read_rest(&in) : holt_buf(batch.out.data, batch.out.len));
  holt_channel_free(&batch);
  take_runs(client);
  holt_sim_run(room, 300);

  holt_node_free(start_writer(room, "c1"));
  holt_node_free(node);
  holt_node_free(member);
  holt_sim_free(room);
  return 0;
}
