/* queue_kind.h - the one name that this folder requires of a folder above it.
 *
 * The list of kinds is constant, because every member must apply a command in the same way. So the kind queue
 * is bound by the linker: jobs/ defines its descriptor, and the machine reaches jobs/ only through that. */
#ifndef HOLT_COLLECTIONS_QUEUE_KIND_H
#define HOLT_COLLECTIONS_QUEUE_KIND_H

#include "collections/kind.h"

extern const struct holt__kind holt_queue_kind;

#endif /* HOLT_COLLECTIONS_QUEUE_KIND_H */
