/* err.h - every way a call can fail: one list of codes, each with its stable word and its text.
 *
 * Functions return 0 or a negative HOLT_E* code. Where a person will read the outcome, a
 * `struct holt_err` travels with it; each caller may put a prefix in front on the way up. */
#ifndef HOLT_BASE_ERR_H
#define HOLT_BASE_ERR_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

/* X(name, number, word shown to scripts, text shown to people) */
#define HOLT_ERRORS(X)                                                                                       \
  X(HOLT_EINVAL, 1, "invalid", "invalid argument")                                                           \
  X(HOLT_ENOMEM, 2, "no_memory", "out of memory")                                                            \
  X(HOLT_ECLOSED, 3, "closed", "already closed")                                                             \
  X(HOLT_ECANCELED, 4, "canceled", "canceled")                                                               \
  X(HOLT_ETIMEOUT, 5, "timeout", "timed out")                                                                \
  X(HOLT_EAGAIN, 6, "again", "not now, try again later")                                                     \
  X(HOLT_EFULL, 7, "buffer_full", "the buffer is full")                                                      \
  X(HOLT_ETOOLARGE, 8, "too_large", "too large")                                                             \
  X(HOLT_EADDRESS, 9, "bad_address", "not an address")                                                       \
  X(HOLT_EINUSE, 10, "address_in_use", "address already in use")                                             \
  X(HOLT_EREFUSED, 11, "connection_refused", "connection refused")                                           \
  X(HOLT_ERESET, 12, "connection_reset", "connection reset by the other side")                               \
  X(HOLT_EUNREACHABLE, 13, "unreachable", "cannot be reached")                                               \
  X(HOLT_EHOST, 14, "unknown_host", "host name not found")                                                   \
  X(HOLT_EEOF, 15, "end_of_stream", "the other side closed the stream")                                      \
  X(HOLT_EPROTOCOL, 16, "protocol", "the other side broke the protocol")                                     \
  X(HOLT_EVERSION, 17, "wrong_version", "the other side speaks another version of the protocol")             \
  X(HOLT_ECHANNEL, 18, "wrong_channel", "the other side is on another channel")                              \
  X(HOLT_ENAMEINUSE, 19, "name_in_use", "another node of this name is alive")                                \
  X(HOLT_EDUPLICATE, 20, "duplicate", "these two nodes already have a link")                                 \
  X(HOLT_ESELF, 21, "self_connect", "a node cannot link to itself")                                          \
  X(HOLT_EREPLACED, 22, "replaced", "a newer connection took over")                                          \
  X(HOLT_EMAXPEERS, 23, "max_peers", "the node has reached its limit of peers")                              \
  X(HOLT_EINSECURE, 24, "insecure", "not allowed without encryption")                                        \
  X(HOLT_ENOTFOUND, 25, "not_found", "not found")                                                            \
  X(HOLT_EPERMISSION, 26, "permission", "permission denied")                                                 \
  X(HOLT_EIO, 27, "io", "input or output failed")                                                            \
  X(HOLT_ECODEC, 28, "codec", "cannot be encoded or decoded")                                                \
  X(HOLT_ECANNOTBLOCK, 29, "cannot_block", "a call that must wait is not possible here")                     \
  X(HOLT_ESCRIPT, 30, "script_error", "the script raised an error")                                          \
  X(HOLT_EUNSUPPORTED, 31, "unsupported", "not supported here")                                              \
  X(HOLT_EEXISTS, 32, "exists", "exists already")                                                            \
  X(HOLT_ESTALLED, 34, "stalled", "a peer has taken nothing for a second")                                   \
  X(HOLT_ENORESPONDER, 35, "no_responder", "no node serves the subject")                                     \
  X(HOLT_EREMOTE, 36, "remote_error", "the handler at the other node raised an error")                       \
  X(HOLT_ENOSPC, 37, "disk_full", "no space left on the disk")                                               \
  X(HOLT_ECORRUPT, 38, "corrupt", "what is on the disk is damaged")                                          \
  X(HOLT_ELOCKED, 39, "locked", "another process uses it")                                                   \
  X(HOLT_ENOLEADER, 40, "no_quorum", "no leader with a majority is known")                                   \
  X(HOLT_ENOTLEADER, 41, "not_leader", "this member does not lead")                                          \
  X(HOLT_EBUSY, 42, "busy", "too much is under way")                                                         \
  X(HOLT_EUNKNOWN, 43, "unknown", "the outcome is not known")                                                \
  X(HOLT_EFOREIGN, 44, "foreign", "belongs to another cluster or member")                                    \
  X(HOLT_EWRONGKIND, 45, "wrong_kind", "an object of this name and another kind exists")                     \
  X(HOLT_EOPTIONS, 46, "option_conflict", "the object exists with other options")                            \
  X(HOLT_ECONTENDED, 47, "contended", "others changed it each time before the deadline")                     \
  X(HOLT_ENOTSUBSCRIBED, 48, "not_subscribed", "this node does not listen to that event")                    \
  X(HOLT_ESCHEMA, 49, "schema", "does not fit the schema")                                                   \
  X(HOLT_ESCHEMACHANGE, 50, "schema_conflict", "the new schema would misread existing entries")              \
  X(HOLT_ENOPEER, 51, "no_peer", "no other node is linked")                                                  \
  X(HOLT_ENOFILES, 52, "too_many_files", "too many open files")                                              \
  X(HOLT_EROLLEDBACK, 53, "rolled_back", "a member's data is older than what it had acknowledged")           \
  X(HOLT_ENOTHOLT, 54, "not_holt", "the other side is not a holt node")                                      \
  X(HOLT_EFENCED, 55, "fenced", "a newer holder of the lock has written")                                    \
  X(HOLT_ESTORELOST, 56, "store_lost", "the store of a remote map has lost writes")                          \
  X(HOLT_ECOMPACTED, 57, "compacted", "the changes asked for are not kept any more")                         \
  X(HOLT_ENOCERTIFICATE, 58, "no_certificate", "the other side asks for a certificate")                      \
  X(HOLT_EWRONGNAME, 59, "wrong_name", "the certificate belongs to another node")                            \
  X(HOLT_EEXPIRED, 60, "expired", "the certificate is not valid at this time")                               \
  X(HOLT_EREVOKED, 61, "revoked", "the certificate was revoked")                                             \
  X(HOLT_EAUTHORITY, 62, "wrong_authority", "the certificate is from another authority")                     \
  X(HOLT_ENEEDSTLS, 63, "needs_tls", "the other side speaks TLS only")                                       \
  X(HOLT_ENOTLS, 64, "no_tls", "the other side does not speak TLS")                                          \
  X(HOLT_ESECRET, 65, "wrong_secret", "the secret of the cluster was not proven")                            \
  X(HOLT_EDENIED, 66, "denied", "the certificate of the node does not allow it")                             \
  X(HOLT_ELIMIT, 67, "limit", "a limit of the node is reached")                                              \
  X(HOLT_EQUOTA, 68, "full", "the state of the cluster has reached its quota")                               \
  X(HOLT_ESTUCK, 69, "stuck", "the run of a workflow cannot go on")                                          \
  X(HOLT_EINTERNAL, 33, "internal", "internal error")

enum {
#define X(name, number, word, text) name = -(number),
  HOLT_ERRORS(X)
#undef X
};

/* The stable word of `code` ("timeout"), "ok" for 0, "internal" for a number that is none of ours. */
const char *holt_err_word(int code);
/* The sentence of `code` for people. */
const char *holt_err_text(int code);
/* The code whose word is `word`, or 0 when there is none. */
int holt_err_from_word(const char *word);
/* Whether `code` names a temporary shortage: of disk space, file descriptors or memory. The caller retries
 * the operation later. */
bool holt_err_is_shortage(int code);

struct holt_err {
  int code;          /* 0 or HOLT_E* */
  char message[400]; /* what happened and what to do, no trailing newline; cut when longer */
  char node[65];     /* name of the other node it is about, or "" */
};

/* Fill `err` (may be NULL) and return `code`, so that `return holt_err_set(…)` reads well. */
int holt_err_set(struct holt_err *err, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Fill `err` (may be NULL) with the text of `code`. Returns `code`. */
int holt_err_code(struct holt_err *err, int code);
/* Put "prefix: " in front of the message. Returns err->code; `err` may be NULL (then 0). */
int holt_err_prefix(struct holt_err *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif /* HOLT_BASE_ERR_H */
