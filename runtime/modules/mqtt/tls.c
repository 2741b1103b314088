#include "mqtt/tls.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>

static struct holt__mqtt_tls *tls_of(const SSL *ssl) {
  return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
}

/* libmosquitto has set the address as the server's name; the ClientHello is not written yet. */
static void on_state(const SSL *ssl, int where, int value) {
  char *name = tls_of(ssl)->name;
  union {
    const SSL *given;
    SSL *own;
  } view = {.given = ssl};
  if ((where & SSL_CB_READ_ALERT) == SSL_CB_READ_ALERT && value >> 8 == SSL3_AL_FATAL)
    tls_of(ssl)->alert = value & 0xFF;
  if (name[0] == '\0') name = NULL;
  if (where & SSL_CB_HANDSHAKE_START) (void)SSL_set_tlsext_host_name(view.own, name);
}

static int on_verify(int is_good, X509_STORE_CTX *store) {
  const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
  if (!is_good) tls_of(ssl)->verify_result = X509_STORE_CTX_get_error(store);
  return is_good;
}

/* They are read once: that takes tens of milliseconds. */
static bool use_system_authorities(SSL_CTX *context, const char *bundle) {
  static X509_STORE *store;
  if (store == NULL) {
    store = X509_STORE_new();
    if (store == NULL || X509_STORE_set_default_paths(store) != 1) return false;
    if (bundle != NULL && X509_STORE_load_file(store, bundle) != 1) ERR_clear_error();
  }
  SSL_CTX_set1_cert_store(context, store);
  return true;
}

static bool use_keys(SSL_CTX *context, const char *keys) {
  static char no_passphrase[] = ""; /* without one OpenSSL asks at the terminal */
  SSL_CTX_set_default_passwd_cb_userdata(context, no_passphrase);
  return SSL_CTX_use_certificate_chain_file(context, keys) == 1 &&
         SSL_CTX_use_PrivateKey_file(context, keys, SSL_FILETYPE_PEM) == 1;
}

SSL_CTX *holt__mqtt_tls_new(struct holt__mqtt_tls *tls, const char *name, const char *authority,
                            const char *bundle, const char *keys, bool is_verified) {
  SSL_CTX *context = SSL_CTX_new(TLS_client_method());
  if (context == NULL) return NULL;
  X509_VERIFY_PARAM *checks = SSL_CTX_get0_param(context);
  bool is_address = X509_VERIFY_PARAM_set1_ip_asc(checks, name) == 1;
  ERR_clear_error();
  snprintf(tls->name, sizeof tls->name, "%s", is_address ? "" : name);
  X509_VERIFY_PARAM_set_hostflags(checks, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  SSL_CTX_set_info_callback(context, on_state);
  bool ok = name[0] != '\0' && (is_address || X509_VERIFY_PARAM_set1_host(checks, name, 0) == 1) &&
            SSL_CTX_set_app_data(context, tls) == 1 &&
            SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1 &&
            (keys == NULL || use_keys(context, keys));
  if (ok && is_verified) {
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, on_verify);
    ok = authority != NULL ? SSL_CTX_load_verify_locations(context, authority, NULL) == 1
                           : use_system_authorities(context, bundle);
  }
  if (ok) return context;
  SSL_CTX_free(context);
  return NULL;
}
