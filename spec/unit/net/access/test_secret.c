/* The secret of a cluster: the key made from it, what a proof covers, and handshakes of nodes with and
 * without one, with replayed and reflected proofs. */
#include "base/log.h"
#include "net/access/secret.h"
#include "net/link/stations.h"

static struct holt_secret one, two;

static struct holt_buf text(const char *of) {
  return holt_buf_text(of);
}

static int make_keys(void **state) {
  (void)state;
  assert_int_equal(holt_secret_derive(text("an otter's den by the river"), "holt", &one, NULL), 0);
  assert_int_equal(holt_secret_derive(text("another den by the river"), "holt", &two, NULL), 0);
  return 0;
}

/* --- Keys and proofs ------------------------------------------------------------------------------ */

static void a_short_secret_is_refused_and_not_quoted(void **state) {
  (void)state;
  struct holt_secret key;
  struct holt_err err;
  assert_int_equal(holt_secret_derive(text("fifteen bytes.."), "holt", &key, &err), HOLT_EINVAL);
  assert_non_null(strstr(err.message, "openssl rand -base64 32"));
  assert_null(strstr(err.message, "fifteen"));
}

static void the_key_depends_on_secret_and_channel(void **state) {
  (void)state;
  struct holt_secret again, elsewhere;
  holt_secret_derive(text("an otter's den by the river"), "holt", &again, NULL);
  holt_secret_derive(text("an otter's den by the river"), "other", &elsewhere, NULL);
  assert_memory_equal(&one, &again, sizeof one);
  assert_memory_not_equal(&one, &two, sizeof one);
  assert_memory_not_equal(&one, &elsewhere, sizeof one);
}

static void a_proof_is_good_for_its_side_and_its_handshake_only(void **state) {
  (void)state;
  struct holt_secret_talk talk = {.nonce = {{1}, {2}}, .hello = {text("hello a"), text("hello b")}};
  uint8_t proof[HOLT_PROOF_BYTES];
  holt_secret_prove(&one, HOLT_SECRET_DIALLER, &talk, proof);
  assert_true(holt_secret_check(&one, HOLT_SECRET_DIALLER, &talk, proof));
  assert_false(holt_secret_check(&one, HOLT_SECRET_LISTENER, &talk, proof));
  assert_false(holt_secret_check(&two, HOLT_SECRET_DIALLER, &talk, proof));
  for (int side = 0; side < 2; side++) {
    struct holt_secret_talk other = talk;
    other.nonce[side][31] = 1;
    assert_false(holt_secret_check(&one, HOLT_SECRET_DIALLER, &other, proof));
    other = talk;
    other.hello[side] = text("hello c");
    assert_false(holt_secret_check(&one, HOLT_SECRET_DIALLER, &other, proof));
  }
  struct holt_secret_talk shifted = {.nonce = {{1}, {2}}, .hello = {text("hello "), text("ahello b")}};
  assert_false(holt_secret_check(&one, HOLT_SECRET_DIALLER, &shifted, proof));
}

/* --- Handshakes ----------------------------------------------------------------------------------- */

static void start_with(struct station *s, const char *name, const struct holt_secret *secret) {
  struct holt_node_config config = settings(name);
  config.link.secret = secret;
  start(s, name, &config);
}

static void nodes_of_one_secret_link_and_resume(void **state) {
  (void)state;
  start_with(&n0, "n0", &one);
  start_with(&n1, "n1", &one);
  dial(&n1, "n0:7000");
  emit(&n1, 1, 50);
  holt_sim_run(room, 1000);
  assert_heard(&n0, 1, 50);
  holt_sim_break(room, "n0", "n1");
  emit(&n1, 51, 60);
  holt_sim_run(room, 5000);
  assert_heard(&n0, 1, 60);
}

static void nodes_of_one_secret_that_dial_each_other_keep_one_link(void **state) {
  (void)state;
  for (int round = 0; round < 20; round++) {
    start_with(&n0, "n0", &one);
    start_with(&n1, "n1", &one);
    dial(&n1, "n0:7000");
    holt_sim_run(room, (uint64_t)round % 5);
    dial(&n0, "n1:7000");
    emit(&n0, 1, 5);
    emit(&n1, 1, 5);
    holt_sim_run(room, 5000);
    assert_int_equal(holt_sim_open_streams(room), 2);
    assert_heard(&n0, 1, 5);
    assert_heard(&n1, 1, 5);
    kill_station(&n0);
    kill_station(&n1);
  }
}

static void assert_refused(const struct holt_secret *listener, const struct holt_secret *dialler,
                           const char *here, const char *there) {
  start_with(&n0, "n0", listener);
  start_with(&n1, "n1", dialler);
  dial(&n1, "n0:7000");
  emit(&n1, 1, 3);
  holt_sim_run(room, 10000);
  assert_int_equal(n0.refusal.code, HOLT_ESECRET);
  assert_int_equal(n1.last_err.code, HOLT_ESECRET);
  assert_non_null(strstr(n0.refusal.message, here));
  assert_non_null(strstr(n1.last_err.message, there));
  assert_int_equal(n0.heard_count, 0);
  assert_int_equal(n0.notices[HOLT_PEER_INITIALIZED], 0);
  assert_int_equal(n1.notices[HOLT_PEER_INITIALIZED], 0);
  kill_station(&n0);
  kill_station(&n1);
}

static void nodes_that_do_not_share_a_secret_hear_why(void **state) {
  (void)state;
  assert_refused(&one, &two, "different secrets", "different secrets");
  assert_refused(&one, NULL, "'n1' does not prove it", "'n1' has none");
  assert_refused(NULL, &one, "'n0' does not ask for it", "'n0' does not ask for it");
}

static void another_channel_is_named_before_the_secret(void **state) {
  (void)state;
  struct holt_node_config config = settings("n1");
  config.link.channel = "other";
  config.link.secret = &two;
  start_with(&n0, "n0", &one);
  start(&n1, "n1", &config);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  assert_int_equal(n0.refusal.code, HOLT_ECHANNEL);
  assert_int_equal(n1.last_err.code, HOLT_ECHANNEL);
}

/* --- A stranger that speaks the protocol ---------------------------------------------------------- */

static void say(struct stranger *s, enum holt_wire_type type, const void *data, size_t len) {
  uint8_t header[HOLT_WIRE_HEADER];
  struct holt_frame frame = {.len = (uint32_t)len, .type = (uint8_t)type, .lane = HOLT_LANE_CONTROL};
  if (type == HOLT_WIRE_HELLO) frame.age_ms = HOLT_WIRE_REQUIRED_FEATURES;
  holt_frame_write(header, &frame);
  holt_stream_write(s->stream, header, sizeof header);
  if (len > 0) holt_stream_write(s->stream, data, len);
}

/* The body of the first message of that type; empty when none came. */
static struct holt_buf find(const struct stranger *s, enum holt_wire_type type) {
  for (size_t at = 0; at + HOLT_WIRE_HEADER <= s->got_len;) {
    struct holt_frame frame;
    assert_int_equal(holt_frame_read(s->got + at, HOLT_WIRE_FRAME_MAX, &frame, NULL), 0);
    at += HOLT_WIRE_HEADER;
    if (frame.type == type) return holt_buf(s->got + at, frame.len);
    at += frame.len;
  }
  return holt_buf(NULL, 0);
}

static struct holt_writer hello_of(const char *name, uint64_t boot) {
  struct holt_hello hello = {.version = HOLT_WIRE_VERSION,
                             .id = 5,
                             .boot = boot,
                             .connection = 7,
                             .timeout_ms = 60000,
                             .frame_max = 1 << 20,
                             .window = 1 << 20,
                             .channel = "holt"};
  struct holt_writer body = {0};
  snprintf(hello.name, sizeof hello.name, "%s", name);
  holt_hello_write(&body, &hello);
  return body;
}

static void hang_up(struct stranger *s) {
  holt_stream_close(s->stream, true);
}

static void call_on(struct stranger *s, const struct holt_writer *hello) {
  *s = (struct stranger){0};
  static unsigned strangers;
  char host[16];
  snprintf(host, sizeof host, "x%u", ++strangers);
  holt_env_dial(holt_sim_host(room, host), "n0:7000", stranger_dialled, s);
  holt_sim_run(room, 100);
  say(s, HOLT_WIRE_HELLO, hello->data, hello->len);
  holt_sim_run(room, 100);
}

static void a_proof_works_once(void **state) {
  (void)state;
  start_with(&n0, "n0", &one);
  struct holt_writer hello = hello_of("x", 6);
  struct stranger first, second;
  call_on(&first, &hello);
  struct holt_secret_talk talk = {.nonce = {{9}}};
  assert_int_equal(
      holt_challenge_read(find(&first, HOLT_WIRE_CHALLENGE), talk.nonce[HOLT_SECRET_LISTENER], NULL), 0);
  talk.hello[HOLT_SECRET_DIALLER] = holt_buf(hello.data, hello.len);
  talk.hello[HOLT_SECRET_LISTENER] = find(&first, HOLT_WIRE_HELLO);
  struct holt_wire_proof proof = {.nonce = {9}};
  holt_secret_prove(&one, HOLT_SECRET_DIALLER, &talk, proof.proof);
  struct holt_writer body = {0};
  holt_proof_write(&body, &proof);
  assert_int_equal(find(&first, HOLT_WIRE_RESUME).len, 0);
  say(&first, HOLT_WIRE_PROOF, body.data, body.len);
  holt_sim_run(room, 100);
  assert_int_not_equal(find(&first, HOLT_WIRE_RESUME).len, 0); /* it is taken */
  hang_up(&first);
  holt_sim_run(room, 100);
  call_on(&second, &hello); /* the same words again */
  say(&second, HOLT_WIRE_PROOF, body.data, body.len);
  holt_sim_run(room, 100);
  assert_int_equal(find(&second, HOLT_WIRE_RESUME).len, 0);
  assert_int_equal(find(&second, HOLT_WIRE_PROOF).len, 0);
  assert_int_equal(n0.refusal.code, HOLT_ESECRET);
  hang_up(&second);
  holt_writer_free(&body);
  holt_writer_free(&hello);
}

/* A stranger without the secret names a node that has a link: that link is not even looked at. */
static void who_has_not_proven_the_secret_disturbs_no_link(void **state) {
  (void)state;
  start_with(&n0, "n0", &one);
  start_with(&n1, "n1", &one);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  struct holt_writer hello = hello_of("n1", holt_node_boot(n1.node));
  struct stranger s;
  for (int round = 0; round < 20; round++) {
    call_on(&s, &hello);
    assert_int_equal(find(&s, HOLT_WIRE_CHALLENGE).len, HOLT_NONCE_BYTES);
    if (round % 2 == 0) say(&s, HOLT_WIRE_RESUME, (uint8_t[40]){0}, 40);
    holt_sim_run(room, 3000);
    hang_up(&s);
  }
  assert_int_equal(n0.notices[HOLT_PEER_DISCONNECT], 0);
  assert_int_equal(n1.notices[HOLT_PEER_DISCONNECT], 0);
  holt_writer_free(&hello);
}

/* A listener without the secret sends back what the dialling side says. */
static struct stranger mirror;

static void on_accept(void *arg, struct holt_stream *stream) {
  (void)arg;
  mirror = (struct stranger){.stream = stream};
  stream->on_data = stranger_data;
  stream->on_end = stranger_end;
  stream->arg = &mirror;
}

static void a_proof_that_is_sent_back_proves_nothing(void **state) {
  (void)state;
  struct holt_listener *listener;
  assert_int_equal(holt_env_listen(holt_sim_host(room, "x"), ":7000", on_accept, NULL, &listener, NULL, NULL),
                   0);
  start_with(&n1, "n1", &one);
  dial(&n1, "x:7000");
  holt_sim_run(room, 100);
  struct holt_writer hello = hello_of("x", 6);
  say(&mirror, HOLT_WIRE_HELLO, hello.data, hello.len);
  say(&mirror, HOLT_WIRE_CHALLENGE, (uint8_t[HOLT_NONCE_BYTES]){4}, HOLT_NONCE_BYTES);
  holt_sim_run(room, 100);
  struct holt_buf proof = find(&mirror, HOLT_WIRE_PROOF);
  assert_int_equal(proof.len, HOLT_NONCE_BYTES + HOLT_PROOF_BYTES);
  say(&mirror, HOLT_WIRE_PROOF, proof.data, proof.len);
  holt_sim_run(room, 100);
  assert_int_equal(n1.last_err.code, HOLT_ESECRET);
  assert_int_equal(find(&mirror, HOLT_WIRE_RESUME).len, 0);
  hang_up(&mirror);
  holt_listener_close(listener);
  holt_writer_free(&hello);
}

static void a_resume_in_place_of_the_proof_is_refused(void **state) {
  (void)state;
  struct holt_listener *listener;
  assert_int_equal(holt_env_listen(holt_sim_host(room, "x"), ":7000", on_accept, NULL, &listener, NULL, NULL),
                   0);
  start_with(&n1, "n1", &one);
  dial(&n1, "x:7000");
  holt_sim_run(room, 100);
  struct holt_writer hello = hello_of("x", 6);
  say(&mirror, HOLT_WIRE_HELLO, hello.data, hello.len);
  say(&mirror, HOLT_WIRE_CHALLENGE, (uint8_t[HOLT_NONCE_BYTES]){4}, HOLT_NONCE_BYTES);
  say(&mirror, HOLT_WIRE_RESUME, (uint8_t[40]){0}, 40);
  holt_sim_run(room, 100);
  assert_int_equal(n1.last_err.code, HOLT_ESECRET);
  assert_int_equal(n1.notices[HOLT_PEER_INITIALIZED], 0);
  hang_up(&mirror);
  holt_listener_close(listener);
  holt_writer_free(&hello);
}

/* --- A cluster that anyone may join --------------------------------------------------------------- */

static unsigned warnings;

static void on_log(void *arg, enum holt_log_level level, const char *text_of) {
  (void)arg;
  warnings += level == HOLT_LOG_WARN && strstr(text_of, "may join the cluster") != NULL;
}

static unsigned warnings_of(const char *host, const char *cluster, const struct holt_secret *secret,
                            const char *address) {
  struct holt_node_config config = settings("n0");
  struct holt_node *node;
  config.cluster.name = cluster;
  config.cluster.members = 1;
  config.link.secret = secret;
  warnings = 0;
  holt_log_set_sink(on_log, NULL);
  assert_int_equal(holt_node_new(holt_sim_host(room, host), &config, &ops, &n0, &node, NULL), 0);
  assert_int_equal(holt_node_listen(node, address, NULL, NULL), 0);
  assert_int_equal(holt_node_listen(node, "0.0.0.0:7002", NULL, NULL), 0);
  holt_log_set_sink(NULL, NULL);
  holt_node_free(node);
  return warnings;
}

static void a_cluster_without_a_secret_is_warned_of_once_outside_this_machine(void **state) {
  (void)state;
  assert_int_equal(warnings_of("a", "shop", NULL, "0.0.0.0:7001"), 1);
  assert_int_equal(warnings_of("b", "shop", &one, "0.0.0.0:7001"), 0);
  assert_int_equal(warnings_of("c", NULL, NULL, "0.0.0.0:7001"), 0);
}

#define IN_ROOM(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_short_secret_is_refused_and_not_quoted),
      cmocka_unit_test(the_key_depends_on_secret_and_channel),
      cmocka_unit_test(a_proof_is_good_for_its_side_and_its_handshake_only),
      IN_ROOM(nodes_of_one_secret_link_and_resume),
      IN_ROOM(nodes_of_one_secret_that_dial_each_other_keep_one_link),
      IN_ROOM(nodes_that_do_not_share_a_secret_hear_why),
      IN_ROOM(another_channel_is_named_before_the_secret),
      IN_ROOM(a_proof_works_once),
      IN_ROOM(who_has_not_proven_the_secret_disturbs_no_link),
      IN_ROOM(a_proof_that_is_sent_back_proves_nothing),
      IN_ROOM(a_resume_in_place_of_the_proof_is_refused),
      IN_ROOM(a_cluster_without_a_secret_is_warned_of_once_outside_this_machine),
  };
  return cmocka_run_group_tests(tests, make_keys, NULL);
}
