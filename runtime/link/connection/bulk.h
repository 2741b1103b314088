/* bulk.h - the messages of a connection that wait their turn: the numbered lanes and holt_link_post_in_turn.
 * bulk.c sends them, pieces.c receives. */
#ifndef HOLT_LINK_BULK_H
#define HOLT_LINK_BULK_H

#include "link/connection/flight.h"
#include "link/resend/msg.h"

struct holt_conn;

/* The two sides take turns, and each has at most one frame under way in pieces. */
enum holt_bulk_side { HOLT_BULK_RAFT, HOLT_BULK_NUMBERED, HOLT_BULK_SIDES };

/* A frame that goes out in pieces. */
struct holt_cut {
  struct holt_msg *msg; /* one reference; NULL: none */
  uint8_t lane;
  uint32_t sent; /* bytes of its body */
};

/* Zero-initialised: frames go whole, and there is no window. */
struct holt_bulk {
  bool is_cutting; /* holt_link_use_pieces */
  enum holt_bulk_side turn;
  struct holt_ring posts; /* HOLT_POST_MAX bytes at most */
  struct holt_cut cuts[HOLT_BULK_SIDES];
  struct holt_flight flight;

  uint8_t pulse[HOLT_PULSE_MAX]; /* holt_link_pulse */
  uint8_t pulse_len;
  uint64_t pulse_until_ms;
  uint64_t since_pulse; /* bytes */

  struct holt_writer joined[HOLT_BULK_SIDES]; /* the pieces of a frame that have come */
  struct holt_mark echo;                      /* of the last mark that came */
  bool is_echo_due;
};

/* bulk.c */
void holt__bulk_free(struct holt_bulk *bulk);
/* Memory that counts as the connection's. */
uint64_t holt__bulk_bytes(const struct holt_bulk *bulk);
/* Add to `out` what may be sent now, up to about HOLT_OUT_BATCH. */
void holt__bulk_put(struct holt_conn *conn, struct holt_writer *out);
/* Posts run before and after the script has its turn: see holt_link_post_with_next. */
void holt__bulk_linger(void *conn);

/* pieces.c. Both return 0, or HOLT_EPROTOCOL with a sentence. */
int holt__pieces_on_mark(struct holt_conn *conn, uint8_t type, struct holt_buf body, struct holt_err *err);
/* With the last piece of a frame, `whole` (else untouched) becomes its bytes, which the caller frees, and
 * `frame` its header. */
int holt__pieces_join(struct holt_conn *conn, struct holt_frame *frame, struct holt_buf piece,
                      struct holt_writer *whole, struct holt_err *err);

#endif /* HOLT_LINK_BULK_H */
