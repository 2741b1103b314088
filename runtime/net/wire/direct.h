/* direct.h - the direct subject of a node: "_holt.admin." and its boot in 16 hex digits.
 *
 * No node offers such a subject. A call finds its responder by the boot, so it costs no gossip. */
#ifndef HOLT_WIRE_DIRECT_H
#define HOLT_WIRE_DIRECT_H

#include "base/buf.h"

/* The boot that a direct subject names; 0 for any other subject. */
uint64_t holt_direct_boot(struct holt_buf subject);

/* The cluster id in the subject that a node offers for its emitters; 0 for any other subject. */
uint64_t holt_emitter_subject_id(struct holt_buf subject);

/* Whether it is the subject under which a member sends the emitters' events of its own clients. */
bool holt_is_emitter_send_subject(struct holt_buf subject);

/* Whether a node that serves the subject tells the others. It does not for that one, or for a direct one. */
bool holt_is_offered(struct holt_buf subject);

#endif /* HOLT_WIRE_DIRECT_H */
