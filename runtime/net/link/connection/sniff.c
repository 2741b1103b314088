/* sniff.c - tells a holt node from other programs that may listen at an address, or connect to one. */
#include "net/link/connection/connection_impl.h"

static const struct {
  const char *begins;
  size_t len;
  const char *what;
} known[] = {
    {"HTTP", 4, "a web server (HTTP)"},          {"<htm", 4, "a web server (HTTP)"},
    {"<!DO", 4, "a web server (HTTP)"},          {"SSH-", 4, "an SSH server"},
    {"\x15\x03", 2, "a server that speaks TLS"}, {"\x16\x03", 2, "a server that speaks TLS"},
};

/* A node answers with a hello or a refusal: see holt_frame_write for the layout. */
static bool can_be_frame(const uint8_t *head, size_t len) {
  if (len >= 4 && holt_get_u32(head) > HOLT_WIRE_HELLO_MAX) return false;
  if (len > 4 && head[4] != HOLT_WIRE_HELLO && head[4] != HOLT_WIRE_REFUSE) return false;
  for (size_t i = 5; i < len && i < 8; i++)
    if (head[i] != 0) return false; /* flags, lane, reserved */
  return true;
}

int holt__sniff_answer(struct holt_buf begun, struct holt_buf more, struct holt_err *err) {
  uint8_t head[8];
  size_t len = 0;
  for (size_t i = 0; i < begun.len && len < sizeof head; i++) head[len++] = begun.data[i];
  for (size_t i = 0; i < more.len && len < sizeof head; i++) head[len++] = more.data[i];
  if (can_be_frame(head, len)) return 0;
  const char *what = "something else";
  for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
    if (memcmp(head, known[i].begins, known[i].len) == 0) what = known[i].what;
  return holt_err_set(err, HOLT_ENOTHOLT, "no node of holt answers there, but %s; is it the right port?",
                      what);
}

static bool begins_with(const uint8_t *header, const char *text) {
  return memcmp(header, text, strlen(text)) == 0;
}

static bool is_http(const uint8_t *header) {
  static const char *const methods[] = {"GET ",    "HEAD ",    "POST ",    "PUT ",   "PATCH ",
                                        "DELETE ", "OPTIONS ", "CONNECT ", "TRACE ", "PRI * HTTP/2"};
  for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++)
    if (begins_with(header, methods[i])) return true;
  return false;
}

static bool is_proxy_protocol(const uint8_t *header) {
  static const char version_2[] = "\r\n\r\n\0\r\nQUIT\n";
  return begins_with(header, "PROXY ") || memcmp(header, version_2, sizeof version_2 - 1) == 0;
}

void holt__sniff_request(const uint8_t header[HOLT_WIRE_HEADER], struct holt_err *err) {
  if (begins_with(header, "\x16\x03"))
    holt_err_set(err, HOLT_ENOTLS,
                 "the other side speaks TLS, this node does not; start this node with --keys FILE");
  else if (is_http(header))
    holt_err_set(err, HOLT_EPROTOCOL,
                 "the other side speaks HTTP, but this port is for links; use the port of --http");
  else if (is_proxy_protocol(header))
    holt_err_set(err, HOLT_EPROTOCOL,
                 "the other side speaks the PROXY protocol; turn that off in the load balancer");
}
