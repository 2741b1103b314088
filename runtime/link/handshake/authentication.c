/* proof.c - both sides prove that they know the secret, before either takes the other.
 *
 * - the dialling side says hello; the listener answers hello and challenge, and judges nothing yet.
 * - the dialling side sends its proof, the listener checks it, sends its own and goes on as without a secret.
 * - the dialling side checks that proof and goes on.
 * - a side without a secret, another secret, an older release: refused, with a sentence that says which. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "link/link_impl.h"

#define HOW_TO "(cluster.secret, --secret-file or HOLT_SECRET)"

bool holt_links_has_secret(const struct holt_links *links) {
  return links->config.secret != NULL;
}

static enum holt_secret_role own_role(const struct holt_conn *conn) {
  return conn->peer != NULL ? HOLT_SECRET_DIALLER : HOLT_SECRET_LISTENER;
}

static enum holt_secret_role other_role(const struct holt_conn *conn) {
  return conn->peer != NULL ? HOLT_SECRET_LISTENER : HOLT_SECRET_DIALLER;
}

static void draw(struct holt_env *env, uint8_t nonce[HOLT_NONCE_BYTES]) {
  for (size_t i = 0; i < HOLT_NONCE_BYTES; i += 8) holt_put_u64(nonce + i, holt_env_random(env));
}

void holt__conn_note_hello(struct holt_conn *conn, bool is_own, struct holt_buf body) {
  struct holt_links *links = conn->links;
  if (links->config.secret == NULL) return;
  if (conn->proving == NULL) {
    conn->proving = holt_alloc(sizeof *conn->proving);
    draw(links->env, conn->proving->talk.nonce[own_role(conn)]);
  }
  enum holt_secret_role role = is_own ? own_role(conn) : other_role(conn);
  struct holt_writer *hello = &conn->proving->hello[role];
  HOLT_ASSERT(hello->len == 0);
  holt_write_bytes(hello, body.data, body.len);
  conn->proving->talk.hello[role] = holt_buf(hello->data, hello->len);
}

void holt__conn_end_proving(struct holt_conn *conn) {
  if (conn->proving == NULL) return;
  for (int side = 0; side < 2; side++) holt_writer_free(&conn->proving->hello[side]);
  free(conn->proving);
  conn->proving = NULL;
}

void holt__conn_challenge(struct holt_conn *conn) {
  struct holt_writer body = {0};
  holt_challenge_write(&body, conn->proving->talk.nonce[HOLT_SECRET_LISTENER]);
  holt__conn_control(conn, HOLT_WIRE_CHALLENGE, &body);
  holt_writer_free(&body);
}

static void send_proof(struct holt_conn *conn) {
  const struct holt_secret_talk *talk = &conn->proving->talk;
  struct holt_wire_proof proof;
  memcpy(proof.nonce, talk->nonce[own_role(conn)], sizeof proof.nonce);
  holt_secret_prove(conn->links->config.secret, own_role(conn), talk, proof.proof);
  struct holt_writer body = {0};
  holt_proof_write(&body, &proof);
  holt__conn_control(conn, HOLT_WIRE_PROOF, &body);
  holt_writer_free(&body);
}

void holt__conn_on_challenge(struct holt_conn *conn, struct holt_buf body) {
  struct holt_err err;
  if (conn->proving == NULL) {
    holt_err_set(&err, HOLT_ESECRET,
                 "node '%s' asks for a secret, and node '%s' has none; give it the same one " HOW_TO,
                 conn->hello.name, conn->links->config.name);
    holt__conn_refuse(conn, &err);
    return;
  }
  if (holt_challenge_read(body, conn->proving->talk.nonce[HOLT_SECRET_LISTENER], &err) != 0) {
    holt__conn_refuse(conn, &err);
    return;
  }
  conn->proving->is_challenged = true;
  send_proof(conn);
}

void holt__conn_on_proof(struct holt_conn *conn, struct holt_buf body) {
  struct holt_secret_talk *talk = &conn->proving->talk;
  enum holt_secret_role role = other_role(conn);
  struct holt_wire_proof proof;
  struct holt_err err;
  if (holt_proof_read(body, &proof, &err) != 0) {
    holt__conn_refuse(conn, &err);
    return;
  }
  /* The listener's random bytes came with its challenge: those count. */
  if (role == HOLT_SECRET_DIALLER) memcpy(talk->nonce[role], proof.nonce, sizeof proof.nonce);
  if (!holt_secret_check(conn->links->config.secret, role, talk, proof.proof)) {
    holt_err_set(&err, HOLT_ESECRET,
                 "node '%s' and node '%s' have different secrets; give both the same one " HOW_TO,
                 conn->links->config.name, conn->hello.name);
    holt__conn_refuse(conn, &err);
    return;
  }
  if (role == HOLT_SECRET_DIALLER) send_proof(conn);
  holt__conn_end_proving(conn);
  holt__conn_greet(conn);
}

void holt__conn_unproven(const struct holt_conn *conn, struct holt_err *err) {
  static const char why[] =
      "it has none, or its release of holt knows no secrets; give both the same " HOW_TO;
  if (conn->peer != NULL)
    holt_err_set(err, HOLT_ESECRET, "node '%s' has a secret, and node '%s' does not ask for it: %s",
                 conn->links->config.name, conn->hello.name, why);
  else
    holt_err_set(err, HOLT_ESECRET, "node '%s' asks for a secret, and node '%s' does not prove it: %s",
                 conn->links->config.name, conn->hello.name, why);
}
