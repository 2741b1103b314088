/* authentication.c - both sides prove that they know the secret, before either takes the other.
 *
 * - The dialling side says hello. The listener answers hello and challenge, and decides nothing yet.
 * - The dialling side sends its proof. The listener checks it, sends its own and goes on as without a secret.
 * - The dialling side checks that proof and goes on.
 * - A side without a secret, or with another one: refused, with a sentence that says which. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/handshake/handshake_impl.h"

#define HOW_TO "(cluster.secret, --secret-file or HOLT_SECRET)"

static enum holt_secret_role own_role(const struct holt__handshake *handshake) {
  return handshake->peer != NULL ? HOLT_SECRET_DIALLER : HOLT_SECRET_LISTENER;
}

static enum holt_secret_role other_role(const struct holt__handshake *handshake) {
  return handshake->peer != NULL ? HOLT_SECRET_LISTENER : HOLT_SECRET_DIALLER;
}

static void draw(struct holt_env *env, uint8_t nonce[HOLT_NONCE_BYTES]) {
  for (size_t i = 0; i < HOLT_NONCE_BYTES; i += 8) holt_put_u64(nonce + i, holt_env_random(env));
}

void holt__auth_note_hello(struct holt__handshake *handshake, bool is_own, struct holt_buf body) {
  struct holt_links *links = handshake->links;
  if (links->config.secret == NULL) return;
  if (handshake->auth == NULL) {
    handshake->auth = holt_alloc(sizeof *handshake->auth);
    draw(links->env, handshake->auth->talk.nonce[own_role(handshake)]);
  }
  enum holt_secret_role role = is_own ? own_role(handshake) : other_role(handshake);
  struct holt_writer *hello = &handshake->auth->hello[role];
  HOLT_ASSERT(hello->len == 0);
  holt_write_bytes(hello, body.data, body.len);
  handshake->auth->talk.hello[role] = holt_buf(hello->data, hello->len);
}

void holt__auth_free(struct holt__handshake *handshake) {
  if (handshake->auth == NULL) return;
  for (int side = 0; side < 2; side++) holt_writer_free(&handshake->auth->hello[side]);
  free(handshake->auth);
  handshake->auth = NULL;
}

void holt__auth_challenge(struct holt__handshake *handshake) {
  struct holt_writer body = {0};
  holt_challenge_write(&body, handshake->auth->talk.nonce[HOLT_SECRET_LISTENER]);
  holt__conn_control(handshake->conn, HOLT_WIRE_CHALLENGE, &body);
  holt_writer_free(&body);
}

static void send_proof(struct holt__handshake *handshake) {
  const struct holt_secret_talk *talk = &handshake->auth->talk;
  struct holt_wire_proof proof;
  memcpy(proof.nonce, talk->nonce[own_role(handshake)], sizeof proof.nonce);
  holt_secret_prove(handshake->links->config.secret, own_role(handshake), talk, proof.proof);
  struct holt_writer body = {0};
  holt_proof_write(&body, &proof);
  holt__conn_control(handshake->conn, HOLT_WIRE_PROOF, &body);
  holt_writer_free(&body);
}

void holt__auth_on_challenge(struct holt__handshake *handshake, struct holt_buf body) {
  struct holt_err err;
  if (handshake->auth == NULL) {
    holt_err_set(&err, HOLT_ESECRET,
                 "node '%s' asks for a secret, and node '%s' has none; give it the same one " HOW_TO,
                 handshake->greeting->hello.name, handshake->links->config.name);
    holt__handshake_refuse(handshake, &err);
    return;
  }
  if (holt_challenge_read(body, handshake->auth->talk.nonce[HOLT_SECRET_LISTENER], &err) != 0) {
    holt__handshake_refuse(handshake, &err);
    return;
  }
  handshake->auth->is_challenged = true;
  send_proof(handshake);
}

void holt__auth_on_proof(struct holt__handshake *handshake, struct holt_buf body) {
  struct holt_secret_talk *talk = &handshake->auth->talk;
  enum holt_secret_role role = other_role(handshake);
  struct holt_wire_proof proof;
  struct holt_err err;
  if (holt_proof_read(body, &proof, &err) != 0) {
    holt__handshake_refuse(handshake, &err);
    return;
  }
  /* The listener's random bytes came with its challenge: those count. */
  if (role == HOLT_SECRET_DIALLER) memcpy(talk->nonce[role], proof.nonce, sizeof proof.nonce);
  if (!holt_secret_check(handshake->links->config.secret, role, talk, proof.proof)) {
    holt_err_set(&err, HOLT_ESECRET,
                 "node '%s' and node '%s' have different secrets; give both the same one " HOW_TO,
                 handshake->links->config.name, handshake->greeting->hello.name);
    holt__handshake_refuse(handshake, &err);
    return;
  }
  if (role == HOLT_SECRET_DIALLER) send_proof(handshake);
  holt__auth_free(handshake);
  holt__handshake_decide(handshake);
}

void holt__auth_unproven(const struct holt__handshake *handshake, struct holt_err *err) {
  static const char why[] = "it has none; give both the same " HOW_TO;
  if (handshake->peer != NULL)
    holt_err_set(err, HOLT_ESECRET, "node '%s' has a secret, and node '%s' does not ask for it: %s",
                 handshake->links->config.name, handshake->greeting->hello.name, why);
  else
    holt_err_set(err, HOLT_ESECRET, "node '%s' asks for a secret, and node '%s' does not prove it: %s",
                 handshake->links->config.name, handshake->greeting->hello.name, why);
}
