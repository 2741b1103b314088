/* Nodes with TLS in a simulated room: each refusal has its reason on both sides, and lets no event through.
 */
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "env/env_impl.h"
#include "net/access/authority.h"
#include "net/access/certificate.h"
#include "net/access/pem.h"
#include "net/link/connection/connection.h"
#include "net/link/stations.h"
#include "net/transport/tls_impl.h"

#define START_S 1600000000 /* the wall clock of a simulated room as it begins */
#define DAY_MS  (24ull * 3600 * 1000)

struct authority {
  struct holt_writer certificate, pair; /* the second with its private key */
};

static struct authority ours, theirs;

static struct authority new_authority(int64_t now_s) {
  struct authority a = {0};
  struct holt_writer key = {0};
  holt_authority_new(now_s, &a.certificate, &key);
  holt_write_bytes(&a.pair, a.certificate.data, a.certificate.len);
  holt_write_bytes(&a.pair, key.data, key.len);
  holt_writer_free(&key);
  return a;
}

static struct holt_buf view(const struct holt_writer *text) {
  return holt_buf(text->data, text->len);
}

/* Certificate, key and authority for a node. */
static struct holt_writer grant_keys(const struct authority *a, const struct holt_grant *grant,
                                     int64_t now_s) {
  struct holt_writer keys = {0};
  struct holt_err err = {0};
  if (holt_authority_issue(view(&a->pair), grant, now_s, &keys, &err) != 0) fail_msg("%s", err.message);
  holt_write_bytes(&keys, a->certificate.data, a->certificate.len);
  return keys;
}

static struct holt_writer keys_of(const struct authority *a, const char *name, unsigned days, int64_t now_s) {
  return grant_keys(a, &(struct holt_grant){.name = name, .days = days}, now_s);
}

static struct holt_writer keys_with_rules(const char *name, const char *rules) {
  struct holt_grant grant = {.name = name, .rules = holt_buf_text(rules), .days = 365};
  return grant_keys(&ours, &grant, START_S);
}

/* The same for a node whose name stands beside another common name. */
static struct holt_writer keys_with_dns(const char *common, const char *dns) {
  struct holt_writer issued = keys_of(&ours, common, 365, START_S), keys = {0};
  struct holt_pem pem, authority;
  char value[64], *text;
  assert_int_equal(holt_pem_read(view(&issued), &pem, NULL), 0);
  assert_int_equal(holt_pem_read(view(&ours.pair), &authority, NULL), 0);
  X509 *certificate = holt_pem_own(&pem);
  snprintf(value, sizeof value, "DNS:%s", dns);
  X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, value);
  X509_EXTENSION_free(
      X509_delete_ext(certificate, X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1)));
  assert_int_equal(X509_add_ext(certificate, extension, -1), 1);
  assert_true(X509_sign(certificate, authority.key, EVP_sha256()) > 0);
  BIO *out = BIO_new(BIO_s_mem());
  assert_int_equal(PEM_write_bio_X509(out, certificate), 1);
  assert_int_equal(PEM_write_bio_PKCS8PrivateKey(out, pem.key, NULL, NULL, 0, NULL, NULL), 1);
  long len = BIO_get_mem_data(out, &text);
  holt_write_bytes(&keys, text, (size_t)len);
  holt_write_bytes(&keys, ours.certificate.data, ours.certificate.len);
  BIO_free(out);
  X509_EXTENSION_free(extension);
  holt_pem_free(&pem);
  holt_pem_free(&authority);
  holt_writer_free(&issued);
  return keys;
}

static void serial_of(const struct holt_writer *keys, char serial[64]) {
  struct holt_certificates found;
  assert_int_equal(holt_certificates_read(view(keys), &found, NULL), 0);
  snprintf(serial, 64, "%s", found.items[0].serial);
  holt_certificates_free(&found);
}

static struct holt_node_config with_tls(const char *name, const struct holt_writer *keys) {
  struct holt_node_config config = settings(name);
  config.transport = "tls";
  config.tls.keys = view(keys);
  config.insecure = false;
  return config;
}

static void start_secure(struct station *s, const char *name, const struct authority *a) {
  struct holt_writer keys = keys_of(a, name, 365, START_S);
  struct holt_node_config config = with_tls(name, &keys);
  start(s, name, &config);
  holt_writer_free(&keys);
}

static void start_changing(struct station *s, const char *name) {
  struct holt_writer keys = keys_of(&ours, name, 365, START_S);
  struct holt_node_config config = with_tls(name, &keys);
  config.tls.accept_plain = true;
  config.insecure = true;
  start(s, name, &config);
  holt_writer_free(&keys);
}

/* n1 has dialled n0, and both have emitted: nothing arrived, and both tell the same code. */
static void assert_refused(int code, const char *words0, const char *words1) {
  emit(&n0, 1, 3);
  emit(&n1, 1, 3);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 3000);
  if (n0.refusal.code != code || strstr(n0.refusal.message, words0) == NULL)
    fail_msg("n0: %s: %s", holt_err_word(n0.refusal.code), n0.refusal.message);
  if (n1.last_err.code != code || strstr(n1.last_err.message, words1) == NULL)
    fail_msg("n1: %s: %s", holt_err_word(n1.last_err.code), n1.last_err.message);
  assert_int_equal(n0.heard_count, 0);
  assert_int_equal(n1.heard_count, 0);
  assert_false(status_of(&n1).is_up);
}

/* --- Together ------------------------------------------------------------------------------------- */

static void nodes_of_one_authority_link_and_know_each_other(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  dial(&n1, "n0:7000");
  emit(&n1, 1, 500);
  holt_sim_run(room, 3000);
  assert_heard(&n0, 1, 500);
  emit(&n0, 7, 9);
  holt_sim_run(room, 1000);
  assert_heard(&n1, 7, 9);
  const struct holt_identity *identity = holt_link_identity(holt_links_first(holt_node_links(n0.node)));
  assert_non_null(identity);
  assert_true(holt_identity_is(identity, "n1"));
}

/* With the default time-outs, where other stations have shorter ones. */
static void start_patient(struct station *s, const char *name) {
  start_secure(s, name, &ours);
  holt_node_links(s->node)->config.timeout_ms = 60000;
  holt_node_links(s->node)->config.handshake_timeout_ms = 10000;
}

/* Each of them dials n0. */
static void start_crowd(struct station *crowd, int count) {
  for (int i = 0; i < count; i++) {
    char name[16];
    snprintf(name, sizeof name, "c%d", i);
    start_patient(&crowd[i], name);
    dial(&crowd[i], "n0:7000");
  }
}

static void a_crowd_that_dials_at_once_is_let_in_a_few_at_a_time(void **state) {
  (void)state;
  enum { CROWD = 60, A_TURN = 8 };
  static struct station crowd[CROWD];
  int count = (int)sample_of(CROWD, 30);
  struct holt_limit links = {0};
  start_secure(&n0, "n0", &ours);
  start_crowd(crowd, count);
  for (int ms = 0; ms < 100; ms++) {
    uint64_t before = links.used;
    holt_sim_run(room, 1);
    holt_links_limit(holt_node_links(n0.node), HOLT_LIMIT_PEERS, &links);
    assert_in_range(links.used - before, 0, 2 * A_TURN); /* a millisecond touches two turns at most */
  }
  assert_int_equal(links.used, count);
  for (int i = 0; i < count; i++) kill_station(&crowd[i]);
}

static struct holt_tls *tls_of(const struct station *s) {
  return (struct holt_tls *)holt_node_links(s->node)->transport;
}

enum { STEP_NS = 3000000 };

/* On this clock each step of a handshake takes STEP_NS. */
static uint64_t slow_clock_ns(struct holt_env *env) {
  static uint64_t now_ns;
  (void)env;
  return now_ns += STEP_NS;
}

static void slow_handshakes_get_fewer_steps_in_a_turn(void **state) {
  (void)state;
  enum { CROWD = 20, A_TURN = 2 };
  static struct station crowd[CROWD];
  struct holt_limit links = {0};
  start_secure(&n0, "n0", &ours);
  const struct holt_env_ops *usual = n0.env->ops;
  static struct holt_env_ops slow;
  slow = *usual;
  slow.clock_ns = slow_clock_ns;
  n0.env->ops = &slow;
  start_crowd(crowd, CROWD);
  for (int ms = 0; ms < 100; ms++) {
    holt_sim_run(room, 1);
    assert_in_range(tls_of(&n0)->steps, 0, A_TURN);
  }
  holt_links_limit(holt_node_links(n0.node), HOLT_LIMIT_PEERS, &links);
  assert_int_equal(links.used, CROWD);
  n0.env->ops = usual;
  for (int i = 0; i < CROWD; i++) kill_station(&crowd[i]);
}

/* For this long, handshakes wait in the queue as they do behind a crowd. */
static void hold_handshakes(struct station *s, uint64_t duration_ms) {
  tls_of(s)->spent_ns = tls_of(s)->budget_ns;
  holt_timer_start(&tls_of(s)->next_steps, duration_ms);
}

static void a_node_keeps_its_place_in_the_queue_beyond_its_time_for_a_dial(void **state) {
  (void)state;
  start_patient(&n0, "n0");
  start_patient(&n1, "n1");
  hold_handshakes(&n0, 9000);
  holt_link_pace(holt_peer_link(dial(&n1, "n0:7000")), 500, 1000);
  holt_sim_run(room, 8900);
  assert_false(status_of(&n1).is_up);
  holt_sim_run(room, 200);
  assert_true(status_of(&n1).is_up);
  assert_int_equal(n1.notices[HOLT_PEER_CONNECT], 1);
}

static void a_node_leaves_a_queue_that_does_not_move(void **state) {
  (void)state;
  start_patient(&n0, "n0");
  start_patient(&n1, "n1");
  holt_node_links(n0.node)->config.handshake_timeout_ms = 60000;
  hold_handshakes(&n0, 60000);
  holt_link_pace(holt_peer_link(dial(&n1, "n0:7000")), 500, 1000);
  holt_sim_run(room, 12000);
  assert_int_equal(n1.notices[HOLT_PEER_CONNECT], 2);
  assert_non_null(strstr(n1.last_err.message, "handshake_timeout"));
}

static void the_newest_goes_first_when_the_queue_is_stale(void **state) {
  (void)state;
  enum { CROWD = 40 };
  static struct station crowd[CROWD];
  struct holt_limit links = {0};
  start_patient(&n0, "n0");
  start_patient(&n1, "n1");
  hold_handshakes(&n0, 7000);
  start_crowd(crowd, CROWD);
  holt_sim_run(room, 6000);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 900);
  const struct holt_conn *conn = holt__conns_next(holt_node_links(n1.node), NULL);
  while (holt_transport_tls_is_queued(holt__conn_stream(conn))) holt_sim_run(room, 1);
  assert_in_range(SSL_CTX_sess_accept(tls_of(&n0)->keys->context), 1, CROWD - 1);
  holt_sim_run(room, 100);
  holt_links_limit(holt_node_links(n0.node), HOLT_LIMIT_PEERS, &links);
  assert_int_equal(links.used, CROWD + 1);
  for (int i = 0; i < CROWD; i++) kill_station(&crowd[i]);
}

static void an_alert_tells_the_same_after_a_wait_in_the_queue(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  start_secure(&n2, "n2", &ours);
  assert_int_equal(SSL_CTX_set_ciphersuites(tls_of(&n0)->keys->context, "TLS_AES_128_CCM_SHA256"), 1);
  dial(&n1, "n0:7000");
  while (n1.last_err.code == 0) holt_sim_run(room, 10);
  struct holt_err without_wait = n1.last_err;
  hold_handshakes(&n0, 100);
  dial(&n2, "n0:7000");
  while (n2.last_err.code == 0) holt_sim_run(room, 1);
  assert_string_equal(n2.last_err.message, without_wait.message);
}

static void close_at_once(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  (void)err;
  assert_non_null(stream);
  holt_stream_close(stream, false);
  *(bool *)arg = true;
}

static void a_probe_costs_no_handshake(void **state) {
  (void)state;
  bool has_reached = false;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  struct holt_transport *transport = &tls_of(&n1)->transport;
  transport->ops->dial(transport, "n0:7000", close_at_once, &has_reached);
  holt_sim_run(room, 100);
  assert_true(has_reached);
  assert_int_equal(SSL_CTX_sess_accept(tls_of(&n0)->keys->context), 0);
}

static void large_events_pass_whole(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  for (uint64_t i = 1; i <= 5; i++) assert_int_equal(emit_sized(&n1, i, 200000 * i, NULL), 0);
  holt_sim_run(room, 5000);
  assert_heard(&n0, 1, 5);
}

static void nothing_is_lost_when_links_break(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  dial(&n1, "n0:7000");
  for (uint64_t round = 0; round < 30; round++) {
    emit(&n1, round * 20 + 1, round * 20 + 20);
    holt_sim_run(room, round % 7);
    holt_sim_break(room, "n0", "n1");
    holt_sim_run(room, 300);
  }
  holt_sim_run(room, 20000);
  assert_heard(&n0, 1, 600);
}

/* Streams that take little at a time and deliver byte by byte. */
static int setup_narrow(void **state) {
  (void)state;
  struct holt_sim_config config = {
      .seed = 5, .delay_min_us = 100, .delay_max_us = 500, .chunk_max = 7, .send_buffer = 900};
  room = holt_sim_new(&config);
  return 0;
}

static void a_slow_connection_holds_the_writer_and_loses_nothing(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  emit(&n0, 1, 100);
  emit(&n1, 1, 100);
  for (uint64_t i = 101; i <= 110; i++) {
    assert_int_equal(emit_sized(&n1, i, 3000, NULL), 0);
    assert_int_equal(emit_sized(&n0, i, 3000, NULL), 0);
    holt_sim_run(room, 20);
  }
  holt_sim_run(room, 5000);
  assert_heard(&n0, 1, 110);
  assert_heard(&n1, 1, 110);
  assert_int_equal(status_of(&n1).connects, 1);
}

/* --- Refused -------------------------------------------------------------------------------------- */

static void another_authority_is_refused(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &theirs);
  assert_refused(HOLT_EAUTHORITY, "does not know", "does not know");
}

static void an_expired_certificate_is_refused(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n1", 1, START_S);
  struct holt_node_config config = with_tls("n1", &keys);
  start_secure(&n0, "n0", &ours);
  start(&n1, "n1", &config);
  holt_writer_free(&keys);
  holt_sim_run(room, 2 * DAY_MS);
  assert_refused(HOLT_EEXPIRED, "the certificate of 'n1' has expired", "this node's certificate");
}

static void a_certificate_of_the_future_is_refused(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n1", 100, START_S + 3 * 24 * 3600);
  struct holt_node_config config = with_tls("n1", &keys);
  start_secure(&n0, "n0", &ours);
  start(&n1, "n1", &config);
  holt_writer_free(&keys);
  assert_refused(HOLT_EEXPIRED, "the certificate of 'n1' is not valid yet", "clock");
}

static void the_certificate_of_another_node_is_refused(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n2", 100, START_S);
  struct holt_node_config config = with_tls("n1", &keys);
  struct holt_err err;
  struct holt_node *node;
  struct holt_env *env = holt_sim_host(room, "n1");
  assert_int_equal(holt_node_new(env, &config, &ops, NULL, &node, &err), HOLT_EWRONGNAME);
  assert_non_null(strstr(err.message, "'n2'"));
  config.link.name = "";
  assert_int_equal(holt_node_new(env, &config, &ops, NULL, &node, &err), 0);
  assert_string_equal(holt_node_name(node), "n2");
  holt_node_free(node);
  holt_env_free(env);
  holt_writer_free(&keys);
}

static void an_instance_of_a_certificate_cannot_be_a_member(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n1", 100, START_S);
  struct holt_node_config config = with_tls("n1#2", &keys);
  struct holt_err err;
  struct holt_node *node;
  struct holt_env *env = holt_sim_host(room, "x");
  config.cluster.name = "shop";
  assert_int_equal(holt_node_new(env, &config, &ops, NULL, &node, &err), HOLT_EWRONGNAME);
  assert_non_null(strstr(err.message, "member 'n1#2' has the certificate of 'n1'"));
  holt_env_free(env);

  config = with_tls("n1#2", &keys);
  start_secure(&n0, "n0", &ours);
  start(&n1, "n1", &config);
  holt_node_links(n1.node)->config.takes_clients = true; /* as a member without that check says */
  assert_refused(HOLT_EWRONGNAME, "a certificate for its exact name", "a certificate for its exact name");
  holt_writer_free(&keys);
}

static void plain_text_to_a_port_with_tls_is_refused(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_named(&n1, "n1");
  assert_refused(HOLT_ENEEDSTLS, "TLS only", "--keys");
}

static void tls_to_a_plain_port_is_refused(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_secure(&n1, "n1", &ours);
  assert_refused(HOLT_ENOTLS, "speaks TLS", "does not speak TLS");
}

static void a_node_that_is_turned_away_at_the_door_reads_why(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n0", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys);
  config.link.max_connections = 1;
  start(&n0, "n0", &config);
  start_secure(&n1, "n1", &ours);
  start_secure(&n2, "n2", &ours);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  dial(&n2, "n0:7000");
  holt_sim_run(room, 50);
  assert_int_equal(n2.last_err.code, HOLT_ELIMIT);
  assert_non_null(strstr(n2.last_err.message, "max_connections"));
  holt_writer_free(&keys);
}

/* They cost a handshake each, so n0 tells few of them why. */
static void of_many_that_are_turned_away_some_read_a_guess(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n0", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys);
  config.link.max_connections = 1;
  start(&n0, "n0", &config);
  start_secure(&n1, "n1", &ours);
  start_secure(&n2, "n2", &ours);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  for (int i = 0; i < 11; i++) {
    char address[16];
    snprintf(address, sizeof address, "n0:%d", 7001 + i);
    assert_int_equal(holt_node_listen(n0.node, address, NULL, NULL), 0);
    dial(&n2, address);
  }
  for (int i = 0; i < 50 && n2.last_err.code != HOLT_ERESET; i++) holt_sim_run(room, 1);
  assert_int_equal(n2.last_err.code, HOLT_ERESET);
  assert_non_null(strstr(n2.last_err.message, "it may have too many"));
  holt_writer_free(&keys);
}

/* A program that has keys for "x" and says hello as somebody of its choice. n0 refuses it: returns why. */
static void say_hello_with_tls(const char *name, uint16_t version, struct holt_reason *reason) {
  struct holt_writer keys = keys_of(&ours, "x", 365, START_S);
  struct holt_tls_config config = {.keys = view(&keys)};
  struct holt_env *env = holt_sim_host(room, "x");
  struct holt_transport *tls;
  assert_int_equal(holt_transport_tls(env, &config, &tls, NULL), 0);
  memset(&xs[0], 0, sizeof xs[0]);
  tls->ops->dial(tls, "n0:7000", stranger_dialled, &xs[0]);
  holt_sim_run(room, 50);
  struct holt_hello hello = {.version = version,
                             .id = 5,
                             .boot = 6,
                             .connection = 7,
                             .timeout_ms = 60000,
                             .frame_max = 1 << 20,
                             .window = 1 << 20,
                             .channel = "holt"};
  struct holt_writer body = {0};
  snprintf(hello.name, sizeof hello.name, "%s", name);
  holt_hello_write(&body, &hello);
  put_x(0, HOLT_WIRE_HELLO, HOLT_LANE_CONTROL, body.data, body.len);
  holt_sim_run(room, 100);

  const uint8_t *at = xs[0].got, *end = at + xs[0].got_len;
  struct holt_frame frame = {0};
  while (at < end && frame.type != HOLT_WIRE_REFUSE) { /* its own hello may come first */
    assert_int_equal(holt_frame_read(at, 1000, &frame, NULL), 0);
    assert_int_equal(frame.lane, HOLT_LANE_CONTROL);
    at += HOLT_WIRE_HEADER + frame.len;
  }
  assert_ptr_equal(at, end);
  assert_int_equal(frame.type, HOLT_WIRE_REFUSE);
  assert_int_equal(holt_reason_read(holt_buf(end - frame.len, frame.len), reason, NULL), 0);
  assert_int_equal(xs[0].ended, HOLT_EEOF);
  holt_stream_close(xs[0].stream, true);
  holt_transport_free(tls);
  holt_env_free(env);
  holt_writer_free(&body);
  holt_writer_free(&keys);
}

static void a_certificate_is_good_for_its_own_name_only(void **state) {
  (void)state;
  struct holt_reason reason;
  start_secure(&n0, "n0", &ours);
  emit(&n0, 1, 3);
  say_hello_with_tls("n1", 1, &reason);
  assert_string_equal(reason.word, "wrong_name");
  assert_non_null(strstr(reason.text, "node 'n1' came with the certificate of 'x'"));
  assert_int_equal(n0.refusal.code, HOLT_EWRONGNAME);
}

static void a_newer_version_is_refused_with_tls_as_without(void **state) {
  (void)state;
  struct holt_reason reason;
  start_secure(&n0, "n0", &ours);
  emit(&n0, 1, 3);
  say_hello_with_tls("x", 2, &reason);
  assert_string_equal(reason.word, "wrong_version");
  assert_int_equal(n0.refusal.code, HOLT_EVERSION);
}

/* --- Keys that change ----------------------------------------------------------------------------- */

/* n0 has `keys`, and gets a list that revokes those of n1. */
static void revoke_at_n0(struct holt_writer *keys, const struct holt_writer *n1_keys) {
  char serial[64];
  struct holt_err err = {0};
  serial_of(n1_keys, serial);
  struct holt_revocation revoked = {.serial = serial, .at_s = START_S};
  if (holt_authority_revoke(view(&ours.pair), &revoked, 1, 1, START_S, keys, &err) != 0)
    fail_msg("%s", err.message);
  if (holt_node_renew_keys(n0.node, view(keys), &err) != 0) fail_msg("%s", err.message);
}

static void revoking_a_certificate_ends_its_link(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n0", 365, START_S), n1_keys = keys_of(&ours, "n1", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys), n1_config = with_tls("n1", &n1_keys);
  start(&n0, "n0", &config);
  start(&n1, "n1", &n1_config);
  start_secure(&n2, "n2", &ours);
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  assert_true(status_of(&n1).is_up);

  revoke_at_n0(&keys, &n1_keys);
  holt_sim_run(room, 3000);
  assert_false(status_of(&n1).is_up);
  assert_int_equal(n1.last_err.code, HOLT_EREVOKED);
  assert_true(status_of(&n2).is_up);
  assert_int_equal(status_of(&n2).connects, 1);
  assert_int_equal(n0.refusal.code, HOLT_EREVOKED);
  holt_writer_free(&keys);
  holt_writer_free(&n1_keys);
}

static void revoking_a_certificate_ends_its_handshake(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n0", 365, START_S), n1_keys = keys_of(&ours, "n1", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys), n1_config = with_tls("n1", &n1_keys);
  start(&n0, "n0", &config);
  start(&n1, "n1", &n1_config);
  dial(&n1, "n0:7000");
  while (holt_sim_open_streams(room) < 2) holt_sim_step(room);
  holt_sim_cut(room, "n0", "n1", true);
  holt_sim_run(room, 20);
  revoke_at_n0(&keys, &n1_keys);
  holt_sim_cut(room, "n0", "n1", false);
  holt_sim_run(room, 3000);
  assert_false(status_of(&n1).is_up);
  assert_int_equal(n1.last_err.code, HOLT_EREVOKED);
  holt_writer_free(&keys);
  holt_writer_free(&n1_keys);
}

static void a_node_whose_own_certificate_has_expired_takes_revocations(void **state) {
  (void)state;
  uint64_t left_ms = sample_of(DAY_MS, 300000); /* The certificate of n0 expires after this time. */
  int64_t issued_s = START_S - (int64_t)(DAY_MS - left_ms) / 1000;
  struct holt_writer keys = keys_of(&ours, "n0", 1, issued_s), n1_keys = keys_of(&ours, "n1", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys), n1_config = with_tls("n1", &n1_keys);
  start(&n0, "n0", &config);
  start(&n1, "n1", &n1_config);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 2 * left_ms);
  assert_true(status_of(&n1).is_up);
  revoke_at_n0(&keys, &n1_keys);
  holt_sim_run(room, 1000);
  assert_false(status_of(&n1).is_up);
  holt_writer_free(&keys);
  holt_writer_free(&n1_keys);
}

static void renewed_keys_serve_new_connections_and_leave_links_alone(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  struct holt_writer renewed = keys_of(&ours, "n0", 1000, START_S), wrong = keys_of(&ours, "n5", 9, START_S);
  struct holt_err err;
  assert_int_equal(holt_node_renew_keys(n0.node, holt_buf_text("no keys"), &err), HOLT_EINVAL);
  assert_int_equal(holt_node_renew_keys(n0.node, view(&wrong), &err), HOLT_EWRONGNAME);
  assert_int_equal(holt_node_renew_keys(n0.node, view(&renewed), &err), 0);
  holt_sim_run(room, 1000);
  assert_int_equal(status_of(&n1).connects, 1);
  int64_t before_s = holt_link_identity(holt_links_first(holt_node_links(n1.node)))->until_s;
  holt_sim_break(room, "n0", "n1");
  holt_sim_run(room, 3000);
  assert_true(status_of(&n1).is_up);
  assert_true(holt_link_identity(holt_links_first(holt_node_links(n1.node)))->until_s > before_s);
  holt_writer_free(&renewed);
  holt_writer_free(&wrong);
}

static void new_rules_of_a_node_apply_at_once_and_cost_no_event(void **state) {
  (void)state;
  start_secure(&n0, "n0", &ours);
  start_secure(&n1, "n1", &ours);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  emit(&n1, 1, 3);
  holt_sim_run(room, 1000);
  struct holt_writer keys = keys_with_rules("n1", "deny emit t");
  struct holt_err err;
  emit(&n0, 1, 100);
  assert_int_equal(holt_node_renew_keys(n1.node, view(&keys), &err), 0);
  emit(&n0, 101, 200);
  holt_sim_run(room, 3000);
  emit(&n1, 4, 6);
  holt_sim_run(room, 1000);
  assert_heard(&n1, 1, 200);
  assert_heard(&n0, 1, 3);
  assert_int_equal(status_of(&n1).connects, 2);
  holt_writer_free(&keys);
}

static void renewed_keys_must_be_for_the_name_of_the_node(void **state) {
  (void)state;
  struct holt_writer keys = keys_with_dns("machine", "n0"), wrong = keys_of(&ours, "machine", 365, START_S);
  struct holt_writer right = keys_of(&ours, "n0", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys);
  struct holt_err err = {0};
  start(&n0, "n0", &config);
  assert_int_equal(holt_node_renew_keys(n0.node, view(&wrong), &err), HOLT_EWRONGNAME);
  assert_non_null(strstr(err.message, "'n0'"));
  assert_int_equal(holt_node_renew_keys(n0.node, view(&right), &err), 0);
  holt_writer_free(&keys);
  holt_writer_free(&wrong);
  holt_writer_free(&right);
}

/* --- From plain to TLS ---------------------------------------------------------------------------- */

static void nodes_that_change_over_link_with_every_kind(void **state) {
  (void)state;
  start_changing(&n0, "n0");
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  emit(&n1, 1, 20);
  holt_sim_run(room, 1000);
  assert_heard(&n0, 1, 20);
  start_changing(&n2, "n2");
  dial(&n2, "n1:7000"); /* which has no TLS */
  emit(&n2, 21, 40);
  holt_sim_run(room, 1000);
  assert_heard(&n1, 21, 40);
  assert_null(holt_link_identity(holt_links_first(holt_node_links(n2.node))));
  kill_station(&n1);
  start_secure(&n1, "n1", &ours);
  emit(&n2, 41, 60);
  holt_sim_run(room, 10000);
  assert_heard(&n1, 41, 60);
  assert_non_null(holt_link_identity(holt_links_first(holt_node_links(n2.node))));
}

static void accepting_plain_links_outside_this_machine_needs_a_word(void **state) {
  (void)state;
  struct holt_writer keys = keys_of(&ours, "n0", 365, START_S);
  struct holt_node_config config = with_tls("n0", &keys);
  struct holt_err err;
  start(&n0, "n0", &config);
  assert_int_equal(holt_node_listen(n0.node, "0.0.0.0:7001", NULL, &err), 0);
  config = with_tls("n0", &keys);
  config.tls.accept_plain = true;
  start(&n1, "n1", &config);
  assert_int_equal(holt_node_listen(n1.node, "0.0.0.0:7001", NULL, &err), HOLT_EINSECURE);
  assert_non_null(strstr(err.message, "accept_plain"));
  holt_writer_free(&keys);
}

int main(void) {
  ours = new_authority(START_S);
  theirs = new_authority(START_S);
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
  const struct CMUnitTest tests[] = {
      T(nodes_of_one_authority_link_and_know_each_other),
      T(a_crowd_that_dials_at_once_is_let_in_a_few_at_a_time),
      T(slow_handshakes_get_fewer_steps_in_a_turn),
      T(a_node_keeps_its_place_in_the_queue_beyond_its_time_for_a_dial),
      T(a_node_leaves_a_queue_that_does_not_move),
      T(an_alert_tells_the_same_after_a_wait_in_the_queue),
      T(the_newest_goes_first_when_the_queue_is_stale),
      T(a_probe_costs_no_handshake),
      T(large_events_pass_whole),
      T(nothing_is_lost_when_links_break),
      cmocka_unit_test_setup_teardown(a_slow_connection_holds_the_writer_and_loses_nothing, setup_narrow,
                                      teardown),
      T(another_authority_is_refused),
      T(an_expired_certificate_is_refused),
      T(a_certificate_of_the_future_is_refused),
      T(the_certificate_of_another_node_is_refused),
      T(an_instance_of_a_certificate_cannot_be_a_member),
      T(plain_text_to_a_port_with_tls_is_refused),
      T(tls_to_a_plain_port_is_refused),
      T(a_node_that_is_turned_away_at_the_door_reads_why),
      T(of_many_that_are_turned_away_some_read_a_guess),
      T(a_certificate_is_good_for_its_own_name_only),
      T(a_newer_version_is_refused_with_tls_as_without),
      T(revoking_a_certificate_ends_its_link),
      T(revoking_a_certificate_ends_its_handshake),
      T(a_node_whose_own_certificate_has_expired_takes_revocations),
      T(renewed_keys_serve_new_connections_and_leave_links_alone),
      T(new_rules_of_a_node_apply_at_once_and_cost_no_event),
      T(renewed_keys_must_be_for_the_name_of_the_node),
      T(nodes_that_change_over_link_with_every_kind),
      T(accepting_plain_links_outside_this_machine_needs_a_word),
  };
  int rc = cmocka_run_group_tests(tests, NULL, NULL);
  struct holt_writer *texts[] = {&ours.certificate, &ours.pair, &theirs.certificate, &theirs.pair};
  for (size_t i = 0; i < 4; i++) holt_writer_free(texts[i]);
  return rc;
}
