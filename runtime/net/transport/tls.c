/* tls.c - the transport TLS: each stream of its carrier gets a TLS stream around it, and that is handed over.
 */
#include "net/transport/tls.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/transport/tls_impl.h"

/* A listener, or a dial: around that of the carrier. */
struct tls_handle {
  struct holt_transport_handle handle;
  struct holt_transport_handle *inner;
  struct holt_tls *tls;
  char *address; /* of a dial */
  holt_accept_cb accept_cb;
  holt_dial_cb dial_cb;
  void *arg;
};

static void handle_free(struct tls_handle *h) {
  free(h->address);
  free(h);
}

static void handle_close(struct holt_transport_handle *handle) {
  struct tls_handle *h = (struct tls_handle *)handle;
  h->inner->close(h->inner);
  handle_free(h);
}

static uint64_t handle_tried_ms(const struct holt_transport_handle *handle) {
  const struct holt_transport_handle *inner = ((const struct tls_handle *)handle)->inner;
  return inner->tried_ms(inner);
}

static void on_accept(void *arg, struct holt_stream *stream) {
  struct tls_handle *h = arg;
  h->accept_cb(h->arg, holt__tls_stream_new(h->tls, stream, NULL));
}

static int tls_listen(struct holt_transport *transport, const char *address, holt_accept_cb cb, void *arg,
                      struct holt_transport_handle **out, char actual[128], struct holt_err *err) {
  struct holt_tls *tls = (struct holt_tls *)transport;
  struct tls_handle *h = holt_alloc(sizeof *h);
  *h = (struct tls_handle){.handle.close = handle_close, .tls = tls, .accept_cb = cb, .arg = arg};
  int rc = tls->carrier->ops->listen(tls->carrier, address, on_accept, h, &h->inner, actual, err);
  if (rc != 0) {
    handle_free(h);
    return rc;
  }
  *out = &h->handle;
  return 0;
}

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct tls_handle *h = arg;
  holt_dial_cb cb = h->dial_cb;
  void *cb_arg = h->arg;
  struct holt_stream *secured = stream == NULL ? NULL : holt__tls_stream_new(h->tls, stream, h->address);
  handle_free(h);
  cb(cb_arg, secured, err);
}

static struct holt_transport_handle *tls_dial(struct holt_transport *transport, const char *address,
                                              holt_dial_cb cb, void *arg) {
  struct holt_tls *tls = (struct holt_tls *)transport;
  struct tls_handle *h = holt_alloc(sizeof *h);
  *h = (struct tls_handle){
      .handle.close = handle_close, .tls = tls, .address = holt_strdup(address), .dial_cb = cb, .arg = arg};
  h->inner = tls->carrier->ops->dial(tls->carrier, address, on_dialled, h);
  if (h->inner->tried_ms != NULL) h->handle.tried_ms = handle_tried_ms;
  return &h->handle;
}

static bool is_safe(const struct holt_transport *transport, const char *address) {
  const struct holt_tls *tls = (const struct holt_tls *)transport;
  return !tls->accept_plain || tls->carrier->ops->is_safe(tls->carrier, address);
}

static void tls_free(struct holt_transport *transport) {
  struct holt_tls *tls = (struct holt_tls *)transport;
  holt__tls_streams_free(tls);
  holt_transport_free(tls->carrier);
  holt__tls_keys_free(tls->keys);
  holt_writer_free(&tls->out);
  BIO_meth_free(tls->method);
  free(tls);
}

static const struct holt_transport_ops tls_ops = {
    .name = "tls", .listen = tls_listen, .dial = tls_dial, .is_safe = is_safe, .free = tls_free};

static int64_t now_s(struct holt_env *env) {
  return (int64_t)holt_env_wall_s(env);
}

static struct holt_tls *tls_new(struct holt_env *env, struct holt_tls_keys *keys,
                                struct holt_transport *carrier) {
  struct holt_tls *tls = holt_alloc(sizeof *tls);
  tls->transport = (struct holt_transport){.ops = &tls->ops, .env = env};
  tls->carrier = carrier != NULL ? carrier : holt_transport_tcp(env);
  tls->ops = tls_ops;
  tls->ops.has_host_names = tls->carrier->ops->has_host_names;
  tls->keys = keys;
  tls->method = holt__tls_bio_method();
  holt__tls_streams_init(tls, env);
  return tls;
}

int holt_transport_tls(struct holt_env *env, const struct holt_tls_config *config,
                       struct holt_transport **out, struct holt_err *err) {
  struct holt_tls_keys *keys = NULL;
  int rc = holt__tls_keys_new(config->keys, config->is_web, &keys, err);
  if (rc == 0) rc = holt__tls_keys_check_revoked(keys, err);
  if (rc != 0) {
    holt__tls_keys_free(keys);
    if (config->from != NULL) holt_err_prefix(err, "%s", config->from);
    return rc;
  }
  struct holt_tls *tls = tls_new(env, keys, config->carrier);
  tls->accept_plain = config->accept_plain;
  tls->is_web = config->is_web;
  *out = &tls->transport;
  return 0;
}

int holt_transport_tls_for_sockets(struct holt_env *env, const struct holt_tls_socket_config *config,
                                   struct holt_transport **out, struct holt_err *err) {
  struct holt_tls_keys *keys = NULL;
  int rc = holt__tls_keys_for_sockets(config, &keys, err);
  if (rc != 0) return rc;
  struct holt_tls *tls = tls_new(env, keys, NULL);
  tls->is_for_sockets = true;
  *out = &tls->transport;
  return 0;
}

struct holt_stream *holt_transport_tls_start(struct holt_transport *transport, struct holt_stream *stream,
                                             const char *name) {
  struct holt_tls *tls = (struct holt_tls *)transport;
  HOLT_ASSERT(tls->is_for_sockets);
  return holt__tls_stream_new(tls, stream, name);
}

int holt_transport_tls_renew(struct holt_transport *transport, const char *name, struct holt_buf text,
                             struct holt_err *err) {
  struct holt_tls *tls = (struct holt_tls *)transport;
  HOLT_ASSERT(transport->ops->free == tls_free);
  struct holt_tls_keys *keys = NULL;
  int rc = holt__tls_keys_new(text, tls->is_web, &keys, err);
  if (rc == 0 && !tls->is_web && !holt_identity_is(keys->identity, name))
    rc = holt_err_set(err, HOLT_EWRONGNAME, "the certificate is for '%s', and this node is '%s'",
                      keys->identity->names, name);
  /* With the same certificate as before only the trust in others has changed, which counts at any time. */
  bool is_same = rc == 0 && X509_cmp(SSL_CTX_get0_certificate(keys->context),
                                     SSL_CTX_get0_certificate(tls->keys->context)) == 0;
  if (rc == 0 && !is_same) rc = holt_tls_check_dates(keys->identity, now_s(transport->env), err);
  if (rc == 0 && !is_same) rc = holt__tls_keys_check_revoked(keys, err);
  if (rc != 0) {
    holt__tls_keys_free(keys);
    return rc;
  }
  bool has_new_rules = !holt__tls_has_same_rules(keys, tls->keys);
  holt__tls_keys_free(tls->keys);
  tls->keys = keys;
  if (!tls->is_web) holt__tls_streams_judge(tls, has_new_rules);
  return 0;
}

struct holt_stream *holt_transport_tls_accept(struct holt_transport *transport, struct holt_stream *stream) {
  HOLT_ASSERT(transport->ops->free == tls_free);
  return holt__tls_stream_new((struct holt_tls *)transport, stream, NULL);
}

const struct holt_identity *holt_transport_tls_identity(const struct holt_transport *transport) {
  HOLT_ASSERT(transport->ops->free == tls_free);
  return ((const struct holt_tls *)transport)->keys->identity;
}
