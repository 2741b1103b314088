/* tls.h - TLS for libmosquitto, which gets an IP address and so cannot check or send the server's name. */
#ifndef HOLT_MQTT_TLS_H
#define HOLT_MQTT_TLS_H

#include <openssl/ssl.h>
#include <stdbool.h>

struct holt__mqtt_tls {
  char name[256];    /* of the server; "" if it is an IP address */
  int verify_result; /* X509_V_OK, or why the certificate was refused */
  int alert;         /* the server's fatal alert, or 0 */
};

/* A context for one connection; the caller frees it. NULL: OpenSSL's error queue says why.
 * `tls` is borrowed while the context lives. `authority`, `bundle` (the system's authorities) and `keys` are
 * paths, or NULL. */
SSL_CTX *holt__mqtt_tls_new(struct holt__mqtt_tls *tls, const char *name, const char *authority,
                            const char *bundle, const char *keys, bool is_verified);

#endif /* HOLT_MQTT_TLS_H */
