/* handshake_impl.h - the state of the handshakes. Only the files of handshake/ include it. */
#ifndef HOLT_LINK_HANDSHAKE_HANDSHAKE_IMPL_H
#define HOLT_LINK_HANDSHAKE_HANDSHAKE_IMPL_H

#include "net/link/handshake/handshake.h"

/* state.c has the table of moves. Each state may also be followed by CLOSED.
 *
 *   HELLO ──hello──> [AUTHENTICATING ──proof──>] [PROBING ──no answer──>] RESUME ──resume──> DONE
 */
enum holt__handshake_state {
  HANDSHAKE_HELLO,          /* It waits for the other side's hello. */
  HANDSHAKE_AUTHENTICATING, /* It waits for the proof of the secret. */
  HANDSHAKE_PROBING,        /* The link has a connection, which is being probed. */
  HANDSHAKE_RESUME,         /* The link has taken this connection; the other side's RESUME is missing. */
  HANDSHAKE_DONE,
  HANDSHAKE_CLOSED
};

/* What the proofs of a connection cover. */
struct holt__auth {
  struct holt_secret_talk talk;
  struct holt_writer hello[2]; /* by enum holt_secret_role */
  bool is_challenged;          /* the listener's random bytes are known */
};

struct holt__handshake {
  struct holt_links *links;
  struct holt_conn *conn;
  const struct holt_greeting *greeting; /* That of `conn`. */
  enum holt__handshake_state state;     /* Only holt__handshake_move changes it. */
  struct holt_peer *peer;               /* NULL if the connection came in, or was abandoned. */
  const struct holt__handshake_ops *ops;
  void *arg;
  struct holt_link *link;  /* From RESUME on. */
  uint64_t number;         /* The dialling side draws it, to name the connection. */
  struct holt__auth *auth; /* NULL without a secret, and once it is proven. */
  struct holt_resume resume;
  bool has_resume;
  struct holt_list probing; /* In the list of that name, or alone. */
  struct holt_timer probe_timer;
};

struct holt__handshakes {
  struct holt_list probing;
  uint32_t tag;    /* holt_links_set_tag */
  bool falls_back; /* holt_links_fall_back */
};

/* state.c */
/* Assert that the move is allowed, make it, and check the invariant. */
void holt__handshake_move(struct holt__handshake *handshake, enum holt__handshake_state to);
/* The two nodes have a link already: the peer that has dialled leads to that one from now on. */
void holt__handshake_on_duplicate(struct holt__handshake *handshake);
/* Say why, and close. */
void holt__handshake_refuse(struct holt__handshake *handshake, const struct holt_err *err);

/* hello.c */
/* Send this side's hello. `body` gets its bytes, which the caller frees. */
void holt__handshake_send_hello(struct holt__handshake *handshake, struct holt_writer *body);
/* Read the other side's hello, and give it to the connection. HOLT_EVERSION: its release is too old. */
int holt__handshake_receive_hello(struct holt__handshake *handshake, uint32_t features, struct holt_buf body,
                                  struct holt_err *err);
/* The extensions that this side announces, once it has the other side's hello. */
uint32_t holt__handshake_extensions(const struct holt__handshake *handshake);
/* What speaks against the other side, whatever other connections there are. */
int holt__handshake_check_hello(const struct holt__handshake *handshake, struct holt_err *err);

/* arbitration.c */
/* The other side has said hello, and proved the secret if there is one: take it or refuse it. */
void holt__handshake_decide(struct holt__handshake *handshake);
/* Both sides have taken the connection. */
void holt__handshake_finish(struct holt__handshake *handshake);
/* The connection that stood in the way of newcomers is gone, or has answered. */
void holt__handshakes_decide_waiting(struct holt_link *link, bool is_present_alive);
/* The probe for this newcomer was not answered in time. */
void holt__handshake_probe_over(void *handshake);

/* authentication.c */
void holt__auth_note_hello(struct holt__handshake *handshake, bool is_own, struct holt_buf body); /* copied */
void holt__auth_challenge(struct holt__handshake *handshake);
void holt__auth_on_challenge(struct holt__handshake *handshake, struct holt_buf body);
void holt__auth_on_proof(struct holt__handshake *handshake, struct holt_buf body);
/* The other side goes on without a proof: why that is refused. */
void holt__auth_unproven(const struct holt__handshake *handshake, struct holt_err *err);
void holt__auth_free(struct holt__handshake *handshake); /* harmless when there is nothing to prove */

#endif /* HOLT_LINK_HANDSHAKE_HANDSHAKE_IMPL_H */
