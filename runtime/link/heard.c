/* heard.c - see heard.h. */
#include "link/heard.h"

#include "link/link_impl.h"

uint64_t holt_link_heard_ms(const struct holt_link *link) {
  return link->conn != NULL ? link->conn->heard_ms : 0;
}
